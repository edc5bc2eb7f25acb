//! The controller's own state, for probes and Prometheus. It is served without authentication, so it names no object.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use ballast_model::api::ControllerReport;
use tokio::net::TcpListener;
use tokio::sync::watch;

/// A watch does not signal that it has recovered, so its failure counts for this long.
const FAILURE_MEMORY: Duration = Duration::from_secs(4);

pub(crate) type Shared = watch::Sender<Health>;

#[derive(Default)]
pub(crate) struct Health {
    pub(crate) is_listed: bool,
    pub(crate) kubernetes_failed_at: Option<Instant>,
    pub(crate) is_ballast_usable: bool,
    /// While Ballast's status cannot be read, when the first failed attempt started.
    pub(crate) unusable_since: Option<Instant>,
    /// Whether no replica has renewed the Lease in time.
    pub(crate) is_lease_vacant: bool,
    /// On the leader, whether the last sync succeeded.
    pub(crate) is_synced: Option<bool>,
    /// On the leader, why the last sync failed.
    pub(crate) sync_error: Option<String>,
    pub(crate) change_count: u32,
    pub(crate) failure_count: u32,
    pub(crate) sync_duration: Duration,
    pub(crate) warning_count: usize,
    pub(crate) free_address_count: usize,
}

impl Health {
    pub(crate) fn problem(&self) -> Option<&'static str> {
        if !self.is_listed
            || self.kubernetes_failed_at.is_some_and(|it| it.elapsed() < FAILURE_MEMORY)
        {
            return Some("cannot read from the Kubernetes API server; see the log\n");
        }
        (!self.is_ballast_usable || self.is_synced == Some(false))
            .then_some("cannot update Ballast; see the log\n")
    }

    /// What the leader tells Ballast's status. A standby tells it nothing.
    pub(crate) fn report(&self) -> Option<ControllerReport> {
        let problem = self.problem().map(|it| it.trim_end().to_owned());
        self.is_synced.map(|_| ControllerReport { error: self.sync_error.clone().or(problem) })
    }

    fn metrics(&self) -> String {
        let common = [
            (
                "ready",
                "1 if the controller can use Kubernetes and Ballast.",
                self.problem().is_none().into(),
            ),
            ("leader", "1 on the replica that applies changes.", self.is_synced.is_some().into()),
            (
                "changes_total",
                "Configurations sent to Ballast and accepted.",
                self.change_count.into(),
            ),
            (
                "sync_failures_total",
                "Failed attempts to update Ballast.",
                self.failure_count.into(),
            ),
        ];
        let of_leader = [
            (
                "sync_duration_seconds",
                "Duration of the last sync.",
                self.sync_duration.as_secs_f64(),
            ),
            (
                "warnings",
                "Current problems that are reported as events.",
                self.warning_count as f64,
            ),
            ("free_addresses", "Addresses that are not assigned.", self.free_address_count as f64),
        ];
        let mut text = String::new();
        for (name, help, value) in
            common.into_iter().chain(of_leader.into_iter().filter(|_| self.is_synced == Some(true)))
        {
            let (kind, name) = (
                if name.ends_with("_total") { "counter" } else { "gauge" },
                format!("ballast_controller_{name}"),
            );
            _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}");
        }
        text
    }
}

pub(crate) async fn serve(address: SocketAddr, health: Shared) -> Result<()> {
    // IPv6 may be disabled in the kernel.
    let ipv4 =
        address.ip().is_unspecified().then(|| (Ipv4Addr::UNSPECIFIED, address.port()).into());
    let listener = TcpListener::bind(&[address, ipv4.unwrap_or(address)][..])
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let ready = async |State(health): State<Shared>| {
        health
            .borrow()
            .problem()
            .map_or((StatusCode::OK, "ok\n"), |why| (StatusCode::SERVICE_UNAVAILABLE, why))
    };
    let routes = Router::new()
        .route("/healthz", get("ok\n"))
        .route("/readyz", get(ready))
        .route("/metrics", get(async |State(health): State<Shared>| health.borrow().metrics()));
    tokio::spawn(axum::serve(listener, routes.with_state(health)).into_future());
    Ok(())
}
