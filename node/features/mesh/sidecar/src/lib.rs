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
mod inbound;
mod local;
mod old_processes;
mod proxy;
pub(crate) mod shutdown;
mod state_dir;
mod upgrade;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs::File;
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use ballast_mesh::protocol::{HEARTBEAT_INTERVAL, SidecarStatus};
use ballast_mesh::{Credentials, TrafficReport, TrafficWindow};
use ballast_model::mesh::{SidecarConfig, WorkloadState};
use ballast_upgrade::{CommandLine, manager};
use ballastd_process::signals::Signals;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep};

use self::old_processes::OldProcess;
use self::proxy::{Phase, Proxy};
use self::state_dir::{Received, StateDir, StoredIdentity};
use crate::command::Arguments;

/// How often the application's health is read while the cluster waits for it.
const RECHECK_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(100);

/// What the parts of a sidecar share.
struct Sidecar {
    arguments: Arguments,
    command_line: CommandLine,
    state_dir: StateDir,
    credentials: Arc<Credentials>,
    received: watch::Sender<Received>,
    /// The configuration from before a restart, until `status` reflects the cluster's.
    stored: RefCell<Option<Arc<SidecarConfig>>>,
    status: watch::Sender<SidecarStatus>,
    /// The state that the cluster has stored for this workload; none while it is not connected.
    registered: watch::Sender<Option<WorkloadState>>,
    /// The latest report. One that is not sent at once is dropped, or the cluster would see a burst.
    report: watch::Sender<TrafficReport>,
    /// All reports, for the metrics.
    traffic: Mutex<TrafficWindow>,
    phase: watch::Sender<Phase>,
    /// The pools in which no other workload takes calls, as the cluster last said.
    last_in: RefCell<BTreeSet<String>>,
    /// Whether the cluster waits for new health checks, because the workload was enabled.
    must_recheck: watch::Sender<bool>,
    /// Whether it has been asked to stop. It then stays only in the pools of `last_in`.
    is_stopping: Cell<bool>,
    /// How many times in a row it has looked for another node, because its node had no quorum or was behind.
    stale_count: Cell<u32>,
    old_processes: Vec<OldProcess>,
    /// Why the last upgrade has failed.
    upgrade_error: RefCell<Option<String>>,
    /// The identity in use, until it is in the state directory.
    unsaved_identity: tokio::sync::Mutex<Option<StoredIdentity>>,
    /// The address from which it has last connected to the cluster.
    local_ip: Cell<Option<std::net::IpAddr>>,
    /// Why its identity cannot be stored.
    save_error: RefCell<Option<String>>,
    /// Whether this process has stored its latest configuration. The process before it may have failed to.
    is_config_stored: Cell<bool>,
    /// Why its latest configuration is not stored.
    config_error: RefCell<Option<String>>,
}

impl Sidecar {
    fn is_last(&self) -> bool {
        !self.last_in.borrow().is_empty()
    }

    fn has_valid_certificate(&self) -> bool {
        let now_s = ballast_clock::since_epoch().as_secs();
        self.credentials.identity().is_some_and(|it| it.not_after_s > now_s)
    }
}

/// What only the current process keeps open. An upgrade passes it on.
struct Exclusive {
    /// Of the state directory.
    lock: File,
    admin: Option<TcpListener>,
}

impl Exclusive {
    fn open(arguments: &Arguments) -> Result<Self> {
        let lock = state_dir::lock(&arguments.state_dir)?;
        let admin = arguments.admin.map(|address| {
            TcpListener::bind(address)
                .with_context(|| format!("cannot listen on --admin {address}"))
        });
        Ok(Self { lock, admin: admin.transpose()? })
    }
}

/// Runs until SIGTERM or SIGINT, until the workload is revoked, or until an upgrade has left it without connections.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    arguments.check()?;
    let mut signals = Signals::listen()?;
    let (exclusive, inherited) = match upgrade::inherit().await? {
        Some((exclusive, inherited)) => (exclusive, Some(inherited)),
        None => (Exclusive::open(&arguments)?, None),
    };
    let (state_dir, credentials) = (StateDir::new(&arguments.state_dir), Arc::default());
    let mut received = enrollment::resume(&arguments, &state_dir, &credentials)?;
    received.is_stored = received.config.is_some() && inherited.is_none();
    let admin = exclusive.admin.as_ref().map(admin::listener).transpose()?;
    let mut sidecar = Sidecar {
        arguments,
        command_line: CommandLine::current()?,
        state_dir,
        credentials,
        stored: RefCell::new(received.config.clone().filter(|_| received.is_stored)),
        last_in: RefCell::new(received.last_in.clone()),
        received: watch::Sender::new(received),
        status: watch::Sender::default(),
        registered: watch::Sender::default(),
        report: watch::Sender::default(),
        traffic: Mutex::default(),
        phase: watch::Sender::new(Phase::Serving),
        must_recheck: watch::Sender::default(),
        is_stopping: Cell::new(false),
        stale_count: Cell::new(0),
        old_processes: Vec::new(),
        upgrade_error: RefCell::default(),
        local_ip: Cell::default(),
        unsaved_identity: tokio::sync::Mutex::default(),
        save_error: RefCell::default(),
        is_config_stored: Cell::new(false),
        config_error: RefCell::default(),
    };
    let proxy = Proxy::start(&sidecar, inherited.is_some())?;
    match inherited {
        Some(inherited) => sidecar.old_processes = inherited.take_over(&sidecar, &proxy).await?,
        None => manager::ready(upgrade::SERVING_STATUS),
    }
    let mut upkeep = tokio::task::JoinSet::new();
    upkeep.spawn(ballastd_process::memory::release_unused());
    // Cancel-safe: the data plane is shut down below, whichever ends first.
    let result = tokio::select! {
        error = control::run(&sidecar) => Err(error),
        () = follow(&sidecar, &proxy) => Ok(None),
        () = admin::serve(admin, &sidecar, &proxy) => Ok(None),
        never = enrollment::keep_saving(&sidecar) => match never {},
        never = old_processes::update(&sidecar) => match never {},
        successor = shutdown::run(&sidecar, &proxy, &exclusive, &mut signals) => Ok(successor),
    };
    sidecar.old_processes.clear();
    if let Ok(Some(successor)) = &result {
        drop(exclusive);
        old_processes::linger(&sidecar, &proxy, successor, &mut signals).await;
    }
    proxy.shutdown().await;
    result.map(drop)
}

/// Applies what is received, and reports health and traffic. Does not return.
async fn follow(sidecar: &Sidecar, proxy: &Proxy) {
    let (mut received, mut phases) = (sidecar.received.subscribe(), sidecar.phase.subscribe());
    let (mut health, mut rechecks) = (proxy.health_events(), sidecar.must_recheck.subscribe());
    let mut is_rechecking = false;
    let mut reports = interval(HEARTBEAT_INTERVAL);
    reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
    received.mark_changed();
    loop {
        // Cancel-safe: all branches only wait.
        let has_changed = tokio::select! {
            _ = received.changed() => true,
            _ = phases.changed() => true,
            _ = health.recv() => false,
            _ = rechecks.changed() => {
                is_rechecking = false;
                false
            }
            // The end of a recheck that confirms the earlier result causes no event.
            () = sleep(RECHECK_POLL_INTERVAL), if is_rechecking => false,
            _ = reports.tick() => {
                proxy.report(sidecar);
                false
            }
        };
        let phase = *sidecar.phase.borrow();
        let mut is_confirmed = false;
        if has_changed {
            let latest = received.borrow_and_update().clone();
            proxy.apply(sidecar, &latest, phase).await;
            let stored = sidecar.stored.borrow().clone().filter(|_| !latest.is_stored);
            is_confirmed = stored.is_some();
            if stored.zip(latest.config).is_some_and(|(stored, latest)| {
                stored.resources.monitors != latest.resources.monitors
            }) {
                proxy.check_again(sidecar).await;
            }
        }
        if !is_rechecking && *rechecks.borrow_and_update() {
            proxy.check_again(sidecar).await;
            is_rechecking = true;
        }
        // Before the health is read, which is then at least as new.
        let has_rechecked = is_rechecking && !proxy.is_checking_again();
        let (status, save_error) =
            (proxy.update_status(sidecar, phase), sidecar.save_error.borrow().clone());
        let status = SidecarStatus {
            // A rotation must wait, or a restart would bring back a certificate from the old CA.
            ca_generation: status.ca_generation.filter(|_| save_error.is_none()),
            health_reason: status
                .health_reason
                .or(save_error)
                .or_else(|| sidecar.config_error.borrow().clone()),
            has_rechecked: Some(has_rechecked),
            upgrade_error: sidecar.upgrade_error.borrow().clone(),
            old_process_count: sidecar.old_processes.iter().filter_map(OldProcess::channel).count(),
            ..status
        };
        if is_confirmed {
            sidecar.stored.take();
        }
        if is_confirmed || *sidecar.status.borrow() != status {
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
            let reason = status.health_reason.as_ref().or(status.role_reason.as_ref());
            tracing::warn!(reason, "workload is unhealthy");
        }
        _ => {}
    }
}
