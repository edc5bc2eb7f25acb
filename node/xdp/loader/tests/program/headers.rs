//! Tests unusual packets: VLAN tags, IP options, extension headers, fragments and malformed packets.

use ballast_l4_packet::layout::{Drop, Link, mode};

use crate::packets::{ACK, FIN, Kind, Packet, RST, SYN, sum};
use crate::site::{CLIENT_LINK, NODE_LINK, Outcome, SERVICE, Site, member_link};

const SERVER: &str = "192.0.2.10:80";
const CLIENT: &str = "198.51.100.7:4000";
const SERVER6: &str = "[2001:db8::10]:80";
const CLIENT6: &str = "[2001:db8:7::7]:4000";

const TAG: [u8; 4] = [0x81, 0, 0x20, 10];
const OUTER_TAG: [u8; 4] = [0x88, 0xa8, 0, 99];

#[test]
fn vlan_tags_are_kept_or_replaced_with_those_of_the_next_hop() {
    for mode in [mode::NAT, mode::DR] {
        let mut site = Site::new(mode, SERVER, "10.1.0.", &["ballast_fragment"]);
        for tags in [vec![TAG], vec![OUTER_TAG, TAG]] {
            let mut packet = Packet::tcp(CLIENT, SERVER, SYN);
            packet.tags = tags;
            let (outcome, frame) = site.send(&packet.frame());
            let member = site.member_of(6, CLIENT, SERVER);
            let mut expected = packet.by(NODE_LINK, member_link(member)).after_router();
            if mode == mode::NAT {
                expected = expected.between(CLIENT, &site.behind(member, 8080));
            }
            assert_eq!((outcome, frame), (Outcome::Returned, expected.frame()));
        }
        site.assert_same();
    }
    // The members are on another VLAN of the same link. Check both directions.
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &["ballast_fragment"]);
    let there = [0x81, 0, 0, 20];
    let link = Link { interface: site.device, tags: [u32::from_ne_bytes(there), 0], mtu: 1500 };
    site.set_link(link);
    let mut packet = Packet::tcp(CLIENT, SERVER, SYN);
    for tags in [vec![], vec![TAG], vec![OUTER_TAG, TAG]] {
        packet.tags = tags;
        let (_, frame) = site.send(&packet.frame());
        let member = site.member_of(6, CLIENT, SERVER);
        let behind = site.behind(member, 8080);
        let mut expected = packet.clone().by(NODE_LINK, member_link(member)).after_router();
        expected.tags = vec![there];
        assert_eq!(frame, expected.between(CLIENT, &behind).frame());
        let mut answer = Packet::tcp(&behind, CLIENT, SYN | ACK).by(member_link(member), NODE_LINK);
        answer.tags = vec![there];
        let (_, frame) = site.send(&answer.frame());
        let mut expected = answer.by(packet.to_link, CLIENT_LINK).after_router();
        expected.tags.clone_from(&packet.tags);
        assert_eq!(frame, expected.between(SERVER, CLIENT).frame());
    }
}

#[test]
fn ip_options_and_extension_headers_are_skipped() {
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &["ballast_fragment"]);
    for length in [4, 12, 40] {
        let mut packet = Packet::tcp(CLIENT, SERVER, SYN);
        packet.ip_options = vec![1; length];
        nat(&mut site, &packet);
    }
    let mut site = Site::new(mode::NAT, SERVER6, "fd00:1::", &["ballast_fragment"]);
    let (small, large) = (vec![0, 0, 1, 4, 0, 0, 0, 0], [vec![0, 1], vec![0; 14]].concat());
    for extensions in [
        vec![(0, small.clone())],
        vec![(60, large.clone())],
        vec![(0, small.clone()), (60, large), (43, small)],
    ] {
        for mut packet in [Packet::tcp(CLIENT6, SERVER6, SYN), Packet::udp(CLIENT6, SERVER6)] {
            packet.extensions.clone_from(&extensions);
            nat(&mut site, &packet);
        }
    }
    site.assert_same();
}

/// Sends a packet through NAT, and asserts that only its addresses, port and TTL changed.
fn nat(site: &mut Site, packet: &Packet) {
    let (outcome, frame) = site.send(&packet.frame());
    assert_eq!(outcome, Outcome::Returned, "{packet:?}");
    let protocol = if matches!(packet.kind, Kind::Tcp { .. }) { 6 } else { 17 };
    let member = site.member_of(protocol, &packet.from.to_string(), &packet.to.to_string());
    let expected = packet.clone().by(NODE_LINK, member_link(member)).after_router();
    let expected = expected.between(&packet.from.to_string(), &site.behind(member, 8080));
    assert_eq!(frame, expected.frame());
}

#[test]
fn malformed_packets_are_dropped_where_a_virtual_server_has_the_port() {
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &[]);
    let mut count = 0;
    for flags in [0, FIN, SYN | FIN, SYN | RST, SYN | RST | ACK, FIN | RST, 0x29, 0xff] {
        let (outcome, _) = site.send(&Packet::tcp(CLIENT, SERVER, flags).frame());
        assert_eq!(outcome, Outcome::Dropped, "flags {flags:#x}");
        count += 1;
        assert_eq!(site.drops(SERVICE, Drop::Malformed), count);
        let elsewhere = Packet::tcp(CLIENT, "192.0.2.10:81", flags);
        assert_eq!(site.send(&elsewhere.frame()).0, Outcome::Passed);
    }
    let tcp = Packet::tcp(CLIENT, SERVER, ACK).frame();
    let udp = Packet::udp(CLIENT, SERVER).frame();
    // A TCP data offset that is too small or too large, an IP length beyond the frame, and invalid UDP lengths.
    for (frame, at, value) in
        [(&tcp, 46, 0x40), (&tcp, 46, 0xf0), (&tcp, 17, 200), (&udp, 39, 7), (&udp, 39, 99)]
    {
        let mut frame = frame.clone();
        frame[at] = value;
        assert_eq!(site.send(&frame).0, Outcome::Dropped, "byte {at} is {value}");
        count += 1;
    }
    assert_eq!(site.drops(SERVICE, Drop::Malformed), count);
    for source in
        ["0.0.0.0:4000", "127.0.0.1:4000", "224.0.0.1:4000", "255.255.255.255:4000", SERVER]
    {
        assert_eq!(site.send(&Packet::udp(source, SERVER).frame()).0, Outcome::Dropped, "{source}");
    }
    site.assert_same();
}

#[test]
fn truncated_frames_are_never_forwarded_or_modified() {
    let mut site = Site::new(mode::NAT, SERVER, "10.1.0.", &["ballast_error", "ballast_fragment"]);
    let mut six = Packet::tcp(CLIENT6, SERVER6, SYN);
    six.extensions = vec![(0, vec![0; 8])];
    let mut tagged = Packet::tcp(CLIENT, SERVER, SYN);
    tagged.tags = vec![OUTER_TAG, TAG];
    for packet in [tagged, six, Packet::udp(CLIENT, SERVER)] {
        let frame = packet.frame();
        for length in 14..frame.len() {
            let (outcome, rest) = site.send(&frame[..length]);
            assert!(matches!(outcome, Outcome::Passed | Outcome::Dropped), "{length} bytes");
            assert_eq!(rest, frame[..length]);
        }
    }
}

/// Fragments a packet. Each fragment but the last has a payload of `size` bytes, which must be a multiple of 8.
fn fragments(packet: &Packet, id: u8, size: usize) -> Vec<Vec<u8>> {
    let whole = packet.transport();
    let count = whole.len().div_ceil(size);
    let parts = whole.chunks(size).enumerate().map(|(index, content)| {
        let is_last = index + 1 == count;
        let mut part = packet.clone();
        part.content = content.to_vec();
        let protocol = if matches!(packet.kind, Kind::Tcp { .. }) { 6 } else { 17 };
        part.kind = Kind::Raw(protocol);
        let place = (index * size) as u16;
        if packet.from.is_ipv4() {
            let mut frame = part.frame();
            let flags = (place / 8) | if is_last { 0 } else { 0x2000 };
            frame[18..20].copy_from_slice(&[7, id]);
            frame[20..22].copy_from_slice(&flags.to_be_bytes());
            frame[24..26].copy_from_slice(&[0; 2]);
            let checksum = !sum(&frame[14..34]);
            frame[24..26].copy_from_slice(&checksum.to_be_bytes());
            return frame;
        }
        let [high, low] = (place | u16::from(!is_last)).to_be_bytes();
        part.extensions.push((44, vec![0, 0, high, low, 0, 0, 7, id]));
        part.frame()
    });
    parts.collect()
}

#[test]
fn fragments_follow_the_first_one() {
    for (mode, client, server, members) in [
        (mode::NAT, CLIENT, SERVER, "10.1.0."),
        (mode::NAT, CLIENT6, SERVER6, "fd00:1::"),
        (mode::DR, CLIENT, SERVER, "10.1.0."),
        (mode::GUE_TUNNEL, CLIENT6, SERVER6, "fd00:1::"),
    ] {
        let mut site = Site::new(mode, server, members, &["ballast_fragment"]);
        let mut packet = Packet::udp(client, server);
        packet.content = (0..100).collect();
        let parts = fragments(&packet, 1, 48);
        // A fragment that arrives before the first one is passed to the network stack.
        assert_eq!(site.send(&parts[1]), (Outcome::Passed, parts[1].clone()));
        assert_eq!(site.drops(0, Drop::Fragment), 1);
        let sent: Vec<_> = parts.iter().map(|part| site.send(part)).collect();
        let member = site.member_of(17, client, server);
        for (outcome, frame) in &sent {
            assert_eq!(*outcome, Outcome::Returned);
            assert_eq!(frame[..6], member_link(member));
            crate::packets::assert_sums(&frame[14..]);
        }
        if mode == mode::NAT {
            let expected = packet.by(NODE_LINK, member_link(member)).after_router();
            let expected = expected.between(client, &site.behind(member, 8080));
            let expected = fragments(&expected, 1, 48);
            assert!(sent.iter().map(|(_, frame)| frame).eq(&expected));
        }
        site.assert_same();
    }
}

#[test]
fn fragments_are_rate_limited() {
    let mut site = Site::new(mode::DR, SERVER, "10.1.0.", &["ballast_fragment"]);
    site.model.settings.budget_per_s = 0;
    site.write();
    let mut packet = Packet::udp(CLIENT, SERVER);
    packet.content = vec![0; 100];
    let parts = fragments(&packet, 1, 48);
    assert_eq!(site.send(&parts[0]).0, Outcome::Dropped);
    assert_eq!(site.drops(SERVICE, Drop::Budget), 1);
    let other = fragments(&packet.between(CLIENT, "192.0.2.10:53"), 2, 48);
    assert_eq!(site.send(&other[0]).0, Outcome::Passed);
}
