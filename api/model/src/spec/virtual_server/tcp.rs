//! Settings of virtual servers that pass streams on.

use crate::base::limits::TIMEOUT_MAX_MS;
use crate::base::settings::settings;

/// Settings for the `tcp`, `tls` and `tls_passthrough` protocols.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct TcpSettings {
    /// Timeout for the client's TLS handshake with protocol `tls`, in milliseconds.
    #[field(default = 10_000, range = 100..=TIMEOUT_MAX_MS)]
    pub handshake_timeout_ms: u64,
    /// Idle timeout for a connection, in milliseconds. Traffic in either direction resets it.
    #[field(default = 3_600_000, range = 100..=TIMEOUT_MAX_MS)]
    pub idle_timeout_ms: u64,
    /// Maximum lifetime of a connection, even an active one, in milliseconds. Not available in the kernel modes. If
    /// omitted, there is no limit.
    #[field(range = 1_000..=TIMEOUT_MAX_MS)]
    pub lifetime_max_ms: Option<u64>,
    /// Maximum number of members to try, one after another, before the client's connection fails.
    #[field(default = 3, range = 1..=16)]
    pub connect_attempt_max_count: u8,
    /// Idle time before TCP keepalive probes are sent to clients and members, in seconds. If omitted, keepalive
    /// (`SO_KEEPALIVE`, RFC 9293 §3.8.4) is disabled.
    #[field(range = 1..=32_767)]
    pub keep_alive_s: Option<u32>,
}
