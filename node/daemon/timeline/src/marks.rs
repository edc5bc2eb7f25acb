//! Chart markers: events that may explain a chart. Each day has a file, `START.marks`, with one line per marker.
//!
//! ```text
//! CRC32C in 8 hexadecimal digits, space, JSON
//! ```
//! Invariant: a corrupt line does not affect other lines.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::PathBuf;

use ballast_model::measurements::Mark;
use crc32c::crc32c;

use crate::files::{open_to_append, starts};

const SUFFIX: &str = ".marks";
const DAY_S: u64 = 24 * 60 * 60;
/// The number of days that are kept.
const KEPT_COUNT: usize = 31;
/// The maximum size of a day's file, in bytes. Further markers on that day are dropped.
const DAY_MAX_BYTES: u64 = 256 * 1024;
/// The maximum size of all files together.
pub(crate) const MARKS_MAX_BYTES: u64 = DAY_MAX_BYTES * (KEPT_COUNT as u64 + 1);

#[derive(Clone, Debug)]
pub(crate) struct Marks {
    pub(crate) folder: PathBuf,
}

impl Marks {
    pub(crate) fn append(&self, marks: &[Mark]) -> io::Result<()> {
        let mut lines = BTreeMap::<u64, String>::new();
        for mark in marks {
            let text = serde_json::to_string(mark)?;
            let at_s = mark.at_ms / 1_000;
            let line = format!("{:08x} {text}\n", crc32c(text.as_bytes()));
            // Start with a newline, because the previous line may be truncated.
            let new = || "\n".to_owned();
            lines.entry(at_s - at_s % DAY_S).or_insert_with(new).push_str(&line);
        }
        for (day_s, lines) in lines {
            let mut file = open_to_append(&self.path(day_s))?;
            if file.metadata()?.len() + lines.len() as u64 <= DAY_MAX_BYTES {
                file.write_all(lines.as_bytes())?;
            }
        }
        Ok(())
    }

    /// The markers in a time range, in the order in which they were recorded.
    pub(crate) fn read(&self, since_s: u64, until_s: u64) -> io::Result<Vec<Mark>> {
        let mut marks = Vec::new();
        for day_s in self.days()? {
            if day_s >= until_s || day_s.saturating_add(DAY_S) <= since_s {
                continue;
            }
            let mut text = Vec::new();
            match File::open(self.path(day_s)) {
                Ok(file) => file.take(DAY_MAX_BYTES).read_to_end(&mut text)?,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            let there = text.split(|byte| *byte == b'\n').filter_map(parse);
            marks.extend(there.filter(|mark| (since_s..until_s).contains(&(mark.at_ms / 1_000))));
        }
        Ok(marks)
    }

    /// Deletes the oldest days.
    pub(crate) fn trim(&self) -> io::Result<()> {
        let days = self.days()?;
        let old_count = days.len().saturating_sub(KEPT_COUNT);
        days.iter().take(old_count).try_for_each(|day_s| fs::remove_file(self.path(*day_s)))
    }

    fn path(&self, day_s: u64) -> PathBuf {
        self.folder.join(format!("{day_s}{SUFFIX}"))
    }

    /// The start time of each day's file, oldest first.
    fn days(&self) -> io::Result<Vec<u64>> {
        starts(&self.folder, SUFFIX)
    }
}

/// Parses a line. Returns `None` if it is corrupt.
fn parse(line: &[u8]) -> Option<Mark> {
    let (checksum, text) = line.split_at_checked(9)?;
    let checksum = std::str::from_utf8(checksum).ok()?.strip_suffix(' ')?;
    let is_whole = u32::from_str_radix(checksum, 16).ok()? == crc32c(text);
    if is_whole { serde_json::from_slice(text).ok() } else { None }
}

#[cfg(test)]
mod tests;
