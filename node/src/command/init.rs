//! `ballastd init`: makes a cluster and its first node.

use std::path::PathBuf;

use anyhow::Result;
use ballast_raft_store::identity::{self, IdentityError, InitOptions, InitReport};
use ballastd_config::NodeConfig;
use clap::Args;

use crate::account;

/// Options of `ballastd init`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Path to the node configuration file
    #[arg(long, default_value = "/etc/ballast/node.toml")]
    config: PathBuf,
    /// Name of the new cluster
    #[arg(long)]
    cluster_name: String,
    /// Do nothing if the node already has state
    #[arg(long, conflicts_with = "json")]
    if_needed: bool,
    /// Print the result as a JSON object
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let config = NodeConfig::read(&arguments.config)?;
    // A quarantined store counts as state: a new, empty cluster must not take its place unnoticed.
    if arguments.if_needed
        && !matches!(identity::load(&config.state_dir), Err(IdentityError::Missing { .. }))
    {
        println!("{} already contains a node's state", config.state_dir.display());
        return Ok(());
    }
    let options = InitOptions {
        cluster_name: arguments.cluster_name.clone(),
        node_name: config.name.clone(),
        role: config.role,
        cluster_address: config.cluster_advertise.clone(),
        api_addresses: config.api_addresses(),
        admin_password: super::admin_password()?,
    };
    account::adopt_owner(&config.state_dir)?;
    let report = identity::init(&config.state_dir, &options)?;
    if arguments.json {
        println!("{}", as_json(&report));
    } else {
        println!(
            "created cluster {:?} with this machine as node {}",
            options.cluster_name, report.node_id
        );
        println!("{}", access(&report));
        println!("next: {}", super::start_command(&arguments.config));
    }
    Ok(())
}

/// How people get in: the code of the first sign-in, and what to compare the certificate with.
pub(crate) fn access(report: &InitReport) -> String {
    let first = match &report.setup_code {
        Some(code) => format!("setup code: {code}"),
        None => "sign in as \"admin\" with the password that you provided".to_owned(),
    };
    format!("{first}\nAPI CA fingerprint (SHA-256): {}", report.ca_fingerprint_sha256)
}

fn as_json(report: &InitReport) -> serde_json::Value {
    serde_json::json!({
        "setup_code": report.setup_code,
        "ca_fingerprint_sha256": report.ca_fingerprint_sha256,
        "cluster_uid": report.cluster_uid,
        "node_id": report.node_id,
    })
}

#[cfg(test)]
mod tests;
