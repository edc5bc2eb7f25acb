//! Numbers, durations and sizes.

use std::str::FromStr;

use ballast_model::limits::TIMEOUT_MAX_MS;

use crate::context::{Context, Id};
use crate::note::{Converted, bad_value};

pub(crate) fn number<T: FromStr>(text: &str) -> Converted<T> {
    text.parse().map_err(|_| bad_value(text))
}

/// A duration such as `500ms` or `1h30m`, in milliseconds. A number without a unit counts `default_unit_ms`.
pub(crate) fn duration_ms(text: &str, default_unit_ms: u64) -> Converted<u64> {
    const DAY_MS: f64 = 86_400_000.0;
    let (mut rest, mut total) = (text, 0.0);
    loop {
        let is_digit = |c: char| c.is_ascii_digit() || c == '.';
        let (digits, tail) = rest.split_at(rest.find(|c| !is_digit(c)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(is_digit).unwrap_or(tail.len()));
        let unit_ms = match unit.trim() {
            "" => default_unit_ms as f64,
            "us" => 0.001,
            "ms" => 1.0,
            "s" | "sec" => 1_000.0,
            "m" | "min" => 60_000.0,
            "h" => 3_600_000.0,
            "d" => DAY_MS,
            "w" => 7.0 * DAY_MS,
            "M" => 30.0 * DAY_MS,
            "y" => 365.0 * DAY_MS,
            _ => return Err(bad_value(text)),
        };
        total += digits.parse::<f64>().map_err(|_| bad_value(text))? * unit_ms;
        rest = tail;
        if rest.is_empty() {
            return Ok(total.ceil().min(1e15) as u64);
        }
    }
}

/// A size such as `16k`, in bytes.
pub(crate) fn size(text: &str) -> Converted<u64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match text[digits.len()..].to_ascii_lowercase().as_str() {
        "" => 0,
        "k" => 10,
        "m" => 20,
        "g" => 30,
        _ => return Err(bad_value(text)),
    };
    digits.parse::<u64>().ok().and_then(|it| it.checked_mul(1 << shift)).ok_or(bad_value(text))
}

/// The greatest common divisor, which is 0 for no numbers.
fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// Scales weights to Ballast's range. Returns whether their ratios are unchanged.
pub(crate) fn scale_weights(weights: &mut [u64]) -> bool {
    let max = weights.iter().copied().max().unwrap_or(0);
    if max <= 256 {
        return true;
    }
    let divisor = weights.iter().fold(0, |a, b| gcd(a, *b));
    let is_exact = max / divisor <= 256;
    for weight in weights.iter_mut().filter(|it| **it > 0) {
        *weight = match is_exact {
            true => *weight / divisor,
            false => ((u128::from(*weight) * 256 / u128::from(max)) as u64).max(1),
        };
    }
    is_exact
}

impl Context<'_> {
    /// Limits a value to Ballast's range, and reports if that changes it.
    pub(crate) fn clamp(&mut self, id: Id, value: u64, min: u64, max: u64) -> u64 {
        let limited = value.clamp(min, max);
        if limited != value {
            self.differs(
                id,
                note!("{} is outside Ballast's range, so {} is used.", value, limited),
            );
        }
        limited
    }

    /// Converts the timeout of directive `id`. Zero means none.
    pub(crate) fn timeout_ms(&mut self, id: Id, text: &str, default_unit_ms: u64) -> Option<u64> {
        let ms = self.settle(id, duration_ms(text, default_unit_ms))?;
        if ms == 0 || ms > TIMEOUT_MAX_MS {
            self.differs(id, note!("Ballast's longest timeout is one day."));
            return Some(TIMEOUT_MAX_MS);
        }
        Some(self.clamp(id, ms, 100, TIMEOUT_MAX_MS))
    }
}
