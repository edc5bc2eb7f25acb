//! What a node has measured, over time: every 10 s for a day, every 5 min for a month.
//!
//! ```text
//!  readings ─ 10 s ─► recorder ─ 50 s ─► 10s/HOUR ─ once over ─► 5m/DAY       files of blocks
//!                         │                 │                      │
//!                         └─────────────────┴──────────────────────┴─────────► columns ─► answer
//! ```
//! Blocks add up, whoever wrote them and in whatever order. So a process appends what it has, also while one that it
//! took over from still does; and many blocks become one, with longer steps if wanted, by adding. For that, nothing is
//! kept that does not add up: buckets of times instead of quantiles, and connections multiplied by the time for which
//! they were open. For how long was measured is a value like others, by which a gap differs from silence.
//!
//! Invariant: time comes in as an argument, and a damaged file costs what it has damaged.

#![forbid(unsafe_code)]

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_model::measurements::Mark;
use serde::{Deserialize, Serialize};

mod block;
mod coding;
mod columns;
mod files;
mod histogram;
mod keeper;
mod marks;
pub mod names;
mod recorder;
mod series;

pub use columns::{Columns, Grid, STEP_MAX_COUNT};
pub use histogram::Histogram;
pub use keeper::{Keeper, Merge};
pub use recorder::{Field, Reading, SAMPLE_INTERVAL_S};
pub use series::{Series, Subject};

use block::each_block;
use files::{Files, Opened, make_folder};
use marks::{MARKS_MAX_BYTES, Marks};
use recorder::Recorder;

const HOUR_S: u64 = 60 * 60;
/// Step of what is kept for a month, in s.
pub const LONG_STEP_S: u32 = 5 * 60;
/// Hours and days that are kept: one more than was promised, because the newest is not over.
const HOURS_KEPT_COUNT: usize = 25;
const DAYS_KEPT_COUNT: usize = 31;
/// Least room that it can be given, in bytes.
pub const ROOM_MIN_BYTES: u64 = 2 * MARKS_MAX_BYTES;
/// Samples after which they are written: a process that is killed loses less than a minute.
const SAMPLES_PER_BLOCK: usize = 5;
/// Most pools whose health is told with a virtual server.
const HEALTH_MAX_COUNT: usize = 32;

/// See the module. All that it does may wait for the disk.
#[derive(Debug)]
pub struct Timeline {
    pub(crate) hours: Files,
    pub(crate) days: Files,
    pub(crate) marks: Marks,
    recorder: Mutex<Recorder>,
}

/// What is to be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// Of what.
    pub of: Subject,
    /// Pools of which the members' health is to be told, too, as if it were that of the subject.
    #[serde(default)]
    pub health_of: Vec<String>,
    /// When. Steps are multiples of [`SAMPLE_INTERVAL_S`]; what is kept with [`LONG_STEP_S`] is seen by multiples of
    /// that.
    pub grid: Grid,
}

/// What was measured.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// The values.
    pub columns: Columns,
    /// What happened meanwhile, of whatever.
    #[serde(default)]
    pub marks: Vec<Mark>,
    /// How much was damaged and is not in the values, in bytes.
    #[serde(default)]
    pub lost_bytes: u64,
}

/// A series that is read, and which of its values.
struct Wanted {
    series: Series,
    is_health_alone: bool,
}

impl Timeline {
    /// Uses `folder`, making it where it is missing, and up to `max_bytes` of the disk. `names` are those of values, by
    /// the fields of readings.
    ///
    /// # Errors
    /// The folder can't be made.
    pub fn open(folder: &Path, max_bytes: u64, names: &[String]) -> io::Result<Self> {
        let max_bytes = max_bytes.saturating_sub(MARKS_MAX_BYTES) / 2;
        let timeline = Self {
            hours: Files {
                folder: folder.join("10s"),
                step_s: SAMPLE_INTERVAL_S,
                span_s: HOUR_S,
                kept_count: HOURS_KEPT_COUNT,
                max_bytes,
            },
            days: Files {
                folder: folder.join("5m"),
                step_s: LONG_STEP_S,
                span_s: 24 * HOUR_S,
                kept_count: DAYS_KEPT_COUNT,
                max_bytes,
            },
            marks: Marks { folder: folder.join("marks") },
            recorder: Mutex::new(Recorder::new(names)),
        };
        for folder in [&timeline.hours.folder, &timeline.days.folder, &timeline.marks.folder] {
            make_folder(folder)?;
        }
        Ok(timeline)
    }

    /// Takes in what was counted until `at_ms`, for the first time after `took`: `read` is called once, and gives a
    /// reading of each series. Writes it when enough has come.
    ///
    /// # Errors
    /// It can't be written. It is kept for a while, and written with what comes next.
    pub fn record(
        &self,
        at_ms: u64,
        took: Duration,
        read: impl FnOnce(&mut dyn FnMut(Reading<'_>)),
    ) -> io::Result<()> {
        let mut recorder = self.recorder();
        recorder.record(at_ms, took, read);
        if recorder.sample_count() >= SAMPLES_PER_BLOCK {
            self.write(&mut recorder)?;
        }
        Ok(())
    }

    /// Notes that something happened.
    pub fn mark(&self, mark: Mark) {
        self.recorder().mark(mark);
    }

    /// Another process has taken over: this one goes on counting what is left to it, and no longer says that
    /// there was measured.
    pub fn depart(&self) {
        self.recorder().depart();
    }

    /// Writes all that waits.
    ///
    /// # Errors
    /// It can't be written.
    pub fn flush(&self) -> io::Result<()> {
        self.write(&mut self.recorder())
    }

    fn write(&self, recorder: &mut Recorder) -> io::Result<()> {
        let span_s = self.hours.span_s;
        while let Some((start_s, block)) = recorder.block(span_s)? {
            // Not synced: the kernel writes it within half a minute, and the store's log does not have to wait.
            self.hours.append(start_s, &block)?;
            recorder.forget(start_s, span_s);
        }
        if !recorder.marks().is_empty() {
            self.marks.append(recorder.marks())?;
            recorder.forget_marks();
        }
        Ok(())
    }

    /// What merges and deletes files. One process of a node at a time may use it.
    pub fn keeper(self: &Arc<Self>) -> Keeper {
        Keeper::new(Arc::clone(self))
    }

    /// What was measured, by all processes of the node.
    ///
    /// # Errors
    /// The steps are too many, or folders can't be read. Files that can't be read count as damaged.
    pub fn read(&self, ask: &Ask) -> io::Result<Measured> {
        let grid = ask.grid;
        if !grid.is_sound() {
            let why = format!("the query exceeds the limit of {STEP_MAX_COUNT} steps");
            return Err(io::Error::new(ErrorKind::InvalidInput, why));
        }
        let pools = ask.health_of.iter().take(HEALTH_MAX_COUNT);
        let pools = pools.map(|pool| Wanted { series: Series::pool(pool), is_health_alone: true });
        let subject = Wanted { series: Series::of(&ask.of), is_health_alone: false };
        let mut sum = Sum {
            wanted: std::iter::once(subject).chain(pools).collect(),
            columns: Columns::new(grid),
            lost_bytes: 0,
        };
        // At one moment, because what is written then no longer waits.
        let (hours, mut marks) = {
            let recorder = self.recorder();
            sum.add(|series| Some(recorder.columns(series, grid)));
            (self.hours.open_within(&grid)?, recorder.marks().to_vec())
        };
        let mut held = Vec::new();
        if grid.step_s.is_multiple_of(self.days.step_s) {
            for day in self.days.open_within(&grid)? {
                held.extend(sum.add_file(&day));
            }
        }
        let is_held = |hour: &Opened| held.iter().any(|day| day.place(hour.start_s).is_some());
        for hour in hours.iter().filter(|hour| !is_held(hour)) {
            sum.add_file(hour);
        }
        let (since_ms, until_ms) =
            (grid.start_s.saturating_mul(1_000), grid.end_s().saturating_mul(1_000));
        marks.retain(|mark| (since_ms..until_ms).contains(&mark.at_ms));
        marks.extend(self.marks.read(grid.start_s, grid.end_s())?);
        let Sum { mut columns, lost_bytes, .. } = sum;
        columns.tidy();
        Ok(Measured { columns, marks, lost_bytes })
    }

    fn recorder(&self) -> MutexGuard<'_, Recorder> {
        self.recorder.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An answer that is being added up.
struct Sum {
    wanted: Vec<Wanted>,
    columns: Columns,
    lost_bytes: u64,
}

impl Sum {
    /// Adds what is wanted of each series.
    fn add(&mut self, mut columns_of: impl FnMut(Series) -> Option<Columns>) {
        for Wanted { series, is_health_alone } in &self.wanted {
            if let Some(columns) = columns_of(*series) {
                let is_wanted = |name: &str| !is_health_alone || names::is_health(name);
                self.columns.add_some(&columns, is_wanted);
            }
        }
    }

    /// Adds a file; returns the steps of its blocks.
    fn add_file(&mut self, opened: &Opened) -> Vec<Grid> {
        let Opened { file, bytes, .. } = opened;
        let (mut grids, mut lost_bytes) = (Vec::new(), 0);
        let read = each_block(&**file, *bytes, |block, entries| {
            grids.push(block.grid);
            self.add(|series| match block.columns(&**file, entries.find(series)?) {
                Ok(columns) => Some(columns),
                Err(bytes) => {
                    lost_bytes += bytes;
                    None
                }
            });
        });
        self.lost_bytes += lost_bytes + read.unwrap_or(*bytes);
        grids
    }
}

#[cfg(test)]
mod tests;
