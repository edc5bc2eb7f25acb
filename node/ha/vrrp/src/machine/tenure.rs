//! What an Active is worth after a silence. A node that was cut off from the cluster keeps its group, or takes it, as
//! nobody else may be there; once others are heard again it gives in to one that had the cluster all the time, whatever
//! their priorities. Else the group would leave who served for who did not.
//!
//! ```text
//!              contact is lost                     contact has lasted, and nobody else is Active
//!   Settled ───────────────────► Kept ───────────────────────────────────────────────────► Settled
//!   Backup ──── silence ───────► Taken ──────────────────────────────────────────────────► Settled
//! ```
//!
//! Said by nothing but the priority, below that of every healthy node and above that of a degraded one: so every
//! VRRP router understands it, and no Backup takes over from a node only because it is alone.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{GroupMachine, HEALTHY_PRIORITY_MIN, LEAVING_PRIORITY, State, active_down_interval};
use crate::config::Preempt;
use crate::effect::{Effect, Reason};
use crate::input::Contact;

/// What an Active says that lost the cluster while it had the group. It outranks the next one: the group stays where it
/// was where neither had the cluster.
const KEPT_PRIORITY: u8 = HEALTHY_PRIORITY_MIN + 1;
/// What an Active says that took the group over and has not been seen to have the cluster since.
const TAKEN_PRIORITY: u8 = HEALTHY_PRIORITY_MIN;
/// What the survivor advertises after the cluster continued alone. A dropped node can't outrank it, even after a manual move.
pub(super) const SURVIVOR_PRIORITY: u8 = u8::MAX;
/// How long contact must have lasted, at least: longer than it takes a node to notice that it has none.
const CONTACT_PROOF: Duration = Duration::from_secs(3);

/// How an Active came by its group, or kept it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Tenure {
    /// With the cluster around it.
    #[default]
    Settled,
    /// It lost the cluster while it was Active.
    Kept,
    /// It took over in a silence, and may be the one that was cut off.
    Taken,
}

impl GroupMachine {
    /// The priority that an Active's advertisements say, and by which it is compared with another.
    pub(super) fn said_priority(&self) -> u8 {
        let own = self.priority();
        match self.tenure {
            _ if self.outranks_dropped_nodes() => SURVIVOR_PRIORITY,
            _ if !self.gives_in_after_silence() => own,
            Tenure::Settled => own,
            Tenure::Kept => own.min(KEPT_PRIORITY),
            Tenure::Taken => own.min(TAKEN_PRIORITY),
        }
    }

    /// Whether this node holds the group against dropped nodes. Not in maintenance or with an interface down, and not beside
    /// foreign routers, whose priorities the operator chose.
    pub(super) fn outranks_dropped_nodes(&self) -> bool {
        self.standing.contact == Contact::Survivor
            && self.priority() > LEAVING_PRIORITY
            && self.config.foreign_routers.is_empty()
    }

    /// Where preference moves groups it would take this one from a node that is only alone; routers of other makes do the
    /// same.
    fn gives_in_after_silence(&self) -> bool {
        self.config.preempt == Preempt::Never && self.config.foreign_routers.is_empty()
    }

    /// A tenure begins.
    pub(super) fn begin_tenure(&mut self, reason: Reason) {
        let is_silence = matches!(reason, Reason::Silence | Reason::NobodyHeard);
        let is_known = self.standing.contact != Contact::Unknown;
        self.tenure = if is_silence && is_known { Tenure::Taken } else { Tenure::Settled };
        self.contact_since = self.now;
    }

    /// The node has lost the cluster, or found it again.
    pub(super) fn note_contact(&mut self, before: Contact) {
        let contact = self.standing.contact;
        if contact == before {
            return;
        }
        self.contact_since = self.now;
        let is_settled = self.state == State::Active && self.tenure == Tenure::Settled;
        if contact == Contact::Lost && is_settled {
            self.tenure = Tenure::Kept;
        }
    }

    /// Ends the doubt about a tenure once the node has had the cluster for long enough to have heard of any other Active.
    pub(super) fn settle(&mut self, effects: &mut Vec<Effect>) {
        if self.tenure == Tenure::Settled || self.standing.contact == Contact::Lost {
            return;
        }
        let proof = CONTACT_PROOF.max(active_down_interval(self.priority(), self.interval()));
        let is_rivalled = self.conflict.is_some() || self.serving_peers(1).next().is_some();
        if self.now - self.contact_since >= proof && !is_rivalled {
            self.tenure = Tenure::Settled;
            self.advertise_soon(effects);
        }
    }
}
