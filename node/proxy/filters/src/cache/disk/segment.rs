//! A segment: one data file, and the index file with the records of its bodies. Segments do not refer to each other.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use super::read::{self, DataFile, Extent};
use super::{Item, record};

const EXTENSIONS: [&str; 2] = ["index", "data"];

pub(super) struct Segment {
    pub(super) data: Arc<DataFile>,
    pub(super) index: File,
    data_bytes: u64,
    pub(super) index_bytes: u64,
    /// The bytes of entries that have not been removed.
    pub(super) live_bytes: u64,
    /// By the IDs of their tickets.
    pub(super) entries: BTreeMap<u64, Placed>,
    /// Whether a removal may not have reached the disk yet.
    is_dirty: bool,
}

/// An entry on disk.
pub(super) struct Placed {
    pub(super) item: Item,
    record_offset: u64,
    record_bytes: u32,
    is_slice: bool,
}

impl Placed {
    pub(super) fn bytes(&self) -> u64 {
        self.item.body_bytes + u64::from(self.record_bytes)
    }
}

/// Opens or creates a file that only this user can read.
pub(super) fn open_file(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create(true).truncate(false).mode(0o600).open(path)
}

/// The number of the segment that a file belongs to.
pub(super) fn number_of(name: &str) -> Option<u64> {
    let (number, extension) = name.split_once('.')?;
    number.parse().ok().filter(|_| number.len() == 12 && EXTENSIONS.contains(&extension))
}

fn paths(directory: &Path, number: u64) -> [PathBuf; 2] {
    EXTENSIONS.map(|extension| directory.join(format!("{number:012}.{extension}")))
}

/// Deletes the files of a segment.
pub(super) fn unlink(directory: &Path, number: u64) -> io::Result<()> {
    paths(directory, number).iter().try_for_each(|path| match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    })
}

impl Segment {
    pub(super) fn open(directory: &Path, number: u64) -> io::Result<Self> {
        let [index, data] = paths(directory, number);
        let (index, file) = (open_file(&index)?, open_file(&data)?);
        Ok(Self {
            data_bytes: file.metadata()?.len(),
            index_bytes: index.metadata()?.len(),
            data: Arc::new(DataFile { number, file, is_deleted: false.into() }),
            index,
            live_bytes: 0,
            entries: BTreeMap::new(),
            // An earlier process may have been killed before it could flush its removals.
            is_dirty: true,
        })
    }

    pub(super) fn bytes(&self) -> u64 {
        self.data_bytes + self.index_bytes
    }

    pub(super) fn append_body(&mut self, body: &[u8]) -> io::Result<Extent> {
        let (offset, length) = (self.data_bytes, body.len() as u64);
        self.data.file.write_all_at(body, offset)?;
        self.data_bytes += length;
        Ok(Extent {
            data: Arc::downgrade(&self.data),
            offset,
            length,
            checksums: read::checksums(body).collect(),
        })
    }

    /// Returns the record's offset.
    pub(super) fn append_record(&mut self, record: &[u8]) -> io::Result<u64> {
        let offset = self.index_bytes;
        self.index.write_all_at(record, offset)?;
        self.index_bytes += record.len() as u64;
        Ok(offset)
    }

    /// Counts an entry whose record is in the index file.
    pub(super) fn add(&mut self, id: u64, item: Item, record_offset: u64, record_bytes: usize) {
        let is_slice = item.entry.upgrade().is_some_and(|entry| entry.is_slice());
        let placed = Placed { item, record_offset, record_bytes: record_bytes as u32, is_slice };
        self.live_bytes += placed.bytes();
        placed.item.partition.disk_bytes.fetch_add(placed.bytes(), Relaxed);
        placed.item.partition.disk_entry_count.fetch_add((!is_slice).into(), Relaxed);
        self.entries.insert(id, placed);
    }

    /// Stops counting an entry. Returns it with the offset of its record, which is still valid.
    pub(super) fn take(&mut self, id: u64) -> Option<(Item, u64)> {
        let placed = self.entries.remove(&id)?;
        self.live_bytes -= placed.bytes();
        placed.item.partition.disk_bytes.fetch_sub(placed.bytes(), Relaxed);
        placed.item.partition.disk_entry_count.fetch_sub((!placed.is_slice).into(), Relaxed);
        Some((placed.item, placed.record_offset))
    }

    pub(super) fn remove_record(&mut self, offset: u64) -> io::Result<()> {
        self.is_dirty = true;
        self.index.write_all_at(&record::REMOVED, offset)
    }

    pub(super) fn flush_removals(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.is_dirty) { self.index.sync_data() } else { Ok(()) }
    }

    pub(super) fn delete(&self, directory: &Path) -> io::Result<()> {
        self.data.is_deleted.store(true, SeqCst);
        unlink(directory, self.data.number)?;
        // After an upgrade the old process has the file open, which would keep its space in use.
        self.data.file.set_len(0)
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        while let Some(&id) = self.entries.keys().next() {
            self.take(id);
        }
    }
}
