//! The init container: creates or joins the cluster.
//!
//! Invariant: a node that has run before starts without contacting Kubernetes or other nodes.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ballast_model::{NodeRole, NodeSpec, hex};
use clap::Args;
use serde_json::Value;

use crate::cluster::Cluster;
use crate::retry;
use crate::secret::{CA_FINGERPRINT, PASSWORD, Secret, TOKEN};

const STATE_DIR: &str = "/var/lib/ballast";
/// Holds the output of `ballastd init` until the Secret has it, in case the container stops in between.
const UNRECORDED: &str = "/var/lib/ballast/unrecorded-cluster.json";

#[derive(Args)]
pub(crate) struct Options {
    /// Name of this node
    #[arg(long)]
    name: String,
    /// Name of the node that creates the cluster
    #[arg(long)]
    first: String,
    /// Name of the new cluster
    #[arg(long)]
    cluster_name: String,
}

pub(crate) async fn run(cluster: &Cluster, options: &Options) -> Result<()> {
    if has_state()? {
        eprintln!("this node already has state");
    } else {
        // The kubelet creates it with mode 0755.
        fs::set_permissions(STATE_DIR, Permissions::from_mode(0o700))
            .context("cannot restrict access to the state directory")?;
        let mut secret = retry(async || Secret::read(&cluster.secret).await).await;
        if options.name != options.first || secret.find(CA_FINGERPRINT).is_some() {
            return join(cluster, &options.name).await;
        }
        cluster.ensure_absent().await?;
        init(&mut secret, &options.cluster_name).await?;
    }
    if Path::new(UNRECORDED).exists() {
        record(cluster).await?;
    }
    Ok(())
}

/// A quarantined store counts, because it may be the only copy of the configuration.
fn has_state() -> Result<bool> {
    for entry in fs::read_dir(STATE_DIR).context("cannot read the state directory")? {
        let name = entry?.file_name();
        if name == "identity" || name.to_string_lossy().starts_with("quarantine-") {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn init(secret: &mut Secret, cluster_name: &str) -> Result<()> {
    if secret.find(PASSWORD).is_none() {
        let mut random = [0; 16];
        aws_lc_rs::rand::fill(&mut random).map_err(|_| anyhow!("cannot generate a password"))?;
        secret.set(PASSWORD, &hex::encode(random)).await?;
    }
    let (password, mut writer) = io::pipe()?;
    writer.write_all(secret.require(PASSWORD)?.as_bytes())?;
    drop(writer);
    let status = Command::new("ballastd")
        .args(["init", "--json", "--cluster-name", cluster_name])
        .env("BALLAST_ADMIN_PASSWORD_FILE", "/dev/stdin")
        .stdin(password)
        .stdout(File::create(UNRECORDED)?)
        .status()?;
    if !status.success() {
        fs::remove_file(UNRECORDED)?;
        bail!("ballastd init failed");
    }
    Ok(File::open(UNRECORDED)?.sync_all()?)
}

async fn record(cluster: &Cluster) -> Result<()> {
    let report: Value = serde_json::from_slice(&fs::read(UNRECORDED)?).unwrap_or_default();
    let fingerprint = report["ca_fingerprint_sha256"]
        .as_str()
        .context("ballastd init was interrupted; empty this node's state directory")?;
    let mut secret = Secret::read(&cluster.secret).await?;
    ensure!(
        secret.find(CA_FINGERPRINT).is_none_or(|it| it == fingerprint),
        "another node has created the cluster; empty this node's state directory"
    );
    secret.set(CA_FINGERPRINT, fingerprint).await?;
    eprintln!("created the cluster; its CA fingerprint is {fingerprint}");
    Ok(fs::remove_file(UNRECORDED)?)
}

async fn join(cluster: &Cluster, name: &str) -> Result<()> {
    let ticket = retry(async || {
        let secret = Secret::read(&cluster.secret).await?;
        secret.require(TOKEN).context("the configure Job has not finished")?;
        let client = cluster.connect(&secret).await?;
        Ok(match client.find::<NodeSpec>(name).await? {
            Some(_) => client.create_replacement_token(name).await?,
            None => client.create_join_token(NodeRole::Traffic).await?,
        })
    })
    .await;
    for peer in &ticket.peers {
        let mut join = Command::new("ballastd");
        join.args(["join", "--peer", peer]).env("BALLAST_JOIN_TOKEN", &ticket.token);
        if join.status()?.success() {
            return Ok(());
        }
    }
    bail!("cannot join through any node")
}
