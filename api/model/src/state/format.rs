//! What older members of a cluster can read, so that nodes can be upgraded one after the other.
//!
//! Invariant: nothing enters the log that uses what a member does not know. It could not skip such an
//! entry, and would stop there.

use super::State;
use crate::base::validate::FieldErrors;
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::config::{AnyDraft, Config};
use crate::log::command::CommandBody;
use crate::message;

mod added;
mod combinations;
mod declared;
mod downgrade;
mod rules;

pub use crate::base::log_format::*;
pub use added::{ADDED, Added};
pub use declared::{AddedField, added_fields};

impl State {
    /// The format of log entries that a node reads.
    pub fn format_of(&self, node_id: u64) -> u32 {
        self.cluster.formats.get(&node_id).copied().unwrap_or_default()
    }

    /// The nodes that read only formats before this one, by name; none where there is no such node.
    fn nodes_before(&self, format: u32) -> Option<String> {
        let nodes = self.config.nodes.iter();
        let older = nodes.filter(|node| self.format_of(node.spec.node_id) < format);
        let names: Vec<&str> = older.map(|node| node.name.as_str()).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    pub(super) fn do_all_read(&self, format: u32) -> bool {
        self.config.nodes.iter().all(|node| self.format_of(node.spec.node_id) >= format)
    }

    /// Whether every node keeps the history: it begins with the entry by which the last one says so.
    pub fn keeps_history(&self) -> bool {
        !self.config.nodes.is_empty() && self.do_all_read(CONTROL_PLANE)
    }

    /// Whether every node can record how far the audit trail was exported.
    pub fn keeps_audit_export(&self) -> bool {
        self.keeps_history() && self.do_all_read(OPERATIONS)
    }

    /// Whether every node reads [`Precondition::KindUnchanged`](crate::Precondition::KindUnchanged).
    pub fn knows_kind_preconditions(&self) -> bool {
        self.do_all_read(OPERATIONS)
    }

    /// Whether every node reads that what operators want of members stands apart.
    pub fn keeps_member_states_apart(&self) -> bool {
        self.do_all_read(MEMBER_STATES_APART)
    }

    /// Whether every node reads a workload's further ports, its CA, and that it is a standby.
    pub fn keeps_workload_details(&self) -> bool {
        self.do_all_read(MESH_UPKEEP)
    }

    /// Whether every node reads incident actions.
    pub fn keeps_incident_actions(&self) -> bool {
        self.do_all_read(INCIDENT_ACTIONS)
    }

    /// Gives the state of every member in `draft` where an older node would enable the members that give none. The
    /// draft is right for this state alone then.
    pub fn complete_for_older_nodes(&self, draft: &mut AnyDraft) {
        if matches!(draft, AnyDraft::Pool(_)) && !self.keeps_member_states_apart() {
            draft.inherit(&self.config);
        }
    }

    /// Refuses virtual servers that share an address and port though one is disabled, where a member would: every node
    /// must come to the same state. `next` is what `edits` lead to.
    ///
    /// # Errors
    /// Each such virtual server, with the one that is there already.
    pub fn check_disabled_listeners(&self, next: &Config, edits: &[Edit]) -> Result<(), Rejection> {
        match self.nodes_before(CONTROL_PLANE) {
            Some(_) => next.check_disabled_listeners(edits),
            None => Ok(()),
        }
    }

    /// Refuses a new node that could not read what the others write.
    ///
    /// # Errors
    /// That its version is too old.
    pub(crate) fn check_joining(&self, format: u32) -> Result<(), Rejection> {
        // What all others read may be in the log already.
        let mut in_use =
            [IDENTITIES, OPERATIONS, PACKETS, ACME, CONTROL_PLANE, MEMBER_STATES_APART].into_iter();
        if in_use.find(|since| self.nodes_before(*since).is_none()) <= Some(format) {
            return Ok(());
        }
        let mut errors = FieldErrors::default();
        errors.here(
            "not_understood",
            message!(
                "format.node_too_old",
                "the new node's version is too old for this cluster; install the \
                 version that the other nodes run"
            ),
        );
        Err(Rejection::NotUnderstood { errors: errors.into_vec() })
    }

    /// Refuses a command that a member does not know.
    ///
    /// # Errors
    /// The nodes to upgrade.
    pub(crate) fn check_known_command(&self, body: &CommandBody) -> Result<(), Rejection> {
        let Some(names) = self.nodes_before(body.since()) else { return Ok(()) };
        let mut errors = FieldErrors::default();
        errors.here(
            "not_understood",
            message!(
                "format.not_supported",
                "is not supported by {nodes} yet; upgrade all nodes first",
                nodes = names
            ),
        );
        Err(Rejection::NotUnderstood { errors: errors.into_vec() })
    }

    /// Refuses edits that use something that a member does not know: an entry of `added`, or one of [`added_fields`].
    ///
    /// # Errors
    /// Each such field, with the nodes to upgrade.
    pub fn check_known(&self, edits: &[Edit], added: &[Added]) -> Result<(), Rejection> {
        let oldest = self.config.nodes.iter().map(|node| self.format_of(node.spec.node_id)).min();
        let Some(oldest) = oldest.filter(|oldest| *oldest < FORMAT) else { return Ok(()) };
        let mut errors = FieldErrors::default();
        for edit in edits {
            let EditAction::Put { draft, .. } = &edit.action else { continue };
            let mut document = serde_json::to_value(draft).unwrap_or_default()["draft"].take();
            // Setting a password also sets `use_password`, which the author did not write.
            let has_password = document.pointer("/spec/password_sealed").is_some();
            let listed =
                added.iter().filter(|added| added.kind == edit.kind && added.since > oldest);
            let listed = listed.filter_map(|added| {
                let value = document.pointer(added.pointer).filter(|it| (added.is_used)(it))?;
                Some((added.pointer_in(value), added.since))
            });
            let mut unknown: Vec<_> = listed.collect();
            unknown.extend(declared::remove_newer(edit.kind, &mut document, oldest));
            unknown.retain(|(pointer, _)| !has_password || pointer != "/spec/use_password");
            errors.of(edit.resource(), |errors| {
                for (pointer, since) in unknown {
                    // The author wrote the field that a sealed one is encrypted from.
                    errors.at(pointer.trim_end_matches("_sealed"), "not_understood", || {
                        message!(
                            "format.not_supported",
                            "is not supported by {nodes} yet; upgrade all nodes first",
                            nodes = self.nodes_before(since).unwrap_or_default()
                        )
                    });
                }
            });
        }
        self.check_combinations(edits, &mut errors);
        self.check_calls_and_variables(edits, &mut errors);
        match errors.is_empty() {
            true => Ok(()),
            false => Err(Rejection::NotUnderstood { errors: errors.into_vec() }),
        }
    }
}

impl State {
    /// Whether every node reads [`CommandBody::RecordAccesses`].
    pub fn keeps_accesses(&self) -> bool {
        self.keeps_audit_export()
    }
}

#[cfg(test)]
mod tests;
