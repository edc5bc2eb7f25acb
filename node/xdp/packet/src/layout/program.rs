//! Names of the programs and maps in the eBPF object, for the loader.
//!
//! Invariant: the object is loaded as a whole, and `ballast` tail-calls the other programs by their index in `TAILS`.

/// The entry program, which is attached to interfaces.
pub const ENTRY: &str = "ballast";
/// The slow path, at index [`tail::RECEIVE`]. The entry program does not work without it.
pub const RECEIVE: &str = "ballast_receive";
/// The slow path without side effects. It is run with `BPF_PROG_TEST_RUN` and stores its result in [`EXPLAINED`].
pub const EXPLAIN: &str = "ballast_explain";

/// A byte that the loader sets to 1 on architectures where CPUs see each other's stores in program order, such as x86.
pub const WRITES_IN_ORDER: &str = "WRITES_IN_ORDER";

/// The program array for tail calls.
pub const TAILS: &str = "TAILS";
/// The other tail call programs, each with its index in [`TAILS`].
pub const TAIL_PROGRAMS: &[(u32, &str)] = &[
    (tail::FRAGMENT, "ballast_fragment"),
    (tail::ERROR, "ballast_error"),
    (tail::TOO_BIG, "ballast_too_big"),
    (tail::SYN_CHALLENGE, "ballast_question"),
    (tail::CHALLENGE_RESPONSE, "ballast_answer"),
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

/// Indexes of the programs that only SYN cookies need.
pub const COOKIE_TAILS: &[u32] = &[tail::SYN_CHALLENGE, tail::CHALLENGE_RESPONSE, tail::SPLICED];

/// Indexes into [`TAILS`].
pub mod tail {
    /// IP fragments, and other packets that need the full parser or a checksum over their payload.
    pub const FRAGMENT: u32 = 0;
    /// ICMP errors about packets of flows.
    pub const ERROR: u32 = 1;
    /// Sends ICMP "fragmentation needed" and ICMPv6 "packet too big" errors.
    pub const TOO_BIG: u32 = 2;
    /// Answers a SYN with a SYN cookie or a challenge.
    pub const SYN_CHALLENGE: u32 = 3;
    /// Validates the client's response to a SYN cookie or a challenge.
    pub const CHALLENGE_RESPONSE: u32 = 4;
    /// Connections that began with a SYN cookie.
    pub const SPLICED: u32 = 5;
    /// ICMP errors about encapsulated packets.
    pub const RELAY: u32 = 6;
    /// Source persistence and least connections.
    pub const SELECT: u32 = 7;
    /// TCP resets and ICMP errors for packets that are not forwarded.
    pub const REJECT: u32 = 8;
    /// Packets that the node has to fragment.
    pub const OVERSIZED: u32 = 9;
    /// Frames for a virtual MAC that is not in `OWN_MACS`.
    pub const VIRTUAL_MAC: u32 = 10;
    /// The slow path, for packets that the entry program does not handle.
    pub const RECEIVE: u32 = 11;
    /// The fast path, for frames that have passed the gate.
    pub const FORWARD: u32 = 12;
    /// Finds server names.
    pub const SCAN: u32 = 13;
    /// Bans and server names. It is empty unless they are in use.
    pub const GATE: u32 = 14;
    /// Number of elements in the program array.
    pub const COUNT: u32 = 15;
}

/// Array of one [`Settings`](super::Settings).
pub const SETTINGS: &str = "SETTINGS";
/// Hash map from [`ListenerKey`](super::ListenerKey) to an index into [`SERVICES`], possibly with the flag
/// [`LISTENER_DRAINING`](super::LISTENER_DRAINING).
pub const LISTENERS: &str = "LISTENERS";
/// LPM trie from [`RangeData`](super::RangeData) to the same values as in [`LISTENERS`].
pub const RANGES: &str = "RANGES";
/// Array of [`Service`](super::Service). Index 0 means none.
pub const SERVICES: &str = "SERVICES";
/// Array of [`Pool`](super::Pool). Index 0 is a pool without slots.
pub const POOLS: &str = "POOLS";
/// Array of [`SlotChunk`](super::SlotChunk).
pub const SLOTS: &str = "SLOTS";
/// Array of [`Member`](super::Member). Index 0 means none.
pub const MEMBERS: &str = "MEMBERS";
/// Array of [`SourceAddress`](super::SourceAddress). Index 0 means none.
pub const SOURCES: &str = "SOURCES";
/// LPM trie from [`NetworkData`](super::NetworkData) to an index into [`POOLS`] for region lists, or to 1 for others.
pub const NETWORKS: &str = "NETWORKS";
/// Array of [`Block`](super::Block).
pub const BLOCKS: &str = "BLOCKS";
/// Hash map from interface index to [`Link`](super::Link).
pub const LINKS: &str = "LINKS";
/// Per-CPU array of [`CachedHop`](super::CachedHop), indexed like [`MEMBERS`].
pub const HOPS: &str = "HOPS";
/// Array of the flow table's [`Shape`](crate::table::Shape) and [`Bucket`](crate::table::Bucket)s.
pub const FLOW_BUCKETS: &str = "FLOW_BUCKETS";
/// Array of the flow table's [`Slot`](crate::table::Slot)s.
pub const FLOW_SLOTS: &str = "FLOW_SLOTS";
/// LRU hash map from [`FlowKey`](super::FlowKey) to [`Flow`](super::Flow), for TCP flows that have no slot.
pub const TCP_OVERFLOW: &str = "TCP_OVERFLOW";
/// Like [`TCP_OVERFLOW`], for UDP flows.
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
/// Array of each member's active connections, indexed like [`MEMBERS`]: signed 64-bit counters, updated atomically.
pub const LOADS: &str = "LOADS";
/// Ring buffer of [`FrameEvent`](super::FrameEvent)s.
pub const FRAMES: &str = "FRAMES";
/// Per-CPU array of [`Counts`](super::Counts), indexed like [`SERVICES`].
pub const COUNTS: &str = "COUNTS";
/// Per-CPU array of [`MemberCounts`](super::MemberCounts), indexed like [`MEMBERS`].
pub const MEMBER_COUNTS: &str = "MEMBER_COUNTS";
/// Per-CPU array of [`Drops`](super::Drops), indexed like [`SERVICES`].
pub const DROPS: &str = "DROPS";
/// Ring buffer of [`event`](super::event)s.
pub const EVENTS: &str = "EVENTS";
/// Per-CPU array of one [`Explained`](super::Explained).
pub const EXPLAINED: &str = "EXPLAINED";
/// Array of one [`AddressBits`](super::gate::AddressBits).
pub const GATED: &str = "GATED";
/// LPM trie from [`RangeData`](super::RangeData) to a virtual server's number and flags in the [gate](super::gate).
pub const TARGETS: &str = "TARGETS";
/// LPM trie from a [`ban_key`](super::gate::ban_key) to the ban's expiry time.
pub const BANS: &str = "BANS";
/// Hash map from [`NameKey`](super::gate::NameKey) to the bits of a listed name.
pub const NAMES: &str = "NAMES";
/// Hash map from [`FlowKey`](super::FlowKey) to [`Scan`](super::gate::Scan).
pub const SCANS: &str = "SCANS";
/// Per-CPU array of [`GateCounts`](super::gate::GateCounts).
pub const GATE_COUNTS: &str = "GATE_COUNTS";
