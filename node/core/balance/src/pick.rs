//! Choosing the member for a request or connection.
//!
//! Invariant: a member that is down, not admitted by the operator, or excluded is never chosen; the
//! only exception is a pool that fails open while all its members are down. A member that has not been probed yet
//! counts as up where the whole pool is new. A member that joined later, or that was ejected, is chosen only while
//! none is up. Nothing here locks. Only the first pick of a [`PickState`] after its pool was compiled allocates.

use std::cmp::Ordering;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ballast_model::Algorithm;
use ballast_model::status::Health;

use crate::eject::trial::Trial;
use crate::hash::{Draws, hash_address, mix, neg_log2};
use crate::key::KeyHash;
use crate::member::{InFlight, Member, MemberState};
use crate::persistence::MemberKey;
use crate::pool::Pool;
use crate::recorder::Basis;

mod adaptive;
mod consistent;
mod groups;
mod load;
mod ramp;
mod share;
mod turns;
mod unserved;

use adaptive::Tally;
use load::{IN_FLIGHT_MAX_COUNT, Load, TIME_MAX_US, comparable};
use ramp::Ramp;
pub use share::{Shares, WHOLE_SHARE};
use turns::Turns;

/// What one worker remembers of one pool between picks. Keep one for each pool: turns start anew when it is used
/// with another.
#[derive(Debug, Default)]
pub struct PickState {
    turns: Turns,
    tally: Tally,
}

/// What a pick depends on.
#[derive(Clone, Copy, Debug)]
pub struct PickInput<'a> {
    /// The client's address.
    pub client: IpAddr,
    /// The key that [`Pool::hash_key`] asks for; without one, the client's address is hashed.
    pub key: Option<KeyHash>,
    /// A fresh random number.
    pub random: u64,
    /// The time, in ms since the Unix epoch.
    pub now_ms: u64,
    /// The member that the client belongs to, if it says so.
    pub persistent: Option<MemberKey>,
    /// Indices of members that were tried already, and are not chosen again.
    pub exclude: &'a [u32],
}

/// The chosen member.
#[derive(Clone, Copy, Debug)]
pub struct Picked<'a> {
    /// Its position in the pool; what goes into [`PickInput::exclude`] if it fails.
    pub index: u32,
    /// The member.
    pub member: &'a Arc<Member>,
    /// Whether it was chosen because the client belongs to it.
    pub persistent: bool,
    /// Whether this is the one request that shows whether an ejected member serves again.
    is_trial: bool,
    basis: Basis,
}

impl Picked<'_> {
    /// Counts the request or connection that `worker` sends to the member. None where another worker has taken the
    /// last slot or the trial meanwhile.
    pub fn begin(&self, worker: usize) -> Option<InFlight> {
        let state = &self.member.state;
        let mut in_flight = match self.is_trial {
            false => state.begin(worker)?,
            true => {
                let trial = Trial::begin(state)?;
                state.begin(worker)?.on_trial(trial)
            }
        };
        in_flight.basis = self.basis;
        Some(in_flight)
    }
}

/// Why there is no member to choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoMember {
    /// The pool has none.
    NoMembers,
    /// None takes new requests: all are disabled, draining, forced offline or of weight 0.
    AllDisabled,
    /// Every member that could take the request is down.
    AllDown,
    /// Every member that could take the request was tried already.
    AllTried,
    /// Every member that could take the request is at its connection limit: it may wait, see
    /// [`PoolQueue`](crate::PoolQueue).
    AllBusy,
    /// The member that the client belongs to is at its connection limit.
    PersistentBusy,
    /// Host names of members have not been resolved yet.
    Unresolved,
    /// The only members that could serve were re-enabled and wait for their health checks.
    Rechecking,
    /// As many requests are in flight to the pool as its circuit breaker lets through.
    CircuitOpen,
    /// As many requests are in flight to the pool as it can do, by how long members take.
    ConcurrencyLimit,
}

impl NoMember {
    /// Whether there may be a member soon: see [`PoolQueue`](crate::PoolQueue).
    pub fn is_passing(self) -> bool {
        matches!(self, Self::AllBusy | Self::PersistentBusy | Self::Unresolved | Self::Rechecking)
    }

    /// The same in words.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoMembers => "the pool has no members",
            Self::AllDisabled => "all members are disabled",
            Self::AllDown => "all members are down",
            Self::AllTried => "all available members have been tried",
            Self::AllBusy => "all members are at their connection limit",
            Self::PersistentBusy => "the client's persistent member is at its connection limit",
            Self::Unresolved => "member host names are still being resolved",
            Self::Rechecking => "re-enabled members are waiting for their health checks",
            Self::CircuitOpen => "the circuit breaker is open",
            Self::ConcurrencyLimit => "the adaptive concurrency limit has been reached",
        }
    }
}

impl fmt::Display for NoMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl std::error::Error for NoMember {}

/// Which queued requests may take a free slot at a member.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Grants {
    /// Those of clients that belong to the member.
    pub(crate) to_own: bool,
    /// Those that take any member.
    pub(crate) to_any: bool,
}

impl Pool {
    /// Chooses a member.
    ///
    /// # Errors
    /// Why no member can be chosen.
    pub fn pick(
        &self,
        state: &mut PickState,
        input: &PickInput<'_>,
    ) -> Result<Picked<'_>, NoMember> {
        let mut candidates = self.candidates(input.exclude, input.now_ms);
        let persistent = input.persistent.and_then(|key| self.index_of(key));
        if let Some(index) = persistent.filter(|i| candidates.holds_persistent(*i, input.now_ms)) {
            if !self.members()[index as usize].state.has_room() {
                return Err(NoMember::PersistentBusy);
            }
            let is_trial = candidates.is_trial(index);
            return Ok(self.picked(index, input, true, is_trial));
        }
        candidates.select_groups(|_| true);
        candidates.ramp = Ramp::new(self.spec(), input);
        // Two attempts have failed. If several members are still starting, a third one would fail too.
        let proven = Candidates { needs_response: true, ..candidates };
        let chosen = if input.exclude.len() > 1 { proven.choose(state, input) } else { None };
        let mut chosen = chosen.or_else(|| candidates.choose(state, input));
        if chosen.is_none() && candidates.ramp.take().is_some() {
            // Slow start may skip every member that can serve, so look again without it.
            chosen = candidates.choose(state, input);
        }
        if chosen.is_none() && candidates.has_trials && !candidates.is_any_sound() {
            // Only members on trial are left, and they serve better than nobody. Members at their limit are worth
            // waiting for, because too much work may be why this one was ejected.
            candidates.has_trials = false;
            chosen = candidates.choose(state, input);
        }
        match chosen {
            Some(index) => Ok(self.picked(index, input, false, candidates.is_trial(index))),
            None if candidates.is_any_busy() => Err(NoMember::AllBusy),
            None if input.exclude.is_empty() && self.observed().is_resolving(self.spec()) => {
                Err(NoMember::Unresolved)
            }
            None => Err(self.why_none(input.exclude)),
        }
    }

    /// Whether a client that belongs to the member with `key` would get that member at `now_ms`.
    pub fn keeps(&self, key: MemberKey, now_ms: u64) -> bool {
        self.index_of(key).is_some_and(|i| self.candidates(&[], now_ms).holds_persistent(i, now_ms))
    }

    /// Which queued requests a member with a free slot may serve at `now_ms`: as [`pick`](Self::pick) would choose.
    pub(crate) fn grants(&self, state: &MemberState, now_ms: u64) -> Grants {
        let index = self.index_of(state.key());
        // The member may have been removed or have moved since.
        let is_same = |index: &u32| std::ptr::eq(&*self.members()[*index as usize].state, state);
        let Some(index) = index.filter(is_same) else { return Grants::default() };
        let mut candidates = self.candidates(&[], now_ms);
        if candidates.is_trial(index) {
            if candidates.is_any_sound() {
                // Its one trial request is chosen by `pick`, not taken from the queue.
                return Grants::default();
            }
            candidates.has_trials = false;
        }
        let to_own = candidates.holds_persistent(index, now_ms);
        candidates.select_groups(|_| true);
        Grants { to_own, to_any: candidates.would_hold(index) }
    }

    /// Whether a session should move to another member at `now_ms`: its own is deleted, down or ejected and would not
    /// be chosen again, and another can serve.
    pub fn is_left(&self, state: &MemberState, now_ms: u64) -> bool {
        let is_gone = state.is_removed()
            || state.health.current() == Health::Down
            || state.ejection.is_active(now_ms);
        if !is_gone {
            return false;
        }
        let mut candidates = self.candidates(&[], now_ms);
        // If it would be chosen again, another member is no better.
        if !state.is_removed() && candidates.standard.is_met(state, now_ms) {
            return false;
        }
        candidates.select_groups(|_| true);
        candidates.indices().next().is_some()
    }

    /// Whether a connection to `member` that took `took_us` to open may have reached another server. The kernel keeps trying
    /// after a discovered instance has stopped, and the next one that starts often gets its address.
    pub fn may_be_misdirected(&self, member: &MemberState, took_us: u64) -> bool {
        /// No instance starts this fast.
        const TAKEOVER_MIN_US: u64 = 100_000;
        took_us >= TAKEOVER_MIN_US && member.is_removed() && !self.spec().services.is_empty()
    }

    /// How many members a client that belongs to none could get at `now_ms`. Looks at all members, so it is for
    /// reports.
    pub fn choice_count(&self, now_ms: u64) -> usize {
        let mut candidates = self.candidates(&[], now_ms);
        candidates.select_groups(|_| true);
        candidates.indices().count()
    }

    /// The members of all priorities, without slow start.
    fn candidates<'a>(&'a self, exclude: &'a [u32], now_ms: u64) -> Candidates<'a> {
        Candidates {
            pool: self,
            exclude,
            now_ms,
            standard: self.standard(now_ms),
            priority_min: 0,
            priority_max: u32::MAX,
            ramp: None,
            has_trials: self.spec().outlier_ejection.is_some(),
            needs_response: false,
        }
    }

    fn picked(
        &self,
        index: u32,
        input: &PickInput<'_>,
        persistent: bool,
        is_trial: bool,
    ) -> Picked<'_> {
        let basis = self.basis(index, input, persistent);
        Picked { index, member: &self.members()[index as usize], persistent, is_trial, basis }
    }

    /// How healthy a member must be now. Without a panic threshold it ends at the first member that
    /// can serve.
    fn standard(&self, now_ms: u64) -> Standard {
        let threshold = self.spec().panic_threshold_percent;
        if threshold.is_some_and(|percent| self.is_in_panic(percent.into(), now_ms)) {
            return Standard::Panic;
        }
        let mut is_any_left = false;
        for state in self.members().iter().filter_map(|member| member.taking_new()) {
            if state.is_available(now_ms) {
                return Standard::Up;
            }
            // Not probed yet, or ejected.
            is_any_left |= state.health.current() != Health::Down;
        }
        if is_any_left {
            Standard::NotDown
        } else if self.spec().fail_open {
            Standard::Any
        } else {
            Standard::Up
        }
    }

    /// Whether fewer than `percent` of the members are up. With priority groups, one group with enough members up is
    /// sufficient.
    fn is_in_panic(&self, percent: usize, now_ms: u64) -> bool {
        if self.by_priority().is_empty() {
            return !has_enough_up(self.members().iter(), percent, now_ms);
        }
        let member = |index: &u32| &self.members()[*index as usize];
        let mut groups =
            self.by_priority().chunk_by(|a, b| member(a).priority == member(b).priority);
        !groups.any(|group| has_enough_up(group.iter().map(member), percent, now_ms))
    }
}

/// Whether `percent` of those that take requests are up, or one of them has not been probed yet.
fn has_enough_up<'a>(
    members: impl Iterator<Item = &'a Arc<Member>>,
    percent: usize,
    now_ms: u64,
) -> bool {
    let (mut count, mut up_count) = (0, 0);
    for state in members.filter_map(|member| member.taking_new()) {
        if state.health.current() == Health::Checking {
            return true;
        }
        count += 1;
        up_count += usize::from(state.is_available(now_ms));
    }
    count > 0 && up_count * 100 >= count * percent
}

/// How healthy a member must be to be chosen.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standard {
    /// Up, as far as is known, or not watched at all.
    Up,
    /// None is known to be up. A member that has not been probed may be, and an ejected one serves better than
    /// nobody.
    NotDown,
    /// All are down, and the pool fails open.
    Any,
    /// Too few are up to carry all requests.
    Panic,
}

impl Standard {
    fn is_met(self, state: &MemberState, now_ms: u64) -> bool {
        match self {
            Self::Up => state.is_available(now_ms),
            Self::NotDown => state.health.current() != Health::Down,
            Self::Any | Self::Panic => true,
        }
    }
}

/// The members among which an algorithm chooses.
#[derive(Clone, Copy)]
struct Candidates<'a> {
    pool: &'a Pool,
    exclude: &'a [u32],
    now_ms: u64,
    standard: Standard,
    /// The lowest priority that serves.
    priority_min: u32,
    /// The highest priority that serves. Only a pool without failback passes over higher groups.
    priority_max: u32,
    ramp: Option<Ramp>,
    /// Whether members that come back from an ejection get one request at a time.
    has_trials: bool,
    /// Whether only members that have responded before can be chosen.
    needs_response: bool,
}

impl<'a> Candidates<'a> {
    /// Whether it comes back from an ejection and gets one request at a time.
    fn is_trial(self, index: u32) -> bool {
        let is_required =
            || self.pool.members()[index as usize].state.ejection.trial().is_required();
        // Where even members that are down are chosen, an earlier ejection does not matter.
        let is_choosy = !matches!(self.standard, Standard::Any | Standard::Panic);
        self.has_trials && is_choosy && is_required()
    }

    /// Whether its trial request is under way, so that it gets no other.
    fn is_being_tried(self, index: u32) -> bool {
        self.is_trial(index)
            && self.pool.members()[index as usize].state.ejection.trial().is_under_way()
    }

    fn choose(self, state: &mut PickState, input: &PickInput<'_>) -> Option<u32> {
        match self.pool.spec().algorithm {
            Algorithm::Adaptive => self.adaptive(&mut state.tally, input),
            Algorithm::ConsistentHash => self.consistent_hash(input),
            Algorithm::First => self.indices().next(),
            Algorithm::LeastConnections => self.least(input.random, |index| self.load(index)),
            Algorithm::LeastTime => {
                self.least(input.random, |index| self.timed_load(index, input.now_ms))
            }
            Algorithm::P2c => self.better_of_two(input.random, |index| self.load(index)),
            Algorithm::PeakEwma => {
                self.better_of_two(input.random, |index| self.timed_load(index, input.now_ms))
            }
            Algorithm::Random => self.draw(&mut Draws::new(input.random), None),
            Algorithm::RoundRobin => {
                state.turns.fit(self.pool, input.random);
                state.turns.next(|index| self.holds(index))
            }
            Algorithm::SourceHash => self.rendezvous(hash_address(input.client), |_| true),
        }
    }

    fn holds(self, index: u32) -> bool {
        let member = &self.pool.members()[index as usize];
        self.would_hold(index)
            && member.state.has_room()
            && !self.is_being_tried(index)
            && (!self.needs_response || member.state.traffic.responded_at_ms() > 0)
            && self.ramp.is_none_or(|ramp| ramp.admits(member))
    }

    /// Whether one that could be chosen serves as it should: not on trial, nor taken only because too few are up.
    fn is_sound(self, index: u32) -> bool {
        let is_available = || self.pool.members()[index as usize].state.is_available(self.now_ms);
        !self.is_trial(index) && (self.standard != Standard::Panic || is_available())
    }

    /// Whether it could be chosen if it had a free slot.
    fn would_hold(self, index: u32) -> bool {
        let member = &self.pool.members()[index as usize];
        let state = &member.state;
        member.weight > 0
            && (self.priority_min..=self.priority_max).contains(&member.priority)
            && state.admin.takes_new()
            && self.standard.is_met(state, self.now_ms)
            && !self.exclude.contains(&index)
    }

    /// Whether a member could be chosen if it had a free slot. Looks at all of them.
    fn is_any_busy(self) -> bool {
        (0..self.pool.members().len() as u32).any(|index| self.would_hold(index))
    }

    /// The same, without members that come back from an ejection.
    fn is_any_sound(self) -> bool {
        let mut all = 0..self.pool.members().len() as u32;
        all.any(|index| self.would_hold(index) && !self.is_trial(index))
    }

    fn holds_persistent(self, index: u32, now_ms: u64) -> bool {
        let member = &self.pool.members()[index as usize];
        let state = &member.state;
        // No other member has its sessions, so they try it even before it was probed.
        let may_be_up =
            || Standard::NotDown.is_met(state, now_ms) && !state.ejection.is_active(now_ms);
        state.admin.takes_persistent(now_ms)
            && !member.refuses_sessions
            && (self.standard.is_met(state, now_ms) || may_be_up())
            && !self.is_being_tried(index)
            && !self.exclude.contains(&index)
    }

    /// The indices of all candidates.
    fn indices(self) -> impl Iterator<Item = u32> + use<'a> {
        (0..self.pool.members().len() as u32).filter(move |index| self.holds(*index))
    }

    /// The one with the least load; among equals one drawn by weight.
    fn least(mut self, random: u64, load: impl Fn(u32) -> Load) -> Option<u32> {
        let ramp = self.ramp.take();
        let mut draws = Draws::new(random);
        let mut best: Option<(Load, u32)> = None;
        let mut weight_of_equals = 0;
        for index in self.indices() {
            let mut load = load(index);
            let member = &self.pool.members()[index as usize];
            if let Some((ramp, part)) = ramp.and_then(|ramp| Some((ramp, ramp.part(member)?))) {
                let is_idle = member.state.traffic.in_flight() == 0;
                if is_idle && ramp.is_for(member, part, self.pool.total_weight()) {
                    return Some(index);
                }
                load.amount = part.whole_load(load.amount);
            }
            let order = best.map(|(least, _)| load.compare(least));
            match order {
                Some(Ordering::Greater) => {}
                Some(Ordering::Equal) => {
                    // Reservoir sampling: each of the equals ends up chosen in proportion.
                    weight_of_equals += load.weight;
                    if draws.below(weight_of_equals) < load.weight {
                        best = Some((load, index));
                    }
                }
                Some(Ordering::Less) | None => {
                    weight_of_equals = load.weight;
                    best = Some((load, index));
                }
            }
        }
        best.map(|(_, index)| index)
    }

    /// Draws two by weight and takes the less loaded. Idle members thus get requests by weight, and
    /// under load the requests in flight even out relative to it.
    fn better_of_two(self, random: u64, load: impl Fn(u32) -> Load) -> Option<u32> {
        let mut draws = Draws::new(random);
        let first = self.draw(&mut draws, None)?;
        let Some(second) = self.draw(&mut draws, Some(first)) else { return Some(first) };
        let second_is_less_loaded = load(second).compare(load(first)).is_lt();
        Some(if second_is_less_loaded { second } else { first })
    }

    /// Draws a candidate other than `not`, in proportion to weight.
    fn draw(self, draws: &mut Draws, not: Option<u32>) -> Option<u32> {
        let total = self.pool.total_weight();
        if total == 0 {
            return None;
        }
        let is_wanted = |index: u32| Some(index) != not && self.holds(index);
        // Where most members are candidates, a few attempts find one without looking at all.
        for _ in 0..DRAW_ATTEMPT_MAX_COUNT {
            let index = self.pool.index_at_weight(draws.below(total));
            if is_wanted(index) {
                return Some(index);
            }
        }
        let weight = |index: u32| u64::from(self.pool.members()[index as usize].weight);
        let all = || self.indices().filter(|index| Some(*index) != not);
        let wanted_total: u64 = all().map(weight).sum();
        if wanted_total == 0 {
            return None;
        }
        let mut point = draws.below(wanted_total);
        // A member may have become a candidate, or ceased to be one, between the two looks at it.
        let mut last = None;
        for index in all() {
            last = Some(index);
            match point.checked_sub(weight(index)) {
                Some(rest) => point = rest,
                None => break,
            }
        }
        last
    }

    /// Weighted rendezvous hashing (Schindelhauer and Schomaker, 2005): the member with the highest
    /// weight / -log(hash) wins, of those that are `wanted`.
    fn rendezvous(self, hash: u64, wanted: impl Fn(u32) -> bool) -> Option<u32> {
        let mut best: Option<(Load, u32)> = None;
        for index in self.indices().filter(|index| wanted(*index)) {
            let member = &self.pool.members()[index as usize];
            let hash = mix(hash ^ member.hash_seed);
            let score = Load { amount: neg_log2(hash), weight: u64::from(member.weight) };
            if best.is_none_or(|(least, _)| score.compare(least).is_lt()) {
                best = Some((score, index));
            }
        }
        best.map(|(_, index)| index)
    }

    fn load(self, index: u32) -> Load {
        let member = &self.pool.members()[index as usize];
        Load { amount: member.state.traffic.in_flight(), weight: u64::from(member.weight) }
    }

    /// Time times load: how long a request would wait if all in flight came first.
    ///
    /// A member without measurements gets one request, and no second before the first has been measured.
    fn timed_load(self, index: u32, now_ms: u64) -> Load {
        let Load { amount: in_flight, weight } = self.load(index);
        let state = &self.pool.members()[index as usize].state;
        let time = match state.traffic.latency_us(self.pool.spec().algorithm, now_ms) {
            Some(time_us) => comparable(time_us),
            None if in_flight == 0 => 0,
            None => TIME_MAX_US,
        };
        Load { amount: time * (weight + in_flight.min(IN_FLIGHT_MAX_COUNT)), weight }
    }
}

/// Attempts at drawing a candidate before all members are looked at.
const DRAW_ATTEMPT_MAX_COUNT: usize = 8;

#[cfg(test)]
pub(crate) mod tests;
