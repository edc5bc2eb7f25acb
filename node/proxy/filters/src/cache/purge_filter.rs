//! The filter for `PURGE` requests.
//!
//! Invariant: a purge that may be incomplete never gets 200 or 404.

use std::sync::Arc;
use std::time::Duration;

use ballast_http::{RequestHead, Response};
use ballast_model::FieldErrors;
use ballast_model::cache::PurgeRequest;
use ballast_model::spec::filters::cache::CachePurge;
use ballast_telemetry::FailureReason;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::key;
use super::purge::tags_of;
use super::purge_queue::PurgeQueue;
use super::store::CacheStore;
use crate::{Context, Dependencies, Environment, Filter, Flow, LogFields, Rejection, RunsFor};

/// Longer than the control plane waits for a node, so that its error is the one that is reported.
const PEERS_TIMEOUT: Duration = Duration::from_secs(15);
/// How many prefix and tag purges may scan the cache at once.
const SCAN_MAX_COUNT: usize = 16;
/// Plugins select responses with these headers. Ignoring one would purge only the request's own URL.
const UNSUPPORTED_HEADERS: [&str; 7] = [
    "cache-tags",
    "purge-cache-tags",
    "x-cache-tags",
    "x-magento-tags-pattern",
    "xkey",
    "xkey-purge",
    "xkey-softpurge",
];

/// Responds to `PURGE` requests with 200 if it removed a response, and with 404 if none was stored.
#[derive(Debug)]
pub(crate) struct PurgeFilter {
    settings: CachePurge,
    store: Arc<CacheStore>,
    peers: Arc<PurgeQueue>,
    scans: Arc<Semaphore>,
}

/// What a request removes.
struct Scope<'a> {
    /// `None` stands for all hosts.
    host: Option<&'a [u8]>,
    target: &'a [u8],
    is_prefix: bool,
    /// If there are any, they select the responses instead of the URL.
    tags: Vec<String>,
    is_soft: bool,
}

impl Filter for PurgeFilter {
    type Settings = CachePurge;
    /// Why the purge failed.
    type State = Option<Box<Rejection>>;
    const RUNS_FOR: RunsFor = RunsFor::Admitted;

    fn new(settings: &CachePurge, environment: &Environment<'_>) -> Result<Self, String> {
        Ok(Self {
            settings: settings.clone(),
            store: Arc::clone(&environment.services.cache),
            peers: Arc::clone(&environment.services.purges),
            scans: Arc::new(Semaphore::new(SCAN_MAX_COUNT)),
        })
    }

    fn reads_responses(&self) -> bool {
        false
    }

    fn depends_on(&self, _failure: &Self::State, _head: &RequestHead, _record: &mut Dependencies) {}

    fn accepts_purge(&self, cx: &Context<'_>) -> bool {
        let address = cx.client.address.ip().to_canonical();
        cx.client.request.method == "PURGE"
            && self.settings.sources.iter().any(|network| network.contains(address))
    }

    async fn request_head(
        &self,
        failure: &mut Self::State,
        cx: &Context<'_>,
        _head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        let (request, settings) = (&cx.client.request, &self.settings);
        if request.method != "PURGE" {
            return Ok(Flow::Continue);
        }
        if !self.accepts_purge(cx) {
            let rejection = Rejection::new(403, FailureReason::PolicyDenied);
            return Err(rejection.with_detail("the client is not in cache_purge.sources"));
        }
        let result = match Scope::of(settings, request) {
            Err(rejection) => Err(rejection),
            Ok(None) => Ok(0),
            Ok(Some(scope)) if cx.is_dry_run() => {
                let what = if !scope.tags.is_empty() {
                    "every response with one of the tags"
                } else if scope.is_prefix {
                    "every URL with this prefix"
                } else {
                    "the URL"
                };
                let nodes = if settings.all_nodes { "every node's" } else { "this node's" };
                cx.explain(|| {
                    format!("{what} is removed from {nodes} cache; 404 if nothing is stored")
                });
                return Ok(Flow::Respond(Response::new(200)));
            }
            Ok(Some(scope)) => Box::pin(self.purge(cx, &scope)).await,
        };
        Ok(match result {
            Ok(count) => respond(if count > 0 { 200 } else { 404 }, &format!("Purged: {count}")),
            // The client is one of `sources`, so it may know the cause.
            Err(rejection) => {
                respond(rejection.status, &failure.insert(Box::new(rejection)).detail)
            }
        })
    }

    fn log(&self, failure: &mut Self::State, fields: &mut LogFields) {
        if let Some(rejection) = failure.take() {
            (fields.reason, fields.detail) = (Some(rejection.reason), rejection.detail);
        }
    }
}

impl PurgeFilter {
    async fn purge(&self, cx: &Context<'_>, scope: &Scope<'_>) -> Result<u64, Rejection> {
        let (server, host) =
            (self.settings.virtual_server.as_deref(), scope.host.filter(|_| scope.tags.is_empty()));
        let mut caches = server.map(|it| self.store.sites.caches(it, host)).unwrap_or_default();
        caches.push(server.unwrap_or(cx.virtual_server).to_owned());
        let (all_nodes, is_soft) = (self.settings.all_nodes, scope.is_soft);
        // A disk tier needs a durable record, or a crash could bring the responses back.
        let is_recorded = all_nodes || self.store.disk().is_some() || self.peers.is_handing_over();
        let (store, peers, now_ms) =
            (Arc::clone(&self.store), Arc::clone(&self.peers), cx.now_ms());
        let scans = scope.is_prefix || !scope.tags.is_empty();
        let request = if is_recorded || is_soft || scans {
            scope.to_request()?
        } else {
            PurgeRequest::default()
        };
        let (count, queued) = if scans || is_soft {
            let permit = scans.then(|| Arc::clone(&self.scans).try_acquire_owned());
            let permit = permit
                .transpose()
                .map_err(|_| incomplete("too many prefix and tag purges are running"))?;
            // The same thread queues it, because clients may disconnect without reading the response.
            let run = move || {
                let (_permit, count) = (
                    permit,
                    caches.iter().map(|it| store.purge(it, &request, now_ms)).sum::<u64>(),
                );
                (count, is_recorded.then(|| peers.push(caches, request, all_nodes)))
            };
            if scans { cx.blocking(run).await? } else { run() }
        } else {
            let partitions = store.partitions();
            let found = caches.iter().filter_map(|it| partitions.get(it.as_str()));
            let count = found.map(|it| store.invalidate(it, scope.target, scope.host)).sum();
            (count, is_recorded.then(|| peers.push(caches, request, all_nodes)))
        };
        let Some(queued) = queued else { return Ok(count) };
        let queued = queued.ok_or_else(|| incomplete("too many purges wait for other nodes"))?;
        match timeout(PEERS_TIMEOUT, queued).await {
            Ok(Ok(result)) => result.map(|others| count + others).map_err(|it| incomplete(&it)),
            Ok(Err(_)) | Err(_) => Err(incomplete(
                "it was not recorded in time; check the disk of the state directory, and the other nodes",
            )),
        }
    }
}

impl<'a> Scope<'a> {
    /// Returns `None` if the path is not below `strip_prefix`.
    fn of(settings: &CachePurge, request: &'a RequestHead) -> Result<Option<Self>, Rejection> {
        let prefix = settings.strip_prefix.as_deref().unwrap_or_default().trim_end_matches('/');
        let target = request.target.strip_prefix(prefix.as_bytes());
        let Some(target) = target.filter(|it| it.starts_with(b"/")) else { return Ok(None) };
        let host = (!settings.all_hosts).then(|| key::host_of(request.authority()));
        // Plugins for Varnish write a prefix as a regular expression.
        let method = request.headers.get("x-purge-method").unwrap_or_default();
        let start =
            match method.eq_ignore_ascii_case(b"regex") {
                true => {
                    let is_literal =
                        |it: &&[u8]| !it.iter().any(|byte| b"*+?|()[]{}^$\\".contains(byte));
                    let start = target.strip_suffix(b".*").filter(is_literal);
                    Some(start.ok_or_else(|| {
                        invalid("a regular expression must be a path followed by .*")
                    })?)
                }
                false => target.strip_suffix(b"*"),
            };
        let is_soft = ["soft-purge", "fastly-soft-purge"]
            .iter()
            .any(|it| request.headers.get_str(it) == Some("1"));
        if let Some(name) = UNSUPPORTED_HEADERS.iter().find(|it| request.headers.contains(it)) {
            return Err(invalid(&format!(
                "the header {name} is not supported; send tags in Surrogate-Key or Cache-Tag"
            )));
        }
        let tags = tags_of(&request.headers).filter(|it| !it.is_empty());
        let tags: Vec<_> = tags.map(|it| String::from_utf8_lossy(it).into_owned()).collect();
        if tags.is_empty() && tags_of(&request.headers).next().is_some() {
            return Err(invalid("the list of tags is empty"));
        }
        Ok(Some(Self {
            tags,
            host,
            target: start.unwrap_or(target),
            is_prefix: start.is_some(),
            is_soft,
        }))
    }

    fn to_request(&self) -> Result<PurgeRequest, Rejection> {
        let origin = self.host.map(|host| [b"http://", host].concat()).unwrap_or_default();
        let url = String::from_utf8([&origin[..], self.target].concat());
        let url = url.map_err(|_| invalid("the URL is not valid UTF-8"))?;
        let (mut request, mut errors) = (PurgeRequest::default(), FieldErrors::default());
        match self.is_prefix {
            _ if !self.tags.is_empty() => request.tags.clone_from(&self.tags),
            true => request.prefixes.push(url),
            false => request.urls.push(url),
        }
        request.soft = self.is_soft;
        request.validate(&mut errors);
        errors
            .is_empty()
            .then_some(request)
            .ok_or_else(|| invalid("the URL or a tag is invalid or too long"))
    }
}

fn respond(status: u16, text: &str) -> Flow {
    Flow::Respond(
        Response::new(status)
            .with_header("Content-Type", "text/plain")
            .with_body(format!("{text}\n")),
    )
}

fn invalid(cause: &str) -> Rejection {
    Rejection::new(400, FailureReason::PolicyDenied).with_detail(format!("cannot purge: {cause}"))
}

fn incomplete(cause: &str) -> Rejection {
    Rejection::new(503, FailureReason::FilterFailed)
        .with_detail(format!("purge incomplete: {cause}"))
}
