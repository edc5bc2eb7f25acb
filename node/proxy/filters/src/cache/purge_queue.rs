//! Hands `PURGE` requests from the workers to the control plane, which can reach the other nodes.

use ballast_model::cache::PurgeRequest;
use tokio::sync::{Mutex, mpsc, oneshot};

/// Plugins purge many URLs for one change, often without waiting for the responses.
const WAITING_MAX_COUNT: usize = 1_024;

/// The number of responses that the other nodes removed, or which nodes failed.
type PeerResult = Result<u64, String>;

/// A purge that this node has performed, and that the control plane must record.
#[derive(Debug)]
pub struct PeerPurge {
    /// The names of the caches.
    pub caches: Vec<String>,
    /// What to remove.
    pub request: PurgeRequest,
    /// Whether the other nodes must perform it too.
    pub all_nodes: bool,
    /// Takes the number of removed responses, or the error. The purge is due even if nobody waits for it.
    pub result: oneshot::Sender<PeerResult>,
}

/// The purges that wait for the control plane.
#[derive(Debug)]
pub struct PurgeQueue {
    sender: mpsc::Sender<PeerPurge>,
    receiver: Mutex<mpsc::Receiver<PeerPurge>>,
}

impl PurgeQueue {
    /// Waits for the next purge. Cancel safe.
    pub async fn next(&self) -> Option<PeerPurge> {
        self.receiver.lock().await.recv().await
    }

    /// Returns `None` if the queue is full.
    pub(super) fn push(
        &self,
        caches: Vec<String>,
        request: PurgeRequest,
        all_nodes: bool,
    ) -> Option<oneshot::Receiver<PeerResult>> {
        let (result, receiver) = oneshot::channel();
        self.sender.try_send(PeerPurge { caches, request, all_nodes, result }).ok()?;
        Some(receiver)
    }
}

impl Default for PurgeQueue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(WAITING_MAX_COUNT);
        Self { sender, receiver: Mutex::new(receiver) }
    }
}
