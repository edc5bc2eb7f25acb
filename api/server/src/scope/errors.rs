//! The errors of a write as a scoped account may read them.
//!
//! Invariant: an error is hidden unless it is known to be about the account's own input, or about resources that it sees.

use std::collections::BTreeSet;

use ballast_model::{
    Config, Edit, EditAction, FieldError, FieldErrors, Kind, ResourceRef, Scope, message,
};

use crate::base::failure::Failure;

/// Errors that say nothing about another resource.
const GENERAL: [&str; 9] = [
    "field.more_errors",
    "field.one_more_error",
    "field.unknown_reference",
    "format.least_connections_not_supported",
    "format.not_supported",
    "mesh.missing",
    "mesh.reserved_name",
    "routing.too_many",
    "scope.conflict",
];
/// Errors that describe a resource that the invalid one refers to, without naming it.
const OF_REFERENCED: [&str; 4] =
    ["dns.outside_zone", "mesh.audience_required", "site.location_required", "site.third_party"];

/// Removes hidden resources from the failure of `edits`. `faults` are errors that were found in the input alone.
pub(crate) fn without_others(
    scope: &Scope,
    config: &Config,
    edits: &[Edit],
    faults: &[FieldError],
    mut failure: Failure,
) -> Failure {
    if scope.is_unlimited() {
        return failure;
    }
    let problem = &mut *failure.problem;
    let count = problem.referrers.len();
    problem.referrers.retain(|it| super::sees(scope, config, it.kind, &it.name));
    if problem.referrers.len() < count {
        problem.set_message(message!(
            "scope.referenced",
            "the resource is in use, including by resources outside your scope"
        ));
    }
    if problem.errors.is_empty() {
        return failure;
    }
    // A leader that is ahead of `config` can name a resource that is unknown here.
    let is_visible = |named: &ResourceRef| match config.resource(named.kind, &named.name) {
        Some(_) => named.kind == Kind::Node || super::sees(scope, config, named.kind, &named.name),
        None => edits.iter().any(|edit| edit.kind == named.kind && edit.name == named.name),
    };
    let invalid: BTreeSet<_> = problem.errors.iter().filter_map(|it| it.resource.clone()).collect();
    let (mut own, mut refers_to_hidden) = (faults.to_vec(), false);
    for edit in edits.iter().filter(|edit| invalid.contains(&edit.resource())) {
        let EditAction::Put { draft, .. } = &edit.action else { continue };
        let (mut draft, mut errors) = ((**draft).clone(), FieldErrors::default());
        draft.inherit(config);
        errors.of(edit.resource(), |errors| draft.validate(errors));
        own.extend(errors.into_vec());
        refers_to_hidden |= !draft.references().iter().all(|it| is_visible(&it.target));
    }
    for error in problem.errors.iter_mut().filter(|error| !own.contains(error)) {
        let message = error.to_message();
        let (id, named) = (message.id().unwrap_or_default(), message.resources());
        let is_shown = GENERAL.contains(&id)
            || (OF_REFERENCED.contains(&id) && !refers_to_hidden)
            || (!named.is_empty() && named.iter().all(is_visible));
        if !is_shown {
            error.set_message(message!(
                "scope.conflict",
                "conflicts with a resource outside your scope"
            ));
        }
    }
    problem.summarize_errors();
    failure
}
