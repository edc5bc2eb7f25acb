//! Pending changes that must not count: those of revoked accounts, and those that a rollback left on the disk.
//!
//! Invariant: a change of an account that is no longer valid counts only if the history shows that it was valid then.

use std::path::Path;

use ballast_model::State;
use ballast_model::format::OPERATIONS;
use ballast_model::state::{PendingChange, PendingVerdict};

use crate::history::{Digest, History};
use crate::storage::pending_file;

/// [`PendingChange::credential`] according to `state`.
pub(super) fn credential(state: &State, change: &PendingChange) -> Option<String> {
    state.credential(change).map(|it| Digest::of(it.as_bytes()).to_string())
}

/// Voids the changes whose account was revoked before they were made. Returns whether there were any.
pub(super) fn void_revoked(
    changes: &mut [PendingChange],
    state: &State,
    history: &History,
) -> bool {
    let mut is_any_revoked = false;
    for change in changes.iter_mut().filter(|it| it.voided.is_none() && it.credential.is_some()) {
        if credential(state, change) != change.credential && !was_valid(change, state, history) {
            change.voided = Some(PendingVerdict::Revoked);
            is_any_revoked = true;
        }
    }
    is_any_revoked
}

/// Whether the account was first changed after `change` was made.
fn was_valid(change: &PendingChange, state: &State, history: &History) -> bool {
    let (account, actor) = (state.account_of(change), change.origin.actor.to_lowercase());
    let mut unseen = history.records().filter(|record| record.index > change.applied_index);
    let first = unseen.find(|record| {
        record.subject == actor || record.changed.iter().any(|it| it.resource == account)
    });
    history.oldest().is_some_and(|oldest| oldest <= change.applied_index)
        && first.is_some_and(|record| record.at_ms > change.at_ms)
}

/// Reads the stored changes when a node starts with `state` and a log that ends at `log_index`. Blocks.
///
/// A node announces its format as soon as it has a quorum. So if the log has grown since a change while the node's format
/// is older than pending changes, an older version has run meanwhile, and ignored the change.
pub(in crate::store) fn read(
    state_dir: &Path,
    state: &State,
    node_id: u64,
    log_index: u64,
) -> Vec<PendingChange> {
    let mut changes = pending_file::read(state_dir);
    let is_left_over = |it: &PendingChange| it.voided.is_none() && it.log_index < log_index;
    if state.format_of(node_id) >= OPERATIONS || !changes.iter().any(is_left_over) {
        return changes;
    }
    for change in changes.iter_mut().filter(|it| is_left_over(it)) {
        change.voided = Some(PendingVerdict::RolledBack);
    }
    if let Err(error) = pending_file::write(state_dir, &changes) {
        tracing::warn!(%error, "cannot mark pending member changes as discarded");
    }
    changes
}

#[cfg(test)]
mod tests;
