//! Virtual servers that fail on some nodes only, so that it matters who owns their addresses.

use ballast_model::diagnostic::{Hindrance, ServingProblem};
use ballast_model::ha::TrackedKind;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, State, TrafficGroupSpec, message};

use super::moves::{Planned, ineligible, not_able};
use crate::base::failure::Answer;
use crate::context::app::App;
use crate::status::groups::part;
use crate::status::{missing_certificates, unserved};

/// The VRRP priority of a node that serves nobody.
const LOWEST_PRIORITY: u8 = 1;

/// The outages that not all nodes have.
pub(super) async fn partial_outages(
    app: &App,
    state: &State,
    reports: &[NodeReport],
) -> Vec<Diagnostic> {
    let mut outages = missing_certificates::problems(app, state, reports).await;
    outages.extend(unserved::problems(&state.config, reports));
    outages.retain(
        |it| matches!(it.read(), Some(ServingProblem::Unserved { nodes, .. }) if !nodes.is_empty()),
    );
    outages
}

/// Refuses a move to a node that would turn away clients which the owner serves.
pub(super) fn check(
    config: &Config,
    reports: &[NodeReport],
    outages: &[Diagnostic],
    planned: Planned,
) -> Answer<Planned> {
    let Planned { group, from, to, .. } = &planned;
    let Some(spec) = config.traffic_groups.get(group).map(|it| &it.spec) else {
        return Ok(planned);
    };
    let refusal = |outage: &Diagnostic| {
        Err(not_able(message!(
            "api.failover_causes_outage",
            "traffic group {group} was not moved to {to}: {outage}; to move it anyway, take the \
             owner offline",
            group,
            to,
            outage = outage.to_message()
        )))
    };
    let Some(from) = from else {
        // An owner that only sends advertisements is still better than a node that serves nobody.
        let target = reports.iter().find(|it| it.name == *to).and_then(|it| part(it, group));
        let abandoned = target.filter(|it| it.heard.is_some() && it.priority == LOWEST_PRIORITY);
        let cause =
            abandoned.and_then(|it| it.diagnostics.iter().find(|it| serves_worse(spec, it)));
        return match cause {
            Some(cause) => refusal(cause),
            None => Ok(planned),
        };
    };
    let is_in_group = |name: &String| {
        let addresses = config.virtual_servers.get(name).map(|it| &it.spec.addresses);
        addresses.into_iter().flatten().any(|address| {
            address.is_unspecified() || spec.addresses.iter().any(|it| it.address == *address)
        })
    };
    let failing_on = |node: &String, outage: &Diagnostic| match outage.read() {
        Some(ServingProblem::Unserved { virtual_servers, nodes, .. }) if nodes.contains(node) => {
            virtual_servers
        }
        _ => Vec::new(),
    };
    let failing_now: Vec<_> = outages.iter().flat_map(|it| failing_on(from, it)).collect();
    // The owner fails too, so moving may well be the remedy.
    if failing_now.iter().any(is_in_group) {
        return Ok(planned);
    }
    let causes_of = |node: &String| {
        let report = reports.iter().find(|it| it.name == *node);
        report.and_then(|it| part(it, group)).into_iter().flat_map(|it| &it.diagnostics)
    };
    let hindrance = causes_of(to)
        .find(|it| serves_worse(spec, it))
        .filter(|_| causes_of(from).next().is_none());
    match outages.iter().find(|it| failing_on(to, it).iter().any(is_in_group)).or(hindrance) {
        None => Ok(planned),
        Some(outage) => refusal(outage),
    }
}

/// Refuses a move to a node whose listeners were unreachable in any group, because a firewall rule usually covers all addresses.
/// Nothing can show that they have recovered, so this check is only for a target that the operator has not named.
pub(super) fn check_listeners(reports: &[NodeReport], planned: Planned) -> Answer<Planned> {
    let Planned { group, to, from, .. } = &planned;
    let target = reports.iter().find(|it| it.name == *to && from.is_some());
    let groups = target
        .into_iter()
        .flat_map(|it| &it.status)
        .flat_map(|it| &it.ha)
        .flat_map(|it| &it.groups);
    let mut causes = groups.flat_map(|it| &it.diagnostics);
    match causes.find(|it| matches!(it.read(), Some(Hindrance::ListenersWereUnreachable { .. }))) {
        Some(cause) => Err(ineligible(to, group, &cause.to_message())),
        None => Ok(planned),
    }
}

/// Whether a node is degraded because another one serves better, as opposed to something that the group tracks.
fn serves_worse(group: &TrafficGroupSpec, cause: &Diagnostic) -> bool {
    match cause.read() {
        Some(Hindrance::TrackedLost { kind: TrackedKind::Gateway, name, .. }) => {
            group.tracking.gateways.iter().all(|it| it.address.to_string() != name)
        }
        other => matches!(
            other,
            Some(
                Hindrance::LargePacketsLost { .. }
                    | Hindrance::ListenersFailing {}
                    | Hindrance::NoDefaultRoute { .. }
                    | Hindrance::NoSubnetRoute { .. }
                    | Hindrance::NotForwarding { .. }
                    | Hindrance::PoolsFailing { .. }
                    | Hindrance::RepliesMisrouted { .. }
            )
        ),
    }
}
