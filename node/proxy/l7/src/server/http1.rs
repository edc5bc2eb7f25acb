//! Serves an HTTP/1.1 connection: one request after another, until it closes.
//!
//! Invariant: responses are sent in the order of the requests. Nothing is parsed after an invalid head.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};

use ballast_http::HeadersRef;
use ballast_telemetry::FailureReason;
use ballast_workers::Interrupted;

use super::http2;
use crate::codec::endpoint::Endpoint;
use crate::codec::framing::BodyLength;
use crate::codec::head::HeadError;
use crate::codec::http1::scanner::{HeadScanner, Scan};
use crate::codec::http1::{Connection, parse_request};
use crate::codec::request::{ParsedRequest, RequestError};
use crate::exchange::{self, Ending, Exchange, Received, Refused, Request, tunnel};
use crate::io::peer::{Peer, Stream};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;

/// Empty lines skipped in front of a request (RFC 9112 §2.2).
const EMPTY_LINE_MAX_COUNT: u32 = 4;
/// How the preface of HTTP/2 begins: it is made to look like a request without fields.
const PRI: &[u8] = b"PRI * HTTP/2.0\r\n\r\n";
/// How long a client that has just connected may take to ask while the connection shall end, in ms:
/// its request may be on its way, and could not be told from one that was served.
const FIRST_REQUEST_GRACE_MS: u64 = 1_000;
/// The same for a client that was answered before, however long ago, in ms: while an address moves answers come late, and
/// clients take up connections that they had no use for.
const NEXT_REQUEST_GRACE_MS: u64 = 2_000;
/// How long our last words may take to be taken, in ms.
const LAST_WORDS_MS: u64 = 2_000;
/// How long we wait for the client to close, or to send on, after our last answer, in ms.
const LINGER_SILENCE_MS: u64 = 5_000;
/// How long that goes on at most while it sends, in ms.
const LINGER_MAX_MS: u64 = 30_000;
/// Buffers that are read meanwhile before other connections have their turn.
const TURN_FILL_COUNT: u32 = 8;

/// A connection being served.
pub(super) struct Serving<'a, S> {
    session: &'a mut Session,
    client: Connection<S>,
}

/// A complete head at the front of the client's input.
#[derive(Clone, Copy, Debug)]
struct FoundHead {
    length: usize,
    field_count: usize,
    /// When its first byte arrived, by the worker's clock.
    start_us: u64,
    /// When its last byte arrived.
    end_us: u64,
}

/// What came next on a connection.
enum Next {
    /// A complete head at the front of the input.
    Head(FoundHead),
    /// Nothing more will come, or nothing more is wanted.
    End,
    /// The same in the middle of a head, whose first byte was seen at `start_us`.
    CutOff {
        /// See above.
        start_us: u64,
        /// By whom.
        reason: FailureReason,
    },
    /// Not a request, but the preface of HTTP/2 (RFC 9113 §3.3).
    Http2,
    /// Something that is no request, whose first byte was seen at `start_us`.
    Refused {
        /// See above.
        start_us: u64,
        /// Why.
        failure: Failure,
    },
}

impl<'a, S: Stream> Serving<'a, S> {
    pub(super) fn new(session: &'a mut Session, stream: S) -> Self {
        let client = Connection::new(stream, &session.worker.buffers);
        Self { session, client }
    }

    #[expect(clippy::manual_async_fn, reason = "an async fn would hold two copies of `self`")]
    pub(super) fn run(mut self) -> impl Future<Output = ()> {
        async move {
            let mut is_first = true;
            loop {
                match self.next(is_first).await {
                    Next::Head(found) => {
                        self.session.refresh();
                        if !self.session.is_trusted {
                            let reason = FailureReason::ClientCertificate;
                            return self.refuse(found.start_us, reason.into()).await;
                        }
                        let Self { session, client } = &mut self;
                        let mut record = Record::new(found.start_us, found.end_us);
                        let shared: &Session;
                        // The block keeps the parsed head out of the task's state.
                        let ending = match &mut {
                            let mut length = found.length;
                            let parsed = parse(session, client, &mut length, found.field_count);
                            shared = &**session;
                            accept(shared, client, &mut record, &parsed, length)
                        } {
                            Ok(request) => {
                                Exchange::new(shared, client, &mut record).run(request).await
                            }
                            Err(refused) => {
                                Exchange::new(shared, client, &mut record).refuse(*refused).await
                            }
                        };
                        match ending {
                            Ending::KeepAlive => is_first = false,
                            Ending::Close { linger: false } => return self.close().await,
                            Ending::Close { linger: true } => return self.linger().await,
                            Ending::Abort => return self.client.link().reset_on_drop(),
                            Ending::Tunnel(tunnel) => {
                                return tunnel::run(self.session, &mut self.client, tunnel).await;
                            }
                        }
                    }
                    Next::End => return self.close().await,
                    Next::CutOff { start_us, reason } => {
                        self.write_off(start_us, reason);
                        return self.close().await;
                    }
                    Next::Http2 => {
                        let Peer { stream, input, .. } = self.client.peer;
                        return Box::pin(http2::serve(self.session, stream, input)).await;
                    }
                    Next::Refused { start_us, failure } => {
                        return self.refuse(start_us, failure).await;
                    }
                }
            }
        }
    }

    /// Waits for a complete head.
    async fn next(&mut self, is_first: bool) -> Next {
        let http = &self.session.server.http;
        let idle_ms = if is_first {
            // Who opens a connection is about to ask.
            http.keep_alive_timeout_ms.min(http.header_timeout_ms)
        } else {
            http.keep_alive_timeout_ms
        };
        self.session.guard.set_timeout_ms(idle_ms);
        let since_ms = self.session.worker.context.clock.coarse_ms();
        let mut wait = HeadWait { is_first, since_ms, idle_ms, ..HeadWait::default() };
        poll_fn(|cx| self.poll_next(cx, &mut wait)).await
    }

    fn poll_next(&mut self, cx: &mut Context<'_>, wait: &mut HeadWait) -> Poll<Next> {
        loop {
            if !self.client.peer.input.is_empty() {
                match self.scan(wait) {
                    Ok(None) => {}
                    Ok(Some(next)) => return Poll::Ready(next),
                    Err(error) => return Poll::Ready(wait.refused(error.into())),
                }
            }
            match self.client.peer.poll_fill(cx, &self.session.worker.buffers) {
                Poll::Ready(Ok(0) | Err(_)) => {
                    return Poll::Ready(self.cut_off(wait, FailureReason::ClientClosed));
                }
                Poll::Ready(Ok(_)) => {}
                Poll::Pending => return self.check_waiting(cx, wait),
            }
        }
    }

    /// Looks at what came; none where the head is not complete.
    fn scan(&mut self, wait: &mut HeadWait) -> Result<Option<Next>, RequestError> {
        let http = &self.session.server.http;
        let now_us = self.session.worker.context.clock.now_us();
        let start_us = *wait.start_us.get_or_insert_with(|| {
            self.session.guard.set_timeout_ms(http.header_timeout_ms);
            now_us
        });
        let max_bytes = http.header_max_bytes as usize;
        loop {
            match wait.scanner.advance(self.client.peer.input.data())? {
                Scan::Complete { length, .. } if length > max_bytes => {
                    return Err(HeadError::TooLong { max_bytes }.into());
                }
                Scan::Complete { length, field_count: 0 }
                    if wait.is_first
                        && http.http2
                        && self.client.peer.input.data()[..length] == *PRI =>
                {
                    return Ok(Some(Next::Http2));
                }
                Scan::Complete { length, field_count } => {
                    let found = FoundHead { length, field_count, start_us, end_us: now_us };
                    return Ok(Some(Next::Head(found)));
                }
                Scan::EmptyLine => {
                    wait.empty_line_count += 1;
                    if wait.empty_line_count > EMPTY_LINE_MAX_COUNT {
                        return Err(HeadError::StartLine.into());
                    }
                    self.client.peer.input.consume(2);
                    wait.scanner = HeadScanner::default();
                }
                Scan::Partial => break,
            }
        }
        let length = self.client.peer.input.len();
        if length == 0 {
            // Empty lines alone, as some clients send behind a body, begin no request.
            wait.start_us = None;
            // Whether it shall end is looked at anew, with the time it has.
            wait.has_grace = false;
            self.session.guard.set_deadline_ms(wait.since_ms.saturating_add(wait.idle_ms));
            return Ok(None);
        }
        if wait.scanner.is_in_start_line() && length > http.uri_max_bytes as usize + 64 {
            return Err(RequestError::UriTooLong { max_bytes: http.uri_max_bytes as usize });
        }
        if length >= max_bytes || !self.client.peer.input.make_room(max_bytes) {
            return Err(HeadError::TooLong { max_bytes }.into());
        }
        Ok(None)
    }

    fn check_waiting(&self, cx: &Context<'_>, wait: &mut HeadWait) -> Poll<Next> {
        let guard = &self.session.guard;
        if wait.start_us.is_none() {
            if guard.is_ending() && !wait.has_grace {
                let grace_ms =
                    if wait.is_first { FIRST_REQUEST_GRACE_MS } else { NEXT_REQUEST_GRACE_MS };
                wait.has_grace = true;
                let header_timeout_ms = self.session.server.http.header_timeout_ms;
                guard.set_timeout_ms(header_timeout_ms.min(grace_ms));
            }
            return match guard.check(cx) {
                Ok(()) => Poll::Pending,
                // A request may have come since the reactor looked last: a worker that had to wait for its turn would
                // close the connection under it. The reactor tells of it next.
                Err(Interrupted::Expired) if self.client.peer.stream.has_unread() => Poll::Pending,
                Err(_) => Poll::Ready(Next::End),
            };
        }
        match guard.check(cx) {
            Ok(()) => Poll::Pending,
            Err(Interrupted::Expired) => {
                Poll::Ready(wait.refused(FailureReason::HeaderTimeout.into()))
            }
            Err(_) => Poll::Ready(self.cut_off(wait, FailureReason::Shutdown)),
        }
    }

    /// What it means that the connection is at its end while a head is waited for. Empty lines are no
    /// part of one: some clients send one behind a body.
    fn cut_off(&self, wait: &HeadWait, reason: FailureReason) -> Next {
        match wait.start_us {
            Some(start_us) if !self.client.peer.input.is_empty() => {
                Next::CutOff { start_us, reason }
            }
            _ => Next::End,
        }
    }

    /// Counts a request of which nothing is known but that it began.
    fn write_off(&mut self, start_us: u64, reason: FailureReason) {
        self.session.hear_nobody();
        let mut record = Record::new(start_us, self.session.worker.context.clock.now_us());
        record.identify_refused(self.session);
        record.reason = Some(reason);
        record.received_bytes = self.client.peer.input.len() as u64;
        self.session.finish(&mut record);
    }

    /// Responds to input that is not a request, and closes the connection.
    async fn refuse(&mut self, start_us: u64, failure: Failure) {
        self.session.hear_nobody();
        let mut record = Record::new(start_us, self.session.worker.context.clock.now_us());
        record.received_bytes = self.client.peer.input.len() as u64;
        self.client.begin_request(0, BodyLength::None, false);
        let refused = Refused::new(failure, false);
        Exchange::new(self.session, &mut self.client, &mut record).refuse(refused).await;
        self.linger().await;
    }

    /// Closes after a last answer that the client must get: while it still sends, closing at once
    /// would reset the connection and with it discard what it has not read (RFC 9112 §9.6). What it sends
    /// is read and thrown away, however much: the time it may take is bounded.
    async fn linger(&mut self) {
        self.close_write().await;
        let Self { session, client } = self;
        let guard = &session.guard;
        let end_ms = guard.coarse_ms().saturating_add(LINGER_MAX_MS);
        guard.set_timeout_ms(LINGER_SILENCE_MS);
        let drained = poll_fn(|cx| {
            for _ in 0..TURN_FILL_COUNT {
                client.peer.input.clear();
                match client.peer.poll_fill(cx, &session.worker.buffers) {
                    Poll::Ready(Ok(count)) if count > 0 => {}
                    Poll::Ready(_) => return Poll::Ready(()),
                    Poll::Pending => return Poll::Pending,
                }
                // Asked each time: a deadline that is moved has not passed.
                match linger_ms(guard.coarse_ms(), end_ms) {
                    Some(timeout_ms) => guard.set_timeout_ms(timeout_ms),
                    None => return Poll::Ready(()),
                }
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        });
        // Done or out of time: either way it is closed now.
        let _ = session.guard.until_ended(drained).await;
    }

    async fn close(&mut self) {
        self.client.peer.input.clear();
        if !self.client.peer.stream.ends_by_drop() {
            self.close_write().await;
        }
    }

    async fn close_write(&mut self) {
        self.session.guard.set_timeout_ms(LAST_WORDS_MS);
        let Self { session, client } = self;
        let shutdown = poll_fn(|cx| client.poll_shutdown(cx));
        // A client that is gone needs no farewell.
        let _ = session.guard.until_ended(shutdown).await;
    }
}

/// Parses the head at the front of the input into the worker's field index, and finds out who the client is.
#[inline]
fn parse<S: Stream>(
    session: &mut Session,
    client: &mut Connection<S>,
    length: &mut usize,
    field_count: usize,
) -> Result<ParsedRequest, RequestError> {
    let worker = Rc::clone(&session.worker);
    let (input, fields) = (&mut client.peer.input, &mut *worker.fields.borrow_mut());
    let parsed = parse_request(input, length, field_count, session.listener(), fields);
    session.select_site(|| Some(parsed.as_ref().ok()?.host?.of_head(input.data())));
    session.hear_proxy(HeadersRef { bytes: input.data(), fields });
    parsed
}

/// Runs the rules on the head that [`parse`] has indexed, and consumes it.
#[inline]
fn accept<'s, S: Stream>(
    session: &'s Session,
    client: &mut Connection<S>,
    record: &mut Record,
    parsed: &Result<ParsedRequest, RequestError>,
    length: usize,
) -> Result<Request<'s>, Refused> {
    record.received_bytes = length as u64;
    let (body, is_http_10) =
        parsed.as_ref().map_or((BodyLength::None, false), |it| (it.body, it.is_http_10));
    let fields = session.worker.fields.borrow();
    let headers = HeadersRef { bytes: &client.peer.input.data()[..length], fields: &fields };
    let accepted = match parsed {
        Ok(parsed) => exchange::accept(session, record, Received { parsed, headers }),
        Err(error) => {
            let line = headers.bytes.split(|byte| *byte == b'\r').next().unwrap_or_default();
            let mut words = line.splitn(3, |byte| *byte == b' ');
            record.describe_refused(session, [words.next(), words.next(), words.next()], headers);
            Err((*error).into())
        }
    };
    client.begin_request(length, body, is_http_10);
    accepted
}

/// Ends a connection of HTTP/2 in the same way.
pub(crate) async fn linger<S: Stream>(session: &mut Session, stream: S) {
    Serving::new(session, stream).linger().await;
}

/// How long a client that was told the end may be silent now that it has sent something, in ms; none
/// where it is cut off, `end_ms` being over.
fn linger_ms(now_ms: u64, end_ms: u64) -> Option<u64> {
    let left_ms = end_ms.saturating_sub(now_ms);
    (left_ms > 0).then(|| left_ms.min(LINGER_SILENCE_MS))
}

/// How far the wait for a head has come.
#[derive(Default)]
struct HeadWait {
    scanner: HeadScanner,
    empty_line_count: u32,
    /// Whether nothing was asked on the connection yet.
    is_first: bool,
    /// When the wait began, in ms.
    since_ms: u64,
    /// How long it may last while nothing comes, in ms.
    idle_ms: u64,
    /// Whether the connection, which shall end, was given time for one more request.
    has_grace: bool,
    /// When the first byte was seen.
    start_us: Option<u64>,
}

impl HeadWait {
    fn refused(&self, failure: Failure) -> Next {
        Next::Refused { start_us: self.start_us.unwrap_or(self.since_ms * 1_000), failure }
    }
}

#[cfg(test)]
pub(crate) mod tests;
