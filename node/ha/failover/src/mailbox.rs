//! A bounded queue of messages to the VRRP thread.
//!
//! The standard library's channel spins while a send is in progress. A real-time thread that has preempted the sender would
//! spin until the kernel throttles it, which takes about a second, and the standby would take over.
//!
//! Invariant: [`Receiver::try_recv`] never waits for the sender.

use std::collections::VecDeque;
use std::sync::mpsc::{RecvTimeoutError, TryRecvError};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

/// The sending side. After each send, its owner must wake the receiving thread.
pub(crate) struct Sender<T>(Arc<Shared<T>>);

/// The receiving side.
pub(crate) struct Receiver<T>(Arc<Shared<T>>);

struct Shared<T> {
    queue: Mutex<Queue<T>>,
    changed: Condvar,
    max_count: usize,
}

struct Queue<T> {
    messages: VecDeque<T>,
    /// Whether either side has been dropped.
    is_closed: bool,
}

/// Creates a queue that holds up to `max_count` messages.
pub(crate) fn new<T>(max_count: usize) -> (Sender<T>, Receiver<T>) {
    let queue = Queue { messages: VecDeque::with_capacity(max_count), is_closed: false };
    let shared = Arc::new(Shared { queue: Mutex::new(queue), changed: Condvar::new(), max_count });
    (Sender(Arc::clone(&shared)), Receiver(shared))
}

impl<T> Sender<T> {
    /// Queues a message. Returns it if the queue is full or has no receiver.
    pub(crate) fn try_send(&self, message: T) -> Result<(), T> {
        let mut queue = self.0.lock();
        if queue.is_closed || queue.messages.len() >= self.0.max_count {
            return Err(message);
        }
        queue.messages.push_back(message);
        drop(queue);
        self.0.changed.notify_one();
        Ok(())
    }
}

impl<T> Receiver<T> {
    /// Takes the next message. The queue counts as empty while a send is in progress.
    pub(crate) fn try_recv(&self) -> Result<T, TryRecvError> {
        let mut queue = match self.0.queue.try_lock() {
            Ok(queue) => queue,
            Err(TryLockError::Poisoned(error)) => error.into_inner(),
            Err(TryLockError::WouldBlock) => return Err(TryRecvError::Empty),
        };
        let error = if queue.is_closed { TryRecvError::Disconnected } else { TryRecvError::Empty };
        queue.messages.pop_front().ok_or(error)
    }

    /// Sleeps until there is a message, for at most `timeout`.
    pub(crate) fn recv_timeout(&self, timeout: Duration) -> Result<T, RecvTimeoutError> {
        let is_idle = |queue: &mut Queue<T>| queue.messages.is_empty() && !queue.is_closed;
        let waited = self.0.changed.wait_timeout_while(self.0.lock(), timeout, is_idle);
        let (mut queue, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let error = if queue.is_closed {
            RecvTimeoutError::Disconnected
        } else {
            RecvTimeoutError::Timeout
        };
        queue.messages.pop_front().ok_or(error)
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.lock().is_closed = true;
        self.0.changed.notify_one();
    }
}

impl<T> Drop for Receiver<T> {
    /// Drops the queued messages, so that nobody keeps waiting for a reply to one.
    fn drop(&mut self) {
        let mut queue = self.0.lock();
        queue.is_closed = true;
        queue.messages.clear();
    }
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, Queue<T>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_receiver_does_not_wait_for_a_send_in_progress() {
        let (sender, receiver) = new(1);
        sender.try_send(1).unwrap();
        let sending = sender.0.lock();
        assert_eq!(receiver.try_recv(), Err(TryRecvError::Empty));
        drop(sending);
        assert_eq!(receiver.try_recv(), Ok(1));
    }

    #[test]
    fn messages_are_bounded_and_outlive_the_sender() {
        let (sender, receiver) = new(2);
        assert_eq!(receiver.recv_timeout(Duration::ZERO), Err(RecvTimeoutError::Timeout));
        assert_eq!([1, 2, 3].map(|it| sender.try_send(it)), [Ok(()), Ok(()), Err(3)]);
        drop(sender);
        assert_eq!(receiver.try_recv(), Ok(1));
        assert_eq!(receiver.recv_timeout(Duration::ZERO), Ok(2));
        assert_eq!(receiver.try_recv(), Err(TryRecvError::Disconnected));
    }

    #[test]
    fn a_dropped_receiver_releases_its_messages_and_refuses_more() {
        let ((sender, receiver), message) = (new(2), Arc::new(()));
        sender.try_send(Arc::clone(&message)).unwrap();
        drop(receiver);
        assert_eq!(Arc::strong_count(&message), 1);
        assert!(sender.try_send(message).is_err());
    }
}
