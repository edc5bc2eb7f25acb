//! Renders the metrics history as text.

use std::fmt::Write;

use ballast_model::measurements::{
    Mark, MarkBody, MeasuredPoint, MeasuredTimes, Measurements, POINT_MAX_COUNT,
};

use crate::command::events::health_word;
use crate::output::{Field, Table, Tone};
use crate::text::{safe, utc};

/// Sparkline bars, from zero to the maximum.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// Maximum number of events to list. The newest ones are shown.
const MARK_MAX_COUNT: usize = 10;

/// One line of a chart, or column of a table.
struct Measure {
    name: &'static str,
    heading: &'static str,
    unit: Unit,
    /// Returns `None` if there was nothing to measure.
    value: fn(&MeasuredPoint) -> Option<f64>,
}

#[derive(Clone, Copy)]
enum Unit {
    BytesPerS,
    Ms,
    Number,
}

const MEASURES: [Measure; 9] = [
    Measure {
        name: "requests/s",
        heading: "REQUESTS/S",
        unit: Unit::Number,
        value: |point| Some(rate(point.requests, point)),
    },
    Measure {
        name: "failed/s",
        heading: "FAILED/S",
        unit: Unit::Number,
        value: |point| Some(rate(point.failed, point)),
    },
    Measure {
        name: "connections",
        heading: "CONNECTIONS",
        unit: Unit::Number,
        value: |point| Some(point.connections),
    },
    Measure {
        name: "p50",
        heading: "P50 MS",
        unit: Unit::Ms,
        value: |point| times(point).map(|it| ms(it.p50_us)),
    },
    Measure {
        name: "p95",
        heading: "P95 MS",
        unit: Unit::Ms,
        value: |point| times(point).map(|it| ms(it.p95_us)),
    },
    Measure {
        name: "p99",
        heading: "P99 MS",
        unit: Unit::Ms,
        value: |point| times(point).map(|it| ms(it.p99_us)),
    },
    Measure {
        name: "received",
        heading: "RECEIVED B/S",
        unit: Unit::BytesPerS,
        value: |point| Some(rate(point.received_bytes, point)),
    },
    Measure {
        name: "sent",
        heading: "SENT B/S",
        unit: Unit::BytesPerS,
        value: |point| Some(rate(point.sent_bytes, point)),
    },
    Measure {
        name: "members up",
        heading: "MEMBERS UP",
        unit: Unit::Number,
        value: |point| point.members.map(|it| it.up),
    },
];

/// Returns the request latency, or the connect time for pools and members.
fn times(point: &MeasuredPoint) -> Option<MeasuredTimes> {
    point.latency.or(point.connect)
}

fn rate(count: u64, point: &MeasuredPoint) -> f64 {
    count as f64 * 1_000.0 / point.known_ms.max(1) as f64
}

fn ms(us: u64) -> f64 {
    us as f64 / 1_000.0
}

impl Unit {
    /// Formats a value for display.
    fn show(self, value: f64) -> String {
        match self {
            Self::Number => number(value, &["", "k", "M", "G"], 1_000.0),
            Self::Ms => format!("{value:.1} ms"),
            Self::BytesPerS => number(value, &[" B/s", " KiB/s", " MiB/s", " GiB/s"], 1_024.0),
        }
    }
}

/// Formats `value` in the largest unit that fits it.
fn number(mut value: f64, units: &[&str], step: f64) -> String {
    let mut units = units.iter().peekable();
    loop {
        let unit = units.next().copied().unwrap_or_default();
        if value < step || units.peek().is_none() {
            let digits = match value {
                _ if value.fract() == 0.0 || value >= 100.0 => 0,
                _ if value < 1.0 => 2,
                _ => 1,
            };
            return format!("{value:.digits$}{unit}");
        }
        value /= step;
    }
}

/// Returns the start time and data point of each step. Steps without data have `None`.
fn steps(measured: &Measurements) -> Vec<(u64, Option<&MeasuredPoint>)> {
    let mut points = measured.points.iter().peekable();
    let step_ms = measured.step_ms.max(1);
    let count = measured.until_ms.saturating_sub(measured.since_ms) / step_ms;
    let starts = (0..count.min(POINT_MAX_COUNT)).map(|step| measured.since_ms + step * step_ms);
    starts.map(|at_ms| (at_ms, points.next_if(|point| point.at_ms == at_ms))).collect()
}

/// Renders one line per metric and one column per step, followed by the events that may explain the data.
pub(super) fn charts(measured: &Measurements, colours: bool) -> String {
    let steps = steps(measured);
    let Measurements { since_ms, until_ms, step_ms, .. } = measured;
    let mut text =
        format!("{} to {}, {} s per column\n\n", utc(*since_ms), utc(*until_ms), step_ms / 1_000);
    if measured.points.is_empty() {
        text.push_str("no data for this period\n");
    }
    for measure in &MEASURES {
        let values: Vec<_> = steps.iter().map(|(_, point)| (measure.value)((*point)?)).collect();
        let most = values.iter().flatten().copied().fold(0.0, f64::max);
        let Some(last) = values.iter().flatten().next_back() else { continue };
        // Bytes are not counted for pools and members.
        if most <= 0.0 && matches!(measure.unit, Unit::BytesPerS) {
            continue;
        }
        // For quantiles, users want the overall value, and it cannot be derived from the chart.
        let overall = measured.total.as_ref().and_then(measure.value);
        let overall = overall.filter(|_| matches!(measure.unit, Unit::Ms));
        let overall = overall.map(|value| format!(", overall {}", measure.unit.show(value)));
        let is_failure = measure.name == "failed/s" && most > 0.0;
        // Writing to a `String` can't fail.
        let _infallible = writeln!(
            text,
            "{:<12} {}  {}, max {}{}",
            measure.name,
            match is_failure {
                true => Tone::Bad.paint(&bars(&values, most), colours),
                false => bars(&values, most),
            },
            measure.unit.show(*last),
            measure.unit.show(most),
            overall.unwrap_or_default(),
        );
    }
    if !measured.marks.is_empty() {
        let is_marked = |at_ms: u64| {
            let range = at_ms..at_ms + step_ms;
            measured.marks.iter().any(|mark| range.contains(&mark.at_ms))
        };
        let row = steps.iter().map(|(at_ms, _)| if is_marked(*at_ms) { '^' } else { ' ' });
        let _infallible = writeln!(text, "{:<12} {}", "", row.collect::<String>().trim_end());
    }
    text.push_str(&marks(&measured.marks, colours));
    text
}

/// Renders a bar for each value and a gap for each missing value.
fn bars(values: &[Option<f64>], most: f64) -> String {
    let bar = |value: &Option<f64>| match value {
        None => ' ',
        Some(value) if *value <= 0.0 => BARS[0],
        Some(value) => {
            let place = (value / most * (BARS.len() - 1) as f64).ceil() as usize;
            BARS[place.min(BARS.len() - 1)]
        }
    };
    values.iter().map(bar).collect()
}

/// Renders a row for each step, with `-` for missing values.
pub(super) fn table(measured: &Measurements) -> String {
    let headings = std::iter::once("TIME").chain(MEASURES.iter().map(|measure| measure.heading));
    let mut table = Table::new(&headings.collect::<Vec<_>>());
    for (at_ms, point) in steps(measured) {
        let value = |measure: &Measure| {
            let value = point.and_then(measure.value);
            Field::from(value.map(|value| format!("{value:.2}")).unwrap_or_default())
        };
        table.row(
            std::iter::once(Field::from(utc(at_ms))).chain(MEASURES.iter().map(value)).collect(),
        );
    }
    format!("{}\n{}", table.render(false), marks(&measured.marks, false))
}

fn marks(marks: &[Mark], colours: bool) -> String {
    let mut text = String::new();
    let left_out_count = marks.len().saturating_sub(MARK_MAX_COUNT);
    if left_out_count > 0 {
        let _infallible =
            writeln!(text, "\n{left_out_count} earlier events omitted; use -o json to see all");
    }
    for mark in &marks[left_out_count..] {
        let what = match &mark.body {
            MarkBody::Config { index, actor, note, changed } => {
                let changed: Vec<_> = changed.iter().map(ToString::to_string).collect();
                let why = note.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
                let changed = changed.join(", ");
                safe(&format!("{changed} changed by {actor} (index {index}){why}")).into_owned()
            }
            MarkBody::Ha { node, group, reason } => {
                safe(&format!("{node} took over {group}: {reason}")).into_owned()
            }
            MarkBody::Health { node, pool, member, health, reason } => {
                let (word, tone) = health_word(*health);
                let word = tone.paint(word, colours);
                let (who, node, why) = (format!("{pool}/{member}"), safe(node), safe(reason));
                format!("{} {word}: {why} ({node})", safe(&who))
            }
        };
        let _infallible = writeln!(text, "{}  {what}", utc(mark.at_ms));
    }
    text
}
