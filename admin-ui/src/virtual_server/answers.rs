//! Response statistics for a time range: status classes, failure reasons, when errors began, and possible causes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ballast_model::measurements::{Mark, MeasuredPoint, Measurements, MissingPart};

/// The status class that metrics use for requests without a response.
pub(crate) const NO_RESPONSE: &str = "none";
/// The failure rate at which a step counts as bad, in percent.
const BAD_MIN_PERCENT: u64 = 10;
/// How long before the errors began an event may have happened to count as a possible cause, in ms.
const BEFORE_MAX_MS: u64 = 60_000;

/// The totals of all responses to clients.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ResponseStats {
    pub(crate) requests: u64,
    pub(crate) failed: u64,
    /// Counts by status class, such as `2xx`.
    pub(crate) classes: Vec<(String, u64)>,
    /// Failure counts by reason, most frequent first.
    pub(crate) reasons: Vec<(String, u64)>,
    /// When the current errors began, if a healthy period preceded them, in ms since the Unix epoch.
    pub(crate) failing_since_ms: Option<u64>,
    /// The events shortly before the errors began.
    pub(crate) causes: Vec<Mark>,
    /// The nodes whose data is missing from these totals.
    pub(crate) missing: Vec<MissingPart>,
}

impl ResponseStats {
    pub(crate) fn new(measured: &Measurements) -> Self {
        let (mut classes, mut reasons) = (BTreeMap::new(), BTreeMap::new());
        for point in &measured.points {
            add(&mut classes, &point.responses);
            add(&mut reasons, &point.failures);
        }
        let mut reasons: Vec<_> = reasons.into_iter().collect();
        reasons.sort_by_key(|(_, count)| Reverse(*count));
        let failing_since_ms = failing_since_ms(&measured.points);
        let may_explain = |mark: &&Mark| {
            failing_since_ms.is_some_and(|since_ms| {
                let first_ms = since_ms.saturating_sub(BEFORE_MAX_MS);
                (first_ms..since_ms + measured.step_ms).contains(&mark.at_ms)
            })
        };
        Self {
            requests: measured.points.iter().map(|point| point.requests).sum(),
            failed: measured.points.iter().map(|point| point.failed).sum(),
            classes: classes.into_iter().collect(),
            reasons,
            failing_since_ms,
            causes: measured.marks.iter().filter(may_explain).cloned().collect(),
            missing: measured.missing.clone(),
        }
    }

    /// The number of responses in a status class.
    pub(crate) fn of_class(&self, class: &str) -> u64 {
        self.classes.iter().find(|(name, _)| name == class).map_or(0, |(_, count)| *count)
    }
}

fn add(sums: &mut BTreeMap<String, u64>, counts: &BTreeMap<String, u64>) {
    for (name, count) in counts {
        *sums.entry(name.clone()).or_default() += count;
    }
}

/// The start of the current run of bad steps. `None` if the newest step is good, or if no step was.
fn failing_since_ms(points: &[MeasuredPoint]) -> Option<u64> {
    let mut since_ms = None;
    for point in points.iter().rev().filter(|point| point.requests > 0) {
        if !is_bad(point) {
            return since_ms;
        }
        since_ms = Some(point.at_ms);
    }
    None
}

/// A 5xx response is an error for the client, and so is a connection that a member or the node has failed. Refusals that
/// the configuration intends, and clients that leave, are not.
fn is_bad(point: &MeasuredPoint) -> bool {
    const OURS: [&str; 7] = [
        "circuit_open",
        "connect_",
        "connection_limit",
        "no_member",
        "overload",
        "queue_",
        "upstream_",
    ];
    let errors = point.responses.get("5xx").copied().unwrap_or_default();
    let failures =
        point.failures.iter().filter(|(code, _)| OURS.iter().any(|it| code.starts_with(it)));
    errors.max(failures.map(|(_, count)| count).sum()) * 100 >= point.requests * BAD_MIN_PERCENT
}

/// Formats a share as a percentage. It is never rounded to 0 or 100.
pub(crate) fn percent(part: u64, whole: u64) -> String {
    match (part, part * 1_000 / whole.max(1)) {
        (0, _) => "0 %".to_owned(),
        (_, 0) => "< 0.1 %".to_owned(),
        (part, _) if part >= whole => "100 %".to_owned(),
        (_, tenths @ ..100) => format!("{}.{} %", tenths / 10, tenths % 10),
        (_, tenths) => format!("{} %", tenths / 10),
    }
}
