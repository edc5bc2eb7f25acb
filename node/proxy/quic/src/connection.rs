//! One QUIC connection, shared by the task that serves it and by that task's streams.
//!
//! Invariant: streams only queue data. The task sends it with [`Connection::poll_transmit`] after it has polled them, so
//! their data shares packets and system calls.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn_proto::{
    ConnectionError, ConnectionEvent, ConnectionHandle, Dir, EndpointEvent, Event, ReadError,
    StreamEvent, StreamId, Transmit, WriteError,
};
use tokio::time::Sleep;

use crate::amplification::AmplificationLimit;
use crate::endpoint::Endpoint;
use crate::socket::{Datagram, Socket};
use crate::tls::Negotiated;

/// The bounds on response data that is unsent or unacknowledged, in bytes. Within them it is twice the congestion window.
pub(crate) const SEND_WINDOW_MIN_BYTES: u64 = 128 * 1024;
const SEND_WINDOW_MAX_BYTES: u64 = 4 * 1024 * 1024;
/// Most writes to the socket before other tasks have their turn.
const TURN_WRITE_COUNT: usize = 8;
/// How long sending pauses when the socket's buffer is full.
const SOCKET_FULL_PAUSE: Duration = Duration::from_millis(1);

/// Why a connection has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lost {
    /// The client closed it, with this description.
    Closed(String),
    /// The client has not been heard for the idle timeout.
    TimedOut,
    /// The client violated QUIC or failed the TLS handshake.
    Violation(String),
    /// It was closed here.
    Locally,
}

/// Why a stream can't be used any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamError {
    /// The client reset or stopped it.
    Canceled,
    /// The connection has ended.
    Lost,
}

/// A client's connection. Dropping it forgets the connection: later packets get a stateless reset.
pub struct Connection {
    endpoint: Rc<Endpoint>,
    socket: Rc<Socket>,
    handle: ConnectionHandle,
    local: SocketAddr,
    /// Whether it is counted in [`Endpoint::unvalidated_count`].
    is_unvalidated: Cell<bool>,
    state: RefCell<State>,
}

struct State {
    quinn: quinn_proto::Connection,
    task: Option<Waker>,
    streams: BTreeMap<StreamId, Wakers>,
    is_established: bool,
    lost: Option<Lost>,
    stopped_count: u32,
    timer: Pin<Box<Sleep>>,
    /// When the timer fires. It is moved only to an earlier time, because most deadlines are postponed before they pass.
    timer_at: Option<Instant>,
    /// What the socket had no room for.
    unsent: Option<(Transmit, Vec<u8>)>,
    amplification: AmplificationLimit,
}

/// Who waits to read a stream, to write it, and for its cancellation.
#[derive(Default)]
struct Wakers {
    read: Option<Waker>,
    write: Option<Waker>,
    stop: Option<Waker>,
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

fn keep(waker: &mut Option<Waker>, cx: &Context<'_>) {
    if !waker.as_ref().is_some_and(|it| it.will_wake(cx.waker())) {
        *waker = Some(cx.waker().clone());
    }
}

impl Wakers {
    fn wake_all(&mut self) {
        [&mut self.read, &mut self.write, &mut self.stop].into_iter().for_each(wake);
    }
}

impl State {
    /// Wakes the streams that quinn has news for.
    fn dispatch(&mut self) {
        while let Some(event) = self.quinn.poll() {
            match event {
                Event::Stream(StreamEvent::Readable { id }) => {
                    self.streams.entry(id).and_modify(|it| wake(&mut it.read));
                }
                Event::Stream(StreamEvent::Writable { id }) => {
                    self.streams.entry(id).and_modify(|it| wake(&mut it.write));
                }
                Event::Stream(StreamEvent::Stopped { id, error_code }) => {
                    self.stopped_count = self.stopped_count.saturating_add(1);
                    self.streams.entry(id).and_modify(Wakers::wake_all);
                    // RFC 9000 §3.5.
                    let _closed = self.quinn.send_stream(id).reset(error_code);
                }
                Event::Connected => {
                    self.is_established = true;
                    self.streams.values_mut().for_each(Wakers::wake_all);
                }
                Event::ConnectionLost { reason } => self.lose(match reason {
                    ConnectionError::TransportError(error) => Lost::Violation(error.reason),
                    ConnectionError::TimedOut => Lost::TimedOut,
                    other => Lost::Closed(other.to_string()),
                }),
                _ => {}
            }
        }
    }

    fn fit_send_window(&mut self) {
        let window = self.quinn.congestion_state().window().saturating_mul(2);
        self.quinn.set_send_window(window.clamp(SEND_WINDOW_MIN_BYTES, SEND_WINDOW_MAX_BYTES));
    }

    fn lose(&mut self, lost: Lost) {
        self.lost.get_or_insert(lost);
        self.streams.values_mut().for_each(Wakers::wake_all);
    }
}

impl Connection {
    pub(crate) fn new(
        endpoint: &Rc<Endpoint>,
        socket: &Rc<Socket>,
        (handle, quinn): (ConnectionHandle, quinn_proto::Connection),
        first: &Datagram<'_>,
        is_validated: bool,
    ) -> Rc<Self> {
        endpoint.unvalidated_count.update(|count| count + u32::from(!is_validated));
        let connection = Rc::new(Self {
            endpoint: Rc::clone(endpoint),
            socket: Rc::clone(socket),
            handle,
            local: first.local,
            is_unvalidated: Cell::new(!is_validated),
            state: RefCell::new(State {
                quinn,
                task: None,
                streams: BTreeMap::new(),
                is_established: false,
                lost: None,
                stopped_count: 0,
                timer: Box::pin(tokio::time::sleep(Duration::ZERO)),
                timer_at: None,
                unsent: None,
                amplification: AmplificationLimit::new(first.bytes.len()),
            }),
        });
        endpoint.register(handle, Rc::downgrade(&connection));
        connection
    }

    /// Takes a datagram.
    pub(crate) fn take(&self, event: ConnectionEvent) {
        let mut state = self.state.borrow_mut();
        state.quinn.handle_event(event);
        state.dispatch();
        wake(&mut state.task);
    }

    pub(crate) fn wake(&self) {
        wake(&mut self.state.borrow_mut().task);
    }

    pub(crate) fn uses(&self, socket: &Rc<Socket>) -> bool {
        Rc::ptr_eq(&self.socket, socket)
    }

    /// Runs timers and wakes streams. Call it first in each poll of the task.
    pub fn poll_events(&self, cx: &mut Context<'_>) {
        let state = &mut *self.state.borrow_mut();
        keep(&mut state.task, cx);
        if state.timer_at.is_some() && state.timer.as_mut().poll(cx).is_ready() {
            state.timer_at = None;
            state.quinn.handle_timeout(Instant::now());
        }
        state.dispatch();
        if state.is_established {
            self.count_validated();
        }
    }

    /// Sends what is queued. Call it last in each poll of the task.
    pub fn poll_transmit(&self, cx: &mut Context<'_>) {
        let state = &mut *self.state.borrow_mut();
        while let Some(event) = state.quinn.poll_endpoint_events() {
            // The handle stays ours until the drop.
            if event.is_drained() {
                continue;
            }
            self.endpoint.ids.select_address(self.local);
            let answer = self.endpoint.quinn.borrow_mut().handle_event(self.handle, event);
            answer.into_iter().for_each(|event| state.quinn.handle_event(event));
        }
        let now = Instant::now();
        if !self.send(state, now) {
            cx.waker().wake_by_ref();
        }
        state.fit_send_window();
        state.dispatch();
        let retry_at = state.unsent.as_ref().map(|_| now + SOCKET_FULL_PAUSE);
        if let Some(at) = state.quinn.poll_timeout().into_iter().chain(retry_at).min()
            && state.timer_at.is_none_or(|armed| at < armed)
        {
            state.timer_at = Some(at);
            state.timer.as_mut().reset(at.into());
            if state.timer.as_mut().poll(cx).is_ready() {
                cx.waker().wake_by_ref();
            }
        }
    }

    /// Returns false if there is more to send after other tasks have had their turn.
    fn send(&self, state: &mut State, now: Instant) -> bool {
        state.unsent.take_if(|(transmit, bytes)| self.socket.send(transmit, bytes));
        let buffer = &mut *self.endpoint.send_buffer.borrow_mut();
        for _ in 0..TURN_WRITE_COUNT {
            if state.unsent.is_some() {
                return true;
            }
            buffer.clear();
            let is_limited = self.is_unvalidated.get() || state.amplification.is_holding();
            let segment_count = if is_limited { 1 } else { self.socket.segment_max_count() };
            let next = state.quinn.poll_transmit(now, segment_count, buffer);
            let is_admitted = !is_limited
                || state.amplification.admit(
                    next.as_ref(),
                    buffer,
                    &state.quinn.stats(),
                    &self.socket,
                );
            let Some(transmit) = next else { return true };
            if is_admitted && !self.socket.send(&transmit, buffer) {
                state.unsent = Some((transmit, buffer.clone()));
            }
        }
        false
    }

    fn count_validated(&self) {
        if self.is_unvalidated.take() {
            self.endpoint.unvalidated_count.update(|count| count - 1);
        }
    }

    /// Closes the connection with an application error code. Unsent data is discarded.
    pub fn close(&self, code: u32, reason: &'static str) {
        let mut state = self.state.borrow_mut();
        state.quinn.close(Instant::now(), code.into(), Bytes::from_static(reason.as_bytes()));
        state.lose(Lost::Locally);
    }

    /// After the connection was [lost](Self::lost): tells the client why, and repeats that for its packets that are on their
    /// way (RFC 9000 §10.2.1). A stateless reset in their place would hide the reason.
    pub fn poll_closed(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_events(cx);
        self.poll_transmit(cx);
        let State { quinn, lost, .. } = &*self.state.borrow();
        let is_over = quinn.is_drained() || matches!(lost, Some(Lost::Closed(_)));
        if is_over { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Whether the handshake is complete.
    pub fn is_established(&self) -> bool {
        self.state.borrow().is_established
    }

    /// Whether streams may arrive before the handshake is complete.
    pub fn has_early_data(&self) -> bool {
        self.state.borrow().quinn.has_0rtt()
    }

    /// The outcome of the handshake so far.
    pub fn negotiated(&self) -> Negotiated {
        let data = self.state.borrow().quinn.crypto_session().handshake_data();
        data.and_then(|it| it.downcast().ok()).map(|it| *it).unwrap_or_default()
    }

    /// Notes that the handshake has timed out. Returns false if the client's address may be spoofed, so that nothing
    /// should be logged about it.
    pub fn time_out_handshake(&self) -> bool {
        if self.is_unvalidated.get() {
            self.endpoint.node.totals.abandoned_handshakes.fetch_add(1, Relaxed);
        }
        !self.is_unvalidated.get()
    }

    /// Why the connection has ended, if it has.
    pub fn lost(&self) -> Option<Lost> {
        self.state.borrow().lost.clone()
    }

    /// Whether its listener has closed, so that the client should finish and leave.
    pub fn is_unwanted(&self) -> bool {
        self.socket.listener.is_closed()
    }

    /// Whether its socket is needed for something else, so that it must end now.
    pub fn is_dismissed(&self) -> bool {
        self.socket.listener.is_dismissed()
    }

    /// Keeps the connection from timing out while nothing is sent.
    pub fn ping(&self) {
        self.state.borrow_mut().quinn.ping();
    }

    /// How many streams the client has stopped since the last call.
    pub fn take_stopped_count(&self) -> u32 {
        std::mem::take(&mut self.state.borrow_mut().stopped_count)
    }

    /// The streams that are open for sending, or whose data the client has not acknowledged.
    pub fn sending_count(&self) -> usize {
        self.state.borrow_mut().quinn.streams().send_streams()
    }

    /// The next stream that the client has opened. [`release`](Self::release) it when done.
    pub fn accept(&self, direction: Dir) -> Option<StreamId> {
        self.state.borrow_mut().quinn.streams().accept(direction)
    }

    /// Opens a unidirectional stream, if the client allows one.
    pub fn open_unidirectional(&self) -> Option<StreamId> {
        self.state.borrow_mut().quinn.streams().open(Dir::Uni)
    }

    /// The next bytes of a stream; none at its end. Do not call it again after the end or an error.
    pub fn poll_read(
        &self,
        cx: &Context<'_>,
        id: StreamId,
    ) -> Poll<Result<Option<Bytes>, StreamError>> {
        let State { quinn, streams, lost, .. } = &mut *self.state.borrow_mut();
        if lost.is_some() {
            return Poll::Ready(Err(StreamError::Lost));
        }
        let mut stream = quinn.recv_stream(id);
        // Dropping the chunks returns flow control credit.
        match stream.read(true).map(|mut chunks| chunks.next(usize::MAX)) {
            Ok(Ok(chunk)) => Poll::Ready(Ok(chunk.map(|chunk| chunk.bytes))),
            Ok(Err(ReadError::Blocked)) => {
                keep(&mut streams.entry(id).or_default().read, cx);
                Poll::Pending
            }
            Ok(Err(ReadError::Reset(_))) | Err(_) => Poll::Ready(Err(StreamError::Canceled)),
        }
    }

    /// Queues `bytes`, and leaves in it what does not fit yet. Ready when nothing is left.
    pub fn poll_write(
        &self,
        cx: &Context<'_>,
        id: StreamId,
        bytes: &mut Bytes,
    ) -> Poll<Result<(), StreamError>> {
        let State { quinn, streams, lost, .. } = &mut *self.state.borrow_mut();
        if lost.is_some() {
            return Poll::Ready(Err(StreamError::Lost));
        }
        let mut stream = quinn.send_stream(id);
        while !bytes.is_empty() {
            match stream.write_chunks(std::slice::from_mut(bytes)) {
                Ok(_) => {}
                // A full connection window hides that the stream was stopped.
                Err(WriteError::Blocked) if stream.stopped() == Ok(None) => {
                    keep(&mut streams.entry(id).or_default().write, cx);
                    return Poll::Pending;
                }
                Err(_) => return Poll::Ready(Err(StreamError::Canceled)),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Like [`poll_write`](Self::poll_write), for a few bytes that must not wait behind the data of other streams.
    pub fn poll_write_urgent(
        &self,
        cx: &Context<'_>,
        id: StreamId,
        bytes: &mut Bytes,
    ) -> Poll<Result<(), StreamError>> {
        {
            let quinn = &mut self.state.borrow_mut().quinn;
            let _closed = quinn.send_stream(id).set_priority(1);
            quinn.set_send_window(u64::MAX);
        }
        let written = self.poll_write(cx, id, bytes);
        self.state.borrow_mut().fit_send_window();
        written
    }

    /// Ends the sending side after what is queued.
    ///
    /// # Errors
    /// The client has stopped the stream.
    pub fn finish(&self, id: StreamId) -> Result<(), StreamError> {
        self.state.borrow_mut().quinn.send_stream(id).finish().map_err(|_| StreamError::Canceled)
    }

    /// Whether the client wants nothing more from an unfinished stream.
    pub fn is_stopped(&self, id: StreamId) -> bool {
        self.state.borrow_mut().quinn.send_stream(id).stopped() != Ok(None)
    }

    /// Ready when the client wants nothing more from an unfinished stream, or the connection has ended.
    pub fn poll_stopped(&self, cx: &Context<'_>, id: StreamId) -> Poll<()> {
        let State { quinn, streams, lost, .. } = &mut *self.state.borrow_mut();
        if lost.is_some() || quinn.send_stream(id).stopped() != Ok(None) {
            return Poll::Ready(());
        }
        keep(&mut streams.entry(id).or_default().stop, cx);
        Poll::Pending
    }

    /// Ready when the handshake is complete, or the stream is no longer wanted.
    pub fn poll_established(
        &self,
        cx: &Context<'_>,
        id: StreamId,
    ) -> Poll<Result<(), StreamError>> {
        if self.is_established() {
            return Poll::Ready(Ok(()));
        }
        self.poll_stopped(cx, id).map(|()| Err(StreamError::Canceled))
    }

    /// Gives up a stream. With `stop`, the client is asked to send no more; with `reset`, queued data is discarded.
    pub fn release(&self, id: StreamId, stop: Option<u32>, reset: Option<u32>) {
        let state = &mut *self.state.borrow_mut();
        state.streams.remove(&id);
        // An error means that this side has already ended.
        if let Some(code) = stop {
            let _closed = state.quinn.recv_stream(id).stop(code.into());
        }
        if let Some(code) = reset {
            let _closed = state.quinn.send_stream(id).reset(code.into());
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.count_validated();
        self.endpoint.register(self.handle, Weak::new());
        self.endpoint.quinn.borrow_mut().handle_event(self.handle, EndpointEvent::drained());
    }
}
