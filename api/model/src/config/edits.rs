//! Edits: applies them to a configuration atomically, and checks the rules that span resources.

use serde::{Deserialize, Serialize};

use super::table::Stamp;
use super::{AnyDraft, Config, listeners, modes};
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::base::validate::{self, FieldErrors};
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::incident::ActionChange;
use crate::spec::pool::member_states::MemberState;

/// Which rules edits are checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rules {
    /// All rules of this version. Used before an entry is appended to the log.
    Proposed,
    /// Only the rules that intervening edits could have broken. The version that proposed the entry checked
    /// the rest. If a different version checked them again, the nodes' states could diverge.
    Committed,
}

impl Config {
    /// Returns the configuration after applying `edits` atomically, as Raft entry `index` at time `at_ms`.
    ///
    /// Edits that change nothing leave their resource's revision as it was.
    ///
    /// # Errors
    /// Returns the reason if the edits are rejected. Nothing changes in that case.
    pub fn edited(&self, edits: &[Edit], index: u64, at_ms: u64) -> Result<Self, Rejection> {
        self.edited_under(Rules::Proposed, edits, index, at_ms)
    }

    pub(crate) fn edited_under(
        &self,
        rules: Rules,
        edits: &[Edit],
        index: u64,
        at_ms: u64,
    ) -> Result<Self, Rejection> {
        let mut next = self.clone();
        let mut errors = FieldErrors::default();
        let mut deleted = Vec::new();
        for edit in edits {
            self.check_precondition(edit)?;
            match &edit.action {
                EditAction::Delete => {
                    if next.revision(edit.kind, &edit.name).is_none() {
                        return Err(Rejection::NotFound { resource: edit.resource() });
                    }
                    next.remove(edit.kind, &edit.name);
                    deleted.push(edit.resource());
                }
                EditAction::Put { draft, uid } => {
                    let mut draft = AnyDraft::clone(draft);
                    draft.inherit(&next);
                    errors.of(edit.resource(), |errors| {
                        if rules == Rules::Proposed {
                            draft.validate(errors);
                        }
                        next.check_node_edit(&draft, errors);
                    });
                    next.put(draft, Stamp { index, at_ms, uid });
                }
                EditAction::SetAction(change) => {
                    next.set_action(&edit.resource(), change, Stamp { index, at_ms, uid: "" })?;
                }
                EditAction::SetMember { member, state } => {
                    let stamp = Stamp { index, at_ms, uid: "" };
                    next.set_member(&edit.name, member, *state, stamp)?;
                }
            }
        }
        next.follow_site_certificates((self, edits), (index, at_ms), &mut deleted, &mut errors);
        next.check_listener_count()?;
        if rules == Rules::Proposed {
            next.check_network_count()?;
        }
        next.check_puts(rules, self, edits, &mut errors);
        next.check_sites(edits, &mut errors);
        if !errors.is_empty() {
            return Err(Rejection::Invalid { errors: errors.into_vec() });
        }
        next.check_deleted(&deleted)?;
        next.check_mesh_deleted(&deleted)?;
        Ok(next)
    }

    /// Returns the configuration with newly joined nodes added. [`Config::edited`] does not let callers create nodes.
    pub(crate) fn with_nodes(&self, edits: &[Edit], index: u64, at_ms: u64) -> Self {
        let mut next = self.clone();
        for edit in edits {
            if let EditAction::Put { draft, uid } = &edit.action {
                next.put(AnyDraft::clone(draft), Stamp { index, at_ms, uid });
            }
        }
        next
    }

    /// Preconditions refer to the configuration before the command, not to the result of earlier
    /// edits in the same command.
    fn check_precondition(&self, edit: &Edit) -> Result<(), Rejection> {
        let revision = self.revision(edit.kind, &edit.name);
        let resource = edit.resource();
        match (&edit.precondition, revision) {
            (Precondition::Absent, Some(revision)) => {
                Err(Rejection::AlreadyExists { resource, revision })
            }
            (Precondition::Revision(wanted), found)
                if found != Some(*wanted)
                    && !self.is_only_refreshed_since(edit.kind, &edit.name, *wanted) =>
            {
                Err(Rejection::RevisionMismatch { resource, wanted: *wanted, found })
            }
            (Precondition::Exists, None) => Err(Rejection::NotFound { resource }),
            (Precondition::KindUnchanged { since, exists }, found)
                if found.is_some() != *exists || self.has_changed(edit.kind, *since) =>
            {
                Err(Rejection::Outdated)
            }
            _ => Ok(()),
        }
    }

    /// A node can only be created by joining, which sets its identity.
    fn check_node_edit(&self, draft: &AnyDraft, errors: &mut FieldErrors) {
        let AnyDraft::Node(draft) = draft else { return };
        match self.nodes.get(&draft.name) {
            None => errors.push(
                "name",
                "not_allowed",
                message!(
                    "node.not_joined",
                    "is not a node of this cluster; add nodes with `ballastd join`"
                ),
            ),
            Some(existing) if !existing.spec.is_same_member(&draft.spec) => {
                errors.push(
                    "spec",
                    "read_only",
                    message!(
                        "node.identity_read_only",
                        "must not change the node's identity, which is set when it joins; \
                         only availability, capacity and interfaces can be changed"
                    ),
                );
            }
            Some(_) => {}
        }
    }

    fn check_puts(&self, rules: Rules, before: &Self, edits: &[Edit], errors: &mut FieldErrors) {
        // Older versions accepted log entries that violate the rules for the nodes' own addresses.
        let is_proposed = rules == Rules::Proposed;
        let (mut owners, mut pool_users) = (None, None);
        for edit in edits {
            let EditAction::Put { draft, .. } = &edit.action else { continue };
            errors.of(edit.resource(), |errors| {
                for reference in draft.references() {
                    let target = &reference.target;
                    if self.revision(target.kind, &target.name).is_none() {
                        errors.at(&reference.pointer, "unknown_reference", || {
                            validate::unknown_reference(target.kind, &target.name)
                        });
                    }
                }
                self.check_mesh(before, draft, errors);
                match draft.as_ref() {
                    // If both change concurrently, the status reports why the order fails. Rollbacks must not fail.
                    AnyDraft::AcmeAccount(draft) if is_proposed => {
                        self.check_acme_challenge(draft, edits, errors);
                    }
                    AnyDraft::Certificate(draft) if is_proposed => {
                        self.check_acme_names(draft, errors);
                    }
                    AnyDraft::Pool(draft) if is_proposed => {
                        let users = pool_users.get_or_insert_with(|| self.pool_users(edits));
                        modes::check_pool(draft, users, errors);
                        self.check_udp_users(draft, errors);
                    }
                    AnyDraft::VirtualServer(draft) => {
                        let owners = owners.get_or_insert_with(|| self.listener_owners());
                        listeners::check(draft, owners, errors);
                        self.check_dns_listeners(&draft.spec, errors);
                        if is_proposed {
                            self.check_mode(draft, errors);
                            self.check_udp_pools(&draft.spec, errors);
                        }
                    }
                    AnyDraft::Site(draft) if is_proposed => self.check_site_acme(draft, errors),
                    AnyDraft::Notifier(draft) if is_proposed => self.check_notifier(draft, errors),
                    AnyDraft::BackupSchedule(_) => {
                        let max = crate::base::limits::BACKUP_SCHEDULE_MAX_COUNT;
                        super::routing::check_count(
                            edit.kind,
                            self.backup_schedules.len(),
                            max,
                            errors,
                        );
                    }
                    AnyDraft::DiscoverySource(_) => {
                        let max = crate::base::limits::DISCOVERY_SOURCE_MAX_COUNT;
                        let count = self.discovery_sources.len();
                        super::routing::check_count(edit.kind, count, max, errors);
                    }
                    AnyDraft::Team(draft) => self.check_team(draft, errors),
                    AnyDraft::BgpPeer(draft) => self.check_bgp_peer(draft, errors),
                    AnyDraft::DnsZone(draft) => self.check_dns_zone(draft, errors),
                    AnyDraft::GlobalName(draft) => self.check_global_name(draft, errors),
                    AnyDraft::GlobalSite(draft) => self.check_global_site(draft, errors),
                    AnyDraft::TrafficGroup(draft) => {
                        self.check_traffic_group(draft, errors);
                        if is_proposed {
                            self.check_floating_addresses(before, draft, errors);
                        }
                    }
                    AnyDraft::Node(draft) => {
                        self.check_node_addresses(before, draft, errors);
                        if is_proposed {
                            self.check_own_addresses(before, draft, errors);
                        }
                    }
                    _ => {}
                }
            });
        }
    }
}

/// A change of one resource.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Edit {
    /// The resource's kind.
    pub kind: Kind,
    /// The resource's name.
    pub name: String,
    /// What must hold before.
    #[serde(default)]
    pub precondition: Precondition,
    /// What to do with it.
    pub action: EditAction,
}

/// What an edit does.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EditAction {
    /// Deletes it.
    Delete,
    /// Creates or replaces it.
    Put {
        /// What is declared.
        draft: Box<AnyDraft>,
        /// Random identifier, for the case that it is new.
        uid: String,
    },
    /// Starts or ends an incident action. Since format 7.
    SetAction(ActionChange),
    /// Sets what an operator wants of a pool's member. Since format 2.
    SetMember {
        /// The member's name.
        member: String,
        /// What is wanted.
        state: MemberState,
    },
}

/// What must hold for an edit to be made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Precondition {
    /// There is no such resource (`If-None-Match: *`).
    Absent,
    /// Anything.
    #[default]
    Any,
    /// There is one.
    Exists,
    /// It was last changed by this Raft index (`If-Match`).
    Revision(u64),
    /// No resource of its kind was created or changed after this Raft index. For checks that only the proposer can
    /// make, and that depend on those resources. Since format 6.
    KindUnchanged {
        /// The index that the proposer checked.
        since: u64,
        /// Whether the resource existed then.
        exists: bool,
    },
}

impl Edit {
    /// Creates or replaces the resource that `draft` declares.
    pub fn put(draft: AnyDraft, uid: impl Into<String>) -> Self {
        Self {
            kind: draft.kind(),
            name: draft.name().to_owned(),
            precondition: Precondition::Any,
            action: EditAction::Put { draft: Box::new(draft), uid: uid.into() },
        }
    }

    /// Deletes a resource.
    pub fn delete(kind: Kind, name: impl Into<String>) -> Self {
        Self {
            kind,
            name: name.into(),
            precondition: Precondition::Any,
            action: EditAction::Delete,
        }
    }

    /// Sets what an operator wants of a pool's member.
    pub fn set_member(
        pool: impl Into<String>,
        member: impl Into<String>,
        state: MemberState,
    ) -> Self {
        Self {
            kind: Kind::Pool,
            name: pool.into(),
            precondition: Precondition::Any,
            action: EditAction::SetMember { member: member.into(), state },
        }
    }

    /// Starts or ends an incident action on `resource`.
    pub fn set_action(resource: ResourceRef, change: ActionChange) -> Self {
        let ResourceRef { kind, name } = resource;
        Self { kind, name, precondition: Precondition::Any, action: EditAction::SetAction(change) }
    }

    /// Whether it changes nothing that is declared: it sets a member's state or an incident action.
    pub fn is_operation(&self) -> bool {
        matches!(self.action, EditAction::SetAction(_) | EditAction::SetMember { .. })
    }

    /// The same under a precondition.
    #[must_use]
    pub fn only_if(self, precondition: Precondition) -> Self {
        Self { precondition, ..self }
    }

    /// What it changes.
    pub fn resource(&self) -> ResourceRef {
        ResourceRef { kind: self.kind, name: self.name.clone() }
    }
}
