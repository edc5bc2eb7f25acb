//! The listening sockets of a worker: opened, shared with another process, closed and opened again.
//!
//! Invariant: a socket that is closed has given away everybody who waited in its queue, unless another
//! process has it too.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, OwnedFd};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use ballast_model::{Protocol, Transport};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::UdpSocket;
use tokio::sync::{Notify, oneshot};

use super::{ACCEPT_PAUSE, Ending, Worker};
use crate::binding::Binding;
use crate::datagram::{DatagramListener, SessionAdmission};
use crate::handler::ConnectionTask;
use crate::listener::{self, ListenSocket};
use crate::moved::MovedSession;
use crate::reconcile::Listener;

/// How long a socket that was replaced waits for the ends of handshakes: packets of theirs may be lost, and are sent
/// again after 1, 3 and 7 s (RFC 6298 §2).
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);

/// Stops the accept loop of one socket.
#[derive(Default)]
pub(crate) struct AcceptStop {
    pub(crate) wake: Notify,
    pub(crate) is_closed: Cell<bool>,
    /// Whether another process was given the socket.
    is_shared: Cell<bool>,
    /// Whether another process goes on with the socket.
    pub(crate) is_handed_over: Cell<bool>,
    /// Whether its sessions or handshakes are not to last, which it stays open for.
    pub(crate) is_dismissed: Cell<bool>,
    /// Whether handshakes that have begun may end.
    finishes_handshakes: Cell<bool>,
    /// Dropped when the socket is closed; whoever waits for it hears of the last one.
    done: RefCell<Option<Rc<oneshot::Sender<()>>>>,
    /// Whoever serves the socket has it, and closes it by ending: the kernel gives clients to it until then.
    socket: RefCell<Option<Weak<dyn AsFd>>>,
}

impl Worker {
    pub(super) fn listen(
        self: &Rc<Self>,
        listener: Listener,
        socket: ListenSocket,
        binding: Arc<Binding>,
        sessions: Vec<MovedSession>,
    ) -> io::Result<()> {
        let (_, address) = listener;
        let stop = Rc::new(AcceptStop::default());
        let task: io::Result<ConnectionTask> = match socket {
            ListenSocket::Stream(socket) => registered(socket).map(|socket| {
                let socket = Rc::new(socket);
                stop.socket.replace(Some(Rc::<AsyncFd<TcpListener>>::downgrade(&socket)));
                let (worker, stop) = (Rc::clone(self), Rc::clone(&stop));
                Box::pin(async move { worker.accept(address, socket, &binding, &stop).await }) as _
            }),
            ListenSocket::Datagram(socket) => UdpSocket::from_std(socket).and_then(|socket| {
                let socket = Rc::new(socket);
                stop.socket.replace(Some(Rc::<UdpSocket>::downgrade(&socket)));
                let (shared, context) = (Arc::clone(&self.shared), Rc::clone(&self.context));
                let is_http = binding.is_http;
                let admission = SessionAdmission { binding, shared, context };
                let stop = Rc::clone(&stop);
                let listener =
                    DatagramListener { socket, local: address, admission, sessions, stop };
                match is_http {
                    true => Rc::clone(self.handlers.of(Protocol::Https)).serve_quic(listener),
                    false => Rc::clone(&self.handlers.datagrams).serve(listener),
                }
            }),
        };
        let task = task?;
        self.listeners.borrow_mut().entry(listener).or_default().push(stop);
        drop(tokio::task::spawn_local(task));
        Ok(())
    }

    pub(super) fn close(&self, listener: Listener, ending: Ending, done: oneshot::Sender<()>) {
        // Without a listener, dropping `done` says that there is nothing to wait for.
        let Some(stops) = self.listeners.borrow_mut().remove(&listener) else { return };
        let done = Rc::new(done);
        if listener.0 == Transport::Udp || ending == Ending::AfterHandshakes {
            let mut closing = self.closing.borrow_mut();
            closing.retain(|_, stops| {
                stops.retain(|stop| stop.strong_count() > 0);
                !stops.is_empty()
            });
            closing.entry(listener).or_default().extend(stops.iter().map(Rc::downgrade));
        }
        for stop in stops {
            if listener.0 == Transport::Tcp {
                stop.done.replace(Some(Rc::clone(&done)));
            }
            // One that it was not given is in nobody's hands but ours.
            stop.is_handed_over.set(ending == Ending::HandedOver && stop.is_shared.get());
            stop.finishes_handshakes.set(ending == Ending::AfterHandshakes);
            stop.is_closed.set(true);
            stop.wake.notify_one();
        }
    }

    pub(super) fn reopen(&self, listener: Listener) -> bool {
        if self.listeners.borrow().contains_key(&listener) {
            return true;
        }
        if listener.0 == Transport::Tcp {
            // What is left of it only finishes handshakes.
            return false;
        }
        let stops = self.closing.borrow_mut().remove(&listener).unwrap_or_default();
        let stops: Vec<_> = stops.iter().filter_map(Weak::upgrade).collect();
        if stops.is_empty() {
            return false;
        }
        for stop in &stops {
            stop.is_closed.set(false);
            stop.wake.notify_one();
        }
        self.listeners.borrow_mut().insert(listener, stops);
        true
    }

    /// Ends the sessions of closed listeners, and closes their sockets with them.
    pub(super) fn dismiss(&self, listeners: &[Listener]) {
        let mut closing = self.closing.borrow_mut();
        let stops = listeners.iter().filter_map(|listener| closing.remove(listener)).flatten();
        for stop in stops.filter_map(|stop| stop.upgrade()) {
            stop.is_dismissed.set(true);
            stop.wake.notify_one();
        }
    }

    /// A second descriptor of each socket that is listened on. One that can't be had is left out.
    pub(super) fn share(&self) -> Vec<OwnedFd> {
        let listeners = self.listeners.borrow();
        let mut shared = Vec::new();
        for stop in listeners.values().flatten() {
            let socket = stop.socket.borrow().as_ref().and_then(Weak::upgrade);
            let copy = socket.map(|socket| socket.as_fd().try_clone_to_owned());
            stop.is_shared.set(matches!(copy, Some(Ok(_))));
            match copy {
                Some(Ok(socket)) => shared.push(socket),
                Some(Err(error)) => tracing::error!(%error, "cannot share a listening socket"),
                None => {}
            }
        }
        shared
    }

    /// A second descriptor of each socket of that listener. One that can't be had is left out.
    pub(super) fn sockets(&self, listener: Listener) -> Vec<OwnedFd> {
        let listeners = self.listeners.borrow();
        let stops = listeners.get(&listener).into_iter().flatten();
        let sockets = stops.filter_map(|stop| stop.socket.borrow().as_ref()?.upgrade());
        sockets.filter_map(|socket| socket.as_fd().try_clone_to_owned().ok()).collect()
    }

    async fn accept(
        self: &Rc<Self>,
        address: SocketAddr,
        listener: Rc<AsyncFd<TcpListener>>,
        binding: &Binding,
        stop: &AcceptStop,
    ) {
        let accepting = async {
            loop {
                let accepted = listener.async_io(Interest::READABLE, listener::accept).await;
                if !self.accepted(address, accepted, binding) {
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        };
        // Cancel-safe: a connection is either served or still in the queue.
        tokio::select! {
            biased;
            () = stop.wake.notified() => {}
            () = accepting => {}
        }
        if !stop.is_handed_over.get() {
            self.empty_queue(address, listener.get_ref(), binding);
        }
        if stop.finishes_handshakes.get() {
            // No new client comes here any more, and that is what is waited for.
            drop(stop.done.take());
            self.finish_handshakes(address, &listener, binding, stop).await;
        }
        // Closed before that is told.
        drop(listener);
        drop(stop.done.take());
    }

    /// Serves clients whose handshakes had begun before they were given another listener.
    async fn finish_handshakes(
        self: &Rc<Self>,
        address: SocketAddr,
        listener: &AsyncFd<TcpListener>,
        binding: &Binding,
        stop: &AcceptStop,
    ) {
        let end = tokio::time::sleep(HANDSHAKE_TIME);
        tokio::pin!(end);
        while !stop.is_dismissed.get() {
            // Cancel-safe, as above.
            let accepted = tokio::select! {
                () = stop.wake.notified() => continue,
                () = &mut end => break,
                accepted = listener.async_io(Interest::READABLE, listener::accept) => accepted,
            };
            if !self.accepted(address, accepted, binding) {
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
        self.empty_queue(address, listener.get_ref(), binding);
    }

    /// Serves the clients that are in the queue: they have been told that they are connected. Asks
    /// the kernel each time, not the reactor, which learns of them later.
    fn empty_queue(
        self: &Rc<Self>,
        address: SocketAddr,
        listener: &TcpListener,
        binding: &Binding,
    ) {
        // More are not in it; clients that come meanwhile must not keep it from being closed.
        for _ in 0..=listener::BACKLOG_COUNT {
            match listener::accept(listener) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                accepted => {
                    if !self.accepted(address, accepted, binding) {
                        return;
                    }
                }
            }
        }
    }
}

/// The socket as the reactor knows it: tokio's own listener would have the reactor know each connection
/// at once, too.
#[expect(
    deprecated,
    reason = "a listener's descriptor stays what it is, so the old function is sound"
)]
fn registered(listener: TcpListener) -> io::Result<AsyncFd<TcpListener>> {
    AsyncFd::with_interest(listener, Interest::READABLE)
}
