//! Matches media types against configured ranges, and finds the type of a file name.

use ballast_http::{Headers, RequestHead};

const EVENT_STREAM: &[u8] = b"text/event-stream";

/// Media types such as `text/html`, `text/*` or `application/*+json`.
#[derive(Debug)]
pub(crate) struct MediaTypes {
    /// Each range as the text before its `*`, and the text after it if it has one.
    ranges: Vec<(String, Option<String>)>,
}

impl MediaTypes {
    pub(crate) fn new(ranges: &[impl AsRef<str>]) -> Self {
        let split = |range: &str| match range.split_once('*') {
            Some((start, end)) => (start.to_owned(), Some(end.to_owned())),
            None => (range.to_owned(), None),
        };
        Self { ranges: ranges.iter().map(|range| split(range.as_ref())).collect() }
    }

    /// Whether the message has one of these types. Wildcards do not match event streams, which can stay open for hours.
    pub(crate) fn matches(&self, headers: &Headers) -> bool {
        headers.get("content-type").is_some_and(|value| self.contains(value))
    }

    /// Whether a request shows that its response has one of these types: by the extension of its path, or without one,
    /// by naming the type in `Accept`, as browsers do for pages.
    pub(crate) fn is_expected_by(&self, request: &RequestHead) -> bool {
        match extension(request.path()).as_str() {
            "" => request.headers.list("accept").any(|it| self.contains(it)),
            known => of_extension(known).is_some_and(|it| self.contains(it.as_bytes())),
        }
    }

    fn contains(&self, value: &[u8]) -> bool {
        let media_type = value.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
        let is_event_stream = media_type.eq_ignore_ascii_case(EVENT_STREAM);
        self.ranges.iter().any(|(start, end)| match end {
            None => media_type.eq_ignore_ascii_case(start.as_bytes()),
            Some(end) => {
                !is_event_stream
                    && media_type.len() >= start.len() + end.len()
                    && media_type[..start.len()].eq_ignore_ascii_case(start.as_bytes())
                    && media_type[media_type.len() - end.len()..]
                        .eq_ignore_ascii_case(end.as_bytes())
            }
        })
    }
}

/// The extension in lowercase, or an empty string.
pub(crate) fn extension(path: &[u8]) -> String {
    let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or(path);
    let start = name.iter().rposition(|byte| *byte == b'.').map_or(name.len(), |dot| dot + 1);
    String::from_utf8_lossy(&name[start..]).to_ascii_lowercase()
}

/// The usual media type of files with this [`extension`].
pub(crate) fn of_extension(extension: &str) -> Option<&'static str> {
    match extension {
        // The table of `mime_guess` has obsolete types for these.
        "js" | "mjs" => Some("text/javascript"),
        "m3u8" => Some("application/vnd.apple.mpegurl"),
        "map" => Some("application/json"),
        "otf" => Some("font/otf"),
        "ts" => Some("video/mp2t"),
        "woff" => Some("font/woff"),
        other => mime_guess::from_ext(other).first_raw(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_ignore_case_and_parameters() {
        let types = MediaTypes::new(&["text/*", "application/*+json", "image/svg+xml"]);
        for (value, expected) in [
            ("Text/HTML ; charset=utf-8", true),
            ("application/problem+json", true),
            ("application/json", false),
            ("image/svg+xml", true),
            ("text/event-stream", false),
            ("text", false),
            ("", false),
        ] {
            let headers = Headers::from_iter([("Content-Type", value)]);
            assert_eq!(types.matches(&headers), expected, "{value}");
        }
    }
}
