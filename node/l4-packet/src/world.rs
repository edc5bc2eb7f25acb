//! What a decision needs beside the packet: the maps, the time, chance, and the kernel's routes and sockets.
//!
//! Invariant: whatever leaves a trace (flows, counts, events, remembered ways) goes through a method that says so, so that a
//! world can leave it out.

use core::ops::DerefMut;

use crate::flow::Draft;
use crate::frame::Frame;
use crate::layout::{
    Address, Client, ClientKey, Counts, Flow, FlowKey, FragmentKey, FragmentPorts, FrameEvent, Hop,
    KnownHop, Link, ListenerKey, Mac, Member, MemberCounts, NetworkData, Pool, Proof, Rate,
    RateKey, Selection, Service, Settings, SourceAddress,
};

/// What the kernel's routes say about an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Its frames go there.
    Known {
        /// The way.
        hop: Hop,
        /// It is the next one on the way itself: no router is between.
        is_on_link: bool,
    },
    /// There is a route, but the next one's hardware address is not known.
    NoNeighbour,
    /// There is none.
    None,
}

/// The time since the machine started, in two units: then no packet pays for the division.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct Time {
    /// In ns.
    pub ns: u64,
    /// In whole s.
    pub s: u64,
}

impl Time {
    /// So many ns.
    #[inline(always)]
    pub const fn from_ns(ns: u64) -> Self {
        Self { ns, s: ns / 1_000_000_000 }
    }
}

/// What a decision needs beside the packet. Methods take `&self`, as maps are shared with other CPUs; what they lend to be
/// changed is never asked for a second time while it is lent.
pub trait World {
    /// The frames that pass.
    type Frame: Frame;
    /// An element of a map, lent to be changed.
    type Lent<'a, T: 'a>: DerefMut<Target = T>
    where
        Self: 'a;

    /// What holds for the node.
    fn settings(&self) -> Option<&Settings>;
    /// The time; a few ms late at most.
    fn now(&self) -> Time;
    /// A number that cannot be foretold.
    fn random(&self) -> u32;

    /// The place in `SERVICES` of who has this address and port, with
    /// [`LISTENER_LEAVES`](crate::layout::LISTENER_LEAVES); 0: nobody.
    fn listener(&self, key: &ListenerKey, epoch: u32) -> u32;
    /// What `NETWORKS` has for an address in a list.
    fn network(&self, network: &NetworkData) -> Option<u32>;
    /// What `BLOCKS` has for an IPv4 address, as in packets.
    fn block(&self, address: u32) -> u8;
    /// A virtual server.
    fn service(&self, at: u32) -> Option<&Service>;
    /// A pool.
    fn pool(&self, at: u32) -> Option<&Pool>;
    /// A slot of a pool's table.
    fn slot(&self, pool: &Pool, slot: u32) -> Option<u16>;
    /// A member.
    fn member(&self, at: u32) -> Option<&Member>;
    /// An address for full NAT.
    fn source(&self, at: u32) -> Option<&SourceAddress>;

    /// Whether `OWN_MACS` has an address.
    fn is_own_mac(&self, mac: Mac) -> bool;

    /// An element of `SELECTIONS`.
    fn selection(&self, key: u32) -> Option<&Selection>;
    /// A member's active connections.
    fn load(&self, member: u32) -> u32;
    /// Changes that number.
    fn add_load(&self, member: u32, by: i64);
    /// An entry of the persistence table.
    fn client(&self, key: &ClientKey) -> Option<Client>;
    /// Writes an entry; false where the table is full, or where `is_new` is set and the entry exists.
    fn remember_client(&self, key: &ClientKey, client: &Client, is_new: bool) -> bool;
    /// Updates an entry in place after it was used.
    fn renew_client(&self, key: &ClientKey, client: &Client);
    /// The member that [`select`](crate::select) chose for the current packet; 0: none.
    fn selected(&self) -> u32;
    /// Sets that member.
    fn set_selected(&self, member: u32);
    /// Clears it, before the next packet.
    fn clear_selected(&self);

    /// A known flow of TCP or UDP.
    fn flow(&self, protocol: u8, key: &FlowKey) -> Option<Self::Lent<'_, Flow>>;
    /// Room for a new flow.
    fn draft(&self) -> Option<Self::Lent<'_, Draft>>;
    /// Remembers a flow; false where `is_new` asks that there is none yet and there is one, or no room.
    fn remember(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool;
    /// Has the gate scan a connection from this sequence number on; false if it cannot.
    fn start_scan(&self, key: &FlowKey, first_sequence: u32) -> bool;
    /// Tells the node of a flow, in the client's direction.
    fn tell_flow(&self, protocol: u8, key: &FlowKey, flow: &Flow);

    /// The ports of a fragmented packet.
    fn fragment(&self, key: &FragmentKey) -> Option<FragmentPorts>;
    /// Remembers them.
    fn remember_fragment(&self, key: &FragmentKey, ports: &FragmentPorts);
    /// What a source has left; new sources get `fresh`.
    fn rate(&self, key: &RateKey, fresh: &Rate) -> Option<Self::Lent<'_, Rate>>;
    /// Until when a client has proven that it is there.
    fn proof(&self, client: &Address) -> Option<Proof>;
    /// Remembers that.
    fn remember_proof(&self, client: &Address, proof: &Proof);
    /// Takes one from what this CPU may do in this second of ICMP errors and fragments; false where `budget_per_s` is used up.
    fn spend(&self, budget_per_s: u32) -> bool;
    /// The same for rejections. They have their own budget, so that they can't starve path MTU discovery.
    fn spend_on_rejection(&self, budget_per_s: u32) -> bool;
    /// Copies the frame to the node, which sends what `event` asks for; false where `FRAMES` is full.
    fn hand_over(&self, frame: &Self::Frame, event: FrameEvent) -> bool;

    /// The way to a member that was found a moment ago.
    fn known_hop(&self, member: u32) -> Option<Self::Lent<'_, KnownHop>>;
    /// An interface, where `LINKS` has it.
    fn link(&self, interface: u32) -> Option<&Link>;
    /// The kernel's way from one address to another.
    fn route(&self, from: &Address, to: &Address) -> Route;
    /// Tells the node of the next hop whose hardware address the last [`World::route`] has missed. On the way to a client
    /// that happens at a limited rate, because each packet may ask.
    fn tell_neighbour(&self, is_for_client: bool);
    /// Whether clients are asked if they are there. Who explains goes on as if they had answered.
    fn asks(&self) -> bool;
    /// Whether the kernel has a connection of its own for this packet of TCP.
    fn has_connection(&self, key: &FlowKey) -> bool;

    /// Counts of a virtual server.
    fn counts(&self, service: u32) -> Option<Self::Lent<'_, Counts>>;
    /// Counts of a member.
    fn member_counts(&self, member: u32) -> Option<Self::Lent<'_, MemberCounts>>;
    /// Counts a dropped packet: `reason` is a [`Drop`](crate::layout::Drop).
    fn count_drop(&self, service: u32, reason: u32);
    /// Copies the packet as it came, for people to look at.
    fn sample(&self, frame: &Self::Frame, service: u32, settings: &Settings);
}
