//! Runs only the Raft store of one node, for a test that kills it thousands of times. A full node takes a second of CPU
//! time to start, and the store is the part that must not lose data.
//!
//! ```text
//!  standard output   has NAME VALUE …     once: the cluster's values, read after a quorum has confirmed them
//!                    wrote VALUE          for each acknowledged write
//!  standard input    COUNT                perform this many more writes
//! ```

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_model::{
    AnyDraft, Command, CommandBody, Draft, Edit, Origin, Outcome, PoolSpec, Resource,
};
use ballast_raft_store::{Listen, OpenError, SnapshotPolicy, Store, StoreConfig, identity};
use ballast_test_support::wait::wait_for_some;
use tokio::io::{AsyncBufReadExt, BufReader};

/// Timeout for the previous process to release the port, and for a quorum.
const LIMIT: Duration = Duration::from_secs(60);
/// Small counts, so that snapshots and log truncation happen all the time.
const SNAPSHOTS: SnapshotPolicy = SnapshotPolicy { every_count: 50, keep_count: 10 };

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let usage = "ballast-store STATE_DIR ADDRESS";
    let state_dir: PathBuf = arguments.next().context(usage)?.into();
    let address: SocketAddr = arguments.next().context(usage)?.parse()?;
    let store = open(&state_dir, address).await?;
    let confirmed = wait_for_some("a majority", LIMIT, async || store.read_barrier().await.ok());
    confirmed.await?;
    let snapshot = store.snapshot();
    let held = snapshot.state.config.pools.iter().filter_map(|pool| {
        let value = value_of(pool)?;
        Some(format!(" {} {value}", pool.name))
    });
    println!("has{}", held.collect::<String>());
    let name = store.node_name().to_owned();
    let written = snapshot.state.config.pools.get(&name);
    let mut value = written.and_then(|pool| value_of(pool)).unwrap_or(0);
    let mut requests = BufReader::new(tokio::io::stdin()).lines();
    while let Some(request) = requests.next_line().await? {
        let mut left: u32 = request.parse()?;
        while left > 0 {
            // An unacknowledged write may still be applied later, so each attempt uses a new value.
            value += 1;
            if let Ok(Outcome::Applied { .. }) = store.propose(write(&name, value)).await {
                println!("wrote {value}");
                left -= 1;
            }
        }
    }
    Ok(())
}

async fn open(state_dir: &std::path::Path, address: SocketAddr) -> Result<Store> {
    wait_for_some("the port", LIMIT, async || {
        let config = StoreConfig {
            identity: identity::load(state_dir).ok()?,
            state_dir: state_dir.to_owned(),
            listen: Listen::Address(address),
            snapshots: SNAPSHOTS,
        };
        match Store::open(config, axum::Router::new()).await {
            Err(OpenError::Listen { .. }) => None,
            opened => Some(opened),
        }
    })
    .await?
    .context("the store does not open")
}

fn value_of(pool: &Resource<PoolSpec>) -> Option<u64> {
    pool.description.parse().ok()
}

fn write(name: &str, value: u64) -> Command {
    let draft = Draft::new(name, PoolSpec::default()).described(value.to_string());
    let edit = Edit::put(AnyDraft::Pool(draft), format!("uid-{name}"));
    let origin = Origin { actor: name.to_owned(), ..Origin::default() };
    let body = CommandBody::Edit { edits: vec![edit] };
    Command { origin, at_ms: 1, idempotency: None, note: None, body }
}
