//! Entity tags of transformed responses (RFC 9110 §8.8.3).
//!
//! A transformed body is another representation, so its tag gets a suffix: `"abc"` becomes `"abc~gzip"`. The suffix is
//! removed from conditional requests, and restored in the 304 response. Unlike a weak tag, this keeps `If-Match`
//! working. It is never removed from `If-Range`, because members send ranges of the original bytes.

use ballast_http::Headers;

pub(crate) const IF_MATCH: &str = "If-Match";
pub(crate) const IF_NONE_MATCH: &str = "If-None-Match";

/// Appends `suffix` to the response's tag. A malformed tag is removed.
pub(crate) fn add_suffix(headers: &mut Headers, suffix: &str) {
    let Some(tag) = headers.get("etag") else { return };
    match with_suffix(tag, suffix) {
        Some(tag) => headers.set("ETag", tag),
        None => headers.remove("etag"),
    }
}

/// Whether a request has a header that may contain a tag with a suffix.
pub(crate) fn is_conditional(headers: &Headers) -> bool {
    [IF_NONE_MATCH, IF_MATCH, "If-Range"].iter().any(|name| headers.contains(name))
}

/// Whether a tag in the request header `name` has `suffix`.
pub(crate) fn has_suffix(headers: &Headers, name: &str, suffix: &str) -> bool {
    headers.list(name).any(|part| without_suffix(part, suffix).is_some())
}

/// Removes `suffix` from the tags in the request header `name`.
pub(crate) fn strip_suffix(headers: &mut Headers, name: &str, suffix: &str) {
    if !has_suffix(headers, name, suffix) {
        return;
    }
    // A comma inside a tag splits it, but tags contain no spaces, so joining restores it.
    let parts = headers.get_all(name).flat_map(|value| value.split(|byte| *byte == b','));
    let parts: Vec<_> = parts
        .map(|part| match without_suffix(part.trim_ascii_end(), suffix) {
            Some(start) => [start, b"\""].concat(),
            None => part.to_vec(),
        })
        .collect();
    headers.set(name, parts.join(&b','));
}

/// Asks for the whole content if the client wants to resume a body that was transformed.
pub(crate) fn cancel_range(headers: &mut Headers, suffix: &str) {
    if headers.get("if-range").is_some_and(|tag| without_suffix(tag, suffix).is_some()) {
        headers.remove("if-range");
        headers.remove("range");
    }
}

/// The tags that a request's `If-None-Match` had before suffixes were removed.
#[derive(Debug, Default)]
pub(crate) struct CachedTags(Vec<u8>);

impl CachedTags {
    pub(crate) fn of(headers: &Headers) -> Self {
        Self(headers.get_all(IF_NONE_MATCH).flatten().copied().collect())
    }

    /// Whether the request had no tags.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the client has the representation whose tag is that of `response` with `suffix`.
    pub(crate) fn contains(&self, response: &Headers, suffix: &str) -> bool {
        let tag = response.get("etag").map(|tag| tag.strip_prefix(b"W/").unwrap_or(tag));
        let tag = tag.and_then(|tag| with_suffix(tag, suffix));
        tag.is_some_and(|tag| self.0.windows(tag.len()).any(|window| window == tag))
    }
}

fn with_suffix(tag: &[u8], suffix: &str) -> Option<Vec<u8>> {
    Some([tag.strip_suffix(b"\"")?, suffix.as_bytes(), b"\""].concat())
}

/// The tag up to `suffix`, without the closing quote.
fn without_suffix<'a>(tag: &'a [u8], suffix: &str) -> Option<&'a [u8]> {
    tag.strip_suffix(b"\"")?.strip_suffix(suffix.as_bytes())
}
