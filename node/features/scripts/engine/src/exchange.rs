//! What a script sees of a request, and what it decides.

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use aws_lc_rs::digest::{SHA256, digest};
use ballast_http::{RequestHead, ResponseHead};
use ballast_policy::jwt::Claims;
use bytes::Bytes;

/// A function that a script can define. The variants are in the order in which they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Handler {
    /// A connection was accepted.
    Connect,
    /// The request head has arrived.
    Request,
    /// The request body was buffered.
    RequestBody,
    /// The request is about to be forwarded.
    Upstream,
    /// The response head has arrived.
    Response,
    /// The response body was buffered.
    ResponseBody,
    /// The exchange has ended.
    Log,
}

impl Handler {
    /// All handlers, in order.
    pub const ALL: [Self; 7] = [
        Self::Connect,
        Self::Request,
        Self::RequestBody,
        Self::Upstream,
        Self::Response,
        Self::ResponseBody,
        Self::Log,
    ];

    /// The function's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Connect => "on_connect",
            Self::Request => "on_request",
            Self::RequestBody => "on_request_body",
            Self::Upstream => "on_upstream",
            Self::Response => "on_response",
            Self::ResponseBody => "on_response_body",
            Self::Log => "on_log",
        }
    }
}

/// The client of a connection or request.
#[derive(Clone, Debug)]
pub struct Client {
    /// Its address.
    pub address: SocketAddr,
    /// `http` or `https`.
    pub scheme: &'static str,
    /// Its TLS connection to this node.
    pub tls: Option<Tls>,
    /// The claims of the JWT that a rule has verified.
    pub claims: Option<Rc<Claims>>,
}

impl Default for Client {
    fn default() -> Self {
        Self { address: (Ipv4Addr::UNSPECIFIED, 0).into(), scheme: "http", tls: None, claims: None }
    }
}

/// The result of a TLS handshake.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// `1.2` or `1.3`.
    pub version: &'static str,
    /// The server name (SNI).
    pub server_name: Option<Rc<str>>,
    /// The `X-Client-*` header lines that describe the client's certificate.
    pub certificate_lines: Option<Rc<[u8]>>,
}

/// A complete response.
#[derive(Clone, Debug)]
pub struct Reply {
    /// The head.
    pub head: ResponseHead,
    /// The body.
    pub body: Bytes,
}

/// How a script ends an exchange.
#[derive(Debug)]
pub enum Decision {
    /// With this response.
    Respond(Reply),
    /// By closing the connection or stream.
    Close,
}

/// A request that a script waits for.
#[derive(Debug)]
pub struct Subrequest {
    /// One of the script's pools.
    pub pool: String,
    /// The head.
    pub head: RequestHead,
    /// The body.
    pub body: Bytes,
    /// The deadline for the whole response, in ms.
    pub timeout_ms: u64,
}

/// Where scripts want a request to go.
#[derive(Clone, Debug, Default)]
pub struct Upstream {
    /// One of the script's pools.
    pub pool: Option<String>,
    /// The preferred member, as `address:port`.
    pub member: Option<String>,
    /// The key in the pool's persistence table, and its idle timeout in seconds.
    pub persistence: Option<(Vec<u8>, u32)>,
}

/// The input and output of handlers. All scripts of a request share one.
#[derive(Debug, Default)]
pub struct Exchange {
    /// The client.
    pub client: Client,
    /// The request head.
    pub request: RequestHead,
    /// The response head.
    pub response: ResponseHead,
    /// The body, in body handlers.
    pub body: Bytes,
    /// Set by a handler that wants the body to be buffered.
    pub wants_body: bool,
    /// The body that a handler has set.
    pub new_body: Option<Bytes>,
    /// Set by a handler that ends the exchange.
    pub decision: Option<Decision>,
    /// The upstream selection.
    pub upstream: Upstream,
    /// The request headers and cookies that scripts have set, for the cache key.
    pub variant: Vec<u8>,
    /// Whether the response may depend on who the client is, so that the cache must not share it.
    pub is_private: bool,
    /// Whether a script has read a string from its shared table.
    pub has_shared_text: bool,
    /// What scripts have logged.
    pub log: String,
    /// What handlers did. It is collected only if it is `Some`.
    pub actions: Option<Vec<String>>,
}

impl Exchange {
    /// The most text that the scripts of one request can log, in bytes.
    const LOG_MAX_BYTES: usize = 1_024;
    const VARIANT_MAX_BYTES: usize = 1_024;

    /// Records that a script has set a request header or cookie.
    pub(crate) fn add_variant(&mut self, name: &[u8], value: &[u8]) {
        // A script can set a header any number of times, so a long record is replaced with its hash.
        if self.variant.len() > Self::VARIANT_MAX_BYTES {
            self.variant = digest(&SHA256, &self.variant).as_ref().to_vec();
        }
        self.variant.reserve(name.len() + value.len() + 8);
        for part in [name, value] {
            self.variant.extend((part.len() as u32).to_be_bytes());
            self.variant.extend_from_slice(part);
        }
    }

    /// Adds to the log, as far as there is room.
    pub fn add_log(&mut self, text: &str) {
        let separator = if self.log.is_empty() { "" } else { "; " };
        if let Some(room) = Self::LOG_MAX_BYTES.checked_sub(self.log.len() + separator.len()) {
            self.log.push_str(separator);
            self.log.push_str(&text[..text.floor_char_boundary(room)]);
        }
    }
}
