//! The kernel's maps, clock, routes and sockets.
//!
//! Invariant: the packet logic never borrows an element twice at once; the model in the tests would panic. Other CPUs
//! may write the same element concurrently. Individual fields are then never torn and the last write wins. Counters are
//! per CPU.

use core::ptr;

use aya_ebpf::bindings::{
    BPF_ANY, BPF_FIB_LKUP_RET_NO_NEIGH, BPF_FIB_LKUP_RET_SUCCESS, BPF_NOEXIST, BPF_RB_NO_WAKEUP,
    bpf_fib_lookup, bpf_sock_tuple, xdp_md,
};
use aya_ebpf::btf_maps::{Array, PerCpuArray};
use aya_ebpf::helpers::{
    bpf_fib_lookup as fib_lookup, bpf_get_prandom_u32, bpf_sk_release, bpf_skc_lookup_tcp,
    bpf_xdp_load_bytes,
};
use aya_ebpf::maps::lpm_trie::Key;
use ballast_l4_packet::flow::Draft;
use ballast_l4_packet::frame::Frame;
use ballast_l4_packet::layout::{
    Address, CachedHop, Client, ClientKey, Counts, Flow, FlowEvent, FlowKey, FragmentKey,
    FragmentPorts, FrameEvent, Hop, KEPT_TAGS, Link, ListenerKey, Mac, Member, MemberCounts,
    NeighbourEvent, NetworkData, Pool, Proof, RangeData, Rate, RateKey, SAMPLE_MAX_BYTES,
    SLOTS_PER_CHUNK, SampleEvent, Selection, Service, Settings, SourceAddress, event, flow_flags,
};
use ballast_l4_packet::shortcut::{Memo, Shortcuts, Word};
use ballast_l4_packet::table::Slot;
use ballast_l4_packet::world::{Route, Time, World};

use crate::flows::{self, SharedWord};
use crate::frame::{KernelFrame, barrier};
use crate::frames;
use crate::maps::{
    BLOCKS, BUDGET, CLIENTS, COPIES, COUNTS, DRAFT, DROPS, EVENTS, EXPLAINED, FLOW_SLOTS,
    FRAGMENTS, HOPS, LINKS, LISTENERS, LOADS, MEMBER_COUNTS, MEMBERS, MEMO, NETWORKS, POOLS,
    PROVEN, RANGES, RATES, REJECT_BUDGET, ROUTE, SEEK_BUDGET, SELECTED, SELECTIONS, SERVICES,
    SETTINGS, SLOTS, SOURCES,
};
use crate::memo::CpuMemo;

/// Address families for `bpf_fib_lookup`.
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
/// Index of the loopback interface. FIB lookups use it as the ingress interface, as if the node had sent the packet.
const LOOPBACK: u32 = 1;
/// The socket states that do not count as a connection.
const TCP_LISTEN: u32 = 10;
const TCP_TIME_WAIT: u32 = 6;
/// Per-CPU limit on requests to resolve a next hop to a client, per second.
const SEEKS_PER_S: u32 = 1_000;
/// `BPF_F_CURRENT_NETNS`: the network namespace in which the program runs.
const CURRENT_NETNS: u64 = u64::MAX;

/// The kernel's implementation of [`World`]. Without `LIVE` it is a dry run, whose only output is `EXPLAINED`.
pub struct Kernel<const LIVE: bool, const SUMS: bool> {
    context: *mut xdp_md,
}

impl<const LIVE: bool, const SUMS: bool> Kernel<LIVE, SUMS> {
    #[inline(always)]
    pub fn new(context: *mut xdp_md) -> Self {
        Self { context }
    }
}

/// An element of an array.
#[inline(always)]
fn element<T, const N: usize, const F: usize>(array: &Array<T, N, F>, at: u32) -> Option<&T> {
    array.get(at)
}

/// This CPU's element of an array.
#[inline(always)]
pub fn per_cpu<'a, T, const N: usize, const F: usize>(
    array: &PerCpuArray<T, N, F>,
    at: u32,
) -> Option<&'a mut T> {
    // SAFETY: array elements never move, and only this CPU writes this one.
    array.get_ptr_mut(at).map(|element| unsafe { &mut *element })
}

/// An element of `LOADS`.
#[inline(always)]
fn load<'a>(member: u32) -> Option<&'a SharedWord> {
    // SAFETY: array elements never move.
    LOADS.get_ptr_mut(member).map(|word| unsafe { &*word.cast() })
}

/// The next hop's address from a FIB lookup. The gateway of an IPv4 route may have an IPv6 address.
#[inline(always)]
fn next_hop(found: &bpf_fib_lookup) -> Address {
    // SAFETY: the kernel has written an address of that family there.
    unsafe {
        if found.family == AF_INET {
            Address::ipv4(found.__bindgen_anon_4.ipv4_dst)
        } else {
            Address(found.__bindgen_anon_4.ipv6_dst)
        }
    }
}

impl<const LIVE: bool, const SUMS: bool> Shortcuts for Kernel<LIVE, SUMS> {
    type Memo = CpuMemo;
    type Word = SharedWord;

    #[inline(always)]
    fn memo(&self) -> Option<&mut CpuMemo> {
        per_cpu(&MEMO, 0)
    }

    #[inline(always)]
    fn bucket(&self, at: u32) -> Option<&SharedWord> {
        flows::word(at)
    }

    #[inline(always)]
    fn flow_slot(&self, at: u32) -> Option<&mut Slot> {
        // SAFETY: as in `flow`.
        FLOW_SLOTS.get_ptr_mut(at).map(|slot| unsafe { &mut *slot })
    }

    #[inline(always)]
    fn fill(&self, slot: &mut Slot, new: Slot) {
        // SAFETY: a slot consists of 16 aligned 64-bit words, without padding.
        unsafe {
            let words: [u64; 16] = core::mem::transmute(new);
            let start = ptr::from_mut(slot).cast::<u64>();
            for (at, word) in words.into_iter().enumerate() {
                start.add(at).write_volatile(word);
            }
        }
    }
}

impl<const LIVE: bool, const SUMS: bool> World for Kernel<LIVE, SUMS> {
    type Frame = KernelFrame<SUMS>;
    type MutRef<'a, T: 'a> = &'a mut T;

    #[inline(always)]
    fn settings(&self) -> Option<&Settings> {
        element(&SETTINGS, 0)
    }

    #[inline(always)]
    fn now(&self) -> Time {
        self.memo().map_or(Time::from_ns(0), |memo| *memo.now().0)
    }

    #[inline(always)]
    fn random(&self) -> u32 {
        // SAFETY: the helper takes no arguments.
        unsafe { bpf_get_prandom_u32() }
    }

    #[inline(always)]
    fn listener(&self, key: &ListenerKey, epoch: u32) -> u32 {
        let Some(memo) = self.memo() else { return 0 };
        if let Some(found) = memo.listener(key, epoch) {
            return found;
        }
        // SAFETY: the value is copied at once.
        let found = unsafe { LISTENERS.get(key) }.copied().unwrap_or_else(|| {
            let [high, low] = key.port.to_ne_bytes();
            let data = RangeData {
                address: key.address,
                protocol: key.protocol,
                port: [high, low],
                zero: 0,
            };
            memo.range = Key::new(136 + 16, data);
            RANGES.get(&memo.range).copied().unwrap_or(0)
        });
        memo.note_listener(key, epoch, found);
        found
    }

    #[inline(always)]
    fn network(&self, network: &NetworkData) -> Option<u32> {
        NETWORKS.get(&Key::new(32 + 128, *network)).copied()
    }

    #[inline(always)]
    fn block(&self, address: u32) -> u8 {
        let number = u32::from_be(address);
        element(&BLOCKS, number >> 16).map_or(0, |block| block.0[(number >> 8 & 255) as usize])
    }

    #[inline(always)]
    fn service(&self, at: u32) -> Option<&Service> {
        if !LIVE && let Some(explained) = per_cpu(&EXPLAINED, 0) {
            explained.service = at;
        }
        element(&SERVICES, at)
    }

    #[inline(always)]
    fn pool(&self, at: u32) -> Option<&Pool> {
        if !LIVE && let Some(explained) = per_cpu(&EXPLAINED, 0) {
            explained.pool = at;
        }
        element(&POOLS, at)
    }

    #[inline(always)]
    fn slot(&self, pool: &Pool, slot: u32) -> Option<u16> {
        let chunk = element(&SLOTS, pool.chunk_at + slot / SLOTS_PER_CHUNK)?;
        Some(chunk.0[(slot % SLOTS_PER_CHUNK) as usize])
    }

    #[inline(always)]
    fn member(&self, at: u32) -> Option<&Member> {
        if !LIVE && let Some(explained) = per_cpu(&EXPLAINED, 0) {
            explained.member = at;
        }
        element(&MEMBERS, at)
    }

    #[inline(always)]
    fn source(&self, at: u32) -> Option<&SourceAddress> {
        element(&SOURCES, at)
    }

    #[inline(always)]
    fn is_own_mac(&self, mac: Mac) -> bool {
        !LIVE || self.memo().is_some_and(|memo| memo.is_own_mac(mac))
    }

    #[inline(always)]
    fn selection(&self, key: u32) -> Option<&Selection> {
        // SAFETY: the node replaces an element whole, and the kernel frees the old one after this program has ended.
        unsafe { SELECTIONS.get(&key) }
    }

    #[inline(always)]
    fn load(&self, member: u32) -> u32 {
        let load = load(member).map_or(0, |load| load.get().0);
        // Races can make it negative until the node recounts. A mask spares the verifier a branch.
        (load & !barrier((load.cast_signed() >> 63) as usize) as u64) as u32
    }

    #[inline(always)]
    fn add_load(&self, member: u32, by: i64) {
        if LIVE && let Some(load) = load(member) {
            load.add(by.cast_unsigned());
        }
    }

    #[inline(always)]
    fn client(&self, key: &ClientKey) -> Option<Client> {
        // SAFETY: the value is copied at once.
        unsafe { CLIENTS.get(key) }.copied()
    }

    #[inline(always)]
    fn store_client(&self, key: &ClientKey, client: &Client, is_new: bool) -> bool {
        let flags = if is_new { BPF_NOEXIST } else { BPF_ANY };
        !LIVE || CLIENTS.insert(key, client, flags.into()).is_ok()
    }

    #[inline(always)]
    fn renew_client(&self, key: &ClientKey, client: &Client) {
        if !LIVE {
            if let Some(explained) = per_cpu(&EXPLAINED, 0) {
                explained.is_persistent = 1;
            }
        } else if let Some(entry) = CLIENTS.get_ptr_mut(key) {
            // SAFETY: as in `flow`. The member stays: another CPU may just have changed it.
            unsafe {
                (*entry).service = client.service;
                (*entry).seen_s = client.seen_s;
                (*entry).is_from_peer = client.is_from_peer;
            }
        }
    }

    #[inline(always)]
    fn selected(&self) -> u32 {
        per_cpu(&SELECTED, LIVE.into()).map_or(0, |selected| *selected)
    }

    #[inline(always)]
    fn set_selected(&self, member: u32) {
        if let Some(selected) = per_cpu(&SELECTED, LIVE.into()) {
            *selected = member;
        }
    }

    #[inline(always)]
    fn clear_selected(&self) {
        // In a dry run, the member is selected before the slow path starts.
        if LIVE {
            self.set_selected(0);
        }
    }

    #[inline(always)]
    fn flow(&self, protocol: u8, key: &FlowKey) -> Option<&mut Flow> {
        // SAFETY: the memory of a removed flow is reused only for other flows, so a racing reader still sees a valid
        // flow.
        let flow = flows::find(protocol, key).map(|flow| unsafe { &mut *flow })?;
        if LIVE {
            return Some(flow);
        }
        per_cpu(&EXPLAINED, 0)?.has_flow = 1;
        // Work on a copy. The real flow would treat the dry run as a client packet, and change its return hop.
        let copy = &mut per_cpu(&COPIES, (flow.flags & flow_flags::TO_CLIENT).into())?.flow;
        // SAFETY: the two are in different maps. An assignment would allow for overlap, and pass the whole flow through
        // the BPF stack.
        unsafe { core::ptr::copy_nonoverlapping(flow, copy, 1) };
        Some(copy)
    }

    #[inline(always)]
    fn draft(&self) -> Option<&mut Draft> {
        per_cpu(&DRAFT, 0)
    }

    #[inline(always)]
    fn insert_flow(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool {
        !LIVE || flows::enter(protocol, key, flow, is_new)
    }

    #[inline(always)]
    fn start_scan(&self, key: &FlowKey, first_sequence: u32) -> bool {
        !LIVE || crate::gate::start_scan(self, key, first_sequence)
    }

    #[inline(always)]
    fn report_flow(&self, protocol: u8, key: &FlowKey, flow: &Flow) {
        if LIVE && let Some(mut record) = EVENTS.reserve_untyped::<FlowEvent>(0) {
            let record_of = record.as_mut_ptr();
            // SAFETY: the record was reserved for this type, and every field is written.
            unsafe {
                (*record_of).kind = event::FLOW;
                (*record_of).protocol = protocol.into();
                (*record_of).key = *key;
                (*record_of).flow = *flow;
            }
            // The node polls for flow events. A wakeup for each one would cost more than all the other processing.
            record.submit(BPF_RB_NO_WAKEUP.into());
        }
    }

    #[inline(always)]
    fn fragment(&self, key: &FragmentKey) -> Option<FragmentPorts> {
        // SAFETY: the value is copied at once.
        unsafe { FRAGMENTS.get(key) }.copied()
    }

    #[inline(always)]
    fn store_fragment(&self, key: &FragmentKey, ports: &FragmentPorts) {
        if LIVE {
            let _ = FRAGMENTS.insert(key, ports, BPF_ANY.into());
        }
    }

    #[inline(always)]
    fn rate(&self, key: &RateKey, fresh: &Rate) -> Option<&mut Rate> {
        if !LIVE {
            return None;
        }
        let found = RATES.get_ptr_mut(key).or_else(|| {
            RATES.insert(key, fresh, BPF_ANY.into()).ok()?;
            RATES.get_ptr_mut(key)
        });
        // SAFETY: as in `flow`.
        found.map(|rate| unsafe { &mut *rate })
    }

    #[inline(always)]
    fn proof(&self, client: &Address) -> Option<Proof> {
        // SAFETY: the value is copied at once.
        unsafe { PROVEN.get(client) }.copied()
    }

    #[inline(always)]
    fn store_proof(&self, client: &Address, proof: &Proof) {
        if LIVE {
            let _ = PROVEN.insert(client, proof, BPF_ANY.into());
        }
    }

    #[inline(always)]
    fn spend(&self, budget_per_s: u32) -> bool {
        !LIVE || per_cpu(&BUDGET, 0).is_some_and(|budget| budget.spend(self.now().ns, budget_per_s))
    }

    #[inline(always)]
    fn spend_on_rejection(&self, budget_per_s: u32) -> bool {
        per_cpu(&REJECT_BUDGET, 0).is_some_and(|budget| budget.spend(self.now().ns, budget_per_s))
    }

    #[inline(always)]
    fn hand_over(&self, frame: &Self::Frame, event: FrameEvent) -> bool {
        let (length, at_s) = (frame.length() as u32, self.now().s as u32);
        frames::copy(self.context, FrameEvent { length, at_s, ..event })
    }

    #[inline(always)]
    fn cached_hop(&self, member: u32) -> Option<&mut CachedHop> {
        let known = per_cpu(&HOPS, member)?;
        if LIVE {
            return Some(known);
        }
        let copy = &mut per_cpu(&COPIES, 0)?.cached_hop;
        *copy = *known;
        Some(copy)
    }

    #[inline(always)]
    fn link(&self, interface: u32) -> Option<&Link> {
        // SAFETY: the node replaces a link as a whole, and rarely.
        unsafe { LINKS.get(&interface) }
    }

    #[inline(always)]
    fn route(&self, from: &Address, to: &Address) -> Route {
        // The parameters live in a map, because the BPF stack has no room for them.
        let Some(asked) = per_cpu(&ROUTE, 0) else { return Route::None };
        // SAFETY: all zeros is a valid value of this type.
        *asked = unsafe { core::mem::zeroed() };
        asked.ifindex = LOOPBACK;
        if to.is_ipv4() {
            asked.family = AF_INET;
            asked.__bindgen_anon_3.ipv4_src = from.0[3];
            asked.__bindgen_anon_4.ipv4_dst = to.0[3];
        } else {
            asked.family = AF_INET6;
            asked.__bindgen_anon_3.ipv6_src = from.0;
            asked.__bindgen_anon_4.ipv6_dst = to.0;
        }
        let size = size_of::<bpf_fib_lookup>() as i32;
        // SAFETY: the kernel writes no more than `size` bytes there.
        let found = unsafe { fib_lookup(self.context.cast(), asked, size, 0) };
        match found as u32 {
            BPF_FIB_LKUP_RET_SUCCESS => {}
            BPF_FIB_LKUP_RET_NO_NEIGH => return Route::NoNeighbour,
            _ => return Route::None,
        }
        let next = next_hop(asked);
        let (interface, tags) = match self.link(asked.ifindex) {
            Some(link) => (link.interface, link.tags),
            None => (asked.ifindex, [KEPT_TAGS, 0]),
        };
        // SAFETY: after a successful lookup, the kernel has written this variant.
        let macs = unsafe { &asked.__bindgen_anon_6.__bindgen_anon_2 };
        let hop = Hop { interface, link: Hop::link(macs.dmac, macs.smac), tags };
        Route::Known { hop, is_on_link: next.is(to) }
    }

    #[inline(always)]
    fn resolve_neighbour(&self, is_for_client: bool) {
        let has_budget =
            || per_cpu(&SEEK_BUDGET, 0).is_some_and(|it| it.spend(self.now().ns, SEEKS_PER_S));
        if LIVE
            && (!is_for_client || has_budget())
            && let Some(asked) = per_cpu(&ROUTE, 0)
            && let Some(mut record) = EVENTS.reserve_untyped::<NeighbourEvent>(0)
        {
            let (interface, address) = (asked.ifindex, next_hop(asked));
            record.write(NeighbourEvent { kind: event::NEIGHBOUR, interface, address });
            record.submit(0);
        }
    }

    #[inline(always)]
    fn sends_challenges(&self) -> bool {
        if !LIVE && let Some(explained) = per_cpu(&EXPLAINED, 0) {
            explained.is_asked = 1;
        }
        LIVE
    }

    #[inline(always)]
    fn has_connection(&self, key: &FlowKey) -> bool {
        if !LIVE {
            // Keeps the parsed packet in memory, as in a live run. Spilled field by field, it exceeds the BPF stack.
            core::hint::black_box(key);
        }
        // SAFETY: all zeros is a valid value of this type.
        let mut tuple: bpf_sock_tuple = unsafe { core::mem::zeroed() };
        let size = if key.destination.is_ipv4() {
            tuple.__bindgen_anon_1.ipv4.saddr = key.source.0[3];
            tuple.__bindgen_anon_1.ipv4.daddr = key.destination.0[3];
            tuple.__bindgen_anon_1.ipv4.sport = key.source_port;
            tuple.__bindgen_anon_1.ipv4.dport = key.destination_port;
            12
        } else {
            tuple.__bindgen_anon_1.ipv6.saddr = key.source.0;
            tuple.__bindgen_anon_1.ipv6.daddr = key.destination.0;
            tuple.__bindgen_anon_1.ipv6.sport = key.source_port;
            tuple.__bindgen_anon_1.ipv6.dport = key.destination_port;
            36
        };
        // SAFETY: the tuple has at least `size` bytes, and the socket is read before it is released.
        unsafe {
            let socket =
                bpf_skc_lookup_tcp(self.context.cast(), &raw mut tuple, size, CURRENT_NETNS, 0);
            if socket.is_null() {
                return false;
            }
            let state = ptr::read_volatile(&raw const (*socket).state);
            bpf_sk_release(socket.cast());
            state != TCP_LISTEN && state != TCP_TIME_WAIT
        }
    }

    #[inline(always)]
    fn counts(&self, service: u32) -> Option<&mut Counts> {
        if LIVE { per_cpu(&COUNTS, service) } else { None }
    }

    #[inline(always)]
    fn member_counts(&self, member: u32) -> Option<&mut MemberCounts> {
        if LIVE { per_cpu(&MEMBER_COUNTS, member) } else { None }
    }

    #[inline(always)]
    fn count_drop(&self, service: u32, reason: u32) {
        if !LIVE {
            if let Some(explained) = per_cpu(&EXPLAINED, 0) {
                explained.reason = reason;
            }
        } else if let Some(drops) = per_cpu(&DROPS, service)
            // Without the barrier, the bounds check uses a 32-bit register, which Linux 6.1 does not relate to the index.
            && let Some(count) = drops.0.get_mut(barrier(reason as usize))
        {
            *count += 1;
        }
    }

    #[inline(always)]
    fn sample(&self, frame: &Self::Frame, service: u32, settings: &Settings) {
        if !LIVE || self.random() % settings.sampled_of.max(1) != 0 {
            return;
        }
        let Some(mut record) = EVENTS.reserve_untyped::<SampleEvent>(0) else { return };
        let length = frame.length() as u32;
        let wanted = length.min(settings.sampled_bytes).clamp(1, SAMPLE_MAX_BYTES as u32);
        let sample = record.as_mut_ptr();
        // SAFETY: the record was reserved for this type, and has room for `copied` bytes.
        unsafe {
            (*sample).kind = event::SAMPLE;
            (*sample).length = length;
            (*sample).at_ns = self.now().ns;
            (*sample).service = service;
            let bytes = &raw mut (*sample).bytes;
            // The verifier of Linux 6.1 loses the bounds of a value that was spilled to the stack.
            let copied = (barrier(wanted as usize - 1) % SAMPLE_MAX_BYTES + 1) as u32;
            let failed = bpf_xdp_load_bytes(self.context, 0, bytes.cast(), copied) != 0;
            (*sample).copied = if failed { 0 } else { copied };
        }
        record.submit(0);
    }
}
