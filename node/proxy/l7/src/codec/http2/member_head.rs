//! Encodes request heads for an HTTP/2 member, and decodes its response heads (RFC 9113 §8).
//!
//! Invariant: a decoded head has one body length and no connection-specific fields. The `http` crate allows no CR, LF
//! or NUL in names and values.

use ballast_http::{FieldName, Headers};
use h2::ext::Protocol;
use http::header::{CONTENT_LENGTH, HeaderName, HeaderValue, SEC_WEBSOCKET_ACCEPT, TE};
use http::response::Parts;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Method, Request, Uri, Version};

use super::{Accept, accept_of, is_padded};
use crate::codec::endpoint::OutgoingRequest;
use crate::codec::framing::{BodyLength, FramingFields};
use crate::codec::http1::syntax;
use crate::codec::response::ParsedResponse;
use crate::codec::trailer;

/// A request that HTTP/2 cannot express.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot convert the request to HTTP/2: {0}")]
pub(crate) struct Unsendable(&'static str);

/// A malformed response (RFC 9113 §8.1.1) that `h2` accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed response: {0}")]
pub(crate) struct Malformed(pub(crate) &'static str);

/// Encodes a request head. With `is_tunnel`, a WebSocket upgrade becomes an extended CONNECT without the handshake key
/// (RFC 8441 §5), and the accept value for that key is returned too.
pub(crate) fn encode_request(
    outgoing: &OutgoingRequest<'_>,
    is_tls: bool,
    is_tunnel: bool,
) -> Result<(Request<()>, Option<Accept>), Unsendable> {
    let (head, invalid) = (outgoing.head, Unsendable("invalid header field"));
    let target = PathAndQuery::try_from(&head.target[..]);
    let target = target.map_err(|_| Unsendable("invalid request target"))?;
    let mut request = Request::new(());
    let (fields, headers) = (request.headers_mut(), head.headers.view());
    fields.try_reserve(headers.fields.len() + 1).map_err(|_| invalid)?;
    let (mut authority, mut accept) = (None, None);
    for field in headers.fields {
        let (name, value) = (field.name_of(headers.bytes), field.value.of_head(headers.bytes));
        if field.name == FieldName::Host {
            authority = Authority::try_from(value).ok();
        } else if is_tunnel && name.eq_ignore_ascii_case(b"sec-websocket-key") {
            accept = Some(accept_of(value));
        } else if !field.name.is_hop_by_hop() {
            let name = HeaderName::from_bytes(name).map_err(|_| invalid)?;
            let value = HeaderValue::from_bytes(value).map_err(|_| invalid)?;
            fields.try_append(name, value).map_err(|_| invalid)?;
        }
    }
    if let BodyLength::Exact(length) = outgoing.body {
        fields.insert(CONTENT_LENGTH, length.into());
    }
    if outgoing.takes_trailers && outgoing.upgrade.is_none() {
        fields.insert(TE, HeaderValue::from_static("trailers"));
    }
    *request.method_mut() = head.method.clone();
    if is_tunnel {
        accept.ok_or(Unsendable("invalid WebSocket key"))?;
        *request.method_mut() = Method::CONNECT;
        request.extensions_mut().insert(Protocol::from_static("websocket"));
    }
    let mut uri = http::uri::Parts::default();
    uri.scheme = Some(if is_tls { Scheme::HTTPS } else { Scheme::HTTP });
    uri.authority = Some(authority.ok_or(Unsendable("missing or invalid host"))?);
    uri.path_and_query = Some(target);
    *request.uri_mut() = Uri::from_parts(uri).map_err(|_| Unsendable("invalid request target"))?;
    *request.version_mut() = Version::HTTP_2;
    Ok((request, accept))
}

/// What the interpretation of a response head depends on.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Requested {
    pub(crate) is_head: bool,
    /// For an extended CONNECT: the accept value that the client expects.
    pub(crate) accept: Option<Accept>,
}

/// Decodes an interim or final response head into `headers`. `has_ended` means that no frame follows. A successful
/// response to an extended CONNECT becomes a 101 (RFC 8441 §5).
pub(crate) fn decode_response(
    parts: &Parts,
    requested: &Requested,
    has_ended: bool,
    headers: &mut Headers,
) -> Result<ParsedResponse, Malformed> {
    let status = parts.status.as_u16();
    if status == 101 {
        // RFC 9113 §8.6.
        return Err(Malformed("unexpected protocol switch"));
    }
    let accept = requested.accept.filter(|_| parts.status.is_success());
    let (mut framing, mut has_date) = (FramingFields::default(), false);
    let invalid_length = |_| Malformed("invalid content-length");
    headers.clear();
    for (name, value) in &parts.headers {
        let (text, value) = (name.as_str().as_bytes(), value.as_bytes());
        let id = FieldName::identify(text);
        has_date |= id == FieldName::Date;
        if id == FieldName::ContentLength && status >= 200 && accept.is_none() {
            framing.content_length(value).map_err(invalid_length)?;
        } else if id.is_hop_by_hop() || (accept.is_some() && name == SEC_WEBSOCKET_ACCEPT) {
            // Not forwarded.
        } else if is_padded(value) {
            return Err(Malformed("header value has leading or trailing whitespace"));
        } else if !syntax::is_token(text) {
            return Err(Malformed("invalid header name"));
        } else {
            headers.push_unchecked(id, text, value);
        }
    }
    if let Some(accept) = accept {
        headers.push_unchecked(FieldName::Upgrade, b"upgrade", b"websocket");
        headers.push_unchecked(FieldName::Other, b"sec-websocket-accept", &accept);
        return Ok(ParsedResponse::new(101, BodyLength::None, None, has_date));
    }
    let declared = match framing.length(false).map_err(invalid_length)? {
        Some(BodyLength::Exact(length)) if status != 204 => Some(length),
        _ => None,
    };
    let body = match declared {
        _ if requested.is_head || matches!(status, ..200 | 204 | 304) => {
            return Ok(ParsedResponse::new(status, BodyLength::None, declared, has_date));
        }
        // Trailers need a framing without a length. h2 still checks the declared one.
        Some(length) if has_ended || !trailer::is_likely(&parts.headers) => {
            BodyLength::Exact(length)
        }
        None if has_ended => BodyLength::Exact(0),
        _ => BodyLength::Chunked,
    };
    Ok(ParsedResponse::new(status, body, body.exact(), has_date))
}

#[cfg(test)]
mod tests;
