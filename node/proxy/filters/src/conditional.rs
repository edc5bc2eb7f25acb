//! Evaluates `If-None-Match` and `If-Modified-Since` for a response that is at hand (RFC 9110 §13.1).

use ballast_http::{Headers, ResponseHead};

use crate::cache::control;

/// The request headers that can result in a 304 response.
pub(crate) const HEADERS: [&str; 2] = ["if-none-match", "if-modified-since"];

/// Whether the client has the response already. `date` is the response header that says when it was modified.
pub(crate) fn is_not_modified(request: &Headers, response: &Headers, date: &str) -> bool {
    fn opaque(tag: &[u8]) -> &[u8] {
        tag.strip_prefix(b"W/").unwrap_or(tag)
    }
    if request.contains("if-none-match") {
        let current = response.get("etag").map(opaque);
        let mut tags = request.get_all("if-none-match").flat_map(control::elements);
        return tags.any(|tag| tag == b"*" || Some(opaque(tag)) == current);
    }
    let since_ms = control::date_ms(request, "if-modified-since");
    let times = control::date_ms(response, date).zip(since_ms);
    times.is_some_and(|(modified_ms, since_ms)| modified_ms <= since_ms)
}

/// Turns the head of a full response into that of a 304 response (RFC 9110 §15.4.5).
pub(crate) fn make_not_modified(head: &mut ResponseHead) {
    head.status = 304;
    for name in ["content-type", "content-encoding", "content-language"] {
        head.headers.remove(name);
    }
}
