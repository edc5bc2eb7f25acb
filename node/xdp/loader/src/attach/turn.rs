//! This node's turn to make a change that resets its NICs.
//!
//! Many drivers take the link down for seconds when they get their first native XDP program or lose their last. The
//! plane asks for a turn before such a change, and the node grants it when no other node is making one.
//!
//! ```text
//!         the plane asks           the node sees no rival         and still sees none
//!   none ───────────────► Waiting ───────────────────────► Attaching ────────────────► granted
//!    ▲                       ▲────────── a rival appears ──────┘                          │
//!    └──────────────────────────── the links are back up ─────────────────────────────────┘
//! ```
//! Invariant: without a [`Coordinator`] every request is granted at once.

use std::sync::Arc;

use ballast_model::status::AttachPhase;
use tokio::sync::watch;

/// The state that the plane and the node share. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub struct AttachTurn(Arc<watch::Sender<State>>);

/// Makes the plane wait for its turn, until it is dropped.
#[derive(Debug)]
pub struct Coordinator(AttachTurn);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct State {
    is_coordinated: bool,
    phase: Option<AttachPhase>,
    is_granted: bool,
}

impl AttachTurn {
    /// What other nodes need to know; none while no change is due.
    pub fn phase(&self) -> Option<AttachPhase> {
        self.0.borrow().phase
    }

    /// Takes over the decision of when the plane may go ahead.
    pub fn coordinate(&self) -> Coordinator {
        self.update(|state| state.is_coordinated = true);
        Coordinator(self.clone())
    }

    /// Asks for the turn. Returns whether the plane has it.
    pub(crate) fn request(&self) -> bool {
        self.update(|state| {
            state.phase.get_or_insert(AttachPhase::Waiting);
            if !state.is_coordinated {
                state.grant();
            }
        });
        self.0.borrow().is_granted
    }

    /// Takes the turn without waiting. Other nodes still wait for this one.
    pub(crate) fn seize(&self) {
        self.update(State::grant);
    }

    /// Ends the turn, or withdraws the request.
    pub(crate) fn release(&self) {
        self.update(|state| (state.phase, state.is_granted) = (None, false));
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        self.0.send_if_modified(|state| {
            let before = *state;
            change(state);
            *state != before
        });
    }
}

impl Coordinator {
    /// Resolves when the plane waits for its turn. Cancel-safe.
    pub async fn requested(&self) {
        // The sender lives as long as `self`.
        let _never_closed = self.0.0.subscribe().wait_for(State::is_pending).await.map(drop);
    }

    /// Whether the plane still waits for its turn.
    pub fn is_requested(&self) -> bool {
        self.0.0.borrow().is_pending()
    }

    /// Sets what other nodes see while the plane waits.
    pub fn announce(&self, phase: AttachPhase) {
        self.0.update(|state| {
            state.phase = if state.is_pending() { Some(phase) } else { state.phase }
        });
    }

    /// Lets the plane go ahead.
    pub fn grant(&self) {
        self.0.update(|state| {
            if state.is_pending() {
                state.grant();
            }
        });
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.0.update(|state| state.is_coordinated = false);
    }
}

impl State {
    fn is_pending(&self) -> bool {
        self.phase.is_some() && !self.is_granted
    }

    fn grant(&mut self) {
        (self.phase, self.is_granted) = (Some(AttachPhase::Attaching), true);
    }
}
