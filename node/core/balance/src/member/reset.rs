//! Resetting the open connections of a member that is down (`on_member_down: reset`).
//!
//! Invariant: connections are not reset while the pool sends new ones to members that are down. Clients would reconnect
//! to the same members, and be reset again.

use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::Relaxed;

use ballast_model::status::Health;
use ballast_model::{OnMemberDown, PoolSpec};

use super::MemberState;

/// The pool's setting, stored with each member so that a change also applies to connections that are already open.
#[derive(Debug, Default)]
pub(super) struct ResetPolicy(AtomicU8);

const KEEP: u8 = 0;
const RESET: u8 = 1;
/// The pool has `fail_open` or a panic threshold.
const RESET_UNLESS_HEALTH_IS_IGNORED: u8 = 2;
/// The member is a mesh workload that is revoked or dead, so it is reset whatever its health.
const RESET_ALWAYS: u8 = 3;

impl MemberState {
    /// Whether its open connections and requests in flight must be reset at `now_ms`.
    pub fn is_reset(&self, now_ms: u64) -> bool {
        let policy = self.reset.0.load(Relaxed);
        if policy == KEEP || self.health.current() != Health::Down {
            return policy == RESET_ALWAYS;
        }
        policy != RESET_UNLESS_HEALTH_IS_IGNORED
            || self.queue.pool().is_none_or(|pool| !pool.ignores_health(now_ms))
    }

    pub(crate) fn set_reset_policy(&self, spec: &PoolSpec, is_cut_off: bool) {
        let may_ignore_health = spec.fail_open || spec.panic_threshold_percent.is_some();
        let policy = match spec.on_member_down == OnMemberDown::Reset {
            _ if is_cut_off => RESET_ALWAYS,
            false => KEEP,
            true if may_ignore_health => RESET_UNLESS_HEALTH_IS_IGNORED,
            true => RESET,
        };
        if self.reset.0.swap(policy, Relaxed) != policy {
            self.queue.note_member_change();
            self.former_members().iter().for_each(|it| self.pass_cut_off_to(it));
        }
    }

    /// If it is a workload that is cut off, so are the connections that it has inherited from `former`.
    pub(super) fn pass_cut_off_to(&self, former: &Self) {
        if self.reset.0.load(Relaxed) == RESET_ALWAYS {
            former.reset.0.store(RESET_ALWAYS, Relaxed);
        }
    }
}
