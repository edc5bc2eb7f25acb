//! Confirmed commits of scoped accounts.
//!
//! Invariant: an automatic rollback runs without a permission check. So what it would overwrite is reserved while the
//! change waits, and no other team can create a resource under that name.

use std::collections::BTreeSet;

use ballast_model::limits::PROVISIONAL_CHANGE_MAX_COUNT;
use ballast_model::resource::Labels;
use ballast_model::{
    CommandBody, Config, Edit, EditAction, ProvisionalChange, Rejection, Scope, State, message,
};

use super::refused;
use crate::base::failure::{Answer, Failure};

/// The other places are kept for accounts without a scope.
const WAITING_MAX_COUNT: usize = PROVISIONAL_CHANGE_MAX_COUNT * 3 / 4;

/// Whether the account owns everything that `change` touched, both now and after a rollback.
pub(crate) fn owns_change(scope: &Scope, config: &Config, change: &ProvisionalChange) -> bool {
    scope.is_unlimited() || change.rollback_edits().iter().all(|it| owns_edit(scope, config, it))
}

/// Only the owner confirms or undoes a change. Other teams get the same response as for one that does not exist.
pub(super) fn check_settled_by(scope: &Scope, state: &State, change: u64) -> Answer<()> {
    let waiting = state.cluster.provisional.iter().find(|it| it.index == change);
    match waiting.is_none_or(|it| owns_change(scope, &state.config, it)) {
        true => Ok(()),
        false => Err(Rejection::NotWaiting { change, undone_index: None }.into()),
    }
}

/// Keeps scoped accounts from using up all places for unconfirmed changes.
pub(super) fn check_room(state: &State, body: &CommandBody) -> Answer<()> {
    let is_full = state.cluster.provisional.len() >= WAITING_MAX_COUNT;
    match is_full && matches!(body, CommandBody::ProvisionalEdit { .. }) {
        true => Err(refused(message!(
            "scope.too_many_unconfirmed",
            "too many changes are awaiting confirmation; confirm one or try again later"
        ))),
        false => Ok(()),
    }
}

/// Refuses to create a resource that the rollback of another team's change would replace or delete.
pub(super) fn check_names(scope: &Scope, state: &State, edits: &[Edit]) -> Answer<()> {
    let config = &state.config;
    let backs = state.cluster.provisional.iter();
    let backs = backs.flat_map(|it| it.rollback_edits().iter().map(|back| (it.index, back)));
    let mut absent =
        backs.filter(|(_, it)| config.resource(it.kind, &it.name).is_none()).peekable();
    if absent.peek().is_none() {
        return Ok(());
    }
    let created: BTreeSet<_> =
        edits.iter().filter_map(|it| Some((it.kind, it.name.as_str(), labels_of(it)?))).collect();
    let names: BTreeSet<_> = created.iter().map(|(kind, name, _)| (*kind, *name)).collect();
    for (change, back) in absent.filter(|(_, it)| names.contains(&(it.kind, it.name.as_str()))) {
        let resource = back.resource();
        if !scope.is_unlimited() && !owns_edit(scope, config, back) {
            return Err(super::name_taken(&resource));
        }
        // With other labels it may be meant for another team, whose resource the rollback would take over.
        if labels_of(back).is_some_and(|it| !created.contains(&(back.kind, back.name.as_str(), it)))
        {
            return Err(Failure::from(Rejection::ChangeWaits { change, resource }));
        }
    }
    Ok(())
}

/// Refuses to delete what a rollback would refer to again: by then the name could be another team's.
pub(super) fn check_deletions(state: &State, edits: &[Edit]) -> Answer<()> {
    let deleted = edits.iter().filter(|edit| matches!(edit.action, EditAction::Delete));
    let deleted: BTreeSet<_> = deleted.map(Edit::resource).collect();
    for waiting in state.cluster.provisional.iter().filter(|_| !deleted.is_empty()) {
        let references = waiting.rollback_edits().iter().flat_map(|back| match &back.action {
            EditAction::Put { draft, .. } => draft.references(),
            _ => Vec::new(),
        });
        if let Some(resource) = references.map(|it| it.target).find(|it| deleted.contains(it)) {
            return Err(Rejection::ChangeWaits { change: waiting.index, resource }.into());
        }
    }
    Ok(())
}

fn owns_edit(scope: &Scope, config: &Config, back: &Edit) -> bool {
    let present = config.resource(back.kind, &back.name);
    let sides = [labels_of(back), present.as_ref().map(|it| it.labels())];
    back.kind.is_for_teams()
        && sides.iter().any(Option::is_some)
        && sides.into_iter().flatten().all(|labels| scope.owns(labels))
}

fn labels_of(edit: &Edit) -> Option<&Labels> {
    match &edit.action {
        EditAction::Put { draft, .. } => Some(draft.labels()),
        _ => None,
    }
}
