//! A bounded queue that presents a codec's body to filters as a [`Body`].
//!
//! Invariant: nothing is read from the codec before a filter wants it, and the queue holds at most [`QUEUE_MAX_BYTES`]
//! plus one event.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use ballast_http::{Body, BodyError, BodyEvent, BodySource, Bytes};

use crate::codec::endpoint::{BodyReader, Peek, TransferError};
use crate::io::buffer::BUFFER_BYTES;

/// How much may be queued, in bytes.
const QUEUE_MAX_BYTES: usize = 2 * BUFFER_BYTES;
/// What an event counts in addition to its content, in bytes.
const EVENT_BYTES: usize = 128;

#[derive(Default)]
struct Queue {
    events: VecDeque<BodyEvent>,
    bytes: usize,
    /// Whether the receiver wants the body.
    is_started: bool,
    /// Whether one side has been dropped.
    is_closed: bool,
    has_ended: bool,
    receiver: Option<Waker>,
    sender: Option<Waker>,
}

fn cost_bytes(event: &BodyEvent) -> usize {
    EVENT_BYTES + if let BodyEvent::Data(data) = event { data.len() } else { 0 }
}

/// Creates a queue. If the sender is dropped before the end, the body fails.
pub(super) fn channel(length: Option<u64>) -> (Sender, Body) {
    let queue = Rc::<RefCell<Queue>>::default();
    (Sender(Rc::clone(&queue)), Body::new(Receiver(queue), length))
}

struct Receiver(Rc<RefCell<Queue>>);

impl BodySource for Receiver {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        let queue = &mut *self.0.borrow_mut();
        queue.is_started = true;
        if let Some(sender) = queue.sender.take() {
            sender.wake();
        }
        if let Some(event) = queue.events.pop_front() {
            queue.bytes -= cost_bytes(&event);
            return Poll::Ready(Ok(event));
        }
        if queue.is_closed {
            return Poll::Ready(Err(BodyError::Incomplete));
        }
        queue.receiver = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let queue = &mut *self.0.borrow_mut();
        queue.is_closed = true;
        queue.events.clear();
        if let Some(sender) = queue.sender.take() {
            sender.wake();
        }
    }
}

/// The codec's end of the queue.
pub(super) struct Sender(Rc<RefCell<Queue>>);

impl Sender {
    /// Lets the queue fill before the receiver has asked.
    pub(super) fn start(&self) {
        self.0.borrow_mut().is_started = true;
    }

    /// Waits for room. Returns false if the receiver has been dropped.
    pub(super) fn poll_ready(&self, cx: &Context<'_>) -> Poll<bool> {
        let queue = &mut *self.0.borrow_mut();
        if queue.is_closed || (queue.is_started && queue.bytes < QUEUE_MAX_BYTES) {
            return Poll::Ready(!queue.is_closed);
        }
        queue.sender = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Queues an event. A receiver in the `current` task is not woken, so the caller must poll it again.
    pub(super) fn send(&self, current: &Waker, event: BodyEvent) {
        let queue = &mut *self.0.borrow_mut();
        queue.bytes += cost_bytes(&event);
        queue.has_ended |= event == BodyEvent::End;
        queue.events.push_back(event);
        if let Some(receiver) = queue.receiver.take().filter(|it| !it.will_wake(current)) {
            receiver.wake();
        }
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        let queue = &mut *self.0.borrow_mut();
        queue.is_closed = true;
        if let Some(receiver) = queue.receiver.take() {
            receiver.wake();
        }
    }
}

/// Fills a queue from a codec.
#[derive(Clone)]
pub(super) struct Feed {
    sender: Rc<Sender>,
    is_done: bool,
    is_starved: bool,
    has_moved: bool,
}

impl Feed {
    /// A feed, and the body that it fills.
    pub(super) fn new(length: Option<u64>) -> (Self, Body) {
        let (sender, body) = channel(length);
        (
            Self { sender: Rc::new(sender), is_done: false, is_starved: false, has_moved: false },
            body.into_passthrough(),
        )
    }

    pub(super) fn start(&self) {
        self.sender.start();
    }

    /// Whether the codec is no longer needed: its body has ended, or the filters have dropped it.
    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }

    /// Whether a filter still waits for the end of the body, from this feed or a clone of it.
    pub(super) fn is_awaited(&self) -> bool {
        let queue = self.sender.0.borrow();
        !queue.is_closed && !queue.has_ended
    }

    /// Whether the filters want more, and the codec has nothing.
    pub(super) fn is_starved(&self) -> bool {
        self.is_starved
    }

    /// Whether anything has moved since the last call.
    pub(super) fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_moved)
    }

    /// Moves events from `source` until it has none or the queue is full. Returns whether any moved.
    pub(super) fn pump(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodyReader,
    ) -> Result<bool, TransferError> {
        let mut has_moved = false;
        self.is_starved = false;
        while !self.is_done {
            let Poll::Ready(is_wanted) = self.sender.poll_ready(cx) else { break };
            match source.peek(cx)? {
                Peek::Data { bytes, .. } => {
                    let count = bytes.len().min(BUFFER_BYTES);
                    if is_wanted {
                        self.sender.send(
                            cx.waker(),
                            BodyEvent::Data(Bytes::copy_from_slice(&bytes[..count])),
                        );
                    }
                    source.consume(count);
                }
                Peek::End => {
                    if let Some(trailers) = source.take_trailers() {
                        self.sender.send(cx.waker(), BodyEvent::Trailers(trailers));
                    }
                    self.sender.send(cx.waker(), BodyEvent::End);
                    self.is_done = true;
                }
                // An unwanted body is discarded only as far as it has arrived. If that is all of it, the connection
                // can be reused.
                Peek::Empty if !is_wanted => self.is_done = true,
                Peek::Empty => {
                    self.is_starved = source.poll_fill(cx)?.is_pending();
                    if self.is_starved {
                        break;
                    }
                }
            }
            has_moved = true;
        }
        self.has_moved |= has_moved;
        Ok(has_moved)
    }
}
