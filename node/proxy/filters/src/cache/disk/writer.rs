//! The thread that appends entries to the newest segment, and evicts whole segments to stay within the limit.
//!
//! Invariant: a checkpoint is written only when no record that was removed before it can come back.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use super::read::{DataFile, Read};
use super::segment::{self, Segment};
use super::{Disk, Item, MissedPurges, Queue, record};
use crate::cache::entry::Entry;
use crate::cache::key::{self, Key};
use crate::cache::store::CacheStore;

/// The limit is divided into this many segments. Each keeps two files open.
const SEGMENT_COUNT: u64 = 64;
/// The cache leaves 5% of its file system free, but no more than this. The node's other files may need the space.
const FREE_MAX_BYTES: u64 = 1 << 30;
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long queued entries are still written after [`Disk::close`].
const CLOSING_LIMIT: Duration = Duration::from_millis(500);

pub(super) struct Writer<'a> {
    pub(super) disk: &'a Arc<Disk>,
    pub(super) store: &'a CacheStore,
    /// The file with the last checkpoint. Its lock makes this process the only writer.
    pub(super) checkpoint: File,
    pub(super) segments: BTreeMap<u64, Segment>,
    /// The segment of each ticket.
    pub(super) places: HashMap<u64, u64>,
    /// The segment that new bodies go to.
    pub(super) last_number: u64,
    /// Deleted files that a worker may be reading. Closing one can block, so this thread must be the last owner.
    deleted: Vec<Arc<DataFile>>,
    /// Segments that could not be deleted, and so may hold records that were removed.
    undeleted: Vec<u64>,
}

enum Job {
    Remove,
    Checkpoint(Vec<u8>),
    Write(u64, Item),
}

/// Runs until the disk is closed. `number` identifies the call of [`Disk::open`].
pub(super) fn run(disk: &Arc<Disk>, store: &CacheStore, number: u64, missed_purges: &MissedPurges) {
    let is_closing = |queue: &Queue| queue.closing_since.is_some() || queue.open_count != number;
    let mut writer = loop {
        match Writer::open(disk, store, number > 1, missed_purges) {
            Ok(writer) => break writer,
            Err(error) => disk.report(&format!("cannot open the directory: {error}")),
        }
        disk.queue().busy_since = None;
        disk.progress.send_replace(());
        let waited =
            disk.has_work.wait_timeout_while(disk.queue(), RETRY_INTERVAL, |it| !is_closing(it));
        if is_closing(&waited.unwrap_or_else(PoisonError::into_inner).0) {
            return;
        }
    };
    disk.is_loaded.store(true, SeqCst);
    disk.queue().invalidations.hashes = HashSet::new();
    writer.make_room(0);
    while let Some(job) = writer.next_job(number) {
        match job {
            Job::Remove => writer.apply_removals(),
            Job::Checkpoint(position) => {
                if let Err(error) = writer.write_checkpoint(&position) {
                    disk.report(&format!("cannot record purges: {error}"));
                }
            }
            Job::Write(id, item) => writer.write(id, item),
        }
        writer.deleted.retain(|file| Arc::strong_count(file) > 1);
    }
    disk.is_loaded.store(false, SeqCst);
    // The remaining clients of this process still read from the files.
    let files = writer.segments.values().map(|it| Arc::clone(&it.data)).collect();
    let _earlier = std::mem::replace(&mut disk.queue().released, files);
}

impl<'a> Writer<'a> {
    fn open(
        disk: &'a Arc<Disk>,
        store: &'a CacheStore,
        is_reopened: bool,
        missed_purges: &MissedPurges,
    ) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(&disk.directory)?;
        let checkpoint = segment::open_file(&disk.directory.join("checkpoint"))?;
        checkpoint.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::other("another process is using it"),
            TryLockError::Error(error) => error,
        })?;
        if is_reopened {
            // Another process may have changed the files.
            store.clear();
            let _files = std::mem::take(&mut disk.queue().released);
        }
        let (segments, places, deleted, undeleted) = Default::default();
        let mut writer =
            Self { disk, store, checkpoint, segments, places, last_number: 0, deleted, undeleted };
        writer.load(missed_purges)?;
        Ok(writer)
    }

    /// Returns `None` when the disk is closed.
    fn next_job(&self, number: u64) -> Option<Job> {
        let mut queue = self.disk.queue();
        loop {
            queue.busy_since = Some(Instant::now());
            self.disk.progress.send_replace(());
            if !queue.removals.is_empty() {
                return Some(Job::Remove);
            }
            queue.invalidations.unrecorded.clear();
            if let Some(position) = queue.checkpoint.take() {
                return Some(Job::Checkpoint(position));
            } else if queue.open_count != number
                || queue.closing_since.is_some_and(|it| it.elapsed() > CLOSING_LIMIT)
            {
                return None;
            } else if let Some((id, item)) = queue.writes.pop_first() {
                queue.write_bytes -= item.body_bytes;
                return Some(Job::Write(id, item));
            } else if queue.closing_since.is_some() {
                return None;
            }
            queue.busy_since = None;
            queue = self.disk.has_work.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
    }

    pub(super) fn note_progress(&self) {
        self.disk.queue().busy_since = Some(Instant::now());
    }

    fn apply_removals(&mut self) {
        let removals = std::mem::take(&mut self.disk.queue().removals);
        for id in removals {
            self.remove(id);
        }
    }

    /// Removes an entry's record, and returns the entry.
    fn remove(&mut self, id: u64) -> Option<Item> {
        let number = self.places.remove(&id)?;
        let segment = self.segments.get_mut(&number)?;
        let (item, offset) = segment.take(id)?;
        if let Err(error) = segment.remove_record(offset) {
            self.disk.report(&format!("cannot remove a response: {error}"));
            self.delete(number);
        }
        Some(item)
    }

    fn write_checkpoint(&mut self, position: &[u8]) -> io::Result<()> {
        let failed = self
            .segments
            .iter_mut()
            .filter_map(|(number, it)| Some((*number, it.flush_removals().err()?)));
        for (number, error) in failed.collect::<Vec<_>>() {
            self.disk.report(&format!("cannot flush segment {number}: {error}"));
            self.delete(number);
        }
        self.undeleted.iter().try_for_each(|it| segment::unlink(&self.disk.directory, *it))?;
        self.undeleted.clear();
        File::open(&self.disk.directory)?.sync_all()?;
        // If this write is lost or torn, more purges are applied at the next start.
        self.checkpoint.write_all_at(&record::frame(position), 0)
    }

    fn write(&mut self, id: u64, item: Item) {
        if self.fit_quota(&item) && self.make_room(item.body_bytes) {
            self.place(id, item, None);
        } else {
            self.disown(&item);
        }
    }

    /// Writes an entry, and its body unless that is on disk already. `leaving` is a segment that it must not stay in.
    fn place(&mut self, id: u64, item: Item, leaving: Option<u64>) {
        let Some(entry) = item.entry.upgrade() else { return };
        match self.append(&item, &entry, leaving) {
            Ok(Some((segment, offset, record_bytes))) => {
                segment.add(id, item, offset, record_bytes);
                let number = segment.data.number;
                self.places.insert(id, number);
            }
            Ok(None) => self.disown(&item),
            Err(error) => {
                self.disk.report(&format!("cannot write a response: {error}"));
                self.disown(&item);
            }
        }
    }

    /// Returns the record's segment, offset and length, or `None` if the body has been evicted.
    fn append(
        &mut self,
        item: &Item,
        entry: &Entry,
        leaving: Option<u64>,
    ) -> io::Result<Option<(&mut Segment, u64, usize)>> {
        let (blob, store) = (entry.content.blob(), self.store);
        let mut extent = blob.and_then(|it| it.copies().disk.clone());
        let home = extent.as_ref().and_then(|it| it.data.upgrade()).map(|data| data.number);
        let home = home.filter(|number| self.segments.contains_key(number));
        let staying = home.filter(|_| home != leaving);
        let number = staying.map_or_else(|| self.newest(leaving), Ok)?;
        let segment = self.segments.get_mut(&number).ok_or(io::ErrorKind::NotFound)?;
        if let Some(blob) = blob.filter(|_| staying.is_none()) {
            let memory = blob.copies().memory.clone();
            let body = match (&memory, &extent) {
                (Some(bytes), _) => bytes.clone(),
                (None, Some(old)) if home.is_some() => {
                    Read::new(old, &(0..old.length)).perform(old)?
                }
                _ => return Ok(None),
            };
            extent = Some(segment.append_body(&body)?);
            let is_new = std::mem::replace(&mut blob.copies_mut().disk, extent.clone()).is_none();
            match memory {
                // One download must not displace the small responses from memory.
                _ if entry.is_slice() => drop(blob.demote()),
                Some(bytes) if is_new => store.keep_in_memory(blob, bytes),
                _ => {}
            }
        }
        let record =
            record::encode(&item.partition.uid, key::portable(&item.key), entry, extent.as_ref());
        let offset = segment.append_record(&record)?;
        Ok(Some((segment, offset, record.len())))
    }

    /// The segment for new bodies, which is started if necessary.
    fn newest(&mut self, leaving: Option<u64>) -> io::Result<u64> {
        let is_full = |it: &Segment| it.bytes() >= self.disk.max_bytes / SEGMENT_COUNT;
        if leaving == Some(self.last_number)
            || self.segments.get(&self.last_number).is_none_or(is_full)
        {
            let (directory, number) = (&self.disk.directory, self.last_number + 1);
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
            self.segments.insert(number, Segment::open(directory, number)?);
            self.last_number = number;
        }
        Ok(self.last_number)
    }

    /// Evicts a team's oldest responses if `item` would exceed its share. Returns false if it does not fit.
    fn fit_quota(&mut self, item: &Item) -> bool {
        let Some(quota) = item.partition.quota.load_full() else { return true };
        let share = quota.max_bytes as f64 / self.store.max_bytes() as f64;
        let max_bytes = (self.disk.max_bytes as f64 * share) as u64;
        let mut used_bytes =
            item.body_bytes + quota.partitions().map(|it| it.disk_bytes.load(Relaxed)).sum::<u64>();
        if used_bytes > max_bytes && item.body_bytes <= max_bytes {
            let own: HashSet<_> = quota.partitions().map(|it| it.id).collect();
            let (is_needed, mut victims) = (self.needed_by_downloads(), Vec::new());
            let entries = self.segments.values().flat_map(|segment| &segment.entries);
            // Without its head, which has no body, all slices of a response would be lost.
            for (id, placed) in entries.filter(|(_, it)| {
                own.contains(&it.item.partition.id)
                    && it.item.body_bytes > 0
                    && !is_needed(&it.item)
            }) {
                victims.push(*id);
                used_bytes = used_bytes.saturating_sub(placed.bytes());
                // Evicting a little more makes this search rare.
                if used_bytes <= max_bytes / 16 * 15 {
                    break;
                }
            }
            for id in victims {
                self.remove(id).iter().for_each(|item| self.disown(item));
            }
        }
        used_bytes <= max_bytes
    }

    /// Evicts segments until `bytes` more fit. Returns whether they do.
    fn make_room(&mut self, bytes: u64) -> bool {
        // The rest is for the entries that an eviction copies.
        let max_bytes = self.disk.max_bytes - self.disk.max_bytes / SEGMENT_COUNT;
        while self.segments.values().map(Segment::bytes).sum::<u64>() + bytes > max_bytes {
            if !self.evict_segment() {
                return false;
            }
        }
        let is_short = |file: &File| {
            rustix::fs::fstatvfs(file).is_ok_and(|it| {
                let [total, free] =
                    [it.f_blocks, it.f_bavail].map(|count| count.saturating_mul(it.f_frsize));
                total > 0 && free < bytes + (total / 20).min(FREE_MAX_BYTES)
            })
        };
        if !is_short(&self.checkpoint) {
            return true;
        }
        self.disk.report("the file system is almost full; free some space, or lower filters.cache_disk_max_bytes");
        if let Some(&oldest) = self.segments.keys().next() {
            self.delete(oldest);
        }
        !is_short(&self.checkpoint)
    }

    /// Compacts a segment that is mostly unused. Otherwise deletes the oldest, and keeps the entries that clients have
    /// used, up to half of it. Returns false if there is no segment.
    fn evict_segment(&mut self) -> bool {
        let sparse = self.segments.iter().find(|(_, it)| it.live_bytes < it.bytes() / 2);
        let Some((&number, segment)) = sparse.or_else(|| self.oldest_unneeded()) else {
            return false;
        };
        let mut budget_bytes = (segment.bytes() / 2).min(self.disk.max_bytes / SEGMENT_COUNT);
        let mut entries: Vec<_> = segment.entries.iter().collect();
        entries.sort_by_key(|(_, placed)| placed.bytes());
        entries.retain(|(_, placed)| {
            // The head of a sliced response always stays, because its slices may be in newer segments.
            let was_used =
                |entry: Arc<Entry>| entry.content.blob().is_none_or(|it| it.disk_use.take());
            let is_kept = placed.bytes() <= budget_bytes
                && (sparse.is_some() || placed.item.entry.upgrade().is_some_and(was_used));
            budget_bytes -= if is_kept { placed.bytes() } else { 0 };
            is_kept
        });
        for id in entries.into_iter().map(|(id, _)| *id).collect::<Vec<_>>() {
            self.note_progress();
            if let Some(item) = self.remove(id) {
                self.place(id, item, Some(number));
            }
        }
        self.delete(number);
        true
    }

    /// A test for the slices of running downloads, which members may not have anymore.
    fn needed_by_downloads(&self) -> impl Fn(&Item) -> bool + use<> {
        let ids = self.store.downloading();
        move |item| key::content_id_of(&item.key).is_some_and(|id| ids.contains(&id))
    }

    /// The oldest segment that no download needs. Downloads can hold only half of the segments.
    fn oldest_unneeded(&self) -> Option<(&u64, &Segment)> {
        let is_needed = self.needed_by_downloads();
        let mut older = self.segments.iter().take(self.segments.len() / 2 + 1);
        let unneeded =
            older.find(|(_, it)| !it.entries.values().any(|placed| is_needed(&placed.item)));
        unneeded.or(self.segments.first_key_value())
    }

    /// Deletes a segment with all of its entries.
    pub(super) fn delete(&mut self, number: u64) {
        let result = match self.segments.remove(&number) {
            Some(segment) => {
                for (id, placed) in &segment.entries {
                    self.places.remove(id);
                    self.disown(&placed.item);
                }
                self.deleted.push(Arc::clone(&segment.data));
                segment.delete(&self.disk.directory)
            }
            None => segment::unlink(&self.disk.directory, number),
        };
        if let Err(error) = result {
            self.disk.report(&format!("cannot delete segment {number}: {error}"));
            self.undeleted.push(number);
        }
    }

    /// Notes that an entry is not on disk. It leaves the store, unless its body is in memory.
    fn disown(&self, item: &Item) {
        let Some(entry) = item.entry.upgrade() else { return };
        let Some(blob) = entry.content.blob() else { return };
        blob.copies_mut().disk = None;
        if blob.copies().memory.is_none() {
            self.store.remove(
                &Key::restore(self.store, &item.partition, key::portable(&item.key)),
                &entry,
            );
            item.partition.eviction_count.fetch_add(1, Relaxed);
        }
    }
}
