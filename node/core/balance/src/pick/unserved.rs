//! Why a pool has no member to choose.

use ballast_model::AdminState;

use super::{NoMember, Standard};
use crate::pool::Pool;

impl Pool {
    /// Why no member can serve clients at `now_ms`. Returns `None` if one could serve now or once it has a free slot.
    /// Scans all members, so use it only for reports.
    pub fn why_unserved(&self, now_ms: u64) -> Option<NoMember> {
        let could_serve = self.candidates(&[], now_ms).is_any_busy();
        let is_known = !could_serve && !self.observed().is_resolving(self.spec());
        is_known.then(|| self.why_none(&[])).filter(|why| !why.is_passing())
    }

    /// Whether members that are down get new clients at `now_ms`, by `fail_open` or the panic threshold.
    pub(crate) fn ignores_health(&self, now_ms: u64) -> bool {
        matches!(self.standard(now_ms), Standard::Any | Standard::Panic)
    }

    /// Why no member can be chosen. Call it only after a pick has failed.
    pub(super) fn why_none(&self, exclude: &[u32]) -> NoMember {
        if self.members().is_empty() {
            return NoMember::NoMembers;
        }
        let mut reason = NoMember::AllDisabled;
        for (member, index) in self.members().iter().zip(0..) {
            if member.state.admin.state() != AdminState::Enabled || member.weight == 0 {
                continue;
            }
            if exclude.contains(&index) {
                return NoMember::AllTried;
            }
            // Its health checks may have passed since the caller examined it.
            let is_up_by_now = member.state.admin.takes_new() && member.state.health.is_up();
            if exclude.is_empty() && (member.state.is_rechecking() || is_up_by_now) {
                return NoMember::Rechecking;
            }
            reason = NoMember::AllDown;
        }
        reason
    }
}
