//! If some node could serve, clients are served again in time.
//!
//! A node could serve if its process responds and has had time to start, clients reach its machine, and its machine reaches members. If it reaches all
//! members of a pool, no request needs to fail. If it reaches only some, at least some requests must succeed.

use super::{Property, Rules, Violation, join, slices};
use crate::history::{Attempt, History, Site, Span, failures};

/// Clients count as served again once no request has failed for about this long.
const SLICE_MS: u64 = 2_000;
/// A path counts as working only if its probes succeeded from this long before a period until this long after it.
const MARGIN_MS: u64 = 1_000;

/// How much of a site a node could serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ability {
    Nothing,
    SomeMembers,
    AllMembers,
}

pub(super) fn unserved(history: &History, site: &Site, rules: &Rules) -> Vec<Violation> {
    let periods = failures(&site.requests).filter_map(|last| {
        let span = Span::new(last.at_ms.checked_sub(rules.recover_ms)?, last.at_ms);
        let before = Span::new(span.from_ms.saturating_sub(SLICE_MS / 2), span.from_ms);
        let has_failure = |slice: Span| failures(slice.of(&site.requests)).next().is_some();
        // Each new fault gets the full time.
        let is_one_incident = !history.faults.iter().any(|(fault, _)| span.contains(fault.from_ms));
        if !is_one_incident || !slices(span, SLICE_MS).chain([before]).all(has_failure) {
            return None;
        }
        let node = best_node(history, span)?;
        let is_total = span.of(&site.requests).iter().all(|it| it.failure.is_some());
        let needed = if is_total { Ability::SomeMembers } else { Ability::AllMembers };
        (ability(history, site, node, span) >= needed).then_some((span, node))
    });
    let violation = |(span, node): (Span, usize)| {
        let requests = span.of(&site.requests);
        let text = format!(
            "{} of {} requests to {} failed, although {} could have served them",
            failures(requests).count(),
            requests.len(),
            site.name,
            history.nodes[node].name
        );
        Violation { property: Property::Served, span, text }
    };
    join(periods).into_iter().map(violation).collect()
}

/// A node that is at least as able as every other one, for every site. The sites share their traffic group, so without such a
/// node, a failover would help one site at the expense of another.
fn best_node(history: &History, span: Span) -> Option<usize> {
    let nodes = 0..history.nodes.len();
    nodes.clone().find(|node| {
        history.sites.iter().all(|site| {
            let own = ability(history, site, *node, span);
            nodes.clone().all(|other| own >= ability(history, site, other, span))
        })
    })
}

fn ability(history: &History, site: &Site, index: usize, span: Span) -> Ability {
    let node = &history.nodes[index];
    if !works(&node.liveness, span)
        || !works(&node.front, span)
        || node.drained.iter().any(|it| it.overlaps(span))
    {
        return Ability::Nothing;
    }
    let reached: Vec<_> = site.members.iter().filter(|it| works(&it.paths[index], span)).collect();
    if reached.len() == site.members.len() {
        Ability::AllMembers
    } else if reached.iter().any(|member| !member.drained.iter().any(|it| it.overlaps(span))) {
        Ability::SomeMembers
    } else {
        Ability::Nothing
    }
}

fn works(probes: &[Attempt], span: Span) -> bool {
    let probes =
        Span::new(span.from_ms.saturating_sub(MARGIN_MS), span.to_ms + MARGIN_MS).of(probes);
    !probes.is_empty() && failures(probes).next().is_none()
}
