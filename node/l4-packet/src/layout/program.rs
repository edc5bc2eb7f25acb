//! The names in the program's object, for who loads it.
//!
//! Invariant: the program is loaded as a whole; `ballast` calls the others by their place in `TAILS`.

/// What interfaces are given.
pub const ENTRY: &str = "ballast";
/// The long way, at [`tail::RECEIVE`]. The entry is of no use without it.
pub const RECEIVE: &str = "ballast_receive";
/// The same without a trace; it is run by hand, and leaves what it decided in [`EXPLAINED`].
pub const EXPLAIN: &str = "ballast_explain";

/// A byte that the loader sets to 1 where CPUs see each other's writes in the order in which they were made, as on x86.
pub const WRITES_IN_ORDER: &str = "WRITES_IN_ORDER";

/// The array of programs that others go on in.
pub const TAILS: &str = "TAILS";
/// Each other place of [`TAILS`] with the program that belongs there.
pub const TAIL_PROGRAMS: &[(u32, &str)] = &[
    (tail::FRAGMENT, "ballast_fragment"),
    (tail::ERROR, "ballast_error"),
    (tail::TOO_BIG, "ballast_too_big"),
    (tail::QUESTION, "ballast_question"),
    (tail::ANSWER, "ballast_answer"),
    (tail::SPLICED, "ballast_spliced"),
    (tail::RELAY, "ballast_relay"),
    (tail::SELECT, "ballast_select"),
    (tail::REJECT, "ballast_reject"),
    (tail::OVERSIZED, "ballast_oversized"),
    (tail::VIRTUAL_MAC, "ballast_virtual_mac"),
];

/// The gate's programs, which are loaded when first needed. The last one turns it on.
pub const GATE_PROGRAMS: [(u32, &str); 3] = [
    (tail::FORWARD, "ballast_forward"),
    (tail::SCAN, "ballast_scan"),
    (tail::GATE, "ballast_gate"),
];

/// Places of the programs that only cookies need.
pub const COOKIE_TAILS: &[u32] = &[tail::QUESTION, tail::ANSWER, tail::SPLICED];

/// Places in [`TAILS`].
pub mod tail {
    /// Parts of a packet.
    pub const FRAGMENT: u32 = 0;
    /// ICMP errors about packets of flows.
    pub const ERROR: u32 = 1;
    /// Tells a client that its packets are too large.
    pub const TOO_BIG: u32 = 2;
    /// Asks clients whether they are there.
    pub const QUESTION: u32 = 3;
    /// Hears their answers.
    pub const ANSWER: u32 = 4;
    /// Flows that a cookie began.
    pub const SPLICED: u32 = 5;
    /// ICMP errors about tunnels.
    pub const RELAY: u32 = 6;
    /// Source persistence and least connections.
    pub const SELECT: u32 = 7;
    /// TCP resets and ICMP errors for packets that are not forwarded.
    pub const REJECT: u32 = 8;
    /// Packets that the node has to fragment.
    pub const OVERSIZED: u32 = 9;
    /// Frames for a virtual MAC that is not in `OWN_MACS`.
    pub const VIRTUAL_MAC: u32 = 10;
    /// The long way, for what the entry does not decide.
    pub const RECEIVE: u32 = 11;
    /// The fast path, for frames that have passed the gate.
    pub const FORWARD: u32 = 12;
    /// Finds server names.
    pub const SCAN: u32 = 13;
    /// Bans and server names. It is empty unless they are in use.
    pub const GATE: u32 = 14;
    /// How many places there are.
    pub const COUNT: u32 = 15;
}

/// Array of one [`Settings`](super::Settings).
pub const SETTINGS: &str = "SETTINGS";
/// Hash map from [`ListenerKey`](super::ListenerKey) to a place in [`SERVICES`], with
/// [`LISTENER_LEAVES`](super::LISTENER_LEAVES).
pub const LISTENERS: &str = "LISTENERS";
/// Trie from [`RangeData`](super::RangeData) to the same.
pub const RANGES: &str = "RANGES";
/// Array of [`Service`](super::Service); 0 is none.
pub const SERVICES: &str = "SERVICES";
/// Array of [`Pool`](super::Pool); 0 is the one without slots.
pub const POOLS: &str = "POOLS";
/// Array of [`SlotChunk`](super::SlotChunk).
pub const SLOTS: &str = "SLOTS";
/// Array of [`Member`](super::Member); 0 is none.
pub const MEMBERS: &str = "MEMBERS";
/// Array of [`SourceAddress`](super::SourceAddress); 0 is none.
pub const SOURCES: &str = "SOURCES";
/// Trie from [`NetworkData`](super::NetworkData) to a `u32`: in lists of regions the place in [`POOLS`], else 1.
pub const NETWORKS: &str = "NETWORKS";
/// Array of [`Block`](super::Block).
pub const BLOCKS: &str = "BLOCKS";
/// Hash map from the number of an interface to [`Link`](super::Link).
pub const LINKS: &str = "LINKS";
/// Array by CPU of [`KnownHop`](super::KnownHop), by place in [`MEMBERS`].
pub const HOPS: &str = "HOPS";
/// Array of the flow table's [`Shape`](crate::table::Shape) and [`Bucket`](crate::table::Bucket)s.
pub const FLOW_BUCKETS: &str = "FLOW_BUCKETS";
/// Array of its [`Slot`](crate::table::Slot)s.
pub const FLOW_SLOTS: &str = "FLOW_SLOTS";
/// LRU hash map from [`FlowKey`](super::FlowKey) to [`Flow`](super::Flow), for flows of TCP that have no slot.
pub const TCP_OVERFLOW: &str = "TCP_OVERFLOW";
/// The same for UDP.
pub const UDP_OVERFLOW: &str = "UDP_OVERFLOW";
/// LRU hash map from [`FragmentKey`](super::FragmentKey) to [`FragmentPorts`](super::FragmentPorts).
pub const FRAGMENTS: &str = "FRAGMENTS";
/// LRU hash map from [`RateKey`](super::RateKey) to [`Rate`](super::Rate).
pub const RATES: &str = "RATES";
/// LRU hash map from [`Address`](super::Address) to [`Proof`](super::Proof).
pub const PROVEN: &str = "PROVEN";
/// Hash map whose keys are the node's [`Mac`](super::Mac) addresses.
pub const OWN_MACS: &str = "OWN_MACS";
/// Hash map from [`Selection::key`](super::Selection::key) to [`Selection`](super::Selection).
pub const SELECTIONS: &str = "SELECTIONS";
/// Hash map from [`ClientKey`](super::ClientKey) to [`Client`](super::Client).
pub const CLIENTS: &str = "CLIENTS";
/// Array of each member's active connections, by place in [`MEMBERS`]: signed 64-bit numbers that are changed atomically.
pub const LOADS: &str = "LOADS";
/// Ring buffer of [`FrameEvent`](super::FrameEvent)s.
pub const FRAMES: &str = "FRAMES";
/// Array by CPU of [`Counts`](super::Counts), by place in [`SERVICES`].
pub const COUNTS: &str = "COUNTS";
/// Array by CPU of [`MemberCounts`](super::MemberCounts), by place in [`MEMBERS`].
pub const MEMBER_COUNTS: &str = "MEMBER_COUNTS";
/// Array by CPU of [`Drops`](super::Drops), by place in [`SERVICES`].
pub const DROPS: &str = "DROPS";
/// Ring buffer of [`event`](super::event)s.
pub const EVENTS: &str = "EVENTS";
/// Array by CPU of one [`Explained`](super::Explained).
pub const EXPLAINED: &str = "EXPLAINED";
/// Array of one [`AddressBits`](super::gate::AddressBits).
pub const GATED: &str = "GATED";
/// Trie from [`RangeData`](super::RangeData) to a virtual server's number and flags in the [gate](super::gate).
pub const TARGETS: &str = "TARGETS";
/// Trie from a [`ban_key`](super::gate::ban_key) to the end of the ban.
pub const BANS: &str = "BANS";
/// Hash map from [`NameKey`](super::gate::NameKey) to the bits of a listed name.
pub const NAMES: &str = "NAMES";
/// Hash map from [`FlowKey`](super::FlowKey) to [`Scan`](super::gate::Scan).
pub const SCANS: &str = "SCANS";
/// Array by CPU of [`GateCounts`](super::gate::GateCounts).
pub const GATE_COUNTS: &str = "GATE_COUNTS";
