//! Finds the problems that another problem explains, so that a reader sees the cause first.
//!
//! Invariant: a problem is a symptom only if it is confined to the node that has the cause.

use serde_json::Value;

use super::Diagnostic;

/// Why a node is degraded, if the fault is in its own network.
const NETWORK_FAULTS: [&str; 7] = [
    "device_without_link",
    "device_without_address",
    "no_default_route",
    "no_subnet_route",
    "replies_misrouted",
    "large_packets_lost",
    "pools_fail_here",
];
/// What a node with such a fault also reports.
const NETWORK_SYMPTOMS: [&str; 13] = [
    "failover_advised",
    "heartbeat_lost",
    "member_down",
    "member_failing",
    "node_degraded",
    "pool_failing",
    "pool_fails_on_node",
    "site_degraded",
    "site_failing",
    "site_unserved",
    "virtual_server_degraded",
    "virtual_server_failing",
    "virtual_server_unserved",
];

/// A problem, and the problems that it explains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explained<'a> {
    /// The cause.
    pub cause: &'a Diagnostic,
    /// Its symptoms, in their original order.
    pub symptoms: Vec<&'a Diagnostic>,
}

/// Folds the symptoms among `problems` under their causes. A cause takes the place of the first problem that it explains,
/// if that is listed before it.
pub fn by_cause(problems: &[Diagnostic]) -> Vec<Explained<'_>> {
    let mut causes: Vec<_> =
        problems.iter().enumerate().filter_map(|(at, it)| Some((rank(it)?, at))).collect();
    causes.sort_unstable();
    let cause_of = |own: usize| {
        let mut earlier = causes.iter().map(|it| it.1).take_while(|at| *at != own);
        earlier.find(|at| explains(&problems[*at], &problems[own]))
    };
    let mut folded = Vec::<(usize, Explained<'_>)>::new();
    for (at, problem) in problems.iter().enumerate() {
        // A cause can be the symptom of one with a lower rank.
        let root = std::iter::successors(Some(at), |at| cause_of(*at)).last().unwrap_or(at);
        let place = folded.iter().position(|it| it.0 == root).unwrap_or_else(|| {
            folded.push((root, Explained { cause: &problems[root], symptoms: Vec::new() }));
            folded.len() - 1
        });
        folded[place].1.symptoms.extend((root != at).then_some(problem));
    }
    folded.into_iter().map(|(_, explained)| explained).collect()
}

/// How fundamental a cause is, the lowest first. None for a problem that explains no other.
fn rank(problem: &Diagnostic) -> Option<usize> {
    let fault = |code: &str| NETWORK_FAULTS.iter().position(|it| *it == code);
    match problem.code.as_str() {
        "node_degraded" => {
            let causes = problem.parameters.get("causes")?.as_array()?;
            causes.iter().filter_map(|it| fault(it["code"].as_str()?)).min()
        }
        "pool_fails_on_node" => Some(NETWORK_FAULTS.len()),
        _ => None,
    }
}

fn explains(cause: &Diagnostic, problem: &Diagnostic) -> bool {
    let is_local = only_node(cause).is_some() && only_node(cause) == only_node(problem);
    is_local
        && NETWORK_SYMPTOMS.contains(&problem.code.as_str())
        && (cause.code != "pool_fails_on_node" || pool(cause) == pool(problem))
}

/// The node that a problem is confined to.
fn only_node(problem: &Diagnostic) -> Option<&str> {
    match problem.parameters.get("nodes").and_then(Value::as_array).map(Vec::as_slice) {
        Some([node]) => node.as_str(),
        Some(_) => None,
        None => problem.parameters.get("node")?.as_str(),
    }
}

fn pool(problem: &Diagnostic) -> Option<&Value> {
    let of_cause = || problem.parameters.get("cause")?.pointer("/parameters/pool");
    problem.parameters.get("pool").or_else(of_cause)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnostic::{HaProblem, Hindrance, ServingProblem};

    fn down(pool: &str, nodes: &[&str]) -> Diagnostic {
        let (pool, member, address) = (pool.to_owned(), "m".to_owned(), String::new());
        let nodes = nodes.iter().map(|it| (*it).to_owned()).collect();
        let cause = Diagnostic::text_only("timed out");
        ServingProblem::MemberDown { pool, member, address, nodes, cause }.into()
    }

    fn degraded(cause: Hindrance) -> Diagnostic {
        let (group, node) = ("front".to_owned(), "a".to_owned());
        HaProblem::NodeDegraded { group, node, causes: vec![cause.into()] }.into()
    }

    #[test]
    fn a_nodes_network_fault_comes_before_what_fails_only_there() {
        let (pool, node, other) = ("web".to_owned(), "a".to_owned(), "b".to_owned());
        let mut problems = vec![
            down("web", &["a"]),
            down("web", &[]),
            down("db", &["a"]),
            down("web", &["b"]),
            HaProblem::PoolFailsOnNode { pool, node, other }.into(),
            degraded(Hindrance::InMaintenance {}),
        ];
        let folded = |problems: &[Diagnostic]| {
            let at =
                |it: &Diagnostic| problems.iter().position(|one| std::ptr::eq(one, it)).unwrap();
            let line =
                |it: Explained<'_>| (at(it.cause), it.symptoms.into_iter().map(at).collect());
            by_cause(problems).into_iter().map(line).collect::<Vec<(usize, Vec<usize>)>>()
        };
        assert_eq!(
            folded(&problems),
            [(4, vec![0]), (1, vec![]), (2, vec![]), (3, vec![]), (5, vec![])]
        );
        problems[5] = degraded(Hindrance::NoLink { device: "eth1".to_owned() });
        assert_eq!(folded(&problems), [(5, vec![0, 2, 4]), (1, vec![]), (3, vec![])]);
    }
}
