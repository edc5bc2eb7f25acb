use core::net::IpAddr;
use std::vec::Vec;

use proptest::prelude::*;

use super::*;

fn address(text: &str) -> Address {
    text.parse::<IpAddr>().unwrap().into()
}

/// The ones' complement sum of a byte slice of any length.
fn sum(bytes: &[u8]) -> Sum {
    bytes.chunks(2).fold(Sum::default(), |sum, pair| {
        sum.add_u16(u16::from_ne_bytes([pair[0], *pair.get(1).unwrap_or(&0)]))
    })
}

/// Reports an MTU of 1,400 for a 1,500-byte packet, and quotes its first 28 bytes.
#[test]
fn fragmentation_needed_matches_rfc_1191() {
    let quoted = [
        0x45, 0, 0x05, 0xdc, 0x12, 0x34, 0x40, 0, 0x3f, 0x06, 0, 0, 198, 51, 100, 7, 192, 0, 2, 1,
        0xc3, 0xcb, 0x01, 0xbb, 0, 0, 0, 1,
    ];
    let header = fragmentation_needed(1_400, sum(&quoted));
    assert_eq!([header[0], header[1]], [3, 4]);
    assert_eq!(header[4..], [0, 0, 0x05, 0x78]);
    assert!(sum(&[&header[..], &quoted].concat()).is_intact());
}

#[test]
fn errors_about_connections_go_to_members() {
    let ipv4 = |kind, code, mtu: u16| {
        let [high, low] = mtu.to_be_bytes();
        concerns_flows(true, &[kind, code, 0, 0, 0, 0, high, low])
    };
    // Unreachable network, host and port; time exceeded; parameter problem.
    for (kind, code) in [(3, 0), (3, 1), (3, 3), (3, 13), (11, 0), (11, 1), (12, 0)] {
        assert!(ipv4(kind, code, 0), "{kind} {code}");
    }
    // Echo request and reply, source quench, redirect, timestamp request and reply.
    for kind in [0, 4, 5, 8, 13, 14] {
        assert!(!ipv4(kind, 0, 1_500), "{kind}");
    }
    let ipv6 = |kind| concerns_flows(false, &[kind, 0, 0, 0, 0, 0, 5, 0]);
    // Echo request and reply, and Neighbor Discovery.
    for kind in [0, 128, 129, 133, 134, 135, 136, 137] {
        assert!(!ipv6(kind), "{kind}");
    }
    assert!((1..=4).all(ipv6));
}

#[test]
fn errors_with_an_mtu_below_the_minimum_are_ignored() {
    let ipv4 = |mtu: u16| {
        let [high, low] = mtu.to_be_bytes();
        concerns_flows(true, &[3, 4, 0, 0, 0, 0, high, low])
    };
    assert!(ipv4(1_400) && ipv4(68) && !ipv4(67) && !ipv4(1));
    assert!(ipv4(0), "old routers do not know");
    let ipv6 = |mtu: u32| {
        let [a, b, c, d] = mtu.to_be_bytes();
        concerns_flows(false, &[2, 0, 0, 0, a, b, c, d])
    };
    assert!(ipv6(1_500) && ipv6(1_280) && !ipv6(1_279) && !ipv6(0));
}

proptest! {
    /// The receiver sums the pseudo-header of RFC 8200 §8.1, the ICMPv6 header and the quoted packet.
    #[test]
    fn generated_errors_have_valid_checksums(quoted in prop::collection::vec(any::<u8>(), 48..300), mtu: u32) {
        let (node, client) = (address("2001:db8::1"), address("2001:db8:7::9"));
        let length = quoted.len() as u32;
        let header = packet_too_big(&node, &client, mtu, sum(&quoted), length);
        prop_assert_eq!(&header[..2], &[2, 0]);
        prop_assert_eq!(&header[4..], &mtu.to_be_bytes());
        let pseudo = [
            &node.octets()[..],
            &client.octets(),
            &(length + 8).to_be_bytes(),
            &[0, 0, 0, 58],
        ];
        let received: Vec<u8> = [&pseudo.concat()[..], &header, &quoted].concat();
        prop_assert!(sum(&received).is_intact());

        let header = fragmentation_needed(mtu as u16, sum(&quoted));
        prop_assert!(sum(&[&header[..], &quoted].concat()).is_intact());
    }
}
