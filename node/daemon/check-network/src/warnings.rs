//! Plan warnings about changes that do not fit this machine's network or kernel.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ballast_ha::kernel::{Device, DeviceAddress, Netlink};
use ballast_ha::preflight::{default_gateways, device_for, used_elsewhere};
use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, Message, Mode, TrafficGroupSpec, VirtualAddress, message};

/// The warnings of the traffic node `node` about the edited resources in `config`. Floating addresses that `current` lacks
/// are probed, which blocks for up to 400 ms.
pub fn all(
    [current, config]: [&Config; 2],
    node: &str,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let mut warnings = floating_addresses([current, config], node, is_edited).unwrap_or_default();
    let servers = config.virtual_servers.iter().filter(|it| {
        matches!(it.spec.mode, Mode::Dr | Mode::Tunnel)
            && it.spec.enabled
            && is_edited(Kind::VirtualServer, &it.name)
    });
    warnings.extend(servers.filter_map(|server| {
        let (name, error) = (&server.name, ballast_l4_kernel::missing_requirement()?);
        let message = message!(
            "warning.kernel_mode_unavailable",
            "virtual server {name} will not start on node {node}: {error}",
            name,
            node,
            error
        );
        Some(Warning::new("kernel_mode_unavailable", Kind::VirtualServer, name, message))
    }));
    warnings
}

fn floating_addresses(
    [current, config]: [&Config; 2],
    node: &str,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Option<Vec<Warning>> {
    let groups = config.traffic_groups.iter().filter(|it| {
        it.spec.enabled && it.spec.may_run_on(node) && is_edited(Kind::TrafficGroup, &it.name)
    });
    let groups: Vec<_> = groups.collect();
    groups.first()?;
    let mut netlink = Netlink::open().ok()?;
    let (devices, gateways) = (netlink.devices().ok()?, default_gateways(&mut netlink));
    let known = current.traffic_groups.iter().flat_map(|it| &it.spec.addresses);
    let known: BTreeSet<_> = known.map(|it| it.address).collect();
    let new = groups.iter().flat_map(|it| &it.spec.addresses).map(|it| it.address);
    let used = used_elsewhere(&new.filter(|it| !known.contains(it)).collect::<Vec<_>>(), &devices);
    let in_use = |address: IpAddr| {
        let mac = used.get(&address)?;
        Some(message!(
            "warning.address_in_use",
            "{address} is in use by the host with MAC address {mac}; choose an unused address, or remove it from that host",
            address,
            mac
        ))
    };
    let warnings = groups.iter().filter_map(|group| {
        let error = group.spec.addresses.iter().find_map(|it| {
            mistake(&group.spec, it, &devices, &gateways).or_else(|| in_use(it.address))
        })?;
        let name = &group.name;
        let message = message!(
            "warning.floating_address_unsuitable",
            "traffic group {name}, node {node}: {error}",
            name,
            node,
            error
        );
        Some(Warning::new("floating_address_unsuitable", Kind::TrafficGroup, name, message))
    });
    Some(warnings.collect())
}

fn mistake(
    group: &TrafficGroupSpec,
    floating: &VirtualAddress,
    devices: &[Device],
    gateways: &[IpAddr],
) -> Option<Message> {
    let address = floating.address;
    if gateways.contains(&address) {
        return Some(message!(
            "warning.address_is_gateway",
            "{address} is the default gateway, so taking it would disconnect its whole subnet; choose an unused address",
            address
        ));
    }
    if devices.iter().flat_map(|it| &it.addresses).any(|own| is_reserved(own, address)) {
        return Some(message!(
            "warning.address_is_reserved",
            "{address} is the network or broadcast address of its subnet; choose another address",
            address
        ));
    }
    // Each of these shows that the address is meant to be routed, or to be in a subnet of its own.
    let is_placed = group.bgp.is_some()
        || group.network.is_some()
        || floating.network.is_some()
        || floating.prefix_length.is_some();
    (!is_placed && device_for(address, devices).is_none()).then(|| {
        message!(
            "warning.address_outside_subnets",
            "{address} is in none of the node's subnets, so clients can reach it only if it is routed there; check the \
             address",
            address
        )
    })
}

/// Whether `address` is the first or last one in the IPv4 subnet of `own`. A /31 has neither (RFC 3021).
fn is_reserved(own: &DeviceAddress, address: IpAddr) -> bool {
    let (IpAddr::V4(subnet), IpAddr::V4(address), ..=30) =
        (own.address, address, own.prefix_length)
    else {
        return false;
    };
    let hosts = u32::MAX >> own.prefix_length;
    [subnet.to_bits() & !hosts, subnet.to_bits() | hosts].contains(&address.to_bits())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unused_address_in_a_subnet_or_a_routed_one_is_suitable() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let own =
            |text, prefix_length| DeviceAddress { address: ip(text), prefix_length, leased: false };
        let devices = [Device {
            index: 2,
            name: "eth0".to_owned(),
            mac: [2; 6],
            up: true,
            multicast: true,
            loopback: false,
            addresses: vec![own("10.0.0.11", 23), own("10.9.0.0", 31), own("2001:db8::11", 64)],
            macvlan: None,
        }];
        for (address, prefix_length, expected) in [
            ("10.0.0.1", Some(23), Some("default gateway")),
            ("10.0.0.0", None, Some("broadcast")),
            ("10.0.1.255", None, Some("broadcast")),
            ("10.0.2.80", None, Some("none of the node's subnets")),
            ("2001:db9::80", None, Some("none of the node's subnets")),
            ("10.0.2.80", Some(32), None),
            ("10.0.0.255", None, None),
            ("10.9.0.1", None, None),
            ("2001:db8::80", None, None),
        ] {
            let floating = VirtualAddress { prefix_length, ..VirtualAddress::new(ip(address)) };
            let group = TrafficGroupSpec::new(1, [ip(address)]);
            match (mistake(&group, &floating, &devices, &[ip("10.0.0.1")]), expected) {
                (Some(found), Some(expected)) => {
                    assert!(found.text.contains(expected), "{address}");
                }
                (found, _) => assert_eq!(found.map(|it| it.text).as_deref(), expected, "{address}"),
            }
        }
    }
}
