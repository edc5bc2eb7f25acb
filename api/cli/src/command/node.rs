//! `node`: manages individual nodes.

use ballast_model::{NodeRole, NodeSpec};
use clap::{Args, Subcommand};

use super::{Context, cluster, print_outcome};
use crate::failure::Failure;
use crate::text::safe;

/// List, replace or remove nodes, or change their roles
#[derive(Debug, Subcommand)]
pub(crate) enum Node {
    /// List the nodes, their voting status and any membership changes in progress
    List,
    /// Create a join token for a new node to replace a failed one
    Replace(Target),
    /// Promote a witness to a traffic node
    Promote(Target),
    /// Demote a traffic node to a witness, after moving its floating addresses to other nodes
    Demote(Target),
    /// Permanently remove a node from the cluster
    Remove(cluster::RemoveNode),
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Node name
    name: String,
}

impl Node {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::List => cluster::status(context).await,
            Self::Replace(Target { name }) => {
                let info = context.client()?.create_replacement_token(&name).await?;
                let name = safe(&name);
                let whom = format!(
                    "This token lets a new machine replace {name} and inherit its role, labels, interfaces, capacity \
                     and position in traffic groups. Set name = \"{name}\" in its node.toml. The old node is locked \
                     out as soon as the new one joins."
                );
                cluster::print_token(context, &info, &whom)
            }
            Self::Promote(target) => set_role(context, &target, NodeRole::Traffic).await,
            Self::Demote(target) => set_role(context, &target, NodeRole::Witness).await,
            Self::Remove(command) => command.run(context).await,
        }
    }
}

async fn set_role(context: &Context, target: &Target, role: NodeRole) -> Result<(), Failure> {
    let (client, name) = (context.client()?, &target.name);
    // If this fails, so does the write, with a better error.
    let before = client.get_fresh::<NodeSpec>(name).await.ok();
    let written = client.set_node_role(name, role).await?;
    let is_changed = before.is_none_or(|node| node.spec.role != role);
    let role = role.as_str();
    let sentence = match is_changed {
        true => format!("{name} is now a {role} node; its ballastd restarts to apply the change"),
        false => format!("{name} is already a {role} node"),
    };
    print_outcome(context.output, &written, is_changed, &sentence)
}
