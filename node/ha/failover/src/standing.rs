//! How fit this node is for each group: what the configuration says and what the node observes, turned
//! into a priority or a reason to take no part.
//!
//! Pure, but for what it is given.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ballast_model::diagnostic::{Hindrance, Loss};
use ballast_model::ha::{Fitness, PRIORITY_HEALTHY_MIN, TrackedKind, TrackedState};
use ballast_model::{Availability, Config, NodeSpec, Placement, TrackedPool};
use ballast_vrrp::{Contact, Gateways, LEAVING_PRIORITY, Standing, Unable};

use crate::Forwarding;
use crate::tracking::Sighting;

/// How much longer than others the owner of a group holds what it tracks for well, and how much sooner
/// it does so again; at least, and for pools [`pool_grace`]. What fails for all nodes fails for the owner last: nobody is fit to
/// take over by then, and the group stays where it is. Longer than the nodes' views can be apart.
const OWNER_GRACE: Duration = Duration::from_secs(1);
/// How much later than the one before it a node of the HA order begins with a new group, in ms: longer than a change of
/// the configuration takes to reach all nodes, and to be carried out there.
const BEGIN_STEP_MS: u32 = 1_000;
/// What it costs a node that its data plane is slow: as much as anything that is tracked can.
const SLOW_WEIGHT: u8 = 100;
/// What it costs a node that another would serve the group's clients better: as much as anything that is tracked by default.
const SERVING_WEIGHT: u8 = 20;
/// The steps between the lowest healthy priority and those of nodes that forward in the kernel.
const BY_WORKERS_STEPS: u8 = 3;
/// Nodes beyond so many begin with the last of them.
const BEGIN_STEPS_COUNT: u32 = 3;
/// How much later a node begins where something that the group tracks has failed for it.
const BEGIN_DEGRADED_MS: u32 = 2_000;

/// What the node observes of itself.
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    /// Why it owns nothing yet after its start.
    pub(crate) held_down: Option<String>,
    pub(crate) data_plane: Forwarding,
    /// Whether its configuration may be older than the cluster's.
    pub(crate) is_behind: bool,
    /// Whether it has started a moment ago, and has not reached the cluster yet.
    pub(crate) is_joining: bool,
    /// Whether it has caught up only a moment ago. An owner that started with it is about to, and keeps its groups.
    pub(crate) has_just_caught_up: bool,
    /// Whether it hears of the rest of the cluster.
    pub(crate) contact: Contact,
    /// Groups that it owns now.
    pub(crate) owned: Vec<String>,
    /// By group: what fails here that another node can serve.
    pub(crate) unserved: BTreeMap<String, Vec<Hindrance>>,
    /// The groups that another node cannot serve, and leaves to this one.
    pub(crate) needed: BTreeSet<String>,
    /// The groups that it serves nobody of, while the other nodes cannot be asked. They may all be degraded by presumption.
    /// Also those for which the previous process was degraded a moment ago.
    pub(crate) abandoned: BTreeSet<String>,
    /// Those of them whose addresses another host has too, which may be a node that serves them.
    pub(crate) withdrawn: BTreeSet<String>,
    /// By group: how much longer than configured it waits before a failback.
    pub(crate) failback_extras: BTreeMap<String, Duration>,
}

/// What the node sees of what is tracked.
pub(crate) trait Sight {
    /// Whether enough members of a pool are up.
    fn pool(&self, pool: &TrackedPool) -> Sighting;
    /// How a gateway is found from the device that a group is on.
    fn gateway(&self, group: &str, address: IpAddr) -> Sighting;
    /// Whether a device has a link.
    fn link(&self, device: &str) -> Sighting;
}

/// How fit the node is for one group, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Judgement {
    pub(crate) standing: Standing,
    /// Why it can't own the group.
    pub(crate) unable: Option<Hindrance>,
    /// What failed of what is tracked.
    pub(crate) degraded: Vec<Hindrance>,
    /// Whether nothing speaks against it, apart from maintenance, an old configuration and what another node serves better.
    pub(crate) is_otherwise_fit: bool,
    /// Everything that is tracked.
    pub(crate) tracked: Vec<Tracked>,
}

/// Something that is tracked, and how it is found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tracked {
    pub(crate) kind: TrackedKind,
    pub(crate) name: String,
    pub(crate) state: TrackedState,
    pub(crate) weight: u8,
    /// Why it counts as failed.
    pub(crate) reason: Option<Hindrance>,
    /// Since when it is in that state, in ms since the Unix epoch; set by who compares it with before.
    pub(crate) since_ms: u64,
}

impl Judgement {
    /// What other nodes are told of the gateways.
    pub(crate) fn gateways(&self) -> Gateways {
        let mut gateways =
            self.tracked.iter().filter(|tracked| tracked.kind == TrackedKind::Gateway).peekable();
        if gateways.peek().is_some() && gateways.clone().all(|it| it.state == TrackedState::Failed)
        {
            Gateways::Failed
        } else if gateways.any(|gateway| gateway.state == TrackedState::Well) {
            Gateways::Reachable
        } else {
            Gateways::Unknown
        }
    }
}

/// Judges the node's fitness for `group`; none where it has no part in it.
pub(crate) fn judge(
    config: &Config,
    node: &str,
    group: &str,
    observed: &Observed,
    sight: &impl Sight,
) -> Option<Judgement> {
    let own = &config.nodes.get(node)?.spec;
    let spec = &config.traffic_groups.get(group)?.spec;
    let rank = config.rank(group, node)?;
    let owns = observed.owned.iter().any(|owned| owned == group);
    let tracked = track(config, group, own, owns, sight);
    let failed = || tracked.iter().filter(|tracked| tracked.state == TrackedState::Failed);
    let mut failed_weights: Vec<_> = failed().map(|tracked| tracked.weight).collect();
    let mut degraded: Vec<_> = failed().filter_map(|tracked| tracked.reason.clone()).collect();
    let is_needed = observed.needed.contains(group);
    if observed.is_behind && !is_needed {
        // It takes over where nobody serves, but from nobody who does.
        failed_weights.push(1);
        degraded.push(Hindrance::ConfigurationOld {});
    }
    if let Forwarding::Slow(error) = &observed.data_plane {
        failed_weights.push(SLOW_WEIGHT);
        degraded.push(Hindrance::NotForwarding { error: error.clone() });
    }
    if own.availability == Availability::Maintenance {
        degraded.push(Hindrance::InMaintenance {});
    }
    let is_otherwise_fit = degraded
        .iter()
        .all(|it| matches!(it, Hindrance::ConfigurationOld {} | Hindrance::InMaintenance {}));
    if let Forwarding::ByWorkers(Some(error)) = &observed.data_plane {
        degraded.push(Hindrance::NotForwarding { error: error.clone() });
    }
    if let Some(unserved) = observed.unserved.get(group) {
        failed_weights.push(SERVING_WEIGHT);
        // A group may also list the gateway of the default route.
        let unlisted: Vec<_> =
            unserved.iter().filter(|it| !degraded.contains(it)).cloned().collect();
        degraded.extend(unlisted);
    }
    let others = observed.owned.iter().filter(|owned| *owned != group);
    let load: u32 = others
        .filter_map(|owned| config.traffic_groups.get(owned))
        .map(|owned| owned.spec.load_factor)
        .sum();
    // An owner in maintenance may have changes that were made without a quorum, and that this node is about to get.
    let defers = observed.is_joining
        && !owns
        && config.nodes.iter().any(|it| it.spec.availability == Availability::Maintenance);
    let fitness = Fitness {
        placement: spec.placement,
        rank,
        load_percent: load.saturating_add(spec.load_factor).saturating_mul(100)
            / own.capacity.max(1),
        failed_weights: &failed_weights,
        in_maintenance: (own.availability == Availability::Maintenance || defers) && !is_needed,
    };
    let (unable, why) = if own.availability == Availability::Offline {
        (Some(Unable::Offline), Some(Hindrance::NodeOffline {}))
    } else if let Forwarding::Dead(error) = &observed.data_plane {
        let why = Hindrance::NotForwarding { error: error.clone() };
        (Some(Unable::DataPlaneDead), Some(why))
    } else if observed.withdrawn.contains(group) {
        let error = "it reaches neither its pools nor another node, and another host has the group's addresses".to_owned();
        (Some(Unable::DataPlaneDead), Some(Hindrance::NotRunnable { error }))
    } else if let Some(awaited) = observed.held_down.clone() {
        (Some(Unable::Starting), Some(Hindrance::NodeStarting { awaited }))
    } else {
        (None, None)
    };
    let is_by_workers = matches!(observed.data_plane, Forwarding::ByWorkers(_));
    let other_load_percent = load.saturating_mul(100) / own.capacity.max(1);
    let standing = Standing {
        unable,
        priority: if observed.abandoned.contains(group) {
            LEAVING_PRIORITY
        } else if is_by_workers {
            fitness.priority().min(priority_by_workers(&fitness))
        } else {
            fitness.priority()
        },
        may_volunteer: !observed.has_just_caught_up,
        contact: observed.contact,
        begin_after_ms: begin_after_ms(&fitness, other_load_percent)
            + if is_by_workers { BEGIN_DEGRADED_MS } else { 0 },
        failback_extra_ms: observed
            .failback_extras
            .get(group)
            .map_or(0, |it| it.as_millis() as u32),
    };
    let is_otherwise_fit = is_otherwise_fit && why.is_none();
    Some(Judgement { standing, unable: why, degraded, is_otherwise_fit, tracked })
}

/// The highest priority of a node whose workers serve mode `nat`. It is below that of every other healthy node, so the node
/// takes no group from one of those. It still counts as healthy, so the node takes over from an owner that is degraded.
fn priority_by_workers(fitness: &Fitness<'_>) -> u8 {
    let place = match fitness.placement {
        Placement::Order => u8::try_from(fitness.rank),
        Placement::Load => u8::try_from(fitness.load_percent / 25),
    };
    PRIORITY_HEALTHY_MIN + BY_WORKERS_STEPS.saturating_sub(place.unwrap_or(u8::MAX))
}

/// How much later than the fittest node this one begins with a new group; `load_percent` is that of the groups that it
/// owns already.
fn begin_after_ms(fitness: &Fitness<'_>, load_percent: u32) -> u32 {
    let rank = u32::try_from(fitness.rank).unwrap_or(u32::MAX).min(BEGIN_STEPS_COUNT);
    let by_rule_ms = match fitness.placement {
        Placement::Order => rank * BEGIN_STEP_MS,
        // The node with the most room, and of equals the first: 10 % count as much as a place in the order.
        Placement::Load => {
            let load_ms = load_percent.min(100) * BEGIN_STEP_MS / 20;
            (load_ms + rank * BEGIN_STEP_MS / 2).min(BEGIN_STEPS_COUNT * BEGIN_STEP_MS)
        }
    };
    let is_degraded = !fitness.failed_weights.is_empty() || fitness.in_maintenance;
    by_rule_ms + if is_degraded { BEGIN_DEGRADED_MS } else { 0 }
}

/// Looks at everything that a group tracks.
fn track(
    config: &Config,
    group: &str,
    own: &NodeSpec,
    owns: bool,
    sight: &impl Sight,
) -> Vec<Tracked> {
    let Some(tracking) = config.traffic_groups.get(group).map(|group| &group.spec.tracking) else {
        return Vec::new();
    };
    let gateways = tracking.gateways.iter().map(|gateway| {
        let found = weigh(sight.gateway(group, gateway.address), owns, OWNER_GRACE);
        tracked(TrackedKind::Gateway, &gateway.address.to_string(), gateway.weight, found)
    });
    let networks = tracking.networks.iter().map(|network| {
        let found = match own.interface(&network.network) {
            Some(interface) => weigh(sight.link(&interface.device), owns, OWNER_GRACE),
            None => (TrackedState::Failed, Some(Loss::NoDevice)),
        };
        tracked(TrackedKind::Network, &network.network, network.weight, found)
    });
    let pools = tracking.pools.iter().map(|pool| {
        // Unknown is not failed: the first round is waited for elsewhere.
        let found = weigh(sight.pool(pool), owns, pool_grace(config, &pool.pool));
        tracked(TrackedKind::Pool, &pool.pool, pool.weight, found)
    });
    gateways.chain(networks).chain(pools).collect()
}

fn tracked(
    kind: TrackedKind,
    name: &str,
    weight: u8,
    (state, loss): (TrackedState, Option<Loss>),
) -> Tracked {
    let name = name.to_owned();
    let reason = loss.map(|loss| Hindrance::TrackedLost { kind, name: name.clone(), loss });
    Tracked { kind, name, state, weight, reason, since_ms: 0 }
}

/// How far apart two nodes can find that a pool's members went or came back: each begins its probes at
/// a moment of its own, and shifts each of those that it takes by up to a tenth of the interval.
pub(crate) fn pool_grace(config: &Config, pool: &str) -> Duration {
    let monitors = config.pools.get(pool).into_iter().flat_map(|pool| pool.spec.all_monitors());
    let monitors = monitors.filter_map(|name| config.monitors.get(name));
    let apart_ms = monitors.map(|monitor| {
        let monitor = &monitor.spec;
        let others = monitor.transition_interval_ms.max(monitor.down_interval_ms);
        let interval_ms = monitor.interval_ms.max(others.unwrap_or_default());
        let shifts = u64::from(monitor.fall.max(monitor.rise)).saturating_mul(interval_ms / 5);
        interval_ms.saturating_add(shifts).saturating_add(monitor.timeout_ms)
    });
    OWNER_GRACE.max(Duration::from_millis(apart_ms.max().unwrap_or_default()))
}

/// What something that is seen so counts as.
fn weigh(sighting: Sighting, owns: bool, grace: Duration) -> (TrackedState, Option<Loss>) {
    match sighting {
        Sighting::Unknown => (TrackedState::Unknown, None),
        Sighting::Well { lasts } if owns || lasts >= grace => (TrackedState::Well, None),
        Sighting::Well { .. } => (TrackedState::Failed, Some(Loss::Recovering)),
        Sighting::Lost { lasts, .. } if owns && lasts < grace => (TrackedState::Well, None),
        Sighting::Lost { loss, .. } => (TrackedState::Failed, Some(loss)),
    }
}

#[cfg(test)]
mod tests;
