//! Lists the connections in the flow table.
//!
//! Invariant: the table is read by the caller's thread, never by the plane's, and memory is bounded by the limit.

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_balance::PoolMap;
use ballast_l4_packet::layout::{Address, Flow, FlowKey, flow_flags, flow_state, mode};
use ballast_model::packets::connections::{Connection, ConnectionFilter, ConnectionState};
use ballast_model::{Mode, Transport};

use super::Forwarding;
use crate::image::listeners::protocol;
use crate::image::pools::Pools;
use crate::maps::Maps;
use crate::ownership::Ownership;
use crate::store::monotonic_s;

/// The flow table, and the names that its indexes stood for when the listing was requested.
pub(crate) struct Listing {
    maps: Arc<Maps>,
    ownership: Ownership,
    services: HashMap<u32, String>,
    /// By index and generation.
    members: HashMap<(u32, u32), Named>,
}

/// A member's pool, name and address.
type Named = (String, String, SocketAddr);

impl Forwarding {
    /// What is needed to list connections on another thread.
    pub(crate) fn listing(&self, configured: &PoolMap) -> Listing {
        let services = self.image.served().filter(|served| !self.image.is_deleted(served.index));
        let pools = self.image.pools();
        let members = pools.all().flat_map(|(uid, pool, _)| {
            pools.members_of(uid).map(|(member, index, generation)| {
                let names = (pool.name().to_owned(), member.name.to_string(), member.address);
                ((index, generation), names)
            })
        });
        let mut members: HashMap<_, _> = members.collect();
        members.extend(former_members(pools, configured));
        Listing {
            maps: Arc::clone(&self.maps),
            ownership: self.ownership.clone(),
            services: services.map(|it| (it.index, it.resource.name.clone())).collect(),
            members,
        }
    }
}

/// Names the members that have left the lookup tables after the members whose drain covers their connections.
fn former_members(pools: &Pools, configured: &PoolMap) -> Vec<((u32, u32), Named)> {
    let leaving: HashMap<_, _> =
        pools.leaving_states().map(|(it, state)| (Arc::as_ptr(state), it)).collect();
    let mut named = Vec::new();
    for pool in configured.values().filter(|_| !leaving.is_empty()) {
        for member in pool.members() {
            let states =
                member.state.former_members().into_iter().chain([Arc::clone(&member.state)]);
            for index in states.filter_map(|it| leaving.get(&Arc::as_ptr(&it))) {
                named.push((
                    *index,
                    (pool.name().to_owned(), member.name.to_string(), member.address),
                ));
            }
        }
    }
    named
}

impl Listing {
    /// Up to `filter.limit` matching connections, and how many match in total.
    pub(crate) fn read(mut self, filter: &ConnectionFilter) -> io::Result<(Vec<Connection>, u64)> {
        if let Some(wanted) = &filter.virtual_servers {
            let wanted: HashSet<_> = wanted.iter().collect();
            self.services.retain(|_, name| wanted.contains(name));
        }
        let members =
            self.members.iter().filter(|(_, (_, name, address))| filter.has_member(name, *address));
        let members: HashSet<_> = members.map(|(index, _)| *index).collect();
        let hidden = flow_flags::TO_CLIENT | flow_flags::LOCAL;
        let (mut listed, mut matched_count, now_s) = (Vec::new(), 0, monotonic_s());
        for transport in [Transport::Tcp, Transport::Udp] {
            self.maps.flows.for_each(protocol(transport), |key, flow| {
                let matches = flow.flags & hidden == 0
                    && (filter.synced || !self.ownership.is_copy(&key, &flow, now_s))
                    && self.services.contains_key(&flow.service)
                    && (filter.member.is_none()
                        || members.contains(&(flow.member, flow.generation)))
                    && filter.client.is_none_or(|network| network.contains(key.source.into()))
                    && filter.state.is_none_or(|wanted| wanted == state(&flow));
                matched_count += u64::from(matches);
                if matches && listed.len() < filter.limit {
                    listed.push(self.describe(transport, &key, &flow, now_s));
                }
            })?;
        }
        Ok((listed, matched_count))
    }

    fn describe(&self, transport: Transport, key: &FlowKey, flow: &Flow, now_s: u32) -> Connection {
        let client = socket(key.source, key.source_port);
        let mut connection =
            Connection::new(transport, client, socket(key.destination, key.destination_port));
        connection.virtual_server = self.services.get(&flow.service).cloned().unwrap_or_default();
        connection.state = state(flow);
        connection.idle_s = now_s.saturating_sub(flow.seen_s);
        connection.synced = self.ownership.is_copy(key, flow, now_s);
        let named = self.members.get(&(flow.member, flow.generation));
        connection.pool = named.map(|(pool, ..)| pool.clone());
        connection.member = named.map(|(_, name, _)| name.clone());
        if flow.flags & flow_flags::TRANSLATED != 0 {
            let source = socket(flow.translated_key.source, flow.translated_key.source_port);
            connection.snat_address = (source != client).then_some(source);
            connection.member_address =
                Some(socket(flow.translated_key.destination, flow.translated_key.destination_port));
        } else {
            connection.mode = if flow.mode == mode::DR { Mode::Dr } else { Mode::Tunnel };
            // The map still has a member that was removed from its pool.
            let member = self.maps.members.get(&flow.member).ok().flatten();
            let member = member.filter(|member| member.generation == flow.generation);
            connection.member_address = member.map(|it| socket(it.address, key.destination_port));
        }
        connection
    }
}

fn socket(address: Address, port: u16) -> SocketAddr {
    SocketAddr::new(address.into(), u16::from_be(port))
}

fn state(flow: &Flow) -> ConnectionState {
    match flow.state {
        flow_state::OPENING | flow_state::CONNECTING => ConnectionState::Opening,
        flow_state::CLOSING => ConnectionState::Closing,
        flow_state::CLOSED => ConnectionState::Closed,
        _ => ConnectionState::Established,
    }
}
