//! A request as a table row that expands to its cause, its timings and all its fields.

use leptos::prelude::*;
use web_sys::js_sys::Date;

use crate::components::{Badge, Help, Symbol, Tone};
use crate::format;
use crate::i18n::{say, tr};
use crate::live::clock;
use crate::virtual_server::reasons::Reasons;
use crate::virtual_server::served::Served;

/// The table's column headings.
pub(super) fn heads() -> Vec<(&'static str, &'static str)> {
    vec![
        (tr!("Time"), ""),
        (tr!("State"), ""),
        (tr!("Request"), "wide"),
        (tr!("Member"), "spare"),
        (tr!("Duration" @ "request"), "number spare"),
    ]
}

/// A request's row, followed by its details while `opened` is its key. `action` renders what ends the details.
pub(super) fn row(
    served: Served,
    reasons: RwSignal<Reasons>,
    (opened, open): (Signal<Option<u64>>, Callback<Option<u64>>),
    action: impl Fn() -> AnyView + Send + Sync + 'static,
) -> AnyView {
    let key = served.key;
    let is_open = Memo::new(move |_| opened.get() == Some(key));
    let toggle = move |_| open.run((!is_open.get_untracked()).then_some(key));
    let (tone, symbol) = match served.status() {
        0 if served.has_failed() => (Tone::Bad, Symbol::Down),
        500.. => (Tone::Bad, Symbol::Down),
        400.. => (Tone::Warning, Symbol::Partial),
        _ => (Tone::Good, Symbol::Up),
    };
    let status = match served.status() {
        0 => "–".to_owned(),
        status => status.to_string(),
    };
    let code = served.text("reason").to_owned();
    let reason = (!code.is_empty()).then(|| {
        let text = move || reasons.with(|it| it.find(&code).text.chosen().to_owned());
        view! { <p class="reason">{text}</p> }
    });
    let cause = served.cause().filter(|_| served.has_failed());
    let cause = cause.map(|text| view! { <p class="hint">{text}</p> });
    let method = served.text("method").to_owned();
    let target = match format!("{}{}", served.text("host"), served.text("uri")) {
        target if target.is_empty() => served.text("virtual_server").to_owned(),
        target => target,
    };
    let member = match (served.text("member"), served.text("filter")) {
        ("", "") => "–".to_owned(),
        ("", filter) => say!("Filter {filter}", filter),
        (member, _) => member.to_owned(),
    };
    let took = served.number("total_us").map(format::duration);
    let time = clock(Date::parse(served.text("time")) as u64);
    let details = move || is_open.get().then(|| details(&served, reasons, action()));
    view! {
        <tr>
            <th scope="row" class="nowrap">
                <button type="button" class="head" aria-expanded=move || is_open.get().to_string() on:click=toggle>
                    {time}
                </button>
            </th>
            <td><Badge tone symbol text=status /></td>
            <td class="wide target-cell"><strong>{method}</strong> " " {target} {reason} {cause}</td>
            <td class="spare">{member}</td>
            <td class="number nowrap spare">{took}</td>
        </tr>
        {details}
    }
    .into_any()
}

fn details(served: &Served, reasons: RwSignal<Reasons>, action: AnyView) -> AnyView {
    let fact =
        |(name, value): (String, String)| view! { <div><dt>{name}</dt><dd>{value}</dd></div> };
    let code = served.text("reason").to_owned();
    let advice = (!code.is_empty()).then(|| {
        let part = format!("reasons#{code}");
        let text = move || reasons.with(|it| it.find(&code).advice.chosen().to_owned());
        view! { <div class="with-help"><p>{text}</p> <Help part about=tr!("this error") /></div> }
    });
    view! {
        <tr class="record-facts">
            <td colspan="5">
                {advice}
                {timings(served)}
                <dl class="facts-list">{served.facts().into_iter().map(fact).collect_view()}</dl>
                {action}
            </td>
        </tr>
    }
    .into_any()
}

/// The phases of a request as a waterfall.
fn timings(served: &Served) -> AnyView {
    let phases = served.phases();
    let total_us = format::f64_of(phases.iter().map(|(_, us)| us).sum::<u64>().max(1));
    let mut start = 0.0;
    let line = |(label, us): (&'static str, u64)| {
        let (x, width) = (start, format::f64_of(us) / total_us * 100.0);
        start += width;
        view! {
            <li>
                <span>{label}</span>
                <svg viewBox="0 0 101 8" preserveAspectRatio="none" aria-hidden="true">
                    <rect x=format!("{x:.1}") width=format!("{:.1}", width.max(0.5)) height="8" />
                </svg>
                <span class="number">{format::duration(us)}</span>
            </li>
        }
    };
    view! { <ul class="waterfall">{phases.into_iter().map(line).collect_view()}</ul> }.into_any()
}
