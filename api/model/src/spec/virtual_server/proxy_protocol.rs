//! Who may tell whose connection it passes on.

use crate::base::limits::{TIMEOUT_MAX_MS, TRUSTED_SOURCE_MAX_COUNT};
use crate::base::settings::settings;
use crate::spec::policy::Cidr;

/// Accepts the PROXY protocol (version 1 or 2) from a load balancer in front of Ballast. The address in the header
/// becomes the client address everywhere: in logs, `X-Forwarded-For`, hashing, policies and per-source limits.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptProxyProtocol {
    /// Networks trusted to send a PROXY protocol header. Connections from these networks must start with one.
    #[field(count = 1..=TRUSTED_SOURCE_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub trusted_sources: Vec<Cidr>,
    /// How to handle connections from other addresses.
    #[field(default)]
    pub other_sources: OtherSources,
    /// Timeout for receiving the complete header, in milliseconds.
    #[field(default = 3_000, range = 100..=TIMEOUT_MAX_MS)]
    pub timeout_ms: u64,
}

/// How to handle connections from untrusted sources.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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
        Self { trusted_sources, other_sources, timeout_ms: Self::default_timeout_ms() }
    }
}
