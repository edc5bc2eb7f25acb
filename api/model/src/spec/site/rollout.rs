//! Rollouts: automatic canary releases, which move a site or route to another pool in steps (ADR 43).
//!
//! ```text
//! preparing ──► running ◄──► paused
//!                  ├───────────┴──► rolled_back, aborted ──► finished
//!                  └──► promoted ─────────────────────────────┘
//! ```
//!
//! Invariant: until a rollout is finished, its site or route names the canary if it is promoted, and otherwise the
//! stable pool.

use super::SiteSpec;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::{Action, Split, SplitPool, StableBy};

/// What a rollout does, and the limits that its canary must stay within.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct RolloutSettings {
    /// Name of the pool with the new version (the canary).
    pub pool: String,
    /// Name of the route to move. If omitted, the site's own pool is replaced.
    pub route: Option<String>,
    /// The canary's share of the traffic at each step, in percent and in ascending order. After the last step, it gets
    /// all traffic.
    #[field(default = vec![10, 25, 50], count = 1..=20, range = 1..=99)]
    pub steps: Vec<u8>,
    /// Minimum duration of a step, in seconds. A step lasts longer if there is too little traffic to compare the pools.
    #[field(default = 300, range = 1..=86_400)]
    pub step_s: u32,
    /// How far the canary's error rate may exceed the stable pool's, in percentage points.
    #[field(default = 1.0, range = 0.01..=50.0)]
    pub max_error_increase_percent: f64,
    /// How far the canary's average response time may exceed the stable pool's, in percent.
    #[field(default = 50, range = 5..=10_000)]
    pub max_latency_increase_percent: u32,
    /// Key that keeps a client on one pool. If omitted, clients without session persistence are assigned for each request.
    pub stable_by: Option<StableBy>,
}

/// An automatic canary release of a site or route.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Rollout {
    /// What was requested.
    pub settings: RolloutSettings,
    /// Name of the pool that served the requests before the rollout.
    pub stable_pool: String,
    /// The current state.
    pub state: RolloutState,
    /// The current or last step, as an index into `steps`.
    pub step: u8,
    /// When it was started, in ms since the Unix epoch.
    pub started_at_ms: Option<u64>,
    /// When the state or step last changed, in ms since the Unix epoch. It increases with every change.
    #[field(range = 0..=1 << 53)]
    pub changed_at_ms: u64,
    /// The measurements that led to the last automatic change. `GET /sites/{name}/rollout` has those of the current step.
    pub comparison: Option<PoolComparison>,
}

/// The state of a rollout.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutState {
    /// It waits until every node finds an available member in the canary, which gets no traffic yet.
    Preparing,
    /// The canary gets the share of the current step.
    Running,
    /// It stays at the current step. A canary that exceeds a limit is still rolled back.
    Paused,
    /// The canary gets all new clients. Existing sessions stay in the stable pool.
    Promoted,
    /// The canary has exceeded a limit, and gets no traffic.
    RolledBack,
    /// A user has ended the rollout, and the canary gets no traffic.
    Aborted,
    /// A user has closed the rollout, and it no longer affects the site.
    Finished,
}

/// What the two pools of a rollout served in the same period, on all nodes.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PoolComparison {
    /// Length of the period, in seconds.
    pub duration_s: u64,
    /// The stable pool.
    pub stable: PoolMeasurement,
    /// The canary.
    pub canary: PoolMeasurement,
    /// Whether a node had an available member in the stable pool, but none in the canary.
    #[field(omit_default)]
    pub is_canary_down: bool,
    /// Whether the canary's response time was clearly above its limit.
    #[field(omit_default)]
    pub is_canary_slow: bool,
}

/// What one pool of a rollout served.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PoolMeasurement {
    /// Requests that were served or that failed.
    pub request_count: u64,
    /// Requests that got a 5xx status or a gRPC server error, were cut short, or found no member.
    pub error_count: u64,
    /// Attempts that failed at a member, and were retried.
    #[field(omit_default)]
    pub retry_count: u64,
    /// Requests that got a 4xx status.
    pub client_error_count: u64,
    /// Requests that got a 3xx status.
    pub redirect_count: u64,
    /// Average time to the first byte of a response, in microseconds.
    pub average_us: u64,
}

/// The kind of response that a canary had too many of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    /// See [`PoolMeasurement::error_count`].
    Errors,
    /// Attempts that were retried.
    Retries,
    /// 4xx responses.
    ClientErrors,
    /// 3xx responses.
    Redirects,
}

/// What a user can do with a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutAction {
    /// Stays at the current step.
    Pause,
    /// Starts the current step again.
    Resume,
    /// Goes to the next step without a comparison.
    Advance,
    /// Returns all traffic to the stable pool.
    Abort,
    /// Closes a rollout that has ended. The site keeps its current pool.
    Finish,
}

impl RolloutAction {
    /// Every action.
    pub const ALL: [Self; 5] =
        [Self::Pause, Self::Resume, Self::Advance, Self::Abort, Self::Finish];

    /// The last segment of its route.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Advance => "advance",
            Self::Abort => "abort",
            Self::Finish => "finish",
        }
    }

    /// Whether it applies to a rollout in `state`.
    pub fn applies_to(self, state: RolloutState) -> bool {
        match self {
            Self::Pause => state == RolloutState::Running,
            Self::Resume => state == RolloutState::Paused,
            Self::Advance => matches!(state, RolloutState::Running | RolloutState::Paused),
            Self::Abort => state.uses_both_pools(),
            Self::Finish => !state.is_active() && state != RolloutState::Finished,
        }
    }
}

impl RolloutState {
    /// Whether the rollout has not ended yet.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Preparing | Self::Running | Self::Paused)
    }

    fn uses_both_pools(self) -> bool {
        self.is_active() || self == Self::Promoted
    }
}

impl PoolMeasurement {
    /// The kind whose share exceeds that in `stable` the most, as a multiple of its default limit.
    pub fn excess_over(&self, stable: &Self) -> Excess {
        let shares = |it: &Self| {
            let [errors, client_errors, redirects] = it.percents();
            let retries = 100.0 * it.retry_count as f64 / it.request_count.max(1) as f64;
            [redirects / 25.0, client_errors / 10.0, retries, errors]
        };
        let (own, others) = (shares(self), shares(stable));
        let kinds = [Excess::Redirects, Excess::ClientErrors, Excess::Retries, Excess::Errors];
        let increases = (0..kinds.len()).map(|it| (own[it] - others[it], kinds[it]));
        increases.max_by(|a, b| a.0.total_cmp(&b.0)).map_or(Excess::Errors, |it| it.1)
    }

    /// The shares of the errors, of the 4xx responses and of the 3xx responses, in percent.
    pub fn percents(&self) -> [f64; 3] {
        let counts = [self.error_count, self.client_error_count, self.redirect_count];
        counts.map(|it| 100.0 * it as f64 / self.request_count.max(1) as f64)
    }
}

impl RolloutSettings {
    /// A rollout to `pool` with default settings.
    pub fn new(pool: impl Into<String>) -> Self {
        Self {
            pool: pool.into(),
            route: None,
            steps: Self::default_steps(),
            step_s: Self::default_step_s(),
            max_error_increase_percent: Self::default_max_error_increase_percent(),
            max_latency_increase_percent: Self::default_max_latency_increase_percent(),
            stable_by: None,
        }
    }

    /// Reports the fields that are invalid.
    pub fn validate(&self, errors: &mut FieldErrors) {
        crate::base::settings::Settings::check_limits(self, errors);
        self.check_rules(errors);
    }

    pub(super) fn check_rules(&self, errors: &mut FieldErrors) {
        errors.require(self.steps.is_sorted_by(|a, b| a < b), "steps", "out_of_order", || {
            message!("rollout.steps_not_ascending", "must be in ascending order")
        });
        StableBy::validate(self.stable_by.as_ref(), errors);
    }
}

impl Rollout {
    /// A rollout that has not sent traffic to its canary yet.
    pub fn new(settings: RolloutSettings, stable_pool: impl Into<String>) -> Self {
        let (stable_pool, state) = (stable_pool.into(), RolloutState::Preparing);
        Self {
            settings,
            stable_pool,
            state,
            step: 0,
            started_at_ms: None,
            changed_at_ms: 0,
            comparison: None,
        }
    }

    /// The share of new clients that the rollout sends to its canary.
    pub fn percent(&self) -> u8 {
        match self.state {
            RolloutState::Running | RolloutState::Paused => {
                self.settings.steps.get(usize::from(self.step)).copied().unwrap_or(0)
            }
            RolloutState::Promoted => 100,
            _ => 0,
        }
    }

    /// The rollout in another state.
    #[must_use]
    pub fn with_state(self, state: RolloutState) -> Self {
        Self { state, ..self }
    }

    /// The rollout at its next step, or promoted after the last one.
    #[must_use]
    pub fn advanced(self) -> Self {
        match self.state {
            RolloutState::Preparing => self.with_state(RolloutState::Running),
            _ if usize::from(self.step) + 1 < self.settings.steps.len() => {
                Self { step: self.step.saturating_add(1), ..self }
            }
            _ => self.with_state(RolloutState::Promoted),
        }
    }

    /// The action that replaces the target's. The canary is first, so that a larger share moves no client back.
    pub(super) fn split(&self) -> Option<Action> {
        let share = |pool: &String, percent| SplitPool { pool: pool.clone(), percent };
        let percent = self.percent().min(100);
        self.state.uses_both_pools().then(|| {
            let pools =
                vec![share(&self.settings.pool, percent), share(&self.stable_pool, 100 - percent)];
            Action::Split(Split { pools, stable_by: self.settings.stable_by.clone() })
        })
    }

    /// The pools that it needs, each with its JSON pointer.
    pub(super) fn pools(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let both = [("/settings/pool", &self.settings.pool), ("/stable_pool", &self.stable_pool)];
        both.into_iter().filter(|_| self.state.uses_both_pools())
    }

    /// The pool that the site or route names in this state.
    fn named_pool(&self) -> &String {
        if self.state == RolloutState::Promoted { &self.settings.pool } else { &self.stable_pool }
    }
}

impl SiteSpec {
    /// The pool of `route`, or the site's own. None if there is no such route, or if it does not name one pool.
    pub fn pool_of(&self, route: Option<&str>) -> Option<&String> {
        let Some(name) = route else { return Some(&self.pool).filter(|it| !it.is_empty()) };
        match &self.routes.iter().find(|it| it.name == name)?.action {
            Action::Pool(pool) => Some(pool),
            _ => None,
        }
    }

    /// Starts or changes the rollout. Its target gets the pool that the new state calls for.
    pub fn set_rollout(&mut self, mut rollout: Rollout, now_ms: u64) {
        let previous_ms = self.rollout.as_ref().map_or(0, |it| it.changed_at_ms);
        rollout.changed_at_ms = now_ms.max(previous_ms.saturating_add(1));
        rollout.started_at_ms.get_or_insert(rollout.changed_at_ms);
        self.attach(Box::new(rollout));
    }

    /// Whether this document names the pool that the promoted rollout of `stored` has replaced.
    pub(crate) fn predates_promotion(&self, stored: &Self) -> bool {
        stored.rollout.as_ref().is_some_and(|it| {
            it.state == RolloutState::Promoted
                && self.rollout.as_ref().is_none_or(|own| own.changed_at_ms <= it.changed_at_ms)
                && self.pool_of(it.settings.route.as_deref()) == Some(&it.stable_pool)
        })
    }

    /// Keeps the stored rollout, unless this document has a newer one or has moved the target to another pool.
    pub(super) fn inherit_rollout(&mut self, site: Option<&Self>) {
        if let Some(site) = site {
            self.update_outdated_pool(site);
        }
        let stored = site.and_then(|it| it.rollout.as_deref());
        let given = self.rollout.take();
        let is_given = given.is_some();
        let newer =
            given.filter(|it| stored.is_none_or(|old| it.changed_at_ms > old.changed_at_ms));
        let Some(rollout) = newer.or_else(|| stored.cloned().map(Box::new)) else { return };
        // A document that was read from the API names the promoted pool too. Only a file that does has caught up.
        let fits = |pool: &String| {
            *pool == rollout.stable_pool || (is_given && pool == rollout.named_pool())
        };
        if rollout.state == RolloutState::Finished
            || self.pool_of(rollout.settings.route.as_deref()).is_some_and(fits)
        {
            self.attach(rollout);
        }
    }

    /// A copy from before the rollout's last change, such as the one that a confirmed commit restores, names the pool of
    /// that time. Nobody has chosen that pool, so it must not undo an abort or a promotion.
    fn update_outdated_pool(&mut self, stored: &Self) {
        let (Some(old), Some(new)) = (&self.rollout, &stored.rollout) else { return };
        let route = new.settings.route.as_deref();
        let is_outdated = old.changed_at_ms < new.changed_at_ms
            && old.state != RolloutState::Finished
            && (&old.settings.route, &old.stable_pool) == (&new.settings.route, &new.stable_pool)
            && self.pool_of(route) == Some(old.named_pool());
        if let Some(pool) = stored.pool_of(route).filter(|_| is_outdated) {
            self.set_pool(route, pool.clone());
        }
    }

    fn attach(&mut self, rollout: Box<Rollout>) {
        if rollout.state != RolloutState::Finished {
            self.set_pool(rollout.settings.route.as_deref(), rollout.named_pool().clone());
        }
        self.rollout = Some(rollout);
    }

    fn set_pool(&mut self, route: Option<&str>, pool: String) {
        match route {
            None => self.pool = pool,
            Some(name) => {
                if let Some(route) = self.routes.iter_mut().find(|it| it.name == name) {
                    route.action = Action::Pool(pool);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
