//! Texts that need more than a template, such as those with a singular and a plural.

use super::{say, tr};
use crate::format::count;
use crate::ha::Concern;

/// How far a node is behind in the Raft log.
pub(crate) fn behind(entry_count: u64) -> String {
    match entry_count {
        1 => say!("1 entry behind"),
        _ => {
            let count = count(entry_count);
            say!("{count} entries behind", count)
        }
    }
}

pub(crate) fn in_pools(count: usize) -> String {
    if count == 1 { say!("in 1 pool") } else { say!("in {count} pools", count) }
}

pub(crate) fn node_count(count: usize) -> String {
    if count == 1 { say!("1 node") } else { say!("{count} nodes", count) }
}

pub(crate) fn problem_count(count: usize) -> String {
    if count == 1 { say!("1 problem") } else { say!("{count} problems", count) }
}

/// Reports the new state of a member or node.
pub(crate) fn state_changed(name: &str, state: &str) -> String {
    let state = state.to_lowercase();
    say!("{name}: {state}", name, state)
}

/// The title of the dialog for an action on a node.
pub(crate) fn action_title(node: &str, action: &str) -> String {
    let action = action.trim_end_matches('…');
    say!("{action}: {node}", action, node)
}

/// What is wrong with a traffic group.
pub(crate) fn concern(concern: &Concern) -> String {
    match concern {
        Concern::Nobody { group } => say!("No node owns {group}", group),
        Concern::Several { group, owners } => {
            let owners = owners.join(tr!(" and "));
            say!("{group} has multiple owners: {owners}", group, owners)
        }
        Concern::Elsewhere { group, heard } => {
            say!("{group} is owned by {heard}, which is not responding", group, heard)
        }
        Concern::NoStandby { group, owner } => {
            say!("{group} has no standby: if {owner} fails, its addresses go offline", group, owner)
        }
        Concern::Degraded { group, node } => say!("{group}: {node} is degraded", group, node),
        Concern::Out { group, node } => say!("{group}: {node} cannot take over", group, node),
    }
}
