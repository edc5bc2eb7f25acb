//! Which priority groups serve.

use ballast_model::PoolSetting;

use super::Candidates;
use crate::member::Member;
use crate::pool::Pool;

impl Pool {
    /// An available member of the group that serves new clients at `now_ms`, in a pool without failback. This is the
    /// active member whenever it is available.
    pub(crate) fn serving_member(&self, now_ms: u64) -> Option<&Member> {
        self.candidates(&[], now_ms).serving_member(|_| true)
    }
}

impl<'a> Candidates<'a> {
    /// Narrows the candidates to the groups that serve. Only members for which `is_there` is true count.
    #[inline]
    pub(super) fn select_groups(&mut self, is_there: impl Fn(u32) -> bool) {
        let Some(wanted_count) = self.pool.priority_min_members() else { return };
        if self.pool.failback().is_some()
            && let Some(member) = self.serving_member(&is_there)
        {
            (self.priority_min, self.priority_max) = (member.priority, member.priority);
        } else {
            self.priority_min = self.lowest_priority(wanted_count, is_there);
        }
    }

    /// Groups join, the highest first, until `wanted_count` members can serve.
    fn lowest_priority(self, wanted_count: u32, is_there: impl Fn(u32) -> bool) -> u32 {
        let mut count = 0;
        let mut lowest = 0;
        for index in self.pool.by_priority() {
            let priority = self.pool.members()[*index as usize].priority;
            if count >= wanted_count && priority < lowest {
                break;
            }
            if is_there(*index) && self.would_hold(*index) {
                count += u32::from(self.is_sound(*index));
                lowest = priority;
            }
        }
        lowest
    }

    /// The first available of: the active member, the rest of its group, and the other groups from the highest.
    ///
    /// A member that was tried still counts, so that a retry does not reach the standby without a failover. The
    /// exception is a member that nothing would ever mark down.
    fn serving_member(self, is_there: impl Fn(u32) -> bool) -> Option<&'a Member> {
        let pool = self.pool;
        let is_watched = |index: u32| {
            let is_monitored = !pool.spec().monitors.is_empty()
                && pool.members()[index as usize].uses(PoolSetting::Monitors);
            is_monitored || pool.spec().outlier_ejection.is_some()
        };
        let untried = Self { exclude: &[], ..self };
        let is_available = |&&index: &&u32| {
            is_there(index)
                && untried.would_hold(index)
                && self.is_sound(index)
                && (!self.exclude.contains(&index) || is_watched(index))
        };
        let available = pool.by_priority().iter().filter(is_available);
        let mut available = available.map(|index| &*pool.members()[*index as usize]);
        let Some(active) = pool.active_member() else { return available.next() };
        available
            .min_by_key(|it| (it.priority != active.priority, it.hash_seed != active.hash_seed))
    }
}
