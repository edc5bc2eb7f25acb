//! `ballast-bootstrap`: forms a Ballast cluster from the pods of the Helm chart.
//!
//! The pods coordinate through the keys of the cluster's Secret:
//! ```text
//! first node: init ─ password, caFingerprint ─► Job: configure ─ token ─► other nodes: join
//! ```
//! Invariant: every step can be repeated, and no cluster is created once the Secret has a CA fingerprint.

#![forbid(unsafe_code)]

mod cluster;
mod configure;
mod node;
mod secret;

use std::time::Duration;

use anyhow::{Result, bail};
use clap::{Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};

use crate::cluster::Cluster;

const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Forms a Ballast cluster inside Kubernetes. The Helm chart runs this program
#[derive(Parser)]
#[command(version)]
struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create or join the cluster, unless this node has state
    Node(node::Options),
    /// Create the tokens, and apply the traffic group
    Configure(configure::Options),
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Options { cluster, command } = Options::parse();
    let run = async {
        match &command {
            Command::Node(options) => node::run(&cluster, options).await,
            Command::Configure(options) => configure::run(&cluster, options).await,
        }
    };
    // PID 1 ignores signals that it does not handle.
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = run => result,
        _ = terminate.recv() => bail!("terminated"),
    }
}

/// Waits for another pod without the kubelet's restart back-off, and logs each new reason.
async fn retry<T>(attempt: impl AsyncFn() -> Result<T>) -> T {
    let mut logged = String::new();
    loop {
        let reason = match attempt().await {
            Ok(value) => return value,
            Err(error) => format!("{error:#}"),
        };
        if reason != logged {
            eprintln!("waiting: {reason}");
            logged = reason;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
