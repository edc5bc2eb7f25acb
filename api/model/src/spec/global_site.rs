//! Locations for global load balancing.

use super::traffic_group::without_repeats;
use crate::base::kind::Kind;
use crate::base::limits::GROUP_NODE_MAX_COUNT;
use crate::base::resource::Spec;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// A location (`global_sites` in the API) that global names can send clients to: this cluster, another Ballast cluster, or a third party such as a
/// cloud region or a CDN.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct GlobalSiteSpec {
    /// SHA-256 fingerprints of the location's cluster CA. `ballastctl cluster status` shows it there. List a second one
    /// only during a key rotation. A cluster recognizes itself by its fingerprint. Leave empty for a third party.
    #[field(omit_default, count = 0..=2)]
    pub ca_fingerprints: Vec<String>,
    /// IP addresses or host names of all traffic nodes of the location (up to 16). Other locations request health and load from
    /// each of them over mTLS. Required with `ca_fingerprints`.
    #[field(omit_default)]
    pub hosts: Vec<String>,
    /// TCP port on which the location's nodes accept those requests.
    #[field(default = 7_401, range = 1..=u16::MAX)]
    pub port: u16,
    /// Coordinates of the location, for the methods `distance` and `latency`.
    pub location: Option<Location>,
    /// Number of open client connections at which the location is full. From 80% on, a growing share of its clients spills
    /// over to other locations. Requires `ca_fingerprints`.
    #[field(range = 1..=u32::MAX)]
    pub connection_capacity: Option<u32>,
    /// Whether the location gets clients only while no other location is up. If a cluster drains its own location, all locations follow.
    #[field(omit_default)]
    pub drained: bool,
}

/// A point on Earth.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Location {
    /// Degrees north.
    #[field(range = -90.0..=90.0)]
    pub latitude: f64,
    /// Degrees east.
    #[field(range = -180.0..=180.0)]
    pub longitude: f64,
}

impl GlobalSiteSpec {
    /// Whether the location is a Ballast cluster.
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

    fn check_rules(&self, errors: &mut FieldErrors) {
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
                    "requires ca_fingerprints, because only Ballast clusters report to other locations"
                )
            });
        }
    }
}
