//! Who may tell whose connection it passes on.

use serde::{Deserialize, Serialize};

use crate::base::limits::TRUSTED_SOURCE_MAX_COUNT;
use crate::base::validate::FieldErrors;
use crate::spec::policy::Cidr;

/// Accepts the PROXY protocol (version 1 or 2) from a load balancer in front of Ballast. The address in the header
/// becomes the client address everywhere: in logs, `X-Forwarded-For`, hashing, policies and per-source limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AcceptProxyProtocol {
    /// Networks trusted to send a PROXY protocol header (1 to 256). Connections from these networks must start with
    /// one.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub trusted_sources: Vec<Cidr>,
    /// How to handle connections from other addresses.
    #[serde(default)]
    pub other_sources: OtherSources,
    /// Timeout for receiving the complete header, in milliseconds (100 ms to 1 day).
    #[serde(default = "default_timeout_ms")]
    pub timeout_ms: u64,
}

/// How to handle connections from untrusted sources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum OtherSources {
    /// Serves them as direct clients. A PROXY protocol header from them is treated as ordinary data and is not trusted.
    Direct,
    /// Resets them.
    #[default]
    Refuse,
}

impl AcceptProxyProtocol {
    /// From those networks and no others.
    pub fn from(trusted_sources: Vec<Cidr>) -> Self {
        let other_sources = OtherSources::default();
        Self { trusted_sources, other_sources, timeout_ms: default_timeout_ms() }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let count = self.trusted_sources.len();
        errors.count("trusted_sources", count, 1, TRUSTED_SOURCE_MAX_COUNT);
        errors.timeout_ms("timeout_ms", self.timeout_ms, 100);
    }
}

fn default_timeout_ms() -> u64 {
    3_000
}
