//! The maps that the XDP program shares with the node. `ballast_l4_packet::layout` defines their names and types.
//!
//! Invariant: the sizes suit large sites. The node creates smaller maps where it needs less.

use aya_ebpf::bindings::{BPF_F_MMAPABLE, BPF_F_NO_PREALLOC, bpf_fib_lookup};
use aya_ebpf::btf_maps::{Array, HashMap, LpmTrie, LruHashMap, PerCpuArray, ProgramArray, RingBuf};
use aya_ebpf::macros::btf_map;
use ballast_l4_packet::flow::Draft;
use ballast_l4_packet::layout::gate::{
    AddressBits, ENTRY_MAX_COUNT, GateCounts, NameKey, SCAN_MAX_COUNT, Scan,
};
use ballast_l4_packet::layout::{
    Address, BLOCK_MAX_COUNT, Block, CHUNK_MAX_COUNT, CachedHop, Client, ClientKey, Counts, Drops,
    Explained, Flow, FlowKey, FragmentKey, FragmentPorts, LINK_MAX_COUNT, LISTENER_MAX_COUNT, Link,
    ListenerKey, MEMBER_MAX_COUNT, Mac, Member, MemberCounts, NETWORK_MAX_COUNT, NetworkData,
    POOL_MAX_COUNT, Pool, Proof, RANGE_MAX_COUNT, RangeData, Rate, RateKey, SERVICE_MAX_COUNT,
    SOURCE_MAX_COUNT, Selection, Service, Settings, SlotChunk, SourceAddress, program::tail,
};
use ballast_l4_packet::rate::Budget;
use ballast_l4_packet::table::Slot;

use crate::memo::CpuMemo;

/// Placeholder size of the flow table's maps. The node always overrides it.
const SIZED_BY_NODE: usize = 1;
/// The node accesses such an array through `mmap`.
const SHARED: usize = BPF_F_MMAPABLE as usize;
/// Such a hash map is not preallocated: its elements take memory only while they exist.
const ON_DEMAND: usize = BPF_F_NO_PREALLOC as usize;
/// Entries of the persistence table, unless the node sets its size.
const CLIENT_MAX_COUNT: usize = 1_024;
/// Maximum number of rate-limited sources, and of clients that have answered a challenge.
const SOURCE_SEEN_MAX_COUNT: usize = 262_144;
/// Maximum number of fragmented datagrams that are tracked at once.
const FRAGMENT_MAX_COUNT: usize = 16_384;
/// Size of the ring buffer for events, in bytes.
const EVENT_BYTES: usize = 4 << 20;
/// Size of the ring buffer for frames that the node sends, in bytes.
const FRAME_BYTES: usize = 2 << 20;

/// Scratch copies that a dry run modifies instead of the real map elements.
#[repr(C)]
pub struct Copies {
    pub cached_hop: CachedHop,
    pub flow: Flow,
}

/// The parameters of a verdict, which one program passes to the next across a tail call.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct TailCallArgs {
    pub detail: u32,
    pub service: u32,
}

#[btf_map]
pub static SETTINGS: Array<Settings, 1> = Array::new();
#[btf_map]
pub static LISTENERS: HashMap<ListenerKey, u32, { LISTENER_MAX_COUNT as usize }> = HashMap::new();
#[btf_map]
pub static RANGES: LpmTrie<RangeData, u32, { RANGE_MAX_COUNT as usize }> = LpmTrie::new();
#[btf_map]
pub static SERVICES: Array<Service, { SERVICE_MAX_COUNT as usize }> = Array::new();
#[btf_map]
pub static POOLS: Array<Pool, { POOL_MAX_COUNT as usize }> = Array::new();
#[btf_map]
pub static SLOTS: Array<SlotChunk, { CHUNK_MAX_COUNT as usize }> = Array::new();
#[btf_map]
pub static MEMBERS: Array<Member, { MEMBER_MAX_COUNT as usize }> = Array::new();
#[btf_map]
pub static SOURCES: Array<SourceAddress, { SOURCE_MAX_COUNT as usize }> = Array::new();
#[btf_map]
pub static NETWORKS: LpmTrie<NetworkData, u32, { NETWORK_MAX_COUNT as usize }> = LpmTrie::new();
#[btf_map]
pub static BLOCKS: Array<Block, { BLOCK_MAX_COUNT as usize }> = Array::new();
#[btf_map]
pub static LINKS: HashMap<u32, Link, { LINK_MAX_COUNT as usize }> = HashMap::new();
#[btf_map]
pub static HOPS: PerCpuArray<CachedHop, { MEMBER_MAX_COUNT as usize }> = PerCpuArray::new();
#[btf_map]
pub static FLOW_BUCKETS: Array<u64, SIZED_BY_NODE, SHARED> = Array::new();
#[btf_map]
pub static FLOW_SLOTS: Array<Slot, SIZED_BY_NODE, SHARED> = Array::new();
#[btf_map]
pub static TCP_OVERFLOW: LruHashMap<FlowKey, Flow, SIZED_BY_NODE> = LruHashMap::new();
#[btf_map]
pub static UDP_OVERFLOW: LruHashMap<FlowKey, Flow, SIZED_BY_NODE> = LruHashMap::new();
#[btf_map]
pub static FRAGMENTS: LruHashMap<FragmentKey, FragmentPorts, FRAGMENT_MAX_COUNT> =
    LruHashMap::new();
#[btf_map]
pub static RATES: LruHashMap<RateKey, Rate, SOURCE_SEEN_MAX_COUNT> = LruHashMap::new();
#[btf_map]
pub static PROVEN: LruHashMap<Address, Proof, SOURCE_SEEN_MAX_COUNT> = LruHashMap::new();
#[btf_map]
pub static OWN_MACS: HashMap<Mac, u32, { Mac::MAX_COUNT as usize }, ON_DEMAND> = HashMap::new();
#[btf_map]
pub static SELECTIONS: HashMap<u32, Selection, { Selection::MAX_COUNT as usize }, ON_DEMAND> =
    HashMap::new();
#[btf_map]
pub static CLIENTS: HashMap<ClientKey, Client, CLIENT_MAX_COUNT, ON_DEMAND> = HashMap::new();
#[btf_map]
pub static LOADS: Array<u64, { MEMBER_MAX_COUNT as usize }, SHARED> = Array::new();
#[btf_map]
pub static FRAMES: RingBuf<(), FRAME_BYTES> = RingBuf::new();
#[btf_map]
pub static COUNTS: PerCpuArray<Counts, { SERVICE_MAX_COUNT as usize }> = PerCpuArray::new();
#[btf_map]
pub static MEMBER_COUNTS: PerCpuArray<MemberCounts, { MEMBER_MAX_COUNT as usize }> =
    PerCpuArray::new();
#[btf_map]
pub static DROPS: PerCpuArray<Drops, { SERVICE_MAX_COUNT as usize }> = PerCpuArray::new();
#[btf_map]
pub static EVENTS: RingBuf<(), EVENT_BYTES> = RingBuf::new();
#[btf_map]
pub static EXPLAINED: PerCpuArray<Explained, 1> = PerCpuArray::new();
#[btf_map]
pub static TAILS: ProgramArray<{ tail::COUNT as usize }> = ProgramArray::new();
#[btf_map]
pub static GATED: Array<AddressBits, 1> = Array::new();
#[btf_map]
pub static TARGETS: LpmTrie<RangeData, u32, { RANGE_MAX_COUNT as usize }> = LpmTrie::new();
#[btf_map]
pub static BANS: LpmTrie<NetworkData, u32, { ENTRY_MAX_COUNT as usize }> = LpmTrie::new();
#[btf_map]
pub static NAMES: HashMap<NameKey, u32, { ENTRY_MAX_COUNT as usize }, ON_DEMAND> = HashMap::new();
#[btf_map]
pub static SCANS: HashMap<FlowKey, Scan, { SCAN_MAX_COUNT as usize }, ON_DEMAND> = HashMap::new();
#[btf_map]
pub static GATE_COUNTS: PerCpuArray<GateCounts, { SERVICE_MAX_COUNT as usize }> =
    PerCpuArray::new();

/// This map and the following ones are private to the XDP program.
#[btf_map]
pub static MEMO: PerCpuArray<CpuMemo, 1> = PerCpuArray::new();
#[btf_map]
pub static ROUTE: PerCpuArray<bpf_fib_lookup, 1> = PerCpuArray::new();
#[btf_map]
pub static BUDGET: PerCpuArray<Budget, 1> = PerCpuArray::new();
#[btf_map]
pub static SEEK_BUDGET: PerCpuArray<Budget, 1> = PerCpuArray::new();
#[btf_map]
pub static REJECT_BUDGET: PerCpuArray<Budget, 1> = PerCpuArray::new();
/// One element for dry runs, and one for real packets.
#[btf_map]
pub static SELECTED: PerCpuArray<u32, 2> = PerCpuArray::new();
#[btf_map]
pub static DRAFT: PerCpuArray<Draft, 1> = PerCpuArray::new();
/// One for each direction of a flow.
#[btf_map]
pub static COPIES: PerCpuArray<Copies, 2> = PerCpuArray::new();
#[btf_map]
pub static NOTE: PerCpuArray<TailCallArgs, 1> = PerCpuArray::new();
/// Scratch space, because a `Scan` does not fit on the BPF stack.
#[btf_map]
pub static NEW_SCAN: PerCpuArray<Scan, 1> = PerCpuArray::new();
