//! Problems that the `adaptive` algorithm has found.

use super::Subject;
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
        about Subject::new(Kind::Pool, pool);
        says "member {member} of pool {pool} is not marked down, but returns errors for {error_percent}% of its \
            requests from {nodes}; repair or drain it";
        /// A member that counts as up has stopped responding to requests.
        MemberStalled(Warning, "adaptive_member_stalled") { pool: String, member: String, nodes: Vec<String> }
        about Subject::new(Kind::Pool, pool);
        says "member {member} of pool {pool} is not marked down, but does not respond to requests from {nodes}; \
            repair or drain it";
        /// Learning is frozen, so the weights no longer follow the members.
        Frozen(Info, "adaptive_frozen") { pool: String }
        about Subject::new(Kind::Pool, pool);
        says "learning is frozen for pool {pool}, so its weights do not follow its members";
        /// The learned weights did worse than the control group, so the pool uses `p2c`.
        Reverted(Info, "adaptive_reverted") { pool: String, nodes: Vec<String> }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool} has reverted to p2c on {nodes}, because its learned weights did worse";
    }
}
