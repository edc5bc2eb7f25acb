//! What a source has reported, in a form that is the same for all types of sources.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ballast_model::discovery::SiteClaim;
use ballast_model::{Message, PoolService, message};
use serde::{Deserialize, Serialize};

/// Most characters of each part of an instance's name.
const NAME_PART_MAX_CHARS: usize = 128;

/// One successful response.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Listing {
    /// Instances of other services show which addresses have been reused.
    pub(crate) instances: Vec<Instance>,
    /// The source's services, each with the tags that any of its instances has.
    pub(crate) available: BTreeMap<String, BTreeSet<String>>,
    pub(crate) claims: BTreeSet<SiteClaim>,
    /// Whether an instance that is missing has certainly stopped. A catalog may only have lost or hidden it.
    pub(crate) is_complete: bool,
    /// Whether its addresses may reach something else from another node.
    pub(crate) is_local: bool,
}

impl Listing {
    /// Whether `available` has the service with each of its tags, although perhaps not on the same instance.
    pub(crate) fn may_have(&self, service: &PoolService) -> bool {
        let mut same =
            self.available.iter().filter(|it| it.0.eq_ignore_ascii_case(&service.service));
        same.any(|(_, tags)| has_tags(&Vec::from_iter(tags.iter().cloned()), &service.tags))
    }
}

/// A container, or a registration in Consul.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Instance {
    /// See [`instance_name`].
    pub(crate) name: String,
    pub(crate) service: String,
    pub(crate) tags: Vec<String>,
    pub(crate) condition: Condition,
    pub(crate) weight: u16,
    pub(crate) location: Location,
    /// A container's addresses on all its networks, including those that the source does not use.
    #[serde(default)]
    pub(crate) ips: Vec<IpAddr>,
    /// The port to use unless the pool names one.
    pub(crate) port: Option<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    Ready,
    /// Starting, stopping, or failing a health check.
    NotReady,
    /// An operator has taken it out of service.
    Maintenance,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Location {
    /// No other instance has this address.
    Own(IpAddr),
    /// The address of a host, where other instances use other ports.
    Shared(IpAddr),
    /// Where each of its ports is published, by its number and whether it is UDP.
    Published(Vec<((u16, bool), SocketAddr)>),
    /// It is on several networks, and the source does not say which to use.
    Ambiguous,
    /// Why it has no usable address.
    Unknown(Message),
}

impl Instance {
    /// Where it serves `port`, or else its own port.
    pub(crate) fn address(&self, port: Option<u16>, is_udp: bool) -> Result<SocketAddr, Message> {
        let port = port.or(self.port).filter(|it| *it > 0).ok_or_else(|| {
            message!(
                "discovery.no_port",
                "its port is unknown; set port in the pool's service, or set a container's label ballast.port to a number from 1 to 65535"
            )
        });
        match &self.location {
            Location::Own(ip) | Location::Shared(ip) => Ok(SocketAddr::new(*ip, port?)),
            Location::Published(all) => {
                let port = port?;
                all.iter().find(|it| it.0 == (port, is_udp)).map(|it| it.1).ok_or_else(|| {
                    message!(
                        "discovery.not_published",
                        "its port {port} is not published on an address that this node can use",
                        port
                    )
                })
            }
            Location::Ambiguous => Err(message!(
                "discovery.several_networks",
                "it is on several networks, so set network in the source; if it is a member already, it stays one only until it \
                 or the node restarts"
            )),
            Location::Unknown(why) => Err(why.clone()),
        }
    }

    /// Whether it is a container that has given up `address`, which the engine can then assign to another.
    pub(crate) fn has_released(&self, address: SocketAddr) -> bool {
        !matches!(self.location, Location::Shared(_)) && !self.occupies(address)
    }

    /// Whether connections to `address` reach this instance.
    pub(crate) fn occupies(&self, address: SocketAddr) -> bool {
        self.ips.contains(&address.ip())
            || match &self.location {
                Location::Own(ip) => *ip == address.ip(),
                Location::Shared(_) => self.address(None, false).is_ok_and(|it| it == address),
                Location::Published(all) => all.iter().any(|it| it.1 == address),
                Location::Ambiguous | Location::Unknown(_) => false,
            }
    }
}

/// Whether `tags` has all that are `wanted`. Consul ignores the case of tags.
pub(crate) fn has_tags(tags: &[String], wanted: &[String]) -> bool {
    wanted.iter().all(|tag| tags.iter().any(|it| it.eq_ignore_ascii_case(tag)))
}

/// Joins a Consul instance's ID with its node and datacenter, or a container's name with its ID, in the characters that a member's
/// name can have. Only `name` keeps its dots, so that it can be separated from the `suffixes` again.
/// If characters are lost, a hash is added. Instances with the same name would be drained together.
pub(crate) fn instance_name(name: &str, suffixes: &[&str]) -> String {
    let plain = |text: &str, marks: &str| -> String {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || marks.contains(it);
        text.chars()
            .take(NAME_PART_MAX_CHARS)
            .map(|it| if is_plain(it) { it } else { '_' })
            .collect()
    };
    let suffix = suffixes.iter().map(|it| plain(it, "_-")).collect::<Vec<_>>().join(".");
    let joined = format!("{}.{suffix}", plain(name, "._-"));
    let original = format!("{name}.{}", suffixes.join("."));
    if joined == original {
        return joined;
    }
    // FNV-1a, because stored states depend on the result.
    let hash = original
        .bytes()
        .fold(0x811c_9dc5_u32, |hash, it| (hash ^ u32::from(it)).wrapping_mul(0x0100_0193));
    format!("{joined}.h{hash:08x}")
}
