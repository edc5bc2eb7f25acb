//! `ballastd rejoin`: a node that was dropped, or whose store was damaged, takes its place in the cluster again.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use ballast_raft_store::identity::{self, JoinOptions};
use ballast_raft_store::{IdentityError, recovery};
use ballastd_config::NodeConfig;
use clap::Args;

use crate::account;

/// Options of `ballastd rejoin`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Path to the node configuration file
    #[arg(long, default_value = "/etc/ballast/node.toml")]
    config: PathBuf,
    /// Cluster address (host:port) of a running node [default: this node's last known peers]
    #[arg(long)]
    peer: Option<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let config = NodeConfig::read(&arguments.config)?;
    account::adopt_owner(&config.state_dir)?;
    let options = JoinOptions {
        node_name: config.name.clone(),
        cluster_address: config.cluster_advertise.clone(),
        api_addresses: config.api_addresses(),
        listen: Some(config.cluster_listen),
    };
    let mut peers = match &arguments.peer {
        Some(peer) => vec![peer.clone()],
        None => identity::peer_addresses(&config.state_dir),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let no_peer = "this node knows no other nodes; specify one with --peer HOST:7400";
    if peers.is_empty() {
        let stored = runtime.block_on(recovery::stored_peer_addresses(&config.state_dir));
        peers = stored.context("cannot look up this node's peers (--peer HOST:7400 names one)")?;
    }
    if peers.is_empty() {
        bail!(no_peer);
    }
    let mut failures = Vec::new();
    for peer in &peers {
        match runtime.block_on(identity::rejoin(&config.state_dir, peer, &options)) {
            Ok(report) => {
                println!(
                    "{} has rejoined cluster {:?} as node {}. Its previous state is in \
                     {}/quarantine-*; delete it when you no longer need it.\nnext: systemctl \
                     restart ballast",
                    config.name,
                    report.cluster_name,
                    report.node_id,
                    config.state_dir.display()
                );
                return Ok(());
            }
            Err(error @ (IdentityError::Peer { .. } | IdentityError::Refused { .. })) => {
                failures.push(format!("{error}{}", super::join::peer_hint(peer, &error)));
            }
            Err(error) => return Err(error.into()),
        }
    }
    bail!("cannot rejoin: {}", failures.join("; "))
}
