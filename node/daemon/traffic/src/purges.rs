//! Forwards `PURGE` requests to the other traffic nodes.

use std::sync::Arc;

use ballast_filters::{PeerPurge, PurgeQueue};
use ballast_raft_store::Store;
use futures_util::future::join_all;
use tokio_util::sync::CancellationToken;

/// How many purges are forwarded at once.
const CONCURRENT_COUNT: usize = 16;

/// Runs until `stop`.
pub async fn forward(queue: Arc<PurgeQueue>, store: Store, stop: CancellationToken) {
    let senders: Vec<_> = (0..CONCURRENT_COUNT).map(|_| send(&queue, &store)).collect();
    stop.run_until_cancelled(join_all(senders)).await;
}

async fn send(queue: &PurgeQueue, store: &Store) {
    while let Some(PeerPurge { virtual_server, request, result }) = queue.next().await {
        let outcome = ballast_api::purge_on_peers(store, virtual_server, request).await;
        // The client may have left.
        let _delivered = result.send(outcome);
    }
}
