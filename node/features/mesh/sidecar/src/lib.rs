//! The sidecar: the ordinary data plane, with a configuration that is derived from one mesh service.
//!
//! ```text
//!  cluster ◄─► control ── received ──► proxy: local configuration ─► data plane, prober
//!                 │  ▲───── status, traffic ──┘
//!             state directory
//! ```
//!
//! Invariant: serving never waits for the cluster. After a restart it continues from the state directory.

#![forbid(unsafe_code)]

mod admin;
pub mod command;
mod control;
mod enrollment;
mod failures;
mod local;
mod proxy;
pub(crate) mod shutdown;
mod state_dir;

use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use ballast_mesh::protocol::{HEARTBEAT_INTERVAL, SidecarStatus};
use ballast_mesh::{Credentials, TrafficReport, TrafficWindow};
use ballast_model::mesh::WorkloadState;
use ballastd_process::signals::Signals;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

use self::proxy::{Phase, Proxy};
use self::state_dir::{Received, StateDir};
use crate::command::Arguments;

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
    let mut upkeep = tokio::task::JoinSet::new();
    upkeep.spawn(ballastd_process::memory::release_unused());
    let phase = watch::Sender::new(Phase::Serving);
    // Cancel-safe: the data plane is shut down below, whichever ends first.
    let result = tokio::select! {
        error = control::run(&sidecar) => Err(error),
        () = follow(&sidecar, &proxy, &phase) => Ok(()),
        () = admin::serve(admin, &sidecar, &proxy) => Ok(()),
        () = shutdown::run(&sidecar, &proxy, &phase, &mut signals) => Ok(()),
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
