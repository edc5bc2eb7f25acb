//! The XDP program's configuration maps and counters.
//!
//! Invariant: updates are written in the order of the fields of [`Changes`].

use std::collections::HashSet;
use std::io;
use std::ops::Range;
use std::path::Path;

use aya::Ebpf;
use aya::maps::lpm_trie::Key;
use aya::maps::{Array, Map, MapData, MapInfo};
use ballast_l4_packet::layout::{
    Block, Client, ClientKey, Counts, DROP_COUNT, Drops, Explained, Link, ListenerKey,
    MEMBER_MAX_COUNT, Mac, Member, MemberCounts, NetworkData, POOL_MAX_COUNT, Pool, RangeData,
    SERVICE_MAX_COUNT, Selection, Service, Settings, SlotChunk, SourceAddress, program,
};
use ballast_l4_packet::table::Slot;

use crate::image::PreviousState;
use crate::image::changes::{Changes, Prefix};
use crate::image::listeners::Entry;
use crate::image::pools::PreviousPools;

mod by_member;
pub(crate) mod flows;
pub(crate) mod gate;
mod loads;
pub(crate) mod raw;

pub(crate) use by_member::ByMember;
use flows::Flows;
use gate::GateMaps;
use loads::Loads;
use raw::{BATCH_COUNT, RawMap};

/// The maps that a process takes over from its predecessor if they are pinned. The tail call array and `EXPLAINED` are
/// not shared: each loaded program has its own.
pub(crate) const MAP_NAMES: &[&str] = &[
    program::SETTINGS,
    program::LISTENERS,
    program::RANGES,
    program::SERVICES,
    program::POOLS,
    program::SLOTS,
    program::MEMBERS,
    program::SOURCES,
    program::NETWORKS,
    program::BLOCKS,
    program::LINKS,
    program::HOPS,
    program::FLOW_BUCKETS,
    program::FLOW_SLOTS,
    program::TCP_OVERFLOW,
    program::UDP_OVERFLOW,
    program::FRAGMENTS,
    program::RATES,
    program::PROVEN,
    program::COUNTS,
    program::MEMBER_COUNTS,
    program::DROPS,
    program::EVENTS,
    program::OWN_MACS,
    program::SELECTIONS,
    program::CLIENTS,
    program::LOADS,
    program::FRAMES,
    program::SCANS,
];

/// The maps.
#[derive(Debug)]
pub(crate) struct Maps {
    settings: RawMap<u32, Settings>,
    listeners: RawMap<ListenerKey, u32>,
    ranges: RawMap<Key<RangeData>, u32>,
    pub(crate) services: RawMap<u32, Service>,
    pools: RawMap<u32, Pool>,
    slots: RawMap<u32, SlotChunk>,
    pub(crate) members: RawMap<u32, Member>,
    sources: RawMap<u32, SourceAddress>,
    networks: RawMap<Key<NetworkData>, u32>,
    blocks: RawMap<u32, Block>,
    links: RawMap<u32, Link>,
    own_macs: RawMap<Mac, u32>,
    selections: RawMap<u32, Selection>,
    pub(crate) clients: RawMap<ClientKey, Client>,
    pub(crate) loads: Loads,
    pub(crate) flows: Flows,
    pub(crate) gate: GateMaps,
    counts: RawMap<u32, Counts>,
    member_counts: RawMap<u32, MemberCounts>,
    drops: RawMap<u32, Drops>,
    explained: RawMap<u32, Explained>,
    names: Option<NameMaps>,
    cpu_count: usize,
}

/// The index assignments, for the next process. The XDP program does not read them.
#[derive(Debug)]
struct NameMaps {
    services: RawMap<u32, u64>,
    pools: RawMap<u32, u64>,
    members: RawMap<u32, u64>,
}

impl Maps {
    /// Takes the maps of a loaded eBPF object.
    pub(crate) fn open(parts: &mut Ebpf) -> io::Result<Self> {
        let flows = Flows::of(parts)?;
        let cpu_count = aya::util::nr_cpus().map_err(|(_, error)| error)?.get() as usize;
        let mut take = |name: &str| {
            let missing = || io::Error::other(format!("the XDP program has no map {name}"));
            parts.take_map(name).ok_or_else(missing)
        };
        Ok(Self {
            settings: RawMap::new(take(program::SETTINGS)?)?,
            listeners: RawMap::new(take(program::LISTENERS)?)?,
            ranges: RawMap::new(take(program::RANGES)?)?,
            services: RawMap::new(take(program::SERVICES)?)?,
            pools: RawMap::new(take(program::POOLS)?)?,
            slots: RawMap::new(take(program::SLOTS)?)?,
            members: RawMap::new(take(program::MEMBERS)?)?,
            sources: RawMap::new(take(program::SOURCES)?)?,
            networks: RawMap::new(take(program::NETWORKS)?)?,
            blocks: RawMap::new(take(program::BLOCKS)?)?,
            links: RawMap::new(take(program::LINKS)?)?,
            own_macs: RawMap::new(take(program::OWN_MACS)?)?,
            selections: RawMap::new(take(program::SELECTIONS)?)?,
            clients: RawMap::new(take(program::CLIENTS)?)?,
            loads: Loads::new(take(program::LOADS)?)?,
            flows,
            counts: RawMap::new(take(program::COUNTS)?)?,
            member_counts: RawMap::new(take(program::MEMBER_COUNTS)?)?,
            drops: RawMap::new(take(program::DROPS)?)?,
            explained: RawMap::new(take(program::EXPLAINED)?)?,
            names: None,
            gate: GateMaps::open(take, cpu_count)?,
            cpu_count,
        })
    }

    /// Opens or creates the pinned maps in this directory that record the index assignments for the next process.
    pub(crate) fn keep_names(&mut self, pins: &Path) -> io::Result<()> {
        let open = |name: &str, count: u32| -> io::Result<RawMap<u32, u64>> {
            let path = pins.join(name);
            if let Ok(map) = MapData::from_pin(&path) {
                return RawMap::new(Map::Array(map));
            }
            let map = Array::<MapData, u64>::create(count, 0).map_err(io::Error::other)?;
            map.pin(&path).map_err(io::Error::other)?;
            RawMap::new(Map::Array(MapData::from_pin(&path).map_err(io::Error::other)?))
        };
        self.names = Some(NameMaps {
            services: open("service_names", SERVICE_MAX_COUNT)?,
            pools: open("pool_names", POOL_MAX_COUNT)?,
            members: open("member_names", MEMBER_MAX_COUNT)?,
        });
        Ok(())
    }

    /// Reads what another process has written.
    pub(crate) fn read_previous(&self) -> io::Result<PreviousState> {
        let Some(names) = &self.names else { return Ok(PreviousState::default()) };
        let mut listeners = Vec::new();
        read_all(&self.listeners, |key, owner| listeners.push((Entry::Port(key), owner)))?;
        read_all(&self.ranges, |key, owner| {
            let prefix = Prefix { bits: key.prefix_len(), data: key.data() };
            listeners.push((Entry::Range(prefix), owner));
        })?;
        Ok(PreviousState {
            pools: PreviousPools {
                pool_names: names.pools.read_array(POOL_MAX_COUNT)?,
                pools: self.pools.read_array(POOL_MAX_COUNT)?,
                member_names: names.members.read_array(MEMBER_MAX_COUNT)?,
                members: self.members.read_array(MEMBER_MAX_COUNT)?,
            },
            service_names: names.services.read_array(SERVICE_MAX_COUNT)?,
            services: self.services.read_array(SERVICE_MAX_COUNT)?,
            listeners,
        })
    }

    /// Writes changes to the maps, and returns an error message for each write that failed.
    pub(crate) fn write(&self, changes: &Changes) -> Vec<String> {
        let mut problems = Vec::new();
        let mut note = |name: &str, result: io::Result<()>| {
            problems.extend(result.err().map(|error| refused(name, &error)));
        };
        for index in &changes.new_members {
            let none = MemberCounts::default();
            note("members", self.member_counts.set_by_cpu(*index, &none, self.cpu_count));
        }
        for index in &changes.new_services {
            note(
                "virtual servers",
                self.counts.set_by_cpu(*index, &Counts::default(), self.cpu_count),
            );
            let none = Drops([0; DROP_COUNT]);
            note("virtual servers", self.drops.set_by_cpu(*index, &none, self.cpu_count));
        }
        note("members", self.members.set_all(&changes.members));
        note("slots", self.slots.set_all(&changes.chunks));
        note("pools", self.pools.set_all(&changes.pools));
        note("pools", self.selections.set_all(&changes.selections));
        note("source addresses", self.sources.set_all(&changes.sources));
        note("networks", self.blocks.set_all(&changes.blocks));
        note("networks", self.networks.set_all(&keyed(&changes.networks)));
        note("virtual servers", self.services.set_all(&changes.services));
        note("ports", self.listeners.set_all(&changes.listeners));
        note("port ranges", self.ranges.set_all(&keyed(&changes.ranges)));
        note("ports", self.listeners.remove_all(&changes.gone_listeners));
        note("port ranges", self.ranges.remove_all(&keys(&changes.gone_ranges)));
        note("networks", self.networks.remove_all(&keys(&changes.gone_networks)));
        note("pools", self.selections.remove_all(&changes.gone_selections));
        if let Some(names) = &self.names {
            note("names", names.services.set_all(&changes.names.services));
            note("names", names.pools.set_all(&changes.names.pools));
            note("names", names.members.set_all(&changes.names.members));
        }
        problems
    }

    /// Reads the node-wide settings.
    pub(crate) fn settings(&self) -> io::Result<Settings> {
        Ok(self.settings.get(&0)?.unwrap_or(Settings::EMPTY))
    }

    /// Writes the node-wide settings.
    pub(crate) fn set_settings(&self, settings: &Settings) -> io::Result<()> {
        self.settings.set(&0, settings, 0)
    }

    /// Replaces the contents of `LINKS`.
    pub(crate) fn set_links(&self, links: &[(u32, Link)]) -> io::Result<()> {
        let mut gone = Vec::new();
        read_all(&self.links, |interface, _| {
            gone.extend(links.iter().all(|(known, _)| *known != interface).then_some(interface));
        })?;
        self.links.set_all(links)?;
        self.links.remove_all(&gone)
    }

    /// Writes the MAC addresses that the node receives frames at. A virtual MAC counts while its macvlan is up.
    pub(crate) fn set_own_macs(&self, links: &[ballast_netlink::Link]) -> io::Result<()> {
        if links.is_empty() {
            // Listing them failed: there is always a loopback device.
            return Ok(());
        }
        let macs = links.iter().filter(|link| link.mac != [0; 6]);
        let macs = macs.map(|link| (Mac::new(&link.mac), link.is_up));
        let own: HashSet<Mac> =
            macs.filter(|(mac, is_up)| *is_up || !mac.is_virtual()).map(|(mac, _)| mac).collect();
        let (mut missing, mut gone) = (own.clone(), Vec::new());
        read_all(&self.own_macs, |mac, _| {
            missing.remove(&mac);
            gone.extend((!own.contains(&mac)).then_some(mac));
        })?;
        self.own_macs.remove_all(&gone)?;
        self.own_macs.set_all(&missing.into_iter().map(|mac| (mac, 1)).collect::<Vec<_>>())
    }

    /// Removes all networks of the lists with these IDs.
    pub(crate) fn remove_lists(&self, numbers: &HashSet<u32>) -> io::Result<()> {
        let mut gone = Vec::new();
        read_all(&self.networks, |key, _| {
            gone.extend(numbers.contains(&key.data().list).then_some(key));
        })?;
        self.networks.remove_all(&gone)
    }

    /// The counters of the first `count` virtual servers.
    pub(crate) fn counts(&self, count: u32) -> io::Result<Vec<Counts>> {
        self.counts.read_by_cpu(0..count, self.cpu_count, |sum, one| {
            sum.packets_in += one.packets_in;
            sum.bytes_in += one.bytes_in;
            sum.packets_out += one.packets_out;
            sum.bytes_out += one.bytes_out;
            sum.flows += one.flows;
            sum.opened += one.opened;
            sum.cookies_sent += one.cookies_sent;
            sum.cookies_good += one.cookies_good;
        })
    }

    /// The drop counters of the first `count` virtual servers, by reason.
    pub(crate) fn drops(&self, count: u32) -> io::Result<Vec<Drops>> {
        self.drops.read_by_cpu(0..count, self.cpu_count, |sum, one| {
            sum.0.iter_mut().zip(one.0).for_each(|(sum, one)| *sum += one);
        })
    }

    /// The counters of members, by index. Only these ranges are read, because the kernel copies each element for every
    /// CPU.
    pub(crate) fn member_counts(&self, [low, high]: [Range<u32>; 2]) -> io::Result<ByMember> {
        let read = |range: Range<u32>| {
            let first = range.start;
            let counts = self.member_counts.read_by_cpu(range, self.cpu_count, |sum, one| {
                sum.packets_in += one.packets_in;
                sum.bytes_in += one.bytes_in;
                sum.flows += one.flows;
                sum.ended += one.ended;
            });
            counts.map(|counts| (first, counts))
        };
        Ok(ByMember([read(low)?, read(high)?]))
    }

    /// Clears `EXPLAINED`, so that the result of the next dry run can be distinguished from earlier ones.
    pub(crate) fn forget_explained(&self) -> io::Result<()> {
        let nothing = Explained { verdict: u32::MAX, ..Explained::default() };
        self.explained.set_by_cpu(0, &nothing, self.cpu_count)
    }

    /// The result of the last dry run, on whichever CPU it ran.
    pub(crate) fn explained(&self) -> io::Result<Option<Explained>> {
        let found = self.explained.read_by_cpu(0..1, self.cpu_count, |sum, one| {
            if sum.verdict == u32::MAX {
                *sum = *one;
            }
        })?;
        Ok(found.into_iter().find(|explained| explained.verdict != u32::MAX))
    }
}

/// Whether the maps that are pinned in this directory, if any, have the key and value sizes that this process expects.
pub(crate) fn fit(pins: &Path) -> bool {
    fn sizes<K, V>() -> (u32, u32) {
        (size_of::<K>() as u32, size_of::<V>() as u32)
    }
    let expected = [
        (program::SETTINGS, sizes::<u32, Settings>()),
        (program::LISTENERS, sizes::<ListenerKey, u32>()),
        (program::RANGES, sizes::<Key<RangeData>, u32>()),
        (program::SERVICES, sizes::<u32, Service>()),
        (program::POOLS, sizes::<u32, Pool>()),
        (program::MEMBERS, sizes::<u32, Member>()),
        (program::LINKS, sizes::<u32, Link>()),
        (program::FLOW_SLOTS, sizes::<u32, Slot>()),
        (program::COUNTS, sizes::<u32, Counts>()),
        (program::DROPS, sizes::<u32, Drops>()),
        (program::SELECTIONS, sizes::<u32, Selection>()),
        (program::CLIENTS, sizes::<ClientKey, Client>()),
    ];
    expected.into_iter().all(|(name, sizes)| {
        let info = MapInfo::from_pin(pins.join(name));
        info.map_or(true, |info| (info.key_size(), info.value_size()) == sizes)
    })
}

/// Calls `take` with all elements of a map.
fn read_all<K: aya::Pod, V: aya::Pod>(
    map: &RawMap<K, V>,
    mut take: impl FnMut(K, V),
) -> io::Result<()> {
    let mut from = None;
    loop {
        let (found, next) = map.read(from, BATCH_COUNT)?;
        found.into_iter().for_each(|(key, value)| take(key, value));
        match next {
            Some(next) => from = Some(next),
            None => return Ok(()),
        }
    }
}

fn keyed<D: aya::Pod>(prefixes: &[(Prefix<D>, u32)]) -> Vec<(Key<D>, u32)> {
    let keyed = prefixes.iter().map(|(it, value)| (Key::new(it.bits, it.data), *value));
    keyed.collect()
}

fn keys<D: aya::Pod>(prefixes: &[Prefix<D>]) -> Vec<Key<D>> {
    prefixes.iter().map(|prefix| Key::new(prefix.bits, prefix.data)).collect()
}

fn refused(name: &str, error: &io::Error) -> String {
    match error.raw_os_error() {
        // A full hash map returns `E2BIG`, and a full LPM trie returns `ENOSPC`.
        Some(libc::E2BIG | libc::ENOSPC) => {
            format!("the eBPF map for {name} is full, so some entries are missing")
        }
        _ => format!("cannot write the eBPF map for {name}: {error}"),
    }
}
