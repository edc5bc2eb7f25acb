//! The seam between the workers and protocols of datagrams: a worker gives each of its listening
//! sockets away, whole, and the handler has every session that it begins admitted.
//!
//! Invariant: a listener, its sessions and their guards live and die on one worker's thread. The
//! kernel sends what one client sends to one worker for as long as the listeners stay.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ballast_telemetry::{CounterShard, FailureReason};
use ballast_virtual_servers::{Admission, VirtualServer};
use tokio::net::UdpSocket;

use crate::admission::{Accepted, OpenCount};
use crate::binding::Binding;
use crate::connections::ConnectionGuard;
use crate::handler::{ConnectionTask, WorkerContext};
use crate::moved::MovedSession;
use crate::worker::{AcceptStop, Shared};

/// A socket that clients send datagrams to.
pub struct DatagramListener {
    /// The socket.
    pub socket: Rc<UdpSocket>,
    /// Where it is bound; unspecified where that is every address of the node.
    pub local: SocketAddr,
    /// Decides which sessions may begin.
    pub admission: SessionAdmission,
    /// Sessions that the process before had with it.
    pub sessions: Vec<MovedSession>,
    pub(crate) stop: Rc<AcceptStop>,
}

impl DatagramListener {
    /// Whether it is closed: no session may begin any more, those that are there go on.
    pub fn is_closed(&self) -> bool {
        self.stop.is_closed.get()
    }

    /// Whether it is closed and another process goes on with its socket: what comes in is not for this
    /// one to read.
    pub fn is_handed_over(&self) -> bool {
        self.stop.is_handed_over.get()
    }

    /// Whether it is closed and its sessions must not keep its socket open: another process has opened the address, and
    /// the kernel would go on giving clients to this one. They begin anew there.
    pub fn is_dismissed(&self) -> bool {
        self.stop.is_dismissed.get()
    }

    /// Returns once [`is_closed`](Self::is_closed) or [`is_dismissed`](Self::is_dismissed) may say something else: a
    /// listener that still has sessions can be opened again. Cancel-safe.
    pub async fn turned(&self) {
        self.stop.wake.notified().await;
    }
}

/// Decides which sessions may begin, and counts those that are refused.
pub struct SessionAdmission {
    pub(crate) binding: Arc<Binding>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) context: Rc<WorkerContext>,
}

/// An admitted session; it counts as an open connection until it is dropped.
pub struct Admitted {
    /// The virtual server as it is now.
    pub server: Arc<VirtualServer>,
    /// Its slot.
    pub admission: Admission,
    /// Deadline and the word to end.
    pub guard: ConnectionGuard,
    /// What this worker counts for the virtual server.
    pub counters: Arc<CounterShard>,
    /// Keep it until the session has ended.
    pub count: SessionCount,
}

/// Counts a session against the limits of the node and of its source.
pub struct SessionCount {
    _open: OpenCount,
    _counted: Counted,
}

/// Sessions of datagrams may use one of so many of the node's connections. Their source addresses can be forged, so a
/// flood of them must leave room for other clients.
const SESSION_SHARE: usize = 2;

/// A session of a listener, on whichever worker.
struct Counted {
    binding: Arc<Binding>,
    shared: Arc<Shared>,
}

impl Counted {
    /// Counts a session; none if the node has as many as it may.
    fn new(binding: &Arc<Binding>, shared: &Arc<Shared>) -> Option<Self> {
        let max_count = shared.connection_max_count.div_ceil(SESSION_SHARE);
        let count = shared.session_count.fetch_add(1, Relaxed);
        binding.session_count.fetch_add(1, Relaxed);
        // Dropping it counts the session out.
        let counted = Self { binding: Arc::clone(binding), shared: Arc::clone(shared) };
        (count < max_count).then_some(counted)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.binding.session_count.fetch_sub(1, Relaxed);
        self.shared.session_count.fetch_sub(1, Relaxed);
    }
}

impl SessionAdmission {
    /// Admits a session of `peer`; none if the virtual server is gone or a limit is reached.
    pub fn admit(&self, peer: SocketAddr) -> Option<Admitted> {
        self.admit_at(peer, None).ok()
    }

    /// Admits a QUIC connection to `local`. Like an HTTP connection over TCP, it ends when that address moves.
    ///
    /// # Errors
    /// Which limit or rule refuses it.
    pub fn admit_connection(
        &self,
        peer: SocketAddr,
        local: SocketAddr,
    ) -> Result<Admitted, FailureReason> {
        let admitted = self.admit_at(peer, Some(local))?;
        admitted.guard.bind_to(Some(local.ip()));
        Ok(admitted)
    }

    fn admit_at(
        &self,
        peer: SocketAddr,
        local: Option<SocketAddr>,
    ) -> Result<Admitted, FailureReason> {
        let slot = self.binding.slot.load_full();
        let current = slot.current().load();
        let server = current.as_ref().ok_or(FailureReason::VirtualServerDisabled)?;
        let worker = self.context.index;
        let counters = Arc::clone(slot.counters.shard(worker));
        let counted = Counted::new(&self.binding, &self.shared).ok_or(FailureReason::Overload);
        let admit = |counted| {
            Ok((counted, self.shared.admit(&Accepted { slot: &slot, server, peer }, worker)?))
        };
        let (counted, (admission, mut open)) = counted.and_then(admit).inspect_err(|reason| {
            self.count_refused(&counters, *reason);
            server.note_refusal(peer.ip(), *reason);
        })?;
        open.count(&counters);
        let WorkerContext { connections, clock, .. } = &*self.context;
        let guard = connections.open_at(slot.id, local, clock);
        let count = SessionCount { _open: open, _counted: counted };
        Ok(Admitted { server: Arc::clone(server), admission, guard, counters, count })
    }

    /// The virtual server as it is now; none if it is gone.
    pub fn server(&self) -> Option<Arc<VirtualServer>> {
        self.binding.slot.load().current().load_full()
    }

    /// Whether clients expect no answers.
    pub fn is_one_way(&self) -> bool {
        let slot = self.binding.slot.load();
        slot.current().load().as_ref().is_some_and(|server| server.udp.is_one_way())
    }

    /// Sessions of this address and port, on all workers.
    pub fn session_count(&self) -> usize {
        self.binding.session_count.load(Relaxed)
    }

    /// Whether processes from before an upgrade may have sessions on this socket, which they no longer read.
    pub fn has_old_processes(&self) -> bool {
        self.shared.has_old_processes.load(Relaxed)
    }

    /// Whether a closed listener still admits sessions for the listener on the wildcard address: the kernel delivers
    /// datagrams to the closed listener's sockets as long as they are open.
    pub fn is_covered(&self) -> bool {
        self.binding.is_covered.load(Relaxed)
    }

    fn count_refused(&self, counters: &CounterShard, reason: FailureReason) {
        counters.refused(reason);
        self.shared.events.refused.fetch_add(1, Relaxed);
        self.context.connections.refused.notify_one();
    }
}

/// Serves the datagrams of one worker.
pub trait DatagramHandler {
    /// Serves a listener until it is closed and its sessions have ended, which they do at once where it is dismissed.
    ///
    /// # Errors
    /// What that takes can't be had now. It is tried again later, with another socket; what comes in meanwhile is for
    /// other workers, and what has come to this socket is lost.
    fn serve(self: Rc<Self>, listener: DatagramListener) -> io::Result<ConnectionTask>;

    /// Called as [`ConnectionHandler::tick`](crate::ConnectionHandler::tick) is.
    fn tick(&self) -> bool {
        false
    }

    /// The clients that have sessions, each with the address and port that it sends to.
    fn clients(&self) -> Vec<(SocketAddr, SocketAddr)> {
        Vec::new()
    }

    /// Gives up at most so many sessions of handed-over listeners, so that another process can continue them.
    fn give(&self, _max_count: usize) -> Vec<MovedSession> {
        Vec::new()
    }
}

/// Makes the handler of each worker, on the worker's own thread.
pub trait DatagramFactory: Send + Sync {
    /// The handler of that worker.
    fn build(&self, worker: &Rc<WorkerContext>) -> Rc<dyn DatagramHandler>;
}

/// Drops whatever comes, where nobody serves datagrams.
#[derive(Clone, Copy)]
pub(crate) struct NoDatagrams;

impl DatagramFactory for NoDatagrams {
    fn build(&self, _worker: &Rc<WorkerContext>) -> Rc<dyn DatagramHandler> {
        Rc::new(*self)
    }
}

impl DatagramHandler for NoDatagrams {
    fn serve(self: Rc<Self>, listener: DatagramListener) -> io::Result<ConnectionTask> {
        Ok(Box::pin(async move {
            while !listener.is_closed() {
                listener.turned().await;
            }
        }))
    }
}

impl fmt::Debug for DatagramListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DatagramListener").field("local", &self.local).finish_non_exhaustive()
    }
}
