//! Turns evidence into weights and cost curves.
//!
//! Invariant: a member is judged only against the other members, and only by differences that chance does not explain.
//! A pool in which all members are equally slow or broken therefore keeps its configured weights.

use std::sync::atomic::Ordering::Relaxed;

use ballast_model::AdaptiveSettings;
use ballast_model::adaptive::WeightCause;

use super::State;
use super::evidence::{Evidence, Spread, TIME_OFFSET_MS};
use super::published::Curve;
use crate::pick::WHOLE_SHARE;
use crate::pool::Pool;

/// Evidence below this many samples is ignored.
const SAMPLE_MIN_COUNT: f64 = 2.0;
/// Squared z-scores at which a difference starts and stops counting.
const ENTER_Z2: f64 = 9.0;
const LEAVE_Z2: f64 = 4.0;
/// Differences in ln(time) below this never count.
const DEAD_BAND: f64 = 0.1;
/// Cost grows at least this much with load, so that requests do not pile up at a member that pauses.
const ELASTICITY_MIN: f64 = 0.3;
/// How strongly a member's elasticity is pulled toward the pool's, as a sum of squared load deviations.
const ELASTICITY_PRIOR: f64 = 10.0;
/// An error costs as much as this many response times.
const ERROR_COST: f64 = 20.0;
/// An excess of 4xx responses below this is blamed on clients.
const REFUSAL_EXCESS_MIN: f64 = 0.25;
/// The status calls a member stalled after at least this long, in ms. Selection avoids it much sooner.
const STALLED_MS: f64 = 5_000.0;
/// Members that report less are all equally idle.
const UTILIZATION_IDLE: f64 = 0.25;
/// Load reports are ignored after this long, in ms.
const REPORT_EXPIRY_MS: u64 = 60_000;

/// The current judgment of a member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Assessment {
    pub(super) weight: f64,
    pub(super) cause: WeightCause,
    pub(super) since_ms: u64,
    pub(super) latency_ms: f64,
    pub(super) slowdown: f64,
    pub(super) error_rate: f64,
    /// Whether its 4xx responses count as errors.
    pub(super) is_refusing: bool,
    is_outlier: bool,
}

pub(super) struct Outcome {
    pub(super) typical: Option<Curve>,
    pub(super) usual_load: f32,
    /// Whether a member has just become clearly worse than the others.
    pub(super) has_new_outlier: bool,
    /// Whether a member has just begun to fail.
    pub(super) has_new_failure: bool,
}

/// What members are compared with.
struct Reference {
    /// The mean of ln(1 + load) over all requests.
    log_load: f64,
    /// The median member's ln(time) at that load, and its number of samples.
    log_time: f64,
    count: f64,
    variance: f64,
    elasticity: f64,
    failure_rate: f64,
    refusal_rate: f64,
    /// A silence up to this long may be a slow request, such as a long poll.
    patience_ms: f64,
    is_frozen: bool,
}

impl Assessment {
    pub(super) fn unmeasured(since_ms: u64) -> Self {
        let cause = WeightCause::Unmeasured;
        Self {
            weight: 1.0,
            cause,
            since_ms,
            latency_ms: 0.0,
            slowdown: 1.0,
            error_rate: 0.0,
            is_refusing: false,
            is_outlier: false,
        }
    }
}

/// Assesses and publishes every member.
pub(super) fn assess(pool: &Pool, state: &mut State, now_ms: u64) -> Outcome {
    let settings = &pool.autopilot().settings;
    let reference = Reference::of(&state.members, settings.frozen);
    let top = state
        .members
        .iter()
        .filter(|it| it.is_serving)
        .map(requested_factor)
        .fold(f64::MIN_POSITIVE, f64::max);
    // A silent pool is not one member's fault.
    let detects_stalls = state.members.iter().any(|it| it.is_serving && it.silence_ms(now_ms) == 0);
    // A stream may be idle for a while before its client sends anything.
    let (is_streams, mut has_changed) = (state.is_streams, false);
    let counts =
        |silence_ms: &u64| detects_stalls && (!is_streams || *silence_ms as f64 >= STALLED_MS);
    let (mut has_new_outlier, mut has_new_failure) = (false, false);
    for evidence in &mut state.members {
        let silence_ms = Some(evidence.silence_ms(now_ms)).filter(counts).unwrap_or(0);
        let assessment = assess_member(
            evidence,
            &reference,
            requested_factor(evidence) / top,
            silence_ms,
            now_ms,
        );
        has_new_outlier |=
            evidence.is_serving && assessment.is_outlier && !evidence.assessment.is_outlier;
        let (min, max) =
            (f64::from(settings.min_share_percent), f64::from(settings.max_share_percent));
        has_new_failure |= evidence.is_serving
            && assessment.cause == WeightCause::Failing
            && !evidence.is_broken();
        has_changed |= assessment.is_outlier != evidence.assessment.is_outlier;
        let weight = if settings.frozen {
            evidence.assessment.weight
        } else {
            assessment.weight.clamp(min / 100.0, max / 100.0)
        };
        evidence.assessment = Assessment { weight, ..assessment };
    }
    if has_changed && !settings.frozen {
        // The shares from before no longer describe the pool.
        state.members.iter_mut().for_each(|evidence| evidence.share_count = 0.0);
    }
    let usual_load = reference.log_load.exp_m1() as f32;
    Outcome {
        usual_load,
        typical: (reference.count > 0.0).then(|| reference.curve()),
        has_new_outlier,
        has_new_failure,
    }
}

/// The factor by which load reports and agents lower a member's weight.
fn requested_factor(evidence: &Evidence) -> f64 {
    evidence.log_load_factor.exp() * f64::from(evidence.member.weight_fraction)
}

fn assess_member(
    evidence: &Evidence,
    reference: &Reference,
    requested: f64,
    silence_ms: u64,
    now_ms: u64,
) -> Assessment {
    let before = evidence.assessment;
    let is_measured = evidence.success_count >= SAMPLE_MIN_COUNT;
    let difference =
        if is_measured { reference.log_time_of(evidence) - reference.log_time } else { 0.0 };
    let z2 = if matches!(before.cause, WeightCause::Slow | WeightCause::Fast) {
        LEAVE_Z2
    } else {
        ENTER_Z2
    };
    let noise = reference.variance
        * (1.0 / evidence.success_count.max(1.0) + 0.5 / reference.count.max(1.0));
    // A slow member gets few requests, so its evidence stays thin. Shrinking it as much as errors would cost the tail.
    let threshold = z2 * noise + DEAD_BAND * DEAD_BAND;
    let trusted = shrink(difference, threshold * (threshold / difference.powi(2)).min(1.0));

    let excess = |count, rate| excess_rate(count, evidence.attempt_count, rate);
    let refusals = Some(excess(evidence.refusal_count, reference.refusal_rate))
        .filter(|it| *it >= REFUSAL_EXCESS_MIN);
    let errors =
        (excess(evidence.failure_count, reference.failure_rate) + refusals.unwrap_or(0.0)).min(1.0);
    let penalty = (1.0 + ERROR_COST * errors) / (1.0 - errors).max(0.05);

    let usual_ms = (reference.log_time + difference.max(0.0)).exp();
    let is_silent = reference.count > 0.0
        && silence_ms as f64 > usual_ms * (3.0 * reference.variance.sqrt()).exp().max(4.0);
    let stall = if is_silent { silence_ms as f64 / usual_ms } else { 1.0 };

    let own = match trusted == 0.0 {
        true => reference.curve(),
        false => {
            let cost = (evidence.log_time() - difference + trusted).exp();
            Curve::through(
                evidence.log_load().exp_m1(),
                cost,
                reference.elasticity_of(evidence).max(ELASTICITY_MIN),
            )
        }
    };
    let factor = (penalty * stall) as f32;
    let merit = (-trusted).exp() / (penalty * stall);
    // A small difference often counts as none. Otherwise the slightly slower members of an idle pool would starve.
    let own_probability = 1.0 - merit.min(1.0 / merit).powi(5);
    let curve = Curve { base: own.base * factor, slope: own.slope * factor };
    if !reference.is_frozen {
        let curve = (own_probability > 0.0).then_some(curve);
        evidence.member.state.learned.set(curve, own_probability, 1.0 - requested);
    }

    // The margins keep the reason, and so its time, from flickering.
    let bound = |cause| if before.cause == cause { 0.95 } else { 0.8 };
    // "Failing" raises a warning, so a few unlucky requests are not enough for it.
    let is_clear = before.cause == WeightCause::Failing
        || errors >= 0.2
        || (evidence.failure_count >= 10.0 && errors >= 0.03);
    let cause = match () {
        () if is_silent && silence_ms as f64 >= reference.patience_ms => WeightCause::Stalled,
        () if is_clear
            && 1.0 / penalty < bound(WeightCause::Failing)
            && penalty.ln() >= trusted =>
        {
            WeightCause::Failing
        }
        () if (-trusted).exp() < bound(WeightCause::Slow).min(requested) => WeightCause::Slow,
        () if evidence.member.weight_fraction < 1.0 && requested < 0.95 => WeightCause::Agent,
        () if evidence.utilization.is_some() && requested < bound(WeightCause::Loaded) => {
            WeightCause::Loaded
        }
        () if trusted.exp() < bound(WeightCause::Fast) => WeightCause::Fast,
        () if is_measured => WeightCause::Typical,
        () => WeightCause::Unmeasured,
    };
    let error_count = evidence.failure_count + refusals.map_or(0.0, |_| evidence.refusal_count);
    let weight = merit * requested;
    Assessment {
        weight,
        cause,
        since_ms: match cause {
            _ if cause == before.cause => before.since_ms,
            WeightCause::Stalled => now_ms - silence_ms,
            _ => now_ms,
        },
        latency_ms: if is_measured {
            ((reference.log_time + difference).exp() - TIME_OFFSET_MS).max(0.0)
        } else {
            0.0
        },
        slowdown: difference.exp(),
        error_rate: error_count / evidence.attempt_count.max(1.0),
        is_refusing: refusals.is_some(),
        is_outlier: weight < if before.is_outlier { 0.9 } else { 0.6 },
    }
}

/// Returns 0 if `difference` squared is below `threshold`, and nearly all of it if it is far above (the non-negative
/// garrote; Breiman, 1995).
fn shrink(difference: f64, threshold: f64) -> f64 {
    let squared = difference * difference;
    if squared > threshold { difference * (1.0 - threshold / squared) } else { 0.0 }
}

/// The part of the otherwise successful requests that a member fails beyond the `usual` rate.
fn excess_rate(count: f64, attempt_count: f64, usual: f64) -> f64 {
    if count < 1.5 || usual > 0.99 {
        return 0.0;
    }
    let variance = (usual * (1.0 - usual)).max(0.02) / attempt_count;
    shrink(count / attempt_count - usual, 12.0 * variance).max(0.0) / (1.0 - usual)
}

impl Reference {
    fn of(members: &[Evidence], is_frozen: bool) -> Self {
        let serving = || members.iter().filter(|it| it.is_serving);
        let sum = |of: fn(&Spread) -> f64| serving().map(|it| of(&it.spread)).sum::<f64>();
        let success_count: f64 = serving().map(|it| it.success_count).sum();
        let mut reference = Self {
            log_load: serving().map(|it| it.log_load() * it.success_count).sum::<f64>()
                / success_count.max(1.0),
            log_time: 0.0,
            count: 0.0,
            // Until there are samples, assume that times vary widely.
            variance: (sum(|it| it.time_time) + 1.0) / (sum(|it| it.count) + 2.0),
            elasticity: (sum(|it| it.load_time) / (sum(|it| it.load_load) + ELASTICITY_PRIOR))
                .clamp(0.0, 1.0),
            patience_ms: serving().map(|it| 1.5 * it.longest_ms).fold(STALLED_MS, f64::max),
            is_frozen,
            failure_rate: usual_rate(serving(), |it| it.failure_count),
            refusal_rate: usual_rate(serving(), |it| it.refusal_count),
        };
        let measured = serving().filter(|it| it.success_count >= SAMPLE_MIN_COUNT);
        let mut times: Vec<_> =
            measured.map(|it| (reference.log_time_of(it), it.success_count)).collect();
        if let Some(last) = times.len().checked_sub(1) {
            let (_, median, _) = times.select_nth_unstable_by(last / 2, |a, b| a.0.total_cmp(&b.0));
            (reference.log_time, reference.count) = *median;
        }
        reference
    }

    fn curve(&self) -> Curve {
        Curve::through(
            self.log_load.exp_m1(),
            self.log_time.exp(),
            self.elasticity.max(ELASTICITY_MIN),
        )
    }

    fn elasticity_of(&self, evidence: &Evidence) -> f64 {
        let Spread { load_load, load_time, .. } = evidence.spread;
        ((load_time + ELASTICITY_PRIOR * self.elasticity) / (load_load + ELASTICITY_PRIOR))
            .clamp(0.0, 1.0)
    }

    /// The member's ln(time) at the pool's mean load.
    fn log_time_of(&self, evidence: &Evidence) -> f64 {
        evidence.log_time() + self.elasticity_of(evidence) * (self.log_load - evidence.log_load())
    }
}

/// The rate among the better half of all attempts, when members are sorted by their rates. Chance alone makes that half
/// look better, so the result is raised toward the overall rate by as much as chance explains.
fn usual_rate<'a>(members: impl Iterator<Item = &'a Evidence>, count: fn(&Evidence) -> f64) -> f64 {
    let members = members.filter(|it| it.attempt_count >= SAMPLE_MIN_COUNT);
    let mut rates: Vec<_> =
        members.map(|it| (count(it) / it.attempt_count, it.attempt_count)).collect();
    rates.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
    let half = rates.iter().map(|(_, count)| count).sum::<f64>() / 2.0;
    let (sum, _) = rates.iter().fold((0.0, half), |(sum, left): (f64, f64), (rate, count)| {
        (sum + rate * count.min(left), left - count.min(left))
    });
    let overall =
        rates.iter().map(|(rate, count)| rate * count).sum::<f64>() / (2.0 * half).max(1.0);
    let chance = 0.4 * (rates.len() as f64 / (2.0 * half).max(1.0)).sqrt();
    overall.min(sum / half.max(1.0) + chance)
}

/// Moves each member's weight toward equal utilization. The step is small, because reports lag by seconds.
pub(super) fn follow_load_reports(
    members: &mut [Evidence],
    settings: &AdaptiveSettings,
    now_ms: u64,
) {
    for evidence in members.iter_mut() {
        let old =
            evidence.utilization.filter(|(_, at_ms)| now_ms.abs_diff(*at_ms) < REPORT_EXPIRY_MS);
        let new = evidence.member.state.traffic.take_load_report();
        let new = new.map(|new| (old.map_or(new, |(old, _)| old + 0.5 * (new - old)), now_ms));
        evidence.utilization = new.or(old).filter(|_| settings.load_reports);
    }
    let level = |evidence: &Evidence| {
        Some((evidence.utilization.filter(|_| evidence.is_serving)?.0.max(UTILIZATION_IDLE)).ln())
    };
    let levels: Vec<f64> = members.iter().filter_map(level).collect();
    let mean = levels.iter().sum::<f64>() / levels.len().max(1) as f64;
    for evidence in members {
        let target = level(evidence)
            .map_or(0.0, |level| 3.0 * shrink(mean - level, 0.05 * 0.05))
            .clamp(-1.2, 1.2);
        evidence.log_load_factor += (target - evidence.log_load_factor) / 15.0;
    }
}

/// Moves each member's part of kernel lookup tables toward its weight, and returns whether any changed. Small steps
/// remap few slots at a time.
pub(super) fn move_table_parts(members: &[Evidence]) -> bool {
    let top = members
        .iter()
        .filter(|it| it.is_serving)
        .map(|it| it.assessment.weight)
        .fold(0.0, f64::max);
    let mut has_changed = false;
    for evidence in members.iter().filter(|it| it.is_serving) {
        let cell = &evidence.member.state.learned.withheld_part;
        let (whole, current) = (f64::from(WHOLE_SHARE), f64::from(cell.load(Relaxed)));
        let target = (whole * (1.0 - evidence.assessment.weight / top)).min(whole - 1.0);
        if (target - current).abs() > 0.75 {
            cell.store((current + (target - current).round().clamp(-2.0, 2.0)) as u8, Relaxed);
            has_changed = true;
        }
    }
    has_changed
}
