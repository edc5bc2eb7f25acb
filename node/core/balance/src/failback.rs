//! Which priority group is active in a pool whose `failback` is false.
//!
//! The group is identified by one of its members, so the choice survives edits of the priorities. Nodes agree on that
//! member through a reserved entry in the pool's persistence table, where the latest change wins.
//!
//! Invariant: a pick reads one atomic and never waits for agreement. A node that cannot use the active group serves
//! from the best other group immediately, and [`Pool::update_active_member`] makes that permanent afterward.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, PoisonError};

use ballast_model::AdminState;

use crate::member::Member;
use crate::persistence::MemberKey;
use crate::persistence::client::{ClientKey, Known};
use crate::persistence::table::{TableRecord, Version};
use crate::pool::Pool;

/// The reserved table entry. Client keys are keyed 128-bit hashes, so no client has this one.
const ENTRY: Known = Known { client: ClientKey(0), timeout_ms: 30 * 24 * 3_600 * 1_000 };
/// Minimum time between two changes on one node. It damps nodes that disagree about which members are up.
const HOLD_MS: u64 = 1_000;
/// How often the entry is repeated. Otherwise a peer would miss one that was restored after the tables were exchanged.
const ANNOUNCE_INTERVAL_MS: u64 = 1_000;

/// The member whose priority group is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveMember {
    /// The member.
    pub member: MemberKey,
    /// When and on which node it became active.
    pub version: Version,
}

/// The failback state of a pool. It outlives recompilation.
#[derive(Debug, Default)]
pub(crate) struct Failback {
    /// The `hash_seed` of the active member; 0 if the highest priority group is active.
    seed: AtomicU64,
    /// Whether a plane selects members by table, and so does not count each connection.
    has_uncounted_traffic: AtomicBool,
    /// Locked by compilation and updates, never by workers.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    active: Option<ActiveMember>,
    changed_ms: u64,
    announced_ms: u64,
    /// Requests sent outside the active group, as of the last time that the group was available.
    diverted_count: u64,
}

impl Failback {
    pub(crate) fn new(active: Option<ActiveMember>) -> Self {
        Self { state: Mutex::new(State { active, ..State::default() }), ..Self::default() }
    }

    pub(crate) fn note_uncounted_traffic(&self) {
        self.has_uncounted_traffic.store(true, Relaxed);
    }
}

impl Pool {
    /// Adopts changes from other nodes, and records a failover on this one. Call it several times a second.
    ///
    /// Returns what to store for the next start; none if `failback` is true or there has been no failover.
    pub fn update_active_member(&self, now_ms: u64) -> Option<ActiveMember> {
        let failback = self.failback()?;
        let mut state = failback.state.lock().unwrap_or_else(PoisonError::into_inner);
        self.synchronize(&mut state, now_ms);
        if let Some(successor) = self.successor(failback, &mut state, now_ms) {
            self.persistence_table().put(ENTRY, successor.key(), now_ms);
            self.synchronize(&mut state, now_ms);
        }
        if state.active.is_some() && now_ms.abs_diff(state.announced_ms) >= ANNOUNCE_INTERVAL_MS {
            state.announced_ms = now_ms;
            self.persistence_table().announce(ENTRY.client);
        }
        state.active
    }

    /// The member whose group stays active although higher groups may be available; none if `failback` is true or
    /// there has been no failover.
    pub fn active_member(&self) -> Option<&Arc<Member>> {
        let seed = self.failback()?.seed.load(Relaxed);
        self.members().iter().find(|member| seed != 0 && member.hash_seed == seed)
    }

    /// Applies the stored state to a pool that was just compiled.
    pub(crate) fn resume_failback(&self, was_enabled: bool) {
        match self.failback() {
            Some(failback) => {
                let state = failback.state.lock().unwrap_or_else(PoisonError::into_inner);
                self.publish(state.active);
            }
            // Otherwise the entry would apply again if the setting were turned off later.
            None if !was_enabled => {}
            None => self.persistence_table().forget(ENTRY.client),
        }
    }

    /// Makes the state and the table entry equal to the newer of the two.
    fn synchronize(&self, state: &mut State, now_ms: u64) {
        let table = self.persistence_table();
        if let Some(ActiveMember { member, version }) = state.active {
            // After a restart, an eviction or a cleared table.
            let Known { client, timeout_ms } = ENTRY;
            table.restore(TableRecord { client, member, version, idle_ms: 0, timeout_ms }, now_ms);
        }
        table.remembered(ENTRY, now_ms);
        let Some(TableRecord { member, version, .. }) = table.record(ENTRY, now_ms) else { return };
        let has_moved = state.active.is_none_or(|active| active.member != member);
        state.active = Some(ActiveMember { member, version });
        if has_moved {
            self.publish(state.active);
            state.changed_ms = now_ms;
            state.diverted_count = self.diverted_count();
        }
    }

    fn publish(&self, active: Option<ActiveMember>) {
        let Some(failback) = self.failback() else { return };
        let member = active.and_then(|active| self.member(self.index_of(active.member)?));
        let seed = member.map_or(0, |member| member.hash_seed);
        if failback.seed.swap(seed, Relaxed) != seed {
            self.queue().note_member_change();
        }
    }

    /// The member that must become the active one, if any.
    fn successor(&self, failback: &Failback, state: &mut State, now_ms: u64) -> Option<&Member> {
        // The active member may be one of the names that are still being resolved.
        if self.observed().is_resolving(self.spec()) {
            return None;
        }
        let serving = self.serving_member(now_ms)?;
        let active = self.active_member();
        let priority = self.active_priority();
        let is_due = if Some(serving.priority) == priority {
            state.diverted_count = self.diverted_count();
            // Follow the group if its representative is down or was removed.
            state.active.is_some() && active.is_none_or(|active| active.key() != serving.key())
        } else {
            // A failed check on a node without traffic, such as a standby node, must not move the whole cluster.
            let is_in_use = self.diverted_count() != state.diverted_count
                || failback.has_uncounted_traffic.load(Relaxed);
            let mut group = self.members().iter().filter(|it| Some(it.priority) == priority);
            is_in_use
                || !group.any(|it| it.weight > 0 && it.state.admin.state() == AdminState::Enabled)
        };
        (is_due && now_ms.abs_diff(state.changed_ms) >= HOLD_MS).then_some(serving)
    }

    /// The priority of the active group.
    pub(crate) fn active_priority(&self) -> Option<u32> {
        let highest = || self.member(*self.by_priority().first()?);
        Some(self.active_member().or_else(highest)?.priority)
    }

    fn diverted_count(&self) -> u64 {
        let active = self.active_priority();
        let others = self.members().iter().filter(|member| Some(member.priority) != active);
        others.map(|member| member.state.traffic.requests_total()).sum()
    }
}
