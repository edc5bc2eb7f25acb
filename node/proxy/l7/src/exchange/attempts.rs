//! Tracks the attempts of one request: which members were tried, and whether another attempt is allowed.
//!
//! ```text
//! failure                                           retried
//! a reused connection was closed                ──► always, on a new connection
//! the member did not process the request        ──► at most three attempts, within the pool's retry budget
//! connect failure, new connection died, timeout ──► by the pool's retry policy, or by the default below
//! ```
//!
//! Invariant: without a retry policy, at most three members are tried, and only one more after a new connection died.

use crate::session::failure::Failure;

/// The maximum number of members that one request tries by default.
const MEMBER_TRY_MAX_COUNT: usize = 3;

/// How an attempt failed, in as much detail as the retry decision needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AttemptFailure {
    /// The connection or its TLS handshake failed.
    ConnectFailed,
    /// The member reported that it has not processed the request (RFC 9113 §8.7).
    Unprocessed,
    /// A new connection died before the first byte of a response.
    Died,
    /// The member had closed a reused connection.
    Stale,
    /// The response timed out.
    Late,
    /// The member responded with a status that the pool's policy retries.
    Status,
    /// The member failed, and the request must not be sent twice.
    Final,
}

impl AttemptFailure {
    /// Whether the failure counts against the member. Closing idle connections or refusing work when busy does not.
    pub(super) fn is_members_failure(self) -> bool {
        !matches!(self, Self::Unprocessed | Self::Stale)
    }
}

/// The attempts of one request. `M` is the member type.
#[derive(Debug)]
pub(super) struct Attempts<M> {
    /// Allocates only once a member has failed.
    tried: Vec<M>,
    last_failure: Option<Failure>,
    /// Whether an idle connection may be reused.
    allows_reuse: bool,
    has_died: bool,
    unprocessed_count: usize,
}

impl<M> Default for Attempts<M> {
    fn default() -> Self {
        Self {
            tried: Vec::new(),
            last_failure: None,
            allows_reuse: true,
            has_died: false,
            unprocessed_count: 0,
        }
    }
}

impl<M> Attempts<M> {
    /// The members that were tried since the last round began.
    pub(super) fn tried(&self) -> &[M] {
        &self.tried
    }

    /// Why the last attempt failed.
    pub(super) fn last_failure(&self) -> Option<Failure> {
        self.last_failure
    }

    /// Whether an idle connection may be reused. If one turned out to be closed, the others are probably closed too.
    pub(super) fn allows_reuse(&self) -> bool {
        self.allows_reuse
    }

    /// Whether another attempt is allowed by default, when no retry policy applies.
    pub(super) fn may_retry(&self, kind: AttemptFailure) -> bool {
        let has_members_left = self.tried.len() + 1 < MEMBER_TRY_MAX_COUNT;
        match kind {
            AttemptFailure::Stale | AttemptFailure::Status => true,
            AttemptFailure::ConnectFailed => has_members_left,
            AttemptFailure::Died => has_members_left && !self.has_died,
            // Counted separately, because `tried` is cleared for each round.
            AttemptFailure::Unprocessed => self.unprocessed_count + 1 < MEMBER_TRY_MAX_COUNT,
            AttemptFailure::Late | AttemptFailure::Final => false,
        }
    }

    /// Records a failed attempt on `member`.
    pub(super) fn note(&mut self, member: M, kind: AttemptFailure, failure: Failure) {
        self.allows_reuse &= !matches!(kind, AttemptFailure::Stale | AttemptFailure::Died);
        self.has_died |= kind == AttemptFailure::Died;
        self.unprocessed_count += usize::from(kind == AttemptFailure::Unprocessed);
        if kind != AttemptFailure::Stale {
            self.last_failure = Some(failure);
            self.tried.push(member);
        }
    }

    /// Whether to start over once all members were tried: with a retry policy, or after an `Unprocessed` failure.
    pub(super) fn may_begin_round(&self, has_policy: bool, attempt_count: u32) -> bool {
        let is_anybody_ready = (attempt_count as usize) < MEMBER_TRY_MAX_COUNT;
        has_policy || (self.unprocessed_count > 0 && is_anybody_ready)
    }

    /// Makes all members eligible again.
    pub(super) fn begin_round(&mut self) {
        self.tried.clear();
    }
}

#[cfg(test)]
mod tests {
    use ballast_telemetry::FailureReason;

    use super::*;

    /// The number of attempts if each one fails in this way and there is no retry policy.
    fn attempt_count(kind: AttemptFailure) -> usize {
        let mut attempts = Attempts::default();
        let has_ended = |attempts: &mut Attempts<usize>, number| {
            let may_retry = attempts.may_retry(kind);
            attempts.note(number, kind, FailureReason::ConnectRefused.into());
            !may_retry
        };
        (1..=10).find(|number| has_ended(&mut attempts, *number)).unwrap_or(usize::MAX)
    }

    #[test]
    fn default_attempt_count_depends_on_the_kind_of_failure() {
        assert_eq!(attempt_count(AttemptFailure::ConnectFailed), 3);
        assert_eq!(attempt_count(AttemptFailure::Unprocessed), 3);
        assert_eq!(attempt_count(AttemptFailure::Died), 2);
        assert_eq!(attempt_count(AttemptFailure::Late), 1);
        assert_eq!(attempt_count(AttemptFailure::Final), 1);
    }

    #[test]
    fn stale_connection_does_not_count_against_the_member() {
        let mut attempts = Attempts::default();
        assert!(attempts.allows_reuse());
        attempts.note("a", AttemptFailure::Stale, FailureReason::UpstreamClosedEarly.into());
        assert!(!attempts.allows_reuse());
        assert_eq!((attempts.tried(), attempts.last_failure()), (&[][..], None));
        assert!(attempts.may_retry(AttemptFailure::Died));
    }

    #[test]
    fn new_round_requires_a_retry_policy_or_an_unprocessed_request() {
        let mut attempts = Attempts::default();
        let failure = FailureReason::UpstreamClosedEarly.into();
        attempts.note("a", AttemptFailure::ConnectFailed, failure);
        assert!(attempts.may_begin_round(true, 1) && !attempts.may_begin_round(false, 1));
        attempts.note("b", AttemptFailure::Unprocessed, failure);
        assert!(attempts.may_begin_round(false, 2) && !attempts.may_begin_round(false, 3));
        attempts.begin_round();
        assert_eq!((attempts.tried(), attempts.last_failure()), (&[][..], Some(failure)));
    }
}
