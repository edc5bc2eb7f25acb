//! Member state changes and incident actions without a quorum: stored on this node, shown on top of the committed state, merged later.
//!
//! Invariant: a change is acknowledged only once it is on disk, and leaves the disk only once the committed state on
//! this node has it or records why it does not.

use std::collections::BTreeSet;
use std::time::Duration;

use ballast_model::format::OPERATIONS;
use ballast_model::incident::ActionChange;
use ballast_model::state::{DownMembers, PendingChange, PendingVerdict};
use ballast_model::status::PendingMember;
use ballast_model::{
    AdminState, Command, Message, NodeRole, Outcome, Rejection, ResourceRef, Snapshot, message,
};
use tokio::sync::{Mutex, Notify};

use super::{ProposeError, Store};
use crate::keys::random_id;
use crate::storage::{StorageError, pending_file};

pub(super) mod voiding;

/// Most changes that can be pending.
const PENDING_MAX_COUNT: usize = 4_096;
/// Interval between checks for a quorum while changes are pending.
const MERGE_INTERVAL: Duration = Duration::from_millis(200);
/// How long this node may take to apply a merged change.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Coordinates those who change the list of pending changes.
#[derive(Default)]
pub(super) struct Pending {
    turn: Mutex<()>,
    added: Notify,
}

/// Why a change can't be made without a quorum.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[error("{}", self.to_message())]
pub enum PendingError {
    /// The command does not set the state of one existing member.
    Unsupported,
    /// Too many changes are pending.
    TooMany,
    /// The disk has no space for it.
    DiskFull(String),
    /// It can't be written to disk.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl PendingError {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Unsupported => message!(
                "store.pending_unsupported",
                "only the state of an existing member can be changed without a quorum"
            ),
            Self::TooMany => message!(
                "store.pending_too_many",
                "{max} member changes are already pending; restore the quorum, or continue alone",
                max = PENDING_MAX_COUNT
            ),
            Self::DiskFull(node) => message!(
                "store.pending_disk_full",
                "cannot store the change because the disk of {node} is full; free at least 16 \
                 MiB on the file system of its state directory",
                node
            ),
            Self::Storage(error) => error.to_message(),
        }
    }
}

impl Store {
    /// Whether a member state change has to be made by [`Store::set_member_locally`]: this node carries traffic, and
    /// neither it nor a node that it reaches has a quorum. With a quorum, earlier pending changes are merged first, so
    /// that they can't override the new one.
    ///
    /// # Errors
    /// Where pending changes can't be merged.
    pub async fn changes_members_locally(&self) -> Result<bool, ProposeError> {
        match self.barrier().await {
            Ok(_) => self.merge_pending().await.map(|()| false),
            Err(ProposeError::NoQuorum { .. } | ProposeError::StoreFailed { .. }) => {
                Ok(self.identity().role() == NodeRole::Traffic
                    && self.peers_with_quorum().is_empty())
            }
            Err(_) => Ok(false),
        }
    }

    /// Makes a member state change on this node alone. It shows in [`Store::snapshot`] on return, survives a restart, and
    /// enters the log once there is a quorum.
    ///
    /// # Errors
    /// See [`PendingError`]; nothing has changed.
    pub async fn set_member_locally(&self, command: &Command) -> Result<(), PendingError> {
        let _turn = self.0.pending.turn.lock().await;
        let overlay = &self.0.published.overlay;
        let committed = overlay.committed();
        let change = committed.state.pending_change(random_id(), command);
        let mut change = change.ok_or(PendingError::Unsupported)?;
        let changes = overlay.pending();
        let mut valid = changes.iter().filter(|it| it.voided.is_none());
        let previous = valid.rfind(|it| (&it.name, &it.member) == (&change.name, &change.member));
        let is_repetition = previous.map_or(is_cancellation(&change), |previous| {
            (previous.state, &previous.origin.actor) == (change.state, &change.origin.actor)
        });
        if is_repetition {
            return Ok(());
        }
        change.kept = self.snapshot().state.kept_members(&change, &overlay.down());
        self.add_pending(&committed, vec![change]).await
    }

    /// The same for a command that starts or ends incident actions.
    ///
    /// # Errors
    /// See [`PendingError`]; nothing has changed.
    pub async fn set_actions_locally(&self, command: &Command) -> Result<(), PendingError> {
        let _turn = self.0.pending.turn.lock().await;
        let committed = self.0.published.overlay.committed();
        let edits = command.body.edits().iter();
        let added = edits.map(|edit| committed.state.pending_action(random_id(), command, edit));
        let added = added.collect::<Option<_>>().ok_or(PendingError::Unsupported)?;
        self.add_pending(&committed, added).await
    }

    /// Stores changes that were made on top of `committed`. The caller holds the turn.
    async fn add_pending(
        &self,
        committed: &Snapshot,
        added: Vec<PendingChange>,
    ) -> Result<(), PendingError> {
        let mut changes = self.0.published.overlay.pending().to_vec();
        if changes.len() + added.len() > PENDING_MAX_COUNT {
            return Err(PendingError::TooMany);
        }
        for mut change in added {
            change.applied_index = committed.index;
            change.log_index = self.metrics().last_log_index.unwrap_or(0).max(committed.index);
            change.credential = voiding::credential(&committed.state, &change);
            changes.push(change);
        }
        self.store_pending(changes).await.map_err(|error| match &error {
            StorageError::Io { source, .. } if source.kind() == std::io::ErrorKind::StorageFull => {
                PendingError::DiskFull(self.node_name().to_owned())
            }
            _ => error.into(),
        })?;
        self.0.pending.added.notify_one();
        Ok(())
    }

    /// Whether a resource has a pending change or an action with a deadline, so that its revision may not identify its
    /// content.
    pub fn has_pending_change(&self, resource: &ResourceRef) -> bool {
        let overlay = &self.0.published.overlay;
        overlay.pending().iter().any(|change| change.resource() == *resource)
            || overlay.committed().state.config.actions.timed().any(|it| it.resource == *resource)
    }

    /// Whether any change waits for a quorum.
    pub fn has_pending_changes(&self) -> bool {
        !self.0.published.overlay.pending().is_empty()
    }

    /// Sets the members whose health checks fail, so that a merge does not count on them.
    pub fn set_down_members(&self, down: DownMembers) {
        self.0.published.overlay.set_down(down);
    }

    /// The newest pending change of each member.
    pub(super) fn pending_members(&self) -> Vec<PendingMember> {
        let (changes, mut seen) = (self.0.published.overlay.pending(), BTreeSet::new());
        let valid = changes.iter().rev().filter(|it| it.voided.is_none() && it.action.is_none());
        let newest = valid.filter(|it| seen.insert((&it.name, &it.member)) && !is_cancellation(it));
        let mut members: Vec<PendingMember> = newest.map(Into::into).collect();
        members.reverse();
        members
    }

    /// The resources that have a pending incident action that has not expired.
    pub(super) fn pending_actions(&self) -> Vec<ResourceRef> {
        let changes = self.0.published.overlay.pending();
        let valid = changes.iter().rev().filter(|it| it.voided.is_none());
        let (mut seen, now_ms) = (BTreeSet::new(), ballast_clock::now_ms());
        let matters = |pending: &&PendingChange| match pending.action.as_ref().map(|it| &it.change)
        {
            Some(ActionChange::Start(action)) => !action.is_over(now_ms),
            other => other.is_some(),
        };
        let newest = valid.filter(|it| seen.insert((&it.uid, &it.member)));
        newest
            .filter(matters)
            .map(PendingChange::resource)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect()
    }

    /// Merges pending changes whenever there is a quorum, until the store stops.
    pub(super) async fn keep_merging(self) {
        let merging = async {
            loop {
                if self.0.published.overlay.pending().is_empty() {
                    self.0.pending.added.notified().await;
                }
                tokio::time::sleep(MERGE_INTERVAL).await;
                if self.has_quorum(&self.metrics())
                    && let Err(error) = self.merge_pending().await
                {
                    tracing::debug!(%error, "cannot merge pending member changes yet");
                }
            }
        };
        self.0.stop.run_until_cancelled(merging).await;
    }

    /// Merges all pending changes into the log. Cancel-safe: a change that is merged twice takes effect once.
    pub(super) async fn merge_pending(&self) -> Result<(), ProposeError> {
        if self.0.published.overlay.pending().is_empty() {
            return Ok(());
        }
        let _turn = self.0.pending.turn.lock().await;
        self.barrier().await?;
        // Right after an upgrade, changes can't be recorded until this node has announced its format.
        let mut snapshots = self.watch();
        let announced = snapshots.wait_for(|it| it.state.format_of(self.node_id()) >= OPERATIONS);
        let _is_announced = tokio::time::timeout(APPLY_TIMEOUT, announced).await.is_ok();
        let overlay = &self.0.published.overlay;
        let (committed, mut changes) = (overlay.committed(), overlay.pending().to_vec());
        if voiding::void_revoked(&mut changes, &committed.state, &*self.history().await) {
            // Only in memory: the disk may be full, and the next attempt finds the same.
            overlay.set_pending(changes.clone());
        }
        let mut merged_count = 0;
        let mut result = Ok(());
        while merged_count < changes.len() {
            result = self.merge(&changes[merged_count..]).await;
            if result.is_err() {
                break;
            }
            merged_count += 1;
        }
        if let Err(error) = self.store_pending(changes.split_off(merged_count)).await {
            let why = message!(
                "store.pending_not_removed",
                "cannot remove merged member changes from the disk: {error}",
                error = error.to_message()
            );
            tracing::warn!("{why}");
            return Err(ProposeError::StoreFailed { why });
        }
        result
    }

    /// Merges the first of `changes`, or records why it does not take effect.
    async fn merge(&self, changes: &[PendingChange]) -> Result<(), ProposeError> {
        let overlay = &self.0.published.overlay;
        let Some(change) = changes.first() else { return Ok(()) };
        let PendingChange { name: pool, member, origin, action, .. } = change;
        let (actor, state) = (origin.actor.as_str(), change.state.admin_state.as_str());
        loop {
            let committed = overlay.committed();
            let verdict = committed.state.judge_pending(changes, &overlay.down())[0];
            if verdict == PendingVerdict::Settled {
                return Ok(());
            }
            let reason = verdict.reason();
            let command = committed.state.merge_command(change, verdict, self.node_name());
            match self.propose(command).await? {
                Outcome::Applied { index, .. } | Outcome::Replayed { index } => {
                    if action.is_some() {
                        let resource = change.resource().to_string();
                        tracing::info!(
                            resource,
                            actor,
                            reason,
                            "settled a pending incident action"
                        );
                    } else if let Some(reason) = reason {
                        tracing::warn!(
                            pool,
                            member,
                            actor,
                            state,
                            reason,
                            "discarded a pending member change"
                        );
                    } else {
                        tracing::info!(
                            pool,
                            member,
                            actor,
                            state,
                            "merged a pending member change"
                        );
                    }
                    let is_applied = self.wait_applied(index, APPLY_TIMEOUT).await;
                    return if is_applied { Ok(()) } else { Err(ProposeError::Unknown) };
                }
                // The pool has changed meanwhile: decide again.
                Outcome::Rejected {
                    rejection: Rejection::RevisionMismatch { .. } | Rejection::NotFound { .. },
                } => self.barrier().await.map(drop)?,
                // Such as a record that a node of an older version could not read.
                Outcome::Rejected { rejection } => {
                    let why = rejection.in_full();
                    tracing::error!(
                        target: "audit", pool, member, actor, state, reason, why,
                        "the cluster rejected a pending member change; it was neither merged \
                         nor recorded"
                    );
                    return Ok(());
                }
            }
        }
    }

    /// Replaces the pending changes on disk, then in memory.
    async fn store_pending(&self, changes: Vec<PendingChange>) -> Result<(), StorageError> {
        let (state_dir, overlay) = (self.0.state_dir.clone(), self.0.published.overlay.clone());
        // Tracked, so that a store that closes waits for it.
        let writing = self.0.tasks.spawn_blocking(move || {
            pending_file::write(&state_dir, &changes)?;
            overlay.set_pending(changes);
            Ok(())
        });
        let failed =
            |error| StorageError::io("write pending member changes", std::io::Error::other(error));
        writing.await.map_err(failed)?
    }
}

/// Enabling a member that the log has enabled only cancels what was pending.
fn is_cancellation(change: &PendingChange) -> bool {
    change.state == change.base && change.state.admin_state == AdminState::Enabled
}
