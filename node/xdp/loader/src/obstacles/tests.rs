use ballast_model::Protocol;
use ballast_netlink::{Device, DeviceAddress, Link, Route};

use super::*;

/// Addresses on the VLAN 3 and on the card 2, and one that is only routed to the node.
const ON_VLAN: [u8; 4] = [10, 0, 3, 10];
const ON_CARD: [u8; 4] = [10, 0, 2, 10];
const ROUTED: [u8; 4] = [198, 51, 100, 10];

/// Whether workers serve instead, where there is an obstacle. Members are given by the interfaces that they are behind:
/// the VLAN 3 hides its tags, 4 has no program, and 5 is not listed.
fn left(mode: Mode, address: [u8; 4], behind: &[u8], is_native: bool) -> Option<bool> {
    let links =
        [2, 3, 4, 5].map(|index| Link { index, name: format!("eth{index}"), ..Link::default() });
    let devices = [2, 3, 5].map(|index: u8| Device {
        index: index.into(),
        name: format!("eth{index}"),
        mac: [0; 6],
        up: true,
        multicast: true,
        loopback: false,
        addresses: vec![DeviceAddress {
            address: [10, 0, index, 1].into(),
            prefix_length: 24,
            leased: false,
        }],
        macvlan: None,
    });
    let member = |interface: &u8| IpAddr::from([10, 0, *interface, 21]);
    let mut routes = RouteCache::default();
    for interface in behind {
        let route = Route { interface: (*interface).into(), ..Route::default() };
        routes.note(member(interface), Some(route), &links);
    }
    let missing = [Missing { name: "eth4".to_owned(), why: "rejected".into() }];
    let hidden = HashMap::from([(3, "strips tags".into())]);
    let network = Network {
        links: &links,
        devices: &devices,
        served: &[],
        used: &[],
        default_interfaces: &[],
    };
    let unlisted = "not listed".into();
    let mut obstacles = Obstacles::new(network, &routes);
    obstacles.note_unlisted(&[5], &unlisted);
    obstacles.note_hidden(&hidden);
    obstacles.note_missing(&missing, is_native);
    let spec = VirtualServerSpec {
        mode,
        ..VirtualServerSpec::new(Protocol::Tcp, (address, 80).into(), "pool")
    };
    obstacles.of(&spec, behind.iter().map(member)).map(|it| it.is_left_to_workers)
}

#[test]
fn workers_serve_nat_if_the_program_would_miss_answers_or_send_them_astray() {
    assert_eq!(left(Mode::Nat, ON_CARD, &[2], true), None);
    assert_eq!(left(Mode::Nat, ON_CARD, &[2, 4], false), Some(true));
    assert_eq!(left(Mode::Nat, ON_CARD, &[2, 3], true), Some(true));
    assert_eq!(left(Mode::Nat, ON_VLAN, &[2], true), Some(true));
}

#[test]
fn the_kernel_goes_on_with_any_member_where_workers_would_get_no_packets() {
    assert_eq!(left(Mode::Nat, ROUTED, &[2, 4], true), None);
    assert_eq!(left(Mode::Nat, ROUTED, &[4], true), Some(false));
}

#[test]
fn members_that_answer_directly_only_have_to_be_reached() {
    assert_eq!(left(Mode::Dr, ON_VLAN, &[3], true), None);
    assert_eq!(left(Mode::Dr, ON_CARD, &[4], false), None);
    assert_eq!(left(Mode::Dr, ON_CARD, &[4], true), Some(false));
}

#[test]
fn an_address_on_an_unlisted_interface_is_an_obstacle_in_every_mode() {
    assert_eq!(left(Mode::Nat, [10, 0, 5, 10], &[2], true), Some(true));
    assert_eq!(left(Mode::Dr, [10, 0, 5, 10], &[2], true), Some(false));
    assert_eq!(left(Mode::Nat, ON_CARD, &[2, 5], true), Some(true));
    assert_eq!(left(Mode::Dr, ON_CARD, &[5], true), None);
}
