//! The maps of source persistence and least connections.
//!
//! Invariant: a [`ClientKey`] means the same on every node of the cluster.

use super::{Address, Flow, FlowKey, flow_flags, flow_state, mode};

/// Members in one element of `SELECTIONS`. A new flow compares no more than these.
pub const CANDIDATES_PER_PAGE: usize = 128;

/// The protocol number under which persistence entries are synced like flows.
pub const CLIENT_PROTOCOL: u8 = 0;

/// A member that takes new flows.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Candidate {
    /// Its place in `MEMBERS`.
    pub member: u32,
    /// Its weight, above 0.
    pub weight: u32,
}

/// Value of `SELECTIONS`, by [`Selection::key`]: what a pool needs beside its lookup table.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selection {
    /// Identifies the pool's entries in `CLIENTS`.
    pub table: [u32; 2],
    /// How many pages of candidates the pool has; 0 unless it uses least connections.
    pub page_count: u32,
    /// The candidates of this page, followed by entries of weight 0.
    pub candidates: [Candidate; CANDIDATES_PER_PAGE],
}

impl Selection {
    /// Most elements of `SELECTIONS`.
    pub const MAX_COUNT: u32 = 32_768;

    /// The key of a page of the pool with this place in `POOLS`.
    #[inline(always)]
    pub const fn key(pool: u32, page: u32) -> u32 {
        page << 16 | pool
    }

    /// The key of the page that maps a QUIC server ID to its member, and the index of that candidate. These pages follow
    /// those for least connections.
    #[inline(always)]
    pub const fn of_server_id(pool: u32, id: u16) -> (u32, usize) {
        let (page, index) = (id as usize / CANDIDATES_PER_PAGE, id as usize % CANDIDATES_PER_PAGE);
        (Self::key(pool, 0x8000 | page as u32), index)
    }
}

/// Key of `CLIENTS`, the source persistence table.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientKey {
    /// The client's address, masked to `prefix_bits`.
    pub network: Address,
    /// [`Selection::table`] of the pool.
    pub table: [u32; 2],
    /// The prefix length.
    pub prefix_bits: u32,
}

/// Value of `CLIENTS`. The node expires entries; the XDP program uses any entry whose member is available.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Client {
    /// The member, in `MEMBERS`.
    pub member: u32,
    /// The member's generation.
    pub generation: u32,
    /// The virtual server that the client used last, in `SERVICES`. Its idle timeout applies.
    pub service: u32,
    /// When the client was last active, in s since the machine started.
    pub seen_s: u32,
    /// 1 where another node synced the entry and the client has not come here since.
    pub is_from_peer: u32,
}

impl ClientKey {
    /// The same as the key of a flow of [`CLIENT_PROTOCOL`].
    #[inline(always)]
    pub const fn to_flow(&self) -> FlowKey {
        FlowKey {
            source: self.network,
            destination: Address([self.table[0], self.table[1], 0, 0]),
            source_port: (self.prefix_bits as u16).to_be(),
            destination_port: 0,
        }
    }

    /// The inverse of [`ClientKey::to_flow`].
    pub const fn from_flow(key: &FlowKey) -> Self {
        let [a, b, ..] = key.destination.0;
        let prefix_bits = u16::from_be(key.source_port) as u32;
        Self { network: key.source, table: [a, b], prefix_bits }
    }
}

impl Client {
    /// The same as a flow of [`CLIENT_PROTOCOL`].
    #[inline(always)]
    pub fn to_flow(&self) -> Flow {
        Flow {
            member: self.member,
            generation: self.generation,
            service: self.service,
            seen_s: self.seen_s,
            state: flow_state::OPEN,
            flags: if self.is_from_peer == 0 { flow_flags::SYNCED } else { flow_flags::FROM_PEER },
            mode: mode::NAT,
            ..Flow::default()
        }
    }

    /// The inverse of [`Client::to_flow`].
    pub const fn from_flow(flow: &Flow) -> Self {
        let Flow { member, generation, service, seen_s, .. } = *flow;
        let is_from_peer = (flow.flags & flow_flags::FROM_PEER != 0) as u32;
        Self { member, generation, service, seen_s, is_from_peer }
    }
}
