//! Requests that wait for a free slot at a member: one queue for each pool of a node, shared by its
//! workers.
//!
//! ```text
//! pick: all busy ─► enter ─► pick again ─► wait ─► granted ─► request
//!                                           ▲                  │
//!          slot given back: to the first that may have it ◄────┘
//! ```
//! Requests touch nothing here while no member has a limit, and take no lock while none waits.
//!
//! Invariant: a slot that is freed while requests wait goes to the first in line, by priority and then by
//! age. It is never free in between, so that no new request overtakes. A request that can't use its slot keeps
//! its rank.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker};

use crate::member::{MemberState, Slot};
use crate::persistence::MemberKey;
use crate::pool::Pool;

/// How soon a request is served: the higher, the sooner. 0 by default.
pub type Priority = i8;

/// Tells the time in ms since the Unix epoch.
pub type Clock = fn() -> u64;

/// The requests that wait for a free slot at a pool's members.
#[derive(Debug)]
pub struct PoolQueue {
    /// Read only while a request waits. Dropping a slot frees it, and a drop is given no time.
    clock: Clock,
    /// Stands beside the lock, so that a worker can see that no request waits without taking it.
    waiting_count: AtomicUsize,
    /// See [`Pool::member_changes`]. It stands here because every member knows the queue, which outlives them.
    member_changes: AtomicU64,
    inner: Mutex<Inner>,
}

/// First by priority, then by age.
type Rank = (Reverse<Priority>, u64);

#[derive(Debug, Default)]
struct Inner {
    /// The pool as compiled last, which decides what members may serve.
    pool: Weak<Pool>,
    next_number: u64,
    /// All that stand in line, and for which member, if not for any.
    in_line: BTreeMap<Rank, Option<MemberKey>>,
    /// Those of them that take any member.
    for_any: BTreeSet<Rank>,
    /// Those of them that belong to one.
    for_member: HashMap<MemberKey, BTreeSet<Rank>>,
    waiters: HashMap<u64, Waiter>,
}

#[derive(Debug, Default)]
struct Waiter {
    waker: Option<Waker>,
    outcome: Outcome,
}

/// What became of a waiting request.
#[derive(Debug, Default)]
enum Outcome {
    #[default]
    None,
    Granted(Slot),
    Displaced,
}

/// The request lost its place in a full queue to one of higher priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Displaced;

impl PoolQueue {
    /// A queue in which nobody waits.
    pub fn new(clock: Clock) -> Self {
        Self {
            clock,
            waiting_count: AtomicUsize::new(0),
            member_changes: AtomicU64::new(0),
            inner: Mutex::default(),
        }
    }

    /// Notes that a member may take other clients than before.
    pub(crate) fn note_member_change(&self) {
        self.member_changes.fetch_add(1, Relaxed);
    }

    pub(crate) fn member_changes(&self) -> u64 {
        self.member_changes.load(Relaxed)
    }

    /// Queues a request for `member`, or for any. Where `max_count` wait already, the youngest of the lowest
    /// priority loses its place, if that is lower than `priority`; otherwise there is no place. Pick again after
    /// this, because a slot may have been freed a moment before.
    pub fn enter(
        self: &Arc<Self>,
        member: Option<MemberKey>,
        priority: Priority,
        max_count: u32,
    ) -> Option<Place> {
        let mut inner = self.lock();
        let is_full = self.waiting_count.load(SeqCst) >= max_count as usize;
        if is_full && (max_count == 0 || !self.displace(&mut inner, priority)) {
            return None;
        }
        let number = inner.next_number;
        inner.next_number += 1;
        let rank = (Reverse(priority), number);
        inner.waiters.insert(number, Waiter::default());
        // Under the lock, and before the caller picks again: see `MemberState::give_back`.
        self.join_line(&mut inner, rank, member);
        Some(Place { queue: Arc::clone(self), rank })
    }

    /// Whether [`enter`](Self::enter) would find a place now. Changes nothing.
    pub fn has_place(&self, priority: Priority, max_count: u32) -> bool {
        let inner = self.lock();
        let is_last_lower = || {
            inner.in_line.last_key_value().is_some_and(|((Reverse(last), _), _)| *last < priority)
        };
        self.waiting_count() < max_count as usize || (max_count > 0 && is_last_lower())
    }

    /// Removes the last in line, if its priority is lower.
    fn displace(&self, inner: &mut Inner, priority: Priority) -> bool {
        let Some((last, _)) = inner.in_line.last_key_value() else { return false };
        let last = *last;
        if last.0.0 >= priority {
            return false;
        }
        self.leave_line(inner, last);
        inner.decide(last, Outcome::Displaced);
        true
    }

    /// From now on, that pool decides which members may serve.
    pub(crate) fn serve(&self, pool: &Arc<Pool>) {
        self.lock().pool = Arc::downgrade(pool);
    }

    /// The pool as compiled last; none once it is deleted.
    pub(crate) fn pool(&self) -> Option<Arc<Pool>> {
        self.lock().pool.upgrade()
    }

    /// Gives free slots at members of `pool` to waiting requests, in their order. A slot that a request frees is
    /// handed on at once; this is for members that were added, came up or got a higher limit.
    pub fn hand_out(&self, pool: &Pool) {
        for member in pool.members() {
            while self.waiting_count() > 0 && member.state.offer_room() {}
        }
    }

    /// How many wait.
    pub fn waiting_count(&self) -> usize {
        self.waiting_count.load(SeqCst)
    }

    /// Whether a request waits that may have a slot at that member.
    pub(crate) fn awaits(&self, state: &MemberState) -> bool {
        self.lock().first_for(state, self.clock).is_some()
    }

    /// Gives `slot` to the first request that may have it; returns it where none may.
    pub(crate) fn hand_over(&self, state: &MemberState, slot: Slot) -> Result<(), Slot> {
        let mut inner = self.lock();
        let Some(rank) = inner.first_for(state, self.clock) else { return Err(slot) };
        self.leave_line(&mut inner, rank);
        inner.decide(rank, Outcome::Granted(slot));
        Ok(())
    }

    fn join_line(&self, inner: &mut Inner, rank: Rank, member: Option<MemberKey>) {
        inner.in_line.insert(rank, member);
        inner.line(member).insert(rank);
        self.waiting_count.fetch_add(1, SeqCst);
    }

    fn leave_line(&self, inner: &mut Inner, rank: Rank) {
        let Some(member) = inner.in_line.remove(&rank) else { return };
        self.waiting_count.fetch_sub(1, SeqCst);
        let line = inner.line(member);
        line.remove(&rank);
        if line.is_empty()
            && let Some(member) = member
        {
            inner.for_member.remove(&member);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // No change is left half done where something may panic.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// The first request that may have a slot at that member.
    fn first_for(&self, state: &MemberState, clock: Clock) -> Option<Rank> {
        let grants = self.pool.upgrade()?.grants(state, clock());
        let first = |line: &BTreeSet<Rank>| line.first().copied();
        let own = self.for_member.get(&state.key()).and_then(first).filter(|_| grants.to_own);
        let any = first(&self.for_any).filter(|_| grants.to_any);
        own.into_iter().chain(any).min()
    }

    /// Tells a waiting request what became of it.
    fn decide(&mut self, rank: Rank, outcome: Outcome) {
        // Entered before its rank, and removed after it.
        let Some(waiter) = self.waiters.get_mut(&rank.1) else { return };
        waiter.outcome = outcome;
        if let Some(waker) = waiter.waker.take() {
            waker.wake();
        }
    }

    fn line(&mut self, member: Option<MemberKey>) -> &mut BTreeSet<Rank> {
        match member {
            None => &mut self.for_any,
            Some(member) => self.for_member.entry(member).or_default(),
        }
    }
}

/// A place in line. Dropping it leaves the line, and hands a slot that was granted meanwhile to the next.
#[derive(Debug)]
pub struct Place {
    queue: Arc<PoolQueue>,
    rank: Rank,
}

impl Place {
    /// Ready with a slot once it is this request's turn, or with [`Displaced`]. Pending keeps the waker. Free slots
    /// at a member that came up are not granted here, so pick again now and then.
    pub fn poll_granted(&self, cx: &Context<'_>) -> Poll<Result<Slot, Displaced>> {
        let mut inner = self.queue.lock();
        // Entered with the place, removed with it.
        let Some(waiter) = inner.waiters.get_mut(&self.rank.1) else { return Poll::Pending };
        match std::mem::take(&mut waiter.outcome) {
            Outcome::Granted(slot) => Poll::Ready(Ok(slot)),
            Outcome::Displaced => {
                waiter.outcome = Outcome::Displaced;
                Poll::Ready(Err(Displaced))
            }
            Outcome::None => {
                waiter.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Waits for `member`, or for any, with the rank that it has had from the beginning, however many wait. For a
    /// request that can't use the slot it was granted, or that needs another member now. If this returns true,
    /// pick again as after [`PoolQueue::enter`].
    pub fn wait_for(&self, member: Option<MemberKey>) -> bool {
        let mut inner = self.queue.lock();
        let is_decided = inner
            .waiters
            .get(&self.rank.1)
            .is_none_or(|waiter| !matches!(waiter.outcome, Outcome::None));
        if is_decided || inner.in_line.get(&self.rank) == Some(&member) {
            return false;
        }
        self.queue.leave_line(&mut inner, self.rank);
        self.queue.join_line(&mut inner, self.rank, member);
        true
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let waiter = {
            let mut inner = self.queue.lock();
            self.queue.leave_line(&mut inner, self.rank);
            inner.waiters.remove(&self.rank.1)
        };
        // After the lock is released, because freeing a slot takes it again.
        drop(waiter);
    }
}

#[cfg(test)]
mod tests;
