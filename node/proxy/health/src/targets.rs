//! What is to be probed, and how that changes: pure.
//!
//! Invariant: `apply(actual, diff(actual, desired)) == desired`; a target that is in both and asks
//! the same is not touched.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_balance::{Member, Pool};
use ballast_model::config::Table;
use ballast_model::{
    Config, DnsRecord, Kind, MonitorKind, MonitorSpec, PoolSetting, ProxyProtocolVersion, Resource,
    Spec,
};
use ballast_tls::Security;

use crate::probe::{Link, Reading, may_use_tls};

/// One member as seen by one monitor. Belongs to a pool.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TargetKey {
    /// The member's name.
    pub member: Arc<str>,
    /// Where the member serves.
    pub address: SocketAddr,
    /// The monitor's name.
    pub monitor: String,
    /// The header of the PROXY protocol that the member wants first.
    pub proxy_protocol: Option<ProxyProtocolVersion>,
}

impl TargetKey {
    /// The key of `member` as the monitor `name` checks it.
    pub(crate) fn new(pool: &Pool, member: &Member, name: &str, monitor: &MonitorSpec) -> Self {
        Self {
            member: Arc::clone(&member.name),
            address: member.address,
            monitor: name.to_owned(),
            proxy_protocol: pool
                .proxy_protocol_for(member)
                .filter(|_| is_of_the_member(member.address, monitor)),
        }
    }
}

/// The targets of a pool, and the monitor that each is probed by.
pub type Targets = BTreeMap<TargetKey, Arc<Resource<MonitorSpec>>>;

/// What turns some targets into others.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TargetDiff {
    /// To be probed from now on.
    pub added: Vec<TargetKey>,
    /// To be probed no more.
    pub removed: Vec<TargetKey>,
    /// To be probed by another version of their monitor.
    pub changed: Vec<TargetKey>,
}

/// The targets of a pool: each member by each of its own monitors, or else by each of the pool's.
pub fn targets_of(pool: &Pool, monitors: &Table<MonitorSpec>) -> Targets {
    let monitored = pool.members().iter().filter(|member| member.uses(PoolSetting::Monitors));
    let each = monitored.flat_map(|member| {
        let names =
            if member.monitors.is_empty() { &pool.spec().monitors[..] } else { &member.monitors };
        names.iter().filter_map(|name| monitors.get(name)).map(|monitor| {
            (TargetKey::new(pool, member, &monitor.name, &monitor.spec), Arc::clone(monitor))
        })
    });
    each.collect()
}

/// The pools that serve streams alone: their clients get what members answer as it comes, well-formed or not.
pub fn stream_pools(config: &Config) -> BTreeSet<String> {
    let pools_of = |references: Vec<ballast_model::Reference>| {
        references.into_iter().map(|it| it.target).filter(|it| it.kind == Kind::Pool)
    };
    let servers = || config.virtual_servers.iter().map(|server| &server.spec);
    let of_streams = servers().filter(|spec| !spec.protocol.is_http());
    let mut pools: BTreeSet<_> =
        of_streams.flat_map(|spec| pools_of(spec.references())).map(|it| it.name).collect();
    for spec in servers().filter(|spec| spec.protocol.is_http()) {
        pools.remove(&spec.pool);
    }
    if !pools.is_empty() {
        let of_policies = config.policies.iter().map(|policy| policy.spec.references());
        for named in of_policies
            .chain(config.sites.iter().map(|site| site.spec.references()))
            .flat_map(pools_of)
        {
            pools.remove(&named.name);
        }
    }
    pools
}

/// What turns `actual` into `desired`.
pub fn diff(actual: &Targets, desired: &Targets) -> TargetDiff {
    let mut diff = TargetDiff::default();
    for (key, monitor) in desired {
        match actual.get(key) {
            None => diff.added.push(key.clone()),
            Some(present) if present.spec != monitor.spec || present.uid != monitor.uid => {
                diff.changed.push(key.clone());
            }
            Some(_) => {}
        }
    }
    diff.removed.extend(actual.keys().filter(|key| !desired.contains_key(key)).cloned());
    diff
}

/// Where a probe by `monitor` of the member at `address` goes.
pub fn probe_address(address: SocketAddr, monitor: &MonitorSpec) -> SocketAddr {
    SocketAddr::new(address.ip(), monitor.port.unwrap_or(address.port()))
}

/// How a probe by `monitor` talks with the target `key` of `pool`, as `pool` is now: never kept, so
/// that the next probe has what has replaced it.
pub fn link_of(pool: &Pool, key: &TargetKey, monitor: &MonitorSpec, is_for_streams: bool) -> Link {
    let mut link = Link { proxy_protocol: key.proxy_protocol, ..Link::default() };
    link.sources.clone_from(&pool.spec().source_addresses);
    if monitor.kind == MonitorKind::External {
        link.names = Some((pool.name().to_owned(), key.member.to_string()));
    }
    if monitor.encryption.is_some() {
        let mut hosts = pool.spec().dns_members.iter().filter(|it| it.record == DnsRecord::Address);
        let found = hosts.find(|it| it.member_name(key.address) == *key.member);
        link.host = found.map(|it| it.host.to_ascii_lowercase());
    }
    // Only the placeholder of a Unix socket has port 0.
    if key.address.port() == 0 {
        let member = pool.members().iter().find(|member| member.name == key.member);
        link.socket = member.and_then(|member| member.socket.clone());
    }
    if talks_as_traffic(key, monitor) {
        let accepts_repeated_length = pool.spec().accept_repeated_length;
        let mut members = pool.members().iter();
        if !members.any(|member| !member.uses(PoolSetting::Tls) && member.name == key.member) {
            link.security = Security::of(pool.attachment()).clone();
        }
        link.protocol = pool.spec().protocol;
        link.cgi = link.protocol.is_cgi().then(|| {
            let (fastcgi, uwsgi) = (pool.spec().fastcgi.clone(), pool.spec().uwsgi.clone());
            Arc::new(ballast_model::PoolSpec { fastcgi, uwsgi, ..Default::default() })
        });
        if !is_for_streams {
            link.reading = match pool.spec().lenient_responses {
                true => Reading::Lenient,
                false => Reading::AsTraffic { accepts_repeated_length },
            };
        }
    }
    link
}

/// Whether probes of `key` by `monitor` have the pool's TLS and protocol.
pub(crate) fn talks_as_traffic(key: &TargetKey, monitor: &MonitorSpec) -> bool {
    match monitor.kind {
        // It has nothing to look at otherwise.
        MonitorKind::Tls => true,
        _ => may_use_tls(monitor) && is_of_the_member(key.address, monitor),
    }
}

/// Whether probes by `monitor` reach what serves traffic at `address`: on a port of its own something
/// else listens.
fn is_of_the_member(address: SocketAddr, monitor: &MonitorSpec) -> bool {
    monitor.port.is_none_or(|port| port == address.port())
}

#[cfg(test)]
mod tests;
