//! The files of one resolution. Each covers a time span and is named `START.blocks`, with START in Unix seconds.
//!
//! Invariant: retention keeps the newest files, up to a count and a total size. It never deletes by age, because the
//! clock may be temporarily wrong.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::block::is_one_block;
use crate::columns::Grid;

const SUFFIX: &str = ".blocks";
const UNFINISHED_SUFFIX: &str = ".new";
/// Nothing is written if the disk has less free space than this, in bytes. The Raft store needs it.
const FREE_MIN_BYTES: u64 = 64 * 1024 * 1024;

/// The directory of files for one resolution, and its retention limits.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    pub(crate) folder: PathBuf,
    /// Length of a step.
    pub(crate) step_s: u32,
    /// The time span that one file covers.
    pub(crate) span_s: u64,
    pub(crate) kept_count: usize,
    pub(crate) max_bytes: u64,
}

/// A snapshot of a file at the time it was opened. Later appends and replacements are not visible.
#[derive(Clone, Debug)]
pub(crate) struct Opened {
    pub(crate) start_s: u64,
    pub(crate) file: Arc<File>,
    pub(crate) bytes: u64,
}

impl Files {
    pub(crate) fn path(&self, start_s: u64) -> PathBuf {
        self.folder.join(format!("{start_s}{SUFFIX}"))
    }

    /// The temporary path for a file that is renamed to [`Files::path`] once it is complete.
    pub(crate) fn unfinished_path(&self, start_s: u64) -> PathBuf {
        self.folder.join(format!("{start_s}{UNFINISHED_SUFFIX}"))
    }

    /// The steps of a whole file.
    pub(crate) fn grid(&self, start_s: u64) -> Grid {
        Grid::covering(start_s, start_s.saturating_add(self.span_s), self.step_s)
    }

    /// The start of the file that covers `at_s`.
    pub(crate) fn start_of(&self, at_s: u64) -> u64 {
        at_s - at_s % self.span_s
    }

    /// The start time of each file, oldest first.
    pub(crate) fn starts(&self) -> io::Result<Vec<u64>> {
        starts(&self.folder, SUFFIX)
    }

    pub(crate) fn open(&self, start_s: u64) -> io::Result<Option<Opened>> {
        match File::open(self.path(start_s)) {
            Ok(file) => {
                let bytes = file.metadata()?.len();
                Ok(Some(Opened { start_s, file: Arc::new(file), bytes }))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Opens the files that overlap `grid`, oldest first.
    pub(crate) fn open_within(&self, grid: &Grid) -> io::Result<Vec<Opened>> {
        let starts = self.starts()?.into_iter();
        let wanted = starts.filter(|start_s| {
            *start_s < grid.end_s() && start_s.saturating_add(self.span_s) > grid.start_s
        });
        wanted.filter_map(|start_s| self.open(start_s).transpose()).collect()
    }

    /// Whether a file consists of one block, as it does after its span has ended and it has been compacted.
    pub(crate) fn is_merged(&self, start_s: u64) -> io::Result<bool> {
        match self.open(start_s)? {
            Some(Opened { file, bytes, .. }) => is_one_block(&*file, bytes),
            None => Ok(true),
        }
    }

    /// Appends a block to the file that starts at `start_s`. Another process may append concurrently.
    pub(crate) fn append(&self, start_s: u64, block: &[u8]) -> io::Result<()> {
        let mut file = open_to_append(&self.path(start_s))?;
        let bytes = file.metadata()?.len().saturating_add(block.len() as u64);
        if bytes > self.max_bytes {
            return Err(io::Error::other("the metrics history file would exceed its size limit"));
        }
        check_room(&self.folder)?;
        // Use a single write, so that the blocks of two processes are not interleaved.
        file.write_all(block)
    }

    /// Deletes the oldest files beyond the count and size limits, and any unfinished files.
    pub(crate) fn trim(&self, now_s: u64) -> io::Result<()> {
        let starts = self.starts()?;
        // Files in the future mean that the clock is or was wrong. They are counted separately, so that neither group
        // evicts the other.
        let (past, ahead) = starts.split_at(starts.partition_point(|start_s| *start_s <= now_s));
        let newest_first = |starts: &[u64]| starts.iter().rev().copied().enumerate().collect();
        let (past, ahead): (Vec<_>, Vec<_>) = (newest_first(past), newest_first(ahead));
        let present_s = past.first().map(|(_, start_s)| *start_s);
        let mut bytes = 0_u64;
        for (place, start_s) in past.into_iter().chain(ahead) {
            let path = self.path(start_s);
            bytes = bytes.saturating_add(fs::metadata(&path)?.len());
            let is_surplus = place >= self.kept_count || bytes > self.max_bytes;
            if is_surplus && present_s != Some(start_s) {
                fs::remove_file(&path)?;
            }
        }
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            if path.to_string_lossy().ends_with(UNFINISHED_SUFFIX) {
                fs::remove_file(&path)?;
            }
        }
        Ok(())
    }
}

/// Creates a directory that only the node can read, unless it exists.
pub(crate) fn make_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Opens a file for appending, and creates it if necessary.
pub(crate) fn open_to_append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// The start times of the files in `folder` that are named `START` plus `suffix`, oldest first.
pub(crate) fn starts(folder: &Path, suffix: &str) -> io::Result<Vec<u64>> {
    let mut starts = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        let start = name.to_str().and_then(|name| name.strip_suffix(suffix));
        starts.extend(start.and_then(|start| start.parse::<u64>().ok()));
    }
    starts.sort_unstable();
    Ok(starts)
}

/// Fails if the disk is nearly full.
pub(crate) fn check_room(folder: &Path) -> io::Result<()> {
    let room = rustix::fs::statvfs(folder)?;
    if room.f_bavail.saturating_mul(room.f_frsize) < FREE_MIN_BYTES {
        let mib = FREE_MIN_BYTES / 1024 / 1024;
        return Err(io::Error::other(format!("less than {mib} MiB of disk space is free")));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
