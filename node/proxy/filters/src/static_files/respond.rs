//! Builds the response for a file: conditional requests (RFC 9110 §13) and range requests (§14).

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::time::SystemTime;

use ballast_http::{Body, Headers, Method, RequestHead, Response, ResponseHead};

use super::range;
use super::representation::Representation;
use crate::files::Content;

/// The response to `request`. Other methods than `GET` and `HEAD` have already been executed by a member, so their
/// conditions do not refer to the file.
pub(super) fn file(request: &RequestHead, file: &Representation) -> Response {
    let is_get = request.method == Method::GET;
    let conditions = &request.headers;
    let respond = |status, body| Response {
        head: ResponseHead { status, headers: file.headers.clone() },
        body,
    };
    if !conditions.iter().any(|(name, _)| may_be_condition(name)) {
        return respond(200, file.content.clone().into());
    }
    if is_get || request.method == Method::HEAD {
        if has_changed(conditions, file) {
            return Response::new(412);
        }
        if is_unchanged(conditions, file) {
            let mut response = respond(304, Body::omitted(Some(file.content.length())));
            response.head.headers.remove("accept-ranges");
            return response;
        }
    }
    let length = file.content.length();
    let range = conditions.get("range").filter(|_| is_get && allows_range(conditions, file));
    match range.and_then(|value| range::parse(value, length)).as_deref() {
        None => respond(200, file.content.clone().into()),
        Some([]) => Response::new(416).with_header("Content-Range", format!("bytes */{length}")),
        Some([range]) => respond(206, file.content.slice(range.clone()).into())
            .with_header("Content-Range", content_range(range, length)),
        // `Content-Encoding` would appear to apply to the multipart body.
        Some(_) if file.headers.contains("content-encoding") => {
            respond(200, file.content.clone().into())
        }
        Some(ranges) => {
            let boundary = format!("{:016x}", RandomState::new().hash_one(length));
            let mut response = respond(206, multipart(file, ranges, &boundary));
            let content_type = format!("multipart/byteranges; boundary={boundary}");
            response.head.headers.set("Content-Type", content_type);
            response
        }
    }
}

/// True for `Range` and for every `If-*` header. One pass is cheaper than looking up each of them.
fn may_be_condition(name: &[u8]) -> bool {
    name.first().is_some_and(|first| matches!(first | 0x20, b'i' | b'r'))
}

/// Steps 1 and 2 of §13.2.2.
fn has_changed(conditions: &Headers, file: &Representation) -> bool {
    if conditions.contains("if-match") {
        return !conditions.list("if-match").any(|tag| tag == b"*" || tag == file.etag.as_bytes());
    }
    let times = file.modified.zip(date(conditions, "if-unmodified-since"));
    times.is_some_and(|(modified, since)| modified > since)
}

/// Steps 3 and 4 of §13.2.2.
fn is_unchanged(conditions: &Headers, file: &Representation) -> bool {
    if conditions.contains("if-none-match") {
        let mut tags = conditions.list("if-none-match");
        return tags.any(|tag| {
            tag == b"*" || tag.strip_prefix(b"W/").unwrap_or(tag) == file.etag.as_bytes()
        });
    }
    let times = file.modified.zip(date(conditions, "if-modified-since"));
    times.is_some_and(|(modified, since)| modified <= since)
}

/// §13.1.5
fn allows_range(conditions: &Headers, file: &Representation) -> bool {
    conditions.get("if-range").is_none_or(|validator| {
        validator == file.etag.as_bytes()
            || (file.modified.is_some() && date(conditions, "if-range") == file.modified)
    })
}

fn date(headers: &Headers, name: &str) -> Option<SystemTime> {
    httpdate::parse_http_date(headers.get_str(name)?).ok()
}

fn content_range(range: &Range<u64>, length: u64) -> String {
    format!("bytes {}-{}/{length}", range.start, range.end - 1)
}

/// §14.6
fn multipart(file: &Representation, ranges: &[Range<u64>], boundary: &str) -> Body {
    let content_type = file.headers.get_str("content-type").unwrap_or("application/octet-stream");
    let mut parts = Vec::new();
    for range in ranges {
        let position = content_range(range, file.content.length());
        let head = format!(
            "\r\n--{boundary}\r\nContent-Type: {content_type}\r\nContent-Range: {position}\r\n\r\n"
        );
        parts.extend([head.into(), file.content.slice(range.clone())]);
    }
    parts.push(format!("\r\n--{boundary}--\r\n").into());
    Content::concatenate(parts)
}
