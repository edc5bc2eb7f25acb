//! Virtual servers and sites whose responses are nearly all 5xx errors, whatever their monitors say.

use std::collections::BTreeMap;

use ballast_model::diagnostic::{ServingProblem, SiteProblem};
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, Kind};

use super::members::observers;

/// The share of errors from which a node counts as failing. The alert `BallastVirtualServerFailing` uses the same.
const ERROR_MIN_PERCENT: u64 = 90;
/// Fewer errors than this, on all failing nodes together, are not significant.
const ERROR_MIN_COUNT: u64 = 10;

/// What the nodes report of one virtual server or site.
#[derive(Default)]
struct Tally {
    error_count: u64,
    response_count: u64,
    failing_nodes: Vec<String>,
    is_served_elsewhere: bool,
}

pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut tallies = BTreeMap::<(Kind, &str), Tally>::new();
    for (node, status) in observers(nodes) {
        let servers = status.virtual_servers.iter();
        let servers = servers.map(|it| {
            (Kind::VirtualServer, &it.name, it.recent_5xx_count, it.recent_response_count)
        });
        let sites = status
            .sites
            .iter()
            .map(|it| (Kind::Site, &it.name, it.recent_5xx_count, it.recent_response_count));
        for (kind, name, errors, responses) in servers.chain(sites).filter(|it| it.3 > 0) {
            let tally = tallies.entry((kind, name)).or_default();
            if errors.saturating_mul(100) >= responses.saturating_mul(ERROR_MIN_PERCENT) {
                tally.error_count = tally.error_count.saturating_add(errors);
                tally.response_count = tally.response_count.saturating_add(responses);
                tally.failing_nodes.push(node.to_owned());
            } else {
                tally.is_served_elsewhere = true;
            }
        }
    }
    let problems = tallies.into_iter().filter_map(|((kind, name), tally)| {
        let Tally { error_count, response_count, failing_nodes, is_served_elsewhere } = tally;
        let nodes = if is_served_elsewhere { failing_nodes } else { Vec::new() };
        match kind {
            _ if error_count < ERROR_MIN_COUNT => None,
            Kind::Site => {
                config.sites.get(name).is_some_and(|it| it.spec.is_serving()).then(|| {
                    SiteProblem::ServerErrors {
                        site: name.to_owned(),
                        error_count,
                        response_count,
                        nodes,
                    }
                    .into()
                })
            }
            _ => config.virtual_servers.get(name).is_none_or(|it| it.spec.enabled).then(|| {
                ServingProblem::ServerErrors {
                    virtual_server: name.to_owned(),
                    error_count,
                    response_count,
                    nodes,
                }
                .into()
            }),
        }
    });
    problems.collect()
}

#[cfg(test)]
mod tests;
