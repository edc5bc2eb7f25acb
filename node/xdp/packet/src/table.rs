//! The flow table: where a flow stands, and how CPUs and the node enter flows without a lock.
//!
//! A key's hash names a bucket of [`WAY_COUNT`] slots, and a tag. One word holds the tags of a bucket, so a look-up
//! reads that word and one slot at most. A flow whose bucket is full, or has its tag already, goes to the *overflow*: a
//! hash map of the kernel, which forgets silent flows when it is full.
//!
//! Invariant: no two slots of a bucket have one tag. Nobody reads a slot before it is ready, and only the node frees one.

use crate::layout::{Address, Flow, FlowKey};
use crate::packet::protocol;

/// Slots of a bucket.
pub const WAY_COUNT: u32 = 7;

/// The element of `FLOW_BUCKETS` that holds the [`Shape`]; the buckets follow it.
pub const SHAPE_AT: u32 = 0;

/// Element of `FLOW_SLOTS`: two lines of the CPU's cache.
#[repr(C, align(8))]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    /// What the flow's packets say of themselves.
    pub key: FlowKey,
    /// What becomes of them.
    pub flow: Flow,
}

/// How many buckets each protocol has, in the lower half, and the secret of the hash. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape(pub u64);

impl Shape {
    /// That of a table for so many flows of each protocol.
    pub const fn new(flow_count: u32, secret: u32) -> Self {
        Self((secret as u64) << 32 | flow_count.div_ceil(WAY_COUNT) as u64)
    }

    /// Buckets of one protocol.
    #[inline(always)]
    pub const fn bucket_count(self) -> u32 {
        self.0 as u32
    }

    /// A protocol's bucket in `FLOW_BUCKETS`, by its number below [`Shape::bucket_count`].
    #[inline(always)]
    pub const fn bucket(self, protocol: u8, number: u32) -> u32 {
        let is_udp = ((protocol ^ protocol::TCP) & 1) as u32;
        SHAPE_AT + 1 + is_udp * self.bucket_count() + number
    }

    /// A slot of a bucket in `FLOW_SLOTS`. All first ways lie side by side, so few flows touch few pages.
    #[inline(always)]
    pub const fn slot(self, bucket: u32, way: Ways) -> u32 {
        way.number() * 2 * self.bucket_count() + bucket - (SHAPE_AT + 1)
    }

    /// Where a flow belongs.
    #[inline(always)]
    pub const fn place(self, protocol: u8, key: &FlowKey) -> Place {
        let ports = (key.destination_port as u64) << 16 | key.source_port as u64;
        let hash = stirred(stirred(self.0 ^ folded(&key.source)) ^ folded(&key.destination));
        let hash = (hash ^ ports).wrapping_mul(ODD);
        let number = (((hash >> 32) * self.bucket_count() as u64) >> 32) as u32;
        let tag = (((hash & 0xffff_ffff) * TAG_BITS) >> 32) + 1;
        Place { bucket: self.bucket(protocol, number), tags: tag * EACH_WAY }
    }
}

/// 2⁶⁴ divided by the golden ratio.
const ODD: u64 = 0x9e37_79b9_7f4a_7c15;

/// An address in one word. That of IPv4 costs one instruction.
#[inline(always)]
const fn folded(address: &Address) -> u64 {
    let [a, b, c, d] = address.0;
    stirred((a as u64) << 32 | b as u64) ^ ((c as u64) << 32 | d as u64)
}

#[inline(always)]
const fn stirred(number: u64) -> u64 {
    let number = number.wrapping_mul(ODD);
    number ^ number >> 32
}

/// Where a flow belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// In `FLOW_BUCKETS`.
    pub bucket: u32,
    /// Its tag, which is not 0, in the byte of each way.
    tags: u64,
}

impl Place {
    /// Its tag, as it stands in the bucket while it has this way.
    #[inline(always)]
    pub(crate) const fn tag_in(self, way: Ways) -> u64 {
        self.tags & way.tag_bits()
    }

    /// The byte of its way once that is ready.
    #[inline(always)]
    pub const fn ready_byte(self) -> u8 {
        (self.tags | READY) as u8
    }
}

/// The lowest bit in the byte of each way.
const EACH_WAY: u64 = 0x0001_0101_0101_0101;
/// The bits of a way's byte: its tag, or 0 while it is free, and whether its slot is ready.
const TAG_BITS: u64 = 0x7f;
const READY: u64 = 0x80;

/// Element of `FLOW_BUCKETS`: a byte for each way, and the marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bucket(pub u64);

impl Bucket {
    /// Marks a bucket of which the overflow may have flows.
    pub const OVERFLOWS: u64 = 1 << 56;
    /// Marks one of which a flow went there since the node took this mark away.
    pub const OVERFLOWED_LATELY: u64 = 1 << 57;

    /// The ways that hold flows.
    #[inline(always)]
    pub const fn ready(self) -> Ways {
        Ways(self.0 & (EACH_WAY * READY))
    }

    /// The way that holds a flow with the tag of this place, if any.
    #[inline(always)]
    pub const fn candidate(self, place: Place) -> Ways {
        Ways(self.tagged(place.tags).0 & self.0)
    }

    /// The way that the next flow gets, if any.
    #[inline(always)]
    pub const fn free(self) -> Ways {
        self.tagged(0).first()
    }

    /// That way, where nobody can have or be entering a flow of this place.
    #[inline(always)]
    pub(crate) const fn room_for(self, place: Place) -> Option<Ways> {
        if self.overflows() || !self.tagged(place.tags).is_empty() || self.free().is_empty() {
            return None;
        }
        Some(self.free())
    }

    /// The same with a free way taken for a flow, which is not ready yet.
    #[inline(always)]
    pub(crate) const fn with(self, place: Place, way: Ways) -> Self {
        Self(self.0 | place.tag_in(way))
    }

    /// Whether the overflow may have flows of it.
    #[inline(always)]
    pub const fn overflows(self) -> bool {
        self.0 & Self::OVERFLOWS != 0
    }

    /// The same with this way free.
    pub const fn without(self, way: Ways) -> Self {
        Self(self.0 & !(way.0 | way.tag_bits()))
    }

    /// The ways whose tags are these, ready or not.
    #[inline(always)]
    const fn tagged(self, tags: u64) -> Ways {
        let others = ((self.0 ^ tags) & (EACH_WAY * TAG_BITS)) + EACH_WAY * TAG_BITS;
        Ways(!others & (EACH_WAY * READY))
    }
}

/// Some ways of a bucket: the highest bit in the byte of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ways(u64);

impl Ways {
    /// Whether there is none.
    #[inline(always)]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The bit of a bucket that says that a single way is ready.
    #[inline(always)]
    pub const fn ready_bit(self) -> u64 {
        self.0
    }

    /// Each by itself.
    pub fn each(self) -> impl Iterator<Item = Self> {
        let rests = core::iter::successors(Some(self), |rest| Some(Self(rest.0 ^ rest.first().0)));
        rests.take_while(|rest| !rest.is_empty()).map(Self::first)
    }

    #[inline(always)]
    const fn first(self) -> Self {
        Self(self.0 & self.0.wrapping_neg())
    }

    /// The number of a single way, which is that of its byte. eBPF has no instruction that counts zeros.
    #[inline(always)]
    pub const fn number(self) -> u32 {
        ((self.0 >> 7).wrapping_mul(0x0001_0203_0405_0607) >> 56) as u32
    }

    #[inline(always)]
    const fn tag_bits(self) -> u64 {
        self.0 - (self.0 >> 7)
    }
}

/// The memory of the table, as the program or the node reaches it. Whoever changes a bucket does so atomically, and
/// after all that it wrote before.
pub trait Memory {
    /// A bucket as it is now.
    fn bucket(&self, at: u32) -> Bucket;
    /// Replaces a bucket; false where it is not `old` any more.
    fn exchange(&self, at: u32, old: Bucket, new: Bucket) -> bool;
    /// Sets bits of a bucket.
    fn set_bits(&self, at: u32, bits: u64);
    /// Whether a slot has this key.
    fn has_key(&self, slot: u32, key: &FlowKey) -> bool;
    /// Writes a slot.
    fn fill(&self, slot: u32, key: &FlowKey, flow: &Flow);
    /// Whether the overflow has a flow.
    fn overflow_has(&self, protocol: u8, key: &FlowKey) -> bool;
    /// As [`enter`], in the overflow.
    fn overflow(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool;
}

/// Enters a flow, in the place of the one that has its key. False where there is no room, or where `is_new` asks that
/// there is none and somebody has the key or may be entering it at this moment.
#[inline(always)]
pub fn enter(
    memory: &impl Memory,
    shape: Shape,
    protocol: u8,
    key: &FlowKey,
    flow: &Flow,
    is_new: bool,
) -> bool {
    let place = shape.place(protocol, key);
    let bucket = memory.bucket(place.bucket);
    let same = bucket.tagged(place.tags);
    let free = bucket.free();
    // One place writes the slot: the code for that is long.
    let way = 'way: {
        if same.is_empty() {
            if !(free.is_empty() || bucket.overflows() && memory.overflow_has(protocol, key)) {
                if memory.exchange(place.bucket, bucket, bucket.with(place, free)) {
                    break 'way free;
                }
                if is_new {
                    return false;
                }
            }
        } else if same.0 & bucket.0 == 0 {
            if is_new {
                return false;
            }
        } else if memory.has_key(shape.slot(place.bucket, same), key) {
            if is_new {
                return false;
            }
            break 'way same;
        }
        // The marks come last: the node takes them away where it then finds no flow in the overflow.
        let is_entered = memory.overflow(protocol, key, flow, is_new);
        memory.set_bits(place.bucket, Bucket::OVERFLOWS | Bucket::OVERFLOWED_LATELY);
        return is_entered;
    };
    memory.fill(shape.slot(place.bucket, way), key, flow);
    // A way that was ready may have been freed meanwhile, and stays so.
    memory.set_bits(place.bucket, way.0 & !bucket.0);
    true
}

#[cfg(test)]
mod tests;
