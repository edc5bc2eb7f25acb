//! Members that are named by host name.
//!
//! Invariant: how many members a name can bring is bounded by what is declared, not by what a name
//! server answers.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::opt_out::{self, PoolSetting};
use super::{AdminState, default_weight, is_zero};
use crate::base::limits::{MEMBER_CONNECTION_LIMIT_MAX, MEMBER_WEIGHT_MAX};
use crate::base::validate::FieldErrors;
use crate::message;

/// Most names in one pool.
pub const DNS_MEMBER_MAX_COUNT: usize = 64;
/// Most addresses that one name may bring.
pub const DNS_ADDRESS_MAX_COUNT: u32 = 256;
/// Most name servers that one name may be asked of.
pub const DNS_RESOLVER_MAX_COUNT: usize = 4;
/// Longest time that an answer may be held for, in s.
pub const DNS_TTL_MAX_S: u32 = 86_400;

/// A host name for DNS service discovery; each of its addresses becomes a member named `host@address:port`. Each
/// traffic node resolves the name independently and again when the TTL expires. An address that disappears from DNS is
/// drained (see `missing_max_s`): it gets no new sessions and is removed after `drain_s`, while its open connections
/// continue. If resolution fails, the last good result is kept.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DnsMember {
    /// Host name, without a trailing dot (up to 253 characters). It is looked up as written, without search domains,
    /// unless `lookup` is `system`.
    pub host: String,
    /// Where the name is looked up. Defaults to `dns`.
    #[serde(default, skip_serializing_if = "NameLookup::is_dns")]
    pub lookup: NameLookup,
    /// Type of DNS record to query.
    #[serde(default)]
    pub record: DnsRecord,
    /// Port that the members listen on (1 to 65535). Required if `record` is `address`; not allowed with `srv`, whose
    /// records include the port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Address family to use.
    #[serde(default)]
    pub family: AddressFamily,
    /// Weight of each address (0 to 256). With `srv`, it applies only to records with weight 0; other records use their
    /// own weight, scaled so that the highest is at most 256.
    #[serde(default = "default_weight")]
    pub weight: u16,
    /// Priority group of the addresses, as for a member's `priority`. With `srv`, groups are numbered upward from this
    /// value, and a lower SRV priority gives a higher group. Defaults to 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub priority: u32,
    /// Maximum number of concurrent requests or TCP connections to each address, per node (1 to 1,000,000). If omitted,
    /// there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_limit: Option<u32>,
    /// Settings of the pool that do not apply to the addresses of this name. If empty, all of them apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub opt_out: Vec<PoolSetting>,
    /// Administrative state of all addresses of this name. If omitted, an existing entry keeps its state and a new
    /// entry is enabled.
    #[serde(default)]
    pub admin_state: AdminState,
    /// Drain deadline, at which the remaining sessions are closed, in milliseconds since the Unix epoch. Only for the
    /// `draining` state. If omitted, there is no deadline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_until_ms: Option<u64>,
    /// Maximum number of addresses used as members (1 to 256). If DNS returns more, current members are preferred, and
    /// then the lowest addresses. Up to the same number of additional addresses can be draining.
    #[serde(default = "default_address_max_count")]
    pub address_max_count: u32,
    /// Minimum time between lookups regardless of the TTL, in seconds (1 to 86,400).
    #[serde(default = "default_ttl_min_s")]
    pub ttl_min_s: u32,
    /// Maximum time that a DNS response is cached, in seconds (`ttl_min_s` to 86,400).
    #[serde(default = "default_ttl_max_s")]
    pub ttl_max_s: u32,
    /// How long an address can be missing from DNS responses before it is drained, in seconds (0 to 86,400). If
    /// omitted, it is drained immediately, or after 120 seconds if the name server returns a rotating subset of the
    /// addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_max_s: Option<u32>,
    /// How long an address that disappeared from DNS is drained before it is removed, in seconds (0 to 86,400).
    #[serde(default = "default_drain_s")]
    pub drain_s: u32,
    /// Name servers to query, such as `10.0.0.53:53` (up to 4). If one fails, the next is tried. If empty, those in the
    /// node's `/etc/resolv.conf` are used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub resolvers: Vec<SocketAddr>,
}

/// Where a host name is looked up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum NameLookup {
    /// Exactly as written, without search domains.
    #[default]
    Dns,
    /// In the node's `/etc/hosts`, and then in DNS with the search domains of its `/etc/resolv.conf`.
    System,
}

impl NameLookup {
    fn is_dns(&self) -> bool {
        *self == Self::Dns
    }
}

/// The type of DNS record to query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum DnsRecord {
    /// A and AAAA records.
    #[default]
    Address,
    /// SRV records (RFC 2782), which provide hosts, ports and weights. Each host is then resolved to its addresses.
    Srv,
}

impl DnsRecord {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Address => "address",
            Self::Srv => "srv",
        }
    }
}

/// The IP address family to use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum AddressFamily {
    /// Both IPv4 and IPv6.
    #[default]
    Any,
    /// IPv4 only (A records).
    Ipv4,
    /// IPv6 only (AAAA records).
    Ipv6,
}

impl DnsMember {
    /// Its host, and the port where it has one.
    pub fn name(&self) -> String {
        self.port.map_or_else(|| self.host.clone(), |port| format!("{}:{port}", self.host))
    }

    /// The addresses of `host`, all serving `port`, with the defaults.
    pub fn new(host: &str, port: u16) -> Self {
        Self {
            host: host.to_owned(),
            lookup: NameLookup::Dns,
            record: DnsRecord::Address,
            port: Some(port),
            family: AddressFamily::Any,
            weight: default_weight(),
            priority: 0,
            connection_limit: None,
            opt_out: Vec::new(),
            admin_state: AdminState::Enabled,
            drain_until_ms: None,
            address_max_count: default_address_max_count(),
            ttl_min_s: default_ttl_min_s(),
            ttl_max_s: default_ttl_max_s(),
            missing_max_s: None,
            drain_s: default_drain_s(),
            resolvers: Vec::new(),
        }
    }

    /// The name of the member at `address`.
    pub fn member_name(&self, address: SocketAddr) -> String {
        format!("{}@{address}", self.host)
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let is_address = self.host.parse::<std::net::IpAddr>().is_ok();
        errors.require(!is_address && is_host_name(&self.host), "host", "invalid_host", || {
            message!(
                "pool.invalid_host",
                "must be a DNS name of up to 253 characters, without a trailing dot"
            )
        });
        match (self.record, self.port) {
            (DnsRecord::Address, Some(port)) => errors.range("port", port, 1, u16::MAX),
            (DnsRecord::Srv, None) => {}
            (DnsRecord::Address, None) => {
                errors.push(
                    "port",
                    "required",
                    message!(
                        "field.required_when",
                        "is required when {field} is {value}",
                        field = "record",
                        value = "address"
                    ),
                );
            }
            (DnsRecord::Srv, Some(_)) => {
                errors.push(
                    "port",
                    "not_allowed",
                    message!(
                        "field.requires_value",
                        "is only allowed when {field} is {value}",
                        field = "record",
                        value = "address"
                    ),
                );
            }
        }
        errors.range("weight", self.weight, 0, MEMBER_WEIGHT_MAX);
        if let Some(limit) = self.connection_limit {
            errors.range("connection_limit", limit, 1, MEMBER_CONNECTION_LIMIT_MAX);
        }
        opt_out::validate(errors, &self.opt_out);
        let drains = self.admin_state == AdminState::Draining;
        errors.require(
            drains || self.drain_until_ms.is_none(),
            "drain_until_ms",
            "not_allowed",
            || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "admin_state",
                    value = "draining"
                )
            },
        );
        errors.range("address_max_count", self.address_max_count, 1, DNS_ADDRESS_MAX_COUNT);
        errors.range("ttl_min_s", self.ttl_min_s, 1, DNS_TTL_MAX_S);
        if self.ttl_max_s < self.ttl_min_s {
            let message = message!(
                "pool.ttl_max_below_min",
                "must be at least ttl_min_s, which is {min} (got {value}; the default is {default})",
                min = self.ttl_min_s,
                value = self.ttl_max_s,
                default = default_ttl_max_s()
            );
            errors.push("ttl_max_s", "out_of_range", message);
        } else {
            errors.range("ttl_max_s", self.ttl_max_s, 1, DNS_TTL_MAX_S);
        }
        if let Some(missing_max_s) = self.missing_max_s {
            errors.range("missing_max_s", missing_max_s, 0, DNS_TTL_MAX_S);
        }
        errors.range("drain_s", self.drain_s, 0, DNS_TTL_MAX_S);
        errors.count("resolvers", self.resolvers.len(), 0, DNS_RESOLVER_MAX_COUNT);
        errors.within("resolvers", |errors| {
            for (i, resolver) in self.resolvers.iter().enumerate() {
                let ip = resolver.ip();
                let usable = !ip.is_unspecified() && !ip.is_multicast() && resolver.port() > 0;
                errors.require(usable, i.to_string(), "invalid_address", || {
                    message!(
                        "pool.invalid_resolver",
                        "must be the unicast address and port of a DNS server (got {resolver})",
                        resolver
                    )
                });
            }
        });
    }
}

/// RFC 1123 §2.1, and the underscores of RFC 2782.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

fn default_address_max_count() -> u32 {
    32
}

fn default_ttl_min_s() -> u32 {
    5
}

fn default_ttl_max_s() -> u32 {
    300
}

fn default_drain_s() -> u32 {
    60
}

#[cfg(test)]
mod tests;
