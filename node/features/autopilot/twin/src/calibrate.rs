//! Calibrates a model of each member from a recording.
//!
//! Invariant: a limit that the recording does not show is never assumed. Such a member gets a lower bound, and the
//! caller must check that its answer also holds without any limit.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use ballast_balance::Timing;
use ballast_model::simulation::MemberCapacity;

use crate::recording::Row;
use crate::setup::Server;
use crate::station::{Shape, Work};

mod inversion;
mod search;

use inversion::Trace;

/// A member with fewer attempts is modeled like the typical member.
const ATTEMPT_MIN_COUNT: usize = 20;
/// The search for a shape uses the busiest stretch of this many requests.
const SEARCH_MAX_COUNT: usize = 4_000;
/// Members share a bottleneck if ln(work) is this much higher while the others are busy than while they are not.
const SHARED_MIN_EFFECT: f64 = 0.2;

/// Which of the plausible models of a member to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outlook {
    Best,
    /// As `Best`, but without any limit that is only a lower bound.
    Unbounded,
    Pessimistic,
    Optimistic,
}

/// A shape, and the work that it implies.
#[derive(Clone, Debug)]
pub(crate) struct Fit {
    pub(crate) shape: Shape,
    /// Sorted and never empty.
    pub(crate) work: Vec<Work>,
}

/// The behavior of a member.
#[derive(Clone, Debug)]
pub(crate) struct Profile {
    pub(crate) best: Fit,
    pub(crate) weakest: Fit,
    pub(crate) strongest: Fit,
    pub(crate) is_known: bool,
    /// 0 if the profile is borrowed from the typical member.
    pub(crate) request_count: usize,
    pub(crate) failure_rate: f64,
    /// The status and duration in µs of each failure.
    pub(crate) failures: Vec<(u16, u32)>,
}

#[derive(Debug)]
pub(crate) struct Calibration {
    /// In the order of the members.
    pub(crate) profiles: Vec<Profile>,
    /// The available member with the median service time.
    pub(crate) typical: usize,
    /// For each row, the rank of its work among its member's, from 0 to 1.
    pub(crate) sizes: Vec<Option<f32>>,
    pub(crate) has_shared_bottleneck: bool,
}

impl Fit {
    fn of(trace: &Trace, shape: Shape) -> Self {
        let pairs = trace.invert(shape).work_us.into_iter().zip(&trace.bodies_us);
        let work = pairs.filter_map(|(total_us, body_us)| {
            let total_us = total_us? as u32;
            Some(Work { total_us, body_us: total_us.min(*body_us) })
        });
        let mut work: Vec<_> = work.collect();
        work.sort_unstable();
        Self { shape, work }
    }

    pub(crate) fn mean_us(&self) -> f64 {
        (self.work.iter().map(|it| f64::from(it.total_us)).sum::<f64>() / self.work.len() as f64)
            .max(1.0)
    }

    pub(crate) fn capacity_per_s(&self) -> f64 {
        self.shape.concurrency() * 1e6 / self.mean_us()
    }

    /// The work of a request whose size has this rank.
    pub(crate) fn work_at(&self, rank: f32) -> Work {
        self.work[((rank * self.work.len() as f32) as usize).min(self.work.len() - 1)]
    }
}

impl Profile {
    pub(crate) fn fit(&self, outlook: Outlook) -> &Fit {
        match outlook {
            Outlook::Pessimistic => &self.weakest,
            Outlook::Optimistic => &self.strongest,
            Outlook::Unbounded if !self.is_known => &self.strongest,
            Outlook::Best | Outlook::Unbounded => &self.best,
        }
    }

    pub(crate) fn capacity(&self, member: &Server) -> MemberCapacity {
        MemberCapacity {
            member: member.name.clone(),
            request_count: self.request_count as u64,
            service_ms: (self.best.mean_us() + f64::from(self.best.shape.delay_us)) / 1e3,
            concurrency: self.best.shape.concurrency(),
            capacity_per_s: self.best.capacity_per_s(),
            is_known: self.is_known,
        }
    }

    fn of(trace: &Trace, stretch: &Trace) -> Self {
        let mut found = search::find(stretch);
        // The stretch may lack the quickest request.
        let shortest_us = trace.shortest_us();
        found
            .plausible
            .iter_mut()
            .chain([&mut found.best])
            .for_each(|it| it.delay_us = it.delay_us.min(shortest_us));
        let best = Fit::of(trace, found.best);
        let mut fits: Vec<_> = found
            .plausible
            .iter()
            .map(|shape| (Fit::of(stretch, *shape).capacity_per_s(), *shape))
            .collect();
        fits.sort_by(|a, b| a.0.total_cmp(&b.0));
        let [weakest, strongest] =
            [fits.first(), fits.last()].map(|it| Fit::of(trace, it.map_or(found.best, |it| it.1)));
        let (is_known, request_count) = (found.is_known, trace.len());
        Self {
            best,
            weakest,
            strongest,
            is_known,
            request_count,
            failure_rate: 0.0,
            failures: Vec::new(),
        }
    }
}

/// Calibrates `members` from `rows`. Failure rates come from the rows after `stable_since_us` if there are enough,
/// because earlier failures may have been an outage. None if no member has enough successful requests.
pub(crate) fn calibrate(
    rows: &[Row],
    members: &[Server],
    stable_since_us: u64,
    stop: &AtomicBool,
) -> Option<Calibration> {
    let mut by_member: HashMap<u32, Vec<usize>> = HashMap::new();
    rows.iter()
        .enumerate()
        .for_each(|(index, row)| by_member.entry(row.timing.member).or_default().push(index));
    let own = |member: &Server| by_member.get(&member.id).map_or(&[][..], Vec::as_slice);
    let (mut sizes, mut effects) = (vec![None; rows.len()], Vec::new());
    let all = InFlight::of(rows.iter().filter(|row| row.is_success()).map(|row| &row.timing));
    let measure = |member: &Server| {
        let successes: Vec<usize> =
            own(member).iter().copied().filter(|index| rows[*index].is_success()).collect();
        if successes.len() < ATTEMPT_MIN_COUNT || stop.load(Relaxed) {
            return None;
        }
        let timings: Vec<_> = successes.iter().map(|index| &rows[*index].timing).collect();
        let (trace, stretch) = (Trace::new(&timings), Trace::new(busiest(&timings)));
        let in_flight = InFlight::of(timings.into_iter());
        let profile = Profile::of(&trace, &stretch);
        let (work, mut own_effects) = (&profile.best.work, Vec::new());
        for (index, work_us) in successes.iter().zip(trace.invert(profile.best.shape).work_us) {
            let (Some(work_us), at_us) = (work_us, rows[*index].timing.start_us) else { continue };
            sizes[*index] = Some(
                (work.partition_point(|it| it.total_us < work_us as u32) as f32 + 0.5)
                    / work.len() as f32,
            );
            let time_ms = (work_us + f64::from(profile.best.shape.delay_us)) / 1e3;
            own_effects
                .push((all.at(at_us).saturating_sub(in_flight.at(at_us)), (time_ms + 1.0).ln()));
        }
        effects.extend(quartile_effect(own_effects));
        Some(profile)
    };
    let measured: Vec<Option<Profile>> = members.iter().map(measure).collect();
    let candidates = measured.iter().zip(members).enumerate();
    let mut ranked: Vec<_> = candidates
        .filter_map(|(index, (profile, it))| {
            Some((it.is_available, profile.as_ref()?.best.mean_us(), index))
        })
        .collect();
    if ranked.iter().any(|it| it.0) {
        ranked.retain(|it| it.0);
    }
    ranked.sort_by(|a, b| a.1.total_cmp(&b.1));
    let typical = ranked.get(ranked.len().checked_sub(1)? / 2)?.2;
    let borrowed = Profile { request_count: 0, ..measured[typical].clone()? };
    let profiles = measured.into_iter().zip(members).map(|(profile, member)| {
        let attempts: Vec<_> = own(member).iter().map(|index| &rows[*index].timing).collect();
        let recent = &attempts[attempts.partition_point(|it| it.start_us < stable_since_us)..];
        let attempts = if recent.len() >= ATTEMPT_MIN_COUNT { recent } else { &attempts };
        let failures: Vec<_> = attempts
            .iter()
            .filter(|it| it.is_failure())
            .map(|it| (it.status, it.took_us))
            .collect();
        let failure_rate = failures.len() as f64 / attempts.len().max(1) as f64;
        Profile { failure_rate, failures, ..profile.unwrap_or_else(|| borrowed.clone()) }
    });
    Some(Calibration {
        profiles: profiles.collect(),
        typical,
        sizes,
        has_shared_bottleneck: is_shared(&effects),
    })
}

/// How long an attempt occupied its member.
fn total_us(timing: &Timing) -> u32 {
    timing.took_us.saturating_add(timing.body_us)
}

/// The consecutive requests with the most of them in flight on average, because those show the limit best.
fn busiest<'a>(requests: &'a [&'a Timing]) -> &'a [&'a Timing] {
    let load = |stretch: &&[&Timing]| {
        let busy_us: u64 = stretch.iter().map(|it| u64::from(total_us(it))).sum();
        busy_us * 1_000 / (stretch[stretch.len() - 1].start_us - stretch[0].start_us + 1)
    };
    requests
        .windows(SEARCH_MAX_COUNT)
        .step_by(SEARCH_MAX_COUNT / 4)
        .max_by_key(load)
        .unwrap_or(requests)
}

/// How much higher the median value is in the top quartile of the counts than in the bottom one, and the variance of
/// that. A mean would take a few pauses of the node itself for a shared bottleneck.
fn quartile_effect(mut pairs: Vec<(usize, f64)>) -> Option<(f64, f64)> {
    pairs.sort_by_key(|(count, _)| *count);
    let size = pairs.len() / 4;
    let (low, high) = (&pairs[..size], &pairs[pairs.len() - size..]);
    let mean = |part: &[(usize, f64)]| part.iter().map(|it| it.1).sum::<f64>() / part.len() as f64;
    let median = |part: &[(usize, f64)]| {
        let mut values: Vec<f64> = part.iter().map(|it| it.1).collect();
        *values.select_nth_unstable_by(part.len() / 2, f64::total_cmp).1
    };
    let center = mean(&pairs);
    let variance = pairs.iter().map(|it| (it.1 - center).powi(2)).sum::<f64>() / pairs.len() as f64;
    (low.last()?.0 < high.first()?.0)
        .then(|| (median(high) - median(low), 3.0 * variance / size as f64))
}

fn is_shared(effects: &[(f64, f64)]) -> bool {
    let count = effects.len() as f64;
    let mean = effects.iter().map(|it| it.0).sum::<f64>() / count;
    let deviation = effects.iter().map(|it| it.1).sum::<f64>().sqrt() / count;
    mean > SHARED_MIN_EFFECT.max(5.0 * deviation) && effects.len() >= 2
}

/// Counts the attempts in flight at any time.
struct InFlight {
    starts_us: Vec<u64>,
    ends_us: Vec<u64>,
}

impl InFlight {
    fn of<'a>(timings: impl Iterator<Item = &'a Timing>) -> Self {
        let (starts_us, mut ends_us): (Vec<_>, Vec<_>) =
            timings.map(|it| (it.start_us, it.start_us + u64::from(total_us(it)))).unzip();
        ends_us.sort_unstable();
        Self { starts_us, ends_us }
    }

    fn at(&self, at_us: u64) -> usize {
        self.starts_us.partition_point(|it| *it <= at_us)
            - self.ends_us.partition_point(|it| *it <= at_us)
    }
}
