//! `ballastd join`: makes this machine a node of a cluster that is there.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use ballast_raft_store::identity::{self, IdentityError, JoinOptions};
use ballastd_config::NodeConfig;
use clap::Args;

use crate::account;

/// The end of `ballastd join --help`.
pub(crate) const EXIT_CODES: &str = "Exit codes:
  0  The node joined
  1  The join failed. If the peer is unreachable, another may work; a missing or malformed token fails with all
  2  The command line cannot be parsed
  4  The cluster refused the join, for example because the token has expired";

const EXIT_REFUSED: u8 = 4;

/// Options of `ballastd join`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Path to the node configuration file
    #[arg(long, default_value = "/etc/ballast/node.toml")]
    config: PathBuf,
    /// Join token from `ballastctl cluster join-token`; not required if the node's store was corrupted and quarantined
    #[arg(long, env = "BALLAST_JOIN_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Cluster address (host:port) of any existing node, such as 10.0.0.1:7400; not its API address
    #[arg(long)]
    peer: String,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let config = NodeConfig::read(&arguments.config)?;
    let options = JoinOptions {
        node_name: config.name.clone(),
        cluster_address: config.cluster_advertise.clone(),
        api_addresses: config.api_addresses(),
        listen: Some(config.cluster_listen),
    };
    account::adopt_owner(&config.state_dir)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (state_dir, peer) = (&config.state_dir, arguments.peer.as_str());
    let joining = async {
        match &arguments.token {
            Some(token) => identity::join(state_dir, token, peer, &options).await,
            None => identity::rejoin(state_dir, peer, &options).await,
        }
    };
    let report = runtime.block_on(joining).map_err(|error| {
        let hint = peer_hint(peer, &error);
        anyhow::Error::from(error).context(format!("cannot join through {peer}{hint}"))
    })?;
    println!(
        "joined cluster {:?} as {} node {}",
        report.cluster_name,
        report.role.as_str(),
        report.node_id
    );
    println!("API CA fingerprint (SHA-256): {}", report.ca_fingerprint_sha256);
    if report.role != config.role {
        println!(
            "the join token made this a {} node; set role = \"{}\" in {}",
            report.role.as_str(),
            report.role.as_str(),
            arguments.config.display()
        );
    }
    println!("next: {}", super::start_command(&arguments.config));
    Ok(())
}

/// Advice in parentheses if the request failed and `peer` does not look like a cluster address; otherwise empty.
pub(super) fn peer_hint(peer: &str, error: &IdentityError) -> &'static str {
    let port = peer.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    let is_suspect = peer.contains('/') || matches!(port, None | Some(7443));
    match error {
        IdentityError::Peer { .. } if is_suspect => {
            " (--peer takes a node's cluster address as HOST:PORT, usually with port 7400, not its API address)"
        }
        _ => "",
    }
}

/// The exit code for an error of [`run`].
pub(crate) fn exit_code(error: &anyhow::Error) -> ExitCode {
    match error.downcast_ref() {
        Some(IdentityError::Refused { .. }) => ExitCode::from(EXIT_REFUSED),
        _ => ExitCode::FAILURE,
    }
}
