//! Plan warnings about changes to the members of a pool with priority groups.

use std::collections::HashSet;

use super::Warning;
use crate::base::kind::Kind;
use crate::base::resource::Draft;
use crate::config::Config;
use crate::message;
use crate::spec::pool::PoolSpec;

pub(super) fn warnings(config: &Config, draft: &Draft<PoolSpec>) -> Vec<Warning> {
    match config.pools.get(&draft.name) {
        Some(old) => of_change(&old.spec, draft),
        None => Vec::from_iter(of_copy(config, draft)),
    }
}

/// A renamed pool is a new one, so it does not know which group was active.
fn of_copy(config: &Config, draft: &Draft<PoolSpec>) -> Option<Warning> {
    let members = Some(&draft.spec).filter(|it| !it.failback)?.members.iter();
    let addresses: HashSet<_> = members.map(|it| it.address).collect();
    let mut others = config.pools.iter().filter(|it| !it.spec.failback);
    let other =
        others.find(|it| it.spec.members.iter().any(|it| addresses.contains(&it.address)))?;
    let message = message!(
        "plan.active_group_not_copied",
        "it starts on its highest available priority group, even if pool {other} has failed over to a standby; in that \
         case, disable the former primary in the new pool",
        other = &other.name
    );
    let warning = Warning::about("active_group_lost", Kind::Pool, &draft.name, message);
    Some(warning.naming(Kind::Pool, &other.name))
}

fn of_change(old: &PoolSpec, draft: &Draft<PoolSpec>) -> Vec<Warning> {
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
    let shared_priority = |pool: &PoolSpec| {
        let mut seen = HashSet::new();
        pool.members.iter().map(|it| it.priority).find(|it| !seen.insert(*it))
    };
    // Such a pool has one active member, and a new one is meant to be a standby.
    let has_one_active = !old.failback && !new.failback && shared_priority(old).is_none();
    if let Some(priority) = shared_priority(new).filter(|_| has_one_active) {
        let message = message!(
            "plan.priority_shared",
            "several members now have priority {priority}, so they can get traffic at the same time; if only one may \
             be active, give each its own priority",
            priority
        );
        warn("several_active_members", message);
    }
    let is_lowest = !has_one_active && old.members.iter().all(|it| it.priority > 0);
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
