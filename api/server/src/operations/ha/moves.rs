//! Who hands a traffic group to whom: decided before anything is changed.

use ballast_model::status::NodeReport;
use ballast_model::{Availability, Config, FieldErrors, Kind, Message, NodeRole, message};

use super::imagine;
use crate::base::failure::{Answer, Failure};
use crate::status::groups::{owners, unable};

/// A move that nothing speaks against.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Planned {
    pub(super) group: String,
    /// The owner, where one says that it is.
    pub(super) from: Option<String>,
    pub(super) to: String,
    /// The node to ask: the owner, or where nobody says it is, `to`. None where `to` has it.
    pub(super) ask: Option<String>,
}

/// The move of `group` to `to`, or to the node that would take over by itself.
pub(super) fn plan(
    config: &Config,
    reports: &[NodeReport],
    group: &str,
    to: Option<&str>,
) -> Answer<Planned> {
    let Some(resource) = config.traffic_groups.get(group) else {
        return Err(Failure::missing(Kind::TrafficGroup, group));
    };
    if resource.spec.bgp.is_some() {
        return Err(not_able(message!(
            "api.group_uses_bgp",
            "traffic group {group} uses BGP and has no owner; to move traffic off a node, put it into maintenance",
            group
        )));
    }
    if !resource.spec.enabled {
        return Err(not_able(message!(
            "api.group_disabled",
            "traffic group {group} is disabled",
            group
        )));
    }
    let owners = owners(reports, group);
    let to = match to {
        Some(to) => to.to_owned(),
        None => next(config, reports, group, &owners)?,
    };
    check_named(config, &to)?;
    let from = owners.iter().find(|owner| **owner != to).cloned();
    if from.is_none() && owners.contains(&to) {
        return Ok(Planned { group: group.to_owned(), from: Some(to.clone()), to, ask: None });
    }
    if let Some(why) = unfit(config, reports, group, &to) {
        return Err(ineligible(&to, group, &why));
    }
    let ask = Some(from.clone().unwrap_or_else(|| to.clone()));
    Ok(Planned { group: group.to_owned(), from, to, ask })
}

/// A move to a node that must not own the group.
pub(super) fn ineligible(to: &str, group: &str, why: &Message) -> Failure {
    not_able(message!(
        "api.node_ineligible",
        "node {to} cannot own traffic group {group}: {why}",
        to,
        group,
        why = why.clone()
    ))
}

/// A move that the state of things does not allow.
pub(super) fn not_able(detail: Message) -> Failure {
    Failure::new(409, "not_able", "Cannot fail over the traffic group", detail)
}

fn next(config: &Config, reports: &[NodeReport], group: &str, owners: &[String]) -> Answer<String> {
    let preview = imagine(config, reports, owners);
    let found = preview.moves.into_iter().find(|candidate| candidate.group == group);
    let to = found.and_then(|candidate| candidate.to);
    to.filter(|to| !is_in_maintenance(config, to)).ok_or_else(|| {
        not_able(message!(
            "api.no_eligible_node",
            "no other node can own traffic group {group}: {reasons}",
            group,
            reasons = others(config, reports, group, owners)
        ))
    })
}

/// Why each other node can't own it.
fn others(config: &Config, reports: &[NodeReport], group: &str, owners: &[String]) -> Message {
    let others = reports
        .iter()
        .filter(|report| report.role == NodeRole::Traffic && !owners.contains(&report.name));
    let reasons = others.filter_map(|report| {
        let why = unfit(config, reports, group, &report.name)?;
        Some(message!("api.node_reason", "{node}: {why}", node = report.name, why))
    });
    let reasons: Vec<_> = reasons.collect();
    if reasons.is_empty() {
        message!("api.no_other_node", "there is no other traffic node")
    } else {
        Message::clauses(reasons)
    }
}

fn check_named(config: &Config, to: &str) -> Answer<()> {
    let mut errors = FieldErrors::default();
    match config.nodes.get(to) {
        None => errors.at("/to", "unknown_reference", || {
            ballast_model::validate::unknown_reference(Kind::Node, to)
        }),
        Some(node) if node.spec.role == NodeRole::Witness => {
            errors.at("/to", "not_allowed", || {
                message!(
                    "api.failover_to_witness",
                    "refers to node {to}, which is a witness and carries no traffic",
                    to
                )
            });
        }
        Some(_) => {}
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Why a group is not moved to a node on purpose; None where it may be. A node in maintenance takes a
/// group when nobody else can, by itself: to move one there is a slip.
fn unfit(config: &Config, reports: &[NodeReport], group: &str, node: &str) -> Option<Message> {
    unable(config, reports, group, node).map(|why| why.to_message()).or_else(|| {
        is_in_maintenance(config, node).then(|| {
            message!("api.node_in_maintenance", "it is in maintenance; make it available first")
        })
    })
}

fn is_in_maintenance(config: &Config, node: &str) -> bool {
    let availability = config.nodes.get(node).map(|node| node.spec.availability);
    availability == Some(Availability::Maintenance)
}
