//! Sites that turn clients away for lack of a member or of keys.

use std::collections::BTreeMap;

use ballast_model::diagnostic::{MeshProblem, SiteProblem};
use ballast_model::plan::needs::{self, Need};
use ballast_model::spec::site::SiteSpec;
use ballast_model::{Config, Diagnostic, INGRESS, Persistence};

use super::Fault;

/// One problem for all sites that a fault affects in the same way.
pub(super) fn problems(
    config: &Config,
    faults: &BTreeMap<Need<'_>, BTreeMap<Fault, Vec<&str>>>,
) -> Vec<Diagnostic> {
    let mut outages = BTreeMap::<_, Vec<String>>::new();
    for (name, site) in served(config) {
        for ((kind, needed), is_total) in needs::of_site(config, site) {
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
        for ((kind, needed), is_total) in needs::of_site(config, site) {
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
