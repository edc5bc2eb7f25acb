//! Runs the request phases of the filters for `explain`, without subrequests or other effects.

use std::net::SocketAddr;
use std::rc::Rc;

use ballast_filters::{
    Client, Context, Dependencies, Destination, FetchError, FilterSet, Host, Need, Outcome,
    PathCheck, Reservation, Route, Upstream,
};
use ballast_http::{Request, RequestHead, Response};
use ballast_model::ForwardedFor;
use ballast_model::explain::ExplainReport;
use ballast_policy::Side;
use ballast_policy::jwt::Claims;
use ballast_policy::limiter::{Admission, Rate};
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::{CompiledFilters, VirtualServer};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::routing::stages::{Inbound, PolicyRuling, path_check};
use crate::routing::{dependencies, member_has_tls, prefixes};
use crate::session::client::ClientFacts;
use crate::session::failure::Failure;

/// A host that does nothing.
struct DryHost<'a> {
    sets: &'a [&'a CompiledFilters],
    now_ms: u64,
}

impl Host for DryHost<'_> {
    fn fetch(
        &self,
        _upstream: Upstream<'_>,
        _request: Request,
        _timeout_ms: u64,
    ) -> LocalBoxFuture<'static, Result<Response, FetchError>> {
        Box::pin(async { Err(FetchError { reason: FailureReason::FilterFailed, status: 502 }) })
    }

    fn spawn(&self, _task: LocalBoxFuture<'static, ()>) -> bool {
        false
    }

    fn check_rate(&self, _key: &[u8], _rate: Rate) -> Admission {
        Admission::Passed
    }

    fn reserve(&self, _bytes: usize, _need: Need) -> Option<Reservation> {
        Some(Box::new(()))
    }

    fn now_ms(&self) -> u64 {
        self.now_ms
    }

    fn would_fail(&self, pool: &str) -> bool {
        let slot = self.sets.iter().rev().find_map(|filters| filters.pool(pool));
        slot.is_some_and(|slot| slot.current().load().why_unserved(self.now_ms).is_some())
    }

    fn is_dry_run(&self) -> bool {
        true
    }
}

/// The input of the filters.
pub(super) struct DryRun<'a> {
    server: &'a VirtualServer,
    sets: Vec<&'a CompiledFilters>,
    client: Client,
    /// The request after the rules' edits.
    head: RequestHead,
    route: Route,
    tls: Option<ballast_filters::Tls>,
    claims: Option<Rc<Claims>>,
    dependencies: Dependencies,
    fastcgi: Option<&'a ballast_model::spec::pool::cgi::FastCgiSettings>,
}

impl<'a> DryRun<'a> {
    pub(super) fn new(inbound: &Inbound<'a, '_>) -> Self {
        let client = inbound.for_filters(
            RequestHead::default(),
            SocketAddr::new(inbound.source, 0),
            inbound.client.local,
        );
        let (server, mut head) = (inbound.server, client.request.clone());
        crate::routing::forward::sanitize(&mut head, inbound, None);
        // These are part of the cache key, in this order.
        if server.http.forwarded_for != ForwardedFor::Off {
            head.headers.remove("forwarded");
            let forwarded_host = inbound.client.forwarded_host.as_deref();
            for (name, value) in [
                ("X-Forwarded-Proto", inbound.client.scheme.as_bytes()),
                ("X-Forwarded-Port", inbound.client.port_text()),
                ("X-Forwarded-Host", forwarded_host.unwrap_or(client.request.authority())),
            ] {
                head.headers.remove_with_aliases(name);
                head.headers.append(name, value);
            }
        }
        Self {
            server,
            sets: server.filters.as_deref().into_iter().collect(),
            dependencies: Dependencies::default(),
            client,
            head,
            route: Route::default(),
            tls: inbound.client.tls(if inbound.listener.tls.is_some() { "1.3" } else { "" }),
            claims: None,
            fastcgi: None,
        }
    }

    /// Adds the filters of the matching rules, and applies their edits.
    pub(super) fn apply(&mut self, ruling: &PolicyRuling<'a, '_>, report: &mut ExplainReport) {
        self.sets.extend(ruling.filters());
        self.dependencies = dependencies::of_ruling(ruling);
        self.claims = ruling.decision.claims().cloned().map(Rc::new);
        let (decision, head, mut edits) = (&ruling.decision, &mut self.head, Vec::new());
        decision.defer_edits(Side::Request, &mut edits);
        ruling.policies.policy().apply_edits(&edits, None, &mut head.headers, &mut Vec::new());
        self.route = prefixes(decision);
        self.fastcgi = decision.fastcgi().map(AsRef::as_ref);
        let (mut target, mut host) = (Vec::new(), Vec::new());
        if decision.rewrites() {
            decision.rewritten_target(&mut target);
            decision.rewritten_host(&mut host);
        }
        if !target.is_empty() {
            head.target = target;
        }
        if !host.is_empty() {
            head.headers.set("Host", host);
        }
        if decision.rewrites() {
            let url = [head.authority(), &head.target].concat();
            report.rewritten = Some(String::from_utf8_lossy(&url).into_owned());
        }
    }

    /// Returns the status if a filter responds. Updates `choice` with what the filters select.
    pub(super) fn run(
        self,
        (facts, destination): (&ClientFacts, Destination),
        now_ms: u64,
        choice: &mut super::Route<'a>,
        report: &mut ExplainReport,
    ) -> Result<Option<u16>, Failure> {
        let Self { server, sets, mut dependencies, client, head, mut route, tls, claims, fastcgi } =
            self;
        let pool = &mut choice.slot;
        route.member_has_tls = member_has_tls(pool.current().load().spec(), client.scheme);
        let is_forwarded = matches!(destination, Destination::Pool(_));
        let Some(mut chain) = FilterSet::chain(sets.iter().map(|it| &it.set), &destination) else {
            if is_forwarded {
                super::cgi::explain((pool, fastcgi), &head, &[], report)?;
            }
            return Ok(None);
        };
        let host = DryHost { sets: &sets, now_ms };
        let path_check = path_check(server, facts, &host);
        let mut cx = Context::new(&host, &server.name, client, destination);
        cx.path_check = path_check.as_ref().map(|it| it as PathCheck<'_>);
        (cx.route, cx.tls, cx.claims, cx.guard) = (route, tls, claims, Some(&server.guard));
        dependencies::add_client(&mut dependencies, facts);
        cx.dependencies.replace(dependencies);
        let mut request = Request::from(head);
        let outcome = chain.request(&cx, &mut request).now_or_never();
        if let Some(Outcome::Continue) = outcome {
            choice.selection = chain.select_upstream(&cx);
        }
        if let Some(name) = &choice.selection.pool
            && let Some(slot) = sets.iter().rev().find_map(|it| it.pool(name))
        {
            *pool = slot;
        }
        let notes = cx.take_explanations().into_iter();
        report.filters = notes.map(|(name, text)| format!("{}: {text}", name.as_str())).collect();
        let filter = chain.responder().map_or("", |name| name.as_str());
        if !matches!(outcome, None | Some(Outcome::Continue)) {
            report.responding_filter = Some(filter.to_owned());
        }
        match outcome {
            Some(Outcome::Continue) if is_forwarded => {
                let parameters = &choice.selection.parameters;
                super::cgi::explain((pool, fastcgi), &request.head, parameters, report)
                    .map(|()| None)
            }
            None | Some(Outcome::Continue) => Ok(None),
            Some(Outcome::Respond(response)) => {
                report.verdict = format!("{} from filter {filter}", response.head.status);
                Ok(Some(response.head.status))
            }
            Some(Outcome::Reject(rejection)) => {
                let why = if rejection.detail.is_empty() {
                    rejection.reason.code()
                } else {
                    &rejection.detail
                };
                report.verdict = format!("{} by filter {filter}: {why}", rejection.status);
                Err(Failure::with_status(rejection.reason, rejection.status))
            }
            Some(Outcome::Close) => {
                report.verdict = format!("filter {filter} closes the connection");
                Err(FailureReason::PolicyClosed.into())
            }
        }
    }
}
