//! Whether this node knows of every purge. The control plane renews the lease each time it has asked the other nodes.
//!
//! Invariant: without a lease, only a response that was fetched in the last few seconds is served without revalidation.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

/// How long a response is served without a lease, in ms. This still shields members from requests for popular URLs.
const UNCONFIRMED_MS: u64 = 5_000;
/// How long requests wait for a renewal after the first of them has found the lease expired, in ms.
const WAIT_MAX_MS: u64 = 2_500;
const NOBODY_WAITS_YET: u64 = u64::MAX;

/// The time for which stored responses may be served. All times are in ms since the Unix epoch.
#[derive(Debug)]
pub struct PurgeLease {
    until_ms: AtomicU64,
    trusted_since_ms: AtomicU64,
    waits_until_ms: AtomicU64,
    changed: Notify,
}

impl PurgeLease {
    pub(super) fn new(until_ms: u64) -> Self {
        Self {
            until_ms: until_ms.into(),
            trusted_since_ms: 0.into(),
            waits_until_ms: NOBODY_WAITS_YET.into(),
            changed: Notify::new(),
        }
    }

    /// Extends the lease. Responses that were fetched before `trusted_since_ms` must still be revalidated.
    pub fn renew(&self, until_ms: u64, trusted_since_ms: u64) {
        self.trusted_since_ms.store(trusted_since_ms, SeqCst);
        self.until_ms.store(until_ms, SeqCst);
        self.waits_until_ms.store(NOBODY_WAITS_YET, SeqCst);
        self.changed.notify_waiters();
    }

    /// Announces that no renewal is coming, so that requests do not wait for one. The lease ends by `until_ms`.
    pub fn abandon(&self, until_ms: u64) {
        self.waits_until_ms.store(0, SeqCst);
        self.until_ms.fetch_min(until_ms, SeqCst);
        self.changed.notify_waiters();
    }

    /// Responses that were fetched before this time must be revalidated. It is 0 while no purge can have been missed.
    pub fn trusted_since_ms(&self, now_ms: u64) -> u64 {
        match now_ms < self.until_ms.load(SeqCst) {
            true => self.trusted_since_ms.load(SeqCst),
            false => now_ms.saturating_sub(UNCONFIRMED_MS),
        }
    }

    /// Waits briefly if the node has just started or has been frozen.
    pub(super) async fn wait(&self, now_ms: u64) {
        let changed = self.changed.notified();
        if now_ms < self.until_ms.load(SeqCst) {
            return;
        }
        let until_ms = self.waits_until_ms.fetch_min(now_ms + WAIT_MAX_MS, SeqCst);
        let wait_ms = until_ms.saturating_sub(now_ms).min(WAIT_MAX_MS);
        if wait_ms > 0 {
            let _renewed = timeout(Duration::from_millis(wait_ms), changed).await;
        }
    }
}
