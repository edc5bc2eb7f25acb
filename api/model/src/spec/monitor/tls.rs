//! What a probe by TLS looks at.
//!
//! Invariant: a certificate is warned of before it fails the probe.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::tls::is_server_name;

/// Longest time ahead that the end of a certificate is looked for, in days.
pub const CERTIFICATE_DAYS_MAX: u32 = 3_650;

/// Settings for a TLS health check. The handshake uses the monitor's `encryption`, or else the pool's `tls`. Without
/// either, any unexpired certificate is accepted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TlsProbe {
    /// Server name to send (SNI). If the pool's `tls` verifies certificates, the certificate must match this name. If
    /// omitted, the pool's `server_name` is used, or else the member's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Warns if the certificate expires within this many days (1 to 3,650). The warning appears in the member's status
    /// reason. Must be greater than `fail_days`. If omitted, there is no warning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warn_days: Option<u32>,
    /// Fails the probe if the certificate expires within this many days (1 to 3,650). If omitted, the probe fails only
    /// once the certificate has expired.
    #[serde(skip_serializing_if = "Option::is_none")]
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
        for (segment, days) in [("warn_days", self.warn_days), ("fail_days", self.fail_days)] {
            if let Some(days) = days {
                errors.range(segment, days, 1, CERTIFICATE_DAYS_MAX);
            }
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
