//! Who is turned away at the door: by source, and by priority where the node runs short.

use super::Protocol;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// The load shedding priority of a virtual server. When a node runs low on file descriptors, memory or CPU time,
/// virtual servers with a lower priority refuse new connections first.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Refuses new connections from 80% of the node's capacity.
    Low,
    /// Refuses new connections from 95% of the node's capacity.
    #[default]
    Normal,
    /// Refuses new connections only when the node's capacity is exhausted.
    High,
}

impl Priority {
    /// How short the node may run, in percent, before new connections are refused.
    pub fn shed_at_percent(self) -> u8 {
        match self {
            Self::Low => 80,
            Self::Normal => 95,
            Self::High => 100,
        }
    }
}

/// Per-source connection limits, enforced separately on each node. A source is an IP address or a subnet. A node tracks
/// up to 262,144 sources across all virtual servers; connections from further sources are accepted and counted in
/// `ballast_untracked_sources_total`.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceLimits {
    /// Maximum number of concurrent connections or UDP sessions per source. Not available in the kernel modes. If
    /// omitted, there is no limit.
    #[field(range = 1..=1_000_000)]
    pub connection_max_count: Option<u32>,
    /// Maximum sustained rate of new connections per source, per second. If omitted, there is no limit.
    #[field(range = 1..=1_000_000)]
    pub connection_rate_per_s: Option<u32>,
    /// Number of new connections allowed in a burst. Requires `connection_rate_per_s`, and equals it if omitted.
    #[field(range = 1..=1_000_000)]
    pub connection_burst_count: Option<u32>,
    /// Prefix length that groups IPv4 addresses into one source.
    #[field(default = 32, range = 8..=32)]
    pub ipv4_prefix_length: u8,
    /// Prefix length that groups IPv6 addresses into one source. A subscriber usually has a /64.
    #[field(default = 64, range = 16..=128)]
    pub ipv6_prefix_length: u8,
    /// What happens to a connection over a limit: `close` closes it at once, and `respond` (for `http` and `https` only)
    /// sends 429 first.
    #[field(default = OnExcess::Close, since = OPERATIONS)]
    pub on_excess: OnExcess,
}

/// What happens to a connection that exceeds a per-source limit.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnExcess {
    /// Closes the connection at once.
    #[default]
    Close,
    /// Responds with 429 and then closes the connection, for `http` and `https` only. A node keeps up to 256 such
    /// connections open, and closes further ones at once.
    Respond,
}

impl OnExcess {
    /// Whether the connection is closed at once.
    pub fn is_close(&self) -> bool {
        *self == Self::Close
    }
}

impl SourceLimits {
    /// Whether anything is limited at all.
    pub fn is_set(&self) -> bool {
        self.connection_max_count.is_some() || self.connection_rate_per_s.is_some()
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, protocol: Protocol) {
        errors.require(
            protocol.is_http() || self.on_excess.is_close(),
            "on_excess",
            "not_allowed",
            || {
                message!(
                    "virtual_server.requires_http",
                    "is only allowed when protocol is http or https"
                )
            },
        );
        let has_rate = self.connection_rate_per_s.is_some();
        errors.require(
            has_rate || self.connection_burst_count.is_none(),
            "connection_burst_count",
            "not_allowed",
            || {
                message!(
                    "field.requires_field",
                    "is only allowed when {field} is set",
                    field = "connection_rate_per_s"
                )
            },
        );
    }
}
