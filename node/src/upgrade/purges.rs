//! Passes cache purges from the old process to the new one, for requests that end during or after a reload.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use ballast_clock::now_ms;
use ballast_filters::{PeerPurge, Services};
use ballast_model::cache::PurgeRequest;
use ballast_upgrade::channel::{pack, unpack};
use ballast_upgrade::{Channel, ToNew};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// How long the old process waits for its last purges before it exits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than the wait for other nodes.
const RECORD_TIMEOUT: Duration = Duration::from_secs(15);

/// Sends a purge to the new process. Returns it if a response will follow.
pub(super) async fn send(purge: PeerPurge, successor: &Channel) -> Option<PeerPurge> {
    // `flush` queues a purge without caches, and waits until it is dropped.
    purge.caches.first()?;
    let parcel = pack(&(&purge.caches, &purge.request, purge.all_nodes)).ok()?;
    successor.send(&ToNew::Purge, &[parcel.as_fd()]).await.ok()?;
    Some(purge)
}

/// Waits until the new process has responded to all queued purges.
pub(crate) async fn flush(services: &Services) {
    services.purges.flush(FLUSH_TIMEOUT).await;
}

/// Applies a purge of the old process as if a worker had received it. Returns the number of removed responses.
pub(super) async fn receive(services: &Services, parcel: Option<OwnedFd>) -> Result<u64> {
    let (cache, queue) = (Arc::clone(&services.cache), Arc::clone(&services.purges));
    let applied = spawn_blocking(move || {
        let (caches, request, all_nodes): (Vec<String>, PurgeRequest, bool) =
            unpack(parcel.context("the purge is empty")?)?;
        let count: u64 = caches.iter().map(|it| cache.purge(it, &request, now_ms())).sum();
        anyhow::Ok((
            count,
            queue.push(caches, request, all_nodes).context("too many purges are waiting")?,
        ))
    });
    let (count, recorded) = applied.await??;
    Ok(count + timeout(RECORD_TIMEOUT, recorded).await??.map_err(|it| anyhow!(it))?)
}
