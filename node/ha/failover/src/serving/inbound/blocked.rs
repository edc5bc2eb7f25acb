//! Listeners that have never passed their test, as behind a firewall that was never opened for them. Pure.
//!
//! Invariant: this leads only to a warning, because the firewall may block the other nodes and admit the clients.

use super::FALL_COUNT;

/// The tests of one virtual server in which such listeners have failed.
#[derive(Debug, Default)]
pub(super) struct Blocked {
    /// The failed tests in a row, and the connections that had been accepted at the first.
    streak: Option<(u32, u64)>,
    /// Whether clients have connected although no listener passed.
    admits_clients: bool,
}

/// What one test has shown.
#[derive(Clone, Copy)]
pub(super) struct Test {
    /// Whether a listener has failed that has never passed.
    pub(super) has_failed: bool,
    pub(super) has_any_passed: bool,
    pub(super) accepted_total: u64,
    /// Whether another machine has connected to this node lately. A request from the node itself passes most firewalls.
    pub(super) has_remote_clients: bool,
}

impl Blocked {
    pub(super) fn finish(&mut self, test: Test) {
        if !test.has_failed {
            *self = Self::default();
            return;
        }
        let (count, accepted_before) = self.streak.get_or_insert((0, test.accepted_total));
        *count = count.saturating_add(1);
        self.admits_clients |= test.has_remote_clients && test.accepted_total > *accepted_before;
        self.admits_clients &= !test.has_any_passed;
    }

    /// Ends the streak, because the listeners are not being tested.
    pub(super) fn pause(&mut self) {
        self.streak = None;
    }

    pub(super) fn admits_clients(&self) -> bool {
        self.admits_clients
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.streak.is_some_and(|(count, _)| count >= FALL_COUNT)
    }
}
