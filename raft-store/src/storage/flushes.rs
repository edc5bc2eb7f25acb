//! Tracks which log entries have not been flushed to this node's disk yet.
//!
//! A leader writes an entry and replicates it in parallel. openraft counts the leader's own copy immediately, so the
//! steps that depend on that copy wait here for the flush:
//!
//! ```text
//! append ─┬─► disk ─────────────► flushed ─┬─► apply ─► respond
//!         └─► others ─► their disks ───────┴─► others learn that it is committed
//! ```
//!
//! Invariant: until an entry is on this node's disk, this node neither applies it nor reports it as committed.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use tokio::sync::watch;

/// The appends that are waiting to be flushed. Clones share the same queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flushes(Arc<watch::Sender<Awaited>>);

#[derive(Debug, Default)]
struct Awaited {
    /// In flush order.
    appends: VecDeque<Append>,
    /// Total size of `appends`, in bytes.
    bytes: usize,
    /// A flush has failed, so nothing more will be flushed.
    has_failed: bool,
}

#[derive(Debug)]
struct Append {
    first_index: u64,
    bytes: usize,
}

impl Flushes {
    /// Registers an append that starts at `first_index` and is about to be written.
    pub(super) fn begin(&self, first_index: u64, bytes: usize) {
        self.0.send_if_modified(|awaited| {
            awaited.appends.push_back(Append { first_index, bytes });
            awaited.bytes += bytes;
            // No waiter needs to be woken for a new append.
            false
        });
    }

    /// Completes the oldest append, which was either flushed or failed.
    pub(super) fn end(&self, is_flushed: bool) {
        self.0.send_modify(|awaited| {
            awaited.has_failed |= !is_flushed;
            let ended = awaited.appends.pop_front().map_or(0, |append| append.bytes);
            awaited.bytes -= ended;
        });
    }

    /// The number of bytes that are waiting to be flushed.
    pub(super) fn bytes(&self) -> usize {
        self.0.borrow().bytes
    }

    /// Whether a flush has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.0.borrow().has_failed
    }

    /// Waits until a flush fails. openraft does not learn of that on a leader, because it has already counted the entry.
    pub(crate) async fn failed(&self) {
        // `self` holds the sender, so the channel cannot be closed.
        drop(self.0.subscribe().wait_for(|awaited| awaited.has_failed).await);
    }

    /// Waits until all previously appended entries up to `index` are on disk.
    ///
    /// # Errors
    /// The disk has failed.
    pub(crate) async fn reached(&self, index: u64) -> io::Result<()> {
        let is_there = |awaited: &Awaited| {
            awaited.has_failed || awaited.appends.iter().all(|append| append.first_index > index)
        };
        let mut awaited = self.0.subscribe();
        // `self` holds the sender, so the channel cannot be closed.
        match awaited.wait_for(is_there).await {
            Ok(awaited) if !awaited.has_failed => Ok(()),
            _ => Err(io::Error::other("the store is no longer writable")),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::task::Poll;

    use super::*;

    /// Whether entry `index` was flushed, or `None` if the flush is still pending.
    async fn reached(flushes: &Flushes, index: u64) -> Option<bool> {
        let mut reached = pin!(flushes.reached(index));
        poll_fn(|context| match reached.as_mut().poll(context) {
            Poll::Ready(reached) => Poll::Ready(Some(reached.is_ok())),
            Poll::Pending => Poll::Ready(None),
        })
        .await
    }

    #[tokio::test]
    async fn waiting_for_an_entry_ends_when_its_append_is_flushed() {
        let flushes = Flushes::default();
        assert_eq!(reached(&flushes, 9).await, Some(true));
        flushes.begin(4, 10);
        flushes.begin(6, 20);
        assert_eq!(flushes.bytes(), 30);
        assert_eq!(reached(&flushes, 3).await, Some(true));
        assert_eq!(reached(&flushes, 5).await, None);
        flushes.end(true);
        assert_eq!(reached(&flushes, 5).await, Some(true));
        assert_eq!(reached(&flushes, 6).await, None);
        flushes.end(true);
        assert_eq!((reached(&flushes, 6).await, flushes.bytes()), (Some(true), 0));
    }

    #[tokio::test]
    async fn waiting_fails_after_a_flush_error() {
        let flushes = Flushes::default();
        flushes.begin(1, 0);
        flushes.end(false);
        assert_eq!(reached(&flushes, 1).await, Some(false));
    }

    #[tokio::test]
    async fn only_a_failed_flush_ends_the_wait_for_a_failure() {
        let flushes = Flushes::default();
        let mut failed = pin!(flushes.failed());
        for is_flushed in [true, false] {
            flushes.begin(1, 1);
            flushes.end(is_flushed);
            let has_ended = poll_fn(|cx| Poll::Ready(failed.as_mut().poll(cx).is_ready())).await;
            assert_eq!([has_ended, flushes.has_failed()], [!is_flushed; 2]);
        }
    }
}
