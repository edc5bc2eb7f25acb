//! The BGP settings of a traffic group.

use std::str::FromStr;

use super::{TrafficGroupSpec, without_repeats};
use crate::base::limits::{BGP_COMMUNITY_MAX_COUNT, BGP_PEER_MAX_COUNT};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// How a traffic group's addresses are announced with BGP. Every healthy node announces each address as a host route, so
/// that routers can spread traffic over the nodes (ECMP).
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupBgp {
    /// BGP peers that get the routes. If empty, all do.
    #[field(omit_default, count = 0..=BGP_PEER_MAX_COUNT)]
    pub peers: Vec<String>,
    /// Communities, such as `65000:100`, the large community `4200000000:1:2`, or `no-export`.
    #[field(omit_default, count = 0..=BGP_COMMUNITY_MAX_COUNT)]
    pub communities: Vec<String>,
    /// Multi-exit discriminator (MED). Routers prefer the lowest.
    pub med: Option<u32>,
    /// Local preference, for iBGP peers. Routers prefer the highest.
    #[field(default = 100)]
    pub local_preference: u32,
    /// Additional copies of the local AS number in the AS path, for eBGP peers.
    #[field(range = 0..=10)]
    pub prepend_count: u8,
    /// Which failures of an address's virtual servers make a node withdraw it.
    pub withdraw_when: WithdrawWhen,
    /// How long a node must be healthy before it announces an address again, in seconds. The time doubles with each
    /// repeated failure, up to eight times this value (flap damping).
    #[field(default = 10, range = 0..=300)]
    pub hold_down_s: u32,
    /// How long a node announces its routes as least preferred before a planned withdrawal, in seconds. This is
    /// graceful shutdown (RFC 8326).
    #[field(default = 2, range = 0..=60)]
    pub graceful_shutdown_s: u32,
}

/// Which failures make a node withdraw an address. A virtual server is down if it cannot listen, or if none of its pools
/// has an available member.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WithdrawWhen {
    /// All virtual servers on the address are down. Those without pools, such as redirects, do not keep it announced.
    #[default]
    AllDown,
    /// Any virtual server on the address is down.
    AnyDown,
    /// Virtual servers are ignored, so clients get their error responses.
    Never,
}

/// A BGP community.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Community {
    /// RFC 1997.
    Standard(u32),
    /// RFC 8092.
    Large([u32; 3]),
}

impl FromStr for Community {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let numbers: Result<Vec<u32>, _> = text.split(':').take(4).map(str::parse).collect();
        match (text, numbers.as_deref()) {
            ("no-export", _) => Ok(Self::Standard(0xffff_ff01)),
            ("no-advertise", _) => Ok(Self::Standard(0xffff_ff02)),
            (_, Ok(&[high @ ..=0xffff, low @ ..=0xffff])) => Ok(Self::Standard(high << 16 | low)),
            (_, Ok(&[asn, first, second])) => Ok(Self::Large([asn, first, second])),
            _ => Err(()),
        }
    }
}

impl GroupBgp {
    /// Whether this peer gets the routes.
    pub fn has_peer(&self, peer: &str) -> bool {
        self.peers.is_empty() || self.peers.iter().any(|name| name == peer)
    }

    pub(super) fn validate(&self, group: &TrafficGroupSpec, errors: &mut FieldErrors) {
        errors.within("bgp", |errors| {
            without_repeats(errors, "peers", &self.peers);
            errors.within("communities", |errors| {
                for (i, text) in self.communities.iter().enumerate() {
                    errors.require(text.parse::<Community>().is_ok(), i, "invalid_value", || {
                        message!(
                            "bgp.invalid_community",
                            "must be two numbers up to 65535 such as 65000:100, a large community \
                             such as 4200000000:1:2, no-export or no-advertise"
                        )
                    });
                }
            });
        });
        let vrrp_only =
            || message!("bgp.vrrp_only", "is not allowed with bgp, which replaces VRRP");
        for (field, is_set) in [
            ("foreign_routers", !group.foreign_routers.is_empty()),
            ("network", group.network.is_some()),
            ("transport", group.transport != super::AdvertTransport::default()),
            ("virtual_mac", group.virtual_mac),
        ] {
            errors.require(!is_set, field, "not_allowed", vrrp_only);
        }
        errors.within("tracking", |errors| {
            errors.require(
                group.tracking.gateways.is_empty(),
                "gateways",
                "not_allowed",
                vrrp_only,
            );
            errors.require(
                group.tracking.networks.is_empty(),
                "networks",
                "not_allowed",
                vrrp_only,
            );
        });
        errors.within("addresses", |errors| {
            for (i, address) in group.addresses.iter().enumerate() {
                errors.within(i, |errors| {
                    errors.require(address.network.is_none(), "network", "not_allowed", vrrp_only);
                    let is_host = address.prefix_length()
                        == super::VirtualAddress::new(address.address).prefix_length();
                    errors.require(is_host, "prefix_length", "not_allowed", || {
                        message!(
                            "bgp.host_routes_only",
                            "is not allowed with bgp, which announces host routes; aggregate them on the router"
                        )
                    });
                });
            }
        });
    }
}
