//! The program's flow table, as the node reads and writes it. [`ballast_l4_packet::table`] says how it works.
//!
//! Invariant: a bucket keeps its mark while the overflow has a flow of it, or the program would not find that flow.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::mem::offset_of;
use std::path::Path;
use std::sync::atomic::Ordering::SeqCst;

use aya::maps::{Map, MapData};
use aya::{Ebpf, EbpfLoader};
use ballast_l4_packet::layout::program::{
    FLOW_BUCKETS, FLOW_SLOTS, TCP_OVERFLOW, UDP_OVERFLOW, WRITES_IN_ORDER,
};
use ballast_l4_packet::layout::{Flow, FlowKey, flow_flags};
use ballast_l4_packet::packet::protocol::TCP;
use ballast_l4_packet::table::{
    self, Bucket, Memory, Place, SHAPE_AT, Shape, Slot, WAY_COUNT, Ways,
};
use rustc_hash::FxHashSet;

use super::raw::{BATCH_COUNT, EXIST, NO_EXIST, RawMap};

pub(super) mod shared;

use shared::SharedArray;

/// The maps of the table.
pub(crate) const MAP_NAMES: [&str; 4] = [FLOW_BUCKETS, FLOW_SLOTS, TCP_OVERFLOW, UDP_OVERFLOW];

/// Each CPU keeps 128 free elements of an overflow for itself.
const OVERFLOW_MIN_COUNT: u32 = 16_384;
/// Bit of a cursor that has passed the buckets; the others are the kernel's place in the overflow.
const IN_OVERFLOW: u32 = 1 << 31;
/// Buckets that are looked at in one go, however empty they are.
const BUCKET_BATCH_COUNT: u32 = 65_536;
/// Slots that are copied before any of them is looked at: the CPU then waits for them all at once.
const GROUP_COUNT: usize = 32;
/// Flows that a pass reads of the overflow at once: more would take fresh memory each time.
const OVERFLOW_BATCH_COUNT: usize = 256;

/// Some flows, and where to go on reading; none at the end.
pub(crate) type Found = (Vec<(FlowKey, Flow)>, Option<u32>);

/// The flows of TCP and UDP that the program knows.
#[derive(Debug)]
pub struct Flows {
    shape: Shape,
    buckets: SharedArray<u64>,
    slots: SharedArray<Slot>,
    tcp_overflow: RawMap<FlowKey, Flow>,
    udp_overflow: RawMap<FlowKey, Flow>,
}

impl Flows {
    /// Has a loader make the table for so many flows of each protocol, and for this kind of CPU.
    pub fn prepare(loader: &mut EbpfLoader<'_>, flow_count: u32) {
        // When the table has that many, and they come and go, 28 % of them are in the overflow.
        let overflow_count = (flow_count / 8 * 3).max(OVERFLOW_MIN_COUNT);
        loader
            .override_global(WRITES_IN_ORDER, &const { cfg!(target_arch = "x86_64") as u8 }, true)
            .map_max_entries(FLOW_BUCKETS, 1 + 2 * flow_count.div_ceil(WAY_COUNT))
            .map_max_entries(FLOW_SLOTS, 2 * (flow_count + WAY_COUNT))
            .map_max_entries(TCP_OVERFLOW, overflow_count)
            .map_max_entries(UDP_OVERFLOW, overflow_count);
    }

    /// Takes the table of a program that was loaded.
    ///
    /// # Errors
    /// When its maps are missing or of another kind.
    pub fn of(parts: &mut Ebpf) -> io::Result<Self> {
        Self::open(MAP_NAMES.map(|name| parts.take_map(name)))
    }

    /// The table that is pinned in a directory.
    pub(crate) fn pinned(pins: &Path) -> io::Result<Self> {
        let open = |name| MapData::from_pin(pins.join(name)).and_then(Map::from_map_data).ok();
        Self::open(MAP_NAMES.map(open))
    }

    fn open(maps: [Option<Map>; 4]) -> io::Result<Self> {
        let [Some(buckets), Some(slots), Some(tcp), Some(udp)] = maps else {
            return Err(io::Error::other("a map of the flow table is missing"));
        };
        let buckets = SharedArray::<u64>::new(RawMap::new(buckets)?)?;
        let slots = SharedArray::new(RawMap::new(slots)?)?;
        let secret = RandomState::new().hash_one(()) as u32;
        let new = Shape::new((slots.count() / 2).saturating_sub(WAY_COUNT), secret);
        let before = buckets.word(SHAPE_AT).compare_exchange(0, new.0, SeqCst, SeqCst);
        let shape = before.map_or_else(Shape, |_| new);
        if shape.bucket_count() != new.bucket_count()
            || buckets.count() != 1 + 2 * new.bucket_count()
        {
            return Err(io::Error::other("the maps of the flow table are inconsistent"));
        }
        let (tcp_overflow, udp_overflow) = (RawMap::new(tcp)?, RawMap::new(udp)?);
        Ok(Self { shape, buckets, slots, tcp_overflow, udp_overflow })
    }

    /// How many flows of each protocol it was made for.
    pub(crate) fn max_count(&self) -> u32 {
        self.slots.count() / 2 - WAY_COUNT
    }

    /// The flow with a key.
    pub(crate) fn get(&self, protocol: u8, key: &FlowKey) -> io::Result<Option<Flow>> {
        let place = self.shape.place(protocol, key);
        match self.in_slot(place, key) {
            Some((_, flow)) => Ok(Some(flow)),
            None if self.bucket(place.bucket).overflows() => self.overflow_of(protocol).get(key),
            None => Ok(None),
        }
    }

    /// As [`table::enter`].
    pub fn enter(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool {
        table::enter(self, self.shape, protocol, key, flow, is_new)
    }

    /// Marks a flow as synced, so that the XDP program reports its end. Returns the flow as it is afterwards.
    pub(crate) fn mark_synced(&self, protocol: u8, key: &FlowKey) -> Option<Flow> {
        const STATE_AT: usize = offset_of!(Slot, flow.state);
        const { assert!(offset_of!(Slot, flow.flags) == STATE_AT + 1) };
        let bit = u32::from_ne_bytes([0, flow_flags::SYNCED, 0, 0]);
        let in_slot = |slot| _ = self.slots.field::<STATE_AT>(slot).fetch_or(bit, SeqCst);
        self.amend(protocol, key, in_slot, |flow| flow.flags |= flow_flags::SYNCED);
        self.get(protocol, key).ok()?
    }

    /// Makes a flow's responses follow the routing table until its client sends a packet.
    pub(crate) fn forget_return_hop(&self, protocol: u8, key: &FlowKey) {
        const INTERFACE_AT: usize = offset_of!(Slot, flow.return_hop.interface);
        let in_slot = |slot| self.slots.field::<INTERFACE_AT>(slot).store(0, SeqCst);
        self.amend(protocol, key, in_slot, |flow| flow.return_hop.interface = 0);
    }

    /// Changes one field of a flow that the XDP program may be using. The overflow can only be written a flow at a time.
    fn amend(
        &self,
        protocol: u8,
        key: &FlowKey,
        in_slot: impl FnOnce(u32),
        in_overflow: impl FnOnce(&mut Flow),
    ) {
        let (place, overflow) = (self.shape.place(protocol, key), self.overflow_of(protocol));
        if let Some((way, _)) = self.in_slot(place, key) {
            in_slot(self.shape.slot(place.bucket, way));
        } else if let Ok(Some(mut flow)) = overflow.get(key) {
            in_overflow(&mut flow);
            // It fails if the flow has just been removed.
            let _removed = overflow.set(key, &flow, EXIST);
        }
    }

    /// Removes a flow, and returns it as it was at that moment.
    ///
    /// # Errors
    /// When the kernel refuses.
    pub fn take(&self, protocol: u8, key: &FlowKey) -> io::Result<Option<Flow>> {
        let place = self.shape.place(protocol, key);
        let Some((way, before)) = self.in_slot(place, key) else {
            let overflows = self.bucket(place.bucket).overflows();
            return if overflows { self.overflow_of(protocol).take(key) } else { Ok(None) };
        };
        let free = |bucket| {
            let bucket = Bucket(bucket);
            (bucket.candidate(place) == way).then_some(bucket.without(way).0)
        };
        if self.buckets.word(place.bucket).try_update(SeqCst, SeqCst, free).is_err() {
            // Another thread has removed it.
            return Ok(None);
        }
        let after = self.slots.read(self.shape.slot(place.bucket, way));
        Ok(Some(if after.key.is(key) { after.flow } else { before }))
    }

    /// About `count` flows, from 0 or from where the last ones ended. One that stays meanwhile is read once.
    pub(crate) fn read(&self, protocol: u8, from: u32, count: usize) -> io::Result<Found> {
        if from & IN_OVERFLOW != 0 {
            let from = from & !IN_OVERFLOW;
            let cursor = (from != 0).then_some([from, 0, 0, 0, 0, 0, 0, 0]);
            let (found, next) = self.overflow_of(protocol).read(cursor, count)?;
            return Ok((found, next.map(|next| next[0] | IN_OVERFLOW)));
        }
        let mut found = Vec::new();
        let next = self.read_buckets(protocol, from, count, |key, flow| found.push((*key, *flow)));
        Ok((found, Some(next)))
    }

    /// Shows about `count` flows that have a slot, from a bucket on. Returns the next bucket, or [`IN_OVERFLOW`].
    fn read_buckets(
        &self,
        protocol: u8,
        from: u32,
        count: usize,
        mut show: impl FnMut(&FlowKey, &Flow),
    ) -> u32 {
        let end = self.shape.bucket_count().min(from + BUCKET_BATCH_COUNT);
        let (mut number, mut listed_count) = (from, 0);
        let (mut places, mut copies) = (Vec::new(), Vec::new());
        let has_room = |number, listed_count| {
            number < end && (number == from || listed_count + WAY_COUNT as usize <= count)
        };
        while has_room(number, listed_count) {
            while has_room(number, listed_count) && places.len() < GROUP_COUNT {
                let at = self.shape.bucket(protocol, number);
                for way in self.bucket(at).ready().each() {
                    places.push((at, way));
                    listed_count += 1;
                }
                number += 1;
            }
            copies
                .extend(places.iter().map(|(at, way)| self.slots.read(self.shape.slot(*at, *way))));
            for ((at, way), Slot { key, flow }) in places.iter().zip(&copies) {
                // The copy of a slot that was freed meanwhile may be of two flows.
                if self.bucket(*at).candidate(self.shape.place(protocol, key)) == *way {
                    show(key, flow);
                }
            }
            places.clear();
            copies.clear();
        }
        if number < self.shape.bucket_count() { number } else { IN_OVERFLOW }
    }

    /// Gives `take` all flows of a protocol.
    ///
    /// # Errors
    /// When the kernel refuses.
    pub fn for_each(&self, protocol: u8, mut take: impl FnMut(FlowKey, Flow)) -> io::Result<()> {
        let mut next = Some(0);
        while let Some(from) = next {
            let found;
            (found, next) = self.read(protocol, from, BATCH_COUNT)?;
            found.into_iter().for_each(|(key, flow)| take(key, flow));
        }
        Ok(())
    }

    /// The way and the flow of a key that has a slot.
    fn in_slot(&self, place: Place, key: &FlowKey) -> Option<(Ways, Flow)> {
        let way = Some(self.bucket(place.bucket).candidate(place)).filter(|way| !way.is_empty())?;
        let slot = self.slots.read(self.shape.slot(place.bucket, way));
        slot.key.is(key).then_some((way, slot.flow))
    }

    fn overflow_of(&self, protocol: u8) -> &RawMap<FlowKey, Flow> {
        if protocol == TCP { &self.tcp_overflow } else { &self.udp_overflow }
    }
}

impl Memory for Flows {
    fn bucket(&self, at: u32) -> Bucket {
        Bucket(self.buckets.word(at).load(SeqCst))
    }

    fn exchange(&self, at: u32, old: Bucket, new: Bucket) -> bool {
        self.buckets.word(at).compare_exchange(old.0, new.0, SeqCst, SeqCst).is_ok()
    }

    fn set_bits(&self, at: u32, bits: u64) {
        self.buckets.word(at).fetch_or(bits, SeqCst);
    }

    fn has_key(&self, slot: u32, key: &FlowKey) -> bool {
        self.slots.read(slot).key.is(key)
    }

    fn fill(&self, slot: u32, key: &FlowKey, flow: &Flow) {
        self.slots.write(slot, Slot { key: *key, flow: *flow });
    }

    fn overflow_has(&self, protocol: u8, key: &FlowKey) -> bool {
        self.overflow_of(protocol).get(key).is_ok_and(|flow| flow.is_some())
    }

    fn overflow(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool {
        self.overflow_of(protocol).set(key, flow, if is_new { NO_EXIST } else { 0 }).is_ok()
    }
}

/// A pass through the flows of a protocol, which also takes the marks from buckets that overflow no more. Only one may
/// be under way: it would take another one's work for its own.
#[derive(Debug)]
pub(crate) struct Pass {
    pub(crate) protocol: u8,
    cursor: u32,
    /// Marked buckets of which no flow was found in the overflow so far.
    idle: FxHashSet<u32>,
}

impl Pass {
    pub(crate) fn new(protocol: u8) -> Self {
        Self { protocol, cursor: 0, idle: FxHashSet::default() }
    }

    /// Shows some more flows; whether they were the last ones.
    pub(crate) fn step(
        &mut self,
        flows: &Flows,
        mut show: impl FnMut(&FlowKey, &Flow),
    ) -> io::Result<bool> {
        let (protocol, from) = (self.protocol, self.cursor);
        if from & IN_OVERFLOW == 0 {
            self.cursor = flows.read_buckets(protocol, from, BATCH_COUNT, show);
            let numbers = from..self.cursor.min(flows.shape.bucket_count());
            let buckets = numbers.map(|number| flows.shape.bucket(protocol, number));
            for at in buckets.filter(|at| flows.bucket(*at).overflows()) {
                flows.buckets.word(at).fetch_and(!Bucket::OVERFLOWED_LATELY, SeqCst);
                self.idle.insert(at);
            }
            // Without marks the overflow has no flows, and the kernel would go through all of its empty places.
            return Ok(self.cursor == IN_OVERFLOW && self.idle.is_empty());
        }
        for _ in 0..BATCH_COUNT / OVERFLOW_BATCH_COUNT {
            let (found, next) = flows.read(protocol, self.cursor, OVERFLOW_BATCH_COUNT)?;
            for (key, flow) in &found {
                self.idle.remove(&flows.shape.place(protocol, key).bucket);
                show(key, flow);
            }
            let Some(next) = next else {
                self.idle.drain().for_each(|at| unmark(flows, at));
                return Ok(true);
            };
            self.cursor = next;
        }
        Ok(false)
    }
}

/// Takes the mark from a bucket, unless a flow of it has overflowed during the pass.
fn unmark(flows: &Flows, at: u32) {
    let unmarked = |bucket: u64| {
        (bucket & Bucket::OVERFLOWED_LATELY == 0).then_some(bucket & !Bucket::OVERFLOWS)
    };
    let _kept = flows.buckets.word(at).try_update(SeqCst, SeqCst, unmarked);
}

#[cfg(test)]
pub(crate) mod tests;
