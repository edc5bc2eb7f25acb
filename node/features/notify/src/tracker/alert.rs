//! One problem of a notifier, from its first sighting to its recovery.

use std::collections::BTreeSet;

use ballast_model::diagnostic::Severity;
use ballast_model::spec::notifier::NotifierEvent;
use ballast_model::{Diagnostic, NotifierSpec};
use serde::{Deserialize, Serialize};

use super::{DAY_MS, MESSAGE_MAX_BYTES, is_certificate, is_wanted, wait_ms};
use crate::event::{Event, EventType};
use crate::format::clip;

/// An outage that has spread this far is not sent again for further sites.
const AFFECTED_MAX_COUNT: usize = 32;

/// A problem that exists, or whose recovery is still to be sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Alert {
    pub(super) event: Event,
    /// The text that was first sent, which the recovery repeats. The last text often describes a half-recovered state.
    pub(super) sent_message: Option<String>,
    pub(super) team: Option<String>,
    /// The time for which it was present, minus half the time for which it was absent. A problem that flaps is therefore
    /// sent if it is present more than a third of the time.
    pub(super) lasted_ms: u64,
    pub(super) gone_at_ms: Option<u64>,
    /// Whether the status no longer lists it, but no request has shown that it is over. It gets no reminders then.
    #[serde(default)]
    pub(super) is_untested: bool,
    /// The sites and virtual servers that an outage has named so far.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) affected: BTreeSet<String>,
    pub(super) is_attempted: bool,
    pub(super) sent_at_ms: Option<u64>,
}

/// An event that is not sent yet, and its progress toward the wait after which it is due.
pub(super) struct Pending<'a> {
    pub(super) kind: EventType,
    pub(super) event: &'a Event,
    pub(super) waited_ms: u64,
    pub(super) wait_ms: u64,
}

impl Alert {
    pub(super) fn new(key: String, problem: &Diagnostic, since_ms: u64) -> Self {
        let event = Event {
            kind: EventType::Problem,
            key,
            code: problem.code.clone(),
            severity: problem.severity,
            resource: problem.resource.clone(),
            message: clip(&problem.message, MESSAGE_MAX_BYTES),
            since_ms,
        };
        Self {
            event,
            sent_message: None,
            team: None,
            lasted_ms: 0,
            gone_at_ms: None,
            is_untested: false,
            affected: BTreeSet::new(),
            is_attempted: false,
            sent_at_ms: None,
        }
    }

    /// Has a problem sent again if it has spread to another site or virtual server, or has become critical. Returns whether that is so.
    pub(super) fn spread(&mut self, problem: &Diagnostic) -> bool {
        let lists = ["sites", "virtual_servers"]
            .into_iter()
            .filter_map(|it| problem.parameters.get(it)?.as_array());
        let count = self.affected.len();
        for name in lists.flatten().filter_map(|it| it.as_str()) {
            if self.affected.len() < AFFECTED_MAX_COUNT && !self.affected.contains(name) {
                self.affected.insert(name.to_owned());
            }
        }
        let is_worse = problem.severity == Severity::Critical
            && std::mem::replace(&mut self.event.severity, problem.severity) != problem.severity;
        // An older sender has recorded no names.
        let is_wider = count > 0 && self.affected.len() > count;
        let has_spread = (is_worse || is_wider) && self.sent_at_ms.take().is_some();
        self.lasted_ms = if has_spread { 0 } else { self.lasted_ms };
        has_spread
    }

    /// Notes that the problem is present. Returns whether a recovery is thereby canceled.
    pub(super) fn refresh(&mut self, message: &str, elapsed_ms: u64, spec: &NotifierSpec) -> bool {
        (self.event.message, self.is_untested) = (clip(message, MESSAGE_MAX_BYTES), false);
        self.lasted_ms = (self.lasted_ms + elapsed_ms).min(wait_ms(spec));
        self.gone_at_ms.take().is_some() && self.is_attempted
    }

    pub(super) fn pending(&self, spec: &NotifierSpec, now_ms: u64) -> Option<Pending<'_>> {
        let (event, resource) = (&self.event, self.event.resource.as_ref());
        let (kind, waited_ms, wait_ms) = match (self.gone_at_ms, self.sent_at_ms) {
            (Some(at_ms), _) if self.is_attempted && spec.sends(NotifierEvent::Recoveries) => {
                (EventType::Recovery, now_ms.saturating_sub(at_ms), wait_ms(spec))
            }
            (Some(_), _) => return None,
            _ if !is_wanted(spec, event.severity, resource) => return None,
            (None, None) => (EventType::Problem, self.lasted_ms, wait_ms(spec)),
            (None, Some(_)) if spec.repeat_interval_s == 0 || self.is_untested => return None,
            (None, Some(at_ms)) => {
                // A certificate is reported as expiring for weeks.
                let is_slow = is_certificate(resource) && event.severity != Severity::Critical;
                let min_ms = if is_slow { DAY_MS } else { 0 };
                let interval_ms = (u64::from(spec.repeat_interval_s) * 1_000).max(min_ms);
                (EventType::Reminder, now_ms.saturating_sub(at_ms), interval_ms)
            }
        };
        Some(Pending { kind, event, waited_ms, wait_ms })
    }
}

impl Pending<'_> {
    /// Whether it joins a message that another event has made due.
    pub(super) fn is_ripe(&self) -> bool {
        self.waited_ms >= self.wait_ms / 2
    }
}
