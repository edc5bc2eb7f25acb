//! The sidecar: the ordinary data plane, with a configuration that is derived from one mesh service.
//!
//! ```text
//!  cluster ◄─► control ── received ──► proxy: local configuration ─► data plane, prober
//!                 │  ▲───── status, traffic ──┘
//!             state directory
//! ```
//!
//! Invariant: serving never waits for the cluster. After a restart it continues from the state directory.

mod admin;
mod control;
mod enrollment;
mod local;
mod proxy;
mod state_dir;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_mesh::protocol::{HEARTBEAT_INTERVAL, SidecarStatus};
use ballast_mesh::{Credentials, TrafficReport, TrafficWindow};
use ballast_model::mesh::WorkloadState;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use self::proxy::{Phase, Proxy};
use self::state_dir::{Received, StateDir};
use crate::command::sidecar::Arguments;
use crate::signals::{SignalEvent, Signals};

/// How long a stopping sidecar waits for the cluster to take it out of its pool.
const DEREGISTRATION_LIMIT: Duration = Duration::from_secs(3);
/// How long callers then get to learn of that.
const PROPAGATION_TIME: Duration = Duration::from_secs(1);
/// How long they then get to finish with the connections that they already have.
const LAST_REQUESTS_TIME: Duration = Duration::from_millis(500);

/// What the parts of a sidecar share.
struct Sidecar {
    arguments: Arguments,
    state_dir: StateDir,
    credentials: Arc<Credentials>,
    received: watch::Sender<Received>,
    status: watch::Sender<SidecarStatus>,
    /// The state that the cluster has stored for this workload; none while it is not connected.
    registered: watch::Sender<Option<WorkloadState>>,
    /// The latest report. One that is not sent at once is dropped, or the cluster would see a burst.
    report: watch::Sender<TrafficReport>,
    /// All reports, for the metrics.
    traffic: Mutex<TrafficWindow>,
}

/// Runs until SIGTERM or SIGINT, or until the workload is revoked.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    ensure!(arguments.listen.port() != 0, "--listen needs a port");
    let mut signals = Signals::listen()?;
    let state_dir = StateDir::open(&arguments.state_dir)?;
    let credentials = Arc::default();
    let received = enrollment::resume(&arguments, &state_dir, &credentials)?;
    let admin = match arguments.admin {
        Some(address) => Some(
            TcpListener::bind(address)
                .await
                .with_context(|| format!("cannot listen on --admin {address}"))?,
        ),
        None => None,
    };
    let sidecar = Sidecar {
        arguments,
        state_dir,
        credentials,
        received: watch::Sender::new(received),
        status: watch::Sender::default(),
        registered: watch::Sender::default(),
        report: watch::Sender::default(),
        traffic: Mutex::default(),
    };
    let proxy = Proxy::start(&sidecar)?;
    let phase = watch::Sender::new(Phase::Serving);
    // Cancel-safe: the data plane is shut down below, whichever ends first.
    let result = tokio::select! {
        error = control::run(&sidecar) => Err(error),
        () = follow(&sidecar, &proxy, &phase) => Ok(()),
        () = admin::serve(admin, &sidecar, &proxy) => Ok(()),
        () = stop_on_signal(&sidecar, &proxy, &phase, &mut signals) => Ok(()),
    };
    proxy.shutdown().await;
    result
}

/// Applies what is received, and reports health and traffic. Does not return.
async fn follow(sidecar: &Sidecar, proxy: &Proxy, phase: &watch::Sender<Phase>) {
    let (mut received, mut phases) = (sidecar.received.subscribe(), phase.subscribe());
    let mut health = proxy.health_events();
    let mut reports = interval(HEARTBEAT_INTERVAL);
    reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
    received.mark_changed();
    loop {
        // Cancel-safe: all branches only wait.
        let has_changed = tokio::select! {
            _ = received.changed() => true,
            _ = phases.changed() => true,
            _ = health.recv() => false,
            _ = reports.tick() => {
                proxy.report(sidecar);
                false
            }
        };
        let phase = *phase.borrow();
        if has_changed {
            let latest = received.borrow_and_update().clone();
            proxy.apply(sidecar, &latest, phase).await;
        }
        let status = proxy.update_status(sidecar, phase);
        if *sidecar.status.borrow() != status {
            log_change(&sidecar.status.send_replace(status.clone()), &status);
        }
    }
}

fn log_change(before: &SidecarStatus, status: &SidecarStatus) {
    if let Some(error) = status.error.as_ref().filter(|_| before.error != status.error) {
        tracing::error!(error, "cannot apply the configuration");
    }
    match status.state.filter(|_| before.state != status.state) {
        Some(WorkloadState::Healthy) => tracing::info!(pool = status.pool, "workload is healthy"),
        Some(WorkloadState::Unhealthy) => {
            tracing::warn!(reason = status.health_reason, "workload is unhealthy");
        }
        _ => {}
    }
}

/// Returns when the sidecar has drained after a signal, or at a second signal.
async fn stop_on_signal(
    sidecar: &Sidecar,
    proxy: &Proxy,
    phase: &watch::Sender<Phase>,
    signals: &mut Signals,
) {
    let mut next_stop = async || loop {
        match signals.next().await {
            SignalEvent::Stop(stop) => return stop,
            SignalEvent::ReopenLogs => proxy.reopen_log(),
            SignalEvent::Upgrade => {
                tracing::warn!("ignoring SIGUSR2: restart a sidecar to upgrade it");
            }
        }
    };
    let stop = next_stop().await;
    tracing::info!(reason = stop.as_str(), "stopping");
    // Cancel-safe: what has not drained is cut afterward.
    tokio::select! {
        () = drain(sidecar, proxy, phase) => {}
        _ = next_stop() => tracing::warn!("received a second stop signal; closing the remaining connections"),
    }
}

/// Stops inbound traffic first, because the application needs its own calls to finish its requests.
async fn drain(sidecar: &Sidecar, proxy: &Proxy, phase: &watch::Sender<Phase>) {
    let deadline = Instant::now() + Duration::from_secs(sidecar.arguments.drain_timeout_s.into());
    let was_member = sidecar.arguments.app.is_some()
        && sidecar.status.borrow().state == Some(WorkloadState::Healthy);
    phase.send_replace(Phase::Deregistering);
    let mut registered = sidecar.registered.subscribe();
    let deregistered = registered.wait_for(|state| !state.is_some_and(WorkloadState::is_running));
    let _late = timeout(DEREGISTRATION_LIMIT, deregistered).await.map(drop);
    if was_member {
        sleep(PROPAGATION_TIME).await;
        phase.send_replace(Phase::Refusing);
        sleep(LAST_REQUESTS_TIME).await;
    }
    phase.send_replace(Phase::Closed);
    while proxy.inbound_count() > 0 && Instant::now() < deadline {
        sleep(Duration::from_millis(50)).await;
    }
    let cut = proxy.drain(deadline.saturating_duration_since(Instant::now())).await;
    tracing::info!(cut, "drained");
}
