//! Tests how flows, members and lists affect packets.

use ballast_l4_packet::layout::{
    Block, Drop, LISTENER_DRAINING, ListenerKey, NetworkData, Pool, RangeData, SourceAddress,
    block, flow_flags, flow_state, member_flags, mode, service_flags,
};

use crate::packets::{ACK, FIN, Packet, RST, SYN};
use crate::site::{Outcome, SERVICE, Site, address, key, member_link};

const SERVER: &str = "192.0.2.10:80";
const CLIENT: &str = "198.51.100.7:4000";

fn send(site: &mut Site, packet: &Packet) -> Outcome {
    site.send(&packet.frame()).0
}

#[test]
fn packets_without_a_listener_are_passed_to_the_network_stack() {
    let mut site = Site::new(mode::DR, SERVER, "10.1.0.", &[]);
    for to in ["192.0.2.10:81", "192.0.2.11:80", "10.1.0.1:22"] {
        for packet in [Packet::tcp(CLIENT, to, SYN), Packet::udp(CLIENT, to)] {
            let frame = packet.frame();
            assert_eq!(site.send(&frame), (Outcome::Passed, frame));
        }
    }
    let mut arp = vec![0xff; 60];
    arp[12..14].copy_from_slice(&[8, 6]);
    assert_eq!(site.send(&arp), (Outcome::Passed, arp));
    // A port range that is a single prefix, and a draining port.
    let [high, low] = 8_192_u16.to_be_bytes();
    let data =
        RangeData { address: address("192.0.2.10"), protocol: 6, port: [high, low], zero: 0 };
    site.model.ranges.push((136 + 3, data, SERVICE));
    let port = 443_u16.to_be();
    let leaving = ListenerKey { address: address("192.0.2.10"), port, protocol: 6, zero: 0 };
    site.model.listeners.insert(leaving, SERVICE | LISTENER_DRAINING);
    site.write();
    assert_eq!(send(&mut site, &Packet::tcp(CLIENT, "192.0.2.10:9000", SYN)), Outcome::Returned);
    assert_eq!(send(&mut site, &Packet::tcp(CLIENT, "192.0.2.10:443", SYN)), Outcome::Passed);
    site.assert_same();
}

#[test]
fn flows_stay_with_their_member_while_it_serves() {
    let mut site = Site::new(mode::DR, SERVER, "10.1.0.", &[]);
    let (syn, datagram) = (Packet::tcp(CLIENT, SERVER, SYN), Packet::udp(CLIENT, SERVER));
    assert_eq!(send(&mut site, &syn), Outcome::Returned);
    assert_eq!(send(&mut site, &datagram), Outcome::Returned);
    let (member, other) = (site.member_of(6, CLIENT, SERVER), site.member_of(17, CLIENT, SERVER));
    // The lookup table now selects another member. Existing flows keep theirs, and are synced to peers.
    let elsewhere = u16::from(member % 3);
    site.model.slots[0].0.fill(elsewhere);
    site.model.services[1].epoch += 1;
    site.write();
    site.model.take_reported();
    for flags in [SYN, ACK, ACK, FIN | ACK] {
        assert_eq!(send(&mut site, &Packet::tcp(CLIENT, SERVER, flags)), Outcome::Returned);
        assert_eq!(site.member_of(6, CLIENT, SERVER), member);
    }
    let told = site.model.take_reported();
    let states: Vec<_> = told.iter().map(|(protocol, _, flow)| (*protocol, flow.state)).collect();
    assert_eq!(states, [(6, flow_state::OPENING), (6, flow_state::CLOSING)]);
    // UDP flows leave a member that is down, whereas TCP connections stay.
    site.model.members[usize::from(other)].flags = member_flags::SERVES;
    site.write();
    assert_eq!(send(&mut site, &datagram), Outcome::Returned);
    assert_eq!(u16::from(site.member_of(17, CLIENT, SERVER)), elsewhere + 1);
    // A new connection that reuses the port of a closed one gets a newly selected member.
    assert_eq!(send(&mut site, &syn), Outcome::Returned);
    assert_eq!(u16::from(site.member_of(6, CLIENT, SERVER)), elsewhere + 1);
    let told = site.model.take_reported();
    assert!(told.iter().any(|(protocol, _, it)| (*protocol, it.state) == (6, flow_state::CLOSED)));
    // Another member reuses the index, which invalidates the existing flows.
    site.model.members.iter_mut().for_each(|member| member.generation += 1);
    site.write();
    assert_eq!(send(&mut site, &Packet::tcp(CLIENT, SERVER, ACK)), Outcome::Returned);
    site.assert_same();
}

#[test]
fn new_flows_are_dropped_if_no_member_accepts_clients() {
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &[]);
    assert_eq!(send(&mut site, &Packet::tcp(CLIENT, SERVER, SYN)), Outcome::Returned);
    site.model.pools[1] = Pool::default();
    site.write();
    assert_eq!(send(&mut site, &Packet::tcp(CLIENT, SERVER, ACK)), Outcome::Returned);
    let other = Packet::tcp("198.51.100.7:4001", SERVER, SYN);
    assert_eq!(send(&mut site, &other), Outcome::Dropped);
    assert_eq!(site.drops(SERVICE, Drop::NoMember), 1);
    site.assert_same();
}

#[test]
fn allow_and_deny_lists_filter_sources() {
    let mut site = Site::new(mode::DR, SERVER, "10.1.0.", &[]);
    let packet = Packet::tcp(CLIENT, SERVER, SYN);
    let mut lists = |deny, allow, known, networks: &[(u32, u32, &str)], expected| {
        site.model.services[1].deny_list = deny;
        site.model.services[1].allow_list = allow;
        let mut found = Block([block::NOWHERE; 256]);
        found.0[100] = known;
        site.model.blocks.insert(0xc633, found);
        site.model.networks.clear();
        for (list, bits, network) in networks {
            let data = NetworkData { list: *list, address: address(network) };
            site.model.networks.push((32 + 96 + bits, data, 1));
        }
        site.write();
        assert_eq!(send(&mut site, &packet), expected, "{deny} {allow} {known}");
    };
    lists(3, 0, block::NOWHERE, &[], Outcome::Returned);
    lists(3, 0, 3, &[], Outcome::Dropped);
    lists(3, 0, 4, &[], Outcome::Returned);
    lists(0, 4, 4, &[], Outcome::Returned);
    lists(0, 4, 3, &[], Outcome::Dropped);
    lists(3, 4, block::MIXED, &[(4, 24, "198.51.100.0")], Outcome::Returned);
    lists(
        3,
        4,
        block::MIXED,
        &[(3, 32, "198.51.100.7"), (4, 24, "198.51.100.0")],
        Outcome::Dropped,
    );
    assert_eq!(site.drops(SERVICE, Drop::Denied), 3);
}

#[test]
fn new_flows_are_rate_limited_per_source() {
    let mut site = Site::new(mode::DR, SERVER, "10.1.0.", &[]);
    let service = &mut site.model.services[1];
    service.flags |= service_flags::RATES;
    (service.flow_rate, service.flow_burst) = (1, 2);
    site.write();
    for port in 4000..4002 {
        let packet = Packet::tcp(&format!("198.51.100.7:{port}"), SERVER, SYN);
        assert_eq!(send(&mut site, &packet), Outcome::Returned);
    }
    assert_eq!(send(&mut site, &Packet::tcp("198.51.100.7:4002", SERVER, SYN)), Outcome::Dropped);
    assert_eq!(site.drops(SERVICE, Drop::FlowRate), 1);
    assert_eq!(send(&mut site, &Packet::tcp("198.51.100.7:4000", SERVER, ACK)), Outcome::Returned);
    assert_eq!(send(&mut site, &Packet::tcp("198.51.100.8:4000", SERVER, SYN)), Outcome::Returned);
}

#[test]
fn full_nat_rewrites_the_source_until_ports_are_exhausted() {
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &[]);
    let service = &mut site.model.services[1];
    service.flags |= service_flags::OWN_SOURCE;
    (service.source_at, service.source_count) = (1, 1);
    let own = SourceAddress { address: address("10.1.0.50"), port_at: 50_000, port_count: 1 };
    site.model.sources.push(own);
    site.model.settings.answer(&own.address);
    site.model.slots[0].0.fill(0);
    site.write();
    assert_eq!(send(&mut site, &Packet::tcp(CLIENT, SERVER, SYN)), Outcome::Returned);
    let flow = site.model.known_flow(6, &key(CLIENT, SERVER)).unwrap();
    assert_eq!(flow.translated_key, key("10.1.0.50:50000", "10.1.0.11:8080"));
    let answer = Packet::tcp("10.1.0.11:8080", "10.1.0.50:50000", SYN | ACK);
    assert_eq!(send(&mut site, &answer.by(member_link(1), [2; 6])), Outcome::Returned);
    // The only SNAT port is in use.
    assert_eq!(send(&mut site, &Packet::tcp("198.51.100.8:1", SERVER, SYN)), Outcome::Dropped);
    assert_eq!(site.drops(SERVICE, Drop::NoPort), 1);
    site.assert_same();
}

#[test]
fn established_nat_flows_and_their_ends_are_synced() {
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &[]);
    send(&mut site, &Packet::tcp(CLIENT, SERVER, SYN));
    assert!(site.model.take_reported().is_empty());
    send(&mut site, &Packet::tcp(CLIENT, SERVER, ACK));
    let [(6, told, flow)] = site.model.take_reported()[..] else { panic!("one flow") };
    assert_eq!((told, flow.state), (key(CLIENT, SERVER), flow_state::OPEN));
    assert_ne!(flow.flags & flow_flags::SYNCED, 0);
    send(&mut site, &Packet::tcp(CLIENT, SERVER, RST));
    let [(6, _, flow)] = site.model.take_reported()[..] else { panic!("its end") };
    assert_eq!(flow.state, flow_state::CLOSED);
    site.assert_same();
}

#[test]
fn retransmitted_syn_restores_an_evicted_reply_direction() {
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &[]);
    let question = Packet::tcp(CLIENT, SERVER, SYN);
    send(&mut site, &question);
    let member = site.behind(site.member_of(6, CLIENT, SERVER), 8080);
    let answer = Packet::tcp(&member, CLIENT, SYN | ACK);
    site.forget(&key(&member, CLIENT));
    assert_eq!(send(&mut site, &answer), Outcome::Passed);
    assert_eq!([(); 2].map(|()| send(&mut site, &question)), [Outcome::Returned; 2]);
    assert_eq!(send(&mut site, &answer), Outcome::Returned);
    site.assert_same();
}
