//! What the reports of the nodes say about a traffic group.

use ballast_model::diagnostic::Hindrance;
use ballast_model::ha::{GroupState, GroupStatus};
use ballast_model::status::NodeReport;
use ballast_model::{Availability, Config, Diagnostic};

/// A node's part in a group, where it told one.
pub(crate) fn part<'a>(report: &'a NodeReport, group: &str) -> Option<&'a GroupStatus> {
    let ha = report.status.as_ref()?.ha.as_ref()?;
    ha.groups.iter().find(|part| part.group == group)
}

/// The nodes that say they own a group.
pub(crate) fn owners(reports: &[NodeReport], group: &str) -> Vec<String> {
    let owning =
        reports.iter().filter(|r| part(r, group).is_some_and(|p| p.state == GroupState::Active));
    owning.map(|report| report.name.clone()).collect()
}

/// Why a node can't own a group; None where it can.
pub(crate) fn unable(
    config: &Config,
    reports: &[NodeReport],
    group: &str,
    node: &str,
) -> Option<Diagnostic> {
    let spec = &config.traffic_groups.get(group)?.spec;
    if !spec.may_run_on(node) {
        return Some(Hindrance::NotInOrder {}.into());
    }
    let offline = |availability| availability == Availability::Offline;
    if config.nodes.get(node).is_some_and(|node| offline(node.spec.availability)) {
        return Some(Hindrance::DeclaredOffline {}.into());
    }
    let report = reports.iter().find(|report| report.name == node);
    let Some(status) = report.and_then(|report| report.status.as_ref()) else {
        return Some(Hindrance::NotAnswering {}.into());
    };
    if let Some(why) = status.ha.as_ref().and_then(|ha| ha.held_down.as_ref()) {
        return Some(Hindrance::HeldDown { awaited: why.clone() }.into());
    }
    let Some(part) = report.and_then(|report| part(report, group)) else {
        return Some(Hindrance::GroupNotKnown {}.into());
    };
    let why = part.unable.as_ref().or(part.clash.as_ref());
    let why = why.or_else(|| (part.state == GroupState::Initialize).then_some(&part.reason));
    let why = why.map(|why| Diagnostic::of_text(&part.diagnostics, why));
    why.or_else(|| interface_fault(part).cloned())
}

/// An interface of the group that is down or missing on a node. Such a node owns the group only as
/// a last resort.
pub(crate) fn interface_fault(part: &GroupStatus) -> Option<&Diagnostic> {
    part.diagnostics.iter().find(|diagnostic| {
        matches!(diagnostic.read(), Some(Hindrance::NoLink { .. } | Hindrance::NoInterface { .. }))
    })
}
