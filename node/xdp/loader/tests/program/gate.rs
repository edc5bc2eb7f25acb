//! Bans and server names, with packets that real clients rarely send.

use aya::maps::lpm_trie::Key;
use aya::maps::{HashMap, LpmTrie};
use ballast_l4_packet::layout::gate::{HAS_BANS, HAS_NAMES, IS_PROXIED, ban_key};
use ballast_l4_packet::layout::{RangeData, mode, program, service_flags};
use ballast_l4_packet::server_name::NameRules;

use crate::loaded::set;
use crate::packets::{ACK, Kind, Packet, RST, SYN, assert_sums};
use crate::site::{Outcome, Site, address};

const SERVER: &str = "192.0.2.10:80";

/// The flags with which the member gets a segment. The sequence numbers wrap after 100 bytes.
fn send(site: &mut Site, client: &str, flags: u8, offset: i32, content: &str) -> Option<u8> {
    let mut packet = Packet { content: content.into(), ..Packet::tcp(client, SERVER, flags) };
    if let Kind::Tcp { sequence, .. } = &mut packet.kind {
        *sequence = (offset - 100).cast_unsigned();
    }
    let (outcome, frame) = site.send_to_kernel(&packet.frame());
    assert_sums(&frame[14..]);
    assert_ne!(outcome, Outcome::Passed);
    (outcome == Outcome::Returned).then_some(frame[47])
}

fn open_gate(site: &mut Site, flags: u32) {
    let ebpf = site.ebpf.as_mut().expect("the XDP program");
    set(ebpf, program::GATED, &[[u64::MAX; 64]]);
    let target = RangeData { address: address("192.0.2.10"), protocol: 6, port: [0, 80], zero: 0 };
    let mut targets: LpmTrie<_, _, u32> =
        LpmTrie::try_from(ebpf.map_mut(program::TARGETS).expect("a map")).expect("a trie");
    targets.insert(&Key::new(152, target), &(7 | HAS_BANS | flags), 0).expect("room");
    let mut bans: LpmTrie<_, _, u32> =
        LpmTrie::try_from(ebpf.map_mut(program::BANS).expect("a map")).expect("a trie");
    for (network, bits, is_exempt, until_s) in [
        ("203.0.113.0", 24, false, u32::MAX),
        ("203.0.113.8", 32, true, 0),
        ("198.51.100.0", 24, false, 1),
    ] {
        bans.insert(
            &Key::new(128 + bits, ban_key(7, is_exempt, true, address(network))),
            &until_s,
            0,
        )
        .expect("room");
    }
    let mut names: HashMap<_, [u64; 2], u32> =
        HashMap::try_from(ebpf.map_mut(program::NAMES).expect("a map")).expect("a hash map");
    for (hash, bits) in NameRules::new(&["a.test".into()], &[], false).0 {
        names.insert(&[7, hash], &bits, 0).expect("room");
    }
}

#[test]
fn the_gate_drops_banned_clients_and_scans_segments_in_order() {
    let site = &mut Site::new(mode::DR, SERVER, "10.1.0.", &program::GATE_PROGRAMS.map(|it| it.1));
    assert_eq!(send(site, "203.0.113.7:2", SYN, -1, ""), Some(SYN));
    assert_eq!(send(site, "203.0.113.7:2", ACK, 0, ""), Some(ACK));
    site.model.services[1].flags = service_flags::SERVER_NAMES;
    site.write();
    assert_eq!(
        send(site, "198.51.100.1:1", SYN, -1, ""),
        None,
        "it fails closed without its lists"
    );
    open_gate(site, IS_PROXIED);
    assert_eq!(send(site, "203.0.113.7:3", ACK, 0, ""), None, "an ACK flood");
    assert_eq!(send(site, "203.0.113.7:3", ACK, 0, "GET"), Some(RST), "it may have a socket");
    open_gate(site, HAS_NAMES);
    assert_eq!(send(site, "203.0.113.7:1", SYN, -1, ""), None, "banned");
    assert_eq!(send(site, "203.0.113.7:1", ACK, 0, "GET"), None, "no connection");
    assert_eq!(send(site, "203.0.113.7:2", ACK, 0, "GET"), Some(RST), "opened before the ban");
    assert_eq!(send(site, "203.0.113.7:2", ACK, 0, "GET"), None, "already reset");
    assert_eq!(send(site, "203.0.113.8:1", SYN, -1, ""), Some(SYN), "exempt");
    assert_eq!(send(site, "198.51.100.1:1", SYN, -1, ""), Some(SYN), "expired");

    let first = format!("GET /{} HTTP/1.1\r\nHo", "x".repeat(1_442));
    for (client, second, flags) in
        [("198.51.100.1:2", "st: a.test\r\n", ACK), ("198.51.100.1:3", "st: b.test\r\n", RST)]
    {
        assert_eq!(send(site, client, SYN, -1, "GET"), None, "TCP Fast Open");
        assert_eq!(send(site, client, SYN, -1, ""), Some(SYN));
        assert_eq!(send(site, client, ACK, -1, "\0"), Some(ACK), "a keepalive");
        assert_eq!(send(site, client, ACK, 1_460, second), None, "out of order");
        assert_eq!(send(site, client, ACK, 0, &first), Some(ACK));
        assert_eq!(send(site, client, ACK, 0, &first[..9]), Some(ACK), "a retransmission");
        assert_eq!(send(site, client, ACK, 1_460, second), Some(flags));
        assert_eq!(send(site, client, ACK, 5_000, "more"), Some(flags));
    }
    for offset in [0, 4] {
        assert_eq!(
            send(site, "198.51.100.1:4", ACK, offset, "more"),
            Some(ACK),
            "it began on another node"
        );
    }
}
