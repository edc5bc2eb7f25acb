//! DNS zones that the nodes are authoritative for.

use std::net::IpAddr;

use super::traffic_group::without_repeats;
use crate::base::kind::Kind;
use crate::base::limits::{
    DNS_ADDRESS_MAX_COUNT, DNS_RECORD_MAX_COUNT, DNS_TTL_MAX_S, NAME_SERVER_MAX_COUNT,
};
use crate::base::resource::Spec;
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

mod record;

pub use record::{CaaValue, ZoneRecord, ZoneRecordType};

/// A DNS zone for global names. Delegate it to the nodes, which respond to its queries over UDP and TCP.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsZoneSpec {
    /// Whether the zone is served.
    #[field(default = true)]
    pub enabled: bool,
    /// Domain name of the zone, such as `gslb.example.com`.
    pub domain: String,
    /// Addresses to listen on (1 to 16): floating addresses, or those of the nodes. Addresses that a node does not have
    /// are harmless, so all locations can use the same list.
    #[schema(value_type = Vec<crate::base::schema::IpAddress>, min_items = 1)]
    pub addresses: Vec<IpAddr>,
    /// UDP and TCP port to listen on.
    #[field(default = 53, range = 1..=u16::MAX)]
    pub port: u16,
    /// The zone's NS records, as in its delegation.
    #[field(count = 1..=NAME_SERVER_MAX_COUNT)]
    pub name_servers: Vec<NameServer>,
    /// Email address in the SOA record. If omitted, it is `hostmaster` at the zone's domain.
    pub contact: Option<String>,
    /// How long resolvers cache that a name or record does not exist, in seconds.
    #[field(default = 60, range = 0..=DNS_TTL_MAX_S)]
    pub negative_ttl_s: u32,
    /// Maximum UDP responses per second that each node sends to one /24 or /56 network. Set to 0 for no limit. Above
    /// the limit, half of the queries are dropped and half get a truncated response. Zones on one address share the
    /// highest limit.
    #[field(default = 1_000, range = 0..=1_000_000)]
    pub rate_limit_per_s: u32,
    /// TXT, CAA and CNAME records. Addresses come from global names.
    #[field(count = 0..=DNS_RECORD_MAX_COUNT, since = EDGE)]
    pub records: Vec<ZoneRecord>,
}

/// An authoritative name server of a zone.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameServer {
    /// Host name, such as `ns1.gslb.example.com`.
    pub host: String,
    /// Public addresses of the host (up to 16). Required if the host is inside the zone, and otherwise not allowed.
    #[field(omit_default)]
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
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
        self.records.iter_mut().for_each(ZoneRecord::tidy);
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        validate_domain(errors, "domain", &self.domain);
        validate_addresses(errors, "addresses", &self.addresses, 1);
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
        errors.within("records", |errors| self.check_records(errors));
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
