//! A member of a pool: what was declared of it, and the live state that all workers share.
//!
//! Invariant: [`MemberState`] belongs to one (pool, name, address) and outlives recompilation of
//! the pool, so that counts of requests in flight stay true across configuration changes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};

use ballast_model::diagnostic::MemberProblem;
use ballast_model::status::{Health, MemberStatus};
use ballast_model::{AdminState, Message, PoolSetting};

use crate::drain::DrainDeadline;
use crate::learner::Learned;
use crate::padded::Padded;
use crate::persistence::MemberKey;
use crate::persistence::identity::MemberIdentity;
use crate::queue::PoolQueue;
use crate::unix_socket::UnixSocket;

mod admin;
mod ejection;
mod health;
mod in_flight;
mod inherited;
mod limit;
mod notes;
mod reset;
mod shard;
mod traffic;

pub use admin::AdminControl;
pub use ejection::MemberEjection;
pub use health::{HealthReport, MemberHealth};
pub use in_flight::{InFlight, Slot};
use inherited::Inherited;
pub use notes::MemberNotes;
use reset::ResetPolicy;
pub use traffic::MemberTraffic;
pub(crate) use traffic::Outcomes;

/// A member as compiled into a [`Pool`](crate::Pool).
#[derive(Debug)]
pub struct Member {
    /// Its name, unique in the pool.
    pub name: Arc<str>,
    /// Where it listens. With a `socket`, this is a placeholder that only identifies it.
    pub address: SocketAddr,
    /// Its Unix socket, if it listens on one.
    pub socket: Option<Arc<UnixSocket>>,
    /// Share of the load relative to the others; 0 gets persistent sessions only.
    pub weight: u16,
    /// The part of `weight` that its agent advises, which is below 1 if the advice had to be rounded up.
    pub(crate) weight_fraction: f32,
    /// The higher, the sooner it serves.
    pub priority: u32,
    /// The server ID in its QUIC connection IDs.
    pub quic_server_id: Option<u16>,
    /// The monitors that probe it instead of the pool's. Empty if it has none of its own.
    pub monitors: Box<[String]>,
    /// The pool settings that do not apply to it.
    pub(crate) opt_out: Box<[PoolSetting]>,
    /// Set for a drained mesh workload: its persistent sessions move to other members, but its connections stay open.
    pub(crate) refuses_sessions: bool,
    /// Set for a mesh workload that is a member only so that the connections to it are closed. It is in no status.
    pub(crate) is_cut_off: bool,
    /// Seeds its scores in rendezvous hashing; the same on every node.
    pub(crate) hash_seed: u64,
    /// Live state, shared by all workers and across recompilations.
    pub state: Arc<MemberState>,
}

impl Member {
    /// Where it listens, for display: `address:port` or `unix:PATH`.
    pub fn endpoint(&self) -> String {
        match &self.socket {
            Some(socket) => format!("unix:{}", socket.path.display()),
            None => self.address.to_string(),
        }
    }

    /// Its keyed identity, for persistence.
    pub fn key(&self) -> MemberKey {
        self.state.key()
    }

    /// Whether the pool's `setting` applies to it.
    pub fn uses(&self, setting: PoolSetting) -> bool {
        !self.opt_out.contains(&setting)
    }

    /// Its state, if it takes requests of anybody.
    pub(crate) fn taking_new(&self) -> Option<&MemberState> {
        Some(&*self.state).filter(|state| self.weight > 0 && state.admin.takes_new())
    }

    /// What this node reports of it at `now_ms`. One that is ejected is down, whatever the monitors
    /// say; the reason holds both.
    pub fn status(&self, pool: &str, now_ms: u64) -> MemberStatus {
        let state = &*self.state;
        // Read first: the prober clears it after it has set the new health.
        let is_verifying = state.notes.is_verifying();
        let mut report = state.health.report();
        if is_verifying && report.health == Health::Up {
            report.health = Health::Checking;
            report.reason = format!("waiting for new health checks; {}", report.reason);
        }
        if state.is_rechecking() {
            let problem = MemberProblem::Rechecking {};
            report.reason = format!("{problem}; {}", report.reason);
            report.failure = Some(Box::new(problem.into()));
        }
        let report = state.ejection.amend(report, now_ms);
        let diagnostic = report.diagnostic(pool, &self.name);
        let HealthReport { health, reason, since_ms, last_probe_us, .. } = report;
        MemberStatus {
            pool: pool.to_owned(),
            member: self.name.to_string(),
            address: self.endpoint(),
            admin_state: state.admin.state(),
            health,
            reason,
            diagnostic,
            since_ms,
            last_probe_us,
            in_flight: state.all_in_flight(),
            requests_total: state.traffic.requests_total(),
            failures_total: state.traffic.failures_total(),
            responses: state.traffic.responses(),
            failures_in_row: state.traffic.failures_in_row(),
            last_error: state.notes.last_error(),
            agent: state.notes.agent(),
        }
    }
}

/// Live state of a member, in parts with one job each. Workers read it without locks.
///
/// The order of the fields is that in memory: what a choice reads lies together, on lines that are written where
/// something changes and not with each request. Those that follow `identity` are read elsewhere.
#[derive(Debug)]
#[repr(C)]
pub struct MemberState {
    /// In flight while there is a limit; not written as long as there is none.
    taken: Padded<AtomicU32>,
    /// Most in flight; [`limit::NO_LIMIT`] where there is none.
    limit: AtomicU32,
    removed: AtomicBool,
    reset: ResetPolicy,
    /// What the operator wants of it.
    pub admin: AdminControl,
    /// Whether it is left out because it served badly.
    pub ejection: MemberEjection,
    /// What the monitors found.
    pub health: MemberHealth,
    /// What is sent to it, and comes of that.
    pub traffic: MemberTraffic,
    /// Since when it takes requests: its share grows from then on, if the pool says so.
    ramp_from_ms: AtomicU64,
    queue: Arc<PoolQueue>,
    identity: MemberIdentity,
    /// Read by every selection of the `adaptive` algorithm, and by no other.
    pub(crate) learned: Learned,
    /// By which clock a drain ends.
    pub(crate) drain: DrainDeadline,
    /// What status reports tell beside that.
    pub notes: MemberNotes,
    inherited: Inherited,
}

impl MemberState {
    /// The state of a new, enabled member, counted by `worker_count` workers; requests that wait for it
    /// do so in `queue`.
    pub(crate) fn new(
        worker_count: usize,
        identity: MemberIdentity,
        queue: Arc<PoolQueue>,
        report: HealthReport,
    ) -> Self {
        Self {
            taken: Padded::default(),
            limit: AtomicU32::new(limit::NO_LIMIT),
            removed: AtomicBool::new(false),
            reset: ResetPolicy::default(),
            admin: AdminControl::default(),
            ejection: MemberEjection::default(),
            health: MemberHealth::new(report),
            traffic: MemberTraffic::new(worker_count),
            ramp_from_ms: AtomicU64::new(0),
            learned: Learned::default(),
            queue,
            identity,
            drain: DrainDeadline::default(),
            notes: MemberNotes::default(),
            inherited: Inherited::default(),
        }
    }

    /// Its keyed identity, for persistence.
    pub fn key(&self) -> MemberKey {
        self.identity.key()
    }

    /// Whether it takes requests at `now_ms`, as far as monitors and its answers tell.
    pub fn is_available(&self, now_ms: u64) -> bool {
        self.health.is_presumed_up() && !self.ejection.is_active(now_ms)
    }

    /// Whether it is no longer in any pool: what is under way is finished, idle connections to it
    /// can be closed.
    pub fn is_removed(&self) -> bool {
        self.removed.load(Relaxed)
    }

    pub(crate) fn remove(&self) {
        self.removed.store(true, Relaxed);
    }

    /// Sets what the monitors found. The share of a member that comes up grows from then on.
    pub fn set_health(&self, report: HealthReport) {
        self.record_health(report, None, false);
    }

    /// As [`Self::set_health`], for checks that started in `epoch`; false if that is outdated and the report was ignored.
    ///
    /// In a pool that `fails_open`, a re-enabled member that fails its checks becomes an ordinary down member: that
    /// setting exists for monitors that are wrong.
    pub fn set_checked_health(&self, report: HealthReport, epoch: u32, fails_open: bool) -> bool {
        self.record_health(report, Some(epoch), fails_open)
    }

    fn record_health(&self, report: HealthReport, epoch: Option<u32>, fails_open: bool) -> bool {
        let since_ms = report.since_ms;
        let ends_hold = match report.health {
            Health::Up | Health::Unmonitored => true,
            Health::Down => fails_open,
            Health::Checking => false,
        };
        let release = || {
            if ends_hold && self.admin.is_held() {
                // Slow start begins with the traffic, however long the checks took.
                self.ramp_from(since_ms);
                self.admin.release();
            }
        };
        let before = (self.health.current(), self.admin.is_held());
        let is_set = self.health.set(report, epoch, || self.ramp_from(since_ms), release);
        if (before.0, self.health.current()) == (Health::Down, Health::Up) {
            self.traffic.forget_failures_in_row();
        }
        if (self.health.current(), self.admin.is_held()) != before {
            self.queue.note_member_change();
        }
        is_set
    }

    /// Discards its health and holds back traffic until new checks pass. Sessions that it serves at this moment stay.
    pub(crate) fn recheck(&self, report: HealthReport, now_ms: u64) {
        let keeps_sessions = self.admin.takes_persistent(now_ms) && self.health.is_presumed_up();
        self.health.restart(report, keeps_sessions, || self.admin.hold(keeps_sessions));
        self.queue.note_member_change();
    }

    /// Whether it was re-enabled and its new health checks have no verdict yet.
    pub fn is_rechecking(&self) -> bool {
        self.admin.is_held() && self.health.current() == Health::Checking
    }

    /// Leaves it out for `base_ms` longer than the last time, at most `max_ms`; the whole reason.
    pub(crate) fn eject(&self, now_ms: u64, base_ms: u64, max_ms: u64, why: &Message) -> String {
        let begun = self.ejection.begin(now_ms, base_ms, max_ms, why);
        // It comes back little by little, if the pool says so.
        self.ramp_from(begun.until_ms);
        self.queue.note_member_change();
        begun.text
    }

    /// Ends an ejection, where the pool ejects nobody any more.
    pub(crate) fn clear_ejection(&self) {
        self.ejection.clear();
    }

    /// Sets what the operator wants of it; see [`AdminControl::set`].
    pub(crate) fn follow(&self, wanted: AdminState, drain_until_ms: Option<u64>) {
        self.admin.set(wanted, drain_until_ms);
        self.former_members().iter().for_each(|it| it.admin.set(wanted, drain_until_ms));
        self.queue.note_member_change();
    }

    /// Lets its share grow from then on.
    pub(crate) fn ramp_from(&self, since_ms: u64) {
        self.ramp_from_ms.store(since_ms, Relaxed);
    }

    /// Since when its share grows.
    pub(crate) fn ramps_from_ms(&self) -> u64 {
        self.ramp_from_ms.load(Relaxed)
    }
}

#[cfg(test)]
mod tests;
