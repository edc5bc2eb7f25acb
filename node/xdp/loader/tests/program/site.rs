//! A test fixture: a virtual server with members, set up identically in the kernel and in the model.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use aya::maps::lpm_trie::Key;
use aya::maps::{Array, HashMap, LpmTrie, PerCpuArray};
use aya::programs::Xdp;
use aya::{Ebpf, Pod, TestRun, TestRunOptions};
use ballast_l4_kernel::Flows;
use ballast_l4_packet::layout::{
    Address, Block, CachedHop, Client, ClientKey, Counts, DROP_COUNT, Drop, Drops, Flow, FlowKey,
    Hop, Link, ListenerKey, Mac, Member, MemberCounts, NetworkData, Pool, RangeData,
    SLOTS_PER_CHUNK, Selection, Service, SlotChunk, SourceAddress, member_flags, mode, program,
};
use ballast_l4_packet::model::{Model, Wire};
use ballast_l4_packet::verdict::Fate;
use ballast_l4_packet::world::Route;
use ballast_test_kit::namespace::{Namespace, ip};
use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

use crate::loaded::{SLOW_PATH, enter, flows, keep, loaded, set, set_by_cpu, tails};
use crate::packets::{HardwareAddress, Packet, SYN, assert_sums};

/// The MAC address of the node's device.
pub(crate) const NODE_LINK: HardwareAddress = [2, 0, 0, 0, 1, 1];
/// The MAC address of the router that clients come through.
pub(crate) const CLIENT_LINK: HardwareAddress = [2, 0, 0, 0, 0, 1];
/// The virtual server of every site.
pub(crate) const SERVICE: u32 = 1;

/// The XDP action for a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    Dropped,
    /// `XDP_TX`: transmitted on the ingress interface.
    Returned,
    /// `XDP_REDIRECT`: transmitted on another interface.
    Redirected,
}

/// `listeners_epoch` of the last site.
static EPOCH: AtomicU32 = AtomicU32::new(1);

/// The XDP program and its model, with the same map contents.
pub(crate) struct Site {
    parts: Vec<String>,
    namespace: Namespace,
    pub(crate) ebpf: Option<Ebpf>,
    pub(crate) table: Arc<Flows>,
    pub(crate) model: Model,
    pub(crate) device: u32,
}

/// The MAC address of a member.
pub(crate) fn member_link(member: u8) -> HardwareAddress {
    [2, 0, 0, 0, 2, member]
}

/// Parses an IPv4 or IPv6 address into its map representation.
pub(crate) fn address(text: &str) -> Address {
    text.parse::<IpAddr>().expect("an address").into()
}

/// A packet's key.
pub(crate) fn key(from: &str, to: &str) -> FlowKey {
    let [from, to]: [SocketAddr; 2] = [from, to].map(|text| text.parse().expect("an address"));
    FlowKey {
        source: from.ip().into(),
        destination: to.ip().into(),
        source_port: from.port().to_be(),
        destination_port: to.port().to_be(),
    }
}

impl Site {
    /// Creates a TCP and UDP virtual server at this address and port, and members 1 to 3, whose addresses start with
    /// `member`: 10.1.0. or fd00:1::. `parts` names the extra tail call programs to load.
    pub(crate) fn new(mode: u8, server: &str, member: &str, parts: &[&str]) -> Self {
        let server = key(server, server);
        let namespace = Namespace::new();
        ip("link add lan type veth peer name far");
        ip("link set lan address 02:00:00:00:01:01 up");
        ip("link set far up");
        ip("address add 10.1.0.1/24 dev lan");
        ip("-6 address add fd00:1::1/64 dev lan nodad");
        for family in ["ipv4", "ipv6"] {
            let path = format!("/proc/sys/net/{family}/conf/lo/forwarding");
            fs::write(path, "1").expect("settings of its own namespace");
        }
        let device = ip("-o link show lan");
        let device = device.split(':').next().and_then(|number| number.parse().ok());
        let device = device.expect("iproute2 begins with the number");
        let mut model = Model::default();
        model.settings.budget_per_s = 1_000;
        model.settings.cookie_key = [0x0123_4567_89ab_cdef, 0xfedc_ba98_7654_3210];
        model.own_macs = [NODE_LINK, [2, 0, 0, 0, 0, 2], [2; 6]].iter().map(Mac::new).collect();
        model.settings.serve(&server.source);
        for protocol in [6, 17] {
            let (address, port) = (server.source, server.source_port);
            let key = ListenerKey { address, port, protocol, zero: 0 };
            model.listeners.insert(key, SERVICE);
        }
        let service = Service {
            mode,
            pool: 1,
            epoch: 1,
            tunnel_port: 6080_u16.to_be(),
            ipv4_bits: 32,
            ipv6_bits: 64,
            ipv4_sticky_bits: 32,
            ipv6_sticky_bits: 64,
            ..Service::default()
        };
        model.services = vec![Service::default(), service];
        model.pools = vec![Pool::default(), Pool { chunk_at: 0, slot_count: 251, member_at: 1 }];
        let mut slots = SlotChunk([0; SLOTS_PER_CHUNK as usize]);
        slots.0.iter_mut().enumerate().for_each(|(at, slot)| *slot = (at % 3) as u16);
        model.slots = vec![slots];
        model.sources = vec![SourceAddress::default()];
        model.members = vec![Member::default()];
        for number in 1..=3 {
            let text = format!("{member}{}", 10 + number);
            let [.., last] = member_link(number);
            ip(&format!(
                "neighbour replace {text} lladdr 02:00:00:00:02:{last:02x} nud permanent dev lan"
            ));
            model.members.push(Member {
                address: address(&text),
                node_address: address(&format!("{member}1")),
                generation: 7,
                port: 8080_u16.to_be(),
                flags: member_flags::SERVES | member_flags::IS_UP,
                mtu: 1500,
                zero: 0,
            });
            if mode == mode::NAT {
                model.settings.answer(&address(&text));
            }
            let link = Hop::link(member_link(number), NODE_LINK);
            let hop = Hop { interface: device, link, tags: [u32::MAX, 0] };
            model.routes.insert(address(&text), Route::Known { hop, is_on_link: true });
        }
        let parts: Vec<_> = parts.iter().map(|name| (*name).to_owned()).collect();
        let (ebpf, table) = loaded(&parts);
        let mut site = Self { parts, namespace, ebpf: Some(ebpf), table, model, device };
        site.write();
        site
    }

    /// Sets the `LINKS` entry of the device that leads to the members.
    pub(crate) fn set_link(&mut self, link: Link) {
        self.model.links.insert(self.device, link);
        for route in self.model.routes.values_mut() {
            if let Route::Known { hop, .. } = route {
                (hop.interface, hop.tags) = (link.interface, link.tags);
            }
        }
        self.write();
    }

    /// Adds a route to a client, through a router with this MAC address.
    pub(crate) fn route_to(&mut self, client: &str, router: HardwareAddress) {
        self.namespace.enter();
        let [.., last] = router;
        let (gateway, all) = if client.starts_with('[') {
            ("fd00:1::fe", "::/0")
        } else {
            ("10.1.0.254", "0.0.0.0/0")
        };
        let link = format!("02:00:00:00:00:{last:02x}");
        ip(&format!("neighbour replace {gateway} lladdr {link} nud permanent dev lan"));
        ip(&format!("route replace {all} via {gateway} dev lan"));
        let link = Hop::link(router, NODE_LINK);
        let hop = Hop { interface: self.device, link, tags: [u32::MAX, 0] };
        let client = key(client, client).source;
        self.model.routes.insert(client, Route::Known { hop, is_on_link: false });
    }

    /// Assigns an address to the node.
    pub(crate) fn hold(&mut self, text: &str) {
        self.namespace.enter();
        let options = if text.contains(':') { " nodad" } else { "" };
        ip(&format!("address add {text} dev lan{options}"));
        // The kernel adds the local route of an IPv6 address a moment later.
        ip(&format!("route replace local {text} dev lan table local"));
        self.model.routes.remove(&address(text));
    }

    /// The member that has a client's flow.
    pub(crate) fn member_of(&self, protocol: u8, from: &str, to: &str) -> u8 {
        let flow = self.model.known_flow(protocol, &key(from, to)).expect("the flow is known");
        flow.member as u8
    }

    /// The address of a member, with this port.
    pub(crate) fn behind(&self, member: u8, port: u16) -> String {
        let address = self.model.members[usize::from(member)].address;
        SocketAddr::new(address.into(), port).to_string()
    }

    /// The node's source address on the route to the members.
    pub(crate) fn behind_node(&self) -> String {
        SocketAddr::new(self.model.members[1].node_address.into(), 0).to_string()
    }

    /// Writes only `SERVICES`, so that the per-CPU listener caches stay valid.
    pub(crate) fn write_services(&mut self) {
        let ebpf = self.ebpf.as_mut().expect("it is there until the end");
        set(ebpf, program::SERVICES, &self.model.services);
    }

    /// Copies the model's maps to the kernel.
    pub(crate) fn write(&mut self) {
        let model = &self.model;
        let ebpf = self.ebpf.as_mut().expect("it is there until the end");
        set(ebpf, program::SERVICES, &model.services);
        set(ebpf, program::POOLS, &model.pools);
        set(ebpf, program::SLOTS, &model.slots);
        set(ebpf, program::MEMBERS, &model.members);
        set(ebpf, program::SOURCES, &model.sources);
        for (at, block) in &model.blocks {
            let map = ebpf.map_mut(program::BLOCKS).expect("BLOCKS");
            let mut map: Array<_, Block> = Array::try_from(map).expect("an array");
            map.set(*at, block, 0).expect("a place");
        }
        for (key, value) in &model.listeners {
            let map = ebpf.map_mut(program::LISTENERS).expect("LISTENERS");
            let mut map: HashMap<_, ListenerKey, u32> = HashMap::try_from(map).expect("a map");
            map.insert(key, value, 0).expect("room");
        }
        for mac in &model.own_macs {
            let map = ebpf.map_mut(program::OWN_MACS).expect("OWN_MACS");
            let mut map: HashMap<_, Mac, u32> = HashMap::try_from(map).expect("a map");
            map.insert(mac, &1, 0).expect("room");
        }
        for (key, value) in &model.selections {
            let map = ebpf.map_mut(program::SELECTIONS).expect("SELECTIONS");
            let mut map: HashMap<_, u32, Selection> = HashMap::try_from(map).expect("a map");
            map.insert(key, value, 0).expect("room");
        }
        for (key, value) in &model.links {
            let map = ebpf.map_mut(program::LINKS).expect("LINKS");
            let mut map: HashMap<_, u32, Link> = HashMap::try_from(map).expect("a map");
            map.insert(key, value, 0).expect("room");
        }
        for (bits, range, value) in &model.ranges {
            let map = ebpf.map_mut(program::RANGES).expect("RANGES");
            let key = Key::new(*bits, *range);
            let mut map: LpmTrie<_, RangeData, u32> = LpmTrie::try_from(map).expect("a trie");
            map.insert(&key, value, 0).expect("room");
        }
        for (bits, network, value) in &model.networks {
            let map = ebpf.map_mut(program::NETWORKS).expect("NETWORKS");
            let key = Key::new(*bits, *network);
            let mut map: LpmTrie<_, NetworkData, u32> = LpmTrie::try_from(map).expect("a trie");
            map.insert(&key, value, 0).expect("room");
        }
        self.model.settings.listeners_epoch = EPOCH.fetch_add(1, Ordering::Relaxed) + 1;
        set(ebpf, program::SETTINGS, &[self.model.settings]);
    }

    /// Runs a frame through both the kernel and the model, and asserts that the results are equal.
    pub(crate) fn send(&mut self, frame: &[u8]) -> (Outcome, Vec<u8>) {
        let found = self.send_to_kernel(frame);
        let modelled = self.send_to_model(frame);
        assert_eq!(found, modelled, "kernel and model differ about {frame:02x?}");
        found
    }

    /// Sends a packet, and asserts its outcome, the output frame and its checksums.
    pub(crate) fn expect(&mut self, packet: &Packet, outcome: Outcome, expected: &[u8]) {
        let (found, bytes) = self.send(&packet.frame());
        assert_eq!(found, outcome, "{packet:?}");
        assert_eq!(bytes, expected, "{packet:?}");
        if !matches!(found, Outcome::Passed | Outcome::Dropped) {
            assert_sums(&bytes[14 + 4 * packet.tags.len()..]);
        }
    }

    pub(crate) fn send_to_model(&mut self, frame: &[u8]) -> (Outcome, Vec<u8>) {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::MonotonicCoarse);
        self.model.now_ns.set(now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64);
        let mut wire = Wire::new(frame.to_vec(), self.device);
        let verdict = self.model.run(&mut wire);
        let outcome = match verdict.fate {
            Fate::Pass => Outcome::Passed,
            Fate::Send if verdict.detail == self.device => Outcome::Returned,
            Fate::Send => Outcome::Redirected,
            _ => Outcome::Dropped,
        };
        (outcome, wire.content().to_vec())
    }

    pub(crate) fn send_to_kernel(&mut self, frame: &[u8]) -> (Outcome, Vec<u8>) {
        // A test may have several sites.
        self.namespace.enter();
        let ebpf = self.ebpf.as_mut().expect("it is there until the end");
        let program = ebpf.program_mut(program::ENTRY).expect("the entry");
        let program: &mut Xdp = program.try_into().expect("XDP");
        // `struct xdp_md`: data, data_end, data_meta, ingress_ifindex, rx_queue_index, egress_ifindex.
        let context = [0, frame.len() as u32, 0, self.device, 0, 0];
        let context: Vec<u8> = context.iter().flat_map(|number| number.to_ne_bytes()).collect();
        let mut out = vec![0; frame.len() + 256];
        let options = TestRunOptions {
            data_in: Some(frame),
            data_out: Some(&mut out),
            ctx_in: Some(&context),
            ..TestRunOptions::default()
        };
        let result = program.test_run(options).expect("the kernel runs it");
        out.truncate(result.data_size_out as usize);
        let outcome = match result.return_value {
            1 => Outcome::Dropped,
            2 => Outcome::Passed,
            3 => Outcome::Returned,
            4 => Outcome::Redirected,
            other => panic!("the program ended with {other}"),
        };
        (outcome, out)
    }

    fn ebpf(&self) -> &Ebpf {
        self.ebpf.as_ref().expect("it is there until the end")
    }

    /// The flows in the kernel's flow table.
    pub(crate) fn flows(&self, protocol: u8) -> Vec<(FlowKey, Flow)> {
        flows(&self.table, protocol)
    }

    /// Removes a TCP flow from both the kernel and the model.
    pub(crate) fn forget(&mut self, key: &FlowKey) {
        self.model.forget(6, key);
        assert!(self.table.take(6, key).expect("a table").is_some());
    }

    /// Modifies all flows in both the kernel and the model.
    pub(crate) fn change_flows(&mut self, change: impl Fn(&mut Flow)) {
        for (protocol, key, mut flow) in self.model.known_flows() {
            change(&mut flow);
            self.model.enter(protocol, key, flow);
            assert!(self.table.enter(protocol, &key, &flow, false));
        }
    }

    /// Runs a test without the slow path, so that packets that miss the fast path are passed. The test is pinned to one
    /// CPU, whose caches already hold the virtual server and the members' next hops.
    pub(crate) fn without_slow_path(&mut self, server: &str, test: impl FnOnce(&mut Self)) {
        let mut cpu = CpuSet::new();
        cpu.set(sched_getcpu());
        sched_setaffinity(None, &cpu).expect("the CPU that it runs on");
        // The source equals the destination, so these packets warm the cache without creating a flow.
        self.send_to_kernel(&Packet::udp(server, server).frame());
        self.send_to_kernel(&Packet::tcp(server, server, SYN).frame());
        let ebpf = self.ebpf.as_mut().expect("it is there until the end");
        set_by_cpu(ebpf, program::DROPS, SERVICE, [0_u64; DROP_COUNT]);
        for (at, member) in (0..).zip(&self.model.members) {
            if let Some(&Route::Known { hop, .. }) = self.model.routes.get(&member.address) {
                set_by_cpu(ebpf, program::HOPS, at, CachedHop { until_ns: u64::MAX, hop });
            }
        }
        tails(ebpf).clear_index(&SLOW_PATH.0).expect("it was there");
        test(self);
        enter(self.ebpf.as_mut().expect("it is there until the end"), SLOW_PATH);
    }

    /// The counters of the virtual server.
    pub(crate) fn counts(&self) -> Counts {
        self.sum(program::COUNTS, SERVICE, |sum: &mut Counts, one| {
            sum.packets_in += one.packets_in;
            sum.bytes_in += one.bytes_in;
            sum.packets_out += one.packets_out;
            sum.bytes_out += one.bytes_out;
            sum.flows += one.flows;
            sum.opened += one.opened;
            sum.cookies_sent += one.cookies_sent;
            sum.cookies_good += one.cookies_good;
        })
    }

    /// The counters of a member.
    pub(crate) fn member_counts(&self, member: u32) -> MemberCounts {
        self.sum(program::MEMBER_COUNTS, member, |sum: &mut MemberCounts, one| {
            sum.packets_in += one.packets_in;
            sum.bytes_in += one.bytes_in;
            sum.flows += one.flows;
            sum.ended += one.ended;
        })
    }

    /// How many packets of a virtual server were dropped for a reason.
    pub(crate) fn drops(&self, service: u32, reason: Drop) -> u64 {
        let map = self.ebpf().map(program::DROPS).expect("DROPS");
        let map: PerCpuArray<_, Drops> = PerCpuArray::try_from(map).expect("an array");
        let found = map.get(&service, 0).expect("a place");
        found.iter().map(|drops| drops.0[reason as usize]).sum()
    }

    fn sum<T: Pod + Default>(&self, name: &str, at: u32, add: impl Fn(&mut T, &T)) -> T {
        let map = self.ebpf().map(name).expect("counts");
        let map: PerCpuArray<_, T> = PerCpuArray::try_from(map).expect("an array");
        let mut sum = T::default();
        map.get(&at, 0).expect("a place").iter().for_each(|one| add(&mut sum, one));
        sum
    }

    /// Asserts that the kernel and the model have the same counters and flows.
    pub(crate) fn assert_same(&self) {
        let map = self.ebpf().map(program::LOADS).expect("LOADS");
        let loads: Array<_, i64> = Array::try_from(map).expect("an array");
        for member in 1..=3 {
            let modelled = self.model.loads.borrow().get(&member).copied().unwrap_or(0);
            assert_eq!(loads.get(&member, 0).expect("a place"), modelled, "load of {member}");
        }
        let map = self.ebpf().map(program::CLIENTS).expect("CLIENTS");
        let clients: HashMap<_, ClientKey, Client> = HashMap::try_from(map).expect("a map");
        let found =
            clients.iter().map(|it| it.expect("an entry")).map(|(key, it)| (key, it.member));
        let modelled = self.model.clients.borrow();
        let modelled = modelled.iter().map(|(key, it)| (*key, it.member));
        assert_eq!(found.collect::<BTreeMap<_, _>>(), modelled.collect());
        assert_eq!(self.counts(), self.model.counts_of(SERVICE));
        for member in 1..=3 {
            assert_eq!(self.member_counts(member), self.model.member_counts_of(member));
        }
        for reason in 0..DROP_COUNT {
            let map = self.ebpf().map(program::DROPS).expect("DROPS");
            let map: PerCpuArray<_, Drops> = PerCpuArray::try_from(map).expect("an array");
            let found: u64 =
                map.get(&SERVICE, 0).expect("a place").iter().map(|it| it.0[reason]).sum();
            assert_eq!(found, self.model.drops_of(SERVICE).0[reason], "drops for reason {reason}");
        }
        for protocol in [6, 17] {
            let mut found: Vec<_> = self.flows(protocol);
            let mut modelled: Vec<_> = self
                .model
                .known_flows()
                .into_iter()
                .filter(|(of, ..)| *of == protocol)
                .map(|(_, key, flow)| (key, flow))
                .collect();
            for flows in [&mut found, &mut modelled] {
                // The two read the clock at different moments, so clamp the timestamps. A flow that a test has aged
                // keeps its value of 1.
                flows.iter_mut().for_each(|(_, flow)| flow.seen_s = flow.seen_s.min(2));
                flows.sort_by_key(|(key, _)| {
                    (key.source, key.destination, key.source_port, key.destination_port)
                });
            }
            assert_eq!(found, modelled);
        }
    }
}

impl std::ops::Drop for Site {
    fn drop(&mut self) {
        let ebpf = self.ebpf.take().expect("it is there until now");
        if !std::thread::panicking() {
            let parts = std::mem::take(&mut self.parts);
            keep((parts, ebpf, Arc::clone(&self.table)));
        }
    }
}
