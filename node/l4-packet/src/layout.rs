//! What the eBPF program and the node write into the same maps: names, keys and values.
//!
//! Invariant: every type is `repr(C)` without padding, and the same for all targets; numbers are in the machine's order,
//! but for addresses and ports, which stand as in packets. Whoever changes a type raises [`VERSION`]: a node that finds
//! maps of another version makes new ones, and loses its flows. So a feature adds maps and flags, which the program of the
//! previous release ignores during an upgrade.

mod address;
pub mod gate;
mod hop;
mod mac;
#[cfg(feature = "node")]
mod pods;
pub mod program;
mod records;
mod selection;
mod settings;
#[cfg(test)]
mod tests;

pub use address::Address;
pub use mac::Mac;
pub use records::{
    FlowEvent, FrameEvent, NeighbourEvent, SAMPLE_MAX_BYTES, SampleEvent, event, frame_event,
};
pub use selection::{
    CANDIDATES_PER_PAGE, CLIENT_PROTOCOL, Candidate, Client, ClientKey, Selection,
};
pub use settings::Settings;

/// The version of everything below.
pub const VERSION: u32 = 3;

/// Most virtual servers.
pub const SERVICE_MAX_COUNT: u32 = 16_384;
/// Most pools, in each mode that they are used in.
pub const POOL_MAX_COUNT: u32 = 16_384;
/// Most members of all pools together.
pub const MEMBER_MAX_COUNT: u32 = 131_072;
/// Most addresses with ports that stand alone.
pub const LISTENER_MAX_COUNT: u32 = 131_072;
/// Most prefixes that ranges of ports are made of.
pub const RANGE_MAX_COUNT: u32 = 131_072;
/// Most addresses that clients of full NAT may be given.
pub const SOURCE_MAX_COUNT: u32 = 4_096;
/// Most networks in lists and regions together.
pub const NETWORK_MAX_COUNT: u32 = 2_097_152;
/// Slots of lookup tables that stand in one element of `SLOTS`.
pub const SLOTS_PER_CHUNK: u32 = 256;
/// Elements of `SLOTS`: 32 MiB.
pub const CHUNK_MAX_COUNT: u32 = 65_536;

/// Elements of `BLOCKS`: one for each IPv4 /16.
pub const BLOCK_MAX_COUNT: u32 = 65_536;
/// Most interfaces that stand for others.
pub const LINK_MAX_COUNT: u32 = 4_096;

/// Bit in what `LISTENERS` and `RANGES` have, beside the place in `SERVICES`: the port is no longer the virtual server's.
/// Flows go on; packets of new clients are left to the kernel.
pub const LISTENER_LEAVES: u32 = 1 << 31;

/// Key of `LISTENERS`: a virtual server's address and port.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ListenerKey {
    /// The address.
    pub address: Address,
    /// The port, as in packets.
    pub port: u16,
    /// The protocol's number: 6 or 17.
    pub protocol: u8,
    /// 0.
    pub zero: u8,
}

/// Data of `RANGES`, whose key has in front how many of its leading bits count: 136 and those of the port. A range of
/// ports is a few such prefixes; all ports are one.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RangeData {
    /// The address.
    pub address: Address,
    /// The protocol's number.
    pub protocol: u8,
    /// The port, the higher byte first.
    pub port: [u8; 2],
    /// 0.
    pub zero: u8,
}

/// Data of `NETWORKS`, whose key has in front how many leading bits count: 32 and those of the network.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NetworkData {
    /// Which list the network stands in: [`Service::deny_list`] and its sisters. 0 is none.
    pub list: u32,
    /// Its first address.
    pub address: Address,
}

/// Element of `BLOCKS`: of each IPv4 /24 in a /16, in which deny or allow list it stands. It spares nearly all sources the
/// search in `NETWORKS`.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block(pub [u8; 256]);

/// Values of [`Block`].
pub mod block {
    /// No list has any of its addresses.
    pub const NOWHERE: u8 = 0;
    /// Greatest number of a list that stands here itself: that list has all of its addresses, and no other list has one.
    pub const LIST_MAX: u8 = 254;
    /// Anything else: `NETWORKS` has to be asked.
    pub const MIXED: u8 = 255;
}

/// How packets reach members.
pub mod mode {
    /// By new addresses, there and back.
    pub const NAT: u8 = 1;
    /// As they came, to the member's hardware address.
    pub const DR: u8 = 2;
    /// In another IP packet.
    pub const IP_TUNNEL: u8 = 3;
    /// In a UDP datagram (GUE, variant 1: the inner packet follows the UDP header at once).
    pub const GUE_TUNNEL: u8 = 4;
}

/// Bits of [`Service::flags`].
pub mod service_flags {
    /// New TCP clients are answered by cookies; members hear of them once they have answered.
    pub const COOKIES: u32 = 1;
    /// Members are reached at the port that the client came to.
    pub const KEEP_PORT: u32 = 1 << 1;
    /// The client's port does not count for the choice of a member: clients stay with theirs.
    pub const BY_SOURCE: u32 = 1 << 2;
    /// Members see an address of the node instead of the client's: full NAT.
    pub const OWN_SOURCE: u32 = 1 << 3;
    /// Each datagram has a choice of its own, and answers are not waited for.
    pub const ONE_WAY: u32 = 1 << 4;
    /// Sources are limited by `packet_rate` or `flow_rate`.
    pub const RATES: u32 = 1 << 5;
    /// It is on its way out: packets of new clients are left to the kernel.
    pub const LEAVING: u32 = 1 << 6;
    /// Source persistence: `CLIENTS` records each client's member.
    pub const PERSISTS: u32 = 1 << 7;
    /// One of its pools uses least connections.
    pub const LEAST_CONNECTIONS: u32 = 1 << 8;
    /// Mode `dr` with this node among the members. Other nodes may be members too, so packets leave with a TTL of 1 and no node
    /// forwards them again.
    pub const LAST_HOP: u32 = 1 << 9;
    /// A packet goes to the member that its QUIC connection ID names.
    pub const QUIC_LB: u32 = 1 << 10;
    /// New connections get an entry in `SCANS`.
    pub const SERVER_NAMES: u32 = 1 << 11;

    /// With any of these, the lookup table alone does not select the member.
    pub const SELECTS: u32 = PERSISTS | LEAST_CONNECTIONS | QUIC_LB;
}

/// Element of `SERVICES`: a virtual server.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// Bits of [`service_flags`].
    pub flags: u32,
    /// Its pool, in `POOLS`, for clients of no region.
    pub pool: u32,
    /// The list of networks whose clients are dropped; 0: none.
    pub deny_list: u32,
    /// The list of networks that alone are let in, unless the other one has them too; 0: all are.
    pub allow_list: u32,
    /// The list of networks with a pool of their own: what `NETWORKS` has is the pool. 0: none.
    pub region_list: u32,
    /// Its first address for full NAT, in `SOURCES`.
    pub source_at: u32,
    /// How many it has.
    pub source_count: u32,
    /// Packets per second that a source may send in the long run; 0: no limit.
    pub packet_rate: u32,
    /// Those that may come at once.
    pub packet_burst: u32,
    /// The same of new flows.
    pub flow_rate: u32,
    /// The same of new flows.
    pub flow_burst: u32,
    /// Longest silence of a flow, in s.
    pub idle_s: u32,
    /// The same while its member has not answered.
    pub unanswered_s: u32,
    /// One of [`mode`].
    pub mode: u8,
    /// Leading bits of an IPv4 address that make a source for limits.
    pub ipv4_bits: u8,
    /// The same for IPv6.
    pub ipv6_bits: u8,
    /// Leading bits of an IPv4 address that count for `BY_SOURCE`.
    pub ipv4_sticky_bits: u8,
    /// The same for IPv6.
    pub ipv6_sticky_bits: u8,
    /// 0.
    pub zero: u8,
    /// The UDP port of members' ends of a GUE tunnel, as in packets.
    pub tunnel_port: u16,
    /// Rises after the table of one of its pools has changed: flows are compared with it once more. Never 0.
    pub epoch: u32,
}

/// Element of `POOLS`: the lookup table of a pool.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pool {
    /// The first slot, in elements of `SLOTS`; or [`POOL_IS_DOWN`].
    pub chunk_at: u32,
    /// Slots, a prime; 0 where no member takes new clients.
    pub slot_count: u32,
    /// Its first member, in `MEMBERS`: slots hold the distance from there.
    pub member_at: u32,
}

/// In [`Pool::chunk_at`] of a pool without slots: no member is available, so clients are rejected. Without it the pool is at its
/// connection limit: packets are dropped, and clients retry.
pub const POOL_IS_DOWN: u32 = u32::MAX;

/// Element of `SLOTS`.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotChunk(pub [u16; SLOTS_PER_CHUNK as usize]);

/// Bits of [`Member::flags`].
pub mod member_flags {
    /// Flows that it has may go on.
    pub const SERVES: u16 = 1;
    /// It is up: flows of UDP that it has leave it otherwise.
    pub const IS_UP: u16 = 1 << 1;
}

/// Element of `MEMBERS`.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Where it is.
    pub address: Address,
    /// The node's address towards it, which packets in a tunnel come from.
    pub node_address: Address,
    /// Rises when another member takes this element: a flow of the one before is none of this one's.
    pub generation: u32,
    /// Its port, as in packets.
    pub port: u16,
    /// Bits of [`member_flags`].
    pub flags: u16,
    /// Largest IP packet on the way to it, in bytes.
    pub mtu: u16,
    /// 0.
    pub zero: u16,
}

/// Element of `SOURCES`: an address that clients of full NAT are given.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceAddress {
    /// The address.
    pub address: Address,
    /// This node's first port, in the machine's order: other nodes have other ports.
    pub port_at: u16,
    /// How many it has.
    pub port_count: u16,
}

/// Where a frame goes on the wire.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hop {
    /// The interface; 0: not known.
    pub interface: u32,
    /// To whom, and from whom: the first 12 bytes of its frames.
    pub link: [u32; 3],
    /// Its VLAN tags, the outer one first, as in packets: 0 is none, [`KEPT_TAGS`] in the first one those that the packet
    /// came with.
    pub tags: [u32; 2],
}

/// In [`Hop::tags`]: the packet keeps what it has.
pub const KEPT_TAGS: u32 = u32::MAX;

/// Value of `LINKS`, by the number of an interface that the kernel's routes name: what its frames look like on the
/// machine's wire. Interfaces that do not stand there send frames of any length, with the tags that they came with.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// The interface that sends them: the one below, where it is a VLAN.
    pub interface: u32,
    /// Their VLAN tags, as in [`Hop::tags`].
    pub tags: [u32; 2],
    /// Its largest IP packet, in bytes.
    pub mtu: u32,
}

/// Element of `HOPS`, for each member and CPU: the way to it as the kernel's routes had it a moment ago.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KnownHop {
    /// Until when it holds, in ns since the machine started.
    pub until_ns: u64,
    /// The way.
    pub hop: Hop,
}

/// Key of the flow table: what a packet says of itself.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FlowKey {
    /// From where.
    pub source: Address,
    /// To where.
    pub destination: Address,
    /// From which port, as in packets.
    pub source_port: u16,
    /// To which port, as in packets.
    pub destination_port: u16,
}

/// Values of [`Flow::state`], in the order in which they come.
pub mod flow_state {
    /// The member has not answered.
    pub const OPENING: u8 = 0;
    /// The client is known to be there: it has answered the member's answer.
    pub const OPEN: u8 = 1;
    /// One side has said that it ends.
    pub const CLOSING: u8 = 2;
    /// It was reset, or both sides have ended.
    pub const CLOSED: u8 = 3;
    /// The client has answered a cookie; the member is being asked.
    pub const ASKING: u8 = 4;

    /// Whether a flow in this state is an active connection: neither side has closed it.
    #[inline(always)]
    pub const fn is_active(state: u8) -> bool {
        state & !1 != CLOSING
    }
}

/// Bits of [`Flow::flags`].
pub mod flow_flags {
    /// From the member to the client; else from the client to the member.
    pub const TO_CLIENT: u8 = 1;
    /// Its addresses are written anew.
    pub const TRANSLATED: u8 = 1 << 1;
    /// The client knows other sequence numbers than the member: a cookie began it.
    pub const SPLICED: u8 = 1 << 2;
    /// Other nodes are told of it.
    pub const TOLD: u8 = 1 << 3;
    /// Another node told of it, and no packet of it has come here yet.
    pub const HEARD: u8 = 1 << 4;
    /// A worker has it: its packets are left to the kernel.
    pub const LOCAL: u8 = 1 << 5;
    /// Who sends in this direction has said that it ends.
    pub const ENDED: u8 = 1 << 6;
    /// It counts in `LOADS` while it is active.
    pub const COUNTED: u8 = 1 << 7;
}

/// Value of the flow table. NAT has one for each direction.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flow {
    /// What the packet says of itself afterwards, where it is `TRANSLATED`.
    pub becomes: FlowKey,
    /// The way back to the client: where its last packet came from.
    pub back: Hop,
    /// The member, in `MEMBERS`.
    pub member: u32,
    /// The member's generation when it was chosen.
    pub generation: u32,
    /// The virtual server, in `SERVICES`.
    pub service: u32,
    /// The [`Service::epoch`] at which the member was last compared with the table; 0: never.
    pub epoch: u32,
    /// When its last packet came, in s since the machine started.
    pub seen_s: u32,
    /// What the member's sequence numbers lack of those that the client knows.
    pub sequence_delta: u32,
    /// The same of timestamps.
    pub time_delta: u32,
    /// One of [`flow_state`].
    pub state: u8,
    /// Bits of [`flow_flags`].
    pub flags: u8,
    /// By how much the member's windows are shifted further than the client was told.
    pub window_shift: i8,
    /// One of [`mode`]: how it began, which it keeps when its virtual server changes.
    pub mode: u8,
}

/// Key of `FRAGMENTS`: which packet a fragment belongs to.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FragmentKey {
    /// From where.
    pub source: Address,
    /// To where.
    pub destination: Address,
    /// Its identification.
    pub id: u32,
    /// The protocol's number.
    pub protocol: u32,
}

/// Value of `FRAGMENTS`: the ports that stand in the first one alone.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FragmentPorts {
    /// From which port, as in packets.
    pub source_port: u16,
    /// To which port, as in packets.
    pub destination_port: u16,
}

/// Value of `PROVEN`, by address: a client of `dr` or `tunnel` that has answered a wrong acknowledgement.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Proof {
    /// Until when it needs no other, in s since the machine started.
    pub until_s: u32,
}

/// Key of `RATES`: a source of a virtual server.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RateKey {
    /// The source's first address.
    pub address: Address,
    /// The virtual server, in `SERVICES`.
    pub service: u32,
}

/// Value of `RATES`: what a source has left.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    /// When it was last filled up, in ns since the machine started.
    pub at_ns: u64,
    /// Packets, in millionths.
    pub packets: u64,
    /// New flows, in millionths.
    pub flows: u64,
}

/// Element of `COUNTS`, for each virtual server and CPU.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Packets from clients that went to members.
    pub packets_in: u64,
    /// Their bytes, from the IP header on.
    pub bytes_in: u64,
    /// Packets from members that went to clients.
    pub packets_out: u64,
    /// Their bytes.
    pub bytes_out: u64,
    /// New flows.
    pub flows: u64,
    /// Flows whose client has answered.
    pub opened: u64,
    /// Clients that were sent a cookie.
    pub cookies_sent: u64,
    /// Cookies that came back.
    pub cookies_good: u64,
}

/// Element of `MEMBER_COUNTS`, for each member and CPU.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberCounts {
    /// Packets that went to it.
    pub packets_in: u64,
    /// Their bytes.
    pub bytes_in: u64,
    /// New flows.
    pub flows: u64,
    /// Flows that have ended.
    pub ended: u64,
}

/// Why a packet was dropped; its place in an element of `DROPS`.
#[repr(u32)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Drop {
    /// No member takes new clients.
    NoMember = 0,
    /// Its source is on the deny list, or not on the allow list.
    Denied = 1,
    /// Its source sends more packets than it may.
    PacketRate = 2,
    /// Its source opens more flows than it may.
    FlowRate = 3,
    /// It is no packet that anybody sends in earnest: flags that exclude each other, lengths that don't fit.
    Malformed = 4,
    /// The first fragment has not come, or was forgotten. Nobody knows then whose it is: it is counted for the virtual server 0,
    /// and left to the kernel.
    Fragment = 5,
    /// More ICMP errors or fragments came than are looked at.
    Budget = 6,
    /// It is too large for the way to its member, and the client was told.
    TooBig = 7,
    /// The kernel knows no way to the member, or not its hardware address yet; or the TTL has expired.
    NoRoute = 8,
    /// No port is left at the addresses of full NAT.
    NoPort = 9,
    /// It answers a cookie that was never sent, or too long ago.
    BadCookie = 10,
    /// The member is being asked: the client sends it again.
    Asking = 11,
    /// The flow table has no room.
    NoRoom = 12,
}

/// How many reasons there are.
pub const DROP_COUNT: usize = 13;

/// Element of `DROPS`, for each virtual server and CPU: packets by [`Drop`].
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drops(pub [u64; DROP_COUNT]);

/// What [`Explained::verdict`] says.
pub mod verdict {
    /// The packet is left to the kernel.
    pub const PASSED: u32 = 0;
    /// It is sent: to a member, or back to where it came from.
    pub const SENT: u32 = 1;
    /// It is dropped.
    pub const DROPPED: u32 = 2;
}

/// The one element of `EXPLAINED`, for each CPU: what `ballast_explain` made of its last packet there.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Explained {
    /// One of [`verdict`].
    pub verdict: u32,
    /// Why it is dropped, a [`Drop`].
    pub reason: u32,
    /// The virtual server, in `SERVICES`; 0: none.
    pub service: u32,
    /// The pool, in `POOLS`, where it was asked for a member.
    pub pool: u32,
    /// The member, in `MEMBERS`; 0: none.
    pub member: u32,
    /// 1 where the flow was known.
    pub has_flow: u32,
    /// 1 where the client is asked to prove that it is there, by a cookie or a wrong acknowledgement.
    pub is_asked: u32,
    /// 1 where the persistence table has a usable entry for the client.
    pub is_persistent: u32,
}
