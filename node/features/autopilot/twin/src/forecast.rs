//! Replays the recorded traffic against a scenario, several times, to get figures with ranges.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use ballast_balance::Draws;
use ballast_model::simulation::{CURVE_PERCENTILES, Estimate, Forecast, MemberLoad};

use crate::calibrate::{Calibration, Outlook};
use crate::recording::Row;
use crate::scenario::Scenario;
use crate::setup::Setup;
use crate::simulation::{Arrival, Run, Simulation};

/// A short recording is repeated until a run has this many requests.
const RUN_MIN_COUNT: usize = 20_000;
/// Of a long recording, a run uses only as much as gives this many.
const RUN_MAX_COUNT: usize = 60_000;
/// The part of a run that is added in front to fill queues and learn weights.
const WARM_UP_PART: f64 = 0.15;
/// How far a real p50 and p99 may lie outside the simulated ones, because no member matches the model exactly.
const P50_MARGIN: f64 = 1.06;
const P99_MARGIN: f64 = 1.12;
/// An answer depends on an unknown capacity if removing that limit changes p99 by this factor.
const UNKNOWN_FACTOR: f64 = 1.25;

/// The recorded traffic and the calibrated members.
pub(crate) struct Model<'a> {
    pub(crate) calibration: Calibration,
    /// Sorted, and starting at 0.
    arrivals: Vec<Arrival>,
    node_count: usize,
    /// The uncertainty of the members' speed.
    speed_error: f64,
    stop: &'a AtomicBool,
}

/// A forecast, and whether it can be trusted.
pub(crate) struct Ensemble {
    pub(crate) forecast: Forecast,
    /// If the forecast depends on a capacity that is not known, the p99 without that limit, in ms.
    pub(crate) unbounded_p99_ms: Option<f64>,
}

impl<'a> Model<'a> {
    /// `rows` are the traffic to replay, and `sizes` their part of [`Calibration::sizes`].
    pub(crate) fn new(
        calibration: Calibration,
        rows: &[Row],
        sizes: &[Option<f32>],
        setup: &Setup,
        stop: &'a AtomicBool,
    ) -> Self {
        let positions: HashMap<u32, u32> = setup.members.iter().map(|it| it.id).zip(0..).collect();
        let mut random = Draws::new(0);
        let first_us = rows.iter().map(Row::arrival_us).min().unwrap_or(0);
        let arrivals =
            rows.iter().zip(sizes).filter(|(row, _)| !row.timing.is_retry).map(|(row, size)| {
                let is_tied = row.timing.is_persistent || !setup.spec.algorithm.spreads();
                Arrival {
                    at_us: row.arrival_us() - first_us,
                    node: row.node,
                    worker: row.worker,
                    size: size.unwrap_or_else(|| random.fraction() as f32),
                    tied_to: positions.get(&row.timing.member).copied().filter(|_| is_tied),
                    is_persistent: row.timing.is_persistent,
                }
            });
        let mut arrivals: Vec<_> = arrivals.collect();
        arrivals.sort_by_key(|it| it.at_us);
        let node_count = rows.iter().map(|row| usize::from(row.node) + 1).max().unwrap_or(1);
        let speed_error = 0.015 + 2.0 / (arrivals.len().max(1) as f64).sqrt();
        Self { calibration, arrivals, node_count, speed_error, stop }
    }

    pub(crate) fn rate_per_s(&self) -> f64 {
        self.arrivals.len() as f64 * 1e6 / self.arrivals.last().map_or(1, |it| it.at_us + 1) as f64
    }

    /// The part of the requests that persistence ties to a member.
    pub(crate) fn tied_part(&self) -> f64 {
        self.arrivals.iter().filter(|it| it.is_persistent).count() as f64
            / self.arrivals.len().max(1) as f64
    }

    /// Whether the scenario uses a member whose capacity is only a lower bound.
    pub(crate) fn has_unknown(&self, scenario: &Scenario) -> bool {
        let mut members = scenario.models.iter().zip(&scenario.setup.members);
        members.any(|(model, member)| {
            member.is_available && !self.calibration.profiles[*model].is_known
        })
    }

    /// One simulation. Seed 0 gives each request its recorded size.
    pub(crate) fn run(&self, scenario: &Scenario, outlook: Outlook, seed: u64) -> Run {
        let Some(pools) = (0..self.node_count).map(|_| scenario.compile(false)).collect() else {
            return Run::default();
        };
        let speed = match outlook {
            Outlook::Pessimistic => 1.0 - self.speed_error,
            Outlook::Optimistic => 1.0 + self.speed_error,
            Outlook::Best | Outlook::Unbounded => 1.0,
        };
        let mut simulation =
            Simulation::new(scenario, pools, (&self.calibration.profiles, outlook, speed), seed);
        let (arrivals, period_us) = self.traffic(scenario, seed);
        let count = arrivals.len() * RUN_MIN_COUNT.div_ceil(arrivals.len().max(1));
        let warm_up_count = (count as f64 * WARM_UP_PART) as usize;
        // The warm-up replays the end of the traffic, so that all of it is measured.
        let first = count - warm_up_count;
        for number in (first..2 * count).take_while(|_| !self.stop.load(Relaxed)) {
            if number == count {
                simulation.begin_measuring();
            }
            let (round, arrival) = (number / arrivals.len(), arrivals[number % arrivals.len()]);
            // Each repetition pairs the arrivals with other sizes.
            let shift = if seed == 0 && count == arrivals.len() {
                0
            } else {
                (round as u64 * 7_919 + seed * 104_729) as usize
            };
            let size = arrivals[(number + shift) % arrivals.len()].size;
            simulation.arrive(Arrival {
                at_us: arrival.at_us + round as u64 * period_us,
                size,
                ..arrival
            });
        }
        simulation.finish()
    }

    /// The arrivals at the scenario's traffic, and the time that they span. More traffic is made of shifted copies,
    /// because compressing time would also compress the bursts.
    fn traffic(&self, scenario: &Scenario, seed: u64) -> (Vec<Arrival>, u64) {
        let (factor, mut random) = (scenario.traffic_factor, Draws::new(seed));
        let source = &self.arrivals[self
            .arrivals
            .len()
            .saturating_sub((RUN_MAX_COUNT as f64 / factor.max(1.0)) as usize)..];
        let (Some(first), Some(last)) = (source.first(), source.last()) else {
            return (Vec::new(), 1);
        };
        let period_us =
            (last.at_us - first.at_us) * source.len() as u64 / (source.len() as u64 - 1).max(1) + 1;
        let members = &scenario.setup.members;
        // A hash gives added members their part of the keys, but persistent sessions stay.
        let moved_part = if scenario.setup.spec.algorithm.spreads() {
            0.0
        } else {
            scenario.added_count() as f64 / members.len() as f64
        };
        let mut arrivals = Vec::new();
        for copy in 0..factor.ceil() as u64 {
            let shift_us = if copy == 0 { 0 } else { random.below(period_us) };
            for arrival in source {
                if random.fraction() < factor - copy as f64 {
                    let tied_to = match arrival.tied_to {
                        Some(_) if !arrival.is_persistent && random.fraction() < moved_part => {
                            Some(
                                (members.len()
                                    - 1
                                    - random.below(scenario.added_count() as u64) as usize)
                                    as u32,
                            )
                        }
                        tied_to => tied_to.filter(|_| {
                            arrival.is_persistent || !scenario.setup.spec.algorithm.spreads()
                        }),
                    };
                    arrivals.push(Arrival {
                        at_us: (arrival.at_us - first.at_us + shift_us) % period_us,
                        tied_to,
                        ..*arrival
                    });
                }
            }
        }
        arrivals.sort_by_key(|it| it.at_us);
        (arrivals, period_us)
    }

    pub(crate) fn forecast(&self, scenario: &Scenario) -> Ensemble {
        let outlooks = [
            Outlook::Best,
            Outlook::Best,
            Outlook::Best,
            Outlook::Pessimistic,
            Outlook::Optimistic,
        ];
        let runs: Vec<Run> = outlooks
            .into_iter()
            .zip(0..)
            .map(|(outlook, seed)| self.run(scenario, outlook, seed))
            .collect();
        let estimate = |of: &dyn Fn(&Run) -> f64| {
            let values: Vec<f64> = runs.iter().map(of).collect();
            let mut central = [values[0], values[1], values[2]];
            central.sort_by(f64::total_cmp);
            let bound = |pick: fn(f64, f64) -> f64| values.iter().copied().fold(central[1], pick);
            Estimate { value: central[1], low: bound(f64::min), high: bound(f64::max) }
        };
        let time = |percentile: f64, margin: f64| {
            let it = estimate(&|run| run.sample.percentile_ms(percentile));
            // The node's own scheduling adds jitter that does not shrink with the response time.
            Estimate {
                low: it.low / margin,
                high: (it.high * margin).max(it.high + margin * 5.0 - 5.0),
                ..it
            }
        };
        let errors = estimate(&|run| run.sample.measurement().error_percent);
        let error_margin =
            0.05 + 0.1 * errors.value + 30.0 * (errors.high / self.arrivals.len() as f64).sqrt();
        let members = scenario.setup.members.iter().zip(&scenario.models).enumerate().map(
            |(index, (member, model))| {
                let share = |run: &Run| {
                    100.0 * run.attempt_counts.get(index).copied().unwrap_or(0) as f64
                        / run.attempt_counts.iter().sum::<u64>().max(1) as f64
                };
                let utilization =
                    |run: &Run| 100.0 * run.utilizations.get(index).copied().unwrap_or(0.0);
                MemberLoad {
                    member: member.name.clone(),
                    share_percent: estimate(&share),
                    utilization_percent: self.calibration.profiles[*model]
                        .is_known
                        .then(|| estimate(&utilization)),
                }
            },
        );
        let forecast = Forecast {
            rate_per_s: self.rate_per_s() * scenario.traffic_factor,
            overloaded: runs[..3].iter().filter(|run| run.is_overloaded).count() >= 2,
            p50_ms: time(50.0, P50_MARGIN),
            p99_ms: time(99.0, P99_MARGIN),
            error_percent: Estimate {
                low: (errors.low - error_margin).max(0.0),
                high: (errors.high + error_margin).min(100.0),
                ..errors
            },
            curve_ms: CURVE_PERCENTILES
                .iter()
                .map(|percentile| time(*percentile, 1.0).value)
                .collect(),
            members: members.collect(),
        };
        let unbounded =
            self.has_unknown(scenario).then(|| self.run(scenario, Outlook::Unbounded, 0));
        let differs = |other: &Run| {
            let (bounded, unbounded) = (runs[0].sample.measurement(), other.sample.measurement());
            let has_more_errors = bounded.error_percent > 1.25 * unbounded.error_percent + 0.5;
            !other.is_overloaded
                && (forecast.overloaded
                    || has_more_errors
                    || bounded.p99_ms > UNKNOWN_FACTOR * unbounded.p99_ms)
        };
        Ensemble {
            unbounded_p99_ms: unbounded.filter(differs).map(|run| run.sample.percentile_ms(99.0)),
            forecast,
        }
    }
}
