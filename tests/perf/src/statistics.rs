//! Medians and percentiles of small samples.

/// The middle value, of an even number the mean of the two in the middle; 0 of nothing.
pub(crate) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let upper = sorted.get(sorted.len() / 2).copied().unwrap_or(0.0);
    match sorted.len() {
        0 => 0.0,
        length if length.is_multiple_of(2) => f64::midpoint(sorted[length / 2 - 1], upper),
        _ => upper,
    }
}

/// The smallest value that at least a share `quantile` of the values do not exceed; 0 of nothing.
pub(crate) fn percentile(values: &[f64], quantile: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = (quantile * sorted.len() as f64).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).copied().unwrap_or(0.0)
}

/// The two values between which the true median lies with 95 % confidence, whatever the distribution is (the sign test).
/// None of fewer than six values.
pub(crate) fn median_interval(values: &[f64]) -> Option<(f64, f64)> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let count = sorted.len();
    // The chance that exactly so many values lie below the true median, and that at most so many do.
    let mut exactly = 0.5_f64.powi(i32::try_from(count).ok()?);
    let mut at_most = exactly;
    let mut interval = None;
    for below in 0..count / 2 {
        if at_most > 0.025 {
            break;
        }
        interval = Some((sorted[below], sorted[count - 1 - below]));
        exactly *= (count - below) as f64 / (below + 1) as f64;
        at_most += exactly;
    }
    interval
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_of_a_median_has_the_ranks_of_the_sign_test() {
        let of = |count: u8| median_interval(&(1..=count).map(f64::from).collect::<Vec<_>>());
        assert_eq!(of(5), None);
        assert_eq!(of(6), Some((1.0, 6.0)));
        assert_eq!(of(9), Some((2.0, 8.0)));
        assert_eq!(of(20), Some((6.0, 15.0)));
    }

    #[test]
    fn percentiles_are_values_of_the_sample() {
        let values = [5.0, 1.0, 4.0, 2.0, 3.0];
        assert_eq!(median(&values), 3.0);
        assert_eq!(percentile(&values, 0.99), 5.0);
        assert_eq!(percentile(&values, 0.2), 1.0);
        assert_eq!(median(&[]), 0.0);
        // Not the lower of two, which would flatter whoever is measured.
        assert_eq!(median(&[2.0, 1.0]), 1.5);
    }
}
