//! Failover hooks: notify an external system, such as a cloud API, that this node has gained or lost a traffic group.
//!
//! ```text
//! published groups ─► supervisor ── latest state ──► one worker per group ──► Hook::call, retried with backoff
//! ```
//!
//! Invariant: one hook never runs twice at once for a group, and its last run is for the group's latest state. The VRRP
//! thread never waits for a hook.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_model::Diagnostic;
use ballast_model::diagnostic::{HaProblem, short};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;
use ballast_vrrp::{Reason, Time};
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::{Ha, Inner};

/// How often the groups' states are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Delay before the first retry; it doubles up to the maximum.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// How long a node waits for its hooks during shutdown.
const STOP_LIMIT: Duration = Duration::from_secs(15);

/// A callback that runs when this node gains or loses a group.
pub trait Hook: Send + Sync + 'static {
    /// `program` or `url`: its setting in `node.toml` is `ha.hook_NAME`.
    fn name(&self) -> &'static str;

    /// Runs the hook once. Dropping the future must abort the run.
    ///
    /// # Errors
    /// The cause of the failure, which is shown in the status.
    fn call<'a>(&'a self, call: &'a HookCall) -> BoxFuture<'a, Result<(), String>>;
}

/// The timeout and repeat interval of a hook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HookTiming {
    /// Timeout for one run.
    pub timeout: Duration,
    /// How often the owner repeats a run that succeeded, if at all.
    pub repeat_interval: Option<Duration>,
}

/// What happened to a group on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookEvent {
    /// The node now owns the group.
    Gained,
    /// The node no longer owns the group.
    Lost,
}

/// The event that a hook receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookCall {
    /// What happened.
    pub event: HookEvent,
    /// The traffic group.
    pub group: String,
    /// Its floating addresses.
    pub addresses: Vec<IpAddr>,
    /// The reason for the transition, as shown in the timeline.
    pub reason: &'static str,
    /// Distinguishes one period of ownership from the next.
    owned_since: Option<Time>,
}

/// The outcomes of all hooks.
#[derive(Debug, Default)]
pub(crate) struct Hooks {
    /// Keyed by hook and group.
    outcomes: Arc<Mutex<Outcomes>>,
    departed: CancellationToken,
}

type Outcomes = BTreeMap<(&'static str, String), Outcome>;

#[derive(Debug, Default)]
struct Outcome {
    /// The last call, if it succeeded.
    completed: Option<HookCall>,
    failure: Option<Failure>,
    failures_total: u64,
}

#[derive(Debug)]
struct Failure {
    event: HookEvent,
    attempt_count: u64,
    error: String,
}

/// Runs one hook for one group.
struct Worker {
    hook: Arc<dyn Hook>,
    timing: HookTiming,
    outcomes: Arc<Mutex<Outcomes>>,
}

impl HookEvent {
    /// The name in arguments, requests and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Gained => "gained",
            Self::Lost => "lost",
        }
    }
}

impl HookCall {
    /// Creates a call for `event`.
    pub fn new(event: HookEvent, group: &str, addresses: &[IpAddr], reason: &'static str) -> Self {
        let (group, addresses) = (group.to_owned(), addresses.to_vec());
        Self { event, group, addresses, reason, owned_since: None }
    }
}

impl Ha {
    /// Calls `hook` whenever this node gains or loses a group. Needs a tokio runtime.
    pub fn add_hook(&self, hook: Arc<dyn Hook>, timing: HookTiming) {
        self.0.tasks.spawn(supervise(Arc::clone(&self.0), hook, timing));
    }
}

impl Hooks {
    /// Stops all hooks without sending `lost`, because a new process owns the groups and runs its own hooks.
    pub(crate) fn depart(&self) {
        self.departed.cancel();
    }

    /// The hooks whose last run failed.
    pub(crate) fn problems(&self, node: &str) -> Vec<Diagnostic> {
        let outcomes = lock(&self.outcomes);
        let problems = outcomes.iter().filter_map(|((hook, group), outcome)| {
            let failure = outcome.failure.as_ref()?;
            let (group, node, hook) = (group.clone(), node.to_owned(), format!("ha.hook_{hook}"));
            let (attempt_count, error) = (failure.attempt_count, short(&failure.error));
            Some(match failure.event {
                HookEvent::Gained => {
                    HaProblem::GainedHookFailed { group, node, hook, attempt_count, error }
                }
                HookEvent::Lost => {
                    HaProblem::LostHookFailed { group, node, hook, attempt_count, error }
                }
            })
        });
        problems.map(Diagnostic::from).collect()
    }

    pub(crate) fn write_metrics(&self, metrics: &mut Metrics) {
        let outcomes = lock(&self.outcomes);
        let mut family = metrics.family(families::HA_HOOK_FAILING);
        for ((hook, group), outcome) in outcomes.iter() {
            for event in [HookEvent::Gained, HookEvent::Lost] {
                let is_failing = outcome.failure.as_ref().is_some_and(|it| it.event == event);
                let labels = [("group", group.as_str()), ("hook", hook), ("event", event.as_str())];
                family.sample(&labels, u8::from(is_failing));
            }
        }
        let mut family = metrics.family(families::HA_HOOK_FAILURES_TOTAL);
        for ((hook, group), outcome) in outcomes.iter() {
            family.sample(&[("group", group), ("hook", hook)], outcome.failures_total);
        }
    }
}

/// Gives each group's worker the latest state, until the node stops.
async fn supervise(inner: Arc<Inner>, hook: Arc<dyn Hook>, timing: HookTiming) {
    let outcomes = &inner.hooks.outcomes;
    let mut states = BTreeMap::<String, watch::Sender<HookCall>>::new();
    let mut workers = JoinSet::new();
    let mut polls = interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            biased;
            () = inner.hooks.departed.cancelled() => return workers.shutdown().await,
            () = inner.stop.cancelled() => break,
            _ = polls.tick() => {}
        }
        let published = inner.published.load();
        for group in &published.groups {
            let reason = group.view.reason.map_or("", Reason::as_str);
            let state = states.get(&group.name);
            if group.owned_since.is_none() {
                state.inspect(|state| set_lost(state, reason));
                continue;
            }
            let call = HookCall {
                owned_since: group.owned_since,
                ..HookCall::new(HookEvent::Gained, &group.name, &group.held, reason)
            };
            match state {
                Some(state) if *state.borrow() == call => {}
                Some(state) => drop(state.send_replace(call)),
                None => {
                    let (state, calls) = watch::channel(call);
                    states.insert(group.name.clone(), state);
                    let (hook, outcomes) = (Arc::clone(&hook), Arc::clone(outcomes));
                    workers.spawn(Worker { hook, timing, outcomes }.run(calls));
                }
            }
        }
        // The worker of a group that was deleted ends once its last call has succeeded.
        states.retain(|name, state| {
            if published.groups.iter().any(|group| group.name == *name) {
                return true;
            }
            set_lost(state, Reason::Reconfigured.as_str());
            let (mut outcomes, key) = (lock(outcomes), (hook.name(), name.clone()));
            let completed = outcomes.get(&key).and_then(|outcome| outcome.completed.as_ref());
            let is_done = completed == Some(&*state.borrow());
            if is_done {
                outcomes.remove(&key);
            }
            !is_done
        });
        while workers.try_join_next().is_some() {}
    }
    states.into_values().for_each(|state| set_lost(&state, Reason::Shutdown.as_str()));
    let finished = async { while workers.join_next().await.is_some() {} };
    if timeout(STOP_LIMIT, finished).await.is_err() {
        tracing::warn!(
            hook = hook.name(),
            "terminating a failover hook because the node is shutting down"
        );
    }
    workers.shutdown().await;
}

fn set_lost(state: &watch::Sender<HookCall>, reason: &'static str) {
    state.send_if_modified(|call| {
        let was_owner = call.event == HookEvent::Gained;
        if was_owner {
            (call.event, call.reason) = (HookEvent::Lost, reason);
        }
        was_owner
    });
}

impl Worker {
    /// Runs until the sender is dropped and the last state has been tried once.
    async fn run(self, mut calls: watch::Receiver<HookCall>) {
        let mut retry = RETRY_MIN;
        loop {
            let call = calls.borrow_and_update().clone();
            let mut newer = calls.clone();
            let reversed = async { newer.wait_for(|it| it.event != call.event).await.is_ok() };
            // Abort an outdated run: a late `gained` would take the addresses from their new owner.
            let result = tokio::select! {
                result = timeout(self.timing.timeout, self.hook.call(&call)) => result,
                true = reversed => {
                    retry = RETRY_MIN;
                    continue;
                }
            };
            let timed_out = |_| Err(format!("timed out after {} s", self.timing.timeout.as_secs()));
            let result = result.unwrap_or_else(timed_out);
            let delay = match result {
                Ok(()) => self.timing.repeat_interval.filter(|_| call.event == HookEvent::Gained),
                Err(_) => Some(retry),
            };
            retry = if result.is_ok() { RETRY_MIN } else { (retry * 2).min(RETRY_MAX) };
            self.record(call, result);
            tokio::select! {
                biased;
                changed = calls.changed() => match changed {
                    Ok(()) => retry = RETRY_MIN,
                    Err(_) => return,
                },
                () = sleep(delay.unwrap_or_default()), if delay.is_some() => {}
            }
        }
    }

    fn record(&self, call: HookCall, result: Result<(), String>) {
        let (hook, group, event) = (self.hook.name(), call.group.clone(), call.event);
        let mut outcomes = lock(&self.outcomes);
        let outcome = outcomes.entry((hook, group.clone())).or_default();
        let previous = outcome.failure.take().filter(|failure| failure.event == event);
        match result {
            Ok(()) => {
                if outcome.completed.as_ref() != Some(&call) {
                    tracing::info!(hook, group, event = event.as_str(), "failover hook succeeded");
                }
                outcome.completed = Some(call);
            }
            Err(error) => {
                tracing::warn!(hook, group, event = event.as_str(), error, "failover hook failed");
                let attempt_count = previous.map_or(1, |failure| failure.attempt_count + 1);
                outcome.failure = Some(Failure { event, attempt_count, error });
                outcome.completed = None;
                outcome.failures_total += 1;
            }
        }
    }
}

fn lock(outcomes: &Mutex<Outcomes>) -> MutexGuard<'_, Outcomes> {
    outcomes.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
