//! The network lists of virtual servers: deny lists, allow lists, and lists that map regions to pools.
//!
//! Virtual servers with the same regions share a list. When a region changes, only the networks that differ are
//! written.
//!
//! Invariant: a network is removed from a list only when no region of the list contains it any more.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use ballast_l4_packet::layout::{Address, NetworkData, block};
use ballast_model::config::Table;
use ballast_model::{Cidr, RegionSpec, Resource};

use super::changes::{Changes, Prefix};

/// The bits of [`NetworkData`] that precede the address.
const BEFORE_ADDRESS_BITS: u32 = 32;
/// IDs from this one up do not fit in a [`block`]. They are for lists that do not need to.
const FIRST_LARGE: u32 = 256;

/// The regions that make up a list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Content {
    /// The region names of a deny or allow list.
    Plain(Vec<String>),
    /// Region names, each with the index of its pool in `POOLS`.
    Pools(Vec<(String, u32)>),
}

/// The value of every network in a deny or allow list.
const IS_LISTED: u32 = 1;

/// The lists in `NETWORKS`.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    lists: HashMap<Content, List>,
    /// IDs that the previous process used. Their networks are removed later.
    avoided: HashSet<u32>,
}

#[derive(Debug)]
struct List {
    number: u32,
    regions: Vec<Arc<Resource<RegionSpec>>>,
    /// When its networks were last evaluated, in milliseconds since the Unix epoch.
    at_ms: u64,
}

impl Lists {
    /// Creates an empty set of lists that does not allocate the IDs in `avoided`, which are still in use.
    pub(crate) fn new(avoided: HashSet<u32>) -> Self {
        Self { lists: HashMap::new(), avoided }
    }

    /// Takes the previous process's IDs, whose networks are no longer used.
    pub(crate) fn take_avoided(&mut self) -> HashSet<u32> {
        std::mem::take(&mut self.avoided)
    }

    /// Creates or updates the list with this content from the current regions. Returns its ID, or 0 if it has no
    /// regions.
    pub(crate) fn follow(
        &mut self,
        content: &Content,
        regions: &Table<RegionSpec>,
        now_ms: u64,
        changes: &mut Changes,
        touched: &mut Vec<Cidr>,
    ) -> u32 {
        let members = content.members();
        if members.is_empty() {
            return 0;
        }
        let is_plain = content.is_plain();
        // Every region that a virtual server references exists.
        let found = members.iter().filter_map(|(name, _)| regions.get(name).cloned());
        let regions: Vec<_> = found.collect();
        let (number, differing) = match self.lists.get_mut(content) {
            Some(list) => {
                let pairs = list.regions.iter().zip(&regions);
                let differing =
                    pairs.flat_map(|(old, new)| differing(old, new, list.at_ms, now_ms));
                let differing: HashSet<Cidr> = differing.collect();
                (list.regions, list.at_ms) = (regions.clone(), now_ms);
                (list.number, differing)
            }
            None => {
                let number = self.free_number(is_plain);
                let list = List { number, regions: regions.clone(), at_ms: now_ms };
                self.lists.insert(content.clone(), list);
                (number, regions.iter().flat_map(|region| region.spec.networks(now_ms)).collect())
            }
        };
        let values = members.iter().map(|(_, value)| *value);
        write(number, &differing, regions.iter().zip(values), now_ms, changes);
        if is_plain {
            touched.extend(differing);
        }
        number
    }

    /// Removes the lists that are no longer used.
    pub(crate) fn keep(
        &mut self,
        is_used: impl Fn(u32) -> bool,
        changes: &mut Changes,
        touched: &mut Vec<Cidr>,
    ) {
        self.lists.retain(|content, list| {
            if is_used(list.number) {
                return true;
            }
            let networks: HashSet<Cidr> = list.networks().collect();
            changes.gone_networks.extend(networks.iter().map(|it| prefix(list.number, *it)));
            if content.is_plain() {
                touched.extend(networks);
            }
            false
        });
    }

    /// When the next temporary network expires, in milliseconds since the Unix epoch.
    pub(crate) fn next_change_ms(&self) -> Option<u64> {
        let lists = self.lists.values();
        lists
            .flat_map(|list| {
                list.regions.iter().filter_map(|it| it.spec.next_change_ms(list.at_ms))
            })
            .min()
    }

    /// The deny and allow lists, with their networks.
    pub(crate) fn plain(&self) -> Vec<(u32, Vec<Cidr>)> {
        let plain = self.lists.iter().filter(|(content, _)| content.is_plain());
        plain.map(|(_, list)| (list.number, list.networks().collect())).collect()
    }

    /// Whether a region that is used in a list contains an address.
    pub(crate) fn is_in_region(&self, region: &str, address: IpAddr, now_ms: u64) -> bool {
        let mut regions = self.lists.values().flat_map(|list| &list.regions);
        let region = regions.find(|known| known.name == region);
        region.is_some_and(|region| region.spec.networks(now_ms).any(|it| it.contains(address)))
    }

    fn free_number(&self, is_plain: bool) -> u32 {
        let used: HashSet<u32> = self.lists.values().map(|list| list.number).collect();
        let is_free = |number: &u32| !used.contains(number) && !self.avoided.contains(number);
        let small = (1..=u32::from(block::LIST_MAX)).filter(|_| is_plain);
        // There are always fewer lists than IDs.
        small.chain(FIRST_LARGE..).find(is_free).unwrap_or(u32::MAX)
    }
}

impl Content {
    fn is_plain(&self) -> bool {
        matches!(self, Self::Plain(_))
    }

    /// The regions, each with the value that its networks map to.
    fn members(&self) -> Vec<(&str, u32)> {
        match self {
            Self::Plain(names) => names.iter().map(|name| (name.as_str(), IS_LISTED)).collect(),
            Self::Pools(pools) => pools.iter().map(|(name, pool)| (name.as_str(), *pool)).collect(),
        }
    }
}

impl List {
    fn networks(&self) -> impl Iterator<Item = Cidr> + '_ {
        self.regions.iter().flat_map(|region| region.spec.networks(self.at_ms))
    }
}

/// The networks that are in only one of two versions of a region, each evaluated at its own time.
fn differing(
    old: &Arc<Resource<RegionSpec>>,
    new: &Arc<Resource<RegionSpec>>,
    old_ms: u64,
    now_ms: u64,
) -> Vec<Cidr> {
    let is_same = Arc::ptr_eq(old, new) || old.spec == new.spec;
    if is_same {
        let temporary = old.spec.temporary.iter();
        let left = temporary.filter(|it| (it.until_ms > old_ms) != (it.until_ms > now_ms));
        return left.map(|network| network.cidr).collect();
    }
    let before: HashSet<Cidr> = old.spec.networks(old_ms).collect();
    let after: HashSet<Cidr> = new.spec.networks(now_ms).collect();
    before.symmetric_difference(&after).copied().collect()
}

/// Writes the current values of these networks. The first region that contains a network wins, and a network in no
/// region is removed.
fn write<'a>(
    number: u32,
    networks: &HashSet<Cidr>,
    regions: impl Iterator<Item = (&'a Arc<Resource<RegionSpec>>, u32)>,
    now_ms: u64,
    changes: &mut Changes,
) {
    if networks.is_empty() {
        return;
    }
    let mut values: HashMap<Cidr, u32> = HashMap::with_capacity(networks.len());
    for (region, value) in regions {
        for network in region.spec.networks(now_ms).filter(|network| networks.contains(network)) {
            values.entry(network).or_insert(value);
        }
    }
    for network in networks {
        match values.get(network) {
            Some(value) => changes.networks.push((prefix(number, *network), *value)),
            None => changes.gone_networks.push(prefix(number, *network)),
        }
    }
}

pub(crate) fn prefix(list: u32, network: Cidr) -> Prefix<NetworkData> {
    let before = match network.address() {
        IpAddr::V4(_) => BEFORE_ADDRESS_BITS + 96,
        IpAddr::V6(_) => BEFORE_ADDRESS_BITS,
    };
    let data = NetworkData { list, address: Address::from(network.address()) };
    Prefix { bits: before + u32::from(network.prefix_length()), data }
}

#[cfg(test)]
mod tests;
