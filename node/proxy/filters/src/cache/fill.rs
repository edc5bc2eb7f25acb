//! Receives a body into the cache while clients read it.
//!
//! A task reads from the member at full speed, so a client that is slow or leaves affects nobody else.
//!
//! Invariant: only a complete body is stored, and clients get every event of the member's body either way.

use std::cell::Cell;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ballast_http::{Body, BodyError, BodyEvent, BodySource};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use tokio::task::coop::consume_budget;
use tokio::time::timeout;

use super::content::{Blob, Buffer, Content, Copies};
use super::entry::Entry;
use super::fetch::Fetch;
use super::partition::Charge;
use super::stream::Stream;

/// How often a fill checks that a client reads it. This ends responses that trickle in forever.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(120);
/// How long one reader of a body that does not fit may keep the others waiting.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

type Task = LocalBoxFuture<'static, ()>;

/// A fill in progress. Dropping it before the end discards the response.
pub(super) struct Fill {
    source: Body,
    stream: Arc<Stream>,
    /// `None` once it is decided whether the response is stored.
    pending: Option<(Box<Fetch>, Charge)>,
}

impl Fill {
    /// Takes `body`, unless memory is short. `length` is what the body must have, if that is known.
    pub(super) fn new(
        mut fetch: Box<Fetch>,
        entry: Entry,
        body: &mut Body,
        length: Option<u64>,
    ) -> Option<Self> {
        let (store, partition) = (&fetch.store, &fetch.partition);
        let memory = store.charge_for(partition, &fetch.key, &entry).and_then(|charge| {
            Some((charge, Buffer::new(store, partition, length.unwrap_or(0) as usize)?))
        });
        let Some((charge, buffer)) = memory else {
            fetch.give_up(entry.fetched_ms);
            return None;
        };
        let stream = Stream::new(entry, length, buffer);
        Some(Self { source: body.take(), stream, pending: Some((fetch, charge)) })
    }

    /// Continues in a task, and returns the bytes in `range` for the client.
    pub(super) fn share(mut self, range: Range<u64>, spawn: impl FnOnce(Task) -> bool) -> Body {
        let body = self.stream.read(range).unwrap_or_default();
        // A small body has usually arrived with the head, and needs no task.
        if self.receive().now_or_never().is_some() && self.stream.lock().end.is_some() {
            return body;
        }
        let slot = Rc::new(Cell::new(Some(self)));
        let for_task = Rc::clone(&slot);
        let is_spawned = spawn(Box::pin(async move {
            if let Some(fill) = for_task.take() {
                fill.run().await;
            }
        }));
        if is_spawned {
            return body;
        }
        // The worker has too many tasks. This client drives the fill, so no other client may depend on it.
        let (task, length) = (slot.take().map(|fill| fill.finish().boxed_local()), body.length());
        Body::new(Driven { body, task }, length)
    }

    /// Lets the waiting requests read the body, and receives it.
    pub(super) async fn run(self) {
        if let Some((fetch, _)) = &self.pending {
            fetch.share(&self.stream);
        }
        self.finish().await;
    }

    async fn finish(mut self) {
        let stream = Arc::clone(&self.stream);
        let mut work = pin!(async {
            self.receive().await;
            self.relay().await;
        });
        while timeout(UNREAD_TIMEOUT, &mut work).await.is_err() && stream.lock().reader_count() > 0
        {
        }
    }

    /// Fills the buffer until the response is stored or cannot be. Cancel safe.
    async fn receive(&mut self) {
        while let Some((fetch, _)) = &self.pending {
            let length = self.stream.length;
            // The exchange may end as soon as the client has the last byte, so do not wait for `End`.
            if length == Some(self.stream.lock().received_bytes) {
                return self.store();
            }
            consume_budget().await;
            let max_bytes = length.map_or_else(|| fetch.max_object_bytes(), |it| it as usize);
            let append = |data: &Bytes| {
                self.stream.update(|state| {
                    let fits = state
                        .buffer
                        .as_mut()
                        .is_some_and(|it| it.append(&fetch.store, data, max_bytes));
                    state.received_bytes += if fits { data.len() as u64 } else { 0 };
                    fits
                })
            };
            match self.source.next_event().await {
                Ok(BodyEvent::Data(data)) if append(&data) => {}
                Ok(BodyEvent::End) if length.is_none() => self.store(),
                Ok(_) if length.is_some() => self.discard(Err(BodyError::Incomplete)),
                event => self.discard(event),
            }
        }
    }

    fn store(&mut self) {
        let Some((fetch, charge)) = self.pending.take() else { return };
        let bytes = self.stream.lock().freeze();
        let blob = Blob::new(bytes.len() as u64, Copies { memory: Some(bytes), disk: None });
        let entry = Entry { content: Content::Whole(blob), ..self.stream.entry.clone() };
        fetch.insert(Arc::new(entry), charge, None);
        self.pass_on(Ok(BodyEvent::End));
    }

    /// Stops storing because of `event`, which is an error, trailers, or data that does not fit.
    fn discard(&mut self, event: Result<BodyEvent, BodyError>) {
        if let Some((mut fetch, _)) = self.pending.take().filter(|_| event.is_ok()) {
            fetch.give_up(self.stream.entry.fetched_ms);
        }
        self.stream.lock().is_closed = true;
        self.pass_on(event);
    }

    /// Passes the rest of a body that is not stored to the clients that have begun to read it.
    async fn relay(&mut self) {
        let window_bytes = match &*self.stream.lock() {
            state if state.reader_count() > 1 => state.received_bytes as usize,
            _ => 0,
        };
        while self.stream.lock().end.is_none() {
            consume_budget().await;
            let room = poll_fn(|cx| self.stream.lock().poll_room(cx, window_bytes));
            match timeout(STALL_TIMEOUT, room).await {
                Ok(true) => {
                    let event = self.source.next_event().await;
                    self.pass_on(event);
                }
                Ok(false) => return,
                Err(_) => self.stream.lock().drop_stalled_readers(),
            }
        }
    }

    fn pass_on(&self, event: Result<BodyEvent, BodyError>) {
        self.stream.update(|state| {
            state.freeze();
            match event {
                Ok(BodyEvent::Data(data)) => state.push(data),
                Ok(BodyEvent::Trailers(trailers)) => state.trailers = Some(trailers),
                Ok(BodyEvent::End) => state.end = Some(Ok(())),
                Err(error) => state.end = Some(Err(error)),
            }
        });
    }
}

impl Drop for Fill {
    fn drop(&mut self) {
        if self.stream.lock().end.is_none() {
            self.discard(Err(BodyError::Incomplete));
        }
    }
}

/// A body that polls the fill that it reads from.
struct Driven {
    body: Body,
    task: Option<Task>,
}

impl BodySource for Driven {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        self.task.take_if(|task| task.as_mut().poll(cx).is_ready());
        self.body.poll_event(cx)
    }
}
