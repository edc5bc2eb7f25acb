//! Global names: DNS names whose responses select a location.

use std::net::IpAddr;

use super::dns_zone::{tidy_domain, validate_addresses, validate_domain};
use super::traffic_group::without_repeats;
use crate::base::kind::Kind;
use crate::base::limits::{DNS_TTL_MAX_S, GLOBAL_TARGET_MAX_COUNT, TARGET_REGION_MAX_COUNT};
use crate::base::resource::{Reference, Spec};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// A DNS name that resolves to the addresses of the best healthy location (global server load balancing, GSLB).
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalNameSpec {
    /// Name of the DNS zone.
    pub zone: String,
    /// Full domain name inside the zone, such as `www.gslb.example.com`. Its first label can be a wildcard (`*`).
    pub domain: String,
    /// How a location is selected.
    #[field(default)]
    pub method: GlobalMethod,
    /// The locations that can be selected, most preferred first.
    #[field(count = 1..=GLOBAL_TARGET_MAX_COUNT)]
    pub targets: Vec<GlobalTarget>,
    /// How long resolvers cache a response, in seconds. Clients can use a dead location for this long.
    #[field(default = 30, range = 0..=DNS_TTL_MAX_S)]
    pub ttl_s: u32,
    /// Whether a client network keeps its location while traffic is split between locations. If false, each query is assigned at
    /// random.
    #[field(omit_default)]
    pub sticky: bool,
    /// Addresses to return while all locations are down (up to 16). If empty, the addresses of all locations are returned.
    #[field(omit_default)]
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
    pub fallback_addresses: Vec<IpAddr>,
}

/// How a global name selects among healthy locations.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GlobalMethod {
    /// The location nearest to the client. Requires a GeoIP database with coordinates.
    Distance,
    /// The first location in `targets`.
    #[default]
    Failover,
    /// The location with the lowest round-trip time to the client's network, as measured on real connections. Until there are
    /// measurements, the nearest location.
    Latency,
    /// Each location in proportion to its weight.
    Weighted,
}

/// A location of a global name.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalTarget {
    /// Name of the location.
    pub site: String,
    /// Name of a pool whose members are the location's public addresses. Its monitors probe the location, and responses contain
    /// the members that are up.
    pub pool: String,
    /// Name of the virtual server in the location's own cluster. If set, the location is down while it reports that this virtual
    /// server cannot serve.
    pub virtual_server: Option<String>,
    /// Name of a site (virtual host) on that virtual server. If set, the location is also down while that site is missing,
    /// disabled or in maintenance, has no certificate, or has no healthy member in its default pool.
    #[field(since = EDGE)]
    pub hosted_site: Option<String>,
    /// Relative share, for the method `weighted`. With 0, the location is used only while the others are down.
    #[field(default = 1, range = 0..=1_000)]
    pub weight: u16,
    /// Regions whose clients prefer this location, with any method. Other clients prefer the locations without regions.
    #[field(omit_default, count = 0..=TARGET_REGION_MAX_COUNT)]
    pub regions: Vec<String>,
}

impl Spec for GlobalNameSpec {
    const KIND: Kind = Kind::GlobalName;

    fn tidy(&mut self) {
        tidy_domain(&mut self.domain);
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        validate_domain(errors, "domain", self.domain.strip_prefix("*.").unwrap_or(&self.domain));
        let sites: Vec<_> = self.targets.iter().map(|target| &target.site).collect();
        without_repeats(errors, "targets", &sites);
        errors.within("targets", |errors| {
            for (i, target) in self.targets.iter().enumerate() {
                errors.within(i, |errors| {
                    if let Some(name) = &target.virtual_server {
                        validate::name(errors, "virtual_server", name);
                    }
                    if let Some(name) = &target.hosted_site {
                        validate::name(errors, "hosted_site", name);
                        errors.require(
                            target.virtual_server.is_some(),
                            "hosted_site",
                            "not_allowed",
                            || {
                                message!(
                                    "field.requires_field",
                                    "is only allowed when {field} is set",
                                    field = "virtual_server"
                                )
                            },
                        );
                    }
                });
            }
        });
        validate_addresses(errors, "fallback_addresses", &self.fallback_addresses, 0);
    }

    fn references(&self) -> Vec<Reference> {
        let mut references = vec![Reference::new("/spec/zone", Kind::DnsZone, &self.zone)];
        for (i, target) in self.targets.iter().enumerate() {
            let pointer = |field: &str| format!("/spec/targets/{i}/{field}");
            references.push(Reference::new(pointer("site"), Kind::GlobalSite, &target.site));
            references.push(Reference::new(pointer("pool"), Kind::Pool, &target.pool));
            references.extend(Reference::list(&pointer("regions"), Kind::Region, &target.regions));
        }
        references
    }
}
