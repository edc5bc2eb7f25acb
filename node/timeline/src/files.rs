//! Files of one length of step, each for a span of time: `START.blocks`, where START is in s since the Unix epoch.
//!
//! Invariant: the newest are kept, by their number and their size. None is deleted for its age: the clock may be wrong
//! for a while.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::block::is_one_block;
use crate::columns::Grid;

const SUFFIX: &str = ".blocks";
const UNFINISHED_SUFFIX: &str = ".new";
/// Nothing is written where the disk has less room than this left, in bytes: the store needs it.
const FREE_MIN_BYTES: u64 = 64 * 1024 * 1024;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    pub(crate) folder: PathBuf,
    /// Length of a step.
    pub(crate) step_s: u32,
    /// What a file holds.
    pub(crate) span_s: u64,
    pub(crate) kept_count: usize,
    pub(crate) max_bytes: u64,
}

/// A file as it was when it was opened: what is appended later is not looked at, and what replaces it neither.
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

    /// Where a file is written that is to stand under [`Files::path`] once it is whole.
    pub(crate) fn unfinished_path(&self, start_s: u64) -> PathBuf {
        self.folder.join(format!("{start_s}{UNFINISHED_SUFFIX}"))
    }

    /// The steps of a whole file.
    pub(crate) fn grid(&self, start_s: u64) -> Grid {
        Grid::covering(start_s, start_s.saturating_add(self.span_s), self.step_s)
    }

    /// When the file begins that has a moment.
    pub(crate) fn start_of(&self, at_s: u64) -> u64 {
        at_s - at_s % self.span_s
    }

    /// When each file begins, the oldest first.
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

    /// Those that have some of these steps, the oldest first.
    pub(crate) fn open_within(&self, grid: &Grid) -> io::Result<Vec<Opened>> {
        let starts = self.starts()?.into_iter();
        let wanted = starts.filter(|start_s| {
            *start_s < grid.end_s() && start_s.saturating_add(self.span_s) > grid.start_s
        });
        wanted.filter_map(|start_s| self.open(start_s).transpose()).collect()
    }

    /// Whether a file is one block, as it is once its span is over and it was written anew.
    pub(crate) fn is_merged(&self, start_s: u64) -> io::Result<bool> {
        match self.open(start_s)? {
            Some(Opened { file, bytes, .. }) => is_one_block(&*file, bytes),
            None => Ok(true),
        }
    }

    /// Adds a block to the file that begins then. Another process may do so at the same time.
    pub(crate) fn append(&self, start_s: u64, block: &[u8]) -> io::Result<()> {
        let mut file = open_to_append(&self.path(start_s))?;
        let bytes = file.metadata()?.len().saturating_add(block.len() as u64);
        if bytes > self.max_bytes {
            return Err(io::Error::other("the metrics history file would exceed its size limit"));
        }
        check_room(&self.folder)?;
        // In one call, so that blocks of two processes stay apart.
        file.write_all(block)
    }

    /// Deletes the oldest files, where there are too many or they take too much, and what was left unfinished.
    pub(crate) fn trim(&self, now_s: u64) -> io::Result<()> {
        let starts = self.starts()?;
        // Where some lie ahead, the clock is or was wrong. They are counted apart, so that neither side displaces the
        // other.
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

/// Makes a folder that the node alone reads, where it is missing.
pub(crate) fn make_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Opens a file to write at its end, and makes it where it is missing.
pub(crate) fn open_to_append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// When each file of a folder begins that is called `START` and `suffix`, the oldest first.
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

/// Fails where the disk is nearly full.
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
