//! Numbers, sizes and spans of time as people read them.

use ballast_model::catalog::needs_space;

use crate::i18n::tr;

/// A whole number with its digits in groups of three.
pub(crate) fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A rate with at most three digits that matter: `0`, `0.4`, `17`, `1.2k`, `3.4M`.
pub(crate) fn rate(per_second: f64) -> String {
    match per_second {
        r if r < 0.05 => "0".to_owned(),
        r if r < 9.95 => format!("{r:.1}"),
        r if r < 999.5 => format!("{r:.0}"),
        r if r < 999_500.0 => scaled(r / 1e3, "k"),
        r => scaled(r / 1e6, "M"),
    }
}

/// A rate of bytes, in bits per second as networks are measured.
pub(crate) fn bit_rate(bytes_per_second: f64) -> String {
    match bytes_per_second * 8.0 {
        b if b < 1e3 => format!("{b:.0} bit/s"),
        b if b < 999_500.0 => scaled(b / 1e3, " kbit/s"),
        b if b < 999_500_000.0 => scaled(b / 1e6, " Mbit/s"),
        b => scaled(b / 1e9, " Gbit/s"),
    }
}

/// A number of bytes with the digits that matter: `0 B`, `1.2 kB`, `340 GB`.
pub(crate) fn size(bytes: u64) -> String {
    match f64_of(bytes) {
        b if b < 999.5 => format!("{b:.0} B"),
        b if b < 999_500.0 => scaled(b / 1e3, " kB"),
        b if b < 999_500_000.0 => scaled(b / 1e6, " MB"),
        b if b < 999_500_000_000.0 => scaled(b / 1e9, " GB"),
        b => scaled(b / 1e12, " TB"),
    }
}

/// A short time, in ms with the digits that matter.
pub(crate) fn duration(micros: u64) -> String {
    match micros {
        us if us < 1_000 => format!("{:.2} ms", f64_of(us) / 1e3),
        us if us < 100_000 => format!("{:.1} ms", f64_of(us) / 1e3),
        us => format!("{} ms", count(us / 1_000)),
    }
}

/// A span of time in its two largest units.
pub(crate) fn span(ms: u64) -> String {
    let s = ms / 1_000;
    let (minutes, hours, days) = (s / 60, s / 3_600, s / 86_400);
    let two = |large: u64, large_unit, small: u64, small_unit| {
        if small == 0 {
            format!("{large}{large_unit}")
        } else {
            format!("{large}{large_unit} {small}{small_unit}")
        }
    };
    if days > 0 {
        two(days, tr!("\u{a0}d"), hours % 24, tr!("\u{a0}h"))
    } else if hours > 0 {
        two(hours, tr!("\u{a0}h"), minutes % 60, tr!("\u{a0}min"))
    } else if minutes >= 10 {
        format!("{minutes}{}", tr!("\u{a0}min"))
    } else if minutes > 0 {
        two(minutes, tr!("\u{a0}min"), s % 60, tr!("\u{a0}s"))
    } else {
        format!("{s}{}", tr!("\u{a0}s"))
    }
}

/// A sentence of the cluster with a capital letter at its start.
pub(crate) fn sentence(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// Adds spaces between Chinese and Latin text. Not for text that users wrote, which must stay as it is.
pub(crate) fn spaced(text: &str) -> String {
    let mut spaced = String::with_capacity(text.len());
    for c in text.chars() {
        if spaced.chars().next_back().is_some_and(|last| needs_space(last, c)) {
            spaced.push(' ');
        }
        spaced.push(c);
    }
    spaced
}

/// A counter as a float; it stays exact up to 2^53.
#[expect(clippy::cast_precision_loss, reason = "what is shown has three digits")]
pub(crate) fn f64_of(number: u64) -> f64 {
    number as f64
}

fn scaled(value: f64, unit: &str) -> String {
    if value < 9.95 { format!("{value:.1}{unit}") } else { format!("{value:.0}{unit}") }
}

#[cfg(test)]
mod tests;
