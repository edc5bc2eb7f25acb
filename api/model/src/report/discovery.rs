//! What nodes see in discovery sources.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::message::MessageKey;

/// Most names of services in a status.
pub const AVAILABLE_MAX_COUNT: usize = 256;

/// What one traffic node sees in a discovery source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DiscoveryStatus {
    /// The discovery source.
    pub name: String,
    /// Whether the node's last requests to the source have succeeded.
    pub is_connected: bool,
    /// Why a request failed, in English.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The ID and parameters of `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
    /// The node whose view of the source this node uses, while it cannot read the source itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relayed_by: Option<String>,
    /// The names of the services in the source, up to 256.
    pub available: Vec<String>,
    /// The services that pools use.
    pub services: Vec<ServiceStatus>,
    /// The sites that container labels ask for. Empty unless the source has `sites`.
    pub sites: Vec<SiteClaim>,
}

/// One service of one pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ServiceStatus {
    /// The pool.
    pub pool: String,
    /// The entry in the pool's `services`, as `source/service`, followed by its port and tags if it has any.
    pub service: String,
    /// Number of members, without those that are being drained because they have left. If they are only kept, drained ones
    /// are left out too.
    pub member_count: usize,
    /// Whether the source has responded without a healthy, usable instance. The members are then the last known ones.
    pub is_empty: bool,
    /// Whether the members are still those from before an edit of the entry's tags, port or source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_earlier_entry: bool,
    /// The instances that are starting, stopping, failing a check or in maintenance, by the names that they would have as
    /// members. They can be drained, so that they get no clients when they recover.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_ready: Vec<String>,
    /// The members' weights by their names, unless they are 1.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub weights: BTreeMap<String, u16>,
    /// Number of healthy instances that cannot be used.
    pub ignored_count: usize,
    /// Why the first of them cannot be used, in English.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The ID and parameters of `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
}

/// A site that a container's labels ask for.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteClaim {
    /// The label `ballast.service`, which names the site and its pool.
    pub service: String,
    /// One of the domains in the label `ballast.domains`.
    pub domain: String,
}
