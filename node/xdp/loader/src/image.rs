//! The desired contents of the maps: a pure function of the configuration, its pools, the time and the allocated
//! indexes.
//!
//! Invariant: an object keeps its index while it may have flows. Changes are ordered so that no packet sees a partial
//! update, and unchanged entries are not rewritten.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ballast_balance::{PoolMap, hash_bytes};
use ballast_l4_packet::layout::{
    Address, FlowKey, SERVICE_MAX_COUNT, Selection, Service, Settings, service_flags,
};
use ballast_model::{Algorithm, Cidr, Config, Mode, Resource, VirtualServerSpec};
use rustc_hash::FxHashSet;

pub(crate) mod blocks;
pub(crate) mod changes;
pub(crate) mod indexes;
pub(crate) mod listeners;
pub(crate) mod lists;
pub(crate) mod members;
pub(crate) mod parts;
pub(crate) mod pools;
pub(crate) mod services;
pub(crate) mod sources;
pub(crate) mod spans;

use blocks::Blocks;
use changes::Changes;
use indexes::IndexAllocator;
use listeners::{Entry, Listeners};
use lists::{Content, Lists};
use parts::{Groups, Part};
use pools::{Conditions, Pools, PreviousPools, Wanted};
use services::RuntimeState;
use sources::{Sources, port_share};

use crate::obstacles::{Obstacle, Obstacles};

/// The desired contents of the maps. The maps match it once all returned changes have been written.
#[derive(Debug)]
pub(crate) struct Image {
    pools: Pools,
    indexes: IndexAllocator,
    served: HashMap<(Arc<str>, usize), Served>,
    listeners: Listeners,
    lists: Lists,
    blocks: Blocks,
    sources: Sources,
    /// The epochs of virtual servers by index, so that a process continues from the previous one's values.
    epochs: Vec<u32>,
    /// The indexes of deleted virtual servers, whose flows must be removed.
    deleted: HashSet<u32>,
    /// The contents of `SELECTIONS`.
    selections: HashMap<u32, Selection>,
}

/// A virtual server in the maps, or one of its [parts].
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) index: u32,
    pub(crate) resource: Arc<Resource<VirtualServerSpec>>,
    pub(crate) part: Part,
    /// The UIDs of its pools, starting with the default pool.
    pub(crate) pools: Vec<Arc<str>>,
    /// The element as configured.
    declared: Service,
    /// The element as last written.
    told: Option<Service>,
    pub(crate) runtime_state: RuntimeState,
    /// What prevents the XDP program from serving it.
    pub(crate) obstacle: Option<Obstacle>,
    entries: Vec<Entry>,
    /// The ageing round in which it started draining, if it has.
    pub(crate) left: Option<u64>,
}

/// The contents of the maps when a process starts.
#[derive(Debug, Default)]
pub(crate) struct PreviousState {
    pub(crate) pools: PreviousPools,
    pub(crate) service_names: Vec<u64>,
    pub(crate) services: Vec<Service>,
    pub(crate) listeners: Vec<(Entry, u32)>,
}

/// The inputs of the image.
#[derive(Clone, Copy)]
pub(crate) struct ImageInputs<'a> {
    pub(crate) config: &'a Config,
    pub(crate) pools: &'a PoolMap,
    pub(crate) conditions: Conditions<'a>,
    pub(crate) node_id: u64,
}

/// The virtual servers, members and draining listeners for which an ageing round found flows.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) services: FxHashSet<u32>,
    pub(crate) members: FxHashSet<u32>,
    pub(crate) left_by: HashSet<Entry>,
    /// Members that were removed during this round or later keep their indexes, even without flows.
    pub(crate) grace_round: Option<u64>,
}

impl Image {
    /// Creates an image from what a previous process wrote, which may be empty.
    pub(crate) fn new(before: PreviousState) -> Self {
        let used =
            before.services.iter().flat_map(|it| [it.deny_list, it.allow_list, it.region_list]);
        let used: HashSet<u32> = used.filter(|number| *number != 0).collect();
        let names = before.service_names.iter().zip(0_u32..).map(|(name, index)| (index, *name));
        Self {
            indexes: IndexAllocator::restored(1..SERVICE_MAX_COUNT, names),
            served: HashMap::new(),
            listeners: Listeners::new(before.listeners.into_iter()),
            blocks: Blocks::new(!before.services.is_empty()),
            lists: Lists::new(used),
            sources: Sources::new(),
            epochs: before.services.iter().map(|service| service.epoch).collect(),
            pools: Pools::new(&before.pools),
            deleted: HashSet::new(),
            selections: HashMap::new(),
        }
    }

    /// Applies a configuration. Returns the changes to write, and an error message for anything that does not fit.
    pub(crate) fn follow(&mut self, inputs: &ImageInputs<'_>) -> (Changes, Vec<String>) {
        let mut changes = Changes { has_address_changes: true, ..Changes::default() };
        let (mut touched, mut networks) = (HashSet::new(), Vec::new());
        let groups = inputs.config.groups_by_address();
        let wanted = wanted(inputs, &groups);
        let mut problems =
            self.pools.follow(&wanted, inputs.conditions, &mut changes, &mut touched);
        self.sources.set_share(port_share(inputs.config, inputs.node_id), &mut changes);
        let (mut numbers, mut stays) = (HashMap::new(), HashSet::new());
        for resource in declared(inputs.config) {
            for part in Part::all(&resource.spec, &groups) {
                let lists = (&mut numbers, &mut networks);
                let located = self.locate(resource, &part, inputs, lists, &mut changes);
                let key = (Arc::from(resource.uid.as_str()), part.number);
                let refused = self.serve(&key, resource, part, located, inputs, &mut changes);
                let named = |why: &str| format!("virtual server {}: {why}", resource.name);
                problems.extend(refused.map(named));
                stays.insert(key);
            }
        }
        self.leave(&stays, inputs, &mut changes);
        self.listeners.leave_unclaimed(&mut changes);
        self.touch(&touched);
        self.emit_selections(&mut changes);
        self.emit_services(&mut changes);
        self.pools.release(&wanted, inputs, &mut changes);
        self.release_lists(&mut networks, &mut changes);
        self.blocks.mix(&networks, &mut changes.blocks);
        (changes, problems)
    }

    /// Applies changes in member state and changes due to time, without rereading the configuration.
    pub(crate) fn refresh(
        &mut self,
        inputs: &ImageInputs<'_>,
        is_due: impl Fn(&str) -> bool,
    ) -> Changes {
        let (mut changes, mut touched) = (Changes::default(), HashSet::new());
        self.pools.refresh(inputs.conditions, is_due, &mut changes, &mut touched);
        self.touch(&touched);
        if !touched.is_empty() {
            self.emit_selections(&mut changes);
        }
        self.emit_services(&mut changes);
        self.pools.reclaim(inputs.conditions.now_ms);
        changes
    }

    /// Adds [orphans](members), each given with the UID of a pool that it may belong to.
    pub(crate) fn add_orphans(
        &mut self,
        orphans: &HashMap<SocketAddr, Arc<str>>,
        conditions: Conditions<'_>,
    ) -> Changes {
        let mut changes = Changes { has_address_changes: true, ..Changes::default() };
        for (address, uid) in orphans {
            self.pools.add_orphan(uid, *address, conditions, &mut changes);
        }
        changes
    }

    /// Applies drains to the flows of members that have left the lookup tables. `flow_count` takes a member's index.
    pub(crate) fn refresh_leaving(
        &mut self,
        flow_count: impl Fn(u32) -> u64,
        now_ms: u64,
    ) -> Changes {
        let mut changes = Changes::default();
        self.pools.members.refresh_leaving(flow_count, now_ms, &mut changes);
        changes
    }

    /// Updates the runtime state of virtual servers, keyed by index.
    pub(crate) fn update_states(&mut self, runtime_states: &HashMap<u32, RuntimeState>) -> Changes {
        let mut changes = Changes::default();
        for served in self.served.values_mut() {
            served.runtime_state =
                runtime_states.get(&served.index).copied().unwrap_or(served.runtime_state);
        }
        self.emit_services(&mut changes);
        changes
    }

    /// Records which virtual servers the XDP program cannot serve because of their devices.
    pub(crate) fn obstruct(&mut self, obstacles: &Obstacles<'_>) -> Changes {
        for served in self.served.values_mut() {
            let members = served.pools.iter().flat_map(|uid| self.pools.members_of(uid));
            let members = members.map(|(member, ..)| member.address.ip());
            let members = members.filter(|address| served.part.has(*address));
            served.obstacle = obstacles.of(&served.resource.spec, members);
        }
        let mut changes = Changes::default();
        self.emit_services(&mut changes);
        changes
    }

    /// Processes the result of an ageing round. Anything that started draining before the round and has no flows left
    /// releases its index.
    pub(crate) fn end_round(&mut self, round: u64, seen: &Seen) -> Changes {
        let mut changes = Changes::default();
        self.listeners.release(round, &seen.left_by, &mut changes);
        let settled = seen.grace_round.unwrap_or(round);
        self.pools.release_members(settled, |index| seen.members.contains(&index), &mut changes);
        let led_to = self.listeners.services();
        let is_idle = |index: u32| !seen.services.contains(&index) && !led_to.contains(&index);
        self.served.retain(|_, served| {
            !(served.left.is_some_and(|left| left < round) && is_idle(served.index))
        });
        let claimed: HashSet<u32> = self.served.values().map(|served| served.index).collect();
        let ended =
            self.indexes.names().filter(|(_, index)| !claimed.contains(index) && is_idle(*index));
        for (name, index) in ended.collect::<Vec<_>>() {
            self.indexes.release(name);
            self.deleted.remove(&index);
            changes.names.services.push((index, 0));
        }
        changes.has_address_changes = changes.has_listener_changes();
        changes
    }

    /// Rebuilds `BLOCKS` from the lists, if it is stale.
    pub(crate) fn rebuild_blocks(&mut self) -> Changes {
        let blocks = match self.blocks.is_stale() {
            true => self.blocks.rebuild(&self.lists.plain()),
            false => Vec::new(),
        };
        Changes { blocks, ..Changes::default() }
    }

    /// Adds the addresses that the XDP program must handle to the bitmaps in `settings`.
    pub(crate) fn enter_addresses(&self, settings: &mut Settings) {
        if !self.is_any_leaving() {
            (settings.served, settings.answering) =
                (Settings::EMPTY.served, Settings::EMPTY.answering);
        }
        self.listeners.addresses().for_each(|address| settings.serve(&address));
        let members = self.pools.all().flat_map(|(_, pool, _)| pool.members());
        let members = members.map(|member| member.address.ip());
        members.chain(self.sources.addresses()).for_each(|it| settings.answer(&Address::from(it)));
        self.pools.leaving().for_each(|(_, member)| settings.answer(&member.address));
    }

    /// Whether anything is draining and may still have flows.
    pub(crate) fn is_any_leaving(&self) -> bool {
        let served = || self.served.values().any(|served| served.left.is_some());
        self.pools.is_any_leaving() || self.listeners.is_any_leaving() || served()
    }

    /// The highest index of a virtual server, plus one.
    pub(crate) fn service_end(&self) -> u32 {
        self.served.values().map(|served| served.index + 1).max().unwrap_or(0)
    }

    /// For each half of `MEMBERS`, the range of indexes up to the highest one in use.
    pub(crate) fn member_ranges(&self) -> [std::ops::Range<u32>; 2] {
        let mut ranges = [0, 1].map(members::MemberIndexes::first_of).map(|first| first..first);
        let uids = self.pools.all().map(|(uid, ..)| uid);
        let current = uids.flat_map(|uid| self.pools.members_of(uid)).map(|(_, index, _)| index);
        for index in current.chain(self.pools.leaving().map(|(index, _)| index)) {
            let half = usize::from(index >= ranges[1].start);
            ranges[half].end = ranges[half].end.max(index + 1);
        }
        ranges
    }

    /// Whether any virtual server or member has a connection limit.
    pub(crate) fn has_limits(&self) -> bool {
        let mut pools = self.pools.all().flat_map(|(_, pool, _)| pool.members());
        self.served.values().any(|served| served.resource.spec.connection_limit.is_some())
            || pools.any(|member| member.state.limit().is_some())
    }

    /// Whether the XDP program has nothing to serve.
    pub(crate) fn is_empty(&self) -> bool {
        self.served.is_empty() && !self.listeners.is_any_leaving()
    }

    /// When the next temporary network expires, in milliseconds since the Unix epoch.
    pub(crate) fn next_change_ms(&self) -> Option<u64> {
        self.lists.next_change_ms()
    }

    /// Takes the IDs of the lists that the previous process wrote, which are no longer used.
    pub(crate) fn take_stale_lists(&mut self) -> HashSet<u32> {
        self.lists.take_avoided()
    }

    /// All virtual servers in the maps.
    pub(crate) fn served(&self) -> impl Iterator<Item = &Served> {
        self.served.values()
    }

    /// The pools, with the indexes of their members.
    pub(crate) fn pools(&self) -> &Pools {
        &self.pools
    }

    /// Whether any deleted virtual server may still have flows to remove.
    pub(crate) fn is_any_deleted(&self) -> bool {
        !self.deleted.is_empty()
    }

    /// Whether a virtual server was deleted, so that its flows must be removed.
    pub(crate) fn is_deleted(&self, index: u32) -> bool {
        self.deleted.contains(&index)
    }

    /// Whether a region that is used in a list contains an address.
    pub(crate) fn is_in_region(&self, region: &str, address: IpAddr, now_ms: u64) -> bool {
        self.lists.is_in_region(region, address, now_ms)
    }

    /// The listener entry that a flow matches, if that entry is draining.
    pub(crate) fn left_by(&self, protocol: u8, key: &FlowKey) -> Option<Entry> {
        self.listeners.left_by(protocol, key)
    }

    /// Finds or allocates the indexes of a virtual server's pool, lists and SNAT addresses.
    fn locate(
        &mut self,
        resource: &Resource<VirtualServerSpec>,
        part: &Part,
        inputs: &ImageInputs<'_>,
        (numbers, networks): (&mut HashMap<Content, u32>, &mut Vec<Cidr>),
        changes: &mut Changes,
    ) -> (services::Indexes, Vec<Arc<str>>) {
        let (spec, packets) = (&resource.spec, resource.spec.packet_settings());
        let uids: Vec<Arc<str>> =
            services::pools(spec).map(|it| uid_of(inputs.pools, it)).collect();
        let index_of = |uid: &Arc<str>| self.pools.index(uid, part.reach(spec)).unwrap_or(0);
        let pool = index_of(&uids[0]);
        let regions = packets.region_pools.iter().zip(&uids[1..]);
        let regions = regions.map(|(it, uid)| (it.region.clone(), index_of(uid))).collect();
        let mut number = |content: Content| {
            if let Some(number) = numbers.get(&content) {
                return *number;
            }
            let (regions, now_ms) = (&inputs.config.regions, inputs.conditions.now_ms);
            let number = self.lists.follow(&content, regions, now_ms, changes, networks);
            numbers.insert(content, number);
            number
        };
        let indexes = services::Indexes {
            pool,
            deny_list: number(services::listed(&packets.deny_regions)),
            allow_list: number(services::listed(&packets.allow_regions)),
            region_list: number(Content::Pools(regions)),
            sources: None,
        };
        let sources = if part.sources.is_empty() {
            None
        } else {
            self.sources.allocate(&part.sources, changes)
        };
        (services::Indexes { sources, ..indexes }, uids)
    }

    /// Adds or updates one part of a virtual server. Returns an error message if some of it does not fit.
    fn serve(
        &mut self,
        key: &(Arc<str>, usize),
        resource: &Arc<Resource<VirtualServerSpec>>,
        part: Part,
        (indexes, pools): (services::Indexes, Vec<Arc<str>>),
        inputs: &ImageInputs<'_>,
        changes: &mut Changes,
    ) -> Option<&'static str> {
        let name = hash_bytes(part.name(&key.0).as_bytes());
        let Some(taken) = self.indexes.take(name) else {
            return Some("the eBPF maps are full; the limit is 16383 virtual servers");
        };
        if taken.is_reused {
            changes.new_services.push(taken.index);
        }
        if taken.is_new {
            changes.names.services.push((taken.index, name));
        }
        let before = self.served.remove(key);
        let main = inputs.pools.get(&resource.spec.pool);
        let algorithm = main.map_or(Algorithm::default(), |pool| pool.spec().algorithm);
        let mut declared = services::element(&resource.spec, algorithm, indexes);
        let mut own_pools =
            services::pools(&resource.spec).filter_map(|name| inputs.pools.get(name));
        // One-way datagrams leave no flows to count.
        if declared.flags & service_flags::ONE_WAY == 0
            && own_pools.any(|pool| pool.spec().algorithm == Algorithm::LeastConnections)
        {
            declared.flags |= service_flags::LEAST_CONNECTIONS;
        }
        let last_epoch = self.epochs.get(taken.index as usize).copied();
        let choice = |it: &Service| {
            let by_source = it.flags & service_flags::BY_SOURCE;
            (it.pool, it.region_list, by_source, it.ipv4_sticky_bits, it.ipv6_sticky_bits)
        };
        declared.epoch = match &before {
            Some(served) if choice(&served.declared) == choice(&declared) => served.declared.epoch,
            Some(served) => next(served.declared.epoch),
            None => next(last_epoch.unwrap_or(0)),
        };
        let lacks_sources = indexes.sources.is_none() && !part.sources.is_empty();
        let mut served = Served {
            index: taken.index,
            resource: Arc::clone(resource),
            part,
            pools,
            declared,
            told: before.as_ref().and_then(|served| served.told),
            runtime_state: before.as_ref().map(|served| served.runtime_state).unwrap_or_default(),
            obstacle: before.as_ref().and_then(|served| served.obstacle.clone()),
            entries: Vec::new(),
            left: None,
        };
        let is_same = |it: &Served| {
            Arc::ptr_eq(&it.resource, resource) && it.part == served.part && it.left.is_none()
        };
        let mut refused_count = 0;
        match before {
            Some(before) if is_same(&before) => served.entries = before.entries,
            before => {
                served.entries = listeners::entries(&resource.spec, |address| {
                    served.part.addresses.contains(&address)
                });
                refused_count = self.listeners.enter(&served.entries, taken.index, changes);
                let kept: HashSet<&Entry> = served.entries.iter().collect();
                let before = before.map(|before| before.entries).unwrap_or_default();
                let left = before.into_iter().filter(|entry| !kept.contains(entry));
                let left: Vec<_> = left.collect();
                self.listeners.leave(&left, taken.index, inputs.conditions.round, changes);
            }
        }
        self.deleted.remove(&taken.index);
        self.served.insert(key.clone(), served);
        if refused_count > 0 {
            return Some(
                "some ports do not fit in the eBPF maps; use port ranges, which take less space",
            );
        }
        lacks_sources.then_some("source_addresses do not fit in the eBPF maps, so SNAT is not applied and members see client addresses")
    }

    /// Drains the virtual servers that are no longer wanted. The flows of deleted ones are removed.
    fn leave(
        &mut self,
        stays: &HashSet<(Arc<str>, usize)>,
        inputs: &ImageInputs<'_>,
        changes: &mut Changes,
    ) {
        let round = inputs.conditions.round;
        for (key, served) in self.served.iter_mut().filter(|(key, _)| !stays.contains(*key)) {
            let declared = inputs.config.virtual_servers.get(&served.resource.name);
            let is_deleted = declared.is_none_or(|declared| *declared.uid != *key.0);
            if is_deleted && self.deleted.insert(served.index) {
                self.listeners.remove(&served.entries, served.index, changes);
            }
            if served.left.is_none() {
                served.left = Some(round);
                self.listeners.leave(&served.entries, served.index, round, changes);
            }
        }
    }

    /// Increments the epochs of the virtual servers that use these changed tables, so that their flows are checked
    /// again.
    fn touch(&mut self, tables: &HashSet<u32>) {
        if tables.is_empty() {
            return;
        }
        for served in self.served.values_mut() {
            let reach = served.part.reach(&served.resource.spec);
            let mut indexes = served.pools.iter().filter_map(|uid| self.pools.index(uid, reach));
            if indexes.any(|index| tables.contains(&index)) {
                served.declared.epoch = next(served.declared.epoch);
            }
        }
    }

    /// Updates `SELECTIONS` for the pools of virtual servers with source persistence, least connections or QUIC-LB.
    fn emit_selections(&mut self, changes: &mut Changes) {
        let users = self.served().filter(|it| it.declared.flags & service_flags::SELECTS != 0);
        let tables = users.flat_map(|served| {
            served.pools.iter().map(|uid| (uid, served.part.reach(&served.resource.spec)))
        });
        let tables: HashSet<_> = tables.collect();
        let wanted =
            tables.into_iter().filter_map(|(uid, reach)| self.pools.selections(uid, reach));
        let wanted: HashMap<u32, Selection> = wanted.flatten().collect();
        let changed = wanted.iter().filter(|(key, it)| self.selections.get(key) != Some(it));
        changes.selections.extend(changed.map(|(key, it)| (*key, *it)));
        changes
            .gone_selections
            .extend(self.selections.keys().filter(|it| !wanted.contains_key(it)));
        self.selections = wanted;
    }

    /// Emits the virtual servers whose elements differ from those last written.
    fn emit_services(&mut self, changes: &mut Changes) {
        for served in self.served.values_mut() {
            let mut element = served.element();
            if served.resource.spec.mode == Mode::Dr
                && served.pools.iter().any(|uid| self.pools.has_local_member(uid))
            {
                element.flags |= service_flags::LAST_HOP;
            }
            if served.told.replace(element) != Some(element) {
                changes.services.push((served.index, element));
            }
        }
    }

    /// Releases the lists and SNAT addresses that no virtual server uses any more.
    fn release_lists(&mut self, networks: &mut Vec<Cidr>, changes: &mut Changes) {
        let services = || self.served.values().map(|served| &served.declared);
        let lists = services().flat_map(|it| [it.deny_list, it.allow_list, it.region_list]);
        let lists: HashSet<u32> = lists.collect();
        let sources: HashSet<u32> = services().map(|it| it.source_at).collect();
        self.lists.keep(|number| lists.contains(&number), changes, networks);
        self.sources.keep(|span| sources.contains(&span.at));
    }
}

impl Served {
    /// The element for `SERVICES`.
    pub(crate) fn element(&self) -> Service {
        let mut service = self.runtime_state.apply(self.declared);
        if self.left.is_some() || self.obstacle.as_ref().is_some_and(|it| it.is_left_to_workers) {
            service.flags |= service_flags::DRAINING;
        }
        service
    }
}

/// The enabled virtual servers that use a kernel mode.
fn declared(config: &Config) -> impl Iterator<Item = &Arc<Resource<VirtualServerSpec>>> {
    let all = config.virtual_servers.iter();
    all.filter(|server| server.spec.enabled && server.spec.mode.forwards_packets())
}

/// The pools of those virtual servers, and how their members must be reachable.
fn wanted(inputs: &ImageInputs<'_>, groups: &Groups<'_>) -> Wanted {
    let mut wanted = Wanted::new();
    for resource in declared(inputs.config) {
        let parts = Part::all(&resource.spec, groups);
        for pool in services::pools(&resource.spec).filter_map(|name| inputs.pools.get(name)) {
            let (_, reaches) = wanted
                .entry(Arc::from(pool.uid()))
                .or_insert_with(|| (Arc::clone(pool), BTreeSet::new()));
            reaches.extend(parts.iter().map(|part| part.reach(&resource.spec)));
        }
    }
    wanted
}

/// The UID of a pool, or an empty string if the pool is not compiled yet.
fn uid_of(pools: &PoolMap, name: &str) -> Arc<str> {
    Arc::from(pools.get(name).map_or("", |pool| pool.uid()))
}

/// The next epoch, which is never 0.
fn next(epoch: u32) -> u32 {
    epoch.wrapping_add(1).max(1)
}

#[cfg(test)]
mod tests;
