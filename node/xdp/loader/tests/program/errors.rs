//! Tests the ICMP errors that the node sends, and those that it forwards to the original sender.

use ballast_l4_packet::layout::{Drop, POOL_IS_DOWN, Pool, frame_event, mode};

use crate::packets::{ACK, Kind, Packet, RST, SYN, assert_sums, pseudo, sum};
use crate::site::{CLIENT_LINK, NODE_LINK, Outcome, SERVICE, Site, member_link};

const IPV4: [&str; 3] = ["192.0.2.10:80", "198.51.100.7:4000", "10.1.0."];
const IPV6: [&str; 3] = ["[2001:db8::10]:80", "[2001:db8:7::7]:4000", "fd00:1::"];

/// An ICMP or ICMPv6 error that quotes `about`.
fn error(from: &str, to: &str, mtu: u16, about: &[u8]) -> Packet {
    let is_ipv4 = !from.starts_with('[');
    let [high, low] = mtu.to_be_bytes();
    let mut message = match (is_ipv4, mtu) {
        (true, 0) => vec![3, 3, 0, 0, 0, 0, 0, 0],
        (true, _) => vec![3, 4, 0, 0, 0, 0, high, low],
        (false, 0) => vec![1, 4, 0, 0, 0, 0, 0, 0],
        (false, _) => vec![2, 0, 0, 0, 0, 0, high, low],
    };
    message.extend(about);
    let protocol = if is_ipv4 { 1 } else { 58 };
    let mut packet = Packet::new(from, to, Kind::Raw(protocol));
    let beside = pseudo(packet.from.ip(), packet.to.ip(), protocol, message.len());
    let counted = if is_ipv4 { message.clone() } else { [beside, message.clone()].concat() };
    message[2..4].copy_from_slice(&(!sum(&counted)).to_be_bytes());
    packet.content = message;
    packet
}

#[test]
fn packets_above_the_mtu_get_an_icmp_too_big_error() {
    for [server, client, members] in [IPV4, IPV6] {
        for (mode, added) in
            [(mode::NAT, 0), (mode::DR, 0), (mode::IP_TUNNEL, 20), (mode::GUE_TUNNEL, 28)]
        {
            let is_ipv4 = client.starts_with('1');
            let added = if is_ipv4 || added == 0 { added } else { added + 20 };
            let mut site = Site::new(mode, server, members, &["ballast_too_big"]);
            let mut packet = Packet::tcp(client, server, ACK | SYN);
            packet = Packet { content: vec![7; 1420], ..packet };
            packet.kind = Packet::udp(client, server).kind;
            let headers = if is_ipv4 { 28 } else { 48 };
            packet.content = vec![7; 1500 - headers - added];
            assert_eq!(site.send(&packet.frame()).0, Outcome::Returned, "it fits just so");
            packet.content.push(7);
            let about = packet.ip();
            let about = &about[..about.len().min(if is_ipv4 { 548 } else { 1232 })];
            let address =
                |text: &str| text.rsplit_once(':').map(|(address, _)| format!("{address}:0"));
            let (from, to) = (address(server).unwrap(), address(client).unwrap());
            let expected = error(&from, &to, (1500 - added) as u16, about);
            let expected = expected.by(packet.to_link, CLIENT_LINK);
            site.expect(&packet, Outcome::Returned, &expected.frame());
            assert_eq!(site.drops(SERVICE, Drop::TooBig), 1);
            site.model.settings.budget_per_s = 0;
            site.write();
            assert_eq!(
                site.send(&packet.frame()).0,
                Outcome::Dropped,
                "no more errors than the budget has"
            );
            site.assert_same();
        }
    }
}

#[test]
fn icmp_errors_about_replies_reach_the_member() {
    for [server, client, members] in [IPV4, IPV6] {
        let router = if client.starts_with('1') { "203.0.113.1:0" } else { "[2001:db8:f::1]:0" };
        for mode in [mode::NAT, mode::DR, mode::IP_TUNNEL] {
            let mut site = Site::new(mode, server, members, &["ballast_error"]);
            for first in [Packet::tcp(client, server, SYN), Packet::udp(client, server)] {
                site.send(&first.frame());
                let protocol = if matches!(first.kind, Kind::Tcp { .. }) { 6 } else { 17 };
                let member = site.member_of(protocol, client, server);
                let answer = Packet { kind: first.kind.clone(), ..Packet::udp(server, client) };
                let vip = format!("{}:0", server.rsplit_once(':').unwrap().0);
                for length in [28, 200] {
                    let about = answer.ip();
                    let length = length + if client.starts_with('1') { 0 } else { 20 };
                    let about = &about[..about.len().min(length)];
                    let packet = error(router, &vip, 1400, about);
                    let (outcome, frame) = site.send(&packet.frame());
                    assert_eq!(outcome, Outcome::Returned, "{packet:?}");
                    assert_eq!(frame[..6], member_link(member));
                    assert_sums(&frame[14..]);
                    match mode {
                        mode::NAT => {
                            let behind = site.behind(member, 8080);
                            let mut about = answer.clone().between(&behind, client).ip();
                            about.truncate(length);
                            let to = format!("{}:0", behind.rsplit_once(':').unwrap().0);
                            let expected = error(router, &to, 1400, &about);
                            let expected = expected.by(NODE_LINK, member_link(member));
                            assert_eq!(frame, expected.after_router().frame());
                        }
                        mode::DR => {
                            let expected = packet.by(NODE_LINK, member_link(member));
                            assert_eq!(frame, expected.after_router().frame());
                        }
                        _ => assert!(frame.ends_with(&packet.ip())),
                    }
                }
            }
            site.assert_same();
        }
    }
}

#[test]
fn icmp_errors_about_translated_packets_reach_the_client() {
    for [server, client, members] in [IPV4, IPV6] {
        let mut site = Site::new(mode::NAT, server, members, &["ballast_error"]);
        let first = Packet::udp(client, server);
        let (_, sent) = site.send(&first.frame());
        let member = site.member_of(17, client, server);
        let behind = format!("{}:0", site.behind(member, 0).rsplit_once(':').unwrap().0);
        let to = format!("{}:0", client.rsplit_once(':').unwrap().0);
        let vip = format!("{}:0", server.rsplit_once(':').unwrap().0);
        // The member's port is closed.
        let packet = error(&behind, &to, 0, &sent[14..]).by(member_link(member), NODE_LINK);
        let about = first.after_router().ip();
        let expected = error(&vip, &to, 0, &about).by([2, 0, 0, 0, 0, 2], CLIENT_LINK);
        site.expect(&packet, Outcome::Returned, &expected.after_router().frame());
        site.assert_same();
    }
}

#[test]
fn tunnel_mtu_errors_are_relayed_to_the_client() {
    for ([server, client, _], members) in [(IPV4, IPV4[2]), (IPV6, IPV4[2]), (IPV4, IPV6[2])] {
        for mode in [mode::IP_TUNNEL, mode::GUE_TUNNEL] {
            let parts = ["ballast_error", "ballast_relay"];
            let mut site = Site::new(mode, server, members, &parts);
            let mut packet = Packet::udp(client, server);
            packet.content = vec![1; 600];
            site.route_to(client, CLIENT_LINK);
            let (_, sent) = site.send(&packet.frame());
            let outer = &sent[14..];
            let added = outer.len() - packet.ip().len();
            let router = if members.starts_with('1') { "10.9.0.1:0" } else { "[fd00:9::1]:0" };
            let told = error(router, &site.behind_node(), 1400, &outer[..500]);
            let (outcome, frame) = site.send(&told.frame());
            assert_eq!(outcome, Outcome::Returned);
            let [from, to] =
                [server, client].map(|it| format!("{}:0", it.rsplit_once(':').unwrap().0));
            let expected = error(&from, &to, (1400 - added) as u16, &packet.ip()[..500 - added]);
            assert_eq!(frame, expected.by(NODE_LINK, CLIENT_LINK).frame());
        }
    }
}

#[test]
fn unrelated_icmp_messages_are_passed_to_the_network_stack() {
    let mut site = Site::new(mode::NAT, IPV4[0], "10.1.0.", &["ballast_error", "ballast_relay"]);
    let about = Packet::udp("192.0.2.10:9999", "198.51.100.7:53").ip();
    let mut ping = Packet::new("198.51.100.7:0", "192.0.2.10:0", Kind::Raw(1));
    ping.content = vec![8, 0, 0xf7, 0xff, 0, 0, 0, 0];
    for packet in [
        ping,
        error("203.0.113.1:0", "192.0.2.10:0", 0, &about),
        error("203.0.113.1:0", "192.0.2.10:0", 1400, &about),
    ] {
        let frame = packet.frame();
        assert_eq!(site.send(&frame), (Outcome::Passed, frame));
    }
}

#[test]
fn clients_of_a_pool_that_is_down_are_refused() {
    for [server, client, members] in [IPV4, IPV6] {
        for mode in [mode::NAT, mode::DR, mode::IP_TUNNEL] {
            let mut site = Site::new(mode, server, members, &["ballast_answer"]);
            site.model.pools[1] = Pool { chunk_at: POOL_IS_DOWN, ..Pool::default() };
            site.write();
            let datagram = Packet::udp(client, server);
            let expected =
                error(server, client, 0, &datagram.ip()).by(datagram.to_link, CLIENT_LINK);
            site.expect(&datagram, Outcome::Returned, &expected.frame());
            for (flags, numbers, answer) in
                [(SYN, [0, 0x1234_5679_u32], RST | ACK), (ACK, [0x9abc_def0, 0], RST)]
            {
                let (outcome, frame) = site.send(&Packet::tcp(client, server, flags).frame());
                assert_eq!((outcome, &frame[..6]), (Outcome::Returned, &CLIENT_LINK[..]));
                assert_sums(&frame[14..]);
                let header = &frame[if frame[12] == 8 { 34 } else { 54 }..];
                assert_eq!(header[4..12], numbers.map(u32::to_be_bytes).concat());
                assert_eq!(header[13], answer);
            }
            assert_eq!(site.drops(SERVICE, Drop::NoMember), 3);
            let reset = Packet::tcp(client, server, RST).frame();
            assert_ne!(site.send(&reset).0, Outcome::Returned, "a reset gets no response");
            site.model.settings.budget_per_s = 0;
            site.write();
            assert_eq!(site.send(&datagram.frame()).0, Outcome::Dropped, "the budget is used up");
            site.assert_same();
        }
    }
}

#[test]
fn large_packets_that_may_be_fragmented_go_to_the_node() {
    let [server, client, members] = IPV4;
    for (mode, added) in
        [(mode::NAT, 0), (mode::DR, 0), (mode::IP_TUNNEL, 20), (mode::GUE_TUNNEL, 28)]
    {
        let mut site = Site::new(mode, server, members, &[]);
        site.model.members.iter_mut().for_each(|member| member.mtu = 1_400);
        site.write();
        let mut frame = Packet { content: vec![7; 1_470], ..Packet::udp(client, server) }.frame();
        (frame[20], frame[24], frame[25]) = (0, 0, 0);
        let checksum = !sum(&frame[14..34]);
        frame[24..26].copy_from_slice(&checksum.to_be_bytes());
        site.send(&frame);
        let [(event, sent)] = site.model.take_handed_over().try_into().expect("one frame");
        assert_eq!(
            (event.kind, event.interface, event.mtu),
            (frame_event::OVERSIZED, site.device, 1_400)
        );
        assert_eq!(sent[..6], member_link(site.member_of(17, client, server)));
        assert_eq!(sent.len(), frame.len() + added);
        assert_sums(&sent[14..]);
        assert_eq!(site.drops(SERVICE, Drop::TooBig), 0);
        site.assert_same();
    }
}
