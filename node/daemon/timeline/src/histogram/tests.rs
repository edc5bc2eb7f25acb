use std::sync::Arc;

use super::*;
use crate::columns::Grid;
use crate::names::{self, LATENCY};

const LONGEST_US: u64 = 1 << 26;

/// A single step with these counts, keyed by upper bound.
fn columns(counts: &[(Option<u64>, u64)], sum_us: u64) -> Columns {
    let name = |bound| Arc::from(names::bucket(LATENCY, bound, LONGEST_US));
    let buckets = counts.iter().map(|(bound, count)| (name(*bound), vec![*count]));
    let sum = (Arc::from(format!("{LATENCY}{SUM}")), vec![sum_us]);
    let grid = Grid { start_s: 0, step_s: 10, count: 1 };
    Columns { grid, values: buckets.chain([sum]).collect() }
}

#[test]
fn quantiles_are_interpolated_within_their_bucket() {
    let columns = columns(&[(Some(1_024), 90), (Some(131_072), 9), (None, 1)], 2_000_000);
    let latency = Histogram::of(&columns, LATENCY);
    assert_eq!(latency.count(0), 100);
    assert_eq!(latency.mean_us(0), Some(20_000));
    let at = |part| latency.quantile_us(0, part).unwrap();
    assert!((700..800).contains(&at(0.5)), "{}", at(0.5));
    assert_eq!(at(0.9), 1_024);
    assert!((65_536..=131_072).contains(&at(0.95)), "{}", at(0.95));
    assert_eq!(at(0.99), 131_072);
    assert_eq!(at(1.0), LONGEST_US, "it took longer than any bound, and nobody knows how long");
}

#[test]
fn empty_histogram_has_no_mean_or_quantiles() {
    let columns = columns(&[(Some(64), 0)], 0);
    let latency = Histogram::of(&columns, LATENCY);
    assert_eq!((latency.mean_us(0), latency.quantile_us(0, 0.5)), (None, None));
    assert_eq!(latency.quantile_us(1, 0.5), None, "there is no such step");
    assert_eq!(Histogram::of(&columns, names::CONNECT).quantile_us(0, 0.5), None);
}
