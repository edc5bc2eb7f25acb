//! The pools in the maps: their members' elements, and one lookup table for each reachability requirement.
//!
//! Invariant: a table is written completely to unused slots before it replaces the previous one. Slots are reused only
//! after a grace period, when no packet can still be reading them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_balance::{LookupTable, MemberState, Pool, Shares, hash_bytes};
use ballast_l4_packet::layout::{
    CHUNK_MAX_COUNT, Member, POOL_IS_DOWN, POOL_MAX_COUNT, Pool as PoolElement, SLOTS_PER_CHUNK,
    SlotChunk, member_flags,
};

use super::ImageInputs;
use super::changes::Changes;
use super::indexes::IndexAllocator;
use super::members::{self, MemberIndexes};
use super::spans::{Span, Spans};
use crate::routes::{Reachability, RouteCache};

mod selection;

/// The grace period before replaced slots are reused, in milliseconds. It is far longer than any packet takes.
const GRACE_MS: u64 = 1_000;

/// Which members a forwarding mode can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Reach {
    /// All members, as in tunnel mode.
    Anywhere,
    /// The members of one address family.
    Family { is_ipv4: bool },
    /// The on-link members of one address family.
    OnLink { is_ipv4: bool },
}

/// A hash that identifies a lookup table across processes.
fn table_name(pool_uid: &str, reach: Reach) -> u64 {
    let family = |is_ipv4: bool| if is_ipv4 { 4 } else { 6 };
    let number = match reach {
        Reach::Anywhere => 0,
        Reach::Family { is_ipv4 } => family(is_ipv4),
        Reach::OnLink { is_ipv4 } => 10 + family(is_ipv4),
    };
    hash_bytes(format!("{pool_uid}\0{number}").as_bytes())
}

impl Reach {
    /// Whether a member is reachable. A member whose route has not been looked up yet counts as reachable.
    pub(crate) fn has(self, address: std::net::IpAddr, routes: &RouteCache) -> bool {
        let route = routes.to(address);
        let is_there = route != Reachability::Unreachable
            && !matches!(route, Reachability::Via(route) if !route.is_ethernet);
        match self {
            Self::Anywhere => is_there,
            Self::Family { is_ipv4 } => is_there && address.is_ipv4() == is_ipv4,
            Self::OnLink { is_ipv4 } => {
                let is_on_link = !matches!(route, Reachability::Via(route) if !route.is_on_link);
                is_there && is_on_link && address.is_ipv4() == is_ipv4
            }
        }
    }
}

/// The pools that virtual servers use, and how their members must be reachable.
pub(crate) type Wanted = BTreeMap<Arc<str>, (Arc<Pool>, BTreeSet<Reach>)>;

/// The runtime state that the lookup tables depend on, besides the pools themselves.
#[derive(Clone, Copy)]
pub(crate) struct Conditions<'a> {
    pub(crate) routes: &'a RouteCache,
    /// The indexes of members that are at their connection limit.
    pub(crate) full: &'a HashSet<u32>,
    /// The indexes of ejected members. They count as down, so that persistent clients leave them.
    pub(crate) ejected: &'a HashSet<u32>,
    pub(crate) now_ms: u64,
    /// The current ageing round.
    pub(crate) round: u64,
}

/// The pools in the kernel's maps.
#[derive(Debug)]
pub(crate) struct Pools {
    entries: HashMap<Arc<str>, Entry>,
    indexes: IndexAllocator,
    pub(super) members: MemberIndexes,
    chunks: Spans,
    /// The slots of replaced tables, each with the time of replacement.
    retired: VecDeque<(u64, Span)>,
    /// Whether indexes that the previous process allocated may still be held without being used.
    has_unclaimed: bool,
}

#[derive(Debug)]
struct Entry {
    pool: Arc<Pool>,
    half: usize,
    members: Vec<Placed>,
    tables: Vec<Table>,
    /// The last observed value of [`Pool::member_changes`].
    seen_changes: u64,
    /// When the tables next change without any event, in milliseconds since the Unix epoch.
    until_ms: Option<u64>,
    /// Whether the node itself is a member.
    has_local_member: bool,
}

/// A member's index and its last written element. The index is 0 if the array was full.
#[derive(Clone, Copy, Debug, Default)]
struct Placed {
    index: u32,
    name: u64,
    written: Member,
}

#[derive(Debug)]
struct Table {
    reach: Reach,
    index: u32,
    declared: Option<Arc<LookupTable>>,
    shares: Shares,
    span: Option<Span>,
    /// Whether its slots did not fit in `SLOTS`.
    has_no_room: bool,
    /// Whether its slots refer to outdated member indexes.
    is_stale: bool,
    /// Whether no member is available, for a reason other than connection limits.
    is_down: bool,
}

/// The contents of the pool maps when a process starts.
#[derive(Debug, Default)]
pub(crate) struct PreviousPools {
    pub(crate) pool_names: Vec<u64>,
    pub(crate) pools: Vec<PoolElement>,
    pub(crate) member_names: Vec<u64>,
    pub(crate) members: Vec<Member>,
}

impl Pools {
    pub(crate) fn new(found: &PreviousPools) -> Self {
        let names = found.pool_names.iter().zip(0_u32..).map(|(name, index)| (index, *name));
        let mut chunks = Spans::new(0..CHUNK_MAX_COUNT);
        let mut retired = VecDeque::new();
        for (pool, name) in found.pools.iter().zip(&found.pool_names) {
            let span = Span { at: pool.chunk_at, count: pool.slot_count.div_ceil(SLOTS_PER_CHUNK) };
            if *name != 0 && span.count > 0 && chunks.claim(span) {
                // Reserved until the first configuration has rewritten every table.
                retired.push_back((u64::MAX, span));
            }
        }
        Self {
            entries: HashMap::new(),
            indexes: IndexAllocator::restored(1..POOL_MAX_COUNT, names),
            members: MemberIndexes::new(&found.member_names, &found.members),
            chunks,
            retired,
            has_unclaimed: true,
        }
    }

    /// Adds or updates the wanted pools. The other pools stay until [`release`](Self::release). The indexes of changed
    /// tables are added to `touched`.
    pub(crate) fn follow(
        &mut self,
        wanted: &Wanted,
        conditions: Conditions<'_>,
        changes: &mut Changes,
        touched: &mut HashSet<u32>,
    ) -> Vec<String> {
        let mut problems = Vec::new();
        for (uid, (pool, reaches)) in wanted {
            let is_same = self.entries.get(uid).is_some_and(|entry| Arc::ptr_eq(&entry.pool, pool));
            if !is_same {
                problems.extend(self.allocate_members(uid, pool, conditions.round, changes));
            }
            let Some(entry) = self.entries.get_mut(uid) else { continue };
            let has_all = reaches.iter().all(|reach| entry.table(*reach).is_some());
            if is_same && has_all {
                continue;
            }
            let new = reaches.iter().filter(|reach| entry.table(**reach).is_none());
            for reach in new.copied().collect::<Vec<_>>() {
                let name = table_name(uid, reach);
                match self.indexes.take(name) {
                    Some(taken) => {
                        changes.names.pools.push((taken.index, name));
                        entry.tables.push(Table::new(reach, taken.index));
                    }
                    None => problems.push(format!(
                        "pool {}: more than {POOL_MAX_COUNT} lookup tables are needed",
                        pool.name()
                    )),
                }
            }
            self.refresh_one(uid, conditions, changes, touched);
        }
        for entry in self.entries.values() {
            if entry.tables.iter().any(|table| table.has_no_room) {
                problems.push(format!(
                    "pool {}: not enough space is left for its lookup table; if consistent_hash.table_size is \
                     set, reduce it",
                    entry.pool.name()
                ));
            }
        }
        problems
    }

    /// Updates the pools whose members have changed state, and those for which `is_due` returns true.
    pub(crate) fn refresh(
        &mut self,
        conditions: Conditions<'_>,
        is_due: impl Fn(&str) -> bool,
        changes: &mut Changes,
        touched: &mut HashSet<u32>,
    ) {
        let is_stale = |(uid, entry): &(&Arc<str>, &Entry)| {
            entry.pool.member_changes() != entry.seen_changes
                || entry.until_ms.is_some_and(|until_ms| until_ms <= conditions.now_ms)
                || is_due(uid)
        };
        let stale: Vec<_> =
            self.entries.iter().filter(is_stale).map(|(uid, _)| Arc::clone(uid)).collect();
        for uid in stale {
            self.refresh_one(&uid, conditions, changes, touched);
        }
    }

    /// Allocates indexes for the members of a new or changed pool.
    fn allocate_members(
        &mut self,
        uid: &Arc<str>,
        pool: &Arc<Pool>,
        round: u64,
        changes: &mut Changes,
    ) -> Option<String> {
        let names: Vec<_> = pool.members().iter().map(|it| members::name_of(uid, it)).collect();
        let previous = self.entries.remove(uid);
        let half = previous.as_ref().map(|entry| entry.half);
        let half = half.or_else(|| names.iter().find_map(|name| self.members.half_of(*name)));
        let orphans = || pool.members().iter().map(|it| members::orphan_name(it.address));
        let half = half.or_else(|| orphans().find_map(|name| self.members.half_of(name)));
        let half = half.unwrap_or_else(|| self.members.emptier_half());
        let former = previous.as_ref().map(|entry| Arc::clone(&entry.pool));
        let (before, mut tables) =
            previous.map(|entry| (entry.members, entry.tables)).unwrap_or_default();
        let written: HashMap<u32, Member> =
            before.iter().map(|member| (member.index, member.written)).collect();
        let mut without_place = 0;
        let mut placed = Vec::with_capacity(names.len());
        for (name, member) in names.iter().zip(pool.members()) {
            let was_orphan = self.members.claim_orphan(half, member.address, *name);
            let Some(taken) = self.members.take(half, *name) else {
                without_place += 1;
                placed.push(Placed::default());
                continue;
            };
            if taken.is_reused {
                changes.new_members.push(taken.index);
            }
            if taken.is_new || was_orphan {
                changes.names.members.push((taken.index, *name));
            }
            let nothing = Member { generation: taken.generation, ..Member::default() };
            let written = written.get(&taken.index).copied().unwrap_or(nothing);
            placed.push(Placed { index: taken.index, name: *name, written });
        }
        // Slots hold member indexes, so they must be rewritten if a member's index changed, even if the table did not.
        let indexes = |members: &[Placed]| members.iter().map(|it| it.index).collect::<Vec<_>>();
        let has_moved = indexes(&before) != indexes(&placed);
        tables.iter_mut().for_each(|table| table.is_stale |= has_moved);
        let stays: HashSet<u32> = placed.iter().map(|member| member.index).collect();
        for (left, member) in before.iter().zip(former.iter().flat_map(|it| it.members())) {
            if !stays.contains(&left.index) {
                self.leave(*left, Some(&member.state), round, changes);
            }
        }
        let entry = Entry {
            pool: Arc::clone(pool),
            half,
            members: placed,
            tables,
            seen_changes: 0,
            until_ms: None,
            has_local_member: false,
        };
        self.entries.insert(Arc::clone(uid), entry);
        let name = pool.name();
        (without_place > 0).then(|| {
            format!("pool {name}: {without_place} members do not fit in the eBPF maps and receive no traffic")
        })
    }

    /// Drains a removed member: its TCP connections continue, and its UDP flows move to other members.
    fn leave(
        &mut self,
        member: Placed,
        state: Option<&Arc<MemberState>>,
        round: u64,
        changes: &mut Changes,
    ) {
        if member.index == 0 {
            return;
        }
        let flags = member.written.flags & member_flags::SERVES;
        let element = Member { flags, ..member.written };
        self.members.leave((member.index, member.name), round, element, state.cloned());
        changes.members.push((member.index, element));
    }

    /// Adds an orphan, which drains like a member that was removed from the pool `uid`.
    pub(crate) fn add_orphan(
        &mut self,
        uid: &str,
        address: SocketAddr,
        conditions: Conditions<'_>,
        changes: &mut Changes,
    ) {
        let name = members::orphan_name(address);
        let half = self.members.half_of(name).or_else(|| Some(self.entries.get(uid)?.half));
        let half = half.unwrap_or_else(|| self.members.emptier_half());
        let Some(taken) = self.members.take(half, name) else { return };
        if taken.is_reused {
            changes.new_members.push(taken.index);
        }
        changes.names.members.push((taken.index, name));
        let written =
            members::element_at(address, taken.generation, member_flags::SERVES, conditions.routes);
        self.leave(Placed { index: taken.index, name, written }, None, conditions.round, changes);
    }

    fn refresh_one(
        &mut self,
        uid: &str,
        conditions: Conditions<'_>,
        changes: &mut Changes,
        touched: &mut HashSet<u32>,
    ) {
        let Some(entry) = self.entries.get_mut(uid) else { return };
        let Conditions { routes, full, ejected, now_ms, .. } = conditions;
        // Read the counter first, so that concurrent changes are picked up next time.
        entry.seen_changes = entry.pool.member_changes();
        let takers = entry.pool.shares(now_ms, |_| false);
        let members = entry.pool.members().iter().zip(&mut entry.members).zip(&takers.parts);
        for ((member, placed), part) in members {
            let generation = placed.written.generation;
            let mut element = members::element(member, generation, *part > 0, routes, now_ms);
            if ejected.contains(&placed.index) {
                element.flags &= !member_flags::IS_UP;
            }
            if placed.index != 0 && element != placed.written {
                placed.written = element;
                changes.members.push((placed.index, element));
            }
        }
        entry.until_ms = None;
        entry.has_local_member =
            entry.pool.members().iter().any(|it| routes.is_local(it.address.ip()));
        let mut indexes = entry.members.iter().zip(&takers.parts);
        let is_any_full = indexes.any(|(placed, part)| *part > 0 && full.contains(&placed.index));
        for table in &mut entry.tables {
            let declared = LookupTable::of(&entry.pool, table.declared.as_ref());
            let shares = entry.pool.shares(now_ms, |index| {
                let (member, placed) =
                    (&entry.pool.members()[index as usize], entry.members[index as usize]);
                placed.index == 0
                    || full.contains(&placed.index)
                    || !table.reach.has(member.address.ip(), routes)
            });
            entry.until_ms = entry.until_ms.into_iter().chain(shares.until_ms).min();
            let is_same = table.declared == declared && table.shares.parts == shares.parts;
            let is_down = !shares.is_any() && !is_any_full;
            let was_down = std::mem::replace(&mut table.is_down, is_down);
            if is_same && was_down == is_down && table.is_written() {
                continue;
            }
            (table.declared, table.shares) = (declared, shares);
            let first = MemberIndexes::first_of(entry.half);
            let slots =
                table.declared.as_ref().map(|it| it.slots(&table.shares)).unwrap_or_default();
            let distances = slots.iter().map(|index| {
                let placed = entry.members.get(usize::from(*index)).copied().unwrap_or_default();
                (placed.index - first.min(placed.index)) as u16
            });
            let distances: Vec<u16> = distances.collect();
            table.write(&distances, first, (&mut self.chunks, &mut self.retired, now_ms), changes);
            touched.insert(table.index);
        }
    }

    /// Releases the pools that are no longer wanted, and the slots whose grace period has ended.
    pub(crate) fn release(
        &mut self,
        wanted: &Wanted,
        inputs: &ImageInputs<'_>,
        changes: &mut Changes,
    ) {
        let Conditions { now_ms, round, .. } = inputs.conditions;
        let gone = self.entries.keys().filter(|uid| !wanted.contains_key(*uid)).cloned();
        for uid in gone.collect::<Vec<_>>() {
            let Some(entry) = self.entries.remove(&uid) else { continue };
            for (placed, member) in entry.members.into_iter().zip(entry.pool.members()) {
                self.leave(placed, Some(&member.state), round, changes);
            }
            entry
                .tables
                .into_iter()
                .for_each(|table| self.drop_table(&uid, &table, now_ms, changes));
        }
        let mut unused = Vec::new();
        for (uid, entry) in &mut self.entries {
            let reaches = wanted.get(uid).map(|(_, reaches)| reaches);
            let is_unused = |table: &mut Table| reaches.is_none_or(|it| !it.contains(&table.reach));
            unused.extend(entry.tables.extract_if(.., is_unused).map(|it| (Arc::clone(uid), it)));
        }
        unused.into_iter().for_each(|(uid, table)| self.drop_table(&uid, &table, now_ms, changes));
        if std::mem::take(&mut self.has_unclaimed) {
            self.release_unclaimed(now_ms, changes);
            self.members.restore_states(inputs.pools);
        }
        self.reclaim(now_ms);
    }

    /// Releases the previous process's slots and indexes, which are unused once every table has been rewritten.
    fn release_unclaimed(&mut self, now_ms: u64, changes: &mut Changes) {
        self.retired.iter_mut().for_each(|(at_ms, _)| *at_ms = now_ms.min(*at_ms));
        let tables = self.entries.values().flat_map(|entry| &entry.tables);
        let claimed: HashSet<u32> = tables.map(|table| table.index).collect();
        let unclaimed = self.indexes.names().filter(|(_, index)| !claimed.contains(index));
        for (name, index) in unclaimed.collect::<Vec<_>>() {
            self.indexes.release(name);
            changes.names.pools.push((index, 0));
        }
    }

    fn drop_table(&mut self, uid: &str, table: &Table, now_ms: u64, changes: &mut Changes) {
        let reach = table.reach;
        self.indexes.release(table_name(uid, reach));
        changes.names.pools.push((table.index, 0));
        self.retired.extend(table.span.map(|span| (now_ms, span)));
    }

    /// Frees the slots whose grace period has ended.
    pub(crate) fn reclaim(&mut self, now_ms: u64) {
        let is_over = |at_ms: u64| at_ms != u64::MAX && now_ms.saturating_sub(at_ms) >= GRACE_MS;
        while let Some((_, span)) = self.retired.pop_front_if(|(at_ms, _)| is_over(*at_ms)) {
            self.chunks.release(span);
        }
    }

    /// Releases the indexes of members that were removed before an ageing round began and had no flows in it.
    pub(crate) fn release_members(
        &mut self,
        round: u64,
        has_flows: impl Fn(u32) -> bool,
        changes: &mut Changes,
    ) {
        for index in self.members.release(round, has_flows) {
            changes.names.members.push((index, 0));
        }
    }

    /// Whether any removed member may still have flows.
    pub(crate) fn is_any_leaving(&self) -> bool {
        self.members.is_any_leaving()
    }

    /// The indexes and elements of the members that are in no pool, but may still have flows.
    pub(crate) fn leaving(&self) -> impl Iterator<Item = (u32, &Member)> {
        self.members.leaving()
    }

    /// The index and generation of each of those members whose state is known.
    pub(crate) fn leaving_states(&self) -> impl Iterator<Item = ((u32, u32), &Arc<MemberState>)> {
        self.members.leaving_states()
    }

    /// The index of a pool's table in `POOLS`.
    pub(crate) fn index(&self, uid: &str, reach: Reach) -> Option<u32> {
        self.entries.get(uid)?.table(reach).map(|table| table.index)
    }

    /// Whether a pool's table is empty only because its members are at their limits or ejected.
    pub(crate) fn is_full(&self, uid: &str, reach: Reach) -> bool {
        let table = self.entries.get(uid).and_then(|entry| entry.table(reach));
        table.is_some_and(|table| !table.is_down && !table.shares.is_any())
    }

    /// Whether the node itself is a member of a pool.
    pub(crate) fn has_local_member(&self, uid: &str) -> bool {
        self.entries.get(uid).is_some_and(|entry| entry.has_local_member)
    }

    /// The pool at an index of `POOLS`.
    pub(crate) fn pool_at(&self, index: u32) -> Option<&Arc<Pool>> {
        let mut entries = self.entries.values();
        let has = |entry: &&Entry| entry.tables.iter().any(|table| table.index == index);
        entries.find(has).map(|entry| &entry.pool)
    }

    /// The name of a pool.
    pub(crate) fn name_of(&self, uid: &str) -> Option<&str> {
        self.entries.get(uid).map(|entry| entry.pool.name())
    }

    /// The members of a pool with their indexes and generations. The index is 0 for a member that has none.
    pub(crate) fn members_of(
        &self,
        uid: &str,
    ) -> impl Iterator<Item = (&Arc<ballast_balance::Member>, u32, u32)> {
        let entry = self.entries.get(uid).into_iter();
        entry
            .flat_map(|entry| entry.pool.members().iter().zip(&entry.members))
            .map(|(member, placed)| (member, placed.index, placed.written.generation))
    }

    /// Every pool with its UID, and its lookup table as configured.
    pub(crate) fn all(
        &self,
    ) -> impl Iterator<Item = (&Arc<str>, &Arc<Pool>, Option<&LookupTable>)> {
        self.entries.iter().map(|(uid, entry)| {
            let declared = entry.tables.iter().find_map(|table| table.declared.as_deref());
            (uid, &entry.pool, declared)
        })
    }
}

impl Entry {
    fn table(&self, reach: Reach) -> Option<&Table> {
        self.tables.iter().find(|table| table.reach == reach)
    }
}

impl Table {
    fn new(reach: Reach, index: u32) -> Self {
        Self {
            reach,
            index,
            declared: None,
            shares: Shares::default(),
            span: None,
            has_no_room: false,
            // The element may still hold another pool's table.
            is_stale: true,
            is_down: false,
        }
    }

    /// Whether the maps hold the latest version of the table.
    fn is_written(&self) -> bool {
        !self.has_no_room && !self.is_stale && (self.span.is_some() || !self.shares.is_any())
    }

    /// Writes the slots. Each one holds its member's offset from index `first`.
    fn write(
        &mut self,
        distances: &[u16],
        first: u32,
        (chunks, retired, now_ms): (&mut Spans, &mut VecDeque<(u64, Span)>, u64),
        changes: &mut Changes,
    ) {
        self.is_stale = false;
        let count = distances.len().div_ceil(SLOTS_PER_CHUNK as usize) as u32;
        let free = if count == 0 { None } else { chunks.take(count) };
        // If a second copy does not fit, update the slots in place. Each slot is valid at every moment.
        let in_place = || self.span.filter(|span| count > 0 && span.count == count);
        let span = free.or_else(in_place);
        self.has_no_room = count > 0 && span.is_none();
        for (chunk, at) in
            distances.chunks(SLOTS_PER_CHUNK as usize).zip(span.map_or(0, |it| it.at)..)
        {
            if span.is_some() {
                let mut slots = [0; SLOTS_PER_CHUNK as usize];
                slots[..chunk.len()].copy_from_slice(chunk);
                changes.chunks.push((at, SlotChunk(slots)));
            }
        }
        let slot_count = if span.is_some() { distances.len() as u32 } else { 0 };
        let chunk_at = span.map_or(if self.is_down { POOL_IS_DOWN } else { 0 }, |span| span.at);
        changes.pools.push((self.index, PoolElement { chunk_at, slot_count, member_at: first }));
        let before = std::mem::replace(&mut self.span, span);
        retired
            .extend(before.filter(|before| Some(*before) != span).map(|before| (now_ms, before)));
    }
}

#[cfg(test)]
mod tests;
