//! Periodic work for source persistence and least connections: one pass over the flows, then one over the persistence table.
//!
//! The program counts connections as they open and close. The recount corrects what it can't see: timeouts, and races between CPUs.
//!
//! Invariant: it takes at most a twentieth of the time, and none while no virtual server uses either feature.

use std::io;
use std::time::{Duration, Instant};

use ballast_l4_packet::layout::{Flow, flow_flags, flow_state, service_flags};
use ballast_l4_packet::packet::protocol::{TCP, UDP};
use rustc_hash::FxHashMap;

use crate::image::Image;
use crate::maps::Maps;
use crate::maps::raw::BATCH_COUNT;
use crate::store::{FlowStore, monotonic_s};

mod persistence;

use persistence::{Counts, Policy, Sweep};

/// The time between two rounds.
const PAUSE: Duration = Duration::from_secs(2);
/// How long one step may hold the thread, and how many times as long the next one waits.
const STEP_LIMIT: Duration = Duration::from_millis(5);
const STEP_SHARE: u32 = 20;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Upkeep {
    due: Option<Instant>,
    round: Option<Round>,
    counts: Counts,
    /// Whether the last round found the persistence table empty.
    is_clean: bool,
}

#[derive(Debug)]
struct Round {
    /// The protocol and cursor of the pass over flows, until that has ended.
    flows_at: Option<(u8, u32)>,
    /// By index in `MEMBERS`.
    recounts: FxHashMap<u32, Recount>,
    sweep: Sweep,
}

/// A member's active connections.
#[derive(Clone, Copy, Debug)]
struct Recount {
    /// In `LOADS` when the pass began.
    before: i64,
    /// In the flow table.
    found: i64,
}

impl Upkeep {
    /// Does a step, if one is due.
    pub(crate) fn tick(&mut self, maps: &Maps, image: &Image, store: &FlowStore) {
        let began = Instant::now();
        if self.due.is_some_and(|due| began < due) {
            return;
        }
        let is_over = self.step(maps, image, store, began + STEP_LIMIT).unwrap_or_else(|error| {
            tracing::warn!(%error, "reading the flow table or the persistence table failed");
            true
        });
        let rest = began.elapsed() * STEP_SHARE;
        self.due = Some(began + if is_over { rest.max(PAUSE) } else { rest });
    }

    /// Works until `until`; whether the round has ended.
    fn step(
        &mut self,
        maps: &Maps,
        image: &Image,
        store: &FlowStore,
        until: Instant,
    ) -> io::Result<bool> {
        let policy = Policy::of(image);
        let mut round = self.round.take().unwrap_or_else(|| Round::new(maps, image));
        let has_clients = !(policy.is_empty() && self.is_clean);
        if policy.is_empty() && round.recounts.is_empty() {
            round.flows_at = None;
        }
        loop {
            if let Some((protocol, cursor)) = round.flows_at {
                round.read_flows(maps, &policy, protocol, cursor)?;
            } else if !has_clients {
                return Ok(true);
            } else if round.sweep.step(
                &maps.clients,
                &policy,
                &mut self.counts,
                store,
                monotonic_s(),
            )? {
                self.is_clean = round.sweep.is_table_empty() && policy.is_empty();
                store.set_persistence_tables(self.counts.status(&policy));
                return Ok(true);
            }
            if Instant::now() >= until {
                self.round = Some(round);
                return Ok(false);
            }
        }
    }
}

impl Round {
    fn new(maps: &Maps, image: &Image) -> Self {
        let counted =
            image.served().filter(|it| it.element().flags & service_flags::LEAST_CONNECTIONS != 0);
        let mut uids: Vec<_> = counted.flat_map(|served| &served.pools).collect();
        uids.sort_unstable();
        uids.dedup();
        let indexes = uids.into_iter().flat_map(|uid| image.pools().members_of(uid));
        let recounts = indexes
            .map(|(_, index, _)| (index, Recount { before: maps.loads.of(index), found: 0 }));
        Self { flows_at: Some((TCP, 0)), recounts: recounts.collect(), sweep: Sweep::default() }
    }

    fn read_flows(
        &mut self,
        maps: &Maps,
        policy: &Policy,
        protocol: u8,
        cursor: u32,
    ) -> io::Result<()> {
        let (flows, next) = maps.flows.read(protocol, cursor, BATCH_COUNT)?;
        let now_s = monotonic_s();
        let is_of_client =
            |flow: &Flow| flow.flags & (flow_flags::TO_CLIENT | flow_flags::LOCAL) == 0;
        for (key, flow) in flows.iter().filter(|(_, flow)| is_of_client(flow)) {
            if let Some(recount) = self.recounts.get_mut(&flow.member) {
                recount.found += i64::from(flow_state::is_active(flow.state));
            }
            self.sweep.note_flow(policy, key, flow, now_s);
        }
        self.flows_at = next.map(|next| (protocol, next)).or((protocol == TCP).then_some((UDP, 0)));
        if self.flows_at.is_none() {
            for (member, recount) in &self.recounts {
                maps.loads.add(*member, recount.correction(maps.loads.of(*member)));
            }
        }
        Ok(())
    }
}

impl Recount {
    /// What to add to the counter, which is `after` at the end of the pass. Connections come and go during a pass, so any count
    /// between the two readings agrees with it.
    fn correction(self, after: i64) -> i64 {
        self.found - self.found.clamp(self.before.min(after), self.before.max(after))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recount_corrects_only_what_concurrent_changes_cannot_explain() {
        let correction = |before, found, after| Recount { before, found }.correction(after);
        assert_eq!(correction(10, 4, 10), -6, "six timed out");
        assert_eq!(correction(-1, 0, -1), 1, "two CPUs saw the same close");
        assert_eq!(correction(10, 15, 30), 0, "a burst during the pass");
        assert_eq!(correction(0, 50, 5), 45, "the pool has just changed its algorithm");
    }
}
