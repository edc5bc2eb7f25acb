//! The checks on a request head that all HTTP versions share: target, host, body length and connection options.
//!
//! Invariant: a [`ParsedRequest`] has exactly one meaning: one host, one body length, and a target in origin or
//! asterisk form.

use std::fmt;

use ballast_http::{Field, FieldName, HeadersRef, RequestHead, Span, list};
use ballast_policy::authority::{self, is_host};
use ballast_policy::target;
use ballast_virtual_servers::VirtualServer;

use super::Rule;
use super::framing::{BodyLength, FramingError, FramingFields, decimal};
use super::head::{ConnectionOptions, HeadError};

/// Length of `content-type`, of `grpc-timeout` and of `max-forwards`.
const LONG_NAME_BYTES: u32 = 12;
/// Length of `authorization`.
const LONGER_NAME_BYTES: u32 = 13;

/// A request's method.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is the method of that name")]
pub enum Method {
    Connect,
    Delete,
    Get,
    Head,
    Options,
    #[default]
    Other,
    Post,
    Put,
    Trace,
}

impl Method {
    /// The method of that name.
    pub fn new(name: &[u8]) -> Self {
        match name {
            b"GET" => Self::Get,
            b"POST" => Self::Post,
            b"HEAD" => Self::Head,
            b"PUT" => Self::Put,
            b"DELETE" => Self::Delete,
            b"OPTIONS" => Self::Options,
            b"TRACE" => Self::Trace,
            b"CONNECT" => Self::Connect,
            _ => Self::Other,
        }
    }

    /// Whether doing it twice is as doing it once (RFC 9110 §9.2.2), so that it may be sent again.
    pub fn is_idempotent(self) -> bool {
        !matches!(self, Self::Connect | Self::Other | Self::Post)
    }
}

/// Bounds on a request head.
#[derive(Clone, Copy, Debug)]
pub struct RequestLimits {
    /// Most fields.
    pub header_max_count: usize,
    /// Longest target, in bytes.
    pub uri_max_bytes: usize,
    /// Largest body, in bytes.
    pub body_max_bytes: u64,
}

impl From<&VirtualServer> for RequestLimits {
    #[inline]
    fn from(server: &VirtualServer) -> Self {
        let http = &server.http;
        // Rules and sites can raise the limit, and filters can change the error page, so it is checked later for them.
        let is_plain =
            || server.policies.is_none() && server.filters.is_none() && server.sites.is_none();
        let body_max_bytes = http.body_max_bytes.filter(|_| is_plain() && server.site.is_none());
        Self {
            header_max_count: usize::from(http.header_max_count),
            uri_max_bytes: http.uri_max_bytes as usize,
            body_max_bytes: body_max_bytes.unwrap_or(u64::MAX),
        }
    }
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// Its syntax, or the size of its head.
    Head(#[from] HeadError),
    /// Where its body ends is not certain.
    Framing(#[from] FramingError),
    /// Its target is too long.
    UriTooLong {
        /// The limit.
        max_bytes: usize,
    },
    /// Its target has none of the forms of RFC 9112 §3.2, or holds what a target can't hold.
    InvalidTarget,
    /// Its target has bytes from 0x80 on, and nothing else that it can't hold.
    NotAscii,
    /// Its absolute target has a query but no path. That is legal, and the codec inserts `/` and parses it again.
    EmptyPath,
    /// HTTP/1.1 without `Host`, or with several.
    HostCount,
    /// `Host` is no host.
    InvalidHost,
    /// The target names another host than `Host`.
    HostMismatch,
    /// Its body is larger than allowed.
    BodyTooLarge {
        /// The limit.
        max_bytes: u64,
    },
    /// `CONNECT`: this is no forward proxy.
    Connect,
    /// `Expect` asks for something other than `100-continue`.
    Expectation,
}

impl RequestError {
    /// The rule that is broken.
    pub fn rule(self) -> Rule {
        match self {
            Self::Head(error) => error.rule(),
            Self::Framing(error) => error.rule(),
            Self::UriTooLong { .. } => Rule(&"request target is too long"),
            Self::InvalidTarget | Self::EmptyPath => Rule(&target::NO_TARGET),
            Self::NotAscii => Rule(&target::NOT_ASCII),
            Self::HostCount => Rule(&"missing or duplicate Host header"),
            Self::InvalidHost => Rule(&target::NO_HOST),
            Self::HostMismatch => {
                Rule(&"host in the request target does not match the Host header")
            }
            Self::BodyTooLarge { .. } => Rule(&"request body is too large"),
            Self::Connect => Rule(&"CONNECT is not supported"),
            Self::Expectation => Rule(&"unsupported Expect value; only 100-continue is supported"),
        }
    }
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rule().fmt(f)
    }
}

impl RequestError {
    /// The status code that says so to the client.
    pub fn status(self) -> u16 {
        match self {
            Self::Head(HeadError::TooManyFields { .. } | HeadError::TooLong { .. }) => 431,
            Self::UriTooLong { .. } => 414,
            Self::BodyTooLarge { .. } => 413,
            Self::Expectation => 417,
            Self::Connect | Self::Framing(FramingError::UnknownTransferCoding) => 501,
            _ => 400,
        }
    }
}

impl RequestLimits {
    pub(super) fn check_count(&self, field_count: usize) -> Result<(), HeadError> {
        let max_count = self.header_max_count;
        if field_count > max_count { Err(HeadError::TooManyFields { max_count }) } else { Ok(()) }
    }
}

/// The method and target of a request, as positions in the buffer of its fields.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestLine {
    pub(crate) method: Span,
    pub(crate) target: Span,
    pub(crate) is_http_10: bool,
}

/// A validated request head. Spans are positions in the buffer of its fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct ParsedRequest {
    /// Its method.
    pub method: Method,
    /// The method as it came.
    pub method_name: Span,
    /// Path and query, or `*`. Empty: `/`.
    pub target: Span,
    /// The host, with the port if one was given; none if `Host` is empty, or missing in HTTP/1.0.
    pub host: Option<Span>,
    /// Whether the client speaks HTTP/1.0.
    pub is_http_10: bool,
    /// Its length, the empty line included.
    pub length: usize,
    /// How long its body is.
    pub body: BodyLength,
    /// What `Connection` says.
    pub connection: ConnectionOptions,
    /// The protocol that it asks to change to (RFC 9110 §7.8), where that is one alone; a WebSocket as
    /// RFC 6455 §4.1 has it.
    pub upgrade: Option<Span>,
    /// Whether it waits for `100 Continue`.
    pub expects_continue: bool,
    /// Whether the client understands trailer fields (RFC 9110 §10.1.4).
    pub takes_trailers: bool,
    /// Whether it is a call of gRPC, whose client wants answers in its own form.
    pub is_grpc: bool,
    /// Whether `Content-Type` comes once at most: of several, applications take one or the other.
    pub has_one_content_type: bool,
    /// Whether the member is to know the client by the connection from then on (NTLM, Negotiate).
    pub authenticates_connection: bool,
    /// How long the client of a call of gRPC waits for its end (`grpc-timeout`), in ms.
    pub grpc_timeout_ms: Option<u64>,
    /// Of `OPTIONS` and `TRACE`: how often the request may be passed on yet (`Max-Forwards`, RFC 9110
    /// §7.6.2), where that is said.
    pub max_forwards: Option<u64>,
}

impl ParsedRequest {
    /// Validates a decoded head. `body` is the length if the codec has determined it without the fields.
    #[inline]
    pub(super) fn from_parts(
        line: RequestLine,
        headers: HeadersRef<'_>,
        body: Option<BodyLength>,
        limits: &RequestLimits,
    ) -> Result<Self, RequestError> {
        let HeadersRef { bytes: head, fields } = headers;
        let method = Method::new(line.method.of_head(head));
        if line.target.of_head(head).len() > limits.uri_max_bytes {
            return Err(RequestError::UriTooLong { max_bytes: limits.uri_max_bytes });
        }
        if method == Method::Connect {
            return Err(RequestError::Connect);
        }
        let facts = Facts::collect(head, fields, line.is_http_10)?;
        let declared = facts.framing.length(line.is_http_10)?;
        let body = body.or(declared).unwrap_or(BodyLength::None);
        if let BodyLength::Exact(length) = body
            && length > limits.body_max_bytes
        {
            return Err(RequestError::BodyTooLarge { max_bytes: limits.body_max_bytes });
        }
        let (target, host) = resolve_target(head, method, line.target, facts.host)?;
        // RFC 9112 §3.2: `Host` is empty if the target URI has no authority.
        let host = host.filter(|host| host.start() != host.end());
        let may_upgrade = facts.connection.upgrade && !line.is_http_10;
        let upgrade = facts.upgrade.filter(|upgrade| {
            let name = upgrade.of_head(head);
            let is_websocket = name.eq_ignore_ascii_case(b"websocket");
            let is_one = facts.upgrade_count == 1 && !name.is_empty() && !name.contains(&b',');
            // RFC 6455 §4.1; members take what stands behind its head for frames.
            let may_be_websocket = method == Method::Get && body.is_empty();
            may_upgrade && is_one && (!is_websocket || may_be_websocket)
        });
        Ok(Self {
            method,
            method_name: line.method,
            target,
            host,
            is_http_10: line.is_http_10,
            length: head.len(),
            body,
            connection: facts.connection,
            upgrade,
            expects_continue: facts.expects_continue && !line.is_http_10,
            takes_trailers: facts.takes_trailers && !line.is_http_10,
            is_grpc: facts.is_grpc,
            has_one_content_type: facts.content_type_count < 2,
            authenticates_connection: facts.authenticates_connection,
            grpc_timeout_ms: facts.grpc_timeout_ms.filter(|_| facts.is_grpc),
            max_forwards: facts
                .max_forwards
                .filter(|_| matches!(method, Method::Options | Method::Trace)),
        })
    }

    /// The facts that an exchange needs about a subrequest. It has no spans, and its body comes from the filter.
    pub(crate) fn of_subrequest(head: &RequestHead) -> Self {
        Self {
            method: Method::new(head.method.as_str().as_bytes()),
            authenticates_connection: head.headers.get_all("authorization").any(is_for_connection),
            ..Self::default()
        }
    }

    /// The method as a neutral head stores it. `head` is the buffer that the spans refer to.
    #[inline]
    pub(crate) fn http_method(&self, head: &[u8]) -> http::Method {
        match self.method {
            Method::Get => http::Method::GET,
            // Both codecs accept only tokens, and every token is a valid method.
            _ => http::Method::from_bytes(self.method_name.of_head(head)).unwrap_or_default(),
        }
    }

    /// The target in origin or asterisk form.
    #[inline]
    pub(crate) fn origin_target<'h>(&self, head: &'h [u8]) -> &'h [u8] {
        match self.target.of_head(head) {
            // RFC 9112 §3.2.4.
            [] if self.method == Method::Options => b"*",
            [] => b"/",
            target => target,
        }
    }

    /// Whether the client wants the connection kept (RFC 9112 §9.3).
    pub fn keeps_alive(&self) -> bool {
        let wanted = !self.is_http_10 || self.connection.keep_alive;
        wanted && !self.connection.close
    }
}

/// What the fields say that matters here.
#[derive(Default)]
struct Facts {
    framing: FramingFields,
    connection: ConnectionOptions,
    host: Option<Span>,
    upgrade: Option<Span>,
    upgrade_count: usize,
    expects_continue: bool,
    takes_trailers: bool,
    is_grpc: bool,
    content_type_count: usize,
    authenticates_connection: bool,
    grpc_timeout_ms: Option<u64>,
    max_forwards: Option<u64>,
}

impl Facts {
    fn collect(head: &[u8], fields: &[Field], is_http_10: bool) -> Result<Self, RequestError> {
        let mut facts = Self::default();
        for field in fields {
            let value = field.value.of_head(head);
            match field.name {
                FieldName::Host if facts.host.is_some() => return Err(RequestError::HostCount),
                FieldName::Host if !is_host(value) && !value.is_empty() => {
                    return Err(RequestError::InvalidHost);
                }
                FieldName::Host => facts.host = Some(field.value),
                FieldName::ContentLength => facts.framing.content_length(value)?,
                FieldName::TransferEncoding => facts.framing.transfer_encoding(value)?,
                FieldName::Connection => facts.connection.add(value)?,
                FieldName::Upgrade => {
                    facts.upgrade = Some(field.value);
                    facts.upgrade_count += 1;
                }
                FieldName::Te => {
                    let mut codings = list(value);
                    facts.takes_trailers |= codings.any(|it| it.eq_ignore_ascii_case(b"trailers"));
                }
                FieldName::Expect if value.eq_ignore_ascii_case(b"100-continue") => {
                    facts.expects_continue = true;
                }
                FieldName::Expect if !is_http_10 => return Err(RequestError::Expectation),
                FieldName::Other
                    if field.has_name_of(LONG_NAME_BYTES)
                        || field.has_name_of(LONGER_NAME_BYTES) =>
                {
                    facts.note_other(field.name_of(head), value);
                }
                _ => {}
            }
        }
        if facts.host.is_none() && !is_http_10 {
            return Err(RequestError::HostCount);
        }
        Ok(facts)
    }
}

impl Facts {
    /// Notes what concerns gRPC, who the client is, or the number of hops, if the field does.
    fn note_other(&mut self, name: &[u8], value: &[u8]) {
        if name.eq_ignore_ascii_case(b"content-type") {
            self.is_grpc = value.starts_with(b"application/grpc");
            self.content_type_count += 1;
        } else if name.eq_ignore_ascii_case(b"authorization") {
            self.authenticates_connection |= is_for_connection(value);
        } else if name.eq_ignore_ascii_case(b"grpc-timeout") {
            self.grpc_timeout_ms = grpc_timeout_ms(value);
        } else if name.eq_ignore_ascii_case(b"max-forwards") {
            // Of several the least: it is for ending loops.
            let number = decimal(value).unwrap_or(u64::MAX);
            self.max_forwards = Some(self.max_forwards.map_or(number, |other| other.min(number)));
        }
    }
}

/// Whether a value of `Authorization` is for the whole connection (RFC 4559 §6).
fn is_for_connection(authorization: &[u8]) -> bool {
    let scheme = authorization.split(|byte| *byte == b' ').next().unwrap_or_default();
    scheme.eq_ignore_ascii_case(b"ntlm") || scheme.eq_ignore_ascii_case(b"negotiate")
}

/// Up to 8 digits and a unit (gRPC over HTTP/2, "Timeout"), in ms, rounded up; none where it is no
/// timeout.
fn grpc_timeout_ms(value: &[u8]) -> Option<u64> {
    let (unit, digits) = value.split_last()?;
    if !(1..=8).contains(&digits.len()) || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number = digits.iter().fold(0u64, |number, digit| number * 10 + u64::from(digit - b'0'));
    match unit {
        b'H' => Some(number * 3_600_000),
        b'M' => Some(number * 60_000),
        b'S' => Some(number * 1_000),
        b'm' => Some(number),
        b'u' => Some(number.div_ceil(1_000)),
        b'n' => Some(number.div_ceil(1_000_000)),
        _ => None,
    }
}

/// Reduces the target to origin or asterisk form (RFC 9112 §3.2), and says which host is meant.
fn resolve_target(
    head: &[u8],
    method: Method,
    target: Span,
    host: Option<Span>,
) -> Result<(Span, Option<Span>), RequestError> {
    let text = target.of_head(head);
    if !target::is_clean(text) {
        return Err(match target::is_clean_once_escaped(text) {
            true => RequestError::NotAscii,
            false => RequestError::InvalidTarget,
        });
    }
    match text {
        [b'/', ..] => Ok((target, host)),
        b"*" if method == Method::Options => Ok((target, host)),
        _ => {
            let scheme_bytes = absolute_scheme_bytes(text).ok_or(RequestError::InvalidTarget)?;
            let rest = &text[scheme_bytes..];
            let authority_bytes =
                rest.iter().position(|byte| matches!(byte, b'/' | b'?')).unwrap_or(rest.len());
            let (authority, path) = rest.split_at(authority_bytes);
            if !is_host(authority) {
                return Err(RequestError::InvalidTarget);
            }
            if path.starts_with(b"?") {
                return Err(RequestError::EmptyPath);
            }
            // RFC 9112 §3.2.2 has a proxy replace Host by the authority; where they differ, somebody
            // in front of us may have decided by the one and a member would by the other.
            let usual_port = if scheme_bytes == HTTP.len() { 80 } else { 443 };
            let differs =
                |host: Span| !authority::is_same(host.of_head(head), authority, usual_port);
            if host.is_some_and(differs) {
                return Err(RequestError::HostMismatch);
            }
            // Of two ways to write it the one that stays in the header.
            Ok((Span::of(head, path), host.or_else(|| Some(Span::of(head, authority)))))
        }
    }
}

/// How an absolute target begins.
const HTTP: &[u8] = b"http://";

/// Length of `http://` or `https://` at the start.
fn absolute_scheme_bytes(target: &[u8]) -> Option<usize> {
    let starts = |scheme: &[u8]| {
        target.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme))
    };
    [HTTP, b"https://"].iter().find(|scheme| starts(scheme)).map(|scheme| scheme.len())
}

#[cfg(test)]
mod tests;
