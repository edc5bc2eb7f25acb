//! The desired contents of the maps: a pure function of the configuration, its pools, the time and the allocated
//! indexes.
//!
//! Invariant: an object keeps its index while it may have flows. Changes are ordered so that no packet sees a partial
//! update, and unchanged entries are not rewritten.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use ballast_balance::{PoolMap, hash_bytes};
use ballast_l4_packet::layout::{
    Address, FlowKey, SERVICE_MAX_COUNT, Selection, Service, Settings, service_flags,
};
use ballast_model::{Algorithm, Cidr, Config, Mode, Resource, VirtualServerSpec};
use rustc_hash::FxHashSet;

pub(crate) mod blocks;
pub(crate) mod changes;
pub(crate) mod listeners;
pub(crate) mod lists;
pub(crate) mod members;
pub(crate) mod places;
pub(crate) mod pools;
pub(crate) mod services;
pub(crate) mod sources;
pub(crate) mod spans;

use blocks::Blocks;
use changes::Changes;
use listeners::{Entry, Listeners};
use lists::{Content, Lists};
use places::Places;
use pools::{Conditions, Found, Pools, Wanted};
use services::{Part, Standing};
use sources::{Sources, port_share};

use crate::obstacles::{Obstacle, Obstacles};

/// The desired contents of the maps. The maps match it once all returned changes have been written.
#[derive(Debug)]
pub(crate) struct Image {
    pools: Pools,
    places: Places,
    served: HashMap<(Arc<str>, bool), Served>,
    listeners: Listeners,
    lists: Lists,
    blocks: Blocks,
    sources: Sources,
    /// The epochs of virtual servers by index, so that a process continues from the previous one's values.
    epochs: Vec<u32>,
    /// The indexes of deleted virtual servers, whose flows must be removed.
    doomed: HashSet<u32>,
    /// The contents of `SELECTIONS`.
    selections: HashMap<u32, Selection>,
}

/// A virtual server in the maps, or one of its two address families.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) place: u32,
    pub(crate) resource: Arc<Resource<VirtualServerSpec>>,
    pub(crate) part: Part,
    /// The UIDs of its pools, starting with the default pool.
    pub(crate) pools: Vec<Arc<str>>,
    /// The element as configured.
    declared: Service,
    /// The element as last written.
    told: Option<Service>,
    pub(crate) standing: Standing,
    /// What prevents the XDP program from serving it.
    pub(crate) obstacle: Option<Obstacle>,
    entries: Vec<Entry>,
    /// The ageing round in which it started draining, if it has.
    pub(crate) left: Option<u64>,
}

/// The contents of the maps when a process starts.
#[derive(Debug, Default)]
pub(crate) struct Before {
    pub(crate) pools: Found,
    pub(crate) service_names: Vec<u64>,
    pub(crate) services: Vec<Service>,
    pub(crate) listeners: Vec<(Entry, u32)>,
}

/// The inputs of the image.
#[derive(Clone, Copy)]
pub(crate) struct Scene<'a> {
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
    pub(crate) fn new(before: Before) -> Self {
        let used =
            before.services.iter().flat_map(|it| [it.deny_list, it.allow_list, it.region_list]);
        let used: HashSet<u32> = used.filter(|number| *number != 0).collect();
        let names = before.service_names.iter().zip(0_u32..).map(|(name, place)| (place, *name));
        Self {
            places: Places::restored(1..SERVICE_MAX_COUNT, names),
            served: HashMap::new(),
            listeners: Listeners::new(before.listeners.into_iter()),
            blocks: Blocks::new(!before.services.is_empty()),
            lists: Lists::new(used),
            sources: Sources::new(),
            epochs: before.services.iter().map(|service| service.epoch).collect(),
            pools: Pools::new(before.pools),
            doomed: HashSet::new(),
            selections: HashMap::new(),
        }
    }

    /// Applies a configuration. Returns the changes to write, and an error message for anything that does not fit.
    pub(crate) fn follow(&mut self, scene: &Scene<'_>) -> (Changes, Vec<String>) {
        let mut changes = Changes { has_other_addresses: true, ..Changes::default() };
        let (mut touched, mut networks) = (HashSet::new(), Vec::new());
        let wanted = wanted(scene);
        let mut problems = self.pools.follow(&wanted, scene.conditions, &mut changes, &mut touched);
        self.sources.set_share(port_share(scene.config, scene.node_id), &mut changes);
        let (mut numbers, mut stays) = (HashMap::new(), HashSet::new());
        for resource in declared(scene.config) {
            for part in Part::all(&resource.spec) {
                let lists = (&mut numbers, &mut networks);
                let located = self.locate(resource, part, scene, lists, &mut changes);
                let key = (Arc::from(resource.uid.as_str()), part.is_second);
                let refused = self.serve(&key, resource, part, located, scene, &mut changes);
                let named = |why: &str| format!("virtual server {}: {why}", resource.name);
                problems.extend(refused.map(named));
                stays.insert(key);
            }
        }
        self.leave(&stays, scene, &mut changes);
        self.listeners.leave_unclaimed(&mut changes);
        self.touch(&touched);
        self.tell_selections(&mut changes);
        self.tell_services(&mut changes);
        self.pools.release(&wanted, scene.conditions, &mut changes);
        self.release_lists(&mut networks, &mut changes);
        self.blocks.mix(&networks, &mut changes.blocks);
        (changes, problems)
    }

    /// Applies changes in member state and changes due to time, without rereading the configuration.
    pub(crate) fn refresh(&mut self, scene: &Scene<'_>, is_due: impl Fn(&str) -> bool) -> Changes {
        let (mut changes, mut touched) = (Changes::default(), HashSet::new());
        self.pools.refresh(scene.conditions, is_due, &mut changes, &mut touched);
        self.touch(&touched);
        if !touched.is_empty() {
            self.tell_selections(&mut changes);
        }
        self.tell_services(&mut changes);
        self.pools.reclaim(scene.conditions.now_ms);
        changes
    }

    /// Updates the runtime state of virtual servers, keyed by index.
    pub(crate) fn stand(&mut self, standings: &HashMap<u32, Standing>) -> Changes {
        let mut changes = Changes::default();
        for served in self.served.values_mut() {
            served.standing = standings.get(&served.place).copied().unwrap_or(served.standing);
        }
        self.tell_services(&mut changes);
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
        self.tell_services(&mut changes);
        changes
    }

    /// Processes the result of an ageing round. Anything that started draining before the round and has no flows left
    /// releases its index.
    pub(crate) fn end_round(&mut self, round: u64, seen: &Seen) -> Changes {
        let mut changes = Changes::default();
        self.listeners.release(round, &seen.left_by, &mut changes);
        let settled = seen.grace_round.unwrap_or(round);
        self.pools.release_members(settled, |place| seen.members.contains(&place), &mut changes);
        let led_to = self.listeners.services();
        let is_idle = |place: u32| !seen.services.contains(&place) && !led_to.contains(&place);
        self.served.retain(|_, served| {
            !(served.left.is_some_and(|left| left < round) && is_idle(served.place))
        });
        let claimed: HashSet<u32> = self.served.values().map(|served| served.place).collect();
        let ended =
            self.places.names().filter(|(_, place)| !claimed.contains(place) && is_idle(*place));
        for (name, place) in ended.collect::<Vec<_>>() {
            self.places.release(name);
            self.doomed.remove(&place);
            changes.names.services.push((place, 0));
        }
        changes.has_other_addresses = changes.has_other_listeners();
        changes
    }

    /// Rebuilds `BLOCKS` from the lists, if it is stale.
    pub(crate) fn reckon_blocks(&mut self) -> Changes {
        let blocks = match self.blocks.is_stale() {
            true => self.blocks.reckon(&self.lists.plain()),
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
    }

    /// Whether anything is draining and may still have flows.
    pub(crate) fn is_any_leaving(&self) -> bool {
        let served = || self.served.values().any(|served| served.left.is_some());
        self.pools.is_any_leaving() || self.listeners.is_any_leaving() || served()
    }

    /// The highest index of a virtual server, plus one.
    pub(crate) fn service_end(&self) -> u32 {
        self.served.values().map(|served| served.place + 1).max().unwrap_or(0)
    }

    /// For each half of `MEMBERS`, the range of indexes up to the highest one in use.
    pub(crate) fn member_ranges(&self) -> [std::ops::Range<u32>; 2] {
        let mut ranges = [0, 1].map(members::MemberPlaces::first_of).map(|first| first..first);
        let uids = self.pools.all().map(|(uid, ..)| uid);
        for (_, place, _) in uids.flat_map(|uid| self.pools.members_of(uid)) {
            let half = usize::from(place >= ranges[1].start);
            ranges[half].end = ranges[half].end.max(place + 1);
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
    pub(crate) fn is_any_doomed(&self) -> bool {
        !self.doomed.is_empty()
    }

    /// Whether a virtual server was deleted, so that its flows must be removed.
    pub(crate) fn is_doomed(&self, place: u32) -> bool {
        self.doomed.contains(&place)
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
        part: Part,
        scene: &Scene<'_>,
        (numbers, networks): (&mut HashMap<Content, u32>, &mut Vec<Cidr>),
        changes: &mut Changes,
    ) -> (services::Places, Vec<Arc<str>>) {
        let (spec, packets) = (&resource.spec, resource.spec.packet_settings());
        let uids: Vec<Arc<str>> = services::pools(spec).map(|it| uid_of(scene.pools, it)).collect();
        let place_of = |uid: &Arc<str>| self.pools.place(uid, part.reach(spec)).unwrap_or(0);
        let pool = place_of(&uids[0]);
        let regions = packets.region_pools.iter().zip(&uids[1..]);
        let regions = regions.map(|(it, uid)| (it.region.clone(), place_of(uid))).collect();
        let mut number = |content: Content| {
            if let Some(number) = numbers.get(&content) {
                return *number;
            }
            let (regions, now_ms) = (&scene.config.regions, scene.conditions.now_ms);
            let number = self.lists.follow(&content, regions, now_ms, changes, networks);
            numbers.insert(content, number);
            number
        };
        let places = services::Places {
            pool,
            deny_list: number(services::listed(&packets.deny_regions)),
            allow_list: number(services::listed(&packets.allow_regions)),
            region_list: number(Content::Pools(regions)),
            sources: None,
        };
        let sources = part.sources(packets);
        let sources = if sources.is_empty() { None } else { self.sources.place(&sources, changes) };
        (services::Places { sources, ..places }, uids)
    }

    /// Adds or updates one address family of a virtual server. Returns an error message if some of it does not fit.
    fn serve(
        &mut self,
        key: &(Arc<str>, bool),
        resource: &Arc<Resource<VirtualServerSpec>>,
        part: Part,
        (places, pools): (services::Places, Vec<Arc<str>>),
        scene: &Scene<'_>,
        changes: &mut Changes,
    ) -> Option<&'static str> {
        let name = hash_bytes(format!("{}\0{}", key.0, key.1).as_bytes());
        let Some(taken) = self.places.take(name) else {
            return Some("the eBPF maps are full; the limit is 16383 virtual servers");
        };
        if taken.is_reused {
            changes.new_services.push(taken.place);
        }
        if taken.is_new {
            changes.names.services.push((taken.place, name));
        }
        let before = self.served.remove(key);
        let main = scene.pools.get(&resource.spec.pool);
        let algorithm = main.map_or(Algorithm::default(), |pool| pool.spec().algorithm);
        let mut declared = services::element(&resource.spec, algorithm, places);
        let mut own_pools =
            services::pools(&resource.spec).filter_map(|name| scene.pools.get(name));
        // One-way datagrams leave no flows to count.
        if declared.flags & service_flags::ONE_WAY == 0
            && own_pools.any(|pool| pool.spec().algorithm == Algorithm::LeastConnections)
        {
            declared.flags |= service_flags::LEAST_CONNECTIONS;
        }
        let last_epoch = self.epochs.get(taken.place as usize).copied();
        let choice = |it: &Service| {
            let by_source = it.flags & service_flags::BY_SOURCE;
            (it.pool, it.region_list, by_source, it.ipv4_sticky_bits, it.ipv6_sticky_bits)
        };
        declared.epoch = match &before {
            Some(served) if choice(&served.declared) == choice(&declared) => served.declared.epoch,
            Some(served) => next(served.declared.epoch),
            None => next(last_epoch.unwrap_or(0)),
        };
        let mut served = Served {
            place: taken.place,
            resource: Arc::clone(resource),
            part,
            pools,
            declared,
            told: before.as_ref().and_then(|served| served.told),
            standing: before.as_ref().map(|served| served.standing).unwrap_or_default(),
            obstacle: before.as_ref().and_then(|served| served.obstacle.clone()),
            entries: Vec::new(),
            left: None,
        };
        let is_same = |it: &Served| Arc::ptr_eq(&it.resource, resource) && it.left.is_none();
        let mut refused_count = 0;
        match before {
            Some(before) if is_same(&before) => served.entries = before.entries,
            before => {
                served.entries = listeners::entries(&resource.spec, |address| part.has(address));
                refused_count = self.listeners.enter(&served.entries, taken.place, changes);
                let kept: HashSet<&Entry> = served.entries.iter().collect();
                let before = before.map(|before| before.entries).unwrap_or_default();
                let left = before.into_iter().filter(|entry| !kept.contains(entry));
                let left: Vec<_> = left.collect();
                self.listeners.leave(&left, taken.place, scene.conditions.round, changes);
            }
        }
        self.doomed.remove(&taken.place);
        self.served.insert(key.clone(), served);
        let lacks_sources =
            places.sources.is_none() && !part.sources(resource.spec.packet_settings()).is_empty();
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
        stays: &HashSet<(Arc<str>, bool)>,
        scene: &Scene<'_>,
        changes: &mut Changes,
    ) {
        let round = scene.conditions.round;
        for (key, served) in self.served.iter_mut().filter(|(key, _)| !stays.contains(*key)) {
            let declared = scene.config.virtual_servers.get(&served.resource.name);
            let is_deleted = declared.is_none_or(|declared| *declared.uid != *key.0);
            if is_deleted && self.doomed.insert(served.place) {
                self.listeners.remove(&served.entries, served.place, changes);
            }
            if served.left.is_none() {
                served.left = Some(round);
                self.listeners.leave(&served.entries, served.place, round, changes);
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
            let mut places = served.pools.iter().filter_map(|uid| self.pools.place(uid, reach));
            if places.any(|place| tables.contains(&place)) {
                served.declared.epoch = next(served.declared.epoch);
            }
        }
    }

    /// Updates `SELECTIONS` for the pools of virtual servers with source persistence, least connections or QUIC-LB.
    fn tell_selections(&mut self, changes: &mut Changes) {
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
    fn tell_services(&mut self, changes: &mut Changes) {
        for served in self.served.values_mut() {
            let mut element = served.element();
            if served.resource.spec.mode == Mode::Dr
                && served.pools.iter().any(|uid| self.pools.has_local_member(uid))
            {
                element.flags |= service_flags::LAST_HOP;
            }
            if served.told.replace(element) != Some(element) {
                changes.services.push((served.place, element));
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
        let mut service = self.standing.apply(self.declared);
        if self.left.is_some() || self.obstacle.as_ref().is_some_and(|it| it.is_left_to_workers) {
            service.flags |= service_flags::LEAVING;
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
fn wanted(scene: &Scene<'_>) -> Wanted {
    let mut wanted = Wanted::new();
    for resource in declared(scene.config) {
        let parts = Part::all(&resource.spec);
        for pool in services::pools(&resource.spec).filter_map(|name| scene.pools.get(name)) {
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
