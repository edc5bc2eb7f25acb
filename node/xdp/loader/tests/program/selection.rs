//! Source persistence and weighted least connections.

use ballast_l4_packet::layout::{
    CANDIDATES_PER_PAGE, CLIENT_PROTOCOL, Candidate, POOL_IS_DOWN, Pool, Selection, flow_state,
    member_flags, mode, service_flags,
};

use crate::packets::{ACK, FIN, Kind, Packet, RST, SYN};
use crate::site::{NODE_LINK, Site, member_link};

/// Virtual server, the address of clients without its last number, and members.
const FAMILIES: [[&str; 3]; 2] =
    [["192.0.2.10:80", "198.51.100.", "10.1.0."], ["[2001:db8::10]:80", "2001:db8:7:", "fd00:1::"]];
const MODES: [u8; 3] = [mode::NAT, mode::DR, mode::IP_TUNNEL];
const PARTS: [&str; 4] =
    ["ballast_select", "ballast_fragment", "ballast_question", "ballast_answer"];
const PERSISTS: u32 = service_flags::PERSISTS | service_flags::BY_SOURCE;

/// With `weights`, the pool uses least connections.
fn site(mode: u8, [server, _, members]: [&str; 3], flags: u32, weights: &[u32]) -> Site {
    let mut site = Site::new(mode, server, members, &PARTS);
    let mut candidates = [Candidate::default(); CANDIDATES_PER_PAGE];
    for ((candidate, weight), member) in candidates.iter_mut().zip(weights).zip(1..) {
        *candidate = Candidate { member, weight: *weight };
    }
    let page_count = u32::from(!weights.is_empty());
    site.model
        .selections
        .insert(Selection::key(1, 0), Selection { table: [7, 8], page_count, candidates });
    site.model.services[1].flags = flags;
    site.write();
    site
}

/// IPv6 clients of one number share a /64, and nothing else.
fn client([_, clients, _]: [&str; 3], number: u16, port: u16) -> String {
    if clients.contains(':') {
        format!("[{clients}{number}::{port}]:{port}")
    } else {
        format!("{clients}{number}:{port}")
    }
}

/// Opens a connection, and returns its member.
fn connect(site: &mut Site, server: &str, client: &str) -> u8 {
    site.send(&Packet::tcp(client, server, SYN).frame());
    site.member_of(6, client, server)
}

#[test]
fn clients_keep_their_member_while_it_is_up_and_not_cut() {
    for (family, mode) in FAMILIES.into_iter().flat_map(|it| MODES.map(|mode| (it, mode))) {
        let (mut site, server) = (site(mode, family, PERSISTS, &[]), family[0]);
        let members = |site: &mut Site, port| -> Vec<u8> {
            (1..=20).map(|number| connect(site, server, &client(family, number, port))).collect()
        };
        let before = members(&mut site, 1_001);
        assert!((1..=3).all(|member| before.contains(&member)), "{before:?}");
        let synced = site.model.take_reported();
        assert_eq!(synced.iter().filter(|(protocol, ..)| *protocol == CLIENT_PROTOCOL).count(), 20);
        // Only member 3 takes new clients.
        site.model.slots[0].0.fill(2);
        site.write();
        assert_eq!(members(&mut site, 1_002), before);
        assert_eq!(connect(&mut site, server, &client(family, 99, 1_002)), 3);
        let datagram = client(family, 1, 1_002);
        site.send(&Packet::udp(&datagram, server).frame());
        assert_eq!(site.member_of(17, &datagram, server), before[0]);
        // Nobody does.
        let pool = std::mem::replace(
            &mut site.model.pools[1],
            Pool { chunk_at: POOL_IS_DOWN, ..Pool::default() },
        );
        site.write();
        assert_eq!(members(&mut site, 1_003), before);
        // Member 1 is down, and the drain of member 2 has ended. Their clients move for good.
        site.model.pools[1] = pool;
        site.model.members[1].flags = member_flags::SERVES;
        site.model.members[2].flags = member_flags::IS_UP;
        site.write();
        assert_eq!(members(&mut site, 1_004), [3; 20]);
        site.model.members[1].flags |= member_flags::IS_UP;
        site.model.slots[0].0.fill(0);
        site.write();
        assert_eq!(members(&mut site, 1_005), [3; 20]);
        site.assert_same();
    }
}

#[test]
fn only_clients_that_return_their_cookie_get_an_entry() {
    let (family, server) = (FAMILIES[0], FAMILIES[0][0]);
    let mut site = site(mode::NAT, family, PERSISTS | service_flags::COOKIES, &[]);
    let handshake = |site: &mut Site, port| {
        let from = client(family, 1, port);
        let entry_count = site.model.clients.borrow().len();
        let (_, offer) = site.send(&Packet::tcp(&from, server, SYN).frame());
        assert_eq!(site.model.clients.borrow().len(), entry_count);
        let cookie = u32::from_be_bytes(offer[38..42].try_into().expect("4"));
        let (sequence, acknowledgement) = (0x1234_5679, cookie.wrapping_add(1));
        let kind =
            Kind::Tcp { flags: ACK, sequence, acknowledgement, window: 502, options: Vec::new() };
        site.send(&Packet { content: Vec::new(), ..Packet::new(&from, server, kind) }.frame());
        site.member_of(6, &from, server)
    };
    let member = handshake(&mut site, 1_001);
    site.model.pools[1] = Pool { chunk_at: POOL_IS_DOWN, ..Pool::default() };
    site.write();
    assert_eq!(handshake(&mut site, 1_002), member, "all members are disabled");
    site.assert_same();
}

#[test]
fn a_new_flow_goes_to_the_member_that_its_connection_id_names() {
    for (family, mode) in FAMILIES.into_iter().flat_map(|it| MODES.map(|mode| (it, mode))) {
        let (mut site, server) = (site(mode, family, service_flags::QUIC_LB, &[]), family[0]);
        let ((key, index), mut page) =
            (Selection::of_server_id(1, 0x1234), site.model.selections[&1]);
        page.candidates[index].member = 2;
        site.model.selections.insert(key, page);
        site.write();
        let mut ports = 1_000..;
        let mut members = |site: &mut Site, payload: &[u8]| {
            let members = ports.by_ref().take(30).map(|port| {
                let client = client(family, 1, port);
                site.send(
                    &Packet { content: payload.to_vec(), ..Packet::udp(&client, server) }.frame(),
                );
                site.member_of(17, &client, server)
            });
            members.collect::<std::collections::BTreeSet<_>>()
        };
        assert_eq!(members(&mut site, &[0x40, 18, 0x12, 0x34]), [2].into());
        // A long header, the unroutable configuration, an unknown server, and too few bytes.
        for payload in [
            &[0xc0, 18, 0x12, 0x34][..],
            &[0x40, 0xf2, 0x12, 0x34],
            &[0x40, 18, 0x12, 0x35],
            &[0x40],
        ] {
            assert_eq!(members(&mut site, payload).len(), 3, "{payload:?}");
        }
        // A client migrates to ports that have the flows of other clients, and stays with its member.
        for port in 1_030..1_060 {
            let client = client(family, 1, port);
            for payload in [&[0x40, 18, 0x12, 0x34], &[0x40, 18, 0x12, 0x35]] {
                let packet = Packet { content: payload.to_vec(), ..Packet::udp(&client, server) };
                site.send(&packet.frame());
                assert_eq!(site.member_of(17, &client, server), 2, "port {port}");
            }
        }
        site.model.members[2].flags = member_flags::SERVES;
        site.write();
        assert!(members(&mut site, &[0x40, 18, 0x12, 0x34]).len() > 1, "its member is down");
        site.assert_same();
    }
}

#[test]
fn a_burst_is_spread_by_weight_and_closed_connections_are_replaced() {
    for (family, mode) in FAMILIES.into_iter().flat_map(|it| MODES.map(|mode| (it, mode))) {
        let mut site = site(mode, family, service_flags::LEAST_CONNECTIONS, &[1, 2, 3]);
        let server = family[0];
        let loads = |site: &Site| [1, 2, 3].map(|member| site.model.loads.borrow()[&member]);
        let clients = (2_000..2_060).map(|port| client(family, 1, port));
        let clients: Vec<_> = clients.map(|it| (connect(&mut site, server, &it), it)).collect();
        assert_eq!(loads(&site), [10, 20, 30]);
        for (_, client) in &clients {
            site.send(&Packet::tcp(client, server, ACK).frame());
        }
        assert_eq!(site.model.take_reported().len(), 60, "other nodes learn of all of them");
        let of_second = clients.iter().filter(|(member, _)| *member == 2).take(6);
        for ((_, client), flags) in of_second.zip([FIN | ACK, RST].into_iter().cycle()) {
            let answer =
                Packet::tcp(&site.behind(2, 8080), client, flags).by(member_link(2), NODE_LINK);
            let last = Packet::tcp(client, server, flags);
            for packet in [&answer, &last, &last] {
                site.send(&packet.frame());
            }
        }
        assert_eq!(loads(&site), [10, 14, 30], "each counts once");
        assert!(
            site.model.take_reported().iter().any(|(.., flow)| flow.state == flow_state::CLOSING)
        );
        for port in 3_000..3_006 {
            assert_eq!(connect(&mut site, server, &client(family, 1, port)), 2);
        }
        site.assert_same();
    }
}
