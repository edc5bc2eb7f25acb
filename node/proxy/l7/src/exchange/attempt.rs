//! One attempt at one member: sends the request, and relays the response.
//!
//! Invariant: a response head is forwarded whole or not at all.

use std::future::poll_fn;

use ballast_http::{Field, Headers, HeadersRef, ResponseHead};
use ballast_model::{ClientHalfClose, RetryCause};
use ballast_telemetry::FailureReason;

use super::abandoned;
use super::backlog::Backlog;
use super::download::Download;
use super::failed_attempt::Tried;
use super::filtered_body::FilteredBody;
use super::filtering::{FilteredResponse, Filtering};
use super::relay::{AttemptError, Relay, Settings, broken_response, download_failure};
use super::{Exchange, Request, may_keep_alive, retry, timings};
use crate::codec::Rule;
use crate::codec::endpoint::{
    Client, Member, OutgoingRequest, OutgoingResponse, ResponseOptions, TransferError,
};
use crate::codec::framing::BodyLength;
use crate::codec::request::ParsedRequest;
use crate::codec::response::ParsedResponse;
use crate::codec::trailer::{self, TrailerOf};
use crate::routing::own::OwnFields;
use crate::routing::{Routing, forward, persistence};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;

/// How long a member on trial may wait for the rest of a request before another request may try it, in µs.
const TRIAL_MAX_US: u64 = 1_000_000;
/// The most interim (1xx) responses that are forwarded for one request.
const INTERIM_MAX_COUNT: u32 = 16;
/// Further ones are dropped, up to this many.
const INTERIM_DROPPED_MAX_COUNT: u32 = 1_000;
const TOO_MANY_INTERIM: Rule = Rule(&"more than 1,000 interim responses (1xx)");

/// The result of a successful attempt.
#[derive(Clone, Copy, Debug)]
pub(super) enum Answered {
    /// The member is done.
    Fully {
        /// Whether the client's connection stays open.
        keeps_alive: bool,
        /// Whether the member's connection may be reused.
        is_reusable: bool,
    },
    /// Both sides have switched protocols.
    Upgraded,
    /// A filter closes the client's connection without a response.
    Closed,
}

/// The parts of a request that its response depends on.
#[derive(Clone, Copy)]
struct Asked<'r> {
    session: &'r Session,
    request: &'r ParsedRequest,
    routing: Option<&'r Routing<'r>>,
    is_subrequest: bool,
    /// The headers of the error that has replaced the member's response.
    own_page: Option<&'r Headers>,
}

/// What became of a response head from the member.
enum Step {
    Interim,
    /// The final head is queued for the client.
    Sent(Sent),
    /// The final head waits for the filters.
    Held(Box<ResponseHead>),
}

/// A final head that is queued for the client.
#[derive(Clone, Copy, Debug)]
struct Sent {
    status: u16,
    body: BodyLength,
    keeps_alive: bool,
}

impl Exchange<'_> {
    fn settings(&self, request: &Request<'_>, tried: &Tried) -> Settings {
        let (session, spec) = (self.session, tried.chosen.pool.spec());
        let (http, policy) = (&session.server.http, spec.retry.as_ref());
        let by_rule = request.routing.as_ref().and_then(|it| it.timeouts.response_idle_timeout_ms);
        let per_try_ms = policy.and_then(|policy| policy.per_try_timeout_ms).unwrap_or(u64::MAX);
        Settings {
            body_idle_ms: request.body_idle_ms(session),
            response_idle_ms: by_rule.or(http.response_idle_timeout_ms),
            response_ms: request.response_ms(session).min(per_try_ms),
            is_idempotent: request.method.is_idempotent()
                || policy.is_some_and(|policy| policy.non_idempotent),
            repeats_on_reset: retry::repeats_on_reset(request.method, policy),
            is_reused: tried.is_reused,
            is_timeout_retried: policy.is_some_and(|policy| policy.is_for(RetryCause::Timeout)),
            ends_by_half_close: http.client_half_close == ClientHalfClose::Abort,
            is_grpc_stream: request.is_grpc_stream,
            is_pinged: spec.http2.ping_interval_ms.is_some(),
            expects_continue: request.parsed.expects_continue,
            is_authenticated: request.is_authenticated,
        }
    }

    pub(super) async fn attempt(
        &mut self,
        request: &mut Request<'_>,
        member: &mut dyn Member,
        tried: &mut Tried,
        filters: Option<&mut Filtering<'_>>,
    ) -> Result<Answered, AttemptError> {
        let session = self.session;
        let (worker, settings) = (&*session.worker, self.settings(request, tried));
        let clock = &worker.context.clock;
        let Request { parsed, head, body, upgrade, routing, method, is_subrequest, .. } = request;
        let head = head.as_deref().ok_or(FailureReason::Internal)?;
        let (upgrade, takes_trailers) = (upgrade.as_deref(), parsed.takes_trailers);
        member.send_request(&OutgoingRequest { head, body: body.length, upgrade, takes_trailers });
        let Tried { chosen, in_flight, asked_us, .. } = tried;
        if *is_subrequest {
            self.client.note_member(chosen.member.key().to_bytes());
        }
        if chosen.pool.spec().lenient_responses {
            member.be_lenient();
        }
        let options = ResponseOptions {
            method: *method,
            asked_for_upgrade: upgrade.is_some(),
            accepts_repeated_length: chosen.pool.spec().accept_repeated_length,
        };
        let routing = routing.as_ref();
        let asked = Asked {
            session,
            request: parsed,
            routing,
            is_subrequest: *is_subrequest,
            own_page: None,
        };
        let (begin_us, has_body) = (clock.coarse_us(), body.length != BodyLength::None);
        let mut relay =
            Relay::new(session, self.client, member, &chosen.member.state, body, settings);
        let mut interim_count = 0;
        let (response, step) = loop {
            let arrived = poll_fn(|cx| {
                let polled = relay.poll_head(cx);
                if polled.is_pending()
                    && relay.waits_for_request()
                    && clock.coarse_us().saturating_sub(begin_us) >= TRIAL_MAX_US
                {
                    in_flight.end_trial();
                }
                if polled.is_pending() && !self.record.is_abandoned && !asked.is_subrequest {
                    let sent_us = begin_us.max(relay.last_sent_us());
                    if clock.coarse_us().saturating_sub(sent_us) >= abandoned::HALF_CLOSED_MIN_US
                        && relay.has_client_left()
                    {
                        abandoned::count(session, self.record, (chosen, in_flight), sent_us);
                    }
                }
                polled
            });
            let arrived = arrived.await;
            *asked_us = (*asked_us).max(relay.last_sent_us());
            arrived?;
            if interim_count == 0 {
                let now_us = clock.now_us();
                self.record.response_began(now_us);
                if !asked.is_subrequest {
                    // Without a body, the client has also waited for a queue and for earlier attempts.
                    let sent_us = begin_us.max(relay.last_sent_us());
                    let since_us = if has_body { sent_us } else { self.record.head_us };
                    let (counted, waited_us) =
                        ((&mut *self.record, &*chosen), now_us.saturating_sub(since_us));
                    abandoned::count_if_too_late(session, counted, waited_us, || {
                        relay.client_left_ago_ms()
                    });
                }
            }
            interim_count += 1;
            let holds = filters.as_ref().is_some_and(|it| it.expects_response());
            match asked.receive_head(self.record, &mut relay, options, interim_count, holds)? {
                (_, Step::Interim) => {}
                last => break last,
            }
        };
        if response.status == 101 {
            poll_fn(|cx| relay.poll_rest(cx)).await?;
        }
        // Nothing is retried from here on.
        (self.record.status, self.record.retry_permit) = (response.status, None);
        in_flight.response_began();
        in_flight.responded(response.status, clock.coarse_unix_ms());
        let sent_us = begin_us.max(relay.last_sent_us());
        let row = timings::record_attempt(
            &worker.context,
            self.record,
            (chosen, in_flight.basis),
            sent_us,
            response.status,
        );
        chosen.observe(&worker.context, sent_us, Some(response.status));
        if let Some(first_byte_us) = self.record.first_byte_us {
            let took_us = (self.record.head_us + first_byte_us).saturating_sub(sent_us);
            chosen.member.state.traffic.count_response(worker.context.index, took_us);
        }
        if relay.is_sent() {
            relay.body.release(&worker.buffers);
            request.hold = None;
        }
        let owes_rest = relay.owes_rest(&response);
        relay.begin_body(response.body);
        let trailer_of = if asked.request.is_grpc { TrailerOf::Call } else { TrailerOf::Response };
        let mut download = Download::new(trailer_of, None);
        download.transfer.takes_load_report = asked.request.is_grpc && chosen.pool.learns();
        let mut is_buffered_by_filter = false;
        let sent = match (step, filters) {
            (Step::Sent(sent), _) => sent,
            (Step::Held(head), Some(filters)) => {
                self.member_status = Some(response.status);
                let filtered = asked.filter(self.record, &mut relay, filters, &response, *head);
                let Some((sent, body)) = Box::pin(filtered).await? else {
                    return Ok(Answered::Closed);
                };
                download.filtered = body;
                is_buffered_by_filter = filters.keeps_response_body();
                sent
            }
            _ => return Err(FailureReason::Internal.into()),
        };
        if let Some(max_bytes) = session.server.http.buffering.response_max_bytes
            && sent.body != BodyLength::None
            && !asked.is_subrequest
            && !is_buffered_by_filter
        {
            download.backlog = Some(Box::new(Backlog::new(session, max_bytes)));
        }
        let (mut has_waited, mut pause) = (false, abandoned::Pause::default());
        let relayed = poll_fn(|cx| {
            let polled = relay.poll_body(cx, &mut download, owes_rest);
            has_waited |= polled.is_pending();
            if !asked.is_subrequest && pause.has_lost_client(&mut relay, &download, &polled) {
                abandoned::count_outcome(session, self.record, chosen);
            }
            polled
        });
        let relayed = relayed.await;
        if let Some(row) = row.filter(|_| has_waited) {
            timings::record_body(&worker.context, chosen, row);
        }
        let (is_sent, is_complete) = (relay.is_sent(), relay.is_response_sent());
        let is_received = relay.body.is_received();
        self.account(&mut download);
        if let Some(utilization) = download.transfer.utilization {
            chosen.member.state.traffic.report_load(worker.context.index, utilization.into());
        }
        self.can_send_trailers =
            session.is_multiplexed() && sent.body.is_streamed() && !download.transfer.has_ended();
        if !is_complete && download.has_stages() {
            self.unsent = Some(Box::new(download));
        }
        relayed.map_err(AttemptError::Failed)?;
        if sent.status == 101 {
            return Ok(Answered::Upgraded);
        }
        Ok(Answered::Fully {
            keeps_alive: sent.keeps_alive && is_sent && is_received,
            is_reusable: response.keeps_alive() && is_sent && response.status != 101,
        })
    }
}

impl Asked<'_> {
    /// Parses the member's `number`th head, and queues it for the client unless filters must see it first. It is
    /// synchronous because it borrows the worker's field index.
    fn receive_head(
        self,
        record: &mut Record,
        relay: &mut Relay<'_>,
        options: ResponseOptions,
        number: u32,
        is_held: bool,
    ) -> Result<(ParsedResponse, Step), AttemptError> {
        let Self { session, request, routing, .. } = self;
        let fields = &mut *session.worker.fields.borrow_mut();
        let response = relay.member.parse_head(options, fields).map_err(broken_response)?;
        if response.status == 503
            && super::mesh::reports_undelivered(record, relay.member.head_bytes(), fields)
        {
            let failure = FailureReason::ApplicationUnavailable.into();
            return Err(if relay.can_be_replayed() {
                AttemptError::Retry(failure)
            } else {
                AttemptError::Failed(failure)
            });
        }
        if retry::allows_status(session, record, relay, response.status) {
            let failure = Failure::with_status(FailureReason::UpstreamStatus, response.status);
            return Err(AttemptError::Retry(failure));
        }
        let (owes_rest, is_sent) = (relay.owes_rest(&response), relay.is_sent());
        let raw = relay.member.head_bytes();
        let step = if response.is_interim() {
            if number <= INTERIM_MAX_COUNT || !relay.is_progress_report(response.status) {
                self.send_interim(relay.client, &response, raw, fields, number)?;
            }
            Step::Interim
        } else {
            if !self.is_subrequest {
                persistence::learn(session, routing, record.chosen.as_ref(), raw, fields);
                record.describe_response(session, raw, fields);
            }
            if request.is_grpc {
                // A call without messages has its status here ("Trailers-Only").
                record.grpc_status = trailer::grpc_status(HeadersRef { bytes: raw, fields });
            }
            relay.may_pause = response.body.is_streamed()
                && !abandoned::is_page(HeadersRef { bytes: raw, fields });
            if let Some(chosen) = record.chosen.as_ref().filter(|it| it.pool.learns()) {
                timings::take_load_report(&session.worker.context, chosen, raw, fields);
            }
            forward::remove_hop_by_hop(raw, fields, &response);
            if is_held {
                let headers = Headers::from(HeadersRef { bytes: raw, fields });
                Step::Held(Box::new(ResponseHead { status: response.status, headers }))
            } else {
                let upload = (owes_rest, is_sent);
                Step::Sent(self.send_final(record, relay.client, &response, raw, fields, upload)?)
            }
        };
        relay.member.consume_head(&response);
        relay.note_head(response.status, owes_rest);
        Ok((response, step))
    }

    #[cold]
    fn send_interim(
        self,
        client: &mut dyn Client,
        response: &ParsedResponse,
        raw: &[u8],
        fields: &mut Vec<Field>,
        number: u32,
    ) -> Result<(), Failure> {
        let is_forwarded = match response.status {
            _ if number > INTERIM_DROPPED_MAX_COUNT => {
                return Err(broken_response(TOO_MANY_INTERIM));
            }
            _ if number > INTERIM_MAX_COUNT => false,
            100 => self.request.expects_continue,
            _ => !self.request.is_http_10,
        };
        if is_forwarded {
            forward::remove_hop_by_hop(raw, fields, response);
            OwnFields::default().remove_replaced(raw, fields, false);
            let head = OutgoingResponse {
                status: response.status,
                status_text: response.status_text.of_head(raw),
                headers: HeadersRef { bytes: raw, fields },
                ..OutgoingResponse::default()
            };
            client
                .send_head(&head)
                .map_err(|error| download_failure(&TransferError::Write(error)))?;
        }
        Ok(())
    }

    /// Applies the edits of the rules and the virtual server to a final head, and queues it.
    fn send_final(
        self,
        record: &mut Record,
        client: &mut dyn Client,
        response: &ParsedResponse,
        raw: &[u8],
        fields: &mut Vec<Field>,
        (owes_rest, is_sent): (bool, bool),
    ) -> Result<Sent, Failure> {
        let Self { session, request, routing, .. } = self;
        let ParsedResponse { status, body, content_length, .. } = *response;
        // An error response does not wait for the rest of an upload, and HTTP/1.0 has no chunks.
        let must_close =
            (status >= 300 && !owes_rest && !is_sent) || (body.is_streamed() && request.is_http_10);
        let keeps_alive = !must_close && may_keep_alive(session, request, routing);
        let added = &mut *session.worker.added.borrow_mut();
        added.clear();
        if !self.is_subrequest {
            let changes = routing.map(|routing| &routing.response);
            let tells_id = session.server.http.request_id.to_client;
            let own = OwnFields::new(session, changes, tells_id.then_some(&*record));
            own.remove_replaced(raw, fields, body.is_streamed() && !request.is_http_10);
            own.add_to(added, response.has_date);
            own.apply_deferred(status, (raw, fields, added));
            if let Some(page) = self.own_page {
                own.protect_page(status, page.view(), (raw, fields, added));
            }
            if let Some(chosen) = &record.chosen {
                persistence::add_cookie((raw, fields, added), session, routing, chosen);
            }
        }
        let head = OutgoingResponse {
            status,
            status_text: response.status_text.of_head(raw),
            headers: HeadersRef { bytes: raw, fields },
            added: added.view(),
            body,
            content_length,
            keeps_alive,
            closes_after: !keeps_alive && status != 101 && !owes_rest,
        };
        let sent = client.send_head(&head);
        record.sent_bytes =
            sent.map_err(|error| download_failure(&TransferError::Write(error)))? as u64;
        Ok(Sent { status, body, keeps_alive })
    }

    /// Runs the response filters, and queues the resulting head. Returns `None` if a filter closes the connection, and
    /// a body if the member's cannot be relayed as it is.
    async fn filter(
        self,
        record: &mut Record,
        relay: &mut Relay<'_>,
        filters: &mut Filtering<'_>,
        original: &ParsedResponse,
        head: ResponseHead,
    ) -> Result<Option<(Sent, Option<Box<FilteredBody>>)>, Failure> {
        let filtered = filters.member_response(record, relay, self.request, original, head).await?;
        let Some(FilteredResponse { parsed, headers, body, is_error }) = filtered else {
            return Ok(None);
        };
        record.status = parsed.status;
        let fields = &mut *self.session.worker.fields.borrow_mut();
        fields.clear();
        fields.extend_from_slice(headers.view().fields);
        let upload = (relay.owes_rest(original), relay.is_sent());
        let asked = Asked { own_page: is_error.then_some(&headers), ..self };
        let sent =
            asked.send_final(record, relay.client, &parsed, headers.lines(), fields, upload)?;
        Ok(Some((sent, body)))
    }
}
