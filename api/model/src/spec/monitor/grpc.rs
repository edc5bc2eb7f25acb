//! What a probe by gRPC asks.
//!
//! Invariant: what is declared can be sent as it is.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Longest name of a service, in bytes.
pub const GRPC_SERVICE_MAX_BYTES: usize = 256;

/// Settings for a gRPC health check, which calls `Check` on `grpc.health.v1.Health` and expects `SERVING`.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct GrpcProbe {
    /// Name of the service to check, such as `shop.v1.Carts`. If empty, the server as a whole is checked.
    #[field(omit_default, length = 0..=GRPC_SERVICE_MAX_BYTES)]
    pub service: String,
    /// Value of the `:authority` pseudo-header (1 to 255 characters). If omitted, the member's address and port are
    /// sent.
    pub host: Option<String>,
}

impl GrpcProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let is_visible = |text: &str| text.bytes().all(|b| b.is_ascii_graphic());
        errors.require(is_visible(&self.service), "service", "invalid_service", || {
            message!("field.not_visible_ascii", "must contain only visible ASCII characters")
        });
        if let Some(host) = &self.host {
            let host_ok = (1..=255).contains(&host.len()) && is_visible(host);
            errors.require(host_ok, "host", "invalid_host", || {
                message!("monitor.invalid_host", "must be 1 to 255 visible ASCII characters")
            });
        }
    }
}
