//! Gives flow sync access to the flow table, and maps between map indexes and names.
//!
//! Invariant: flow events wait for their reader in a bounded queue. If it overflows, the reader learns that events were
//! lost.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use ballast_l4_packet::layout::{
    CLIENT_PROTOCOL, Client, ClientKey, Flow, FlowEvent, FlowKey, event, flow_flags, member_flags,
    service_flags,
};
use ballast_model::status::PersistenceTableStatus;
use rustix::time::{ClockId, clock_gettime};

use crate::flows::{FlowCursor, FlowTable};
use crate::image::Image;
use crate::image::members::address_of;
use crate::image::parts::Part;
use crate::maps::Maps;

/// Capacity of the queue of flow events.
const EVENT_MAX_COUNT: usize = 64 * 1024;
/// Maximum number of orphans that are requested at once. Others are requested again once these are added.
const ORPHAN_MAX_COUNT: usize = 4_096;
/// The protocols that have flows, in the order of [`FlowCursor::map`].
const PROTOCOLS: [u8; 2] = [6, 17];

/// A handle to the XDP program's flow table. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub struct FlowStore(Arc<Store>);

#[derive(Debug, Default)]
struct Store {
    /// `None` while no program is loaded, or while another process owns the maps.
    maps: RwLock<Option<Arc<Maps>>>,
    names: RwLock<Names>,
    events: Mutex<Events>,
    persistence_tables: Mutex<Vec<PersistenceTableStatus>>,
}

#[derive(Debug, Default)]
struct Events {
    waiting: VecDeque<FlowEvent>,
    has_lost_some: bool,
}

/// The mapping between map indexes and names.
#[derive(Debug, Default)]
pub(crate) struct Names {
    version: u64,
    services: HashMap<u32, Arc<str>>,
    /// The virtual servers that use least connections.
    counted: HashSet<u32>,
    /// The parts of each virtual server, with their indexes.
    indexes: HashMap<Arc<str>, Vec<(u32, Part)>>,
    pools: HashMap<u32, Vec<Arc<str>>>,
    members: HashMap<u32, (u32, SocketAddr)>,
    /// The index and generation of each member, keyed by pool and address.
    member_indexes: HashMap<(Arc<str>, SocketAddr), (u32, u32)>,
    /// The same for members that are in no pool, keyed by address.
    leaving: HashMap<SocketAddr, (u32, u32)>,
    /// The unknown members that peers have connections to, each with the pool that it may belong to.
    requested_orphans: HashMap<SocketAddr, Arc<str>>,
}

impl Names {
    fn of(image: &Image) -> Self {
        let mut names = Self::default();
        for served in image.served() {
            let uid: Arc<str> = Arc::from(served.resource.uid.as_str());
            names.services.insert(served.index, Arc::clone(&uid));
            if served.element().flags & service_flags::LEAST_CONNECTIONS != 0 {
                names.counted.insert(served.index);
            }
            names.pools.insert(served.index, served.pools.clone());
            names.indexes.entry(uid).or_default().push((served.index, served.part.clone()));
        }
        for (uid, ..) in image.pools().all() {
            for (member, index, generation) in image.pools().members_of(uid) {
                if index != 0 {
                    names.members.insert(index, (generation, member.address));
                    let key = (Arc::clone(uid), member.address);
                    names.member_indexes.insert(key, (index, generation));
                }
            }
        }
        for (index, member) in image.pools().leaving() {
            let (address, found) = (address_of(member), (index, member.generation));
            if member.flags & member_flags::SERVES == 0 {
                // Its connections are being reset. They are not synced, because an orphan would serve them again.
                names.leaving.entry(address).or_insert(found);
            } else {
                names.members.insert(index, (member.generation, address));
                names.leaving.insert(address, found);
            }
        }
        names
    }

    fn member(&self, service: u32, address: SocketAddr) -> Option<(u32, u32)> {
        let mut pools = self.pools.get(&service)?.iter();
        let found = pools.find_map(|uid| self.member_indexes.get(&(Arc::clone(uid), address)));
        found.or_else(|| self.leaving.get(&address)).copied()
    }
}

impl FlowStore {
    /// Sets or clears the maps.
    pub(crate) fn set_maps(&self, maps: Option<Arc<Maps>>) {
        *self.0.maps.write().unwrap_or_else(PoisonError::into_inner) = maps;
    }

    /// Updates the mapping between indexes and names. `image` is `None` if the XDP program serves no virtual server.
    /// `is_wanted` is whether any virtual server uses a kernel mode.
    pub(crate) fn note_names(&self, image: Option<&Image>, is_wanted: bool) {
        let fresh = image.map(Names::of).unwrap_or_default();
        let mut names = self.0.names.write().unwrap_or_else(PoisonError::into_inner);
        let version = if is_wanted { names.version + 1 } else { 0 };
        *names = Names { version, ..fresh };
    }

    /// The orphans that were requested since the names last changed.
    pub(crate) fn requested_orphans(&self) -> HashMap<SocketAddr, Arc<str>> {
        self.named(|names| names.requested_orphans.clone())
    }

    /// Queues flow events from the XDP program or from ageing.
    pub(crate) fn tell(&self, told: impl IntoIterator<Item = FlowEvent>) {
        let mut events = self.0.events.lock().unwrap_or_else(PoisonError::into_inner);
        for event in told {
            if events.waiting.len() >= EVENT_MAX_COUNT {
                events.has_lost_some = true;
                return;
            }
            events.waiting.push_back(event);
        }
    }

    /// The kernel's source persistence table, by pool, as it was a few seconds ago.
    pub fn persistence_tables(&self) -> Vec<PersistenceTableStatus> {
        let tables =
            || self.0.persistence_tables.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.maps().map(|_| tables()).unwrap_or_default()
    }

    pub(crate) fn set_persistence_tables(&self, tables: Vec<PersistenceTableStatus>) {
        *self.0.persistence_tables.lock().unwrap_or_else(PoisonError::into_inner) = tables;
    }

    fn maps(&self) -> Option<Arc<Maps>> {
        self.0.maps.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn named<T>(&self, ask: impl FnOnce(&Names) -> T) -> T {
        ask(&self.0.names.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the flow with the index of the part of its virtual server that it belongs to.
    fn with_part_index(&self, key: &FlowKey, flow: &Flow) -> Flow {
        let is_reply = flow.flags & flow_flags::TO_CLIENT != 0;
        let address = if is_reply { flow.translated_key.source } else { key.destination }.into();
        let service = self.named(|names| {
            let parts = names.indexes.get(names.services.get(&flow.service)?)?.iter();
            let of_family = parts.filter(|(_, part)| part.has(key.source.into()));
            let best =
                of_family.min_by_key(|(_, it)| (!it.addresses.contains(&address), it.number));
            best.map(|(index, _)| *index)
        });
        Flow { service: service.unwrap_or(flow.service), ..*flow }
    }
}

impl FlowTable for FlowStore {
    fn take_events(&self, max_count: usize, out: &mut Vec<FlowEvent>) -> bool {
        let mut events = self.0.events.lock().unwrap_or_else(PoisonError::into_inner);
        let count = events.waiting.len().min(max_count);
        out.extend(events.waiting.drain(..count));
        std::mem::take(&mut events.has_lost_some)
    }

    fn read(
        &self,
        from: FlowCursor,
        max_count: usize,
        out: &mut Vec<FlowEvent>,
    ) -> Option<FlowCursor> {
        let maps = self.maps()?;
        let protocol = *PROTOCOLS.get(usize::from(from.map))?;
        let (found, next) = maps.flows.read(protocol, from.position, max_count).ok()?;
        let from_clients =
            found.into_iter().filter(|(_, flow)| flow.flags & flow_flags::TO_CLIENT == 0);
        let protocol = u32::from(protocol);
        out.extend(from_clients.map(|(key, flow)| FlowEvent {
            kind: event::FLOW,
            protocol,
            key,
            flow,
        }));
        match next {
            Some(position) => Some(FlowCursor { map: from.map, position }),
            None => Some(FlowCursor { map: from.map + 1, position: 0 })
                .filter(|next| usize::from(next.map) < PROTOCOLS.len()),
        }
    }

    fn read_clients(&self, from: u32, max_count: usize, out: &mut Vec<FlowEvent>) -> Option<u32> {
        let cursor = (from != 0).then_some([from, 0, 0, 0, 0, 0, 0, 0]);
        let (found, next) = self.maps()?.clients.read(cursor, max_count).ok()?;
        out.extend(found.into_iter().map(|(key, client)| FlowEvent {
            kind: event::FLOW,
            protocol: CLIENT_PROTOCOL.into(),
            key: key.to_flow(),
            flow: client.to_flow(),
        }));
        next.map(|next| next[0])
    }

    fn find(&self, protocol: u8, key: &FlowKey) -> Option<Flow> {
        if protocol == CLIENT_PROTOCOL {
            return Some(self.maps()?.clients.get(&ClientKey::from_flow(key)).ok()??.to_flow());
        }
        self.maps()?.flows.get(protocol, key).ok()?
    }

    fn insert(&self, protocol: u8, key: &FlowKey, flow: &Flow) -> bool {
        let mut flow = self.with_part_index(key, flow);
        let Some(maps) = self.maps() else { return false };
        if protocol == CLIENT_PROTOCOL {
            return maps
                .clients
                .set(&ClientKey::from_flow(key), &Client::from_flow(&flow), 0)
                .is_ok();
        }
        if !self.named(|names| names.counted.contains(&flow.service)) {
            return maps.flows.enter(protocol, key, &flow, false);
        }
        // Least connections has the right counts from the moment of a failover.
        flow.flags |= flow_flags::COUNTED;
        let before = maps.flows.get(protocol, key).ok().flatten();
        let is_entered = maps.flows.enter(protocol, key, &flow, false);
        if is_entered {
            before.iter().for_each(|before| maps.loads.count(before, -1));
            maps.loads.count(&flow, 1);
        }
        is_entered
    }

    fn remove(&self, protocol: u8, key: &FlowKey) {
        let Some(maps) = self.maps() else { return };
        let removed = if protocol == CLIENT_PROTOCOL {
            maps.clients.remove(&ClientKey::from_flow(key))
        } else {
            maps.flows
                .take(protocol, key)
                .map(|it| it.iter().for_each(|it| maps.loads.count(it, -1)))
        };
        if let Err(error) = removed {
            tracing::debug!(%error, "cannot remove a flow that closed on another node; it remains until its idle timeout");
        }
    }

    fn sync(&self, protocol: u8, key: &FlowKey) {
        let flow = self.maps().and_then(|maps| maps.flows.mark_synced(protocol, key));
        let (kind, protocol, key) = (event::FLOW, protocol.into(), *key);
        self.tell(flow.map(|flow| FlowEvent { kind, protocol, key, flow }));
    }

    fn names_version(&self) -> u64 {
        self.named(|names| names.version)
    }

    fn epoch(&self, service: u32) -> u32 {
        let found = self.maps().and_then(|maps| maps.services.get(&service).ok().flatten());
        found.map_or(0, |service| service.epoch)
    }

    fn service_uid(&self, service: u32) -> Option<Arc<str>> {
        self.named(|names| names.services.get(&service).cloned())
    }

    fn service(&self, uid: &str) -> Option<u32> {
        self.named(|names| names.indexes.get(uid)?.first().map(|(index, _)| *index))
    }

    fn member_address(&self, member: u32, generation: u32) -> Option<SocketAddr> {
        let found = self.named(|names| names.members.get(&member).copied());
        found.filter(|(current, _)| *current == generation).map(|(_, address)| address)
    }

    fn member(&self, service: u32, address: SocketAddr) -> Option<(u32, u32)> {
        self.named(|names| names.member(service, address))
    }

    fn request_orphan(&self, service: u32, address: SocketAddr) {
        let mut names = self.0.names.write().unwrap_or_else(PoisonError::into_inner);
        // The member may have appeared since the caller looked for it.
        if names.member(service, address).is_none()
            && names.requested_orphans.len() < ORPHAN_MAX_COUNT
            && let Some(pool) = names.pools.get(&service).and_then(|pools| pools.first()).cloned()
        {
            names.requested_orphans.insert(address, pool);
        }
    }

    fn has_requested_orphans(&self) -> bool {
        self.named(|names| !names.requested_orphans.is_empty())
    }

    fn now_s(&self) -> u32 {
        monotonic_s()
    }
}

/// The time since boot in seconds, on the XDP program's clock.
pub(crate) fn monotonic_s() -> u32 {
    u32::try_from(clock_gettime(ClockId::Monotonic).tv_sec).unwrap_or(0)
}
