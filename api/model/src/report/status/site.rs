//! What a node reports of a site.

use serde::{Deserialize, Serialize};

/// The traffic and the problems of a site on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SiteStatus {
    /// The site.
    pub name: String,
    /// Requests since the node started.
    pub requests_total: u64,
    /// Requests that failed or were refused, for any reason.
    pub failures_total: u64,
    /// Bytes received from clients.
    pub received_bytes_total: u64,
    /// Bytes sent to clients.
    pub sent_bytes_total: u64,
    /// Responses that Ballast compressed.
    pub compressed_total: u64,
    /// What its clients got.
    pub recent: super::Outcomes,
    /// Whether a request has failed within the last minute because buffering memory was short.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_short_of_memory: bool,
    /// Why the site is not served as declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The domains that are served over HTTPS without a certificate that covers them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub uncovered_domains: Vec<String>,
}
