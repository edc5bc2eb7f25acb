//! `ballastd config`: looks at a node's file.

use std::path::PathBuf;

use anyhow::{Context, Result};
use ballast_geoip::Geoip;
use ballastd_config::{EXAMPLE, NodeConfig};
use clap::Subcommand;

/// Commands for the node configuration file.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Validate a node configuration file; reports all errors, unless the syntax or a required key is invalid
    Check {
        /// Path to the node configuration file
        #[arg(long, default_value = "/etc/ballast/node.toml")]
        config: PathBuf,
    },
    /// Print an example node configuration file with every key, its description and its default
    Example,
}

pub(crate) fn run(command: &Command) -> Result<()> {
    match command {
        Command::Check { config } => {
            let read = NodeConfig::read(config)?;
            Geoip::open(&read.geoip_databases).context("cannot load geoip.databases")?;
            println!(
                "{} is valid: {} node {:?}, {} worker threads",
                config.display(),
                read.role.as_str(),
                read.name,
                read.workers
            );
        }
        Command::Example => print!("{EXAMPLE}"),
    }
    Ok(())
}
