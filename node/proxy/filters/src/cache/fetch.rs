//! A request that needs a member: collapsing, revalidation, and what happens to the response.
//!
//! A [`Fetch`] owns everything that it needs, so it can continue in the background after its exchange has ended.

use std::sync::Arc;
use std::time::Duration;

use ballast_http::{Method, RequestHead, Response, ResponseHead};
use tokio::time::{Instant, timeout};

use super::CacheFilter;
use super::control;
use super::entry::{Entry, Origin, Settings};
use super::fill::Fill;
use super::flight::{Flight, Joined};
use super::key::Key;
use super::partition::{CacheResult, Charge, Partition};
use super::request::RequestFacts;
use super::respond::{Forwarded, Status};
use super::store::{CacheStore, Lookup, Version};
use crate::{Context, Upstream};

/// How long a background fetch waits for the response head, in ms.
const BACKGROUND_HEAD_TIMEOUT_MS: u64 = 60_000;
/// How long it then waits for the whole body.
const BACKGROUND_BODY_TIMEOUT: Duration = Duration::from_secs(120);

/// The statuses that `stale-if-error` applies to (RFC 5861 §4).
pub(super) fn is_error(status: u16) -> bool {
    matches!(status, 500 | 502 | 503 | 504)
}

pub(super) struct Fetch {
    pub(super) settings: Arc<Settings>,
    pub(super) store: Arc<CacheStore>,
    pub(super) partition: Arc<Partition>,
    key: Key,
    /// The request as the member would get it without the cache.
    pub(super) request: RequestHead,
    pub(super) facts: RequestFacts,
    /// The stored response that matches the request.
    pub(super) stored: Option<Arc<Entry>>,
    has_other_variant: bool,
    /// Identifies the expected response, as far as `Vary` is known.
    id: u64,
    /// `None` until the request has been counted toward `min_uses`.
    has_enough_uses: Option<bool>,
    flight: Option<Flight>,
    version: Version,
    sent_ms: u64,
    /// Whether the request carries the validators of `stored`.
    is_revalidating: bool,
}

impl Fetch {
    /// The size limit of one response. It must not displace most of a team's quota either.
    pub(super) fn max_object_bytes(&self) -> usize {
        let of_quota =
            self.partition.quota.load().as_ref().map_or(usize::MAX, |it| it.max_bytes / 4);
        self.settings.max_object_bytes.min(of_quota)
    }

    pub(super) fn new(
        filter: &CacheFilter,
        partition: &Arc<Partition>,
        key: Key,
        request: &RequestHead,
        facts: RequestFacts,
    ) -> Self {
        Self {
            settings: Arc::clone(&filter.settings),
            store: Arc::clone(&filter.store),
            partition: Arc::clone(partition),
            key,
            request: request.clone(),
            facts,
            stored: None,
            has_other_variant: false,
            id: 0,
            has_enough_uses: None,
            flight: None,
            version: Version::default(),
            sent_ms: 0,
            is_revalidating: false,
        }
    }

    pub(super) fn look_up(&mut self) {
        let headers = &self.request.headers;
        let found = self.store.look_up(&self.key, headers, false).usable_for(&self.facts);
        let vary = match &found {
            Lookup::Match(it) | Lookup::OtherVariant(it) => Some(it.vary.of_request(headers)),
            Lookup::Nothing => None,
        };
        self.id = self.store.hash((&self.key.bytes, vary));
        self.has_other_variant = matches!(found, Lookup::OtherVariant(_));
        self.stored = if let Lookup::Match(entry) = found { Some(entry) } else { None };
    }

    /// Requests with cookies have their own hints, because their responses are uncacheable more often.
    fn hint_id(&self) -> u64 {
        self.id ^ u64::from(self.facts.has_cookies)
    }

    /// Counts the request toward `min_uses`, once.
    pub(super) fn count_use(&mut self, now_ms: u64) {
        if self.has_enough_uses.is_none() {
            let min_uses = self.settings.cache.min_uses;
            let is_exempt = min_uses == 1 || self.stored.is_some();
            self.has_enough_uses =
                Some(is_exempt || self.store.hints.count_use(self.hint_id(), now_ms) >= min_uses);
        }
    }

    fn may_store(&self) -> bool {
        self.request.method == Method::GET
            && !self.facts.control.no_store
            && self.has_enough_uses != Some(false)
    }

    /// Whether the request has yet to join a flight, and could use the response of another request.
    pub(super) fn may_collapse(&self, now_ms: u64) -> bool {
        self.flight.is_none()
            && !self.facts.forces_revalidation()
            && self.stored.as_ref().is_none_or(|entry| entry.lifetime.fresh_ms > 0)
            && !self.store.hints.is_uncacheable(self.hint_id(), now_ms)
    }

    /// Whether `entry` can be served while this request refreshes it. That needs a response that can be stored.
    pub(super) fn may_refresh(&self, entry: &Entry, now_ms: u64) -> bool {
        self.facts.accepts_while_revalidating(entry, now_ms)
            && !self.store.hints.is_uncacheable(self.hint_id(), now_ms)
    }

    pub(super) fn join(&mut self) -> Joined {
        let flights = self.store.flights(&self.key);
        if !self.may_store() {
            return flights.follow(self.id).map_or(Joined::Alone, Joined::Follower);
        }
        match flights.lead(self.id) {
            Ok(flight) => {
                self.flight = Some(flight);
                Joined::Leader
            }
            Err(waiter) => Joined::Follower(waiter),
        }
    }

    /// Sets the hit-for-miss marker, so that later requests do not wait for each other.
    pub(super) fn stop_collapsing(&self, now_ms: u64) {
        self.store.hints.mark_uncacheable(self.hint_id(), now_ms);
    }

    /// Replaces the client's validators in `head` with those of the stored response (RFC 9111 §4.3.1).
    pub(super) fn prepare(&mut self, head: &mut RequestHead, now_ms: u64) {
        (self.version, self.sent_ms) = (self.store.version(&self.partition, &self.key), now_ms);
        self.is_revalidating = false;
        let Some(stored) = self.stored.as_ref().filter(|_| !self.facts.control.no_store) else {
            return;
        };
        let validators = [("If-None-Match", "etag"), ("If-Modified-Since", "last-modified")]
            .map(|(name, validator)| (name, stored.headers.get(validator)));
        self.is_revalidating = validators.iter().any(|(_, value)| value.is_some());
        for (name, value) in validators.into_iter().filter(|_| self.is_revalidating) {
            head.headers.remove(name);
            if let Some(value) = value {
                head.headers.append(name, value);
            }
        }
    }

    /// The status if the member's response is passed on.
    pub(super) fn status(&self) -> Status {
        let (result, forwarded) = match &self.stored {
            Some(entry) if entry.result_at(self.sent_ms) == CacheResult::Hit => {
                (CacheResult::Expired, Forwarded::Request)
            }
            Some(_) => (CacheResult::Expired, Forwarded::Stale),
            None if self.has_other_variant => (CacheResult::Miss, Forwarded::VaryMiss),
            None => (CacheResult::Miss, Forwarded::UriMiss),
        };
        Status { forwarded: Some(forwarded), ..Status::new(result) }
    }

    /// Releases the followers after an error. The stored response stays.
    pub(super) fn fail(&mut self, now_ms: u64) {
        if self.stored.is_none() {
            self.stop_collapsing(now_ms);
        }
        if let Some(flight) = self.flight.take() {
            flight.fail();
        }
    }

    /// Applies a 304 response. Returns the entry to serve, or `None` if the validators were the client's own.
    pub(super) fn refresh(&mut self, update: &ResponseHead, now_ms: u64) -> Option<Arc<Entry>> {
        let old = self.stored.clone().filter(|_| self.is_revalidating)?;
        let (head, body) = (old.updated_head(&update.headers), old.body.clone());
        let entry = match self.admit(&head, now_ms) {
            Ok(entry) => {
                let entry = Arc::new(Entry { body, ..entry });
                if let Some(charge) = self.store.charge_for(&self.partition, &self.key, &entry) {
                    self.insert(Arc::clone(&entry), charge, Some(&old));
                }
                entry
            }
            // It has become private, so only this client gets it.
            Err(_) => {
                self.give_up(now_ms);
                let ResponseHead { status, mut headers } = head;
                headers.remove("age");
                Arc::new(Entry { status, headers, body, created_ms: now_ms, ..Entry::default() })
            }
        };
        self.flight = None;
        Some(entry)
    }

    /// Takes the body of `response` if it is to be stored. Otherwise returns the `detail` for `Cache-Status`.
    pub(super) fn start_fill(
        mut self: Box<Self>,
        response: &mut Response,
        now_ms: u64,
    ) -> Result<Fill, &'static str> {
        let status = response.head.status;
        let max_bytes = self.max_object_bytes() as u64;
        let fits = response.body.length().is_none_or(|length| length <= max_bytes);
        let admitted = match self.admit(&response.head, now_ms) {
            Ok(_) if !fits => Err("too-large"),
            Ok(_) if self.request.method != Method::GET => Err("method"),
            Ok(_) if !self.may_store() => Err("min-uses"),
            admitted => admitted,
        };
        let detail = match admitted {
            Ok(entry) => {
                let charge = self.store.charge_for(&self.partition, &self.key, &entry);
                return Fill::new(self, entry, charge, &mut response.body, now_ms).ok_or("memory");
            }
            Err(detail) => detail,
        };
        match status {
            _ if !self.may_store() => {}
            _ if is_error(status) => self.fail(now_ms),
            0..=399 | 404 | 410 => self.give_up(now_ms),
            // Other errors, such as 401 and 403, concern the request and not the resource.
            _ => self.stop_collapsing(now_ms),
        }
        Err(detail)
    }

    /// Handles a new response that cannot be stored. It outdates the stored one, unless it may be personal.
    pub(super) fn give_up(&mut self, now_ms: u64) {
        if let Some(entry) = self.stored.take().filter(|_| !self.facts.is_personal) {
            self.store.remove(&self.key, &entry);
        }
        self.stop_collapsing(now_ms);
    }

    pub(super) fn insert(&self, entry: Arc<Entry>, charge: Charge, refreshes: Option<&Arc<Entry>>) {
        let request = (&self.key, &self.request.headers);
        self.store.insert(request, (entry, charge), self.version, refreshes);
        self.store.hints.clear(self.hint_id());
    }

    /// After a 206 or 304 for the client's own range or validators: fetches the whole response if it can be stored.
    pub(super) fn complete_in_background(
        mut self: Box<Self>,
        cx: &Context<'_>,
        head: &ResponseHead,
    ) {
        let now_ms = cx.now_ms();
        if !self.may_store() || self.store.hints.is_uncacheable(self.hint_id(), now_ms) {
            return;
        }
        let length = head.headers.get_str("content-range").and_then(|it| it.rsplit_once('/'));
        let length = length.and_then(|(_, length)| control::number(length.as_bytes()));
        let fits = length.is_some_and(|length| length <= self.max_object_bytes() as u64);
        let whole = ResponseHead { status: 200, headers: head.headers.clone() };
        if (fits || head.status == 304) && self.admit(&whole, now_ms).is_ok() {
            self.run_in_background(cx);
        } else {
            self.give_up(now_ms);
        }
    }

    /// Fetches and stores the response in a task, unless another request is fetching it.
    pub(super) fn run_in_background(mut self: Box<Self>, cx: &Context<'_>) {
        self.request.method = Method::GET;
        if !self.may_store() || (self.flight.is_none() && !matches!(self.join(), Joined::Leader)) {
            return;
        }
        let mut head = self.request.clone();
        for name in ["range", "if-range", "if-none-match", "if-modified-since"] {
            head.headers.remove(name);
        }
        self.prepare(&mut head, cx.now_ms());
        let fetched = cx.fetch(Upstream::Same, head.into(), BACKGROUND_HEAD_TIMEOUT_MS);
        let started = Instant::now();
        // If the worker has too many tasks, a later request tries again.
        let _is_running = cx.spawn(async move {
            let fetched = fetched.await;
            let now_ms = self.sent_ms + started.elapsed().as_millis() as u64;
            match fetched {
                Ok(response) if response.head.status == 304 => {
                    self.refresh(&response.head, now_ms);
                }
                Ok(mut response) if !is_error(response.head.status) => {
                    if let Ok(fill) = self.start_fill(&mut response, now_ms) {
                        // A fill that times out is discarded.
                        let _finished = timeout(BACKGROUND_BODY_TIMEOUT, fill.run()).await;
                    }
                }
                Ok(_) | Err(_) => self.fail(now_ms),
            }
        });
    }

    fn admit(&self, response: &ResponseHead, now_ms: u64) -> Result<Entry, &'static str> {
        let origin =
            Origin { headers: &self.request.headers, facts: &self.facts, sent_ms: self.sent_ms };
        Entry::admit(&self.settings, origin, response, now_ms)
            .inspect_err(|obstacle| self.partition.count_not_stored(obstacle))
    }
}
