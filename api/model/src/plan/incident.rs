//! Warns of a configuration that ends an incident action.

use super::Warning;
use crate::base::resource::ResourceRef;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::incident;

/// The warning for `draft`, if applying it would end or change an action that an operator started.
pub(super) fn warning(config: &Config, draft: &AnyDraft) -> Option<Warning> {
    let (kind, name) = (draft.kind(), draft.name());
    let ended = config.actions_ended_by(draft).into_iter().next()?;
    let message = message!(
        "warning.incident_action_ended",
        "this ends the incident action ({action}) that {actor} started; to keep it, remove {field} from the file",
        action = ended.action.as_str(),
        actor = ended.actor.unwrap_or_default(),
        field = incident::field(kind).unwrap_or_default()
    );
    Some(Warning::about("incident_action_ended", kind, name, message))
}

/// The warning for deleting a resource that has an action. A renamed site or region would otherwise lose it unnoticed.
pub(super) fn of_deletion(config: &Config, resource: &ResourceRef) -> Option<Warning> {
    let ended = config.actions.on(resource.kind, &resource.name).next()?;
    let message = message!(
        "warning.incident_action_deleted",
        "deleting it ends the incident action ({action}) that {actor} started; if you are renaming it, start the action \
         again under the new name",
        action = ended.action.as_str(),
        actor = ended.actor.clone().unwrap_or_default()
    );
    Some(Warning::about("incident_action_ended", resource.kind, &resource.name, message))
}
