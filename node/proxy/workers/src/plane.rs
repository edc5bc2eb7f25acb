//! The data plane as the rest of the node sees it, and the thread that keeps it in step.
//!
//! Invariant: `applied().index` is reached only when every slot holds what that snapshot says and
//! every listener is open, closed, or reported with the reason why not.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use ballast_balance::{Observed, PersistenceKey, PoolMap};
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::status::{ListenerStatus, SiteStatus, VirtualServerStatus};
use ballast_model::{ResourceRef, Snapshot, Transport};
use ballast_telemetry::CounterRegistry;
use ballast_virtual_servers::Services;
use ballast_virtual_servers::challenges::RemoteChallenges;
use ballast_virtual_servers::compile::Compiler;
use ballast_virtual_servers::{CertificateMap, Pressure, PressureGauge, ProviderMap, Unseal};
use tokio::sync::{mpsc, oneshot, watch};

use self::thread::{Plane, PlaneRequest};
use crate::connections::Cut;
use crate::control::Control;
use crate::handler::Handlers;
use crate::inherited::Inheritance;
use crate::reconcile::AnyAddress;
use crate::stall::Stall;
use crate::worker::{self, Shared, WorkerOptions};

mod succession;
mod thread;

/// Most requests that wait for the plane's thread.
const REQUEST_MAX_COUNT: usize = 16;

/// Longest wait for the connections of addresses that are quiesced.
pub const QUIESCE_MAX: Duration = Duration::from_secs(10);

/// How the data plane is set up.
pub struct DataPlaneConfig {
    /// Worker threads.
    pub worker_count: usize,
    /// The CPUs that workers are pinned to, in turn; if empty, the kernel places them.
    pub pin_to_cpus: Vec<usize>,
    /// What `0.0.0.0` and `::` mean on this node.
    pub any_address: AnyAddress,
    /// Most client connections at once, all virtual servers together.
    pub connection_max_count: usize,
    /// Makes the identities of members in persistence cookies; the same on every node.
    pub persistence_key: PersistenceKey,
    /// Where traffic is counted, with a shard for each worker.
    pub counters: Arc<CounterRegistry>,
    /// Opens private keys.
    pub unseal: Unseal,
    /// Tells how short the node runs.
    pub pressure: PressureGauge,
    /// The node-wide state of HTTP filters.
    pub filter_services: Arc<Services>,
    /// The databases for `${country}`.
    pub geoip: Arc<ballast_virtual_servers::Geoip>,
    /// The directories whose Unix sockets may be pool members.
    pub socket_directories: ballast_balance::SocketDirectories,
    /// This process's identity in the mesh.
    pub mesh_credentials: Arc<ballast_mesh::Credentials>,
    /// In a sidecar, the gates of its inbound virtual servers, by uid.
    pub mesh_gates: BTreeMap<String, Arc<ballast_mesh::Gate>>,
    /// Runs whenever the thread that compiles configurations is about to wait.
    pub on_idle: fn(),
}

impl DataPlaneConfig {
    /// For trials: no private key can be opened, and the key of persistence cookies is no secret.
    pub fn for_trial(worker_count: usize) -> Self {
        Self {
            worker_count,
            pin_to_cpus: Vec::new(),
            any_address: AnyAddress::default(),
            connection_max_count: 10_000,
            persistence_key: PersistenceKey::new(&[0; 32]),
            counters: Arc::new(CounterRegistry::new(worker_count)),
            unseal: Arc::new(|_| Err("private keys cannot be decrypted in a dry run".to_owned())),
            pressure: PressureGauge::system(),
            filter_services: Arc::default(),
            geoip: Arc::default(),
            socket_directories: Arc::default(),
            mesh_credentials: Arc::default(),
            mesh_gates: BTreeMap::new(),
            on_idle: || {},
        }
    }
}

/// What has been applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The snapshot's index.
    pub index: u64,
    /// Why parts of it could not be carried out, in sentences; they are tried again every few seconds.
    pub errors: Vec<String>,
    /// For each error, the index of the change that caused it.
    pub error_indexes: Vec<u64>,
    /// For each error, the resource that is not as declared.
    pub refused: Vec<ResourceRef>,
    /// Every address of every virtual server.
    pub listeners: Arc<Vec<ListenerStatus>>,
    /// The sites that have a fault, by name.
    pub site_faults: Arc<BTreeMap<String, ballast_virtual_servers::compile::SiteFault>>,
}

impl Applied {
    /// The errors of changes from that index on.
    pub fn errors_since(&self, index: u64) -> impl Iterator<Item = &str> {
        let errors = self.errors.iter().zip(&self.error_indexes);
        errors.filter(move |(_, since)| **since >= index).map(|(error, _)| error.as_str())
    }
}

/// Rare events since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlaneTotals {
    /// Connections that could not be accepted for want of descriptors or memory.
    pub accept_errors_total: u64,
    /// Connections lost to a fault of ours.
    pub panics_total: u64,
    /// Connections refused by a limit.
    pub refused_total: u64,
    /// Client connections that are open now.
    pub connections: u64,
    /// Connections that were admitted without a limit per source, because there were too many sources to count.
    pub untracked_sources_total: u64,
}

/// Addresses that are [quiesced](DataPlane::quiesce) for as long as it lives.
#[derive(Debug)]
pub struct QuietAddresses {
    /// How many connections were left when time was over.
    pub left_count: usize,
    _hold: watch::Sender<()>,
}

/// A running data plane. Dropping it ends it at once.
#[derive(Debug)]
pub struct DataPlane {
    snapshots: watch::Sender<Option<Arc<Snapshot>>>,
    observed: watch::Sender<Observed>,
    requests: mpsc::Sender<PlaneRequest>,
    applied: watch::Receiver<Applied>,
    pools: watch::Receiver<PoolMap>,
    providers: watch::Receiver<ProviderMap>,
    certificates: watch::Receiver<CertificateMap>,
    pressure: watch::Receiver<Pressure>,
    counters: Arc<CounterRegistry>,
    shared: Arc<Shared>,
    thread: std::sync::Mutex<Option<JoinHandle<()>>>,
}

impl DataPlane {
    /// Starts the workers, which serve nothing until the first [`apply`](Self::apply).
    ///
    /// # Errors
    /// A thread or its runtime can't be had.
    pub fn start(config: DataPlaneConfig, handlers: Handlers) -> io::Result<Self> {
        Self::start_with(config, handlers, Inheritance::default())
    }

    /// The same, with sockets that somebody else has opened.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_with(
        config: DataPlaneConfig,
        handlers: Handlers,
        inheritance: Inheritance,
    ) -> io::Result<Self> {
        let worker_count = config.worker_count.max(1);
        let shared = Arc::new(Shared::new(worker_count, config.connection_max_count));
        let handlers = Arc::new(handlers);
        let channels: Vec<_> = (0..worker_count).map(|_| worker::channel()).collect();
        let peers: Vec<_> = channels.iter().map(|(commands, _)| commands.downgrade()).collect();
        let mut workers = Vec::with_capacity(worker_count);
        for (index, channel) in channels.into_iter().enumerate() {
            let options = WorkerOptions {
                index,
                cpu: config.pin_to_cpus.get(index % config.pin_to_cpus.len().max(1)).copied(),
                shared: Arc::clone(&shared),
                handlers: Arc::clone(&handlers),
            };
            workers.push(worker::spawn(options, channel, peers.clone())?);
        }
        let counters = Arc::clone(&config.counters);
        let mut compiler = Compiler::new(
            worker_count,
            config.persistence_key,
            Arc::clone(&counters),
            config.unseal,
        );
        compiler.set_filter_services(config.filter_services);
        compiler.set_geoip(config.geoip);
        compiler.set_socket_directories(config.socket_directories);
        compiler.set_mesh(config.mesh_credentials, config.mesh_gates);
        let control = Control::new(compiler, handlers, config.any_address, workers, inheritance);
        let (snapshots, snapshot_receiver) = watch::channel(None);
        let (observed, observed_receiver) = watch::channel(Observed::default());
        let (requests, request_receiver) = mpsc::channel(REQUEST_MAX_COUNT);
        let (applied_sender, applied) = watch::channel(Applied::default());
        let (pressure_sender, pressure) = watch::channel(Pressure::default());
        let (pools_sender, pools) = watch::channel(PoolMap::default());
        let (providers_sender, providers) = watch::channel(ProviderMap::default());
        let (certificates_sender, certificates) = watch::channel(CertificateMap::default());
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .on_thread_park(config.on_idle)
            .build()?;
        let plane = Plane {
            control,
            snapshots: snapshot_receiver,
            observed: observed_receiver,
            requests: request_receiver,
            applied: applied_sender,
            pools: pools_sender,
            providers: providers_sender,
            certificates: certificates_sender,
            shared: Arc::clone(&shared),
            gauge: config.pressure,
            pressure: pressure_sender,
            drain: None,
        };
        let thread = std::thread::Builder::new()
            .name("data-plane".to_owned())
            .spawn(move || runtime.block_on(plane.run()))?;
        let thread = std::sync::Mutex::new(Some(thread));
        Ok(Self {
            snapshots,
            observed,
            requests,
            applied,
            pools,
            providers,
            certificates,
            pressure,
            counters,
            shared,
            thread,
        })
    }

    /// Has the data plane carry out `snapshot`. Returns at once; of several in quick succession only
    /// the last is carried out. [`applied`](Self::applied) tells when that is done.
    pub fn apply(&self, snapshot: Arc<Snapshot>) {
        self.snapshots.send_replace(Some(snapshot));
    }

    /// Gives the data plane what is observed of members. Returns at once, as [`apply`](Self::apply);
    /// [`pools`](Self::pools) tells when that has changed any pool.
    pub fn observe(&self, observed: Observed) {
        self.observed.send_replace(observed);
    }

    /// Responds to these ACME challenges of other locations. The channel completes once the workers do, and closes if the
    /// plane's queue is full.
    pub fn serve_challenges(&self, challenges: RemoteChallenges) -> oneshot::Receiver<()> {
        let (done, served) = oneshot::channel();
        drop(self.requests.try_send(PlaneRequest::ServeChallenges { challenges, done }));
        served
    }

    /// Sets whether processes from before an upgrade still have clients. Until they end, closed QUIC listeners keep
    /// passing datagrams to them.
    pub fn set_has_old_processes(&self, has_old_processes: bool) {
        self.shared.has_old_processes.store(has_old_processes, Ordering::Relaxed);
    }

    /// What has been applied, and when that changes.
    pub fn applied(&self) -> watch::Receiver<Applied> {
        self.applied.clone()
    }

    /// The compiled pools, and when they change: what the health plane probes.
    pub fn pools(&self) -> watch::Receiver<PoolMap> {
        self.pools.clone()
    }

    /// The providers of tokens, whose keys are fetched by URL, and when they change.
    pub fn providers(&self) -> watch::Receiver<ProviderMap> {
        self.providers.clone()
    }

    /// The certificates in use, which get OCSP responses stapled, and when they change.
    pub fn certificates(&self) -> watch::Receiver<CertificateMap> {
        self.certificates.clone()
    }

    /// Tells what would become of a described request; none where its virtual server is not served here or has no
    /// requests, or the plane ends.
    pub fn explain(
        &self,
        request: ExplainRequest,
    ) -> impl Future<Output = Option<ExplainReport>> + Send + use<> {
        let requests = self.requests.clone();
        async move {
            let (done, told) = oneshot::channel();
            let request = Box::new(request);
            requests.send(PlaneRequest::Explain { request, done }).await.ok()?;
            told.await.ok()?
        }
    }

    /// Every address of every virtual server, and whether it is listened on.
    pub fn listener_statuses(&self) -> Vec<ListenerStatus> {
        self.applied.borrow().listeners.as_ref().clone()
    }

    /// The traffic of every virtual server.
    pub fn virtual_server_statuses(&self) -> Vec<VirtualServerStatus> {
        self.counters.statuses()
    }

    /// How many listeners fit the file descriptor limit.
    pub fn listener_max_count(&self) -> u64 {
        crate::descriptors::listener_max_count(self.counters.worker_count()) as u64
    }

    /// The sites that have had requests, or that have a fault.
    pub fn site_statuses(&self) -> Vec<SiteStatus> {
        let faults = Arc::clone(&self.applied().borrow().site_faults);
        let used = self.counters.used_sites();
        let mut all: BTreeMap<_, _> =
            used.iter().map(|site| (site.name(), site.status())).collect();
        for (name, fault) in faults.iter() {
            let status = all.entry(name).or_default();
            status.name.clone_from(name);
            status.error.clone_from(&fault.error);
            status.uncovered_domains.clone_from(&fault.uncovered_domains);
        }
        all.into_values().collect()
    }

    /// Rare events since the start.
    pub fn totals(&self) -> PlaneTotals {
        let events = &self.shared.events;
        PlaneTotals {
            accept_errors_total: events.accept_errors.load(Ordering::Relaxed),
            panics_total: events.panics.load(Ordering::Relaxed),
            refused_total: events.refused.load(Ordering::Relaxed),
            connections: self.shared.open_count.load(Ordering::Relaxed) as u64,
            untracked_sources_total: self.shared.sources.untracked_total(),
        }
    }

    /// Returns the clients and round-trip times, in µs, of handshakes since the last call. Sampling continues if `wants_more`.
    pub fn sample_rtts(&self, wants_more: bool) -> Vec<(IpAddr, u32)> {
        self.shared.rtt_samples.collect(wants_more)
    }

    /// A sample of the clients that have completed a TCP handshake since the last call.
    pub fn take_clients(&self) -> Vec<IpAddr> {
        self.shared.clients.take()
    }

    /// How short the node ran when that was last measured.
    pub fn pressure(&self) -> Pressure {
        *self.pressure.borrow()
    }

    /// Stops accepting, ends idle connections at once and others after their current request, and
    /// cuts what is left when `deadline` has passed. Returns how many were cut.
    /// [`shutdown`](Self::shutdown) cuts it short. What is applied meanwhile holds for those that are left.
    pub async fn drain(&self, deadline: Duration) -> usize {
        let (done, finished) = oneshot::channel();
        let request = PlaneRequest::Drain { deadline, done };
        if self.requests.send(request).await.is_err() {
            return 0;
        }
        finished.await.unwrap_or(0)
    }

    /// Opens the listeners of streams or of datagrams of a plane that was started with them held; returns
    /// when clients are served.
    pub async fn open(&self, transport: Transport) {
        let (done, opened) = oneshot::channel();
        if self.requests.send(PlaneRequest::Open { transport, done }).await.is_ok() {
            // An error means that the plane has ended.
            let _ = opened.await;
        }
    }

    /// Closes inherited sockets that no virtual server uses. Call it once the configuration is the cluster's newest:
    /// before that, a newer one may still need them.
    pub async fn settle(&self) {
        // An error means that the plane has ended.
        let _ended = self.requests.send(PlaneRequest::Settle).await;
    }

    /// Prepares for these local addresses to go to another node: their HTTP connections are closed where they are
    /// idle, others after the answer to the request under way, which says so; new ones are accepted and treated alike.
    /// TCP connections and tunnels are left alone. Returns as soon as none is left, or after `limit`, at most
    /// [`QUIESCE_MAX`]. It goes on until what is returned is dropped: then everything is as it was, so that a move that
    /// does not happen costs nothing.
    pub async fn quiesce(&self, addresses: &[IpAddr], limit: Duration) -> QuietAddresses {
        let addresses = addresses.iter().map(IpAddr::to_canonical).collect();
        let (done, quieting) = oneshot::channel();
        let limit = limit.min(QUIESCE_MAX);
        let (hold, holds) = watch::channel(());
        let mut quiesced = QuietAddresses { left_count: 0, _hold: hold };
        let request = PlaneRequest::Quiesce { addresses, limit, hold: holds, done };
        if self.requests.send(request).await.is_err() {
            return quiesced;
        }
        for quiet in quieting.await.unwrap_or_default() {
            // A worker that has ended has no connection either.
            quiesced.left_count += quiet.await.unwrap_or(0);
        }
        quiesced
    }

    /// Cuts the TCP and QUIC connections to local addresses that leave the node, and with them their member connections.
    pub async fn cut_at(&self, addresses: BTreeSet<IpAddr>) {
        // An error means that the plane has ended.
        let _ended = self.requests.send(PlaneRequest::Cut(Arc::new(Cut::At(addresses)))).await;
    }

    /// Cuts the connections of the mesh callers with these tags.
    pub async fn cut_callers(&self, tags: BTreeSet<u64>) {
        // An error means that the plane has ended.
        let _ended = self.requests.send(PlaneRequest::Cut(Arc::new(Cut::Callers(tags)))).await;
    }

    /// The clients that have sessions of datagrams, each with the address and port that it sends to.
    pub async fn datagram_clients(&self) -> Vec<(SocketAddr, SocketAddr)> {
        let (done, told) = oneshot::channel();
        if self.requests.send(PlaneRequest::DatagramClients { done }).await.is_err() {
            return Vec::new();
        }
        told.await.unwrap_or_default()
    }

    /// How long ago each worker last showed that its thread is alive; they do so every
    /// [`BEAT_INTERVAL`](crate::BEAT_INTERVAL), idle or not. After the whole process was stopped for
    /// a while, all ages are large until the workers have run again.
    pub fn liveness(&self) -> Vec<Duration> {
        self.shared.heartbeats.ages().collect()
    }

    /// Which worker has shown no sign of life for longer than `limit`, and why; none where all are well. Limits below
    /// three times [`BEAT_INTERVAL`](crate::BEAT_INTERVAL) tell of workers that are.
    pub fn stalled(&self, limit: Duration) -> Option<Stall> {
        self.shared.heartbeats.stall(limit)
    }

    /// Cuts every connection, ends everything and waits for the threads.
    pub async fn shutdown(&self) {
        let (done, finished) = oneshot::channel();
        if self.requests.send(PlaneRequest::Shutdown { done }).await.is_ok() {
            // An error means that the thread has ended already.
            let _ = finished.await;
        }
        let thread = self.thread.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
        if let Some(thread) = thread
            && thread.join().is_err()
        {
            tracing::error!("the data plane thread panicked");
        }
    }
}

#[cfg(test)]
mod tests;
