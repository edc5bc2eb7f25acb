//! HTTP/2 (RFC 9113) towards clients: what one connection may ask of a node.
//!
//! Invariant: every limit has a default that ordinary clients stay below.

use crate::base::settings::settings;

/// Limits for each HTTP/2 or HTTP/3 client connection. A client that exceeds a limit gets `REFUSED_STREAM`, or `GOAWAY`
/// with `ENHANCE_YOUR_CALM` (`H3_EXCESSIVE_LOAD` in HTTP/3), and the violation is counted.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct Http2Limits {
    /// Maximum number of concurrent streams. It is advertised as `SETTINGS_MAX_CONCURRENT_STREAMS`.
    #[field(default = 128, range = 1..=1_000)]
    pub stream_max_count: u16,
    /// Maximum number of requests per connection. The client then gets `GOAWAY` and must open a new connection;
    /// requests in flight complete.
    #[field(default = 100_000, range = 1..=1_000_000_000)]
    pub request_max_count: u32,
    /// Maximum number of stream resets (`RST_STREAM`) in 10 seconds.
    #[field(default = 500, range = 10..=1_000_000)]
    pub reset_max_count: u32,
    /// Maximum number of control frames in 10 seconds. This counts `SETTINGS`, `PING`, `PRIORITY` and unknown frames.
    #[field(default = 500, range = 10..=1_000_000)]
    pub control_frame_max_count: u32,
}
