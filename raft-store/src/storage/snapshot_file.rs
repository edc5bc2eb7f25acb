//! Snapshots on disk: the newest one, in a file of its own.
//!
//! ```text
//! snapshots/00000000000000001234.snapshot      (the envelope of `codec`, key "snapshot")
//!   u32 LE length of meta │ meta, JSON │ data, JSON {"format","version","state","member_states","history"}
//! ```
//!
//! Invariant: a file under its final name is whole and synced; the one before is removed only then,
//! and a newer one never gives way to an older. One is made while another arrives from the leader:
//! they take turns.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_model::{MemberStates, State};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::sled_backend::{create_private_dir, sync_directory};
use super::{StorageError, codec};
use crate::history::History;
use crate::keys::random_id;
use crate::raft::SnapshotMeta;

const KEY: &[u8] = b"snapshot";
const SUFFIX: &str = ".snapshot";
const UNFINISHED_SUFFIX: &str = ".unfinished";

/// What the data says it is.
const FORMAT: &str = "ballast-state";
/// The version of the data that is written where every node reads it.
const VERSION: u32 = 2;
/// The version that nodes of the first release read: without `member_states`, which stand in the pools.
const FIRST_VERSION: u32 = 1;

/// Where snapshots are. Clones share the turn.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotFiles {
    directory: PathBuf,
    turn: Arc<Mutex<()>>,
}

/// A snapshot: what it covers, and the state as JSON.
pub(crate) struct Stored {
    pub(crate) meta: SnapshotMeta,
    pub(crate) data: Vec<u8>,
}

#[derive(Serialize)]
struct DataOut<'a> {
    format: &'a str,
    version: u32,
    state: &'a State,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    member_states: BTreeMap<String, MemberStates>,
    /// Older versions pass over it.
    #[serde(skip_serializing_if = "Option::is_none")]
    history: Option<&'a History>,
}

#[derive(Deserialize)]
struct DataIn {
    format: String,
    version: u32,
    state: Box<RawValue>,
    #[serde(default)]
    member_states: BTreeMap<String, MemberStates>,
    #[serde(default)]
    history: History,
}

/// The state and its history as a snapshot's data. The leader sends it to other nodes as it is, so each of them must
/// be able to read it.
pub(crate) fn encode_state(state: &State, history: &History) -> Result<Vec<u8>, StorageError> {
    let history = (!history.is_empty()).then_some(history);
    let data = if state.keeps_member_states_apart() {
        let (config, member_states) = state.config.split_member_states();
        let state = &State { config, ..state.clone() };
        let version = VERSION;
        serde_json::to_vec(&DataOut { format: FORMAT, version, state, member_states, history })
    } else {
        let (version, member_states) = (FIRST_VERSION, BTreeMap::new());
        serde_json::to_vec(&DataOut { format: FORMAT, version, state, member_states, history })
    };
    data.map_err(|e| StorageError::corrupt(format!("cannot serialize the state: {e}")))
}

/// The state and the history that a snapshot's data holds, whichever version wrote it. Its checksums have been looked
/// at: what can't be understood is no damage, but something that this version does not know yet.
pub(crate) fn decode_state(data: &[u8]) -> Result<(State, History), StorageError> {
    let unreadable = |e| StorageError::Newer(format!("cannot parse the snapshot: {e}"));
    let data: DataIn = serde_json::from_slice(data).map_err(unreadable)?;
    if data.format != FORMAT {
        return Err(StorageError::corrupt(format!(
            "the snapshot has an unexpected format: {:?}",
            data.format
        )));
    }
    if data.version > VERSION {
        return Err(StorageError::Newer(format!(
            "the snapshot has format version {}",
            data.version
        )));
    }
    let mut state: State = serde_json::from_str(data.state.get()).map_err(unreadable)?;
    state.config.join_member_states(&data.member_states);
    Ok((state, data.history))
}

impl SnapshotFiles {
    /// Uses `directory`, making it where it is missing.
    pub(crate) fn open(directory: PathBuf) -> Result<Self, StorageError> {
        create_private_dir(&directory)?;
        let files = Self { directory, turn: Arc::default() };
        for path in files.list(UNFINISHED_SUFFIX)? {
            remove(&path)?;
        }
        Ok(files)
    }

    fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The newest snapshot.
    pub(crate) fn read(&self) -> Result<Option<Stored>, StorageError> {
        let _turn = self.turn();
        let Some(path) = self.list(SUFFIX)?.pop() else { return Ok(None) };
        let bytes =
            fs::read(&path).map_err(|e| StorageError::io(format!("read {}", path.display()), e))?;
        let body = codec::decode(KEY, &bytes).map_err(|e| match e {
            StorageError::Corrupt(why) => {
                StorageError::corrupt(format!("{}: {why}", path.display()))
            }
            other => other,
        })?;
        let cut_off = || StorageError::corrupt(format!("{} is truncated", path.display()));
        let (length, rest) = body.split_first_chunk::<4>().ok_or_else(cut_off)?;
        let length = u32::from_le_bytes(*length) as usize;
        let (meta, data) = rest.split_at_checked(length).ok_or_else(cut_off)?;
        let meta = serde_json::from_slice(meta)
            .map_err(|e| StorageError::corrupt(format!("cannot parse {}: {e}", path.display())))?;
        Ok(Some(Stored { meta, data: data.to_vec() }))
    }

    /// Keeps this snapshot instead of any older one; nothing changes where a newer one is there.
    pub(crate) fn write(&self, meta: &SnapshotMeta, data: &[u8]) -> Result<(), StorageError> {
        let index = meta.last_log_id.map_or(0, |id| id.index);
        let path = self.directory.join(format!("{index:020}{SUFFIX}"));
        let unfinished =
            self.directory.join(format!("{index:020}-{}{UNFINISHED_SUFFIX}", random_id()));
        let meta = serde_json::to_vec(meta)
            .map_err(|e| StorageError::corrupt(format!("cannot serialize the snapshot: {e}")))?;
        let mut body = Vec::with_capacity(4 + meta.len() + data.len());
        body.extend_from_slice(&u32::try_from(meta.len()).unwrap_or(u32::MAX).to_le_bytes());
        body.extend_from_slice(&meta);
        body.extend_from_slice(data);
        let _turn = self.turn();
        let present = self.list(SUFFIX)?;
        // Names sort as the numbers in them do.
        if present.last().is_some_and(|newest| *newest > path) {
            return Ok(());
        }
        write_synced(&unfinished, &codec::encode(KEY, &body))
            .and_then(|()| fs::rename(&unfinished, &path))
            .map_err(|e| StorageError::io(format!("write {}", path.display()), e))?;
        sync_directory(&self.directory)?;
        for older in present.iter().filter(|present| **present < path) {
            remove(older)?;
        }
        Ok(())
    }

    /// Files with that suffix, oldest first.
    fn list(&self, suffix: &str) -> Result<Vec<PathBuf>, StorageError> {
        let failed = |e| StorageError::io(format!("list {}", self.directory.display()), e);
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.directory).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            if path.to_string_lossy().ends_with(suffix) {
                found.push(path);
            }
        }
        found.sort();
        Ok(found)
    }
}

fn write_synced(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn remove(path: &Path) -> Result<(), StorageError> {
    fs::remove_file(path).map_err(|e| StorageError::io(format!("remove {}", path.display()), e))
}

#[cfg(test)]
mod tests;
