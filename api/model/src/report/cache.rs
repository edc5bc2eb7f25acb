//! Cache operations of the API: purging and statistics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;
use crate::message;

/// Maximum number of entries in each list of a purge.
pub const PURGE_MAX_COUNT: usize = 256;
/// The longest URL or prefix in a purge, in bytes.
const URL_MAX_BYTES: usize = 8 * 1024;
/// The longest tag in a purge, in bytes.
const TAG_MAX_BYTES: usize = 1024;

/// What to remove from a virtual server's cache: `POST /virtual-servers/{name}/cache/purge`. A response is removed if
/// it matches any entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct PurgeRequest {
    /// URLs as clients request them, including the query (up to 256), such as `https://example.com/a?b=1`. The scheme
    /// and port are ignored. A path without a host, such as `/a`, matches all hosts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub urls: Vec<String>,
    /// URL prefixes (up to 256), such as `https://example.com/images/` or `/images/`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub prefixes: Vec<String>,
    /// Tags from the responses' `Cache-Tag` or `Surrogate-Key` headers (up to 256), ignoring case.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// Whether to remove everything. Cannot be combined with URLs, prefixes or tags.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
    /// Whether to mark the responses as expired instead of removing them. They can then be revalidated, and be served
    /// stale where that is allowed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub soft: bool,
}

impl PurgeRequest {
    /// Reports everything that is invalid.
    pub fn validate(&self, errors: &mut FieldErrors) {
        let is_empty = self.urls.is_empty() && self.prefixes.is_empty() && self.tags.is_empty();
        errors.require(self.all || !is_empty, "all", "required", || {
            message!("cache.purge_nothing", "must be true if no URL, prefix or tag is given")
        });
        errors.require(!self.all || is_empty, "all", "conflict", || {
            message!("cache.purge_all_and_some", "cannot be combined with URLs, prefixes or tags")
        });
        for (field, urls) in [("urls", &self.urls), ("prefixes", &self.prefixes)] {
            errors.count(field, urls.len(), 0, PURGE_MAX_COUNT);
            errors.within(field, |errors| {
                for (i, url) in urls.iter().enumerate().take(PURGE_MAX_COUNT) {
                    errors.length(&i.to_string(), url.len(), 0, URL_MAX_BYTES);
                    errors.require(split_url(url).is_some(), i, "invalid_url", || {
                        message!(
                            "cache.purge_invalid_url",
                            "must be an http or https URL, or a path that starts with /"
                        )
                    });
                    errors.require(!url.ends_with('*'), i, "invalid_url", || {
                        match field {
                            "urls" => message!(
                                "cache.purge_wildcard",
                                "must not end with *; purge by prefix, or write %2A for a literal asterisk"
                            ),
                            _ => message!(
                                "cache.purge_prefix_wildcard",
                                "must not end with *; remove it, because a prefix already matches any suffix"
                            ),
                        }
                    });
                }
            });
        }
        errors.count("tags", self.tags.len(), 0, PURGE_MAX_COUNT);
        errors.within("tags", |errors| {
            for (i, tag) in self.tags.iter().enumerate().take(PURGE_MAX_COUNT) {
                errors.length(&i.to_string(), tag.len(), 1, TAG_MAX_BYTES);
                let is_separator = |c: char| c == ',' || c == ' ' || c.is_control();
                errors.require(!tag.contains(is_separator), i, "invalid_name", || {
                    message!("cache.purge_invalid_tag", "must not contain spaces or commas")
                });
            }
        });
    }
}

/// Splits an entry of a purge into its authority, if it has one, and its path and query, which may be empty.
pub fn split_url(url: &str) -> Option<(Option<&str>, &str)> {
    let url = url.split('#').next().filter(|url| !url.contains(char::is_control))?;
    if url.starts_with('/') {
        return Some((None, url));
    }
    let (scheme, rest) = url.split_once("://")?;
    let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let is_http = scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
    (is_http && !authority.is_empty() && authority.bytes().all(is_allowed))
        .then_some((Some(authority), target))
}

/// The result of a purge that every traffic node has completed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct PurgeReport {
    /// The number of responses that were removed, on all nodes together.
    pub purged_count: u64,
    /// The number of responses that each node removed.
    pub nodes: BTreeMap<String, u64>,
}

/// A virtual server's cache on every traffic node: `GET /virtual-servers/{name}/cache`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CacheReport {
    /// Whether the virtual server or one of its rules has the `cache` filter.
    pub is_configured: bool,
    /// The statistics of each node that responded.
    pub nodes: BTreeMap<String, CacheStats>,
    /// The nodes that did not respond, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unreachable: BTreeMap<String, String>,
}

/// A virtual server's cache on one node. Counters restart with the process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CacheStats {
    /// The number of stored responses.
    pub entry_count: u64,
    /// The memory that they use, in bytes, including responses that are still being received or sent.
    pub used_bytes: u64,
    /// The node's memory limit for all virtual servers together, in bytes.
    pub max_bytes: u64,
    /// How many of the stored responses are on disk.
    #[serde(default)]
    pub disk_entry_count: u64,
    /// The disk space that they use, in bytes.
    #[serde(default)]
    pub disk_used_bytes: u64,
    /// The node's disk limit for all virtual servers together, in bytes. It is 0 if the node has no disk cache.
    #[serde(default)]
    pub disk_max_bytes: u64,
    /// The number of responses and slices that were evicted to make room.
    pub eviction_count: u64,
    /// Requests by result: `hit`, `stale`, `revalidated`, `miss`, `expired` or `bypass`.
    pub requests: BTreeMap<String, u64>,
    /// Responses that could not be stored, by the `detail` of their `Cache-Status` header, such as `no-lifetime`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub not_stored: BTreeMap<String, u64>,
}

impl CacheReport {
    /// The most common reason why responses were not stored, if more were refused than were served from the cache.
    pub fn main_obstacle(&self) -> Option<&str> {
        let mut counts = BTreeMap::<&str, u64>::new();
        for (reason, count) in self.nodes.values().flat_map(|node| &node.not_stored) {
            *counts.entry(reason).or_default() += count;
        }
        let hits = self.nodes.values().filter_map(|node| node.requests.get("hit"));
        let (reason, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        (count > hits.sum()).then_some(reason)
    }
}

/// Of the requests that were looked up, the share (0 to 1) that got a stored response. `None` if there were none.
pub fn hit_ratio(requests: &BTreeMap<String, u64>) -> Option<f64> {
    let sum = |results: &[&str]| results.iter().filter_map(|it| requests.get(*it)).sum::<u64>();
    let (served, fetched) = (sum(&["hit", "stale", "revalidated"]), sum(&["miss", "expired"]));
    (served + fetched > 0).then(|| served as f64 / (served + fetched) as f64)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_purge_must_say_unambiguously_what_it_removes() {
        for (request, expected) in [
            (json!({"all": true}), vec![]),
            (json!({"urls": ["HTTPS://a.test:8443", "/a?b#c"], "tags": ["p:1"]}), vec![]),
            (json!({}), vec!["/all"]),
            (json!({"all": true, "tags": ["a"]}), vec!["/all"]),
            (json!({"urls": ["a.test/x", "/img/*"]}), vec!["/urls/0", "/urls/1"]),
            (json!({"prefixes": [""], "tags": ["a b"]}), vec!["/prefixes/0", "/tags/0"]),
        ] {
            let mut errors = FieldErrors::default();
            PurgeRequest::deserialize(&request).unwrap().validate(&mut errors);
            let pointers: Vec<_> = errors.into_vec().into_iter().map(|it| it.pointer).collect();
            assert_eq!(pointers, expected, "{request}");
        }
    }
}
