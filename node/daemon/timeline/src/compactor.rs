//! Compaction and retention. The blocks of a finished hour are merged into one, which is also downsampled and appended
//! to its day's file. The blocks of a finished day are merged too, and the oldest files are deleted.
//!
//! Invariant: a crash loses nothing and counts nothing twice. A replacement file is complete before it is renamed into
//! place, and an hour is appended to its day only once.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::Timeline;
use crate::block::{Block, BlockWriter, Entries, each_block};
use crate::columns::{Columns, Grid};
use crate::files::{Files, Opened, check_room, open_to_append};
use crate::series::Series;

/// How long after its end a span may still be written to, in s.
const GRACE_S: u64 = 120;

/// Compacts and deletes files. Only one process of a node may use it at a time.
#[derive(Debug)]
pub struct Compactor {
    timeline: Arc<Timeline>,
    /// The hours that are known to be included in their day's file.
    joined: BTreeSet<u64>,
}

impl Compactor {
    pub(crate) fn new(timeline: Arc<Timeline>) -> Self {
        Self { timeline, joined: BTreeSet::new() }
    }

    /// Starts the next merge that is due, if any.
    ///
    /// # Errors
    /// Files cannot be read or created.
    pub fn next_merge(&mut self, now_s: u64) -> io::Result<Option<Merge>> {
        let Timeline { hours, days, .. } = &*self.timeline;
        let is_over =
            |files: &Files, start_s: u64| start_s.saturating_add(files.span_s + GRACE_S) <= now_s;
        let there = hours.starts()?;
        self.joined.retain(|start_s| there.contains(start_s));
        for start_s in there.into_iter().filter(|start_s| is_over(hours, *start_s)) {
            if !hours.is_merged(start_s)? {
                return Merge::in_place(hours, start_s);
            }
            if self.joined.contains(&start_s) {
                continue;
            }
            let day_s = days.start_of(start_s);
            if !has_steps_at(days, day_s, start_s)?
                && let Some(hour) = hours.open(start_s)?
            {
                let grid = Grid::covering(start_s, start_s + hours.span_s, days.step_s);
                let end = End::Joins { path: days.path(day_s) };
                return Merge::start(&hour, grid, days.unfinished_path(day_s), end).map(Some);
            }
            self.joined.insert(start_s);
        }
        for start_s in days.starts()?.into_iter().filter(|start_s| is_over(days, *start_s)) {
            if !days.is_merged(start_s)? {
                return Merge::in_place(days, start_s);
            }
        }
        Ok(None)
    }

    /// Applies the retention limits, and deletes unfinished files. Do not call it while a [`Merge`] is in progress.
    ///
    /// # Errors
    /// Files cannot be deleted.
    pub fn trim(&self, now_s: u64) -> io::Result<()> {
        self.timeline.hours.trim(now_s)?;
        self.timeline.days.trim(now_s)?;
        self.timeline.marks.trim()
    }
}

/// Whether a file has a block that covers `at_s`.
fn has_steps_at(files: &Files, start_s: u64, at_s: u64) -> io::Result<bool> {
    let Some(Opened { file, bytes, .. }) = files.open(start_s)? else { return Ok(false) };
    let mut is_there = false;
    each_block(&*file, bytes, |block, _| is_there |= block.grid.place(at_s).is_some())?;
    Ok(is_there)
}

/// A merge of several blocks into one. It runs in batches, so that it never occupies the CPU for long, and streams the
/// series to use little memory.
pub struct Merge {
    file: Arc<File>,
    start_s: u64,
    parts: Vec<Part>,
    grid: Grid,
    /// `None` once the merge is complete.
    writer: Option<BlockWriter<BufWriter<File>>>,
    unfinished: PathBuf,
    end: End,
    lost_bytes: u64,
}

/// A cursor over the series of one input block.
struct Part {
    block: Block,
    /// The current batch of entries, the number of entries before it, and the index of the next entry within it.
    entries: Entries,
    passed_count: usize,
    place: usize,
}

/// The destination of the merged block.
enum End {
    /// It replaces its source file, unless that has grown in the meantime.
    Replaces { path: PathBuf, bytes: u64 },
    /// It is appended to another file.
    Joins { path: PathBuf },
}

impl Part {
    /// The next series and the byte range of its chunk, or `None` at the end.
    fn peek(&mut self, file: &File) -> io::Result<Option<(Series, Range<u32>)>> {
        if self.place == self.entries.count() {
            self.passed_count += self.place;
            let end = self.entries.end();
            self.entries = self.block.entries_from(file, self.passed_count, end)?;
            self.place = 0;
        }
        Ok(self.entries.get(self.place))
    }
}

impl Merge {
    fn in_place(files: &Files, start_s: u64) -> io::Result<Option<Self>> {
        let Some(opened) = files.open(start_s)? else { return Ok(None) };
        let end = End::Replaces { path: files.path(start_s), bytes: opened.bytes };
        Self::start(&opened, files.grid(start_s), files.unfinished_path(start_s), end).map(Some)
    }

    fn start(opened: &Opened, grid: Grid, unfinished: PathBuf, end: End) -> io::Result<Self> {
        let Opened { start_s, file, bytes } = opened;
        let (mut parts, mut known) = (Vec::new(), Columns::new(grid));
        let lost_bytes = each_block(&**file, *bytes, |block, _| {
            known.add(&block.known());
            parts.push(Part { block, entries: Entries::default(), passed_count: 0, place: 0 });
        })?;
        if let Some(folder) = unfinished.parent() {
            check_room(folder)?;
        }
        let mut options = OpenOptions::new();
        options.create(true).write(true).truncate(true).mode(0o600);
        let out = BufWriter::new(options.open(&unfinished)?);
        Ok(Self {
            file: Arc::clone(file),
            start_s: *start_s,
            parts,
            grid,
            writer: Some(BlockWriter::new(out, grid, &known)?),
            unfinished,
            end,
            lost_bytes,
        })
    }

    /// Merges up to `series_count` more series. Returns whether the merge is complete.
    ///
    /// # Errors
    /// Files cannot be read or written. The merge cannot continue, but the existing data is intact.
    pub fn advance(&mut self, series_count: usize) -> io::Result<bool> {
        for _ in 0..series_count {
            let mut next: Option<Series> = None;
            for part in &mut self.parts {
                if let Some((series, _)) = part.peek(&self.file)? {
                    next = Some(next.map_or(series, |next| next.min(series)));
                }
            }
            let Some(series) = next else {
                self.finish()?;
                return Ok(true);
            };
            let sum = self.sum_of(series)?;
            // Omit a series whose chunks are all corrupt. An entry without values would mean idle instead of unknown.
            if let Some(writer) = self.writer.as_mut().filter(|_| !sum.values.is_empty()) {
                writer.put(series, &sum)?;
            }
        }
        Ok(false)
    }

    /// Sums the values of `series` over all input blocks, and advances past it.
    fn sum_of(&mut self, series: Series) -> io::Result<Columns> {
        let mut sum = Columns::new(self.grid);
        for part in &mut self.parts {
            let next = part.peek(&self.file)?;
            let Some((_, chunk)) = next.filter(|(next, _)| *next == series) else { continue };
            match part.block.columns(&*self.file, chunk) {
                Ok(columns) => sum.add(&columns),
                Err(bytes) => self.lost_bytes += bytes,
            }
            part.place += 1;
        }
        Ok(sum)
    }

    /// Writes the merged block to its destination.
    fn finish(&mut self) -> io::Result<()> {
        let Some(writer) = self.writer.take() else { return Ok(()) };
        writer.finish()?.into_inner()?.sync_all()?;
        match &self.end {
            End::Replaces { path, bytes } => {
                // If the file has grown, the next merge includes the new blocks.
                if fs::metadata(path)?.len() == *bytes {
                    fs::rename(&self.unfinished, path)?;
                }
                Ok(())
            }
            End::Joins { path } => {
                let mut file = open_to_append(path)?;
                io::copy(&mut File::open(&self.unfinished)?, &mut file)?;
                file.sync_all()?;
                fs::remove_file(&self.unfinished)
            }
        }
    }

    /// The start of the span that is being merged, in s since the Unix epoch.
    pub fn start_s(&self) -> u64 {
        self.start_s
    }

    /// The number of corrupt bytes that were discarded.
    pub fn lost_bytes(&self) -> u64 {
        self.lost_bytes
    }
}
