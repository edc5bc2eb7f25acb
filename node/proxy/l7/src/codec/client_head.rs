//! Decodes the head of an HTTP/2 or HTTP/3 request (RFC 9113 §8.3, RFC 9114 §4.3).
//!
//! This module checks the rules that those two share. [`ParsedRequest::from_parts`] applies the ones that all
//! versions share.
//!
//! Invariant: whatever RFC 9113 calls malformed is rejected, never repaired.

use ballast_http::{FieldName, Headers, HeadersRef};
use ballast_policy::{authority, target};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use h2::ext::Protocol;
use http::request::Parts;
use http::{HeaderValue, header};

use super::framing::decimal;
use super::http2::{Accept, accept_of, is_padded};
use crate::codec::framing::BodyLength;
use crate::codec::head::HeadError;
use crate::codec::http1::syntax;
use crate::codec::request::{ParsedRequest, RequestError, RequestLimits, RequestLine};
use crate::codec::{Rule, trailer};

/// The number of pseudo-header fields that precede the regular ones: `:method` and `:path`.
const PSEUDO_COUNT: usize = 2;
/// How many more bytes they take than an HTTP/1.1 request line. Size limits are the same for both versions.
const PSEUDO_EXTRA_BYTES: usize = 6;

/// A malformed request (RFC 9113 §8.1.1). Its stream is reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed(pub(crate) Rule);

fn malformed<T>(rule: &'static &'static str) -> Result<T, Malformed> {
    Err(Malformed(Rule(rule)))
}

/// A decoded request head.
#[derive(Debug, Default)]
pub(crate) struct ClientHead {
    fields: Headers,
    /// The request's body. For a tunnel, the length of its client-to-member direction.
    pub(crate) body: BodyLength,
    pub(crate) content_length: Option<u64>,
    pub(crate) is_head: bool,
    /// For an extended CONNECT: the accept value that the member must return.
    pub(crate) accept: Option<Accept>,
    /// For an extended CONNECT: whether the protocol is not WebSocket.
    pub(crate) is_unknown_protocol: bool,
    has_invalid_name: bool,
}

/// The pseudo-header fields of a request, and what else is needed before its regular fields are read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Preamble<'a> {
    pub(crate) method: &'a [u8],
    pub(crate) scheme: Option<&'a [u8]>,
    pub(crate) authority: Option<&'a [u8]>,
    pub(crate) path: Option<&'a [u8]>,
    pub(crate) protocol: Option<&'a [u8]>,
    /// The values of the first two `host` fields.
    pub(crate) hosts: [Option<&'a [u8]>; 2],
    /// Whether no body follows.
    pub(crate) is_end: bool,
    /// Whether trailers are likely to follow the body.
    pub(crate) expects_trailers: bool,
}

impl ClientHead {
    /// Decodes an HTTP/2 head into the empty `fields`. `is_end` means that no body follows.
    pub(crate) fn decode(
        parts: &Parts,
        is_end: bool,
        escapes_target: bool,
        fields: Headers,
        nonce: impl FnOnce() -> [u8; 16],
    ) -> Result<Self, Malformed> {
        let Parts { method, uri, headers, extensions, .. } = parts;
        let mut hosts = headers.get_all(header::HOST).iter().map(HeaderValue::as_bytes);
        let preamble = Preamble {
            method: method.as_str().as_bytes(),
            scheme: uri.scheme_str().map(str::as_bytes),
            authority: uri.authority().map(|it| it.as_str().as_bytes()),
            path: uri.path_and_query().map(|it| it.as_str().as_bytes()),
            protocol: extensions.get::<Protocol>().map(|it| it.as_str().as_bytes()),
            hosts: [hosts.next(), hosts.next()],
            is_end,
            expects_trailers: !is_end && trailer::is_likely(headers),
        };
        let regular =
            || headers.iter().map(|(name, value)| (name.as_str().as_bytes(), value.as_bytes()));
        Self::new(&preamble, regular, escapes_target, fields, nonce)
    }

    /// Builds a head in the empty `fields`. `regular` lists fields with lower-case names and no control characters.
    /// `nonce` supplies a WebSocket key.
    pub(crate) fn new<'a, I: Iterator<Item = (&'a [u8], &'a [u8])>>(
        preamble: &Preamble<'_>,
        regular: impl Fn() -> I,
        escapes_target: bool,
        fields: Headers,
        nonce: impl FnOnce() -> [u8; 16],
    ) -> Result<Self, Malformed> {
        let Preamble { method, authority, protocol, is_end, .. } = *preamble;
        let (is_tunnel, is_connect) = (protocol.is_some(), method == b"CONNECT");
        let path = match (preamble.path, authority) {
            (Some(path), _) => path,
            // Rejected later with a status: Ballast is not a forward proxy.
            (None, Some(authority)) if is_connect => authority,
            (None, _) => return malformed(&"missing :path"),
        };
        let is_asterisk = method == b"OPTIONS" && path == b"*";
        if !(path.starts_with(b"/") || is_asterisk || (is_connect && !is_tunnel)) {
            return malformed(&":path does not start with a slash");
        }
        let default_port = match preamble.scheme {
            None | Some(b"http") => 80,
            Some(b"https") => 443,
            Some(_) => return malformed(&":scheme is not http or https"),
        };
        let mut head = Self { fields, is_head: method == b"HEAD", ..Self::default() };
        let name = if is_tunnel { b"GET" } else { method };
        head.fields.push_unchecked(FieldName::Other, b":method", name);
        head.fields.push_with(FieldName::Other, b":path", |bytes| match escapes_target {
            true => target::push_escaped(path, bytes),
            false => bytes.extend_from_slice(path),
        });
        head.push_host(authority, preamble.hosts, default_port)?;
        head.content_length = head.push_fields(regular, is_tunnel)?;
        head.body = match (protocol, head.content_length) {
            (Some(_), Some(_)) => return malformed(&"CONNECT with content-length"),
            (Some(protocol), None) => {
                head.push_upgrade(protocol, nonce())?;
                BodyLength::UntilClose
            }
            // Trailers need a framing without a length. The codec still checks the declared one.
            (None, Some(length)) if is_end || !preamble.expects_trailers => {
                BodyLength::Exact(length)
            }
            _ if !is_end => BodyLength::Chunked,
            // RFC 9110 §8.6: these methods declare even an empty body.
            _ if matches!(method, b"POST" | b"PUT" | b"PATCH") => BodyLength::Exact(0),
            _ => BodyLength::None,
        };
        Ok(head)
    }

    /// The method. It is `GET` for an extended CONNECT.
    pub(crate) fn method(&self) -> &[u8] {
        self.line().method.of_head(self.fields.view().bytes)
    }

    /// Marks a request that is served before the handshake is complete (RFC 8470 §5.1).
    pub(crate) fn mark_early(&mut self) {
        self.fields.set("early-data", "1");
    }

    /// The regular fields.
    pub(crate) fn headers(&self) -> HeadersRef<'_> {
        let all = self.fields.view();
        HeadersRef { fields: &all.fields[PSEUDO_COUNT..], ..all }
    }

    /// The method and target, as positions in the buffer of [`headers`](Self::headers).
    pub(crate) fn line(&self) -> RequestLine {
        let fields = self.fields.view().fields;
        RequestLine { method: fields[0].value, target: fields[1].value, is_http_10: false }
    }

    /// The size that `header_max_bytes` limits.
    pub(crate) fn size_bytes(&self) -> usize {
        self.fields.lines().len() - PSEUDO_EXTRA_BYTES
    }

    /// Applies the checks that all versions share.
    pub(crate) fn parse(&self, limits: &RequestLimits) -> Result<ParsedRequest, RequestError> {
        let headers = self.headers();
        limits.check_count(headers.fields.len())?;
        if self.has_invalid_name {
            return Err(HeadError::FieldName.into());
        }
        // A tunnel's bytes are not a request body.
        let body = if self.accept.is_some() { BodyLength::None } else { self.body };
        let parsed = ParsedRequest::from_parts(self.line(), headers, Some(body), limits);
        // Unlike in HTTP/1.1, the host must not be empty (RFC 9113 §8.3.1).
        if matches!(parsed, Ok(ParsedRequest { host: None, .. })) {
            return Err(RequestError::InvalidHost);
        }
        parsed
    }

    /// Returns the storage for reuse.
    pub(crate) fn into_storage(self) -> Headers {
        self.fields
    }

    /// RFC 9113 §8.3.1: `:authority` and `host` must agree, except for a default port.
    fn push_host(
        &mut self,
        authority: Option<&[u8]>,
        [host, second_host]: [Option<&[u8]>; 2],
        default_port: u16,
    ) -> Result<(), Malformed> {
        if second_host.is_some() {
            return malformed(&"multiple host headers");
        }
        match (authority, host) {
            (Some(one), Some(other)) if !authority::is_same(one, other, default_port) => {
                malformed(&"host does not match :authority")
            }
            (Some(host), _) | (None, Some(host)) => {
                self.fields.push_unchecked(FieldName::Host, b"host", host);
                Ok(())
            }
            (None, None) => malformed(&"missing both :authority and host"),
        }
    }

    /// Adds all fields except `host`. Returns the value of `content-length`.
    fn push_fields<'a, I: Iterator<Item = (&'a [u8], &'a [u8])>>(
        &mut self,
        regular: impl Fn() -> I,
        is_tunnel: bool,
    ) -> Result<Option<u64>, Malformed> {
        let (mut length, mut has_cookies) = (None, false);
        for (text, value) in regular() {
            if is_padded(value) {
                return malformed(&"header value has leading or trailing whitespace");
            }
            let id = FieldName::identify(text);
            match id {
                FieldName::Host => continue,
                FieldName::Cookie => {
                    has_cookies = true;
                    continue;
                }
                FieldName::Connection
                | FieldName::KeepAlive
                | FieldName::ProxyConnection
                | FieldName::TransferEncoding
                | FieldName::Upgrade => {
                    return malformed(&"connection-specific header is only allowed in HTTP/1.1");
                }
                FieldName::Te if value != b"trailers" => {
                    return malformed(&"te has a value other than trailers");
                }
                FieldName::ContentLength => match decimal(value) {
                    Some(value) if length.is_none() => length = Some(value),
                    _ => return malformed(&"invalid or duplicate content-length"),
                },
                FieldName::Other if is_tunnel && text == b"sec-websocket-key" => {
                    return malformed(&"CONNECT with sec-websocket-key");
                }
                _ => self.has_invalid_name |= !syntax::is_token(text),
            }
            self.fields.push_unchecked(id, text, value);
        }
        if has_cookies {
            // RFC 9113 §8.2.3: cookies may be split, and must be joined for other contexts.
            self.fields.push_with(FieldName::Cookie, b"cookie", |bytes| {
                for (i, (_, cookie)) in regular().filter(|(name, _)| name == b"cookie").enumerate()
                {
                    bytes.extend_from_slice(if i > 0 { b"; " } else { b"" });
                    bytes.extend_from_slice(cookie);
                }
            });
        }
        Ok(length)
    }

    /// Represents an extended CONNECT as an upgrade request (RFC 8441 §5).
    fn push_upgrade(&mut self, protocol: &[u8], nonce: [u8; 16]) -> Result<(), Malformed> {
        // A protocol name may have a version after a slash (RFC 9110 §7.8).
        let mut parts = protocol.split(|byte| *byte == b'/');
        if protocol.is_empty() || !parts.all(|part| part.is_empty() || syntax::is_token(part)) {
            return malformed(&":protocol is not a valid token");
        }
        let key = STANDARD.encode(nonce);
        self.fields.push_unchecked(FieldName::Connection, b"connection", b"upgrade");
        self.fields.push_unchecked(FieldName::Upgrade, b"upgrade", protocol);
        self.is_unknown_protocol = !protocol.eq_ignore_ascii_case(b"websocket");
        if !self.is_unknown_protocol {
            self.fields.push_unchecked(FieldName::Other, b"sec-websocket-key", key.as_bytes());
        }
        self.accept = Some(accept_of(key.as_bytes()));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
