//! Turns the nodes' reports into status problems.

use std::collections::{BTreeMap, BTreeSet};

use ballast_api::context::feature::Problems;
use ballast_model::diagnostic::{DiscoveryProblem, short};
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, Kind, State};

use crate::sites;

/// Most refused domains in the status.
const REFUSAL_MAX_COUNT: usize = 50;

pub(crate) fn all(state: &State, nodes: &[NodeReport]) -> Problems {
    let config = &state.config;
    let nodes = || nodes.iter().flat_map(|it| &it.status);
    let can_read = |node: &str, source: &str| {
        let mut sources = nodes().filter(|it| it.name == node).flat_map(|it| &it.discovery);
        sources.all(|it| it.name != source || it.error.is_none())
    };
    let (mut causes, mut services) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for (node, source) in
        nodes().flat_map(|node| node.discovery.iter().map(move |it| (&node.name, it)))
    {
        if let Some(error) = &source.error {
            let problem = DiscoveryProblem::Failing {
                discovery_source: source.name.clone(),
                node: node.clone(),
                error: short(error),
                relayed_by: source.relayed_by.clone().filter(|it| can_read(it, &source.name)),
                has_no_members: source.services.iter().all(|it| it.member_count == 0),
            };
            causes.push(Diagnostic::from(problem).with_error_key(source.error_key.as_deref()));
        }
        for service in &source.services {
            services.entry((&service.pool, &service.service)).or_default().push((node, service));
        }
    }
    let claims = sites::claims(nodes().flat_map(|it| &it.discovery));
    let knows_claims = nodes().flat_map(|it| &it.discovery).all(|it| it.is_connected);
    let (mut unused, mut expiring) = (Vec::new(), Vec::new());
    for ((pool, name), seen) in services {
        if seen.iter().any(|it| it.1.member_count > 0 && !it.1.is_empty) {
            unused.extend(sites::unused(config, pool));
            expiring.extend(sites::expiring(config, pool, &claims).filter(|_| knows_claims));
        }
        // Unless members are kept, the problem of the ignored instances says it all.
        let empty = || {
            seen.iter()
                .filter(|(_, it)| it.is_empty && (it.member_count > 0 || it.ignored_count == 0))
        };
        if let Some(member_count) = empty().map(|it| it.1.member_count).min()
            && !is_retired(config, pool)
        {
            let nodes = empty().map(|it| it.0.clone()).collect();
            causes.push(
                DiscoveryProblem::Empty {
                    pool: pool.clone(),
                    name: name.clone(),
                    nodes,
                    member_count,
                    is_from_earlier_entry: empty().any(|it| it.1.is_from_earlier_entry),
                }
                .into(),
            );
        }
        if let Some((status, error)) =
            seen.iter().find_map(|(_, it)| Some((it, it.error.as_ref()?)))
        {
            let problem = DiscoveryProblem::Ignored {
                pool: pool.clone(),
                name: name.clone(),
                count: status.ignored_count,
                error: short(error),
            };
            causes.push(Diagnostic::from(problem).with_error_key(status.error_key.as_deref()));
        }
    }
    let mut refusals = if claims.is_empty() {
        Vec::new()
    } else {
        let mut plan = sites::plan(config, (&claims, &BTreeSet::new()), |_, _| false);
        sites::pending::hold(state, &claims, &mut plan);
        plan.refusals
    };
    refusals.extend(
        unused.into_iter().filter(|it| claims.iter().any(|claim| claim.0.service == it.service)),
    );
    let faults = refusals.into_iter().chain(expiring).take(REFUSAL_MAX_COUNT).map(|it| {
        let problem = DiscoveryProblem::SiteRefused {
            discovery_source: it.source,
            name: it.service,
            error: short(&it.why.text),
        };
        Diagnostic::from(problem).with_error_key(it.why.key.as_deref())
    });
    let exposed = nodes()
        .filter(|_| !claims.is_empty())
        .flat_map(|it| sites::exposed::problems(config, &it.members));
    let exposed = exposed.collect::<BTreeMap<_, _>>().into_values().take(REFUSAL_MAX_COUNT);
    Problems {
        causes,
        faults: exposed.map(Diagnostic::from).chain(faults).collect(),
        ..Problems::default()
    }
}

/// Whether a rollout has replaced this pool of a label site, and nothing else uses it. Its containers are expected to stop.
pub(crate) fn is_retired(config: &Config, pool: &str) -> bool {
    let mut is_retired = sites::unused(config, pool).is_some();
    if is_retired {
        config.visit_references(|_, _, reference| {
            is_retired &= reference.target.kind != Kind::Pool || reference.target.name != pool;
        });
    }
    is_retired
}
