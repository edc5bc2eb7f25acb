//! HTTP/2 (RFC 9113) towards clients: what one connection may ask of a node.
//!
//! Invariant: every limit has a default that ordinary clients stay below.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Limits for each HTTP/2 or HTTP/3 client connection. A client that exceeds a limit gets `REFUSED_STREAM`, or `GOAWAY`
/// with `ENHANCE_YOUR_CALM` (`H3_EXCESSIVE_LOAD` in HTTP/3), and the violation is counted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Http2Limits {
    /// Maximum number of concurrent streams (1 to 1,000). It is advertised as `SETTINGS_MAX_CONCURRENT_STREAMS`.
    pub stream_max_count: u16,
    /// Maximum number of requests per connection (1 to 1,000,000,000). The client then gets `GOAWAY` and must open a
    /// new connection; requests in flight complete.
    pub request_max_count: u32,
    /// Maximum number of stream resets (`RST_STREAM`) in 10 seconds (10 to 1,000,000).
    pub reset_max_count: u32,
    /// Maximum number of control frames in 10 seconds (10 to 1,000,000). This counts `SETTINGS`, `PING`, `PRIORITY` and
    /// unknown frames.
    pub control_frame_max_count: u32,
}

impl Default for Http2Limits {
    fn default() -> Self {
        Self {
            stream_max_count: 128,
            request_max_count: 100_000,
            reset_max_count: 500,
            control_frame_max_count: 500,
        }
    }
}

impl Http2Limits {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("stream_max_count", self.stream_max_count, 1, 1_000);
        errors.range("request_max_count", self.request_max_count, 1, 1_000_000_000);
        errors.range("reset_max_count", self.reset_max_count, 10, 1_000_000);
        errors.range("control_frame_max_count", self.control_frame_max_count, 10, 1_000_000);
    }
}
