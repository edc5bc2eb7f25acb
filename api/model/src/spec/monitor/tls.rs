//! What a probe by TLS looks at.
//!
//! Invariant: a certificate is warned of before it fails the probe.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::tls::is_server_name;

/// Longest time ahead that the end of a certificate is looked for, in days.
pub const CERTIFICATE_DAYS_MAX: u32 = 3_650;

/// Settings for a TLS health check. The handshake uses the monitor's `encryption`, or else the pool's `tls`. Without
/// either, any unexpired certificate is accepted.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct TlsProbe {
    /// Server name to send (SNI). If the pool's `tls` verifies certificates, the certificate must match this name. If
    /// omitted, the pool's `server_name` is used, or else the member's address.
    pub server_name: Option<String>,
    /// Warns if the certificate expires within this many days. The warning appears in the member's status reason. Must
    /// be greater than `fail_days`. If omitted, there is no warning.
    #[field(range = 1..=CERTIFICATE_DAYS_MAX)]
    pub warn_days: Option<u32>,
    /// Fails the probe if the certificate expires within this many days. If omitted, the probe fails only once the
    /// certificate has expired.
    #[field(range = 1..=CERTIFICATE_DAYS_MAX)]
    pub fail_days: Option<u32>,
}

impl TlsProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        if let Some(name) = &self.server_name {
            errors.require(is_server_name(name), "server_name", "invalid_server_name", || {
                message!(
                    "field.invalid_server_name",
                    "must be an IP address or a DNS name without a trailing dot"
                )
            });
        }
        if let (Some(warn), Some(fail)) = (self.warn_days, self.fail_days) {
            errors.require(warn > fail, "warn_days", "out_of_range", || {
                message!(
                    "monitor.warn_days_too_low",
                    "must be greater than fail_days, which is {fail} (got {warn})",
                    fail,
                    warn
                )
            });
        }
    }
}
