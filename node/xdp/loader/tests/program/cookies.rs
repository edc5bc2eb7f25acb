//! Tests SYN flood protection: SYN cookies in NAT mode, and challenges in the other modes.

use ballast_l4_packet::layout::{
    Drop, POOL_IS_DOWN, Pool, flow_flags, flow_state, mode, service_flags,
};
use ballast_l4_packet::model::Wire;

use crate::packets::{ACK, FIN, Kind, Packet, RST, SYN};
use crate::site::{CLIENT_LINK, NODE_LINK, Outcome, SERVICE, Site, key, member_link};

const IPV4: [&str; 3] = ["192.0.2.10:80", "198.51.100.7:4000", "10.1.0."];
const IPV6: [&str; 3] = ["[2001:db8::10]:80", "[2001:db8:7::7]:4000", "fd00:1::"];
const PARTS: [&str; 3] = ["ballast_question", "ballast_answer", "ballast_spliced"];

/// The fields of a TCP segment, in header order. The options are sorted by kind.
#[derive(Debug)]
struct Segment {
    flags: u8,
    sequence: u32,
    acknowledgement: u32,
    window: u16,
    options: Vec<(u8, Vec<u8>)>,
}

impl Segment {
    /// Parses the segment in an untagged frame.
    fn read(frame: &[u8]) -> Self {
        let at = if frame[12] == 8 { 34 } else { 54 };
        let header = &frame[at..];
        let number = |at: usize| u32::from_be_bytes(header[at..at + 4].try_into().expect("4"));
        let mut rest = &header[20..usize::from(header[12] >> 4) * 4];
        let mut options = Vec::new();
        while let [kind, after @ ..] = rest {
            rest = after;
            match kind {
                0 => break,
                1 => continue,
                _ => {}
            }
            let length = usize::from(rest[0]) - 1;
            options.push((*kind, rest[1..length].to_vec()));
            rest = &rest[length..];
        }
        options.sort();
        Self {
            flags: header[13],
            sequence: number(4),
            acknowledgement: number(8),
            window: u16::from_be_bytes([header[14], header[15]]),
            options,
        }
    }

    fn option(&self, kind: u8) -> Option<&[u8]> {
        self.options.iter().find(|(found, _)| *found == kind).map(|(_, content)| &content[..])
    }

    /// TSval and TSecr.
    fn times(&self) -> (u32, u32) {
        let times = self.option(8).expect("timestamps");
        let number = |at: usize| u32::from_be_bytes(times[at..at + 4].try_into().expect("4"));
        (number(0), number(4))
    }
}

/// A segment with these sequence and acknowledgment numbers, and a padded timestamps option if `times` is given.
fn segment(
    from: &str,
    to: &str,
    flags: u8,
    [sequence, acknowledgement]: [u32; 2],
    times: Option<[u32; 2]>,
) -> Packet {
    let mut options = Vec::new();
    if let Some(times) = times {
        options.extend([1, 1, 8, 10]);
        options.extend(times.iter().flat_map(|time| time.to_be_bytes()));
    }
    let mut packet = Packet::tcp(from, to, flags);
    packet.content.clear();
    packet.kind = Kind::Tcp { flags, sequence, acknowledgement, window: 502, options };
    packet
}

fn site_with_cookies(mode: u8, [server, _, members]: [&str; 3]) -> Site {
    let mut site = Site::new(mode, server, members, &PARTS);
    site.model.services[1].flags |= service_flags::COOKIES;
    site.model.settings.clock_offset_s = 1_700_000_000;
    site.write();
    site
}

#[test]
fn valid_syn_cookie_opens_a_spliced_connection_to_the_member() {
    for [server, client, members] in [IPV4, IPV6] {
        let mut site = site_with_cookies(mode::NAT, [server, client, members]);
        // MSS 1400, SACK permitted, TSval 1000, window scale 8.
        let mut syn = segment(client, server, SYN, [100, 0], None);
        let Kind::Tcp { options, .. } = &mut syn.kind else { unreachable!() };
        options.extend([2, 4, 5, 120, 4, 2, 8, 10, 0, 0, 3, 232, 0, 0, 0, 0, 1, 3, 3, 8]);
        let (outcome, frame) = site.send(&syn.frame());
        assert_eq!(outcome, Outcome::Returned);
        assert_eq!(frame[..12], [CLIENT_LINK, syn.to_link].concat());
        crate::packets::assert_sums(&frame[14..]);
        let offer = Segment::read(&frame);
        assert_eq!((offer.flags, offer.acknowledgement, offer.window), (SYN | ACK, 101, 0));
        assert_eq!((offer.option(3), offer.option(4)), (Some(&[7][..]), Some(&[][..])));
        assert_eq!(offer.times().1, 1000);
        assert_eq!(site.flows(6), [], "nothing is remembered of who was asked");

        let cookie = offer.sequence;
        let answer = segment(client, server, ACK, [101, cookie + 1], Some([1001, offer.times().0]));
        let (_, frame) = site.send(&answer.frame());
        let member = site.member_of(6, client, server);
        let behind = site.behind(member, 8080);
        assert_eq!(frame[..6], member_link(member));
        crate::packets::assert_sums(&frame[14..]);
        let request = Segment::read(&frame);
        assert_eq!((request.flags, request.sequence), (SYN, 100));
        assert_eq!((request.option(3), request.option(4)), (Some(&[8][..]), Some(&[][..])));
        assert_eq!(request.times().0, 1001);
        // The member has an earlier connection with these ports in TIME-WAIT.
        let earlier = segment(&behind, client, ACK, [70_000, 9_000], None);
        let (_, frame) = site.send(&earlier.by(member_link(member), NODE_LINK).frame());
        assert_eq!(frame[..6], member_link(member));
        crate::packets::assert_sums(&frame[14..]);
        let reset = Segment::read(&frame);
        assert_eq!((reset.flags, reset.sequence), (RST, 9_000));
        // The client sends a window probe, which triggers another SYN to the member.
        let probe = segment(client, server, ACK, [100, cookie + 1], Some([1300, offer.times().0]));
        let (_, frame) = site.send(&probe.frame());
        assert_eq!(Segment::read(&frame).sequence, 100);
        assert_eq!(site.flows(6).len(), 2);

        // The member's TSval is 50,000, its window scale is 9, and its ISN is 7.
        let mut joined = segment(&behind, client, SYN | ACK, [7, 101], None);
        let Kind::Tcp { options, .. } = &mut joined.kind else { unreachable!() };
        options.extend([2, 4, 5, 180, 4, 2, 8, 10, 0, 0, 195, 80, 0, 0, 3, 233, 1, 3, 3, 9]);
        let joined = joined.by(member_link(member), NODE_LINK);
        let (_, frame) = site.send(&joined.frame());
        crate::packets::assert_sums(&frame[14..]);
        let update = Segment::read(&frame);
        assert_eq!((update.flags, update.sequence, update.acknowledgement), (ACK, cookie + 1, 101));
        assert_eq!(update.window, 502 >> 7);
        assert_eq!(update.times(), (offer.times().0, 1001));
        // The node acknowledges the first one, and the XDP program any retransmission, with the same frame.
        let [(event, copy)] = site.model.take_handed_over().try_into().expect("one frame");
        let mut acknowledged = Wire::new(copy, event.interface);
        ballast_l4_packet::acknowledge(&mut acknowledged).expect("a SYN-ACK");
        let (_, frame) = site.send(&joined.frame());
        assert_eq!((acknowledged.content(), event.interface), (&frame[..], site.device));
        crate::packets::assert_sums(&frame[14..]);
        let ended = Segment::read(&frame);
        assert_eq!((ended.flags, ended.sequence, ended.acknowledgement), (ACK, 101, 8));
        assert_eq!(ended.times(), (1001, 50_000));
        exchange_data(&mut site, [server, client, &behind], cookie, offer.times().0);
        let last = segment(client, server, ACK, [120, cookie + 17], None);
        let (_, frame) = site.send(&last.frame());
        let heard = Segment::read(&frame);
        assert_eq!((heard.flags, heard.sequence, heard.acknowledgement), (ACK, 120, 24));
        site.assert_same();
        let counts = site.counts();
        assert_eq!((counts.cookies_sent, counts.cookies_good, counts.opened), (1, 2, 1));
        reconnect(&mut site, server, client);
    }
}

/// The client reconnects from the same port while the closed flow is still in the table.
fn reconnect(site: &mut Site, server: &str, client: &str) {
    let (_, frame) = site.send(&segment(client, server, SYN, [5_000, 0], None).frame());
    let offer = Segment::read(&frame);
    assert_eq!((offer.flags, offer.acknowledgement), (SYN | ACK, 5_001));
    let answer = segment(client, server, ACK, [5_001, offer.sequence + 1], None);
    let (_, frame) = site.send(&answer.frame());
    let request = Segment::read(&frame);
    assert_eq!((request.flags, request.sequence), (SYN, 5_000), "the member hears of a new one");
    site.assert_same();
}

/// With cookies or without, a member that was forced offline gets a reset, and nothing more of its clients.
#[test]
fn connections_are_reset_when_their_member_stops_serving() {
    let [server, client, _] = IPV4;
    for asks in [false, true] {
        let mut site = site_with_cookies(mode::NAT, IPV4);
        site.model.services[1].flags &= !service_flags::COOKIES;
        site.write();
        site.send(&segment(client, server, SYN, [100, 0], None).frame());
        let member = site.member_of(6, client, server);
        if asks {
            site.model.services[1].flags |= service_flags::COOKIES;
        }
        site.model.members[usize::from(member)].flags = 0;
        site.model.slots[0].0.fill(u16::from(member % 3));
        site.write();
        let next = segment(client, server, ACK, [101, 8], None).frame();
        let (_, frame) = site.send(&next);
        assert_eq!((&frame[..6], Segment::read(&frame).flags), (&member_link(member)[..], RST));
        let (_, frame) = site.send(&next);
        assert_ne!(frame[..6], member_link(member));
        site.assert_same();
    }
}

#[test]
fn a_cut_connection_is_reset_at_both_ends_and_on_other_nodes() {
    for family @ [server, client, _] in [IPV4, IPV6] {
        for (mode, outer_count) in [(mode::NAT, 0), (mode::DR, 0), (mode::IP_TUNNEL, 1)] {
            let mut site = site_with_cookies(mode, family);
            site.model.services[1].flags &= !service_flags::COOKIES;
            site.write();
            site.send(&segment(client, server, SYN, [100, 0], None).frame());
            let next = segment(client, server, ACK, [101, 8], None).frame();
            site.send(&next);
            site.change_flows(|flow| flow.flags |= flow_flags::SYNCED);
            let member = site.member_of(6, client, server);
            // It was the last member.
            site.model.members[usize::from(member)].flags = 0;
            site.model.pools[1] = Pool { chunk_at: POOL_IS_DOWN, ..Pool::default() };
            site.write();
            site.model.take_reported();
            let (_, mut frame) = site.send(&next);
            assert_eq!(frame[..6], member_link(member));
            frame.drain(14..14 + outer_count * if family == IPV4 { 20 } else { 40 });
            crate::packets::assert_sums(&frame[14..]);
            let reset = Segment::read(&frame);
            assert_eq!((reset.flags, reset.sequence), (RST, 101));
            let [(6, _, flow)] = site.model.take_reported()[..] else { panic!("its end") };
            assert_eq!(flow.state, flow_state::CLOSED);

            let [(event, copy)] = site.model.take_handed_over().try_into().expect("one frame");
            let mut wire = Wire::new(copy, event.interface);
            ballast_l4_packet::reset_client(&mut wire).expect("a segment");
            let reset = Segment::read(wire.content());
            assert_eq!(
                (&wire.content()[..6], reset.flags, reset.sequence),
                (&CLIENT_LINK[..], RST, 8)
            );
            site.assert_same();
        }
    }
}

#[test]
fn client_can_reuse_the_port_of_a_connection_that_had_no_cookie() {
    let [server, client, _] = IPV4;
    let mut site = site_with_cookies(mode::NAT, IPV4);
    site.model.services[1].flags &= !service_flags::COOKIES;
    site.write();
    site.send(&segment(client, server, SYN, [100, 0], None).frame());
    let member = site.member_of(6, client, server);
    let behind = site.behind(member, 8080);
    let end = segment(&behind, client, FIN | ACK, [7, 101], None);
    site.send(&end.by(member_link(member), NODE_LINK).frame());
    site.send(&segment(client, server, FIN | ACK, [101, 8], None).frame());
    site.model.services[1].flags |= service_flags::COOKIES;
    site.write();
    let last = segment(client, server, ACK, [102, 8], None);
    let (_, frame) = site.send(&last.frame());
    let heard = Segment::read(&frame);
    assert_eq!((heard.flags, heard.sequence, heard.acknowledgement), (ACK, 102, 8));
    reconnect(&mut site, server, client);
}

/// Client and member exchange data. Each must see sequence numbers and timestamps in its own number space.
fn exchange_data(site: &mut Site, [server, client, behind]: [&str; 3], cookie: u32, told: u32) {
    let member = site.member_of(6, client, server);
    let state = |site: &Site| site.model.known_flow(6, &key(client, server)).expect("a flow").state;
    assert_eq!(state(site), flow_state::OPEN);
    let mut data = segment(client, server, ACK, [101, cookie + 1], Some([1002, told]));
    data.content = b"GET / HTTP/1.0\r\n\r\n".to_vec();
    let Kind::Tcp { options, .. } = &mut data.kind else { unreachable!() };
    // A SACK block at an odd offset, which covers data beyond the first byte.
    options.extend([1, 5, 10]);
    options.extend([cookie + 9, cookie + 19].iter().flat_map(|number| number.to_be_bytes()));
    options.push(0);
    let (_, frame) = site.send(&data.frame());
    crate::packets::assert_sums(&frame[14..]);
    assert_eq!(frame[..6], member_link(member));
    let heard = Segment::read(&frame);
    assert_eq!((heard.sequence, heard.acknowledgement), (101, 8));
    assert_eq!(heard.times(), (1002, 50_000));
    assert_eq!(heard.option(5), Some(&[0, 0, 0, 16, 0, 0, 0, 26][..]));

    let mut answer = segment(behind, client, ACK, [8, 119], Some([50_007, 1002]));
    answer.content = b"HTTP/1.0 200 OK".to_vec();
    let answer = answer.by(member_link(member), NODE_LINK);
    let (_, frame) = site.send(&answer.frame());
    crate::packets::assert_sums(&frame[14..]);
    let heard = Segment::read(&frame);
    assert_eq!((heard.sequence, heard.acknowledgement), (cookie + 1, 119));
    assert_eq!(heard.times(), (told + 7, 1002));
    assert_eq!(heard.window, 502 << 2, "the client was told a shift of 7, the member has 9");

    let end =
        segment(behind, client, FIN | ACK, [23, 119], None).by(member_link(member), NODE_LINK);
    site.send(&end.frame());
    assert_eq!(state(site), flow_state::CLOSING);
    site.send(&segment(client, server, FIN | ACK, [119, cookie + 17], None).frame());
    assert_eq!(state(site), flow_state::CLOSED);
}

#[test]
fn a_pool_that_is_down_sends_a_reset_instead_of_a_cookie() {
    let [server, client, _] = IPV4;
    let mut site = site_with_cookies(mode::NAT, IPV4);
    site.model.pools[1] = Pool { chunk_at: POOL_IS_DOWN, ..Pool::default() };
    site.write();
    let (_, frame) = site.send(&segment(client, server, SYN, [100, 0], None).frame());
    let reset = Segment::read(&frame);
    assert_eq!((reset.flags, reset.acknowledgement), (RST | ACK, 101));
}

#[test]
fn forged_cookies_are_dropped() {
    let [server, client, _] = IPV4;
    let mut site = site_with_cookies(mode::NAT, IPV4);
    for number in 0..20 {
        let packet =
            segment(client, server, ACK, [101, 0x1357_9bdf_u32.wrapping_mul(number)], None);
        assert_eq!(site.send(&packet.frame()).0, Outcome::Dropped);
    }
    assert_eq!(site.drops(SERVICE, Drop::BadCookie), 20);
    let reset = segment(client, server, RST, [101, 0], None).frame();
    assert_eq!(site.send(&reset), (Outcome::Passed, reset));
    // With cookies off, such a segment is treated as part of a connection whose flow was evicted.
    site.model.services[1].flags = 0;
    site.write();
    let packet = segment(client, server, ACK, [101, 5], None);
    assert_eq!(site.send(&packet.frame()).0, Outcome::Returned);
    site.assert_same();
}

#[test]
fn member_reset_during_the_handshake_reaches_the_client() {
    let [server, client, _] = IPV4;
    let mut site = site_with_cookies(mode::NAT, IPV4);
    let (_, frame) = site.send(&segment(client, server, SYN, [100, 0], None).frame());
    let cookie = Segment::read(&frame).sequence;
    site.send(&segment(client, server, ACK, [101, cookie + 1], None).frame());
    let member = site.member_of(6, client, server);
    let reset = segment(&site.behind(member, 8080), client, RST | ACK, [0, 101], None);
    let (_, frame) = site.send(&reset.by(member_link(member), NODE_LINK).frame());
    crate::packets::assert_sums(&frame[14..]);
    let heard = Segment::read(&frame);
    assert_eq!((heard.flags, heard.sequence, heard.acknowledgement), (RST | ACK, cookie + 1, 101));
    site.assert_same();
}

#[test]
fn direct_routing_admits_a_client_that_resets_the_syn_challenge() {
    for [server, client, members] in [IPV4, IPV6] {
        let mut site = site_with_cookies(mode::DR, [server, client, members]);
        let syn = segment(client, server, SYN, [0x8765_4321, 0], None);
        // The sequence number of the challenge is random, so kernel and model differ.
        let (outcome, frame) = site.send_to_kernel(&syn.frame());
        assert_eq!(outcome, Outcome::Returned);
        crate::packets::assert_sums(&frame[14..]);
        let wrong = Segment::read(&frame);
        assert_eq!((wrong.flags, wrong.window), (SYN | ACK, 0xffff));
        let distance = 0x8765_4321_u32.wrapping_sub(wrong.acknowledgement);
        assert!(distance < 0x1_0000, "firewalls let it through");
        let (_, frame) = site.send_to_model(&syn.frame());
        assert_eq!(Segment::read(&frame).acknowledgement, wrong.acknowledgement);

        let guess = segment(client, server, RST, [wrong.acknowledgement ^ 1, 0], None);
        site.send(&guess.frame());
        assert_eq!(site.send_to_kernel(&syn.frame()).1[..6], CLIENT_LINK, "it is asked again");
        site.send_to_model(&syn.frame());
        let reset = segment(client, server, RST, [wrong.acknowledgement, 0], None);
        assert_eq!(site.send(&reset.frame()).0, Outcome::Dropped);
        let (_, frame) = site.send(&syn.frame());
        let member = site.member_of(6, client, server);
        assert_eq!(frame, syn.by(NODE_LINK, member_link(member)).after_router().frame());
        site.assert_same();
    }
}
