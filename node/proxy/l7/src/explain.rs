//! Explains how a described request would be handled. The request is serialized as a client would send it, and then
//! runs through the same stages as real requests.
//!
//! Invariant: explaining has no side effects on balancing state, rate limits or persistence tables.

use std::cell::RefCell;
use std::sync::Arc;

use ballast_balance::{CookieName, CookieTag, NoMember, PickInput, PickState, Pool, Priority};
use ballast_filters::{Destination, Selection};
use ballast_http::HeadersRef;
use ballast_model::explain::{ExplainReport, ExplainRequest, ExplainStep};
use ballast_model::{Message, Persistence, message};
use ballast_policy::limiter::Admission;
use ballast_policy::{Decision, Explanation, Limit, Outcome, Verdict};
use ballast_telemetry::FailureReason;
use ballast_tls::Security;
use ballast_virtual_servers::policy::Denied;
use ballast_virtual_servers::{PolicySet, PoolSlot, PressureLevel, RateLimits, VirtualServer};

use crate::codec::head::HeadError;
use crate::codec::http1::parse_request;
use crate::codec::http1::scanner::{HeadScanner, Scan};
use crate::codec::request::RequestError;
use crate::io::buffer::Buffer;
use crate::routing::key;
use crate::routing::persistence::{self, Client};
use crate::routing::stages::{self, HeadView, Inbound, PolicyRuling, Ruling, Runner};
use crate::session::failure::Failure;
use crate::session::identity::OwnId;
use crate::upstream::{SiblingIndexes, why_none};

mod cgi;
mod client;
mod filters;

use filters::DryRun;

/// Runs the stages without side effects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DryRunner<'a> {
    /// These are checked, but never charged.
    pub(crate) limits: &'a RateLimits,
    pub(crate) pressure: &'a PressureLevel,
    /// Unix time.
    pub(crate) now_ms: u64,
}

impl Runner for DryRunner<'_> {
    fn pressure(&self) -> &PressureLevel {
        self.pressure
    }

    /// [`client::describe`] has checked it.
    fn may_ask_for(&self, _host: &[u8]) -> bool {
        true
    }

    fn now_ms(&self) -> u64 {
        self.now_ms
    }

    fn request_id<'i>(&'i self, _own: &'i OwnId) -> &'i [u8] {
        b""
    }

    fn ask(
        &self,
        decision: &Decision<'_, '_, HeadView<'_>>,
        limit: &Limit,
        _text: &mut Vec<u8>,
    ) -> Admission {
        self.limits.peek(decision, limit)
    }
}

/// Explains how `server` would handle `request`.
pub(crate) fn explain(
    server: &VirtualServer,
    request: &ExplainRequest,
    runner: DryRunner<'_>,
) -> ExplainReport {
    let mut report = ExplainReport {
        verdict: "default pool (the virtual server has no policies)".to_owned(),
        ..ExplainReport::default()
    };
    report.set_why(message!("explain.not_forwarded", "the request is not forwarded to a member"));
    let (mut input, mut fields) = (Buffer::default(), Vec::new());
    let read = write_head(request, server, &mut input).and_then(|(mut length, field_count)| {
        let head = parse_request(&mut input, &mut length, field_count, server, &mut fields)?;
        Ok((head, length))
    });
    let (head, length) = match read {
        Ok(read) => read,
        Err(error) => {
            let failure = error.into();
            report.verdict = refused(failure, server);
            fail(&mut report, failure, false);
            return report;
        }
    };
    let raw = &input.data()[..length];
    let host = head.host.map_or(b"".as_slice(), |host| host.of_head(raw));
    let headers = HeadersRef { bytes: raw, fields: &fields };
    let (source, client) = match client::describe(server, request, host, headers) {
        Ok(described) => described,
        Err(failure) => {
            report.verdict = refused(failure, server);
            fail(&mut report, failure, head.is_grpc);
            return report;
        }
    };
    let routes = server.passthrough.as_ref();
    if let Some(slot) = routes.and_then(|it| it.route(client.server_name.as_deref(), |_| true)) {
        "TLS passthrough: the connection is not decrypted, so no rule or filter applies"
            .clone_into(&mut report.verdict);
        report.pool = Some(slot.current().load().name().to_owned());
        report.set_why(message!(
            "explain.passthrough",
            "the pool selects a member for each connection"
        ));
        return report;
    }
    let has_body = !head.body.is_empty() || head.upgrade.is_some();
    report.http3 = client::http3(server, request, &client, has_body);
    let (listener, server) = (server, server.serving(host));
    if let Some(site) = &server.site {
        report.site = Some(site.name().to_owned());
        report.host = String::from_utf8_lossy(host).into_owned();
        "the site's pool (it has no routes)".clone_into(&mut report.verdict);
    }
    let inbound =
        Inbound { server, listener, client: &client, source, raw, head: &head, fields: &fields };
    match pass(&inbound, &runner, &mut report) {
        Ok(status) => report.status = status,
        Err(failure) => fail(&mut report, failure, head.is_grpc),
    }
    let profile = listener.tls.as_ref().map(|it| it.of(client.server_name.as_deref()));
    if client.identity_lines.is_none() && profile.is_some_and(|it| !it.lets_in(None)) {
        let note = "tls: the handshake fails without a client certificate; a valid one is assumed";
        report.filters.insert(0, note.to_owned());
    }
    report
}

/// Writes the head that a client would send. Returns its length and its number of fields.
fn write_head(
    request: &ExplainRequest,
    server: &VirtualServer,
    output: &mut Buffer,
) -> Result<(usize, usize), RequestError> {
    let ExplainRequest { method, host, path, headers, cookies, .. } = request;
    let has_host = headers.keys().any(|name| name.eq_ignore_ascii_case("host"));
    let host = (!has_host && !host.is_empty()).then_some(("Host", host.as_str()));
    // Only HTTP/1.0 clients omit the host.
    let version = if has_host || host.is_some() { "HTTP/1.1" } else { "HTTP/1.0" };
    let cookies: Vec<_> = cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let cookies = cookies.join("; ");
    let cookies = (!cookies.is_empty()).then_some(("Cookie", cookies.as_str()));
    let headers = headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let mut text = format!("{method} {path} {version}\r\n");
    let mut written_count = 0;
    for (name, value) in host.into_iter().chain(headers).chain(cookies) {
        text.extend([name, ": ", value, "\r\n"]);
        written_count += 1;
    }
    text.push_str("\r\n");
    output.push(text.as_bytes());
    let max_bytes = server.http.header_max_bytes as usize;
    match HeadScanner::default().advance(text.as_bytes())? {
        Scan::Complete { length, .. } if length > max_bytes => {
            Err(HeadError::TooLong { max_bytes }.into())
        }
        Scan::Complete { length, field_count } if field_count == written_count => {
            Ok((length, field_count))
        }
        // A value in the described request contains a line break.
        _ => Err(HeadError::FieldValue.into()),
    }
}

/// Runs the stages. Returns the status if the node generates the response itself.
fn pass(
    inbound: &Inbound<'_, '_>,
    runner: &DryRunner<'_>,
    report: &mut ExplainReport,
) -> Result<Option<u16>, Failure> {
    let server = inbound.server;
    stages::admit(inbound, runner)
        .inspect_err(|failure| report.verdict = refused(*failure, server))?;
    let mut route = Route {
        slot: &server.pool,
        persistence: &server.persistence,
        variable: None,
        priority: server.queue_priority,
        selection: Selection::default(),
    };
    let mut dry_run = Some(DryRun::new(inbound));
    let mut body_max_bytes = server.http.body_max_bytes;
    let ruled = stages::rule(inbound, runner, &RefCell::default(), |ruling, _| match ruling {
        Ruling::AcmeChallenge(answer) => {
            dry_run = None;
            report.verdict = format!("respond with {} to an ACME challenge", answer.status);
            Ok(Some(answer.status))
        }
        Ruling::ToHttps(force) => {
            dry_run = None;
            let (status, port) = (force.status, force.port);
            let is_of_site = inbound.listener.http.force_https.is_none();
            let setting = if is_of_site { "redirect_to_https" } else { "http.force_https" };
            report.verdict = format!("redirect {status} to HTTPS on port {port} ({setting})");
            Ok(Some(status))
        }
        Ruling::ByPolicies(ruling) => {
            dry_run.iter_mut().for_each(|dry_run| dry_run.apply(&ruling, report));
            body_max_bytes = ruling.decision.overrides().body_max_bytes.or(body_max_bytes);
            if matches!(ruling.decision.verdict(), Verdict::Close) && ruling.denied.is_none() {
                dry_run = None;
            }
            let ruled = route.rule(&ruling, report);
            if matches!(ruled, Ok(None)) {
                route.follow_persistence(inbound, &ruling, runner.now_ms, report);
            }
            ruled
        }
    });
    let mut ruled = ruled.unwrap_or(Ok(None));
    if let (Ok(_), Err(failure)) =
        (ruled, stages::check_body(inbound.head, || body_max_bytes.unwrap_or(u64::MAX)))
    {
        report.verdict = refused(failure, server);
        ruled = Err(failure);
    }
    if let (Ok(None), Some(answer)) = (ruled, stages::last_hop(inbound.head)) {
        "Max-Forwards is 0, so the request is not forwarded".clone_into(&mut report.verdict);
        ruled = answer.failure().map_or(Ok(Some(answer.status())), Err);
    }
    let destination = match ruled {
        Ok(None) => Destination::Pool(route.slot.current().load().name().into()),
        Ok(Some(status)) => Destination::of_response(status),
        Err(failure) => Destination::Rejected(failure.reason),
    };
    if let Some(dry_run) = dry_run
        && let Some(status) =
            dry_run.run((inbound.client, destination), runner.now_ms, &mut route, report)?
    {
        return Ok(Some(status));
    }
    if let Some(status) = ruled? {
        return Ok(Some(status));
    }
    if route.slot.current().load().name().is_empty() {
        "no route: no rule or filter handles the request, and there is no default pool"
            .clone_into(&mut report.verdict);
        return Err(Failure::no_route(&server.http));
    }
    route.choose(inbound, runner.now_ms, report).map(|()| None)
}

/// The routing of a request that is forwarded.
struct Route<'a> {
    slot: &'a Arc<PoolSlot>,
    persistence: &'a Persistence,
    /// The value that `variable` persistence uses.
    variable: Option<Box<[u8]>>,
    priority: Priority,
    selection: Selection,
}

impl<'a> Route<'a> {
    /// Applies the policies' decision. Returns the status if they make the node generate the response.
    fn rule(
        &mut self,
        ruling: &PolicyRuling<'a, '_>,
        report: &mut ExplainReport,
    ) -> Result<Option<u16>, Failure> {
        let PolicyRuling { policies, request, decision, denied } = ruling;
        let policies: &'a PolicySet = policies;
        report_explanation(policies, policies.policy().explain(*request), report);
        let rule = denied.map(Denied::rule).or_else(|| decision.rules().last());
        report.rule = rule.map(str::to_owned);
        if let Some(denied) = denied {
            let failure = Failure::from(*denied);
            let (status, rule, why) = (failure.status, denied.rule(), why_denied(denied));
            report.verdict = format!("{status} by {rule}: {why}");
            return Err(failure);
        }
        match decision.verdict() {
            Verdict::Redirect(_) => return Ok(decision.location(&mut Vec::new())),
            Verdict::Close => return Err(FailureReason::PolicyClosed.into()),
            Verdict::Respond(respond) => return Ok(Some(respond.status)),
            Verdict::Default | Verdict::Pool(_) | Verdict::Split(_) | Verdict::Denied { .. } => {}
        }
        let slot = decision.pool(0).and_then(|index| policies.pool(index));
        self.slot = slot.unwrap_or(self.slot);
        self.persistence = decision.persistence().unwrap_or(self.persistence);
        self.priority = decision.queue_priority().unwrap_or(self.priority);
        Ok(None)
    }

    /// Keeps a persistent client in its pool of a split.
    fn follow_persistence(
        &mut self,
        inbound: &Inbound<'_, '_>,
        ruling: &PolicyRuling<'a, '_>,
        now_ms: u64,
        report: &mut ExplainReport,
    ) {
        let (policies, decision): (&'a PolicySet, _) = (ruling.policies, &ruling.decision);
        self.variable = persistence::variable(self.persistence, decision);
        let Verdict::Split(split) = decision.verdict() else { return };
        let client = Client::new(self.persistence, inbound, self.variable.as_deref());
        let Some(choice) = client.choose_pool(policies, (decision, split), 0, now_ms) else {
            return;
        };
        self.slot = policies.pool(choice.pool).unwrap_or(self.slot);
        if choice.is_persistent {
            let pool = self.slot.current().load();
            report.verdict = format!("pool {} (persistence overrides the split)", pool.name());
        }
    }

    /// Picks a member as for a real request, but with a fresh `PickState`, so that the workers' state is unaffected.
    fn choose(
        &self,
        inbound: &Inbound<'_, '_>,
        now_ms: u64,
        report: &mut ExplainReport,
    ) -> Result<(), Failure> {
        let Inbound { server, source, raw, head, fields, .. } = *inbound;
        let pool = self.slot.current().load_full();
        let tag = (self.slot.id != server.pool.id).then(|| pool.cookie_tag());
        report.pool = Some(pool.name().to_owned());
        report.members = pool.statuses(now_ms).collect();
        let by_key = persistence::of_selection(&self.selection);
        let client = match &by_key {
            Some((persistence, key)) => Client::new(persistence, inbound, Some(key)),
            None => Client::new(self.persistence, inbound, self.variable.as_deref()),
        };
        let selected = persistence::selected_member(&pool, &self.selection);
        let own = match client.known(&pool) {
            Some(known) => pool.persistence_table().peek(known, now_ms),
            None => client.cookie(tag),
        };
        let siblings = || SiblingIndexes::default().of(server, self.slot.id, now_ms);
        let inherited = match own.is_some_and(|key| pool.keeps(key, now_ms)) {
            true => None,
            false => client.inherited(&pool, siblings, now_ms),
        };
        let persistent = selected.or(inherited).or(own);
        let key = pool.hash_key().and_then(|wanted| {
            key::of_request(wanted, head.target.of_head(raw), HeadersRef { bytes: raw, fields })
        });
        let input = PickInput { client: source, key, random: 0, now_ms, persistent, exclude: &[] };
        let mut turns = PickState::default();
        let picked = match pool.would_enter().and_then(|()| pool.pick(&mut turns, &input)) {
            Ok(picked) => picked,
            Err(why) => return self.report_no_member(&pool, why, report),
        };
        if let Security::Unusable(error) = Security::of(pool.attachment_for(picked.member)) {
            report.set_why(message!(
                "explain.tls_unusable",
                "the pool's TLS settings are unusable: {error}",
                error
            ));
            return Err(FailureReason::PoolTlsUnusable.into());
        }
        report.member = Some(picked.member.name.to_string());
        let mut why = match (picked.persistent, persistent, self.persistence) {
            (true, ..) if selected.is_some() => {
                message!("explain.by_script", "selected by a script")
            }
            (false, ..) if self.selection.member.is_some() => message!(
                "explain.script_member_unavailable",
                "{why}; the member that the script selected is unavailable",
                why = why_chosen(&pool, now_ms)
            ),
            (true, ..) if by_key.is_some() => {
                message!("explain.by_script_key", "selected by persistence on a script's key")
            }
            (true, ..) if inherited.is_some() => message!(
                "explain.by_other_pool",
                "selected because the client already has a persistent session on this server"
            ),
            (true, ..) => remembered_by(self.persistence, tag),
            (false, None, _) => why_chosen(&pool, now_ms),
            (false, Some(_), Persistence::Cookie { .. }) => message!(
                "explain.cookie_member_unavailable",
                "{why}; the member named by the persistence cookie is unavailable",
                why = why_chosen(&pool, now_ms)
            ),
            (false, Some(_), _) => message!(
                "explain.table_member_unavailable",
                "{why}; the member in the persistence table is unavailable",
                why = why_chosen(&pool, now_ms)
            ),
        };
        if let Some(learned) = pool.learned()
            && let Some(member) = learned.members.iter().find(|it| it.member == *picked.member.name)
        {
            let weight =
                member.sentence(learned.state, &ballast_balance::utc_time(member.since_ms));
            why = message!("explain.learned", "{why}; the member {weight}", why, weight);
        }
        let state = &picked.member.state;
        if state.traffic.failures_in_row() > 0
            && let Some(error) = state.notes.last_error()
        {
            why = message!(
                "explain.recent_failure",
                "{why}; recent failure: {error}",
                why,
                error = error.text
            );
        }
        report.set_why(why);
        Ok(())
    }

    /// Reports why no member is available now, and whether the request would be queued or fail.
    fn report_no_member(
        &self,
        pool: &Pool,
        why: NoMember,
        report: &mut ExplainReport,
    ) -> Result<(), Failure> {
        let cause = match why {
            NoMember::CircuitOpen => message!(
                "explain.circuit_open",
                "the pool has reached its circuit breaker's limit on in-flight requests"
            ),
            NoMember::ConcurrencyLimit => message!(
                "explain.concurrency_limit",
                "the pool has reached its adaptive concurrency limit"
            ),
            NoMember::Unresolved => {
                message!("explain.unresolved", "member host names are still being resolved")
            }
            NoMember::Rechecking => message!(
                "explain.rechecking",
                "re-enabled members are waiting for their health checks"
            ),
            why if why.is_passing() => message!(
                "explain.connection_limit",
                "all eligible members are at their connection limit"
            ),
            _ => message!("explain.no_member", "no member is available"),
        };
        if !why.is_passing() {
            report.set_why(cause);
            return Err(why_none(why).into());
        }
        let line = pool.spec().queue.clone().unwrap_or_default();
        if !pool.queue().has_place(self.priority, line.max_count) {
            report.set_why(message!("explain.queue_full", "{cause}, and the queue is full", cause));
            return Err(FailureReason::QueueFull.into());
        }
        report.set_why(message!("explain.queued", "{cause}; the request would be queued", cause));
        Ok(())
    }
}

fn why_chosen(pool: &Pool, now_ms: u64) -> Message {
    let algorithm = pool.spec().algorithm;
    match pool.choice_count(now_ms) {
        count if algorithm.spreads() && count > 1 => message!(
            "explain.by_algorithm_among",
            "selected by {algorithm} from {count} eligible members",
            algorithm = algorithm.as_str(),
            count
        ),
        _ => message!(
            "explain.by_algorithm",
            "selected by {algorithm}",
            algorithm = algorithm.as_str()
        ),
    }
}

/// Says which persistence method selected the member.
fn remembered_by(persistence: &Persistence, tag: Option<CookieTag>) -> Message {
    match persistence {
        Persistence::None => Message::default(),
        Persistence::Cookie { name, .. } => {
            let name = CookieName { name, tag };
            message!("explain.by_cookie", "selected by persistence cookie {name}", name)
        }
        Persistence::Source { .. } => {
            message!("explain.by_source", "selected by source address persistence")
        }
        Persistence::Header { name, .. } => {
            message!("explain.by_header", "selected by persistence on header {name}", name)
        }
        Persistence::Variable { name, .. } => {
            message!("explain.by_variable", "selected by persistence on variable {name}", name)
        }
        Persistence::ApplicationCookie { name, .. } => message!(
            "explain.by_application_cookie",
            "selected by persistence on application cookie {name}",
            name
        ),
    }
}

fn report_explanation(policies: &PolicySet, explanation: Explanation, report: &mut ExplainReport) {
    report.host = explanation.host;
    report.path = explanation.path;
    report.untold_count = explanation.untold_count;
    report.verdict = explanation.verdict;
    let steps = explanation.steps.into_iter().map(|step| {
        let (policy, position) = policies.part(step.position);
        let rule = step.rule.split_once('/').map_or(&*step.rule, |(_, rule)| rule);
        let (matched, condition, why, does) = match step.outcome {
            Outcome::Failed { condition, why } => (false, Some(condition), Some(why), Vec::new()),
            Outcome::Matched { does } => (true, None, None, does),
        };
        let (policy, rule) = (policy.to_owned(), rule.to_owned());
        ExplainStep { policy, rule, position, matched, condition, why, does }
    });
    report.steps = steps.collect();
}

fn why_denied(denied: &Denied<'_>) -> String {
    match denied {
        Denied::Address { cause, .. } => cause.to_string(),
        Denied::RateLimited { retry_after_s, .. } => {
            format!("rate limit exceeded; retry after {retry_after_s} s")
        }
        Denied::KeysMissing { required, .. } => {
            format!("the keys of JWT provider {} are not available yet", required.provider)
        }
        Denied::Token { error, .. } => error.to_string(),
    }
}

/// Describes a rejection that does not come from a rule.
fn refused(failure: Failure, server: &VirtualServer) -> String {
    let why = match (failure.reason, failure.rule) {
        (FailureReason::Shed, _) => {
            format!(
                "the node is overloaded and is shedding requests with priority {}",
                server.priority.as_str()
            )
        }
        (FailureReason::AmbiguousPath, _) => {
            "the path is ambiguous (http.allow_ambiguous_paths)".to_owned()
        }
        (FailureReason::MisdirectedHost, _) => {
            "the host has different TLS settings than the server name (SNI)".to_owned()
        }
        (_, Some(rule)) => rule.to_string(),
        (reason, None) => reason.code().to_owned(),
    };
    format!("rejected: {why}")
}

/// Records in the report that the request fails with `failure`.
fn fail(report: &mut ExplainReport, failure: Failure, is_grpc: bool) {
    // gRPC reports errors in a trailer field, with HTTP status 200.
    let status = if is_grpc { 200 } else { failure.status };
    report.status = (failure.reason != FailureReason::PolicyClosed).then_some(status);
    report.reason = Some(failure.reason.code().to_owned());
}
