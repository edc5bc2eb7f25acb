//! The HTTP/2 codec (RFC 9113), on top of the `h2` crate.
//!
//! ```text
//! client_stream                  a client's stream: request in, response out
//! member_head                    heads for a member's stream, which is in upstream/http2
//! body, inflow, piece, windows   DATA frames and flow control
//! wire, watch, header_guard      limits and checks that h2 does not provide
//! ```

pub(crate) mod body;
pub(crate) mod client_stream;
mod field_cache;
pub mod frames;
mod header_block;
pub(crate) mod header_guard;
pub(crate) mod inflow;
pub(crate) mod member_head;
pub(crate) mod piece;
pub(crate) mod suppressible_waker;
pub(crate) mod watch;
pub(crate) mod windows;
pub(crate) mod wire;

use std::io;

use ballast_http::Headers;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, HeaderValue};

use super::endpoint::OutgoingResponse;

/// The most reset streams that are remembered for a second. Frames for a forgotten stream are a protocol error.
pub(crate) const RESET_REMEMBERED_COUNT: usize = 4_000;

/// The value of `Sec-WebSocket-Accept` (RFC 6455 §4.2.2).
pub(crate) type Accept = [u8; 28];

/// The accept value for a WebSocket key (RFC 6455 §1.3).
pub(crate) fn accept_of(key: &[u8]) -> Accept {
    let mut context = aws_lc_rs::digest::Context::new(&aws_lc_rs::digest::SHA1_FOR_LEGACY_USE_ONLY);
    context.update(key);
    context.update(b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
    let mut accept = [0; 28];
    let written = STANDARD.encode_slice(context.finish().as_ref(), &mut accept);
    debug_assert!(written.is_ok());
    accept
}

/// The status that a client gets for the final response to its extended CONNECT.
pub(super) fn tunnel_status(response: &OutgoingResponse<'_>, accept: &Accept) -> io::Result<u16> {
    let mut returned = [response.headers, response.added].into_iter();
    let returned = returned.find_map(|headers| headers.get("sec-websocket-accept"));
    match response.status {
        // RFC 8441 §5: success replaces 101.
        101 if returned == Some(accept) => Ok(200),
        101 => Err(malformed("the member did not accept the WebSocket upgrade")),
        // The client would take it for a tunnel.
        200..300 => Err(malformed("2xx response that does not establish a tunnel")),
        status => Ok(status),
    }
}

/// Converts trailers for `h2`.
pub(crate) fn header_map(headers: &Headers) -> HeaderMap {
    let convert = |(name, value)| {
        Some((HeaderName::from_bytes(name).ok()?, HeaderValue::from_bytes(value).ok()?))
    };
    headers.iter().filter_map(convert).collect()
}

/// Whether a field value has leading or trailing whitespace, which is malformed (RFC 9113 §8.2.1).
pub(super) fn is_padded(value: &[u8]) -> bool {
    matches!(value, [b' ' | b'\t', ..] | [.., b' ' | b'\t'])
}

/// A protocol violation, as opposed to a failed connection.
pub(super) fn malformed(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// A write to a stream that the client has reset, or whose connection has ended.
fn failed(error: h2::Error) -> io::Error {
    error.into_io().unwrap_or_else(|| io::ErrorKind::BrokenPipe.into())
}
