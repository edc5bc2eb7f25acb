//! What becomes of a request whose client has said that it sends no more.

use crate::base::settings::settings;

/// What happens to an HTTP/1.1 request in progress when the client closes its side of the connection (FIN). The node
/// cannot distinguish a client that has disconnected from one that has half-closed and is waiting for the response. A
/// connection reset always aborts the request.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientHalfClose {
    /// Completes the request and sends the response if the client is still connected.
    Continue,
    /// Aborts the request if it is still queued, and completes it if a member already has it. This affects half-closing
    /// clients only when all members are busy, which is when skipping abandoned requests helps most.
    #[default]
    AbortQueued,
    /// Aborts the request at any stage within about a second, closing its connection or stream to the member. Use this
    /// if responses are expensive to produce and clients never half-close.
    Abort,
}
