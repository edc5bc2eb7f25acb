//! The checker: a pure function from a history to the violations of three properties.
//!
//! Invariant: it knows nothing about causes. Whether a node could serve is measured, by probes that bypass Ballast.

use std::fmt;

use crate::history::{History, Span};

mod planned;
mod served;
mod status;

/// The problems that are derived from outcomes.
pub const OUTCOME_CODES: &[&str] = &[
    "pool_failing",
    "site_degraded",
    "site_failing",
    "virtual_server_degraded",
    "virtual_server_failing",
];

/// The limits that a history is held to.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// How long clients may fail before the status names their site.
    pub report_ms: u64,
    /// How long the status may still name it after the last failure.
    pub clear_ms: u64,
    /// How long clients may fail while some node could serve them.
    pub recover_ms: u64,
    /// Problems that count as absent, to show that the checks depend on them.
    pub ignored_codes: &'static [&'static str],
}

/// What Ballast promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    /// The status names a site whose clients fail, and stops when they succeed again.
    Status,
    /// Clients are served if some node could serve them.
    Served,
    /// Planned actions lose no request, no acknowledged write is lost, and one owner remains.
    NothingLost,
}

/// A period in which a property did not hold.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The property.
    pub property: Property,
    /// When.
    pub span: Span,
    /// What was observed.
    pub text: String,
}

impl Rules {
    /// What Ballast promises. Outcomes are judged over up to 60 s, so a problem may take that long to clear.
    pub const PROMISED: Self =
        Self { report_ms: 15_000, clear_ms: 65_000, recover_ms: 10_000, ignored_codes: &[] };
}

/// All violations in a history, in the order in which they began.
pub fn check(history: &History, rules: &Rules) -> Vec<Violation> {
    let mut violations = Vec::new();
    for site in &history.sites {
        violations.extend(status::unreported(history, site, rules));
        violations.extend(status::uncleared(history, site, rules));
        violations.extend(served::unserved(history, site, rules));
        violations.extend(planned::lost_requests(history, site, rules));
    }
    violations.extend(planned::lost_writes(history));
    violations.extend(planned::wrong_owners(history));
    violations.sort_by_key(|it| it.span.from_ms);
    violations
}

/// Joins overlapping periods, which must be sorted, so that one incident is one violation. Each keeps its first value.
fn join<T>(periods: impl Iterator<Item = (Span, T)>) -> Vec<(Span, T)> {
    let mut joined = Vec::<(Span, T)>::new();
    for (span, value) in periods {
        match joined.last_mut() {
            Some((last, _)) if last.overlaps(span) => last.to_ms = last.to_ms.max(span.to_ms),
            _ => joined.push((span, value)),
        }
    }
    joined
}

/// Consecutive periods of about `length_ms` that make up `span`.
fn slices(span: Span, length_ms: u64) -> impl Iterator<Item = Span> {
    let total_ms = span.to_ms - span.from_ms;
    let count = (total_ms / length_ms).max(1);
    let edge = move |index| span.from_ms + total_ms * index / count;
    (0..count).map(move |index| Span::new(edge(index), edge(index + 1)))
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from_s, to_s] = [self.span.from_ms, self.span.to_ms].map(|ms| ms as f64 / 1_000.0);
        write!(f, "{from_s:.1} s to {to_s:.1} s: {}", self.text)
    }
}

#[cfg(test)]
mod tests;
