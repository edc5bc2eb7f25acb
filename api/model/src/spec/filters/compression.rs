//! Settings of the compression filter.

use std::collections::BTreeSet;

use super::FilterSettings;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::syntax;

/// Default limit for the size of a decompressed response body, in bytes.
pub const DECOMPRESS_DEFAULT_MAX_BYTES: u64 = 256 << 20;

/// Maximum number of entries in `content_types`.
const CONTENT_TYPE_MAX_COUNT: usize = 128;

const DEFAULT_CONTENT_TYPES: [&str; 13] = [
    "text/*",
    "application/javascript",
    "application/x-javascript",
    "application/json",
    "application/*+json",
    "application/x-ndjson",
    "application/xml",
    "application/*+xml",
    "application/wasm",
    "image/svg+xml",
    "image/x-icon",
    "font/otf",
    "font/ttf",
];

/// Compresses responses as they are streamed, with the best coding in the client's `Accept-Encoding`. Partial content,
/// gRPC, responses that are already encoded and messages with `Cache-Control: no-transform` are left unchanged.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Compression {
    /// Content codings to offer. The client's highest q-value wins, and this order breaks ties. May be empty if
    /// `decompress` is set.
    #[field(default = vec![ContentCoding::Zstd, ContentCoding::Brotli, ContentCoding::Gzip])]
    pub algorithms: Vec<ContentCoding>,
    /// Media types to compress (1 to 128), such as `application/json`, `text/*` or `application/*+json`. Event streams
    /// are compressed only if `text/event-stream` itself is listed.
    #[field(default = DEFAULT_CONTENT_TYPES.map(str::to_owned).into())]
    pub content_types: Vec<String>,
    /// Responses with a smaller `Content-Length` are not compressed, in bytes. Responses of unknown length are always
    /// compressed.
    #[field(default = 1024, range = 0..=1 << 30)]
    pub min_bytes: u64,
    /// When to compress for a request that came through a proxy, which is one with a `Via` header, like `gzip_proxied` in
    /// nginx. One matching condition is enough. If empty, such requests get no compression.
    #[field(default = vec![ProxiedCondition::Any])]
    pub proxied: Vec<ProxiedCondition>,
    /// Compression level for `gzip` and `deflate`. Higher levels are slower and give smaller responses.
    #[field(default = 1, range = 1..=9)]
    pub gzip_level: u8,
    /// Compression level for `brotli`. Higher levels are slower and give smaller responses.
    #[field(default = 4, range = 1..=6)]
    pub brotli_level: u8,
    /// Compression level for `zstd`. Higher levels are slower and give smaller responses.
    #[field(default = 1, range = 1..=9)]
    pub zstd_level: u8,
    /// Whether to decompress a response of any media type if the client does not accept its content coding.
    pub decompress: bool,
    /// Maximum size of a decompressed response body, in bytes. A larger response is aborted.
    #[field(default = DECOMPRESS_DEFAULT_MAX_BYTES, range = 1 << 10..=1 << 40)]
    pub decompress_max_bytes: u64,
}

/// A condition under which the response to a proxy is compressed.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProxiedCondition {
    /// Always.
    Any,
    /// The request has `Authorization`.
    Auth,
    /// The response's `Expires` is invalid, or not later than its `Date`.
    Expired,
    /// The response has `Cache-Control: no-cache`.
    NoCache,
    /// The response has `Cache-Control: no-store`.
    NoStore,
    /// The response has `Cache-Control: private`.
    Private,
    /// The response has no `Last-Modified`.
    NoLastModified,
    /// The response has no `ETag`.
    NoEtag,
}

/// An HTTP content coding. `brotli` is `br` in HTTP headers.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ContentCoding {
    /// Zstandard (RFC 8878).
    Zstd,
    /// Brotli (RFC 7932).
    #[serde(alias = "br")]
    Brotli,
    /// gzip (RFC 1952).
    Gzip,
    /// The zlib format (RFC 1950).
    Deflate,
}

impl ContentCoding {
    /// All codings.
    pub const ALL: [Self; 4] = [Self::Zstd, Self::Brotli, Self::Gzip, Self::Deflate];

    /// The name in `Accept-Encoding` and `Content-Encoding`.
    pub fn token(self) -> &'static str {
        match self {
            Self::Zstd => "zstd",
            Self::Brotli => "br",
            Self::Gzip => "gzip",
            Self::Deflate => "deflate",
        }
    }
}

impl FilterSettings for Compression {
    fn validate(&self, errors: &mut FieldErrors) {
        let min_count = usize::from(!self.decompress);
        errors.count("algorithms", self.algorithms.len(), min_count, ContentCoding::ALL.len());
        let distinct: BTreeSet<_> = self.algorithms.iter().collect();
        errors.require(distinct.len() == self.algorithms.len(), "algorithms", "duplicate", || {
            message!("compression.duplicate_algorithm", "must not list an algorithm twice")
        });
        validate_content_types(errors, &self.content_types);
        let distinct: BTreeSet<_> = self.proxied.iter().collect();
        errors.require(distinct.len() == self.proxied.len(), "proxied", "duplicate", || {
            message!("compression.duplicate_condition", "must not list a condition twice")
        });
        let has_effect = distinct.len() == 1 || !distinct.contains(&ProxiedCondition::Any);
        errors.require(has_effect, "proxied", "conflict", || {
            message!("compression.any_with_others", "must not combine any with other conditions")
        });
    }
}

pub(super) fn validate_content_types(errors: &mut FieldErrors, ranges: &[String]) {
    errors.count("content_types", ranges.len(), 1, CONTENT_TYPE_MAX_COUNT);
    errors.within("content_types", |errors| {
        for (i, range) in ranges.iter().enumerate().take(CONTENT_TYPE_MAX_COUNT) {
            syntax::media_range(errors, &i.to_string(), range);
            errors.length(&i.to_string(), range.len(), 0, 256);
        }
    });
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use crate::base::settings::Settings;
    use crate::base::validate::FieldErrors;
    use crate::spec::filters::Filters;

    /// The pointers of the validation errors in a `filters` object.
    pub(crate) fn invalid_fields(filters: Value) -> Vec<String> {
        let mut errors = FieldErrors::default();
        let filters = serde_json::from_value::<Filters>(filters).unwrap();
        filters.check_limits(&mut errors);
        filters.validate(&mut errors);
        errors.into_vec().into_iter().map(|error| error.pointer).collect()
    }

    #[test]
    fn compression_needs_distinct_algorithms_and_valid_levels() {
        let check = |settings: Value| invalid_fields(json!({"compression": settings}));
        assert!(check(json!({})).is_empty());
        assert!(check(json!({"algorithms": [], "decompress": true})).is_empty());
        assert_eq!(check(json!({"algorithms": []})), ["/compression/algorithms"]);
        assert_eq!(check(json!({"algorithms": ["br", "brotli"]})), ["/compression/algorithms"]);
        assert_eq!(check(json!({"proxied": ["any", "auth"]})), ["/compression/proxied"]);
        assert_eq!(check(json!({"brotli_level": 11})), ["/compression/brotli_level"]);
        assert_eq!(check(json!({"content_types": ["html"]})), ["/compression/content_types/0"]);
    }
}
