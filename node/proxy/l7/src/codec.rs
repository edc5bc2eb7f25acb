//! Codecs translate between a wire protocol and the protocol-neutral heads and body events of an exchange.
//!
//! ```text
//! request, response, framing, trailer   HTTP semantics that all versions share (RFC 9110)
//! endpoint                              the traits that an exchange uses: Client and Member
//! http1, http2, http3, fastcgi          their implementations
//! client_head, huffman                  what HTTP/2 and HTTP/3 share
//! ```
//! Invariant: a message is either understood in the one way that every conforming recipient understands it, or
//! rejected. Ambiguity between a proxy and a server is what request smuggling exploits.

use std::fmt;

pub(crate) mod client_head;
pub(crate) mod endpoint;
pub(crate) mod fastcgi;
pub mod framing;
pub mod head;
pub mod http1;
pub mod http2;
pub mod http3;
mod huffman;
pub mod request;
pub mod response;
pub mod trailer;

/// The protocol rule that a message violates, for the access log. The double reference keeps errors one word wide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule(pub &'static &'static str);

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}
