//! Periodically syncs flows that had no event, so that peers do not expire them and learn those that their own lookup
//! tables would map to another member.
//!
//! Invariant: a flow whose packets this node forwards is synced again within [`REFRESH_S`] plus the duration of one
//! scan.

use ballast_l4_packet::layout::{CLIENT_PROTOCOL, Flow, FlowEvent, flow_flags, flow_state};

use super::table::FlowCursor;

/// Interval between scans of all flows, in seconds.
pub(crate) const REFRESH_S: u32 = 60;
/// The IP protocol number of UDP.
const UDP: u32 = 17;
/// Number of flows scanned in one step.
pub(crate) const STEP_COUNT: usize = 16 * 1024;

/// The schedule of the refresh scans. Times are in seconds since boot.
#[derive(Debug, Default)]
pub(crate) struct Refresh {
    round: Option<Round>,
    began_s: u32,
    names_version: u64,
    /// Whether flow events were lost.
    is_incomplete: bool,
}

/// One scan of all flows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Round {
    pub(crate) cursor: FlowCursor,
    /// Flows that have been idle since this time are already up to date on the peers.
    since_s: u32,
    /// Whether the lookup tables have changed, so that peers may no longer derive the members of unsynced flows.
    has_new_tables: bool,
}

impl Refresh {
    /// Records that flow events were lost.
    pub(crate) fn note_loss(&mut self) {
        self.is_incomplete = true;
    }

    /// The scan in progress, if any. Starts a new one if it is due.
    pub(crate) fn round(&mut self, names_version: u64, now_s: u32) -> Option<Round> {
        let is_due = self.is_incomplete || now_s.saturating_sub(self.began_s) >= REFRESH_S;
        if self.round.is_none() && is_due {
            let since_s = if self.is_incomplete { 0 } else { self.began_s };
            let has_new_tables = self.names_version != names_version;
            self.round = Some(Round { cursor: FlowCursor::default(), since_s, has_new_tables });
            (self.began_s, self.names_version) = (now_s, names_version);
            self.is_incomplete = false;
        }
        self.round
    }

    /// Advances the scan to `cursor`, or ends it if that is `None`.
    pub(crate) fn advance(&mut self, cursor: Option<FlowCursor>) {
        self.round = self.round.zip(cursor).map(|(round, cursor)| Round { cursor, ..round });
    }
}

impl Round {
    /// Whether this scan must sync a flow. `epoch` is the epoch of its virtual server.
    pub(crate) fn concerns(&self, event: &FlowEvent, epoch: u32) -> bool {
        let flow = &event.flow;
        if flow.flags & flow_flags::FROM_PEER != 0 || !is_live(flow) {
            return false;
        }
        let is_told = flow.flags & flow_flags::SYNCED != 0;
        is_told && flow.seen_s >= self.since_s
            || self.has_new_tables && may_differ_from_table(event, epoch)
    }
}

/// Whether a full sync includes a flow. It omits flows whose member the peer can derive from its own lookup table.
pub(crate) fn is_in_full_sync(event: &FlowEvent, epoch: u32) -> bool {
    let is_told = event.flow.flags & (flow_flags::SYNCED | flow_flags::FROM_PEER) != 0;
    is_live(&event.flow) && (is_told || may_differ_from_table(event, epoch))
}

/// Whether the current lookup table may select another member, because the flow was never checked against it. Half-open
/// TCP connections are excluded, because they may be spoofed.
fn may_differ_from_table(event: &FlowEvent, epoch: u32) -> bool {
    let flow = &event.flow;
    let is_answered = event.protocol == UDP || flow.state != flow_state::OPENING;
    let is_guessed =
        flow.flags & flow_flags::TRANSLATED == 0 && event.protocol != u32::from(CLIENT_PROTOCOL);
    is_guessed && is_answered && flow.epoch != epoch
}

/// Whether this is the original direction of a flow that the XDP program forwards and that is not closed.
fn is_live(flow: &Flow) -> bool {
    flow.flags & (flow_flags::LOCAL | flow_flags::TO_CLIENT) == 0
        && flow.state != flow_state::CLOSED
}

#[cfg(test)]
mod tests;
