//! What virtual servers listen on, which of them gets a shared port, and the traffic groups that hold their addresses.

use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;

use serde_json::{Value, json};

use super::Objects;
use super::names::{port, split_destination, without_route_domain};
use crate::Outcome;
use crate::address::push;
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::networks::Networks;
use crate::note::{Converted, Note, undefined};

const ANY_PORT: (u16, u16) = (1, u16::MAX);

pub(super) struct Listener<'a> {
    pub(super) object: &'a Directive,
    pub(super) addresses: Vec<String>,
    /// Inclusive ranges.
    pub(super) ports: Vec<(u16, u16)>,
    pub(super) transport: &'a str,
    /// The clients that it accepts, and the line that says so.
    pub(super) sources: (Id, Converted<Networks>),
    /// The `virtual-address` object.
    pub(super) named: Option<&'a Directive>,
}

/// The entries of an address or port list, with those of the lists that it includes.
fn entries<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    (kind, name): (&'a str, &'a str),
    from: &Directive,
) -> Converted<Vec<&'a str>> {
    let (mut pending, mut all) = (vec![name], Vec::new());
    while let Some(name) = pending.pop() {
        let list = objects.find(kind, name, from)?;
        cx.mark_all(list, Outcome::Converted, None);
        for line in list.children() {
            let names = line.children().iter().map(Directive::name);
            if line.name().ends_with("ists") { pending.extend(names) } else { all.extend(names) }
        }
        if !cx.spend(1_000) {
            break;
        }
    }
    Ok(all)
}

fn port_range(text: &str) -> Converted<(u16, u16)> {
    match (port(text), text.split_once('-')) {
        (Err(_), Some((first, last))) => Ok((port(first)?, port(last)?)),
        (number, _) => number.map(|it| if it == 0 { ANY_PORT } else { (it, it) }),
    }
}

fn whole_networks() -> Note {
    note!(
        "It handles traffic for whole networks, as a router or transparent proxy does. Ballast serves only its own addresses, so use Linux routing or a firewall."
    )
}

impl<'a> Listener<'a> {
    pub(super) fn new(
        cx: &mut Context<'_>,
        objects: &Objects<'a>,
        object: &'a Directive,
    ) -> Converted<Self> {
        let criteria = object.child("traffic-matching-criteria").filter(|it| it.arg(0) != "none");
        let criteria = criteria
            .map(|it| objects.find("traffic-matching-criteria", it.arg(0), object))
            .transpose()?;
        criteria.inspect(|it| cx.mark_all(it, Outcome::Converted, None));
        let line =
            |key: &str| criteria.unwrap_or(object).child(key).filter(|it| it.arg(0) != "none");
        let mut values = |kind, list: &str, inline: &str| match line(list) {
            Some(list) => entries(cx, objects, (kind, list.arg(0)), object),
            None => Ok(vec![line(inline).map_or("any", |it| it.arg(0))]),
        };
        let inline = if criteria.is_some() { "source-address-inline" } else { "source" };
        let sources = values("address-list", "source-address-list", inline).and_then(|list| {
            let list: Vec<_> = list.iter().map(|it| without_route_domain(it).0).collect();
            let is_any = list.iter().any(|it| is_in("any any6 0.0.0.0 :: */0", it));
            if is_any { Ok(Networks::everything()) } else { Networks::parse(list) }
        });
        let (names, ports) = if criteria.is_some() {
            let ports = values("port-list", "destination-port-list", "destination-port-inline")?;
            let names =
                values("address-list", "destination-address-list", "destination-address-inline")?;
            (names, ports.into_iter().map(port_range).collect::<Converted<_>>()?)
        } else {
            let line = line("destination").ok_or_else(|| undefined("destination"))?;
            let (name, port) = split_destination(line.arg(0))?;
            (vec![name], vec![port_range(&port.to_string())?])
        };
        let is_host = line("mask").is_none_or(|it| is_in("255.255.255.255 *:ffff", it.arg(0)));
        let forwards = object
            .children()
            .iter()
            .any(|it| is_in("ip-forward l2-forward internal dhcp-relay", it.name()));
        let (mut addresses, mut named) = (Vec::new(), None);
        for name in names {
            let name = name.strip_suffix("/32").or(name.strip_suffix("/128")).unwrap_or(name);
            named = objects.find("virtual-address", name, object).ok();
            let own = named.and_then(|it| it.child("address"));
            let address = without_route_domain(own.map_or(file_name(name), |it| it.arg(0))).0;
            let is_network =
                address.parse::<u8>().is_ok() || is_in("any any6 0.0.0.0 ::", &address);
            // With a port and a pool, this is how a service listens on the addresses that a cloud assigns.
            let is_wildcard = is_in("any any6 0.0.0.0 ::", &address)
                && ports != [ANY_PORT]
                && object.child("pool").is_some()
                && object.child("translate-address").is_none_or(|it| it.arg(0) != "disabled");
            if is_wildcard && !forwards {
                addresses
                    .push(if is_in("any6 ::", &address) { "::" } else { "0.0.0.0" }.to_owned());
                continue;
            }
            if forwards || !is_host || is_network {
                return Err(whole_networks());
            }
            addresses.push(crate::address::listen_address(&address)?);
        }
        let source_id = line("source-address-list").or(line(inline)).unwrap_or(object).id;
        let transport =
            object.child("ip-protocol").or(line("protocol")).map_or("tcp", |it| it.arg(0));
        Ok(Self { object, addresses, ports, transport, sources: (source_id, sources), named })
    }

    pub(super) fn has_own_ports(&self) -> bool {
        self.ports != [ANY_PORT]
    }

    pub(super) fn rejects(&self) -> bool {
        self.object.child("reject").is_some()
    }

    pub(super) fn is_enabled(&self) -> bool {
        let has_no_vlans = self.object.child("vlans-enabled").is_some()
            && self.object.child("vlans").is_none_or(|it| it.children().is_empty());
        let address = self.named.and_then(|it| it.child("enabled"));
        self.object.child("disabled").is_none()
            && !has_no_vlans
            && address.is_none_or(|it| it.arg(0) != "no")
    }

    /// Whether the two have an address and the transport protocol in common.
    pub(super) fn is_beside(&self, other: &Self) -> bool {
        (self.transport == "udp") == (other.transport == "udp")
            && self.addresses.iter().any(|it| other.addresses.contains(it))
    }

    /// Whether it accepts some of the other's clients, and no others.
    pub(super) fn is_narrower(&self, other: &Self) -> bool {
        match (&self.sources.1, &other.sources.1) {
            (Ok(own), Ok(theirs)) => own != theirs && own.without(theirs).is_empty(),
            (own, _) => own.is_err(),
        }
    }

    /// Whether it should get a port that the other has too.
    pub(super) fn beats(&self, other: &Self) -> bool {
        let rank = |a: &Self, b: &Self| (!a.rejects(), a.is_enabled(), b.is_narrower(a));
        rank(self, other) > rank(other, self)
    }

    /// The fields of the virtual server. The ports of more specific neighbors are left out of "any port".
    pub(super) fn fields(&self, neighbors: &[&Self]) -> Value {
        let mut spec = json!({ "addresses": self.addresses });
        let mut ranges = self.ports.clone();
        if !self.has_own_ports() {
            let taken = neighbors.iter().flat_map(|it| &it.ports).filter(|it| **it != ANY_PORT);
            ranges = crate::address::free_ports(taken.copied().collect());
        }
        for (first, last) in ranges {
            match first == last {
                true => push(&mut spec["ports"], json!(first)),
                false => push(&mut spec["port_ranges"], json!(format!("{first}-{last}"))),
            }
        }
        spec
    }
}

/// Reports the settings of a `virtual-address`.
pub(super) fn report_address(cx: &mut Context<'_>, object: &Directive) {
    cx.mark_all(object, Outcome::Converted, None);
    for line in object.children().iter().filter(|it| !is_in("0 disabled", it.arg(0))) {
        match line.name() {
            "connection-limit" => cx.unconverted(
                line.id,
                note!("Connections can be limited only per client address or per virtual server."),
            ),
            "route-advertisement" => cx.unconverted(
                line.id,
                note!("Set up BGP, and advertise the traffic group (docs/bgp.md)."),
            ),
            _ => {}
        }
    }
}

/// The addresses of each traffic group, and the first virtual server that has one.
#[derive(Default)]
pub(super) struct Groups<'a> {
    groups: BTreeMap<&'a str, (Id, Vec<String>)>,
    known: HashSet<String>,
}

impl<'a> Groups<'a> {
    pub(super) fn add(&mut self, listener: &Listener<'a>, snat: Vec<String>) {
        let line = listener.named.and_then(|it| it.child("traffic-group"));
        let name = line.map_or("traffic-group-1", |it| file_name(it.arg(0)));
        let list = &mut self.groups.entry(name).or_insert((listener.object.id, Vec::new())).1;
        let addresses = listener.addresses.iter().cloned().chain(snat);
        list.extend(addresses.filter(|it| self.known.insert(it.clone())));
    }

    /// A group's name and VRID come from its first address, so that separate imports do not collide.
    pub(super) fn finish(self, cx: &mut Context<'_>) {
        let mut taken = HashSet::new();
        for (name, (id, addresses)) in &self.groups {
            for chunk in addresses.chunks(64) {
                let bytes = match chunk[0].parse() {
                    Ok(IpAddr::V4(address)) => address.octets().to_vec(),
                    Ok(IpAddr::V6(address)) => address.octets().to_vec(),
                    Err(_) => Vec::new(),
                };
                let hash = bytes.iter().fold(0, |sum, it| (sum * 37 + u32::from(*it)) % 255);
                let number = (0..255).map(|it| (hash + it) % 255 + 1).find(|it| taken.insert(*it));
                let addresses: Vec<_> = chunk.iter().map(|it| json!({ "address": it })).collect();
                let spec = json!({ "enabled": false, "addresses": addresses, "virtual_router_id": number });
                cx.add_described("traffic_groups", &format!("{name}-{}", chunk[0]), *id, "", spec);
            }
        }
        if !self.groups.is_empty() {
            cx.defaults.push(note!("The traffic groups are disabled, so that they do not take the BIG-IP's addresses. Give each a free VRID, and enable it at the cutover."));
        }
    }
}
