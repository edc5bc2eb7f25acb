//! The program's entry takes a short way, which the model does not have: ordinary packets take it, and end alike.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use ballast_l4_packet::layout::{
    Block, Drop, Flow, SourceAddress, flow_flags, member_flags, mode, service_flags,
};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use crate::loaded::{FOR_ANY_CPU, flows};
use crate::packets::{ACK, FIN, Packet, RST, SYN, assert_sums};
use crate::site::{NODE_LINK, Outcome, SERVICE, Site, address, key, member_link};

/// A virtual server, the address of its clients, and how those of its members begin.
const FAMILIES: [(&str, &str, &str); 2] = [
    ("192.0.2.10:80", "198.51.100.7", "10.1.0."),
    ("[2001:db8::10]:80", "[2001:db8:7::7]", "fd00:1::"),
];
const MODES: [u8; 4] = [mode::NAT, mode::DR, mode::IP_TUNNEL, mode::GUE_TUNNEL];

/// TCP with these flags, or UDP.
fn packet(from: &str, to: &str, flags: Option<u8>) -> Packet {
    flags.map_or_else(|| Packet::udp(from, to), |flags| Packet::tcp(from, to, flags))
}

/// The flow of a client in the kernel.
fn flow_of(site: &Site, protocol: u8, client: &str, server: &str) -> Option<Flow> {
    let mut flows = site.flows(protocol).into_iter();
    flows.find(|(of, _)| *of == key(client, server)).map(|(_, flow)| flow)
}

/// Begins a flow by the short way, and returns its client. A client whose two directions have one bucket is left to the
/// long way, and the table has only two.
fn begin(site: &mut Site, server: &str, client: &str, flags: Option<u8>) -> String {
    let is_sent = |client: &String| {
        site.send_to_kernel(&packet(client, server, flags).frame()).0 == Outcome::Returned
    };
    let mut clients = (4_000..4_064).map(|port| format!("{client}:{port}"));
    clients.find(is_sent).expect("the short way begins flows")
}

#[test]
fn whole_connections_need_no_long_way() {
    for ((server, client, members), mode) in
        FAMILIES.into_iter().flat_map(|it| MODES.map(|mode| (it, mode)))
    {
        let mut site = Site::new(mode, server, members, &[]);
        site.without_slow_path(server, |site| {
            for (protocol, first, later) in [
                (6, Some(SYN), [(SYN | ACK, ACK), (ACK, ACK | FIN), (ACK | FIN, ACK)]),
                (17, None, [(0, 0); 3]),
            ] {
                let client = begin(site, server, client, first);
                let member = flow_of(site, protocol, &client, server).unwrap().member as u8;
                for (answer, next) in later {
                    if mode == mode::NAT {
                        let answer =
                            packet(&site.behind(member, 8080), &client, first.and(Some(answer)));
                        let answer = answer.by(member_link(member), NODE_LINK).frame();
                        assert_eq!(site.send_to_kernel(&answer).0, Outcome::Returned);
                    }
                    let next = packet(&client, server, first.and(Some(next))).frame();
                    assert_eq!(site.send_to_kernel(&next).0, Outcome::Returned, "{server} {mode}");
                }
            }
            // Neither who traces the way nor who can't be answered gets a flow.
            let nobody = if server.starts_with('[') { "[ff02::1]" } else { "127.0.0.1" };
            for port in 5_000..5_016 {
                let mut traced = Packet::udp(&format!("{client}:{port}"), server);
                traced.hops = 1;
                for packet in [traced, Packet::udp(&format!("{nobody}:{port}"), server)] {
                    assert_eq!(site.send_to_kernel(&packet.frame()).0, Outcome::Passed);
                }
            }
            let malformed = Packet::tcp(&format!("{client}:1"), server, SYN | FIN).frame();
            assert_eq!(site.send_to_kernel(&malformed).0, Outcome::Dropped);
            assert_eq!(site.drops(SERVICE, Drop::Malformed), 1);
        });
    }
}

/// Ports are taken by chance, so the model can't say which.
#[test]
fn the_short_way_gives_clients_of_full_nat_a_port_of_the_node_and_each_port_once() {
    for ((server, client, members), source) in FAMILIES.into_iter().zip(["10.1.0.2", "fd00:1::2"]) {
        let mut site = Site::new(mode::NAT, server, members, &[]);
        site.model.sources.push(SourceAddress {
            address: address(source),
            port_at: 5_000,
            port_count: 1,
        });
        site.model.slots[0].0.fill(0);
        let service = &mut site.model.services[SERVICE as usize];
        (service.flags, service.source_at, service.source_count) =
            (service_flags::OWN_SOURCE, 1, 1);
        site.write();
        site.without_slow_path(server, |site| {
            let first = begin(site, server, client, Some(SYN));
            let translated_key = flow_of(site, 6, &first, server).unwrap().translated_key;
            assert_eq!(
                (translated_key.source, u16::from_be(translated_key.source_port)),
                (address(source), 5_000)
            );
            let own = std::net::SocketAddr::new(source.parse().unwrap(), 5_000).to_string();
            let answer = Packet::tcp(&site.behind(1, 8080), &own, SYN | ACK);
            let (_, sent) = site.send_to_kernel(&answer.by(member_link(1), NODE_LINK).frame());
            assert_eq!(sent[14..], Packet::tcp(server, &first, SYN | ACK).after_router().ip());
            for port in 6_000..6_016 {
                let other = Packet::tcp(&format!("{client}:{port}"), server, SYN).frame();
                assert_eq!(site.send_to_kernel(&other), (Outcome::Passed, other));
            }
            assert_eq!(site.flows(6).len(), 2);
        });
    }
}

#[test]
fn the_short_way_charges_the_packets_of_a_flow_to_their_source() {
    let (server, client, members) = FAMILIES[0];
    let mut site = Site::new(mode::DR, server, members, &[]);
    site.without_slow_path(server, |site| {
        let packet = Packet::udp(&begin(site, server, client, None), server).frame();
        let service = &mut site.model.services[SERVICE as usize];
        (service.flags, service.packet_rate, service.packet_burst) = (service_flags::RATES, 1, 2);
        site.write_services();
        let outcomes: Vec<_> = (0..200).map(|_| site.send_to_kernel(&packet).0).collect();
        assert_eq!(outcomes[..2], [Outcome::Returned; 2]);
        let dropped_count = outcomes.iter().filter(|it| **it == Outcome::Dropped).count();
        assert!(dropped_count > 100, "{outcomes:?}");
        assert_eq!(site.drops(SERVICE, Drop::PacketRate), dropped_count as u64);
    });
}

#[test]
fn a_packet_with_syn_looks_for_the_members_direction_on_both_ways() {
    let (server, client, members) = FAMILIES[0];
    let mut site = Site::new(mode::NAT, server, members, &[]);
    site.without_slow_path(server, |site| {
        let client = begin(site, server, client, Some(SYN));
        site.send_to_kernel(&Packet::tcp(&client, server, ACK).frame());
        let before = flow_of(site, 6, &client, server).unwrap();
        site.table.take(6, &before.translated_key.reversed()).unwrap().unwrap();
        site.send_to_kernel(&Packet::tcp(&client, server, SYN | ACK).frame());
        assert_eq!(flow_of(site, 6, &client, server).unwrap().generation, !before.generation);
    });
}

/// Both change the same two buckets all the time.
#[test]
fn the_node_finds_each_new_flow_once_and_whole_while_others_are_entered() {
    let server = "192.0.2.10:80";
    for parts in [&[][..], &[FOR_ANY_CPU]] {
        let mut site = Site::new(mode::NAT, server, "10.1.0.", parts);
        let (table, is_over) = (Arc::clone(&site.table), Arc::new(AtomicBool::new(false)));
        let has_ended = Arc::clone(&is_over);
        let node = thread::spawn(move || {
            let mut taken = Vec::new();
            loop {
                let is_last = has_ended.load(Ordering::SeqCst);
                let keys = flows(&table, 6).into_iter().map(|(key, _)| key);
                taken.extend(keys.map(|key| (key, table.take(6, &key).unwrap().unwrap())));
                if is_last {
                    return taken;
                }
            }
        });
        let mut sent = Vec::new();
        site.without_slow_path(server, |site| {
            for port in (1_024..=u16::MAX).cycle().take(1_000_000) {
                let syn = Packet::tcp(&format!("198.51.100.7:{port}"), server, SYN).frame();
                if site.send_to_kernel(&syn).0 == Outcome::Returned {
                    sent.extend([(port, 0), (port, flow_flags::TO_CLIENT)]);
                }
                if sent.len() == 4_000 || node.is_finished() {
                    break;
                }
            }
            is_over.store(true, Ordering::SeqCst);
        });
        let mut found = Vec::new();
        for (key, flow) in node.join().unwrap() {
            let direction = flow.flags & flow_flags::TO_CLIENT;
            let (came, goes) = if direction == 0 {
                (key.source_port, flow.translated_key.source_port)
            } else {
                (key.destination_port, flow.translated_key.destination_port)
            };
            assert_eq!(came, goes, "{key:?} has {flow:?}");
            found.push((u16::from_be(came), direction));
        }
        assert_eq!(sent.len(), 4_000, "ways have stayed taken");
        sent.sort_unstable();
        found.sort_unstable();
        assert_eq!(found, sent, "{parts:?}");
    }
}

/// What happens next.
#[derive(Clone, Copy, Debug)]
enum Event {
    /// A packet of one of the clients, or to it.
    Packet {
        client: u16,
        flags: Option<u8>,
        is_answer: bool,
        oddity: Oddity,
    },
    /// The table has changed.
    Epoch,
    /// Another member has the place.
    Generation(usize),
    MemberFlags(usize, u16),
    ServiceFlags(u32),
    /// The clients' network enters or leaves a list, which denies or alone is allowed.
    Listed {
        is_in: bool,
        denies: bool,
    },
    /// Flows have been silent for long.
    Silence,
    /// Flows get a flag.
    FlowFlag(u8),
}

#[derive(Clone, Copy, Debug)]
enum Oddity {
    None,
    OtherRouter,
    OtherReceiver,
    LastHop,
    Large,
}

fn events() -> impl Strategy<Value = Event> {
    use prop::sample::select;
    let flags = [SYN, SYN, SYN | ACK, ACK, ACK, ACK, ACK | FIN, ACK | FIN, RST, SYN | FIN];
    let flags = prop::option::weighted(0.75, select(flags.to_vec()));
    let odd =
        select(vec![Oddity::OtherRouter, Oddity::OtherReceiver, Oddity::LastHop, Oddity::Large]);
    let oddity = prop_oneof![5 => Just(Oddity::None), 1 => odd];
    let packet = (0..3_u16, flags, prop::bool::weighted(0.3), oddity);
    let all = member_flags::SERVES | member_flags::IS_UP;
    let of_members = select(vec![0, member_flags::SERVES, all, all]);
    let (keeps, by_source) = (service_flags::KEEP_PORT, service_flags::BY_SOURCE);
    let of_service = select(vec![0, 0, keeps, by_source, service_flags::DRAINING]);
    let of_flows =
        [flow_flags::FROM_PEER, flow_flags::FROM_PEER, flow_flags::FROM_PEER, flow_flags::LOCAL];
    let listed = (prop::bool::weighted(0.2), prop::bool::weighted(0.8));
    prop_oneof![
        50 => packet.prop_map(|(client, flags, is_answer, oddity)| {
            Event::Packet { client, flags, is_answer, oddity }
        }),
        1 => Just(Event::Epoch),
        1 => (1..4_usize).prop_map(Event::Generation),
        1 => (1..4_usize, of_members).prop_map(|(member, flags)| Event::MemberFlags(member, flags)),
        1 => of_service.prop_map(Event::ServiceFlags),
        1 => listed.prop_map(|(is_in, denies)| Event::Listed { is_in, denies }),
        2 => Just(Event::Silence),
        1 => select(of_flows.to_vec()).prop_map(Event::FlowFlag),
    ]
}

fn play(site: &mut Site, (server, clients): (&str, &str), event: Event) {
    let model = &mut site.model;
    let service = &mut model.services[SERVICE as usize];
    match event {
        Event::Packet { client, flags, is_answer, oddity } => {
            let client = format!("{clients}:{}", 4_000 + client);
            let flow =
                model.known_flow(if flags.is_some() { 6 } else { 17 }, &key(&client, server));
            let (member, port) =
                flow.map_or((1, 0), |it| (it.member as u8, it.translated_key.destination_port));
            let mut packet = if is_answer {
                packet(&site.behind(member, u16::from_be(port)), &client, flags)
            } else {
                packet(&client, server, flags)
            };
            match oddity {
                Oddity::None => {}
                Oddity::OtherRouter => packet.from_link = member_link(9),
                Oddity::OtherReceiver => packet.to_link = member_link(1),
                Oddity::LastHop => packet.hops = 1,
                Oddity::Large => packet.content = vec![7; 1_470],
            }
            if let (Outcome::Returned, sent) = site.send(&packet.frame()) {
                assert_sums(&sent[14..]);
            }
            return site.assert_same();
        }
        Event::Epoch => {
            service.epoch += 1;
            model.slots[0].0[..251].rotate_left(1);
        }
        Event::Generation(member) => model.members[member].generation += 1,
        Event::MemberFlags(member, flags) => model.members[member].flags = flags,
        Event::ServiceFlags(flags) => service.flags = flags,
        Event::Listed { is_in, denies } => {
            (service.deny_list, service.allow_list) = (denies.into(), (!denies).into());
            model.blocks.insert(198 << 8 | 51, Block([u8::from(is_in); 256]));
        }
        Event::Silence => site.change_flows(|flow| flow.seen_s = 1),
        Event::FlowFlag(flag) => site.change_flows(|flow| flow.flags |= flag),
    }
    site.write();
}

#[test]
fn both_ways_agree_whatever_happens_between_packets() {
    let parts = ["ballast_too_big", "ballast_answer", "ballast_spliced"];
    let config = ProptestConfig {
        cases: 3,
        max_shrink_iters: 0,
        failure_persistence: None,
        ..Default::default()
    };
    for (server, clients, members) in FAMILIES {
        for mode in [mode::NAT].into_iter().chain(MODES) {
            let events = prop::collection::vec(events(), 100);
            let result = TestRunner::new(config.clone()).run(&events, |events| {
                let mut site = Site::new(mode, server, members, &parts);
                events.into_iter().for_each(|event| play(&mut site, (server, clients), event));
                Ok(())
            });
            result.expect("the short way ends as the long one");
        }
    }
}
