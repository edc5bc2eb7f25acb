//! Keeps a scoped account from joining a rate limit zone of another team, whose limit its traffic would use up.

use std::collections::BTreeSet;

use ballast_model::{
    AnyDraft, Config, Edit, EditAction, FieldErrors, Kind, PolicySpec, Precondition, Scope,
    Snapshot, message,
};

use crate::base::failure::{Answer, Failure};

/// Refuses zones that `edits` add to a policy while a policy outside `scope` uses them.
pub(super) fn check(scope: &Scope, before: &Config, edits: &[Edit], after: &Config) -> Answer<()> {
    let (mut errors, mut taken) = (FieldErrors::default(), None);
    for edit in edits {
        for (pointer, zone) in added(before, edit) {
            let taken: &BTreeSet<_> = taken.get_or_insert_with(|| {
                let others = after.policies.iter().filter(|it| !scope.owns(&it.labels));
                others.flat_map(|it| zones(&it.spec)).map(|(_, zone)| zone).collect()
            });
            if taken.contains(zone) {
                errors.of(edit.resource(), |errors| {
                    errors.at(&pointer, "duplicate", || {
                        message!(
                            "scope.zone_taken",
                            "is shared by a policy outside your scope; choose another name"
                        )
                    });
                });
            }
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Makes an edit that adds a zone depend on all policies being as [`check`] saw them. Otherwise two teams that write at
/// the same time could both pass it.
pub(super) fn pin(before: &Snapshot, edits: &mut [Edit]) {
    let config = &before.state.config;
    let first = edits.iter_mut().find(|edit| !added(config, edit).is_empty());
    if let Some(edit) = first.filter(|_| before.state.knows_kind_preconditions()) {
        let exists = config.resource(Kind::Policy, &edit.name).is_some();
        edit.precondition = Precondition::KindUnchanged { since: before.index, exists };
    }
}

/// The pointer and name of each shared zone that `edit` adds to a policy.
fn added<'a>(before: &Config, edit: &'a Edit) -> Vec<(String, &'a str)> {
    let EditAction::Put { draft, .. } = &edit.action else { return Vec::new() };
    let AnyDraft::Policy(policy) = &**draft else { return Vec::new() };
    let stored = before.policies.get(&policy.name).into_iter().flat_map(|it| zones(&it.spec));
    let had: BTreeSet<_> = stored.map(|(_, zone)| zone).collect();
    let new = zones(&policy.spec).filter(|(_, zone)| !had.contains(zone));
    new.map(|((i, j), zone)| (format!("/spec/rules/{i}/rate_limits/{j}/zone"), zone)).collect()
}

/// The zones that are shared across policies, each with the positions of its rule and limit.
fn zones(policy: &PolicySpec) -> impl Iterator<Item = ((usize, usize), &str)> {
    policy.rules.iter().enumerate().flat_map(|(i, rule)| {
        let shared = rule.rate_limits.iter().enumerate().filter(|(_, it)| it.across_policies);
        shared.filter_map(move |(j, limit)| Some(((i, j), limit.zone.as_deref()?)))
    })
}
