//! Keeps a scoped account from joining another team's rate limit zone or persistence group. Its traffic would use up
//! that team's limit, or steer that team's clients.

use std::collections::BTreeSet;

use ballast_model::spec::policy::RateLimit;
use ballast_model::spec::site::SiteSpec;
use ballast_model::{
    AnyDraft, Config, Edit, EditAction, FieldErrors, PolicySpec, PoolSpec, Precondition, Scope,
    Snapshot, message,
};

use crate::base::failure::{Answer, Failure};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Shared<'a> {
    Zone(&'a str),
    Group(&'a str),
}

/// The shared names in a resource, each with its JSON pointer.
type Uses<'a> = Vec<(String, Shared<'a>)>;

/// Refuses the names that `edits` add while a resource outside `scope` uses them.
pub(super) fn check(scope: &Scope, before: &Config, edits: &[Edit], after: &Config) -> Answer<()> {
    let (mut errors, mut taken) = (FieldErrors::default(), None);
    for edit in edits {
        for (pointer, name) in added(before, edit) {
            if taken.get_or_insert_with(|| of_others(scope, after)).contains(&name) {
                errors.of(edit.resource(), |errors| {
                    errors.at(&pointer, "duplicate", || {
                        message!(
                            "scope.name_shared",
                            "is shared by a resource outside your scope; choose another name"
                        )
                    });
                });
            }
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Makes an edit that adds a name depend on all resources of its kind being as [`check`] saw them. Otherwise two teams
/// that write at the same time could both pass it.
pub(super) fn pin(before: &Snapshot, edits: &mut [Edit]) {
    let (config, mut pinned) = (&before.state.config, BTreeSet::new());
    for edit in edits.iter_mut().filter(|_| before.state.knows_kind_preconditions()) {
        if !added(config, edit).is_empty() && pinned.insert(edit.kind) {
            let exists = config.resource(edit.kind, &edit.name).is_some();
            edit.precondition = Precondition::KindUnchanged { since: before.index, exists };
        }
    }
}

fn of_others<'a>(scope: &Scope, config: &'a Config) -> BTreeSet<Shared<'a>> {
    let policies = config.policies.iter().filter(|it| !scope.owns(&it.labels));
    let sites = config.sites.iter().filter(|it| !scope.owns(&it.labels));
    let pools = config.pools.iter().filter(|it| !scope.owns(&it.labels));
    let all = policies.flat_map(|it| of_policy(&it.spec));
    let all = all.chain(sites.flat_map(|it| of_site(&it.spec)));
    all.chain(pools.flat_map(|it| of_pool(&it.spec))).map(|it| it.1).collect()
}

fn added<'a>(before: &Config, edit: &'a Edit) -> Uses<'a> {
    let EditAction::Put { draft, .. } = &edit.action else { return Vec::new() };
    let (mut new, had) = match &**draft {
        AnyDraft::Policy(it) => {
            (of_policy(&it.spec), before.policies.get(&it.name).map(|it| of_policy(&it.spec)))
        }
        AnyDraft::Site(it) => {
            (of_site(&it.spec), before.sites.get(&it.name).map(|it| of_site(&it.spec)))
        }
        AnyDraft::Pool(it) => {
            (of_pool(&it.spec), before.pools.get(&it.name).map(|it| of_pool(&it.spec)))
        }
        _ => return Vec::new(),
    };
    let had: BTreeSet<_> = had.into_iter().flatten().map(|it| it.1).collect();
    new.retain(|it| !had.contains(&it.1));
    new
}

fn of_policy(policy: &PolicySpec) -> Uses<'_> {
    zones("rules", policy.rules.iter().map(|it| &it.rate_limits))
}

fn of_site(site: &SiteSpec) -> Uses<'_> {
    zones("protections", site.protections.iter().map(|it| &it.rate_limits))
}

fn of_pool(pool: &PoolSpec) -> Uses<'_> {
    let group = pool.persistence_table.iter().flat_map(|it| &it.group);
    group.map(|it| ("/spec/persistence_table/group".to_owned(), Shared::Group(it))).collect()
}

fn zones<'a>(field: &str, lists: impl Iterator<Item = &'a Vec<RateLimit>>) -> Uses<'a> {
    let limits =
        lists.enumerate().flat_map(|(i, list)| list.iter().enumerate().map(move |it| (i, it)));
    let shared = limits.filter_map(|(i, (j, limit))| {
        let zone = limit.zone.as_deref().filter(|_| limit.across_policies)?;
        Some((format!("/spec/{field}/{i}/rate_limits/{j}/zone"), Shared::Zone(zone)))
    });
    shared.collect()
}
