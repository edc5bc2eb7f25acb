//! Settings of virtual servers that pass streams on.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Settings for the `tcp`, `tls` and `tls_passthrough` protocols.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TcpSettings {
    /// Timeout for the client's TLS handshake with protocol `tls`, in milliseconds (100 ms to 1 day).
    pub handshake_timeout_ms: u64,
    /// Idle timeout for a connection, in milliseconds (100 ms to 1 day). Traffic in either direction resets it.
    pub idle_timeout_ms: u64,
    /// Maximum lifetime of a connection, even an active one, in milliseconds (1 second to 1 day). Not available in the
    /// kernel modes. If omitted, there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lifetime_max_ms: Option<u64>,
    /// Maximum number of members to try, one after another, before the client's connection fails (1 to 16).
    pub connect_attempt_max_count: u8,
    /// Idle time before TCP keepalive probes are sent to clients and members, in seconds (1 to 32,767). If omitted,
    /// keepalive (`SO_KEEPALIVE`, RFC 9293 §3.8.4) is disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_alive_s: Option<u32>,
}

impl Default for TcpSettings {
    fn default() -> Self {
        Self {
            handshake_timeout_ms: 10_000,
            idle_timeout_ms: 3_600_000,
            lifetime_max_ms: None,
            connect_attempt_max_count: 3,
            keep_alive_s: None,
        }
    }
}

impl TcpSettings {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.timeout_ms("handshake_timeout_ms", self.handshake_timeout_ms, 100);
        errors.timeout_ms("idle_timeout_ms", self.idle_timeout_ms, 100);
        if let Some(lifetime_max_ms) = self.lifetime_max_ms {
            errors.timeout_ms("lifetime_max_ms", lifetime_max_ms, 1_000);
        }
        errors.range("connect_attempt_max_count", self.connect_attempt_max_count, 1, 16);
        if let Some(keep_alive_s) = self.keep_alive_s {
            errors.range("keep_alive_s", keep_alive_s, 1, 32_767);
        }
    }
}
