//! Turns probe results into health: a member changes sides only after enough results in a row.
//!
//! ```text
//!              one success                  `fall` failures in a row
//!   Checking ───────────────► Up ─────────────────────────────────► Down
//!      │                       ▲                                     ▲ │
//!      │                       └─────────────────────────────────────┼─┘
//!      │                           `rise` successes in a row         │
//!      └─────────────────────────────────────────────────────────────┘
//!              one failure
//! ```
//!
//! Invariant: the number of results in a row against the present side is below what changes it.
//! A member that takes no traffic yet is decided by its first probe: waiting would help nobody. The exception
//! is a member that is re-enabled, which needs `rise` successes: it may have been redeployed.

use ballast_model::Diagnostic;
use ballast_model::diagnostic::{MemberProblem, Subject};
use ballast_model::status::Health;

use crate::member::HealthReport;

/// How many results in a row change a member's side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthSettings {
    /// Successes that bring it up; at least 1.
    pub rise: u32,
    /// Failures that take it down; at least 1.
    pub fall: u32,
}

/// What one probe found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// Whether the member answered as it should.
    pub passed: bool,
    /// What happened, as `HTTP 503 after 12 ms; expected 200-399`.
    pub facts: String,
    /// The same for programs, where the member did not.
    pub failure: Option<Box<Diagnostic>>,
    /// How long it took, in µs.
    pub took_us: u64,
}

/// A change of sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    /// What the member was.
    pub from: Health,
    /// What it is now.
    pub to: Health,
}

/// The health of a member as one monitor sees it.
#[derive(Clone, Debug)]
pub struct HealthMachine {
    settings: HealthSettings,
    health: Health,
    since_ms: u64,
    last: Option<Probe>,
    /// Results in a row that were like the last one, itself included.
    run_count: u32,
    /// Whether the last result was taken at its word.
    is_decided: bool,
    /// Whether leaving [`Health::Checking`] for [`Health::Up`] takes `rise` successes.
    is_recheck: bool,
}

impl HealthMachine {
    /// A machine that starts from `health`: [`Health::Checking`] for a new member,
    /// [`Health::Up`] where the member takes traffic already.
    pub fn new(settings: HealthSettings, health: Health, now_ms: u64) -> Self {
        let health = if health == Health::Unmonitored { Health::Up } else { health };
        Self {
            settings,
            health,
            since_ms: now_ms,
            last: None,
            run_count: 0,
            is_decided: false,
            is_recheck: false,
        }
    }

    /// A machine for a member that was re-enabled: `rise` successes bring it up, one failure takes it down.
    pub fn rechecking(settings: HealthSettings, now_ms: u64) -> Self {
        Self { is_recheck: true, ..Self::new(settings, Health::Checking, now_ms) }
    }

    /// What the monitor holds of the member.
    pub fn health(&self) -> Health {
        self.health
    }

    /// Takes in what a probe found; returns the change of sides, if it makes one.
    pub fn observe(&mut self, probe: Probe, now_ms: u64) -> Option<Transition> {
        let is_like_last = self.last.as_ref().is_some_and(|last| last.passed == probe.passed);
        self.run_count = if is_like_last { self.run_count.saturating_add(1) } else { 1 };
        self.last = Some(probe);
        self.is_decided = false;
        if self.against_count() < self.needed() {
            return None;
        }
        let from = self.health;
        self.health =
            if from == Health::Up || self.last_failed() { Health::Down } else { Health::Up };
        self.since_ms = now_ms;
        Some(Transition { from, to: self.health })
    }

    /// Begins with a member that takes traffic, where nothing was found of it yet: one bad result does not
    /// end that.
    pub fn assume_up(&mut self, now_ms: u64) {
        if self.health == Health::Checking {
            self.health = Health::Up;
            self.since_ms = now_ms;
        }
    }

    /// Takes what was found at its word, whatever came before.
    pub fn decide(&mut self, probe: Probe, now_ms: u64) {
        let to = if probe.passed { Health::Up } else { Health::Down };
        if self.health != to {
            self.health = to;
            self.since_ms = now_ms;
        }
        self.last = Some(probe);
        self.is_decided = true;
        self.run_count = 0;
    }

    /// Changes how many results it takes; the next result is judged by that.
    pub fn set_settings(&mut self, settings: HealthSettings) {
        self.settings = settings;
        if self.against_count() >= self.needed() {
            self.run_count = self.needed() - 1;
        }
    }

    /// What it holds, and why.
    pub fn report(&self) -> HealthReport {
        HealthReport {
            health: self.health,
            reason: self.reason(),
            failure: self.failure(),
            since_ms: self.since_ms,
            last_probe_us: self.last.as_ref().map(|probe| probe.took_us),
        }
    }

    /// Checks what must always hold.
    ///
    /// # Errors
    /// A sentence on what does not.
    pub fn check_invariants(&self) -> Result<(), String> {
        if self.against_count() >= self.needed() {
            return Err(format!(
                "{} consecutive results should have changed the health state",
                self.against_count()
            ));
        }
        if self.last.is_some() && self.health == Health::Checking && !self.is_recheck {
            return Err("the state is still checking after a completed health check".to_owned());
        }
        Ok(())
    }

    /// Whether the last probe failed.
    pub fn last_failed(&self) -> bool {
        self.last.as_ref().is_some_and(|last| !last.passed)
    }

    /// Results in a row against the present side.
    fn against_count(&self) -> u32 {
        let against = match (&self.last, self.health) {
            (None, _) => false,
            (Some(_), Health::Checking) => true,
            (Some(last), Health::Down) => last.passed,
            (Some(last), Health::Unmonitored | Health::Up) => !last.passed,
        };
        if against { self.run_count } else { 0 }
    }

    /// Results in a row that change the present side.
    fn needed(&self) -> u32 {
        match self.health {
            Health::Checking if !self.is_recheck || self.last_failed() => 1,
            Health::Checking | Health::Down => self.settings.rise.max(1),
            Health::Unmonitored | Health::Up => self.settings.fall.max(1),
        }
    }

    /// What has failed, or that the member has to pass more checks.
    fn failure(&self) -> Option<Box<Diagnostic>> {
        let last = self.last.as_ref()?;
        let is_recovering = last.passed && self.health == Health::Down;
        last.failure.clone().or_else(|| {
            let (passed_count, needed_count) = (self.run_count, self.settings.rise);
            let problem = MemberProblem::Recovering { passed_count, needed_count };
            is_recovering.then(|| Box::new(problem.into()))
        })
    }

    fn reason(&self) -> String {
        let Some(Probe { facts, passed, .. }) = &self.last else {
            return WAITING.to_owned();
        };
        if self.is_decided {
            return facts.clone();
        }
        let HealthSettings { rise, fall } = self.settings;
        match (self.health, passed, self.run_count) {
            (Health::Checking | Health::Down, true, passed) => {
                format!("{facts}; {passed} of {rise} checks passed")
            }
            (Health::Down, false, 1) if fall > 1 => format!("{facts}; the first check failed"),
            (_, false, failed) => format!("{facts}; {} of {fall} checks failed", failed.min(fall)),
            (_, true, _) => facts.clone(),
        }
    }
}

impl HealthReport {
    /// The reason for programs: the code and the facts of what has failed; none where nothing has.
    pub fn diagnostic(&self, pool: &str, member: &str) -> Option<Box<Diagnostic>> {
        let mut diagnostic = self.failure.clone()?;
        diagnostic.resource = Some(Subject::member(pool, member));
        diagnostic.message.clone_from(&self.reason);
        Some(diagnostic)
    }
}

/// The reason while no probe has ended.
pub(crate) const WAITING: &str = "waiting for the first health check";

/// The health of a member with several monitors: up while all say so, and not down for a monitor
/// that was added a moment ago and has said nothing yet.
///
/// `previous` is what was held of the member before; `monitors` are named.
pub fn combine(
    previous: &HealthReport,
    monitors: &[(&str, &HealthMachine)],
    now_ms: u64,
) -> HealthReport {
    let several = monitors.len() > 1;
    let find = |health| monitors.iter().find(|(_, machine)| machine.health() == health);
    let (health, decisive) = if let Some(down) = find(Health::Down) {
        (Health::Down, Some(down))
    } else if let Some(checking) = find(Health::Checking) {
        match previous.health {
            Health::Unmonitored | Health::Up => (Health::Up, find(Health::Up).or(Some(checking))),
            Health::Checking | Health::Down => (Health::Checking, Some(checking)),
        }
    } else {
        (Health::Up, monitors.iter().find(|(_, machine)| machine.last_failed()).or(monitors.last()))
    };
    let (name, mut report) =
        decisive.map(|(name, machine)| (*name, machine.report())).unwrap_or_default();
    if let Some(failure) = &mut report.failure {
        failure.set_monitor(name);
    }
    if several || report.failure.is_some() {
        report.reason = format!("monitor {name}: {}", report.reason);
    }
    HealthReport {
        health,
        reason: report.reason,
        failure: report.failure,
        since_ms: if health == previous.health { previous.since_ms } else { now_ms },
        last_probe_us: report.last_probe_us,
    }
}

/// Why a member of `pool` is not checked.
pub fn unmonitored_reason(pool: &ballast_model::PoolSpec) -> &'static str {
    match pool.monitors.is_empty() {
        true => "the pool has no monitor",
        false => "the member opts out of the pool's monitors",
    }
}

#[cfg(test)]
mod tests;
