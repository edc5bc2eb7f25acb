//! Rollouts that were rolled back, or that cannot continue.

use super::Subject;
use super::phrase::Phrase;
use crate::base::kind::Kind;
use crate::spec::site::rollout::{Excess, PoolMeasurement};

diagnoses! {
    /// What has stopped a rollout.
    #[non_exhaustive]
    RolloutProblem {
        /// A canary has exceeded a limit of its rollout. The problem lasts for a day, or until the rollout is finished.
        RolledBack(Warning, "rollout_rolled_back") {
            site: String,
            pool: String,
            is_slow: bool,
            canary: PoolMeasurement,
            stable: PoolMeasurement,
        }
        about Subject::new(Kind::Site, site);
        says "site {site}: the rollout to pool {pool} was rolled back, because {cause}; it had {canary}; the stable pool had {stable}",
            cause = match is_slow {
                true if canary.average_us <= stable.average_us => phrase!("most of its responses were too slow, which the averages hide"),
                true => phrase!("its responses were too slow"),
                false => match canary.excess_over(stable) {
                    Excess::Errors => phrase!("it had too many errors"),
                    Excess::Retries => phrase!("too many of its requests had to be retried"),
                    Excess::ClientErrors => phrase!("it had too many 4xx responses"),
                    Excess::Redirects => phrase!("it had too many 3xx responses"),
                },
            },
            canary = figures(canary),
            stable = figures(stable);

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

        /// Both pools of a rollout select the same discovered instance. The rollout does not begin or continue meanwhile.
        SharedMember(Warning, "rollout_shared_member") { site: String, pool: String, stable_pool: String, member: String }
        about Subject::new(Kind::Site, site);
        says "site {site}: pool {stable_pool} also selects {member} of pool {pool}, so the rollout cannot compare them, and a \
              rollback leaves that member in service; give each pool its own service or tags";

        /// The rollback of a change that awaits confirmation would return clients to a pool that has no available member.
        NoWayBack(Warning, "rollback_target_down") { change: u64, pool: String }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool} has no available member, and gets its clients back if change {change} is rolled back; confirm the \
              change, or start the pool's servers";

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

pub(super) fn figures(measured: &PoolMeasurement) -> Phrase {
    let PoolMeasurement {
        request_count,
        error_count,
        retry_count,
        client_error_count,
        redirect_count,
        average_us,
    } = *measured;
    phrase!(
        "{request_count} requests (errors: {error_count}, retries: {retry_count}, 4xx: {client_error_count}, 3xx: {redirect_count}, average time: {average_ms} ms)",
        request_count,
        error_count,
        retry_count,
        client_error_count,
        redirect_count,
        average_ms = average_us.saturating_add(500) / 1_000
    )
}
