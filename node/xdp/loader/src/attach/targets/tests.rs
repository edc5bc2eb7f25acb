use ballast_netlink::DeviceAddress;

use super::*;

fn link(index: u32, name: &str, kind: &str, parent: Option<u32>) -> Link {
    Link {
        index,
        name: name.to_owned(),
        kind: kind.to_owned(),
        parent,
        mtu: 1_500,
        ..Link::default()
    }
}

fn device(index: u32, address: &str, prefix_length: u8) -> Device {
    Device {
        index,
        name: format!("eth{index}"),
        mac: [0; 6],
        up: true,
        multicast: true,
        loopback: false,
        addresses: vec![DeviceAddress {
            address: address.parse().unwrap(),
            prefix_length,
            leased: false,
        }],
        macvlan: None,
    }
}

#[test]
fn program_is_attached_to_interfaces_of_virtual_addresses_and_members() {
    let links = [
        Link { is_loopback: true, ..link(1, "lo", "", None) },
        link(2, "eth0", "", None),
        link(3, "eth0.10", "vlan", Some(2)),
        link(4, "eth1", "", None),
        link(5, "v0", "veth", None),
        link(6, "eth2", "", None),
    ];
    let devices = [device(3, "192.0.2.1", 24), device(6, "203.0.113.1", 24)];
    let served = ["192.0.2.10".parse().unwrap()];
    let network = Network {
        links: &links,
        devices: &devices,
        served: &served,
        used: &[4, 5, 1],
        default_interfaces: &[6],
    };
    let targets = AttachTargets::wanted(&Interfaces::Auto, network);
    assert_eq!(targets.interfaces, BTreeSet::from([2, 4]));
    let routed = ["198.51.100.1".parse().unwrap()];
    let places_of_routed =
        AttachTargets::wanted(&Interfaces::Auto, Network { served: &routed, ..network });
    assert_eq!(places_of_routed.interfaces, BTreeSet::from([4, 6]));
    assert_eq!(targets.refused.keys().collect::<Vec<_>>(), ["v0"]);
    let named = Interfaces::Named(vec!["v0".to_owned(), "eth9".to_owned()]);
    let targets = AttachTargets::wanted(&named, network);
    assert_eq!(targets.interfaces, BTreeSet::from([5]));
    assert_eq!(targets.refused["eth9"].id(), Some("kernel.no_interface"));
    assert_eq!(AttachTargets::wanted(&Interfaces::Off, network), AttachTargets::default());
}

#[test]
fn vlan_links_have_their_tags_and_lower_device() {
    let tagged = |link: Link, id: u8| Link { vlan_tag: Some([0x81, 0, 0, id]), ..link };
    let links = [
        link(2, "eth0", "", None),
        tagged(link(3, "eth0.10", "vlan", Some(2)), 10),
        tagged(link(4, "eth0.10.20", "vlan", Some(3)), 20),
        link(5, "floating", "macvlan", Some(3)),
    ];
    let tag = |id: u8| u32::from_ne_bytes([0x81, 0, 0, id]);
    let frames = frames(&links);
    let expected = [(2, [0, 0]), (3, [tag(10), 0]), (4, [tag(10), tag(20)]), (5, [tag(10), 0])];
    let found: Vec<_> = frames.iter().map(|(index, link)| (*index, link.tags)).collect();
    assert_eq!(found, expected);
    assert!(frames.iter().all(|(_, link)| link.interface == 2));
}

#[test]
fn dummies_tunnels_and_bridges_of_containers_get_no_program() {
    let port =
        |index, kind, bridge| Link { master: Some(bridge), ..link(index, "port", kind, None) };
    let links = [
        link(2, "eth0", "", None),
        link(3, "anycast", "dummy", None),
        Link { lacks_ethernet: true, ..link(4, "wg0", "wireguard", None) },
        link(5, "docker0", "bridge", None),
        link(6, "br0", "bridge", None),
        port(7, "veth", 5),
        port(8, "tun", 6),
        port(9, "", 6),
    ];
    let (devices, served) = ([device(3, "192.0.2.10", 32)], ["192.0.2.10".parse().unwrap()]);
    let network = Network {
        links: &links,
        devices: &devices,
        served: &served,
        used: &[4, 5, 6],
        default_interfaces: &[2],
    };
    let targets = AttachTargets::wanted(&Interfaces::Auto, network);
    assert_eq!(targets.interfaces, BTreeSet::from([2, 6]));
    assert_eq!(targets.refused.keys().collect::<Vec<_>>(), ["docker0", "wg0"]);
}

#[test]
fn nics_with_an_address_get_the_program_in_advance() {
    let links = [
        link(1, "eth1", "", None),
        link(2, "bond0", "bond", None),
        link(3, "bond0.7", "vlan", Some(2)),
        link(4, "docker0", "bridge", None),
        link(5, "eth5", "", None),
    ];
    let devices = [
        device(1, "192.0.2.1", 24),
        device(3, "2001:db8::1", 64),
        device(4, "172.17.0.1", 16),
        device(5, "fe80::1", 64),
    ];
    let network = Network {
        links: &links,
        devices: &devices,
        served: &[],
        used: &[],
        default_interfaces: &[],
    };
    let spare = |interfaces, attach_at_start| {
        let options = KernelOptions {
            defenses: None,
            interfaces,
            attach_at_start,
            driver: crate::Driver::Auto,
            pin_dir: None,
            cookie_key: [0; 2],
            node_id: 1,
            flow_max_count: 0,
            is_successor: false,
        };
        Spare::of(&options, network)
    };
    assert_eq!(
        spare(Interfaces::Auto, true),
        Spare { keeps_native: true, interfaces: [1, 2].into() }
    );
    assert_eq!(spare(Interfaces::Auto, false), Spare { keeps_native: true, ..Spare::default() });
    assert_eq!(spare(Interfaces::Named(vec!["eth1".to_owned()]), true), Spare::default());
}

#[test]
fn an_interface_is_unlisted_unless_it_or_a_device_below_it_is_named() {
    let links = [
        Link { is_loopback: true, ..link(1, "lo", "", None) },
        link(2, "eth0", "", None),
        link(3, "eth0.10", "vlan", Some(2)),
        link(4, "eth1", "", None),
        link(5, "bond0", "bond", None),
        Link { master: Some(5), ..link(6, "eth2", "", None) },
    ];
    let network = Network {
        links: &links,
        devices: &[],
        served: &[],
        used: &[1, 3, 4, 5],
        default_interfaces: &[],
    };
    let unlisted = |names: &[&str]| {
        network.unlisted(&Interfaces::Named(names.iter().map(|it| (*it).to_owned()).collect()))
    };
    assert_eq!(unlisted(&["eth0", "eth9", "eth2"]), [4]);
    assert_eq!(unlisted(&["eth1", "bond0"]), [3]);
    assert!(unlisted(&["eth0.10", "eth1", "bond0"]).is_empty());
    assert!(network.unlisted(&Interfaces::Auto).is_empty());
    let (devices, served) = ([device(4, "192.0.2.1", 24)], ["192.0.2.10".parse().unwrap()]);
    let of_clients = Network { devices: &devices, served: &served, used: &[], ..network };
    assert_eq!(of_clients.unlisted(&Interfaces::Named(vec!["eth0".to_owned()])), [4]);
}
