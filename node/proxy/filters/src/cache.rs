//! A shared HTTP cache (RFC 9111).
//!
//! ```text
//! request ─ lookup ─┬─ fresh ──────────────────────────► stored response
//!                   ├─ stale-while-revalidate ─────────► stored response, and a refresh in the background
//!                   ├─ another request is fetching it ─► read its response while it arrives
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

use self::content::Content;
use self::fetch::Fetch;
use self::key::Key;
use self::partition::Partition;
use self::request::{Handling, RequestFacts};
use self::respond::{Forwarded, Reply, Status};
use self::settings::Settings;
use self::store::Lookup;
use crate::{
    Context, Dependencies, Environment, Filter, Flow, LogFields, Rejection, RunsFor, Selection,
};

mod content;
pub(crate) mod control;
mod disk;
mod entry;
mod fetch;
mod fill;
mod flight;
mod hints;
mod hosted;
mod key;
mod lease;
mod miss;
mod partition;
mod purge;
mod purge_filter;
mod purge_queue;
mod query;
mod quota;
mod ranges;
mod reader;
mod request;
mod respond;
mod settings;
mod store;
mod stream;
mod targeted;
mod vary;

pub use disk::Disk as CacheDisk;
pub use hosted::CachingSites;
pub use lease::PurgeLease;
pub use partition::CacheResult;
pub use purge::POOL_TAG;
pub(crate) use purge_filter::PurgeFilter;
pub use purge_queue::{PeerPurge, PurgeQueue};
pub use store::CacheStore;

/// How long the response to an unsafe request waits for the new process of a reload.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(250);

/// Serves requests from the node's [`CacheStore`], and stores responses in it.
#[derive(Debug)]
pub(crate) struct CacheFilter {
    settings: Arc<Settings>,
    store: Arc<CacheStore>,
    purges: Arc<PurgeQueue>,
}

/// The cache's part in one exchange.
#[derive(Default)]
pub(crate) struct State {
    result: Option<CacheResult>,
    pending: Option<Pending>,
    /// The client's target without the parameters that `key.parameters` leaves out, if it has any.
    reduced_target: Option<Vec<u8>>,
}

/// What remains to be done with the member's response.
enum Pending {
    Bypass(Forwarded),
    Invalidate(Arc<Partition>, Option<Arc<disk::Invalidation>>),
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
        let purges = Arc::clone(&environment.services.purges);
        Ok(Self { settings: Arc::new(Settings::new(settings, store.max_bytes())?), store, purges })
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
            Begun::Miss(fetch) => Box::pin(miss::resolve(state, cx, head, fetch)).await,
        })
    }

    fn select_upstream(&self, state: &mut State, _cx: &Context<'_>, selection: &mut Selection) {
        // FastCGI and uwsgi applications also see the target that the client sent.
        selection.parameters.extend(state.reduced_target.clone().map(|it| ("REQUEST_URI", it)));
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
                return Box::pin(miss::receive(state, cx, response, fetch)).await;
            }
            Some(Pending::Bypass(forwarded)) => forwarded,
            Some(Pending::Invalidate(partition, open)) => {
                if response.head.status < 400 {
                    let count = self.invalidate(&partition, cx, &response.head.headers);
                    if let Some((disk, open)) = self.store.disk().zip(open) {
                        disk.end_invalidation(open, count);
                    }
                    if self.purges.is_handing_over() {
                        // The client's next request goes to the new process.
                        Box::pin(self.purges.flush(HANDOVER_TIMEOUT)).await;
                    }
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
    /// Handles everything that needs no waiting. This is the whole path of most hits.
    fn begin(&self, state: &mut State, cx: &Context<'_>, head: &mut RequestHead) -> Begun {
        let partitions = self.store.partitions();
        let Some(partition) = partitions.get(&**cx.virtual_server) else {
            return Begun::Done(Flow::Continue);
        };
        let mut facts = RequestFacts::read(&self.settings, cx, head);
        if facts.handling != Handling::LookUp {
            cx.explain(|| "this request bypasses the cache".to_owned());
            if !cx.is_dry_run() {
                state.record(partition, CacheResult::Bypass);
            }
            state.pending = Some(match facts.handling {
                Handling::Invalidate => {
                    let request = &cx.client.request;
                    let open = self.store.disk().and_then(|disk| {
                        disk.begin_invalidation(
                            cx.virtual_server,
                            key::host_of(request.authority()),
                            &request.target,
                        )
                    });
                    Pending::Invalidate(Arc::clone(partition), open)
                }
                Handling::OtherMethod => Pending::Bypass(Forwarded::Method),
                Handling::Bypass | Handling::LookUp => Pending::Bypass(Forwarded::Bypass),
            });
            return Begun::Done(Flow::Continue);
        }
        let query = &self.settings.query;
        if !query.allowed.is_empty() {
            let client = &cx.client.request;
            state.reduced_target =
                Some(query.without_unlisted(&client.target)).filter(|it| *it != client.target);
            // A query that a rule has written is left as it is.
            if head.query() == client.query() {
                head.target = query.without_unlisted(&head.target);
            }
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
        facts.trusted_since_ms = self.store.lease().trusted_since_ms(now_ms);
        if cx.is_dry_run() {
            cx.explain(|| {
                let reduced = state.reduced_target.as_deref().map(|it| {
                    format!("; key.parameters reduces the URL to {}", String::from_utf8_lossy(it))
                });
                explanation(&found, &facts, now_ms)
                    + overrides_note(&self.settings, &facts)
                    + &reduced.unwrap_or_default()
            });
        }
        if let Lookup::Match(entry) = &found
            && facts.accepts(entry, now_ms)
        {
            let mut reply = Reply::new(entry, entry.content.length(), head, &facts);
            let status = Status::new(entry.result_at(now_ms));
            if !cx.is_dry_run() {
                if let Some(range) = &reply.range {
                    let Some(bytes) = reader::read_now(&self.store, partition, &key, entry, range)
                    else {
                        return Begun::Miss(Box::new(Fetch::new(
                            self, partition, key, head, facts,
                        )));
                    };
                    reply.response.body = bytes.into();
                }
                state.record(partition, status.result);
            }
            return Begun::Done(Flow::Respond(reply.finish(&self.settings, status, now_ms)));
        }
        if cx.is_dry_run() {
            return Begun::Done(match facts.control.only_if_cached {
                true => Flow::Respond(Response::new(504)),
                false => Flow::Continue,
            });
        }
        Begun::Miss(Box::new(Fetch::new(self, partition, key, head, facts)))
    }

    /// Removes what a successful unsafe request has changed (RFC 9111 §4.4). Returns the number of responses for its own URL.
    fn invalidate(&self, partition: &Partition, cx: &Context<'_>, response: &Headers) -> u64 {
        // The disk cache may not be loaded yet, and then no entry has registered these rules.
        let _query = partition.register(&self.settings.query);
        let host = key::host_of(cx.client.request.authority());
        let invalidate = |target: &[u8]| {
            let count = self.store.invalidate(partition, target, Some(host));
            self.purges.note_invalidation(cx.virtual_server, host, target);
            count
        };
        let count = invalidate(&cx.client.request.target);
        for name in ["location", "content-location"] {
            let url = response.get_str(name).and_then(ballast_model::cache::split_url);
            let Some((authority, target)) = url else { continue };
            if authority.is_none_or(|it| key::host_of(it.as_bytes()).eq_ignore_ascii_case(host)) {
                invalidate(target.as_bytes());
            }
        }
        count
    }
}

impl State {
    fn record(&mut self, partition: &Partition, result: CacheResult) {
        self.result = Some(result);
        partition.count(result);
    }
}

fn overrides_note(settings: &Settings, facts: &RequestFacts) -> &'static str {
    match (settings.has_overrides, facts.is_overridden) {
        (false, _) => "",
        (true, true) => "; the overrides apply",
        (true, false) if facts.has_cookies => {
            "; the overrides do not apply, because the request has cookies"
        }
        (true, false) => "; the overrides do not apply, because the request has credentials",
    }
}

fn explanation(found: &Lookup, facts: &RequestFacts, now_ms: u64) -> String {
    match found {
        Lookup::Match(entry) if facts.accepts(entry, now_ms) && matches!(entry.content, Content::Sliced(_)) => {
            "hit: this node stores the response in slices, and fetches any that are missing from a member".to_owned()
        }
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
