//! The environment of the packet logic: maps, time, randomness, and the kernel's routes and sockets.
//!
//! Invariant: every side effect (flows, counters, events, cached next hops) goes through a dedicated method, so that an
//! implementation can suppress it.

use core::ops::DerefMut;

use crate::flow::Draft;
use crate::frame::Frame;
use crate::layout::{
    Address, CachedHop, Client, ClientKey, Counts, Flow, FlowKey, FragmentKey, FragmentPorts,
    FrameEvent, Hop, Link, ListenerKey, Mac, Member, MemberCounts, NetworkData, Pool, Proof, Rate,
    RateKey, Selection, Service, Settings, SourceAddress,
};

/// The result of a FIB lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The route and the next hop's MAC address are known.
    Known {
        /// The resolved next hop.
        hop: Hop,
        /// Whether the destination is on-link, with no gateway in between.
        is_on_link: bool,
    },
    /// There is a route, but the next hop's MAC address is unresolved.
    NoNeighbour,
    /// There is no route.
    None,
}

/// The time since boot in two units, so that packets do not pay for the division.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct Time {
    /// Nanoseconds.
    pub ns: u64,
    /// Whole seconds.
    pub s: u64,
}

impl Time {
    /// Converts from nanoseconds.
    #[inline(always)]
    pub const fn from_ns(ns: u64) -> Self {
        Self { ns, s: ns / 1_000_000_000 }
    }
}

/// The environment of the packet logic. Methods take `&self`, because the maps are shared with other CPUs. Callers must
/// not borrow an element a second time while they hold a mutable borrow of it.
pub trait World {
    /// The frame type.
    type Frame: Frame;
    /// A mutable borrow of a map element.
    type MutRef<'a, T: 'a>: DerefMut<Target = T>
    where
        Self: 'a;

    /// The node-wide settings.
    fn settings(&self) -> Option<&Settings>;
    /// The current time, which may lag by a few milliseconds.
    fn now(&self) -> Time;
    /// A pseudorandom number.
    fn random(&self) -> u32;

    /// The index into `SERVICES` for this address and port, possibly with the flag
    /// [`LISTENER_DRAINING`](crate::layout::LISTENER_DRAINING). Returns 0 if there is no listener.
    fn listener(&self, key: &ListenerKey, epoch: u32) -> u32;
    /// Looks up an address of a list in `NETWORKS`.
    fn network(&self, network: &NetworkData) -> Option<u32>;
    /// Looks up an IPv4 address, given in network byte order, in `BLOCKS`.
    fn block(&self, address: u32) -> u8;
    /// A virtual server.
    fn service(&self, at: u32) -> Option<&Service>;
    /// A pool.
    fn pool(&self, at: u32) -> Option<&Pool>;
    /// A slot of a pool's lookup table.
    fn slot(&self, pool: &Pool, slot: u32) -> Option<u16>;
    /// A member.
    fn member(&self, at: u32) -> Option<&Member>;
    /// An SNAT address.
    fn source(&self, at: u32) -> Option<&SourceAddress>;

    /// Whether `OWN_MACS` contains an address.
    fn is_own_mac(&self, mac: Mac) -> bool;

    /// An element of `SELECTIONS`.
    fn selection(&self, key: u32) -> Option<&Selection>;
    /// A member's active connections.
    fn load(&self, member: u32) -> u32;
    /// Adds `by` to a member's active connections.
    fn add_load(&self, member: u32, by: i64);
    /// An entry of the persistence table.
    fn client(&self, key: &ClientKey) -> Option<Client>;
    /// Writes a persistence entry. Returns false if the table is full, or if `is_new` is set and the entry exists.
    fn store_client(&self, key: &ClientKey, client: &Client, is_new: bool) -> bool;
    /// Updates an entry in place after it was used.
    fn renew_client(&self, key: &ClientKey, client: &Client);
    /// The member that [`select`](crate::select) chose for the current packet; 0: none.
    fn selected(&self) -> u32;
    /// Sets the selected member.
    fn set_selected(&self, member: u32);
    /// Clears the selected member, before the next packet.
    fn clear_selected(&self);

    /// Looks up a TCP or UDP flow.
    fn flow(&self, protocol: u8, key: &FlowKey) -> Option<Self::MutRef<'_, Flow>>;
    /// Scratch space for a new flow.
    fn draft(&self) -> Option<Self::MutRef<'_, Draft>>;
    /// Inserts a flow. Returns false if the table is full, or if `is_new` is set and the key exists.
    fn insert_flow(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool;
    /// Makes the gate scan a connection from this sequence number on. Returns false if it cannot.
    fn start_scan(&self, key: &FlowKey, first_sequence: u32) -> bool;
    /// Reports the original direction of a flow to the node.
    fn report_flow(&self, protocol: u8, key: &FlowKey, flow: &Flow);

    /// The ports of a fragmented packet.
    fn fragment(&self, key: &FragmentKey) -> Option<FragmentPorts>;
    /// Stores the ports of a fragmented packet.
    fn store_fragment(&self, key: &FragmentKey, ports: &FragmentPorts);
    /// The token buckets of a source. A new source starts with `fresh`.
    fn rate(&self, key: &RateKey, fresh: &Rate) -> Option<Self::MutRef<'_, Rate>>;
    /// The record that a client has answered a challenge, if there is one.
    fn proof(&self, client: &Address) -> Option<Proof>;
    /// Records that a client has answered a challenge.
    fn store_proof(&self, client: &Address, proof: &Proof);
    /// Charges this CPU's budget for ICMP errors and fragments. Returns false if this second's budget is exhausted.
    fn spend(&self, budget_per_s: u32) -> bool;
    /// Charges the budget for rejections. It is separate, so that rejections cannot starve path MTU discovery.
    fn spend_on_rejection(&self, budget_per_s: u32) -> bool;
    /// Copies the frame to the node, which sends what `event` asks for. Returns false if `FRAMES` is full.
    fn hand_over(&self, frame: &Self::Frame, event: FrameEvent) -> bool;

    /// This CPU's cached next hop to a member.
    fn cached_hop(&self, member: u32) -> Option<Self::MutRef<'_, CachedHop>>;
    /// Looks up an interface in `LINKS`.
    fn link(&self, interface: u32) -> Option<&Link>;
    /// Performs a FIB lookup for a source and a destination address.
    fn route(&self, from: &Address, to: &Address) -> Route;
    /// Asks the node to resolve the next hop for which the last [`World::route`] found no MAC address. Requests for
    /// clients are rate-limited, because every packet may trigger one.
    fn resolve_neighbour(&self, is_for_client: bool);
    /// Whether SYN cookies and challenges are actually sent. A dry run continues as if the client had answered.
    fn sends_challenges(&self) -> bool;
    /// Whether this TCP segment belongs to a connection of a local socket.
    fn has_connection(&self, key: &FlowKey) -> bool;

    /// The counters of a virtual server.
    fn counts(&self, service: u32) -> Option<Self::MutRef<'_, Counts>>;
    /// The counters of a member.
    fn member_counts(&self, member: u32) -> Option<Self::MutRef<'_, MemberCounts>>;
    /// Counts a dropped packet: `reason` is a [`Drop`](crate::layout::Drop).
    fn count_drop(&self, service: u32, reason: u32);
    /// Captures the packet as it was received.
    fn sample(&self, frame: &Self::Frame, service: u32, settings: &Settings);
}
