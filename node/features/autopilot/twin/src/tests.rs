//! Synthetic pools with known members. The simulation plays reality, and the twin only sees what was recorded.

use ballast_balance::Draws;
use ballast_model::simulation::{Measurement, SimulationRequest};
use ballast_model::{Algorithm, PoolSpec};

use crate::calibrate::{Fit, Outlook, Profile};
use crate::scenario::Scenario;
use crate::simulation::{Arrival, Run, Simulation};
use crate::station::{Shape, Work};
use crate::{Recording, Row, Server, Setup};

mod predictions;
mod scenarios;

const SECOND_US: u64 = 1_000_000;

/// Changes the speed of a member over time, given its index and the time in seconds.
type Speed = fn(usize, f64) -> f64;

#[derive(Clone)]
struct World {
    setup: Setup,
    profiles: Vec<Profile>,
    rate_per_s: f64,
    node_count: u16,
    speed: Speed,
}

/// Lognormal work with this mean and a coefficient of variation of 1.
fn profile(shape: Shape, mean_ms: f64) -> Profile {
    let (mut random, sigma) = (Draws::new(7), 2_f64.ln().sqrt());
    let mut normal = || {
        (-2.0 * (1.0 - random.fraction()).ln()).sqrt()
            * (std::f64::consts::TAU * random.fraction()).cos()
    };
    let mut work_us: Vec<u32> = (0..20_000)
        .map(|_| (1e3 * mean_ms * (sigma * normal() - sigma * sigma / 2.0).exp()) as u32)
        .collect();
    work_us.sort_unstable();
    let best = Fit {
        shape,
        work: work_us.into_iter().map(|total_us| Work { total_us, body_us: 0 }).collect(),
    };
    Profile {
        weakest: best.clone(),
        strongest: best.clone(),
        best,
        is_known: true,
        request_count: 1,
        failure_rate: 0.0,
        failures: Vec::new(),
    }
}

fn workers(slots: u32) -> Shape {
    Shape { slots, ..Shape::UNLIMITED }
}

impl World {
    /// Poisson traffic that uses `utilization` of the members' capacity.
    fn new(algorithm: Algorithm, profiles: Vec<Profile>, utilization: f64) -> Self {
        let member = |number: usize| {
            let name = format!("m{number}");
            let id = ballast_balance::hash_bytes(name.as_bytes()) as u32;
            Server {
                name,
                id,
                weight: 1,
                priority: 0,
                connection_limit: None,
                is_available: true,
                is_enabled: true,
                is_listed: true,
            }
        };
        let (spec, members) = (
            PoolSpec { algorithm, ..PoolSpec::default() },
            (1..=profiles.len()).map(member).collect(),
        );
        let setup = Setup { spec, members, response_timeout_ms: 60_000, detection_ms: Some(5_000) };
        let rate_per_s =
            utilization * profiles.iter().map(|it| it.best.capacity_per_s()).sum::<f64>();
        Self { setup, profiles, rate_per_s, node_count: 1, speed: |_, _| 1.0 }
    }

    /// Runs for `seconds` after a warm-up of 2 s.
    fn run(&self, request: &SimulationRequest, seconds: u64, seed: u64) -> (Run, Recording) {
        let scenario = Scenario::of(&self.setup, request, 0);
        let pools: Vec<_> = (0..self.node_count).map(|_| scenario.compile(true).unwrap()).collect();
        let mut simulation =
            Simulation::new(&scenario, pools.clone(), (&self.profiles, Outlook::Best, 1.0), seed);
        let (mut random, mut at_us, mut is_measuring) = (Draws::new(seed + 100), 0, false);
        while at_us < (2 + seconds) * SECOND_US {
            at_us += (-(1.0 - random.fraction()).ln() * 1e6
                / (self.rate_per_s * request.traffic_factor)) as u64;
            let node = random.below(self.node_count.into()) as u16;
            simulation.arrive(Arrival {
                at_us,
                node,
                worker: 0,
                size: random.fraction() as f32,
                tied_to: None,
                is_persistent: false,
            });
            for index in 0..simulation.members.len() {
                let (station, speed) = (
                    &mut simulation.members[index].station,
                    (self.speed)(index, at_us as f64 / 1e6 - 2.0),
                );
                if station.speed != speed {
                    station.advance(at_us);
                    station.speed = speed;
                    simulation.reschedule(index);
                }
            }
            if !is_measuring && at_us >= 2 * SECOND_US {
                is_measuring = true;
                simulation.begin_measuring();
            }
        }
        let run = simulation.finish();
        let rows = pools.iter().zip(0..).flat_map(|(pool, node)| {
            pool.recorder().unwrap().timings(0).0.into_iter().map(move |(_, timing)| Row {
                node,
                worker: 0,
                timing,
            })
        });
        (run, Recording::new(rows.collect(), 0))
    }

    fn measure(&self, request: &SimulationRequest, seconds: u64, seed: u64) -> Measurement {
        self.run(request, seconds, seed).0.sample.measurement()
    }
}

fn using(algorithm: Algorithm) -> SimulationRequest {
    let mut request = SimulationRequest::default();
    request.settings.algorithm = Some(algorithm);
    request
}
