//! Turns the metrics history into charts and their lines.
//!
//! Invariant: every line has exactly one optional value per step, so that all charts on a page share one axis.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ballast_model::cache::hit_ratio;
use ballast_model::measurements::{
    MeasuredPoint, MeasuredTimes, Measurements, MembersHealth, POINT_MAX_COUNT,
};

use crate::format;
use crate::i18n::{say, tr};
use crate::plot::Scale;
use crate::rates::Subject;
use crate::virtual_server::answers::{NO_RESPONSE, percent};

/// Maximum number of failure reasons that get their own line. The most frequent ones are chosen.
const REASON_MAX_COUNT: usize = 4;
/// The error rate at which a warning is shown, in percent.
const BAD_MIN_PERCENT: u64 = 1;
/// The error rate that counts as an outage, in percent.
const CRITICAL_MIN_PERCENT: u64 = 10;
/// Minimum number of errors for a warning.
const ERROR_MIN_COUNT: u64 = 5;
/// The time window for recent errors, in ms.
const RECENT_MS: u64 = 60_000;
/// Line styles, most important first. They differ in more than just colour.
const LINE_STYLES: [&str; 5] = [
    "line bad",
    "line warning dashed",
    "line accent dotted",
    "line neutral",
    "line neutral dotted",
];

/// A chart.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Panel {
    /// Unique among the charts on a page.
    pub(crate) title: &'static str,
    pub(crate) unit: Unit,
    /// The most important line comes first. With `has_area`, the area under it is filled.
    pub(crate) lines: Vec<Line>,
    pub(crate) has_area: bool,
}

/// A line of a chart.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Line {
    pub(crate) name: String,
    pub(crate) class: &'static str,
    pub(crate) values: Vec<Option<f64>>,
}

/// The unit of a chart's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    BitsPerS,
    Number,
    PerS,
    /// In µs.
    Time,
}

/// A statistic over the whole time range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fact {
    pub(crate) name: &'static str,
    pub(crate) value: String,
    /// The caption below the value.
    pub(crate) note: String,
    pub(crate) is_bad: bool,
}

impl Unit {
    /// Formats a value for display.
    pub(crate) fn show(self, value: f64) -> String {
        match self {
            Self::BitsPerS => format::bit_rate(value / 8.0),
            Self::Number | Self::PerS => format::rate(value),
            Self::Time => format::duration(value as u64),
        }
    }

    /// Formats a label for the value axis, without insignificant digits.
    pub(crate) fn tick(self, value: f64) -> String {
        match (self, value as u64) {
            (Self::Time, us @ ..1_000) => format!("{us}\u{a0}µs"),
            (Self::Time, us @ ..1_000_000) => format!("{}\u{a0}ms", us / 1_000),
            (Self::Time, us) => format!("{}\u{a0}s", us / 1_000_000),
            (Self::Number | Self::PerS, number @ 1..1_000) if value.fract() == 0.0 => {
                number.to_string()
            }
            _ => self.show(value),
        }
    }
}

impl Panel {
    /// The scale on which all its lines fit.
    pub(crate) fn scale(&self) -> Scale {
        let values = || self.lines.iter().flat_map(|line| line.values.iter().flatten().copied());
        let most = values().fold(0.0, f64::max);
        match self.unit {
            Unit::Time => Scale::of_times(values().fold(most, f64::min), most),
            unit => Scale::linear(most, unit == Unit::Number),
        }
    }

    /// A one-sentence summary of the chart, for screen readers.
    pub(crate) fn summary(&self) -> String {
        let told = self.lines.iter().filter_map(|line| {
            let most = line.values.iter().flatten().copied().fold(0.0, f64::max);
            let (last, most) = (self.unit.show(line.last()?), self.unit.show(most));
            let name = &line.name;
            Some(say!("{name} {last}, peak {most}", name, last, most))
        });
        let told = told.collect::<Vec<_>>().join("; ");
        format!("{}: {told}", self.title)
    }
}

impl Line {
    /// The newest value.
    pub(crate) fn last(&self) -> Option<f64> {
        self.values.iter().flatten().next_back().copied()
    }
}

/// The data point of each step in a response, or `None` for a step without data.
pub(crate) fn steps(measured: &Measurements) -> Vec<Option<&MeasuredPoint>> {
    let step_ms = measured.step_ms.max(1);
    let count =
        (measured.until_ms.saturating_sub(measured.since_ms) / step_ms).min(POINT_MAX_COUNT);
    let mut points = measured.points.iter().peekable();
    let starts = (0..count).map(|step| measured.since_ms + step * step_ms);
    starts.map(|at_ms| points.next_if(|point| point.at_ms == at_ms)).collect()
}

/// Builds all charts for a subject. `reason` returns the description of a failure reason code.
pub(crate) fn panels(
    measured: &Measurements,
    of: &Subject,
    reason: &dyn Fn(&str) -> String,
) -> Vec<Panel> {
    let drawing = PanelBuilder { steps: steps(measured) };
    let is_client_side = matches!(of, Subject::All | Subject::VirtualServer(_));
    let mut panels = vec![drawing.requests()];
    panels.extend(drawing.errors());
    panels.extend(drawing.failures(reason));
    panels.extend(drawing.response_times());
    let connect = tr!("Member connect time");
    panels.extend(drawing.times(connect, |point| point.connect));
    let queue = tr!("Queue time");
    panels.extend(drawing.times(queue, |point| point.queue));
    panels.push(drawing.connections(is_client_side));
    if is_client_side {
        panels.push(drawing.throughput());
    }
    panels.extend(drawing.cache());
    panels.extend(drawing.members());
    panels
}

/// The charts for a quick look at health: requests, errors and response time.
pub(crate) fn health_panels(measured: &Measurements) -> Vec<Panel> {
    let drawing = PanelBuilder { steps: steps(measured) };
    let mut panels = vec![drawing.requests()];
    panels.extend(drawing.errors());
    panels.extend(drawing.response_times());
    panels
}

/// Turns points into charts.
struct PanelBuilder<'a> {
    steps: Vec<Option<&'a MeasuredPoint>>,
}

impl PanelBuilder<'_> {
    fn line(
        &self,
        name: &str,
        class: &'static str,
        value: &dyn Fn(&MeasuredPoint) -> Option<f64>,
    ) -> Line {
        let values = self.steps.iter().map(|point| value((*point)?)).collect();
        Line { name: name.to_owned(), class, values }
    }

    fn requests(&self) -> Panel {
        let title = tr!("Requests per second");
        let line = self.line(tr!("Requests"), "line accent", &|it| Some(rate(it.requests, it)));
        Panel { title, unit: Unit::PerS, lines: vec![line], has_area: true }
    }

    /// Error responses, from members and from the node itself. `None` if the traffic has no HTTP status.
    fn errors(&self) -> Option<Panel> {
        self.steps.iter().flatten().find(|point| has_status(point))?;
        let line = |class: &str, look| {
            let count = |it: &MeasuredPoint| it.responses.get(class).copied().unwrap_or_default();
            self.line(class, look, &|it| Some(rate(count(it), it)))
        };
        let lines = vec![line("5xx", LINE_STYLES[0]), line("4xx", LINE_STYLES[1])];
        let title = tr!("Errors per second");
        Some(Panel { title, unit: Unit::PerS, lines, has_area: true })
    }

    /// Failures by reason. `None` if there were none.
    fn failures(&self, reason: &dyn Fn(&str) -> String) -> Option<Panel> {
        let mut sums = BTreeMap::<&str, u64>::new();
        for (code, count) in self.steps.iter().flatten().flat_map(|point| &point.failures) {
            *sums.entry(code).or_default() += count;
        }
        let mut codes: Vec<_> = sums.into_iter().filter(|(_, count)| *count > 0).collect();
        codes.sort_by_key(|(_, count)| Reverse(*count));
        let codes: Vec<_> = codes.into_iter().map(|(code, _)| code).collect();
        let (own, others) = codes.split_at(codes.len().min(REASON_MAX_COUNT));
        let sum = |it: &MeasuredPoint, codes: &[&str]| {
            let counts = codes.iter().filter_map(|code| it.failures.get(*code));
            Some(rate(counts.sum(), it))
        };
        let lines = own.iter().zip(LINE_STYLES);
        let lines =
            lines.map(|(code, look)| self.line(&reason(code), look, &|it| sum(it, &[*code])));
        let mut lines: Vec<_> = lines.collect();
        if !others.is_empty() {
            let name = tr!("other reasons");
            lines.push(self.line(name, LINE_STYLES[REASON_MAX_COUNT], &|it| sum(it, others)));
        }
        let title = tr!("Failures per second, by reason");
        (!lines.is_empty()).then_some(Panel { title, unit: Unit::PerS, lines, has_area: true })
    }

    fn response_times(&self) -> Option<Panel> {
        self.times(tr!("Response time"), |point| point.latency)
    }

    /// The percentiles of a duration. `None` if it was never measured.
    fn times(
        &self,
        title: &'static str,
        times: fn(&MeasuredPoint) -> Option<MeasuredTimes>,
    ) -> Option<Panel> {
        self.steps.iter().flatten().find_map(|point| times(point))?;
        let line = |name: &str, class, part: fn(MeasuredTimes) -> u64| {
            self.line(name, class, &|it| times(it).map(|it| format::f64_of(part(it))))
        };
        let lines = vec![
            line("p99", "line p99", |it| it.p99_us),
            line("p95", "line p95", |it| it.p95_us),
            line("p50", "line p50", |it| it.p50_us),
        ];
        Some(Panel { title, unit: Unit::Time, lines, has_area: false })
    }

    fn connections(&self, is_client_side: bool) -> Panel {
        let title = match is_client_side {
            true => tr!("Open connections"),
            false => tr!("Active requests and connections"),
        };
        let line = self.line(tr!("Connections"), "line accent", &|it| Some(it.connections));
        Panel { title, unit: Unit::Number, lines: vec![line], has_area: true }
    }

    fn throughput(&self) -> Panel {
        let line = |name, class, bytes: fn(&MeasuredPoint) -> u64| {
            self.line(name, class, &|it| Some(8.0 * rate(bytes(it), it)))
        };
        let lines = vec![
            line(tr!("to clients"), "line accent", |it| it.sent_bytes),
            line(tr!("from clients"), "line neutral dashed", |it| it.received_bytes),
        ];
        Panel { title: tr!("Throughput"), unit: Unit::BitsPerS, lines, has_area: true }
    }

    /// None if the cache was not used.
    fn cache(&self) -> Option<Panel> {
        let percent = |it: &MeasuredPoint| hit_ratio(&it.cache).map(|ratio| ratio * 100.0);
        let line = self.line(tr!("hit ratio"), "line good", &percent);
        line.last()?;
        let title = tr!("Cache hit ratio (%)");
        Some(Panel { title, unit: Unit::Number, lines: vec![line], has_area: true })
    }

    fn members(&self) -> Option<Panel> {
        self.steps.iter().flatten().find(|point| point.members.is_some())?;
        let line = |name, class, part: fn(MembersHealth) -> f64| {
            self.line(name, class, &|it| it.members.map(part))
        };
        let lines = vec![
            line(tr!("Up"), "line good", |it| it.up),
            line(tr!("all"), "line neutral dashed", |it| it.count),
        ];
        Some(Panel { title: tr!("Members up"), unit: Unit::Number, lines, has_area: true })
    }
}

fn rate(count: u64, point: &MeasuredPoint) -> f64 {
    format::f64_of(count) * 1_000.0 / format::f64_of(point.known_ms.max(1))
}

/// The key statistics for the whole time range.
pub(crate) fn facts(total: &MeasuredPoint) -> Vec<Fact> {
    let (errors, requests) = (error_count(total), total.requests);
    let share = percent(errors, requests);
    let mut facts = vec![
        Fact {
            name: tr!("Requests"),
            value: format::count(requests),
            note: format!("{} /s", format::rate(rate(requests, total))),
            is_bad: false,
        },
        Fact {
            name: if has_status(total) { "5xx" } else { tr!("Failures") },
            value: share,
            note: format::count(errors),
            is_bad: errors > 0 && errors * 100 >= requests * BAD_MIN_PERCENT,
        },
    ];
    // For pools and members, only the connect time is measured.
    let (times, of_what) = match (total.latency, total.connect) {
        (Some(times), _) => (times, tr!("total response time")),
        (None, Some(times)) => (times, tr!("member connect time")),
        (None, None) => return facts,
    };
    for (name, us) in [("p99", times.p99_us), ("p95", times.p95_us), ("p50", times.p50_us)] {
        let (value, note) = (format::duration(us), of_what.to_owned());
        facts.push(Fact { name, value, note, is_bad: false });
    }
    facts
}

/// The share of recent requests that got a 5xx response, if it is significant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecentErrors {
    /// In percent, as text.
    pub(crate) share: String,
    /// Whether the share is high enough to count as an outage.
    pub(crate) is_grave: bool,
}

/// Whether clients are currently getting errors. Members that respond with 503 may still pass their health checks.
pub(crate) fn recent_errors(measured: &Measurements) -> Option<RecentErrors> {
    let since_ms = measured.points.last()?.at_ms.saturating_sub(RECENT_MS);
    let lately = measured.points.iter().rev().take_while(|point| point.at_ms >= since_ms);
    let (errors, requests) = lately.fold((0, 0), |(errors, requests), point| {
        let own = if has_status(point) { error_count(point) } else { 0 };
        (errors + own, requests + point.requests)
    });
    let is_told = errors >= ERROR_MIN_COUNT && errors * 100 >= requests * BAD_MIN_PERCENT;
    let is_grave = errors * 100 >= requests * CRITICAL_MIN_PERCENT;
    is_told.then(|| RecentErrors { share: percent(errors, requests), is_grave })
}

/// The number of 5xx responses, or of failures if the traffic has no HTTP status.
fn error_count(point: &MeasuredPoint) -> u64 {
    match has_status(point) {
        true => point.responses.get("5xx").copied().unwrap_or_default(),
        false => point.failed,
    }
}

/// Whether any of the traffic was HTTP. TCP connections have no status.
fn has_status(point: &MeasuredPoint) -> bool {
    point.responses.keys().any(|class| class != NO_RESPONSE)
}

/// Exports the charts as CSV, with one row per step. `starts` has the start time of each step.
pub(crate) fn csv(panels: &[Panel], starts: &[String]) -> String {
    let lines = || panels.iter().flat_map(|panel| panel.lines.iter().map(move |it| (panel, it)));
    let mut text = "time".to_owned();
    for (panel, line) in lines() {
        let unit = match panel.unit {
            Unit::BitsPerS => " (bit/s)",
            Unit::Time => " (µs)",
            Unit::Number | Unit::PerS => "",
        };
        let name = format!("{}: {}{unit}", panel.title, line.name).replace('"', "\"\"");
        text.push_str(&format!(",\"{name}\""));
    }
    for (step, start) in starts.iter().enumerate() {
        text.push_str(&format!("\r\n{start}"));
        for (_, line) in lines() {
            text.push(',');
            if let Some(value) = line.values.get(step).copied().flatten() {
                text.push_str(&value.to_string());
            }
        }
    }
    text
}
