//! Keeps the active priority group of pools without failback in step with the other nodes, and stores it for restarts.
//!
//! Invariant: a missing or damaged file never keeps the node from starting. The node then learns the active groups
//! from its peers.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ballast_balance::{ActiveMember, MemberKey, Pool, PoolMap, Version};
use ballast_clock::now_ms;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

const FILE_NAME: &str = "active-members.json";
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);
/// Pause before a failed write is repeated.
const RETRY_MS: u64 = 10_000;

/// By pool uid.
type ActiveMembers = BTreeMap<String, ActiveMember>;

#[derive(Serialize, Deserialize)]
struct Stored {
    member: [u8; 16],
    stamp: u64,
    node_id: u64,
}

/// The file in `state_dir`.
pub(super) fn path(state_dir: &Path) -> PathBuf {
    state_dir.join(FILE_NAME)
}

/// Reads the active members that an earlier process stored.
pub(super) fn load(path: &Path) -> ActiveMembers {
    let read = fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    let stored: BTreeMap<String, Stored> = read.unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(path = %path.display(), %error, "cannot read the active members; pools may fail back");
        }
        BTreeMap::new()
    });
    let active = stored.into_iter().map(|(uid, Stored { member, stamp, node_id })| {
        let version = Version { stamp, node_id };
        (uid, ActiveMember { member: MemberKey::from_bytes(member), version })
    });
    active.collect()
}

/// Updates the pools without failback, and the file at `path`, until `stop`.
pub async fn follow(mut pools: watch::Receiver<PoolMap>, path: PathBuf, stop: CancellationToken) {
    let (mut stored, mut retry_at_ms) = (ActiveMembers::new(), 0);
    let mut watched = without_failback(&pools.borrow_and_update());
    loop {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            () = stop.cancelled() => return,
            changed = pools.changed() => match changed {
                Ok(()) => watched = without_failback(&pools.borrow_and_update()),
                Err(_) => return,
            },
            () = tokio::time::sleep(UPDATE_INTERVAL), if !watched.is_empty() => {}
        }
        let active = update(&watched, &stored, retry_at_ms == 0);
        if active == stored || now_ms() < retry_at_ms {
            continue;
        }
        let (file, content) = (path.clone(), active.clone());
        let saved = tokio::task::spawn_blocking(move || save(&file, &content)).await;
        match saved.map_err(io::Error::other).and_then(|saved| saved) {
            Ok(()) => (stored, retry_at_ms) = (active, 0),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "cannot store the active members; pools may fail back after a restart");
                retry_at_ms = now_ms() + RETRY_MS;
            }
        }
    }
}

fn without_failback(pools: &PoolMap) -> Vec<Arc<Pool>> {
    pools.values().filter(|pool| !pool.spec().failback).cloned().collect()
}

fn update(pools: &[Arc<Pool>], before: &ActiveMembers, logs: bool) -> ActiveMembers {
    let active = pools.iter().filter_map(|pool| {
        let active = pool.update_active_member(now_ms())?;
        let is_new = before.get(pool.uid()).is_none_or(|known| known.member != active.member);
        if let Some(member) = pool.active_member().filter(|_| is_new && logs) {
            tracing::info!(
                pool = pool.name(),
                member = &*member.name,
                "priority group of member is active"
            );
        }
        Some((pool.uid().to_owned(), active))
    });
    active.collect()
}

fn save(path: &Path, active: &ActiveMembers) -> io::Result<()> {
    let stored = active.iter().map(|(uid, ActiveMember { member, version })| {
        (uid, Stored { member: member.to_bytes(), stamp: version.stamp, node_id: version.node_id })
    });
    // Two processes share the directory during an upgrade.
    let temporary = path.with_extension(format!("{}.tmp", std::process::id()));
    let mut file = File::create(&temporary)?;
    file.write_all(&serde_json::to_vec(&stored.collect::<BTreeMap<_, _>>())?)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}
