use super::*;
use crate::names;

const CONNECTIONS: Field = 0;
const REQUESTS: Field = 1;
const SHOP: Series = Series(7);

fn recorder() -> Recorder {
    Recorder::new(&[names::CONNECTIONS, names::REQUESTS].map(str::to_owned))
}

/// A series, its open connections, its total requests, and its parent series.
type PartReading = (Series, u64, u64, Option<(Series, Field)>);

/// Records a sample of several series, some of which have a parent.
fn record_parts(recorder: &mut Recorder, (at_ms, took_ms): (u64, u64), readings: &[PartReading]) {
    recorder.record(at_ms, Duration::from_millis(took_ms), |take| {
        for (series, connections, requests, part_of) in readings {
            let totals = [(REQUESTS, *requests)];
            take(Reading {
                series: *series,
                part_of: *part_of,
                levels: &[(CONNECTIONS, *connections)],
                totals: if *requests > 0 { &totals } else { &[] },
            });
        }
    });
}

/// Records a sample of [`SHOP`] only.
fn record(recorder: &mut Recorder, at_ms: u64, took_ms: u64, connections: u64, requests: u64) {
    record_parts(recorder, (at_ms, took_ms), &[(SHOP, connections, requests, None)]);
}

/// The first four steps of a column.
fn column(recorder: &Recorder, series: Series, name: &str) -> [u64; 4] {
    let columns = recorder.columns(series, Grid { start_s: 0, step_s: 10, count: 4 });
    columns.get(name).map_or([0; 4], |values| values.try_into().unwrap())
}

#[test]
fn reset_counters_count_from_zero() {
    let mut recorder = recorder();
    for (at_s, requests) in [(10, 100), (20, 150), (30, 40), (40, 40)] {
        record(&mut recorder, at_s * 1_000, 10_000, 3, requests);
    }
    assert_eq!(column(&recorder, SHOP, names::REQUESTS), [100, 50, 40, 0]);
    assert_eq!(column(&recorder, SHOP, names::CONNECTIONS), [30; 4]);
    assert_eq!(column(&recorder, SHOP, names::KNOWN_S), [10; 4]);
}

#[test]
fn a_sample_belongs_to_the_step_that_it_covers() {
    let mut recorder = recorder();
    record(&mut recorder, 9_998, 9_998, 0, 5);
    record(&mut recorder, 20_400, 10_402, 0, 9);
    // The process ends.
    record(&mut recorder, 23_000, 2_600, 0, 10);
    assert_eq!(column(&recorder, SHOP, names::REQUESTS), [5, 4, 1, 0]);
    assert_eq!(column(&recorder, SHOP, names::KNOWN_S), [10, 10, 3, 0]);
}

#[test]
fn setting_the_clock_back_does_not_change_rates() {
    let mut recorder = recorder();
    for (at_s, requests) in [(10, 100), (20, 200), (10, 300)] {
        record(&mut recorder, at_s * 1_000, 10_000, 0, requests);
    }
    assert_eq!(column(&recorder, SHOP, names::REQUESTS), [200, 100, 0, 0]);
    assert_eq!(column(&recorder, SHOP, names::KNOWN_S), [20, 10, 0, 0]);
}

#[test]
fn parent_series_sums_its_children_even_if_some_are_removed() {
    let (all, pool, mut recorder) = (Series::all(), Series(9), recorder());
    let (of_all, levels_of_pool) = (Some((all, Field::MAX)), Some((pool, REQUESTS)));
    let (first, second, third) = ((10_000, 10_000), (20_000, 10_000), (30_000, 10_000));
    let others = [(all, 0, 0, None), (pool, 0, 0, None)];
    let with = |parts: &[_]| [&others[..], parts].concat();
    let parts = with(&[(SHOP, 1, 1_000, of_all), (Series(8), 1, 5, of_all)]);
    record_parts(&mut recorder, first, &parts);
    record_parts(&mut recorder, second, &with(&[(Series(8), 1, 7, of_all)]));
    record_parts(&mut recorder, third, &with(&[(SHOP, 4, 6, levels_of_pool)]));
    assert_eq!(column(&recorder, all, names::REQUESTS), [1_005, 2, 0, 0]);
    assert_eq!(column(&recorder, all, names::CONNECTIONS), [20, 10, 0, 0]);
    assert_eq!(column(&recorder, all, names::KNOWN_S), [10, 10, 10, 0]);
    assert_eq!(column(&recorder, SHOP, names::KNOWN_S), [10, 0, 10, 0], "it was not there once");
    assert_eq!(column(&recorder, pool, names::CONNECTIONS), [0, 0, 40, 0]);
    assert_eq!(column(&recorder, pool, names::REQUESTS), [0; 4]);
}

#[test]
fn blocks_are_split_by_hour_and_a_full_buffer_drops_the_oldest_samples() {
    let mut recorder = recorder();
    for step in 1..=100_u64 {
        record(&mut recorder, (3_000 + step * 10) * 1_000, 10_000, 0, step);
    }
    assert_eq!(recorder.sample_count(), SAMPLE_MAX_COUNT);
    let mut starts = Vec::new();
    while let Some((start_s, _)) = recorder.block(3_600).unwrap() {
        recorder.forget(start_s, 3_600);
        starts.push((start_s, recorder.sample_count()));
    }
    assert_eq!(starts, [(0, 40), (3_600, 0)]);
}
