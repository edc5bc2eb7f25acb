//! A batch of map updates.
//!
//! Invariant: if the fields are written in order, no packet sees a partial update. An entry is added before anything
//! refers to it, and removed after the last reference is gone.

use ballast_l4_packet::layout::{
    Block, ListenerKey, Member, NetworkData, Pool, RangeData, Selection, Service, SlotChunk,
    SourceAddress,
};

/// A key of an LPM trie: the prefix length and the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Prefix<D> {
    pub(crate) bits: u32,
    pub(crate) data: D,
}

/// Map updates, in the order in which they must be written.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    pub(crate) members: Vec<(u32, Member)>,
    pub(crate) chunks: Vec<(u32, SlotChunk)>,
    pub(crate) pools: Vec<(u32, Pool)>,
    pub(crate) selections: Vec<(u32, Selection)>,
    pub(crate) sources: Vec<(u32, SourceAddress)>,
    pub(crate) blocks: Vec<(u32, Block)>,
    pub(crate) networks: Vec<(Prefix<NetworkData>, u32)>,
    pub(crate) services: Vec<(u32, Service)>,
    pub(crate) listeners: Vec<(ListenerKey, u32)>,
    pub(crate) ranges: Vec<(Prefix<RangeData>, u32)>,
    pub(crate) gone_listeners: Vec<ListenerKey>,
    pub(crate) gone_ranges: Vec<Prefix<RangeData>>,
    pub(crate) gone_networks: Vec<Prefix<NetworkData>>,
    pub(crate) gone_selections: Vec<u32>,
    /// Reused indexes, whose counters must be reset.
    pub(crate) new_members: Vec<u32>,
    pub(crate) new_services: Vec<u32>,
    /// Whether the address bitmaps in `SETTINGS` must be updated.
    pub(crate) has_address_changes: bool,
    /// The index assignments, for the next process.
    pub(crate) names: Names,
}

/// Pairs of index and name hash. A hash of 0 means that the index is now free.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub(crate) services: Vec<(u32, u64)>,
    pub(crate) pools: Vec<(u32, u64)>,
    pub(crate) members: Vec<(u32, u64)>,
}

impl Changes {
    /// Whether `LISTENERS` or `RANGES` changes.
    pub(crate) fn has_listener_changes(&self) -> bool {
        !(self.listeners.is_empty()
            && self.ranges.is_empty()
            && self.gone_listeners.is_empty()
            && self.gone_ranges.is_empty())
    }
}
