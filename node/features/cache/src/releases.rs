//! Purges what a rejected version of an application has left in the cache, on the leader.
//!
//! Its responses would otherwise outlast a rollback, and return when the same pool is rolled out again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ballast_filters::POOL_TAG;
use ballast_model::cache::{PURGE_MAX_COUNT, PurgeRequest};
use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::{Config, Kind, State};
use ballast_raft_store::Store;
use tokio::time::sleep;

use crate::node::Node;
use crate::peers;

/// After this long, every node has applied a rollback and has its discovered members, so the purge is repeated.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// The names of caches, and the pools whose responses they must drop.
type Outdated = (Vec<String>, BTreeSet<String>);

/// Runs until it is canceled.
pub(crate) async fn run(node: Arc<Node>, store: Store) {
    let mut snapshots = store.watch();
    let mut before = Arc::clone(&snapshots.borrow_and_update());
    while snapshots.changed().await.is_ok() {
        let now = Arc::clone(&snapshots.borrow_and_update());
        let before = std::mem::replace(&mut before, Arc::clone(&now));
        if store.status().leader_id != Some(store.node_id()) {
            continue;
        }
        let mut all = of_rollouts(&before.state.config, &now.state.config);
        all.extend(of_rollback(&before.state, &now.state));
        if !all.is_empty() {
            purge(&node, &store, &all).await;
            sleep(SETTLE_TIME).await;
            purge(&node, &store, &all).await;
        }
    }
}

async fn purge(node: &Arc<Node>, store: &Store, all: &[Outdated]) {
    for (caches, pools) in all {
        let tags: Vec<_> = pools.iter().map(|pool| format!("{POOL_TAG}{pool}")).collect();
        for tags in tags.chunks(PURGE_MAX_COUNT) {
            let mut request = PurgeRequest::default();
            request.tags = tags.to_vec();
            // A node that has missed it applies it when it is back.
            if let Err(error) = peers::purge(node, store, caches.clone(), request, false).await {
                tracing::warn!(
                    error = error.text,
                    "cannot purge the responses of an earlier version"
                );
            }
        }
    }
}

/// The canaries of the rollouts that have just been started, rolled back or aborted.
fn of_rollouts(before: &Config, now: &Config) -> Vec<Outdated> {
    let outdated = now.sites.iter().filter_map(|site| {
        let rollout = site.spec.rollout.as_ref()?;
        let earlier = before.sites.get(&site.name).and_then(|it| it.spec.rollout.as_ref());
        let has_failed = matches!(rollout.state, RolloutState::RolledBack | RolloutState::Aborted);
        let is_new = earlier.is_none_or(|it| {
            it.started_at_ms != rollout.started_at_ms || has_failed && it.state != rollout.state
        });
        if !is_new || !(has_failed || rollout.state.is_active()) {
            return None;
        }
        let cache =
            now.caching_frontends().find(|it| it.kind == Kind::Site && it.uid == site.uid)?;
        Some((vec![cache.key()], [rollout.settings.pool.clone()].into()))
    });
    outdated.collect()
}

/// The pools that the rollback of a confirmed commit has given other members, or has taken out of use.
fn of_rollback(before: &State, now: &State) -> Option<Outdated> {
    let latest = |it: &State| it.cluster.undone.iter().map(|it| it.undone_index).max();
    if latest(now) <= latest(before) {
        return None;
    }
    let (before, now) = (&before.config, &now.config);
    let (was_used, is_used) = (used_pools(before), used_pools(now));
    let pools = before.pools.iter().filter(|old| {
        let has_same_members = now.pools.get(&old.name).is_some_and(|new| {
            let (old, new) = (&old.spec, &new.spec);
            old.members.iter().all(|it| {
                new.members.iter().any(|new| (new.address, new.port) == (it.address, it.port))
            }) && (&old.dns_members, &old.services) == (&new.dns_members, &new.services)
        });
        !has_same_members || was_used.contains(&old.name) && !is_used.contains(&old.name)
    });
    let pools: BTreeSet<_> = pools.map(|it| it.name.clone()).collect();
    let caches: Vec<_> = now.caching_frontends().map(|it| it.key()).collect();
    (!pools.is_empty() && !caches.is_empty()).then_some((caches, pools))
}

fn used_pools(config: &Config) -> BTreeSet<String> {
    let mut pools = BTreeSet::new();
    config.visit_references(|_, _, reference| {
        pools.extend((reference.target.kind == Kind::Pool).then_some(reference.target.name));
    });
    pools
}
