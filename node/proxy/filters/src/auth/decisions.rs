//! Each worker's cache of the requests that a forward authentication service has admitted.
//!
//! Invariant: the key is a hash of the subrequest, so it covers whatever the service may have based its decision on. The
//! cache holds no credentials of clients.

use std::cell::RefCell;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use aws_lc_rs::digest;
use ballast_http::{Headers, RequestHead};
use ballast_model::spec::filters::auth::ForwardAuthCache;
use ballast_telemetry::prometheus::{Metrics, families};

/// The size of each of a worker's two generations.
const GENERATION_MAX_BYTES: usize = 4 * 1024 * 1024;
const DECISION_MAX_BYTES: usize = 64 * 1024;
/// The estimated size of an entry without its headers, including the table's unused slots.
const OVERHEAD_BYTES: usize = 256;
/// These differ between requests or URLs, and say nothing about the client.
const TRACING_HEADERS: [&str; 5] = ["traceparent", "tracestate", "x-request-id", "via", "cdn-loop"];

pub(super) type Key = [u8; digest::SHA256_OUTPUT_LEN];

/// How the requests of all `forward_auth` filters with a cache were decided.
#[derive(Debug, Default)]
pub struct DecisionCounters {
    hit: AtomicU64,
    stored: AtomicU64,
    not_stored: AtomicU64,
}

impl DecisionCounters {
    /// Writes `ballast_forward_auth_cache_requests_total`.
    pub fn write_metrics(&self, metrics: &mut Metrics) {
        let mut family = metrics.family(families::FORWARD_AUTH_CACHE_REQUESTS_TOTAL);
        for (result, count) in
            [("hit", &self.hit), ("stored", &self.stored), ("not_stored", &self.not_stored)]
        {
            family.sample(&[("result", result)], count.load(Relaxed));
        }
    }
}

/// The decisions of one compiled filter. Another filter, or the same one with new settings, never finds them.
#[derive(Debug)]
pub(super) struct DecisionCache {
    pub(super) settings: ForwardAuthCache,
    id: u64,
    counters: Arc<DecisionCounters>,
}

impl DecisionCache {
    pub(super) fn new(settings: ForwardAuthCache, counters: &Arc<DecisionCounters>) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self { settings, id: NEXT_ID.fetch_add(1, Relaxed), counters: Arc::clone(counters) }
    }

    pub(super) fn key(&self, virtual_server: &str, subrequest: &RequestHead) -> Key {
        let mut hash = digest::Context::new(&digest::SHA256);
        hash.update(&self.id.to_le_bytes());
        let headers = subrequest.headers.iter().filter(|(name, _)| {
            !TRACING_HEADERS.iter().any(|it| name.eq_ignore_ascii_case(it.as_bytes()))
        });
        for part in headers.flat_map(<[_; 2]>::from).chain([virtual_server.as_bytes()]) {
            hash.update(&part.len().to_le_bytes());
            hash.update(part);
        }
        let hash = hash.finish();
        std::array::from_fn(|at| hash.as_ref()[at])
    }

    /// The identity headers with which the service admitted the same request.
    pub(super) fn find(&self, key: &Key, now_ms: u64) -> Option<Headers> {
        STORE.with_borrow(|store| {
            let decision = store.young.get(key).or_else(|| store.old.get(key));
            let decision = decision.filter(|it| it.valid_ms.contains(&now_ms))?;
            self.counters.hit.fetch_add(1, Relaxed);
            Some(decision.identity.clone())
        })
    }

    /// Stores the `identity` of an admitted request, if the service's `response` allows it.
    pub(super) fn admit(&self, key: Key, asked_at_ms: u64, response: &Headers, identity: Headers) {
        let lifetime_ms = u64::from(lifetime_s(response).min(self.settings.ttl_s)) * 1_000;
        let bytes = OVERHEAD_BYTES + identity.capacity_bytes();
        if lifetime_ms == 0 || bytes > DECISION_MAX_BYTES {
            return self.forget(&key);
        }
        self.counters.stored.fetch_add(1, Relaxed);
        STORE.with_borrow_mut(|store| {
            if store.young_bytes + bytes > GENERATION_MAX_BYTES {
                (store.old, store.young_bytes) = (std::mem::take(&mut store.young), 0);
            }
            store.young_bytes += bytes;
            let valid_ms = asked_at_ms..asked_at_ms + lifetime_ms;
            store.young.insert(key, Decision { valid_ms, identity });
        });
    }

    /// Records a response that cannot be reused. It also ends a decision that a concurrent request has stored.
    pub(super) fn forget(&self, key: &Key) {
        self.counters.not_stored.fetch_add(1, Relaxed);
        STORE.with_borrow_mut(|store| {
            store.young.remove(key);
            store.old.remove(key);
        });
    }
}

struct Decision {
    /// It has a start because the clock can be set back.
    valid_ms: Range<u64>,
    identity: Headers,
}

/// When the young generation is full, it replaces the old one. That evicts the oldest decisions without a list or timer.
#[derive(Default)]
struct Store {
    young: HashMap<Key, Decision>,
    old: HashMap<Key, Decision>,
    young_bytes: usize,
}

thread_local! {
    static STORE: RefCell<Store> = RefCell::default();
}

/// The longest time that the service allows. `private` is no obstacle, because the key identifies the client.
fn lifetime_s(response: &Headers) -> u32 {
    // The service may have replaced the session that the request carried.
    if response.contains("set-cookie") || response.list("vary").any(|it| it == b"*") {
        return 0;
    }
    let limits = response.list("cache-control").filter_map(|directive| {
        let directive = String::from_utf8_lossy(directive).to_ascii_lowercase();
        let (name, value) = directive.split_once('=').unwrap_or((&directive, ""));
        match name.trim() {
            "no-store" | "no-cache" => Some(0),
            "max-age" | "s-maxage" => Some(value.trim_matches('"').parse().unwrap_or(0)),
            _ => None,
        }
    });
    limits.min().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
