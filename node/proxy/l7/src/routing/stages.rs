//! The stages that a request passes through, in order, between parsing its head and choosing a member.
//!
//! ```text
//! read ─► admit ─────────────────────► rule ──────────────────────────────► persistence ─► choice of a member
//!         load, host, ambiguous path   ACME challenge, HTTPS, policies,
//!                                      token, rate limits, body size, last hop
//! ```
//! Live traffic runs them in `exchange/accept.rs`, and `explain` with a [`Runner`] that changes nothing. Stages are
//! synchronous and see only the head. Anything that waits or reads a body is a filter, and runs after them.
//!
//! Invariant: a stage depends only on its arguments, and all its side effects go through its [`Runner`].

use std::cell::RefCell;

use ballast_filters::FilterSet;
use ballast_http::HeadersRef;
use ballast_model::spec::policy::Respond;
use ballast_model::{FilterName, ForceHttps};
use ballast_policy::limiter::Admission;
use ballast_policy::normalize::is_ambiguous;
use ballast_policy::{Decision, Limit};
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::policy::Denied;
use ballast_virtual_servers::{CompiledFilters, PolicySet, PressureLevel};

use super::Answer;
use crate::codec::Rule;
use crate::codec::framing::BodyLength;
use crate::codec::request::{Method, ParsedRequest, RequestError};
use crate::session::failure::Failure;
use crate::session::identity::OwnId;
use crate::session::worker::PolicyScratch;

mod inbound;

pub(crate) use inbound::{HeadView, Inbound, path_check};

/// The environment of the stages. It supplies all inputs besides the request, and performs their side effects.
pub(crate) trait Runner {
    /// The node's overload level.
    fn pressure(&self) -> &PressureLevel;

    /// Whether the client may request `host`, which includes any port, on its connection.
    fn may_ask_for(&self, host: &[u8]) -> bool;

    /// Unix time.
    fn now_ms(&self) -> u64;

    /// The request ID. A generated ID is stored in `own`.
    fn request_id<'i>(&'i self, own: &'i OwnId) -> &'i [u8];

    /// Checks a rate limit. `text` is scratch space.
    fn ask(
        &self,
        decision: &Decision<'_, '_, HeadView<'_>>,
        limit: &Limit,
        text: &mut Vec<u8>,
    ) -> Admission;
}

/// The request's ID and time. Most rules use neither, so they are computed on demand.
struct LazyFacts<'r, R> {
    runner: &'r R,
    own: OwnId,
}

impl<R: Runner> inbound::Lazy for LazyFacts<'_, R> {
    fn id(&self) -> &[u8] {
        self.runner.request_id(&self.own)
    }

    fn now_ms(&self) -> u64 {
        self.runner.now_ms()
    }
}

/// The outcome of evaluating the rules for a request.
pub(crate) enum Ruling<'a, 'd> {
    /// The request is a CA's http-01 validation (RFC 8555 §8.3), and this is the response.
    AcmeChallenge(&'a Respond),
    /// The client is redirected to HTTPS (`http.force_https`).
    ToHttps(&'a ForceHttps),
    /// The policies decide.
    ByPolicies(PolicyRuling<'a, 'd>),
}

/// The policies' decision for a request.
pub(crate) struct PolicyRuling<'a, 'd> {
    pub(crate) policies: &'a PolicySet,
    pub(crate) request: &'d HeadView<'d>,
    /// Includes the claims of the request's token.
    pub(crate) decision: Decision<'a, 'd, HeadView<'d>>,
    /// Why the request is denied, if it is.
    pub(crate) denied: Option<&'d Denied<'a>>,
}

impl<'a> PolicyRuling<'a, '_> {
    /// Whether a rule has required a JWT. If the request is forwarded, it has a valid one.
    #[inline]
    pub(crate) fn requires_token(&self) -> bool {
        self.decision.gates().any(|gate| gate.require_jwt.is_some())
    }

    /// The filters of the matching rules, in order.
    pub(crate) fn filters(&self) -> impl Iterator<Item = &'a CompiledFilters> {
        let policies = self.policies;
        let matches = policies.has_filters().then(|| self.decision.matches()).into_iter().flatten();
        matches.filter_map(move |(position, _)| policies.filters(position))
    }
}

/// Admission checks that apply regardless of the rules: bans, load shedding, the host and ambiguous requests.
#[inline]
pub(crate) fn admit(inbound: &Inbound<'_, '_>, runner: &impl Runner) -> Result<(), Failure> {
    let Inbound { server, raw, head, .. } = inbound;
    server.check_ban(inbound.source)?;
    if runner.pressure().sheds(server.priority) {
        return Err(FailureReason::Shed.into());
    }
    if !runner.may_ask_for(head.host.map_or(b"", |host| host.of_head(raw))) {
        return Err(FailureReason::MisdirectedHost.into());
    }
    match &server.policies {
        Some(policies) => check_for_rules(inbound, runner, policies),
        None => Ok(()),
    }
}

/// Rejects requests that a member might interpret differently than the rules do.
fn check_for_rules(
    inbound: &Inbound<'_, '_>,
    runner: &impl Runner,
    policies: &PolicySet,
) -> Result<(), Failure> {
    let Inbound { server, raw, head, .. } = inbound;
    if !head.has_one_content_type {
        let rule = Rule(
            &"multiple Content-Type headers are not allowed on a virtual server with policies",
        );
        return Err(Failure::of_rule(FailureReason::BadRequest, rule));
    }
    if server.http.allow_ambiguous_paths || !policies.policy().looks_at_paths() {
        return Ok(());
    }
    let path = head.target.of_head(raw).split(|byte| *byte == b'?').next().unwrap_or_default();
    let skips_authentication = || {
        let lazy = LazyFacts { runner, own: OwnId::new() };
        let request = HeadView::new(inbound, &lazy);
        policies.policy().parameters_skip_authentication(&request, &server.http.filters)
    };
    let is_harmless = || {
        let lazy = LazyFacts { runner, own: OwnId::new() };
        server.http.allow_encoded_slashes
            && policies.policy().are_slashes_harmless(&HeadView::new(inbound, &lazy))
    };
    if (is_ambiguous(path) && !is_harmless()) || (path.contains(&b';') && skips_authentication()) {
        return Err(FailureReason::AmbiguousPath.into());
    }
    Ok(())
}

/// Evaluates the rules and passes the ruling to `carry_out`. Returns `None` if the virtual server has no rules.
#[inline]
pub(crate) fn rule<'a, T>(
    inbound: &Inbound<'a, '_>,
    runner: &impl Runner,
    scratch: &RefCell<PolicyScratch>,
    carry_out: impl FnOnce(Ruling<'a, '_>, &mut Vec<u8>) -> T,
) -> Option<T> {
    if let Some(answer) = acme_response(inbound) {
        return Some(carry_out(Ruling::AcmeChallenge(answer), &mut Vec::new()));
    }
    if let Some(force) = to_https(inbound) {
        return Some(carry_out(Ruling::ToHttps(force), &mut Vec::new()));
    }
    let policies = inbound.server.policies.as_deref()?;
    let lazy = LazyFacts { runner, own: OwnId::new() };
    let request = HeadView::new(inbound, &lazy);
    let PolicyScratch { evaluation, text } = &mut *scratch.borrow_mut();
    let decision = policies.policy().evaluate(&request, evaluation);
    let now_s = runner.now_ms() / 1_000;
    let mut claims = None;
    let admitted = policies.admit(
        &decision,
        &request,
        now_s,
        |decision, limit| {
            // Browsers send no credentials in a preflight, so all of them would share one counter.
            match is_answered_preflight(inbound, policies, decision) && decision.lacks_key(limit) {
                true => Admission::Passed,
                false => runner.ask(decision, limit, text),
            }
        },
        &mut claims,
    );
    let denied = admitted.as_ref().err();
    let decision = decision.with_claims(claims.as_ref().filter(|_| denied.is_none()));
    let ruling = PolicyRuling { policies, request: &request, decision, denied };
    Some(carry_out(Ruling::ByPolicies(ruling), text))
}

/// Whether the request is a CORS preflight that the `cors` filter responds to, so that it never reaches a member.
fn is_answered_preflight(
    inbound: &Inbound<'_, '_>,
    policies: &PolicySet,
    decision: &Decision<'_, '_, HeadView<'_>>,
) -> bool {
    let Inbound { server, raw, head, fields, .. } = *inbound;
    if head.method_name.of_head(raw) != b"OPTIONS" {
        return false;
    }
    let headers = HeadersRef { bytes: raw, fields };
    let of_rules = decision.matches().filter_map(|(position, _)| policies.filters(position));
    let sets = server.filters.as_deref().into_iter().chain(of_rules).map(|filters| &filters.set);
    ["origin", "access-control-request-method"].iter().all(|name| headers.get(name).is_some())
        && FilterSet::enables(sets, FilterName::Cors)
}

/// The response to an http-01 validation request for a pending certificate order.
fn acme_response<'a>(inbound: &Inbound<'a, '_>) -> Option<&'a Respond> {
    let challenges = inbound.listener.challenges.as_deref()?;
    let Inbound { raw, head, .. } = inbound;
    let is_read = matches!(head.method, Method::Get | Method::Head);
    let (target, headers) =
        (head.target.of_head(raw), HeadersRef { bytes: raw, fields: inbound.fields });
    let host = || headers.get("host").unwrap_or_default();
    challenges.response(target).filter(|_| is_read && challenges.allows_host(target, host()))
}

/// The redirect settings, if the client must use HTTPS. Behind trusted proxies, the client's original scheme counts.
fn to_https<'a>(inbound: &Inbound<'a, '_>) -> Option<&'a ForceHttps> {
    let force = inbound.server.http.force_https.as_ref()?;
    (inbound.client.scheme != "https").then_some(force)
}

/// Rejects a declared body length over the limit, which is known only after the rules.
#[inline]
pub(crate) fn check_body(
    head: &ParsedRequest,
    max_bytes: impl FnOnce() -> u64,
) -> Result<(), Failure> {
    let BodyLength::Exact(length) = head.body else { return Ok(()) };
    let max_bytes = max_bytes();
    if length > max_bytes { Err(RequestError::BodyTooLarge { max_bytes }.into()) } else { Ok(()) }
}

/// The response to a request whose `Max-Forwards` is 0 (RFC 9110 §7.6.2). A response from the rules takes precedence.
pub(crate) fn last_hop<'a>(head: &ParsedRequest) -> Option<Answer<'a>> {
    (head.max_forwards == Some(0)).then(|| Answer::of_last_hop(head.method))
}
