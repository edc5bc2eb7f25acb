//! `ballastd recover`: continues with the one node that is left, whether it runs or not.

use std::io::{self, BufRead, Write};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ballast_clock::now_ms;
use ballast_model::api::ContinueAloneReport;
use ballast_raft_store::identity::{self, AloneRequest};
use ballast_raft_store::recovery::{RecoveryError, StoppedNode};
use ballast_raft_store::{Identity, StorageError};
use ballastd_config::NodeConfig;
use clap::Args;
use tokio::runtime::Runtime;

use crate::account;

/// How long a running node may take to notice the request.
const NOTICE_TIMEOUT_MS: u64 = 10_000;
/// How long it may take altogether.
const RESULT_TIMEOUT_MS: u64 = 90_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const SPLIT_BRAIN_WARNING: &str = "Do this on one node only, and only if all others are down, \
     not just unreachable: a node that is still running keeps serving its old configuration and \
     may hold the same addresses.";

/// Options of `ballastd recover`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Path to the node configuration file
    #[arg(long, default_value = "/etc/ballast/node.toml")]
    config: PathBuf,
    /// Drop all other nodes so that this node has a quorum on its own; if its store is corrupted, keep what is readable
    #[arg(long)]
    sole_survivor: bool,
    /// Confirm by giving the cluster name, instead of at a prompt
    #[arg(long)]
    cluster_name: Option<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    if !arguments.sole_survivor {
        bail!(
            "--sole-survivor is required; it drops all other nodes, and this node continues alone"
        );
    }
    let config = NodeConfig::read(&arguments.config)?;
    account::adopt_owner(&config.state_dir)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match runtime.block_on(StoppedNode::open(&config.state_dir)) {
        Err(RecoveryError::Storage(StorageError::InUse(_))) => {
            let identity = identity::load(&config.state_dir)?;
            println!("{} will drop all other nodes. {SPLIT_BRAIN_WARNING}\n", identity.node_name());
            confirm(arguments, identity.cluster_name())?;
            println!("{}", runtime.block_on(ask_running_node(&identity))?.summary());
            Ok(())
        }
        stopped => recover_stopped(arguments, &runtime, stopped?),
    }
}

fn recover_stopped(arguments: &Arguments, runtime: &Runtime, stopped: StoppedNode) -> Result<()> {
    println!("{}", warning(&stopped));
    confirm(arguments, &stopped.snapshot().state.cluster.name)?;
    runtime.block_on(stopped.check_peers_are_down())?;
    let node = stopped.identity().node_name().to_owned();
    println!("{}", ContinueAloneReport::new(node, stopped.go_on_alone()?).summary());
    println!("Start ballastd on this machine.");
    Ok(())
}

async fn ask_running_node(identity: &Identity) -> Result<ContinueAloneReport> {
    let asked_ms = now_ms();
    identity
        .set_alone_request(&AloneRequest::Asked { expires_at_ms: asked_ms + NOTICE_TIMEOUT_MS })?;
    let result = loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let waited_ms = now_ms().saturating_sub(asked_ms);
        break match identity.alone_request().context("the recovery request was canceled")? {
            AloneRequest::Done { report } => Ok(report),
            AloneRequest::Refused { why } => Err(why),
            AloneRequest::Asked { .. } if waited_ms > NOTICE_TIMEOUT_MS + 1_000 => Err(
                "nothing was changed: the running ballastd is not responding; stop it and try again"
                    .to_owned(),
            ),
            AloneRequest::Underway if waited_ms > RESULT_TIMEOUT_MS => {
                Err("the running ballastd did not report a result; check its log and \
                     `ballastctl status`"
                    .to_owned())
            }
            AloneRequest::Asked { .. } | AloneRequest::Underway => continue,
        };
    };
    identity.remove_alone_request()?;
    result.map_err(anyhow::Error::msg)
}

fn warning(stopped: &StoppedNode) -> String {
    let nodes = stopped.snapshot().state.config.nodes.iter();
    let others = nodes.filter(|node| node.spec.node_id != stopped.identity().node_id());
    let others: Vec<_> =
        others.map(|node| format!("{} ({})", node.name, node.spec.cluster_address)).collect();
    let mut text = format!(
        "This node has the configuration up to index {}, including users, tokens and \
         certificates.\n",
        stopped.snapshot().index
    );
    if stopped.is_salvaged() {
        text += "Its store is corrupted: later changes are lost, even if they were \
             acknowledged. Check `ballastctl history` afterward, and restore a backup if you \
             have a newer one.\n";
    }
    if !others.is_empty() {
        text += &format!(
            "It will drop {}; changes that only they have are lost. {SPLIT_BRAIN_WARNING}\n",
            others.join(", ")
        );
    }
    text
}

/// Fails unless the operator gives the cluster's name.
fn confirm(arguments: &Arguments, name: &str) -> Result<()> {
    let typed = match &arguments.cluster_name {
        Some(given) => given.clone(),
        None => ask(name)?,
    };
    if typed != name {
        bail!("nothing was changed: this cluster is named {name:?}, not {typed:?}");
    }
    Ok(())
}

/// The cluster's name, as somebody types it.
fn ask(name: &str) -> Result<String> {
    print!("Type the cluster name ({name}) to continue: ");
    io::stdout().flush()?;
    let mut line = String::new();
    io::stdin()
        .lock()
        .read_line(&mut line)
        .context("cannot read the confirmation from standard input")?;
    if line.is_empty() {
        bail!("nothing was changed: no cluster name was entered; in scripts, pass --cluster-name");
    }
    Ok(line.trim().to_owned())
}
