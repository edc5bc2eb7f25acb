//! Settings of the bandwidth filter.

use super::FilterSettings;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

const RATE_MIN_BYTES_PER_S: u64 = 1_024;
const RATE_MAX_BYTES_PER_S: u64 = 100_000_000_000;

/// Bandwidth limits for each request, like `limit_rate` in nginx. A client that sends several requests at once gets the
/// rate for each of them. WebSockets are not limited.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Bandwidth {
    /// Maximum rate of the response body after compression, in bytes per second. If omitted, there is no limit.
    #[field(range = RATE_MIN_BYTES_PER_S..=RATE_MAX_BYTES_PER_S)]
    pub download_bytes_per_s: Option<u64>,
    /// Maximum rate of the request body, in bytes per second. If omitted, there is no limit.
    #[field(range = RATE_MIN_BYTES_PER_S..=RATE_MAX_BYTES_PER_S)]
    pub upload_bytes_per_s: Option<u64>,
    /// Amount at the start of each body that is transferred at full speed, in bytes.
    #[field(omit_default)]
    pub after_bytes: u64,
}

impl FilterSettings for Bandwidth {
    fn validate(&self, errors: &mut FieldErrors) {
        let has_limit = self.download_bytes_per_s.or(self.upload_bytes_per_s).is_some();
        errors.require(has_limit, "download_bytes_per_s", "required", || {
            message!(
                "field.required_unless",
                "is required unless {field} is set",
                field = "upload_bytes_per_s"
            )
        });
    }
}
