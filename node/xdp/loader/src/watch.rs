//! Monitors the load on virtual servers, to detect SYN floods and enforce connection limits.
//!
//! Invariant: this module only reads the XDP program's counters. Its decisions are applied through the [`Image`].

use std::collections::{HashMap, HashSet};
use std::time::Instant;

use ballast_l4_packet::layout::Counts;
use ballast_model::Transport;

use crate::cookies::{CookieSwitch, Unanswered};
use crate::image::services::RuntimeState;
use crate::image::{Image, Served};
use crate::maps::ByMember;
use crate::tally::Tally;

/// The state from the previous poll.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// Keyed by index into `SERVICES`.
    switches: HashMap<u32, CookieSwitch>,
    /// The indexes of members that are at their connection limit.
    pub(crate) full: HashSet<u32>,
    /// The indexes of members that complete no handshakes.
    pub(crate) ejected: HashSet<u32>,
    /// By index into `SERVICES`: the packets dropped as `no_member`, and when that count last changed.
    pub(crate) no_member_drops: HashMap<u32, (u64, Instant)>,
    cookies: HashMap<u32, u64>,
    at_ms: u64,
}

/// The XDP program's counters, by index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Counters<'a> {
    pub(crate) services: &'a [Counts],
    pub(crate) members: &'a ByMember,
}

impl Watch {
    /// Computes the current runtime state of each virtual server.
    pub(crate) fn update_states(
        &mut self,
        image: &Image,
        tally: &Tally,
        counters: Counters<'_>,
        now_ms: u64,
    ) -> HashMap<u32, RuntimeState> {
        let passed_ms = now_ms.saturating_sub(self.at_ms).max(1);
        self.at_ms = now_ms;
        // A dual-stack virtual server has two indexes, which share one limit.
        let mut open = HashMap::<&str, u64>::new();
        let limited = |served: &&Served| served.resource.spec.connection_limit.is_some();
        for served in image.served().filter(limited) {
            let counts = counters.services.get(served.index as usize).copied().unwrap_or_default();
            let count = open_flows(served, image, tally, &counts, counters.members);
            *open.entry(&served.resource.uid).or_default() += count;
        }
        let mut runtime_states = HashMap::new();
        for served in image.served().filter(|served| served.left.is_none()) {
            let spec = &served.resource.spec;
            let counts = counters.services.get(served.index as usize).copied().unwrap_or_default();
            let is_tcp = spec.protocol.transport() == Transport::Tcp;
            let asks_cookies = is_tcp && self.asks(served, tally, &counts, (passed_ms, now_ms));
            let open = open.get(served.resource.uid.as_str()).copied().unwrap_or(0);
            let is_full = spec.connection_limit.is_some_and(|limit| open >= u64::from(limit));
            runtime_states.insert(served.index, RuntimeState { asks_cookies, is_full });
        }
        self.switches.retain(|index, _| runtime_states.contains_key(index));
        self.cookies.retain(|index, _| runtime_states.contains_key(index));
        runtime_states
    }

    /// Whether SYN cookies should be on.
    fn asks(
        &mut self,
        served: &Served,
        tally: &Tally,
        counts: &Counts,
        (passed_ms, now_ms): (u64, u64),
    ) -> bool {
        let unanswered = counts.cookies_sent.saturating_sub(counts.cookies_good);
        let before = self.cookies.insert(served.index, unanswered).unwrap_or(unanswered);
        let seen = Unanswered {
            half_open: tally.service(served.index, counts, 0).half_open,
            cookies_per_s: unanswered.saturating_sub(before).saturating_mul(1_000) / passed_ms,
        };
        let packets = served.resource.spec.packet_settings();
        let switch = self.switches.entry(served.index).or_default();
        switch.judge(packets.syn_cookies, packets.half_open_max_count, seen, now_ms)
    }

    /// Checks the members' connection limits. Returns the UIDs of the pools in which a member reached its limit or fell
    /// below it.
    pub(crate) fn limit(
        &mut self,
        image: &Image,
        tally: &Tally,
        counts: &ByMember,
    ) -> HashSet<String> {
        let mut changed = HashSet::new();
        let mut full = HashSet::new();
        for (uid, ..) in image.pools().all() {
            for (member, index, _) in image.pools().members_of(uid) {
                let Some(limit) = member.state.limit().filter(|_| index != 0) else {
                    // Its limit was removed while it was full.
                    if self.full.contains(&index) && !self.ejected.contains(&index) {
                        changed.insert(uid.to_string());
                    }
                    continue;
                };
                let counts = counts.of(index);
                let open = tally.member(index, &counts) + member.state.traffic.in_flight();
                let is_full = open >= u64::from(limit);
                if is_full {
                    full.insert(index);
                }
                if is_full != self.full.contains(&index) {
                    changed.insert(uid.to_string());
                }
            }
        }
        self.full = full;
        changed
    }
}

/// Estimates the open flows of a virtual server.
pub(crate) fn open_flows(
    served: &Served,
    image: &Image,
    tally: &Tally,
    counts: &Counts,
    members: &ByMember,
) -> u64 {
    let ended = ended_since(served, image, tally, counts, members);
    tally.service(served.index, counts, ended).open
}

/// Estimates a virtual server's flows that ended since the last round, as its share of those that its members counted.
fn ended_since(
    served: &Served,
    image: &Image,
    tally: &Tally,
    counts: &Counts,
    members: &ByMember,
) -> u64 {
    let (mut begun, mut ended) = (0, 0);
    for (_, index, _) in served.pools.iter().flat_map(|uid| image.pools().members_of(uid)) {
        let now = members.of(index);
        begun += tally.begun_at(index, &now);
        ended += tally.ended_at(index, &now);
    }
    let own = tally.begun(served.index, counts).min(begun);
    u64::try_from(u128::from(ended) * u128::from(own) / u128::from(begun.max(1))).unwrap_or(0)
}
