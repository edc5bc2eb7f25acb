//! Before-and-after charts of a simulation.

use ballast_model::simulation::{
    CURVE_PERCENTILES, Estimate, Forecast, MemberCapacity, MemberLoad, milliseconds_text,
    percent_text,
};
use leptos::prelude::*;

use crate::components::Table;
use crate::i18n::{say, tr};

/// The plot area of the latency curve, in the units of its view box.
const LEFT: f64 = 56.0;
const WIDTH: f64 = 340.0;
const TOP: f64 = 12.0;
const HEIGHT: f64 = 150.0;

/// A bar that fills `part` of its track, with its value as text.
pub(super) fn bar(part: f64, tone: &'static str, text: String) -> AnyView {
    ranged_bar(Estimate { value: part, low: part, high: part }, tone, text)
}

/// The same with a line that shows the range.
fn ranged_bar(part: Estimate, tone: &'static str, text: String) -> AnyView {
    let [value, low, high] = [part.value, part.low, part.high]
        .map(|it| format!("{:.1}", 100.0 * if it.is_finite() { it.clamp(0.0, 1.0) } else { 0.0 }));
    view! {
        <span class="twin-bar">
            <svg viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden="true">
                <rect class=tone width=value height="10"></rect>
                <line x1=low x2=high y1="5" y2="5"></line>
            </svg>
            <span>{text}</span>
        </span>
    }
    .into_any()
}

pub(super) fn time(it: Estimate) -> String {
    let [value, low, high] = [it.value, it.low, it.high].map(milliseconds_text);
    format!("{value} ms ({low}–{high})")
}

pub(super) fn percent(it: Estimate) -> String {
    let [value, low, high] = [it.value, it.low, it.high].map(percent_text);
    format!("{value}% ({low}–{high})")
}

fn scaled(it: Estimate, top: f64) -> Estimate {
    Estimate { value: it.value / top, low: it.low / top, high: it.high / top }
}

/// The label, tone and forecast of each side.
fn sides<'a>(
    before: &'a Forecast,
    after: Option<&'a Forecast>,
) -> Vec<(&'static str, &'static str, &'a Forecast)> {
    let after = after.map(|after| (tr!("After"), "after", after));
    [(tr!("Now"), "before", before)].into_iter().chain(after).collect()
}

/// p50, p99 and errors as pairs of bars, beside the latency at each percentile.
pub(super) fn figures(before: &Forecast, after: Option<&Forecast>) -> AnyView {
    let sides = sides(before, after);
    let figure = |name: &'static str,
                  of: fn(&Forecast) -> Estimate,
                  text: fn(Estimate) -> String| {
        let top =
            sides.iter().filter(|it| !it.2.overloaded).map(|it| of(it.2).high).fold(1.0, f64::max);
        let bars = sides.iter().map(|(label, tone, forecast)| {
            let bar = match forecast.overloaded {
                true => bar(1.0, "bad", tr!("Overloaded").to_owned()),
                false => ranged_bar(scaled(of(forecast), top), tone, text(of(forecast))),
            };
            view! { <dd><span class="quiet">{*label}</span> {bar}</dd> }
        });
        view! { <div><dt>{name}</dt> {bars.collect_view()}</div> }
    };
    view! {
        <div class="twin-charts">
            <dl class="twin-figures">
                {figure("p50", |it| it.p50_ms, time)}
                {figure("p99", |it| it.p99_ms, time)}
                {figure(tr!("Errors" @ "rate"), |it| it.error_percent, percent)}
            </dl>
            {curve(&sides)}
        </div>
    }
    .into_any()
}

fn curve(sides: &[(&'static str, &'static str, &Forecast)]) -> Option<AnyView> {
    let shown = || sides.iter().filter(|it| !it.2.overloaded);
    let top_ms =
        shown().flat_map(|it| &it.2.curve_ms).copied().reduce(f64::max).filter(|it| *it > 0.0)?;
    // A round number that halves well.
    let unit = 10_f64.powf(top_ms.log10().floor());
    let top_ms = [1.0, 1.6, 2.0, 3.0, 4.0, 6.0, 8.0, 10.0]
        .map(|it| it * unit)
        .into_iter()
        .find(|it| *it >= top_ms)?;
    let x = |index: usize| {
        format!("{:.0}", LEFT + WIDTH * index as f64 / (CURVE_PERCENTILES.len() - 1) as f64)
    };
    let y = |time_ms: f64| format!("{:.1}", TOP + HEIGHT * (1.0 - time_ms / top_ms));
    let grid = [0.0, top_ms / 2.0, top_ms].map(|time_ms| {
        let label = if time_ms == 0.0 {
            "0".to_owned()
        } else {
            format!("{} ms", milliseconds_text(time_ms))
        };
        view! {
            <line x1=x(0) x2=x(CURVE_PERCENTILES.len() - 1) y1=y(time_ms) y2=y(time_ms)></line>
            <text x="50" y=y(time_ms) dy="4" text-anchor="end">{label}</text>
        }
    });
    let ticks = CURVE_PERCENTILES.iter().enumerate().map(|(index, it)| view! { <text x=x(index) y="180" text-anchor="middle">{format!("p{it}")}</text> });
    let lines = shown().map(|(_, tone, forecast)| {
        let points: Vec<_> = forecast
            .curve_ms
            .iter()
            .enumerate()
            .map(|(index, it)| format!("{},{}", x(index), y(*it)))
            .collect();
        view! { <polyline class=*tone points=points.join(" ")></polyline> }
    });
    let title = tr!("Time to first byte by percentile");
    let legend = shown()
        .map(|(label, tone, _)| view! { <span class=format!("twin-key {tone}")>{*label}</span> });
    let chart = view! {
        <figure class="twin-curve">
            <figcaption>{title} {legend.collect_view()}</figcaption>
            <svg viewBox="0 0 416 188" role="img" aria-label=title>{grid} {ticks.collect_view()} {lines.collect_view()}</svg>
        </figure>
    };
    Some(chart.into_any())
}

/// Each member's capacity, and its load on both sides.
pub(super) fn members(
    capacities: &[MemberCapacity],
    before: Option<&Forecast>,
    after: Option<&Forecast>,
) -> AnyView {
    let rows = (0..after.map_or(capacities.len(), |it| it.members.len())).map(|index| {
        let (capacity, new) = (capacities.get(index), after.map(|it| it.members.get(index)));
        let name = capacity.map(|it| it.member.clone()).or(new.flatten().map(|it| it.member.clone()));
        let capacity = capacity.filter(|it| it.request_count > 0);
        let rate = capacity.map(|it| {
            let rate = it.capacity_per_s.round();
            if it.is_known { format!("{rate}/s") } else { say!("at least {rate}/s", rate) }
        });
        view! {
            <tr>
                <th scope="row">{name}</th>
                <td>{load(before.and_then(|it| it.members.get(index)), "before")}</td>
                {new.map(|new| view! { <td>{load(new, "after")}</td> })}
                <td class="number">{capacity.map(|it| format!("{} ms", milliseconds_text(it.service_ms)))}</td>
                <td class="number">{rate}</td>
            </tr>
        }
    });
    let rows = rows.collect_view();
    let mut heads = vec![(tr!("Member"), ""), (tr!("Load now"), "")];
    heads.extend(after.map(|_| (tr!("Load after"), "")));
    heads.extend([(tr!("Service time"), "number"), (tr!("Capacity"), "number")]);
    view! { <Table caption=tr!("Load of the members") heads>{rows}</Table> }.into_any()
}

fn load(load: Option<&MemberLoad>, tone: &'static str) -> AnyView {
    let Some(load) = load.filter(|it| it.share_percent.value > 0.0) else {
        return "–".into_any();
    };
    let share = percent_text(load.share_percent.value);
    let Some(it) = load.utilization_percent else {
        return say!("{share}% of the requests", share).into_any();
    };
    let busy = it.value.round();
    let text = say!("{busy}% busy, {share}% of the requests", busy, share);
    ranged_bar(scaled(it, 100.0), if it.value >= 90.0 { "bad" } else { tone }, text)
}
