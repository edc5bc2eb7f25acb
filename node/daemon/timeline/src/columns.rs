//! Time steps, and the values of a series at each step.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use crate::names;

/// The maximum number of steps in a block or a query result.
pub const STEP_MAX_COUNT: u32 = 4_096;

/// The name of the column that every series has.
pub(crate) static KNOWN: LazyLock<Arc<str>> = LazyLock::new(|| Arc::from(names::KNOWN_S));

/// Consecutive time steps of equal length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grid {
    /// The start of the first step, in s since the Unix epoch.
    pub start_s: u64,
    /// The length of a step, in s.
    pub step_s: u32,
    /// The number of steps.
    pub count: u32,
}

impl Grid {
    /// The steps that cover `since_s` to `until_s`, aligned to multiples of the step length.
    pub fn covering(since_s: u64, until_s: u64, step_s: u32) -> Self {
        let step_s = step_s.max(1);
        let length_s = u64::from(step_s);
        let start_s = since_s - since_s % length_s;
        let count = until_s.saturating_sub(start_s).div_ceil(length_s);
        Self { start_s, step_s, count: u32::try_from(count).unwrap_or(u32::MAX) }
    }

    /// The end of the last step, in s since the Unix epoch.
    pub fn end_s(&self) -> u64 {
        self.start_s.saturating_add(u64::from(self.step_s) * u64::from(self.count))
    }

    /// The start of each step, in s since the Unix epoch.
    pub fn starts(&self) -> impl Iterator<Item = u64> + use<> {
        let Self { start_s, step_s, count } = *self;
        (0..u64::from(count)).map(move |place| start_s.saturating_add(place * u64::from(step_s)))
    }

    /// The zero-based index of the step that contains `at_s`.
    pub fn place(&self, at_s: u64) -> Option<usize> {
        let place = at_s.checked_sub(self.start_s)?.checked_div(u64::from(self.step_s))?;
        (place < u64::from(self.count)).then_some(place as usize)
    }

    /// Whether the grid is valid for files and query results.
    pub(crate) fn is_valid(&self) -> bool {
        self.step_s > 0 && self.count <= STEP_MAX_COUNT
    }
}

/// The values of a series. All are additive, both over time and across the nodes and processes that sampled them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Columns {
    /// The steps.
    pub grid: Grid,
    /// One value per step, by column name. A missing column is all zeros.
    pub values: BTreeMap<Arc<str>, Vec<u64>>,
}

impl Columns {
    /// Creates an empty set of columns.
    pub fn new(grid: Grid) -> Self {
        Self { grid, values: BTreeMap::new() }
    }

    /// Adds the values of `other` that fall within this grid. The steps of `other` must not be longer than ours.
    pub fn add(&mut self, other: &Self) {
        self.add_some(other, |_| true);
    }

    /// Like [`Columns::add`], but only for the columns whose names satisfy `is_wanted`.
    pub fn add_some(&mut self, other: &Self, is_wanted: impl Fn(&str) -> bool) {
        let Self { grid, values } = self;
        for (name, theirs) in &other.values {
            if !is_wanted(name) {
                continue;
            }
            let ours = column(values, *grid, name);
            let told = theirs.iter().zip(other.grid.starts()).filter(|(value, _)| **value > 0);
            for (value, at_s) in told {
                if let Some(sum) = grid.place(at_s).and_then(|place| ours.get_mut(place)) {
                    *sum = sum.saturating_add(*value);
                }
            }
        }
    }

    /// Adds one value.
    pub(crate) fn add_at(&mut self, place: usize, name: &Arc<str>, value: u64) {
        if let Some(sum) = column(&mut self.values, self.grid, name).get_mut(place) {
            *sum = sum.saturating_add(value);
        }
    }

    /// The column with this name. A missing column is all zeros.
    pub fn get(&self, name: &str) -> Option<&[u64]> {
        self.values.get(name).map(Vec::as_slice)
    }

    /// The columns whose names start with `prefix`, with the prefix removed.
    pub fn starting_with<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a [u64])> {
        let columns = self.values.iter();
        columns.filter_map(move |(name, values)| Some((name.strip_prefix(prefix)?, &**values)))
    }

    /// Removes the columns that are all zeros.
    pub(crate) fn tidy(&mut self) {
        self.values.retain(|_, values| values.iter().any(|value| *value > 0));
    }
}

/// The column with this name, created on first use.
fn column<'a>(
    values: &'a mut BTreeMap<Arc<str>, Vec<u64>>,
    grid: Grid,
    name: &Arc<str>,
) -> &'a mut Vec<u64> {
    values.entry(Arc::clone(name)).or_insert_with(|| vec![0; grid.count as usize])
}

#[cfg(test)]
mod tests;
