//! A waker that can be suppressed. The `h2` crate uses it to tell a connection's task that there is data to send.
//!
//! `h2` wakes the task whenever a stream queues a frame, even while that same task is polling the streams and is about
//! to poll `h2` anyway. Without suppression, each response would cause one spurious wakeup.
//!
//! Invariant: wakeups are dropped only between [`SuppressibleWaker::suppress`] and [`SuppressibleWaker::resume`], after
//! which `h2` is polled.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Wake, Waker};

#[derive(Default)]
pub(crate) struct SuppressibleWaker(Option<Arc<Inner>>);

struct Inner {
    task: Waker,
    /// Accessed only by the connection's thread, because no other thread wakes the task.
    is_suppressed: AtomicBool,
}

impl SuppressibleWaker {
    /// Ignores wakeups until `resume` is called.
    pub(crate) fn suppress(&self) {
        if let Some(inner) = &self.0 {
            inner.is_suppressed.store(true, Relaxed);
        }
    }

    /// Forwards wakeups again. Returns the waker with which the task of `cx` must poll `h2`.
    pub(crate) fn resume(&mut self, cx: &Context<'_>) -> Waker {
        let inner = self.0.take().filter(|inner| inner.task.will_wake(cx.waker()));
        let inner = inner.unwrap_or_else(|| {
            let (task, is_suppressed) = (cx.waker().clone(), AtomicBool::default());
            Arc::new(Inner { task, is_suppressed })
        });
        inner.is_suppressed.store(false, Relaxed);
        Waker::from(Arc::clone(self.0.insert(inner)))
    }
}

impl Wake for Inner {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_suppressed.load(Relaxed) {
            self.task.wake_by_ref();
        }
    }
}
