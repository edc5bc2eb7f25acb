//! What the operator wants of a member: whom it may serve, and until when.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64};

use ballast_model::AdminState;

/// The administrative state of a member. Workers read it at each choice.
#[derive(Debug)]
pub struct AdminControl {
    /// [`NEVER_MS`] where there is no deadline.
    drain_until_ms: AtomicU64,
    /// The state in [`STATE_BITS`], and the holds above it, so that a pick reads both with one load.
    state: AtomicU8,
}

const NEVER_MS: u64 = u64::MAX;
/// How long streaming responses may outlast a drain deadline, in ms.
const STREAM_GRACE_MS: u64 = 10_000;

impl Default for AdminControl {
    fn default() -> Self {
        Self { drain_until_ms: AtomicU64::new(NEVER_MS), state: AtomicU8::new(ENABLED) }
    }
}

impl AdminControl {
    /// What the operator wants.
    pub fn state(&self) -> AdminState {
        match self.state.load(Relaxed) & STATE_BITS {
            ENABLED => AdminState::Enabled,
            DISABLED => AdminState::Disabled,
            DRAINING => AdminState::Draining,
            _ => AdminState::ForcedOffline,
        }
    }

    /// Sets what the operator wants; `drain_until_ms` is by this node's clock.
    pub fn set(&self, state: AdminState, drain_until_ms: Option<u64>) {
        self.drain_until_ms.store(drain_until_ms.unwrap_or(NEVER_MS), Relaxed);
        let with_holds = |bits| Some(bits & !STATE_BITS | code(state));
        let _always_set = self.state.try_update(Relaxed, Relaxed, with_holds);
    }

    /// The drain deadline, by this node's clock.
    pub(super) fn drain_until_ms(&self) -> Option<u64> {
        Some(self.drain_until_ms.load(Relaxed)).filter(|it| *it != NEVER_MS)
    }

    /// Whether the member was re-enabled and has not passed its health checks since.
    pub fn is_held(&self) -> bool {
        self.state.load(Relaxed) & HOLD_NEW != 0
    }

    /// Keeps new clients away until [`Self::release`], and persistent sessions too unless it `keeps_sessions`.
    pub(super) fn hold(&self, keeps_sessions: bool) {
        let holds = if keeps_sessions { HOLD_NEW } else { HOLD_NEW | HOLD_SESSIONS };
        self.state.fetch_or(holds, Relaxed);
    }

    pub(super) fn release(&self) {
        self.state.fetch_and(STATE_BITS, Relaxed);
    }

    /// Whether the member may take requests of anybody.
    pub fn takes_new(&self) -> bool {
        self.state.load(Relaxed) == ENABLED
    }

    /// Whether the member may take requests of persistent sessions at `now_ms`.
    pub fn takes_persistent(&self, now_ms: u64) -> bool {
        let bits = self.state.load(Relaxed);
        bits & HOLD_SESSIONS == 0 && self.allows_sessions(bits, now_ms)
    }

    fn allows_sessions(&self, bits: u8, now_ms: u64) -> bool {
        match bits & STATE_BITS {
            ENABLED | DISABLED => true,
            DRAINING => now_ms < self.drain_until_ms.load(Relaxed),
            _ => false,
        }
    }

    /// When its sessions are to be cut, in ms since the Unix epoch, where that is yet to come.
    pub(crate) fn cut_ms(&self, now_ms: u64) -> Option<u64> {
        let until_ms = self.drain_until_ms.load(Relaxed);
        let is_to_come = self.state() == AdminState::Draining && until_ms != NEVER_MS;
        (is_to_come && until_ms > now_ms).then_some(until_ms)
    }

    /// Whether tunnels and TCP connections through the member are to be cut at `now_ms`: it was forced
    /// offline, or its drain deadline has passed.
    pub fn is_cut(&self, now_ms: u64) -> bool {
        !self.allows_sessions(self.state.load(Relaxed), now_ms)
    }

    /// Whether streaming responses are to be cut at `now_ms`: the drain deadline has passed, and so has the grace
    /// period for requests that began just before it.
    pub fn cuts_streams(&self, now_ms: u64) -> bool {
        self.state() == AdminState::Draining
            && now_ms.saturating_sub(STREAM_GRACE_MS) >= self.drain_until_ms.load(Relaxed)
    }
}

const ENABLED: u8 = 0;
const DISABLED: u8 = 1;
const DRAINING: u8 = 2;
const FORCED_OFFLINE: u8 = 3;
const STATE_BITS: u8 = 0b11;
const HOLD_NEW: u8 = 1 << 2;
const HOLD_SESSIONS: u8 = 1 << 3;

fn code(state: AdminState) -> u8 {
    match state {
        AdminState::Enabled => ENABLED,
        AdminState::Disabled => DISABLED,
        AdminState::Draining => DRAINING,
        AdminState::ForcedOffline => FORCED_OFFLINE,
    }
}
