//! Global names: DNS names whose responses select a site.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::dns_zone::{tidy_domain, validate_addresses, validate_domain};
use super::traffic_group::without_repeats;
use crate::base::kind::Kind;
use crate::base::limits::{DNS_TTL_MAX_S, GLOBAL_TARGET_MAX_COUNT, TARGET_REGION_MAX_COUNT};
use crate::base::resource::{Reference, Spec};
use crate::base::validate::{self, FieldErrors};

/// A DNS name that resolves to the addresses of the best healthy site (global server load balancing, GSLB).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct GlobalNameSpec {
    /// Name of the DNS zone.
    pub zone: String,
    /// Full domain name inside the zone, such as `www.gslb.example.com`. It can start with `*.`.
    pub domain: String,
    /// How a site is selected.
    #[serde(default)]
    pub method: GlobalMethod,
    /// The sites that can be selected (1 to 16), most preferred first.
    #[cfg_attr(feature = "openapi", schema(min_items = 1))]
    pub targets: Vec<GlobalTarget>,
    /// How long resolvers cache a response, in seconds (0 to 86,400). Clients can use a dead site for this long.
    #[serde(default = "default_ttl_s")]
    pub ttl_s: u32,
    /// Whether a client network keeps its site while traffic is split between sites. If false, each query is assigned at
    /// random.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sticky: bool,
    /// Addresses to return while all sites are down (up to 16). If empty, the addresses of all sites are returned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<crate::base::schema::IpAddress>))]
    pub fallback_addresses: Vec<IpAddr>,
}

/// How a global name selects among healthy sites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum GlobalMethod {
    /// The site nearest to the client. Requires a GeoIP database with coordinates.
    Distance,
    /// The first site in `targets`.
    #[default]
    Failover,
    /// The site with the lowest round-trip time to the client's network, as measured on real connections. Until there are
    /// measurements, the nearest site.
    Latency,
    /// Each site in proportion to its weight.
    Weighted,
}

impl GlobalMethod {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Distance => "distance",
            Self::Failover => "failover",
            Self::Latency => "latency",
            Self::Weighted => "weighted",
        }
    }
}

/// A site of a global name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct GlobalTarget {
    /// Name of the global site.
    pub site: String,
    /// Name of a pool whose members are the site's public addresses. Its monitors probe the site, and responses contain
    /// the members that are up.
    pub pool: String,
    /// Name of the virtual server in the site's own cluster. If set, the site is down while it reports that this virtual
    /// server cannot serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub virtual_server: Option<String>,
    /// Relative share, for the method `weighted` (0 to 1,000). With 0, the site is used only while the others are down.
    #[serde(default = "default_weight")]
    pub weight: u16,
    /// Regions whose clients prefer this site, with any method. Other clients prefer the sites without regions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub regions: Vec<String>,
}

impl Spec for GlobalNameSpec {
    const KIND: Kind = Kind::GlobalName;

    fn tidy(&mut self) {
        tidy_domain(&mut self.domain);
    }

    fn validate(&self, errors: &mut FieldErrors) {
        validate_domain(errors, "domain", self.domain.strip_prefix("*.").unwrap_or(&self.domain));
        errors.count("targets", self.targets.len(), 1, GLOBAL_TARGET_MAX_COUNT);
        let sites: Vec<_> = self.targets.iter().map(|target| &target.site).collect();
        without_repeats(errors, "targets", &sites);
        errors.within("targets", |errors| {
            for (i, target) in self.targets.iter().enumerate() {
                errors.within(i, |errors| {
                    if let Some(name) = &target.virtual_server {
                        validate::name(errors, "virtual_server", name);
                    }
                    errors.range("weight", target.weight, 0, 1_000);
                    errors.count("regions", target.regions.len(), 0, TARGET_REGION_MAX_COUNT);
                });
            }
        });
        errors.range("ttl_s", self.ttl_s, 0, DNS_TTL_MAX_S);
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

fn default_ttl_s() -> u32 {
    30
}

fn default_weight() -> u16 {
    1
}
