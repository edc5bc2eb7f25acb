//! Aggregates the nodes' metrics into data points.

use std::collections::BTreeMap;

use ballast_model::measurements::{MeasuredPoint, MeasuredTimes, MembersHealth};
use ballast_timeline::names::{self, KNOWN_S};
use ballast_timeline::{Columns, Grid, Histogram};

/// The sum of the nodes' metrics.
pub(super) struct Sum {
    columns: Columns,
    /// For each step, the longest time that any one node measured.
    known_s: Vec<u64>,
    /// For each step, the number of nodes that have data.
    node_counts: Vec<u64>,
}

impl Sum {
    pub(super) fn new(grid: Grid) -> Self {
        let zeros = || vec![0; grid.count as usize];
        Self { columns: Columns::new(grid), known_s: zeros(), node_counts: zeros() }
    }

    pub(super) fn add(&mut self, measured: &Columns) {
        let mut own = Columns::new(self.columns.grid);
        own.add(measured);
        let known_s = own.get(KNOWN_S).unwrap_or_default().iter();
        let longest = self.known_s.iter_mut().zip(&mut self.node_counts);
        for (known_s, (longest_s, node_count)) in known_s.zip(longest) {
            *longest_s = (*longest_s).max(*known_s);
            *node_count += u64::from(*known_s > 0);
        }
        self.columns.add(&own);
    }

    /// Whether no node has any data.
    pub(super) fn is_empty(&self) -> bool {
        self.known_s.iter().all(|known_s| *known_s == 0)
    }

    /// Returns a point for each step that has data.
    pub(super) fn points(&self, is_member: bool) -> Vec<MeasuredPoint> {
        let counts = Counts {
            sum: self,
            is_member,
            responses: self.columns.starting_with(names::RESPONSES).collect(),
            failures: self.columns.starting_with(names::FAILURES).collect(),
            cache: self.columns.starting_with(names::CACHE).collect(),
            latency: Histogram::of(&self.columns, names::LATENCY),
            connect: Histogram::of(&self.columns, names::CONNECT),
            queue: Histogram::of(&self.columns, names::QUEUE),
        };
        let starts = self.columns.grid.starts().enumerate();
        let known = starts.filter(|(place, _)| self.known_s[*place] > 0);
        known.map(|(place, at_s)| counts.point(place, at_s)).collect()
    }

    /// Merges all steps into one point. Returns `None` if there is no data.
    pub(super) fn total(&self, is_member: bool) -> Option<MeasuredPoint> {
        let Grid { start_s, step_s, count } = self.columns.grid;
        let mut all = Self::new(Grid { start_s, step_s: step_s.saturating_mul(count), count: 1 });
        all.columns.add(&self.columns);
        all.known_s = vec![self.known_s.iter().sum()];
        all.node_counts = vec![self.node_counts.iter().copied().max().unwrap_or_default()];
        all.points(is_member).pop()
    }

    fn value(&self, name: &str, place: usize) -> u64 {
        self.columns.get(name).map_or(0, |values| values[place])
    }
}

/// The columns of a [`Sum`], grouped by metric.
struct Counts<'a> {
    sum: &'a Sum,
    is_member: bool,
    responses: Vec<(&'a str, &'a [u64])>,
    failures: Vec<(&'a str, &'a [u64])>,
    cache: Vec<(&'a str, &'a [u64])>,
    latency: Histogram<'a>,
    connect: Histogram<'a>,
    queue: Histogram<'a>,
}

impl Counts<'_> {
    fn point(&self, place: usize, at_s: u64) -> MeasuredPoint {
        let value = |name| self.sum.value(name, place);
        let known_s = self.sum.known_s[place];
        let (responses, failures) = (at(&self.responses, place), at(&self.failures, place));
        // Members have their own totals, because requests to them are retried and may not be counted by status class.
        let (requests, failed) = match self.is_member {
            true => (value(names::REQUESTS), value(names::FAILED)),
            false => (responses.values().sum(), failures.values().sum()),
        };
        // All nodes see the same members, so average over the nodes instead of summing.
        let known_by_all_s = value(KNOWN_S);
        let members_s = if self.is_member { known_by_all_s } else { value(names::MEMBERS) };
        let has_members = self.is_member || self.sum.columns.get(names::MEMBERS).is_some();
        let up_s = members_s.saturating_sub(value(names::MEMBERS_DOWN));
        let members = has_members.then(|| MembersHealth {
            count: mean(members_s, known_by_all_s),
            up: mean(up_s, known_by_all_s),
            went_down: value(names::WENT_DOWN),
        });
        MeasuredPoint {
            at_ms: at_s * 1_000,
            known_ms: known_s * 1_000,
            node_count: self.sum.node_counts[place],
            requests,
            responses,
            failed,
            failures,
            cache: at(&self.cache, place),
            connections: mean(value(names::CONNECTIONS), known_s),
            connections_opened: value(names::CONNECTIONS_OPENED),
            received_bytes: value(names::RECEIVED_BYTES),
            sent_bytes: value(names::SENT_BYTES),
            latency: times(&self.latency, place),
            connect: times(&self.connect, place),
            queue: times(&self.queue, place),
            members,
        }
    }
}

/// Returns the nonzero counts at one step, keyed by the column name without its prefix.
fn at(columns: &[(&str, &[u64])], place: usize) -> BTreeMap<String, u64> {
    let counts = columns.iter().map(|(name, values)| (name, values[place]));
    counts
        .filter(|(_, count)| *count > 0)
        .map(|(name, count)| ((*name).to_owned(), count))
        .collect()
}

/// Returns the mean, rounded to two decimal places, which already exceeds the accuracy of the data.
fn mean(sum: u64, known_s: u64) -> f64 {
    (sum as f64 * 100.0 / known_s.max(1) as f64).round() / 100.0
}

fn times(histogram: &Histogram<'_>, place: usize) -> Option<MeasuredTimes> {
    Some(MeasuredTimes {
        mean_us: histogram.mean_us(place)?,
        p50_us: histogram.quantile_us(place, 0.5)?,
        p95_us: histogram.quantile_us(place, 0.95)?,
        p99_us: histogram.quantile_us(place, 0.99)?,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const GRID: Grid = Grid { start_s: 600, step_s: 10, count: 3 };

    fn columns(values: &[(&str, [u64; 3])]) -> Columns {
        let values = values.iter().map(|(name, values)| (Arc::from(*name), values.to_vec()));
        Columns { grid: GRID, values: values.collect() }
    }

    #[test]
    fn total_quantiles_are_not_averaged_over_steps() {
        let mut sum = Sum::new(GRID);
        assert_eq!(sum.total(false), None, "nobody has measured");
        // One slow request in a quiet step, and very many fast ones in a busy step.
        sum.add(&columns(&[
            (KNOWN_S, [10, 0, 10]),
            (names::CONNECTIONS, [10, 0, 30]),
            ("responses.2xx", [1, 0, 9_999]),
            ("latency_us.1024", [0, 0, 9_999]),
            ("latency_us.1048576", [1, 0, 0]),
        ]));
        let p99_us = |point: &MeasuredPoint| point.latency.unwrap().p99_us;
        let points = sum.points(false);
        assert!(p99_us(&points[0]) > 500_000 && p99_us(&points[1]) <= 1_024);
        let total = sum.total(false).unwrap();
        assert!(p99_us(&total) <= 1_024, "{total:?}");
        assert_eq!((total.at_ms, total.known_ms, total.node_count), (600_000, 20_000, 1));
        assert_eq!((total.requests, total.connections), (10_000, 2.0));
    }

    #[test]
    fn traffic_is_summed_across_nodes_but_members_count_once() {
        let node = columns(&[
            (KNOWN_S, [10, 0, 10]),
            (names::CONNECTIONS, [50, 0, 5]),
            (names::MEMBERS, [30, 0, 30]),
            (names::MEMBERS_DOWN, [10, 0, 0]),
            ("responses.2xx", [8, 0, 0]),
            ("failures.no_member", [2, 0, 0]),
            ("latency_us.1024", [8, 0, 0]),
            ("latency_us.sum", [7_200, 0, 0]),
        ]);
        let mut sum = Sum::new(GRID);
        assert!(sum.is_empty());
        sum.add(&node);
        // The second node has just started.
        sum.add(&columns(&[(KNOWN_S, [0, 0, 4]), (names::MEMBERS, [0, 0, 12])]));
        let points = sum.points(false);
        let times: Vec<_> =
            points.iter().map(|it| (it.at_ms, it.known_ms, it.node_count)).collect();
        assert_eq!(times, [(600_000, 10_000, 1), (620_000, 10_000, 2)], "the gap is one");
        let point = &points[0];
        assert_eq!((point.requests, point.failed, point.connections), (8, 2, 5.0));
        assert_eq!(point.responses, BTreeMap::from([("2xx".to_owned(), 8)]));
        assert_eq!(point.latency.unwrap().mean_us, 900);
        let members = point.members.unwrap();
        assert_eq!((members.count, members.up), (3.0, 2.0));
        assert_eq!(points[1].members.unwrap().count, 3.0);
        assert_eq!(points[1].latency, None);
    }
}
