//! Plan warnings about changes to the members of a pool with priority groups.

use std::collections::HashSet;

use super::Warning;
use crate::base::kind::Kind;
use crate::base::resource::Draft;
use crate::message;
use crate::spec::pool::PoolSpec;

pub(super) fn warnings(old: &PoolSpec, draft: &Draft<PoolSpec>) -> Vec<Warning> {
    let (new, mut warnings) = (&draft.spec, Vec::new());
    if old.priority_min_members.is_none() || new.priority_min_members.is_none() {
        return warnings;
    }
    let mut warn =
        |code, message| warnings.push(Warning::about(code, Kind::Pool, &draft.name, message));
    let top = old.members.iter().map(|it| it.priority).max().unwrap_or_default();
    let [before, now] = [old, new].map(|pool| {
        pool.members.iter().map(|it| (it.name(), it.address, it.port)).collect::<HashSet<_>>()
    });
    let mut standbys =
        old.members.iter().filter(|it| !old.failback && !new.failback && it.priority < top);
    if let Some(member) = standbys.find(|it| !now.contains(&(it.name(), it.address, it.port))) {
        let message = message!(
            "plan.standby_replaced",
            "if {member} is the active member, renaming, moving or removing it sends traffic back to a higher priority; \
             disable those members first",
            member = member.name().to_string()
        );
        warn("active_group_lost", message);
    }
    let is_lowest = old.members.iter().all(|it| it.priority > 0);
    let mut added =
        new.members.iter().filter(|it| !before.contains(&(it.name(), it.address, it.port)));
    if let Some(member) = added.find(|it| is_lowest && top > 0 && it.priority == 0) {
        let message = message!(
            "plan.member_lowest_priority",
            "the new member {member} has priority 0, so it is only a backup; to make it active, set its priority to {top}",
            member = member.name().to_string(),
            top
        );
        warn("member_is_backup", message);
    }
    warnings
}
