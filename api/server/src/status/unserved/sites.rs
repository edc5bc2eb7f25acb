//! Sites that turn clients away for lack of a member or of keys.

use std::collections::BTreeMap;

use ballast_model::diagnostic::{MeshProblem, SiteProblem};
use ballast_model::spec::policy::Condition;
use ballast_model::spec::site::{SiteSpec, covers};
use ballast_model::{Action, Config, Diagnostic, INGRESS, Kind, Persistence, PolicyRule};

use super::{Fault, Need, serves_only_files};

/// One problem for all sites that a fault affects in the same way.
pub(super) fn problems(
    config: &Config,
    faults: &BTreeMap<Need<'_>, BTreeMap<Fault, Vec<&str>>>,
) -> Vec<Diagnostic> {
    let mut outages = BTreeMap::<_, Vec<String>>::new();
    for (name, site) in served(config) {
        for ((kind, needed), is_total) in needs(config, site) {
            let of_need =
                faults.iter().filter(|(need, _)| **need == (kind, &needed)).flat_map(|it| it.1);
            for (fault, nodes) in of_need {
                let is_total =
                    is_total && !(fault.spares_sessions && site.persistence != Persistence::None);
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

/// Sites that use one of the `closed` pools, each of which belongs to a mesh service that does not admit them.
pub(super) fn denied_by_mesh(
    config: &Config,
    closed: &BTreeMap<Need<'_>, &String>,
) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for (name, site) in served(config).take_while(|_| !closed.is_empty()) {
        for ((kind, needed), is_total) in needs(config, site) {
            let Some((_, service)) = closed.iter().find(|(need, _)| **need == (kind, &needed))
            else {
                continue;
            };
            let cause = MeshProblem::CallsDenied {
                service: (*service).clone(),
                caller: INGRESS.to_owned(),
            }
            .into();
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

/// Whether `when` can match a request for one of `domains`, judging only by its hosts.
fn can_match(when: &Condition, domains: &[String]) -> bool {
    match when {
        Condition::Host(hosts) => {
            hosts.iter().map(|it| it.trim_end_matches('.').to_ascii_lowercase()).any(|host| {
                domains.iter().any(|domain| covers(&host, domain) || covers(domain, &host))
            })
        }
        Condition::All(parts) => parts.iter().all(|it| can_match(it, domains)),
        Condition::Any(parts) => parts.iter().any(|it| can_match(it, domains)),
        _ => true,
    }
}

/// The pools and JWT providers that a site's requests need, and whether all of them do.
fn needs(config: &Config, site: &SiteSpec) -> BTreeMap<(Kind, String), bool> {
    let mut needs = BTreeMap::new();
    let mut note = |kind, name: &str, is_total: bool| {
        *needs.entry((kind, name.to_owned())).or_default() |= is_total;
    };
    let names = config.servers_of(site).flat_map(|server| &server.spec.site_policies);
    let shared = names.filter_map(|name| config.policies.get(name)).flat_map(|it| &it.spec.rules);
    let shared =
        shared.filter(|rule| rule.when.as_ref().is_none_or(|when| can_match(when, &site.domains)));
    let own = site.rules().policy.rules;
    // Whether no rule has taken requests away yet, and whether any are left for the site's pool.
    let (mut is_whole, mut has_rest) = (true, !serves_only_files(&site.filters));
    for (rule, is_own) in shared.map(|it| (it, false)).chain(own.iter().map(|it| (it, true))) {
        let PolicyRule { when, filters, require_jwt, action, .. } = rule;
        let is_total = is_whole && when.is_none();
        filters.forward_auth.iter().for_each(|it| note(Kind::Pool, &it.pool, is_total));
        require_jwt.iter().for_each(|it| note(Kind::JwtProvider, &it.provider, is_total));
        let scripts =
            filters.lua.iter().flat_map(|it| &it.scripts).filter_map(|it| config.scripts.get(it));
        scripts.flat_map(|it| &it.spec.pools).for_each(|pool| note(Kind::Pool, pool, false));
        match action {
            Action::Continue => continue,
            Action::Stop if !is_own => continue,
            // The requests that the virtual server refuses fail anyway.
            Action::Close if !is_own => continue,
            Action::Respond(respond) if !is_own && respond.status >= 400 => continue,
            _ if serves_only_files(filters) => {}
            Action::Stop => note(Kind::Pool, &site.pool, is_total),
            Action::Pool(pool) => note(Kind::Pool, pool, is_total),
            Action::Split(split) => {
                let parts = split.pools.iter().filter(|part| part.percent > 0);
                parts
                    .for_each(|part| note(Kind::Pool, &part.pool, is_total && part.percent == 100));
            }
            Action::Close | Action::Redirect(_) | Action::Respond(_) => {}
        }
        is_whole = false;
        if when.is_none() && is_own {
            has_rest = false;
            break;
        }
    }
    if has_rest {
        note(Kind::Pool, &site.pool, is_whole);
    }
    needs
}
