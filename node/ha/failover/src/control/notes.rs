//! What the thread tells of that changed no state, and which of that belongs into the timeline.
//!
//! Invariant: what flaps does not push transitions out of the timeline.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ballast_clock::now_ms;
use ballast_model::diagnostic::{Coded, TransitionReason};
use ballast_model::ha::{GroupState, HaTransition};
use ballast_vrrp::Note;

use super::group_state;
use crate::Inner;

/// How long the same is not told again of the same group.
const TELL_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// What was told lately of which group.
#[derive(Debug, Default)]
pub(super) struct Noted(BTreeMap<(String, &'static str), Instant>);

impl Noted {
    /// Whether it was not told lately; then it counts as told now.
    pub(super) fn is_time(&mut self, group: &str, code: &'static str, now: Instant) -> bool {
        self.0.retain(|_, at| now.saturating_duration_since(*at) < TELL_AGAIN_AFTER);
        let key = (group.to_owned(), code);
        let is_time = !self.0.contains_key(&key);
        if is_time {
            self.0.insert(key, now);
        }
        is_time
    }
}

/// What is told of a note.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Told {
    /// Why a group did not move, or has two owners: the timeline has it too.
    Timeline(TransitionReason),
    /// A sentence for the log alone.
    Log(String),
}

/// Puts a note into words; `named` knows nodes by their numbers.
pub(super) fn tell(note: &Note, named: &dyn Fn(u64) -> String) -> Told {
    Told::Timeline(match note {
        Note::TakeoverVetoed { node_id } => {
            TransitionReason::TakeoverVetoed { node: named(*node_id) }
        }
        Note::ActiveTwice { node_id } => TransitionReason::ActiveTwice { node: named(*node_id) },
        Note::Braked { reason } => TransitionReason::Braked { reason: reason.as_str().to_owned() },
        Note::VridInUse { by } => TransitionReason::VridInUse { by: by.to_string() },
        Note::VridClash { by } => TransitionReason::VridClash { by: by.to_string() },
        Note::VridFree => {
            return Told::Log(
                "the VRID is no longer in use by another router; this node is joining the group"
                    .to_owned(),
            );
        }
        Note::AddressListDiffers { source } => {
            return Told::Log(format!(
                "{source} advertises different floating addresses for this group"
            ));
        }
        Note::IntervalDiffers { source, interval_cs } => {
            let interval_ms = u32::from(*interval_cs) * 10;
            return Told::Log(format!(
                "{source} uses a different advertisement interval ({interval_ms} ms)"
            ));
        }
        Note::ConflictWon { source } => {
            return Told::Log(format!("split brain resolved: {source} has released the group"));
        }
        Note::TakeOverRefused { .. } => {
            return Told::Log("a planned failover to this node was rejected".to_owned());
        }
        Note::ConfigRefused(error) => {
            return Told::Log(format!("the group's configuration was rejected: {error}"));
        }
    })
}

/// A note in the timeline: the group's state is the one before.
pub(super) fn entry(inner: &Inner, group: &str, reason: TransitionReason) -> HaTransition {
    let published = inner.published.load();
    let view = published.groups.iter().find(|one| one.name == group).map(|one| &one.view);
    let state = view.map_or(GroupState::Initialize, |view| group_state(view.state));
    HaTransition {
        at_ms: now_ms(),
        node: inner.node_name.clone(),
        group: group.to_owned(),
        from: state,
        to: state,
        reason: reason.code().to_owned(),
        message: reason.to_string(),
        priority: view.map_or(0, |view| view.priority),
        diagnostic: Some(inner.diagnostic(group, reason)),
        ..HaTransition::default()
    }
}

#[cfg(test)]
mod tests;
