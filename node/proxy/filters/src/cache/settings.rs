//! The filter's settings, with what is derived from them.

use std::sync::Arc;

use ballast_model::spec::filters::cache::{Cache, CacheTtl};

use super::key;
use super::query::QueryRules;

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) cache: Cache,
    /// A hash of the settings that decide what is stored. It is part of the key, so that a response is never served
    /// under settings that would not have stored it. Keys are stored on disk, so it is the same in every build.
    pub(super) fingerprint: [u8; 8],
    pub(super) query: Arc<QueryRules>,
    pub(super) shares_despite_cookies: bool,
    pub(super) has_overrides: bool,
    pub(super) max_object_bytes: usize,
}

impl Settings {
    pub(super) fn new(cache: &Cache, node_max_bytes: usize) -> Result<Self, String> {
        let ignores_cookies = cache.ignores_all_cookies();
        let cookies = (!ignores_cookies).then_some(&cache.ignore_cookie_names);
        let deciding = (&cache.key, &cache.default_ttl, &cache.overrides, cookies);
        let deciding = serde_json::to_vec(&deciding).map_err(|error| error.to_string())?;
        let keys = |name| cache.key.headers.iter().any(|it| it.eq_ignore_ascii_case(name));
        Ok(Self {
            cache: cache.clone(),
            fingerprint: key::digest(&deciding),
            query: Arc::new(QueryRules::new(&cache.key)),
            shares_despite_cookies: ignores_cookies || keys("cookie"),
            has_overrides: cache.has_overrides(),
            // One response must not displace most of the cache.
            max_object_bytes: (cache.max_object_bytes as usize).min(node_max_bytes / 4),
        })
    }
}

/// The lifetime in the first entry that lists `status`.
pub(super) fn ttl_ms(entries: &[CacheTtl], status: u16) -> Option<u64> {
    let entry = entries.iter().find(|it| it.statuses.iter().any(|range| range.contains(status)))?;
    Some(u64::from(entry.ttl_s) * 1_000)
}
