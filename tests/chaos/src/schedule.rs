//! The schedule of a run: rounds of overlapping faults, and rounds of operator actions alone. Pure.
//!
//! Invariant: every fault is healed within its round, and two faults that are active together never change the same thing.

use ballast_test_support::Segment;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::layout::{Layout, MEMBERS};

mod events;

pub use events::{Action, Fault, MemberFault, NodeFault, Party};

/// Most faults that are active together.
const OVERLAP_MAX_COUNT: usize = 4;
/// Rounds of faults between two rounds of actions.
const STORM_COUNT: usize = 3;
/// How far clocks jump: past a skew warning, a lease, a session and a certificate's lifetime.
const JUMPS_S: [i64; 8] = [5, -5, 120, -120, 86_400, -86_400, 400 * 86_400, -400 * 86_400];

/// What a run does, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// Whether VRRP groups fail back.
    pub failback: bool,
    /// The steps.
    pub steps: Vec<Step>,
}

/// An event, and the pause before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The time since the previous step has finished.
    pub after_ms: u64,
    /// What happens.
    pub event: Event,
}

/// What happens in a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A fault begins.
    Inject(Fault),
    /// It ends.
    Heal(Fault),
    /// An operator does something.
    Act(Action),
    /// All faults are healed. Waits until clients are served and each address has its owner.
    Recover,
    /// Waits until the status has no problems, as an operator does before planned work.
    AwaitHealth,
}

impl Schedule {
    /// The schedule of a seed, with exactly `fault_count` faults.
    pub fn generate(seed: u64, layout: Layout, fault_count: usize) -> Self {
        let mut dice = Dice { random: Xoshiro256PlusPlus::seed_from_u64(seed), layout };
        let mut schedule = Self { failback: dice.random.random_bool(0.5), steps: Vec::new() };
        for round in 0.. {
            let left_count = fault_count - schedule.fault_count();
            if left_count == 0 {
                break;
            }
            if round % STORM_COUNT == 0 {
                schedule.steps.extend(dice.planned_work());
            }
            let count = dice.random.random_range(2..=OVERLAP_MAX_COUNT).min(left_count);
            schedule.steps.extend(dice.storm(count));
        }
        schedule
    }

    /// The fixed schedule of the test suite, for VRRP layouts in mode `proxy`. For `hold_ms`, one site fails in a way that only
    /// outcomes show, while the owner has a fault that only an automatic failover works around.
    pub fn short(hold_ms: u64) -> Self {
        let faults = [
            Fault::Member(2, MemberFault::Errors),
            Fault::Member(3, MemberFault::Errors),
            Fault::Node(1, NodeFault::ClockJump { by_s: 120 }),
            Fault::Partition {
                segment: Segment::Members,
                from: Party::Members,
                to: Party::Node(0),
                is_one_way: true,
            },
        ];
        let power = Fault::Node(1, NodeFault::Power);
        let actions = [Action::Drain(0), Action::Apply, Action::Upgrade(0), Action::Resume];
        let mut steps: Vec<_> = actions.map(|it| step(500, Event::Act(it))).into();
        steps.push(step(0, Event::Recover));
        steps.extend(faults.map(|it| step(0, Event::Inject(it))));
        steps.push(step(hold_ms, Event::Heal(faults[3])));
        steps.push(step(0, Event::Inject(power)));
        steps.extend(faults[..3].iter().map(|it| step(0, Event::Heal(*it))));
        steps.extend([step(2_000, Event::Heal(power)), step(0, Event::Recover)]);
        Self { failback: false, steps }
    }

    /// How many faults it injects.
    pub fn fault_count(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step.event, Event::Inject(_))).count()
    }
}

fn step(after_ms: u64, event: Event) -> Step {
    Step { after_ms, event }
}

struct Dice {
    random: Xoshiro256PlusPlus,
    layout: Layout,
}

impl Dice {
    /// Actions on a healthy cluster, which may lose no request.
    fn planned_work(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for _ in 0..3 {
            let action = if self.random.random_ratio(1, 7) {
                Action::Replace(self.node())
            } else {
                self.action()
            };
            steps.extend([step(0, Event::AwaitHealth), step(500, Event::Act(action))]);
            if action.lasts() {
                steps.push(step(3_000, Event::Act(Action::Resume)));
            }
        }
        steps.push(step(0, Event::Recover));
        steps
    }

    /// Faults that start within a few seconds, and sometimes an action in their midst. Most outlast the checker's limits.
    fn storm(&mut self, count: usize) -> Vec<Step> {
        let (mut faults, mut events, mut at_ms) = (Vec::<Fault>::new(), Vec::new(), 0);
        while faults.len() < count {
            let fault = self.fault();
            if faults.iter().any(|it| it.conflicts_with(fault)) {
                continue;
            }
            let lengths_ms =
                if self.random.random_ratio(1, 3) { 500..8_000 } else { 19_000..24_000 };
            let healed_ms = at_ms + self.random.random_range(lengths_ms);
            events.extend([(at_ms, Event::Inject(fault)), (healed_ms, Event::Heal(fault))]);
            faults.push(fault);
            at_ms += self.random.random_range(0..3_000);
        }
        let action = self.action();
        let acts = self.random.random_ratio(2, 3) && !faults.iter().any(|it| it.prevents(action));
        if acts {
            events.push((self.random.random_range(1..at_ms + 8_000), Event::Act(action)));
        }
        events.sort_by_key(|(at_ms, _)| *at_ms);
        let mut last_ms = 0;
        let pauses = events
            .into_iter()
            .map(|(at_ms, event)| step(at_ms - std::mem::replace(&mut last_ms, at_ms), event));
        let mut steps: Vec<_> = pauses.collect();
        steps.push(step(0, Event::Recover));
        if acts && action.lasts() {
            steps.push(step(0, Event::Act(Action::Resume)));
        }
        steps
    }

    fn fault(&mut self) -> Fault {
        let (any, traffic) = (self.node(), self.traffic_node());
        let member = self.random.random_range(0..MEMBERS.len());
        match self.random.random_range(0..17) {
            0 => Fault::Node(any, NodeFault::Power),
            1 => Fault::Node(any, NodeFault::Crash),
            2 => Fault::Node(any, NodeFault::Freeze),
            3 | 4 => Fault::Node(traffic, NodeFault::Link(self.pick(&Segment::ALL))),
            5 => Fault::Node(traffic, NodeFault::DefaultRoute),
            6 => Fault::Node(traffic, NodeFault::MemberRoute),
            7 => Fault::Node(traffic, NodeFault::Mtu(self.pick(&Segment::ALL))),
            8 => Fault::Node(any, NodeFault::FullDisk),
            9 => Fault::Node(any, NodeFault::ClockJump { by_s: self.pick(&JUMPS_S) }),
            10 => Fault::Member(member, MemberFault::Hang),
            11 => Fault::Member(member, MemberFault::Reset),
            12 => Fault::Member(member, MemberFault::Errors),
            13 => Fault::Member(member, MemberFault::Crash),
            _ => self.partition(),
        }
    }

    fn partition(&mut self) -> Fault {
        let (node, count) = (self.traffic_node(), self.layout.nodes().len());
        let peer = Party::Node((node + self.random.random_range(1..count)) % count);
        let (segment, other) = self.pick(&[
            (Segment::Clients, Party::Router),
            (Segment::Clients, peer),
            (Segment::Cluster, peer),
            (Segment::Members, Party::Members),
        ]);
        let (from, to) = self.pick(&[(Party::Node(node), other), (other, Party::Node(node))]);
        Fault::Partition { segment, from, to, is_one_way: self.random.random_ratio(2, 3) }
    }

    fn action(&mut self) -> Action {
        let (any, traffic) = (self.node(), self.traffic_node());
        match self.random.random_range(0..7) {
            0 => Action::Apply,
            1 => Action::Drain(self.random.random_range(0..MEMBERS.len())),
            2 => Action::Upgrade(any),
            3 => Action::Restart(any),
            4 => Action::Restore,
            5 if self.layout != Layout::Bgp => Action::Failover,
            _ => Action::Maintenance(traffic),
        }
    }

    fn node(&mut self) -> usize {
        self.random.random_range(0..self.layout.nodes().len())
    }

    fn traffic_node(&mut self) -> usize {
        self.random.random_range(0..self.layout.traffic_count())
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.random_range(0..choices.len())]
    }
}

#[cfg(test)]
mod tests;
