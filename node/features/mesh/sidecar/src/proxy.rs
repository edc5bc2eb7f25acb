//! A sidecar's data plane and health checks.
//!
//! Invariant: the gates have the new rules, CAs and revocations before any listener or pool changes.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_clock::since_epoch;
use ballast_health::{Environment, Prober, ProberOptions};
use ballast_l4::TcpHandlers;
use ballast_l7::HttpHandlers;
use ballast_mesh::protocol::SidecarStatus;
use ballast_mesh::{Gate, TrafficReport};
use ballast_model::diagnostic::{CheckFailure, MemberProblem};
use ballast_model::event::EventBody;
use ballast_model::mesh::{SidecarConfig, WorkloadState};
use ballast_model::status::{Health, MemberStatus};
use ballast_model::{
    MemberSpec, MeshProtocol, MeshServiceSpec, Sealed, Snapshot, State, Transport,
};
use ballast_telemetry::prometheus::{self, Metrics};
use ballast_telemetry::{AccessLog, CounterRegistry};
use ballast_workers::{DataPlane, DataPlaneConfig, Handlers, HandoverSockets, Inheritance};
use ballastd_process::access_log::access_log_to;
use ballastd_process::machine;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::runtime::Handle;
use tokio::sync::broadcast;
use tokio::time::timeout;

use super::failures::Failures;
use super::inbound::{self, APPLICATION, Inbound};
use super::old_processes::{Activity, OldProcess};
use super::state_dir::Received;
use super::{Sidecar, local};

/// Timeout for flushing the access log during shutdown.
const ACCESS_LOG_LIMIT: Duration = Duration::from_secs(2);
/// How long a new process waits to know its application's health before it accepts calls anyway.
const HEALTH_LIMIT: Duration = Duration::from_secs(5);

/// How long an old process keeps the application's idle HTTP connections, to close each with its next response.
const IDLE_CLIENT_LIMIT: Duration = Duration::from_secs(600);

/// The phase of a shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Serving,
    /// It is leaving its pool, and still serves every call.
    Deregistering,
    /// It refuses handshakes, and ends each HTTP connection with its next response.
    Refusing,
    /// It only finishes the calls in flight.
    Closed,
}

pub(super) struct Proxy {
    plane: DataPlane,
    prober: Prober,
    /// By the uid of their virtual servers.
    gates: BTreeMap<String, Arc<Gate>>,
    counters: Arc<CounterRegistry>,
    access_log: AccessLog,
    /// Counts the configurations that were applied.
    index: Cell<u64>,
    /// Whether a new process has taken over.
    is_old: Cell<bool>,
    failures: RefCell<Failures>,
}

impl Proxy {
    /// If `is_held`, it accepts nothing before [`Self::take_over`].
    pub(super) fn start(sidecar: &Sidecar, is_held: bool) -> Result<Self> {
        let arguments = &sidecar.arguments;
        let options = access_log_to(arguments.access_log.as_deref().unwrap_or_default());
        let access_log = AccessLog::start_with(options).context("cannot open --access-log")?;
        let handlers = Handlers::default()
            .with_streams(Arc::new(HttpHandlers::new(access_log.clone())))
            .with_streams(Arc::new(TcpHandlers::new(access_log.clone())));
        let gate = |port: &str| {
            Arc::new(Gate::new(
                Arc::clone(&sidecar.credentials),
                Some(port).filter(|it| !it.is_empty()),
            ))
        };
        let gates: BTreeMap<_, _> =
            inbound::all(arguments).map(|it| (it.virtual_server(), gate(it.name))).collect();
        let config = DataPlaneConfig {
            connection_max_count: machine::connection_max_count(),
            mesh_credentials: Arc::clone(&sidecar.credentials),
            mesh_gates: gates.clone(),
            ..DataPlaneConfig::for_trial(arguments.workers.into())
        };
        let counters = Arc::clone(&config.counters);
        let inheritance = Inheritance { is_held, ..Inheritance::default() };
        let plane = DataPlane::start_with(config, handlers, inheritance)
            .context("cannot start the data plane threads")?;
        let decode = |sealed: &Sealed| {
            STANDARD.decode(&sealed.ciphertext).map_err(|error| error.to_string())
        };
        let environment = Environment::new(Arc::new(decode), ballast_health::Programs::default());
        let prober =
            Prober::start(ProberOptions::new(rand::random()), environment, &Handle::current());
        Ok(Self {
            plane,
            prober,
            gates,
            counters,
            access_log,
            index: Cell::new(0),
            is_old: Cell::new(false),
            failures: RefCell::default(),
        })
    }

    /// Returns when the data plane has applied `received`.
    pub(super) async fn apply(&self, sidecar: &Sidecar, received: &Received, phase: Phase) {
        sidecar.credentials.set_revoked(&received.revoked);
        let Some(config) = &received.config else { return };
        sidecar.credentials.set_cas(config.cas.clone());
        let were_tcp: Vec<_> = self.gates.values().filter(|it| it.is_tcp()).collect();
        let (mut cut_off, closed) = (BTreeSet::new(), MeshServiceSpec::default());
        for port in inbound::all(&sidecar.arguments) {
            let further = config.ports.get(port.name).map_or(&closed, |it| &it.service);
            cut_off.extend(self.gate(port).update(if port.name.is_empty() {
                &config.service
            } else {
                further
            }));
        }
        if !cut_off.is_empty() {
            self.plane.cut_callers(cut_off).await;
        }
        let index = self.index.get() + 1;
        let config = local::config(&sidecar.arguments, config, phase, self.is_old.get());
        let snapshot = Arc::new(Snapshot { index, state: State { config, ..State::default() } });
        self.plane.apply(Arc::clone(&snapshot));
        // An error means that the plane has ended.
        let _ended =
            self.plane.applied().wait_for(|applied| applied.index >= index).await.map(drop);
        // Requests on a connection from the time of `tcp` would escape the HTTP rules, and could forge the caller's identity.
        let unchecked: BTreeSet<_> =
            were_tcp.iter().filter(|it| !it.is_tcp()).flat_map(|it| it.caller_tags()).collect();
        if !unchecked.is_empty() {
            self.plane.cut_callers(unchecked).await;
        }
        let pools = Arc::clone(&self.plane.pools().borrow());
        self.prober.apply(index, &snapshot.state.config, pools);
        self.index.set(index);
    }

    /// Treats the application's health as unknown until new checks have passed or failed.
    pub(super) async fn check_again(&self, sidecar: &Sidecar) {
        let _ended =
            self.prober.applied().wait_for(|index| *index >= self.index.get()).await.map(drop);
        for port in inbound::all(&sidecar.arguments) {
            let member = MemberSpec::new(port.application).name().into_owned();
            self.prober.verify(port.local_pool(), member).await;
        }
    }

    /// Whether the checks that [`Self::check_again`] has started are still running.
    pub(super) fn is_checking_again(&self) -> bool {
        let pools = self.plane.pools().borrow().clone();
        pools.values().flat_map(|it| it.members()).any(|it| it.state.notes.is_verifying())
    }

    /// A second descriptor of each listening socket, for a new process.
    pub(super) async fn share_listeners(&self) -> Vec<OwnedFd> {
        self.plane.share().await.open
    }

    /// Starts accepting on the listeners of the old process, with the health that it has seen.
    pub(super) async fn take_over(&self, listeners: Vec<OwnedFd>, members: &[MemberStatus]) {
        let knows_health = async {
            self.prober.applied().wait_for(|index| *index >= self.index.get()).await?;
            self.prober.inherit(members);
            self.prober.first_round_done().wait_for(|is_done| *is_done).await.map(drop)
        };
        // An inherited result does not show that a replica works, so its further ports would be down until its first check.
        let is_unchecked = |now: &MemberStatus| {
            now.health == Health::Down
                && !now.is_standby()
                && members.iter().any(|it| it.pool == now.pool && it.is_standby())
        };
        let knows_roles = async {
            let _stopped = knows_health.await;
            while self.members().iter().any(is_unchecked) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let _late = timeout(HEALTH_LIMIT, knows_roles).await;
        self.plane.inherit(HandoverSockets { open: listeners, kept: Vec::new() }).await;
        for transport in [Transport::Tcp, Transport::Udp] {
            self.plane.open(transport).await;
        }
        self.plane.settle().await;
    }

    /// Stops accepting and probing, and returns when the last connection has closed.
    pub(super) async fn leave_to_successor(&self, sidecar: &Sidecar) {
        self.plane.leave_to_successor().await;
        self.prober.shutdown().await;
        // A drain closes idle connections, which many HTTP clients notice only when their next request fails.
        let has_clients = || {
            let received = sidecar.received.borrow();
            let is_http_call = |name: &str| {
                let callee =
                    received.config.as_ref().and_then(|it| it.resources.mesh_services.get(name));
                callee.is_some_and(|it| it.spec.protocol == MeshProtocol::Http)
            };
            self.counters.all().iter().any(|it| is_http_call(it.name()) && it.connections() > 0)
        };
        let closed = async {
            while has_clients() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let _late = timeout(IDLE_CLIENT_LIMIT, closed).await;
        self.plane.drain(Duration::from_millis(local::NEVER_MS)).await;
    }

    /// Applies the configuration again, with the settings of an old process.
    pub(super) async fn become_old(&self, sidecar: &Sidecar) {
        self.is_old.set(true);
        let (received, phase) = (sidecar.received.borrow().clone(), *sidecar.phase.borrow());
        self.apply(sidecar, &received, phase).await;
    }

    /// Why a part of the configuration is not applied.
    pub(super) fn first_error(&self) -> Option<String> {
        let error = self.plane.applied().borrow().errors.first().cloned();
        error.map(|it| it.replacen("virtual server", "local port for", 1))
    }

    /// Whether the application can make its calls.
    pub(super) fn is_ready(&self) -> bool {
        self.index.get() > 0 && self.plane.applied().borrow().errors.is_empty()
    }

    pub(super) fn health_events(&self) -> broadcast::Receiver<EventBody> {
        self.prober.events()
    }

    /// Opens or closes the gates according to the application's health, and returns the status to report.
    pub(super) fn update_status(&self, sidecar: &Sidecar, phase: Phase) -> SidecarStatus {
        let received = sidecar.received.borrow();
        let offline = (phase > Phase::Serving).then_some(WorkloadState::Offline);
        let Some(config) = received.config.as_ref().filter(|_| self.index.get() > 0) else {
            return SidecarStatus {
                state: offline,
                error: received.error.clone(),
                ..SidecarStatus::default()
            };
        };
        let mut status =
            SidecarStatus { state: Some(WorkloadState::Healthy), ..SidecarStatus::default() };
        let mut works = false;
        for port in inbound::all(&sidecar.arguments) {
            let resolved = port.resolve(config);
            let (state, reason) = match &resolved {
                Ok(_) => self.health(port),
                Err(error) => (Some(WorkloadState::Unhealthy), Some(error.clone())),
            };
            let (service, pool) = resolved.ok().unzip();
            let is_healthy = state == Some(WorkloadState::Healthy);
            // Over HTTP, callers learn from the response that they can try elsewhere.
            let is_tcp = service.is_some_and(|it| it.protocol == MeshProtocol::Tcp);
            self.gate(port).set_closed(is_tcp && !is_healthy || phase >= Phase::Refusing);
            let has_other_role = self.has_other_role(port);
            let slot =
                if has_other_role { &mut status.role_reason } else { &mut status.health_reason };
            if port.name.is_empty() {
                (*slot, status.state) = (reason, state);
                status.pool = pool.map(|it| it.name.clone());
                works = is_healthy
                    || has_other_role
                    || self.is_recovering(port)
                    || self.has_lost_its_primary(port);
                continue;
            }
            let reason = reason
                .filter(|_| !is_healthy)
                .map(|it| if pool.is_some() { format!("port {}: {it}", port.name) } else { it });
            *slot = slot.take().or(reason);
            if let Some(pool) = pool.filter(|_| state.is_some()) {
                status.ports.insert(port.name.to_owned(), port.served(pool));
                status.failing_pools.extend((!is_healthy).then(|| pool.name.clone()));
            }
            // Until the port has been checked, what was registered before a restart stays.
            status.state =
                status.state.filter(|it| state.is_some() || *it != WorkloadState::Healthy);
        }
        // A replica keeps serving its further ports, such as one for reads.
        let serves_port = status.ports.len() > status.failing_pools.len();
        if works && serves_port && status.state == Some(WorkloadState::Unhealthy) {
            status.state = Some(WorkloadState::Healthy);
            status.failing_pools.extend(status.pool.clone());
        }
        // Callers run no monitors, so only an ejection takes a member down.
        let ejected = self
            .members()
            .into_iter()
            .filter(|it| !it.pool.starts_with(APPLICATION) && it.health == Health::Down);
        SidecarStatus {
            state: offline.or(status.state),
            ca_generation: sidecar.credentials.ca_generation(),
            ejected: ejected.map(|it| (it.pool, it.member)).collect(),
            revoked_earlier: received.revoked_earlier.clone(),
            // A stopping data plane refuses every configuration.
            error: received
                .error
                .clone()
                .or_else(|| self.error(sidecar, config).filter(|_| phase < Phase::Closed)),
            ..status
        }
    }

    fn error(&self, sidecar: &Sidecar, config: &SidecarConfig) -> Option<String> {
        let unopened = config.service.calls.iter().find_map(|call| {
            let cause = match config.resources.mesh_services.get(&call.service) {
                None => "there is no such mesh service",
                Some(callee) if callee.spec.pools.is_empty() => "that service has no pool",
                _ if local::takes_application_port(&sidecar.arguments, call) => {
                    "the application uses that port; choose another in calls"
                }
                Some(_) => return None,
            };
            Some(format!("local port for {}: {cause}", call.service))
        });
        unopened.or_else(|| self.first_error())
    }

    /// Each member's own status. A pool's statuses show a replica as failed unless the pool has a primary too, and an
    /// application is alone in its pool.
    pub(super) fn members(&self) -> Vec<MemberStatus> {
        let (pools, now_ms) = (Arc::clone(&self.plane.pools().borrow()), ballast_clock::now_ms());
        let members = pools
            .values()
            .flat_map(|pool| pool.members().iter().map(move |it| it.status(pool.name(), now_ms)));
        members.collect()
    }

    fn gate(&self, port: Inbound<'_>) -> &Gate {
        &self.gates[&port.virtual_server()]
    }

    fn has_other_role(&self, port: Inbound<'_>) -> bool {
        self.application(port).is_some_and(|it| it.is_standby())
    }

    /// Whether the application has passed its last check, but needs more, as a replica does after its promotion.
    fn is_recovering(&self, port: Inbound<'_>) -> bool {
        let problem = self.application(port).and_then(|it| it.diagnostic?.read());
        matches!(problem, Some(MemberProblem::Recovering { .. }))
    }

    /// Whether the application works, but has neither role. Such a replica is a problem, yet it can still serve reads.
    fn has_lost_its_primary(&self, port: Inbound<'_>) -> bool {
        let failure = self.application(port).and_then(|it| it.diagnostic?.read());
        matches!(failure, Some(CheckFailure::WrongRole { .. }))
    }

    fn application(&self, port: Inbound<'_>) -> Option<MemberStatus> {
        let pool = self.plane.pools().borrow().get(&port.local_pool()).cloned()?;
        pool.members().first().map(|it| it.status("", ballast_clock::now_ms()))
    }

    fn health(&self, port: Inbound<'_>) -> (Option<WorkloadState>, Option<String>) {
        let listeners = self.plane.listener_statuses();
        if let Some(closed) =
            listeners.iter().find(|it| it.virtual_server == port.virtual_server() && !it.listening)
        {
            let reason = format!(
                "cannot listen on {}: {}",
                closed.address,
                closed.error.as_deref().unwrap_or_default()
            );
            return (Some(WorkloadState::Unhealthy), Some(reason));
        }
        let pools = Arc::clone(&self.plane.pools().borrow());
        let status = pools
            .get(&port.local_pool())
            .and_then(|pool| pool.statuses(ballast_clock::now_ms()).next());
        match status {
            Some(status) if status.health == Health::Up => {
                (Some(WorkloadState::Healthy), self.failures.borrow().of_application())
            }
            // A count of failed checks would make a healthy replica look broken.
            Some(status) if self.has_other_role(port) => {
                let failure = status.diagnostic.and_then(|it| it.read::<CheckFailure>());
                (
                    Some(WorkloadState::Unhealthy),
                    failure.map(|it| it.to_string()).or(Some(status.reason)),
                )
            }
            Some(status) if status.health == Health::Down => (
                Some(WorkloadState::Unhealthy),
                Some(status.reason.replace(&format!("monitor {APPLICATION}"), "TCP check")),
            ),
            _ => (None, None),
        }
    }

    /// Publishes the calls since the last report.
    pub(super) fn report(&self, sidecar: &Sidecar) {
        let mut report = TrafficReport::default();
        for port in inbound::all(&sidecar.arguments) {
            match port.name {
                "" => report = self.gate(port).take_report(),
                name => _ = report.ports.insert(name.to_owned(), self.gate(port).take_report()),
            }
        }
        let config = sidecar.received.borrow().config.clone();
        let is_tcp = |name: &str| {
            let callee = config.as_ref().and_then(|it| it.resources.mesh_services.get(name));
            callee.is_some_and(|it| it.spec.protocol == MeshProtocol::Tcp)
        };
        self.failures.borrow_mut().update(&self.counters, is_tcp, &mut report);
        report.in_flight_count = self.activity(sidecar).in_flight_count;
        if let Some(identity) = sidecar.credentials.identity() {
            let mut traffic = sidecar.traffic.lock().unwrap_or_else(PoisonError::into_inner);
            let ports = report.ports.iter().map(|(name, it)| (name.as_str(), it));
            for (service, report) in
                ports.chain([(identity.service().unwrap_or_default(), &report)])
            {
                traffic.add(service, report, |_| true, since_epoch().as_secs());
            }
        }
        sidecar.report.send_replace(report);
    }

    pub(super) fn write_metrics(&self, metrics: &mut Metrics) {
        prometheus::write_virtual_servers(metrics, &self.counters);
        let pools = Arc::clone(&self.plane.pools().borrow());
        ballast_workers::pool_metrics::write(metrics, &pools, &self.counters);
    }

    /// The activity of this process and the old ones. The application's own TCP connections do not count, because those
    /// of a connection pool never close.
    pub(super) fn activity(&self, sidecar: &Sidecar) -> Activity {
        let (received, members) = (sidecar.received.borrow(), self.members());
        let callees = received.config.iter().flat_map(|it| it.resources.mesh_services.iter());
        let pools: Vec<_> = callees
            .filter(|it| it.spec.protocol == MeshProtocol::Http)
            .flat_map(|it| &it.spec.pools)
            .collect();
        let application = members.iter().filter(|it| it.pool.starts_with(APPLICATION));
        let servers = self.counters.all();
        let own = Activity {
            in_flight_count: application.map(|it| it.in_flight).sum(),
            is_busy: servers
                .iter()
                .any(|it| it.name().starts_with(Gate::VIRTUAL_SERVER) && it.connections() > 0)
                || members.iter().any(|it| it.in_flight > 0 && pools.contains(&&it.pool)),
        };
        sidecar.old_processes.iter().map(OldProcess::activity).fold(own, |sum, old| Activity {
            in_flight_count: sum.in_flight_count + old.in_flight_count,
            is_busy: sum.is_busy || old.is_busy,
        })
    }

    pub(super) fn reopen_log(&self) {
        self.access_log.reopen();
    }

    /// Drains the connections. Returns how many were cut after `limit`.
    pub(super) async fn drain(&self, limit: Duration) -> usize {
        self.plane.drain(limit).await
    }

    pub(super) async fn shutdown(&self) {
        self.prober.shutdown().await;
        self.plane.shutdown().await;
        self.access_log.shutdown(ACCESS_LOG_LIMIT);
    }
}
