//! The names, keys and values of the eBPF maps that the XDP program shares with the node (user space).
//!
//! Invariant: every type is `repr(C)`, has no padding, and has the same layout on all targets. Addresses and ports are
//! in network byte order, and other integers in host byte order. Any change to a type must increment [`VERSION`]. A
//! node that finds maps of another version recreates them and loses its flows. A new feature therefore adds maps and
//! flags, which the previous release's program ignores during an upgrade.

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

/// Version of the map layout.
pub const VERSION: u32 = 3;

/// Maximum number of virtual servers.
pub const SERVICE_MAX_COUNT: u32 = 16_384;
/// Maximum number of pools. A pool counts once for each mode in which it is used.
pub const POOL_MAX_COUNT: u32 = 16_384;
/// Maximum number of members across all pools.
pub const MEMBER_MAX_COUNT: u32 = 131_072;
/// Maximum number of listeners with a single port.
pub const LISTENER_MAX_COUNT: u32 = 131_072;
/// Maximum number of prefixes that make up port ranges.
pub const RANGE_MAX_COUNT: u32 = 131_072;
/// Maximum number of source addresses for full NAT (SNAT).
pub const SOURCE_MAX_COUNT: u32 = 4_096;
/// Maximum number of networks across all lists and regions.
pub const NETWORK_MAX_COUNT: u32 = 2_097_152;
/// Number of lookup table slots in one element of `SLOTS`.
pub const SLOTS_PER_CHUNK: u32 = 256;
/// Number of elements in `SLOTS`, which take 32 MiB.
pub const CHUNK_MAX_COUNT: u32 = 65_536;

/// Number of elements in `BLOCKS`: one for each IPv4 /16.
pub const BLOCK_MAX_COUNT: u32 = 65_536;
/// Maximum number of interfaces in `LINKS`.
pub const LINK_MAX_COUNT: u32 = 4_096;

/// Flag in a value of `LISTENERS` or `RANGES`, next to the index into `SERVICES`: the port was removed from the virtual
/// server and is draining. Existing flows continue, and packets of new clients are passed to the network stack.
pub const LISTENER_DRAINING: u32 = 1 << 31;

/// Key of `LISTENERS`: a virtual server's address and port.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ListenerKey {
    /// The virtual IP address.
    pub address: Address,
    /// The port, in network byte order.
    pub port: u16,
    /// The IP protocol number: 6 (TCP) or 17 (UDP).
    pub protocol: u8,
    /// Explicit padding, always 0.
    pub zero: u8,
}

/// Key data of the LPM trie `RANGES`. The prefix length is 136 (address and protocol) plus the significant bits of the
/// port. A port range takes a few such prefixes, and the range of all ports takes one.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RangeData {
    /// The virtual IP address.
    pub address: Address,
    /// The IP protocol number.
    pub protocol: u8,
    /// The port, in network byte order.
    pub port: [u8; 2],
    /// Explicit padding, always 0.
    pub zero: u8,
}

/// Key data of the LPM trie `NETWORKS`. The prefix length is 32 (the list ID) plus that of the network.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NetworkData {
    /// ID of the list that contains the network, as in [`Service::deny_list`] and the other list fields. 0 means none.
    pub list: u32,
    /// The network address.
    pub address: Address,
}

/// Element of `BLOCKS`: for each IPv4 /24 in a /16, the deny or allow list that contains it. This avoids the LPM lookup
/// in `NETWORKS` for nearly all source addresses.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block(pub [u8; 256]);

/// Values of [`Block`].
pub mod block {
    /// No list contains any address of the /24.
    pub const NOWHERE: u8 = 0;
    /// The highest list ID that can be stored here. An ID means that this list covers the whole /24 and no other list
    /// overlaps it.
    pub const LIST_MAX: u8 = 254;
    /// Any other case: the address must be looked up in `NETWORKS`.
    pub const MIXED: u8 = 255;
}

/// Forwarding methods.
pub mod mode {
    /// NAT: addresses are translated in both directions.
    pub const NAT: u8 = 1;
    /// Direct routing: the packet is sent to the member's MAC address without translation.
    pub const DR: u8 = 2;
    /// IP-in-IP encapsulation.
    pub const IP_TUNNEL: u8 = 3;
    /// UDP encapsulation (GUE variant 1: the inner packet directly follows the UDP header).
    pub const GUE_TUNNEL: u8 = 4;
}

/// Bits of [`Service::flags`].
pub mod service_flags {
    /// New TCP clients get a SYN cookie or a challenge, and reach a member only after they have answered it.
    pub const COOKIES: u32 = 1;
    /// The destination port is not translated.
    pub const KEEP_PORT: u32 = 1 << 1;
    /// The hash that selects the member excludes the ports, so a client stays with its member.
    pub const BY_SOURCE: u32 = 1 << 2;
    /// Full NAT (SNAT): members see one of the node's addresses instead of the client's.
    pub const OWN_SOURCE: u32 = 1 << 3;
    /// One-packet scheduling: each datagram is balanced separately, and no replies are expected.
    pub const ONE_WAY: u32 = 1 << 4;
    /// `packet_rate` or `flow_rate` limits each source.
    pub const RATES: u32 = 1 << 5;
    /// The virtual server is draining: packets of new clients are passed to the network stack.
    pub const DRAINING: u32 = 1 << 6;
    /// Source persistence: `CLIENTS` records each client's member.
    pub const PERSISTS: u32 = 1 << 7;
    /// One of its pools uses least connections.
    pub const LEAST_CONNECTIONS: u32 = 1 << 8;
    /// Mode `dr` with this node among the members. Other nodes may be members too, so packets leave with a TTL of 1 and
    /// no node forwards them again.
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
    /// Index into `POOLS` of the default pool, for clients that match no region.
    pub pool: u32,
    /// ID of the list of networks whose clients are dropped, or 0 for none.
    pub deny_list: u32,
    /// ID of the list of networks that are allowed, or 0 to allow all. The deny list takes precedence.
    pub allow_list: u32,
    /// ID of the list of networks that have their own pool, or 0 for none. The value in `NETWORKS` is the pool's index.
    pub region_list: u32,
    /// Index into `SOURCES` of the first SNAT address.
    pub source_at: u32,
    /// Number of SNAT addresses.
    pub source_count: u32,
    /// Sustained rate limit for each source, in packets per second. 0 means no limit.
    pub packet_rate: u32,
    /// Burst size of the packet rate limit.
    pub packet_burst: u32,
    /// Sustained rate limit for each source, in new flows per second. 0 means no limit.
    pub flow_rate: u32,
    /// Burst size of the flow rate limit.
    pub flow_burst: u32,
    /// Idle timeout of a flow, in seconds.
    pub idle_s: u32,
    /// Idle timeout of a flow that is not established yet, in seconds.
    pub unanswered_s: u32,
    /// One of [`mode`].
    pub mode: u8,
    /// Prefix length by which IPv4 sources are grouped for rate limits.
    pub ipv4_bits: u8,
    /// Prefix length by which IPv6 sources are grouped for rate limits.
    pub ipv6_bits: u8,
    /// Prefix length by which IPv4 sources are grouped for `BY_SOURCE`.
    pub ipv4_sticky_bits: u8,
    /// Prefix length by which IPv6 sources are grouped for `BY_SOURCE`.
    pub ipv6_sticky_bits: u8,
    /// Explicit padding, always 0.
    pub zero: u8,
    /// UDP port of the members' GUE endpoints, in network byte order.
    pub tunnel_port: u16,
    /// Incremented when a pool's lookup table changes, so that flows are checked against it again. Never 0.
    pub epoch: u32,
}

/// Element of `POOLS`: the lookup table of a pool.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pool {
    /// Index into `SLOTS` of the first chunk, or [`POOL_IS_DOWN`].
    pub chunk_at: u32,
    /// Number of slots: a prime, or 0 if no member accepts new clients.
    pub slot_count: u32,
    /// Base index into `MEMBERS`. Each slot holds an offset from it.
    pub member_at: u32,
}

/// Value of [`Pool::chunk_at`] for a pool without slots: no member is available, so clients are rejected. Any other
/// pool without slots is at its connection limit: packets are dropped, and clients retry.
pub const POOL_IS_DOWN: u32 = u32::MAX;

/// Element of `SLOTS`.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotChunk(pub [u16; SLOTS_PER_CHUNK as usize]);

/// Bits of [`Member::flags`].
pub mod member_flags {
    /// The member's existing flows may continue.
    pub const SERVES: u16 = 1;
    /// The member is up. Without this flag, its UDP flows move to another member.
    pub const IS_UP: u16 = 1 << 1;
}

/// Element of `MEMBERS`.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The member's IP address.
    pub address: Address,
    /// The node's source address on the route to the member. Tunnels use it as the outer source address.
    pub node_address: Address,
    /// Incremented when another member reuses this element, which invalidates the flows of the previous one.
    pub generation: u32,
    /// The member's port, in network byte order.
    pub port: u16,
    /// Bits of [`member_flags`].
    pub flags: u16,
    /// MTU of the route to the member, in bytes.
    pub mtu: u16,
    /// Explicit padding, always 0.
    pub zero: u16,
}

/// Element of `SOURCES`: a source address for full NAT (SNAT).
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceAddress {
    /// The SNAT address.
    pub address: Address,
    /// First port of this node's range, in host byte order. The ranges of different nodes do not overlap.
    pub port_at: u16,
    /// Number of ports in the range.
    pub port_count: u16,
}

/// A resolved next hop: the egress interface and the Ethernet header for it.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hop {
    /// Index of the egress interface, or 0 if it is unknown.
    pub interface: u32,
    /// Destination and source MAC address: the first 12 bytes of the frame.
    pub link: [u32; 3],
    /// VLAN tags in network byte order, outer tag first. 0 means no tag. [`KEPT_TAGS`] as the first tag keeps the tags
    /// that the packet arrived with.
    pub tags: [u32; 2],
}

/// Value in [`Hop::tags`]: the packet keeps its VLAN tags.
pub const KEPT_TAGS: u32 = u32::MAX;

/// Value of `LINKS`: how to transmit on an interface, keyed by the interface index that a FIB lookup returns. For an
/// interface without an entry, the MTU is not checked and frames keep the tags that they arrived with.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// The interface that transmits the frames. For a VLAN this is the lower device.
    pub interface: u32,
    /// The VLAN tags, as in [`Hop::tags`].
    pub tags: [u32; 2],
    /// The MTU, in bytes.
    pub mtu: u32,
}

/// Element of `HOPS`, for each member and CPU: the cached result of the FIB lookup for the member.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CachedHop {
    /// Expiry time, in nanoseconds since boot.
    pub until_ns: u64,
    /// The next hop.
    pub hop: Hop,
}

/// Key of the flow table: the addresses and ports of a packet.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FlowKey {
    /// Source address.
    pub source: Address,
    /// Destination address.
    pub destination: Address,
    /// Source port, in network byte order.
    pub source_port: u16,
    /// Destination port, in network byte order.
    pub destination_port: u16,
}

/// Values of [`Flow::state`].
pub mod flow_state {
    /// Not established yet: the TCP handshake is incomplete, or the member has not replied to a UDP datagram.
    pub const OPENING: u8 = 0;
    /// Established: the client has completed the TCP handshake. A UDP flow is established by the member's reply, or
    /// immediately without NAT.
    pub const OPEN: u8 = 1;
    /// One side has sent a FIN.
    pub const CLOSING: u8 = 2;
    /// The connection was reset, or both sides have sent a FIN.
    pub const CLOSED: u8 = 3;
    /// The client has returned a valid SYN cookie, and the SYN to the member awaits its SYN-ACK.
    pub const CONNECTING: u8 = 4;

    /// Whether a flow in this state is an active connection: neither side has closed it.
    #[inline(always)]
    pub const fn is_active(state: u8) -> bool {
        state & !1 != CLOSING
    }
}

/// Bits of [`Flow::flags`].
pub mod flow_flags {
    /// The reply direction, from member to client. Without this flag, the entry is for the original direction.
    pub const TO_CLIENT: u8 = 1;
    /// NAT: the packet's addresses and ports are rewritten.
    pub const TRANSLATED: u8 = 1 << 1;
    /// The connection began with a SYN cookie, so sequence numbers are translated between client and member.
    pub const SPLICED: u8 = 1 << 2;
    /// This node syncs the flow to its peers.
    pub const SYNCED: u8 = 1 << 3;
    /// The flow was synced from a peer, and none of its packets has arrived here yet.
    pub const FROM_PEER: u8 = 1 << 4;
    /// A user-space worker owns the session, so its packets are passed to the network stack.
    pub const LOCAL: u8 = 1 << 5;
    /// The sender in this direction has sent a FIN.
    pub const FIN_SEEN: u8 = 1 << 6;
    /// It counts in `LOADS` while it is active.
    pub const COUNTED: u8 = 1 << 7;
}

/// Value of the flow table. NAT has one for each direction.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flow {
    /// The addresses and ports after translation, if the flow is `TRANSLATED`.
    pub translated_key: FlowKey,
    /// The return hop to the client, learned from the client's latest packet.
    pub return_hop: Hop,
    /// Index into `MEMBERS`.
    pub member: u32,
    /// The member's generation when it was selected.
    pub generation: u32,
    /// Index into `SERVICES`.
    pub service: u32,
    /// The [`Service::epoch`] at which the member was last checked against the lookup table, or 0 if it never was.
    pub epoch: u32,
    /// Arrival time of the latest packet, in seconds since boot.
    pub seen_s: u32,
    /// Offset that translates the member's sequence numbers into those that the client sees.
    pub sequence_delta: u32,
    /// Offset that translates the member's TCP timestamps into those that the client sees.
    pub timestamp_delta: u32,
    /// One of [`flow_state`].
    pub state: u8,
    /// Bits of [`flow_flags`].
    pub flags: u8,
    /// The member's window scale minus the window scale that was advertised to the client.
    pub window_shift: i8,
    /// One of [`mode`]. A flow keeps its initial mode when the virtual server's mode changes.
    pub mode: u8,
}

/// Key of `FRAGMENTS`: identifies the datagram that a fragment belongs to.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FragmentKey {
    /// Source address.
    pub source: Address,
    /// Destination address.
    pub destination: Address,
    /// The Identification field.
    pub id: u32,
    /// The IP protocol number.
    pub protocol: u32,
}

/// Value of `FRAGMENTS`: the ports, which only the first fragment carries.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FragmentPorts {
    /// Source port, in network byte order.
    pub source_port: u16,
    /// Destination port, in network byte order.
    pub destination_port: u16,
}

/// Value of `PROVEN`, keyed by address: a client in mode `dr` or `tunnel` that has answered a SYN challenge with a RST.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Proof {
    /// Time until which the client is not challenged again, in seconds since boot.
    pub until_s: u32,
}

/// Key of `RATES`: a source network of a virtual server.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RateKey {
    /// The source address, masked to the configured prefix length.
    pub address: Address,
    /// Index into `SERVICES`.
    pub service: u32,
}

/// Value of `RATES`: the token buckets of a source.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    /// Time of the last refill, in nanoseconds since boot.
    pub at_ns: u64,
    /// Tokens for packets, in millionths of a packet.
    pub packets: u64,
    /// Tokens for new flows, in millionths of a flow.
    pub flows: u64,
}

/// Element of `COUNTS`, for each virtual server and CPU.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Packets forwarded from clients to members.
    pub packets_in: u64,
    /// Bytes forwarded to members, including IP headers.
    pub bytes_in: u64,
    /// Packets forwarded from members to clients.
    pub packets_out: u64,
    /// Bytes forwarded to clients, including IP headers.
    pub bytes_out: u64,
    /// New flows.
    pub flows: u64,
    /// Flows that became established.
    pub opened: u64,
    /// SYN cookies and challenges sent.
    pub cookies_sent: u64,
    /// Valid responses to SYN cookies and challenges.
    pub cookies_good: u64,
}

/// Element of `MEMBER_COUNTS`, for each member and CPU.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberCounts {
    /// Packets forwarded to the member.
    pub packets_in: u64,
    /// Bytes forwarded to the member.
    pub bytes_in: u64,
    /// New flows.
    pub flows: u64,
    /// Flows that have closed.
    pub ended: u64,
}

/// Why a packet was dropped. The value is an index into an element of `DROPS`.
#[repr(u32)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Drop {
    /// No member accepts new clients.
    NoMember = 0,
    /// The source is on the deny list, or not on the allow list.
    Denied = 1,
    /// The source exceeded its packet rate limit.
    PacketRate = 2,
    /// The source exceeded its rate limit for new flows.
    FlowRate = 3,
    /// The packet is invalid, for example because of an illegal combination of TCP flags or inconsistent lengths.
    Malformed = 4,
    /// The first fragment has not arrived, or its entry was evicted. The virtual server is then unknown, so the
    /// fragment is counted under index 0 and passed to the network stack.
    Fragment = 5,
    /// The per-CPU rate limit for ICMP errors and fragments was exceeded.
    Budget = 6,
    /// The packet exceeds the MTU of the next hop, and its sender was sent an ICMP error.
    TooBig = 7,
    /// There is no route to the member, its MAC address is not resolved yet, or the TTL has expired.
    NoRoute = 8,
    /// The SNAT ports are exhausted.
    NoPort = 9,
    /// The packet acknowledges an invalid or expired SYN cookie.
    BadCookie = 10,
    /// The handshake with the member is still in progress. The client will retransmit the packet.
    Asking = 11,
    /// The flow table is full.
    NoRoom = 12,
}

/// Number of drop reasons.
pub const DROP_COUNT: usize = 13;

/// Element of `DROPS`, for each virtual server and CPU: packets by [`Drop`].
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drops(pub [u64; DROP_COUNT]);

/// Values of [`Explained::verdict`].
pub mod verdict {
    /// The packet is passed to the network stack.
    pub const PASSED: u32 = 0;
    /// The packet is transmitted, either to a member or back to its sender.
    pub const SENT: u32 = 1;
    /// The packet is dropped.
    pub const DROPPED: u32 = 2;
}

/// The only element of the per-CPU array `EXPLAINED`: the result of the latest run of `ballast_explain` on that CPU.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Explained {
    /// One of [`verdict`].
    pub verdict: u32,
    /// The reason for a drop: a [`Drop`].
    pub reason: u32,
    /// Index into `SERVICES`, or 0 for none.
    pub service: u32,
    /// Index into `POOLS`, if a pool was consulted for a member.
    pub pool: u32,
    /// Index into `MEMBERS`, or 0 for none.
    pub member: u32,
    /// 1 if the packet matched an existing flow.
    pub has_flow: u32,
    /// 1 if the client would get a SYN cookie or a challenge.
    pub is_asked: u32,
    /// 1 if the persistence table has a usable entry for the client.
    pub is_persistent: u32,
}
