//! The geometry of time series charts: scales, time axis ticks, and lines with gaps.
//!
//! Charts use their own coordinates, whatever their size on screen: each step is 1 wide, and the height is [`HEIGHT`].

use std::fmt::Write;

/// The height of a chart, in chart coordinates.
pub(crate) const HEIGHT: f64 = 100.0;
/// Maximum number of ticks on the value axis.
const TICK_MAX_COUNT: usize = 5;
const MINUTE_MS: i64 = 60 * 1_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
/// The round intervals that can separate ticks on the time axis.
const TICK_INTERVALS_MS: [i64; 14] = [
    MINUTE_MS,
    2 * MINUTE_MS,
    5 * MINUTE_MS,
    10 * MINUTE_MS,
    15 * MINUTE_MS,
    30 * MINUTE_MS,
    HOUR_MS,
    2 * HOUR_MS,
    3 * HOUR_MS,
    6 * HOUR_MS,
    12 * HOUR_MS,
    DAY_MS,
    2 * DAY_MS,
    5 * DAY_MS,
];

/// Maps values to heights.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Scale {
    low: f64,
    high: f64,
    /// A logarithmic scale keeps small values readable next to a peak.
    is_logarithmic: bool,
    /// The values on the axis, in ascending order.
    pub(crate) ticks: Vec<f64>,
}

impl Scale {
    /// A scale from 0 to a round number of at least `most`. With `is_whole`, all ticks are integers.
    pub(crate) fn linear(most: f64, is_whole: bool) -> Self {
        let least_step = if is_whole { 1.0 } else { 0.0 };
        let step = if most > 0.0 { plain(most / 3.0).max(least_step) } else { 1.0 };
        let count = (most / step).ceil().max(1.0);
        let ticks = (0..=TICK_MAX_COUNT).map(|i| i as f64 * step);
        let ticks: Vec<_> = ticks.take_while(|tick| *tick <= (count + 0.5) * step).collect();
        Self { low: 0.0, high: count * step, is_logarithmic: false, ticks }
    }

    /// A logarithmic scale for durations from `least_us` to `most_us`.
    pub(crate) fn of_times(least_us: f64, most_us: f64) -> Self {
        let rungs: Vec<f64> = (1..=8)
            .flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)))
            .map(|rung| rung as f64)
            .collect();
        let last = rungs.len() - 1;
        let first = rungs.iter().rposition(|rung| *rung <= least_us).unwrap_or(0).min(last - 1);
        let end = rungs.iter().position(|rung| *rung >= most_us).unwrap_or(last).max(first + 1);
        let mut ticks = rungs[first..=end].to_vec();
        if ticks.len() > TICK_MAX_COUNT {
            // Every third rung is a power of ten.
            let powers = rungs.iter().step_by(3).copied();
            ticks = powers.filter(|it| (rungs[first]..=rungs[end]).contains(it)).collect();
        }
        Self { low: rungs[first], high: rungs[end], is_logarithmic: true, ticks }
    }

    /// How far below the top a value is drawn.
    pub(crate) fn y(&self, value: f64) -> f64 {
        let part = match self.is_logarithmic {
            true => (value.max(self.low) / self.low).ln() / (self.high / self.low).ln(),
            false => value / self.high,
        };
        (1.0 - part.clamp(0.0, 1.0)) * HEIGHT
    }
}

/// Rounds `value` up to 1, 2 or 5 times a power of ten.
fn plain(value: f64) -> f64 {
    let power = 10_f64.powf(value.log10().floor());
    let digits = [1.0, 2.0, 5.0];
    // Allow for floating-point error, so that a round number is not rounded up to the next one.
    let found = digits.into_iter().find(|digit| digit * power >= value * 0.999_999);
    found.unwrap_or(10.0) * power
}

/// The SVG path through `values`, which has one optional value per step. With `is_area`, the area under that line.
pub(crate) fn line(scale: &Scale, values: &[Option<f64>], is_area: bool) -> String {
    let mut path = String::new();
    let mut is_drawing = false;
    let end = |path: &mut String, step: usize| {
        let _infallible = match is_area {
            true => write!(path, "H{step}V{HEIGHT}Z"),
            false => write!(path, "H{step}"),
        };
    };
    for (step, value) in values.iter().enumerate() {
        let _infallible = match value.map(|value| scale.y(value)) {
            Some(y) if is_drawing => write!(path, "L{step}.5 {y:.1}"),
            // A step with gaps on both sides is drawn as a short line.
            Some(y) if is_area => write!(path, "M{step} {HEIGHT}V{y:.1}H{step}.5"),
            Some(y) => write!(path, "M{step} {y:.1}H{step}.5"),
            None if is_drawing => {
                end(&mut path, step);
                Ok(())
            }
            None => Ok(()),
        };
        is_drawing = value.is_some();
    }
    if is_drawing {
        end(&mut path, values.len());
    }
    path
}

/// The SVG path of the horizontal grid lines, one per tick.
pub(crate) fn grid(scale: &Scale, step_count: usize) -> String {
    let mut path = String::new();
    for tick in &scale.ticks {
        let _infallible = write!(path, "M0 {:.1}H{step_count}", scale.y(*tick));
    }
    path
}

/// The SVG path that covers the steps without data. The last few are skipped, because their data may still arrive.
pub(crate) fn gaps(known: &[bool]) -> String {
    /// How many trailing steps may still be pending.
    const PENDING_MAX_COUNT: usize = 3;
    let mut path = String::new();
    let last = known.iter().rposition(|is_known| *is_known).map_or(0, |last| last + 1);
    let is_coming = known.len() - last <= PENDING_MAX_COUNT;
    let shown = if is_coming { &known[..last] } else { known };
    let mut step = 0;
    for run in shown.chunk_by(|a, b| a == b) {
        let next = step + run.len();
        if run.first() == Some(&false) {
            let _infallible = write!(path, "M{step} 0H{next}V{HEIGHT}H{step}Z");
        }
        step = next;
    }
    path
}

/// The round times between `from_ms` and `until_ms` to label the axis with, and whether each is midnight. `offset_ms`
/// returns the offset of local time from UTC, which varies with daylight saving time.
pub(crate) fn time_ticks(
    from_ms: u64,
    until_ms: u64,
    max_count: i64,
    offset_ms: &dyn Fn(u64) -> i64,
) -> Vec<(u64, bool)> {
    let length_ms = until_ms.saturating_sub(from_ms).cast_signed();
    let mut plain = TICK_INTERVALS_MS.into_iter();
    let apart_ms = plain.find(|apart_ms| length_ms / apart_ms < max_count).unwrap_or(7 * DAY_MS);
    let first_ms = from_ms.cast_signed() + offset_ms(from_ms);
    let mut here_ms = first_ms.div_euclid(apart_ms) * apart_ms;
    let mut found = Vec::new();
    loop {
        // This is correct except within the hour in which the offset changes.
        let near_ms = (here_ms - offset_ms(from_ms)).max(0).cast_unsigned();
        let at_ms = (here_ms - offset_ms(near_ms)).max(0).cast_unsigned();
        if at_ms >= until_ms {
            return found;
        }
        if at_ms >= from_ms {
            found.push((at_ms, here_ms.rem_euclid(DAY_MS) == 0));
        }
        here_ms += apart_ms;
    }
}

#[cfg(test)]
mod tests;
