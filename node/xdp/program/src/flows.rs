//! The flow table in the kernel's maps.
//!
//! Invariant: buckets are changed by atomic instructions, because other CPUs and the node change them too. A way that is
//! taken and not ready is an exception: nobody else changes its byte.

use core::arch::asm;
use core::cell::UnsafeCell;
use core::ptr;

use aya_ebpf::Global;
use aya_ebpf::bindings::{BPF_ANY, BPF_NOEXIST};
use ballast_l4_packet::layout::{Flow, FlowKey};
use ballast_l4_packet::packet::protocol;
use ballast_l4_packet::shortcut::Word;
use ballast_l4_packet::table::{self, Bucket, Memory, Place, SHAPE_AT, Shape, Ways};

use crate::maps::{FLOW_BUCKETS, FLOW_SLOTS, TCP_OVERFLOW, UDP_OVERFLOW};

/// As [`program::WRITES_IN_ORDER`](ballast_l4_packet::layout::program::WRITES_IN_ORDER).
#[unsafe(no_mangle)]
static WRITES_IN_ORDER: Global<u8> = Global::new(0);

/// Where a flow is.
#[inline(always)]
pub fn find(protocol: u8, key: &FlowKey) -> Option<*mut Flow> {
    let shape = shape();
    let place = shape.place(protocol, unknown(key));
    let bucket = Maps.bucket(place.bucket);
    let way = bucket.candidate(place);
    if !way.is_empty() {
        let slot = FLOW_SLOTS.get_ptr_mut(shape.slot(place.bucket, way))?;
        // SAFETY: elements of arrays stay where they are.
        unsafe {
            if (*slot).key.is(unknown(key)) {
                return Some(&raw mut (*slot).flow);
            }
        }
    }
    if bucket.overflows() { in_overflow(protocol, key) } else { None }
}

/// As [`table::enter`].
#[inline(always)]
pub fn enter(protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool {
    let (key, flow) = (unknown(key), unknown(flow));
    table::enter(&Maps, shape(), protocol, key, flow, is_new)
}

/// The same reference, whose value the compiler has to read anew. It would keep copies on the stack, which has no room.
#[inline(always)]
fn unknown<T>(value: &T) -> &T {
    let mut place = ptr::from_ref(value);
    // SAFETY: no instruction stands there.
    unsafe {
        asm!("/* {0} */", inout(reg) place, options(nostack, readonly));
        &*place
    }
}

#[inline(always)]
fn in_overflow(protocol: u8, key: &FlowKey) -> Option<*mut Flow> {
    if protocol == protocol::TCP {
        TCP_OVERFLOW.get_ptr_mut(key)
    } else {
        UDP_OVERFLOW.get_ptr_mut(key)
    }
}

/// An element of `FLOW_BUCKETS`.
#[repr(transparent)]
pub struct SharedWord(UnsafeCell<u64>);

/// A bucket.
#[inline(always)]
pub fn word<'a>(at: u32) -> Option<&'a SharedWord> {
    // SAFETY: elements of arrays stay where they are.
    FLOW_BUCKETS.get_ptr_mut(at).map(|word| unsafe { &*word.cast() })
}

/// The shape of the table.
#[inline(always)]
pub fn shape() -> Shape {
    Shape(Maps.bucket(SHAPE_AT).0)
}

impl Word for SharedWord {
    #[inline(always)]
    fn get(&self) -> Bucket {
        // SAFETY: the word is behind a reference.
        Bucket(unsafe { ptr::read_volatile(self.0.get()) })
    }

    #[inline(always)]
    fn exchange(&self, old: Bucket, new: Bucket) -> bool {
        let mut found = old.0;
        // SAFETY: it changes that word alone. Rust has no such operations for this target.
        unsafe {
            asm!("r0 = cmpxchg_64({word} + 0, r0, {new})",
                word = in(reg) self.0.get(), new = in(reg) new.0, inout("r0") found, options(nostack));
        }
        found == old.0
    }

    #[inline(always)]
    fn add(&self, number: u64) {
        // SAFETY: as in `exchange`. Only instructions that fetch keep the order of writes on every CPU.
        unsafe {
            asm!("{number} = atomic_fetch_add((u64 *)({word} + 0), {number})",
                word = in(reg) self.0.get(), number = inout(reg) number => _, options(nostack));
        }
    }

    #[inline(always)]
    fn make_ready(&self, place: Place, way: Ways) {
        if WRITES_IN_ORDER.load() == 0 {
            return self.add(way.ready_bit());
        }
        // An atomic instruction would wait until the slot has come from memory.
        // SAFETY: the byte lies in the word. The compiler moves no write past an `asm!` that may read memory.
        unsafe {
            let byte = self.0.get().cast::<u8>().add(way.number() as usize % 8);
            asm!("*(u8 *)({byte} + 0) = {ready}",
                byte = in(reg) byte, ready = in(reg) u64::from(place.ready_byte()), options(nostack));
        }
    }
}

struct Maps;

impl Memory for Maps {
    #[inline(always)]
    fn bucket(&self, at: u32) -> Bucket {
        word(at).map_or(Bucket(0), Word::get)
    }

    #[inline(always)]
    fn exchange(&self, at: u32, old: Bucket, new: Bucket) -> bool {
        word(at).is_some_and(|word| word.exchange(old, new))
    }

    #[inline(always)]
    fn set_bits(&self, at: u32, bits: u64) {
        let Some(word) = FLOW_BUCKETS.get_ptr_mut(at) else { return };
        // SAFETY: as in `Word::add`.
        unsafe {
            asm!("{bits} = atomic_fetch_or((u64 *)({word} + 0), {bits})",
                word = in(reg) word, bits = inout(reg) bits => _, options(nostack));
        }
    }

    #[inline(always)]
    fn has_key(&self, slot: u32, key: &FlowKey) -> bool {
        FLOW_SLOTS.get(slot).is_some_and(|slot| slot.key.is(unknown(key)))
    }

    #[inline(always)]
    fn fill(&self, slot: u32, key: &FlowKey, flow: &Flow) {
        if let Some(slot) = FLOW_SLOTS.get_ptr_mut(slot) {
            // SAFETY: elements of arrays stay where they are, and any bytes are a value.
            unsafe {
                (*slot).key = *unknown(key);
                (*slot).flow = *flow;
            }
        }
    }

    #[inline(always)]
    fn overflow_has(&self, protocol: u8, key: &FlowKey) -> bool {
        in_overflow(protocol, key).is_some()
    }

    #[inline(always)]
    fn overflow(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool {
        let flags = u64::from(if is_new { BPF_NOEXIST } else { BPF_ANY });
        if protocol == protocol::TCP {
            TCP_OVERFLOW.insert(key, flow, flags).is_ok()
        } else {
            UDP_OVERFLOW.insert(key, flow, flags).is_ok()
        }
    }
}
