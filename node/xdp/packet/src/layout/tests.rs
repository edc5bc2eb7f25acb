use core::net::IpAddr;

use std::string::ToString;
use std::vec::Vec;

use super::*;

/// Each size must equal the sum of the field sizes, because padding would be uninitialized memory.
#[test]
fn types_have_no_padding() {
    assert_eq!(size_of::<ListenerKey>(), 16 + 2 + 1 + 1);
    assert_eq!(size_of::<RangeData>(), 16 + 1 + 2 + 1);
    assert_eq!(size_of::<Service>(), 13 * 4 + 6 + 2 + 4);
    assert_eq!(size_of::<Pool>(), 3 * 4);
    assert_eq!(size_of::<Member>(), 2 * 16 + 4 + 4 * 2);
    assert_eq!(size_of::<SourceAddress>(), 16 + 2 * 2);
    assert_eq!(size_of::<Hop>(), 4 + 3 * 4 + 2 * 4);
    assert_eq!(size_of::<CachedHop>(), 8 + size_of::<Hop>());
    assert_eq!(size_of::<FlowKey>(), 2 * 16 + 2 * 2);
    assert_eq!(size_of::<Flow>(), size_of::<FlowKey>() + size_of::<Hop>() + 7 * 4 + 4);
    assert_eq!(size_of::<crate::table::Slot>(), 128);
    assert_eq!(size_of::<ClientKey>(), 16 + 3 * 4);
    assert_eq!(size_of::<Client>(), 5 * 4);
    assert_eq!(size_of::<Selection>(), 3 * 4 + CANDIDATES_PER_PAGE * 2 * 4);
    assert_eq!(size_of::<FrameEvent>(), 5 * 4);
    assert_eq!(size_of::<FragmentKey>(), 2 * 16 + 2 * 4);
    assert_eq!(size_of::<Settings>(), 2 * 8 + 6 * 4 + 2 * 512 * 8);
    assert_eq!(size_of::<FlowEvent>(), 2 * 4 + size_of::<FlowKey>() + size_of::<Flow>());
    assert_eq!(size_of::<SampleEvent>(), 2 * 4 + 8 + 2 * 4 + SAMPLE_MAX_BYTES);
}

#[test]
fn addresses_keep_their_family_and_bytes() {
    for text in ["192.0.2.1", "2001:db8::1", "::", "0.0.0.0"] {
        let address: IpAddr = text.parse().unwrap();
        let packed = Address::from(address);
        assert_eq!(packed.is_ipv4(), address.is_ipv4());
        assert_eq!(IpAddr::from(packed), address);
        assert_eq!(Address::from_octets(packed.octets()), packed);
    }
}

#[test]
fn network_masks_an_address_to_its_prefix() {
    let network = |text: &str, bits| {
        let address: IpAddr = text.parse().unwrap();
        IpAddr::from(Address::from(address).network(bits)).to_string()
    };
    assert_eq!(network("192.0.2.77", 24), "192.0.2.0");
    assert_eq!(network("192.0.2.77", 26), "192.0.2.64");
    assert_eq!(network("192.0.2.77", 32), "192.0.2.77");
    assert_eq!(network("192.0.2.77", 0), "0.0.0.0");
    assert_eq!(network("2001:db8:1:2:3::9", 56), "2001:db8:1::");
    assert_eq!(network("2001:db8:1:2:3::9", 128), "2001:db8:1:2:3::9");
    assert_eq!(network("2001:db8::9", 0), "::");
}

#[test]
fn address_bitmaps_contain_added_addresses() {
    let mut settings = Settings::EMPTY;
    let served = Address::from("192.0.2.1".parse::<IpAddr>().unwrap());
    let answering = Address::from("2001:db8::7".parse::<IpAddr>().unwrap());
    assert!(!settings.may_serve(&served) && !settings.may_answer(&answering));
    settings.serve(&served);
    settings.answer(&answering);
    assert!(settings.may_serve(&served) && !settings.may_answer(&served));
    assert!(settings.may_answer(&answering) && !settings.may_serve(&answering));
}

#[test]
fn every_tail_call_index_has_one_program() {
    let places = program::TAIL_PROGRAMS.iter().map(|(place, _)| *place);
    let places: Vec<u32> = places
        .chain([program::tail::RECEIVE])
        .chain(program::GATE_PROGRAMS.map(|it| it.0))
        .collect();
    assert_eq!(places, (0..program::tail::COUNT).collect::<Vec<_>>());
}

#[test]
fn reply_swaps_the_mac_addresses() {
    let (one, other) = ([1, 2, 3, 4, 5, 6], [7, 8, 9, 10, 11, 12]);
    assert_eq!(Hop::reverse_link(Hop::link(one, other)), Hop::link(other, one));
}

#[test]
fn flows_are_active_until_one_side_closes() {
    use flow_state::{CLOSED, CLOSING, CONNECTING, OPEN, OPENING, is_active};
    assert_eq!([OPENING, OPEN, CONNECTING].map(is_active), [true; 3]);
    assert_eq!([CLOSING, CLOSED].map(is_active), [false; 2]);
}
