//! Each member's share of new clients, for data planes that use a lookup table instead of picking per connection.
//!
//! Invariant: a member has a share if [`Pool::pick`] could choose it. The exception is a member that returns from
//! ejection: it gets its share at once, because these data planes cannot observe the outcome of a trial request.

use std::sync::atomic::Ordering::Relaxed;

use ballast_model::AdaptiveMode;

use super::{Candidates, Ramp};
use crate::pool::Pool;

/// A member's full share, in sixteenths.
pub const WHOLE_SHARE: u8 = 16;

/// Each member's share of new clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shares {
    /// The fraction of its share that each member gets, in sixteenths and in pool order. 0 means no new clients, and
    /// [`WHOLE_SHARE`] means the full share.
    pub parts: Box<[u8]>,
    /// When the shares next change just because time passes, in ms since the Unix epoch.
    pub until_ms: Option<u64>,
}

impl Shares {
    /// Whether any member accepts new clients.
    pub fn is_any(&self) -> bool {
        self.parts.iter().any(|part| *part > 0)
    }
}

impl Pool {
    /// Whether each member takes new clients at `now_ms`, in the order of the pool.
    pub fn serving(&self, now_ms: u64) -> Vec<bool> {
        let mut candidates = self.candidates(&[], now_ms);
        candidates.select_groups(|_| true);
        (0..self.members().len() as u32).map(|index| candidates.would_hold(index)).collect()
    }

    /// The shares at `now_ms`. Members for which `is_out` returns true get none; callers use this for members that are
    /// unreachable or at their connection limit. Scans all members.
    pub fn shares(&self, now_ms: u64, is_out: impl Fn(u32) -> bool) -> Shares {
        let count = self.members().len() as u32;
        let mut candidates = Candidates { has_trials: false, ..self.candidates(&[], now_ms) };
        candidates.select_groups(|index| !is_out(index));
        if let Some(failback) = self.failback() {
            failback.note_uncounted_traffic();
        }
        let learner =
            self.autopilot().learner.as_ref().inspect(|it| it.has_table.store(true, Relaxed));
        let is_learned = learner.is_some() && self.autopilot().settings.mode == AdaptiveMode::Auto;
        let ramp = Ramp::at(self.spec(), now_ms);
        let mut shares = Shares::default();
        let part = |index: u32| {
            let member = &self.members()[index as usize];
            let ends = [member.state.ejection.ends_ms(now_ms), member.state.admin.cut_ms(now_ms)];
            let growing = ramp.and_then(|ramp| Some((ramp, ramp.part(member)?)));
            let next = growing.map(|(ramp, _)| ramp.end_ms(member).min(now_ms + ramp.step_ms()));
            let soonest = shares.until_ms.into_iter().chain(ends.into_iter().flatten()).chain(next);
            shares.until_ms = soonest.min();
            if is_out(index) || !candidates.would_hold(index) {
                return 0;
            }
            let part = growing.map_or(WHOLE_SHARE, |(_, part)| part.sixteenths());
            if is_learned { member.state.learned.scale_part(part) } else { part }
        };
        let parts: Box<[u8]> = (0..count).map(part).collect();
        Shares { parts, ..shares }
    }
}

#[cfg(test)]
mod tests;
