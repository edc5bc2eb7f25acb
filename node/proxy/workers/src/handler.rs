//! The seam between the workers and the protocols: who accepts hands a [`Connection`] to whom.
//!
//! ```text
//! Handlers: one factory for each protocol ── build, on each worker ──► WorkerHandlers ── serve ──► tasks
//! ```
//!
//! Invariant: a handler and its connections live and die on one worker's thread.

use std::cell::Cell;
use std::fmt;
use std::future::Future;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use ballast_model::Protocol;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::{Admission, PressureLevel, VirtualServer};

use crate::clock::Clock;
use crate::connections::{ConnectionGuard, Connections};
use crate::datagram::{DatagramFactory, DatagramHandler, DatagramListener, NoDatagrams};
use crate::stream::ClientStream;

/// A task of a connection.
pub type ConnectionTask = Pin<Box<dyn Future<Output = ()>>>;

/// A client connection that was just accepted.
#[derive(Debug)]
pub struct Connection {
    /// The socket; `TCP_NODELAY` is set.
    pub stream: ClientStream,
    /// The client; as announced where the PROXY protocol told.
    pub peer: SocketAddr,
    /// The address and port that the client connected to, also as the PROXY protocol tells. For
    /// protocols other than HTTP the address is unspecified where the virtual server listens on every
    /// address.
    pub local: SocketAddr,
    /// The virtual server as it was then: the slot may be empty by the time that the connection is
    /// served.
    pub server: Arc<VirtualServer>,
    /// Its slot: load the present content for every request. Drop it last: it counts the connection
    /// as open.
    pub admission: Admission,
    /// Holds the deadline and tells when to end; the connection counts as open until this is dropped.
    pub guard: ConnectionGuard,
}

/// A client that is refused before anything is read from it.
#[derive(Clone, Debug)]
pub struct Refused {
    /// The client.
    pub peer: SocketAddr,
    /// The virtual server that it came to.
    pub server: Arc<VirtualServer>,
    /// Why; counted already.
    pub reason: FailureReason,
}

/// Serves the connections of one worker.
pub trait ConnectionHandler {
    /// Serves one connection to its end. Ends early when the guard says so.
    fn serve(self: Rc<Self>, connection: Connection) -> ConnectionTask;

    /// Serves a connection that matches a passthrough route, and leaves any other to `other`, unread.
    fn serve_or(
        self: Rc<Self>,
        connection: Connection,
        other: Rc<dyn ConnectionHandler>,
    ) -> ConnectionTask {
        other.serve(connection)
    }

    /// Serves the UDP socket of a virtual server with HTTP/3, as [`DatagramHandler::serve`] does for layer 4.
    ///
    /// # Errors
    /// As there.
    fn serve_quic(self: Rc<Self>, listener: DatagramListener) -> io::Result<ConnectionTask> {
        Rc::new(NoDatagrams).serve(listener)
    }

    /// The answer to a refused client, which is also written to the access log. None resets the connection, which
    /// happens too if `may_tell` is false because too many refused clients are being answered.
    fn refuse(&self, _refused: &Refused, _may_tell: bool) -> Option<Vec<u8>> {
        None
    }

    /// Closes what has been idle for too long; returns whether anything idle is left. It is called about once a second
    /// while the worker has connections or the last call returned true.
    fn tick(&self) -> bool {
        false
    }
}

/// Makes the handler of each worker, on the worker's own thread.
pub trait HandlerFactory: Send + Sync {
    /// The protocols that it serves.
    fn protocols(&self) -> &'static [Protocol];

    /// The handler of that worker.
    fn build(&self, worker: &Rc<WorkerContext>) -> Rc<dyn ConnectionHandler>;

    /// What `server` would make of a described request while the node runs as short as `pressure` says; none where the
    /// protocol has no requests. Asking uses nothing up and counts nobody.
    fn explain(
        &self,
        _server: &VirtualServer,
        _request: &ExplainRequest,
        _pressure: &PressureLevel,
    ) -> Option<ExplainReport> {
        None
    }
}

/// Closes whatever comes, where nobody serves the protocol.
struct NoConnections;

impl ConnectionHandler for NoConnections {
    fn serve(self: Rc<Self>, connection: Connection) -> ConnectionTask {
        Box::pin(async move { drop(connection) })
    }
}

/// The handler of each protocol. The node registers them in `node/daemon/traffic/src/records.rs`.
#[derive(Clone, Default)]
pub struct Handlers {
    streams: Vec<Arc<dyn HandlerFactory>>,
    datagrams: Option<Arc<dyn DatagramFactory>>,
}

impl Handlers {
    /// The same with one more that serves connections.
    #[must_use]
    pub fn with_streams(mut self, factory: Arc<dyn HandlerFactory>) -> Self {
        self.streams.push(factory);
        self
    }

    /// The same with datagrams served by that.
    #[must_use]
    pub fn with_datagrams(self, factory: Arc<dyn DatagramFactory>) -> Self {
        Self { datagrams: Some(factory), ..self }
    }

    /// Who serves connections of that protocol.
    pub(crate) fn of(&self, protocol: Protocol) -> Option<&dyn HandlerFactory> {
        let mut factories = self.streams.iter();
        factories.find(|factory| factory.protocols().contains(&protocol)).map(|factory| &**factory)
    }

    /// The handlers of one worker.
    pub(crate) fn build(&self, worker: &Rc<WorkerContext>) -> WorkerHandlers {
        let streams = self.streams.iter();
        WorkerHandlers {
            streams: streams.map(|it| (it.protocols(), it.build(worker))).collect(),
            unserved: Rc::new(NoConnections),
            datagrams: match &self.datagrams {
                Some(factory) => factory.build(worker),
                None => NoDatagrams.build(worker),
            },
        }
    }
}

/// The handlers of one worker.
pub(crate) struct WorkerHandlers {
    streams: Vec<(&'static [Protocol], Rc<dyn ConnectionHandler>)>,
    /// For protocols that nobody serves.
    unserved: Rc<dyn ConnectionHandler>,
    pub(crate) datagrams: Rc<dyn DatagramHandler>,
}

impl WorkerHandlers {
    /// Who serves connections of that protocol.
    pub(crate) fn of(&self, protocol: Protocol) -> &Rc<dyn ConnectionHandler> {
        let mut streams = self.streams.iter();
        let found = streams.find(|(protocols, _)| protocols.contains(&protocol));
        found.map_or(&self.unserved, |(_, handler)| handler)
    }

    /// The task that serves a connection.
    #[inline]
    pub(crate) fn serve(&self, connection: Connection) -> ConnectionTask {
        let server = &connection.server;
        let handler = Rc::clone(self.of(server.protocol));
        if server.protocol == Protocol::Https && server.passthrough.is_some() {
            return Rc::clone(self.of(Protocol::TlsPassthrough)).serve_or(connection, handler);
        }
        handler.serve(connection)
    }

    /// Has each handler look after what it keeps; whether there is more to look after.
    pub(crate) fn tick(&self) -> bool {
        let has_more = self.datagrams.tick();
        self.streams.iter().fold(has_more, |has_more, (_, handler)| handler.tick() | has_more)
    }
}

impl fmt::Debug for Handlers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handlers")
    }
}

/// What the handlers of a worker share with it.
#[derive(Debug)]
pub struct WorkerContext {
    /// Which worker, from 0.
    pub index: usize,
    /// Its clock.
    pub clock: Rc<Clock>,
    /// Its connections.
    pub connections: Rc<Connections>,
    /// How short the node runs.
    pub pressure: Arc<PressureLevel>,
    random_state: Cell<u64>,
}

impl WorkerContext {
    /// The context of worker `index`.
    pub fn new(index: usize) -> Self {
        Self {
            index,
            clock: Rc::default(),
            connections: Rc::default(),
            pressure: Arc::default(),
            random_state: Cell::new(RandomState::new().hash_one(index)),
        }
    }

    /// The same on a node that runs as short as that says.
    #[must_use]
    pub fn with_pressure(self, pressure: Arc<PressureLevel>) -> Self {
        Self { pressure, ..self }
    }

    /// A number for spreading load (`SplitMix64`, Steele et al. 2014); not for secrets.
    pub fn random(&self) -> u64 {
        let state = self.random_state.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.random_state.set(state);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}
