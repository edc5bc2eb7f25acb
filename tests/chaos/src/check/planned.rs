//! Planned actions lose no request beyond the documented limits, no acknowledged write is lost, and one owner remains.

use super::{Property, Rules, Violation};
use crate::history::{History, Site, Span, failures};

/// Requests that began this long before an action may still have been in flight.
const LEAD_MS: u64 = 500;
/// An action's effects last this long: the grace period of a planned failover, and a second more.
const TAIL_MS: u64 = 11_000;
/// Failures that begin within this time of each other count as one reset of the open connections.
const RESET_MS: u64 = 1_000;

/// Requests that failed during or after an action, while no fault was active and none had just been healed.
pub(super) fn lost_requests(history: &History, site: &Site, rules: &Rules) -> Vec<Violation> {
    let is_disturbed = |at_ms: u64| {
        // A fault also hits the requests that are in flight when it begins.
        let mut faults = history.faults.iter();
        faults.any(|(it, _)| {
            Span::new(it.from_ms.saturating_sub(RESET_MS), it.to_ms + rules.recover_ms)
                .contains(at_ms)
        })
    };
    let mut violations = Vec::new();
    for (index, action) in history.actions.iter().enumerate() {
        let from_ms = action.span.from_ms.saturating_sub(LEAD_MS);
        // From then on, losses count for the next action.
        let next_ms =
            history.actions.get(index + 1).map(|it| it.span.from_ms.saturating_sub(LEAD_MS + 1));
        let span =
            Span::new(from_ms, (action.span.to_ms + TAIL_MS).min(next_ms.unwrap_or(u64::MAX)));
        if is_disturbed(from_ms) {
            continue;
        }
        let lost = [&site.requests, &site.keep_alive_failures]
            .into_iter()
            .flat_map(|it| failures(span.of(it)));
        let mut lost: Vec<_> = lost.filter(|it| !is_disturbed(it.at_ms)).collect();
        lost.sort_by_key(|it| it.at_ms);
        let mut resets: Vec<_> = lost.iter().map(|it| it.at_ms).collect();
        resets.dedup_by(|later, first| *later <= *first + RESET_MS);
        if let (Some(first), Some(last)) = (lost.first(), lost.last())
            && resets.len() > action.reset_count
        {
            let reason = first.failure.as_deref().unwrap_or_default();
            let text = format!(
                "\"{}\" lost {} requests to {} ({reason})",
                action.text,
                lost.len(),
                site.name
            );
            violations.push(violation(Span::new(first.at_ms, last.at_ms), text));
        }
    }
    violations
}

pub(super) fn lost_writes(history: &History) -> impl Iterator<Item = Violation> {
    history.nodes.iter().filter_map(|node| {
        let lost: Vec<_> =
            history.writes.iter().filter(|(_, name)| !node.stored.contains(name)).collect();
        let ((from_ms, first), (to_ms, _)) = (lost.first()?, lost.last()?);
        let text = format!(
            "{} lacks {} acknowledged writes, starting with {first}",
            node.name,
            lost.len()
        );
        Some(violation(Span::new(*from_ms, *to_ms), text))
    })
}

pub(super) fn wrong_owners(history: &History) -> impl Iterator<Item = Violation> {
    history.owners.iter().filter(|it| !it.are_right()).map(|it| {
        let text = format!("after healing, the owners of {} are {:?}", it.address, it.nodes);
        violation(Span::new(it.at_ms, it.at_ms), text)
    })
}

fn violation(span: Span, text: String) -> Violation {
    Violation { property: Property::NothingLost, span, text }
}
