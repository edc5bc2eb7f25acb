//! Problems that the `adaptive` algorithm has found.

use std::fmt;

use super::{Diagnosis, Subject};
use crate::base::kind::Kind;

diagnoses! {
    /// A problem that the `adaptive` algorithm has found.
    #[non_exhaustive]
    AdaptiveProblem {
        /// A member that counts as up returns far more errors than the others.
        MemberFailing(Warning, "adaptive_member_failing") {
            pool: String,
            member: String,
            error_percent: u32,
            nodes: Vec<String>,
        }
        /// A member that counts as up has stopped responding to requests.
        MemberStalled(Warning, "adaptive_member_stalled") { pool: String, member: String, nodes: Vec<String> }
        /// Learning is frozen, so the weights no longer follow the members.
        Frozen(Info, "adaptive_frozen") { pool: String }
        /// The learned weights did worse than the control group, so the pool uses `p2c`.
        Reverted(Info, "adaptive_reverted") { pool: String, nodes: Vec<String> }
    }
}

impl Diagnosis for AdaptiveProblem {
    fn resource(&self) -> Option<Subject> {
        let (Self::MemberFailing { pool, .. }
        | Self::MemberStalled { pool, .. }
        | Self::Frozen { pool }
        | Self::Reverted { pool, .. }) = self;
        Some(Subject::new(Kind::Pool, pool))
    }
}

impl fmt::Display for AdaptiveProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MemberFailing { pool, member, error_percent, nodes } => write!(
                f,
                "member {member} of pool {pool} is not marked down, but returns errors for {error_percent}% of its \
                 requests from {}; repair or drain it",
                nodes.join(", ")
            ),
            Self::MemberStalled { pool, member, nodes } => write!(
                f,
                "member {member} of pool {pool} is not marked down, but does not respond to requests from {}; repair or \
                 drain it",
                nodes.join(", ")
            ),
            Self::Frozen { pool } => write!(
                f,
                "learning is frozen for pool {pool}, so its weights do not follow its members"
            ),
            Self::Reverted { pool, nodes } => write!(
                f,
                "pool {pool} has reverted to p2c on {}, because its learned weights did worse",
                nodes.join(", ")
            ),
        }
    }
}
