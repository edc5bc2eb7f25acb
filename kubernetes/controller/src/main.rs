//! `ballast-controller`: keeps a Ballast cluster's configuration in sync with a Kubernetes cluster.
//!
//! ```text
//! watch ─► Cluster ─► translate ─► sync: Ballast's API ─► report: statuses and events
//! ```
//! Invariant: nothing is applied before every kind has been listed, and a failed watch changes nothing.

#![forbid(unsafe_code)]

mod options;
mod report;
mod sync;
mod watch;

use std::time::Duration;

use anyhow::{Context, Result};
use ballast_kubernetes::Kind;
use clap::Parser;
use kube::api::{ApiResource, GroupVersionKind};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout_at};
use tracing_subscriber::EnvFilter;

use crate::options::Options;

/// How often edits made in Ballast are overwritten, and refused settings are tried again.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let options = Options::parse();
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "info,kube=off".into());
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(false)
        .with_writer(std::io::stderr)
        .init();
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = run(&options) => result,
        _ = terminate.recv() => Ok(()),
    }
}

async fn run(options: &Options) -> Result<()> {
    let mut ballast = sync::Ballast::new(options)?;
    let client = kube::Client::try_default()
        .await
        .context("cannot configure the Kubernetes client; set KUBECONFIG")?;
    let (mut watched, reports) =
        (watch::Watched::start(&client, options.node_ports).await, report::start(client));
    let (mut resync_at, mut failure) = (Instant::now(), None);
    loop {
        if Instant::now() >= resync_at {
            ballast.forget();
            resync_at = Instant::now() + RESYNC_INTERVAL;
        }
        match ballast.sync(&watched.cluster).await {
            Ok(report) => {
                reports.send_replace(report);
                if failure.take().is_some() {
                    tracing::info!("Ballast is up to date again");
                }
            }
            Err(error) => {
                let text = format!("{error:#}");
                if failure.replace(text.clone()).is_none_or(|last| last != text) {
                    tracing::error!(
                        "cannot update Ballast, which keeps its last configuration: {text}"
                    );
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
                resync_at = Instant::now();
            }
        }
        let _due = timeout_at(resync_at, watched.changed()).await;
    }
}

fn api_resource(kind: Kind) -> ApiResource {
    let [group, version, name, plural] = kind.api();
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, name), plural)
}

/// In RFC 3339 format.
fn now() -> String {
    k8s_openapi::jiff::Timestamp::from_second(ballast_clock::since_epoch().as_secs().cast_signed())
        .unwrap_or_default()
        .to_string()
}
