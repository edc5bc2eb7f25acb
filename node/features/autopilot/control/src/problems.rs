//! Problems that the `adaptive` algorithm has found. It hides a broken member from most clients, so the status must
//! name it.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::Diagnostic;
use ballast_model::adaptive::{AdaptiveState, WeightCause};
use ballast_model::diagnostic::AdaptiveProblem;
use ballast_model::status::NodeReport;

pub(crate) fn problems(reports: &[NodeReport]) -> Vec<Diagnostic> {
    // By pool, member and cause: the nodes, and the highest error rate.
    let mut members: BTreeMap<_, (Vec<String>, f64)> = BTreeMap::new();
    let mut reverted: BTreeMap<_, Vec<String>> = BTreeMap::new();
    let mut frozen = BTreeSet::new();
    for node in reports.iter().filter_map(|it| it.status.as_ref()) {
        for pool in &node.adaptive_pools {
            frozen.extend(pool.frozen.then_some(&pool.pool));
            if pool.state == AdaptiveState::Worse {
                reverted.entry(&pool.pool).or_default().push(node.name.clone());
            }
            for member in pool
                .members
                .iter()
                .filter(|it| matches!(it.cause, WeightCause::Failing | WeightCause::Stalled))
            {
                let (nodes, error_percent) =
                    members.entry((&pool.pool, &member.member, member.cause)).or_default();
                nodes.push(node.name.clone());
                *error_percent = error_percent.max(member.error_percent);
            }
        }
    }
    let members = members.into_iter().map(|((pool, member, cause), (nodes, error_percent))| {
        let (pool, member) = (pool.clone(), member.clone());
        match cause {
            WeightCause::Stalled => AdaptiveProblem::MemberStalled { pool, member, nodes },
            _ => AdaptiveProblem::MemberFailing {
                pool,
                member,
                error_percent: error_percent.round() as u32,
                nodes,
            },
        }
    });
    let reverted = reverted
        .into_iter()
        .map(|(pool, nodes)| AdaptiveProblem::Reverted { pool: pool.clone(), nodes });
    let frozen = frozen.into_iter().map(|pool| AdaptiveProblem::Frozen { pool: pool.clone() });
    members.chain(reverted).chain(frozen).map(Diagnostic::from).collect()
}
