use std::sync::Arc;

use ballast_model::status::Health;
use ballast_model::{AdminState, Algorithm, MemberSpec, PoolSpec};

use super::*;
use crate::member::HealthReport;
use crate::pick::tests::pool_of;

const NOW_MS: u64 = 1_000_000;

fn spec(priorities: &[u32]) -> PoolSpec {
    let members = priorities.iter().zip(1_u8..).map(|(priority, last)| MemberSpec {
        priority: *priority,
        ..MemberSpec::new(([192, 0, 2, last], 80).into())
    });
    PoolSpec { algorithm: Algorithm::RoundRobin, members: members.collect(), ..PoolSpec::default() }
}

fn set_health(pool: &Arc<Pool>, index: usize, health: Health, since_ms: u64) {
    let report = HealthReport { health, since_ms, ..HealthReport::default() };
    pool.members()[index].state.set_health(report);
}

fn parts(pool: &Pool) -> Box<[u8]> {
    pool.shares(NOW_MS, |_| false).parts
}

#[test]
fn down_disabled_and_excluded_members_get_no_share() {
    let pool = pool_of(spec(&[0, 0, 0, 0]));
    assert_eq!(*parts(&pool), [16, 16, 16, 16]);
    let changes = pool.member_changes();
    set_health(&pool, 0, Health::Up, NOW_MS);
    set_health(&pool, 1, Health::Down, NOW_MS);
    pool.members()[2].state.follow(AdminState::Disabled, None);
    assert!(pool.member_changes() > changes);
    assert_eq!(*parts(&pool), [16, 0, 0, 16]);
    assert_eq!(*pool.shares(NOW_MS, |index| index == 0).parts, [0, 0, 0, 16]);
    assert!(!pool.shares(NOW_MS, |_| true).is_any());
}

#[test]
fn backups_serve_when_too_few_primary_members_are_available() {
    let mut spec = spec(&[2, 2, 1]);
    spec.priority_min_members = Some(1);
    let pool = pool_of(spec);
    (0..3).for_each(|index| set_health(&pool, index, Health::Up, NOW_MS));
    assert_eq!(*parts(&pool), [16, 16, 0]);
    set_health(&pool, 0, Health::Down, NOW_MS);
    assert_eq!(*parts(&pool), [0, 16, 0]);
    assert_eq!(*pool.shares(NOW_MS, |index| index == 1).parts, [0, 0, 16]);
}

#[test]
fn share_grows_during_slow_start() {
    let mut spec = spec(&[0, 0]);
    spec.slow_start_s = 16;
    let pool = pool_of(spec);
    set_health(&pool, 1, Health::Up, NOW_MS);
    set_health(&pool, 0, Health::Down, NOW_MS);
    set_health(&pool, 0, Health::Up, NOW_MS);
    let at = |after_ms| pool.shares(NOW_MS + after_ms, |_| false);
    assert_eq!(*at(0).parts, [1, 16]);
    assert_eq!(*at(8_100).parts, [8, 16]);
    assert!(at(8_100).until_ms.is_some_and(|until_ms| until_ms <= NOW_MS + 9_200));
    assert_eq!(at(16_000), Shares { parts: [16, 16].into(), until_ms: None });
}
