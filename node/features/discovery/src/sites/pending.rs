//! Keeps sites from labels from blocking or outlasting the rollback of an unconfirmed change.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::{
    AnyDraft, Command, Config, Edit, Kind, Origin, Outcome, Precondition, State, message,
};

use super::{Claims, Plan, Refusal, allows_domain, bypass, is_customized, is_own};

/// Turns the changes in `plan` into refusals if their sites would block a rollback, for example by taking a domain that it
/// returns, or would be refused after it. Adds a warning to each refusal that a rollback would lift.
pub(crate) fn hold(state: &State, claims: &Claims, plan: &mut Plan) {
    let rolled_back = |config: &Config, change: u64| {
        let mut state = state.clone();
        state.config = config.clone();
        let undo = Command::new(Origin::default(), 0, state.undo_command(change, None));
        matches!(state.rehearse(u64::MAX, &undo), Outcome::Applied { .. }).then_some(state.config)
    };
    for change in state.cluster.provisional.iter().map(|it| it.index) {
        if plan.changes.is_empty() && plan.refusals.is_empty() {
            return;
        }
        let Some(earlier) = rolled_back(&state.config, change) else { continue };
        let freed = super::plan(&earlier, (claims, &BTreeSet::new()), |_, _| false).changes;
        for refusal in &mut plan.refusals {
            if freed.contains_key(&refusal.service) && earlier.sites.get(&refusal.service).is_none()
            {
                refusal.why = message!(
                    "discovery.published_by_rollback",
                    "{why}; if change {change} is rolled back, the label publishes a site without protections",
                    why = refusal.why.clone(),
                    change
                );
            }
        }
        let guarded = earlier.guarded();
        let would_bypass = |service: &String| {
            let mut sources = claims.iter().filter(|it| it.0.service == *service).map(|it| &it.1);
            state.config.sites.get(service).is_none()
                && sources.any(|it| bypass((&earlier, &guarded), service, it).is_some())
        };
        let blocking = plan.changes.extract_if(.., |service, edits| {
            would_bypass(service)
                || state
                    .config
                    .edited(edits, 0, 0)
                    .is_ok_and(|it| rolled_back(&it, change).is_none())
        });
        for (service, _) in blocking {
            let Some((_, source)) = claims.iter().find(|it| it.0.service == service) else {
                continue;
            };
            let why = message!(
                "discovery.change_unconfirmed",
                "its site would conflict with the rollback of change {change}, so it waits until that change is confirmed",
                change
            );
            plan.refusals.push(Refusal { source: source.clone(), service, why });
        }
    }
}

/// The edits, by service, that take back the domains that labels got from a source's change before its rollback.
pub(crate) fn withdrawals(state: &State) -> BTreeMap<String, Vec<Edit>> {
    let (config, mut changes) = (&state.config, BTreeMap::new());
    let restored =
        |index: u64| config.discovery_sources.iter().filter(move |it| it.revision == index);
    for undone in
        state.cluster.undone.iter().filter(|it| restored(it.undone_index).next().is_some())
    {
        let sites = config
            .sites
            .iter()
            .filter(|it| (undone.index..undone.undone_index).contains(&it.revision));
        for site in sites.filter(|it| is_own(&it.labels) && !is_customized(config, &it.name)) {
            let services =
                || config.pools.get(&site.name).into_iter().flat_map(|it| &it.spec.services);
            if !restored(undone.undone_index)
                .any(|source| services().any(|it| it.source == source.name))
            {
                continue;
            }
            let settings = || {
                services()
                    .filter_map(|it| config.discovery_sources.get(&it.source)?.spec.sites.as_ref())
            };
            let mut draft = site.to_draft();
            draft.spec.domains.retain(|domain| settings().any(|it| allows_domain(it, domain)));
            let unchanged = Precondition::Revision(site.revision);
            let mut edits = match draft.spec.domains.len() {
                0 => vec![
                    Edit::delete(Kind::Site, &site.name).only_if(unchanged),
                    Edit::delete(Kind::Pool, &site.name),
                ],
                count if count < site.spec.domains.len() => {
                    vec![Edit::put(AnyDraft::Site(draft), &site.uid).only_if(unchanged)]
                }
                _ => continue,
            };
            // Another resource may use the pool.
            if config.edited(&edits, 0, 0).is_err() {
                edits.truncate(1);
            }
            changes.insert(site.name.clone(), edits);
        }
    }
    changes
}
