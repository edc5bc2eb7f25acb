//! The maps for bans and server names.

use std::collections::HashMap;
use std::hash::Hash;
use std::io;
use std::net::IpAddr;

use aya::maps::Map;
use aya::maps::lpm_trie::Key;
use ballast_l4_packet::layout::gate::{
    AddressBits, GateCounts, NameKey, Scan, address_bit, ban_key,
};
use ballast_l4_packet::layout::{FlowKey, NetworkData, RangeData, program};

use super::raw::RawMap;
use super::{keyed, keys, read_all};
use crate::image::changes::Prefix;

/// What the maps hold.
#[derive(Debug, Default)]
pub(crate) struct Content {
    pub(crate) targets: HashMap<Prefix<RangeData>, u32>,
    pub(crate) bans: HashMap<Prefix<NetworkData>, u32>,
    pub(crate) exemptions: HashMap<Prefix<NetworkData>, u32>,
    pub(crate) names: HashMap<NameKey, u32>,
}

#[derive(Debug)]
pub(crate) struct GateMaps {
    addresses: RawMap<u32, AddressBits>,
    targets: RawMap<Key<RangeData>, u32>,
    bans: RawMap<Key<NetworkData>, u32>,
    names: RawMap<NameKey, u32>,
    scans: RawMap<FlowKey, Scan>,
    counts: RawMap<u32, GateCounts>,
    cpu_count: usize,
}

impl GateMaps {
    pub(super) fn open(
        mut take: impl FnMut(&str) -> io::Result<Map>,
        cpu_count: usize,
    ) -> io::Result<Self> {
        Ok(Self {
            addresses: RawMap::new(take(program::GATED)?)?,
            targets: RawMap::new(take(program::TARGETS)?)?,
            bans: RawMap::new(take(program::BANS)?)?,
            names: RawMap::new(take(program::NAMES)?)?,
            scans: RawMap::new(take(program::SCANS)?)?,
            counts: RawMap::new(take(program::GATE_COUNTS)?)?,
            cpu_count,
        })
    }

    /// Replaces `old` with `new`. A full map does not stop the rest. After an error, set `is_retry` to write all entries.
    pub(crate) fn write(&self, old: &Content, new: &Content, is_retry: bool) -> io::Result<()> {
        let mut bits: AddressBits = [0; _];
        for (word, bit) in new.targets.keys().map(|it| address_bit(&it.data.address)) {
            bits[word] |= bit;
        }
        let empty = Content::default();
        let known = if is_retry { &empty } else { old };
        let exempted = self.bans.set_all(&keyed(&changed(&known.exemptions, &new.exemptions)));
        // The entry for unlisted names comes after the listed ones. Without it, they are refused.
        let mut names = changed(&known.names, &new.names);
        names.sort_by_key(|([_, hash], _)| *hash == 0);
        let results = [
            exempted.and_then(|()| self.bans.set_all(&keyed(&changed(&known.bans, &new.bans)))),
            self.names.set_all(&names),
            self.targets.set_all(&keyed(&changed(&known.targets, &new.targets))),
            self.addresses.set(&0, &bits, 0),
            self.targets.remove_all(&keys(&removed(&old.targets, &new.targets))),
            self.names.remove_all(&removed(&old.names, &new.names)),
            self.bans.remove_all(&keys(&removed(&old.bans, &new.bans))),
            self.bans.remove_all(&keys(&removed(&old.exemptions, &new.exemptions))),
        ];
        results.into_iter().collect()
    }

    pub(crate) fn is_banned(&self, number: u32, client: IpAddr) -> io::Result<bool> {
        let find = |is_exempt| {
            self.bans.get(&Key::new(
                32 + 128,
                ban_key(number, is_exempt, client.is_ipv4(), client.into()),
            ))
        };
        Ok(find(false)?.is_some() && find(true)?.is_none())
    }

    pub(crate) fn counts(&self, end: u32) -> io::Result<Vec<GateCounts>> {
        self.counts.read_by_cpu(0..end, self.cpu_count, |sum, one| {
            sum.iter_mut().zip(one).for_each(|(sum, one)| *sum += one);
        })
    }

    /// Removes the scans that `keep` rejects.
    pub(crate) fn retain_scans(&self, keep: impl Fn(&FlowKey) -> bool) -> io::Result<()> {
        let mut result = Ok(());
        read_all(&self.scans, |key, _| {
            if result.is_ok() && !keep(&key) {
                result = self.scans.remove(&key);
            }
        })?;
        result
    }
}

fn changed<K: Copy + Eq + Hash>(old: &HashMap<K, u32>, new: &HashMap<K, u32>) -> Vec<(K, u32)> {
    new.iter()
        .filter(|(key, value)| old.get(key) != Some(value))
        .map(|(key, value)| (*key, *value))
        .collect()
}

fn removed<K: Copy + Eq + Hash>(old: &HashMap<K, u32>, new: &HashMap<K, u32>) -> Vec<K> {
    old.keys().filter(|key| !new.contains_key(key)).copied().collect()
}
