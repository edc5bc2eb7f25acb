//! A discrete-event simulation of one pool on its nodes.
//!
//! Selection, learning, ejection, limits and the retry budget are the code of `ballast-balance`. Only the order of a
//! request's steps is repeated here, in `attempts`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::sync::Arc;

use ballast_balance::{Draws, HealthReport, LEARN_INTERVAL_MS, PickState, Pool, Timing};
use ballast_model::status::Health;

use crate::calibrate::{Fit, Outlook, Profile};
use crate::recording::Sample;
use crate::scenario::Scenario;
use crate::station::{Stage, Station};

mod attempts;

use attempts::{Attempt, Request};

/// The balancing code expects times since the Unix epoch, and treats 0 as "never".
const EPOCH_US: u64 = 1_000_000_000_000;

/// A request that enters the pool.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    /// Since the start of the simulation.
    pub(crate) at_us: u64,
    pub(crate) node: u16,
    pub(crate) worker: u16,
    /// The rank of its work, from 0 to 1.
    pub(crate) size: f32,
    /// The member that persistence or a hash ties it to.
    pub(crate) tied_to: Option<u32>,
    pub(crate) is_persistent: bool,
}

/// What came of the requests that arrived after the warm-up.
#[derive(Clone, Debug, Default)]
pub(crate) struct Run {
    pub(crate) sample: Sample,
    /// Each member's attempts.
    pub(crate) attempt_counts: Vec<u64>,
    /// The work that each member was given, as a part of its capacity.
    pub(crate) utilizations: Vec<f64>,
    pub(crate) is_overloaded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// A member finishes a job, unless its `version` has changed since.
    Completion {
        member: usize,
        version: u64,
    },
    /// An attempt ends.
    Response {
        attempt: usize,
        status: u16,
    },
    /// A response begins, and its body follows.
    FirstByte {
        attempt: usize,
    },
    /// The first request in a node's queue may have waited too long.
    QueueTimeout {
        node: usize,
    },
    MarkedDown {
        member: usize,
    },
}

pub(crate) struct Member<'a> {
    pub(crate) profile: &'a Profile,
    fit: &'a Fit,
    pub(crate) station: Station,
    version: u64,
    is_dead: bool,
    tally: Tally,
}

#[derive(Clone, Copy, Default)]
struct Tally {
    attempt_count: u64,
    work_us: u64,
    took_us: u64,
}

pub(crate) struct Node {
    pub(crate) pool: Arc<Pool>,
    workers: BTreeMap<u16, PickState>,
    queue: VecDeque<usize>,
}

pub(crate) struct Simulation<'a> {
    scenario: &'a Scenario,
    pub(crate) members: Vec<Member<'a>>,
    pub(crate) nodes: Vec<Node>,
    random: Draws,
    now_us: u64,
    learned_us: u64,
    events: BinaryHeap<Reverse<(u64, Event)>>,
    requests: Vec<Request>,
    attempts: Vec<Attempt>,
    /// Attempts before this one have ended or timed out. All have the same timeout, so they expire in order.
    oldest_attempt: usize,
    measured_from_us: u64,
    times_us: Vec<u32>,
    failure_count: usize,
    /// Failures that are timeouts or rejections.
    shed_count: usize,
}

impl<'a> Simulation<'a> {
    /// `profiles` are those of the recorded members, and `speed` is a factor for all of them. `pools` has one compiled
    /// pool per node.
    pub(crate) fn new(
        scenario: &'a Scenario,
        pools: Vec<Arc<Pool>>,
        (profiles, outlook, speed): (&'a [Profile], Outlook, f64),
        seed: u64,
    ) -> Self {
        let member = |model: &usize| {
            let (profile, tally) = (&profiles[*model], Tally::default());
            let fit = profile.fit(outlook);
            Member {
                profile,
                fit,
                station: Station::new(fit.shape, speed),
                version: 0,
                is_dead: false,
                tally,
            }
        };
        Self {
            scenario,
            members: scenario.models.iter().map(member).collect(),
            nodes: pools
                .into_iter()
                .map(|pool| Node { pool, workers: BTreeMap::new(), queue: VecDeque::new() })
                .collect(),
            random: Draws::new(seed),
            now_us: 0,
            learned_us: 0,
            events: BinaryHeap::new(),
            requests: Vec::new(),
            attempts: Vec::new(),
            oldest_attempt: 0,
            measured_from_us: u64::MAX,
            times_us: Vec::new(),
            failure_count: 0,
            shed_count: 0,
        }
    }

    /// Ends the warm-up, and crashes the members that the scenario loses.
    pub(crate) fn begin_measuring(&mut self) {
        self.measured_from_us = self.now_us;
        self.members.iter_mut().for_each(|member| member.tally = Tally::default());
        for &member in &self.scenario.lost {
            self.members[member].is_dead = true;
            for attempt in self.members[member].station.clear() {
                self.schedule(0, Event::Response { attempt, status: Timing::NO_RESPONSE });
            }
            if let Some(detection_ms) = self.scenario.setup.detection_ms {
                self.schedule(detection_ms * 1_000, Event::MarkedDown { member });
            }
        }
    }

    /// Arrivals must come in the order of their times.
    pub(crate) fn arrive(&mut self, arrival: Arrival) {
        self.run_until(arrival.at_us);
        self.now_us = arrival.at_us;
        if self.now_us >= self.learned_us + LEARN_INTERVAL_MS * 1_000 {
            self.learned_us = self.now_us;
            for node in &self.nodes {
                node.pool.learn(self.now_ms());
                node.pool.compare(self.now_ms());
            }
        }
        self.requests.push(Request::new(arrival));
        self.dispatch(self.requests.len() - 1);
    }

    /// Lets all requests finish.
    pub(crate) fn finish(&mut self) -> Run {
        let duration_us = self.now_us.saturating_sub(self.measured_from_us).max(1);
        self.run_until(u64::MAX);
        let utilization = |member: &Member<'_>| {
            member.tally.work_us as f64
                / member.station.speed
                / member.fit.shape.concurrency()
                / duration_us as f64
        };
        let request_count = self.times_us.len() + self.failure_count;
        let is_shedding = self.shed_count * 100 > request_count;
        let is_overloaded = self.members.iter().any(|member| {
            let Tally { attempt_count, work_us, took_us } = member.tally;
            let unloaded_us = work_us + attempt_count * u64::from(member.fit.shape.delay_us);
            utilization(member) >= 0.95 && (is_shedding || took_us >= 5 * unloaded_us)
        });
        let sample = Sample::new(
            std::mem::take(&mut self.times_us),
            request_count,
            self.failure_count,
            duration_us,
        );
        let utilizations: Vec<f64> = self.members.iter().map(utilization).collect();
        // With connection limits, the backlog is in the pool's queue instead of at a member.
        let used = || self.members.iter().filter(|it| it.tally.attempt_count > 0 && !it.is_dead);
        let is_saturated =
            used().next().is_some() && used().all(|member| utilization(member) >= 0.97);
        Run {
            sample,
            attempt_counts: self
                .members
                .iter()
                .map(|it| if it.is_dead { 0 } else { it.tally.attempt_count })
                .collect(),
            utilizations,
            is_overloaded: is_overloaded || is_saturated || used().next().is_none(),
        }
    }

    fn run_until(&mut self, until_us: u64) {
        loop {
            let event_us = self.events.peek().map_or(u64::MAX, |Reverse((at_us, _))| *at_us);
            let timeout_us = self.next_timeout_us().unwrap_or(u64::MAX);
            if event_us.min(timeout_us) >= until_us {
                return;
            }
            self.now_us = event_us.min(timeout_us);
            if timeout_us < event_us {
                self.time_out();
            } else if let Some(Reverse((_, event))) = self.events.pop() {
                self.handle(event);
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Completion { member, version } if version == self.members[member].version => {
                let station = &mut self.members[member].station;
                let delay_us = station.shape.delay_us.into();
                match station.complete(self.now_us) {
                    Some((attempt, Stage::FirstByte)) => {
                        self.schedule(delay_us, Event::FirstByte { attempt });
                    }
                    Some((attempt, Stage::LastByte)) => {
                        self.schedule(delay_us, Event::Response { attempt, status: 200 });
                    }
                    None => {}
                }
                self.reschedule(member);
            }
            Event::Completion { .. } => {}
            Event::Response { attempt, status } => self.conclude(attempt, status, false),
            Event::FirstByte { attempt } => self.begin_response(attempt),
            Event::QueueTimeout { node } => self.expire_queued(node),
            Event::MarkedDown { member } => {
                let (health, since_ms) = (Health::Down, self.now_ms());
                let report = HealthReport {
                    health,
                    reason: String::new(),
                    failure: None,
                    since_ms,
                    last_probe_us: None,
                };
                self.nodes
                    .iter()
                    .for_each(|node| node.pool.members()[member].state.set_health(report.clone()));
            }
        }
    }

    /// Schedules a member's next completion, in place of the earlier one.
    pub(crate) fn reschedule(&mut self, member: usize) {
        let own = &mut self.members[member];
        own.version += 1;
        if let Some(at_us) = own.station.next_completion_us() {
            self.events.push(Reverse((at_us, Event::Completion { member, version: own.version })));
        }
    }

    fn schedule(&mut self, after_us: u64, event: Event) {
        self.events.push(Reverse((self.now_us + after_us, event)));
    }

    fn now_ms(&self) -> u64 {
        (EPOCH_US + self.now_us) / 1_000
    }
}
