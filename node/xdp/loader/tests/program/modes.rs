//! Tests every mode with every address family and protocol: new flows, existing flows and replies.

use ballast_l4_packet::layout::{Drop, mode};

use crate::packets::{ACK, Kind, Packet, SYN};
use crate::site::{CLIENT_LINK, NODE_LINK, Outcome, SERVICE, Site, member_link};

/// Virtual server, client and members, by family.
const IPV4: [&str; 3] = ["192.0.2.10:80", "198.51.100.7:4000", "10.1.0."];
const IPV6: [&str; 3] = ["[2001:db8::10]:80", "[2001:db8:7::7]:4000", "fd00:1::"];

/// A SYN and a datagram from the client.
fn first_packets(server: &str, client: &str) -> [(u8, Packet); 2] {
    [(6, Packet::tcp(client, server, SYN)), (17, Packet::udp(client, server))]
}

#[test]
fn nat_translates_both_directions() {
    for [server, client, members] in [IPV4, IPV6] {
        let mut site = Site::new(mode::NAT, server, members, &[]);
        for (protocol, packet) in first_packets(server, client) {
            site.send(&packet.frame());
            let member = site.member_of(protocol, client, server);
            let behind = site.behind(member, 8080);
            let expected =
                packet.clone().between(client, &behind).by(NODE_LINK, member_link(member));
            site.expect(&packet, Outcome::Returned, &expected.after_router().frame());
            let answer = if protocol == 6 {
                Packet::tcp(&behind, client, SYN | ACK)
            } else {
                Packet::udp(&behind, client)
            };
            let answer = answer.by(member_link(member), NODE_LINK);
            let expected = answer.clone().between(server, client).by(packet.to_link, CLIENT_LINK);
            site.expect(&answer, Outcome::Returned, &expected.after_router().frame());
        }
        site.assert_same();
        assert_eq!(site.counts().flows, 2);
        assert_eq!(site.drops(SERVICE, Drop::NoPort), 0);
    }
}

#[test]
fn direct_routing_changes_only_mac_addresses_and_ttl() {
    for [server, client, members] in [IPV4, IPV6] {
        let mut site = Site::new(mode::DR, server, members, &[]);
        for (protocol, packet) in first_packets(server, client) {
            site.send(&packet.frame());
            let member = site.member_of(protocol, client, server);
            let expected = packet.clone().by(NODE_LINK, member_link(member)).after_router();
            site.expect(&packet, Outcome::Returned, &expected.frame());
        }
        site.assert_same();
    }
}

#[test]
fn tunnels_do_not_modify_the_inner_packet() {
    for mode in [mode::IP_TUNNEL, mode::GUE_TUNNEL] {
        for [server, client, _] in [IPV4, IPV6] {
            for members in [IPV4[2], IPV6[2]] {
                let mut site = Site::new(mode, server, members, &["ballast_fragment"]);
                let [(_, syn), (_, datagram)] = first_packets(server, client);
                let mut unsummed = datagram.clone();
                unsummed.kind = Kind::Udp { has_checksum: false };
                let mut packets = vec![syn, datagram];
                // UDP over IPv6 requires a checksum.
                packets.extend(server.starts_with('1').then_some(unsummed));
                for mut packet in packets {
                    packet.class = 0xb9;
                    tunnelled(&mut site, &packet, mode == mode::GUE_TUNNEL);
                }
                site.assert_same();
            }
        }
    }
}

/// Sends a packet, and checks its encapsulation.
fn tunnelled(site: &mut Site, packet: &Packet, is_gue: bool) {
    let (outcome, frame) = site.send(&packet.frame());
    assert_eq!(outcome, Outcome::Returned, "{packet:?}");
    let inner = packet.ip();
    let (outer, found) = frame.split_at(frame.len() - inner.len());
    assert_eq!(found, inner, "the packet inside is as it came");
    crate::packets::assert_sums(&frame[14..]);
    let protocol = if packet.from.is_ipv4() { 4 } else { 41 };
    let member = site.member_of(
        if matches!(packet.kind, Kind::Tcp { .. }) { 6 } else { 17 },
        &packet.from.to_string(),
        &packet.to.to_string(),
    );
    let [node, behind] = [site.behind_node(), site.behind(member, 6080)];
    let kind = if is_gue {
        Kind::Udp { has_checksum: behind.starts_with('[') }
    } else {
        Kind::Raw(protocol)
    };
    let mut expected = Packet::new(&node, &behind, kind).by(NODE_LINK, member_link(member));
    expected.class = packet.class;
    expected.content = inner;
    if is_gue {
        let port_at = outer.len() - 8;
        let port = u16::from_be_bytes([outer[port_at], outer[port_at + 1]]);
        assert!(port >= 0xc000, "a dynamic port, which says the flow: {port}");
        expected.from.set_port(port);
    }
    let mut expected = expected.frame();
    if !behind.starts_with('[') {
        assert_eq!(frame, expected);
        return;
    }
    // The flow label may have any value.
    expected[15] = expected[15] & 0xf0 | frame[15] & 0x0f;
    expected[16..18].copy_from_slice(&frame[16..18]);
    assert_eq!(frame, expected);
}
