//! Devices, what the configuration asks of them, and what the machine's packet filter lets pass.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ballast_ha::kernel::{Device, Netlink, Setting, multicast_passes};
use ballast_ha::preflight::{Place, device_for, planned_groups, used_elsewhere};
use ballast_model::NodeInterface;
use ballastd_config::NodeConfig;

use super::{Check, Known};

/// Longest wait for a message that does not leave the machine.
const PROBE_LIMIT: Duration = Duration::from_secs(1);
/// Locally administered, for a device that lasts a moment.
const PROBE_MAC: [u8; 6] = [0x02, 0, 0x5e, 0, 0, 1];
const PROBE_DEVICE: &str = "bv-check";
const AS_ROOT: &str = "run this command as root, or with the service's capabilities";
/// ip-sysctl: what comes in must come from where answers would go.
const RP_FILTER_STRICT: i32 = 1;

/// Whether the node's file names addresses that this machine has.
pub(super) fn listeners(config: &NodeConfig, devices: &[Device]) -> Vec<Check> {
    let api = config.api_listen.iter().map(|address| ("api.listen", *address));
    let all = [("cluster.listen", config.cluster_listen)].into_iter().chain(api);
    all.map(|(key, address)| listener(key, address, devices)).collect()
}

fn listener(key: &str, address: SocketAddr, devices: &[Device]) -> Check {
    let ip = address.ip();
    if ip.is_unspecified() {
        return Check::ok(key, format!("{address}, on all addresses"));
    }
    match devices.iter().find(|device| has(device, ip)) {
        Some(device) => Check::ok(key, format!("{address}, on {}", device.name)),
        None => Check::failed(
            key,
            format!("no interface has address {ip}"),
            format!("add the address to an interface, or correct {key} in node.toml"),
        ),
    }
}

/// The devices that the node's resource names.
pub(super) fn interfaces(config: &NodeConfig, known: &Known, devices: &[Device]) -> Vec<Check> {
    let own = known.config.nodes.get(&config.name);
    let named = own.map(|own| own.spec.interfaces.as_slice()).unwrap_or_default();
    named.iter().map(|interface| judge_interface(interface, devices)).collect()
}

pub(super) fn judge_interface(interface: &NodeInterface, devices: &[Device]) -> Check {
    let what = format!("network {}", interface.network);
    let name = &interface.device;
    let Some(device) = devices.iter().find(|device| device.name == *name) else {
        let there: Vec<_> = devices.iter().map(|device| device.name.as_str()).collect();
        let remedy =
            format!("correct this node's `interfaces`; available interfaces: {}", there.join(", "));
        return Check::failed(what, format!("interface {name} does not exist"), remedy);
    };
    if !device.up {
        let remedy = format!("run `ip link set {name} up`, and check the cable");
        return Check::failed(what, format!("{name} is down or has no link"), remedy);
    }
    let configured = [interface.ipv4.map(IpAddr::from), interface.ipv6.map(IpAddr::from)];
    for address in configured.into_iter().flatten() {
        if !has(device, address) {
            let remedy = format!("add the address to {name}, or correct this node's `interfaces`");
            return Check::failed(what, format!("{name} does not have address {address}"), remedy);
        }
    }
    if device.addresses.is_empty() {
        let remedy = format!("add an address in this network to {name}");
        return Check::failed(what, format!("{name} has no address of its own"), remedy);
    }
    Check::ok(what, format!("{name} is up and has its addresses"))
}

/// The traffic groups that this node has a part in, and each device that they are on.
pub(super) fn groups(
    config: &NodeConfig,
    known: &Known,
    devices: &[Device],
    netlink: &mut Netlink,
) -> Vec<Check> {
    let mut checks = Vec::new();
    let mut used = BTreeMap::new();
    for group in planned_groups(&known.config, &config.name, devices) {
        let what = format!("group {}", group.name);
        let placed = group.place.and_then(|place| {
            let device = devices.iter().find(|device| device.index == place.device);
            Ok((place, device.ok_or("its interface no longer exists")?))
        });
        match placed {
            Err(why) => {
                let remedy = "add an address in the group's subnet to an interface, or set an \
                     interface in this node's `interfaces`";
                checks.push(Check::failed(what, why, remedy));
            }
            Ok((place, device)) => {
                checks.extend(judge_group(&what, &place, device, devices));
                let used = used.entry(device.index).or_insert_with(|| Use::of(device));
                if place.is_multicast {
                    used.multicast_v6.extend(place.sources.iter().map(IpAddr::is_ipv6));
                }
                used.has_virtual_mac |= place.has_virtual_mac;
            }
        }
    }
    for used in used.into_values() {
        checks.extend(filter(used.device, devices));
        if !used.multicast_v6.is_empty() {
            checks.extend(multicast(used.device, &used.multicast_v6));
        }
        if used.has_virtual_mac {
            checks.push(macvlan(used.device, netlink));
        }
    }
    checks
}

/// What groups want of a device.
struct Use<'a> {
    device: &'a Device,
    /// Families that are advertised by multicast: whether it is IPv6.
    multicast_v6: BTreeSet<bool>,
    has_virtual_mac: bool,
}

impl<'a> Use<'a> {
    fn of(device: &'a Device) -> Self {
        Self { device, multicast_v6: BTreeSet::new(), has_virtual_mac: false }
    }
}

fn judge_group(what: &str, place: &Place, device: &Device, devices: &[Device]) -> Vec<Check> {
    let name = &device.name;
    if !device.up {
        let remedy = format!("run `ip link set {name} up`, and check the cable");
        return vec![Check::failed(what, format!("{name} is down or has no link"), remedy)];
    }
    let mut checks = Vec::new();
    for (address, is_in_subnet) in &place.addresses {
        let squatter = devices
            .iter()
            .find(|device| device.addresses.iter().any(|it| it.address == *address && !it.leased));
        if let Some(squatter) = squatter {
            checks.push(Check::failed(
                what,
                format!("{address} is configured on {} outside of Ballast", squatter.name),
                format!(
                    "run `ip address del {address} dev {}`, and remove the address from the \
                     host's network configuration; only the group's owner may hold it",
                    squatter.name
                ),
            ));
        } else if !is_in_subnet {
            checks.push(Check::warning(
                what,
                format!("{address} is not in any subnet of {name}"),
                format!("route it to this segment, or add an address in its subnet to {name}"),
            ));
        }
    }
    if checks.is_empty() && place.sources.is_empty() {
        let addresses: Vec<_> = place.addresses.iter().map(|(it, _)| it.to_string()).collect();
        checks.push(Check::ok(what, format!("{} on {name}", addresses.join(", "))));
    } else if checks.is_empty() {
        let sources: Vec<_> = place.sources.iter().map(ToString::to_string).collect();
        checks.push(Check::ok(
            what,
            format!("on {name}, advertising from {}", sources.join(" and ")),
        ));
    }
    checks
}

/// Whether messages to the VRRP groups pass this machine's packet filter; what is beyond it only other
/// nodes can tell.
fn multicast(device: &Device, families: &BTreeSet<bool>) -> Vec<Check> {
    let what = format!("multicast on {}", device.name);
    if !device.multicast {
        let remedy = format!(
            "run `ip link set {} multicast on`, or use unicast advertisements for its traffic \
             groups",
            device.name
        );
        return vec![Check::failed(what, "multicast is disabled on the interface", remedy)];
    }
    if !device.up {
        // Told of with its groups; nothing can be sent on it.
        return Vec::new();
    }
    let judged = families.iter().map(|v6| {
        let (group, rule) = if *v6 {
            ("ff02::12", "ip6tables -I INPUT -p vrrp -j ACCEPT")
        } else {
            ("224.0.0.18", "iptables -I INPUT -p vrrp -j ACCEPT")
        };
        match multicast_passes(*v6, device, PROBE_LIMIT) {
            Ok(true) => Check::ok(&what, format!("this host's firewall allows VRRP to {group}")),
            Ok(false) => Check::failed(
                &what,
                format!("this host drops VRRP (IP protocol 112) to {group}"),
                format!(
                    "allow it in both directions, for example with `nft insert rule inet filter \
                     input meta l4proto 112 accept` or `{rule}`, and the same rule for output"
                ),
            ),
            Err(error) => Check::failed(
                &what,
                format!("cannot test {group}: {error}"),
                match error.kind() {
                    io::ErrorKind::PermissionDenied => AS_ROOT,
                    io::ErrorKind::AddrNotAvailable => {
                        "wait until the interface's address of that family is usable, or add one"
                    }
                    _ => "check the interface and its addresses",
                },
            ),
        }
    });
    judged.collect()
}

/// A strict filter drops what comes in where its answer would not go out.
fn filter(device: &Device, devices: &[Device]) -> Option<Check> {
    let read = |device: &str| Setting::new("ipv4", device, "rp_filter").read();
    // ip-sysctl: the larger of the two counts.
    let strictness = read("all").ok()?.max(read(&device.name).ok()?);
    let ways = devices.iter().filter(|device| {
        let is_way = device.up && !device.loopback && device.macvlan.is_none();
        is_way && device.addresses.iter().any(|it| it.address.is_ipv4())
    });
    let what = format!("rp_filter of {}", device.name);
    if strictness != RP_FILTER_STRICT {
        return Some(Check::ok(what, "not strict"));
    }
    if ways.count() < 2 {
        return Some(Check::ok(
            what,
            "strict, but responses cannot leave through another interface",
        ));
    }
    Some(Check::warning(
        what,
        "strict: requests are dropped if their responses would leave through another interface",
        format!(
            "if requests arrive on {name} and responses leave through another interface, run \
             `sysctl net.ipv4.conf.{name}.rp_filter=2`",
            name = device.name
        ),
    ))
}

/// Whether the device can carry hardware addresses of a group's own: one is made, never set up, and
/// removed.
fn macvlan(device: &Device, netlink: &mut Netlink) -> Check {
    let what = format!("virtual MAC on {}", device.name);
    let made = netlink
        .add_macvlan(device.index, PROBE_DEVICE, PROBE_MAC, "ballastd check-network")
        .and_then(|index| netlink.remove_macvlan(index));
    match made {
        Ok(()) => Check::ok(what, "macvlan interfaces are supported"),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Check::failed(what, format!("cannot create a test macvlan interface: {error}"), AS_ROOT)
        }
        Err(error) => Check::failed(
            what,
            format!("cannot create a macvlan interface: {error}"),
            "load the macvlan kernel module, or disable `virtual_mac`",
        ),
    }
}

/// Floating addresses that no traffic group has yet.
pub(super) fn addresses_to_come(addresses: &[IpAddr], devices: &[Device]) -> Vec<Check> {
    let judged = addresses.iter().map(|address| {
        let what = format!("address {address}");
        match device_for(*address, devices) {
            Some(device) if device.up => Check::ok(what, format!("in a subnet of {}", device.name)),
            Some(device) => {
                let name = &device.name;
                let remedy = format!("run `ip link set {name} up`, and check the cable");
                Check::failed(what, format!("{name} is down or has no link"), remedy)
            }
            None => Check::failed(
                what,
                "no interface has an address in its subnet",
                "add an address in that subnet to an interface, or set the traffic group's \
                 `network` and map it to an interface in this node's `interfaces`",
            ),
        }
    });
    judged.collect()
}

/// Those of `addresses` that another host uses, unless a traffic group has them.
pub(super) fn addresses_in_use(
    addresses: &[IpAddr],
    known: &Known,
    devices: &[Device],
) -> Vec<Check> {
    let is_new = |address: &IpAddr| {
        !known.config.traffic_groups.iter().any(|it| it.spec.has_address(*address))
    };
    let new: Vec<_> = addresses.iter().copied().filter(is_new).collect();
    let checks = used_elsewhere(&new, devices).into_iter().map(|(address, mac)| {
        Check::warning(
            format!("address {address}"),
            format!("in use by the host with MAC address {mac}"),
            "choose an unused address, or remove it from that host before you create the group",
        )
    });
    checks.collect()
}

fn has(device: &Device, ip: IpAddr) -> bool {
    device.addresses.iter().any(|it| it.address == ip)
}
