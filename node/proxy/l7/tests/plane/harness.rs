//! A data plane with one virtual server, origins that do as they are told, clients that send what
//! they are told.

use std::future::Future;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use allocation_counter::AllocationInfo;
use ballast_filters::Services;
use ballast_filters::files::Directories;
use ballast_l7::HttpHandlers;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::issuance::Issuances;
use ballast_model::{
    AnyDraft, Config, Draft, Edit, Kind, MemberSpec, PoolSpec, Protocol, Snapshot, State,
    TicketKey, VirtualServerSpec,
};
use ballast_telemetry::{AccessLog, CounterRegistry, FailureReason, VirtualServerTotals};
pub(crate) use ballast_test_kit::wait::{PATIENCE, soon, until};
use ballast_virtual_servers::{
    Pressure, PressureGauge, PressureLevel, RATE_LIMIT_KEY_COUNT, RateLimits, VirtualServer,
};
use ballast_workers::{
    Connection, ConnectionHandler, ConnectionTask, DataPlane, DataPlaneConfig, HandlerFactory,
    Handlers, Refused, WorkerContext,
};
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

#[path = "harness/io.rs"]
mod io;

pub(crate) use io::{Io, Message};

/// Of the keys of rate limits; no secret here.
const LIMIT_KEY: [u8; 16] = [7; 16];

/// How long `what` takes, without the time for which the machine stood still.
pub(crate) async fn duration_of(what: impl Future<Output = ()>) -> Duration {
    const TICK: Duration = Duration::from_millis(10);
    let begin = Instant::now();
    let (mut last, mut halted) = (begin, Duration::ZERO);
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tokio::pin!(what);
    loop {
        let is_done = tokio::select! {
            () = &mut what => true,
            _ = ticks.tick() => false,
        };
        let gap = last.elapsed();
        if gap > 5 * TICK {
            halted += gap;
        }
        if is_done {
            return begin.elapsed() - halted;
        }
        last = Instant::now();
    }
}

/// What a script does. In a box, so that tokio's tasks are not compiled anew for each of hundreds of scripts.
pub(crate) type Task = std::pin::Pin<Box<dyn Future<Output = ()> + Send>>;

/// A server that does for each connection what its script says.
pub(crate) struct Origin {
    pub(crate) address: SocketAddr,
    connections: Arc<AtomicUsize>,
    task: JoinHandle<()>,
}

impl Origin {
    /// Calls `serve` with each connection and its number, from 0.
    pub(crate) async fn start<F, Fut>(serve: F) -> Self
    where
        F: Fn(usize, Io) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        Self::start_boxed(Box::new(move |number, io| Box::pin(serve(number, io)))).await
    }

    async fn start_boxed(serve: Box<dyn Fn(usize, Io) -> Task + Send>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let connections = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&connections);
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let number = count.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(serve(number, Io::new(stream)));
            }
        });
        Self { address, connections, task }
    }

    /// Answers every request with what `answer` makes of it.
    pub(crate) async fn answering(
        answer: impl Fn(&Message) -> String + Send + Sync + 'static,
    ) -> Self {
        let answer = Arc::new(answer);
        Self::start(move |_, mut io| {
            let answer = Arc::clone(&answer);
            async move {
                while let Some(request) = io.message().await {
                    if io.try_send(answer(&request)).await.is_err() {
                        break;
                    }
                }
            }
        })
        .await
    }

    /// Answers every request with its own head and body.
    pub(crate) async fn echo() -> Self {
        Self::answering(|request| ok(&format!("{}{}", request.head, request.text()))).await
    }

    /// Connections accepted so far.
    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

impl Drop for Origin {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// So many bytes. Their period is a prime, so that a part in the wrong place shows.
pub(crate) fn pattern(count: usize) -> Vec<u8> {
    repeated(&Vec::from_iter(0..251), count)
}

/// So many letters.
pub(crate) fn letters(count: usize) -> Vec<u8> {
    repeated(&Vec::from_iter(b'a'..=b'z'), count)
}

fn repeated(period: &[u8], count: usize) -> Vec<u8> {
    let mut bytes = period.repeat(count.div_ceil(period.len()));
    bytes.truncate(count);
    bytes
}

/// A response with that body.
pub(crate) fn ok(body: &str) -> String {
    format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// What the connections' tasks take from the heap.
#[derive(Debug, Default)]
pub(crate) struct Heap {
    /// How often they have taken any.
    pub(crate) allocation_count: AtomicU64,
    held_bytes: AtomicI64,
    most_bytes: AtomicI64,
}

impl Heap {
    fn note(&self, info: &AllocationInfo) {
        self.allocation_count.fetch_add(info.count_total, Ordering::SeqCst);
        let before = self.held_bytes.fetch_add(info.bytes_current, Ordering::SeqCst);
        self.most_bytes.fetch_max(before + info.bytes_current, Ordering::SeqCst);
    }

    /// The most that they have held between two turns, in bytes.
    pub(crate) fn most_bytes(&self) -> i64 {
        self.most_bytes.load(Ordering::SeqCst)
    }
}

/// The HTTP handlers, with what serving allocates counted.
struct Measured {
    inner: HttpHandlers,
    heap: Arc<Heap>,
}

impl HandlerFactory for Measured {
    fn protocols(&self) -> &'static [Protocol] {
        self.inner.protocols()
    }

    fn explain(
        &self,
        server: &VirtualServer,
        request: &ExplainRequest,
        pressure: &PressureLevel,
    ) -> Option<ExplainReport> {
        self.inner.explain(server, request, pressure)
    }

    fn build(&self, worker: &Rc<WorkerContext>) -> Rc<dyn ConnectionHandler> {
        let inner = self.inner.build(worker);
        Rc::new(MeasuredHandler { inner, heap: Arc::clone(&self.heap) })
    }
}

struct MeasuredHandler {
    inner: Rc<dyn ConnectionHandler>,
    heap: Arc<Heap>,
}

impl ConnectionHandler for MeasuredHandler {
    fn serve(self: Rc<Self>, connection: Connection) -> ConnectionTask {
        let mut task = Rc::clone(&self.inner).serve(connection);
        Box::pin(std::future::poll_fn(move |cx| {
            let mut polled = Poll::Pending;
            let info = allocation_counter::measure(|| polled = task.as_mut().poll(cx));
            self.heap.note(&info);
            polled
        }))
    }

    fn refuse(&self, refused: &Refused, may_tell: bool) -> Option<Vec<u8>> {
        self.inner.refuse(refused, may_tell)
    }

    fn tick(&self) -> bool {
        self.inner.tick()
    }
}

pub(crate) use ballast_workers::listener::trial_address as vacant;

/// A data plane with the virtual server `site` and its pool `origin`.
pub(crate) struct Site {
    pub(crate) plane: DataPlane,
    pub(crate) address: SocketAddr,
    pub(crate) server: VirtualServerSpec,
    pub(crate) pool: PoolSpec,
    /// Keys of session tickets; a secret stands where ciphertext belongs.
    pub(crate) ticket_keys: Vec<TicketKey>,
    /// Certificates that are on their way.
    pub(crate) issuances: Issuances,
    pub(crate) heap: Arc<Heap>,
    pub(crate) counters: Arc<CounterRegistry>,
    /// How short of memory the node is, in percent.
    pub(crate) memory_percent: Arc<AtomicU8>,
    /// Where the node allows Unix sockets and static files.
    directory: tempfile::TempDir,
    config: Config,
    index: u64,
}

impl Site {
    /// Serves requests from those members with default settings.
    pub(crate) async fn start(members: &[SocketAddr]) -> Self {
        Self::start_with(members, |_, _| {}).await
    }

    /// Serves requests from those members with the settings that `adjust` makes.
    pub(crate) async fn start_with(
        members: &[SocketAddr],
        adjust: impl FnOnce(&mut VirtualServerSpec, &mut PoolSpec),
    ) -> Self {
        let address = vacant();
        let members = members.iter().copied().map(MemberSpec::new).collect();
        let mut pool = PoolSpec { members, ..PoolSpec::default() };
        let mut server = VirtualServerSpec::new(Protocol::Http, address, "origin");
        // A worker that lags because the machine is busy sheds every other priority.
        server.priority = ballast_model::Priority::High;
        adjust(&mut server, &mut pool);
        let mut site = Self::empty(address, server, pool, AccessLog::off());
        site.apply().await;
        site
    }

    /// A data plane that has been told nothing yet.
    pub(crate) fn empty(
        address: SocketAddr,
        server: VirtualServerSpec,
        pool: PoolSpec,
        access_log: AccessLog,
    ) -> Self {
        Self::with_handlers(address, server, pool, HttpHandlers::new(access_log))
    }

    /// The same with those handlers.
    pub(crate) fn with_handlers(
        address: SocketAddr,
        server: VirtualServerSpec,
        pool: PoolSpec,
        http: HttpHandlers,
    ) -> Self {
        let worker_count = 2;
        let counters = Arc::new(CounterRegistry::new(worker_count));
        let memory_percent = Arc::new(AtomicU8::new(0));
        let measured_percent = Arc::clone(&memory_percent);
        let directory = tempfile::tempdir().expect("a directory");
        let directories = Arc::new(Directories::new([directory.path().to_owned()]));
        let config = DataPlaneConfig {
            socket_directories: [directory.path().to_owned()].into(),
            filter_services: Arc::new(Services { directories, ..Services::default() }),
            connection_max_count: 1_000,
            counters: Arc::clone(&counters),
            unseal: Arc::new(|sealed| Ok(sealed.ciphertext.clone().into_bytes())),
            pressure: PressureGauge::new(move || Pressure {
                memory_percent: measured_percent.load(Ordering::Relaxed),
                ..Pressure::default()
            }),
            ..DataPlaneConfig::for_trial(worker_count)
        };
        let rate_limits = Arc::new(RateLimits::new(&LIMIT_KEY, RATE_LIMIT_KEY_COUNT));
        let limits = Arc::clone(&rate_limits);
        config
            .filter_services
            .security
            .join(Arc::new(move |key, rate| limits.check_key(key, rate)), b"key");
        let http = http.with_rate_limits(rate_limits);
        let heap = Arc::<Heap>::default();
        let http = Arc::new(Measured { inner: http, heap: Arc::clone(&heap) });
        let handlers = Handlers::default().with_streams(http);
        let plane = DataPlane::start(config, handlers).expect("a data plane");
        Self {
            plane,
            address,
            server,
            pool,
            ticket_keys: Vec::new(),
            issuances: Issuances::default(),
            heap,
            counters,
            memory_percent,
            directory,
            config: Config::default(),
            index: 0,
        }
    }

    /// Declares what `server` and `pool` say and waits until that is applied.
    pub(crate) async fn apply(&mut self) {
        self.publish();
        self.wait_applied().await;
    }

    /// Declares what `server` and `pool` say.
    pub(crate) fn publish(&mut self) {
        let edits = [
            Edit::put(AnyDraft::Pool(Draft::new("origin", self.pool.clone())), "pool-uid"),
            Edit::put(AnyDraft::VirtualServer(Draft::new("site", self.server.clone())), "site-uid"),
        ];
        self.edit(&edits);
    }

    /// Makes those edits.
    pub(crate) fn edit(&mut self, edits: &[Edit]) {
        self.index += 1;
        self.config = self.config.edited(edits, self.index, 0).expect("a valid configuration");
        let (config, issuances) = (self.config.clone(), Arc::clone(&self.issuances));
        let mut state = State { config, issuances, ..State::default() };
        Arc::make_mut(&mut state.cluster).ticket_keys.clone_from(&self.ticket_keys);
        self.plane.apply(Arc::new(Snapshot { index: self.index, state }));
    }

    /// Deletes the virtual server.
    pub(crate) async fn delete(&mut self) {
        self.edit(&[Edit::delete(Kind::VirtualServer, "site")]);
        self.wait_applied().await;
    }

    /// Waits until everything declared is applied.
    pub(crate) async fn wait_applied(&self) {
        let mut applied = self.plane.applied();
        soon(applied.wait_for(|applied| applied.index == self.index)).await.expect("a plane");
    }

    /// What would become of a described request, as the node asks it.
    pub(crate) async fn explain(&self, request: ExplainRequest) -> Option<ExplainReport> {
        soon(self.plane.explain(request)).await
    }

    /// A path at which the node allows a Unix socket or static files.
    pub(crate) fn local_path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    pub(crate) async fn connect(&self) -> Io {
        Io::connect(self.address).await
    }

    /// A client at `127.0.0.<source>`.
    pub(crate) async fn connect_as(&self, source: u8) -> Io {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, source], 0).into()).expect("an address of this machine");
        Io::new(soon(socket.connect(self.address)).await.expect("a connection"))
    }

    /// What was counted.
    pub(crate) fn totals(&self) -> VirtualServerTotals {
        self.counters.virtual_server("site-uid", "site").totals()
    }

    /// Waits until a failure of that kind, and no other, has been counted so often.
    pub(crate) async fn failed(&self, reason: FailureReason, count: u64) {
        self.failures(count).await;
        let totals = self.totals();
        assert_eq!(totals.failures_for(reason), count, "{reason}");
        assert_eq!(totals.failures_total(), count, "other failures besides {reason}");
    }

    /// Waits until so many failures of any kind have been counted.
    pub(crate) async fn failures(&self, count: u64) {
        until(|| self.totals().failures_total() >= count).await;
    }

    /// Waits until so many requests, and no more, have been counted: that is done once the client
    /// has its response.
    pub(crate) async fn served(&self, count: u64) {
        until(|| self.totals().requests_total() >= count).await;
        assert_eq!(self.totals().requests_total(), count);
    }

    /// Waits until so many client connections are open.
    pub(crate) async fn has_open(&self, count: u64) {
        until(|| self.totals().connections == count).await;
    }
}
