//! One worker's view of a pool: selects members, and follows changes of the pool.
//!
//! Invariant: `State::members` has the same length and order as the members of `State::pool`.

use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use ballast_balance::{
    InFlight, KeyHash, Known, MemberKey, NoMember, PersistenceTable, PickInput, PickState, Pool,
    PoolQueue, Priority, Slot,
};
use ballast_model::{HashKey, MemberProtocol, QueueSettings};
use ballast_telemetry::{FailureReason, Outcome, PoolShard};
use ballast_virtual_servers::PoolSlot;
use ballast_workers::WorkerContext;

use super::member::{fit_members, log_ejection};
use super::{Chosen, MemberStream, WorkerMember};

/// One worker's state for a pool.
#[derive(Debug)]
pub(crate) struct WorkerPool {
    pub(super) slot: Arc<PoolSlot>,
    /// The index of the worker.
    worker: usize,
    name: Arc<str>,
    /// A hash of the name, identical on all nodes.
    pub(crate) name_digest: u64,
    /// Whether it ignores changes of the pool.
    is_snapshot: bool,
    state: RefCell<State>,
}

#[derive(Debug)]
struct State {
    pool: Arc<Pool>,
    /// The slot's version when `pool` was loaded from it.
    version: u64,
    pick: PickState,
    /// In the order of the members of `pool`.
    members: Vec<Rc<WorkerMember>>,
}

/// The inputs for choosing a member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    pub(crate) client: IpAddr,
    /// What [`WorkerPool::key`] found.
    pub(crate) key: Option<KeyHash>,
    /// The member that the client belongs to.
    pub(crate) persistent: Option<MemberKey>,
    /// The client's entry in the pool's persistence table, if there is one.
    pub(crate) known: Option<Known>,
    /// Whether the client lacks the pool's cookie although it belongs to `persistent`.
    pub(crate) needs_cookie: bool,
    /// The queue priority, which applies when all members are busy.
    pub(crate) priority: Priority,
}

/// How often to pick if other workers take the member's last slot between `pick` and `begin`.
const RACE_MAX_COUNT: usize = 4;

impl WorkerPool {
    /// Takes over the connections of `former`, the state for the pool's previous slot.
    pub(super) fn new(slot: Arc<PoolSlot>, worker: usize, former: Option<&Self>) -> Self {
        let version = slot.version();
        let pool = slot.current().load_full();
        let former = former.map(|former| former.state.borrow());
        let previous = former.as_ref().map_or(&[][..], |former| &former.members);
        let members = fit_members(&pool, previous, &slot.counters, worker);
        let state = State { pool, version, pick: PickState::default(), members };
        let name_digest = digest(0, state.pool.name().as_bytes());
        Self {
            slot,
            worker,
            name: state.pool.name().into(),
            name_digest,
            is_snapshot: false,
            state: RefCell::new(state),
        }
    }

    /// A copy that keeps the current members, even if they are removed from the pool.
    pub(crate) fn snapshot(&self) -> Self {
        let State { pool, version, members, .. } = &*self.state.borrow();
        let state = State {
            pool: Arc::clone(pool),
            version: *version,
            pick: PickState::default(),
            members: members.clone(),
        };
        Self {
            slot: Arc::clone(&self.slot),
            name: self.name(),
            is_snapshot: true,
            state: RefCell::new(state),
            ..*self
        }
    }

    /// Calls `find` to extract the pool's hash key from a request. Returns `None` if the algorithm uses no key.
    pub(crate) fn key(&self, find: impl FnOnce(&HashKey) -> Option<KeyHash>) -> Option<KeyHash> {
        let mut state = self.state.borrow_mut();
        self.refresh(&mut state);
        find(state.pool.hash_key()?)
    }

    /// Whether its members speak FastCGI or uwsgi.
    #[inline]
    pub(crate) fn is_cgi(&self) -> bool {
        self.with_spec(|spec| spec.protocol.is_cgi())
    }

    #[inline]
    pub(crate) fn with_spec<T>(&self, read: impl FnOnce(&ballast_model::PoolSpec) -> T) -> T {
        read(self.state.borrow().pool.spec())
    }

    /// Whether it stands in for the default pool of a virtual server that has none.
    #[inline]
    pub(crate) fn is_placeholder(&self) -> bool {
        self.name.is_empty()
    }

    /// Whether its members speak HTTP/2.
    pub(crate) fn is_http2(&self) -> bool {
        self.state.borrow().pool.spec().protocol == MemberProtocol::Http2
    }

    pub(crate) fn slot_id(&self) -> u64 {
        self.slot.id
    }

    /// Calls `act` with the current version of the pool.
    pub(crate) fn with_pool<T>(&self, act: impl FnOnce(&Pool) -> T) -> T {
        let mut state = self.state.borrow_mut();
        self.refresh(&mut state);
        act(&state.pool)
    }

    /// Calls `act` with the pool's persistence table.
    pub(crate) fn with_table<T>(&self, act: impl FnOnce(&PersistenceTable) -> T) -> T {
        self.with_pool(|pool| act(pool.persistence_table()))
    }

    /// Chooses a member for a request, and counts it as in flight there.
    pub(crate) fn choose(
        &self,
        worker: &WorkerContext,
        wanted: Wanted,
        tried: &[Chosen],
    ) -> Result<(Chosen, InFlight), NoMember> {
        let mut state = self.state.borrow_mut();
        self.refresh(&mut state);
        // The pool may have been replaced since the earlier attempts, so look up the members' indexes each time.
        let exclude: Vec<u32> =
            tried.iter().filter_map(|chosen| Some(state.present(chosen)?.index)).collect();
        let State { pool, pick, members, .. } = &mut *state;
        let input = PickInput {
            client: wanted.client,
            key: wanted.key,
            random: worker.random(),
            now_ms: worker.clock.coarse_unix_ms(),
            persistent: wanted.persistent,
            exclude: &exclude,
        };
        let permit = pool.enter()?;
        for _ in 0..RACE_MAX_COUNT {
            let picked = pool.pick(pick, &input)?;
            if let Some(in_flight) = picked.begin(worker.index) {
                // As many members as the pool has: see `fit_members`.
                let at = Rc::clone(&members[picked.index as usize]);
                let chosen = Chosen::new(at, picked.persistent);
                return Ok((chosen, in_flight.with_permit(permit)));
            }
        }
        Err(NoMember::AllBusy)
    }

    /// Chooses a member for a client's later requests, without sending it one now.
    pub(crate) fn assign(&self, worker: &WorkerContext, wanted: &Wanted) -> Option<Chosen> {
        let mut state = self.state.borrow_mut();
        self.refresh(&mut state);
        let State { pool, pick, members, .. } = &mut *state;
        let Wanted { client, key, persistent, .. } = *wanted;
        let (random, now_ms) = (worker.random(), worker.clock.coarse_unix_ms());
        let input = PickInput { client, key, random, now_ms, persistent, exclude: &[] };
        let (index, is_persistent) = match pool.pick(pick, &input) {
            Ok(picked) => (picked.index, picked.persistent),
            // All members are busy or down. Any of them identifies the pool.
            Err(_) if persistent.is_none() => (0, false),
            Err(_) => return None,
        };
        Some(Chosen::new(Rc::clone(members.get(index as usize)?), is_persistent))
    }

    /// The pool's name.
    pub(crate) fn name(&self) -> Arc<str> {
        Arc::clone(&self.name)
    }

    /// Counts the outcome of a request, which went to `chosen` if a member was selected.
    pub(crate) fn count(
        &self,
        chosen: Option<&Chosen>,
        (status, reason): (u16, Option<FailureReason>),
        outcome: Outcome,
    ) {
        let count = |shard: &PoolShard| {
            shard.request(status);
            shard.outcomes.count(outcome);
            if let Some(reason) = reason {
                shard.failure(reason);
            }
        };
        match chosen {
            Some(chosen) => chosen.counters.count(count),
            None => count(self.shard()),
        }
    }

    /// This worker's counters for the pool.
    pub(crate) fn shard(&self) -> &PoolShard {
        self.slot.counters.shard(self.worker)
    }

    fn refresh(&self, state: &mut State) {
        let version = self.slot.version();
        if version != state.version {
            state.version = version;
            self.take_over(state);
        }
    }

    #[cold]
    fn take_over(&self, state: &mut State) {
        let current = self.slot.current().load();
        if !self.is_snapshot && !Arc::ptr_eq(&current, &state.pool) {
            let counters = &self.slot.counters;
            state.members = fit_members(&current, &state.members, counters, self.worker);
            state.pool = Arc::clone(&current);
        }
    }

    /// The queue in which requests wait while all members are busy, and its settings.
    pub(crate) fn queue(&self) -> (Arc<PoolQueue>, QueueSettings) {
        let pool = &self.state.borrow().pool;
        (Arc::clone(pool.queue()), pool.spec().queue.clone().unwrap_or_default())
    }

    /// Grants queued requests the capacity that no finished request freed, such as that of a new member.
    pub(crate) fn grant_free_slots(&self) {
        let pool = {
            let mut state = self.state.borrow_mut();
            self.refresh(&mut state);
            Arc::clone(&state.pool)
        };
        pool.queue().hand_out(&pool);
    }

    /// Counts a request as in flight at the member whose slot it was granted. Returns `None` if that member has left
    /// the pool, or if a pool-wide limit is reached.
    pub(crate) fn begin_granted(
        &self,
        worker: &WorkerContext,
        slot: Slot,
    ) -> Option<(Chosen, InFlight)> {
        let mut state = self.state.borrow_mut();
        self.refresh(&mut state);
        let member = slot.member()?;
        let at = state.members.iter().find(|at| Arc::ptr_eq(&at.member.state, member))?;
        let chosen = Chosen::new(Rc::clone(at), false);
        let permit = state.pool.enter().ok()?;
        Some((chosen, slot.begin(worker.index)?.with_permit(permit)))
    }

    pub(super) fn put_idle(&self, chosen: &Chosen, stream: MemberStream, now_ms: u64) {
        let mut state = self.state.borrow_mut();
        self.refresh(&mut state);
        match state.present(chosen) {
            Some(at) => chosen.put_idle(at, stream, now_ms),
            None => stream.close(),
        }
    }

    /// Closes idle connections that have expired, that members have closed, or whose members were removed or forced
    /// offline. Returns whether any idle connections remain.
    pub(super) fn sweep(&self, now_ms: u64, now_unix_ms: u64) -> bool {
        let mut state = self.state.borrow_mut();
        self.refresh(&mut state);
        for (member, reason) in state.pool.compare(now_unix_ms) {
            log_ejection(&state.pool, &member, &reason);
        }
        let mut has_idle = false;
        for at in &state.members {
            has_idle |= at.sweep(now_ms, now_unix_ms);
        }
        has_idle
    }

    /// Closes all idle connections.
    pub(super) fn close_idle(&self) {
        for at in &self.state.borrow().members {
            at.close_idle();
        }
    }
}

impl State {
    /// The current state of a member that was chosen earlier. The pool may have been replaced since.
    fn present(&self, chosen: &Chosen) -> Option<&Rc<WorkerMember>> {
        let same_place = self.members.get(chosen.index as usize);
        let is_same = |at: &&Rc<WorkerMember>| Arc::ptr_eq(&at.member.state, &chosen.member.state);
        same_place.filter(is_same).or_else(|| self.members.iter().find(is_same))
    }
}

/// The failure reason for a request for which no member was found.
pub(crate) fn why_none(why: NoMember) -> FailureReason {
    match why {
        NoMember::CircuitOpen => FailureReason::CircuitOpen,
        NoMember::ConcurrencyLimit => FailureReason::ConcurrencyLimit,
        _ => FailureReason::NoMember,
    }
}

/// Hashes `bytes`, chained to the hash `before`. The result must be the same on all nodes.
pub(crate) fn digest(before: u64, bytes: &[u8]) -> u64 {
    // XORs both halves of a wide multiplication, as wyhash does. This is fast, and does not reveal the key.
    let fold = |hash: u64, word: &[u8; 8]| {
        let wide = u128::from(hash ^ u64::from_le_bytes(*word)) * 0x9e37_79b9_7f4a_7c15;
        (wide as u64) ^ ((wide >> 64) as u64)
    };
    let (words, rest) = bytes.as_chunks::<8>();
    // The last word overlaps the one before, which saves a copy of the remaining bytes.
    let short = || rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)).to_le_bytes();
    let last = bytes.last_chunk::<8>().copied().unwrap_or_else(short);
    let length = (bytes.len() as u64).rotate_right(8);
    fold(words.iter().fold(before, fold) ^ length, &last)
}
