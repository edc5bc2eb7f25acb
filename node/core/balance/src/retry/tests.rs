use std::sync::Arc;

use ballast_model::config::AnyDraft;
use ballast_model::{Config, Draft, Edit, MemberSpec, PoolSpec};

use super::*;
use crate::persistence::PersistenceKey;
use crate::registry::PoolRegistry;

fn pool() -> Arc<Pool> {
    declare(&mut PoolRegistry::new(2, PersistenceKey::new(&[3; 32]), || 0), 1, 1)
}

/// The pool as of `index`, with one member, whose address ends in `last`.
fn declare(registry: &mut PoolRegistry, index: u64, last: u8) -> Arc<Pool> {
    let members = vec![MemberSpec::new(([10, 0, 0, last], 80).into())];
    let spec = PoolSpec { members, ..PoolSpec::default() };
    let edit = Edit::put(AnyDraft::Pool(Draft::new("pool", spec)), "uid");
    let config = Config::default().edited(&[edit], index, 1).unwrap();
    registry.reconcile(&config, 0);
    Arc::clone(registry.pool("pool").unwrap())
}

fn serve(pool: &Pool, count: usize) {
    (0..count).for_each(|worker| drop(pool.members()[0].state.begin(worker)));
}

fn taken(pool: &Pool, policy: &RetryPolicy, now_ms: u64) -> usize {
    (0..100_000).take_while(|_| pool.take_retry(policy, now_ms)).count()
}

#[test]
fn budget_is_a_share_of_the_requests_and_a_minimum_and_not_one_more() {
    let pool = pool();
    let policy = RetryPolicy { budget_percent: 20, budget_min_per_s: 0, ..RetryPolicy::default() };
    assert_eq!(taken(&pool, &policy, 1_000_000), 0);
    serve(&pool, 1_000);
    assert_eq!(taken(&pool, &policy, 1_000_099), 0, "not counted yet");
    assert_eq!(taken(&pool, &policy, 1_000_100), 200);
    serve(&pool, 200);
    assert_eq!(taken(&pool, &policy, 1_000_200), 0, "retries earn no others");
    assert_eq!(taken(&pool, &policy, 1_009_900), 0);
    assert_eq!(taken(&pool, &policy, 1_010_000), 200, "the window before was as busy");
    assert_eq!(taken(&pool, &policy, 1_040_000), 0, "nobody asked for anything");
    let minimum = RetryPolicy { budget_min_per_s: 3, ..policy };
    assert_eq!(taken(&pool, &minimum, 1_060_000), 30);
}

/// With the member went all requests that it had ever had: nothing was left of the share while a deployment went on.
#[test]
fn requests_of_members_that_are_gone_count_on() {
    let mut registry = PoolRegistry::new(2, PersistenceKey::new(&[3; 32]), || 0);
    let pool = declare(&mut registry, 1, 1);
    let policy = RetryPolicy { budget_percent: 20, budget_min_per_s: 0, ..RetryPolicy::default() };
    serve(&pool, 5_000);
    assert_eq!(taken(&pool, &policy, 1_000_000), 0);
    serve(&pool, 1_000);
    let next = declare(&mut registry, 2, 2);
    assert_eq!(taken(&next, &policy, 1_001_000), 200);
    let last = declare(&mut registry, 3, 3);
    serve(&last, 500);
    assert_eq!(taken(&last, &policy, 1_002_000), 60, "260 of 1,300, less the 200 before");
}
