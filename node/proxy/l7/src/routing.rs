//! Applies the rules' decision to a request. [`stages`] evaluates the rules.
//!
//! ```text
//! rules ─┬─► a response from Ballast
//!        └─► pool, headers, target, mirror
//! ```
//! A virtual server without policies costs one branch. The decision borrows from the compiled policy and reuses the
//! worker's buffers, so it allocates nothing in the steady state.
//!
//! Invariant: a request that a policy rejects gets one response, has one reason, and never reaches a member.

use std::rc::Rc;

use ballast_balance::Priority;
use ballast_filters::{Dependencies, FilterSet, Route};
use ballast_model::spec::policy::RequestTimeouts;
use ballast_model::{FilterName, Persistence, PoolSpec};
use ballast_policy::jwt::Claims;
use ballast_policy::limiter::Admission;
use ballast_policy::{Decision, Limit, Overrides, RequestView, SeenFields, Side, Verdict};
use ballast_telemetry::trace::{UUID_BYTES, uuid_text, uuid7};
use ballast_virtual_servers::{CompiledFilters, PolicySet, PressureLevel, VirtualServer};

use self::stages::{HeadView, Inbound, PolicyRuling, Ruling, Runner};
use crate::session::Session;
use crate::session::identity::{OwnId, RequestId};
use crate::session::record::Record;
use crate::session::worker::HttpWorker;
use crate::upstream::WorkerPool;

mod answer;
mod cdn;
mod changes;
pub(crate) mod dependencies;
pub(crate) mod forward;
pub(crate) mod grpc;
mod hits;
pub(crate) mod key;
pub(crate) mod own;
pub(crate) mod persistence;
mod secure;
mod slot;
pub(crate) mod stages;
pub(crate) mod via;

pub(crate) use answer::Answer;
use answer::Refusal;
pub(crate) use changes::HeaderChanges;
pub(crate) use slot::RoutingSlot;

/// How to handle a request whose virtual server has policies.
#[derive(Debug, Default)]
pub(crate) struct Routing<'a> {
    /// The rule that rejects the request, or else the last one that matched.
    pub(crate) rule: Option<&'a str>,
    /// The local response, if the request is not forwarded to a member.
    pub(crate) answer: Option<Answer<'a>>,
    /// The pool that serves it, unless it is the virtual server's.
    pub(crate) pool: Option<Rc<WorkerPool>>,
    /// Overrides the virtual server's persistence.
    pub(crate) persistence: Option<&'a Persistence>,
    /// Additional state for persistence.
    pub(crate) affinity: persistence::Affinity,
    /// Overrides the virtual server's timeouts.
    pub(crate) timeouts: RequestTimeouts,
    /// Overrides the virtual server's queue priority.
    pub(crate) queue_priority: Option<Priority>,
    /// The header fields that the rules inspect, if there are any.
    pub(crate) seen: Option<&'a SeenFields>,
    /// Changes to the request headers.
    pub(crate) request: HeaderChanges,
    /// Changes to the response headers.
    pub(crate) response: HeaderChanges,
    /// The path and query for the member. If empty, the client's are kept.
    pub(crate) target: Vec<u8>,
    /// The host for the member. If empty, the client's is kept.
    pub(crate) host: Vec<u8>,
    /// The filters of the matching rules, in order.
    pub(crate) filters: Vec<&'a CompiledFilters>,
    /// What the rules contribute to the cache key, if the request reaches a cache.
    pub(crate) dependencies: Option<Box<Dependencies>>,
    /// The `sub` claim of the JWT that a rule has verified, for the access log.
    pub(crate) user: Option<Box<str>>,
    /// All its claims, if a script may read them.
    pub(crate) claims: Option<Rc<Claims>>,
    /// Whether filters are skipped. ACME challenges and HTTPS redirects come before authentication.
    pub(crate) skips_filters: bool,
    /// The pool that the request is mirrored to.
    pub(crate) mirror: Option<Rc<WorkerPool>>,
    /// The path prefixes of a rewrite, if there are filters.
    pub(crate) prefixes: Option<Box<Route>>,
    /// The body limit, instead of the virtual server's.
    pub(crate) body_max_bytes: Option<u64>,
    /// Whether the request is logged, instead of the virtual server's settings.
    pub(crate) access_log: Option<bool>,
    /// Whether the client's connection stays open, instead of the virtual server's setting.
    pub(crate) keep_alive: Option<bool>,
    /// The FastCGI settings, instead of the pool's.
    pub(crate) fastcgi: Option<&'a std::sync::Arc<ballast_model::spec::pool::cgi::FastCgiSettings>>,
}

impl Routing<'_> {
    /// Whether the request's trailers must be dropped. Some members merge trailers into the headers, and would then get
    /// fields that the rules removed or never inspected.
    pub(crate) fn drops_trailer(&self) -> bool {
        self.request.is_any() || self.seen.is_some()
    }
}

/// The request's queue priority: that of the policies, or else of the virtual server.
pub(crate) fn queue_priority(session: &Session, routing: Option<&Routing<'_>>) -> Priority {
    let by_rule = routing.and_then(|routing| routing.queue_priority);
    by_rule.unwrap_or(session.server.queue_priority)
}

/// The largest request body that is accepted, in bytes.
#[inline]
pub(crate) fn body_max_bytes(server: &VirtualServer, routing: Option<&Routing<'_>>) -> u64 {
    let by_rule = routing.and_then(|routing| routing.body_max_bytes);
    by_rule.or(server.http.body_max_bytes).unwrap_or(u64::MAX)
}

/// The path prefixes that the rules replaced. [`member_has_tls`] completes the route.
pub(crate) fn prefixes<R: RequestView>(decision: &Decision<'_, '_, R>) -> Route {
    let (public_prefix, member_prefix) = decision.replaced_prefix();
    Route {
        public_prefix,
        member_prefix,
        member_has_tls: false,
        is_of_site_policy: decision.is_routed_by_server(),
    }
}

/// Whether the application in `pool` sees `https` URLs. FastCGI and uwsgi pass on the client's scheme.
pub(crate) fn member_has_tls(pool: &PoolSpec, client_scheme: &str) -> bool {
    if pool.protocol.is_cgi() { client_scheme == "https" } else { pool.tls.is_some() }
}

impl Routing<'_> {
    /// Returns its memory to the worker's free lists.
    fn release(&mut self, worker: &HttpWorker) {
        self.request.release(worker);
        self.response.release(worker);
        worker.give_text(std::mem::take(&mut self.target));
        worker.give_text(std::mem::take(&mut self.host));
        if let Some(answer) = self.answer.take() {
            answer.release(worker);
        }
    }
}

/// Decides how to handle a request. `routing` stays empty if it is simply forwarded to the default pool.
pub(crate) fn decide<'a>(
    inbound: &Inbound<'a, '_>,
    traffic: &Traffic<'a, '_>,
    routing: &mut RoutingSlot<'a>,
) {
    let worker = &traffic.session.worker;
    stages::rule(inbound, traffic, &worker.policy, |ruling, text| {
        let routing = routing.get_or_insert_default();
        routing.skips_filters = !matches!(ruling, Ruling::ByPolicies(_));
        match ruling {
            Ruling::AcmeChallenge(answer) => routing.answer = Some(Answer::Respond(answer)),
            Ruling::ToHttps(force) => {
                routing.answer = Some(secure::redirect(force, worker, inbound));
            }
            Ruling::ByPolicies(ruling) => {
                hits::count(inbound.server, worker.context.index, &ruling);
                routing.apply_ruling(worker, &ruling, text);
                if inbound.server.filters.is_some() || !routing.filters.is_empty() {
                    routing.prepare_filters(inbound.server, &ruling);
                }
                persistence::follow_ruling(traffic.session, inbound, &ruling, routing);
            }
        }
    });
    if let Err(failure) =
        stages::check_body(inbound.head, || body_max_bytes(inbound.server, routing.as_ref()))
    {
        let answer = &mut routing.get_or_insert_default().answer;
        if answer.as_ref().is_none_or(|answer| answer.failure().is_none()) {
            *answer = Some(Answer::Refused(failure.into()));
        }
    }
    if let Some(answer) = stages::last_hop(inbound.head) {
        routing.get_or_insert_default().answer.get_or_insert(answer);
    }
}

/// Runs the stages for a real request.
pub(crate) struct Traffic<'a, 'r> {
    pub(crate) session: &'a Session,
    pub(crate) record: &'r Record,
}

impl Runner for Traffic<'_, '_> {
    fn pressure(&self) -> &PressureLevel {
        &self.session.worker.context.pressure
    }

    fn may_ask_for(&self, host: &[u8]) -> bool {
        self.session.may_ask_for(host)
    }

    fn now_ms(&self) -> u64 {
        self.session.worker.context.clock.coarse_unix_ms()
    }

    fn request_id<'i>(&'i self, own: &'i OwnId) -> &'i [u8] {
        if self.record.identity.request_id == RequestId::None {
            return own.get_or_init(|| new_request_id(&self.session.worker));
        }
        self.record.request_id(own)
    }

    fn ask(
        &self,
        decision: &Decision<'_, '_, HeadView<'_>>,
        limit: &Limit,
        text: &mut Vec<u8>,
    ) -> Admission {
        self.session.worker.rate_limits.check(decision, limit, text)
    }
}

impl<'a> Routing<'a> {
    /// Applies the policies' ruling to the request.
    fn apply_ruling(
        &mut self,
        worker: &HttpWorker,
        ruling: &PolicyRuling<'a, '_>,
        text: &mut Vec<u8>,
    ) {
        let PolicyRuling { policies, decision, denied, .. } = ruling;
        let policies: &'a PolicySet = policies;
        self.rule = decision.rules().last();
        self.filters.extend(ruling.filters());
        self.user = decision.token_subject().map(Box::from);
        // Rejections get the response headers too, or a cross-origin client could not read them (CORS).
        self.response.collect(worker, decision, (Side::Response, decision.response_edits()), text);
        let Overrides { body_max_bytes, access_log, keep_alive } = decision.overrides();
        (self.body_max_bytes, self.access_log, self.keep_alive) =
            (body_max_bytes, access_log, keep_alive);
        if let Some(denied) = denied {
            self.rule = Some(denied.rule());
            self.answer = Some(Answer::Refused(Refusal::of(denied, policies)));
        } else if let Some(answer) = Answer::of(worker, decision) {
            self.skips_filters = matches!(answer, Answer::Close);
            self.answer = Some(answer);
        } else {
            self.apply_forwarding(worker, policies, decision, text);
        }
    }

    /// Copies what the filters need from `ruling`, which does not outlive the request head.
    fn prepare_filters(&mut self, server: &VirtualServer, ruling: &PolicyRuling<'a, '_>) {
        let sets = server.filters.as_deref().into_iter().chain(self.filters.iter().copied());
        let enables = |name| FilterSet::enables(sets.clone().map(|it| &it.set), name);
        if !self.target.is_empty() || ruling.decision.is_routed_by_server() {
            self.prefixes = Some(Box::new(prefixes(&ruling.decision)));
        }
        if let Some(claims) = ruling.decision.claims().filter(|_| enables(FilterName::Lua)) {
            self.claims = Some(Rc::new(claims.clone()));
        }
        let edits_request = ruling.decision.request_edits().next().is_some();
        if (edits_request || self.fastcgi.is_some() || ruling.requires_token())
            && enables(FilterName::Cache)
        {
            self.dependencies = Some(Box::new(dependencies::of_ruling(ruling)));
        }
    }

    /// Applies the parts of the decision that concern forwarding to a member.
    fn apply_forwarding<R: RequestView>(
        &mut self,
        worker: &HttpWorker,
        policies: &'a PolicySet,
        decision: &Decision<'a, '_, R>,
        text: &mut Vec<u8>,
    ) {
        let pool_of = |index| policies.pool(index).map(|slot| worker.pools.of(slot));
        if matches!(decision.verdict(), Verdict::Pool(_) | Verdict::Split(_)) {
            let now_ms = || worker.context.clock.coarse_unix_ms();
            self.pool = persistence::draw_pool(policies, decision, worker.context.random(), now_ms)
                .and_then(pool_of);
        }
        self.seen = Some(policies.policy().fields()).filter(|it| !it.is_empty());
        self.mirror = decision.mirror(worker.context.random()).and_then(pool_of);
        self.persistence = decision.persistence();
        self.timeouts = decision.timeouts();
        self.fastcgi = decision.fastcgi();
        self.queue_priority = decision.queue_priority();
        self.request.collect(worker, decision, (Side::Request, decision.request_edits()), text);
        if decision.rewrites() {
            self.target = worker.take_text();
            decision.rewritten_target(&mut self.target);
            self.host = worker.take_text();
            decision.rewritten_host(&mut self.host);
        }
    }
}

/// An ID for finding the request in logs. It is not suitable as a secret.
fn new_request_id(worker: &HttpWorker) -> [u8; UUID_BYTES] {
    let random = [worker.context.random(), worker.context.random()];
    uuid_text(uuid7(worker.context.clock.coarse_unix_ms(), random))
}
