//! Tests flow sync between nodes that use different map indexes, without a network or a kernel.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use ballast_l4_packet::layout::{Address, CLIENT_PROTOCOL, Client, ClientKey, event, mode};

use super::*;

/// The flow table of a node whose map indexes start at `first`.
struct Fake {
    first: u32,
    now_s: AtomicU32,
    names: Mutex<Names>,
    flows: Mutex<HashMap<(u8, FlowKey), Flow>>,
    events: Mutex<Vec<FlowEvent>>,
}

#[derive(Default)]
struct Names {
    version: u64,
    services: Vec<&'static str>,
    members: Vec<SocketAddr>,
    requested_orphans: Vec<SocketAddr>,
}

struct Node {
    table: Arc<Fake>,
    exchange: FlowExchange,
    /// Identifies the process.
    boot: u64,
}

fn node(first: u32) -> Node {
    let table = Arc::new(Fake {
        first,
        now_s: AtomicU32::new(10_000),
        names: Mutex::default(),
        flows: Mutex::default(),
        events: Mutex::default(),
    });
    let node = Node {
        exchange: FlowExchange::new(Arc::<Fake>::clone(&table)),
        table,
        boot: u64::from(first),
    };
    node.table.learn("u-web", member());
    node
}

fn member() -> SocketAddr {
    "10.0.0.7:8080".parse().unwrap()
}

fn address(text: &str) -> Address {
    text.parse::<std::net::IpAddr>().unwrap().into()
}

fn key(client_port: u16) -> FlowKey {
    FlowKey {
        source: address("192.0.2.1"),
        destination: address("198.51.100.1"),
        source_port: client_port.to_be(),
        destination_port: 80_u16.to_be(),
    }
}

impl Fake {
    fn learn(&self, service: &'static str, member: SocketAddr) {
        let mut names = self.names.lock().unwrap();
        names.version += 1;
        names.services.push(service);
        names.members.push(member);
        names.requested_orphans.clear();
    }

    /// A full NAT flow, as the XDP program creates it.
    fn flow(&self, client_port: u16, state: u8) -> Flow {
        let translated_key = FlowKey {
            source: address("10.0.0.1"),
            destination: member().ip().into(),
            source_port: client_port.to_be(),
            destination_port: member().port().to_be(),
        };
        Flow {
            translated_key,
            member: self.first,
            generation: 1,
            service: self.first,
            epoch: 1,
            seen_s: self.now_s(),
            sequence_delta: u32::from(client_port),
            state,
            flags: flow_flags::TRANSLATED | flow_flags::SYNCED | flow_flags::SPLICED,
            mode: mode::NAT,
            ..Flow::default()
        }
    }

    /// Simulates the XDP program forwarding a flow and reporting it.
    fn carry(&self, client_port: u16, state: u8) {
        let flow = self.flow(client_port, state);
        let key = key(client_port);
        self.insert(TCP, &key, &flow);
        let (back, flow_back) = reverse(&key, &flow);
        self.insert(TCP, &back, &flow_back);
        let event = FlowEvent { kind: event::FLOW, protocol: TCP.into(), key, flow };
        self.events.lock().unwrap().push(event);
    }

    fn pass_time(&self, s: u32) {
        self.now_s.fetch_add(s, Relaxed);
    }
}

impl FlowTable for Fake {
    fn take_events(&self, _: usize, out: &mut Vec<FlowEvent>) -> bool {
        out.append(&mut self.events.lock().unwrap());
        false
    }

    fn read(
        &self,
        from: FlowCursor,
        max_count: usize,
        out: &mut Vec<FlowEvent>,
    ) -> Option<FlowCursor> {
        let flows = self.flows.lock().unwrap();
        let all = flows.iter().filter(|((protocol, _), flow)| {
            let is_wanted = (*protocol == CLIENT_PROTOCOL) == (from.map == CLIENTS_MAP);
            is_wanted && flow.flags & flow_flags::TO_CLIENT == 0
        });
        let mut left = all.skip(from.position as usize);
        out.extend(left.by_ref().take(max_count).map(|((protocol, key), flow)| {
            let (protocol, key, flow) = (u32::from(*protocol), *key, *flow);
            FlowEvent { kind: event::FLOW, protocol, key, flow }
        }));
        let position = from.position + max_count as u32;
        left.next().map(|_| FlowCursor { position, ..from })
    }

    fn read_clients(&self, from: u32, max_count: usize, out: &mut Vec<FlowEvent>) -> Option<u32> {
        self.read(FlowCursor { map: CLIENTS_MAP, position: from }, max_count, out)
            .map(|it| it.position)
    }

    fn find(&self, protocol: u8, key: &FlowKey) -> Option<Flow> {
        self.flows.lock().unwrap().get(&(protocol, *key)).copied()
    }

    fn insert(&self, protocol: u8, key: &FlowKey, flow: &Flow) -> bool {
        self.flows.lock().unwrap().insert((protocol, *key), *flow);
        true
    }

    fn remove(&self, protocol: u8, key: &FlowKey) {
        self.flows.lock().unwrap().remove(&(protocol, *key));
    }

    fn sync(&self, protocol: u8, key: &FlowKey) {
        let mut flow = self.find(protocol, key).unwrap();
        flow.flags |= flow_flags::SYNCED;
        self.insert(protocol, key, &flow);
        let event = FlowEvent { kind: event::FLOW, protocol: protocol.into(), key: *key, flow };
        self.events.lock().unwrap().push(event);
    }

    fn names_version(&self) -> u64 {
        self.names.lock().unwrap().version
    }

    fn epoch(&self, _: u32) -> u32 {
        1
    }

    fn service_uid(&self, service: u32) -> Option<Arc<str>> {
        let names = self.names.lock().unwrap();
        names.services.get((service - self.first) as usize).map(|uid| (*uid).into())
    }

    fn service(&self, uid: &str) -> Option<u32> {
        let names = self.names.lock().unwrap();
        let at = names.services.iter().position(|service| *service == uid)?;
        Some(self.first + at as u32)
    }

    fn member_address(&self, member: u32, _: u32) -> Option<SocketAddr> {
        self.names.lock().unwrap().members.get((member - self.first) as usize).copied()
    }

    fn member(&self, _: u32, address: SocketAddr) -> Option<(u32, u32)> {
        let names = self.names.lock().unwrap();
        let at = names.members.iter().position(|member| *member == address)?;
        Some((self.first + at as u32, 1))
    }

    fn request_orphan(&self, _: u32, address: SocketAddr) {
        self.names.lock().unwrap().requested_orphans.push(address);
    }

    fn has_requested_orphans(&self) -> bool {
        !self.names.lock().unwrap().requested_orphans.is_empty()
    }

    fn now_s(&self) -> u32 {
        self.now_s.load(Relaxed)
    }
}

impl Node {
    /// Sends everything that is pending to `other`, whose node ID is `to`. Returns the number of messages.
    fn tell(&self, own_id: u64, other: &Self, to: u64) -> usize {
        self.exchange.gather(&BTreeSet::from([to]));
        let mut count = 0;
        while self.exchange.has_more(to, other.boot) {
            let part = self.exchange.next(to, other.boot);
            assert_eq!(self.exchange.next(to, other.boot), part, "the same until it is confirmed");
            other.exchange.take_in(own_id, other.boot, &part).unwrap();
            self.exchange.confirm(to, other.exchange.lacks_some_of(own_id));
            count += 1;
        }
        count
    }

    fn client_flow(&self, client_port: u16) -> Option<Flow> {
        self.table.find(TCP, &key(client_port))
    }
}

#[test]
fn synced_flow_has_both_directions_and_the_peers_own_indexes() {
    let (one, other) = (node(10), node(500));
    one.tell(1, &other, 2);
    one.table.carry(4_000, flow_state::OPEN);
    one.table.pass_time(5);
    one.tell(1, &other, 2);
    let told = one.client_flow(4_000).unwrap();
    let heard = other.client_flow(4_000).expect("it was told");
    assert_eq!((heard.service, heard.member, heard.epoch), (500, 500, 0));
    assert_eq!(
        (heard.translated_key, heard.sequence_delta),
        (told.translated_key, told.sequence_delta)
    );
    assert_eq!(heard.seen_s, 9_995, "as long ago as there, by the clock here");
    assert_eq!(heard.flags & (flow_flags::FROM_PEER | flow_flags::SYNCED), flow_flags::FROM_PEER);
    let back =
        other.table.find(TCP, &heard.translated_key.reversed()).expect("the member's direction");
    assert_eq!(back.translated_key, key(4_000).reversed());
    assert_eq!(back.flags, heard.flags | flow_flags::TO_CLIENT);
}

#[test]
fn a_full_sync_is_incomplete_until_unknown_members_have_their_connections() {
    let (one, restarted) = (node(10), node(500));
    restarted.table.names.lock().unwrap().members.clear();
    restarted.exchange.gather(&BTreeSet::new());
    one.table.carry(4_000, flow_state::OPEN);
    one.tell(1, &restarted, 2);
    assert!(restarted.table.names.lock().unwrap().requested_orphans.contains(&member()));
    assert!(!restarted.exchange.has_all_of(1), "the member has no index yet");
    restarted.table.learn("u-web", member());
    assert!(!restarted.exchange.has_all_of(1), "the flow is still queued");
    restarted.exchange.gather(&BTreeSet::new());
    assert!(restarted.client_flow(4_000).is_some() && restarted.exchange.has_all_of(1));
}

#[test]
fn flows_from_peers_are_relayed_only_to_new_processes() {
    let (one, mut other, third) = (node(10), node(500), node(900));
    other.tell(2, &third, 3);
    one.tell(1, &other, 2);
    one.table.carry(4_000, flow_state::OPEN);
    one.tell(1, &other, 2);
    other.tell(2, &third, 3);
    assert_eq!(third.client_flow(4_000), None, "the first node tells it by itself");
    // The first node restarts, so only the second still knows its flows.
    let newcomer = node(10_000);
    assert!(!newcomer.exchange.has_all_of(2));
    other.tell(2, &newcomer, 1);
    assert!(newcomer.exchange.has_all_of(2));
    assert!(newcomer.client_flow(4_000).is_some());
    // A full sync that was addressed to a previous process does not count for this one.
    other.exchange = FlowExchange::new(Arc::<Fake>::clone(&other.table));
    other.exchange.gather(&BTreeSet::from([1]));
    let part = other.exchange.next(1, 77);
    let newcomer = node(20_000);
    newcomer.exchange.take_in(2, newcomer.boot, &part).unwrap();
    assert!(!newcomer.exchange.has_all_of(2));
}

#[test]
fn synced_flow_is_queued_until_its_member_is_configured() {
    let (one, other) = (node(10), node(500));
    one.tell(1, &other, 2);
    one.table.learn("u-new", "10.0.0.9:80".parse().unwrap());
    one.table.carry(4_000, flow_state::OPEN);
    one.table.events.lock().unwrap()[0].flow.service = 11;
    one.table.events.lock().unwrap()[0].flow.member = 11;
    one.tell(1, &other, 2);
    other.exchange.gather(&BTreeSet::new());
    assert_eq!(other.client_flow(4_000), None);
    other.table.learn("u-new", "10.0.0.9:80".parse().unwrap());
    other.exchange.gather(&BTreeSet::new());
    assert_eq!(other.client_flow(4_000).map(|flow| flow.service), Some(501));
    assert_eq!(other.exchange.heard().taken_count, 1);
}

#[test]
fn a_former_owner_gets_back_a_live_connection_that_it_has_expired() {
    let (former, owner) = (node(10), node(500));
    former.tell(1, &owner, 2);
    owner.table.carry(4_000, flow_state::OPEN);
    owner.tell(2, &former, 1);
    former.table.remove(TCP, &key(4_000));
    let flow = Flow { seen_s: 9_980, ..former.table.flow(4_000, flow_state::CLOSED) };
    let expired = FlowEvent { kind: event::FLOW, protocol: TCP.into(), key: key(4_000), flow };
    former.table.events.lock().unwrap().push(expired);
    former.tell(1, &owner, 2);
    owner.tell(2, &former, 1);
    assert!(former.client_flow(4_000).is_some());
}

#[test]
fn close_event_removes_a_flow_unless_the_peer_has_seen_newer_packets() {
    let (one, other) = (node(10), node(500));
    one.tell(1, &other, 2);
    one.table.carry(4_000, flow_state::OPEN);
    one.table.carry(4_001, flow_state::OPEN);
    one.tell(1, &other, 2);
    for node in [&one, &other] {
        node.table.pass_time(30);
    }
    one.table.carry(4_000, flow_state::CLOSED);
    // The other node now forwards this flow, so the first node expires it as idle.
    other.table.carry(4_001, flow_state::OPEN);
    one.table.carry(4_001, flow_state::CLOSED);
    one.table.events.lock().unwrap()[1].flow.seen_s = 10_000;
    one.tell(1, &other, 2);
    assert_eq!(other.client_flow(4_000), None);
    assert!(other.client_flow(4_001).is_some());
    assert_eq!(other.table.flows.lock().unwrap().len(), 2, "both directions of one flow");
}

#[test]
fn connections_that_open_and_close_between_syncs_are_not_sent() {
    let (one, other) = (node(10), node(500));
    one.tell(1, &other, 2);
    one.table.pass_time(2);
    one.table.carry(4_000, flow_state::OPEN);
    one.table.carry(4_000, flow_state::CLOSED);
    assert_eq!(one.tell(1, &other, 2), 0);
    one.table.carry(4_001, flow_state::OPEN);
    one.tell(1, &other, 2);
    // The client reuses its port, so the synced connection has ended.
    one.table.carry(4_001, flow_state::CLOSED);
    one.table.carry(4_001, flow_state::OPEN);
    one.table.carry(4_001, flow_state::CLOSED);
    assert_eq!(one.tell(1, &other, 2), 1);
    assert_eq!(other.client_flow(4_001), None);
}

#[test]
fn large_full_sync_is_split_into_several_messages() {
    let (one, other) = (node(10), node(500));
    for client_port in 1..=40_000 {
        let flow = one.table.flow(client_port, flow_state::OPEN);
        one.table.insert(TCP, &key(client_port), &flow);
    }
    let part_count = one.tell(1, &other, 2);
    assert!(part_count > 1);
    assert!(other.exchange.has_all_of(1));
    assert_eq!(other.exchange.heard().taken_count, 40_000);
}

#[test]
fn undecodable_message_is_rejected_without_changes() {
    let node = node(10);
    assert_eq!(node.exchange.take_in(2, node.boot, &[9]), Err(FlowWireError::UnknownVersion(9)));
    assert_eq!(node.exchange.heard().refused_count, 1);
    assert!(node.table.flows.lock().unwrap().is_empty());
}

#[test]
fn persistence_entries_are_synced_only_to_nodes_that_understand_them() {
    let (one, other) = (node(100), node(200));
    let network = address("192.0.2.0");
    let entry = ClientKey { network, table: [7, 8], prefix_bits: 24 }.to_flow();
    let client =
        Client { member: 100, generation: 1, service: 100, seen_s: 9_990, is_from_peer: 0 };
    one.table.insert(CLIENT_PROTOCOL, &entry, &client.to_flow());
    one.table.carry(4_000, flow_state::OPEN);
    // An empty message, as the previous release encodes it.
    let of_older = [&[1, 2][..], &one.boot.to_be_bytes(), &[0; 8]].concat();
    one.exchange.take_in(2, one.boot, &of_older).unwrap();
    one.tell(1, &other, 2);
    assert!(other.table.find(TCP, &key(4_000)).is_some());
    assert_eq!(other.table.find(CLIENT_PROTOCOL, &entry), None);
    // The peer has been upgraded.
    other.tell(2, &one, 1);
    one.tell(1, &other, 2);
    let synced = Client::from_flow(&other.table.find(CLIENT_PROTOCOL, &entry).unwrap());
    assert_eq!(synced, Client { member: 200, service: 200, is_from_peer: 1, ..client });
}

#[test]
fn a_flow_that_closes_in_two_steps_between_two_syncs_ends_on_the_peer() {
    let (one, other) = (node(100), node(200));
    one.table.carry(4_000, flow_state::OPEN);
    one.tell(1, &other, 2);
    assert!(other.table.find(TCP, &key(4_000)).is_some());
    one.table.carry(4_000, flow_state::CLOSING);
    one.table.carry(4_000, flow_state::CLOSED);
    one.tell(1, &other, 2);
    assert_eq!(other.table.find(TCP, &key(4_000)), None);
}

#[test]
fn an_end_arrives_although_the_clocks_round_differently() {
    let (one, other) = (node(100), node(200));
    one.table.carry(4_000, flow_state::OPEN);
    one.tell(1, &other, 2);
    one.table.carry(4_000, flow_state::CLOSED);
    one.table.pass_time(1);
    one.tell(1, &other, 2);
    assert_eq!(other.client_flow(4_000), None);
}

#[test]
fn short_connection_caught_by_a_full_sync_ends_on_the_peer() {
    let (one, other) = (node(100), node(200));
    // The flow's open event is still in the ring buffer.
    one.table.insert(TCP, &key(4_000), &one.table.flow(4_000, flow_state::OPEN));
    one.tell(1, &other, 2);
    assert!(other.client_flow(4_000).is_some());
    one.table.carry(4_000, flow_state::OPEN);
    one.table.carry(4_000, flow_state::CLOSED);
    one.tell(1, &other, 2);
    assert_eq!(other.client_flow(4_000), None);
}

#[test]
fn a_former_owner_learns_that_its_connection_has_closed_on_the_new_one() {
    let (former, owner) = (node(100), node(200));
    owner.tell(2, &former, 1);
    let closing = Flow { flags: 0, ..owner.table.flow(4_000, flow_state::CLOSING) };
    owner.table.insert(TCP, &key(4_000), &closing);
    former.table.carry(4_000, flow_state::OPEN);
    former.tell(1, &owner, 2);
    owner.tell(2, &former, 1);
    assert_eq!(former.client_flow(4_000).map(|flow| flow.state), Some(flow_state::CLOSING));
    assert_eq!(former.tell(1, &owner, 2), 0, "that settles it");
}
