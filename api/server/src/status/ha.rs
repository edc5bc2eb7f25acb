//! What is wrong with high availability.
//!
//! That a group is not on the first node of its order is no fault: nothing moves it back unless
//! failback is on.

use std::net::IpAddr;

use ballast_model::diagnostic::{HaProblem, NodeHindrance, short};
use ballast_model::ha::{GroupState, GroupStatus, HaStatus};
use ballast_model::spec::traffic_group::TrafficGroupSpec;
use ballast_model::status::NodeReport;
use ballast_model::{Availability, Config, Diagnostic, NodeRole};

use crate::status::cut_off;
use crate::status::groups::{interface_fault, owners, part, unable};

/// Everything that is not as it should be, groups first. Nodes that do not answer are named
/// elsewhere.
pub(crate) fn problems(config: &Config, reports: &[NodeReport]) -> Vec<Diagnostic> {
    let mut problems = outages(config, reports);
    problems.extend(cut_off::problems(config, reports, &[]));
    problems.extend(faults(config, reports));
    problems
}

/// Groups whose addresses nobody has.
pub(crate) fn outages(config: &Config, reports: &[NodeReport]) -> Vec<Diagnostic> {
    let groups = config.vrrp_groups().filter(|group| group.spec.enabled);
    groups
        .filter(|group| owners(reports, &group.name).is_empty())
        .filter(|group| silent_owner(&group.name, reports).is_none())
        .map(|group| nobody_owns(&group.name, &group.spec, config, reports).into())
        .collect()
}

/// Everything else that is not as it should be.
pub(crate) fn faults(config: &Config, reports: &[NodeReport]) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for group in config.vrrp_groups().filter(|group| group.spec.enabled) {
        let name = &group.name;
        let owners = owners(reports, name);
        match owners.as_slice() {
            [] => {
                let heard = silent_owner(name, reports).filter(|heard| {
                    let ip = heard.parse::<IpAddr>();
                    !ip.is_ok_and(|ip| group.spec.foreign_routers.contains(&ip))
                });
                problems.extend(heard.map(|heard| HaProblem::OwnerSilent {
                    group: name.clone(),
                    owner: heard.to_owned(),
                }));
            }
            [owner] => standbys(name, owner, config, reports, &mut problems),
            [..] => {
                let is_unheard = |owner: &String| {
                    let report = reports.iter().find(|report| report.name == *owner);
                    report
                        .and_then(|report| part(report, name))
                        .is_some_and(|part| part.unheard_owner.is_some())
                };
                problems.push(HaProblem::GroupOwnedTwice {
                    group: name.clone(),
                    owners: owners.clone(),
                    hear_each_other: !owners.iter().any(is_unheard),
                });
            }
        }
        for report in reports {
            if let Some(part) = part(report, name) {
                part_problems(config, &report.name, part, &owners, &mut problems);
            }
        }
    }
    for report in reports.iter().filter(|report| report.role == NodeRole::Traffic) {
        if let Some(ha) = report.status.as_ref().and_then(|status| status.ha.as_ref()) {
            node_problems(&report.name, ha, reports, &mut problems);
        }
    }
    problems.into_iter().map(Diagnostic::from).collect()
}

/// Who is heard to own a group of which nobody says so.
fn silent_owner<'a>(group: &str, reports: &'a [NodeReport]) -> Option<&'a str> {
    // A backup that stops hearing an owner becomes one; what any other heard last is old. A node that
    // answers and says that it is no owner has let go since.
    let answers =
        |name: &str| reports.iter().any(|report| report.name == name && report.status.is_some());
    let backups = reports.iter().filter_map(|report| part(report, group));
    let mut backups = backups.filter(|part| part.state == GroupState::Backup);
    backups.find_map(|part| part.heard.as_deref().filter(|name| !answers(name)))
}

fn nobody_owns(
    group: &str,
    spec: &TrafficGroupSpec,
    config: &Config,
    reports: &[NodeReport],
) -> HaProblem {
    let nodes = reports.iter().filter_map(|report| {
        let name = &report.name;
        let is_meant = report.role == NodeRole::Traffic && spec.may_run_on(name);
        let cause = unable(config, reports, group, name);
        let cause = cause.or_else(|| wait_of(part(report, group)?)).filter(|_| is_meant)?;
        Some(NodeHindrance { node: name.clone(), cause })
    });
    HaProblem::GroupUnowned { group: group.to_owned(), nodes: nodes.collect() }
}

/// What a node waits for before it takes a group over.
fn wait_of(part: &GroupStatus) -> Option<Diagnostic> {
    Some(Diagnostic::of_text(&part.diagnostics, &part.wait.as_ref()?.message))
}

/// Who would take over from the owner, and why others would not.
fn standbys(
    group: &str,
    owner: &str,
    config: &Config,
    reports: &[NodeReport],
    problems: &mut Vec<HaProblem>,
) {
    let Some(resource) = config.traffic_groups.get(group) else { return };
    let meant: Vec<_> = reports
        .iter()
        .filter(|report| report.role == NodeRole::Traffic)
        .filter(|report| report.name != owner && resource.spec.may_run_on(&report.name))
        .map(|report| (&report.name, unable(config, reports, group, &report.name)))
        .collect();
    // A cluster with one traffic node has no standby by design, and a foreign router may be one.
    let is_sole = meant.is_empty() && resource.spec.foreign_routers.is_empty();
    let others = reports.iter().filter(|it| it.role == NodeRole::Traffic && it.name != owner);
    let excluded_nodes: Vec<_> = others.filter(|_| is_sole).map(|it| it.name.clone()).collect();
    let is_none_able = !meant.is_empty() && meant.iter().all(|(_, cause)| cause.is_some());
    if is_none_able || !excluded_nodes.is_empty() {
        let (group, owner) = (group.to_owned(), owner.to_owned());
        problems.push(HaProblem::NoStandby { group, owner, excluded_nodes });
    }
    for (name, cause) in meant {
        let wished = config.nodes.get(name).map(|node| node.spec.availability);
        if let Some(cause) = cause
            && wished == Some(Availability::Available)
            && !is_told(reports, name, group)
        {
            let (group, node) = (group.to_owned(), name.clone());
            problems.push(HaProblem::StandbyUnable { group, node, cause });
        }
    }
}

/// Whether a node is named for what keeps it from a group anyway: it does not answer, is held down,
/// is degraded by an interface, or another router uses the VRID.
fn is_told(reports: &[NodeReport], node: &str, group: &str) -> bool {
    let report = reports.iter().find(|report| report.name == node);
    let Some(status) = report.and_then(|report| report.status.as_ref()) else { return true };
    let is_held_down = status.ha.as_ref().is_some_and(|ha| ha.held_down.is_some());
    let part = report.and_then(|report| part(report, group));
    is_held_down
        || part.is_some_and(|part| {
            part.clash.is_some() || (part.unable.is_none() && interface_fault(part).is_some())
        })
}

fn part_problems(
    config: &Config,
    node: &str,
    part: &GroupStatus,
    owners: &[String],
    problems: &mut Vec<HaProblem>,
) {
    let (group, name) = (|| part.group.clone(), || node.to_owned());
    let known = |text: &String| Diagnostic::of_text(&part.diagnostics, text);
    if let Some(clash) = &part.clash {
        let cause = known(clash);
        problems.push(HaProblem::VridClash { group: group(), node: name(), cause });
    }
    let is_amiss = part.wait.as_ref().is_some_and(|wait| wait.kind.is_problem());
    if let Some(cause) = wait_of(part).filter(|_| is_amiss && !owners.is_empty()) {
        problems.push(HaProblem::TakeoverWaits { group: group(), node: name(), cause });
    }
    // Where that one answers as an owner, both are named already.
    if part.state == GroupState::Active
        && let Some(other) = part.unheard_owner.as_ref().filter(|other| !owners.contains(other))
    {
        let other = other.clone();
        problems.push(HaProblem::OtherOwnerNotHeard { group: group(), node: name(), other });
    }
    // A node that an operator holds back is as it should be, unless it has to own the group.
    let wished = config.nodes.get(node).map(|node| node.spec.availability);
    let is_held_back = wished.is_some_and(|wished| wished != Availability::Available)
        && part.state != GroupState::Active;
    if !part.degraded.is_empty() && !is_held_back {
        let causes = part.degraded.iter().map(known).collect();
        problems.push(HaProblem::NodeDegraded { group: group(), node: name(), causes });
    }
}

fn node_problems(name: &str, ha: &HaStatus, reports: &[NodeReport], problems: &mut Vec<HaProblem>) {
    let node = || name.to_owned();
    if let Some(why) = &ha.held_down {
        problems.push(HaProblem::NodeHeldDown { node: node(), awaited: short(why) });
    }
    for heartbeat in ha.heartbeats.iter().filter(|heartbeat| !heartbeat.alive) {
        let other = &heartbeat.node;
        if reports.iter().any(|report| report.name == *other && report.status.is_some()) {
            problems.push(HaProblem::HeartbeatLost { node: node(), other: other.clone() });
        }
    }
    for problem in &ha.problems {
        let cause = Diagnostic::of_text(&ha.diagnostics, problem);
        // Some faults of a node are complete problems, with their own resource and severity.
        match cause.read::<HaProblem>() {
            // The status lists it among the outages, with the affected sites.
            Some(HaProblem::ClientsCutOff { .. }) => {}
            complete => problems
                .push(complete.unwrap_or_else(|| HaProblem::NodeFault { node: node(), cause })),
        }
    }
}
