//! `ballastd recover-admin`: lets root in again where no administrator is left who could.

use std::path::PathBuf;

use anyhow::Result;
use ballast_raft_store::identity;
use clap::Args;

use crate::account;
use crate::config::NodeConfig;

/// Options of `ballastd recover-admin`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Path to the node configuration file
    #[arg(long, default_value = "/etc/ballast/node.toml")]
    config: PathBuf,
    /// Print the result as a JSON object
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let config = NodeConfig::read(&arguments.config)?;
    account::adopt_owner(&config.state_dir)?;
    let made = identity::create_recovery_code(&config.state_dir)?;
    let url = config.api_addresses().first().map(|address| format!("https://{address}/"));
    if arguments.json {
        let report = serde_json::json!({
            "setup_code": made.code,
            "expires_at_ms": made.expires_at_ms,
            "url": url,
        });
        println!("{report}");
        return Ok(());
    }
    println!("setup code: {}", made.code);
    println!(
        "It works once, within 15 minutes, at this node alone, running or started by then. Open {} and \
         enter it with a user's name and a new password: who has that name already keeps it and becomes \
         an administrator with the new password.",
        url.as_deref().unwrap_or("its console")
    );
    Ok(())
}
