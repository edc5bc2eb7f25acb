//! Rollouts that were rolled back, or that cannot continue.

use super::Subject;
use crate::base::kind::Kind;

diagnoses! {
    /// What has stopped a rollout.
    #[non_exhaustive]
    RolloutProblem {
        /// A canary has exceeded a limit of its rollout. The problem lasts for a day, or until the rollout is finished.
        RolledBack(Warning, "rollout_rolled_back") {
            site: String,
            pool: String,
            is_slow: bool,
            request_count: u64,
            error_count: u64,
            average_ms: u64,
            stable_request_count: u64,
            stable_error_count: u64,
            stable_average_ms: u64,
        }
        about Subject::new(Kind::Site, site);
        says "site {site}: the rollout to pool {pool} was rolled back, because {cause}; {error_count} of its \
              {request_count} requests failed and responses took {average_ms} ms on average, compared with \
              {stable_error_count} of {stable_request_count} and {stable_average_ms} ms in the stable pool",
            cause = match is_slow {
                true => phrase!("its responses were too slow"),
                false => phrase!("too many of its requests failed"),
            };

        /// A canary has lost all its members. The problem lasts for a day, or until the rollout is finished.
        CanaryDown(Warning, "rollout_canary_down") { site: String, pool: String }
        about Subject::new(Kind::Site, site);
        says "site {site}: the rollout to pool {pool} was rolled back, because that pool had no available member on at \
              least one node, or its discovery source listed no healthy instance";

        /// A rollout has waited for more than 5 minutes until every node finds an available member in its canary.
        Unready(Warning, "rollout_unready") { site: String, pool: String }
        about Subject::new(Kind::Site, site);
        says "site {site}: the rollout cannot begin, because pool {pool} has no available member on at least one node";

        /// A rollout's stable pool has no available member, so its canary gets all traffic and cannot be rolled back.
        StableDown(Warning, "rollout_stable_down") { site: String, pool: String, stable_pool: String }
        about Subject::new(Kind::Site, site);
        says "site {site}: pool {stable_pool} has no available member on at least one node, so pool {pool} gets all traffic \
              there, and the rollout can neither continue nor roll back";

        /// A canary gets traffic while the cluster has no quorum.
        Frozen(Warning, "rollout_frozen") { site: String, pool: String }
        about Subject::new(Kind::Site, site);
        says "site {site}: the rollout cannot continue or roll back without a quorum; to return all clients to the stable \
              pool, force the members of pool {pool} offline";

        /// A step has lasted 30 minutes longer than planned. There is too little traffic, or the canary is close to a limit.
        Undecided(Warning, "rollout_undecided") { site: String, pool: String }
        about Subject::new(Kind::Site, site);
        says "site {site}: the rollout to pool {pool} needs more traffic to compare the pools; wait, advance it or \
              abort it";
    }
}
