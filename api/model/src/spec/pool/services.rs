//! Members from a service of a discovery source.

use std::collections::BTreeSet;

use super::PoolSpec;
use super::dns::DNS_TTL_MAX_S;
use crate::base::kind::Kind;
use crate::base::limits::{
    DISCOVERY_TEXT_MAX_BYTES, MEMBER_CONNECTION_LIMIT_MAX, MEMBER_WEIGHT_MAX, POOL_MEMBER_MAX_COUNT,
};
use crate::base::resource::Reference;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// A service in a discovery source. Each of its healthy instances becomes a member. If the source fails or has no healthy
/// instance, the last members are kept.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PoolService {
    /// Name of the discovery source.
    pub source: String,
    /// Name of the Consul service, or the value of the containers' label `ballast.service`.
    #[field(length = 1..=DISCOVERY_TEXT_MAX_BYTES)]
    pub service: String,
    /// Tags that an instance must all have: Consul's tags, or those in the container's label `ballast.tags`.
    #[field(omit_default, count = 0..=16)]
    pub tags: Vec<String>,
    /// Port that the instances listen on. If omitted, it is the port in Consul, the container's label `ballast.port`, or
    /// the container's only exposed port.
    #[field(range = 1..=u16::MAX)]
    pub port: Option<u16>,
    /// Weight of each instance. It is multiplied by the instance's weight in Consul.
    #[field(default = 1, range = 1..=MEMBER_WEIGHT_MAX)]
    pub weight: u16,
    /// Priority group of the instances, as for a member's `priority`.
    #[field(omit_default)]
    pub priority: u32,
    /// Maximum number of concurrent requests or TCP connections to each instance, per node. If omitted, there is no limit.
    #[field(range = 1..=MEMBER_CONNECTION_LIMIT_MAX)]
    pub connection_limit: Option<u32>,
    /// Maximum number of instances used as members. If there are more, current members are preferred.
    #[field(default = 128, range = 1..=POOL_MEMBER_MAX_COUNT as u32)]
    pub instance_max_count: u32,
    /// How long an instance that has left the service is drained before it is removed, in seconds.
    #[field(default = 60, range = 0..=DNS_TTL_MAX_S)]
    pub drain_s: u32,
}

impl PoolService {
    /// A service with the default settings.
    pub fn new(source: &str, service: &str) -> Self {
        Self {
            source: source.to_owned(),
            service: service.to_owned(),
            tags: Vec::new(),
            port: None,
            weight: Self::default_weight(),
            priority: 0,
            connection_limit: None,
            instance_max_count: Self::default_instance_max_count(),
            drain_s: Self::default_drain_s(),
        }
    }

    /// Identifies it within its pool, as `source/service:port[tags]`.
    pub fn key(&self) -> String {
        let port = self.port.map(|it| format!(":{it}")).unwrap_or_default();
        let tags =
            if self.tags.is_empty() { String::new() } else { format!("[{}]", self.tags.join(",")) };
        format!("{}/{}{port}{tags}", self.source, self.service)
    }
}

impl PoolSpec {
    pub(super) fn validate_services(&self, errors: &mut FieldErrors) {
        let (member_count, max) = (self.member_max_count(), POOL_MEMBER_MAX_COUNT);
        errors.require(self.services.is_empty() || member_count <= max, "services", "out_of_range", || {
            message!(
                "pool.too_many_instances",
                "could grow the pool to {member_count} members, and the limit is {max}; lower instance_max_count",
                member_count,
                max
            )
        });
        let mut keys = BTreeSet::new();
        errors.within("services", |errors| {
            for (i, service) in self.services.iter().enumerate() {
                errors.require(keys.insert(service.key()), i, "duplicate", || {
                    message!("field.duplicate", "is a duplicate of an earlier entry")
                });
            }
        });
    }

    pub(super) fn source_references(&self) -> impl Iterator<Item = Reference> {
        self.services.iter().enumerate().map(|(i, it)| {
            Reference::new(format!("/spec/services/{i}/source"), Kind::DiscoverySource, &it.source)
        })
    }
}
