//! The interface between flow sync and the data plane: access to flows, and the mapping between map indexes and names.
//!
//! Invariant: the indexes of virtual servers and members never leave the node. Only names are sent.

use std::net::SocketAddr;
use std::sync::Arc;

use ballast_l4_packet::layout::{Flow, FlowEvent, FlowKey};

/// The flows of this node. Any method may block for the duration of a few thousand system calls.
pub trait FlowTable: Send + Sync + 'static {
    /// Appends up to `max_count` pending flow events to `out`, in order. Returns whether events were lost since the
    /// last call because the queue overflowed.
    fn take_events(&self, max_count: usize, out: &mut Vec<FlowEvent>) -> bool;

    /// Appends the original direction of up to `max_count` flows to `out`, starting at `from`. Returns the next cursor,
    /// or `None` at the end. Concurrent changes may cause a flow to be skipped or repeated, but the scan always
    /// terminates.
    fn read(
        &self,
        from: FlowCursor,
        max_count: usize,
        out: &mut Vec<FlowEvent>,
    ) -> Option<FlowCursor>;

    /// Like [`read`](Self::read) for the persistence table, starting at 0. Its entries are represented as flows of
    /// [`CLIENT_PROTOCOL`](ballast_l4_packet::layout::CLIENT_PROTOCOL), here and in the next three methods.
    fn read_clients(&self, from: u32, max_count: usize, out: &mut Vec<FlowEvent>) -> Option<u32>;

    /// Looks up a flow.
    fn find(&self, protocol: u8, key: &FlowKey) -> Option<Flow>;

    /// Inserts or replaces a flow. Returns false if the table is full.
    fn insert(&self, protocol: u8, key: &FlowKey, flow: &Flow) -> bool;

    /// Removes a flow.
    fn remove(&self, protocol: u8, key: &FlowKey);

    /// Marks a TCP or UDP flow as synced, so that it is reported as an event now and again when it ends.
    fn sync(&self, protocol: u8, key: &FlowKey);

    /// Increases whenever one of the mappings below may have changed. It is 0 while no configured virtual server uses a
    /// kernel mode. Otherwise it is nonzero, even if the XDP program cannot be loaded on this node.
    fn names_version(&self) -> u64;

    /// The current [`Service::epoch`](ballast_l4_packet::layout::Service::epoch) of a virtual server.
    fn epoch(&self, service: u32) -> u32;

    /// The UID of the virtual server at an index of `SERVICES`.
    fn service_uid(&self, service: u32) -> Option<Arc<str>>;

    /// The index of a virtual server in `SERVICES`.
    fn service(&self, uid: &str) -> Option<u32>;

    /// The configured address and port of the member at an index of `MEMBERS`, or `None` if the index has been reused.
    fn member_address(&self, member: u32, generation: u32) -> Option<SocketAddr>;

    /// The index in `MEMBERS` and the generation of the member with this configured address and port. It is in a pool of
    /// the virtual server, or was removed and still drains.
    fn member(&self, service: u32, address: SocketAddr) -> Option<(u32, u32)>;

    /// Requests an index for a member that is in no pool here. The names change once the request has been handled.
    fn request_orphan(&self, service: u32, address: SocketAddr);

    /// Whether such a request has not been handled yet.
    fn has_requested_orphans(&self) -> bool;

    /// The time since boot in seconds, on the clock of [`Flow::seen_s`].
    fn now_s(&self) -> u32;
}

/// The position of a scan with [`FlowTable::read`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowCursor {
    /// The table being scanned: 0 for TCP flows, 1 for UDP flows, 2 for the persistence table.
    pub map: u8,
    /// The position within that table.
    pub position: u32,
}
