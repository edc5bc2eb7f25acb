//! `adaptive` against `least_connections` and `p2c`: 8 members with 4 workers each, 10 ms of work, 70% utilization.

use ballast_model::Algorithm::{Adaptive, LeastConnections, P2c};

use super::*;

/// The p99 of the work itself, in ms.
fn floor_ms() -> f64 {
    f64::from(profile(workers(4), 10.0).best.work_at(0.99).total_us) / 1e3
}

fn equal() -> World {
    World::new(Adaptive, vec![profile(workers(4), 10.0); 8], 0.7)
}

/// Returns `figure` for `adaptive` divided by that of the better alternative, on one node and on three.
fn ratios(world: &World, figure: fn(Measurement) -> f64) -> [f64; 2] {
    [1, 3].map(|node_count| {
        let world = World { node_count, ..world.clone() };
        let [own, least, p2c] = [Adaptive, LeastConnections, P2c].map(|algorithm| {
            [1, 2]
                .iter()
                .map(|seed| figure(world.measure(&using(algorithm), 20, *seed)))
                .sum::<f64>()
                / 2.0
        });
        println!(
            "{node_count} nodes: adaptive {own:.2}, least_connections {least:.2}, p2c {p2c:.2}"
        );
        own / least.min(p2c)
    })
}

fn assert_at_most(ratios: [f64; 2], limit: f64) {
    assert!(ratios.iter().all(|ratio| *ratio <= limit), "{ratios:?}");
}

fn excess_ms(result: Measurement) -> f64 {
    result.p99_ms - floor_ms()
}

#[test]
fn an_equal_pool_is_as_fast_and_evenly_used() {
    assert_at_most(ratios(&equal(), |it| it.p99_ms), 1.05);
    for utilization in [0.05, 0.7] {
        let counts = World::new(Adaptive, equal().profiles, utilization)
            .run(&SimulationRequest::default(), 60, 1)
            .0
            .attempt_counts;
        let mean = counts.iter().sum::<u64>() as f64 / 8.0;
        assert!(
            counts.iter().all(|count| (0.9..1.1).contains(&(*count as f64 / mean))),
            "{counts:?}"
        );
    }
}

#[test]
fn unequal_members_have_a_shorter_tail() {
    let profiles =
        [vec![profile(workers(4), 10.0); 4], vec![profile(workers(4), 25.0); 4]].concat();
    assert_at_most(ratios(&World::new(Adaptive, profiles, 0.7), excess_ms), 0.6);
}

#[test]
fn unequal_members_have_a_shorter_tail_at_a_low_rate_too() {
    let profiles =
        [vec![profile(workers(4), 30.0); 4], vec![profile(workers(4), 75.0); 4]].concat();
    assert_at_most(
        ratios(&World::new(Adaptive, profiles, 0.7), |it| it.p99_ms - 3.0 * floor_ms()),
        0.65,
    );
}

#[test]
fn a_noisy_neighbor_is_avoided() {
    let speed: Speed =
        |index, time_s| if index == 0 && (3.0..17.0).contains(&time_s) { 0.2 } else { 1.0 };
    assert_at_most(ratios(&World { speed, ..equal() }, excess_ms), 0.5);
}

#[test]
fn garbage_collection_pauses_are_a_tie() {
    let speed: Speed =
        |index, time_s| if (time_s + 6.0 - 0.75 * index as f64) % 6.0 < 0.3 { 0.001 } else { 1.0 };
    assert_at_most(ratios(&World { speed, ..equal() }, |it| it.p99_ms), 1.1);
}

#[test]
fn a_cold_member_warms_up_without_a_long_tail() {
    let speed: Speed = |index, time_s| {
        if index == 0 { (0.1 + 0.045 * time_s.floor()).clamp(0.1, 1.0) } else { 1.0 }
    };
    assert_at_most(ratios(&World { speed, ..equal() }, excess_ms), 0.6);
}

#[test]
fn a_member_that_fails_fast_attracts_no_traffic() {
    let mut world = equal();
    (world.profiles[0].failure_rate, world.profiles[0].failures) = (0.9, vec![(500, 1_000)]);
    assert_at_most(ratios(&world, |it| it.error_percent), 0.04);
}

#[test]
fn a_brownout_is_avoided() {
    let mut world = equal();
    world.profiles[0] =
        Profile { failure_rate: 0.2, failures: vec![(503, 20_000)], ..profile(workers(4), 20.0) };
    assert_at_most(ratios(&world, |it| it.error_percent), 0.2);
}

#[test]
fn a_member_that_never_responds_gets_few_requests() {
    let mut world = World {
        speed: |index, time_s| if index == 0 && time_s > 0.0 { 1e-6 } else { 1.0 },
        ..equal()
    };
    world.setup.response_timeout_ms = 1_000;
    let failed_percent = world.measure(&SimulationRequest::default(), 20, 1).error_percent;
    assert!(failed_percent < 0.4, "{failed_percent}");
}

#[test]
fn slow_members_are_used_when_the_fast_ones_are_not_enough() {
    let profiles =
        [vec![profile(workers(2), 10.0); 2], vec![profile(workers(32), 40.0); 2]].concat();
    assert_at_most(ratios(&World::new(Adaptive, profiles, 0.85), |it| it.p99_ms), 1.1);
}

#[test]
fn two_members_are_balanced_as_well_as_by_least_connections() {
    assert_at_most(
        ratios(&World::new(Adaptive, vec![profile(workers(4), 10.0); 2], 0.8), |it| it.p99_ms),
        1.1,
    );
}
