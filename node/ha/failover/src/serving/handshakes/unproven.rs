//! Listeners that no client has reached on this node, although something tries to, as behind a firewall that was never
//! opened for them. Pure.
//!
//! Invariant: this leads only to a warning, because the firewall may admit just a few clients that have not come yet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// How long a listener is reported after the last failed attempt.
const FAILURE_LIFE: Duration = Duration::from_secs(600);
/// How much earlier than the group a listener's tests may end when the group moves away.
const MOVE_TIME: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Unproven {
    /// The listeners that a client has reached. Nodes do not count, because firewalls often trust them.
    proven: BTreeSet<SocketAddr>,
    /// When a client last failed at each of the others.
    failed_at: BTreeMap<SocketAddr, Instant>,
    /// When each listener was last reported as blocked.
    blocked_at: BTreeMap<SocketAddr, Instant>,
}

impl Unproven {
    /// Takes in the listeners that clients have reached, and those at which they keep trying. `exists` says whether a
    /// listener is still in use on this node.
    pub(super) fn observe(
        &mut self,
        [reached, tried]: [&BTreeSet<SocketAddr>; 2],
        exists: impl Fn(SocketAddr) -> bool,
        now: Instant,
    ) {
        self.proven.extend(reached.iter().filter(|it| exists(**it)));
        self.failed_at.extend(tried.iter().map(|it| (*it, now)));
        self.failed_at
            .retain(|it, at| exists(*it) && !self.proven.contains(it) && now - *at < FAILURE_LIFE);
    }

    pub(super) fn is_proven(&self, listener: SocketAddr) -> bool {
        self.proven.contains(&listener)
    }

    /// The listeners to warn of. `untestable` are those that no other node has ever been able to connect to.
    pub(super) fn blocked(&self, mut untestable: BTreeSet<SocketAddr>) -> BTreeSet<SocketAddr> {
        // A firewall that blocks only the other nodes probably does so on the ports without clients too.
        if !untestable.is_disjoint(&self.proven) {
            untestable.clear();
        }
        untestable.extend(self.failed_at.keys());
        untestable
    }

    /// Takes in the listeners that are `blocked`, and returns those that were when this node gave them up. A standby cannot
    /// be tested. `is_own` says whether this node owns a listener, and None means that it no longer exists.
    pub(super) fn blocked_on_standby(
        &mut self,
        blocked: &BTreeSet<SocketAddr>,
        is_own: impl Fn(SocketAddr) -> Option<bool>,
        now: Instant,
    ) -> BTreeSet<SocketAddr> {
        self.blocked_at.extend(blocked.iter().map(|it| (*it, now)));
        self.blocked_at
            .retain(|it, at| is_own(*it).is_some_and(|is_own| !is_own || now - *at < MOVE_TIME));
        self.blocked_at.keys().copied().filter(|it| is_own(*it) == Some(false)).collect()
    }
}
