//! Hands `PURGE` requests from the workers to the control plane, which can reach the other nodes. After a reload, the
//! control plane is in the new process, whose cache also needs the invalidations of the old one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use ballast_model::cache::PurgeRequest;
use tokio::sync::{Mutex, Notify, mpsc, oneshot};

/// Plugins purge many URLs for one change, often without waiting for the responses.
const WAITING_MAX_COUNT: usize = 1_024;
/// With this many invalidated URLs, a cache is purged as a whole.
const URL_MAX_COUNT: usize = 10_000;

/// Invalidated URLs by cache.
type Urls = BTreeMap<String, BTreeSet<String>>;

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
    is_handing_over: AtomicBool,
    invalidated: std::sync::Mutex<Urls>,
    added: Notify,
}

impl PurgeQueue {
    /// Waits for the next purge. Cancel safe.
    pub async fn next(&self) -> Option<PeerPurge> {
        let mut receiver = self.receiver.lock().await;
        loop {
            if let Some((cache, urls)) = self.invalidated().pop_first() {
                let mut request = PurgeRequest::default();
                request.all = urls.len() >= URL_MAX_COUNT;
                request.urls.extend(urls.into_iter().filter(|_| !request.all));
                return Some(PeerPurge {
                    caches: vec![cache],
                    request,
                    all_nodes: false,
                    result: oneshot::channel().0,
                });
            }
            tokio::select! {
                biased;
                () = self.added.notified() => {}
                purge = receiver.recv() => return purge,
            }
        }
    }

    /// Waits up to `limit` until the new process has applied everything that is queued.
    pub async fn flush(&self, limit: Duration) {
        if let Some(last) = self.push(Vec::new(), PurgeRequest::default(), false) {
            let _dropped = tokio::time::timeout(limit, last).await;
        }
    }

    /// Queues an unfinished purge again. If the queue is full, its request fails.
    pub fn put_back(&self, purge: PeerPurge) {
        let _queued = self.sender.try_send(purge);
    }

    /// While this is set, the URLs that unsafe requests invalidate are queued too.
    pub fn set_handing_over(&self, is_set: bool) {
        self.is_handing_over.store(is_set, SeqCst);
    }

    pub(super) fn is_handing_over(&self) -> bool {
        self.is_handing_over.load(SeqCst)
    }

    pub(super) fn note_invalidation(&self, cache: &str, host: &[u8], target: &[u8]) {
        if self.is_handing_over()
            && let Ok(url) = String::from_utf8([b"http://", host, target].concat())
        {
            let mut invalidated = self.invalidated();
            let urls = invalidated.entry(cache.to_owned()).or_default();
            if urls.len() < URL_MAX_COUNT {
                urls.insert(url);
            }
            self.added.notify_one();
        }
    }

    fn invalidated(&self) -> MutexGuard<'_, Urls> {
        self.invalidated.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if the queue is full.
    pub fn push(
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
        Self {
            sender,
            receiver: Mutex::new(receiver),
            is_handing_over: false.into(),
            invalidated: Urls::new().into(),
            added: Notify::new(),
        }
    }
}
