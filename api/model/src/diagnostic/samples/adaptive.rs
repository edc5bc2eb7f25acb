//! One sample of each problem that the `adaptive` algorithm finds.

use crate::diagnostic::AdaptiveProblem;

pub(super) fn all() -> [AdaptiveProblem; 4] {
    let (pool, member, nodes) =
        (|| "web".to_owned(), || "web-3".to_owned(), || vec!["lb1".to_owned()]);
    [
        AdaptiveProblem::MemberFailing {
            pool: pool(),
            member: member(),
            error_percent: 90,
            nodes: nodes(),
        },
        AdaptiveProblem::MemberStalled { pool: pool(), member: member(), nodes: nodes() },
        AdaptiveProblem::Frozen { pool: pool() },
        AdaptiveProblem::Reverted { pool: pool(), nodes: nodes() },
    ]
}
