//! Reads a container's service, address and domains from the engine's list.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ballast_model::discovery::SiteClaim;
use ballast_model::limits::LABEL_DOMAIN_MAX_COUNT;
use ballast_model::{DiscoverySourceSpec, Resource, message};
use serde::Deserialize;

use crate::listing::{Condition, Instance, Listing, Location, instance_name};

/// Most characters of a label's entry. It is longer than any valid name or domain.
const ENTRY_MAX_CHARS: usize = 256;

/// How much of its ID is in a member's name. A new container with the same name must not inherit a drain.
const SHORT_ID_BYTES: usize = 8;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Container {
    pub(super) id: String,
    names: Option<Vec<String>>,
    labels: Option<BTreeMap<String, String>>,
    state: String,
    ports: Option<Vec<Port>>,
    network_settings: Option<Networks>,
    host_config: Option<HostConfig>,
}

#[derive(Deserialize)]
struct HostConfig {
    #[serde(rename = "NetworkMode")]
    network_mode: Option<String>,
}

#[derive(Deserialize)]
struct Port {
    #[serde(rename = "IP", default)]
    ip: String,
    #[serde(rename = "PrivatePort")]
    private: u16,
    #[serde(rename = "PublicPort", default)]
    public: u16,
    #[serde(rename = "Type", default)]
    transport: String,
}

#[derive(Deserialize)]
struct Networks {
    #[serde(rename = "Networks")]
    all: Option<BTreeMap<String, Network>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Network {
    #[serde(rename = "IPAddress")]
    ipv4: String,
    #[serde(rename = "GlobalIPv6Address")]
    ipv6: String,
}

impl Container {
    /// `is_fit` is false if it is stopping or not healthy.
    pub(super) fn add_to(
        &self,
        listing: &mut Listing,
        source: &Resource<DiscoverySourceSpec>,
        (location, ips): (Location, Vec<IpAddr>),
        is_fit: bool,
    ) {
        let service: String = self.label("ballast.service").chars().take(ENTRY_MAX_CHARS).collect();
        if !service.is_empty() {
            let tags = listing.available.entry(service.clone()).or_default();
            tags.extend(self.list("ballast.tags"));
        }
        for domain in self.list("ballast.domains").filter(|_| source.spec.sites.is_some()) {
            if listing.claims.len() < LABEL_DOMAIN_MAX_COUNT {
                let domain = domain.trim_end_matches('.').to_ascii_lowercase();
                listing.claims.insert(SiteClaim { service: service.clone(), domain });
            }
        }
        // A stopped container keeps its sites, but another one may have its ports.
        if !matches!(&*self.state, "running" | "paused" | "stopping") {
            return;
        }
        let exposed: BTreeSet<_> = self.ports.iter().flatten().map(|it| it.private).collect();
        listing.instances.push(Instance {
            name: self.instance_name(),
            service,
            tags: self.list("ballast.tags").collect(),
            condition: if is_fit && self.state == "running" {
                Condition::Ready
            } else {
                Condition::NotReady
            },
            weight: 1,
            location,
            ips,
            port: match self.label("ballast.port") {
                "" => exposed.first().copied().filter(|_| exposed.len() == 1),
                label => label.parse().ok(),
            },
        });
    }

    pub(super) fn instance_name(&self) -> String {
        // The other names are the aliases of links, such as `/app/db`.
        let mut names = self.names.iter().flatten().map(|it| it.trim_start_matches('/'));
        let name = names.find(|it| !it.contains('/')).unwrap_or(&self.id);
        instance_name(name, &[self.id.get(..SHORT_ID_BYTES).unwrap_or(&self.id)])
    }

    /// The container whose network it uses, which is another one with `--network container:NAME`.
    pub(super) fn network_owner<'a>(&'a self, all: &'a [Self]) -> &'a Self {
        let mode = self.host_config.as_ref().and_then(|it| it.network_mode.as_deref());
        let id = mode.and_then(|it| it.strip_prefix("container:"));
        id.and_then(|id| all.iter().find(|it| it.id == id)).unwrap_or(self)
    }

    fn label(&self, name: &str) -> &str {
        self.labels.as_ref().and_then(|it| it.get(name)).map_or("", |it| it.trim())
    }

    /// The entries of a label, which commas or spaces separate.
    fn list(&self, label: &str) -> impl Iterator<Item = String> {
        let value = self.label(label);
        let entries =
            value.split(|it: char| it == ',' || it.is_whitespace()).filter(|it| !it.is_empty());
        entries.map(|it| it.chars().take(ENTRY_MAX_CHARS).collect())
    }

    /// Its addresses on all its networks.
    pub(super) fn ips(&self) -> Vec<IpAddr> {
        let networks = self.network_settings.iter().flat_map(|it| &it.all).flatten();
        networks.flat_map(|(_, it)| [&it.ipv4, &it.ipv6]).filter_map(|it| it.parse().ok()).collect()
    }

    /// `host` is the address of the engine's machine.
    pub(super) fn location(&self, source: &DiscoverySourceSpec, host: IpAddr) -> Location {
        let networks = || self.network_settings.iter().flat_map(|it| &it.all).flatten();
        if networks().any(|(name, _)| name == "host") {
            return Location::Shared(host);
        }
        if source.published_ports {
            let published =
                self.ports.iter().flatten().filter(|it| it.public > 0).filter_map(|it| {
                    let ip = it
                        .ip
                        .parse()
                        .ok()
                        .filter(|it: &IpAddr| !it.is_unspecified())
                        .unwrap_or(host);
                    let port = (it.private, it.transport == "udp");
                    (!ip.is_loopback() || host.is_loopback())
                        .then_some((port, SocketAddr::new(ip, it.public)))
                });
            // Of two bindings of a port, the first is used, which is that of IPv4.
            return Location::Published(published.collect());
        }
        let networks =
            networks().filter(|(name, _)| source.network.as_ref().is_none_or(|it| it == *name));
        let addresses: Vec<_> =
            networks.filter_map(|(_, it)| it.ipv4.parse().or(it.ipv6.parse()).ok()).collect();
        match (&addresses[..], &source.network) {
            ([address], _) => Location::Own(*address),
            ([], Some(network)) => Location::Unknown(message!(
                "discovery.not_on_network",
                "it is not on network {network}",
                network
            )),
            ([], None) => Location::Unknown(message!(
                "discovery.no_address",
                "it has no IP address; connect it to a network, or set published_ports in the source"
            )),
            _ => Location::Ambiguous,
        }
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::json::read_draft;
    use ballast_model::{Config, Edit, Kind};
    use serde_json::{Value, json};

    use super::*;

    /// The address of a container of an engine at 10.0.0.9, or the ID of the error.
    fn address(mut settings: Value, ports: &Value, networks: &Value) -> String {
        (settings["type"], settings["url"]) = ("docker".into(), "http://10.0.0.9:2375".into());
        let draft = read_draft(Kind::DiscoverySource, json!({ "name": "d", "spec": settings }), "")
            .unwrap();
        let config = Config::default().edited(&[Edit::put(draft, "d")], 1, 1).unwrap();
        let container = json!({
            "Id": "1", "Names": ["/a"], "State": "running", "Labels": null, "Ports": ports,
            "NetworkSettings": { "Networks": networks },
        });
        let (container, mut listing) =
            (serde_json::from_value::<Container>(container).unwrap(), Listing::default());
        let source = config.discovery_sources.get("d").unwrap();
        container.add_to(
            &mut listing,
            source,
            (container.location(&source.spec, [10, 0, 0, 9].into()), container.ips()),
            true,
        );
        listing.instances[0]
            .address(None, false)
            .map_or_else(|it| it.id().unwrap().to_owned(), |it| it.to_string())
    }

    #[test]
    fn a_network_or_port_is_never_guessed() {
        let (one, two) = (
            json!([{ "PrivatePort": 80 }]),
            json!([{ "PrivatePort": 80 }, { "PrivatePort": 443 }]),
        );
        let both = json!({ "back": { "IPAddress": "172.18.0.2" }, "front": { "IPAddress": "172.19.0.2" } });
        assert_eq!(address(json!({}), &one, &both), "discovery.several_networks");
        assert_eq!(address(json!({ "network": "front" }), &one, &both), "172.19.0.2:80");
        assert_eq!(address(json!({ "network": "front" }), &two, &both), "discovery.no_port");
        assert_eq!(address(json!({ "network": "other" }), &one, &both), "discovery.not_on_network");
        assert_eq!(address(json!({}), &one, &json!({ "host": {} })), "10.0.0.9:80");
    }

    #[test]
    fn a_port_on_the_loopback_address_of_another_machine_is_not_used() {
        let at = |ips: &[&str]| {
            let ports =
                ips.iter().map(|ip| json!({ "IP": ip, "PrivatePort": 80, "PublicPort": 32768 }));
            address(json!({ "published_ports": true }), &ports.collect(), &Value::Null)
        };
        assert_eq!(at(&["0.0.0.0", "::"]), "10.0.0.9:32768");
        assert_eq!(at(&["10.0.1.9"]), "10.0.1.9:32768");
        assert_eq!(at(&["127.0.0.1"]), "discovery.not_published");
    }

    #[test]
    fn a_container_can_use_the_network_of_another() {
        let of = |id, mode| json!({ "Id": id, "State": "running", "HostConfig": { "NetworkMode": mode } });
        let all: Vec<Container> =
            serde_json::from_value(json!([of("1", "bridge"), of("2", "container:1")])).unwrap();
        assert!(all.iter().all(|it| it.network_owner(&all).id == "1"));
    }

    /// Another container can have the TCP port with that number.
    #[test]
    fn a_published_udp_port_is_not_used_for_tcp() {
        let port = |kind, public| json!({ "Type": kind, "PrivatePort": 53, "PublicPort": public });
        let of = |ports| address(json!({ "published_ports": true }), &ports, &Value::Null);
        assert_eq!(of(json!([port("udp", 32768), port("tcp", 32769)])), "10.0.0.9:32769");
        assert_eq!(of(json!([port("udp", 32768)])), "discovery.not_published");
    }
}
