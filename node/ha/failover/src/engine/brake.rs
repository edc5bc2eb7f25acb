//! The brake on takeovers that nobody's death asks for: a fault that many nodes take for their own must
//! not send groups around the cluster again and again, and groups that go back do so one after the other.
//! All groups of a node that can't serve any more may come at once.

use std::collections::VecDeque;
use std::time::Duration;

use ballast_vrrp::{Reason, Time};

/// Voluntary takeovers of one node within [`WINDOW`], of groups that had come that way within it before.
pub(crate) const TAKEOVER_MAX_COUNT: usize = 4;
const WINDOW: Duration = Duration::from_secs(60);
/// Pause after a failback: by then every node has judged itself with the group where it is now, and
/// has advertised what comes of it. Without it all groups of a full node would go at once to an empty
/// one, which then is the full one.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// When groups moved here by preference.
#[derive(Debug, Default)]
pub(crate) struct Brake {
    takeovers: VecDeque<Takeover>,
    failed_back_at: Option<Time>,
}

#[derive(Debug)]
struct Takeover {
    at: Time,
    group: String,
    /// Whether the group had come by preference within the window before.
    is_repeated: bool,
}

impl Brake {
    /// A group moved here by preference.
    pub(crate) fn note(&mut self, now: Time, group: &str, reason: Reason) {
        self.takeovers.retain(|takeover| now.since(takeover.at) < WINDOW);
        let is_repeated = self.takeovers.iter().any(|takeover| takeover.group == group);
        self.takeovers.push_back(Takeover { at: now, group: group.to_owned(), is_repeated });
        if reason == Reason::Failback {
            self.failed_back_at = Some(now);
        }
    }

    /// Whether not too many moved lately.
    pub(crate) fn is_open(&self, now: Time) -> bool {
        let repeated = self.takeovers.iter().filter(|takeover| takeover.is_repeated);
        repeated.filter(|takeover| now.since(takeover.at) < WINDOW).count() < TAKEOVER_MAX_COUNT
    }

    /// Whether one more may move now.
    pub(crate) fn may_volunteer(&self, now: Time) -> bool {
        let is_settled = self.failed_back_at.is_none_or(|at| now.since(at) >= SETTLE_TIME);
        self.is_open(now) && is_settled
    }
}

#[cfg(test)]
mod tests;
