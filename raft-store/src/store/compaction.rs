//! Compacts the log by size. openraft triggers snapshots and purges only by entry count, which is not enough for large
//! changes, because sled keeps nearly all stored data in memory.
//!
//! Earlier versions stored some private keys unencrypted. When such a key is removed, all earlier entries are purged
//! immediately, because anyone who copies the disk could still read the key from them.
//!
//! Invariant: only entries that a snapshot covers are purged. A node that lacks them receives the snapshot, which is no
//! larger than the entries that it would otherwise have read.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::{METRICS_PAUSE, Store};
use crate::raft::LogId;
use crate::storage::log::SharedSizes;

/// Total size of new entries that triggers a snapshot, in bytes.
const SNAPSHOT_EVERY_BYTES: u64 = 16 * 1024 * 1024;
/// Delay before that snapshot, because every node is busy applying a large change right after it.
const SNAPSHOT_DELAY: Duration = Duration::from_secs(3);
/// Bytes of entries kept before a snapshot, so that a node can catch up from the log after a short outage.
const KEEP_BYTES: u64 = 8 * 1024 * 1024;

impl Store {
    /// Triggers snapshots and purges as the log grows, until the store stops.
    pub(super) async fn compact_log(self, sizes: SharedSizes) {
        let mut metrics = self.0.raft.metrics();
        let (mut asked, mut told) = (0, 0);
        let mut snapshot_at: Option<Instant> = None;
        loop {
            let (covered, purged, applied) = {
                let now = metrics.borrow_and_update();
                let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
                (index(now.snapshot), index(now.purged), index(now.last_applied))
            };
            let exposed_until = self.0.published.exposed_until.load(Ordering::Relaxed);
            let (is_long, surplus) = {
                let sizes = sizes.lock();
                let is_long = sizes.between(covered, applied) > SNAPSHOT_EVERY_BYTES;
                (is_long, sizes.last_purgeable(covered, KEEP_BYTES))
            };
            let now = Instant::now();
            snapshot_at = is_long.then(|| snapshot_at.unwrap_or(now + SNAPSHOT_DELAY));
            let is_late = snapshot_at.is_some_and(|at| at <= now);
            let surplus = surplus.max((exposed_until <= covered).then_some(exposed_until));
            if exposed_until > told && purged >= exposed_until {
                told = exposed_until;
                tracing::warn!(
                    "purged an exposed private key from this node's log and snapshots; disk \
                     copies and freed disk blocks may still contain it"
                );
            }
            // The trigger is ignored while a snapshot is being built. An error means that Raft has stopped.
            if is_late || exposed_until > covered {
                snapshot_at = None;
                if self.0.raft.trigger().snapshot().await.is_err() {
                    return;
                }
            }
            if let Some(last) = surplus.filter(|last| *last > purged.max(asked)) {
                // Request each purge only once. It can be delayed while other nodes are reading these entries.
                asked = last;
                if self.0.raft.trigger().purge_log(last).await.is_err() {
                    return;
                }
            }
            sleep(METRICS_PAUSE).await;
            let is_time = async {
                match snapshot_at {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() { return },
                () = is_time => {}
                () = self.0.stop.cancelled() => return,
            }
        }
    }
}

#[cfg(test)]
mod tests;
