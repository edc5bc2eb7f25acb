//! The control side: judges how fit the node is, keeps the timeline, tells of events.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ballast_clock::{now_ms, since_epoch};
use ballast_model::diagnostic::{Coded, Subject, TransitionReason};
use ballast_model::event::EventBody;
use ballast_model::ha::{GroupState, HaStep, HaTransition};
use ballast_model::{Availability, Config, Diagnostic, Kind, TrackedPool, message};
use ballast_vrrp::{Contact, Gateways, State, Transition};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};

use crate::engine::{Command, Published, Report};
use crate::standing::{Judgement, Observed, Sight, Tracked, judge};
use crate::tracking::{Seen, Sighting, Target, targets};
use crate::{Attached, Inner, finishing};

mod notes;
mod reason;

use notes::{Noted, Told};

/// How often the node judges itself: the data plane's death must show within half a second.
const JUDGE_INTERVAL: Duration = Duration::from_millis(100);
/// Longest wait for the disk when the node stops.
const LAST_WRITE_LIMIT: Duration = Duration::from_secs(1);
/// How far apart nodes that start together catch up with the cluster, as a rule.
const CATCH_UP_SPREAD: Duration = Duration::from_secs(2);
/// How long after its start a node that has not reached the cluster leaves the groups to an owner in maintenance.
const JOIN_LIMIT: Duration = Duration::from_secs(30);
/// How long an owner keeps a group after it is put in maintenance, so that the other nodes get its newest flows first.
const SYNC_LEAD: Duration = Duration::from_millis(150);
/// How long after its start a node waits for the first report of another that is running.
const PEER_WAIT_LIMIT: Duration = Duration::from_secs(10);
/// Longest time that a node holds itself down after its start.
const HOLD_DOWN_LIMIT: Duration = Duration::from_secs(30);

/// How fit the node is for each group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Judgements {
    pub(crate) held_down: Option<String>,
    pub(crate) groups: BTreeMap<String, Judgement>,
    /// When the hold-down began; it does not come back once it has ended.
    began: Option<Instant>,
    has_ended: bool,
    /// When the node's configuration was last found to be possibly old.
    behind_at: Option<Instant>,
    /// Since when the node has been in maintenance.
    maintenance_since: Option<Instant>,
}

impl Judgements {
    /// Of a process that goes on where another was: nothing is waited for.
    pub(crate) fn resumed() -> Self {
        Self { has_ended: true, ..Self::default() }
    }

    /// Whether the node has finished starting and catching up.
    fn is_settled(&self) -> bool {
        self.has_ended && self.behind_at.is_none_or(|at| at.elapsed() >= CATCH_UP_SPREAD)
    }

    /// Holds the node down after its start until everything is ready, or for long enough.
    fn hold_down(&mut self, index: u64, ready: impl FnOnce() -> Result<(), String>) {
        if self.has_ended {
            return;
        }
        let began = *self.began.get_or_insert_with(Instant::now);
        match ready() {
            Ok(()) => self.has_ended = index > 0,
            Err(_) if began.elapsed() > HOLD_DOWN_LIMIT => {
                tracing::warn!(
                    "hold-down timed out; ending it although the node is not fully ready"
                );
                self.has_ended = true;
            }
            Err(why) => self.held_down = Some(why),
        }
    }
}

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>, mut reports: mpsc::Receiver<Report>) {
    let mut ticks = interval(JUDGE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut noted = Noted::default();
    loop {
        let round = async {
            if inner.judgements.load().is_settled() {
                inner.pause_while_unused().await;
            }
            ticks.tick().await;
        };
        // Cancel-safe: all branches only wait.
        tokio::select! {
            () = inner.stop.cancelled() => break,
            () = round => judge_all(&inner),
            report = reports.recv() => match report {
                Some(report) => take(&inner, report, &mut noted),
                None => break,
            },
        }
    }
    // What the thread does at the very end belongs into the timeline too.
    let last = tokio::time::timeout(LAST_WRITE_LIMIT, async {
        while let Some(report) = reports.recv().await {
            take(&inner, report, &mut noted);
        }
    });
    if last.await.is_err() {
        tracing::debug!("timed out waiting for the VRRP thread's final reports");
    }
    inner.reports_taken.cancel();
}

/// Learns once after each opening of the store up to where the configuration of the cluster goes.
pub(crate) async fn catch_up(inner: Arc<Inner>, attached: Arc<Attached>) {
    let store = &attached.store;
    loop {
        // Cancel-safe: asking again is harmless.
        let asked = tokio::select! {
            () = attached.stop.cancelled() => return,
            asked = store.read_barrier() => asked,
        };
        if asked.is_ok() {
            // Set already where this node had caught up before.
            let _set = inner.caught_up.set(store.snapshot().index);
            inner.has_reached_cluster.store(true, Ordering::Relaxed);
            inner.store_failure.store(None);
            return;
        }
        tokio::select! {
            () = attached.stop.cancelled() => return,
            () = tokio::time::sleep(JUDGE_INTERVAL) => {}
        }
    }
}

/// Writes the timeline whenever it has changed, on a thread that may block: a disk that stalls must
/// not keep the node from judging itself.
pub(crate) async fn write_timeline(inner: Arc<Inner>) {
    let mut images = inner.image.subscribe();
    loop {
        let is_last = tokio::select! {
            changed = images.changed() => changed.is_err(),
            () = inner.reports_taken.cancelled() => true,
        };
        let image = {
            let newest = images.borrow_and_update();
            // After an upgrade the file is the new process's: do not write it again at the end.
            newest.clone().filter(|_| !is_last || newest.has_changed())
        };
        if let Some(image) = image {
            let write = tokio::task::spawn_blocking(move || image.write());
            let limit = if is_last { LAST_WRITE_LIMIT } else { Duration::MAX };
            if let Ok(Ok(Err(error))) = tokio::time::timeout(limit, write).await {
                tracing::warn!(%error, "cannot write the traffic group timeline");
            }
        }
        if is_last {
            return;
        }
    }
}

/// Judges the node for each group and tells the thread what has changed.
pub(crate) fn judge_all(inner: &Inner) {
    let snapshot = inner.snapshot.load();
    let config = &snapshot.state.config;
    let before = inner.judgements.load();
    let mut next =
        Judgements { began: before.began, has_ended: before.has_ended, ..Judgements::default() };
    let published = inner.published.load();
    // Before the eyes take their lock, which the comparison takes while it holds its own.
    let (unserved, needed) = (inner.serving_hindrances(), inner.needed_groups());
    let (abandoned, failback_extras) = (inner.abandoned_groups(), inner.failback_extras());
    let withdrawn = inner.withdrawn_groups();
    let eyes = Eyes::open(inner, config, &published);
    let now_ms = now_ms();
    next.hold_down(snapshot.index, || inner.view.ready().and_then(|()| eyes.first_look(config)));
    // Taken before the commands are given: one that is refused asks for the next round.
    let is_out_of_step = inner.is_out_of_step.swap(false, Ordering::AcqRel);
    if is_out_of_step && snapshot.index > 0 {
        inner.command(Command::Apply(Arc::clone(&snapshot)));
    }
    let active = published.groups.iter().filter(|group| group.view.state == State::Active);
    let mut observed = Observed {
        held_down: next.held_down.clone(),
        is_behind: inner.is_stale()
            || inner.is_still_behind()
            || inner.caught_up.get().is_none_or(|index| snapshot.index < *index),
        is_joining: inner.caught_up.get().is_none_or(|index| snapshot.index < *index)
            && next.began.is_none_or(|at| at.elapsed() < JOIN_LIMIT),
        data_plane: inner.view.forwarding(),
        contact: inner.contact(),
        owned: active.map(|group| group.name.clone()).collect(),
        has_just_caught_up: false,
        unserved,
        needed,
        abandoned,
        withdrawn,
        failback_extras,
    };
    let is_new = inner.inherited.get().is_none()
        && next.began.is_some_and(|at| at.elapsed() < PEER_WAIT_LIMIT);
    if is_new
        && observed.owned.is_empty()
        && let Some(node) = inner.awaited_peer()
    {
        observed
            .held_down
            .get_or_insert(format!("node {node} has not reported its traffic groups yet"));
    }
    let doubtful = inner.inherited_groups().filter(|it| !observed.owned.contains(it));
    observed.abandoned.extend(doubtful.cloned());
    next.behind_at = observed.is_behind.then(Instant::now).or(before.behind_at);
    observed.has_just_caught_up =
        !observed.is_behind && next.behind_at.is_some_and(|at| at.elapsed() < CATCH_UP_SPREAD);
    let own = config.nodes.get(&inner.node_name);
    if own.is_some_and(|it| it.spec.availability == Availability::Maintenance) {
        next.maintenance_since = before.maintenance_since.or_else(|| {
            inner.view.sync_faster();
            Some(Instant::now())
        });
    }
    let is_syncing = next.maintenance_since.is_some_and(|it| it.elapsed() < SYNC_LEAD);
    for group in config.vrrp_groups() {
        let judged = judge(config, &inner.node_name, &group.name, &observed, &eyes);
        let Some(mut judgement) = judged else { continue };
        date(&mut judgement.tracked, before.groups.get(&group.name), now_ms);
        let told = before.groups.get(&group.name).map(|j| j.standing);
        if let Some(told) = told.filter(|_| is_syncing && observed.owned.contains(&group.name)) {
            judgement.standing.priority = told.priority;
        }
        if is_out_of_step || told != Some(judgement.standing) {
            let (group, standing) = (group.name.clone(), judgement.standing);
            inner.command(Command::Standing { group, standing });
        }
        next.groups.insert(group.name.clone(), judgement);
    }
    inner.judgements.store(Arc::new(next));
}

/// Writes down since when each tracked thing is as it is.
fn date(tracked: &mut [Tracked], before: Option<&Judgement>, now_ms: u64) {
    for one in tracked {
        let mut known = before.iter().flat_map(|before| &before.tracked);
        let same = known.find(|known| known.kind == one.kind && known.name == one.name);
        let is_as_before = same.filter(|same| same.state == one.state);
        one.since_ms = is_as_before.map_or(now_ms, |same| same.since_ms);
    }
}

/// What the node sees at one moment.
struct Eyes<'a> {
    inner: &'a Inner,
    published: &'a Published,
    seen: MutexGuard<'a, Seen>,
    now: Instant,
}

impl<'a> Eyes<'a> {
    fn open(inner: &'a Inner, config: &Config, published: &'a Published) -> Self {
        let now = Instant::now();
        let mut seen = inner.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.note_links(config, &inner.node_name, &published.devices, now);
        seen.note_pools(config, |pool| inner.view.pool_up_percent(pool), now);
        Self { inner, published, seen, now }
    }

    /// Whether every gateway has had the time to answer once.
    ///
    /// # Errors
    /// What is being waited for, in a sentence.
    fn first_look(&self, config: &Config) -> Result<(), String> {
        let mut groups = config
            .traffic_groups
            .iter()
            .filter(|group| group.spec.enabled && group.spec.may_run_on(&self.inner.node_name));
        if groups.all(|group| group.spec.tracking.gateways.is_empty()) {
            return Ok(());
        }
        let is_awaited = |target: &Target| self.seen.is_awaited(target);
        if *self.inner.applied.borrow() == 0
            || targets(config, self.published).iter().any(is_awaited)
        {
            return Err("waiting for the first gateway checks".to_owned());
        }
        Ok(())
    }
}

impl Sight for Eyes<'_> {
    fn pool(&self, pool: &TrackedPool) -> Sighting {
        self.seen.pool(pool, self.now)
    }

    fn gateway(&self, group: &str, address: IpAddr) -> Sighting {
        let Some(running) = self.published.groups.iter().find(|running| running.name == group)
        else {
            return Sighting::Unknown;
        };
        let target = Target::new(address, running, &self.published.devices);
        self.seen.gateway(&target, self.now)
    }

    fn link(&self, device: &str) -> Sighting {
        self.seen.link(device, self.now)
    }
}

fn take(inner: &Arc<Inner>, report: Report, noted: &mut Noted) {
    match report {
        Report::Left(left) => {
            inner.tasks.spawn(finishing::drain_clients(Arc::clone(inner), left));
        }
        Report::Applied { index } => {
            inner.applied.send_replace(index);
        }
        Report::Note { group, note } => match notes::tell(&note, &|id| inner.named(id)) {
            Told::Log(text) => tracing::warn!(group, "{text}"),
            Told::Timeline(reason) => {
                tracing::warn!(group, "{reason}");
                if noted.is_time(&group, reason.code(), Instant::now()) {
                    keep(inner, notes::entry(inner, &group, reason));
                }
            }
        },
        Report::Transition { group, transition, steps, at } => {
            let ago = crate::kernel::monotonic().since(at);
            let transition = reason::without_stale_facts(transition);
            let told = told(inner, &group, &transition, ago, &steps);
            tracing::info!(
                target: "audit",
                group,
                from = told.from.as_str(),
                to = told.to.as_str(),
                reason = told.reason,
                "{}",
                told.message
            );
            keep(inner, told);
        }
    }
}

/// Adds to the timeline and tells who follows.
fn keep(inner: &Inner, told: HaTransition) {
    let image = {
        let mut timeline = inner.timeline.lock().unwrap_or_else(PoisonError::into_inner);
        timeline.push(told.clone());
        timeline.image()
    };
    inner.image.send_replace(Some(Arc::new(image)));
    // No reader is no error.
    let _readers = inner.events.send(EventBody::Ha { transition: told });
}

fn told(
    inner: &Inner,
    group: &str,
    transition: &Transition,
    ago: Duration,
    steps: &[crate::engine::Step],
) -> HaTransition {
    let at = since_epoch().saturating_sub(ago);
    let facts = &transition.facts;
    let heard = facts.heard.map(|heard| {
        let node = heard.node_id.and_then(|id| inner.node_called(id));
        node.unwrap_or_else(|| heard.source.to_string())
    });
    let reason = reason::reason(transition, &|id| inner.named(id));
    let heartbeat = facts.reported_by.and_then(|id| inner.node_called(id)).map(|node| {
        message!("failover.by_heartbeat", "decided by the heartbeat from node {node}", node)
    });
    HaTransition {
        at_ms: millis(at),
        node: inner.node_name.clone(),
        group: group.to_owned(),
        from: group_state(transition.from),
        to: group_state(transition.to),
        reason: reason.code().to_owned(),
        message: format!("{} → {}: {reason}", transition.from, transition.to),
        diagnostic: Some(inner.diagnostic(group, reason)),
        priority: facts.own_priority,
        heard,
        heard_priority: facts.heard.map(|heard| heard.priority),
        silence_us: facts.heard.map(|heard| heard.ago_us),
        heartbeat_key: heartbeat.as_ref().and_then(|it| it.key.clone()),
        heartbeat: heartbeat.map(|it| it.text),
        late_us: facts.late_us,
        steps: steps
            .iter()
            .map(|step| HaStep {
                step: step.what.message().text,
                step_key: step.what.message().key,
                after_us: u64::try_from(step.after.as_micros()).unwrap_or(u64::MAX),
                error: step.error.clone(),
            })
            .collect(),
    }
}

impl Inner {
    /// What this node finds of the gateways of a group.
    pub(crate) fn gateways_of(&self, group: &str) -> Gateways {
        let judgements = self.judgements.load();
        judgements.groups.get(group).map_or(Gateways::Unknown, Judgement::gateways)
    }

    /// Whether this node hears of the rest of the cluster.
    fn contact(&self) -> Contact {
        if self.snapshot.load().state.sole_survivor() == Some(self.node_name.as_str()) {
            return Contact::Survivor;
        }
        match self.attached.load().as_ref() {
            None => Contact::Unknown,
            Some(attached) if attached.store.status().has_quorum => Contact::There,
            Some(_) if self.hears_any_node() => Contact::There,
            Some(_) => Contact::Lost,
        }
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.contact() == Contact::Lost
    }

    /// A reason for programs, about a group on this node.
    fn diagnostic(&self, group: &str, reason: TransitionReason) -> Box<Diagnostic> {
        let resource = Some(Subject::new(Kind::TrafficGroup, group).on(&self.node_name));
        Box::new(Diagnostic { resource, ..reason.into() })
    }

    /// The name of the node with that number, or the number where it is not declared any more.
    pub(crate) fn named(&self, id: u64) -> String {
        self.node_called(id).unwrap_or_else(|| format!("ID {id}"))
    }

    /// The name of the node with that number.
    pub(crate) fn node_called(&self, id: u64) -> Option<String> {
        let snapshot = self.snapshot.load();
        let mut nodes = snapshot.state.config.nodes.iter();
        nodes.find(|node| node.spec.node_id == id).map(|node| node.name.clone())
    }
}

pub(crate) fn group_state(state: State) -> GroupState {
    match state {
        State::Active => GroupState::Active,
        State::Backup => GroupState::Backup,
        State::Initialize => GroupState::Initialize,
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
