//! Receives the rest of a member's response for the cache, after the client has left or has been sent something else.

use std::future::poll_fn;
use std::task::Poll;

use ballast_balance::InFlight;
use ballast_telemetry::FailureReason;

use super::attempt::Answered;
use super::channel::Feed;
use super::relay::AttemptError;
use super::{Ending, Exchange, Request};
use crate::session::failure::Failure;
use crate::upstream::MemberCodec;

/// How an attempt has ended for the client, if the member's side of it can continue.
pub(super) fn ending(result: &Result<Answered, AttemptError>) -> Option<Result<Ending, Failure>> {
    use FailureReason::{
        ClientAbort, ClientClosed, ClientTooSlow, ClientWriteTimeout, FilterFailed,
    };
    match result {
        Ok(Answered::Fully { keeps_alive: true, .. }) => Some(Ok(Ending::KeepAlive)),
        Ok(Answered::Fully { .. }) => Some(Ok(Ending::Close { linger: true })),
        Ok(Answered::Closed) => Some(Ok(Ending::Abort)),
        Err(AttemptError::Failed(failure)) => matches!(
            failure.reason,
            ClientAbort | ClientClosed | ClientTooSlow | ClientWriteTimeout | FilterFailed
        )
        .then_some(Err(*failure)),
        Ok(Answered::Upgraded) | Err(_) => None,
    }
}

impl Exchange<'_> {
    /// Feeds the filters from `member` in a task, and then closes its connection.
    pub(super) fn detach(
        &mut self,
        request: &Request<'_>,
        mut feed: Feed,
        mut member: MemberCodec,
        in_flight: InFlight,
    ) {
        // Without its member, the client's feed would report the end of the body.
        if let Some(filtered) = self.unsent.as_mut().and_then(|unsent| unsent.filtered.as_mut()) {
            filtered.feed = None;
        }
        let (guard, idle_ms) = (self.session.guard.of_stream(), request.body_idle_ms(self.session));
        guard.set_timeout_ms(idle_ms);
        let receive = poll_fn(move |cx| {
            // A drain of the member waits for this response.
            let _in_flight = &in_flight;
            let Ok(has_moved) = feed.pump(cx, member.as_member()) else { return Poll::Ready(()) };
            if has_moved {
                guard.set_timeout_ms(idle_ms);
            }
            if feed.is_done() || guard.check(cx).is_err() { Poll::Ready(()) } else { Poll::Pending }
        });
        // If the worker has too many tasks, the body fails and is not stored.
        self.session.worker.spawn(Box::pin(receive));
    }
}
