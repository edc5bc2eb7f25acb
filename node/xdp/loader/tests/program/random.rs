//! Sends random valid and corrupted packets. The XDP program must match its model, and must keep checksums valid.

use ballast_l4_packet::layout::mode;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use crate::packets::{ACK, FIN, Packet, RST, SYN, assert_sums};
use crate::site::{Outcome, Site};

const PARTS: [&str; 6] = [
    "ballast_fragment",
    "ballast_error",
    "ballast_relay",
    "ballast_too_big",
    "ballast_answer",
    "ballast_spliced",
];

/// A packet to a virtual server or from a member, and optionally a byte to corrupt.
fn packets() -> impl Strategy<Value = (Packet, Option<(usize, u8)>)> {
    let flags = prop::sample::select(vec![SYN, ACK, ACK, ACK | FIN, RST, SYN | ACK, 0]);
    let tags = prop::sample::select(vec![vec![], vec![], vec![[0x81, 0, 0, 7]]]);
    let damage = prop::option::weighted(0.3, (12..90_usize, any::<u8>()));
    let content = prop::collection::vec(any::<u8>(), 0..1_500);
    let shape = (any::<[bool; 3]>(), 0..4_u16, flags, tags);
    (shape, content, damage).prop_map(|((shape, port, flags, tags), content, damage)| {
        let [is_ipv4, is_tcp, is_answer] = shape;
        let (client, server, member) = if is_ipv4 {
            ("198.51.100.7", "192.0.2.10:80", "10.1.0.12:8080")
        } else {
            ("[2001:db8:7::7]", "[2001:db8::10]:80", "[fd00:1::12]:8080")
        };
        let client = format!("{client}:{}", 4_000 + port);
        let (from, to) = if is_answer { (member, &client[..]) } else { (&client[..], server) };
        let mut packet = if is_tcp { Packet::tcp(from, to, flags) } else { Packet::udp(from, to) };
        (packet.content, packet.tags) = (content, tags);
        (packet, damage)
    })
}

#[test]
fn program_and_model_agree() {
    let many = prop::collection::vec(packets(), 40);
    for (mode, server, members) in [
        (mode::NAT, "192.0.2.10:80", "10.1.0."),
        (mode::NAT, "[2001:db8::10]:80", "fd00:1::"),
        (mode::DR, "192.0.2.10:80", "10.1.0."),
        (mode::GUE_TUNNEL, "[2001:db8::10]:80", "fd00:1::"),
        (mode::GUE_TUNNEL, "192.0.2.10:80", "fd00:1::"),
    ] {
        let config = ProptestConfig {
            cases: 4,
            max_shrink_iters: 8,
            failure_persistence: None,
            ..Default::default()
        };
        let result = TestRunner::new(config).run(&many, |packets| {
            let mut site = Site::new(mode, server, members, &PARTS);
            for (packet, damage) in packets {
                let mut frame = packet.frame();
                if let Some((at, value)) = damage
                    && let Some(byte) = frame.get_mut(at)
                {
                    *byte = value;
                }
                let (outcome, sent) = site.send(&frame);
                if damage.is_none() && outcome == Outcome::Returned {
                    // The output has the next hop's VLAN tags, which may differ from the input's.
                    let tag_count = usize::from(sent[12..14] == [0x81, 0]);
                    assert_sums(&sent[14 + 4 * tag_count..]);
                }
            }
            site.assert_same();
            Ok(())
        });
        result.expect("no packet is another one to the model");
    }
}
