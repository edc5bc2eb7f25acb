//! Flows of layer 4 as they go along with messages: to this crate they are bytes.
//!
//! Invariant: whatever takes long runs on a thread that may block.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

/// The flows of a node, as they are told of.
pub trait Flows: Send + Sync + 'static {
    /// Whether there can be any. While there can't, nothing is gathered.
    fn are_used(&self) -> bool;

    /// Takes up what is new, for these nodes; returns how much has been taken up since the start. Blocks.
    fn gather(&self, node_ids: &BTreeSet<u64>) -> u64;

    /// Whether there is something to tell to the process `boot` of a node.
    fn has_more(&self, node_id: u64, boot: u64) -> bool;

    /// What the process `boot` of a node is to be told now, at most [`FLOWS_MAX_BYTES`](crate::FLOWS_MAX_BYTES); the same
    /// until it has it. Blocks.
    fn next(&self, node_id: u64, boot: u64) -> Bytes;

    /// Notes that the node has what it was told last; and that it is to be told everything, if `wants_all`.
    fn told(&self, node_id: u64, wants_all: bool);

    /// Whether a node knows what was taken up until `gather` returned `position`.
    fn has_told(&self, node_id: u64, position: u64) -> bool;

    /// Takes in what another node tells the process `boot`. What is not understood is left out and counted. Blocks.
    fn take_in(&self, node_id: u64, boot: u64, told: &[u8]);

    /// Whether that node is to tell everything, because something of it was lost here.
    fn lack_some_of(&self, node_id: u64) -> bool;
}

/// Takes up what is new; none where there can't be any.
pub(crate) async fn gather(flows: Option<&Arc<dyn Flows>>, node_ids: Vec<u64>) -> Option<u64> {
    let flows = Arc::clone(flows.filter(|flows| flows.are_used())?);
    run("collecting flows for sync", move || flows.gather(&node_ids.into_iter().collect())).await
}

/// What the process `boot` of a node is to be told now.
pub(crate) async fn next(flows: Arc<dyn Flows>, node_id: u64, boot: u64) -> Bytes {
    run("sending flows to a peer", move || flows.next(node_id, boot)).await.unwrap_or_default()
}

/// Takes in what another node tells.
pub(crate) async fn take_in(flows: Arc<dyn Flows>, node_id: u64, boot: u64, told: Bytes) {
    run("importing flows from a peer", move || flows.take_in(node_id, boot, &told)).await;
}

async fn run<T: Send + 'static>(
    what: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let done = tokio::task::spawn_blocking(work).await;
    // The runtime ends, or a fault of ours that costs flows and nothing else.
    done.inspect_err(|error| tracing::error!(%error, "{what} failed")).ok()
}
