//! Decides what one notifier sends, and when. It has no clock and does no I/O.
//!
//! ```text
//!             lasts group_wait_s              delivered             gone for group_wait_s
//! ──► waiting ──────────────────► attempted ─────────► sent ──┬──────────────────────────► recovery ──► forgotten
//!        │ gone: a blip               │                  ▲    │ repeat_interval_s             ▲
//!        ▼                            │                  └────┘ reminder                      │
//!    forgotten                        └───────────────────────────────────────────────────────┘
//! ```
//!
//! Invariant: what is due is derived from the state each time, so nothing piles up while a receiver is down. Every
//! problem that the receiver may have got is followed by its recovery.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::diagnostic::{Severity, Subject, transition_summary};
use ballast_model::notifier::{DeliveryError, NotifierStatus};
use ballast_model::spec::notifier::{NotifierEvent, NotifierSeverity};
use ballast_model::{Diagnostic, Kind, NotifierSpec};
use serde::{Deserialize, Serialize};

use crate::event::{Event, EventType, Outcome};
use crate::format::clip;
use crate::observation::{Observation, Owner, key_of};

mod alert;

use alert::{Alert, Pending};

/// The most problems that a notifier tracks. Half of the room is reserved for critical ones.
const ALERT_MAX_COUNT: usize = 500;
/// The same for one team, so that it cannot crowd out the others.
const TEAM_ALERT_MAX_COUNT: usize = 100;
/// The key and code of the alert that says that there is no room for others.
const OVERFLOW: &str = "notifier_overflow";
const FAILOVER_MAX_COUNT: usize = 100;
const RECOVERED_MAX_COUNT: usize = 50;
const FAILOVER_MAX_AGE_MS: u64 = DAY_MS;
const MESSAGE_MAX_BYTES: usize = 1_000;
/// The shortest time between two messages. DingTalk and WeCom accept 20 a minute.
const PAUSE_MIN_MS: u64 = 5_000;
const RETRY_MIN_MS: u64 = 2_000;
const RETRY_MAX_MS: u64 = 120_000;
/// The longest `Retry-After` that is honored.
const RETRY_AFTER_MAX_S: u64 = 600;
/// How long no node sends again while the outcome of an attempt is unknown. It exceeds the longest attempt.
const LEASE_MS: u64 = 30_000;
const DAY_MS: u64 = 86_400_000;

/// What one notifier has seen and sent. Times are on the ledger's clock.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Tracker {
    alerts: BTreeMap<String, Alert>,
    /// Each with the time at which it was seen, oldest first.
    failovers: Vec<(u64, Event)>,
    /// The keys of the latest recoveries that were delivered, each with its time, oldest first.
    recovered: Vec<(u64, String)>,
    owners: BTreeMap<String, Owner>,
    observed_at_ms: u64,
    not_before_ms: u64,
    is_silenced: bool,
    failure_count: u32,
    untracked_count: u64,
    lost_failover_count: u64,
    /// In ms since the Unix epoch.
    last_success_at_ms: Option<u64>,
    last_error: Option<DeliveryError>,
}

impl Tracker {
    /// Takes in the current status. Returns whether something changed that another sender would need to know.
    pub(crate) fn observe(
        &mut self,
        spec: &NotifierSpec,
        seen: &Observation,
        is_silenced: bool,
        now_ms: u64,
    ) -> bool {
        let elapsed_ms = now_ms.saturating_sub(self.observed_at_ms);
        (self.observed_at_ms, self.is_silenced) = (now_ms, is_silenced);
        let has_changed = self.observe_problems(spec, seen, elapsed_ms, now_ms)
            | self.observe_owners(spec, seen, now_ms);
        if is_silenced || !self.is_due(spec, now_ms) {
            self.failure_count = 0;
        }
        has_changed
    }

    /// The events to send now, at most `max_count`. Their outcome must be passed to [`Self::record`].
    pub(crate) fn take(
        &mut self,
        spec: &NotifierSpec,
        max_count: usize,
        now_ms: u64,
    ) -> Vec<Event> {
        if self.is_silenced || now_ms < self.not_before_ms || !self.is_due(spec, now_ms) {
            return Vec::new();
        }
        let ripe = self.pending(spec, now_ms).filter(Pending::is_ripe);
        let mut events: Vec<_> =
            ripe.map(|it| Event { kind: it.kind, ..it.event.clone() }).collect();
        events.sort_by_key(|it| (it.kind, it.severity != Severity::Critical, it.since_ms));
        events.truncate(max_count);
        for event in &mut events {
            if let Some(alert) = self.alerts.get_mut(&event.key) {
                alert.is_attempted = true;
                let first = alert.sent_message.get_or_insert_with(|| event.message.clone());
                if event.kind == EventType::Recovery {
                    event.message.clone_from(first);
                }
            }
        }
        self.not_before_ms = now_ms + LEASE_MS;
        events
    }

    /// Records the outcome of sending `events`. `at_ms` is the time since the Unix epoch.
    pub(crate) fn record(
        &mut self,
        spec: &NotifierSpec,
        (events, outcome): (&[Event], Outcome),
        at_ms: u64,
        now_ms: u64,
    ) {
        for event in events.iter().take(outcome.delivered_count) {
            self.mark_delivered(event, now_ms);
            (self.last_success_at_ms, self.lost_failover_count) = (Some(at_ms), 0);
        }
        let pause_ms = if let Some(error) = outcome.error {
            self.last_error = Some(error);
            self.failure_count = self.failure_count.saturating_add(1);
            (RETRY_MIN_MS << (self.failure_count - 1).min(16))
                .min(RETRY_MAX_MS)
                .max(outcome.retry_after_s.min(RETRY_AFTER_MAX_S) * 1_000)
        } else {
            self.failure_count = 0;
            let has_backlog = self.is_due(spec, now_ms);
            if has_backlog { PAUSE_MIN_MS } else { wait_ms(spec).max(PAUSE_MIN_MS) }
        };
        self.not_before_ms = now_ms + pause_ms;
    }

    /// Ends the backoff, because a change to the notifier may have fixed it.
    pub(crate) fn retry_now(&mut self) {
        if self.failure_count > 0 {
            self.not_before_ms = 0;
        }
    }

    /// Consecutive failed attempts.
    pub(crate) fn failure_count(&self) -> u32 {
        self.failure_count
    }

    /// Whether it has timers that are running.
    pub(crate) fn is_active(&self) -> bool {
        !self.alerts.is_empty() || !self.failovers.is_empty()
    }

    /// Adds what another sender did at the same time, so that its problems get their recoveries too.
    pub(crate) fn merge(&mut self, mut other: Self) {
        // A node that could reach neither the receiver nor its peers has seen only itself take the groups over.
        match (self.failure_count > 0, other.failure_count > 0) {
            (true, false) => (self.failovers, self.observed_at_ms) = (Vec::new(), 0),
            (false, true) => (other.failovers, other.observed_at_ms) = (Vec::new(), 0),
            _ => {}
        }
        for (key, theirs) in other.alerts {
            if let Some(ours) = self.alerts.get_mut(&key) {
                ours.is_attempted |= theirs.is_attempted;
                ours.sent_at_ms = ours.sent_at_ms.max(theirs.sent_at_ms);
            } else if theirs.is_attempted && self.alerts.len() < ALERT_MAX_COUNT {
                self.alerts.insert(key, theirs);
            }
        }
        // One side has resolved what the other still sees, so the problem is sent again.
        for (at_ms, key) in self.recovered.iter().chain(&other.recovered) {
            if let Some(alert) = self.alerts.get_mut(key) {
                alert.sent_at_ms.take_if(|sent_at_ms| *sent_at_ms < *at_ms);
            }
        }
        for failover in other.failovers {
            if self.failovers.len() < FAILOVER_MAX_COUNT && !self.failovers.contains(&failover) {
                self.failovers.push(failover);
            }
        }
        if other.observed_at_ms > self.observed_at_ms {
            (self.owners, self.observed_at_ms) = (other.owners, other.observed_at_ms);
        }
        self.last_success_at_ms = self.last_success_at_ms.max(other.last_success_at_ms);
    }

    pub(crate) fn status(&self, name: &str, spec: &NotifierSpec, now_ms: u64) -> NotifierStatus {
        let pending = self.pending(spec, now_ms).filter(|it| it.kind != EventType::Reminder);
        NotifierStatus {
            name: name.to_owned(),
            silenced: self.is_silenced,
            open_count: self.alerts.values().filter(|it| it.sent_at_ms.is_some()).count() as u64,
            pending_count: pending.count() as u64,
            dropped_count: self.untracked_count + self.lost_failover_count,
            failure_count: self.failure_count,
            last_success_at_ms: self.last_success_at_ms,
            last_error: self.last_error.clone(),
        }
    }

    fn observe_problems(
        &mut self,
        spec: &NotifierSpec,
        seen: &Observation,
        elapsed_ms: u64,
        now_ms: u64,
    ) -> bool {
        let (mut present, mut has_changed) = (BTreeSet::new(), false);
        self.untracked_count = 0;
        let mut most_urgent = None;
        for (at, problem) in seen.problems.iter().enumerate() {
            let (key, team) = (key_of(problem), seen.teams.get(at).cloned().flatten());
            let is_sent = self.alerts.get(&key).is_some_and(|it| it.is_attempted);
            present.extend(self.credit_warning(spec, seen, (problem, team.as_ref()), elapsed_ms));
            let is_covered = || {
                seen.has_outage_behind(&problem.code, problem.resource.as_ref())
                    || self.is_fading(problem)
                    || seen.is_past(problem)
            };
            if !is_sent && is_covered() || !present.insert(key.clone()) {
                continue;
            }
            if let Some(alert) = self.alerts.get_mut(&key) {
                has_changed |=
                    alert.refresh(&problem.message, elapsed_ms, spec) | alert.spread(problem);
            } else if is_wanted(spec, problem.severity, problem.resource.as_ref()) {
                if self.has_room(problem.severity, team.as_ref()) {
                    let lasted_ms = self.lasted_before(problem);
                    self.alerts.insert(
                        key.clone(),
                        Alert { team, lasted_ms, ..Alert::new(key, problem, seen.at_ms) },
                    );
                } else {
                    self.untracked_count += 1;
                    most_urgent.get_or_insert(problem.severity);
                }
            }
        }
        if let Some(severity) = most_urgent {
            let message = format!(
                "{} more problems are not sent, because there are too many; see ballastctl status",
                self.untracked_count
            );
            let overflow = Diagnostic {
                code: OVERFLOW.to_owned(),
                severity,
                ..Diagnostic::text_only(&message)
            };
            let new = || Alert::new(OVERFLOW.to_owned(), &overflow, seen.at_ms);
            has_changed |= self
                .alerts
                .entry(OVERFLOW.to_owned())
                .or_insert_with(new)
                .refresh(&message, elapsed_ms, spec);
            present.insert(OVERFLOW.to_owned());
        }
        self.alerts.retain(|key, alert| {
            if present.contains(key) {
                return true;
            }
            if !alert.is_attempted {
                alert.lasted_ms = alert.lasted_ms.saturating_sub(elapsed_ms / 2);
                alert.gone_at_ms = Some(now_ms);
                return alert.lasted_ms > 0;
            }
            let resource = alert.event.resource.as_ref();
            if seen.fails_again(&alert.event.code, resource) {
                has_changed |= alert.gone_at_ms.take().is_some();
                alert.is_untested = seen.is_untested(&alert.event.code, resource);
                return true;
            }
            alert.is_untested = alert.gone_at_ms.is_none()
                && seen.is_untested(&alert.event.code, resource)
                && !seen.fails_mostly(&alert.event.code, resource);
            if alert.is_untested
                || !seen.covers(resource)
                || alert.gone_at_ms.is_none() && seen.may_hide(&alert.affected)
                // It compares two nodes, and the better one may be the one that is silent.
                || alert.event.code == "pool_fails_on_node" && !seen.silent_nodes.is_empty()
                || seen.has_outage_behind(&alert.event.code, resource)
                || seen.fails_mostly(&alert.event.code, resource)
            {
                return true;
            }
            has_changed |= alert.gone_at_ms.is_none();
            let gone_ms = now_ms.saturating_sub(*alert.gone_at_ms.get_or_insert(now_ms));
            let is_kept = spec.sends(NotifierEvent::Recoveries) || gone_ms < wait_ms(spec);
            has_changed |= !is_kept;
            is_kept
        });
        has_changed
    }

    /// For an outage that a pool causes, how long that pool's requests had already failed without being sent.
    fn lasted_before(&self, problem: &Diagnostic) -> u64 {
        let Some(pool) =
            problem.parameters.get("cause").and_then(|it| it["parameters"]["pool"].as_str())
        else {
            return 0;
        };
        let waiting =
            self.alerts.values().filter(|it| !it.is_attempted && it.event.code == "pool_failing");
        let mut of_pool =
            waiting.filter(|it| it.event.resource.as_ref().is_some_and(|it| it.name == pool));
        of_pool.next().map_or(0, |it| it.lasted_ms)
    }

    /// Counts the time for which a site or virtual server is failing toward the wait of its warning. In a crash loop the two
    /// alternate, and neither lasts. Returns the key of that warning, which is sent only once it is present itself.
    fn credit_warning(
        &mut self,
        spec: &NotifierSpec,
        seen: &Observation,
        (problem, team): (&Diagnostic, Option<&String>),
        elapsed_ms: u64,
    ) -> Option<String> {
        let kind = problem
            .code
            .strip_suffix("_failing")
            .filter(|it| ["site", "virtual_server"].contains(it))?;
        let warning = Diagnostic {
            code: format!("{kind}_degraded"),
            severity: Severity::Warning,
            ..problem.clone()
        };
        let (key, resource) = (key_of(&warning), problem.resource.as_ref());
        if !is_wanted(spec, warning.severity, resource)
            || self.alerts.get(&key).is_some_and(|it| it.is_attempted)
        {
            return None;
        }
        let is_told = self.alerts.values().filter(|it| it.is_attempted).any(|it| {
            let other = it.event.resource.as_ref();
            it.event.severity == Severity::Critical
                && (other == resource || seen.is_caused_by(resource, other))
        });
        if is_told || !self.alerts.contains_key(&key) && !self.has_room(warning.severity, team) {
            self.alerts.remove(&key);
            return None;
        }
        let new = || Alert { team: team.cloned(), ..Alert::new(key.clone(), &warning, seen.at_ms) };
        let alert = self.alerts.entry(key.clone()).or_insert_with(new);
        alert.refresh(&warning.message, elapsed_ms, spec);
        alert.gone_at_ms = Some(self.observed_at_ms);
        Some(key)
    }

    /// Whether a warning of failing requests follows a critical problem whose recovery has not been sent yet. The old
    /// failures still count for up to a minute.
    fn is_fading(&self, problem: &Diagnostic) -> bool {
        let Some(kind) = problem.code.strip_suffix("_degraded") else { return false };
        self.alerts.values().any(|it| {
            it.is_attempted
                && it.event.resource == problem.resource
                && it.event.code.strip_suffix("_failing") == Some(kind)
        })
    }

    fn has_room(&self, severity: Severity, team: Option<&String>) -> bool {
        let share = if severity == Severity::Critical { 1 } else { 2 };
        let of_team = || self.alerts.values().filter(|it| it.team.as_ref() == team).count();
        self.alerts.len() < ALERT_MAX_COUNT / share
            && (team.is_none() || of_team() < TEAM_ALERT_MAX_COUNT / share)
    }

    fn observe_owners(&mut self, spec: &NotifierSpec, seen: &Observation, now_ms: u64) -> bool {
        let mut has_changed = false;
        self.owners.retain(|group, _| seen.owners.contains_key(group));
        for (group, owners) in &seen.owners {
            // Without exactly one owner, the status has a problem of its own.
            let [owner] = &owners[..] else { continue };
            let previous = self.owners.insert(group.clone(), owner.clone());
            has_changed |= previous.as_ref().is_none_or(|it| {
                (&it.node, it.transitions_total) != (&owner.node, owner.transitions_total)
            });
            let event = previous.and_then(|it| failover(group, &it, owner, seen.at_ms));
            let is_sent = spec.sends(NotifierEvent::Failovers) && !self.is_silenced;
            self.failovers.extend(event.filter(|_| is_sent).map(|it| (now_ms, it)));
        }
        let count = self.failovers.len();
        self.failovers.drain(..count.saturating_sub(FAILOVER_MAX_COUNT));
        self.failovers.retain(|(at_ms, _)| now_ms.saturating_sub(*at_ms) < FAILOVER_MAX_AGE_MS);
        self.lost_failover_count += (count - self.failovers.len()) as u64;
        has_changed
    }

    fn pending<'a>(
        &'a self,
        spec: &'a NotifierSpec,
        now_ms: u64,
    ) -> impl Iterator<Item = Pending<'a>> {
        let failovers = self.failovers.iter().map(move |(at_ms, event)| Pending {
            kind: EventType::Failover,
            event,
            waited_ms: now_ms.saturating_sub(*at_ms),
            wait_ms: wait_ms(spec),
        });
        self.alerts.values().filter_map(move |it| it.pending(spec, now_ms)).chain(failovers)
    }

    fn is_due(&self, spec: &NotifierSpec, now_ms: u64) -> bool {
        self.pending(spec, now_ms).any(|it| it.waited_ms >= it.wait_ms)
    }

    fn mark_delivered(&mut self, event: &Event, now_ms: u64) {
        if event.kind == EventType::Failover {
            self.failovers.retain(|(_, it)| it.key != event.key);
        } else if event.kind == EventType::Recovery {
            // If the problem has returned in the meantime, the next observation finds it as a new one.
            self.alerts.remove(&event.key);
            self.recovered.push((now_ms, event.key.clone()));
            self.recovered.drain(..self.recovered.len().saturating_sub(RECOVERED_MAX_COUNT));
        } else if let Some(alert) = self.alerts.get_mut(&event.key) {
            alert.sent_at_ms = Some(now_ms);
        }
    }
}

fn wait_ms(spec: &NotifierSpec) -> u64 {
    u64::from(spec.group_wait_s) * 1_000
}

fn is_certificate(resource: Option<&Subject>) -> bool {
    resource.is_some_and(|it| it.kind == Kind::Certificate.singular())
}

fn is_wanted(spec: &NotifierSpec, severity: Severity, resource: Option<&Subject>) -> bool {
    let event = match is_certificate(resource) {
        true => NotifierEvent::Certificates,
        false => NotifierEvent::Problems,
    };
    let is_severe_enough = match severity {
        Severity::Critical => true,
        Severity::Warning => spec.min_severity != NotifierSeverity::Critical,
        Severity::Info => spec.min_severity == NotifierSeverity::Info,
    };
    spec.sends(event) && is_severe_enough
}

/// The failover between two observations, if there was one.
fn failover(group: &str, previous: &Owner, owner: &Owner, at_ms: u64) -> Option<Event> {
    let (node, reason) = (&owner.node, transition_summary(&owner.reason).unwrap_or(&owner.reason));
    let message = if previous.node != *node {
        format!("traffic group {group} moved from {} to {node}: {reason}", previous.node)
    } else if previous.started_at_ms == owner.started_at_ms
        && owner.transitions_total > previous.transitions_total.saturating_add(1)
    {
        format!("traffic group {group} left {node} and returned: {reason}")
    } else {
        return None;
    };
    Some(Event {
        kind: EventType::Failover,
        key: format!("failover {group} {at_ms}"),
        code: "failover".to_owned(),
        severity: Severity::Warning,
        resource: Some(Subject::new(Kind::TrafficGroup, group).on(node)),
        message: clip(&message, MESSAGE_MAX_BYTES),
        since_ms: at_ms,
    })
}

#[cfg(test)]
pub(crate) mod tests;
