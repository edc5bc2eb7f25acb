//! Settings of the compression filter.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::FilterSettings;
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Compression {
    /// Content codings to offer. The client's highest q-value wins, and this order breaks ties. May be empty if
    /// `decompress` is set.
    pub algorithms: Vec<ContentCoding>,
    /// Media types to compress (1 to 128), such as `application/json`, `text/*` or `application/*+json`. Event streams
    /// are compressed only if `text/event-stream` itself is listed.
    pub content_types: Vec<String>,
    /// Responses with a smaller `Content-Length` are not compressed, in bytes (0 to 1 GiB). Responses of unknown length
    /// are always compressed.
    pub min_bytes: u64,
    /// When to compress for a request that came through a proxy, which is one with a `Via` header, like `gzip_proxied` in
    /// nginx. One matching condition is enough. If empty, such requests get no compression.
    pub proxied: Vec<ProxiedCondition>,
    /// Compression level for `gzip` and `deflate`, from 1 (fastest) to 9 (smallest).
    pub gzip_level: u8,
    /// Compression level for `brotli`, from 1 (fastest) to 6 (smallest).
    pub brotli_level: u8,
    /// Compression level for `zstd`, from 1 (fastest) to 9 (smallest).
    pub zstd_level: u8,
    /// Whether to decompress a response of any media type if the client does not accept its content coding.
    pub decompress: bool,
    /// Maximum size of a decompressed response body, in bytes (1 KiB to 1 TiB). A larger response is aborted.
    pub decompress_max_bytes: u64,
}

impl Default for Compression {
    fn default() -> Self {
        Self {
            algorithms: vec![ContentCoding::Zstd, ContentCoding::Brotli, ContentCoding::Gzip],
            content_types: DEFAULT_CONTENT_TYPES.map(str::to_owned).into(),
            min_bytes: 1024,
            proxied: vec![ProxiedCondition::Any],
            gzip_level: 1,
            brotli_level: 4,
            zstd_level: 1,
            decompress: false,
            decompress_max_bytes: DECOMPRESS_DEFAULT_MAX_BYTES,
        }
    }
}

/// A condition under which the response to a proxy is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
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
        errors.range("min_bytes", self.min_bytes, 0, 1 << 30);
        errors.range("gzip_level", self.gzip_level, 1, 9);
        errors.range("brotli_level", self.brotli_level, 1, 6);
        errors.range("zstd_level", self.zstd_level, 1, 9);
        errors.range("decompress_max_bytes", self.decompress_max_bytes, 1 << 10, 1 << 40);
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

    use crate::base::validate::FieldErrors;
    use crate::spec::filters::Filters;

    /// The pointers of the validation errors in a `filters` object.
    pub(crate) fn invalid_fields(filters: Value) -> Vec<String> {
        let mut errors = FieldErrors::default();
        serde_json::from_value::<Filters>(filters).unwrap().validate(&mut errors);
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
