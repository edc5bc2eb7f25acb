//! The task that runs on every node. It finds out which node sends, and on that node it polls the status and delivers.
//!
//! Invariant: the other nodes learn of an attempt before it is made, so a sender that dies loses no recovery.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ballast_api::context::app::App;
use ballast_api::status::gather_complete;
use ballast_clock::now_ms;
use ballast_model::status::ClusterStatus;
use ballast_model::{Config, NotifierSpec, Resource};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::event::{Event, Outcome};
use crate::ledger::Ledger;
use crate::observation::Observation;
use crate::shared::Shared;
use crate::{deliver, format, peers};

/// In how many rounds in a row a node must be the first candidate before it sends. One slow response therefore does
/// not create a second sender, and the previous sender has a round in which to stop.
const TAKEOVER_ROUND_COUNT: u32 = 2;
/// How often the ledger is shared while timers run, even if nothing else changes.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// A longer time between two observations means that the process was frozen. It counts as one round.
const GAP_MAX: Duration = Duration::from_secs(15);

type Notifier = Arc<Resource<NotifierSpec>>;

/// Events to send, and the node that makes the attempt.
struct Attempt {
    notifier: Notifier,
    events: Vec<Event>,
    node_id: u64,
}

struct Task<'a> {
    app: &'a Arc<App>,
    shared: &'a Arc<Shared>,
    /// At most one for each notifier.
    deliveries: JoinSet<(Attempt, Outcome)>,
    first_round_count: u32,
    /// When this node last advanced the ledger's clock, if it is the sender.
    advanced_at: Option<Instant>,
    checkpoint_at: Instant,
    revisions: BTreeMap<String, u64>,
}

/// Runs until the future is dropped.
pub(crate) async fn run(app: &Arc<App>, shared: &Arc<Shared>) {
    let mut changes = app.store.watch();
    shared.load().await;
    loop {
        let snapshot = Arc::clone(&changes.borrow_and_update());
        if interval(&snapshot.state.config).is_some() {
            drop(snapshot);
            shared.lock().candidate = Arc::downgrade(app);
            Task::new(app, shared).run().await;
            shared.lock().withdraw();
            continue;
        }
        // A node that has no configuration yet does not know that there are no notifiers.
        if !snapshot.state.cluster.uid.is_empty() {
            shared.lock().ledger = Ledger::default();
            shared.save().await;
        }
        drop(snapshot);
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// The time between two rounds, or `None` if no notifier is enabled.
fn interval(config: &Config) -> Option<Duration> {
    let enabled = config.notifiers.iter().filter(|it| it.spec.enabled);
    let wait_s = enabled.map(|it| it.spec.group_wait_s).min()?;
    Some(Duration::from_secs((wait_s / 5).clamp(1, 5).into()))
}

impl<'a> Task<'a> {
    fn new(app: &'a Arc<App>, shared: &'a Arc<Shared>) -> Self {
        Self {
            app,
            shared,
            deliveries: JoinSet::new(),
            first_round_count: 0,
            advanced_at: None,
            checkpoint_at: Instant::now(),
            revisions: BTreeMap::new(),
        }
    }

    /// Returns when no notifier is enabled.
    async fn run(mut self) {
        loop {
            let Some(interval) = interval(&self.app.snapshot().state.config) else { return };
            self.round().await;
            let next = Instant::now() + interval;
            loop {
                // Both are cancel-safe. Outcomes come first, because they end a lease.
                let finished = tokio::select! {
                    biased;
                    Some(finished) = self.deliveries.join_next() => finished,
                    () = sleep_until(next) => break,
                };
                if let Ok((attempt, outcome)) = finished {
                    self.record(&attempt, outcome);
                    self.publish().await;
                }
            }
        }
    }

    async fn round(&mut self) {
        let candidates = self.publish().await;
        let is_first = candidates.first() == Some(&self.app.store.node_id());
        self.first_round_count =
            if is_first { self.first_round_count.saturating_add(1) } else { 0 };
        if self.first_round_count < TAKEOVER_ROUND_COUNT {
            self.advanced_at = None;
            self.shared.lock().statuses.clear();
            return;
        }
        let status = gather_complete(self.app).await;
        let (attempts, has_changed) = self.decide(&status, &candidates);
        if has_changed {
            self.publish().await;
        }
        for attempt in attempts {
            let (app, shared) = (Arc::clone(self.app), Arc::clone(self.shared));
            self.deliveries.spawn(async move {
                let outcome = attempt.make(&app, &shared).await;
                (attempt, outcome)
            });
        }
    }

    /// Shares the ledger with the other nodes and saves it. Returns the nodes that can send.
    async fn publish(&self) -> Vec<u64> {
        let candidates = peers::sync(self.app, self.shared).await;
        self.shared.save().await;
        candidates
    }

    /// Passes the status to every tracker. Also returns whether the ledger has a new version.
    fn decide(&mut self, status: &ClusterStatus, candidates: &[u64]) -> (Vec<Attempt>, bool) {
        let (snapshot, at_ms, now) = (self.app.snapshot(), now_ms(), Instant::now());
        let config = &snapshot.state.config;
        // Filtering takes long on a large cluster, so it is done before the lock is taken.
        let enabled = config.notifiers.iter().filter(|it| it.spec.enabled);
        let observed: Vec<_> =
            enabled.map(|it| (it, Observation::new(status, config, it, at_ms))).collect();
        let elapsed = self.advanced_at.replace(now).map(|it| now - it);
        let elapsed = elapsed.map(|it| if it > GAP_MAX { GAP_MAX / 3 } else { it });

        let mut inner = self.shared.lock();
        inner.statuses.clear();
        inner.ledger.prune(config);
        inner.ledger.clock_ms += elapsed.map_or(0, |it| it.as_millis() as u64);
        let clock_ms = inner.ledger.clock_ms;
        let mut has_changed = now >= self.checkpoint_at && inner.ledger.is_active();
        let (mut attempts, revisions) = (Vec::new(), std::mem::take(&mut self.revisions));
        for (notifier, seen) in observed {
            let (name, spec) = (&notifier.name, &notifier.spec);
            let tracker = inner.ledger.tracker(notifier);
            self.revisions.insert(name.clone(), notifier.revision);
            if revisions.get(name).is_some_and(|it| *it != notifier.revision) {
                tracker.retry_now();
            }
            has_changed |= tracker.observe(spec, &seen, spec.silenced, clock_ms);
            let events = tracker.take(spec, format::event_max_count(spec), clock_ms);
            if !events.is_empty() {
                // Retries rotate through the nodes, because this one may have lost its route to the receiver.
                let node_id = candidates[tracker.failure_count() as usize % candidates.len()];
                attempts.push(Attempt { notifier: Arc::clone(notifier), events, node_id });
                has_changed = true;
            }
            let status = tracker.status(name, spec, clock_ms);
            inner.statuses.push(status);
        }
        if has_changed {
            inner.ledger.mark_changed(self.app.store.node_id(), at_ms);
            self.checkpoint_at = now + CHECKPOINT_INTERVAL;
        }
        (attempts, has_changed)
    }

    fn record(&self, attempt: &Attempt, outcome: Outcome) {
        let Attempt { notifier, events, .. } = attempt;
        let (mut inner, at_ms) = (self.shared.lock(), now_ms());
        let clock_ms = inner.ledger.clock_ms;
        let tracker = inner.ledger.tracker(notifier);
        tracker.record(&notifier.spec, (events, outcome), at_ms, clock_ms);
        inner.ledger.mark_changed(self.app.store.node_id(), at_ms);
    }
}

impl Attempt {
    async fn make(&self, app: &App, shared: &Shared) -> Outcome {
        if self.node_id != app.store.node_id()
            && let Some(outcome) =
                peers::relay(app, self.node_id, &self.notifier, &self.events).await
        {
            return outcome;
        }
        deliver::deliver(app, shared, &self.notifier, &self.events).await
    }
}
