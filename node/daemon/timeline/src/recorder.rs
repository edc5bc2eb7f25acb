//! Turns counter readings into samples, and buffers them until they are written.
//!
//! Counters increase from the start of the process or of the resource that they count. A counter that has decreased was
//! reset, and counts from 0.
//!
//! Invariant: an idle series uses only 8 bytes per sample.

use std::collections::HashMap;
use std::io::{self, Cursor};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ballast_model::measurements::Mark;

use crate::block::BlockWriter;
use crate::coding::{put_number, take_number};
use crate::columns::{Columns, Grid, KNOWN};
use crate::series::Series;

/// The interval between samples, in s.
pub const SAMPLE_INTERVAL_S: u32 = 10;
/// The maximum number of samples that are buffered while writes fail.
const SAMPLE_MAX_COUNT: usize = 60;
/// The maximum number of buffered markers.
const MARK_MAX_COUNT: usize = 1_000;
/// The maximum number of series in a sample.
const SERIES_MAX_COUNT: usize = 500_000;

/// Identifies a value by its index in the names that were passed to [`Timeline::open`](crate::Timeline::open).
pub type Field = u16;

/// The current counters and gauges of a series.
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    /// The series.
    pub series: Series,
    /// A parent series that also accumulates the fields below the given one. The parent has its own reading too.
    pub part_of: Option<(Series, Field)>,
    /// Gauges, such as open connections, in field order.
    pub levels: &'a [(Field, u64)],
    /// The nonzero counters, in field order. Their fields come after those of `levels`.
    pub totals: &'a [(Field, u64)],
}

#[derive(Debug)]
pub(crate) struct Recorder {
    names: Vec<Arc<str>>,
    /// The counter values at the last sample, for the series that have any.
    before: HashMap<Series, Vec<(Field, u64)>>,
    samples: Vec<Sample>,
    marks: Vec<Mark>,
    has_departed: bool,
}

/// The values of one step.
#[derive(Debug)]
struct Sample {
    at_s: u64,
    known_s: u64,
    /// The series without activity.
    idle: Vec<Series>,
    /// The active series, and their ranges in `values`. If a series occurs several times, its values add up.
    busy: Vec<(Series, Range<usize>)>,
    /// Encoded fields and values, alternating.
    values: Vec<u8>,
}

impl Recorder {
    pub(crate) fn new(names: &[String]) -> Self {
        Self {
            names: names.iter().map(|name| Arc::from(name.as_str())).collect(),
            before: HashMap::new(),
            samples: Vec::new(),
            marks: Vec::new(),
            has_departed: false,
        }
    }

    /// From now on, another process records the sampled time.
    pub(crate) fn depart(&mut self) {
        self.has_departed = true;
    }

    /// Records a sample that covers the duration `took` up to `at_ms`. `read` supplies all readings.
    pub(crate) fn record(
        &mut self,
        at_ms: u64,
        took: Duration,
        read: impl FnOnce(&mut dyn FnMut(Reading<'_>)),
    ) {
        let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        let length_s = (took_ms.saturating_add(500) / 1_000).max(1);
        // Use the midpoint, so that a slightly early or late sample is assigned to the step that it covers.
        let middle_s = at_ms.saturating_sub(took_ms / 2) / 1_000;
        let at_s = middle_s - middle_s % u64::from(SAMPLE_INTERVAL_S);
        let known_s = if self.has_departed { 0 } else { length_s };
        let mut sample = Sample::new(at_s, known_s);
        let mut wholes = HashMap::<Series, Vec<(Field, u64)>>::new();
        let mut before = HashMap::new();
        let mut counted: Vec<(Field, u64)> = Vec::new();
        read(&mut |reading| {
            let Reading { series, part_of, levels, totals } = reading;
            counted.clear();
            let levels = levels.iter().filter(|(_, level)| *level > 0);
            counted.extend(levels.map(|(field, level)| (*field, level.saturating_mul(length_s))));
            let known = self.before.get(&series).map(Vec::as_slice).unwrap_or_default();
            counted.extend(since(totals, known));
            if !totals.is_empty() {
                before.insert(series, totals.to_vec());
            }
            if let Some((whole, end)) = part_of {
                let shared = counted.partition_point(|(field, _)| *field < end);
                if shared > 0 {
                    add(wholes.entry(whole).or_default(), &counted[..shared]);
                }
            }
            sample.put(series, &counted);
        });
        wholes.iter().for_each(|(series, counted)| sample.put(*series, counted));
        if self.has_departed {
            // The other process records which series exist.
            sample.idle.clear();
        }
        sample.sort();
        self.before = before;
        if self.samples.len() >= SAMPLE_MAX_COUNT {
            self.samples.remove(0);
        }
        self.samples.push(sample);
    }

    pub(crate) fn mark(&mut self, mark: Mark) {
        if self.marks.len() < MARK_MAX_COUNT {
            self.marks.push(mark);
        }
    }

    pub(crate) fn marks(&self) -> &[Mark] {
        &self.marks
    }

    pub(crate) fn forget_marks(&mut self) {
        self.marks.clear();
    }

    /// The number of pending samples.
    pub(crate) fn sample_count(&self) -> usize {
        self.samples.len()
    }

    /// The pending values of a series.
    pub(crate) fn columns(&self, series: Series, grid: Grid) -> Columns {
        let mut columns = Columns::new(grid);
        for sample in &self.samples {
            let Some(place) = grid.place(sample.at_s) else { continue };
            let is_there = sample.visit(series, |field, value| {
                let name = usize::try_from(field).ok().and_then(|field| self.names.get(field));
                if let Some(name) = name {
                    columns.add_at(place, name, value);
                }
            });
            if is_there {
                columns.add_at(place, &KNOWN, sample.known_s);
            }
        }
        columns
    }

    /// Encodes the pending samples in the span of the first one as a block. Returns the span's start and the block.
    pub(crate) fn block(&self, span_s: u64) -> io::Result<Option<(u64, Vec<u8>)>> {
        let Some(first) = self.samples.first() else { return Ok(None) };
        let start_s = first.at_s - first.at_s % span_s;
        let samples = || self.samples.iter().filter(move |it| it.is_within(start_s, span_s));
        let first_s = samples().map(|sample| sample.at_s).min().unwrap_or(start_s);
        let last_s = samples().map(|sample| sample.at_s).max().unwrap_or(start_s);
        let grid = Grid::covering(first_s, last_s + 1, SAMPLE_INTERVAL_S);
        let mut known = Columns::new(grid);
        for sample in samples() {
            if let Some(place) = grid.place(sample.at_s) {
                known.add_at(place, &KNOWN, sample.known_s);
            }
        }
        let mut series: Vec<Series> = samples().flat_map(Sample::series).collect();
        series.sort_unstable();
        series.dedup();
        let mut writer = BlockWriter::new(Cursor::new(Vec::new()), grid, &known)?;
        for series in series {
            writer.put(series, &self.columns(series, grid))?;
        }
        Ok(Some((start_s, writer.finish()?.into_inner())))
    }

    /// Discards the samples of a span after they have been written.
    pub(crate) fn forget(&mut self, start_s: u64, span_s: u64) {
        self.samples.retain(|sample| !sample.is_within(start_s, span_s));
    }
}

impl Sample {
    fn new(at_s: u64, known_s: u64) -> Self {
        Self { at_s, known_s, idle: Vec::new(), busy: Vec::new(), values: Vec::new() }
    }

    fn put(&mut self, series: Series, counted: &[(Field, u64)]) {
        if self.idle.len() + self.busy.len() >= SERIES_MAX_COUNT {
            return;
        }
        if counted.is_empty() {
            self.idle.push(series);
            return;
        }
        let start = self.values.len();
        for (field, value) in counted {
            put_number(u64::from(*field), &mut self.values);
            put_number(*value, &mut self.values);
        }
        self.busy.push((series, start..self.values.len()));
    }

    /// Sorts the series for binary search.
    fn sort(&mut self) {
        self.idle.sort_unstable();
        self.idle.shrink_to_fit();
        self.busy.sort_unstable_by_key(|(series, _)| *series);
    }

    fn series(&self) -> impl Iterator<Item = Series> {
        self.idle.iter().copied().chain(self.busy.iter().map(|(series, _)| *series))
    }

    /// Calls `take` with each field and value of a series. Returns whether the series is in this sample.
    fn visit(&self, series: Series, mut take: impl FnMut(u64, u64)) -> bool {
        let first = self.busy.partition_point(|(it, _)| *it < series);
        let busy = self.busy[first..].iter().take_while(|(it, _)| *it == series);
        let mut is_there = false;
        for (_, place) in busy {
            is_there = true;
            let mut rest = &self.values[place.clone()];
            while let Some(field) = take_number(&mut rest) {
                take(field, take_number(&mut rest).unwrap_or_default());
            }
        }
        is_there || self.idle.binary_search(&series).is_ok()
    }

    fn is_within(&self, start_s: u64, span_s: u64) -> bool {
        self.at_s.checked_sub(start_s).is_some_and(|after_s| after_s < span_s)
    }
}

/// The increase of each counter. Both slices are in field order.
fn since<'a>(
    totals: &'a [(Field, u64)],
    before: &'a [(Field, u64)],
) -> impl Iterator<Item = (Field, u64)> + 'a {
    let value_before = move |field: Field| {
        let place = before.binary_search_by_key(&field, |(field, _)| *field).ok();
        place.and_then(|place| before.get(place)).map_or(0, |(_, value)| *value)
    };
    let grown = totals.iter().map(move |(field, value)| {
        (*field, value.checked_sub(value_before(*field)).unwrap_or(*value))
    });
    grown.filter(|(_, value)| *value > 0)
}

/// Adds `more` to `into`. Both are in field order.
fn add(into: &mut Vec<(Field, u64)>, more: &[(Field, u64)]) {
    for (field, value) in more {
        match into.binary_search_by_key(field, |(known, _)| *known) {
            Ok(place) => into[place].1 = into[place].1.saturating_add(*value),
            Err(place) => into.insert(place, (*field, *value)),
        }
    }
}

#[cfg(test)]
mod tests;
