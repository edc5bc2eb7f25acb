//! Decides whether a client was served. Pools, sites and virtual servers all count by this one rule.

use ballast_model::status::Outcomes;

use crate::counters::Counter;
use crate::reason::{FailureReason, Side};

/// What a request or connection says about the health of what served it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The client got a response from a member, from the cache or from a rule.
    Served,
    /// The client failed through no fault of its own.
    Failed,
    /// It says nothing.
    Neutral,
}

impl Outcome {
    /// A client that leaves sooner has changed its mind. Over HTTP/1.1, its leaving is noticed after up to a second.
    pub const CANCELED_MAX_US: u64 = 1_500_000;

    /// The outcome of a request. A `status` of 0 means no response.
    #[inline]
    pub fn of_request(status: u16, reason: Option<FailureReason>) -> Self {
        use FailureReason as R;
        match reason {
            // The status reports these from the state that causes them, and only while it lasts.
            Some(R::NoMember | R::SiteFailed | R::SiteMaintenance) => Self::Neutral,
            // An operator or a limit for one client has caused these.
            Some(
                R::MemberOffline | R::Shutdown | R::SourceConnectionLimit | R::SourceRateLimit,
            ) => Self::Neutral,
            Some(
                R::CircuitOpen | R::ConcurrencyLimit | R::ConnectionLimit | R::PoolTlsUnusable,
            ) => Self::Failed,
            Some(R::QueueFull | R::QueueTimeout) => Self::Failed,
            // A tunnel may end in any way, and a status that was worth a retry is judged as it is.
            Some(reason) if status != 101 && reason != R::UpstreamStatus => match reason.side() {
                Side::Member | Side::Node => Self::Failed,
                // Refusing a bot does not show that the site works, and must not outweigh the clients that fail.
                _ if matches!(status, 0 | 400..500) => Self::Neutral,
                Side::Client if status >= 500 => Self::Neutral,
                _ => Self::of_status(status),
            },
            _ => Self::of_status(status),
        }
    }

    /// The outcome of a TCP connection or UDP session. Once the client has got data, it may end in any way.
    pub fn of_connection(sent_bytes: u64, reason: Option<FailureReason>) -> Self {
        Self::of_request(0, reason.filter(|_| sent_bytes == 0))
    }

    /// The outcome of a request that may be a gRPC call, whose errors come with HTTP status 200.
    #[inline]
    #[must_use]
    pub fn with_grpc_status(self, grpc_status: Option<u8>) -> Self {
        match (self, grpc_status) {
            // UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
            (Self::Served, Some(2 | 4 | 13..=15)) => Self::Failed,
            _ => self,
        }
    }

    /// The outcome of a TLS handshake that failed `waited_us` after it began, and after the client had named a server.
    /// Scanners and outdated clients fail at once and for other reasons, so they do not count.
    pub fn of_failed_handshake(rejects_certificate: bool, waited_us: u64) -> Self {
        if rejects_certificate || waited_us >= Self::CANCELED_MAX_US {
            Self::Failed
        } else {
            Self::Neutral
        }
    }

    fn of_status(status: u16) -> Self {
        if status >= 500 { Self::Failed } else { Self::Served }
    }
}

/// The outcomes that one worker has counted.
#[derive(Debug, Default)]
pub struct OutcomeCounters {
    served: Counter,
    failed: Counter,
}

impl OutcomeCounters {
    /// Counts one outcome.
    #[inline]
    pub fn count(&self, outcome: Outcome) {
        match outcome {
            Outcome::Served => self.served.add(1),
            Outcome::Failed => self.failed.add(1),
            Outcome::Neutral => {}
        }
    }

    pub(crate) fn sum<'a>(all: impl Iterator<Item = &'a Self>) -> Outcomes {
        all.fold(Outcomes::default(), |sum, it| {
            let (served, failed) = (it.served.value(), it.failed.value());
            let count = sum.count.wrapping_add(served).wrapping_add(failed);
            Outcomes::new(count, sum.failed_count.wrapping_add(failed))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_that_the_client_did_not_cause_count() {
        use FailureReason as R;
        for (status, reason, expected) in [
            (200, None, Outcome::Served),
            (500, None, Outcome::Failed),
            (403, Some(R::WafBlocked), Outcome::Neutral),
            (404, Some(R::UpstreamStatus), Outcome::Served),
            (101, Some(R::UpstreamClosedEarly), Outcome::Served),
            (200, Some(R::UpstreamClosedEarly), Outcome::Failed),
            (503, Some(R::AuthUnavailable), Outcome::Failed),
            (0, Some(R::Overload), Outcome::Failed),
            (0, Some(R::ClientClosed), Outcome::Neutral),
            (501, Some(R::BadRequest), Outcome::Neutral),
            (503, Some(R::SourceRateLimit), Outcome::Neutral),
        ] {
            assert_eq!(Outcome::of_request(status, reason), expected, "{status} {reason:?}");
        }
        assert_eq!(Outcome::Served.with_grpc_status(Some(14)), Outcome::Failed);
        assert_eq!(Outcome::Served.with_grpc_status(Some(5)), Outcome::Served);
        assert_eq!(Outcome::Neutral.with_grpc_status(Some(14)), Outcome::Neutral);
        assert_eq!(Outcome::of_connection(0, Some(R::ConnectRefused)), Outcome::Failed);
        assert_eq!(Outcome::of_connection(1, Some(R::UpstreamClosedEarly)), Outcome::Served);
    }
}
