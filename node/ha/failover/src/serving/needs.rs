//! What the clients of each traffic group and virtual server need of a node, and which team controls it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_model::plan::needs;
use ballast_model::resource::Labels;
use ballast_model::{Config, Kind, TrafficGroupSpec, Transport, VirtualServerSpec};
use serde::{Deserialize, Serialize};

/// How many pools are probed to find out how far a fault reaches.
const SAMPLE_MAX_COUNT: usize = 32;

/// Something that can fail on one node and work on another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Need {
    /// A default route whose gateway responds.
    Route { is_ipv6: bool },
    /// The listeners of this virtual server.
    Listener(String),
    /// A member of this pool.
    Pool(String),
    /// Full-size packets on the path of this route or pool.
    LargePackets(Box<Need>),
}

impl Need {
    /// The name of the pool, if this is one.
    pub(super) fn pool(&self) -> Option<&str> {
        if let Self::Pool(pool) = self { Some(pool) } else { None }
    }

    /// The same for the path to a pool too.
    pub(super) fn pool_behind(&self) -> Option<&str> {
        if let Self::LargePackets(path) = self { path.pool() } else { self.pool() }
    }
}

/// A team's name, or none for what belongs to no team.
type Tenant = Option<String>;

/// The needs of a group or virtual server.
#[derive(Clone, Debug, Default)]
pub(super) struct Needs {
    /// Each with the team that can make it fail.
    pub(super) all: BTreeMap<Need, Tenant>,
    /// The pools of sites in maintenance. They move no group, but a group must not move to a node that lacks them.
    pub(super) paused: BTreeSet<Need>,
    /// The teams whose clients come here.
    pub(super) tenants: BTreeSet<Tenant>,
}

/// The needs of a whole configuration.
#[derive(Debug, Default)]
pub(super) struct AllNeeds {
    pub(super) groups: BTreeMap<String, Needs>,
    pub(super) servers: BTreeMap<String, Needs>,
    /// The pools that the node itself opens TCP connections to, at their members' own ports.
    pub(super) probed: BTreeSet<String>,
    /// The routes and pools whose paths are tested with full-size packets.
    pub(super) pinged: BTreeSet<Need>,
}

impl Needs {
    /// Whether all of `failing` is one team's, and others use the same addresses. Such a team must not move them.
    pub(super) fn would_harm_others(&self, failing: &[&Need]) -> bool {
        let owners: BTreeSet<_> = failing.iter().filter_map(|it| self.all.get(it)).collect();
        owners.len() == 1
            && owners.iter().all(|team| team.is_some() && self.tenants.iter().any(|it| it != *team))
    }

    /// Whether it has pools, all of them are `failing`, and that is not just one team's trouble.
    pub(super) fn has_only(&self, failing: &BTreeSet<Need>) -> bool {
        let pools = || self.all.keys().filter(|it| matches!(it, Need::Pool(_)));
        pools().next().is_some()
            && pools().all(|it| failing.contains(it))
            && !self.would_harm_others(&pools().collect::<Vec<_>>())
    }
}

impl AllNeeds {
    pub(super) fn of(config: &Config) -> Self {
        let team = |labels: &Labels| {
            config.teams.iter().find(|it| it.spec.label.matches(labels)).map(|it| it.name.clone())
        };
        let (mut all, sites) = (Self::default(), config.sites_by_server());
        for server in config.virtual_servers.iter().filter(|it| it.spec.enabled) {
            let (spec, mut own) = (&server.spec, Needs::default());
            own.all.insert(Need::Listener(server.name.clone()), team(&server.labels));
            own.tenants.extend((!spec.sites_only).then(|| team(&server.labels)));
            let direct = needs::of_server(config, server).into_keys();
            let mut named: Vec<_> = direct.map(|(kind, name)| (kind, name.to_owned())).collect();
            for site in
                sites.get(server.name.as_str()).into_iter().flatten().filter(|it| it.spec.enabled)
            {
                own.tenants.insert(team(&site.labels));
                let needed = needs::of_site(config, &site.spec).into_keys();
                if site.spec.is_serving() {
                    named.extend(needed);
                } else {
                    own.paused
                        .extend(needed.filter(|it| it.0 == Kind::Pool).map(|it| Need::Pool(it.1)));
                }
            }
            let pools = named.iter().filter(|it| it.0 == Kind::Pool);
            for pool in pools.filter_map(|(_, name)| config.pools.get(name)) {
                own.all.insert(Need::Pool(pool.name.clone()), team(&pool.labels));
                all.probed.extend(connects_to_members(spec).then(|| pool.name.clone()));
            }
            let paused = own.paused.iter().filter(|_| connects_to_members(spec));
            all.probed.extend(paused.filter_map(Need::pool).map(str::to_owned));
            for group in config.traffic_groups.iter() {
                if spec.addresses.iter().any(|it| listens_on(*it, &group.spec)) {
                    let shared = all.groups.entry(group.name.clone()).or_default();
                    shared.all.extend(own.all.clone());
                    shared.paused.extend(own.paused.clone());
                    shared.tenants.extend(own.tenants.clone());
                }
            }
            all.servers.insert(server.name.clone(), own);
        }
        for group in config.traffic_groups.iter() {
            let routes = group
                .spec
                .addresses
                .iter()
                .map(|it| (Need::Route { is_ipv6: it.address.is_ipv6() }, None));
            let own = &mut all.groups.entry(group.name.clone()).or_default().all;
            own.extend(routes);
            if group.spec.enabled && group.spec.tracking.automatic {
                for (need, team) in
                    own.clone().into_iter().filter(|it| !matches!(it.0, Need::Listener(_)))
                {
                    all.pinged.insert(need.clone());
                    own.insert(Need::LargePackets(Box::new(need)), team);
                }
            }
        }
        all
    }

    /// Some pools, spread evenly over all that can be probed.
    pub(super) fn sample(&self) -> impl Iterator<Item = &str> {
        let step = self.probed.len().div_ceil(SAMPLE_MAX_COUNT).max(1);
        self.probed.iter().step_by(step).map(String::as_str)
    }
}

/// Whether a virtual server with this address gets clients of the group.
pub(super) fn listens_on(address: IpAddr, group: &TrafficGroupSpec) -> bool {
    group.addresses.iter().any(|it| {
        it.address == address
            || address.is_unspecified() && it.address.is_ipv4() == address.is_ipv4()
    })
}

fn connects_to_members(spec: &VirtualServerSpec) -> bool {
    !spec.mode.forwards_packets()
        && spec.translate_port
        && spec.protocol.transport() == Transport::Tcp
}
