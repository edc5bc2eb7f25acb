//! Loads the index files into the store.
//!
//! Invariant: an entry that a known purge matches never enters the store as a fresh response.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io::{self, BufReader};
use std::sync::Arc;

use super::record::{self, Record};
use super::segment::{self, Segment};
use super::writer::Writer;
use super::{Item, MissedPurges};
use crate::cache::key::Key;
use crate::cache::partition::Partition;
use crate::cache::purge::Purge;

/// A partition, with the purges that its records on disk may not reflect.
struct Target {
    partition: Arc<Partition>,
    missed: Vec<Purge>,
    /// Purges after this many are not in `missed`.
    purge_count: u64,
}

impl Writer<'_> {
    pub(super) fn load(&mut self, missed_purges: &MissedPurges) -> io::Result<()> {
        let mut numbers = BTreeSet::new();
        for file in fs::read_dir(&self.disk.directory)? {
            numbers.extend(file?.file_name().to_str().and_then(segment::number_of));
        }
        let partitions = Arc::clone(&self.store.partitions());
        let target = |it: &Arc<Partition>| Target {
            partition: Arc::clone(it),
            missed: Vec::new(),
            purge_count: it.purge_count(),
        };
        let mut targets: HashMap<_, _> =
            partitions.values().map(|it| (it.uid.as_bytes(), target(it))).collect();
        let mut position = Vec::new();
        if !record::read_frame(&mut &self.checkpoint, &mut position).unwrap_or(false) {
            position.clear();
        }
        for (name, request) in missed_purges(&position) {
            if let Some(target) =
                partitions.get(&*name).and_then(|it| targets.get_mut(it.uid.as_bytes()))
            {
                target.missed.push(Purge::new(&request));
            }
        }
        for number in numbers {
            self.note_progress();
            if let Err(error) = self.load_segment(number, &targets) {
                self.disk.report(&format!("cannot load segment {number}: {error}"));
                self.delete(number);
            }
            self.last_number = number;
        }
        Ok(())
    }

    fn load_segment(&mut self, number: u64, targets: &HashMap<&[u8], Target>) -> io::Result<()> {
        let segment = Segment::open(&self.disk.directory, number)?;
        let segment = self.segments.entry(number).or_insert(segment);
        let (mut file, mut payload, mut end) =
            (BufReader::new(segment.index.try_clone()?), Vec::new(), 0);
        let error = loop {
            let is_live = match record::read_frame(&mut file, &mut payload) {
                Ok(is_live) => is_live,
                Err(error) => break error,
            };
            let (offset, record_bytes) = (end, record::HEADER_BYTES + payload.len());
            end += record_bytes as u64;
            if !is_live {
                continue;
            }
            let restored = record::decode(&payload, &segment.data).and_then(
                |Record { uid, key, mut entry }| {
                    let Target { partition, missed, purge_count } = targets.get(uid)?;
                    let key = Key::restore(self.store, partition, key);
                    // A soft purge removes the entry too, because its record says that it is fresh.
                    if missed.iter().any(|it| {
                        !(it.is_soft && (entry.lifetime.is_purged || entry.is_slice()))
                            && it.matches(&key.bytes, &entry)
                    }) {
                        return None;
                    }
                    entry.query = partition.register(&entry.query);
                    let charge = self.store.charge_for(partition, &key, &entry)?;
                    let (entry, ticket) = (Arc::new(entry), self.disk.ticket());
                    let id = ticket.id;
                    let key = self.store.restore(
                        &key,
                        (Arc::clone(&entry), charge),
                        *purge_count,
                        ticket,
                    )?;
                    Some((id, Item::new(key, &entry, partition)))
                },
            );
            match restored {
                Some((id, item)) => {
                    segment.add(id, item, offset, record_bytes);
                    self.places.insert(id, number);
                }
                None => segment.remove_record(offset)?,
            }
        };
        // A process that is killed can leave half a record.
        if error.kind() != io::ErrorKind::UnexpectedEof {
            self.disk.report(&format!("cannot load all of segment {number}: {error}"));
        }
        segment.index_bytes = end;
        segment.index.set_len(end)
    }
}
