//! No packet circulates between nodes: expired TTLs, and frames for other machines.

use ballast_l4_packet::layout::{Drop, mode, service_flags};

use crate::packets::{ACK, Packet, SYN, assert_sums};
use crate::site::{CLIENT_LINK, NODE_LINK, Outcome, SERVICE, Site, member_link};

/// Virtual server, client and members.
const FAMILIES: [[&str; 3]; 2] = [
    ["192.0.2.10:80", "198.51.100.7:4000", "10.1.0."],
    ["[2001:db8::10]:80", "[2001:db8:7::7]:4000", "fd00:1::"],
];

/// The type of the ICMP message in a frame without tags.
fn icmp_type(frame: &[u8]) -> Option<u8> {
    assert_sums(&frame[14..]);
    if frame[12] == 8 {
        (frame[23] == 1).then(|| frame[34])
    } else {
        (frame[20] == 58).then(|| frame[54])
    }
}

#[test]
fn packets_of_known_flows_never_leave_with_a_ttl_of_zero() {
    for ([server, client, members], time_exceeded) in FAMILIES.into_iter().zip([11, 3]) {
        // Tunnels don't decrement the TTL.
        for (mode, expired) in [(mode::NAT, 1), (mode::DR, 1), (mode::IP_TUNNEL, 0)] {
            let mut site = Site::new(mode, server, members, &[]);
            site.send(&Packet::tcp(client, server, SYN).frame());
            site.send(&Packet::udp(client, server).frame());
            for (protocol, packet) in
                [(6, Packet::tcp(client, server, ACK)), (17, Packet::udp(client, server))]
            {
                let member = site.member_of(protocol, client, server);
                let (_, frame) = site.send(&Packet { hops: expired + 1, ..packet.clone() }.frame());
                assert_eq!(frame[..6], member_link(member));
                let (_, frame) = site.send(&Packet { hops: expired, ..packet.clone() }.frame());
                assert_eq!(
                    (&frame[..6], icmp_type(&frame)),
                    (&CLIENT_LINK[..], Some(time_exceeded))
                );
                if mode == mode::NAT {
                    let answer = packet.between(&site.behind(member, 8080), client);
                    let answer = Packet { hops: 1, ..answer.by(member_link(member), NODE_LINK) };
                    let (_, frame) = site.send(&answer.frame());
                    assert_eq!(frame[..6], member_link(member));
                    assert_eq!(icmp_type(&frame), Some(time_exceeded));
                }
            }
            assert_eq!(site.drops(SERVICE, Drop::NoRoute), if mode == mode::NAT { 4 } else { 2 });
            site.assert_same();
        }
    }
}

#[test]
fn frames_for_other_machines_are_left_alone() {
    for [server, client, members] in FAMILIES {
        for mode in [mode::NAT, mode::DR, mode::IP_TUNNEL] {
            let mut site = Site::new(mode, server, members, &["ballast_fragment"]);
            let known = Packet::udp(client, server);
            site.send(&known.frame());
            let behind = site.behind(site.member_of(17, client, server), 8080);
            let tagged = Packet { tags: vec![[0x81, 0, 0, 7]], ..known.clone() };
            for packet in
                [known, tagged, Packet::tcp(client, server, SYN), Packet::udp(&behind, client)]
            {
                for to in [member_link(1), [0xff; 6], [0; 6]] {
                    let frame = packet.clone().by(CLIENT_LINK, to).frame();
                    assert_eq!(site.send(&frame), (Outcome::Passed, frame));
                }
            }
            assert_eq!((site.counts().packets_in, site.counts().packets_out), (1, 0));
        }
    }
}

#[test]
fn a_virtual_mac_counts_as_soon_as_the_node_holds_the_address() {
    for ([server, client, members], (vip, family)) in
        FAMILIES.into_iter().zip([("192.0.2.10", 1), ("2001:db8::10", 2)])
    {
        let mut site = Site::new(mode::NAT, server, members, &["ballast_fragment"]);
        site.route_to(server, CLIENT_LINK);
        site.send(&Packet::udp(client, server).frame());
        let behind = site.behind(site.member_of(17, client, server), 8080);
        let frames = [Packet::udp(client, server), Packet::udp(&behind, client)]
            .map(|packet| packet.by(CLIENT_LINK, [0, 0, 0x5e, 0, family, 51]).frame());
        assert_eq!(frames.each_ref().map(|frame| site.send(frame).0), [Outcome::Passed; 2]);
        site.hold(vip);
        assert_eq!(frames.each_ref().map(|frame| site.send(frame).0), [Outcome::Returned; 2]);
    }
}

#[test]
fn a_node_that_is_a_member_sends_packets_that_no_other_node_forwards() {
    for [server, client, members] in FAMILIES {
        let mut site = Site::new(mode::DR, server, members, &[]);
        site.model.services[1].flags = service_flags::LAST_HOP;
        site.write();
        let packet = Packet::udp(client, server);
        site.send(&packet.frame());
        let member = member_link(site.member_of(17, client, server));
        let last = Packet { hops: 1, ..packet.clone() };
        site.expect(&packet, Outcome::Returned, &last.clone().by(NODE_LINK, member).frame());
        site.expect(&last, Outcome::Passed, &last.frame());
        let new = Packet { hops: 1, ..Packet::tcp(client, server, SYN) };
        site.expect(&new, Outcome::Passed, &new.frame());
    }
}
