//! Health checks for mail servers.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;
use crate::message;

/// Settings for an SMTP health check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct SmtpProbe {
    /// Host name to send in `EHLO`, or in `HELO` if the server rejects `EHLO` (1 to 255 characters).
    pub hello: String,
}

impl Default for SmtpProbe {
    fn default() -> Self {
        Self { hello: "localhost".to_owned() }
    }
}

impl SmtpProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let is_valid = (1..=255).contains(&self.hello.len())
            && self.hello.bytes().all(|b| b.is_ascii_graphic());
        errors.require(is_valid, "hello", "invalid_host", || {
            message!("monitor.invalid_host", "must be 1 to 255 visible ASCII characters")
        });
    }
}
