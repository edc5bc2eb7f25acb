//! A per-CPU cache, which lets one map lookup serve many packets.
//!
//! Invariant: the cache is private to one loaded program, and holds only values that came from the maps and the clock.

use aya_ebpf::helpers::{bpf_jiffies64, bpf_ktime_get_coarse_ns};
use aya_ebpf::maps::lpm_trie::Key;
use ballast_l4_packet::layout::{ListenerKey, Mac, RangeData};
use ballast_l4_packet::shortcut::Memo;
use ballast_l4_packet::table::Shape;
use ballast_l4_packet::world::Time;

use crate::flows;
use crate::maps::OWN_MACS;

/// Number of listeners that each CPU caches.
const RECENT_COUNT: usize = 256;

/// Number of the node's MAC addresses that each CPU caches.
const MAC_COUNT: usize = 16;

/// The only element of `MEMO`.
#[repr(C)]
pub struct CpuMemo {
    /// The jiffy in which the next two fields were read. The coarse clock advances once per jiffy, and reading jiffies
    /// needs no helper call.
    tick: u64,
    time: Time,
    shape: Shape,
    /// Addresses that were found in `OWN_MACS`. Each entry is valid for one jiffy.
    macs: [RecentMac; MAC_COUNT],
    recent: [Recent; RECENT_COUNT],
    /// Scratch space for a key of `RANGES`. It needs unaligned access, which the verifier forbids on the stack.
    pub range: Key<RangeData>,
}

#[repr(C)]
#[derive(Clone, Copy)]
struct RecentMac {
    mac: Mac,
    tick: u64,
}

/// The cached result of a listener lookup.
#[repr(C, align(8))]
#[derive(Clone, Copy)]
struct Recent {
    key: ListenerKey,
    epoch: u32,
    found: u32,
}

impl CpuMemo {
    /// Caches the result of a listener lookup.
    #[inline(always)]
    pub fn note_listener(&mut self, key: &ListenerKey, epoch: u32, found: u32) {
        self.recent[place(key)] = Recent { key: *key, epoch, found };
    }
}

impl Memo for CpuMemo {
    #[inline(always)]
    fn listener(&self, key: &ListenerKey, epoch: u32) -> Option<u32> {
        let recent = &self.recent[place(key)];
        let is_same = recent.epoch == epoch
            && recent.key.port == key.port
            && recent.key.protocol == key.protocol
            && recent.key.address.equals(&key.address);
        if is_same { Some(recent.found) } else { None }
    }

    #[inline(always)]
    fn is_own_mac(&mut self, mac: Mac) -> bool {
        let place = ((mac.0 >> 16) as u32).wrapping_mul(0x9e37_79b1) >> (32 - MAC_COUNT.ilog2());
        let recent = &mut self.macs[place as usize];
        // SAFETY: the helper takes no arguments.
        let tick = unsafe { bpf_jiffies64() };
        if recent.mac == mac && recent.tick == tick {
            return true;
        }
        core::hint::cold_path();
        *recent = RecentMac { mac, tick };
        let is_own = OWN_MACS.get_ptr(&recent.mac).is_some();
        if !is_own {
            recent.tick = 0;
        }
        is_own
    }

    #[inline(always)]
    fn now(&mut self) -> (&Time, &Shape) {
        // SAFETY: the helper takes no arguments.
        let tick = unsafe { bpf_jiffies64() };
        if self.tick != tick {
            core::hint::cold_path();
            self.tick = tick;
            // SAFETY: the helper takes no arguments.
            self.time = Time::from_ns(unsafe { bpf_ktime_get_coarse_ns() });
            self.shape = flows::shape();
        }
        (&self.time, &self.shape)
    }
}

/// The cache index of a listener. The protocol is part of the hash, so that TCP and UDP do not evict each other.
#[inline(always)]
const fn place(key: &ListenerKey) -> usize {
    // The shift must come last, because the verifier of Linux 6.1 loses the bounds after `^`.
    let number = key.address.0[3] ^ key.port as u32 ^ (key.protocol as u32) << 24;
    (number.wrapping_mul(0x9e37_79b1) >> 24) as usize
}
