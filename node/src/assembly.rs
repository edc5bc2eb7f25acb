//! Starts what a node is made of, in order, and stops it in the opposite one.
//!
//! ```text
//! store ─ snapshots ─► follow task ─► data plane ─ pools ─► prober     (witness: store and API only)
//!   │                      └────────► high availability: VRRP, addresses
//!   └────────────────► API ◄─ view: what this node says of itself
//! ```
//!
//! Invariant: clients are let go before what serves them ends: first the floating addresses go to
//! another node, which knows by then what it has to know of them, then the data plane drains, then the API ends, then the
//! kernel forwards no more packets, then the store ends. Addresses come after the listeners that serve them. After an
//! upgrade nothing goes: another process has it (`upgrade`).

use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use ballast_api::TaskGroup;
use ballast_model::NodeRole;
use ballast_raft_store::identity::Leaving;
use ballast_raft_store::{Identity, Store, StoreFailure};
use ballast_telemetry::otlp;
use ballast_upgrade::{CommandLine, Successor, manager};
use ballast_workers::{Inheritance, Inherited};
use ballastd_config::NodeConfig;
use ballastd_exports::otlp::Collector;
use ballastd_process::signals::{SignalEvent, Signals, Stop};
use ballastd_routing::Routing;
use ballastd_traffic::Traffic;
use ballastd_traffic::measuring::MetricsHistory;
use futures_util::future::{join, maybe_done};

use crate::api_tls::ApiTls;
use crate::assembly::reopening::Reopened;
use crate::control_plane::{ControlPlane, Shared};
use crate::ha;
use crate::upgrade::{PredecessorChannel, Upgraded};
use crate::upkeep::leaving;
use crate::view::View;

pub(crate) mod reopening;

/// Threads of the control runtime: Raft, API and probes. Traffic has threads of its own.
const CONTROL_THREAD_COUNT: usize = 2;
/// Longest wait at the end for work that blocks.
const RUNTIME_SHUTDOWN_LIMIT: Duration = Duration::from_secs(2);

/// How long idle clients of floating addresses are given before those go to another node.
const RELEASE_LIMIT: Duration = Duration::from_secs(1);

/// What a node is started with.
pub(crate) struct NodeOptions {
    pub(crate) config: NodeConfig,
    pub(crate) identity: Identity,
    pub(crate) listeners: Listeners,
    pub(crate) origin: Origin,
}

/// Where the node listens for others than the clients of virtual servers.
pub(crate) struct Listeners {
    /// For the other nodes.
    pub(crate) cluster: TcpListener,
    /// For people and programs.
    pub(crate) api: Vec<TcpListener>,
}

/// What was before this process.
pub(crate) enum Origin {
    /// Nothing, and nothing comes after it.
    Alone,
    /// Nothing; perhaps the service manager opened sockets.
    Fresh { line: CommandLine, sockets: Inherited },
    /// Another process, which this one succeeds.
    Succeeding { line: CommandLine, predecessor: Arc<PredecessorChannel>, sockets: Inherited },
}

/// How long the service manager waits for a starting node to become a standby.
const STANDBY_LIMIT: Duration = Duration::from_secs(30);

/// How a node ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Stopped,
    HandedOver,
}

/// Makes the runtime of everything but traffic.
pub(crate) fn control_runtime() -> Result<tokio::runtime::Runtime> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(CONTROL_THREAD_COUNT)
        .thread_name("control")
        .on_thread_park(ballastd_process::memory::collect_on_this_thread)
        .enable_all()
        .build()?;
    Ok(runtime)
}

/// Runs a node until it is told to stop; calls `on_ready` once it serves.
pub(crate) fn block_on_node(
    runtime: tokio::runtime::Runtime,
    options: NodeOptions,
    on_ready: impl FnOnce(),
) -> Result<()> {
    let ended = runtime.block_on(async {
        let mut signals = Signals::listen()?;
        let mut node = Node::start(options).await?;
        let mut upkeep = tokio::task::JoinSet::new();
        upkeep.spawn(ballastd_process::memory::release_unused());
        let mut readiness = tokio::task::JoinSet::new();
        match node.shared.ha.clone().filter(|ha| node.predecessor.is_none() && ha.is_starting()) {
            Some(ha) => _ = readiness.spawn(report_ready_as_standby(ha)),
            None => manager::ready("serving"),
        }
        on_ready();
        let ended = node.until_stopped(&mut signals).await;
        drop(readiness);
        if matches!(ended, Ok(End::HandedOver)) {
            return node.leave(&mut signals).await;
        }
        if let (Ok(_), Some(predecessor)) = (&ended, &node.predecessor) {
            predecessor.chain.announce_stop().await;
        }
        node.stop(&mut signals).await;
        ended.map(drop)
    });
    runtime.shutdown_timeout(RUNTIME_SHUTDOWN_LIMIT);
    ended
}

/// Makes `systemctl start` wait until the node can take over, so that a rolling restart can continue with its peer.
async fn report_ready_as_standby(ha: ballast_ha::Ha) {
    // On a slow machine, most of the start timeout may have passed already.
    manager::extend_timeout(2 * STANDBY_LIMIT);
    let until = tokio::time::Instant::now() + STANDBY_LIMIT;
    while ha.is_starting() && tokio::time::Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    manager::ready("serving");
}

/// A running node.
pub(crate) struct Node {
    pub(crate) shared: Arc<Shared>,
    /// None while another process is to have the store.
    pub(crate) control: Option<ControlPlane>,
    /// How this process was started; none where it has no successor.
    pub(crate) line: Option<CommandLine>,
    /// The channel to the process that this one has taken over from.
    pub(crate) predecessor: Option<Arc<PredecessorChannel>>,
    /// The process that has taken over from this one.
    pub(crate) successor: Option<Successor>,
    /// When its store was last opened again after it had failed.
    pub(crate) reopened: Option<Reopened>,
    /// Measures, announces routes, and sends spans to a collector, for as long as there is traffic.
    reporting: TaskGroup,
}

impl Node {
    async fn start(options: NodeOptions) -> Result<Self> {
        let NodeOptions { config, identity, listeners, origin } = options;
        ballastd_outbound::configure(&config.outbound);
        let (line, predecessor, sockets) = match origin {
            Origin::Alone => (None, None, Inherited::default()),
            Origin::Fresh { line, sockets } => (Some(line), None, sockets),
            Origin::Succeeding { line, predecessor, sockets } => {
                (Some(line), Some(predecessor), sockets)
            }
        };
        let traffic = match config.role {
            NodeRole::Traffic => {
                let inheritance = Inheritance { sockets, is_held: predecessor.is_some() };
                Some(Arc::new(Traffic::start(&config, &identity, inheritance)?))
            }
            NodeRole::Witness => None,
        };
        let ha = match &traffic {
            Some(traffic) => {
                let traffic = Arc::clone(traffic);
                Some(ha::start(&config, &identity, &listeners, traffic, predecessor.is_some())?)
            }
            None => None,
        };
        let mut reporting = TaskGroup::default();
        let parts = (&config, &identity, &listeners.cluster);
        let routing = traffic
            .as_ref()
            .zip(ha.as_ref())
            .map(|it| Routing::start(parts, it, predecessor.is_some(), &mut reporting));
        let routing = routing.transpose()?;
        let measuring = traffic.as_ref().and_then(|_| MetricsHistory::open(&config));
        let view = Arc::new(View::new(
            &identity,
            &config.state_dir,
            traffic.clone(),
            ha.clone(),
            ballastd_registry::features(Some(&config), traffic.as_deref(), routing.clone()),
            measuring.clone(),
        ));
        let tls = Arc::new(ApiTls::new(&config, &identity)?);
        let shared =
            Arc::new(Shared { config, view, traffic, ha, routing, measuring, tls, listeners });
        let go = match &predecessor {
            Some(predecessor) => Some(predecessor.wait_for_store().await?),
            None => None,
        };
        if let (Some(go), Some(traffic)) = (&go, &shared.traffic) {
            traffic.remember(&go.known);
        }
        if let (Some(predecessor), Some(traffic)) = (&predecessor, &shared.traffic) {
            predecessor.register(traffic);
        }
        let control = ControlPlane::start(Arc::clone(&shared), identity).await?;
        start_otlp(&shared, control.store(), &mut reporting)?;
        let (control, successor) = (Some(control), None);
        let reopened = None;
        let mut node = Self { shared, control, line, predecessor, successor, reopened, reporting };
        if let (Some(predecessor), Some(go)) = (&node.predecessor, go) {
            predecessor.take_over(&node, go).await?;
        }
        if let (Some(predecessor), Some(control)) = (&node.predecessor, &mut node.control) {
            control.inform(predecessor);
        }
        if let Some(traffic) = node.shared.traffic.clone() {
            node.reporting.spawn("response sampling", |stop| traffic.sample_responses(stop));
            let view = Arc::clone(&node.shared.view);
            node.reporting.spawn("static file roots", |stop| view.watch_file_roots(stop));
        }
        node.watch_connections();
        // Not before: until then the old process says that there is measured.
        if let Some((measuring, traffic)) =
            node.shared.measuring.clone().zip(node.shared.traffic.clone())
        {
            node.reporting.spawn("measuring", |stop| measuring.measure(traffic, stop));
        }
        let config = &node.shared.config;
        tracing::info!(node = config.name, role = config.role.as_str(), "serving");
        Ok(node)
    }

    /// Starts the tasks that look after connections. They keep running when this process is the old one.
    fn watch_connections(&mut self) {
        let Some((traffic, ha)) = self.shared.traffic.clone().zip(self.shared.ha.clone()) else {
            return;
        };
        if let Some(predecessor) = self.predecessor.clone() {
            self.reporting.spawn_finite("old process connection count", |stop| {
                predecessor.count_connections(Arc::clone(&traffic), stop)
            });
        }
        self.reporting
            .spawn("lost address cleanup", |stop| traffic.close_at_lost_addresses(ha, stop));
    }

    /// A second descriptor of every listening socket that is not of a virtual server.
    ///
    /// # Errors
    /// The process has no descriptor left.
    pub(crate) fn share(&self) -> std::io::Result<Vec<OwnedFd>> {
        let Listeners { cluster, api } = &self.shared.listeners;
        let mut sockets = vec![cluster.try_clone()?.into()];
        for listener in api {
            sockets.push(listener.try_clone()?.into());
        }
        Ok(sockets)
    }

    /// Waits for a reason to stop. An error is one that the node has itself. A disk that fails is
    /// none while there is traffic.
    async fn until_stopped(&mut self, signals: &mut Signals) -> Result<End> {
        loop {
            // Cancel-safe: both branches only wait.
            let told = tokio::select! {
                told = signals.next() => Some(told),
                failure = self.store_failed() => {
                    if self.has_left(&failure) {
                        return Ok(End::Stopped);
                    }
                    if failure == StoreFailure::Rekeyed {
                        return self.take_new_keys(signals).await;
                    }
                    self.serve_without_store(&failure, signals).await?
                }
            };
            let Some(told) = told else { continue };
            match told {
                SignalEvent::ReopenLogs => self.reopen_logs(),
                SignalEvent::Upgrade => match self.upgrade(signals).await {
                    Upgraded::Done => return Ok(End::HandedOver),
                    Upgraded::Failed => {}
                    Upgraded::Stopped(stop) => {
                        tracing::info!(reason = stop.as_str(), "stopping");
                        return Ok(End::Stopped);
                    }
                },
                SignalEvent::Stop(stop) => {
                    tracing::info!(reason = stop.as_str(), "stopping");
                    return Ok(End::Stopped);
                }
            }
        }
    }

    async fn store_failed(&self) -> StoreFailure {
        match &self.control {
            Some(control) => control.failed().await,
            // It was lost in an upgrade that failed.
            None => StoreFailure::Broken("it could not be reopened".to_owned()),
        }
    }

    /// Hands over to a process that works by the new keys, so that no client notices. Where that fails, whoever starts
    /// ballastd again does the same.
    async fn take_new_keys(&mut self, signals: &mut Signals) -> Result<End> {
        tracing::info!("cluster key rotation: starting a new process to load the new keys");
        match self.upgrade(signals).await {
            Upgraded::Done => Ok(End::HandedOver),
            Upgraded::Failed => bail!("stopping: {}", StoreFailure::Rekeyed),
            Upgraded::Stopped(stop) => {
                tracing::info!(reason = stop.as_str(), "stopping");
                Ok(End::Stopped)
            }
        }
    }

    /// Whether the node is out of its cluster as somebody on its machine has asked.
    fn has_left(&self, failure: &StoreFailure) -> bool {
        let Some(control) = &self.control else { return false };
        let store = control.store();
        let is_asked =
            matches!(store.identity().leaving(), Some(Leaving::Asked | Leaving::Underway { .. }));
        if *failure != StoreFailure::Removed || !is_asked {
            return false;
        }
        leaving::note(store, &Leaving::Left);
        tracing::info!("this node has left the cluster");
        true
    }

    async fn until_told(&self, signals: &mut Signals) -> Stop {
        loop {
            match signals.next().await {
                SignalEvent::Stop(stop) => return stop,
                SignalEvent::ReopenLogs => self.reopen_logs(),
                SignalEvent::Upgrade => {
                    tracing::warn!("ignoring the upgrade request: this process is shutting down");
                }
            }
        }
    }

    pub(crate) fn reopen_logs(&self) {
        if let Some(traffic) = &self.shared.traffic {
            traffic.records.access_log.reopen();
        }
    }

    /// Ends after another process has taken over; its clients may stay for a while. A signal leaves them no
    /// longer than any stop does, a second one cuts them, and so does the death of that process: nobody serves
    /// then, and who starts ballastd again waits for this one.
    async fn leave(mut self, signals: &mut Signals) -> Result<()> {
        let mut successor = self.successor.take();
        let mut died = None;
        if let Some(measuring) = &self.shared.measuring {
            measuring.depart();
        }
        // The thread has departed: what is left of it must not speak for the node.
        if let Some(ha) = &self.shared.ha {
            ha.shutdown().await;
        }
        if let Some(traffic) = &self.shared.traffic {
            // The new process has what the kernel forwards.
            traffic.kernel.shutdown(true).await;
            traffic.records.access_log.follow(true);
            // First: it is the new process that opens what a change wants.
            traffic.plane.leave_to_successor().await;
            let ended = async {
                let cut = traffic.plane.drain(self.shared.config.upgrade_drain_timeout).await;
                tracing::info!(cut, "old process finished draining connections");
                if let Some(predecessor) = &self.predecessor
                    && !predecessor.chain.is_shared()
                {
                    // This process selects no more members.
                    traffic.prober.shutdown().await;
                    // Its connections go by what it hears of changes through this process.
                    predecessor.outlast().await;
                }
                crate::upgrade::purges::flush(&traffic.filters).await;
            };
            let told = async {
                self.until_told(signals).await;
                tracing::info!(
                    "received a stop signal; draining connections with the same timeout as the \
                     new process"
                );
                let limit = self.shared.config.drain_timeout;
                let _again = tokio::time::timeout(limit, self.until_told(signals)).await;
            };
            // Cancel-safe: what is not drained when time is over is cut below.
            tokio::select! {
                () = ended => {}
                () = told => tracing::warn!(
                    "shutdown drain ended; closing the remaining connections"
                ),
                status = self.heed(successor.as_mut()) => {
                    tracing::error!(
                        %status,
                        "the new process exited unexpectedly; closing the remaining connections"
                    );
                    manager::is_main();
                    died = Some(status);
                }
            }
        }
        self.end_planes(true).await;
        tracing::info!("old process is exiting");
        match died {
            None => Ok(()),
            Some(status) => bail!("the new process exited after the upgrade ({status})"),
        }
    }

    /// Stops in order; a second signal cuts the draining short.
    async fn stop(mut self, signals: &mut Signals) {
        manager::stopping();
        if let Some(control) = &self.control {
            control.stop_following();
        }
        if let Some((ha, routing)) = self.shared.ha.as_ref().zip(self.shared.routing.as_ref()) {
            let limit = self.shared.config.drain_timeout;
            // Routes that are left after the limit go with their sessions.
            let withdrawn = tokio::time::timeout(limit, routing.withdraw());
            let ((), _late) = tokio::join!(ha.release_all(RELEASE_LIMIT.min(limit)), withdrawn);
        }
        if let Some(traffic) = &self.shared.traffic {
            let limit = self.shared.config.drain_timeout;
            let drained = async {
                let cut = traffic.plane.drain(limit).await;
                tracing::info!(cut, "drained");
            };
            let outlasted = async {
                if let Some(predecessor) = &self.predecessor {
                    // The service manager tells whoever is left again when this process ends.
                    let _late = tokio::time::timeout(limit, predecessor.outlast()).await;
                }
            };
            let released = async {
                let mut finished = pin!(maybe_done(join(drained, outlasted)));
                if let Some(ha) = &self.shared.ha {
                    ha.release_after(finished.as_mut()).await;
                }
                finished.await;
            };
            // Cancel-safe: what is not drained when the second signal comes is cut below.
            tokio::select! {
                () = released => {}
                _ = self.until_told(signals) => tracing::warn!(
                    "received a second stop signal; closing the remaining connections"
                ),
            }
        }
        // The store ends last of all: other nodes hear of the addresses until they are gone.
        let store = match self.control.take() {
            Some(control) => Some(control.stop_all_but_store().await),
            None => None,
        };
        self.end_planes(false).await;
        if let Some(store) = store {
            store.shutdown().await;
        }
        tracing::info!("stopped");
    }

    async fn end_planes(&mut self, has_successor: bool) {
        std::mem::take(&mut self.reporting).stop().await;
        if let Some(ha) = &self.shared.ha {
            ha.shutdown().await;
        }
        if let Some(traffic) = &self.shared.traffic {
            traffic.shutdown(has_successor).await;
        }
    }
}

/// Sends spans of requests where the node's file says.
fn start_otlp(shared: &Shared, store: &Store, group: &mut TaskGroup) -> Result<()> {
    let spans = shared.traffic.as_ref().and_then(|traffic| traffic.records.take_spans());
    let Some((settings, (queue, totals))) = shared.config.otlp.as_ref().zip(spans) else {
        return Ok(());
    };
    let origin = otlp::Origin {
        node: shared.config.name.clone(),
        cluster: store.snapshot().state.cluster.name.clone(),
        version: env!("CARGO_PKG_VERSION"),
    };
    let collector = Collector::new(settings, origin)?;
    group.spawn("span export", |stop| collector.follow(queue, totals, stop));
    Ok(())
}
