//! What telling other nodes of flows asks of the plane: the flows themselves, and what this node's numbers stand for.
//!
//! Invariant: numbers of virtual servers and members never leave the node; names do.

use std::net::SocketAddr;
use std::sync::Arc;

use ballast_l4_packet::layout::{Flow, FlowEvent, FlowKey};

/// The flows of this node. Everything may block for as long as a few thousand system calls take.
pub trait FlowTable: Send + Sync + 'static {
    /// Moves what the program has said of flows since the last time behind `out`, in its order, at most `max_count` of
    /// it; whether something was lost since then because nobody took it in time.
    fn take_events(&self, max_count: usize, out: &mut Vec<FlowEvent>) -> bool;

    /// Puts flows behind `out`, in the direction from the client, from `from` on and at most `max_count` of them; where to
    /// go on, none at the end. While flows come and go, one may be left out or come twice, but the end is reached.
    fn read(
        &self,
        from: FlowCursor,
        max_count: usize,
        out: &mut Vec<FlowEvent>,
    ) -> Option<FlowCursor>;

    /// The same for the persistence table, from 0 on. Its entries are flows of
    /// [`CLIENT_PROTOCOL`](ballast_l4_packet::layout::CLIENT_PROTOCOL), also for the next three methods.
    fn read_clients(&self, from: u32, max_count: usize, out: &mut Vec<FlowEvent>) -> Option<u32>;

    /// The flow with that key.
    fn find(&self, protocol: u8, key: &FlowKey) -> Option<Flow>;

    /// Adds a flow, or puts it in the place of the one that has the key; whether there was room.
    fn insert(&self, protocol: u8, key: &FlowKey, flow: &Flow) -> bool;

    /// Removes a flow.
    fn remove(&self, protocol: u8, key: &FlowKey);

    /// Has a flow of TCP or UDP reported among the events now, and again when it ends.
    fn sync(&self, protocol: u8, key: &FlowKey);

    /// Rises whenever one of the names below may have changed. 0 while no virtual server of the configuration has a mode in
    /// which the kernel forwards packets; where one has, and the program can't be loaded here, it is not 0 all the same.
    fn names_version(&self) -> u64;

    /// The present [`Service::epoch`](ballast_l4_packet::layout::Service::epoch) of a virtual server.
    fn epoch(&self, service: u32) -> u32;

    /// The uid of a virtual server, by its place in `SERVICES`.
    fn service_uid(&self, service: u32) -> Option<Arc<str>>;

    /// The place of a virtual server in `SERVICES`.
    fn service(&self, uid: &str) -> Option<u32>;

    /// The declared address and port of a member, by its place in `MEMBERS`; none where another has the place by now.
    fn member_address(&self, member: u32, generation: u32) -> Option<SocketAddr>;

    /// The place in `MEMBERS` and the generation of the member with that declared address and port, of a pool that the
    /// virtual server uses.
    fn member(&self, service: u32, address: SocketAddr) -> Option<(u32, u32)>;

    /// The seconds since the machine started, as [`Flow::seen_s`] counts them.
    fn now_s(&self) -> u32;
}

/// How far [`FlowTable::read`] has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowCursor {
    /// Which flows: 0 for those of TCP, 1 for those of UDP, 2 for the persistence table.
    pub map: u8,
    /// Where among them, as the flow table counts.
    pub place: u32,
}
