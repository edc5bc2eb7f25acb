//! Looks after the members that still have flows, although they have left the lookup tables.

use std::net::SocketAddr;

use super::{ApplyContext, Forwarding, inputs};

impl Forwarding {
    /// Adds the members that this node does not know, but that peers have connections to.
    pub(super) fn add_orphans(&mut self, context: ApplyContext<'_>) {
        let orphans = context.store.requested_orphans();
        if orphans.is_empty() {
            return;
        }
        self.look_up_routes(&orphans.keys().map(SocketAddr::ip).collect());
        let conditions = inputs(context, &self.network, &self.watch, self.round_number).conditions;
        let changes = self.image.add_orphans(&orphans, conditions);
        self.write_and_report(&changes);
        self.note_names(context);
    }

    /// Lets drains count and close their flows.
    pub(super) fn refresh_leaving(&mut self, context: ApplyContext<'_>) {
        if !self.image.pools().is_any_leaving() {
            return;
        }
        let Ok(counts) = self.maps.member_counts(self.image.member_ranges()) else { return };
        let flow_count = |index| self.tally.member(index, &counts.of(index));
        let changes = self.image.refresh_leaving(flow_count, ballast_clock::now_ms());
        if !changes.members.is_empty() {
            self.write_and_report(&changes);
            self.note_names(context);
        }
    }
}
