//! Applies purges on this node, and keeps its journal in a file.
//!
//! Invariant: a purge enters the journal only after it has been applied, so the journal's position also describes the cache.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ballast_clock::now_ms;
use ballast_filters::{CacheDisk, CacheStore};
use ballast_model::cache::{CacheStats, PurgeRequest};

use crate::journal::{Delta, Id, Journal, Position, Record};

/// The file is rewritten after this much has been appended to it, in bytes.
const APPENDED_MAX_BYTES: usize = 4 * 1024 * 1024;
/// How many results of syncs are kept.
const EARLY_MAX_COUNT: usize = 64;
/// A write to the file that takes longer is reported in the status.
const STALL_LIMIT: Duration = Duration::from_secs(5);

/// The methods that change it wait for the disk.
pub(crate) struct Node {
    /// A witness has none.
    pub(crate) cache: Option<Arc<CacheStore>>,
    journal: Mutex<Journal>,
    /// Locked for the whole of a change.
    file: Mutex<JournalFile>,
    writing_since: Mutex<Option<Instant>>,
}

/// One [`Delta`] in JSON on each line.
#[derive(Default)]
struct JournalFile {
    path: Option<PathBuf>,
    is_read: bool,
    /// What the last syncs removed, for the purges whose own requests they may have overtaken.
    early_counts: VecDeque<(Id, u64)>,
    /// The open file and the bytes appended to it. `None` if it must be rewritten.
    appending: Option<(File, usize)>,
}

impl Node {
    pub(crate) fn new(cache: Option<Arc<CacheStore>>, path: Option<PathBuf>) -> Self {
        Self {
            cache,
            journal: Mutex::default(),
            file: Mutex::new(JournalFile { path, ..JournalFile::default() }),
            writing_since: Mutex::default(),
        }
    }

    pub(crate) fn stats(&self, name: &str) -> CacheStats {
        self.cache.as_ref().map(|cache| cache.stats(name)).unwrap_or_default()
    }

    pub(crate) fn disk(&self) -> Option<&Arc<CacheDisk>> {
        self.cache.as_ref()?.disk()
    }

    /// Why the journal or the disk tier is failing.
    pub(crate) fn disk_error(&self) -> Option<String> {
        let is_stuck = self.writing_since().is_some_and(|it| it.elapsed() > STALL_LIMIT);
        is_stuck
            .then(|| "the disk of the state directory does not respond, so purges fail".to_owned())
            .or_else(|| self.disk()?.problem())
    }

    fn writing_since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.writing_since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` on a thread that may block. It continues if the caller is canceled.
    pub(crate) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> io::Result<T> {
        let node = Arc::clone(self);
        Ok(tokio::task::spawn_blocking(move || work(&node)).await?)
    }

    /// Reads the file again, since another process of this node may have written it during an upgrade.
    pub(crate) fn reload(&self) {
        self.file.lock().unwrap_or_else(PoisonError::into_inner).is_read = false;
        drop(self.lock_file());
    }

    /// What a node at `position` lacks, including any purge that is being applied.
    pub(crate) fn since(&self, position: &Position) -> Delta {
        let _file = self.lock_file();
        self.journal().since(position)
    }

    /// Records a new purge, and applies it unless a worker has. Returns the number of removed responses.
    pub(crate) fn issue(
        &self,
        origin: u64,
        caches: Vec<String>,
        request: PurgeRequest,
        is_applied: bool,
    ) -> (Id, io::Result<u64>) {
        let mut file = self.lock_file();
        let id = self.journal().next_id(origin, now_ms());
        let delta = Delta {
            records: vec![Record { id, caches, request }],
            position: [(origin, id.number)].into(),
            ..Delta::default()
        };
        // A worker's purge can miss responses that are still being loaded.
        let is_applied = is_applied && self.disk().is_none_or(|disk| disk.is_loaded());
        let count = if is_applied { 0 } else { self.apply(&delta) };
        (id, self.record(&mut file, delta).map(|()| count))
    }

    /// Applies and records what is new in `delta`. Returns the number of removed responses.
    pub(crate) fn merge(&self, mut delta: Delta) -> io::Result<u64> {
        let mut file = self.lock_file();
        let last = delta.records.last().map(|record| record.id);
        self.journal().retain_new(&mut delta);
        if delta.is_empty() {
            return Ok(file.early_counts.iter().find(|it| Some(it.0) == last).map_or(0, |it| it.1));
        }
        let count = self.apply(&delta);
        if let Some(record) = delta.records.last() {
            file.early_counts.truncate(EARLY_MAX_COUNT);
            file.early_counts.push_front((record.id, count));
        }
        self.record(&mut file, delta).map(|()| count)
    }

    /// Applies a purge without waiting for the journal.
    pub(crate) fn apply_unrecorded(&self, caches: &[String], request: &PurgeRequest) {
        for (cache, name) in self.cache.iter().cycle().zip(caches) {
            cache.purge(name, request, now_ms());
        }
    }

    fn apply(&self, delta: &Delta) -> u64 {
        let Some(cache) = &self.cache else { return 0 };
        delta.purges().iter().map(|(name, request)| cache.purge(name, request, now_ms())).sum()
    }

    /// Fails only if a restart could bring the purged responses back.
    fn record(&self, file: &mut JournalFile, delta: Delta) -> io::Result<()> {
        let line = line_of(&delta)?;
        self.journal().add(delta);
        *self.writing_since() = Some(Instant::now());
        let result = file.append(&line, || self.journal().since(&Position::new()));
        *self.writing_since() = None;
        let Err(error) = result else { return Ok(()) };
        tracing::warn!(%error, "cannot write the journal of cache purges");
        self.disk().map_or(Ok(()), |_| Err(error))
    }

    fn lock_file(&self) -> MutexGuard<'_, JournalFile> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        if !std::mem::replace(&mut file.is_read, true) {
            file.appending = None;
            let text = file.path.as_ref().and_then(|path| fs::read(path).ok()).unwrap_or_default();
            // A crash can leave half a line, whose purge was never confirmed.
            for mut delta in
                String::from_utf8_lossy(&text).lines().map_while(|it| serde_json::from_str(it).ok())
            {
                self.journal().retain_new(&mut delta);
                self.apply(&delta);
                self.journal().add(delta);
            }
        }
        file
    }
}

impl JournalFile {
    fn append(&mut self, line: &[u8], whole: impl FnOnce() -> Delta) -> io::Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        if let Some((mut file, bytes)) =
            self.appending.take().filter(|it| it.1 < APPENDED_MAX_BYTES)
        {
            file.write_all(line)?;
            file.sync_data()?;
            self.appending = Some((file, bytes + line.len()));
            return Ok(());
        }
        let temporary = path.with_extension("new");
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
        file.write_all(&line_of(&whole())?)?;
        file.sync_data()?;
        fs::rename(temporary, path)?;
        path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())?;
        self.appending = Some((file, 0));
        Ok(())
    }
}

fn line_of(delta: &Delta) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(delta)?;
    line.push(b'\n');
    Ok(line)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::LOCAL;

    fn issue(node: &Node, origin: u64, cache: &str, tag: &str) {
        let mut request = PurgeRequest::default();
        request.tags.push(tag.to_owned());
        node.issue(origin, vec![cache.to_owned()], request, false).1.unwrap();
    }

    #[test]
    fn purges_survive_a_restart_and_are_passed_on_once() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Node::new(None, Some(directory.path().join("journal")));
        for (origin, tag) in [(1, "a"), (LOCAL, "own"), (1, "b")] {
            issue(&open(), origin, "shop", tag);
            File::options()
                .append(true)
                .open(directory.path().join("journal"))
                .unwrap()
                .write_all(b"{\"rec")
                .unwrap();
        }
        let (witness, start) = (Node::new(None, None), Position::new());
        // The second purge arrives alone, before the first.
        let records = open().since(&start).records.split_off(2);
        witness.merge(Delta { records, ..Delta::default() }).unwrap();
        let position = witness.journal().position.clone();
        witness.merge(open().since(&position).shared()).unwrap();
        assert_eq!(witness.since(&start).purges()[0].1.tags, ["b", "a"]);
        assert!(open().since(&witness.journal().position).shared().purges().is_empty());
    }

    #[test]
    fn forgotten_purges_empty_only_their_own_cache() {
        let node = Node::new(None, None);
        issue(&node, 1, "blog", "seen");
        let position = node.journal().position.clone();
        (0..2_000).for_each(|_| issue(&node, 1, "shop", &"x".repeat(1_000)));
        issue(&node, 1, "blog", "missed");
        let purges = node.since(&position).purges();
        let [(_, blog), (_, shop)] = &purges[..] else { panic!("{} purges", purges.len()) };
        assert!(!blog.all && blog.tags == ["missed"]);
        assert!(shop.all && shop.tags.len() < 1_000);
    }
}
