//! An upgraded connection, such as a WebSocket: relays bytes in both directions until both have ended.
//!
//! Invariant: a half-close is forwarded, and the other direction continues. A side that did not get an orderly end is
//! reset, unless its peer only omitted the TLS `close_notify`, as many do.

use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll};

use ballast_balance::InFlight;
use ballast_telemetry::FailureReason;
use ballast_workers::{ConnectionGuard, Interrupted};

use super::transfer::Transfer;
use crate::codec::endpoint::{Endpoint, TransferError};
use crate::codec::trailer::TrailerOf;
use crate::io::buffer::BufferPool;
use crate::session::Session;
use crate::session::record::Record;
use crate::upstream::{Chosen, MemberCodec};

/// How often a silent tunnel looks whether it may go on, in ms.
const CHECK_INTERVAL_MS: u64 = 1_000;

/// The far half of a tunnel.
#[derive(Debug)]
pub(crate) struct Tunnel {
    pub(crate) member: MemberCodec,
    /// Keeps the request counted as in flight.
    pub(crate) in_flight: InFlight,
    pub(crate) record: Record,
    /// Longest silence, both ways, in ms.
    pub(crate) idle_timeout_ms: u64,
}

/// Passes bytes on until both sides have ended, the tunnel was silent for too long, or it is cut.
pub(crate) async fn run(session: &Session, client: &mut dyn Endpoint, mut tunnel: Box<Tunnel>) {
    session.guard.outlast_quiesce();
    let mut up = Direction::new(FailureReason::ClientClosed, FailureReason::UpstreamClosedEarly);
    let mut down = Direction::new(FailureReason::UpstreamClosedEarly, FailureReason::ClientClosed);
    let Tunnel { member, record, idle_timeout_ms, .. } = &mut *tunnel;
    let member = member.as_member();
    client.begin_tunnel();
    member.begin_tunnel();
    let mut watch = Watch::new(session, record.chosen.clone(), *idle_timeout_ms);
    let buffers = &session.worker.buffers;
    let ended = poll_fn(|cx| {
        let up_is_over = up.poll(cx, client, member, buffers)?;
        let down_is_over = down.poll(cx, member, client, buffers)?;
        if up_is_over && down_is_over {
            return Poll::Ready(up.outcome().and(down.outcome()));
        }
        let has_moved = up.transfer.take_progress() | down.transfer.take_progress();
        // While the client is being read, that notices its end.
        let is_unheard = !up.is_reading();
        if is_unheard && client.link().poll_gone(cx).is_ready() {
            return Poll::Ready(Err(FailureReason::ClientClosed));
        }
        watch.poll(cx, has_moved, || is_unheard && (client.was_reset() || client.link().is_reset()))
    });
    let failure = ended.await.err();
    let is_cut_off = up.state == State::CutOff || down.state == State::CutOff;
    if down.state != State::Done && !is_cut_off {
        client.link().reset_on_drop();
    }
    if up.state != State::Done && !is_cut_off {
        member.link().reset_on_drop();
    }
    let Tunnel { mut record, in_flight, .. } = *tunnel;
    if failure.is_some_and(FailureReason::is_members_fault) {
        in_flight.count_failure();
    }
    record.reason = failure;
    record.received_bytes += up.transfer.content_bytes;
    record.sent_bytes += down.transfer.content_bytes;
    session.finish(&mut record);
}

/// One direction of a tunnel.
struct Direction {
    transfer: Transfer,
    state: State,
    /// What it means that reading fails.
    read_failure: FailureReason,
    /// What it means that writing fails.
    write_failure: FailureReason,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Moving,
    Closing,
    Done,
    /// Writing failed. What the receiver sent before may still be there to be read.
    Broken,
    /// The sender has closed without TLS's own word for it (RFC 8446 §6.1).
    CutOff,
}

impl Direction {
    fn new(read_failure: FailureReason, write_failure: FailureReason) -> Self {
        let transfer = Transfer::new(TrailerOf::Nobody);
        Self { transfer, state: State::Moving, read_failure, write_failure }
    }

    /// Moves what it can; whether this direction is over.
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut dyn Endpoint,
        to: &mut dyn Endpoint,
        buffers: &BufferPool,
    ) -> Result<bool, FailureReason> {
        if self.state == State::Moving {
            match self.transfer.poll(cx, from, to, buffers) {
                Poll::Pending => return Ok(false),
                Poll::Ready(Ok(())) => self.state = State::Closing,
                // A reset: that side is gone for both directions.
                Poll::Ready(Err(TransferError::Read(error))) => {
                    if error.kind() == io::ErrorKind::UnexpectedEof && !from.was_reset() {
                        self.state = State::CutOff;
                    }
                    return Err(self.read_failure);
                }
                Poll::Ready(Err(TransferError::Write(_))) => self.state = State::Broken,
                Poll::Ready(Err(_)) => return Err(FailureReason::Internal),
            }
        }
        if self.state == State::Closing && to.poll_shutdown(cx).is_ready() {
            self.state = State::Done;
        }
        Ok(matches!(self.state, State::Done | State::Broken))
    }

    /// Whether it reads what the sender has for it, and not only once the receiver takes what is there.
    fn is_reading(&self) -> bool {
        self.state == State::Moving && !self.transfer.waits_for_writer()
    }

    /// How it went, now that it is over.
    fn outcome(&self) -> Result<(), FailureReason> {
        if self.state == State::Broken { Err(self.write_failure) } else { Ok(()) }
    }
}

/// Whether a tunnel may go on.
struct Watch<'a> {
    session: &'a Session,
    chosen: Option<Chosen>,
    idle_since_ms: u64,
    idle_timeout_ms: u64,
}

impl<'a> Watch<'a> {
    fn new(session: &'a Session, chosen: Option<Chosen>, idle_timeout_ms: u64) -> Self {
        session.guard.set_timeout_ms(CHECK_INTERVAL_MS);
        let idle_since_ms = session.worker.context.clock.coarse_ms();
        Self { session, chosen, idle_since_ms, idle_timeout_ms }
    }

    fn guard(&self) -> &'a ConnectionGuard {
        &self.session.guard
    }

    /// `is_reset` tells, when it is asked, whether the client is gone.
    fn poll(
        &mut self,
        cx: &Context<'_>,
        has_moved: bool,
        mut is_reset: impl FnMut() -> bool,
    ) -> Poll<Result<(), FailureReason>> {
        let clock = &self.session.worker.context.clock;
        if has_moved {
            self.idle_since_ms = clock.coarse_ms();
        }
        loop {
            match self.guard().check(cx) {
                Ok(()) => return Poll::Pending,
                Err(Interrupted::Expired) => {}
                Err(Interrupted::Cut) => {
                    return Poll::Ready(Err(FailureReason::Shutdown));
                }
            }
            if is_reset() {
                return Poll::Ready(Err(FailureReason::ClientClosed));
            }
            let idle_ms = clock.coarse_ms().saturating_sub(self.idle_since_ms);
            if idle_ms >= self.idle_timeout_ms {
                return Poll::Ready(Err(FailureReason::IdleTimeout));
            }
            let now_ms = clock.coarse_unix_ms();
            if self.chosen.as_ref().is_some_and(|chosen| chosen.member.state.admin.is_cut(now_ms)) {
                return Poll::Ready(Err(FailureReason::MemberOffline));
            }
            if self.chosen.as_ref().is_some_and(|chosen| chosen.member.state.is_reset(now_ms)) {
                return Poll::Ready(Err(FailureReason::MemberDown));
            }
            if !self.session.is_wanted() {
                return Poll::Ready(Err(FailureReason::VirtualServerDisabled));
            }
            self.guard().set_timeout_ms(CHECK_INTERVAL_MS);
        }
    }
}
