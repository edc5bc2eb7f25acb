//! A shared HTTP cache (RFC 9111).
//!
//! ```text
//! request ─ lookup ─┬─ fresh ──────────────────────────► stored response
//!                   ├─ stale-while-revalidate ─────────► stored response, and a refresh in the background
//!                   ├─ another request is fetching it ─► wait, then look up again
//!                   └─ forward ─┬─ 304 ────────────────► refreshed stored response
//!                               ├─ error ──────────────► stored response, within stale-if-error
//!                               └─ other ──────────────► the member's response, stored if it may be
//! ```
//! Invariant: only `Entry::admit` decides that a response may be shared. One that is not `public` is stored for an
//! authenticated request only if the key contains all of the request's [identities](crate::Dependencies).

use std::sync::Arc;
use std::time::Duration;

use ballast_http::{Headers, RequestHead, Response};
use ballast_model::spec::filters::cache::Cache;
use tokio::time::{Instant, timeout_at};

use self::entry::{Entry, Settings};
use self::fetch::Fetch;
use self::flight::{Joined, Landing};
use self::key::Key;
use self::partition::Partition;
use self::request::{Handling, RequestFacts};
use self::respond::{Forwarded, Status};
use self::store::Lookup;
use crate::{Context, Dependencies, Environment, Filter, Flow, LogFields, Rejection, RunsFor};

pub(crate) mod control;
mod entry;
mod fetch;
mod fill;
mod flight;
mod hints;
mod key;
mod partition;
mod purge;
mod purge_filter;
mod purge_queue;
mod quota;
mod request;
mod respond;
mod store;

pub use partition::CacheResult;
pub(crate) use purge_filter::PurgeFilter;
pub use purge_queue::{PeerPurge, PurgeQueue};
pub use store::CacheStore;

/// How many times a request waits for other requests before it is forwarded itself.
const WAIT_MAX_COUNT: usize = 3;

/// Serves requests from the node's [`CacheStore`], and stores responses in it.
#[derive(Debug)]
pub(crate) struct CacheFilter {
    settings: Arc<Settings>,
    store: Arc<CacheStore>,
}

/// The cache's part in one exchange.
#[derive(Default)]
pub(crate) struct State {
    result: Option<CacheResult>,
    pending: Option<Pending>,
}

/// What remains to be done with the member's response.
enum Pending {
    Bypass(Forwarded),
    Invalidate(Arc<Partition>),
    Fetch(Box<Fetch>),
}

/// The result of the first lookup.
enum Begun {
    Done(Flow),
    Miss(Box<Fetch>),
}

impl Filter for CacheFilter {
    type Settings = Cache;
    type State = State;
    const RUNS_FOR: RunsFor = RunsFor::Forwarded;

    fn new(settings: &Cache, environment: &Environment<'_>) -> Result<Self, String> {
        let store = Arc::clone(&environment.services.cache);
        Ok(Self { settings: Arc::new(Settings::new(settings, store.max_bytes())), store })
    }

    fn depends_on(&self, _state: &State, _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        Ok(match self.begin(state, cx, head) {
            Begun::Done(flow) => flow,
            Begun::Miss(fetch) => Box::pin(self.miss(state, cx, head, fetch)).await,
        })
    }

    async fn response_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        let forwarded = match state.pending.take() {
            None => return Ok(Flow::Continue),
            Some(Pending::Fetch(fetch)) => {
                return Ok(Box::pin(self.receive(state, cx, response, fetch)).await);
            }
            Some(Pending::Bypass(forwarded)) => forwarded,
            Some(Pending::Invalidate(partition)) => {
                if response.head.status < 400 {
                    self.invalidate(&partition, &cx.client.request, &response.head.headers);
                }
                Forwarded::Method
            }
        };
        let status = Status { forwarded: Some(forwarded), ..Status::new(CacheResult::Bypass) };
        status.write(&self.settings, &mut response.head.headers);
        Ok(Flow::Continue)
    }

    fn log(&self, state: &mut State, fields: &mut LogFields) {
        fields.cache = state.result.map_or("", CacheResult::as_str);
    }
}

impl CacheFilter {
    /// Handles everything that needs no member. This is the whole path of a hit.
    fn begin(&self, state: &mut State, cx: &Context<'_>, head: &RequestHead) -> Begun {
        let partitions = self.store.partitions();
        let Some(partition) = partitions.get(&**cx.virtual_server) else {
            return Begun::Done(Flow::Continue);
        };
        let facts = RequestFacts::read(&self.settings, cx, head);
        if facts.handling != Handling::LookUp {
            cx.explain(|| "this request bypasses the cache".to_owned());
            if !cx.is_dry_run() {
                state.record(partition, CacheResult::Bypass);
            }
            state.pending = Some(match facts.handling {
                Handling::Invalidate => Pending::Invalidate(Arc::clone(partition)),
                Handling::OtherMethod => Pending::Bypass(Forwarded::Method),
                Handling::Bypass | Handling::LookUp => Pending::Bypass(Forwarded::Bypass),
            });
            return Begun::Done(Flow::Continue);
        }
        if facts.is_per_user && cx.is_dry_run() {
            // Credentials are not checked, so a lookup would show anyone which pages a user has requested.
            cx.explain(|| {
                "responses are stored for each user; they are not looked up here".to_owned()
            });
            return Begun::Done(Flow::Continue);
        }
        let key = Key::new(&self.store, partition, &self.settings, cx, head, &facts);
        let found = self.store.look_up(&key, &head.headers, !cx.is_dry_run()).usable_for(&facts);
        let now_ms = cx.now_ms();
        if cx.is_dry_run() {
            cx.explain(|| explanation(&found, &facts, now_ms));
        }
        if let Lookup::Match(entry) = &found
            && facts.accepts(entry, now_ms)
        {
            let status = Status::new(entry.result_at(now_ms));
            if !cx.is_dry_run() {
                state.record(partition, status.result);
            }
            let response = respond::from_entry(&self.settings, entry, head, &facts, status, now_ms);
            return Begun::Done(Flow::Respond(response));
        }
        if cx.is_dry_run() {
            return Begun::Done(match facts.control.only_if_cached {
                true => Flow::Respond(Response::new(504)),
                false => Flow::Continue,
            });
        }
        Begun::Miss(Box::new(Fetch::new(self, partition, key, head, facts)))
    }

    /// Serves a stale response, waits for another request, or prepares `head` to be forwarded.
    async fn miss(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut RequestHead,
        mut fetch: Box<Fetch>,
    ) -> Flow {
        let timeout = Duration::from_millis(self.settings.cache.collapse_timeout_ms.into());
        let deadline = Instant::now() + timeout;
        let (mut wait_count, mut landing) = (0, Landing::Retry);
        // A new leader also looks again: the previous one may have finished since the last lookup.
        loop {
            fetch.look_up();
            let now_ms = cx.now_ms();
            if let Some(entry) = fetch.stored.clone() {
                let is_accepted = fetch.facts.accepts(&entry, now_ms);
                let refreshes = !is_accepted && fetch.may_refresh(&entry, now_ms);
                let is_fallback = landing == Landing::Failed && entry.is_usable_on_error(now_ms);
                if is_accepted || refreshes || is_fallback {
                    let status = Status {
                        is_collapsed: wait_count > 0,
                        ..Status::new(entry.result_at(now_ms))
                    };
                    let flow = self.serve(state, &fetch, &entry, status, now_ms);
                    if refreshes {
                        fetch.run_in_background(cx);
                    }
                    return flow;
                }
            }
            if fetch.facts.control.only_if_cached {
                // RFC 9111 §5.2.1.7
                let mut response = Response::new(504);
                state.record(&fetch.partition, CacheResult::Miss);
                Status::new(CacheResult::Miss).write(&self.settings, &mut response.head.headers);
                return Flow::Respond(response);
            }
            fetch.count_use(now_ms);
            let may_wait = landing == Landing::Retry && wait_count < WAIT_MAX_COUNT;
            if !may_wait || timeout.is_zero() || !fetch.may_collapse(now_ms) {
                break;
            }
            match fetch.join() {
                Joined::Leader => {}
                Joined::Alone => break,
                Joined::Follower(waiter) => {
                    wait_count += 1;
                    landing = timeout_at(deadline, waiter.wait()).await.unwrap_or_else(|_| {
                        fetch.stop_collapsing(cx.now_ms());
                        Landing::TimedOut
                    });
                }
            }
        }
        fetch.prepare(head, cx.now_ms());
        state.result = Some(fetch.status().result);
        state.pending = Some(Pending::Fetch(fetch));
        Flow::Continue
    }

    /// Handles the response to a request that was looked up and forwarded.
    async fn receive(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        response: &mut Response,
        mut fetch: Box<Fetch>,
    ) -> Flow {
        let (code, now_ms) = (response.head.status, cx.now_ms());
        let member_status = cx.failure().is_none().then_some(code);
        let mut status = Status { member_status, ..fetch.status() };
        if fetch::is_error(code)
            && let Some(entry) = fetch.stored.clone().filter(|it| it.is_usable_on_error(now_ms))
        {
            fetch.fail(now_ms);
            let status = Status { result: CacheResult::Stale, ..status };
            return self.serve(state, &fetch, &entry, status, now_ms);
        }
        if code == 304
            && let Some(entry) = fetch.refresh(&response.head, now_ms)
        {
            let status = Status { result: CacheResult::Revalidated, ..status };
            return self.serve(state, &fetch, &entry, status, now_ms);
        }
        state.record(&fetch.partition, status.result);
        if member_status.is_none() {
            fetch.fail(now_ms);
        } else if code == 206 || code == 304 {
            fetch.complete_in_background(cx, &response.head);
        } else {
            match fetch.start_fill(response, now_ms) {
                Ok(fill) => {
                    status.is_stored = true;
                    response.body = fill.share(cx).await;
                }
                Err(detail) => status.detail = Some(detail),
            }
        }
        status.write(&self.settings, &mut response.head.headers);
        Flow::Continue
    }

    fn serve(
        &self,
        state: &mut State,
        fetch: &Fetch,
        entry: &Entry,
        status: Status,
        now_ms: u64,
    ) -> Flow {
        state.record(&fetch.partition, status.result);
        let (request, facts) = (&fetch.request, &fetch.facts);
        Flow::Respond(respond::from_entry(&self.settings, entry, request, facts, status, now_ms))
    }

    /// Removes what a successful unsafe request has changed (RFC 9111 §4.4).
    fn invalidate(&self, partition: &Partition, request: &RequestHead, response: &Headers) {
        let (host, ignored) =
            (key::host_of(request.authority()), &self.settings.ignored_parameters);
        self.store.invalidate(partition, &request.target, Some(host), ignored);
        for name in ["location", "content-location"] {
            let url = response.get_str(name).and_then(ballast_model::cache::split_url);
            let Some((authority, target)) = url else { continue };
            if authority.is_none_or(|it| key::host_of(it.as_bytes()).eq_ignore_ascii_case(host)) {
                self.store.invalidate(partition, target.as_bytes(), Some(host), ignored);
            }
        }
    }
}

impl State {
    fn record(&mut self, partition: &Partition, result: CacheResult) {
        self.result = Some(result);
        partition.count(result);
    }
}

fn explanation(found: &Lookup, facts: &RequestFacts, now_ms: u64) -> String {
    match found {
        Lookup::Match(entry) if facts.accepts(entry, now_ms) => format!(
            "hit: this node serves a stored {} response (age {} s) without contacting a member",
            entry.status,
            entry.age_ms(now_ms) / 1_000
        ),
        Lookup::Match(_) => "a response is stored, but it needs revalidation".to_owned(),
        _ if facts.needs_public => {
            "miss: the request is authenticated, so only a response with public or s-maxage is stored"
                .to_owned()
        }
        Lookup::OtherVariant(_) => "miss: the stored responses are for other Vary values".to_owned(),
        Lookup::Nothing => "miss: this node has no stored response".to_owned(),
    }
}

#[cfg(test)]
mod tests;
