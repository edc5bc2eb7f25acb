//! Sends the response body to the client.
//!
//! ```text
//! member ─► backlog, if responses are buffered ─► filters, if one replaced the body ─► client
//! ```

use std::future::poll_fn;
use std::task::{Context, Poll};

use ballast_telemetry::FailureReason;
use ballast_workers::Interrupted;

use super::Exchange;
use super::backlog::{Backlog, Backlogged};
use super::filtered_body::{Filtered, FilteredBody};
use super::relay::download_failure;
use super::transfer::Transfer;
use crate::codec::endpoint::{BodyReader, BodyWriter, NoBody, TransferError};
use crate::codec::trailer::TrailerOf;
use crate::io::buffer::BufferPool;
use crate::session::failure::Failure;
use crate::session::pace::Pace;

/// A response body in transit.
pub(super) struct Download {
    pub(super) transfer: Transfer,
    pub(super) backlog: Option<Box<Backlog>>,
    pub(super) filtered: Option<Box<FilteredBody>>,
    has_buffered: bool,
}

impl Download {
    #[inline]
    pub(super) fn new(trailer_of: TrailerOf, filtered: Option<Box<FilteredBody>>) -> Self {
        Self { transfer: Transfer::new(trailer_of), backlog: None, filtered, has_buffered: false }
    }

    /// Whether the client's side can continue without the member.
    #[inline]
    pub(super) fn has_stages(&self) -> bool {
        self.backlog.is_some() || self.filtered.is_some()
    }

    /// Whether the member is no longer needed, although the client may not have everything yet.
    pub(super) fn is_member_done(&self) -> bool {
        let feed = self.filtered.as_ref().and_then(|filtered| filtered.feed.as_ref());
        self.backlog.as_ref().is_some_and(|backlog| backlog.has_ended())
            || feed.is_some_and(|feed| feed.is_done())
            || (self.has_stages() && self.transfer.has_ended())
    }

    /// Whether the member has to wait because of the client.
    pub(super) fn is_member_blocked(&self) -> bool {
        self.transfer.waits_for_writer() && self.backlog.as_ref().is_none_or(|it| it.is_full())
    }

    /// Whether bytes have moved since the last call.
    pub(super) fn take_progress(&mut self) -> bool {
        let feed = self.filtered.as_mut().and_then(|filtered| filtered.feed.as_mut());
        self.transfer.take_progress()
            | std::mem::take(&mut self.has_buffered)
            | feed.is_some_and(|feed| feed.take_progress())
    }

    /// Moves what it can. Ready when the client has the whole body.
    #[inline]
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        member: &mut dyn BodyReader,
        client: &mut dyn BodyWriter,
        buffers: &BufferPool,
    ) -> Poll<Result<(), TransferError>> {
        if !self.has_stages() {
            return self.transfer.poll(cx, member, client, buffers);
        }
        let (mut backlogged, mut filtered);
        let mut source: &mut dyn BodyReader = &mut *member;
        if let Some(backlog) = &mut self.backlog {
            backlogged = Backlogged { backlog, source };
            source = &mut backlogged;
        }
        if let Some(body) = &mut self.filtered {
            filtered = Filtered { body, source };
            source = &mut filtered;
        }
        let polled = self.transfer.poll(cx, source, client, buffers);
        if let Some(backlog) = &mut self.backlog
            && polled.is_pending()
            && self.transfer.waits_for_writer()
            && !self.transfer.has_ended()
        {
            self.has_buffered |= backlog.fill(cx, member)?;
        }
        polled
    }
}

impl Exchange<'_> {
    /// Sends a body that needs no member, or no longer does. `idle_ms` is the longest pause.
    pub(super) async fn send_body(
        &mut self,
        download: &mut Download,
        idle_ms: u64,
    ) -> Result<(), Failure> {
        let session = self.session;
        let mut pace = Pace::of_reader(&session.server.http, idle_ms);
        let mut is_first = true;
        let sent = poll_fn(|cx| {
            let polled = download.poll(cx, &mut NoBody, self.client, &session.worker.buffers);
            if polled.is_ready() {
                return polled.map_err(|error| download_failure(&error));
            }
            let waits = download.transfer.waits_for_writer();
            let is_slow = pace.is_too_slow(session, self.client.sent_bytes(), waits);
            if is_first && download.backlog.is_some() {
                session.worker.budget.count_early_release();
            }
            if download.take_progress() | std::mem::take(&mut is_first) {
                session.guard.set_timeout_ms(idle_ms.min(pace.left_ms()));
            }
            let stalled = match waits {
                true => FailureReason::ClientWriteTimeout,
                false => FailureReason::ResponseBodyTimeout,
            };
            let too_slow = is_slow.then_some(FailureReason::ClientTooSlow);
            self.poll_interrupted(cx, stalled, too_slow).map(|reason| Err(reason.into()))
        });
        let sent = sent.await;
        self.account(download);
        sent
    }

    /// Adds what has been transferred since the last call to the log record.
    #[inline]
    pub(super) fn account(&mut self, download: &mut Download) {
        self.record.sent_bytes += std::mem::take(&mut download.transfer.content_bytes);
        self.record.grpc_status = self.record.grpc_status.or(download.transfer.grpc_status);
    }

    /// Ready when a wait must end. `stalled` is the reason at the deadline, and `too_slow` is set if the client is below
    /// its minimum rate.
    pub(super) fn poll_interrupted(
        &mut self,
        cx: &mut Context<'_>,
        stalled: FailureReason,
        too_slow: Option<FailureReason>,
    ) -> Poll<FailureReason> {
        if self.client.link().poll_gone(cx).is_ready() {
            return Poll::Ready(FailureReason::ClientClosed);
        }
        let guard = &self.session.guard;
        Poll::Ready(match guard.check(cx) {
            Ok(()) => return too_slow.map_or(Poll::Pending, Poll::Ready),
            Err(Interrupted::Expired) if guard.is_over_limit() => FailureReason::DeadlineExceeded,
            Err(Interrupted::Expired) => too_slow.unwrap_or(stalled),
            Err(Interrupted::Cut) => FailureReason::Shutdown,
        })
    }
}
