//! Virtual servers whose responses are nearly all 5xx errors, whatever their monitors say.

use std::collections::BTreeMap;

use ballast_model::diagnostic::ServingProblem;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic};

use super::members::observers;

/// The share of errors from which a node counts as failing. The alert `BallastVirtualServerFailing` uses the same.
const ERROR_MIN_PERCENT: u64 = 90;
/// Fewer errors than this, on all failing nodes together, are not significant.
const ERROR_MIN_COUNT: u64 = 10;

/// What the nodes report of one virtual server.
#[derive(Default)]
struct Tally {
    error_count: u64,
    response_count: u64,
    failing_nodes: Vec<String>,
    is_served_elsewhere: bool,
}

pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut tallies = BTreeMap::<&str, Tally>::new();
    for (node, status) in observers(nodes) {
        for server in status.virtual_servers.iter().filter(|it| it.recent_response_count > 0) {
            let (errors, responses) = (server.recent_5xx_count, server.recent_response_count);
            let tally = tallies.entry(&server.name).or_default();
            if errors.saturating_mul(100) >= responses.saturating_mul(ERROR_MIN_PERCENT) {
                tally.error_count = tally.error_count.saturating_add(errors);
                tally.response_count = tally.response_count.saturating_add(responses);
                tally.failing_nodes.push(node.to_owned());
            } else {
                tally.is_served_elsewhere = true;
            }
        }
    }
    tallies.retain(|name, tally| {
        tally.error_count >= ERROR_MIN_COUNT
            && config.virtual_servers.get(name).is_none_or(|server| server.spec.enabled)
    });
    let problem = |(name, tally): (&str, Tally)| ServingProblem::ServerErrors {
        virtual_server: name.to_owned(),
        error_count: tally.error_count,
        response_count: tally.response_count,
        nodes: if tally.is_served_elsewhere { tally.failing_nodes } else { Vec::new() },
    };
    tallies.into_iter().map(problem).map(Diagnostic::from).collect()
}

#[cfg(test)]
mod tests;
