//! DNS zones that the nodes are authoritative for.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::traffic_group::without_repeats;
use super::yes;
use crate::base::kind::Kind;
use crate::base::limits::{DNS_ADDRESS_MAX_COUNT, DNS_TTL_MAX_S, NAME_SERVER_MAX_COUNT};
use crate::base::resource::Spec;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// A DNS zone for global names. Delegate it to the nodes, which respond to its queries over UDP and TCP.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DnsZoneSpec {
    /// Whether the zone is served.
    #[serde(default = "yes")]
    pub enabled: bool,
    /// Domain name of the zone, such as `gslb.example.com`.
    pub domain: String,
    /// Addresses to listen on (1 to 16): floating addresses, or those of the nodes. Addresses that a node does not have
    /// are harmless, so all sites can use the same list.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<crate::base::schema::IpAddress>, min_items = 1))]
    pub addresses: Vec<IpAddr>,
    /// UDP and TCP port to listen on.
    #[serde(default = "default_port")]
    pub port: u16,
    /// The zone's NS records (1 to 8), as in its delegation.
    #[cfg_attr(feature = "openapi", schema(min_items = 1))]
    pub name_servers: Vec<NameServer>,
    /// Email address in the SOA record. If omitted, it is `hostmaster` at the zone's domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// How long resolvers cache that a name or record does not exist, in seconds (0 to 86,400).
    #[serde(default = "default_negative_ttl_s")]
    pub negative_ttl_s: u32,
    /// Maximum UDP responses per second that each node sends to one /24 or /56 network (up to 1,000,000; 0 for no
    /// limit). Above it, half of the queries are dropped and half get a truncated response. Zones on one address share the
    /// highest limit.
    #[serde(default = "default_rate_limit_per_s")]
    pub rate_limit_per_s: u32,
}

/// An authoritative name server of a zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NameServer {
    /// Host name, such as `ns1.gslb.example.com`.
    pub host: String,
    /// Public addresses of the host (up to 16). Required if the host is inside the zone, and otherwise not allowed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<crate::base::schema::IpAddress>))]
    pub addresses: Vec<IpAddr>,
}

impl DnsZoneSpec {
    /// Whether `domain` is the zone's domain or below it.
    pub fn contains(&self, domain: &str) -> bool {
        let rest = domain.strip_suffix(&self.domain);
        rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    }
}

impl Spec for DnsZoneSpec {
    const KIND: Kind = Kind::DnsZone;

    fn tidy(&mut self) {
        tidy_domain(&mut self.domain);
        self.name_servers.iter_mut().for_each(|server| tidy_domain(&mut server.host));
    }

    fn validate(&self, errors: &mut FieldErrors) {
        validate_domain(errors, "domain", &self.domain);
        validate_addresses(errors, "addresses", &self.addresses, 1);
        errors.range("port", self.port, 1, u16::MAX);
        errors.count("name_servers", self.name_servers.len(), 1, NAME_SERVER_MAX_COUNT);
        let hosts: Vec<_> = self.name_servers.iter().map(|server| &server.host).collect();
        without_repeats(errors, "name_servers", &hosts);
        errors.within("name_servers", |errors| {
            for (i, server) in self.name_servers.iter().enumerate() {
                errors.within(i, |errors| {
                    validate_domain(errors, "host", &server.host);
                    validate_addresses(errors, "addresses", &server.addresses, 0);
                    match (self.contains(&server.host), server.addresses.is_empty()) {
                        (true, true) => errors.push(
                            "addresses",
                            "required",
                            message!("dns.glue_required", "is required for a host inside the zone"),
                        ),
                        (false, false) => errors.push(
                            "addresses",
                            "not_allowed",
                            message!(
                                "dns.glue_outside",
                                "is only allowed for a host inside the zone"
                            ),
                        ),
                        _ => {}
                    }
                });
            }
        });
        if let Some(contact) = &self.contact {
            let is_valid = contact.split_once('@').is_some_and(|(user, domain)| {
                (1..=63).contains(&user.len())
                    && user.bytes().all(|it| it.is_ascii_graphic())
                    && is_domain(domain)
            });
            errors.require(is_valid && contact.len() <= 253, "contact", "invalid_value", || {
                message!(
                    "dns.invalid_contact",
                    "must be an email address, such as hostmaster@example.com"
                )
            });
        }
        errors.range("negative_ttl_s", self.negative_ttl_s, 0, DNS_TTL_MAX_S);
        errors.range("rate_limit_per_s", self.rate_limit_per_s, 0, 1_000_000);
    }
}

/// Domains are stored in lower case, without the final dot.
pub(super) fn tidy_domain(domain: &mut String) {
    let trimmed = domain.trim();
    *domain = trimmed.strip_suffix('.').unwrap_or(trimmed).to_ascii_lowercase();
}

pub(super) fn validate_domain(errors: &mut FieldErrors, field: &str, domain: &str) {
    errors.require(is_domain(domain), field, "invalid_value", || {
        message!(
            "dns.invalid_domain",
            "must be a domain name such as gslb.example.com; write international names in Punycode (xn--)"
        )
    });
}

pub(super) fn validate_addresses(
    errors: &mut FieldErrors,
    field: &str,
    list: &[IpAddr],
    min: usize,
) {
    errors.count(field, list.len(), min, DNS_ADDRESS_MAX_COUNT);
    without_repeats(errors, field, list);
    errors.within(field, |errors| {
        list.iter().enumerate().for_each(|(i, address)| validate::unicast(errors, i, *address));
    });
}

fn is_domain(text: &str) -> bool {
    let text = text.strip_suffix('.').unwrap_or(text);
    super::tls::is_server_name(text) && text.parse::<IpAddr>().is_err()
}

fn default_port() -> u16 {
    53
}

fn default_negative_ttl_s() -> u32 {
    60
}

fn default_rate_limit_per_s() -> u32 {
    1_000
}
