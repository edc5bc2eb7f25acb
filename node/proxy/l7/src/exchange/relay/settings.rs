//! The timeouts and retry conditions of one attempt.

use crate::codec::framing::BodyLength;

/// The default idle timeout for a streamed response, in ms.
const STREAM_IDLE_MS: u64 = 3_600_000;

/// The settings of one attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// Idle timeout for the client within a body, in ms.
    pub(crate) body_idle_ms: u64,
    /// Idle timeout for the member within a response, in ms, if configured.
    pub(crate) response_idle_ms: Option<u64>,
    /// Timeout for the member to read the request or start its response, in ms.
    pub(crate) response_ms: u64,
    /// Whether the request may be sent twice.
    pub(crate) is_idempotent: bool,
    /// Whether it may be sent twice if the connection fails before the first byte of a response.
    pub(crate) repeats_on_reset: bool,
    /// Whether the connection has carried earlier requests.
    pub(crate) is_reused: bool,
    /// Whether a response timeout is retried.
    pub(crate) is_timeout_retried: bool,
    /// Whether a client that half-closes its connection has aborted the request.
    pub(crate) ends_by_half_close: bool,
    /// Whether this is a gRPC call over HTTP/2 on both sides, where either side may wait for the other.
    pub(crate) is_grpc_stream: bool,
    /// Whether PING frames check the member's connection.
    pub(crate) is_pinged: bool,
    /// Whether the client waits for `100 Continue` (RFC 9110 §10.1.1).
    pub(crate) expects_continue: bool,
    /// Whether the member identifies the client by the connection.
    pub(crate) is_authenticated: bool,
}

impl Settings {
    /// How long the member may pause within a response of this length, in ms. Pauses are normal in a stream.
    pub(super) fn member_idle_ms(&self, length: BodyLength) -> u64 {
        match self.response_idle_ms {
            Some(idle_ms) => idle_ms,
            None if self.is_grpc_stream && self.is_pinged => u64::MAX,
            None if length.is_streamed() => self.body_idle_ms.max(STREAM_IDLE_MS),
            None => self.body_idle_ms,
        }
    }
}
