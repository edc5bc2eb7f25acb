//! Keeps advertisements on time while the thread works through many groups.
//!
//! One step of a failover can block in the kernel for tens of milliseconds, for example to detach a relay. A dozen such
//! steps in a row take longer than the standbys wait.
//!
//! Invariant: an advertisement is delayed by at most one step, however many groups there are.

use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use super::group::Running;
use super::{Engine, Shell};
use crate::kernel;

/// How long the thread works before it checks for advertisements that are due.
const WORK_MAX_TIME: Duration = Duration::from_millis(5);

impl Engine {
    /// Calls `step` for each group, and sends advertisements in between.
    pub(super) fn for_each_group(&mut self, mut step: impl FnMut(&mut Running, &mut Shell)) {
        let mut last: Option<String> = None;
        loop {
            let begin = last.as_deref().map_or(Unbounded, Excluded);
            let mut rest = self.groups.range_mut::<str, _>((begin, Unbounded));
            let Some(name) = rest.find_map(|(name, group)| {
                step(group, &mut self.shell);
                (kernel::monotonic().since(self.advertised_at) > WORK_MAX_TIME).then_some(name)
            }) else {
                return;
            };
            last = Some(name.clone());
            self.keep_advertising();
        }
    }

    /// Must be called after each step of a long task.
    pub(super) fn keep_advertising(&mut self) {
        if kernel::monotonic().since(self.advertised_at) <= WORK_MAX_TIME {
            return;
        }
        for group in self.groups.values_mut() {
            group.advertise_if_due(&mut self.shell);
        }
        self.advertised_at = kernel::monotonic();
        self.pulse.turn();
    }
}
