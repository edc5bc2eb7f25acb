//! The HTTP/3 codec (RFC 9114), with QPACK's static table only (RFC 9204).
//!
//! ```text
//! frame, qpack, static_table   the wire formats (pure)
//! request, control             what may follow what on a request stream, and on the others (pure)
//! head                         field sections: request heads and trailers in, response heads out (pure)
//! incoming, client_stream      a request stream of a QUIC connection, as the Client of an exchange
//! ```
//! Invariant: the length of a frame is checked when it is declared, before any of its payload is buffered.

pub(crate) mod client_stream;
pub mod control;
pub mod frame;
pub mod head;
pub(crate) mod incoming;
mod qpack;
pub mod request;
mod static_table;

use super::Rule;

/// Error codes (RFC 9114 §8.1, RFC 9204 §6).
pub(crate) mod code {
    pub(crate) const NO_ERROR: u32 = 0x100;
    pub(crate) const INTERNAL_ERROR: u32 = 0x102;
    pub(crate) const STREAM_CREATION_ERROR: u32 = 0x103;
    pub(crate) const CLOSED_CRITICAL_STREAM: u32 = 0x104;
    pub(crate) const FRAME_UNEXPECTED: u32 = 0x105;
    pub(crate) const FRAME_ERROR: u32 = 0x106;
    pub(crate) const EXCESSIVE_LOAD: u32 = 0x107;
    pub(crate) const ID_ERROR: u32 = 0x108;
    pub(crate) const SETTINGS_ERROR: u32 = 0x109;
    pub(crate) const MISSING_SETTINGS: u32 = 0x10a;
    pub(crate) const REQUEST_REJECTED: u32 = 0x10b;
    pub(crate) const REQUEST_CANCELLED: u32 = 0x10c;
    pub(crate) const REQUEST_INCOMPLETE: u32 = 0x10d;
    pub(crate) const MESSAGE_ERROR: u32 = 0x10e;
    pub(crate) const QPACK_DECOMPRESSION_FAILED: u32 = 0x200;
    pub(crate) const QPACK_ENCODER_STREAM_ERROR: u32 = 0x201;
    pub(crate) const QPACK_DECODER_STREAM_ERROR: u32 = 0x202;
}

/// Whether a request with this method and no body may be served before the handshake is complete.
pub(crate) fn is_safe_early(method: &[u8]) -> bool {
    matches!(method, b"GET" | b"HEAD" | b"OPTIONS")
}

/// An error that ends the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The error code that the client gets.
    pub code: u32,
    /// The rule that it has violated.
    pub rule: Rule,
}

impl Violation {
    pub(crate) const fn new(code: u32, rule: &'static &'static str) -> Self {
        Self { code, rule: Rule(rule) }
    }
}

/// Why a request can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestFault {
    /// The connection must end.
    Connection(Violation),
    /// The request is malformed (RFC 9114 §4.1.2). Its stream is reset.
    Malformed(Rule),
    /// A field section exceeds the limits.
    TooLarge,
}

impl From<Violation> for RequestFault {
    fn from(violation: Violation) -> Self {
        Self::Connection(violation)
    }
}

#[cfg(test)]
mod tests;
