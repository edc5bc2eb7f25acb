use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use axum::Router;
use ballast_model::{
    AnyDraft, CertificateSpec, Command, CommandBody, Draft, Edit, Origin, Outcome, Sealed,
};
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use openraft::{EntryPayload, RaftLogReader};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::identity::{self, testing};
use crate::raft::{EncodedCommand, Entry, LogId};
use crate::storage::{self, Opened};
use crate::{Listen, SnapshotPolicy, Store, StoreConfig};

const PATIENCE: Duration = Duration::from_secs(60);
const CHAIN: &str = "-----BEGIN CERTIFICATE-----\nMAMCAQU=\n-----END CERTIFICATE-----\n";
const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMAMCAQA=\n-----END PRIVATE KEY-----\n";

async fn open(state_dir: &Path) -> Store {
    let config = StoreConfig {
        identity: identity::load(state_dir).unwrap(),
        state_dir: state_dir.to_owned(),
        listen: Listen::Bound(TcpListener::bind("127.0.0.1:0").unwrap()),
        snapshots: SnapshotPolicy::default(),
    };
    Store::open(config, Router::new()).await.unwrap()
}

fn put(chain_pem: String, sealed: &Sealed) -> Command {
    let private_key_sealed = Some(sealed.clone());
    let spec = CertificateSpec { chain_pem, private_key_sealed, ..CertificateSpec::default() };
    let edits = vec![Edit::put(AnyDraft::Certificate(Draft::new("site", spec)), "uid")];
    Command::new(Origin::default(), 1, CommandBody::Edit { edits })
}

/// Appends an entry directly to the log, as earlier versions wrote it. This version would reject it.
async fn append(state_dir: &Path, command: &Command) {
    let Opened { mut log, writer_thread, .. } = storage::open(state_dir).unwrap();
    let last = log.get_log_state().await.unwrap().last_log_id.unwrap();
    let log_id = LogId::new(last.leader_id, last.index + 1);
    let payload = EntryPayload::Normal(EncodedCommand::encode(command).unwrap());
    log.blocking_append(vec![Entry { log_id, payload }]).await.unwrap();
    drop(log);
    writer_thread.join().unwrap();
}

/// Returns the contents of the log and the newest snapshot as text.
async fn stored(state_dir: &Path) -> String {
    let Opened { mut log, machine, writer_thread } = storage::open(state_dir).unwrap();
    let entries = log.try_get_log_entries(0..).await.unwrap();
    let snapshot = machine.published().snapshot.borrow().clone();
    drop(log);
    writer_thread.join().unwrap();
    let (entries, state) =
        (serde_json::to_string(&entries).unwrap(), serde_json::to_string(&snapshot.state).unwrap());
    entries + &state
}

/// Regression test: the entries used to remain until another thousand changes had been made.
#[tokio::test(flavor = "multi_thread")]
async fn entries_that_expose_a_private_key_are_purged_once_it_is_removed() {
    let directory = TempDir::new().unwrap();
    let state_dir = directory.path();
    let sealed = testing::first_node(state_dir).keys().seal(b"key");
    open(state_dir).await.shutdown().await;
    append(state_dir, &put(format!("{CHAIN}{KEY}"), &sealed)).await;
    assert!(stored(state_dir).await.contains("PRIVATE KEY"));

    let store = open(state_dir).await;
    let mut snapshots = store.watch();
    let is_there =
        snapshots.wait_for(|snapshot| snapshot.state.config.certificates.get("site").is_some());
    drop(timeout(PATIENCE, is_there).await.unwrap().unwrap());
    let outcome = store.propose(put(CHAIN.to_owned(), &sealed)).await.unwrap();
    let Outcome::Applied { index, .. } = outcome else { panic!("{outcome:?}") };
    let mut metrics = store.0.raft.metrics();
    let is_purged = metrics.wait_for(|now| now.purged.is_some_and(|last| last.index >= index));
    drop(timeout(PATIENCE, is_purged).await.unwrap().unwrap());
    store.shutdown().await;
    let after = stored(state_dir).await;
    assert!(after.contains("BEGIN CERTIFICATE") && !after.contains("PRIVATE KEY"), "{after}");
}
