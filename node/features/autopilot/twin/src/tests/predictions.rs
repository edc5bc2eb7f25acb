//! The twin's answers, compared with fresh runs of the world that was recorded.

use std::sync::atomic::AtomicBool;

use ballast_model::Algorithm::{Adaptive, ConsistentHash, LeastConnections, P2c, RoundRobin};
use ballast_model::simulation::{
    Estimate, Prediction, PredictionState, SimulationReport, Uncertainty, Verdict,
};
use ballast_model::{Message, RetryCause, RetryPolicy};

use super::*;
use crate::{Sample, Twin, exceeded};

static NEVER: AtomicBool = AtomicBool::new(false);

fn record(world: &World) -> Recording {
    world.run(&SimulationRequest::default(), 30, 1).1
}

fn twin<'a>(world: &'a World, recording: &Recording) -> Twin<'a> {
    Twin::calibrate(recording, &world.setup, 300, &NEVER)
        .unwrap_or_else(|report| panic!("{}", report.summary))
}

fn drain(count: usize) -> SimulationRequest {
    SimulationRequest {
        drain: (1..=count).map(|number| format!("m{number}")).collect(),
        ..SimulationRequest::default()
    }
}

fn traffic(traffic_factor: f64) -> SimulationRequest {
    SimulationRequest { traffic_factor, ..SimulationRequest::default() }
}

fn six(algorithm: Algorithm, shape: Shape, utilization: f64) -> World {
    World::new(algorithm, vec![profile(shape, 20.0); 6], utilization)
}

#[test]
fn calibration_finds_workers_cores_and_both() {
    let shapes = [
        workers(1),
        workers(4),
        workers(24),
        Shape { cores: 2.0, ..Shape::UNLIMITED },
        Shape { slots: 8, cores: 2.0, delay_us: 3_000 },
    ];
    for shape in shapes {
        let world = World::new(RoundRobin, vec![profile(shape, 20.0); 2], 0.8);
        let recording = world.run(&SimulationRequest::default(), 60, 1).1;
        for member in twin(&world, &recording).answer(&SimulationRequest::default()).members {
            let error = member.capacity_per_s / world.profiles[0].best.capacity_per_s() - 1.0;
            assert!(member.is_known && error.abs() < 0.08, "{shape:?}: {member:?}");
        }
    }
}

#[test]
fn predictions_contain_what_then_happens() {
    let mut limited = using(P2c);
    limited.settings.connection_limit = Some(4);
    let questions = [
        drain(1),
        SimulationRequest { lose: drain(1).drain, ..traffic(1.0) },
        SimulationRequest { add_count: 2, ..traffic(1.5) },
        traffic(1.2),
        using(RoundRobin),
        limited,
    ];
    let mut errors = Vec::new();
    let cores = Shape { cores: 2.0, ..Shape::UNLIMITED };
    for world in
        [six(LeastConnections, workers(4), 0.7), World { node_count: 2, ..six(P2c, cores, 0.65) }]
    {
        // Each question gets its own recording, so that the errors are independent.
        for (question, seed) in questions.iter().zip(10..) {
            let twin = twin(&world, &world.run(&SimulationRequest::default(), 30, seed).1);
            let (report, real) = (twin.answer(question), world.measure(question, 90, 2));
            let after =
                report.after.as_ref().unwrap_or_else(|| panic!("{question:?}: {}", report.summary));
            assert!(
                after.p50_ms.contains(real.p50_ms) && after.p99_ms.contains(real.p99_ms),
                "{question:?}: {real:?} {after:?}"
            );
            errors.push((after.p99_ms.value / real.p99_ms - 1.0).abs());
        }
    }
    errors.sort_by(f64::total_cmp);
    assert!(errors[errors.len() / 2] < 0.06, "{errors:?}");
}

#[test]
fn an_overload_is_named_and_the_headroom_ends_before_it() {
    let world = six(LeastConnections, workers(4), 0.7);
    let twin = twin(&world, &record(&world));
    assert_eq!(twin.answer(&drain(2)).verdict, Verdict::Overloaded);
    let report = twin.answer(&drain(6));
    assert_eq!(
        (report.verdict, &*report.summary.text),
        (Verdict::Overloaded, "all requests would fail")
    );
    let headroom =
        twin.answer(&SimulationRequest { headroom: true, ..traffic(1.0) }).headroom.unwrap();
    assert!(
        !headroom.is_lower_bound && (1.25..1.43).contains(&headroom.traffic_factor.value),
        "{headroom:?}"
    );
}

#[test]
fn a_recording_without_queueing_cannot_tell_what_more_load_does() {
    let world = six(LeastConnections, workers(16), 0.1);
    let twin = twin(&world, &record(&world));
    for question in [drain(5), traffic(8.0)] {
        let report = twin.answer(&question);
        assert_eq!(
            (report.uncertainty, &report.after),
            (Some(Uncertainty::CapacityUnknown), &None)
        );
        assert!(report.members.iter().all(|it| !it.is_known && it.concurrency <= 16.0));
    }
    assert_eq!(twin.answer(&drain(1)).verdict, Verdict::Predicted);
    assert!(
        twin.answer(&SimulationRequest { headroom: true, ..traffic(1.0) })
            .headroom
            .unwrap()
            .is_lower_bound
    );
    assert_eq!(twin.answer(&using(ConsistentHash)).uncertainty, Some(Uncertainty::KeysNotRecorded));
}

#[test]
fn workers_that_send_the_head_early_are_busy_until_the_last_byte() {
    let mut world = six(RoundRobin, workers(2), 0.7);
    for work in world.profiles.iter_mut().flat_map(|it| &mut it.best.work) {
        work.body_us = work.total_us / 10 * 9;
    }
    let twin = twin(&world, &record(&world));
    let report = twin.answer(&drain(1));
    assert!(
        report.members.iter().all(|it| (90.0..110.0).contains(&it.capacity_per_s)),
        "{:?}",
        report.members
    );
    assert!(report.after.unwrap().p99_ms.contains(world.measure(&drain(1), 90, 2).p99_ms));
    assert_eq!(twin.answer(&drain(2)).verdict, Verdict::Overloaded);
}

#[test]
fn a_member_that_returns_only_404_is_failing_and_not_fast() {
    let mut world = six(RoundRobin, workers(4), 0.5);
    world.profiles[0] = profile(workers(64), 0.5);
    let mut rows = record(&world).rows().to_vec();
    for (index, row) in rows.iter_mut().enumerate() {
        if row.timing.member == world.setup.members[0].id || index % 7 == 0 {
            row.timing.status = 404;
        }
    }
    let twin = twin(&world, &Recording::new(rows, 0));
    assert!(
        (16.0..17.5).contains(&twin.before.error_percent.value),
        "{:?}",
        twin.before.error_percent
    );
    assert_eq!(twin.recommend().items[0].settings.algorithm, Some(Adaptive));
}

#[test]
fn a_backup_that_was_never_recorded_is_not_guessed() {
    let mut world = six(RoundRobin, workers(4), 0.1);
    world.setup.members[..2].iter_mut().for_each(|member| member.priority = 1);
    assert_eq!(
        twin(&world, &record(&world)).answer(&drain(2)).uncertainty,
        Some(Uncertainty::CapacityUnknown)
    );
}

#[test]
fn after_a_rise_in_traffic_the_answer_is_about_the_new_level() {
    let world = six(RoundRobin, workers(4), 0.6);
    let mut rows = world.run(&traffic(0.3), 30, 1).1.rows().to_vec();
    rows.iter_mut().for_each(|row| row.timing.start_us -= 32 * SECOND_US);
    rows.extend(world.run(&traffic(1.0), 10, 2).1.rows());
    let rate_per_s = twin(&world, &Recording::new(rows, 0)).before.rate_per_s;
    assert!((0.9..1.1).contains(&(rate_per_s / world.rate_per_s)), "{rate_per_s}");
}

#[test]
fn members_behind_one_database_are_not_extrapolated() {
    // One real station, whose requests are recorded as those of three members.
    let database =
        World::new(RoundRobin, vec![profile(Shape { cores: 2.0, ..Shape::UNLIMITED }, 10.0)], 0.65);
    let world = World::new(RoundRobin, vec![database.profiles[0].clone(); 3], 0.1);
    let mut rows = database.run(&SimulationRequest::default(), 60, 1).1.rows().to_vec();
    rows.iter_mut()
        .zip(world.setup.members.iter().cycle())
        .for_each(|(row, member)| row.timing.member = member.id);
    let report: SimulationReport =
        match Twin::calibrate(&Recording::new(rows, 0), &world.setup, 300, &NEVER) {
            Ok(twin) => twin.answer(&SimulationRequest { add_count: 3, ..traffic(1.0) }),
            Err(report) => *report,
        };
    assert_eq!(report.uncertainty, Some(Uncertainty::SharedBottleneck), "{}", report.summary);
}

#[test]
fn short_or_arbitrary_recordings_get_an_answer_or_a_reason() {
    let world = six(Adaptive, workers(4), 0.5);
    let report = Twin::calibrate(&Recording::default(), &world.setup, 300, &NEVER).err().unwrap();
    assert_eq!(report.uncertainty, Some(Uncertainty::TooFewRequests));
    let mut random = Draws::new(3);
    for (span_us, took_max_us) in
        [(1, 1), (1, u32::MAX), (200 * SECOND_US, 1), (SECOND_US, u32::MAX)]
    {
        let mut rows = record(&world).rows()[..1_500].to_vec();
        for row in &mut rows {
            let timing = &mut row.timing;
            (timing.start_us, timing.took_us) =
                (random.below(span_us), random.below(took_max_us.into()) as u32);
            timing.status = [1, 2, 4, 5, 200, 200, 200, 503][random.below(8) as usize];
        }
        let report = Twin::calibrate(&Recording::new(rows, u64::MAX), &world.setup, 300, &NEVER)
            .map(|it| it.answer(&drain(1)));
        let text = serde_json::to_string(&report.unwrap_or_else(|report| *report)).unwrap();
        assert!(!text.contains("null"), "a figure is not finite: {text}");
    }
}

#[test]
fn timeouts_and_retries_change_the_errors() {
    let mut world = six(RoundRobin, workers(4), 0.6);
    (world.profiles[0].failure_rate, world.profiles[0].failures) = (0.3, vec![(503, 1_000)]);
    let twin = twin(&world, &record(&world));
    let mut retrying = SimulationRequest::default();
    retrying.settings.retry =
        Some(RetryPolicy { causes: vec![RetryCause::Status], ..RetryPolicy::default() });
    let hasty = SimulationRequest { response_timeout_ms: Some(50), ..traffic(1.0) };
    for (question, range) in [(traffic(1.0), 4.0..6.0), (retrying, 0.0..0.01), (hasty, 9.0..15.0)] {
        let (errors, real) = (
            twin.answer(&question).after.unwrap().error_percent,
            world.measure(&question, 30, 2).error_percent,
        );
        assert!(
            errors.contains(real) && range.contains(&real),
            "{question:?}: {errors:?}, really {real}"
        );
    }
}

#[test]
fn a_recommendation_holds_and_a_good_pool_gets_none() {
    let profiles =
        [vec![profile(workers(4), 10.0); 3], vec![profile(workers(4), 25.0); 3]].concat();
    let world = World::new(RoundRobin, profiles, 0.5);
    let best = twin(&world, &record(&world)).recommend().items.remove(0);
    let request = SimulationRequest { settings: best.settings, ..traffic(1.0) };
    let real = world.measure(&request, 30, 2);
    assert!(best.after.p99_ms.contains(real.p99_ms), "{}: {real:?}", best.effect);
    assert!(real.p99_ms < 0.5 * world.measure(&traffic(1.0), 30, 2).p99_ms);

    let world = six(LeastConnections, workers(4), 0.6);
    assert_eq!(twin(&world, &record(&world)).recommend().items, []);
}

#[test]
fn a_signature_matches_only_the_state_that_was_asked_about() {
    let world = six(P2c, workers(4), 0.5);
    let twin = twin(&world, &record(&world));
    let (drained, replaced) = (
        twin.signature(&drain(1)),
        twin.signature(&SimulationRequest { add_count: 1, ..drain(1) }),
    );
    let mut setup = world.setup.clone();
    assert!(!setup.matches(&drained) && !setup.matches(&replaced));
    setup.members[0].is_available = false;
    assert!(setup.matches(&drained) && !setup.matches(&replaced));
    setup.members[2].is_available = false;
    assert!(setup.matches(&drained), "a member that the drain overloads may go down");
    setup.members.push(Server { name: "fresh".to_owned(), ..setup.members[1].clone() });
    assert!(!setup.matches(&drained) && setup.matches(&replaced));
}

#[test]
fn only_a_result_that_is_clearly_worse_exceeds_a_prediction() {
    let range = |value: f64| Estimate { value, low: 0.9 * value, high: 1.1 * value };
    let prediction = Prediction {
        at_ms: 0,
        question: Message::default(),
        state: PredictionState::Verifying,
        p50_ms: range(10.0),
        p99_ms: range(50.0),
        error_percent: range(0.05),
        measured: None,
        change: None,
        reason: None,
    };
    let check = |slow_count: usize, failure_count| {
        let times_us = [vec![5_000; 1_000 - slow_count], vec![80_000; slow_count]].concat();
        exceeded(&prediction, &Sample::new(times_us, 1_000, failure_count, SECOND_US), 2.0)
            .map(|it| it.text)
    };
    assert_eq!(check(12, 1), None);
    assert_eq!(check(30, 0).unwrap(), "p99 was 80 ms, and at most 55 ms was predicted");
    assert_eq!(
        check(0, 20).unwrap(),
        "2.0% of the requests failed, and at most 0.06% was predicted"
    );
}
