//! The requirements that kernel-mode virtual servers place on pools, nodes and regions.
//!
//! Invariant: these checks run before an entry is proposed, never when it is applied. The kernel tables accept any
//! pool, and the status reports any setting that they cannot honor.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use super::Config;
use crate::base::kind::Kind;
use crate::base::limits::PACKET_NETWORK_MAX_COUNT;
use crate::base::message::Message;
use crate::base::resource::{Draft, Resource};
use crate::base::validate::FieldErrors;
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::node::NodeRole;
use crate::spec::pool::consistent_hash::HashKey;
use crate::spec::pool::dns::AddressFamily;
use crate::spec::pool::http2::MemberProtocol;
use crate::spec::pool::{Algorithm, PoolSpec};
use crate::spec::virtual_server::{Mode, Transport, VirtualServerSpec};

/// A pool setting that a mode does not support: the field name and the reason.
type Fault = (&'static str, Message);

/// Kernel-mode virtual servers, by the pools that they use.
pub(super) type PoolUsers<'a> = BTreeMap<&'a str, Vec<&'a Resource<VirtualServerSpec>>>;

impl Config {
    /// Checks a virtual server against its pools and the nodes.
    pub(super) fn check_mode(&self, draft: &Draft<VirtualServerSpec>, errors: &mut FieldErrors) {
        let spec = &draft.spec;
        if !spec.mode.forwards_packets() {
            return;
        }
        for (pointer, name) in pools_of(spec) {
            // A missing pool is reported by the reference check.
            let Some(pool) = self.pools.get(name) else { continue };
            for (_, why) in faults(spec, &pool.spec) {
                errors.at(&pointer, "mode_conflict", || {
                    message!(
                        "virtual_server.pool_incompatible",
                        "refers to {pool}, which is incompatible with mode {mode}: {cause}",
                        pool = Message::resource(Kind::Pool, name),
                        mode = spec.mode.as_str(),
                        cause = why
                    )
                });
            }
        }
        self.check_node_conflicts(spec, errors);
    }

    /// Checks the rules that released versions did not have. `edits` lead from `before` to this configuration. Only
    /// violations that they introduce count, and the caller skips this for restores and rollbacks.
    ///
    /// With `dr` and `tunnel` a packet keeps its destination, so a traffic node that is a member would balance it again.
    ///
    /// # Errors
    /// Each virtual server or pool that gets such a member, or else an edit that removes a domain that is still needed.
    pub fn check_newer_rules(&self, before: &Self, edits: &[Edit]) -> Result<(), Rejection> {
        let puts = edits.iter().filter(|edit| matches!(edit.action, EditAction::Put { .. }));
        let puts: BTreeMap<_, _> = puts.map(|it| ((it.kind, it.name.as_str()), it)).collect();
        let (mut owners, mut errors) = (None, FieldErrors::default());
        before.check_site_certificates(edits, &mut errors);
        for server in self.virtual_servers.iter().filter(|it| it.spec.mode.answers_directly()) {
            let mode = server.spec.mode.as_str();
            for (pointer, name) in pools_of(&server.spec) {
                let of_server = puts.get(&(Kind::VirtualServer, server.name.as_str()));
                let edit = of_server.or(puts.get(&(Kind::Pool, name.as_str())));
                let Some((edit, pool)) = edit.zip(self.pools.get(name)) else { continue };
                let owners = owners.get_or_insert_with(|| node_addresses(self));
                let found = pool.spec.members.iter().find_map(|member| {
                    let owner = owners.get(&member.address.to_canonical())?;
                    let is_new = !before.sends_directly(&server.name, name, member.address);
                    is_new.then(|| (member.name(), *owner))
                });
                let Some((member, (kind, owner))) = found else { continue };
                let why = message!(
                    "pool.member_is_node",
                    "member {member} is an address of {owner}, and a traffic node cannot \
                     be a member in mode {mode}; move the service to another host, or use \
                     mode proxy",
                    member,
                    owner = Message::resource(kind, owner),
                    mode
                );
                errors.of(edit.resource(), |errors| match of_server {
                    Some(_) => errors.at(&pointer, "mode_conflict", || {
                        message!(
                            "virtual_server.pool_incompatible",
                            "refers to {pool}, which is incompatible with mode {mode}: {cause}",
                            pool = Message::resource(Kind::Pool, name),
                            mode,
                            cause = why
                        )
                    }),
                    None => errors.at("/spec/members", "mode_conflict", || {
                        message!(
                            "pool.server_incompatible",
                            "is incompatible with {server} in mode {mode}: {cause}",
                            server = Message::resource(Kind::VirtualServer, &server.name),
                            mode,
                            cause = why
                        )
                    }),
                });
            }
        }
        match errors.is_empty() {
            true => self.check_dns_dependents(before, edits),
            false => Err(Rejection::Invalid { errors: errors.into_vec() }),
        }
    }

    /// Whether that virtual server has mode `dr` or `tunnel` and uses that pool, which has a member at `address`.
    fn sends_directly(&self, server: &str, pool: &str, address: IpAddr) -> bool {
        let (server, found) = (self.virtual_servers.get(server), self.pools.get(pool));
        server.zip(found).is_some_and(|(server, found)| {
            server.spec.mode.answers_directly()
                && pools_of(&server.spec).any(|(_, name)| name == pool)
                && found.spec.members.iter().any(|member| member.address == address)
        })
    }

    /// Maps pools to the virtual servers that use them. Virtual servers in `edits` are omitted and checked separately.
    pub(super) fn pool_users(&self, edits: &[Edit]) -> PoolUsers<'_> {
        let declared = edits.iter().filter(|edit| edit.kind == Kind::VirtualServer);
        let declared: BTreeSet<&str> = declared.map(|edit| edit.name.as_str()).collect();
        let mut users = PoolUsers::new();
        for server in self.virtual_servers.iter() {
            if server.spec.mode.forwards_packets() && !declared.contains(server.name.as_str()) {
                let regions = server.spec.packet_settings().region_pools.iter();
                for pool in regions.map(|it| &it.pool).chain([&server.spec.pool]) {
                    users.entry(pool).or_default().push(server);
                }
            }
        }
        users
    }

    /// Forwarded packets never reach the local network stack, so a virtual server must not take a node's own ports.
    fn check_node_conflicts(&self, spec: &VirtualServerSpec, errors: &mut FieldErrors) {
        let takes = |address: &SocketAddr| {
            let has_address = spec.addresses.contains(&address.ip().to_canonical());
            spec.protocol.transport() == Transport::Tcp
                && has_address
                && spec.has_port(address.port())
        };
        for node in self.nodes.iter() {
            let own = std::iter::once(&node.spec.cluster_address).chain(&node.spec.api_addresses);
            let mut own = own.filter_map(|address| address.parse::<SocketAddr>().ok());
            if let Some(address) = own.find(takes) {
                errors.at("/spec/addresses", "address_conflict", || {
                    message!(
                        "virtual_server.node_listener_conflict",
                        "conflicts with {node}, which listens on {address}; exclude that \
                         port, or use a floating address",
                        node = Message::resource(Kind::Node, &node.name),
                        address
                    )
                });
            }
            let own = node.spec.own_addresses();
            let is_own = |address: IpAddr| own.iter().any(|(_, ip)| *ip == address);
            for (i, address) in spec.packet_settings().source_addresses.iter().enumerate() {
                if is_own(*address) {
                    let pointer = format!("/spec/packets/source_addresses/{i}");
                    errors.at(&pointer, "address_conflict", || {
                        message!(
                            "virtual_server.source_is_node_address",
                            "must not be {address}, an address of {node}, which needs its ports \
                             itself; use a floating address",
                            address,
                            node = Message::resource(Kind::Node, &node.name)
                        )
                    });
                }
            }
        }
    }

    /// Limits the number of networks that are loaded into a node's kernel.
    pub(super) fn check_network_count(&self) -> Result<(), Rejection> {
        let mut lists = BTreeSet::new();
        for server in self.virtual_servers.iter() {
            let Some(packets) = &server.spec.packets else { continue };
            let pools = packets.region_pools.iter();
            lists.insert((0, packets.deny_regions.iter().map(String::as_str).collect::<Vec<_>>()));
            lists.insert((1, packets.allow_regions.iter().map(String::as_str).collect()));
            // This lookup yields a pool, so lists with the same regions but different pools count separately.
            lists
                .insert((2, pools.flat_map(|it| [it.region.as_str(), it.pool.as_str()]).collect()));
        }
        let network_count = |name: &str| {
            let region = self.regions.get(name).map(|region| &region.spec);
            region.map_or(0, |region| {
                region.cidrs.len() + region.loaded_cidrs().len() + region.temporary.len()
            })
        };
        let counts = lists.iter().flat_map(|(kind, names)| {
            let step = if *kind == 2 { 2 } else { 1 };
            names.iter().copied().step_by(step).map(&network_count)
        });
        if counts.sum::<usize>() > PACKET_NETWORK_MAX_COUNT {
            let what = message!(
                "rejection.limit_networks",
                "networks in the regions that kernel-mode virtual servers use"
            );
            return Err(Rejection::too_many(what, PACKET_NETWORK_MAX_COUNT));
        }
        Ok(())
    }
}

/// Checks a pool against the virtual servers that use it.
pub(super) fn check_pool(draft: &Draft<PoolSpec>, users: &PoolUsers<'_>, errors: &mut FieldErrors) {
    // Report each field only once, even if many virtual servers use the pool.
    let mut reported = BTreeSet::new();
    for server in users.get(draft.name.as_str()).into_iter().flatten() {
        for (field, why) in faults(&server.spec, &draft.spec) {
            if reported.insert(field) {
                let mode = server.spec.mode.as_str();
                errors.at(&format!("/spec/{field}"), "mode_conflict", || {
                    message!(
                        "pool.server_incompatible",
                        "is incompatible with {server} in mode {mode}: {cause}",
                        server = Message::resource(Kind::VirtualServer, &server.name),
                        mode,
                        cause = why
                    )
                });
            }
        }
    }
}

/// Returns the pool settings that the virtual server's mode does not support.
fn faults(server: &VirtualServerSpec, pool: &PoolSpec) -> Vec<Fault> {
    let mut faults = Vec::new();
    let algorithm = pool.algorithm;
    if !matches!(
        algorithm,
        Algorithm::Adaptive
            | Algorithm::RoundRobin
            | Algorithm::LeastConnections
            | Algorithm::Random
            | Algorithm::SourceHash
            | Algorithm::ConsistentHash
    ) {
        let algorithm = algorithm.as_str();
        faults.push((
            "algorithm",
            message!(
                "pool.algorithm_needs_proxy",
                "{algorithm} is only available in mode proxy; use adaptive, round_robin, \
                 least_connections, random, source_hash or consistent_hash",
                algorithm
            ),
        ));
    }
    if let Some(hash) = &pool.consistent_hash {
        if hash.key != HashKey::SourceAddress {
            faults.push((
                "consistent_hash",
                message!(
                    "pool.hash_key_needs_proxy",
                    "kernel modes do not parse requests, so the hash key must be \
                     source_address"
                ),
            ));
        }
        if hash.load_excess_percent.is_some() {
            faults.push((
                "consistent_hash",
                message!(
                    "pool.bounded_load_needs_proxy",
                    "load_excess_percent depends on member load, which kernel modes do \
                     not track; remove it"
                ),
            ));
        }
    }
    let needing_streams = [
        ("tls", pool.tls.is_some()),
        ("send_proxy_protocol", pool.send_proxy_protocol.is_some()),
        ("protocol", pool.protocol != MemberProtocol::Http1),
        ("queue", pool.queue.is_some()),
        ("lenient_responses", pool.lenient_responses),
        ("source_addresses", !pool.source_addresses.is_empty()),
        ("circuit_breaker", pool.circuit_breaker.is_some()),
        ("adaptive_concurrency", pool.adaptive_concurrency.is_some()),
    ];
    for (field, _) in needing_streams.into_iter().filter(|(_, is_set)| *is_set) {
        faults.push((
            field,
            message!(
                "pool.field_needs_proxy",
                "{field} requires proxied connections to members; remove it, or give \
                 the virtual server another pool",
                field
            ),
        ));
    }
    if pool.has_unix_members() {
        let why = message!(
            "pool.unix_socket_needs_proxy",
            "members on Unix sockets are only available in mode proxy"
        );
        faults.push(("members", why));
        return faults;
    }
    faults.extend(family_fault(server, pool));
    faults.extend(port_fault(server, pool));
    faults
}

/// The addresses of traffic nodes and traffic groups, with their owners.
fn node_addresses(config: &Config) -> BTreeMap<IpAddr, (Kind, &String)> {
    let mut owners = BTreeMap::new();
    for node in config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic) {
        let own = node.spec.own_addresses().into_iter();
        owners.extend(own.map(|(_, address)| (address, (Kind::Node, &node.name))));
    }
    for group in config.traffic_groups.iter() {
        let floating = group.spec.addresses.iter();
        owners.extend(floating.map(|it| (it.address, (Kind::TrafficGroup, &group.name))));
    }
    owners
}

/// The pools of a virtual server, each with the pointer of its reference.
fn pools_of(spec: &VirtualServerSpec) -> impl Iterator<Item = (String, &String)> {
    let regions = spec.packet_settings().region_pools.iter().enumerate();
    let regions = regions.map(|(i, it)| (format!("/spec/packets/region_pools/{i}/pool"), &it.pool));
    std::iter::once(("/spec/pool".to_owned(), &spec.pool)).chain(regions)
}

/// Modes `nat` and `dr` cannot change a packet's address family.
fn family_fault(server: &VirtualServerSpec, pool: &PoolSpec) -> Option<Fault> {
    if server.mode == Mode::Tunnel
        || !pool.services.is_empty()
        || (pool.members.is_empty() && pool.dns_members.is_empty())
    {
        return None;
    }
    let has_member = |is_ipv4: bool| {
        let may_have = |family| match family {
            AddressFamily::Any => true,
            AddressFamily::Ipv4 => is_ipv4,
            AddressFamily::Ipv6 => !is_ipv4,
        };
        pool.members.iter().any(|member| member.address.is_ipv4() == is_ipv4)
            || pool.dns_members.iter().any(|dns| may_have(dns.family))
    };
    let address = server.addresses.iter().find(|address| !has_member(address.is_ipv4()))?;
    let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
    Some((
        "members",
        message!(
            "pool.no_member_of_family",
            "no member has an {family} address to serve {address}; add one, or \
             use mode tunnel",
            family,
            address
        ),
    ))
}

/// In modes that cannot translate ports, a member with a different port would get traffic on a port it does not serve.
fn port_fault(server: &VirtualServerSpec, pool: &PoolSpec) -> Option<Fault> {
    let port = server.port_numbers().next().filter(|_| server.translate_port)?;
    if !server.mode.answers_directly() {
        return None;
    }
    let mode = server.mode.as_str();
    let why = |name: &str| {
        message!(
            "pool.member_port_differs",
            "member {name} does not use port {port}, and mode {mode} cannot \
             translate ports; change its port, or set translate_port to false on \
             the virtual server",
            name,
            port,
            mode
        )
    };
    if let Some(member) = pool.members.iter().find(|member| member.port != port) {
        return Some(("members", why(&member.name())));
    }
    if let Some(service) = pool.services.iter().find(|it| it.port != Some(port)) {
        return Some(("services", why(&service.service)));
    }
    let dns = pool.dns_members.iter().find(|dns| dns.port != Some(port))?;
    Some(("dns_members", why(&dns.host)))
}

#[cfg(test)]
mod tests;
