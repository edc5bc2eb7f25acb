//! The kernel's maps for bans and server names.

use aya_ebpf::bindings::BPF_ANY;
use aya_ebpf::maps::lpm_trie::Key;
use ballast_l4_packet::gate::Gate;
use ballast_l4_packet::layout::gate::{AddressBits, GateCount, NameKey, Scan};
use ballast_l4_packet::layout::{FlowKey, ListenerKey, NetworkData, RangeData};
use ballast_l4_packet::shortcut::Shortcuts;

use crate::maps::{BANS, GATE_COUNTS, GATED, NAMES, NEW_SCAN, SCANS, TARGETS};
use crate::world::{Kernel, per_cpu};

/// Fails closed if the node could not set up the gate.
#[inline(always)]
pub fn start_scan(world: &impl Gate, key: &FlowKey, first_sequence: u32) -> bool {
    let Some(scan) = per_cpu(&NEW_SCAN, 0) else { return false };
    scan.first_sequence = first_sequence;
    SCANS.insert(key, &*scan, BPF_ANY.into()).is_ok() && world.may_guard(&key.destination)
}

impl<const LIVE: bool, const SUMS: bool> Gate for Kernel<LIVE, SUMS> {
    #[inline(always)]
    fn gated(&self) -> Option<&AddressBits> {
        GATED.get(0)
    }

    #[inline(always)]
    fn target(&self, &ListenerKey { address, port, protocol, .. }: &ListenerKey) -> Option<u32> {
        let memo = self.memo()?;
        let data = RangeData { address, protocol, port: port.to_ne_bytes(), zero: 0 };
        memo.range = Key::new(136 + 16, data);
        TARGETS.get(&memo.range).copied()
    }

    #[inline(always)]
    fn ban(&self, key: &NetworkData) -> Option<u32> {
        BANS.get(&Key::new(32 + 128, *key)).copied()
    }

    #[inline(always)]
    fn name(&self, key: &NameKey) -> u32 {
        // SAFETY: the value is copied at once.
        unsafe { NAMES.get(key) }.copied().unwrap_or(0)
    }

    #[inline(always)]
    fn scan(&self, key: &FlowKey) -> Option<&mut Scan> {
        // SAFETY: a removed entry's memory stays valid while this program runs, and any bit pattern is a valid `Scan`.
        SCANS.get_ptr_mut(key).map(|scan| unsafe { &mut *scan })
    }

    #[inline(always)]
    fn end_scan(&self, key: &FlowKey) {
        let _ = SCANS.remove(key);
    }

    #[inline(always)]
    fn count(&self, number: u32, count: GateCount) {
        if let Some(counts) = per_cpu(&GATE_COUNTS, number) {
            counts[count as usize] += 1;
        }
    }
}
