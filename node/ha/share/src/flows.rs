//! Layer 4 flows that are piggybacked on sync messages. This crate treats them as opaque bytes.
//!
//! Invariant: slow operations run on a blocking thread.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

/// A node's flow table, as flow synchronization uses it.
pub trait Flows: Send + Sync + 'static {
    /// Whether there can be any flows. If not, nothing is collected.
    fn are_used(&self) -> bool;

    /// Collects new changes for these nodes. Returns the position, which is the total collected so far. Blocks.
    fn gather(&self, node_ids: &BTreeSet<u64>) -> u64;

    /// Whether there are updates to send to the process `boot` of a node.
    fn has_more(&self, node_id: u64, boot: u64) -> bool;

    /// The next batch for the process `boot` of a node, at most [`FLOWS_MAX_BYTES`](crate::FLOWS_MAX_BYTES). Returns
    /// the same batch until it is acknowledged. Blocks.
    fn next(&self, node_id: u64, boot: u64) -> Bytes;

    /// Records that the node has acknowledged the last batch. If `wants_all`, it gets a full resync.
    fn told(&self, node_id: u64, wants_all: bool);

    /// Whether a node has acknowledged everything up to the `position` that `gather` returned.
    fn has_told(&self, node_id: u64, position: u64) -> bool;

    /// Imports a batch that another node sent to the process `boot`. Invalid entries are skipped and counted. Blocks.
    fn take_in(&self, node_id: u64, boot: u64, told: &[u8]);

    /// Whether a full resync is needed from that node, because some of its flows were lost here.
    fn needs_resync_from(&self, node_id: u64) -> bool;
}

/// Collects new changes. Returns `None` if there can be no flows.
pub(crate) async fn gather(flows: Option<&Arc<dyn Flows>>, node_ids: Vec<u64>) -> Option<u64> {
    let flows = Arc::clone(flows.filter(|flows| flows.are_used())?);
    run("collecting flows for sync", move || flows.gather(&node_ids.into_iter().collect())).await
}

/// The next batch for the process `boot` of a node.
pub(crate) async fn next(flows: Arc<dyn Flows>, node_id: u64, boot: u64) -> Bytes {
    run("sending flows to a peer", move || flows.next(node_id, boot)).await.unwrap_or_default()
}

/// Imports a batch from another node.
pub(crate) async fn take_in(flows: Arc<dyn Flows>, node_id: u64, boot: u64, told: Bytes) {
    run("importing flows from a peer", move || flows.take_in(node_id, boot, &told)).await;
}

async fn run<T: Send + 'static>(
    what: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let done = tokio::task::spawn_blocking(work).await;
    // The runtime is shutting down, or the task panicked. Either way, only flows are lost.
    done.inspect_err(|error| tracing::error!(%error, "{what} failed")).ok()
}
