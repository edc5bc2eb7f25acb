//! Health checks for mail servers.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Settings for an SMTP health check.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SmtpProbe {
    /// Host name to send in `EHLO`, or in `HELO` if the server rejects `EHLO` (1 to 255 characters).
    #[field(default = "localhost")]
    pub hello: String,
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
