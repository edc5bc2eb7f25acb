//! Pools, virtual servers and sites whose clients fail, whatever the cause and whatever the monitors say.

use std::collections::BTreeMap;

use ballast_model::diagnostic::{ServingProblem, Severity, SiteProblem};
use ballast_model::status::{NodeReport, Outcomes, Trouble, Verdict};
use ballast_model::{Config, Diagnostic, Kind};

use super::members::observers;

/// The critical problems first, and among them the pools, because they cause the others.
pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut all = BTreeMap::<(Kind, &str), Vec<(&str, Outcomes)>>::new();
    for (node, status) in observers(nodes) {
        let servers = status.virtual_servers.iter().map(|it| {
            let of_older_node = Outcomes::new(it.recent_response_count, it.recent_5xx_count);
            (Kind::VirtualServer, &it.name, it.recent.unwrap_or(of_older_node))
        });
        let sites = status.sites.iter().map(|it| (Kind::Site, &it.name, it.recent));
        let pools = status.pools.iter().map(|it| (Kind::Pool, &it.name, it.recent));
        for (kind, name, outcomes) in servers.chain(sites).chain(pools) {
            all.entry((kind, name)).or_default().push((node, outcomes));
        }
    }
    let problems = all.into_iter().filter_map(|((kind, name), by_node)| {
        Some((kind, problem(config, (kind, name), Outcomes::judge(&by_node)?)?))
    });
    let mut problems: Vec<_> = problems.collect();
    problems.sort_by_key(|(kind, it)| (it.severity != Severity::Critical, *kind != Kind::Pool));
    problems.into_iter().map(|(_, problem)| problem).collect()
}

fn problem(
    config: &Config,
    (kind, name): (Kind, &str),
    verdict: Verdict<'_>,
) -> Option<Diagnostic> {
    let Outcomes { count: response_count, failed_count: error_count, .. } = verdict.outcomes;
    let nodes = verdict.nodes.into_iter().map(str::to_owned).collect();
    let is_out_of_service = match kind {
        Kind::Site => !config.sites.get(name)?.spec.is_serving(),
        Kind::VirtualServer => config.virtual_servers.get(name).is_some_and(|it| !it.spec.enabled),
        _ => false,
    };
    let name = name.to_owned();
    Some(match (kind, verdict.trouble) {
        _ if is_out_of_service => return None,
        // The sites and virtual servers that use it report that.
        (Kind::Pool, Trouble::Degraded) => return None,
        (Kind::Pool, Trouble::Failing) => {
            ServingProblem::PoolFailing { pool: name, error_count, response_count, nodes }.into()
        }
        (Kind::Site, Trouble::Degraded) => {
            SiteProblem::Degraded { site: name, error_count, response_count, nodes }.into()
        }
        (Kind::Site, Trouble::Failing) => {
            SiteProblem::ServerErrors { site: name, error_count, response_count, nodes }.into()
        }
        (_, Trouble::Degraded) => {
            ServingProblem::Degraded { virtual_server: name, error_count, response_count, nodes }
                .into()
        }
        (_, Trouble::Failing) => ServingProblem::ServerErrors {
            virtual_server: name,
            error_count,
            response_count,
            nodes,
        }
        .into(),
    })
}

#[cfg(test)]
mod tests;
