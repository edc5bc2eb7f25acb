//! Rollback and diffs: reconstructs resources as of an earlier entry, and builds the edits that restore them.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::plan::{PlanAction, PlanItem, compare};
use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::{
    AnyDraft, Config, Edit, Message, Precondition, ResourceRef, Snapshot, message,
};

use super::record::Document;
use super::{Changed, History};

/// The history does not contain the configuration at the requested index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.to_message())]
pub struct NotKept {
    /// The requested index.
    pub index: u64,
    /// The oldest index that can be rolled back to, or `u64::MAX` if there is none.
    pub oldest: u64,
}

impl NotKept {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        let Self { index, oldest } = *self;
        match oldest {
            u64::MAX => message!(
                "store.history_empty",
                "the configuration at index {index} is not in the history, which has no earlier \
                 configurations",
                index
            ),
            _ => message!(
                "store.history_not_kept",
                "the configuration at index {index} is not in the history; the oldest available \
                 index is {oldest}",
                index,
                oldest
            ),
        }
    }
}

/// Earlier documents by resource. `None` means that the resource did not exist.
type Documents = BTreeMap<ResourceRef, Option<Document>>;

impl History {
    /// Returns the edits that roll declarable resources back to their state after entry `index`. If `only` is given,
    /// other resources are skipped. The edits are rejected if a resource has changed since `now`, which must have been
    /// taken before this history. Member states and incident actions stay, unless their resource was deleted.
    ///
    /// # Errors
    /// Fails if the history does not cover `index`.
    pub fn edits_back_to(
        &self,
        now: &Snapshot,
        index: u64,
        only: Option<&BTreeSet<ResourceRef>>,
    ) -> Result<Vec<Edit>, NotKept> {
        let config = &now.state.config;
        let mut edits = Vec::new();
        let only = only
            .map(|it| it.iter().cloned().chain(ballast_model::config::derived_from(it)).collect());
        for (resource, document) in self.documents_after(index, only.as_ref())? {
            if !resource.kind.is_declarable() {
                continue;
            }
            let present = config.resource(resource.kind, &resource.name);
            let precondition = match &present {
                Some(present) => Precondition::Revision(present.revision()),
                None => Precondition::Absent,
            };
            let edit = match document {
                None if present.is_none() => continue,
                None => Edit::delete(resource.kind, resource.name),
                Some(Document { uid, mut draft }) => {
                    let is_lost =
                        draft.sealed().is_some_and(|sealed| now.state.is_seal_lost(sealed));
                    if present.is_some() {
                        let had_rollout = has_unpromoted_rollout(&draft);
                        if is_lost || !config.is_awaited_by_site(&draft) {
                            draft.forget_undeclared_in(config);
                        }
                        abort_later_rollout(&mut draft, had_rollout, config);
                        draft.refresh_seal(config);
                        draft.keep_actions(config);
                        let mut complete = draft.clone();
                        complete.inherit(config);
                        if complete.is_in(config) {
                            continue;
                        }
                    } else if is_lost {
                        // The old secret cannot be decrypted, so drop it. The cluster obtains a new certificate.
                        draft.forget_undeclared();
                    }
                    Edit::put(draft, uid)
                }
            };
            edits.push(edit.only_if(precondition));
        }
        Ok(edits)
    }

    /// The earlier versions of a resource, newest first, each with the last index at which it was current. This
    /// decompresses one record for each.
    pub fn versions_of(&self, resource: ResourceRef) -> impl Iterator<Item = (u64, AnyDraft)> {
        self.records().rev().filter_map(move |record| {
            let place = record
                .changed
                .iter()
                .position(|it| it.resource == resource && it.before.is_some())?;
            Some((record.index - 1, record.documents()?.into_iter().nth(place)??.draft))
        })
    }

    /// Returns how each resource changed between entries `from` and `to`. Without `to`, compares with `now`.
    ///
    /// # Errors
    /// Fails if the history does not cover `from` or `to`.
    pub fn difference(
        &self,
        now: &Snapshot,
        from: u64,
        to: Option<u64>,
    ) -> Result<Vec<PlanItem>, NotKept> {
        let earlier = self.documents_after(from, None)?;
        let mut later = match to {
            Some(to) => self.documents_after(to, None)?,
            None => Documents::new(),
        };
        let mut items = Vec::new();
        for (resource, before) in earlier {
            let after = match later.remove(&resource) {
                Some(document) => document,
                None => Document::of(&now.state.config, &resource),
            };
            let drafts = (before.map(|it| it.draft), after.map(|it| it.draft));
            let item = compare(resource, drafts.0, drafts.1);
            if item.action != PlanAction::Unchanged {
                items.push(item);
            }
        }
        Ok(items)
    }

    /// Returns the document, as of entry `index`, of each resource that has changed since. That is the previous
    /// document in the first later record that changed the resource.
    fn documents_after(
        &self,
        index: u64,
        only: Option<&BTreeSet<ResourceRef>>,
    ) -> Result<Documents, NotKept> {
        let oldest = self.oldest.unwrap_or(u64::MAX);
        if index < oldest {
            return Err(NotKept { index, oldest });
        }
        let mut found = Documents::new();
        let first = self.changes.records.partition_point(|record| record.index <= index);
        for record in self.changes.records.range(first..) {
            let is_wanted = |resource: &ResourceRef, found: &Documents| {
                !found.contains_key(resource) && only.is_none_or(|only| only.contains(resource))
            };
            let is_new = |it: &Changed| !it.is_operation() && is_wanted(&it.resource, &found);
            if !record.changed.iter().any(is_new) {
                continue;
            }
            let documents = record.documents().ok_or(NotKept { index, oldest: record.index })?;
            for (changed, document) in record.changed.iter().zip(documents) {
                if !changed.is_operation() && is_wanted(&changed.resource, &found) {
                    found.insert(changed.resource.clone(), document);
                }
            }
        }
        Ok(found)
    }
}

fn has_unpromoted_rollout(draft: &AnyDraft) -> bool {
    matches!(draft, AnyDraft::Site(site) if site.spec.rollout.as_ref().is_some_and(|it| it.state.is_active()))
}

/// Makes an earlier version of a site abort a rollout that has started or was promoted since. It would otherwise inherit it.
fn abort_later_rollout(draft: &mut AnyDraft, had_rollout: bool, config: &Config) {
    let AnyDraft::Site(site) = draft else { return };
    let Some(rollout) = config.sites.get(&site.name).and_then(|it| it.spec.rollout.clone()) else {
        return;
    };
    let is_later =
        rollout.state == RolloutState::Promoted || (rollout.state.is_active() && !had_rollout);
    if is_later
        && site.spec.pool_of(rollout.settings.route.as_deref()) == Some(&rollout.stable_pool)
    {
        let changed_at_ms = rollout.changed_at_ms.saturating_add(1);
        site.spec.set_rollout(rollout.with_state(RolloutState::Aborted), changed_at_ms);
    }
}
