//! Sites for global load balancing.

use serde::{Deserialize, Serialize};

use super::traffic_group::without_repeats;
use crate::base::kind::Kind;
use crate::base::limits::GROUP_NODE_MAX_COUNT;
use crate::base::resource::Spec;
use crate::base::validate::FieldErrors;
use crate::message;

/// A location that global names can send clients to: this cluster, another Ballast cluster, or a third party such as a
/// cloud region or a CDN.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct GlobalSiteSpec {
    /// SHA-256 fingerprints of the site's cluster CA (up to 2, for key rotation), as shown by `ballastctl cluster status`
    /// there. A cluster recognizes itself by its fingerprint. Leave empty for a third party.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ca_fingerprints: Vec<String>,
    /// IP addresses or host names of all traffic nodes of the site (up to 16). Other sites request health and load from
    /// each of them over mTLS. Required with `ca_fingerprints`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// TCP port on which the site's nodes accept those requests.
    pub port: u16,
    /// Coordinates of the site, for the methods `distance` and `latency`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub location: Option<Location>,
    /// Number of open client connections at which the site is full. From 80% on, a growing share of its clients spills
    /// over to other sites. Requires `ca_fingerprints`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_capacity: Option<u32>,
    /// Whether the site gets clients only while no other site is up. If a cluster drains its own site, all sites follow.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
}

/// A point on Earth.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Location {
    /// Degrees north (-90 to 90).
    pub latitude: f64,
    /// Degrees east (-180 to 180).
    pub longitude: f64,
}

impl Default for GlobalSiteSpec {
    fn default() -> Self {
        Self {
            ca_fingerprints: Vec::new(),
            hosts: Vec::new(),
            port: 7_401,
            location: None,
            connection_capacity: None,
            drained: false,
        }
    }
}

impl GlobalSiteSpec {
    /// Whether the site is a Ballast cluster.
    pub fn is_cluster(&self) -> bool {
        !self.ca_fingerprints.is_empty()
    }
}

impl Spec for GlobalSiteSpec {
    const KIND: Kind = Kind::GlobalSite;

    fn tidy(&mut self) {
        for fingerprint in &mut self.ca_fingerprints {
            *fingerprint = fingerprint.trim().replace(':', "").to_ascii_lowercase();
        }
    }

    fn validate(&self, errors: &mut FieldErrors) {
        errors.count("ca_fingerprints", self.ca_fingerprints.len(), 0, 2);
        errors.within("ca_fingerprints", |errors| {
            for (i, text) in self.ca_fingerprints.iter().enumerate() {
                let digits = || text.trim().bytes().filter(|it| *it != b':');
                let is_valid = digits().count() == 64 && digits().all(|it| it.is_ascii_hexdigit());
                errors.require(is_valid, i, "invalid_value", || {
                    message!(
                        "site.invalid_fingerprint",
                        "must be 64 hexadecimal digits, as shown by `ballastctl cluster status`"
                    )
                });
            }
        });
        errors.count(
            "hosts",
            self.hosts.len(),
            usize::from(self.is_cluster()),
            GROUP_NODE_MAX_COUNT,
        );
        without_repeats(errors, "hosts", &self.hosts);
        errors.within("hosts", |errors| {
            for (i, host) in self.hosts.iter().enumerate() {
                errors.require(super::tls::is_server_name(host), i, "invalid_value", || {
                    message!(
                        "site.invalid_host",
                        "must be an IP address or a host name, without a port"
                    )
                });
            }
        });
        for (field, is_set) in [
            ("hosts", !self.hosts.is_empty()),
            ("connection_capacity", self.connection_capacity.is_some()),
        ] {
            errors.require(self.is_cluster() || !is_set, field, "not_allowed", || {
                message!(
                    "site.cluster_only",
                    "requires ca_fingerprints, because only Ballast clusters report to other sites"
                )
            });
        }
        errors.range("port", self.port, 1, u16::MAX);
        if let Some(location) = self.location {
            errors.within("location", |errors| {
                errors.range("latitude", location.latitude, -90.0, 90.0);
                errors.range("longitude", location.longitude, -180.0, 180.0);
            });
        }
        if let Some(capacity) = self.connection_capacity {
            errors.range("connection_capacity", capacity, 1, u32::MAX);
        }
    }
}
