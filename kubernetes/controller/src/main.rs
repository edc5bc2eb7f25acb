//! `ballast-controller`: keeps a Ballast cluster's configuration in sync with a Kubernetes cluster.
//!
//! ```text
//! watch ─► Cluster ─► translate ─► sync: Ballast's API ─► report: statuses and events
//!                         ▲
//!                      observe: Ballast's status
//! ```
//! Invariant: nothing is applied before every kind has been listed, and a failed watch changes nothing.

#![forbid(unsafe_code)]

mod check;
mod health;
mod lease;
mod nodes;
mod observe;
mod options;
mod orphans;
mod reconcile;
mod report;
mod sync;
mod watch;

use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_kubernetes::Kind;
use clap::Parser;
use futures_util::future::OptionFuture;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, GroupVersionKind};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

use crate::options::{Command, CommandLine, Options};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

// Translations block the main thread, so watches, probes and status updates have their own.
#[tokio::main(worker_threads = 1)]
async fn main() -> Result<ExitCode> {
    let options = match CommandLine::parse() {
        CommandLine { command: Some(Command::Check(options)), .. } => {
            return Ok(match check::run(&options).await {
                Ok(passes) => ExitCode::from(u8::from(!passes)),
                Err(error) => {
                    _ = writeln!(std::io::stderr(), "error: {error:#}");
                    ExitCode::from(2)
                }
            });
        }
        CommandLine { options, .. } => options.context("the options are missing; see --help")?,
    };
    run(options).await.map(|()| ExitCode::SUCCESS)
}

async fn run(options: Options) -> Result<()> {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "info,kube=off".into());
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(false)
        .with_writer(std::io::stderr)
        .init();
    let (mut terminate, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let (settings, nodes) = (options.settings()?, nodes::Nodes::new(&options)?);
    let (client, health) = (connect().await?, health::Shared::default());
    if let Some(address) = options.listen {
        health::serve(address, health.clone()).await?;
    }
    let election =
        options.lease.as_ref().map(|name| Arc::new(lease::Election::new(client.clone(), name)));
    let (observations, observed) = tokio::sync::watch::channel(Ok(observe::Observed::default()));
    // On the main thread, a long translation would let the lease expire.
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let shared = (settings.clone(), health.clone(), election.clone());
    let background = tokio::task::spawn_blocking(move || {
        let (settings, health, election) = shared;
        tokio::runtime::Handle::current().block_on(async {
            tokio::select! {
                never = observe::run(nodes, &settings, &health, observations) => never,
                Some(never) = OptionFuture::from(election.as_ref().map(|it| it.run(&health))) => never,
                _ = stopped => {}
            }
            OptionFuture::from(election.as_deref().map(lease::Election::resign)).await;
        });
    });
    let reconcile = async {
        let mut reconciler = reconcile::Reconciler::new(settings, client, observed, health).await;
        reconciler.run(&options, election.as_deref()).await
    };
    tokio::pin!(background);
    let result = tokio::select! {
        result = reconcile => result,
        ended = &mut background => return Ok(ended?),
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };
    drop(stop);
    background.await?;
    result
}

async fn connect() -> Result<kube::Client> {
    let mut config = kube::Config::infer()
        .await
        .context("cannot configure the Kubernetes client; set KUBECONFIG")?;
    config.connect_timeout = Some(Duration::from_secs(3));
    config.read_timeout = Some(Duration::from_secs(u64::from(watch::TIMEOUT_S) + 10));
    Ok(config.try_into()?)
}

fn api_resource(kind: Kind) -> ApiResource {
    let [group, version, name, plural] = kind.api();
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, name), plural)
}

fn now() -> Timestamp {
    Timestamp::from_second(ballast_clock::since_epoch().as_secs().cast_signed()).unwrap_or_default()
}
