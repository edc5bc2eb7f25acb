//! Tracks the number of open flows. Ageing rounds count them, and the XDP program's counters provide estimates in
//! between.
//!
//! Invariant: the next round corrects any estimate.

use ballast_l4_packet::layout::{Counts, Flow, MemberCounts, flow_state};
use rustc_hash::FxHashMap;

use crate::maps::ByMember;

/// The flows that an ageing round has counted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    /// The total number of entries. NAT has two for each connection.
    pub(crate) flow_count: u64,
    services: FxHashMap<u32, Open>,
    members: FxHashMap<u32, u64>,
    /// Other nodes' flows, by virtual server and member.
    copies: FxHashMap<(u32, u32), u64>,
    /// The XDP program's counters at the start of the round, and once it is closed, at its end.
    service_counts: Vec<Counts>,
    member_counts: ByMember,
}

/// The open flows of a virtual server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Open {
    pub(crate) open: u64,
    /// The flows that are not established yet.
    pub(crate) half_open: u64,
}

impl Tally {
    /// Starts a round, with the XDP program's current counters.
    pub(crate) fn new(services: Vec<Counts>, members: ByMember) -> Self {
        Self { service_counts: services, member_counts: members, ..Self::default() }
    }

    /// Counts the original direction of a flow.
    pub(crate) fn count(&mut self, flow: &Flow) {
        if flow.state == flow_state::CLOSED {
            return;
        }
        let open = self.services.entry(flow.service).or_default();
        open.open += 1;
        open.half_open +=
            u64::from(matches!(flow.state, flow_state::OPENING | flow_state::CONNECTING));
        *self.members.entry(flow.member).or_default() += 1;
    }

    /// Notes a flow that another node forwards.
    pub(crate) fn count_copy(&mut self, flow: &Flow) {
        *self.copies.entry((flow.service, flow.member)).or_default() += 1;
    }

    /// Counts the copies too, after a failover. Until the next round a member would otherwise look idle on every node.
    pub(crate) fn take_over(&mut self) {
        for ((service, member), count) in self.copies.drain() {
            self.services.entry(service).or_default().open += count;
            *self.members.entry(member).or_default() += count;
        }
    }

    /// Ends the round, with the XDP program's current counters.
    ///
    /// A flow that starts during the round may be in a slot that the round has already read. The counters give a lower
    /// bound, so that a member or virtual server with such a flow does not look idle until the next round.
    pub(crate) fn close(&mut self, services: Vec<Counts>, members: ByMember) {
        let mut ended_count = 0;
        for (index, now) in members.iter() {
            let ended = self.ended_at(index, now);
            ended_count += ended;
            if let least @ 1.. = self.begun_at(index, now).saturating_sub(ended) {
                let open = self.members.entry(index).or_default();
                *open = least.max(*open);
            }
        }
        for (index, now) in (0..).zip(&services) {
            if let least @ 1.. = self.begun(index, now).saturating_sub(ended_count) {
                let open = &mut self.services.entry(index).or_default().open;
                *open = least.max(*open);
            }
        }
        (self.service_counts, self.member_counts) = (services, members);
    }

    /// Estimates the open flows of a virtual server. `ended_since` flows are known to have ended since the round.
    pub(crate) fn service(&self, index: u32, now: &Counts, ended_since: u64) -> Open {
        let Open { open, half_open } = self.services.get(&index).copied().unwrap_or_default();
        let then = self.service_counts.get(index as usize).copied().unwrap_or_default();
        let begun = self.begun(index, now);
        let opened = now.opened.saturating_sub(then.opened);
        Open {
            open: (open + begun).saturating_sub(ended_since),
            half_open: (half_open + begun).saturating_sub(opened),
        }
    }

    /// The number of new flows of a virtual server since the round.
    pub(crate) fn begun(&self, index: u32, now: &Counts) -> u64 {
        let then = self.service_counts.get(index as usize).copied().unwrap_or_default();
        now.flows.saturating_sub(then.flows)
    }

    /// Estimates the open flows of a member.
    pub(crate) fn member(&self, index: u32, now: &MemberCounts) -> u64 {
        let open = self.members.get(&index).copied().unwrap_or_default();
        (open + self.begun_at(index, now)).saturating_sub(self.ended_at(index, now))
    }

    /// The number of new flows of a member since the round.
    pub(crate) fn begun_at(&self, index: u32, now: &MemberCounts) -> u64 {
        now.flows.saturating_sub(self.member_then(index).flows)
    }

    /// The number of a member's flows that have ended since the round.
    pub(crate) fn ended_at(&self, index: u32, now: &MemberCounts) -> u64 {
        now.ended.saturating_sub(self.member_then(index).ended)
    }

    fn member_then(&self, index: u32) -> MemberCounts {
        self.member_counts.of(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_flows_are_estimated_between_rounds() {
        let counts = |flows, opened| Counts { flows, opened, ..Counts::default() };
        let mut tally = Tally::new(vec![Counts::default(), counts(100, 90)], ByMember::default());
        for state in [flow_state::OPENING, flow_state::OPEN, flow_state::OPEN, flow_state::CLOSED] {
            tally.count(&Flow { service: 1, member: 2, state, ..Flow::default() });
        }
        let member = |flows, ended| MemberCounts { flows, ended, ..MemberCounts::default() };
        tally.close(vec![Counts::default(), counts(100, 90)], ByMember::default());
        let now = tally.service(1, &counts(110, 95), 4);
        assert_eq!(now, Open { open: 9, half_open: 6 });
        assert_eq!(tally.member(2, &member(5, 1)), 7);
        assert_eq!(tally.service(9, &Counts::default(), 5), Open::default());
    }

    #[test]
    fn a_flow_that_the_round_missed_is_counted() {
        let service = |flows| Counts { flows, ..Counts::default() };
        let member = |flows, ended| MemberCounts { flows, ended, ..MemberCounts::default() };
        let members = |counts| ByMember([(0, vec![counts]), (100, Vec::new())]);
        let mut tally = Tally::new(vec![service(7)], members(member(7, 7)));
        tally.close(vec![service(10)], members(member(10, 9)));
        assert_eq!(tally.member(0, &member(10, 9)), 1);
        assert_eq!(tally.service(0, &service(10), 0).open, 1);
        assert_eq!(tally.member(0, &member(10, 10)), 0);
    }

    #[test]
    fn copies_count_from_the_moment_of_a_takeover() {
        let mut tally = Tally::default();
        tally.count_copy(&Flow { service: 1, member: 2, ..Flow::default() });
        assert_eq!(tally.member(2, &MemberCounts::default()), 0);
        tally.take_over();
        assert_eq!(tally.member(2, &MemberCounts::default()), 1);
        assert_eq!(tally.service(1, &Counts::default(), 0).open, 1);
    }
}
