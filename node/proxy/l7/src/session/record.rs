//! What is counted and written down of one request.
//!
//! Invariant: every request that was understood, or refused, is finished exactly once.

use std::rc::Rc;
use std::sync::Arc;

use ballast_balance::Permit;
use ballast_filters::LogFields;
use ballast_http::{Field, FieldName, Headers, HeadersRef, RequestHead};
use ballast_model::AccessLogSettings;
use ballast_telemetry::otlp::{Attempt, RequestSpans};
use ballast_telemetry::trace::uuid_text;
use ballast_telemetry::{
    AccessRecord, FailureReason, HeaderValues, Outcome, Phase, Phases, RecentRequests, RetryKind,
};

use crate::codec::Rule;
use crate::codec::request::ParsedRequest;
use crate::session::failure::Failure;
use crate::session::identity::{self, Identity, OwnId, RequestId, RequestTrace, is_in_sample};
use crate::session::secrets;
use crate::session::{Session, Version};
use crate::upstream::{Chosen, WorkerPool};

/// Maximum length of a JWT's subject in the access log.
const USER_MAX_CHARS: usize = 256;

/// A request on its way into the counters and the access log.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// When its first byte was seen, by the worker's clock.
    start_us: u64,
    /// When its head was complete.
    pub(crate) head_us: u64,
    /// What the client calls it, method, target, host, header fields of the request, the rule that
    /// decided, header fields of the response, one after another; but for the first, empty where nobody wants to know.
    text: Vec<u8>,
    /// Where each of them ends in `text`; the last one ends with it.
    ends: [u32; TEXT_COUNT - 1],
    protocol: &'static str,
    pub(crate) identity: Identity,
    /// Whether the request is logged, if a rule decides that.
    pub(crate) access_log: Option<bool>,
    pub(crate) status: u16,
    /// Of a call of gRPC.
    pub(crate) grpc_status: Option<u8>,
    pub(crate) reason: Option<FailureReason>,
    /// Whether its client gave up waiting. Its outcome was counted at that moment.
    pub(crate) is_abandoned: bool,
    is_compressed: bool,
    /// The rule that client or member have broken, where that is the reason.
    rule: Option<Rule>,
    /// What filters added, if there were any.
    filters: Option<Box<LogFields>>,
    pub(crate) chosen: Option<Chosen>,
    /// The pool that had no member available, so that the log can name it even if none was chosen.
    pub(crate) awaited_pool: Option<Rc<WorkerPool>>,
    pub(crate) attempt_count: u32,
    /// Those of them that only found out that a kept connection was closed: nobody failed.
    pub(crate) stale_count: u32,
    /// Attempts so far, while the request is recorded as spans.
    attempts: Vec<Attempt>,
    /// Once it is sent again, where the pool bounds how many are.
    pub(crate) retry_permit: Option<Permit>,
    pub(crate) received_bytes: u64,
    pub(crate) sent_bytes: u64,
    pub(crate) queue_us: Option<u64>,
    pub(crate) connect_us: Option<u64>,
    pub(crate) tls_us: Option<u64>,
    pub(crate) first_byte_us: Option<u64>,
}

/// How many texts stand in a record.
const TEXT_COUNT: usize = 7;

impl Record {
    pub(crate) fn new(start_us: u64, head_us: u64) -> Self {
        Self { start_us, head_us, ..Self::default() }
    }

    /// Notes why the request has failed.
    pub(crate) fn fail(&mut self, failure: Failure) {
        (self.reason, self.rule) = (Some(failure.reason), failure.rule);
    }

    /// Notes that the request's body is here too, where that is waited for: it belongs to the phase in
    /// which the request comes.
    pub(crate) fn body_came(&mut self, now_us: u64) {
        self.head_us = now_us;
    }

    /// Notes that the first byte of a response is there.
    pub(crate) fn response_began(&mut self, now_us: u64) {
        self.first_byte_us = Some(now_us.saturating_sub(self.head_us));
    }

    /// Gives the request its identifier and its place in a trace, as far as the virtual server wants
    /// them. Comes before [`describe`](Self::describe).
    pub(crate) fn identify(&mut self, session: &Session, raw: &[u8], fields: &[Field]) {
        let (http, worker) = (&session.server.http, &session.worker.context);
        if http.request_id.enabled {
            let (id, text) = RequestId::of(&http.request_id, worker, raw, fields);
            self.identity.request_id = id;
            if !text.is_empty() {
                self.text = session.worker.take_text();
                self.text.extend_from_slice(text);
                self.ends = [text.len() as u32; TEXT_COUNT - 1];
            }
        }
        if http.tracing.enabled {
            let trace = RequestTrace::of(&http.tracing, worker, raw, fields);
            self.identity.trace = Some(trace);
        }
    }

    /// Gives a request an identifier that will not be served, so that its answer has one.
    pub(crate) fn identify_refused(&mut self, session: &Session) {
        let is_new = self.identity.request_id == RequestId::None;
        if is_new && session.server.http.request_id.enabled {
            self.identity.request_id = RequestId::new(&session.worker.context);
        }
    }

    /// Keeps what the access log shows of the request; its bytes are gone by the time it is
    /// written.
    pub(crate) fn describe(
        &mut self,
        session: &Session,
        raw: &[u8],
        head: &ParsedRequest,
        fields: &[Field],
    ) {
        let protocol = if head.is_http_10 { "http/1.0" } else { "http/1.1" };
        let host = head.host.map(|host| host.of_head(raw)).unwrap_or_default();
        let line = [head.method_name.of_head(raw), head.target.of_head(raw), host];
        self.keep_line(session, protocol, line);
        let wanted = &session.server.http.access_log.request_headers;
        keep_fields(&mut self.text, session, wanted, raw, fields);
        (self.ends[4], self.ends[5]) = (self.text.len() as u32, self.text.len() as u32);
    }

    /// Records the results of the log phase.
    pub(crate) fn note_filters(&mut self, mut fields: LogFields) {
        if let Some(earlier) = self.filters.take().filter(|_| fields.user.is_empty()) {
            fields.user = earlier.user;
        }
        self.is_compressed = !fields.compression.is_empty();
        // A filter that closes the connection may know a better reason.
        let is_closed = self.reason == Some(FailureReason::PolicyClosed);
        self.reason =
            if is_closed { fields.reason.or(self.reason) } else { self.reason.or(fields.reason) };
        self.filters = self.is_described().then(|| Box::new(fields));
    }

    /// Keeps what is known of a request with an invalid head: its method, target and version, and the fields that
    /// were parsed.
    #[cold]
    pub(crate) fn describe_refused(
        &mut self,
        session: &Session,
        [method, target, version]: [Option<&[u8]>; 3],
        HeadersRef { bytes: raw, fields }: HeadersRef<'_>,
    ) {
        self.identify(session, raw, fields);
        if !session.records_failures() && !self.is_traced(session) {
            return;
        }
        let protocol = match version {
            Some(b"HTTP/1.0") => "http/1.0",
            Some([b'H', b'T', b'T', b'P', b'/', b'1', b'.', b'1'..=b'9']) => "http/1.1",
            _ => "",
        };
        let host = fields.iter().find(|field| field.name == FieldName::Host);
        let host = host.map(|host| host.value.of_head(raw));
        let line = [method, target, host].map(Option::unwrap_or_default);
        self.keep_line(session, protocol, line);
        (self.ends[4], self.ends[5]) = (self.ends[3], self.ends[3]);
    }

    /// Keeps method, target and host; `protocol` is that of a head of HTTP/1.
    fn keep_line(&mut self, session: &Session, protocol: &'static str, parts: [&[u8]; 3]) {
        if self.text.is_empty() {
            self.text = session.worker.take_text();
        }
        self.protocol = protocol_name(session, protocol);
        let [method, target, host] = parts;
        let target = secrets::mask(&session.server, target);
        for (end, part) in self.ends[1..4].iter_mut().zip([method, &*target, host]) {
            self.text.extend_from_slice(part);
            *end = self.text.len() as u32;
        }
    }

    /// Keeps the rule of a policy that decided.
    pub(crate) fn describe_rule(&mut self, rule: &str) {
        if self.is_described() {
            self.text.extend_from_slice(rule.as_bytes());
            self.ends[5] = self.text.len() as u32;
        }
    }

    /// Keeps the user that a JWT names, unless an authentication filter names one later.
    pub(crate) fn describe_user(&mut self, user: &str) {
        if self.is_described() {
            let user = user.chars().take(USER_MAX_CHARS).collect();
            self.filters = Some(Box::new(LogFields { user, ..LogFields::default() }));
        }
    }

    pub(crate) fn is_described(&self) -> bool {
        // A method is never empty.
        self.ends[1] > self.ends[0]
    }

    /// Keeps what the access log shows of the response's header.
    pub(crate) fn describe_response(&mut self, session: &Session, raw: &[u8], fields: &[Field]) {
        let wanted = &session.server.http.access_log.response_headers;
        if !wanted.is_empty() && self.is_described() {
            self.text.truncate(self.ends[5] as usize);
            keep_fields(&mut self.text, session, wanted, raw, fields);
        }
    }

    /// Counts an attempt. `head` is the request that the member will get.
    pub(crate) fn attempt_begins(&mut self, session: &Session, head: Option<&mut RequestHead>) {
        self.attempt_count += 1;
        if self.attempt_count > 1
            && let Some((trace, head)) = self.identity.trace.as_mut().zip(head)
        {
            trace.next_attempt(&session.worker.context, &mut head.headers);
        }
    }

    /// Whether the request is recorded as spans.
    pub(crate) fn is_traced(&self, session: &Session) -> bool {
        let is_sampled = self.identity.trace.is_some_and(|trace| trace.context.is_sampled);
        is_sampled && session.worker.spans.is_on()
    }

    /// Notes that the chosen member is being asked, where that is recorded.
    pub(crate) fn attempt_chosen(&mut self, session: &Session) {
        if !self.is_traced(session) {
            return;
        }
        self.attempt_failed(session, RetryKind::StaleConnection);
        if let (Some(trace), Some(chosen)) = (&self.identity.trace, &self.chosen) {
            self.attempts.push(Attempt {
                span_id: trace.context.span_id,
                time_us: (session.worker.context.clock.now_us(), 0),
                member: Arc::clone(&chosen.member.name),
                address: chosen.member.address,
                status: 0,
                error: None,
            });
        }
    }

    /// Notes why the attempt under way, if there is one, has led to nothing.
    pub(crate) fn attempt_failed(&mut self, session: &Session, why: RetryKind) {
        if let Some(last) = self.attempts.last_mut().filter(|last| last.time_us.1 == 0) {
            last.time_us.1 = session.worker.context.clock.now_us();
            last.error = Some(why.as_str());
        }
    }

    fn offer_spans(&mut self, session: &Session) {
        let Some(trace) = self.identity.trace else { return };
        let worker = &session.worker;
        let now_us = worker.context.clock.now_us();
        let unix_us = worker.context.clock.coarse_unix_ms() * 1_000;
        let to_unix = |at_us: u64| unix_us.saturating_sub(now_us.saturating_sub(at_us));
        let mut attempts = std::mem::take(&mut self.attempts);
        if let Some(last) = attempts.last_mut().filter(|last| last.time_us.1 == 0) {
            last.time_us.1 = now_us;
            let failed = self.reason.filter(|reason| reason.is_members_fault());
            last.error = failed.map(FailureReason::code);
            last.status = if self.first_byte_us.is_some() { self.status } else { 0 };
        }
        for attempt in &mut attempts {
            attempt.time_us = (to_unix(attempt.time_us.0), to_unix(attempt.time_us.1));
        }
        let target = self.part(2);
        let path_bytes = target.iter().position(|byte| *byte == b'?').unwrap_or(target.len());
        worker.spans.offer(&RequestSpans {
            trace_id: trace.context.trace_id,
            span_id: trace.server_span_id,
            parent_span_id: trace.parent_span_id,
            time_us: (to_unix(self.start_us), unix_us),
            method: self.part(1),
            path: &target[..path_bytes],
            host: self.part(3),
            scheme: session.facts.scheme,
            protocol: self.protocol,
            client: session.peer,
            status: self.status,
            reason: self.reason,
            virtual_server: &session.listener().name,
            pool: self.chosen.as_ref().map_or("", |chosen| chosen.pool.name()),
            attempts: &attempts,
        });
    }

    /// The request's identifier; empty where it has none. One of ours is written into `own`.
    pub(crate) fn request_id<'a>(&'a self, own: &'a OwnId) -> &'a [u8] {
        match self.identity.request_id {
            RequestId::None => b"",
            RequestId::Client => self.part(0),
            RequestId::Own(id) => own.get_or_init(|| uuid_text(id)),
        }
    }

    /// The request ID for an error page.
    pub(crate) fn request_id_text(&self) -> String {
        String::from_utf8_lossy(self.request_id(&OwnId::new())).into_owned()
    }

    /// Adds `X-Request-ID`, if the request has an ID.
    pub(crate) fn add_request_id(&self, headers: &mut Headers) {
        if self.identity.request_id != RequestId::None {
            identity::add_request_id(headers, self.request_id(&OwnId::new()));
        }
    }

    /// What is still to be counted for the request, if it ended like this.
    #[inline]
    pub(crate) fn outcome(&self, status: u16, reason: Option<FailureReason>) -> Outcome {
        match reason {
            _ if self.is_abandoned => Outcome::Neutral,
            None => Outcome::of_request(status, None).with_grpc_status(self.grpc_status),
            Some(_) => Outcome::of_request(status, reason),
        }
    }

    /// Counts the request, and tells whoever wants to know.
    pub(crate) fn finish(&mut self, session: &Session) {
        let (worker, counters) = (&session.worker, &session.counters);
        let total_us = worker.context.clock.now_us().saturating_sub(self.start_us);
        if self.status == 0 {
            counters.request_unanswered(total_us);
        } else {
            counters.request(self.status, total_us);
        }
        counters.received_bytes(self.received_bytes);
        counters.sent_bytes(self.sent_bytes);
        if let Some(reason) = self.reason {
            counters.failure(reason);
        }
        let is_neutral = match self.status {
            // The client's next request, usually over HTTPS, shows whether it is served.
            301..=303 | 307 | 308 => self.chosen.is_none() && session.tls_version.is_empty(),
            // A rule has refused the request with a response of its own.
            400..500 => self.chosen.is_none() && self.reason.is_none(),
            _ => false,
        };
        if !is_neutral {
            session.outcomes().count(self.outcome(self.status, self.reason));
        }
        if let Some(site) = session.site_counters() {
            counters.request_of_site(self.status, self.reason);
            site.request(self.status, total_us, self.received_bytes, self.sent_bytes);
            self.reason.into_iter().for_each(|reason| site.failure(reason));
            if self.is_compressed {
                site.compressed();
            }
        }
        if self.reason.is_some() || session.server.guard.bans_automatically() {
            self.notify_guard(session);
        }
        if let Some(caller) = &session.facts.caller {
            super::mesh::count(caller, self);
        }
        let phases = self.phases(total_us);
        counters.phases(&phases);
        // Nothing was kept of a request that began before the live tail did.
        let is_worth_showing = || self.is_described() || self.reason.is_some();
        let waited_us = self.first_byte_us.unwrap_or(total_us);
        let is_kept = worker.tail.recent().is_some()
            && RecentRequests::keeps(
                self.status,
                self.grpc_status,
                self.reason.is_some(),
                waited_us,
            );
        if (is_kept || session.is_observed()) && is_worth_showing() || self.access_log == Some(true)
        {
            self.tell(session, phases, total_us, self.rule.map_or("", |rule| *rule.0));
        }
        if self.is_traced(session) && self.is_described() {
            self.offer_spans(session);
        }
        worker.give_text(std::mem::take(&mut self.text));
    }

    /// Counts the request toward the security report and automatic bans.
    fn notify_guard(&self, session: &Session) {
        let request = ballast_security::Refusal {
            client: session.peer.ip(),
            target: self.part(2),
            fingerprint: session.facts.fingerprint.as_deref().unwrap_or_default(),
            now_ms: session.worker.context.clock.coarse_unix_ms(),
        };
        if let Some(reason) = self.reason {
            session.server.guard.refused(reason, self.status, &request);
        }
        if self.first_byte_us.is_some() && self.part(1) == b"POST" {
            session.server.guard.posted(self.status, &request);
        }
    }

    /// Counts the failure of a whole connection of HTTP/2, which is no request's, and writes it down like one.
    pub(crate) fn connection_failed(session: &Session, reason: FailureReason, detail: &str) {
        session.counters.failure(reason);
        if session.records_failures() {
            let now_us = session.worker.context.clock.now_us();
            let protocol = protocol_name(session, "");
            let record = Self { protocol, reason: Some(reason), ..Self::new(now_us, now_us) };
            record.tell(session, Phases::default(), 0, detail);
        }
    }

    /// The same of a handshake of TLS that began at `start_us`, with a client that asked for that server;
    /// `detail` says what went wrong.
    pub(crate) fn handshake_failed(
        session: &Session,
        start_us: u64,
        server_name: &str,
        (reason, detail): (FailureReason, &str),
    ) {
        session.counters.failure(reason);
        if session.records_failures() {
            let total_us = session.worker.context.clock.now_us().saturating_sub(start_us);
            let mut record = Self { reason: Some(reason), ..Self::new(start_us, start_us) };
            record.keep_line(session, "", [b"", b"", server_name.as_bytes()]);
            record.tell(session, Phases::default(), total_us, detail);
            session.worker.give_text(record.text);
        }
    }

    fn phases(&self, total_us: u64) -> Phases {
        let mut phases = Phases::default();
        let request_us = self.head_us.saturating_sub(self.start_us);
        phases.set(Phase::Request, request_us);
        let measured = [
            (Phase::Queue, self.queue_us),
            (Phase::Connect, self.connect_us),
            (Phase::Tls, self.tls_us),
            (Phase::FirstByte, self.first_byte_us),
        ];
        for (phase, us) in measured {
            if let Some(us) = us {
                phases.set(phase, us);
            }
        }
        if let Some(first_byte_us) = self.first_byte_us {
            phases.set(Phase::Body, total_us.saturating_sub(request_us + first_byte_us));
        }
        phases
    }

    fn tell(&self, session: &Session, phases: Phases, total_us: u64, detail: &str) {
        let (worker, settings) = (&session.worker, &session.server.http.access_log);
        let own_id = OwnId::new();
        let request_id = self.request_id(&own_id);
        let start_ms = worker.context.clock.coarse_unix_ms().saturating_sub(total_us / 1_000);
        let none = LogFields::default();
        let filters = self.filters.as_deref().unwrap_or(&none);
        let is_unexplained = self.is_abandoned && self.reason.is_none() && detail.is_empty();
        let detail =
            if is_unexplained { "failed, because the client gave up waiting" } else { detail };
        let awaited_pool = self.awaited_pool.as_ref().map(|pool| pool.name());
        let awaited_pool = awaited_pool.as_deref().unwrap_or_default();
        let record = AccessRecord {
            request_id,
            trace_id: self.identity.trace.map_or(0, |trace| trace.context.trace_id),
            protocol: self.protocol,
            tls_version: session.tls_version,
            method: self.part(1),
            uri: self.part(2),
            host: self.part(3),
            status: self.status,
            grpc_status: self.grpc_status,
            reason: self.reason,
            detail: if detail.is_empty() { &filters.detail } else { detail },
            filter: filters.filter,
            user: session.facts.caller.as_ref().map_or(&filters.user, |caller| caller.spiffe_id()),
            cache: filters.cache,
            compression: filters.compression,
            // Names of rules are text.
            rule: std::str::from_utf8(self.part(5)).unwrap_or_default(),
            pool: self.chosen.as_ref().map_or(awaited_pool, |chosen| chosen.pool.name()),
            member: self.chosen.as_ref().map(|chosen| &*chosen.member.name),
            attempts: self.attempt_count,
            received_bytes: self.received_bytes,
            sent_bytes: self.sent_bytes,
            total_us,
            phases,
            request_headers: HeaderValues {
                names: &settings.request_headers,
                values: self.part(4),
            },
            response_headers: HeaderValues {
                names: &settings.response_headers,
                values: self.part(6),
            },
            site: session.server.site.as_ref().map_or("", |site| site.name()),
            ..AccessRecord::new(start_ms, &session.listener().name, session.peer)
        };
        if self
            .access_log
            .unwrap_or_else(|| is_logged(settings, &record, || worker.context.random()))
        {
            worker.log(&record);
        }
        worker.tail.publish(worker.context.index, &record, worker.context.clock.coarse_unix_ms());
    }

    fn part(&self, index: usize) -> &[u8] {
        let end = |at: usize| self.ends.get(at).map_or(self.text.len(), |end| *end as usize);
        let start = if index == 0 { 0 } else { end(index - 1) };
        // What was not described has no end.
        self.text.get(start..end(index)).unwrap_or_default()
    }
}

/// The `protocol` of the access log. `http1` is the one for HTTP/1, where each request has its own.
fn protocol_name(session: &Session, http1: &'static str) -> &'static str {
    match session.version {
        Version::Http1 => http1,
        Version::Http2 => "http/2",
        Version::Http3 => "http/3",
    }
}

/// Whether the record is written to the access log.
pub(crate) fn is_logged(
    settings: &AccessLogSettings,
    record: &AccessRecord<'_>,
    random: impl FnOnce() -> u64,
) -> bool {
    settings.enabled
        && (record.has_failed()
            || !settings.failures_only
                && (settings.sample_percent >= 100.0
                    || is_in_sample(random(), settings.sample_percent)))
}

fn keep_fields(
    text: &mut Vec<u8>,
    session: &Session,
    names: &[String],
    raw: &[u8],
    fields: &[Field],
) {
    for name in names {
        let mut same =
            fields.iter().filter(|field| field.name_of(raw).eq_ignore_ascii_case(name.as_bytes()));
        // Headers such as `Referer` and `Location` repeat the query.
        let value = same.next().map(|it| secrets::mask(&session.server, it.value.of_head(raw)));
        HeaderValues::keep(text, value.as_deref());
    }
}

#[cfg(test)]
mod tests;
