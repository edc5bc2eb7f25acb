//! `cluster`: the cluster itself, and who belongs to it.

use std::time::Duration;

use ballast_model::NodeRole;
use ballast_model::api::{ClusterInfo, ClusterStep, JoinTokenInfo};
use clap::{Args, Subcommand, ValueEnum};

use super::{Context, print_written};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};
use crate::prompt;
use crate::text::{safe, utc};

mod alone;

/// How often it is looked whether there is a new authority, and how many times.
const AUTHORITY_LOOK_INTERVAL: Duration = Duration::from_millis(250);
const AUTHORITY_LOOK_MAX_COUNT: u32 = 60;

/// Manage the cluster and its membership
#[derive(Debug, Subcommand)]
pub(crate) enum Cluster {
    /// Show information about the cluster and its nodes
    Status,
    /// Create a single-use token for a new node to join the cluster
    JoinToken(JoinToken),
    /// Drop all other nodes after they have failed, so that this node can accept changes again
    ContinueAlone(alone::ContinueAlone),
    /// Permanently remove a node from the cluster
    RemoveNode(RemoveNode),
    /// Rotate the cluster's keys and certificate authority (CA), for example after a node is stolen
    RotateKeys(RotateKeys),
}

#[derive(Debug, Args)]
pub(crate) struct RotateKeys {
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct JoinToken {
    /// Role of the new node
    #[arg(long, value_enum)]
    role: NodeRoleName,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveNode {
    /// Node name
    name: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum NodeRoleName {
    /// Forwards traffic and votes
    Traffic,
    /// Votes but forwards no traffic
    Witness,
}

impl Cluster {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Status => status(context).await,
            Self::JoinToken(command) => command.run(context).await,
            Self::ContinueAlone(command) => command.run(context).await,
            Self::RemoveNode(command) => command.run(context).await,
            Self::RotateKeys(command) => command.run(context).await,
        }
    }
}

pub(super) async fn status(context: &Context) -> Result<(), Failure> {
    let info = context.client()?.cluster().await?;
    if context.output.is_json() {
        context.output.json(&info)
    } else {
        context.output.print(&render(&info, context.output.colours()))
    }
}

pub(super) fn render(info: &ClusterInfo, colours: bool) -> String {
    let writable = match info.writable {
        true => Tone::Good.paint("yes", colours),
        false => {
            Tone::Bad.paint("no (no quorum; nodes keep serving the last configuration)", colours)
        }
    };
    let mut nodes = Table::new(&["NODE", "ID", "ROLE", "VOTER", "CLUSTER ADDRESS", "API"]);
    for node in &info.nodes {
        nodes.row(vec![
            node.name.as_str().into(),
            node.node_id.into(),
            node.role.as_str().into(),
            match node.voter {
                true => Field::from("yes"),
                false => Field::toned("not yet", Tone::Between),
            },
            node.cluster_address.as_str().into(),
            node.api_addresses.join(" ").into(),
        ]);
    }
    for node in &info.dropped_nodes {
        nodes.row(vec![
            node.name.as_str().into(),
            node.node_id.into(),
            node.role.as_str().into(),
            Field::toned("dropped", Tone::Bad),
            node.cluster_address.as_str().into(),
            node.api_addresses.join(" ").into(),
        ]);
    }
    let steps: String =
        info.steps.iter().map(|step| format!("\n{}", safe(&step.to_string()))).collect();
    format!(
        "cluster      {}\nleader       {}\nwritable     {writable}\nCA           {} (SHA-256)\njoin tokens  {} \
         unused\nreported by  {}\n{steps}{}\n{}",
        safe(&info.name),
        safe(info.leader.as_deref().unwrap_or("none")),
        safe(&info.ca_fingerprint_sha256),
        info.join_tokens,
        safe(&info.answered_by),
        if steps.is_empty() { "" } else { "\n" },
        nodes.render(colours),
    )
}

impl JoinToken {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let role = match self.role {
            NodeRoleName::Traffic => NodeRole::Traffic,
            NodeRoleName::Witness => NodeRole::Witness,
        };
        let info = context.client()?.create_join_token(role).await?;
        let whom = format!("This token lets one {} node join.", info.role.as_str());
        print_token(context, &info, &whom)
    }
}

/// Prints a join token, `whom` it is for, and how it is used.
pub(super) fn print_token(
    context: &Context,
    info: &JoinTokenInfo,
    whom: &str,
) -> Result<(), Failure> {
    if context.output.is_json() {
        return context.output.json(info);
    }
    let peer = info.peers.first().map_or("HOST:7400", String::as_str);
    // Alone on standard output, so that a script can capture it. Standard error often ends up in a log.
    context.output.print(&safe(&info.token))?;
    crate::output::note(&format!(
        "\n{whom} It expires at {}. On the new machine, run:\n  ballastd join --token TOKEN --peer {}\nIt then prints the command that starts the node.",
        utc(info.expires_at_ms),
        safe(peer),
    ));
    Ok(())
}

impl RotateKeys {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let question = "All nodes will restart one at a time, and all users will have to sign in again. If a node \
            was stolen, remove it first. Rotate the cluster's keys?";
        let is_agreed = self.yes || (prompt::is_interactive() && prompt::confirm(question)?);
        if !is_agreed {
            let why = "not confirmed, so nothing was changed; confirm at the prompt or pass --yes";
            return Err(Failure::Usage(why.to_owned()));
        }
        let client = context.client()?;
        let first = client.change_cluster_keys().await?;
        let mut info = first.clone();
        // Soon the API shows a certificate that this program does not trust yet.
        let mut looks = 0;
        while new_authority(&info).is_none()
            && !info.steps.is_empty()
            && looks < AUTHORITY_LOOK_MAX_COUNT
        {
            tokio::time::sleep(AUTHORITY_LOOK_INTERVAL).await;
            // The node may be starting again for it.
            if let Ok(seen) = client.cluster().await {
                info = seen;
            }
            looks += 1;
        }
        if context.output.is_json() {
            return context.output.json(&info);
        }
        // A node that has just restarted does not know the leader yet.
        let mut text =
            render(&ClusterInfo { steps: info.steps.clone(), ..first }, context.output.colours());
        if let Some(fingerprint) = new_authority(&info) {
            text += &format!(
                "\nThe new CA fingerprint is {} (SHA-256). Once the nodes have switched to it, sign in again:\n  \
                 ballastctl login URL{} --ca-fingerprint {}\n\
                 If this cluster is a location, replace its old fingerprint in ca_fingerprints at every location.\n\
                 The CA of a service mesh is not replaced; if a node was stolen, delete the mesh and enroll its workloads again.",
                safe(fingerprint),
                context.name().map(|name| format!(" --context {name}")).unwrap_or_default(),
                safe(fingerprint)
            );
        }
        context.output.print(&text)
    }
}

fn new_authority(info: &ClusterInfo) -> Option<&str> {
    info.steps.iter().find_map(|step| match step {
        ClusterStep::ChangingKeys { new_ca_fingerprint_sha256, .. } => {
            new_ca_fingerprint_sha256.as_deref()
        }
        _ => None,
    })
}

impl RemoveNode {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let question = format!(
            "Permanently remove node {} from the cluster? Its node ID will never be reused.",
            safe(&self.name)
        );
        let is_agreed = self.yes || (prompt::is_interactive() && prompt::confirm(&question)?);
        if !is_agreed {
            let why = "not confirmed, so nothing was changed; confirm at the prompt or pass --yes";
            return Err(Failure::Usage(why.to_owned()));
        }
        let written = client.remove_node(&self.name).await?;
        print_written(context.output, &written, &format!("removed nodes/{}", self.name))
    }
}
