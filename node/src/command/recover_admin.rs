//! `ballastd recover-admin`: lets root in again where no administrator is left who could.

use std::path::PathBuf;

use anyhow::Result;
use ballast_raft_store::identity;
use ballastd_config::NodeConfig;
use clap::Args;

use crate::account;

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
        "The code is single-use, valid for 15 minutes, and works only on this node, which must \
         be running when you use it. Open {} and enter the code with a username and a new \
         password. If that user already exists, it becomes an administrator and gets the new \
         password. The cluster needs a quorum for this: if the other node of a pair cannot be \
         restarted, first run `ballastd recover --sole-survivor`.",
        url.as_deref().unwrap_or("this node's console")
    );
    Ok(())
}
