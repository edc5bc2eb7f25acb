//! Corrupts every file of a store at many offsets, and checks that the damage is either detected or harmless.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader, RaftSnapshotBuilder};
use tempfile::TempDir;

use super::snapshot_file::encode_state;
use super::{Opened, SEQUENCE_FILE, STORE_DIR, StorageError, open};
use crate::raft::{EncodedCommand, Entry, LogId, Vote};

/// Number of offsets per file at which a bit is flipped, and at which the file is truncated.
const FLIP_COUNT: usize = 12;
const CUT_COUNT: usize = 6;

/// The complete contents of a store.
#[derive(Debug, PartialEq)]
struct Content {
    log: String,
    vote: Option<Vote>,
    state: Vec<u8>,
    index: u64,
}

fn log_id(index: u64) -> LogId {
    LogId::new(openraft::CommittedLeaderId::new(1, 1), index)
}

fn entry(index: u64) -> Entry {
    let payload = if index < 6 {
        EntryPayload::Blank
    } else {
        let text = format!("\"{}\"", "x".repeat(7_000));
        let command: EncodedCommand = serde_json::from_str(&text).unwrap();
        EntryPayload::Normal(command)
    };
    Entry { log_id: log_id(index), payload }
}

/// Creates a store with a partly purged log, a vote and a snapshot.
async fn fill(state_dir: &Path) {
    let Opened { mut log, mut machine, writer_thread } = open(state_dir).unwrap();
    let entries: Vec<Entry> = (0..12).map(entry).collect();
    log.blocking_append(entries.clone()).await.unwrap();
    log.save_vote(&Vote::new(3, 1)).await.unwrap();
    machine.apply(entries[..6].to_vec()).await.unwrap();
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    log.purge(log_id(3)).await.unwrap();
    drop(log);
    writer_thread.join().unwrap();
}

async fn content(state_dir: &Path) -> Result<Content, StorageError> {
    let Opened { mut log, machine, writer_thread } = open(state_dir)?;
    let entries = log.try_get_log_entries(0..).await.expect("all of it was read before");
    let vote = log.read_vote().await.expect("all of it was read before");
    let snapshot = machine.published().snapshot.borrow().clone();
    let history = machine.published().history.read();
    drop(log);
    writer_thread.join().unwrap();
    let log = serde_json::to_string(&entries).unwrap();
    let state = encode_state(&snapshot.state, &history)?;
    Ok(Content { log, vote, state, index: snapshot.index })
}

fn copy_of(state_dir: &Path) -> TempDir {
    let copy = TempDir::new().unwrap();
    let status = Command::new("cp").arg("-a").arg(state_dir.join(".")).arg(copy.path()).status();
    assert!(status.unwrap().success());
    copy
}

/// Lists the files of a store, relative to its state directory.
fn files(state_dir: &Path) -> Vec<PathBuf> {
    let mut folders = vec![PathBuf::from(STORE_DIR)];
    let mut files = vec![PathBuf::from(SEQUENCE_FILE)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(state_dir.join(&folder)).unwrap() {
            let path = folder.join(entry.unwrap().file_name());
            if state_dir.join(&path).is_dir() { folders.push(path) } else { files.push(path) }
        }
    }
    files
}

#[tokio::test]
async fn corruption_of_any_file_is_detected_or_harmless() {
    let original = TempDir::new().unwrap();
    fill(original.path()).await;
    let before = content(copy_of(original.path()).path()).await.unwrap();
    assert_eq!(before.index, 5);
    let files = files(original.path());
    assert!(
        files.len() >= 4,
        "database, its settings, a snapshot, the count of flushes: {files:?}"
    );
    let mut noticed_count = 0;
    for file in &files {
        let bytes = fs::read(original.path().join(file)).unwrap();
        // Zero bytes are unused space.
        let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        let flips =
            (0..FLIP_COUNT).filter_map(|n| used.get(n * used.len() / FLIP_COUNT)).map(|at| {
                let mut damaged = bytes.clone();
                damaged[*at] ^= 1 << (at % 8);
                (format!("a bit flipped at {at}"), damaged)
            });
        let cuts = (0..CUT_COUNT).filter_map(|n| used.get(n * used.len() / CUT_COUNT)).map(|at| {
            let damaged = bytes[..*at].to_vec();
            (format!("cut at {at}"), damaged)
        });
        for (damage, damaged) in flips.chain(cuts) {
            let copy = copy_of(original.path());
            fs::write(copy.path().join(file), damaged).unwrap();
            let damage = format!("{}, {damage} of {}", file.display(), bytes.len());
            match content(copy.path()).await {
                Ok(after) => assert!(after == before, "{damage}: something else is read"),
                Err(StorageError::Corrupt(_)) => noticed_count += 1,
                Err(other) => panic!("{damage}: it is not called damaged: {other}"),
            }
        }
    }
    assert!(noticed_count > FLIP_COUNT, "noticed {noticed_count}");
}
