//! Builds a response from a stored one, with preconditions and ranges, and reports the result in `Cache-Status`.

use std::ops::Range;

use ballast_http::{Body, FieldName, Headers, Method, RequestHead, Response, ResponseHead};

use super::control;
use super::entry::Entry;
use super::partition::CacheResult;
use super::request::RequestFacts;
use super::settings::Settings;
use crate::conditional;

/// Why a request was forwarded (RFC 9211 §2.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Forwarded {
    Bypass,
    Method,
    UriMiss,
    VaryMiss,
    Request,
    Stale,
    /// Some slices of the stored response are missing.
    Partial,
}

/// The cache's entry in `Cache-Status` (RFC 9211).
#[derive(Clone, Copy, Debug)]
pub(super) struct Status {
    pub(super) result: CacheResult,
    pub(super) forwarded: Option<Forwarded>,
    pub(super) member_status: Option<u16>,
    pub(super) ttl_s: Option<i64>,
    pub(super) is_stored: bool,
    pub(super) is_collapsed: bool,
    /// Why the member's response is not stored.
    pub(super) detail: Option<&'static str>,
}

impl Status {
    pub(super) fn new(result: CacheResult) -> Self {
        Self {
            result,
            forwarded: None,
            member_status: None,
            ttl_s: None,
            is_stored: false,
            is_collapsed: false,
            detail: None,
        }
    }

    /// Appends it after the entries of caches that are closer to the origin.
    pub(super) fn write(self, settings: &Settings, headers: &mut Headers) {
        headers.push_with(FieldName::Other, b"Cache-Status", |out| {
            let start: &[u8] = match self.forwarded {
                None if self.is_collapsed => b"Ballast; fwd=miss; collapsed",
                None if self.result == CacheResult::Miss => b"Ballast; detail=only-if-cached",
                None => b"Ballast; hit",
                Some(Forwarded::Bypass) => b"Ballast; fwd=bypass",
                Some(Forwarded::Method) => b"Ballast; fwd=method",
                Some(Forwarded::UriMiss) => b"Ballast; fwd=uri-miss",
                Some(Forwarded::VaryMiss) => b"Ballast; fwd=vary-miss",
                Some(Forwarded::Request) => b"Ballast; fwd=request",
                Some(Forwarded::Partial) => b"Ballast; fwd=partial",
                Some(Forwarded::Stale) => b"Ballast; fwd=stale",
            };
            out.extend_from_slice(start);
            if let Some(status) = self.member_status {
                out.extend_from_slice(b"; fwd-status=");
                push_number(out, status.into());
            }
            if let Some(ttl_s) = self.ttl_s {
                out.extend_from_slice(if ttl_s < 0 { b"; ttl=-" } else { b"; ttl=" });
                push_number(out, ttl_s.unsigned_abs());
            }
            if let Some(detail) = self.detail {
                out.extend_from_slice(b"; detail=");
                out.extend_from_slice(detail.as_bytes());
            }
            if self.is_stored {
                out.extend_from_slice(b"; stored");
            }
        });
        if let Some(name) = &settings.cache.status_header {
            headers.set(name, self.result.as_str().to_ascii_uppercase());
        }
    }
}

/// A response from the cache that still needs its content and its status.
pub(super) struct Reply<'a> {
    entry: &'a Entry,
    pub(super) response: Response,
    /// The part of the content that becomes the body. It has no end if the length is unknown.
    pub(super) range: Option<Range<u64>>,
}

impl<'a> Reply<'a> {
    pub(super) fn new(
        entry: &'a Entry,
        length: Option<u64>,
        request: &RequestHead,
        facts: &RequestFacts,
    ) -> Self {
        let mut head = ResponseHead { status: entry.status, headers: with_room(&entry.headers) };
        let (mut body, mut wanted) = (Body::empty(), None);
        if facts.is_conditional && is_not_modified(entry, &request.headers) {
            conditional::make_not_modified(&mut head);
            body = Body::omitted(None);
        } else if request.method == Method::HEAD {
            body = Body::omitted(length);
        } else if let Some(length) = length.filter(|_| facts.has_range)
            && let Some(range) = range(entry, length, &request.headers)
        {
            if range.is_empty() {
                head = Response::new(416)
                    .with_header("Content-Range", format!("bytes */{length}"))
                    .head;
            } else {
                head.status = 206;
                head.headers.set("Content-Range", content_range(&range, length));
                wanted = Some(range);
            }
        } else if length != Some(0) {
            wanted = Some(0..length.unwrap_or(u64::MAX));
        }
        Self { entry, response: Response { head, body }, range: wanted }
    }

    pub(super) fn finish(mut self, settings: &Settings, status: Status, now_ms: u64) -> Response {
        let (age_s, headers) = (self.entry.age_ms(now_ms) / 1_000, &mut self.response.head.headers);
        headers.push_with(FieldName::Other, b"Age", |out| push_number(out, age_s));
        let ttl_s = (self.entry.lifetime.fresh_ms / 1_000) as i64 - age_s as i64;
        let ttl_s = if status.result == CacheResult::Stale { ttl_s.min(-1) } else { ttl_s };
        Status { ttl_s: Some(ttl_s), ..status }.write(settings, headers);
        self.response
    }
}

pub(super) fn content_range(range: &Range<u64>, length: u64) -> String {
    format!("bytes {}-{}/{length}", range.start, range.end - 1)
}

/// A copy with room for the headers that a hit adds.
fn with_room(stored: &Headers) -> Headers {
    let mut headers = Headers::with_capacity(stored.len() + 4, stored.lines().len() + 128);
    headers.extend_from(stored.view(), |_| true);
    headers
}

/// RFC 9111 §4.3.2.
fn is_not_modified(entry: &Entry, request: &Headers) -> bool {
    let headers = &entry.headers;
    let date = if headers.contains("last-modified") { "last-modified" } else { "date" };
    (200..300).contains(&entry.status) && conditional::is_not_modified(request, headers, date)
}

/// The requested bytes, which are empty if the range is unsatisfiable. Returns `None` if the whole body is sent, as it
/// is for several ranges (RFC 9110 §14.2).
fn range(entry: &Entry, length: u64, request: &Headers) -> Option<Range<u64>> {
    let is_current = request.get("if-range").is_none_or(|validator| {
        let name = if validator.starts_with(b"\"") { "etag" } else { "last-modified" };
        entry.headers.get(name) == Some(validator)
    });
    if entry.status != 200 || length == 0 || !is_current {
        return None;
    }
    let (unit, range) = request.get_str("range")?.split_once('=')?;
    let (first, last) =
        range.trim().split_once('-').filter(|_| unit.eq_ignore_ascii_case("bytes"))?;
    let number = |digits: &str| control::number(digits.as_bytes());
    let (start, end) = match (first, last) {
        ("", suffix) => (length.saturating_sub(number(suffix)?), length),
        (first, "") => (number(first)?, length),
        (first, last) => {
            let (first, last) = (number(first)?, number(last)?);
            (first <= last).then_some((first, last.saturating_add(1)))?
        }
    };
    Some(start.min(length)..end.min(length))
}

fn push_number(out: &mut Vec<u8>, number: u64) {
    if number >= 10 {
        push_number(out, number / 10);
    }
    out.push(b'0' + (number % 10) as u8);
}
