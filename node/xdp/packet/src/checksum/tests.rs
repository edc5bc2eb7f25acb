use core::net::IpAddr;
use std::vec::Vec;

use proptest::prelude::*;

use super::*;

/// Reference implementation that uses a remainder instead of carries. The ones' complement sum equals the plain sum
/// modulo 0xffff, except that only all-zero input sums to 0.
fn by_division(bytes: &[u8]) -> u16 {
    let word = |pair: &[u8]| u64::from(pair[0]) << 8 | u64::from(*pair.get(1).unwrap_or(&0));
    let sum: u64 = bytes.chunks(2).map(word).sum();
    match (sum, sum % 0xffff) {
        (0, _) => 0xffff,
        (_, rest) => 0xffff - if rest == 0 { 0xffff } else { rest as u16 },
    }
}

fn address(text: &str) -> Address {
    text.parse::<IpAddr>().unwrap().into()
}

/// The pseudo-header as the RFCs lay it out.
fn pseudo_bytes(source: &Address, destination: &Address, protocol: u8, length: u32) -> Vec<u8> {
    match (IpAddr::from(*source), IpAddr::from(*destination)) {
        (IpAddr::V4(source), IpAddr::V4(destination)) => {
            let length = (length as u16).to_be_bytes();
            [&source.octets()[..], &destination.octets(), &[0, protocol], &length].concat()
        }
        _ => {
            let [source, destination] = [source.octets(), destination.octets()];
            [&source[..], &destination, &length.to_be_bytes(), &[0, 0, 0, protocol]].concat()
        }
    }
}

#[test]
fn sum_matches_the_example_in_rfc_1071() {
    let sum = Sum::default().add_bytes(&[0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7]);
    assert_eq!(sum.fold().to_ne_bytes(), [0xdd, 0xf2]);
    assert_eq!(sum.checksum().to_ne_bytes(), [0x22, 0x0d]);
}

#[test]
fn incremental_update_matches_the_example_in_rfc_1624() {
    let word = |number: u16| number.to_be();
    let change = Sum::default().replace_u16(word(0x5555), word(0x3285));
    assert_eq!(changed(word(0xdd2f), change), 0);
}

/// An echo reply has type 0 instead of 8. An implementation without the end-around carry gets 0x00ff here.
#[test]
fn end_around_carry_is_added() {
    let change = Sum::default().replace_u16(0x0800_u16.to_be(), 0);
    assert_eq!(changed(0xf8ff_u16.to_be(), change), 0x0100_u16.to_be());
}

#[test]
fn odd_last_byte_is_padded_with_zero() {
    let odd = Sum::default().add_bytes(&[0x12, 0x34, 0x56]);
    let even = Sum::default().add_bytes(&[0x12, 0x34, 0x56, 0]);
    assert_eq!(odd.fold(), even.fold());
    assert_eq!(odd.fold().to_ne_bytes(), [0x68, 0x34]);
}

#[test]
fn zero_udp_checksum_is_preserved_and_never_produced() {
    let change = Sum::default().replace_u32(7, 9);
    assert_eq!(changed_udp(0, change), 0);
    // This change makes a TCP checksum 0.
    let change = Sum::default().replace_u16(0x5555, 0x3285);
    assert_eq!(changed(0xdd2f, change), 0);
    assert_eq!(changed_udp(0xdd2f, change), 0xffff);
    assert_eq!(Sum::default().add_u16(0xffff).udp_checksum(), 0xffff);
}

#[test]
fn verification_detects_a_corrupt_header() {
    let bytes = [0x45, 0, 0, 0x73, 0, 0, 0x40, 0, 0x40, 0x11, 0xb8, 0x61];
    let header = Sum::default().add_bytes(&bytes).add_bytes(&[192, 168, 0, 1, 192, 168, 0, 199]);
    assert!(header.is_intact());
    assert!(!header.add_u16(1).is_intact());
}

fn addresses() -> impl Strategy<Value = Address> {
    prop_oneof![
        any::<[u8; 4]>().prop_map(|octets| Address::from(IpAddr::from(octets))),
        any::<[u8; 16]>().prop_map(Address::from_octets),
        Just(address("0.0.0.0")),
        Just(address("255.255.255.255")),
    ]
}

fn pairs() -> impl Strategy<Value = (Address, Address)> {
    (addresses(), addresses())
        .prop_filter("one family", |(first, second)| first.is_ipv4() == second.is_ipv4())
}

proptest! {
    #[test]
    fn checksum_matches_the_reference_implementation(bytes: [u8; 40], odd: [u8; 13]) {
        let sum = Sum::default().add_bytes(&bytes).add_bytes(&odd);
        let all = [&bytes[..], &odd].concat();
        prop_assert_eq!(u16::from_be(sum.checksum()), by_division(&all));
    }

    #[test]
    fn sum_at_an_odd_offset_is_byte_swapped(bytes: [u8; 7], more: [u8; 6]) {
        let sum = Sum::default().add_bytes(&bytes);
        let sum = sum.add_sum(Sum::default().add_bytes(&more).at_odd_offset());
        prop_assert_eq!(u16::from_be(sum.checksum()), by_division(&[&bytes[..], &more].concat()));
    }

    #[test]
    fn pseudo_header_matches_the_layout_of_each_address_family(
        (source, destination) in pairs(),
        protocol in prop::sample::select(&[6_u8, 17, 58]),
        length in 8_u32..0xffff,
    ) {
        let sum = pseudo_header(&source, &destination, protocol, length);
        let bytes = pseudo_bytes(&source, &destination, protocol, length);
        prop_assert_eq!(u16::from_be(sum.checksum()), by_division(&bytes));
    }

    /// After addresses and ports are rewritten, the incremental checksum equals a full recomputation.
    #[test]
    fn incremental_update_equals_full_recomputation(
        (source, destination) in pairs(),
        (new_source, new_destination) in pairs(),
        ports: u32,
        new_ports: u32,
        window: u16,
        new_window: u16,
        content: [u8; 10],
    ) {
        prop_assume!(source.is_ipv4() == new_source.is_ipv4());
        let checksum = |source, destination, ports: u32, window: u16| {
            let mut packet = pseudo_bytes(source, destination, 17, 16);
            packet.extend(ports.to_ne_bytes());
            packet.extend(window.to_ne_bytes());
            packet.extend(content);
            by_division(&packet).to_be()
        };
        let old = checksum(&source, &destination, ports, window);
        let new = checksum(&new_source, &new_destination, new_ports, new_window);
        let change = Sum::default()
            .replace_address(&source, &new_source)
            .replace_address(&destination, &new_destination)
            .replace_u32(ports, new_ports)
            .replace_u16(window, new_window);
        prop_assert_eq!(changed(old, change), new);
        let for_udp = |checksum| if checksum == 0 { 0xffff } else { checksum };
        prop_assert_eq!(changed_udp(for_udp(old), change), for_udp(new));
    }

    #[test]
    fn carries_are_never_lost(words in prop::collection::vec(any::<u32>(), 0..200)) {
        let sum = words.iter().fold(Sum::default(), |sum, word| sum.add_u32(*word));
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_ne_bytes()).collect();
        prop_assert_eq!(u16::from_be(sum.checksum()), by_division(&bytes));
    }
}
