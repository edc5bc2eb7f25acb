//! Keeps recent failed, denied and slow requests in memory, so that they can be found afterward.
//!
//! Each worker has a fixed number of slots. Requests are queued by site or virtual server, and by class. When the slots
//! are full, the longest queue gives up its oldest request. So a scan that causes thousands of 404s on one site displaces
//! neither that site's 503s nor another site's requests.
//!
//! Invariant: a search takes no lock that a worker needs, and no query string or header is ever stored.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::ArcSwapOption;
use ballast_model::requests::{RequestSearch, SLOW_MS};
use ballast_model::spec::site;
use serde::{Deserialize, Serialize};

use super::{json, matches};
use crate::access_log::{AccessRecord, HeaderValues};
use crate::outcome::Outcome;
use crate::reason::FailureReason;

/// The most requests that one queue of one worker takes per second. It limits the cost of a flood.
const RATE_MAX_PER_S: u32 = 100;
/// Longer paths, hosts and details are truncated to this many bytes.
const TEXT_MAX_BYTES: usize = 512;

/// The recent requests of a node.
#[derive(Debug)]
pub struct RecentRequests {
    /// One for each worker, allocated when that worker first keeps a request.
    shards: Box<[OnceLock<Shard>]>,
    slot_count: usize,
    hasher: RandomState,
}

/// A search, as one node sends it to the others.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecentQuery {
    /// The conditions.
    pub search: RequestSearch,
    /// If set, only requests to these virtual servers and sites (`site:NAME`) match. Each has its creation time in ms,
    /// because earlier requests were for another resource of the same name.
    pub frontends: Option<BTreeMap<String, u64>>,
}

/// A request that a search has found.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FoundRequest {
    /// When it began, in ms since the Unix epoch.
    pub time_ms: u64,
    /// Its access log record, as a JSON object.
    pub json: String,
}

#[derive(Debug)]
struct Shard {
    slots: Box<[ArcSwapOption<StoredRequest>]>,
    /// Only the shard's worker takes this lock.
    queues: Mutex<Queues>,
    skipped_count: AtomicU64,
}

/// Decides which slot a request gets.
#[derive(Debug, Default)]
struct Queues {
    by_key: HashMap<u64, Queue>,
    /// How many requests have been given a slot.
    sequence: usize,
}

#[derive(Debug, Default)]
struct Queue {
    /// The sequence number and the slot of each request, oldest first.
    entries: VecDeque<(usize, usize)>,
    /// The current second, and how many requests the queue has taken in it.
    rate: (u64, u32),
}

/// A request as JSON, with the fields that a search can test.
#[derive(Debug)]
struct StoredRequest {
    json: Box<str>,
    time_ms: u64,
    client: SocketAddr,
    status: u16,
    reason: Option<FailureReason>,
    total_us: u64,
    trace_id: u128,
    request_id: Box<[u8]>,
    host: Box<[u8]>,
    path: Box<[u8]>,
    /// The virtual server, site, pool and member.
    names: [Box<str>; 4],
}

impl RecentRequests {
    pub(super) fn new(max_count: usize, worker_count: usize) -> Self {
        let worker_count = worker_count.max(1);
        Self {
            shards: (0..worker_count).map(|_| OnceLock::new()).collect(),
            slot_count: max_count.div_ceil(worker_count),
            hasher: RandomState::new(),
        }
    }

    /// Whether an HTTP request with this result is kept. `waited_us` is the time until its response began.
    #[inline]
    pub fn keeps(status: u16, grpc_status: Option<u8>, has_reason: bool, waited_us: u64) -> bool {
        status >= 400
            || has_reason
            || waited_us >= SLOW_MS * 1_000
            || grpc_status.is_some_and(|status| status != 0)
    }

    /// Keeps the record if it is one of a failed, denied or slow request.
    pub(super) fn offer(&self, worker: usize, record: &AccessRecord<'_>, now_ms: u64) {
        let AccessRecord { status, grpc_status, reason, .. } = *record;
        // A long connection, download or tunnel is not a slow request.
        let waited_us = record.phases.us(crate::Phase::FirstByte).unwrap_or(match status {
            0 | 101 => 0,
            _ => record.total_us,
        });
        if !Self::keeps(status, grpc_status, reason.is_some(), waited_us) {
            return;
        }
        let outcome = Outcome::of_request(status, reason).with_grpc_status(grpc_status);
        let has_failed = status >= 500 || outcome == Outcome::Failed;
        let class = (has_failed, !has_failed && Self::keeps(status, None, reason.is_some(), 0));
        let key = self.hasher.hash_one((record.virtual_server, record.site, class));
        let shard = self.shards[worker % self.shards.len()].get_or_init(|| Shard {
            slots: (0..self.slot_count).map(|_| ArcSwapOption::empty()).collect(),
            queues: Mutex::default(),
            skipped_count: AtomicU64::new(0),
        });
        let mut queues = shard.queues.lock().unwrap_or_else(PoisonError::into_inner);
        match queues.claim(key, now_ms / 1_000, self.slot_count) {
            Some(slot) => shard.slots[slot].store(Some(Arc::new(StoredRequest::new(record)))),
            None => drop(shard.skipped_count.fetch_add(1, Relaxed)),
        }
    }

    /// The matching requests, newest first. There is one more than the limit if more match.
    pub fn search(&self, query: &RecentQuery) -> Vec<FoundRequest> {
        let slots = self.shards.iter().filter_map(OnceLock::get).flat_map(|shard| &shard.slots);
        let stored = slots.filter_map(ArcSwapOption::load_full);
        let mut found: Vec<_> = stored.filter(|it| it.matches(query)).collect();
        found.sort_by_key(|it| Reverse(it.time_ms));
        found.truncate(query.search.limit as usize + 1);
        let found = found.iter();
        found.map(|it| FoundRequest { time_ms: it.time_ms, json: it.json.to_string() }).collect()
    }

    /// How many requests were not kept because too many arrived in one second.
    pub fn skipped_total(&self) -> u64 {
        let shards = self.shards.iter().filter_map(OnceLock::get);
        shards.map(|shard| shard.skipped_count.load(Relaxed)).sum()
    }
}

impl Queues {
    /// The slot for a new request in the queue `key`, or `None` if that queue has reached its rate.
    fn claim(&mut self, key: u64, second: u64, slot_count: usize) -> Option<usize> {
        let queue = self.by_key.entry(key).or_default();
        let taken_count = if queue.rate.0 == second { queue.rate.1 } else { 0 };
        if taken_count >= RATE_MAX_PER_S {
            return None;
        }
        queue.rate = (second, taken_count + 1);
        let slot = if self.sequence < slot_count { self.sequence } else { self.evict(key)? };
        self.by_key.entry(key).or_default().entries.push_back((self.sequence, slot));
        self.sequence += 1;
        Some(slot)
    }

    /// Frees the oldest slot of the longest queue, for a request in the queue `own`.
    fn evict(&mut self, own: u64) -> Option<usize> {
        let (&key, queue) = self.by_key.iter_mut().max_by_key(|(key, queue)| {
            let length = queue.entries.len();
            (length, **key == own && length > 1, Reverse(queue.entries.front().copied()))
        })?;
        let (_, slot) = queue.entries.pop_front()?;
        if queue.entries.is_empty() && key != own {
            self.by_key.remove(&key);
        }
        Some(slot)
    }
}

impl StoredRequest {
    fn new(record: &AccessRecord<'_>) -> Self {
        let path = record.uri.split(|byte| matches!(byte, b'?' | b'#')).next().unwrap_or_default();
        let path = if path.starts_with(b"/") { path } else { without_user_info(path) };
        let path = super::mask::target(path);
        let record = AccessRecord {
            uri: truncated(&path),
            host: truncated(without_user_info(record.host)),
            method: truncated(record.method),
            request_id: truncated(record.request_id),
            detail: &record.detail[..record.detail.floor_char_boundary(TEXT_MAX_BYTES)],
            request_headers: HeaderValues::default(),
            response_headers: HeaderValues::default(),
            ..*record
        };
        let member = record.member.unwrap_or_default();
        Self {
            json: json(&record).into(),
            time_ms: record.time_ms,
            client: record.client,
            status: record.status,
            reason: record.reason,
            total_us: record.total_us,
            trace_id: record.trace_id,
            request_id: record.request_id.into(),
            host: record.host.into(),
            path: record.uri.into(),
            names: [record.virtual_server, record.site, record.pool, member].map(Box::from),
        }
    }

    fn matches(&self, RecentQuery { search, frontends }: &RecentQuery) -> bool {
        let [virtual_server, site, pool, member] = &self.names;
        let record = AccessRecord {
            site,
            pool,
            member: Some(member),
            status: self.status,
            reason: self.reason,
            uri: &self.path,
            total_us: self.total_us,
            ..AccessRecord::new(self.time_ms, virtual_server, self.client)
        };
        let has_id = |id: &str| {
            self.request_id.eq_ignore_ascii_case(id.as_bytes())
                || self.trace_id != 0 && u128::from_str_radix(id, 16) == Ok(self.trace_id)
                // The WAF's block page shows the visitor an ID of its own.
                || self.reason == Some(FailureReason::WafBlocked) && self.json.contains(&format!(" id={id} "))
        };
        let has_host = |host: &str| match self.host.split_at_checked(host.len()) {
            Some((name, [] | [b':', ..])) => name.eq_ignore_ascii_case(host.as_bytes()),
            _ => false,
        };
        let is_in = |frontends: &BTreeMap<String, u64>| {
            let has = |key: &str| frontends.get(key).is_some_and(|since| *since <= self.time_ms);
            has(virtual_server) || !site.is_empty() && has(&site::key(site))
        };
        matches(&search.filter, &record)
            && search.request_id.as_deref().is_none_or(has_id)
            && search.host.as_deref().is_none_or(has_host)
            && frontends.as_ref().is_none_or(is_in)
    }
}

/// What follows the last `@`. An absolute URL or an invalid `Host` header can have a password before it.
fn without_user_info(text: &[u8]) -> &[u8] {
    text.rsplit(|byte| *byte == b'@').next().unwrap_or_default()
}

fn truncated(text: &[u8]) -> &[u8] {
    &text[..text.len().min(TEXT_MAX_BYTES)]
}

#[cfg(test)]
mod tests;
