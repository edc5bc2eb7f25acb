//! Seeded simulations of whole rollouts with the default settings, which check once a second as the controller does.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

/// A simulated rollout that is undecided after this long counts as neither promoted nor rolled back.
const RUN_MAX_S: u64 = 12 * 3_600;

/// A service whose response times are log-normal.
#[derive(Clone, Copy, Debug)]
struct Service {
    error_rate: f64,
    median_us: f64,
    sigma: f64,
}

const STEADY: Service = Service { error_rate: 0.0, median_us: 20_000.0, sigma: 0.3 };
const NOISY: Service = Service { error_rate: 0.02, median_us: 50_000.0, sigma: 1.2 };

impl Service {
    fn serve(self, counts: &mut Counts, random: &mut StdRng) {
        let (radius, angle) = (1.0 - random.random::<f64>(), random.random::<f64>());
        let normal = (-2.0 * radius.ln()).sqrt() * (std::f64::consts::TAU * angle).cos();
        let took_us = (self.median_us * (self.sigma * normal).exp()) as u64;
        counts.request_count += 1;
        counts.error_count += u64::from(random.random::<f64>() < self.error_rate);
        counts.buckets[ballast_telemetry::histogram::bucket_of(took_us)] += 1;
        counts.sum_us += took_us;
    }
}

/// The samples of a step, as a node keeps them.
#[derive(Default)]
struct Step {
    whole: Sample,
    /// The recent sample, and the one that replaces it.
    recent: [Sample; 2],
    slice: Sample,
    incidents: Sample,
}

impl Step {
    /// Serves the requests of one second, and decides.
    fn second(
        &mut self,
        settings: &RolloutSettings,
        [stable, canary]: [Service; 2],
        (rate_per_s, percent): (u32, u8),
        random: &mut StdRng,
    ) -> Verdict {
        let mut second = Sample::default();
        for _ in 0..rate_per_s {
            match random.random_range(0..100) < percent {
                true => canary.serve(&mut second.canary, random),
                false => stable.serve(&mut second.stable, random),
            }
        }
        for sample in self.recent.iter_mut().chain([&mut self.whole, &mut self.slice]) {
            sample.add(&Sample { duration_s: sample.duration_s + 1, ..second });
        }
        if self.recent[1].duration_s >= RECENT_S {
            self.recent = [self.recent[1], Sample::default()];
        }
        let mut incidents = self.incidents;
        incidents.add_if_incident(&self.slice);
        if self.slice.duration_s >= SLICE_S {
            (self.incidents, self.slice) = (incidents, Sample::default());
        }
        decide_step(settings, [&self.whole, &self.recent[0], &incidents]).0
    }
}

/// Returns `Pass` for a promotion.
fn roll_out(stable: Service, canary: Service, rate_per_s: u32, seed: u64) -> Verdict {
    let (mut settings, mut random) = (RolloutSettings::new("canary"), StdRng::seed_from_u64(seed));
    // Short steps keep the busy runs quick. They give the decision less evidence than the default does.
    if rate_per_s > 100 {
        settings.step_s = 10;
    }
    let (mut steps, mut step) = (&settings.steps[..], Step::default());
    for _ in 0..RUN_MAX_S {
        let Some((percent, rest)) = steps.split_first() else { return Verdict::Pass };
        match step.second(&settings, [stable, canary], (rate_per_s, *percent), &mut random) {
            Verdict::Wait => {}
            Verdict::Pass => (steps, step) = (rest, Step::default()),
            failed => return failed,
        }
    }
    Verdict::Wait
}

/// Requires `expected` in at least 99% of the runs, for each service and request rate.
fn check(canary: impl Fn(Service) -> Service, expected: Verdict) {
    for stable in [STEADY, NOISY] {
        for rate_per_s in [10, 1_000] {
            let runs = (0..200).map(|seed| roll_out(stable, canary(stable), rate_per_s, seed));
            let wrong: Vec<_> = runs.filter(|verdict| *verdict != expected).collect();
            assert!(wrong.len() <= 2, "{stable:?} at {rate_per_s}/s: {wrong:?}");
        }
    }
}

#[test]
fn an_identical_canary_is_promoted() {
    check(|stable| stable, Verdict::Pass);
}

#[test]
fn a_canary_with_5_percent_more_errors_is_rolled_back() {
    check(|it| Service { error_rate: it.error_rate + 0.05, ..it }, Verdict::TooManyErrors);
}

#[test]
fn a_canary_with_twice_the_latency_is_rolled_back() {
    check(|it| Service { median_us: 2.0 * it.median_us, ..it }, Verdict::TooSlow);
}

#[test]
fn a_paused_canary_that_begins_to_fail_is_rolled_back_within_two_minutes() {
    let settings = RolloutSettings::new("canary");
    let faults = [
        (Service { error_rate: 0.05, ..STEADY }, Verdict::TooManyErrors),
        (Service { median_us: 2.0 * STEADY.median_us, ..STEADY }, Verdict::TooSlow),
    ];
    for (seed, (failing, expected)) in (0..20).zip(faults.into_iter().cycle()) {
        let (mut step, mut random) = (Step::default(), StdRng::seed_from_u64(seed));
        let mut first_failure = |canary, seconds| {
            (0..seconds)
                .map(|_| step.second(&settings, [STEADY, canary], (50, 50), &mut random))
                .find(|it| !matches!(it, Verdict::Pass | Verdict::Wait))
        };
        assert_eq!(first_failure(STEADY, 3_600), None);
        assert_eq!(first_failure(failing, 120), Some(expected), "seed {seed}");
    }
}

#[test]
fn an_incident_in_the_stable_pool_does_not_excuse_a_bad_canary_or_harm_a_good_one() {
    let mut settings = RolloutSettings::new("canary");
    let (failing, stalled) =
        (Service { error_rate: 1.0, ..STEADY }, Service { median_us: 3e6, ..STEADY });
    let cases = [
        (failing, Service { error_rate: 0.05, ..STEADY }, Verdict::TooManyErrors),
        (stalled, Service { median_us: 2.0 * STEADY.median_us, ..STEADY }, Verdict::TooSlow),
        (failing, STEADY, Verdict::Pass),
        (stalled, STEADY, Verdict::Pass),
    ];
    // The second incident lasts for most of the step.
    let cases = [(3..8, 40), (0..60, 100)].map(|period| cases.map(|it| (period.clone(), it)));
    let cases = cases.as_flattened().iter().cloned().cycle();
    for (seed, ((period, step_s), (incident, canary, expected))) in (0..400).zip(cases) {
        settings.step_s = step_s;
        let (mut step, mut random) = (Step::default(), StdRng::seed_from_u64(seed));
        let mut verdicts = (0..RUN_MAX_S).map(|second| {
            let stable = if period.contains(&second) { incident } else { STEADY };
            step.second(&settings, [stable, canary], (45, 50), &mut random)
        });
        assert_eq!(verdicts.find(|it| *it != Verdict::Wait), Some(expected), "seed {seed}");
    }
}

#[test]
fn nothing_is_decided_without_traffic_or_while_both_pools_fail() {
    let settings = RolloutSettings::new("canary");
    assert_eq!(
        decide(&settings, &Sample { duration_s: 3_600, ..Sample::default() }),
        Verdict::Wait
    );
    let failing = Counts { request_count: 100_000, error_count: 100_000, ..Counts::default() };
    let sample = Sample { duration_s: 3_600, stable: failing, canary: failing };
    assert_eq!(decide(&settings, &sample), Verdict::Wait);
}

#[test]
fn a_canary_fails_if_it_refuses_clearly_more_requests() {
    let pool = |refused_count| Counts { request_count: 1_000, refused_count, ..Counts::default() };
    for (stable, canary, verdict) in [(0, 1_000, Verdict::TooManyErrors), (300, 320, Verdict::Pass)]
    {
        let sample = Sample { duration_s: 3_600, stable: pool(stable), canary: pool(canary) };
        assert_eq!(decide(&RolloutSettings::new("canary"), &sample), verdict);
        assert_eq!(sample.comparison().canary.client_error_count, canary);
    }
}

#[test]
fn a_canary_fails_if_it_redirects_clearly_more_requests() {
    let pool =
        |redirect_count| Counts { request_count: 1_000, redirect_count, ..Counts::default() };
    for (stable, canary, verdict) in
        [(100, 1_000, Verdict::TooManyErrors), (300, 400, Verdict::Pass)]
    {
        let sample = Sample { duration_s: 3_600, stable: pool(stable), canary: pool(canary) };
        assert_eq!(decide(&RolloutSettings::new("canary"), &sample), verdict);
    }
}

#[test]
fn a_canary_may_be_slower_than_a_pool_that_fails_fast() {
    let canary = Service { median_us: 7.0 * STEADY.median_us, ..STEADY };
    for error_rate in [0.5, 1.0] {
        assert_eq!(roll_out(Service { error_rate, ..STEADY }, canary, 100, 1), Verdict::Pass);
    }
}

#[test]
fn a_canary_may_be_slower_than_a_pool_that_only_redirects() {
    let (mut sample, mut random) =
        (Sample { duration_s: 3_600, ..Sample::default() }, StdRng::seed_from_u64(1));
    for _ in 0..1_000 {
        STEADY.serve(&mut sample.stable, &mut random);
        Service { median_us: 7.0 * STEADY.median_us, ..STEADY }
            .serve(&mut sample.canary, &mut random);
    }
    assert_eq!(decide(&RolloutSettings::new("canary"), &sample), Verdict::TooSlow);
    sample.stable.redirect_count = 1_000;
    assert_eq!(decide(&RolloutSettings::new("canary"), &sample), Verdict::Pass);
}

#[test]
fn requests_that_hang_delay_the_decision_but_the_usual_ones_in_flight_do_not() {
    let counts = |average_us: u64| Counts {
        request_count: 400,
        sum_us: 400 * average_us,
        ..Counts::default()
    };
    let awaits = |average_us, waiting_counts| {
        let sample =
            Sample { duration_s: 30, stable: counts(average_us), canary: counts(average_us) };
        sample.awaits_responses(&RolloutSettings::new("v2"), waiting_counts)
    };
    assert!(awaits(20_000, [0, 130]));
    assert!(
        !awaits(20_000, [0, 3]) && !awaits(20_000, [130, 130]) && !awaits(10_000_000, [0, 130])
    );
}

#[test]
fn a_few_timeouts_in_the_stable_pool_do_not_excuse_a_slow_canary() {
    let mut random = StdRng::seed_from_u64(1);
    for (median_us, verdict) in [(320_000.0, Verdict::TooSlow), (20_000.0, Verdict::Pass)] {
        let mut sample = Sample { duration_s: 3_600, ..Sample::default() };
        for number in 0..2_000 {
            let stable_us = if number % 50 == 0 { 30e6 } else { STEADY.median_us };
            Service { median_us: stable_us, ..STEADY }.serve(&mut sample.stable, &mut random);
            Service { median_us, ..STEADY }.serve(&mut sample.canary, &mut random);
        }
        assert_eq!(decide(&RolloutSettings::new("canary"), &sample), verdict);
    }
}

#[test]
fn long_polls_in_both_pools_do_not_hide_a_slow_canary() {
    let mut random = StdRng::seed_from_u64(1);
    for (median_us, is_slow) in [(320_000.0, true), (20_000.0, false)] {
        let mut sample = Sample { duration_s: 3_600, ..Sample::default() };
        for number in 0..600 {
            let pools = [(&mut sample.stable, STEADY.median_us), (&mut sample.canary, median_us)];
            for (counts, median_us) in pools {
                let median_us = if number % 6 == 0 { 20e6 } else { median_us };
                Service { median_us, ..STEADY }.serve(counts, &mut random);
            }
        }
        assert_eq!(decide(&RolloutSettings::new("canary"), &sample) == Verdict::TooSlow, is_slow);
    }
}

#[test]
fn retries_count_against_a_canary_and_do_not_excuse_its_errors() {
    let pool = |error_count, retry_count| Counts {
        request_count: 1_000,
        error_count,
        retry_count,
        ..Counts::default()
    };
    for (stable, canary, expected) in [
        (pool(0, 0), pool(0, 500), Verdict::TooManyErrors),
        (pool(0, 500), pool(100, 0), Verdict::TooManyErrors),
        (pool(0, 500), pool(0, 0), Verdict::Pass),
    ] {
        let sample = Sample { duration_s: 300, stable, canary };
        assert_eq!(decide(&RolloutSettings::new("v2"), &sample), expected);
    }
}

#[test]
fn a_canary_that_gets_all_requests_is_compared_with_the_earlier_ones_of_the_stable_pool() {
    let pool =
        |request_count, error_count| Counts { request_count, error_count, ..Counts::default() };
    for (percent, stable, canary, earlier, fails) in [
        (10, pool(3, 0), pool(643, 291), pool(0, 0), true),
        (95, pool(2, 0), pool(4_000, 200), pool(5_000, 0), true),
        (10, pool(3, 0), pool(643, 291), pool(5_000, 2_300), false),
        (10, pool(0, 0), pool(4_000, 80), pool(0, 0), false),
        // The stable pool has its share.
        (95, pool(5, 0), pool(100, 40), pool(0, 0), false),
    ] {
        let sample = Sample { duration_s: 60, stable, canary };
        let verdict = failure_alone(&RolloutSettings::new("v2"), percent, &sample, &earlier);
        assert_eq!(verdict, fails.then_some(Verdict::TooManyErrors));
    }
    let (mut sample, mut earlier) = (Sample { duration_s: 60, ..Sample::default() }, pool(0, 0));
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..200 {
        STEADY.serve(&mut earlier, &mut random);
        Service { median_us: 1e6, ..STEADY }.serve(&mut sample.canary, &mut random);
    }
    for (earlier, verdict) in [(earlier, Some(Verdict::TooSlow)), (pool(0, 0), None)] {
        assert_eq!(failure_alone(&RolloutSettings::new("v2"), 10, &sample, &earlier), verdict);
    }
}
