//! Selection by learned cost: the cheapest of three random members.
//!
//! Invariant: on each worker, a member gets at least `min_share_percent` and at most `max_share_percent` of its
//! configured share. Nodes with similar weights therefore cannot herd on one member.

use std::sync::atomic::Ordering::Relaxed;

use super::{Candidates, PickInput};
use crate::hash::{Draws, mix};
use crate::learner::{Curve, Learner};
use crate::member::Member;
use crate::pool::Pool;
use crate::recorder::{Arm, Basis};

/// Members that are compared.
const CHOICE_COUNT: usize = 3;
/// Members that are drawn at most. Outliers do not count as choices, and drawing continues while all choices are busier
/// than usual.
const DRAW_MAX_COUNT: usize = 8;
/// The counts of a [`Tally`] are halved at this many selections per member.
const TALLY_MAX_COUNT: f32 = 64.0;

/// The members that one worker has recently selected.
#[derive(Debug, Default)]
pub(super) struct Tally {
    generation: Option<u64>,
    counts: Vec<f32>,
    total: f32,
}

impl Tally {
    fn fit(&mut self, pool: &Pool) {
        if self.generation.replace(pool.generation()) != Some(pool.generation()) {
            self.counts.clear();
            self.counts.resize(pool.members().len(), 0.0);
            self.total = 0.0;
        }
    }

    fn add(&mut self, index: u32) {
        self.counts[index as usize] += 1.0;
        self.total += 1.0;
        if self.total >= TALLY_MAX_COUNT * self.counts.len() as f32 {
            self.counts.iter_mut().for_each(|count| *count /= 2.0);
            self.total /= 2.0;
        }
    }
}

impl Pool {
    /// Converts a member's requests in flight to those of a member of average weight.
    #[inline]
    pub(crate) fn load_scale(&self, member: &Member) -> f32 {
        self.total_weight() as f32 / (self.members().len() as f32 * f32::from(member.weight.max(1)))
    }

    /// What the learner needs to know about a selection.
    #[inline]
    pub(super) fn basis(&self, index: u32, input: &PickInput<'_>, is_persistent: bool) -> Basis {
        let Some(learner) = &self.autopilot().learner else { return Basis::default() };
        let load = self.members()[index as usize].state.traffic.in_flight() + 1;
        let is_comparable = !is_persistent && input.exclude.is_empty();
        Basis {
            arm: is_comparable.then(|| arm(learner, input)),
            load: u16::try_from(load).unwrap_or(u16::MAX),
        }
    }
}

fn arm(learner: &Learner, input: &PickInput<'_>) -> Arm {
    let is_adaptive = u32::from(input.random as u16) < learner.adaptive_chance.load(Relaxed);
    if is_adaptive { Arm::Adaptive } else { Arm::Holdout }
}

impl Candidates<'_> {
    pub(super) fn adaptive(self, tally: &mut Tally, input: &PickInput<'_>) -> Option<u32> {
        let learner = self.pool.autopilot().learner.as_deref()?;
        tally.fit(self.pool);
        let index = match arm(learner, input) {
            Arm::Adaptive => self.cheapest(learner, tally, input.random),
            Arm::Holdout => self.better_of_two(input.random, |index| self.load(index)),
        }?;
        tally.add(index);
        Some(index)
    }

    fn cheapest(self, learner: &Learner, tally: &Tally, random: u64) -> Option<u32> {
        let (settings, mut draws) = (&self.pool.autopilot().settings, Draws::new(random));
        let first = self.draw(&mut draws, None)?;
        let one_percent = tally.total / 100.0 / learner.serving_weight.load(Relaxed).max(1) as f32;
        let share_percent = |index: u32| {
            tally.counts[index as usize]
                / (one_percent * f32::from(self.pool.members()[index as usize].weight))
        };
        if share_percent(first) < settings.min_share_percent.into() {
            return Some(first);
        }
        let typical = learner.typical.load().unwrap_or(Curve::UNKNOWN);
        // The upper bound must not push requests to broken members.
        let serving_weight = learner.serving_weight.load(Relaxed);
        let healthy_weight = Some(learner.healthy_weight.load(Relaxed))
            .filter(|it| (1..serving_weight).contains(it));
        let max_percent = f32::from(settings.max_share_percent)
            * healthy_weight.map_or(1.0, |it| serving_weight as f32 / it as f32);
        let usual_cost = typical.at(f32::from_bits(learner.usual_load.load(Relaxed)));
        let (mut best, mut choice_count, mut next) = (None, 0, Some(first));
        for _ in 0..DRAW_MAX_COUNT {
            let Some(index) = next else { break };
            let member = &self.pool.members()[index as usize];
            // The same for each draw of a member in one selection.
            let (dice, learned) = (mix(random ^ member.hash_seed), &member.state.learned);
            let is_skipped = (dice as u16) < learned.skip_chance.load(Relaxed)
                || share_percent(index) > max_percent;
            if !is_skipped {
                let own = learned
                    .curve
                    .load()
                    .filter(|_| ((dice >> 16) as u16) < learned.own_curve_chance.load(Relaxed));
                let load = member.state.traffic.in_flight() as f32 * self.pool.load_scale(member);
                let cost = own.unwrap_or(typical).at(load);
                if best.is_none_or(|(least, _)| cost < least) {
                    best = Some((cost, index));
                }
                choice_count += usize::from(cost <= typical.at(load));
                if choice_count >= CHOICE_COUNT
                    && best.is_some_and(|(least, _)| least <= usual_cost)
                {
                    break;
                }
            }
            next = self.draw(&mut draws, Some(best.map_or(index, |(_, best)| best)));
        }
        Some(best.map_or(first, |(_, index)| index))
    }
}
