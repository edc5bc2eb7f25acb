//! A request that needs a member: collapsing, revalidation, and what happens to the response.
//!
//! A [`Fetch`] owns everything that it needs, so it can continue in the background after its exchange has ended.

use std::sync::Arc;

use ballast_http::{Method, RequestHead, Response, ResponseHead};
use futures_util::{FutureExt, TryFutureExt};
use tokio::time::Instant;

use super::CacheFilter;
use super::control;
use super::entry::{Entry, Origin};
use super::fill::Fill;
use super::flight::{Flight, Joined};
use super::key::Key;
use super::partition::{CacheResult, Charge, Partition};
use super::query::QueryRules;
use super::request::RequestFacts;
use super::respond::{Forwarded, Status};
use super::settings::Settings;
use super::store::{CacheStore, Lookup, Version};
use super::stream::Stream;
use super::vary::Vary;
use crate::{Context, Upstream};

mod slicing;

/// How long a background fetch waits for the response head, in ms.
const BACKGROUND_HEAD_TIMEOUT_MS: u64 = 60_000;

/// The statuses that `stale-if-error` applies to (RFC 5861 §4).
pub(super) fn is_error(status: u16) -> bool {
    matches!(status, 500 | 502 | 503 | 504)
}

pub(super) struct Fetch {
    pub(super) settings: Arc<Settings>,
    pub(super) store: Arc<CacheStore>,
    pub(super) partition: Arc<Partition>,
    pub(super) key: Key,
    query: Arc<QueryRules>,
    /// The request as the member would get it without the cache.
    pub(super) request: RequestHead,
    pub(super) facts: RequestFacts,
    /// The stored response that matches the request.
    pub(super) stored: Option<Arc<Entry>>,
    has_other_variant: bool,
    /// The `Vary` of a response that another request is receiving for this key.
    pub(super) expected_vary: Option<Vary>,
    /// Identifies the expected response, as far as `Vary` is known.
    id: u64,
    /// `None` until the request has been counted toward `min_uses`.
    has_enough_uses: Option<bool>,
    flight: Option<Flight>,
    /// The version of a flight whose response was purged. Its followers start a new one together.
    pub(super) purged_flight: Option<Version>,
    version: Version,
    sent_ms: u64,
    /// Whether the request carries the validators of `stored`.
    is_revalidating: bool,
    /// Whether the member has responded with an error, or not at all.
    pub(super) has_failed: bool,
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
            query: partition.register(&filter.settings.query),
            expected_vary: None,
            request: request.clone(),
            facts,
            stored: None,
            has_other_variant: false,
            id: 0,
            has_enough_uses: None,
            flight: None,
            purged_flight: None,
            version: Version::default(),
            sent_ms: 0,
            is_revalidating: false,
            has_failed: false,
        }
    }

    /// A fetch for the same request, but for another entry.
    pub(super) fn with_key(&self, key: Key) -> Box<Self> {
        Box::new(Self {
            settings: Arc::clone(&self.settings),
            store: Arc::clone(&self.store),
            partition: Arc::clone(&self.partition),
            key,
            query: Arc::clone(&self.query),
            request: self.request.clone(),
            stored: None,
            expected_vary: None,
            has_enough_uses: None,
            flight: None,
            ..*self
        })
    }

    pub(super) fn look_up(&mut self) {
        self.version = self.store.version(&self.partition, &self.key);
        let headers = &self.request.headers;
        let found = self.store.look_up(&self.key, headers, false).usable_for(&self.facts);
        let vary = match &found {
            Lookup::Match(it) | Lookup::OtherVariant(it) => Some(it.vary.of_request(headers)),
            Lookup::Nothing => self.expected_vary.as_ref().map(|it| it.of_request(headers)),
        };
        self.id = self.store.hash((&self.key.bytes, vary));
        self.has_other_variant = matches!(found, Lookup::OtherVariant(_));
        self.stored = if let Lookup::Match(entry) = found { Some(entry) } else { None };
    }

    /// Requests with cookies have their own hints, because their responses are uncacheable more often.
    fn hint_id(&self) -> u64 {
        self.id ^ u64::from(self.facts.has_cookies)
    }

    fn timeout_hint_id(&self) -> u64 {
        !self.id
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
        let id = self.store.hash((self.id, self.purged_flight));
        if !self.may_store() {
            return flights.follow(id).map_or(Joined::Alone, Joined::Follower);
        }
        match flights.lead(id) {
            Ok(flight) => {
                self.flight = Some(flight);
                Joined::Leader
            }
            Err(waiter) => Joined::Follower(waiter),
        }
    }

    /// Lets the followers read the response.
    pub(super) fn share(&self, stream: &Arc<Stream>) {
        if let Some(flight) = &self.flight {
            flight.share(stream, self.version);
        }
    }

    /// Notes that the wait for another request has timed out, so that later requests do not wait as well.
    pub(super) fn note_timeout(&self, now_ms: u64) {
        match self.has_fallback(now_ms) {
            true => self.store.hints.mark_uncacheable(self.timeout_hint_id(), now_ms),
            false => self.stop_collapsing(now_ms),
        }
    }

    /// Whether to serve the stored response at once, because an earlier wait for its replacement has timed out.
    pub(super) fn skips_wait(&self, now_ms: u64) -> bool {
        self.has_fallback(now_ms) && self.store.hints.is_uncacheable(self.timeout_hint_id(), now_ms)
    }

    fn has_fallback(&self, now_ms: u64) -> bool {
        self.stored.as_ref().is_some_and(|it| self.facts.accepts_on_error(it, now_ms))
    }

    /// Sets the hit-for-miss marker, so that later requests do not wait for each other.
    fn stop_collapsing(&self, now_ms: u64) {
        self.store.hints.mark_uncacheable(self.hint_id(), now_ms);
    }

    /// Replaces the client's validators in `head` with those of the stored response (RFC 9111 §4.3.1).
    pub(super) fn prepare(&mut self, head: &mut RequestHead, now_ms: u64) {
        (self.version, self.sent_ms) = (self.store.version(&self.partition, &self.key), now_ms);
        self.is_revalidating = !self.facts.control.no_store
            && self.stored.as_ref().is_some_and(|it| it.set_validators(&mut head.headers));
    }

    /// The status if the member's response is passed on.
    pub(super) fn status(&self) -> Status {
        let (result, forwarded) = match &self.stored {
            Some(entry)
                if entry.result_at(self.sent_ms) == CacheResult::Hit
                    && !self.facts.suspects(entry, self.sent_ms) =>
            {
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
        self.has_failed = true;
        if self.stored.is_none() {
            self.store.hints.mark_failing(self.hint_id(), now_ms);
        }
        if let Some(flight) = self.flight.take() {
            flight.fail();
        }
    }

    /// Applies a 304 response. Returns the entry to serve, or `None` if the validators were the client's own.
    pub(super) fn refresh(&mut self, update: &ResponseHead, now_ms: u64) -> Option<Arc<Entry>> {
        let old = self.stored.clone().filter(|_| self.is_revalidating)?;
        let (head, content) = (old.updated_head(&update.headers), old.content.clone());
        let entry = match self.admit(&head, now_ms) {
            Ok(entry) => {
                let entry = Arc::new(Entry { content, ..entry });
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
                headers.remove("set-cookie");
                Arc::new(Entry { status, headers, content, created_ms: now_ms, ..Entry::default() })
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
                let length = response.body.length();
                return Fill::new(self, entry, &mut response.body, length).ok_or("memory");
            }
            Err(detail) => detail,
        };
        match status {
            _ if !self.may_store() => {}
            _ if is_error(status) => self.fail(now_ms),
            0..=399 | 404 | 410 => self.give_up(now_ms),
            // Some applications respond with 403 for a page that has been unpublished.
            401 | 403 if self.stored.as_ref().is_some_and(|it| it.lifetime.is_purged) => {
                self.give_up(now_ms);
            }
            // Other errors, such as 401 and 403, concern the request and not the resource.
            _ => self.stop_collapsing(now_ms),
        }
        Err(detail)
    }

    /// Handles a new response that cannot be stored. It outdates the stored one, unless it may be personal.
    pub(super) fn give_up(&mut self, now_ms: u64) {
        let RequestFacts { is_personal, has_cookies, needs_public, .. } = self.facts;
        // After a soft purge, cookies that the cache ignores do not protect the old response.
        let is_outdated = |entry: &Arc<Entry>| {
            !is_personal || (entry.lifetime.is_purged && !has_cookies && !needs_public)
        };
        if let Some(entry) = self.stored.take().filter(is_outdated) {
            self.store.remove(&self.key, &entry);
        }
        self.stop_collapsing(now_ms);
    }

    pub(super) fn insert(&self, entry: Arc<Entry>, charge: Charge, refreshes: Option<&Arc<Entry>>) {
        let request = (&self.key, &self.request.headers);
        // A user's own responses are not written to disk.
        self.store.insert(
            request,
            (entry, charge),
            self.version,
            refreshes,
            !self.facts.is_per_user,
        );
        self.store.hints.clear(self.hint_id());
        self.store.hints.clear(self.timeout_hint_id());
    }

    /// After a 206 or 304 for the client's own range or validators: fetches the whole response if it can be stored.
    /// Otherwise returns the `detail` for `Cache-Status`.
    pub(super) fn complete_in_background(
        mut self: Box<Self>,
        cx: &Context<'_>,
        head: &ResponseHead,
    ) -> Option<&'static str> {
        let now_ms = cx.now_ms();
        let fits = head.status == 304
            || total_length(head).is_some_and(|length| length <= self.max_object_bytes() as u64);
        let detail = match self.admit(&as_whole(head), now_ms) {
            Ok(_) if self.has_enough_uses == Some(false) => Some("min-uses"),
            Ok(_) => (!fits).then_some("too-large"),
            Err(detail) => Some(detail),
        };
        if self.may_store() && !self.store.hints.is_uncacheable(self.hint_id(), now_ms) {
            match detail {
                None => self.run_in_background(cx),
                Some(_) => self.give_up(now_ms),
            }
        }
        detail
    }

    /// Fetches and stores the response in a task, unless another request is fetching it.
    pub(super) fn run_in_background(mut self: Box<Self>, cx: &Context<'_>) {
        self.request.method = Method::GET;
        if !self.may_store() || (self.flight.is_none() && !matches!(self.join(), Joined::Leader)) {
            return;
        }
        let mut head = self.unconditional_request();
        self.prepare(&mut head, cx.now_ms());
        let fetched = match self.source(cx) {
            Some((fetcher, member)) => {
                fetcher.fetch(head, Some(member)).map_ok(|(response, _)| response).boxed_local()
            }
            None => cx.fetch(Upstream::Same, head.into(), BACKGROUND_HEAD_TIMEOUT_MS),
        };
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
                        fill.run().await;
                    }
                }
                Ok(_) | Err(_) => self.fail(now_ms),
            }
        });
    }

    /// The request without the client's range and validators.
    pub(super) fn unconditional_request(&self) -> RequestHead {
        let mut head = self.request.clone();
        for name in ["range", "if-range", "if-none-match", "if-modified-since"] {
            head.headers.remove(name);
        }
        head
    }

    /// Like [`Self::judge`], and counts a refusal.
    fn admit(&self, response: &ResponseHead, now_ms: u64) -> Result<Entry, &'static str> {
        self.judge(response, now_ms)
            .inspect_err(|obstacle| self.partition.count_not_stored(obstacle))
    }

    fn judge(&self, response: &ResponseHead, now_ms: u64) -> Result<Entry, &'static str> {
        let origin =
            Origin { headers: &self.request.headers, facts: &self.facts, sent_ms: self.sent_ms };
        let entry = Entry::admit(&self.settings, origin, response, now_ms)?;
        Ok(Entry { query: Arc::clone(&self.query), ..entry })
    }
}

/// The length of the whole content, from a 206 response.
fn total_length(head: &ResponseHead) -> Option<u64> {
    let (_, length) = head.headers.get_str("content-range")?.rsplit_once('/')?;
    control::number(length.as_bytes())
}

/// The head that the whole response would have.
fn as_whole(head: &ResponseHead) -> ResponseHead {
    let mut headers = head.headers.clone();
    // These describe only the part.
    for name in ["content-range", "content-digest", "content-md5"] {
        headers.remove(name);
    }
    headers.set("Accept-Ranges", "bytes");
    ResponseHead { status: 200, headers }
}
