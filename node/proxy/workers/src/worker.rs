//! One worker: a thread, its runtime, its listeners, its connections.
//!
//! Invariant: a worker learns of changes through its bounded command channel and through slots only, and ends when that
//! channel is closed.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use ballast_model::Transport;
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::sources::SourceTable;
use ballast_virtual_servers::{GroupId, PressureLevel, VirtualServerSlot};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::{Builder, Handle, LocalOptions};
use tokio::sync::{mpsc, oneshot, watch};

use crate::admission::{Accepted, Arrival, Loads, OpenCount};
use crate::binding::Binding;
use crate::connections::TICK_MS;
use crate::handler::{Connection, Handlers, Refused, WorkerContext, WorkerHandlers};
use crate::heartbeat::{BEAT_INTERVAL, Heartbeats};
use crate::listener::ListenSocket;
use crate::moved::MovedSession;
use crate::reconcile::{Displaced, Listener};
use crate::scheduling::Priority;
use crate::stall;
use crate::stream::ClientStream;

mod listening;

pub(crate) use listening::AcceptStop;

/// Most commands that wait for a worker.
const COMMAND_MAX_COUNT: usize = 1_024;
/// How long accepting pauses when the process has no descriptor or memory left for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);
/// Ticks between two calls of the handlers' `tick`.
const HANDLER_TICK_COUNT: u32 = 1_000 / TICK_MS as u32;
/// [`TICK_MS`].
const TICK: Duration = Duration::from_millis(TICK_MS);
/// Most refused clients that a worker answers at the same time; others are reset.
const REFUSAL_MAX_COUNT: u32 = 256;
/// Longest time that an answer to a refused client may take.
const REFUSAL_LIMIT: Duration = Duration::from_secs(1);
/// Most bytes that are read from a refused client and thrown away.
const REFUSAL_READ_MAX_BYTES: usize = 64 * 1024;

/// A command for a worker.
pub(crate) enum Command {
    /// Accept from this socket; answers whether that can be done. One that can't be served is closed.
    Listen {
        listener: Listener,
        socket: ListenSocket,
        binding: Arc<Binding>,
        sessions: Vec<MovedSession>,
        done: oneshot::Sender<io::Result<()>>,
    },
    /// Give at most so many sessions of datagrams to another process.
    Give { max_count: usize, done: oneshot::Sender<Vec<MovedSession>> },
    /// Tell of the clients that have sessions of datagrams.
    DatagramClients { done: oneshot::Sender<Vec<(SocketAddr, SocketAddr)>> },
    /// Serve a connection that another worker has accepted.
    Adopt(Box<Arrival>),
    /// Accept what has arrived, then close the sockets of this address.
    Close { listener: Listener, ending: Ending, done: oneshot::Sender<()> },
    /// Give a second descriptor of each listening socket.
    Share { done: oneshot::Sender<Vec<OwnedFd>> },
    /// Give a second descriptor of each socket of this address.
    Sockets { listener: Listener, done: oneshot::Sender<Vec<OwnedFd>> },
    /// Reopen the sockets of this address if the worker still holds them; answers whether it does.
    Reopen { listener: Listener, done: oneshot::Sender<bool> },
    /// End the sessions and handshakes of these addresses, which are closed, and close their sockets with them.
    Dismiss(Arc<[Listener]>),
    /// End the connections of these groups, which are in order, after their current request.
    EndGroups(Arc<[GroupId]>),
    /// End HTTP connections whose address has another owner now, or none.
    EndDisplaced(Arc<Displaced>),
    /// Ask the connections of these local addresses to end, also those still to come, until `hold` ends; answers when
    /// none is left, or after `limit` with how many then are.
    Quiesce {
        addresses: Arc<[IpAddr]>,
        limit: Duration,
        hold: watch::Receiver<()>,
        done: oneshot::Sender<usize>,
    },
    /// End all connections after their current request; answers when none is left.
    EndAll { done: oneshot::Sender<()> },
    /// End all connections now.
    CutAll,
    /// End the connections to these local addresses now.
    Cut(Arc<crate::connections::Cut>),
}

/// How listening sockets are closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// At once.
    Now,
    /// At once, and what has arrived is for the process that was given them.
    HandedOver,
    /// Once the handshakes that have begun have had their time; [hidden](crate::listener::hide) from new clients.
    AfterHandshakes,
}

/// What all workers share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Client connections that are open.
    pub(crate) open_count: AtomicUsize,
    /// Most of them at once.
    pub(crate) connection_max_count: usize,
    /// Those of them that are sessions of datagrams.
    pub(crate) session_count: AtomicUsize,
    /// Those of them that exceed a source limit and wait for their 429 response.
    pub(crate) excess_count: AtomicUsize,
    /// Whether processes from before an upgrade still have clients.
    pub(crate) has_old_processes: AtomicBool,
    /// How short the node runs.
    pub(crate) pressure: Arc<PressureLevel>,
    pub(crate) sources: Arc<SourceTable>,
    pub(crate) loads: Loads,
    pub(crate) events: WorkerEvents,
    pub(crate) heartbeats: Heartbeats,
    pub(crate) rtt_samples: crate::rtt::RttSamples,
    pub(crate) clients: ballast_telemetry::ClientSample,
}

impl Shared {
    pub(crate) fn new(worker_count: usize, connection_max_count: usize) -> Self {
        Self {
            open_count: AtomicUsize::new(0),
            connection_max_count,
            session_count: AtomicUsize::new(0),
            excess_count: AtomicUsize::new(0),
            has_old_processes: AtomicBool::new(false),
            pressure: Arc::default(),
            sources: Arc::default(),
            rtt_samples: Default::default(),
            clients: Default::default(),
            loads: Loads::new(worker_count),
            events: WorkerEvents::default(),
            heartbeats: Heartbeats::new(worker_count),
        }
    }
}

/// Rare events of the workers.
#[derive(Debug, Default)]
pub(crate) struct WorkerEvents {
    pub(crate) accept_errors: AtomicU64,
    pub(crate) panics: AtomicU64,
    pub(crate) refused: AtomicU64,
}

/// How a worker is set up.
#[derive(Clone)]
pub(crate) struct WorkerOptions {
    pub(crate) index: usize,
    /// The CPU to stay on.
    pub(crate) cpu: Option<usize>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) handlers: Arc<Handlers>,
}

/// A running worker.
#[derive(Debug)]
pub(crate) struct WorkerHandle {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) thread: JoinHandle<()>,
}

/// The ends of a worker's command channel.
pub(crate) fn channel() -> (mpsc::Sender<Command>, mpsc::Receiver<Command>) {
    mpsc::channel(COMMAND_MAX_COUNT)
}

/// Starts a worker. `peers` are the channels of all workers; they don't keep one going.
///
/// # Errors
/// The thread or its runtime can't be had.
pub(crate) fn spawn(
    options: WorkerOptions,
    (commands, receiver): (mpsc::Sender<Command>, mpsc::Receiver<Command>),
    peers: Vec<mpsc::WeakSender<Command>>,
) -> io::Result<WorkerHandle> {
    let (report, failure) = std::sync::mpsc::sync_channel(1);
    // The data plane is started on the control runtime.
    let control = Handle::try_current().ok();
    let thread =
        std::thread::Builder::new().name(format!("worker-{}", options.index)).spawn(move || {
            if let Some(cpu) = options.cpu {
                pin(cpu);
            }
            let priority = Priority::raise(control).unwrap_or_else(|error| {
                if options.index == 0 {
                    tracing::info!(%error, "workers run at normal priority; grant CAP_SYS_NICE for lower tail latency");
                }
                None
            });
            // A local runtime runs tasks that are not `Send` without the second scheduler of a `LocalSet`.
            match Builder::new_current_thread().enable_all().build_local(LocalOptions::default()) {
                Ok(runtime) => {
                    drop(report);
                    runtime.block_on(async { Worker::new(options, peers).run(receiver, priority).await });
                }
                Err(error) => drop(report.send(error)),
            }
        })?;
    if let Ok(error) = failure.recv() {
        return Err(error);
    }
    Ok(WorkerHandle { commands, thread })
}

fn pin(cpu: usize) {
    let mut set = rustix::thread::CpuSet::new();
    set.set(cpu);
    if let Err(error) = rustix::thread::sched_setaffinity(None, &set) {
        tracing::warn!(cpu, %error, "cannot pin a worker to its CPU");
    }
}

struct Worker {
    context: Rc<WorkerContext>,
    handlers: WorkerHandlers,
    shared: Arc<Shared>,
    /// The channels of all workers, this one's too.
    peers: Vec<mpsc::WeakSender<Command>>,
    /// Clients that are being told that they are turned away.
    refusal_count: Rc<Cell<u32>>,
    /// The connections that this worker has accepted. It wraps around.
    accept_count: Cell<u16>,
    /// Stops the accept loops of each address, one for each socket; gone once the loop has ended.
    listeners: RefCell<HashMap<Listener, Vec<Rc<AcceptStop>>>>,
    /// Listeners that are closed, and go once no session or handshake is left.
    closing: RefCell<HashMap<Listener, Vec<Weak<AcceptStop>>>>,
}

impl Worker {
    fn new(options: WorkerOptions, peers: Vec<mpsc::WeakSender<Command>>) -> Self {
        let pressure = Arc::clone(&options.shared.pressure);
        let context = Rc::new(WorkerContext::new(options.index).with_pressure(pressure));
        Self {
            handlers: options.handlers.build(&context),
            context,
            shared: options.shared,
            peers,
            refusal_count: Rc::default(),
            accept_count: Cell::new(0),
            listeners: RefCell::default(),
            closing: RefCell::default(),
        }
    }

    async fn run(self, mut commands: mpsc::Receiver<Command>, priority: Option<Priority>) {
        let worker = Rc::new(self);
        // They end with the runtime, as every task of this worker does.
        drop(tokio::task::spawn_local(Rc::clone(&worker).beat(priority)));
        drop(tokio::task::spawn_local(Rc::clone(&worker).tick()));
        while let Some(command) = commands.recv().await {
            worker.carry_out(command);
        }
    }

    fn carry_out(self: &Rc<Self>, command: Command) {
        let connections = &self.context.connections;
        match command {
            Command::Listen { listener, socket, binding, sessions, done } => {
                let listening = self.listen(listener, socket, binding, sessions);
                if let (Transport::Tcp, Err(error)) = (listener.0, &listening) {
                    tracing::error!(address = %listener.1, %error, "cannot register a listener");
                }
                // Nobody waits for it where it is of streams.
                let _ = done.send(listening);
            }
            Command::Give { max_count, done } => {
                // Nobody waits any more where the plane is going.
                let _ = done.send(self.handlers.datagrams.give(max_count));
            }
            Command::DatagramClients { done } => {
                // Nobody waits any more where the plane is going.
                let _ = done.send(self.handlers.datagrams.clients());
            }
            Command::Adopt(arrival) => {
                let mut arrival = *arrival;
                // The connection may have been counted for a worker that was too busy to take it.
                arrival.open.move_to(self.context.index);
                self.serve(arrival);
            }
            Command::Close { listener, ending, done } => self.close(listener, ending, done),
            Command::Share { done } => {
                // Nobody waits any more where the plane is going.
                let _ = done.send(self.share());
            }
            Command::Sockets { listener, done } => {
                // Nobody waits any more where the plane is going.
                let _ = done.send(self.sockets(listener));
            }
            Command::Reopen { listener, done } => {
                // Nobody waits any more where the plane is going.
                let _ = done.send(self.reopen(listener));
            }
            Command::Dismiss(listeners) => self.dismiss(&listeners),
            Command::EndGroups(groups) => connections.end_groups(&groups),
            Command::EndDisplaced(displaced) => connections.end_displaced(&displaced),
            Command::Quiesce { addresses, limit, hold, done } => {
                let quiesced = connections.quiesce(addresses);
                let connections = Rc::clone(connections);
                drop(tokio::task::spawn_local(async move {
                    let quiet = tokio::time::timeout(limit, connections.quiet()).await;
                    // Nobody may be waiting any more.
                    let _ = done.send(quiet.map_or_else(|_| connections.quiesced_count(), |()| 0));
                    outlast(hold).await;
                    drop(quiesced);
                }));
            }
            Command::EndAll { done } => {
                connections.end_all();
                let connections = Rc::clone(connections);
                drop(tokio::task::spawn_local(async move {
                    connections.none().await;
                    // Nobody waits any more where the deadline has passed.
                    let _ = done.send(());
                }));
            }
            Command::CutAll => connections.cut_all(),
            Command::Cut(cut) => connections.cut(&cut),
        }
    }

    /// Handles the result of an accept; returns false if accepting should pause.
    fn accepted(
        self: &Rc<Self>,
        local: SocketAddr,
        accepted: io::Result<(TcpStream, SocketAddr)>,
        binding: &Binding,
    ) -> bool {
        match accepted {
            Ok((stream, peer)) => {
                self.shared.rtt_samples.offer(&stream, peer.ip());
                self.shared.clients.offer(peer.ip());
                let slot = binding.slot_of(&stream);
                self.admit(stream, peer, local, &slot);
                true
            }
            Err(error) if is_the_clients(&error) => true,
            Err(error) => {
                let slot = binding.slot.load();
                slot.counters
                    .shard(self.context.index)
                    .outcomes
                    .count(ballast_telemetry::Outcome::Failed);
                if self.shared.events.accept_errors.fetch_add(1, Ordering::Relaxed) == 0 {
                    tracing::warn!(%error, "cannot accept connections; further failures are counted but not logged");
                }
                false
            }
        }
    }

    fn admit(
        self: &Rc<Self>,
        stream: TcpStream,
        peer: SocketAddr,
        local: SocketAddr,
        slot: &Arc<VirtualServerSlot>,
    ) {
        let current = slot.current().load();
        let Some(server) = &*current else { return };
        let own = self.context.index;
        self.accept_count.update(|count| count.wrapping_add(1));
        let worker = self.shared.loads.choose(own, self.accept_count.get());
        match self.shared.admit(&Accepted { slot, server, peer }, worker) {
            Ok((admission, open)) => {
                let server = Arc::clone(server);
                let arrival = Arrival { stream, peer, local, server, admission, open };
                if worker == own { self.serve(arrival) } else { self.hand_over(worker, arrival) }
            }
            Err(reason) => {
                slot.counters.shard(own).refused(reason);
                self.refuse(
                    ClientStream::new(stream),
                    &Refused { peer, server: Arc::clone(server), reason },
                );
            }
        }
    }

    /// Gives a connection to another worker, or serves it here if that worker's command queue is full.
    fn hand_over(self: &Rc<Self>, worker: usize, arrival: Arrival) {
        let arrival = Command::Adopt(Box::new(arrival));
        let refused = match self.peers.get(worker).and_then(mpsc::WeakSender::upgrade) {
            Some(peer) => match peer.try_send(arrival) {
                Ok(()) => return,
                Err(refused) => refused.into_inner(),
            },
            None => arrival,
        };
        self.carry_out(refused);
    }

    fn serve(self: &Rc<Self>, arrival: Arrival) {
        let Arrival { stream, peer, local, server, admission, mut open } = arrival;
        open.count(admission.slot().counters.shard(self.context.index));
        let connections = &self.context.connections;
        let group = admission.slot().id;
        let reached = reached_at(&stream, local);
        let (guard, local) = if server.protocol.is_http() {
            let guard = connections.open_at(group, reached, &self.context.clock);
            (guard, reached.unwrap_or(local))
        } else {
            (connections.open(group, &self.context.clock), local)
        };
        guard.bind_to(reached.map(|reached| reached.ip()));
        let stream = ClientStream::new(stream);
        let connection = Connection { stream, peer, local, server, admission, guard };
        // Ends by itself or with the runtime; `Connections` knows how many there are.
        if connection.is_to_be_announced() {
            let worker = Rc::clone(self);
            drop(tokio::task::spawn_local(async move {
                if let Some(connection) = worker.hear_announced(connection, &mut open).await {
                    worker.handlers.serve(connection).await;
                }
            }));
        } else {
            let task = self.handlers.serve(connection);
            drop(tokio::task::spawn_local(async move {
                let _open = open;
                task.await;
            }));
        }
    }

    /// Reads the PROXY protocol header that names the client; none if the connection was refused.
    async fn hear_announced(
        &self,
        connection: Connection,
        open: &mut OpenCount,
    ) -> Option<Connection> {
        let counters = Arc::clone(connection.admission.slot().counters.shard(self.context.index));
        match connection.announced(open).await {
            Ok(connection) => Some(connection),
            Err((stream, refused)) => {
                counters.refused(refused.reason);
                self.refuse(stream, &refused);
                None
            }
        }
    }

    /// Answers a refused client if its protocol has an answer for that. Otherwise the connection is reset, because a
    /// client could take a plain close for an empty response.
    fn refuse(&self, stream: ClientStream, refused: &Refused) {
        refused.server.note_refusal(refused.peer.ip(), refused.reason);
        self.shared.events.refused.fetch_add(1, Ordering::Relaxed);
        // The clock stands still while no connection is open.
        self.context.clock.tick();
        self.context.connections.refused.notify_one();
        let count = self.refusal_count.get();
        let may_tell = count < REFUSAL_MAX_COUNT;
        let words = self.handlers.of(refused.server.protocol).refuse(refused, may_tell);
        if refused.reason == FailureReason::ConnectionDropped {
            return stream.discard_on_drop();
        }
        let Some(words) = words else { return stream.reset_on_drop() };
        self.refusal_count.set(count + 1);
        let refusal_count = Rc::clone(&self.refusal_count);
        drop(tokio::task::spawn_local(async move {
            tell(stream, &words).await;
            refusal_count.set(refusal_count.get() - 1);
        }));
    }

    /// Shows that this thread is alive, and adjusts its priority.
    async fn beat(self: Rc<Self>, mut priority: Option<Priority>) {
        let mut interval = tokio::time::interval(BEAT_INTERVAL);
        interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut sleep_count = stall::sleep_count();
        loop {
            let due = interval.tick().await;
            let before = std::mem::replace(&mut sleep_count, stall::sleep_count());
            // Where the kernel does not tell, lateness alone counts.
            let has_slept = sleep_count > before;
            self.shared.heartbeats.beat(self.context.index, due.elapsed(), has_slept);
            if let Some(priority) = &mut priority {
                priority.beat(has_slept);
            }
        }
    }

    /// Keeps the clock, the deadlines and the handlers going while there is anything to look after.
    async fn tick(self: Rc<Self>) {
        let connections = &self.context.connections;
        let clock = &self.context.clock;
        let mut ticks: u32 = 0;
        loop {
            if connections.open_count() > 0 {
                tokio::time::sleep(TICK).await;
            } else {
                // Idle: look after kept member connections once a second, if there are any.
                clock.tick();
                let has_more = self.handlers.tick();
                // Cancel-safe: each branch only waits.
                tokio::select! {
                    () = connections.some() => {}
                    () = self.context.connections.refused.notified() => {
                        // With those that come meanwhile.
                        tokio::time::sleep(TICK).await;
                        continue;
                    }
                    () = tokio::time::sleep(TICK * HANDLER_TICK_COUNT), if has_more => continue,
                }
            }
            clock.tick();
            connections.expire(clock.coarse_ms());
            ticks = ticks.wrapping_add(1);
            if ticks.is_multiple_of(HANDLER_TICK_COUNT) {
                self.handlers.tick();
            }
        }
    }
}

/// Returns when the other end of `hold` is dropped.
async fn outlast(mut hold: watch::Receiver<()>) {
    while hold.changed().await.is_ok() {}
}

/// The address that a client reached us at; unknown where even the kernel does not tell.
fn reached_at(stream: &TcpStream, listening: SocketAddr) -> Option<SocketAddr> {
    let address =
        if listening.ip().is_unspecified() { stream.local_addr().ok()? } else { listening };
    Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// Whether an accept failed for one connection only: the client gave up before it was accepted, or its network
/// failed (accept(2)).
fn is_the_clients(error: &io::Error) -> bool {
    // ENONET, EPROTO, ENOPROTOOPT and EOPNOTSUPP, for which there is no `ErrorKind`.
    const PROTOCOL_FAILED: [i32; 4] = [64, 71, 92, 95];
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::HostUnreachable
            | io::ErrorKind::Interrupted
            | io::ErrorKind::NetworkDown
            | io::ErrorKind::NetworkUnreachable
    ) || error.raw_os_error().is_some_and(|code| PROTOCOL_FAILED.contains(&code))
}

/// Says the last words to a client, and closes: not before it has, or a while has passed, for closing
/// with its request unread would reset the connection, and discard what it has not read (RFC 9112
/// §9.6).
async fn tell(mut stream: ClientStream, words: &[u8]) {
    let telling = async {
        stream.write_all(words).await?;
        stream.shutdown().await?;
        let mut left = REFUSAL_READ_MAX_BYTES;
        let mut ignored = [0; 2_048];
        while left > 0 {
            let count = stream.read(&mut ignored).await?;
            if count == 0 {
                break;
            }
            left = left.saturating_sub(count);
        }
        io::Result::Ok(())
    };
    // A client that is gone, or that takes its time, need not be told.
    let _ = tokio::time::timeout(REFUSAL_LIMIT, telling).await;
}
