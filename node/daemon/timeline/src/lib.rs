//! A node's metrics history: a day at a resolution of 10 s, and a month at 5 min.
//!
//! ```text
//!  readings ─ 10 s ─► recorder ─ 50 s ─► 10s/HOUR ─ compacted ─► 5m/DAY       files of blocks
//!                         │                 │                      │
//!                         └─────────────────┴──────────────────────┴─────────► columns ─► result
//! ```
//! Blocks are additive, whichever process wrote them and in whatever order. A process can therefore append while its
//! predecessor still does, and merging and downsampling are just sums. For this, only additive values are stored:
//! histogram buckets instead of quantiles, and connection counts multiplied by their duration. The sampled time is
//! stored like any other value, and distinguishes a gap in the data from an idle period.
//!
//! Invariant: the current time is always an argument, and corruption in a file loses only the affected data.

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
mod compactor;
mod files;
mod histogram;
mod marks;
pub mod names;
mod recorder;
mod series;

pub use columns::{Columns, Grid, STEP_MAX_COUNT};
pub use compactor::{Compactor, Merge};
pub use histogram::Histogram;
pub use recorder::{Field, Reading, SAMPLE_INTERVAL_S};
pub use series::{Series, Subject};

use block::each_block;
use files::{Files, Opened, make_folder};
use marks::{MARKS_MAX_BYTES, Marks};
use recorder::Recorder;

const HOUR_S: u64 = 60 * 60;
/// The step length of the data that is kept for a month, in s.
pub const LONG_STEP_S: u32 = 5 * 60;
/// The numbers of hours and days that are kept: one more than documented, because the newest is incomplete.
const HOURS_KEPT_COUNT: usize = 25;
const DAYS_KEPT_COUNT: usize = 31;
/// The minimum disk budget, in bytes.
pub const ROOM_MIN_BYTES: u64 = 2 * MARKS_MAX_BYTES;
/// Samples are written in blocks of this many, so a crash loses less than a minute.
const SAMPLES_PER_BLOCK: usize = 5;
/// The maximum number of pools whose health is included in a virtual server's result.
const HEALTH_MAX_COUNT: usize = 32;

/// A node's metrics history. Any method may block on disk I/O.
#[derive(Debug)]
pub struct Timeline {
    pub(crate) hours: Files,
    pub(crate) days: Files,
    pub(crate) marks: Marks,
    recorder: Mutex<Recorder>,
}

/// A query for the metrics history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// The subject whose series is read.
    pub of: Subject,
    /// Pools whose member health columns are added to the result, as if they belonged to the subject.
    #[serde(default)]
    pub health_of: Vec<String>,
    /// The time range. The step must be a multiple of [`SAMPLE_INTERVAL_S`]. Downsampled data is included only if it is
    /// also a multiple of [`LONG_STEP_S`].
    pub grid: Grid,
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// The values.
    pub columns: Columns,
    /// The chart markers in the time range, for all subjects.
    #[serde(default)]
    pub marks: Vec<Mark>,
    /// The number of corrupt bytes that are missing from the values.
    #[serde(default)]
    pub lost_bytes: u64,
}

/// A series to read, and whether only its health columns are needed.
struct Wanted {
    series: Series,
    is_health_only: bool,
}

impl Timeline {
    /// Opens the history in `folder`, which is created if necessary, and limits it to `max_bytes` of disk space.
    /// `names` holds the column name for each [`Field`].
    ///
    /// # Errors
    /// The directory cannot be created.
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

    /// Records a sample that covers the duration `took` up to `at_ms`. `read` is called once, and supplies a reading
    /// for each series. Writes a block once enough samples are pending.
    ///
    /// # Errors
    /// The block cannot be written. Its samples are kept for a while, and written with the next ones.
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

    /// Records a chart marker.
    pub fn mark(&self, mark: Mark) {
        self.recorder().mark(mark);
    }

    /// Call this when another process has taken over. This one still counts its remaining traffic, but no longer
    /// records the sampled time.
    pub fn depart(&self) {
        self.recorder().depart();
    }

    /// Writes all pending samples and markers.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn flush(&self) -> io::Result<()> {
        self.write(&mut self.recorder())
    }

    fn write(&self, recorder: &mut Recorder) -> io::Result<()> {
        let span_s = self.hours.span_s;
        while let Some((start_s, block)) = recorder.block(span_s)? {
            // No fsync: the kernel writes it back within half a minute, and a sync could delay the Raft log.
            self.hours.append(start_s, &block)?;
            recorder.forget(start_s, span_s);
        }
        if !recorder.marks().is_empty() {
            self.marks.append(recorder.marks())?;
            recorder.forget_marks();
        }
        Ok(())
    }

    /// Creates the handle for compaction and retention. Only one process of a node may use it at a time.
    pub fn compactor(self: &Arc<Self>) -> Compactor {
        Compactor::new(Arc::clone(self))
    }

    /// Queries the data that all processes of the node have recorded.
    ///
    /// # Errors
    /// The query has too many steps, or a directory cannot be read. Unreadable files count as corrupt.
    pub fn read(&self, ask: &Ask) -> io::Result<Measured> {
        let grid = ask.grid;
        if !grid.is_valid() {
            let why = format!("the query exceeds the limit of {STEP_MAX_COUNT} steps");
            return Err(io::Error::new(ErrorKind::InvalidInput, why));
        }
        let pools = ask.health_of.iter().take(HEALTH_MAX_COUNT);
        let pools = pools.map(|pool| Wanted { series: Series::pool(pool), is_health_only: true });
        let subject = Wanted { series: Series::of(&ask.of), is_health_only: false };
        let mut sum = Sum {
            wanted: std::iter::once(subject).chain(pools).collect(),
            columns: Columns::new(grid),
            lost_bytes: 0,
        };
        // Read the pending samples and open the files under one lock, so that a concurrent write cannot move samples
        // between the two.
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

/// Accumulates a query result.
struct Sum {
    wanted: Vec<Wanted>,
    columns: Columns,
    lost_bytes: u64,
}

impl Sum {
    /// Adds the requested columns of each series.
    fn add(&mut self, mut columns_of: impl FnMut(Series) -> Option<Columns>) {
        for Wanted { series, is_health_only } in &self.wanted {
            if let Some(columns) = columns_of(*series) {
                let is_wanted = |name: &str| !is_health_only || names::is_health(name);
                self.columns.add_some(&columns, is_wanted);
            }
        }
    }

    /// Adds the values in a file. Returns the grids of its blocks.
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
