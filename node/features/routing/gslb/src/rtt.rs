//! Round-trip times between client networks and one site.
//!
//! Invariant: a table has at most [`NETWORK_MAX_COUNT`] entries; the one that was updated longest ago leaves first.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

const NETWORK_MAX_COUNT: usize = 65_536;
/// Routes on the internet change, so a measurement does not last.
const LIFETIME_S: u64 = 6 * 3_600;
/// A value that stays within a tenth is passed on again only this often.
const REFRESH_S: u64 = 600;

/// The /24 or /48 of an address.
pub(crate) fn network_of(address: IpAddr) -> u64 {
    match address.to_canonical() {
        IpAddr::V4(address) => 1 << 48 | u64::from(address.to_bits() >> 8),
        IpAddr::V6(address) => (address.to_bits() >> 80) as u64,
    }
}

#[derive(Clone, Default)]
pub(crate) struct SharedRtts(Arc<RwLock<Rtts>>);

#[derive(Default)]
pub(crate) struct Rtts {
    entries: HashMap<u64, Entry>,
    /// The networks, by the sequence number of their last update.
    updates: BTreeMap<u64, u64>,
    last_sequence: u64,
}

#[derive(Clone, Copy)]
struct Entry {
    rtt_us: u32,
    /// The average of the samples, which may have drifted from `rtt_us` since.
    smoothed_us: u32,
    sequence: u64,
    updated_at_s: u64,
}

impl SharedRtts {
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, Rtts> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, Rtts> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rtts {
    pub(crate) fn get(&self, network: u64) -> Option<u32> {
        self.entries.get(&network).map(|it| it.rtt_us)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds the measurement of one handshake.
    pub(crate) fn sample(&mut self, network: u64, sample_us: u32, now_s: u64) {
        let Some(entry) = self.entries.get_mut(&network) else {
            return self.set(network, sample_us, now_s);
        };
        // Queues only ever add delay, so a low sample says more than a high one.
        entry.smoothed_us = match sample_us.checked_sub(entry.smoothed_us) {
            Some(excess_us) => entry.smoothed_us + excess_us.min(entry.smoothed_us.max(8)) / 8,
            None => entry.smoothed_us.midpoint(sample_us),
        };
        if entry.smoothed_us.abs_diff(entry.rtt_us) > entry.rtt_us / 10
            || now_s >= entry.updated_at_s + REFRESH_S
        {
            let rtt_us = entry.smoothed_us;
            self.set(network, rtt_us, now_s);
        }
    }

    pub(crate) fn set(&mut self, network: u64, rtt_us: u32, now_s: u64) {
        self.last_sequence += 1;
        let entry = Entry {
            rtt_us,
            smoothed_us: rtt_us,
            sequence: self.last_sequence,
            updated_at_s: now_s,
        };
        if let Some(old) = self.entries.insert(network, entry) {
            self.updates.remove(&old.sequence);
        }
        self.updates.insert(entry.sequence, network);
        self.expire(now_s);
    }

    pub(crate) fn expire(&mut self, now_s: u64) {
        while let Some(oldest) = self.updates.first_entry() {
            let is_fresh = self
                .entries
                .get(oldest.get())
                .is_some_and(|it| now_s < it.updated_at_s + LIFETIME_S);
            if is_fresh && self.entries.len() <= NETWORK_MAX_COUNT {
                return;
            }
            self.entries.remove(&oldest.remove());
        }
    }

    /// Up to `max_count` updates after `cursor`, which is advanced past them.
    pub(crate) fn updates_after(&self, cursor: &mut u64, max_count: usize) -> Vec<(u64, u32)> {
        let updates = self.updates.range(*cursor + 1..).take(max_count);
        updates
            .filter_map(|(sequence, network)| {
                *cursor = *sequence;
                Some((*network, self.get(*network)?))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_significant_changes_are_passed_on() {
        let (mut rtts, mut cursor) = (Rtts::default(), 0);
        rtts.sample(1, 20_000, 0);
        assert_eq!(rtts.updates_after(&mut cursor, 10), [(1, 20_000)]);
        rtts.sample(1, 21_000, 1);
        assert_eq!(rtts.updates_after(&mut cursor, 10), []);
        rtts.sample(1, 1_000_000, 2);
        assert_eq!(
            rtts.updates_after(&mut cursor, 10),
            [(1, 22_640)],
            "an outlier has a limited effect"
        );
    }

    #[test]
    fn the_table_is_bounded_in_size_and_age() {
        let mut rtts = Rtts::default();
        (0..=NETWORK_MAX_COUNT as u64).for_each(|network| rtts.sample(network, 5, 0));
        assert_eq!((rtts.len(), rtts.get(0), rtts.get(1)), (NETWORK_MAX_COUNT, None, Some(5)));
        rtts.sample(1, 5, REFRESH_S);
        rtts.expire(LIFETIME_S);
        assert_eq!((rtts.len(), rtts.updates.len()), (1, 1));
    }
}
