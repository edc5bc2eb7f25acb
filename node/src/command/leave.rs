//! `ballastd leave`: permanently removes this machine's node from its cluster.

use std::io::{self, BufRead, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ballast_raft_store::identity::{self, Leaving};
use ballastd_config::NodeConfig;
use clap::Args;
use tokio::time::{Instant, interval};

use crate::account;

/// How long a running node may take to notice the request.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Options of `ballastd leave`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Path to the node configuration file
    #[arg(long, default_value = "/etc/ballast/node.toml")]
    config: PathBuf,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let config = NodeConfig::read(&arguments.config)?;
    account::adopt_owner(&config.state_dir)?;
    let identity = identity::load(&config.state_dir)?;
    let (node, cluster) = (identity.node_name(), identity.cluster_name());
    if identity.leaving() == Some(Leaving::Left) {
        bail!("{node} has already left the cluster");
    }
    if !arguments.yes && !confirm(node, cluster)? {
        bail!("nothing was changed: type \"yes\" to confirm, or pass --yes");
    }
    identity::ask_to_leave(&config.state_dir)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(watch(&config.state_dir, node))?;
    println!(
        "{node} has left cluster {cluster:?}. ballastd will exit after draining its \
         connections. Before joining again, empty {}.",
        config.state_dir.display()
    );
    Ok(())
}

fn confirm(node: &str, cluster: &str) -> Result<bool> {
    print!("Permanently remove {node} from cluster {cluster:?}? [yes/no] ");
    io::stdout().flush()?;
    let mut line = String::new();
    io::stdin()
        .lock()
        .read_line(&mut line)
        .context("cannot read the confirmation from standard input")?;
    Ok(line.trim() == "yes")
}

/// Prints each step until the node has left.
async fn watch(state_dir: &Path, node: &str) -> Result<()> {
    let asked = Instant::now();
    let mut polls = interval(POLL_INTERVAL);
    let mut last = String::new();
    loop {
        polls.tick().await;
        match identity::leaving(state_dir)? {
            Some(Leaving::Left) => return Ok(()),
            Some(Leaving::Underway { step, .. }) if step != last => {
                println!("{step}");
                last = step;
            }
            Some(Leaving::Underway { .. }) => {}
            Some(Leaving::Refused { why }) => {
                identity::forget_leaving(state_dir)?;
                bail!("{node} cannot leave the cluster: {why}");
            }
            Some(Leaving::Asked) if asked.elapsed() < NOTICE_TIMEOUT => {}
            Some(Leaving::Asked) => {
                identity::forget_leaving(state_dir)?;
                bail!(
                    "ballastd is not running on this machine; start it, or run `ballastctl \
                     cluster remove-node {node}` on another machine"
                );
            }
            None => bail!("the leave request was canceled"),
        }
    }
}
