//! Members that are named by host name.
//!
//! Invariant: how many members a name can bring is bounded by what is declared, not by what a name
//! server answers.

use std::net::SocketAddr;

use super::AdminState;
use super::opt_out::PoolSetting;
use crate::base::limits::{MEMBER_CONNECTION_LIMIT_MAX, MEMBER_WEIGHT_MAX, POOL_MONITOR_MAX_COUNT};
use crate::base::settings::settings;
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
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct DnsMember {
    /// Host name, without a trailing dot (up to 253 characters). It is looked up as written, without search domains,
    /// unless `lookup` is `system`.
    pub host: String,
    /// Where the name is looked up.
    #[field(since = OPERATIONS)]
    pub lookup: NameLookup,
    /// Type of DNS record to query.
    #[field(default)]
    pub record: DnsRecord,
    /// Port that the members listen on (1 to 65535). Required if `record` is `address`; not allowed with `srv`, whose
    /// records include the port.
    pub port: Option<u16>,
    /// Address family to use.
    #[field(default)]
    pub family: AddressFamily,
    /// Whether to ignore loopback and link-local addresses. Set it if someone else controls the name, who could
    /// otherwise point it at the node's own services or at a cloud's metadata service.
    #[field(since = MIGRATION)]
    pub remote_only: bool,
    /// Weight of each address. With `srv`, it applies only to records with weight 0; other records use their own
    /// weight, scaled so that the highest is at most 256.
    #[field(default = 1, range = 0..=MEMBER_WEIGHT_MAX)]
    pub weight: u16,
    /// Priority group of the addresses, as for a member's `priority`. With `srv`, groups are numbered upward from this
    /// value, and a lower SRV priority gives a higher group.
    #[field(omit_default)]
    pub priority: u32,
    /// Maximum number of concurrent requests or TCP connections to each address, per node. If omitted, there is no
    /// limit.
    #[field(range = 1..=MEMBER_CONNECTION_LIMIT_MAX)]
    pub connection_limit: Option<u32>,
    /// Names of the monitors that probe the addresses of this name instead of the pool's. The pool must have monitors too.
    /// If empty, the pool's apply.
    #[field(omit_default, count = 0..=POOL_MONITOR_MAX_COUNT, since = MIGRATION)]
    pub monitors: Vec<String>,
    /// Settings of the pool that do not apply to the addresses of this name. If empty, all of them apply.
    #[field(count = 0..=3, since = OPERATIONS)]
    pub opt_out: Vec<PoolSetting>,
    /// Administrative state of all addresses of this name. If omitted, an existing entry keeps its state and a new
    /// entry is enabled.
    #[serde(default)]
    pub admin_state: AdminState,
    /// Drain deadline, at which the remaining sessions are closed, in milliseconds since the Unix epoch. Only for the
    /// `draining` state. If omitted, there is no deadline.
    pub drain_until_ms: Option<u64>,
    /// Maximum number of addresses used as members. If DNS returns more, current members are preferred, and then the
    /// lowest addresses. Up to the same number of additional addresses can be draining.
    #[field(default = 32, range = 1..=DNS_ADDRESS_MAX_COUNT)]
    pub address_max_count: u32,
    /// Minimum time between lookups regardless of the TTL, in seconds.
    #[field(default = 5, range = 1..=DNS_TTL_MAX_S)]
    pub ttl_min_s: u32,
    /// Maximum time that a DNS response is cached, in seconds (`ttl_min_s` to 86,400).
    #[field(default = 300)]
    pub ttl_max_s: u32,
    /// How long an address can be missing from DNS responses before it is drained, in seconds. If omitted, it is
    /// drained immediately, or after 120 seconds if the name server returns a rotating subset of the addresses.
    #[field(range = 0..=DNS_TTL_MAX_S, since = PROTOCOL_SETTINGS)]
    pub missing_max_s: Option<u32>,
    /// How long an address that disappeared from DNS is drained before it is removed, in seconds.
    #[field(default = 60, range = 0..=DNS_TTL_MAX_S)]
    pub drain_s: u32,
    /// Name servers to query, such as `10.0.0.53:53`. If one fails, the next is tried. If empty, those in the node's
    /// `/etc/resolv.conf` are used.
    #[field(omit_default, count = 0..=DNS_RESOLVER_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub resolvers: Vec<SocketAddr>,
}

/// Where a host name is looked up.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NameLookup {
    /// Exactly as written, without search domains.
    #[default]
    Dns,
    /// In the node's `/etc/hosts`, and then in DNS with the search domains of its `/etc/resolv.conf`.
    System,
}

/// The type of DNS record to query.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DnsRecord {
    /// A and AAAA records.
    #[default]
    Address,
    /// SRV records (RFC 2782), which provide hosts, ports and weights. Each host is then resolved to its addresses.
    Srv,
}

/// The IP address family to use.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddressFamily {
    /// Both IPv4 and IPv6.
    #[default]
    Any,
    /// IPv4 only (A records).
    Ipv4,
    /// IPv6 only (AAAA records).
    Ipv6,
}

/// Whether `address` is neither a loopback nor a link-local address, nor the metadata service of EC2.
///
/// ```
/// use ballast_model::spec::pool::dns::is_remote;
///
/// for local in ["127.0.0.2", "::ffff:127.0.0.1", "0.0.0.1", "169.254.169.254", "::1", "fe80::1", "fd00:ec2::254"] {
///     assert!(!is_remote(local.parse().unwrap()), "{local}");
/// }
/// assert!(is_remote("10.0.0.1".parse().unwrap()) && is_remote("fd00::1".parse().unwrap()));
/// ```
pub fn is_remote(address: std::net::IpAddr) -> bool {
    match address.to_canonical() {
        std::net::IpAddr::V4(it) => !it.is_loopback() && !it.is_link_local() && it.octets()[0] != 0,
        std::net::IpAddr::V6(it) => {
            let is_metadata = it.segments()[..2] == [0xfd00, 0xec2];
            !it.is_loopback() && !it.is_unspecified() && !it.is_unicast_link_local() && !is_metadata
        }
    }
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
            remote_only: false,
            weight: Self::default_weight(),
            priority: 0,
            connection_limit: None,
            monitors: Vec::new(),
            opt_out: Vec::new(),
            admin_state: AdminState::Enabled,
            drain_until_ms: None,
            address_max_count: Self::default_address_max_count(),
            ttl_min_s: Self::default_ttl_min_s(),
            ttl_max_s: Self::default_ttl_max_s(),
            missing_max_s: None,
            drain_s: Self::default_drain_s(),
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
        if self.ttl_max_s < self.ttl_min_s {
            let message = message!(
                "pool.ttl_max_below_min",
                "must be at least ttl_min_s, which is {min} (got {value}; the default is {default})",
                min = self.ttl_min_s,
                value = self.ttl_max_s,
                default = Self::default_ttl_max_s()
            );
            errors.push("ttl_max_s", "out_of_range", message);
        } else {
            errors.range("ttl_max_s", self.ttl_max_s, 1, DNS_TTL_MAX_S);
        }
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

#[cfg(test)]
mod tests;
