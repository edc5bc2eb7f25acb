//! The twin's answers as text.

use ballast_model::simulation::{
    Estimate, Forecast, MemberCapacity, MemberLoad, SimulationReport, Verdict, milliseconds_text,
    percent_text,
};

use crate::output::{Field, Table, Tone};
use crate::text::safe;

/// Characters of a full bar.
const BAR_WIDTH: usize = 10;

/// The answer in one line, and its notes.
pub(crate) fn summary(report: &SimulationReport, colours: bool) -> String {
    let tone = match report.verdict {
        Verdict::Predicted => Tone::Good,
        Verdict::Overloaded => Tone::Bad,
        Verdict::CannotTell => Tone::Between,
    };
    let notes: String =
        report.notes.iter().map(|note| format!("note: {}\n", safe(&note.text))).collect();
    format!(
        "{}\n{notes}",
        tone.paint(&safe(&report.summary.text), colours && report.verdict != Verdict::Predicted)
    )
}

/// `is_changed`: the question describes something other than the pool as it is.
pub(super) fn report(report: &SimulationReport, is_changed: bool, colours: bool) -> String {
    let mut text = summary(report, colours);
    let Some(recorded) = &report.recorded else { return text };
    let mut figures = Table::new(&["", "REQUESTS/S", "P50", "P99", "ERRORS"]);
    figures.row(vec![
        format!("recorded ({:.0} s)", recorded.duration_s).into(),
        format!("{:.0}", recorded.rate_per_s()).into(),
        format!("{} ms", milliseconds_text(recorded.p50_ms)).into(),
        format!("{} ms", milliseconds_text(recorded.p99_ms)).into(),
        format!("{}%", percent_text(recorded.error_percent)).into(),
    ]);
    let after = report.after.as_ref().filter(|_| is_changed);
    for (name, forecast) in [("simulated now", report.before.as_ref()), ("simulated after", after)]
    {
        if let Some(forecast) = forecast {
            figures.row(
                [name.into(), format!("{:.0}", forecast.rate_per_s).into()]
                    .into_iter()
                    .chain(forecast_fields(forecast))
                    .collect(),
            );
        }
    }
    text += &format!("\n{}", figures.render(colours));
    if !report.members.is_empty() {
        text += &format!("\n{}", members(report, after).render(colours));
    }
    text
}

/// p50, p99 and errors. An overload has no figures, because they only depend on how long it lasts.
pub(crate) fn forecast_fields(forecast: &Forecast) -> [Field; 3] {
    match forecast.overloaded {
        true => std::array::from_fn(|_| Field::toned("overloaded", Tone::Bad)),
        false => [
            time(forecast.p50_ms).into(),
            time(forecast.p99_ms).into(),
            percent(forecast.error_percent).into(),
        ],
    }
}

pub(crate) fn time(it: Estimate) -> String {
    let [value, low, high] = [it.value, it.low, it.high].map(milliseconds_text);
    format!("{value} ms ({low}–{high})")
}

pub(crate) fn percent(it: Estimate) -> String {
    let [value, low, high] = [it.value, it.low, it.high].map(percent_text);
    format!("{value}% ({low}–{high})")
}

fn members(report: &SimulationReport, after: Option<&Forecast>) -> Table {
    let headings = [
        "MEMBER",
        "SERVICE TIME",
        "CONCURRENCY",
        "CAPACITY",
        "SHARE NOW",
        "LOAD NOW",
        "SHARE AFTER",
        "LOAD AFTER",
    ];
    let mut table = Table::new(&headings[..if after.is_some() { 8 } else { 6 }]);
    for index in 0..after.map_or(report.members.len(), |it| it.members.len()) {
        let (capacity, new) = (report.members.get(index), after.map(|it| it.members.get(index)));
        let name = capacity.map(|it| &it.member).or(new.flatten().map(|it| &it.member));
        let mut row: Vec<Field> = vec![name.map_or("", String::as_str).into()];
        row.extend(capacity_fields(capacity));
        row.extend(load_fields(report.before.as_ref().and_then(|it| it.members.get(index))));
        row.extend(new.into_iter().flat_map(load_fields));
        table.row(row);
    }
    table
}

fn capacity_fields(capacity: Option<&MemberCapacity>) -> [Field; 3] {
    let Some(it) = capacity.filter(|it| it.request_count > 0) else {
        return std::array::from_fn(|_| "-".into());
    };
    let bound = if it.is_known { "" } else { "at least " };
    let concurrency = (it.concurrency * 10.0).round() / 10.0;
    [
        format!("{} ms", milliseconds_text(it.service_ms)),
        format!("{bound}{concurrency}"),
        format!("{bound}{:.0}/s", it.capacity_per_s),
    ]
    .map(Field::from)
}

fn load_fields(load: Option<&MemberLoad>) -> [Field; 2] {
    let Some(load) = load.filter(|it| it.share_percent.value > 0.0) else {
        return ["-".into(), "-".into()];
    };
    let utilization = load.utilization_percent.map_or("unknown".into(), |it| {
        let filled = ((it.value / 100.0 * BAR_WIDTH as f64).round() as usize).min(BAR_WIDTH);
        let text = format!(
            "{}{} {:.0}% ({:.0}–{:.0})",
            "█".repeat(filled),
            "░".repeat(BAR_WIDTH - filled),
            it.value,
            it.low,
            it.high
        );
        if it.value >= 90.0 { Field::toned(text, Tone::Bad) } else { text.into() }
    });
    [format!("{}%", percent_text(load.share_percent.value)).into(), utilization]
}
