//! Requests and responses.

use http::Method;

use crate::body::Body;
use crate::headers::Headers;

/// The method, target and header fields of a request.
#[derive(Clone, Debug, Default)]
pub struct RequestHead {
    /// The method.
    pub method: Method,
    /// Path and query, percent-encoded as on the wire, or `*`.
    pub target: Vec<u8>,
    /// The header fields. The authority is in `Host` for every protocol version.
    pub headers: Headers,
}

impl RequestHead {
    /// A head with only a `Host` field.
    pub fn new(method: Method, authority: impl AsRef<[u8]>, target: impl Into<Vec<u8>>) -> Self {
        Self { method, target: target.into(), headers: Headers::from_iter([("Host", authority)]) }
    }

    /// The host, with the port if the client sent one.
    pub fn authority(&self) -> &[u8] {
        self.headers.get("host").unwrap_or_default()
    }

    /// The target without its query. It is neither decoded nor normalized.
    pub fn path(&self) -> &[u8] {
        self.target.split(|byte| *byte == b'?').next().unwrap_or_default()
    }

    /// The query, without the question mark.
    pub fn query(&self) -> Option<&[u8]> {
        self.target.get(self.path().len() + 1..)
    }
}

/// The status and header fields of a response.
#[derive(Clone, Debug, Default)]
pub struct ResponseHead {
    /// The status code.
    pub status: u16,
    /// The header fields.
    pub headers: Headers,
}

/// A request with its body.
#[derive(Debug)]
pub struct Request {
    /// The head.
    pub head: RequestHead,
    /// The body.
    pub body: Body,
}

impl From<RequestHead> for Request {
    fn from(head: RequestHead) -> Self {
        Self { head, body: Body::empty() }
    }
}

/// A response with its body.
///
/// In a response to `HEAD`, and with status 204 or 304, the body is never sent. Only its length is used.
#[derive(Debug)]
pub struct Response {
    /// The head.
    pub head: ResponseHead,
    /// The body.
    pub body: Body,
}

impl Response {
    /// A response without header fields or body.
    pub fn new(status: u16) -> Self {
        Self { head: ResponseHead { status, headers: Headers::new() }, body: Body::empty() }
    }

    /// Adds a header field.
    #[must_use]
    pub fn with_header(mut self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        self.head.headers.append(name, value);
        self
    }

    /// Replaces the body.
    #[must_use]
    pub fn with_body(self, body: impl Into<Body>) -> Self {
        Self { body: body.into(), ..self }
    }
}
