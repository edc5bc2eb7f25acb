//! How much of a request or response is held here, so that a slow client does not keep a member busy.
//!
//! Invariant: what is held is bounded for each message, each connection, and each worker of a node.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;

/// Least that may be held of a message, in bytes.
const MESSAGE_MIN_BYTES: u32 = 1_024;
/// Most that may be held of a message, in bytes.
const MESSAGE_MAX_BYTES: u32 = 64 * 1024 * 1024;
/// Most that the messages of one connection may hold, in bytes.
const CONNECTION_MAX_BYTES: u32 = 256 * 1024 * 1024;

/// Request and response buffering, which is off unless configured. Messages are streamed unbuffered once a connection
/// reaches its limit, or once all connections of a worker thread together reach `data_plane.buffering_max_bytes` in
/// `node.toml`.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Buffering {
    /// Maximum request body size to buffer before selecting a member, in bytes. Buffering keeps slow uploads from tying
    /// up a member and lets the pool's `retry` resend the request. A larger body is streamed once it exceeds this size,
    /// or from the start if its length is known; to reject large bodies, use `body_max_bytes`. Upgrades and gRPC calls
    /// to pools with `protocol` `http2` are never buffered. If omitted, request bodies are streamed. A buffered body is
    /// sent with `Content-Length`, unless it has trailers.
    #[field(range = MESSAGE_MIN_BYTES..=MESSAGE_MAX_BYTES)]
    pub request_max_bytes: Option<u32>,
    /// Maximum amount of a response to buffer for a slow client, in bytes. The buffer grows in steps of 20 KiB. It
    /// frees the member as soon as it has sent its response, and does not delay clients that keep up. If omitted, the
    /// member waits for the client.
    #[field(range = MESSAGE_MIN_BYTES..=MESSAGE_MAX_BYTES)]
    pub response_max_bytes: Option<u32>,
    /// Maximum total buffer size for one connection, in bytes (1,024 to 268,435,456). Must be at least
    /// `request_max_bytes` and `response_max_bytes`. It matters for HTTP/2, where many requests share a connection.
    #[field(default = 4 * 1024 * 1024)]
    pub connection_max_bytes: u32,
}

impl Buffering {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let limits = [self.request_max_bytes, self.response_max_bytes].into_iter().flatten();
        let largest = limits.max().unwrap_or(0).clamp(MESSAGE_MIN_BYTES, MESSAGE_MAX_BYTES);
        let connection_bytes = self.connection_max_bytes;
        errors.range("connection_max_bytes", connection_bytes, largest, CONNECTION_MAX_BYTES);
    }
}

#[cfg(test)]
mod tests;
