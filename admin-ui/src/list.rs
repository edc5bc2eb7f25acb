//! Searching, sorting and windowing for lists with thousands of rows.
//!
//! Rows consist of generic cells, so that one list component works for all resource kinds.

pub(crate) mod address;

use std::cmp::Ordering;
use std::ops::Range;

use crate::site::hosts::searched;
use crate::summary::{Condition, Counts};

/// Extra rows to render above and below the viewport, so that scrolling shows no gap.
const MARGIN_COUNT: usize = 12;
/// Maximum number of new off-screen rows to render per frame. Key presses are blocked while they render.
const STEP_COUNT: usize = 8;
/// Lists with up to this many rows are rendered in full, with variable row heights.
pub(crate) const WHOLE_MAX_COUNT: usize = 100;

/// A row of a list.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    /// The name, which is unique within the list.
    pub(crate) name: String,
    /// The URL path of the row's page.
    pub(crate) path: String,
    /// A line under the name.
    pub(crate) note: String,
    pub(crate) cells: Vec<Cell>,
    /// The searchable text, in lowercase.
    text: String,
}

/// The content of one column of a row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell {
    /// Members by condition.
    Counts(Counts),
    /// A whole number that can be changed in place, and the label of its input.
    Editable(u16, String),
    /// A member's condition, the reason for it, and the monitor that failed.
    Member(Condition, String, Option<String>),
    /// The text and target of a link.
    Link(String, String),
    /// A number and its formatted text.
    Number(f64, String),
    /// The recent values of a rate, oldest first, and the formatted current value.
    Rate(Vec<f64>, String),
    /// A status badge. Worse states have a lower rank.
    State {
        rank: u8,
        state: State,
        text: String,
        reason: String,
    },
    Text(String),
}

/// The severity of a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Bad,
    Good,
    Off,
    Waiting,
    /// Working, but in need of attention.
    Warning,
}

/// The sort order of a list. Without a column, it is sorted by name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sort {
    pub(crate) column: Option<usize>,
    pub(crate) is_descending: bool,
}

impl Row {
    pub(crate) fn new(name: &str, path: String, note: &str, cells: Vec<Cell>) -> Self {
        let mut text = format!("{name}\n{note}").to_lowercase();
        for cell in &cells {
            if let Cell::Link(more, _) | Cell::Text(more) | Cell::State { text: more, .. } = cell {
                text.push('\n');
                text.push_str(&more.to_lowercase());
            }
        }
        Self { name: name.to_owned(), path, note: note.to_owned(), cells, text }
    }

    /// Adds searchable text that the row does not display.
    pub(crate) fn also_found_by(mut self, text: &str) -> Self {
        self.text.push('\n');
        self.text.push_str(&text.to_lowercase());
        self
    }
}

impl Sort {
    /// The order after a click on a column header: ascending by that column, or reversed on a second click.
    pub(crate) fn toggled(self, column: Option<usize>) -> Self {
        match self.column == column {
            true => Self { is_descending: !self.is_descending, ..self },
            false => Self { column, is_descending: false },
        }
    }
}

/// The indexes of the rows that contain every word of `search`, in sort order.
pub(crate) fn arranged(rows: &[Row], search: &str, sort: Sort) -> Vec<usize> {
    let search = search.to_lowercase();
    let words: Vec<&str> = search.split_whitespace().map(searched).collect();
    // `www.example.com` also finds `*.example.com`.
    let wildcard = |word: &&str| {
        let (_, parent) = word.split_once('.').filter(|(_, parent)| parent.contains('.'))?;
        Some(format!("*.{parent}"))
    };
    let wildcards: Vec<_> = words.iter().map(wildcard).collect();
    let holds = |row: &Row| {
        words.iter().zip(&wildcards).all(|(word, wildcard)| {
            row.text.contains(word) || wildcard.as_ref().is_some_and(|it| row.text.contains(it))
        })
    };
    let mut found: Vec<usize> = (0..rows.len()).filter(|i| holds(&rows[*i])).collect();
    found.sort_by(|a, b| {
        let (a, b) = (&rows[*a], &rows[*b]);
        let by_cell = sort.column.map_or(Ordering::Equal, |column| {
            match (a.cells.get(column), b.cells.get(column)) {
                (Some(a), Some(b)) => compare(a, b),
                _ => Ordering::Equal,
            }
        });
        let order = by_cell.then_with(|| natural(&a.name, &b.name));
        if sort.is_descending { order.reverse() } else { order }
    });
    found
}

/// Compares texts with runs of digits as numbers, so that `web-15` comes before `web-147`.
fn natural(a: &str, b: &str) -> Ordering {
    /// One key per run of digits (its length and its digits, without leading zeros), and one per other byte.
    fn keys(text: &str) -> impl Iterator<Item = (u8, usize, &[u8])> {
        let runs = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() && b.is_ascii_digit());
        runs.map(|run| match run {
            [byte] if !byte.is_ascii_digit() => (*byte, 0, run),
            _ => {
                let digits = &run[run.iter().take_while(|digit| **digit == b'0').count()..];
                (b'0', digits.len(), digits)
            }
        })
    }
    keys(a).cmp(keys(b)).then_with(|| a.cmp(b))
}

/// The names from `anchor` to `name` in either direction, for Shift-click. `None` if either is not listed.
pub(crate) fn range<'a>(order: &'a [String], anchor: &str, name: &str) -> Option<&'a [String]> {
    let position = |name: &str| order.iter().position(|it| it == name);
    let (a, b) = (position(anchor)?, position(name)?);
    order.get(a.min(b)..=a.max(b))
}

fn compare(a: &Cell, b: &Cell) -> Ordering {
    match (a, b) {
        (Cell::Number(a, _), Cell::Number(b, _)) => a.total_cmp(b),
        (Cell::Number(a, _), Cell::Editable(b, _)) => a.total_cmp(&f64::from(*b)),
        (Cell::Editable(a, _), Cell::Number(b, _)) => f64::from(*a).total_cmp(b),
        (Cell::Editable(a, _), Cell::Editable(b, _)) => a.cmp(b),
        (Cell::State { rank: a, .. }, Cell::State { rank: b, .. }) => a.cmp(b),
        (Cell::Member(a, ..), Cell::Member(b, ..)) => urgency(*a).cmp(&urgency(*b)),
        (Cell::Link(a, _), Cell::Link(b, _)) | (Cell::Text(a), Cell::Text(b)) => natural(a, b),
        (Cell::Rate(a, _), Cell::Rate(b, _)) => {
            let now = |rates: &[f64]| rates.last().copied().unwrap_or_default();
            now(a).total_cmp(&now(b))
        }
        // Rows with more failing members come first.
        (Cell::Counts(a), Cell::Counts(b)) => bad_count(b).cmp(&bad_count(a)),
        _ => Ordering::Equal,
    }
}

/// The sort rank of a member's condition. Lower ranks need attention sooner.
fn urgency(condition: Condition) -> u8 {
    match condition {
        Condition::Down | Condition::Failing => 0,
        Condition::Partial => 1,
        Condition::Checking => 2,
        Condition::Draining => 3,
        Condition::Drained | Condition::Disabled => 4,
        Condition::Offline => 5,
        Condition::Standby => 6,
        Condition::Unmonitored => 7,
        Condition::Up => 8,
    }
}

/// The number of members that are down, on all nodes or on some.
pub(crate) fn bad_count(counts: &Counts) -> usize {
    let of = |condition| counts.get(&condition).copied().unwrap_or_default();
    of(Condition::Down) + of(Condition::Failing) + of(Condition::Partial)
}

/// Which of `count` rows to render for a viewport of `height` at scroll offset `top`. All lengths are in px.
pub(crate) fn window(count: usize, top: usize, height: usize, row_height: usize) -> Range<usize> {
    if count <= WHOLE_MAX_COUNT {
        return 0..count;
    }
    let view = view(count, top, height, row_height);
    view.start.saturating_sub(MARGIN_COUNT)..(view.end + MARGIN_COUNT).min(count)
}

/// Which of `count` rows are visible in the viewport.
pub(crate) fn view(count: usize, top: usize, height: usize, row_height: usize) -> Range<usize> {
    let first = (top / row_height.max(1)).min(count);
    first..(first + height.div_ceil(row_height.max(1))).min(count)
}

/// The part of `wanted` to render in the next frame: all rows in `view`, the adjacent rows that are already rendered
/// according to `is_there`, and up to [`STEP_COUNT`] new ones.
pub(crate) fn next_step(
    wanted: &Range<usize>,
    view: &Range<usize>,
    is_there: impl Fn(usize) -> bool,
) -> Range<usize> {
    let within = |place: usize| place.clamp(wanted.start, wanted.end);
    let mut drawn = within(view.start)..within(view.end);
    let new_count = drawn.clone().filter(|place| !is_there(*place)).count();
    let mut left_count = STEP_COUNT.saturating_sub(new_count);
    let mut has_room = |place: usize| {
        let is_old = is_there(place);
        let has_room = is_old || left_count > 0;
        left_count -= usize::from(has_room && !is_old);
        has_room
    };
    while drawn.end < wanted.end && has_room(drawn.end) {
        drawn.end += 1;
    }
    while drawn.start > wanted.start && has_room(drawn.start - 1) {
        drawn.start -= 1;
    }
    drawn
}

/// Finds a row by name. This is fast if the rows are sorted by name, and falls back to a linear search otherwise.
pub(crate) fn row<'a>(rows: &'a [Row], name: &str) -> Option<&'a Row> {
    let place = rows.binary_search_by(|row| row.name.as_str().cmp(name));
    place.map_or_else(|_| rows.iter().find(|row| row.name == name), |place| rows.get(place))
}

#[cfg(test)]
mod tests;
