//! If at least 10% of a site's clients fail for long enough, a status names the site. When they succeed, the problem clears.

use super::{Property, Rules, Violation, join, slices};
use crate::history::{History, Site, Span, Status, failures};

/// Each period of this length must have failures, so that one short outage does not count as a long one.
const SLICE_MS: u64 = 3_000;
/// Clients have recovered if no request fails for this long.
const RECOVERY_MS: u64 = 2_000;
/// A status counts if it arrives this close to the deadline. It takes seconds when another node does not respond.
const POLL_MS: u64 = 3_000;

pub(super) fn unreported(history: &History, site: &Site, rules: &Rules) -> Vec<Violation> {
    let periods = failures(&site.requests).filter_map(|first| {
        let span = Span::new(first.at_ms, first.at_ms + rules.report_ms);
        let after = Span::new(span.to_ms, span.to_ms + SLICE_MS / 3);
        let has_failure = |slice: Span| failures(slice.of(&site.requests)).next().is_some();
        let requests = span.of(&site.requests);
        if failures(requests).count() * 10 < requests.len()
            || !slices(span, SLICE_MS).chain([after]).all(has_failure)
        {
            return None;
        }
        if has_recovered_within(span, history, site, rules) {
            return None;
        }
        let around = Span::new(span.to_ms.saturating_sub(POLL_MS), span.to_ms + POLL_MS);
        let statuses = history.nodes.iter().flat_map(|node| &node.statuses);
        let statuses: Vec<_> = statuses.filter(|it| around.contains(it.at_ms)).collect();
        // If no node responds by the deadline, there is none that knows.
        let is_silent = statuses.iter().any(|it| it.at_ms <= span.to_ms)
            && !statuses.iter().any(|it| names(it, site, rules));
        is_silent.then_some((span, ()))
    });
    let violation = |(span, ()): (Span, ())| {
        let requests = span.of(&site.requests);
        let (name, failed_count) = (&site.name, failures(requests).count());
        let text = format!(
            "{failed_count} of {} requests to {name} failed, and no node's status named it",
            requests.len()
        );
        Violation { property: Property::Status, span, text }
    };
    join(periods).into_iter().map(violation).collect()
}

/// Whether a status named the site, and its clients then succeeded. The problem must clear, so a new outage gets new time.
fn has_recovered_within(span: Span, history: &History, site: &Site, rules: &Rules) -> bool {
    let failed: Vec<_> = failures(span.of(&site.requests)).map(|it| it.at_ms).collect();
    let Some(pause) = failed.windows(2).rfind(|it| it[1] - it[0] >= RECOVERY_MS) else {
        return false;
    };
    let mut statuses = history.nodes.iter().flat_map(|node| &node.statuses);
    statuses
        .any(|it| Span::new(span.from_ms, pause[1]).contains(it.at_ms) && names(it, site, rules))
}

pub(super) fn uncleared(history: &History, site: &Site, rules: &Rules) -> Vec<Violation> {
    let mut periods = Vec::new();
    for node in &history.nodes {
        let streaks = node.statuses.chunk_by(|a, b| names(a, site, rules) == names(b, site, rules));
        for streak in streaks.filter(|it| names(&it[0], site, rules)) {
            for status in streak.iter().filter(|it| it.at_ms >= streak[0].at_ms + rules.clear_ms) {
                let span = Span::new(status.at_ms - rules.clear_ms, status.at_ms);
                if failures(span.of(&site.requests)).next().is_none() {
                    periods.push((span, &node.name));
                }
            }
        }
    }
    periods.sort_by_key(|(span, _)| span.from_ms);
    let violation = |(span, node)| {
        let text = format!(
            "every request to {} succeeded, and the status of {node} still named it",
            site.name
        );
        Violation { property: Property::Status, span, text }
    };
    join(periods.into_iter()).into_iter().map(violation).collect()
}

fn names(status: &Status, site: &Site, rules: &Rules) -> bool {
    let mut counted =
        status.problems.iter().filter(|it| !rules.ignored_codes.contains(&it.code.as_str()));
    counted.any(|it| it.names.contains(&site.name))
}
