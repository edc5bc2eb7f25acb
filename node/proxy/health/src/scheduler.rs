//! Which target is probed when, and what becomes of the outcomes.
//!
//! Invariant: a target is either in line (its newest entry in `lines` carries its turn) or under way
//! (its probe there carries its turn), never both; entries and outcomes of older turns are ignored.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ballast_balance::{
    AdviceMap, HealthMachine, HealthReport, HealthSettings, MemberState, Pool, PoolMap,
};
use ballast_model::config::Table;
use ballast_model::diagnostic::MemberProblem;
use ballast_model::event::EventBody;
use ballast_model::status::{Health, MemberStatus};
use ballast_model::words::counted;
use ballast_model::{MonitorSpec, Resource};
use ballast_tls::Security;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::{broadcast, watch};
use tokio::task::{AbortHandle, JoinError};
use tokio::time::Instant;

use crate::probe::{Link, Outcome};
use crate::targets::{
    TargetDiff, TargetKey, Targets, diff, link_of, probe_address, talks_as_traffic, targets_of,
};

mod agents;
mod judge;
mod lines;
mod recheck;
mod standby;
mod verify;

use agents::Said;
use lines::Lines;
use verify::Verification;

/// Most targets that one node probes.
pub(crate) const TARGET_MAX_COUNT: usize = 200_000;
/// First probes of targets that come together are spread by this much each.
const SPREAD_PER_TARGET: Duration = Duration::from_micros(200);
/// Between two warnings that probes could not be tried.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

type Monitor = Arc<Resource<MonitorSpec>>;
type TargetId = u64;
pub(crate) type ProbeFuture = Pin<Box<dyn Future<Output = Outcome> + Send>>;
/// Carries out a probe.
pub(crate) type ProbeFn = Arc<dyn Fn(SocketAddr, Link, Monitor) -> ProbeFuture + Send + Sync>;

/// The results of another node, or of this node's old process.
#[derive(Debug)]
pub(crate) struct Adoption {
    /// The other node; none for the old process.
    pub(crate) node: Option<String>,
    pub(crate) members: Vec<MemberStatus>,
}

pub(crate) struct Scheduler {
    probe: ProbeFn,
    events: broadcast::Sender<EventBody>,
    /// Those that have monitors.
    pools: HashMap<String, WatchedPool>,
    /// See [`stream_pools`](crate::targets::stream_pools).
    stream_pools: Arc<BTreeSet<String>>,
    targets: HashMap<TargetId, Target>,
    lines: Lines,
    next_id: TargetId,
    rng: SmallRng,
    warned_at: Option<Instant>,
    first_round: FirstRound,
    /// What agents advise.
    advice: watch::Sender<AdviceMap>,
}

/// Whether every monitored member has been decided once. Stays true: a member that comes later is no
/// reason to doubt the node again.
struct FirstRound {
    done: watch::Sender<bool>,
    /// Members still [`Health::Checking`]; an upper estimate, counted anew where it reaches 0.
    undecided_count: usize,
}

struct WatchedPool {
    pool: Arc<Pool>,
    monitors: Vec<Monitor>,
    targets: Targets,
    ids: HashMap<TargetKey, TargetId>,
    members: BTreeMap<(Arc<str>, SocketAddr), WatchedMember>,
    /// Targets that are not probed because there are too many.
    left_out_count: usize,
}

struct WatchedMember {
    state: Arc<MemberState>,
    targets: Vec<TargetId>,
}

struct Target {
    pool: String,
    key: TargetKey,
    monitor: Monitor,
    machine: HealthMachine,
    /// What an agent has said.
    said: Option<Said>,
    /// The member's [epoch](ballast_balance::MemberHealth::epoch) in which its probes started.
    epoch: u32,
    verification: Option<Verification>,
    /// Counts its entries in line and its probes.
    turn: u64,
    under_way: Option<AbortHandle>,
}

/// A probe that ended.
pub(crate) struct Done {
    id: TargetId,
    turn: u64,
    begin: Instant,
    outcome: Outcome,
}

impl Scheduler {
    pub(crate) fn new(
        probe: ProbeFn,
        in_flight_max_count: usize,
        seed: u64,
        events: broadcast::Sender<EventBody>,
        first_round_done: watch::Sender<bool>,
    ) -> Self {
        Self {
            probe,
            events,
            pools: HashMap::new(),
            stream_pools: Arc::default(),
            targets: HashMap::new(),
            lines: Lines::new(in_flight_max_count),
            next_id: 0,
            rng: SmallRng::seed_from_u64(seed),
            warned_at: None,
            first_round: FirstRound { done: first_round_done, undecided_count: 0 },
            advice: watch::Sender::new(AdviceMap::default()),
        }
    }

    /// Says which pools serve streams alone, from the next probes on.
    pub(crate) fn set_stream_pools(&mut self, pools: Arc<BTreeSet<String>>) {
        self.stream_pools = pools;
    }

    /// Probes what is desired from now on, and leaves alone what was probed already.
    pub(crate) fn reconcile(
        &mut self,
        pools: &PoolMap,
        monitors: &Table<MonitorSpec>,
        now_ms: u64,
    ) {
        let gone = self.pools.keys().filter(|name| !pools.contains_key(*name));
        for name in gone.cloned().collect::<Vec<_>>() {
            self.forget_pool(&name);
        }
        for (name, pool) in pools.iter() {
            // Of a large configuration that may be nearly all.
            if pool.spec().monitors.is_empty() && !self.pools.contains_key(name) {
                continue;
            }
            let monitors_of =
                pool.spec().all_monitors().into_iter().filter_map(|name| monitors.get(name));
            let monitors_of: Vec<_> = monitors_of.cloned().collect();
            match self.pools.get(name) {
                Some(watched) if watched.is_current(pool, &monitors_of) => continue,
                // Deleted and made anew: another pool.
                Some(watched) if watched.pool.uid() != pool.uid() => self.forget_pool(name),
                Some(_) | None => {}
            }
            self.reconcile_pool(pool, targets_of(pool, monitors), monitors_of, now_ms);
        }
        self.count_undecided();
    }

    /// Takes over what `node` found of members that nothing is known of here yet.
    pub(crate) fn adopt(&mut self, adoption: &Adoption, now_ms: u64) {
        let Adoption { node, members: found } = adoption;
        for status in found {
            // Without a probe of its own, the node has it from somebody else: verdicts must not go in
            // circles.
            let is_its_own = status.last_probe_us.is_some();
            // The old process may not have finished a check yet, and nothing goes back to it.
            let is_ejected =
                status.diagnostic.as_ref().is_some_and(|it| it.code == "member_ejected");
            let counts = is_its_own || (node.is_none() && !is_ejected);
            if !counts || !matches!(status.health, Health::Up | Health::Down) {
                continue;
            }
            let Some(watched) = self.pools.get(&status.pool) else { continue };
            let Ok(address) = status.address.parse() else { continue };
            let key = (Arc::from(status.member.as_str()), address);
            let Some(member) = watched.members.get(&key) else { continue };
            // The other node's verdict may be from before the member was re-enabled.
            let is_unknown =
                member.state.health.current() == Health::Checking && !member.state.admin.is_held();
            if member.targets.is_empty() || !is_unknown {
                continue;
            }
            let reason = match node {
                Some(node) => format!("{} (reported by node {node})", status.reason),
                None => status.reason.clone(),
            };
            let report = HealthReport {
                health: status.health,
                reason,
                failure: status.diagnostic.clone(),
                since_ms: now_ms,
                last_probe_us: None,
            };
            self.tell(&status.pool, &status.member, &report);
            member.state.set_health(report);
            if status.health == Health::Up {
                for id in &member.targets {
                    let target = self.targets.get_mut(id);
                    target.into_iter().for_each(|target| target.machine.assume_up(now_ms));
                }
            }
        }
        self.count_undecided();
    }

    /// Counts the monitored members of which nothing is known; none ends the first round.
    fn count_undecided(&mut self) {
        if *self.first_round.done.borrow() {
            return;
        }
        let members = self.pools.values().flat_map(|watched| watched.members.values());
        let undecided = members.filter(|member| {
            !member.targets.is_empty() && member.state.health.current() == Health::Checking
        });
        self.first_round.undecided_count = undecided.count();
        if self.first_round.undecided_count == 0 {
            self.first_round.done.send_replace(true);
        }
    }

    /// Notes that one more member was decided.
    fn decided(&mut self) {
        self.first_round.undecided_count = self.first_round.undecided_count.saturating_sub(1);
        if self.first_round.undecided_count == 0 {
            self.count_undecided();
        }
    }

    fn forget_pool(&mut self, name: &str) {
        if let Some(watched) = self.pools.remove(name) {
            watched.ids.values().for_each(|id| self.forget_target(*id));
            self.withdraw_advice(name);
        }
    }

    fn forget_target(&mut self, id: TargetId) {
        if let Some(probe) = self.targets.remove(&id).and_then(|target| target.under_way) {
            probe.abort();
        }
    }

    fn reconcile_pool(
        &mut self,
        pool: &Arc<Pool>,
        desired: Targets,
        monitors: Vec<Monitor>,
        now_ms: u64,
    ) {
        let mut watched = self.pools.remove(pool.name()).unwrap_or_else(|| WatchedPool {
            pool: Arc::clone(pool),
            monitors: Vec::new(),
            targets: Targets::new(),
            ids: HashMap::new(),
            members: BTreeMap::new(),
            left_out_count: 0,
        });
        let TargetDiff { added, removed, mut changed } = diff(&watched.targets, &desired);
        if talks_otherwise(&watched.pool, pool) {
            let again = desired.iter().filter(|(key, monitor)| {
                talks_as_traffic(key, &monitor.spec) && watched.targets.contains_key(*key)
            });
            changed.extend(again.map(|(key, _)| key.clone()));
            changed.sort_unstable();
            changed.dedup();
        }
        for key in removed {
            if let Some(id) = watched.ids.remove(&key) {
                self.forget_target(id);
            }
        }
        let member_states = pool.members().iter();
        let member_states: HashMap<_, _> =
            member_states.map(|m| ((Arc::clone(&m.name), m.address), &m.state)).collect();
        let added_count = u32::try_from(added.len()).unwrap_or(u32::MAX);
        for key in added {
            let (Some(monitor), Some(state)) =
                (desired.get(&key), member_states.get(&(Arc::clone(&key.member), key.address)))
            else {
                continue;
            };
            match self.add_target(pool.name(), &key, monitor, state, added_count, now_ms) {
                Some(id) => {
                    watched.ids.insert(key, id);
                }
                None => state.set_health(left_out_report(now_ms)),
            }
        }
        for key in changed {
            if let (Some(id), Some(monitor)) = (watched.ids.get(&key), desired.get(&key)) {
                self.change_target(*id, monitor);
            }
        }
        watched.pool = Arc::clone(pool);
        watched.monitors = monitors;
        watched.left_out_count = desired.len() - watched.ids.len();
        watched.targets = desired;
        // What is left out is tried again when the pool changes next.
        watched.targets.retain(|key, _| watched.ids.contains_key(key));
        watched.regroup();
        self.recheck(&watched, now_ms);
        // An outcome of the last moment may have overwritten what compilation set.
        watched.set_unmonitored(now_ms);
        for member in watched.members.values() {
            self.judge(&watched, member, now_ms);
            self.publish_verification(member);
        }
        self.publish_advice(&watched);
        if !pool.spec().monitors.is_empty() {
            self.pools.insert(pool.name().to_owned(), watched);
        }
    }

    /// Puts a new target in line; none where there are too many.
    fn add_target(
        &mut self,
        pool: &str,
        key: &TargetKey,
        monitor: &Monitor,
        state: &MemberState,
        together_count: u32,
        now_ms: u64,
    ) -> Option<TargetId> {
        if self.targets.len() >= TARGET_MAX_COUNT {
            return None;
        }
        let id = self.next_id;
        self.next_id += 1;
        // One that takes traffic goes on doing so until probes say otherwise.
        let health = if state.health.is_up() { Health::Up } else { Health::Checking };
        let target = Target {
            pool: pool.to_owned(),
            key: key.clone(),
            monitor: Arc::clone(monitor),
            machine: HealthMachine::new(settings(&monitor.spec), health, now_ms),
            said: None,
            epoch: 0,
            verification: None,
            turn: 0,
            under_way: None,
        };
        self.targets.insert(id, target);
        let half_interval = Duration::from_millis(monitor.spec.interval_ms / 2);
        let spread = SPREAD_PER_TARGET.saturating_mul(together_count).min(half_interval);
        let delay = spread.mul_f64(self.rng.random_range(0.0..1.0));
        self.put_in_line(id, Instant::now() + delay);
        Some(id)
    }

    /// Probes by the new version of the monitor, at once; what was found so far still counts.
    fn change_target(&mut self, id: TargetId, monitor: &Monitor) {
        let Some(target) = self.targets.get_mut(&id) else { return };
        if target.monitor.spec.kind != monitor.spec.kind {
            target.said = None;
        }
        target.monitor = Arc::clone(monitor);
        target.machine.set_settings(settings(&monitor.spec));
        // The edit may have corrected the monitor, so the member does not wait for `rise` whole intervals.
        if target.machine.health() == Health::Down {
            target.verification = Some(Verification::new(Instant::now()));
        }
        if let Some(probe) = target.under_way.take() {
            probe.abort();
        }
        self.put_in_line(id, Instant::now());
    }

    fn put_in_line(&mut self, id: TargetId, at: Instant) {
        if let Some(target) = self.targets.get_mut(&id) {
            target.turn += 1;
            let is_down = target.machine.health() == Health::Down;
            self.lines.put(is_down, at, (id, target.turn));
        }
    }

    /// When the next probe is due; none where nothing is in line or enough are under way.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.lines.next_due()
    }

    /// Starts the probes that are due.
    pub(crate) fn start_due(&mut self) {
        let now = Instant::now();
        while let Some((is_down, (id, turn))) = self.lines.take_due(now) {
            let Some(target) = self.targets.get_mut(&id).filter(|target| target.turn == turn)
            else {
                continue;
            };
            let Some(watched) = self.pools.get(&target.pool) else { continue };
            let address = probe_address(target.key.address, &target.monitor.spec);
            let is_for_streams = self.stream_pools.contains(&target.pool);
            let link = link_of(&watched.pool, &target.key, &target.monitor.spec, is_for_streams);
            let probe = (self.probe)(address, link, Arc::clone(&target.monitor));
            let probe = async move {
                let begin = Instant::now();
                Done { id, turn, begin, outcome: probe.await }
            };
            target.under_way = Some(self.lines.begin(is_down, probe));
        }
    }

    /// The next probe that ends; none while none is under way.
    pub(crate) async fn next_done(&mut self) -> Option<Done> {
        loop {
            match self.lines.next_end().await? {
                Ok(done) => return Some(done),
                Err(error) if error.is_cancelled() => {}
                Err(error) => {
                    tracing::error!(%error, "a health check panicked");
                    if let Some(done) = self.panicked(&error) {
                        return Some(done);
                    }
                }
            }
        }
    }

    /// A probe that panicked says nothing of its target, which is probed again.
    fn panicked(&self, error: &JoinError) -> Option<Done> {
        let is_it = |target: &Target| {
            target.under_way.as_ref().is_some_and(|probe| probe.id() == error.id())
        };
        let (id, target) = self.targets.iter().find(|(_, target)| is_it(target))?;
        let outcome = Outcome::NotTried { why: error.to_string() };
        Some(Done { id: *id, turn: target.turn, begin: Instant::now(), outcome })
    }

    /// Takes in what a probe found.
    pub(crate) fn finish(&mut self, done: Done, now_ms: u64) {
        let Done { id, turn, begin, outcome } = done;
        let Some(target) = self.targets.get_mut(&id).filter(|target| target.turn == turn) else {
            return;
        };
        target.under_way = None;
        let advises = matches!(outcome, Outcome::Said { .. });
        let heard = match outcome {
            Outcome::Found(probe) => {
                target.found(probe, now_ms);
                target.count_for_verification(begin);
                true
            }
            Outcome::Said { word, took_us } => {
                target.hear(word, took_us, now_ms);
                target.count_for_verification(begin);
                true
            }
            Outcome::NotTried { why } => {
                self.warn_not_tried(&why);
                false
            }
        };
        let interval = self.targets.get(&id).map_or(Duration::ZERO, |it| it.interval(heard));
        let next = begin + interval.mul_f64(self.rng.random_range(0.9..1.1));
        self.put_in_line(id, next.max(Instant::now()));
        let Some(target) = self.targets.get(&id).filter(|_| heard) else { return };
        let Some(watched) = self.pools.get(&target.pool) else { return };
        if advises {
            self.publish_advice(watched);
        }
        let member = (Arc::clone(&target.key.member), target.key.address);
        if let Some(member) = watched.members.get(&member) {
            let was_checking = member.state.health.current() == Health::Checking;
            self.judge(watched, member, now_ms);
            self.publish_verification(member);
            if was_checking && member.state.health.current() != Health::Checking {
                self.decided();
            }
        }
    }

    fn warn_not_tried(&mut self, why: &str) {
        let now = Instant::now();
        if self.warned_at.is_none_or(|at| now.duration_since(at) >= WARNING_INTERVAL) {
            self.warned_at = Some(now);
            tracing::warn!(why, "cannot run health checks");
        }
    }

    /// Why part of what is desired is not done.
    pub(crate) fn error(&self) -> Option<String> {
        let left_out_count: usize = self.pools.values().map(|pool| pool.left_out_count).sum();
        (left_out_count > 0).then(|| {
            let targets = counted(left_out_count, "target", "targets");
            format!("cannot check {targets}: the limit is {TARGET_MAX_COUNT} per node")
        })
    }
}

impl WatchedPool {
    fn is_current(&self, pool: &Pool, monitors: &[Monitor]) -> bool {
        let same = |(a, b): (&Monitor, &Monitor)| a.revision == b.revision && a.uid == b.uid;
        self.pool.generation() == pool.generation()
            && self.monitors.len() == monitors.len()
            && self.monitors.iter().zip(monitors).all(same)
    }

    /// Groups the targets by member.
    fn regroup(&mut self) {
        let member = |member: &Arc<ballast_balance::Member>| {
            let state = Arc::clone(&member.state);
            ((Arc::clone(&member.name), member.address), WatchedMember { state, targets: vec![] })
        };
        self.members = self.pool.members().iter().map(member).collect();
        // In the order of the monitors' names, so that the reason names the same one each time.
        for key in self.targets.keys() {
            let member = self.members.get_mut(&(Arc::clone(&key.member), key.address));
            if let (Some(member), Some(id)) = (member, self.ids.get(key)) {
                member.targets.push(*id);
            }
        }
    }

    fn set_unmonitored(&self, now_ms: u64) {
        for member in self.pool.members() {
            let is_monitored =
                !self.monitors.is_empty() && member.uses(ballast_model::PoolSetting::Monitors);
            if !is_monitored && member.state.health.current() != Health::Unmonitored {
                member.state.set_health(HealthReport {
                    health: Health::Unmonitored,
                    reason: ballast_balance::health::unmonitored_reason(self.pool.spec())
                        .to_owned(),
                    failure: None,
                    since_ms: now_ms,
                    last_probe_us: None,
                });
            }
        }
    }
}

/// Whether what a probe by HTTP found of the pool as it was says little of the pool as it is.
fn talks_otherwise(was: &Pool, is: &Pool) -> bool {
    let same_security = Security::of(was.attachment()).is_same(Security::of(is.attachment()));
    let (was, is) = (was.spec(), is.spec());
    !same_security
        || (was.protocol, &was.fastcgi, &was.uwsgi) != (is.protocol, &is.fastcgi, &is.uwsgi)
}

fn settings(monitor: &MonitorSpec) -> HealthSettings {
    HealthSettings { rise: monitor.rise, fall: monitor.fall }
}

fn left_out_report(now_ms: u64) -> HealthReport {
    let problem = MemberProblem::NotProbed { target_max_count: TARGET_MAX_COUNT };
    HealthReport {
        health: Health::Unmonitored,
        reason: problem.to_string(),
        failure: Some(Box::new(problem.into())),
        since_ms: now_ms,
        last_probe_us: None,
    }
}
