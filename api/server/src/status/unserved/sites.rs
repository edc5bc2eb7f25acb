//! Sites that turn clients away for lack of a member or of keys.

use std::collections::BTreeMap;

use ballast_model::diagnostic::{MeshProblem, SiteProblem};
use ballast_model::plan::needs::{self, Need};
use ballast_model::spec::mesh_service::SITE_CALLER;
use ballast_model::spec::site::SiteSpec;
use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::{Config, Diagnostic, Kind, Persistence};

use super::Fault;

/// One problem for all sites that a fault affects in the same way.
pub(super) fn problems(
    config: &Config,
    faults: &BTreeMap<Need<'_>, BTreeMap<Fault, Vec<&str>>>,
) -> Vec<Diagnostic> {
    let mut outages = BTreeMap::<_, Vec<String>>::new();
    for (name, site) in served(config) {
        let site_needs = needs::of_site(config, site);
        let faults_of = |(kind, needed): &(Kind, String)| {
            let of_need = faults.iter().find(|(need, _)| **need == (*kind, needed.as_str()));
            of_need.into_iter().flat_map(|it| it.1)
        };
        let spares = |fault: &Fault| fault.spares_sessions && site.persistence != Persistence::None;
        let all_pools_fail = |nodes: &Vec<&str>| {
            let mut pools = site_needs.keys().filter(|(kind, _)| *kind == Kind::Pool);
            pools.all(|pool| faults_of(pool).any(|(fault, on)| on == nodes && !spares(fault)))
                && needs::only_proxies(config, site)
        };
        for (need, is_total) in &site_needs {
            for (fault, nodes) in faults_of(need) {
                if substitute(config, site, need).is_some_and(|it| faults_of(&it).next().is_none())
                {
                    continue;
                }
                let is_total = (*is_total && !spares(fault)) || all_pools_fail(nodes);
                outages.entry((!is_total, nodes, fault)).or_default().push(name.to_owned());
            }
        }
    }
    let problems = outages.into_iter().map(|((is_partial, nodes, fault), sites)| {
        let (nodes, cause) =
            (nodes.iter().map(|it| (*it).to_owned()).collect(), fault.shortage.clone().into());
        SiteProblem::Unserved { sites, is_total: !is_partial, nodes, cause }.into()
    });
    problems.collect()
}

/// The other pool of an active rollout, which takes the clients of `need` if that has no member. None if a route names `need`
/// too.
fn substitute(config: &Config, site: &SiteSpec, need: &(Kind, String)) -> Option<(Kind, String)> {
    let rollout =
        site.rollout.as_deref().filter(|it| it.state.is_active() && need.0 == Kind::Pool)?;
    let (state, other) = if need.1 == rollout.settings.pool {
        (RolloutState::Aborted, &rollout.stable_pool)
    } else if need.1 == rollout.stable_pool && rollout.percent() > 0 {
        (RolloutState::Promoted, &rollout.settings.pool)
    } else {
        return None;
    };
    let mut ended = site.clone();
    ended.set_rollout(rollout.clone().with_state(state), 0);
    ended.rollout = None;
    (!needs::of_site(config, &ended).contains_key(need)).then(|| (Kind::Pool, other.clone()))
}

/// Sites that use one of the `closed` pools, whose mesh services do not admit `ingress`, without a rule of their own.
pub(super) fn denied_by_mesh(
    config: &Config,
    closed: &BTreeMap<Need<'_>, &String>,
) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for (name, site) in served(config).take_while(|_| !closed.is_empty()) {
        for ((kind, needed), is_total) in needs::of_site(config, site) {
            let Some((_, service)) = closed.iter().find(|(need, _)| **need == (kind, &needed))
            else {
                continue;
            };
            let caller = format!("{SITE_CALLER}{name}");
            if config.mesh_services.get(service).is_some_and(|it| it.spec.admits(&caller)) {
                continue;
            }
            let cause = MeshProblem::CallsDenied { service: (*service).clone(), caller }.into();
            problems.push(
                SiteProblem::Unserved {
                    sites: vec![name.to_owned()],
                    is_total,
                    nodes: Vec::new(),
                    cause,
                }
                .into(),
            );
        }
    }
    problems
}

fn served(config: &Config) -> impl Iterator<Item = (&str, &SiteSpec)> {
    let sites = config.sites.iter().map(|site| (site.name.as_str(), &site.spec));
    sites.filter(|(_, site)| site.is_serving() && config.servers_of(site).any(|it| it.spec.enabled))
}
