//! `ha`: who owns which traffic group, what became of it, what would, and moving it.

mod render;

use ballast_client::HaEventsQuery;
use ballast_model::Kind;
use ballast_model::ha::FailoverReport;
use ballast_model::incident::ActionType;
use ballast_model::words::counted;
use clap::{Args, Subcommand};

use super::incident::Deadline;
use super::{Context, print_written, warn_if_missing};
use crate::failure::Failure;

/// Manage high availability: inspect and fail over floating IP addresses (VIPs)
#[derive(Debug, Subcommand)]
pub(crate) enum Ha {
    /// Show problems and the state of each traffic group on each node
    Status,
    /// Show traffic group state changes on all nodes, newest first
    Events(Events),
    /// Preview where traffic groups would move, and the resulting load, if nodes failed
    Preview(Preview),
    /// Fail over a traffic group to another node; works without a quorum
    Failover(Failover),
    /// Fail over all of a node's traffic groups to other nodes; works without a quorum
    Standby(Standby),
    /// Put a node in maintenance: it owns a traffic group only if no other node can; works without a quorum
    Maintenance(Timed),
    /// Take a node offline: it owns no traffic groups
    Offline(Timed),
    /// Make a node available to own traffic groups again
    Available(Target),
}

#[derive(Debug, Args)]
pub(crate) struct Events {
    /// Maximum number of events to show, up to 1000
    #[arg(long, value_name = "N", default_value_t = 50,
          value_parser = super::between(1_u32, 1000))]
    limit: u32,
    /// Filter by traffic group
    #[arg(long)]
    group: Option<String>,
    /// Filter by node
    #[arg(long)]
    node: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Preview {
    /// Nodes to treat as failed, separated by commas
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    down: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Failover {
    /// Traffic group name
    group: String,
    /// Node to fail over to [default: the node that would take over automatically]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Standby {
    /// Node name
    node: String,
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Node name
    node: String,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Timed {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    deadline: Deadline,
}

impl Ha {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        match self {
            Self::Status => {
                let overview = client.ha().await?;
                if output.is_json() {
                    return output.json(&overview);
                }
                output.print(&context.with_option(&render::status(&overview, output.colours())))
            }
            Self::Events(Events { limit, group, node }) => {
                warn_if_missing(&client, Kind::TrafficGroup, group.as_deref()).await;
                warn_if_missing(&client, Kind::Node, node.as_deref()).await;
                let query = HaEventsQuery { limit: Some(limit), group, node };
                let timeline = client.ha_events(&query).await?;
                if output.is_json() {
                    return output.json(&timeline);
                }
                output.print(&render::events(&timeline, output.colours()))
            }
            Self::Preview(Preview { down }) => {
                let preview = client.ha_preview(&down).await?;
                if output.is_json() {
                    return output.json(&preview);
                }
                output.print(&render::preview(&preview, output.colours()))
            }
            Self::Failover(Failover { group, to }) => {
                print_report(context, &client.fail_over(&group, to.as_deref()).await?)
            }
            Self::Standby(Standby { node }) => print_report(context, &client.standby(&node).await?),
            Self::Maintenance(timed) => set(context, timed, Some(ActionType::Maintenance)).await,
            Self::Offline(timed) => set(context, timed, Some(ActionType::Offline)).await,
            Self::Available(target) => {
                set(context, Timed { target, deadline: Deadline::default() }, None).await
            }
        }
    }
}

async fn set(context: &Context, timed: Timed, action: Option<ActionType>) -> Result<(), Failure> {
    let Timed { target: Target { node, wait }, deadline } = timed;
    if action == Some(ActionType::Offline)
        && let Ok(preview) = context.client()?.ha_preview(std::slice::from_ref(&node)).await
    {
        for group in preview.moves.iter().filter(|it| it.to.is_none()).map(|it| &it.group) {
            crate::output::note(&context.with_option(&format!(
                "warning: no other node can own traffic group {group}, so its clients will fail; to undo this, run \
                 `ballastctl ha available {node}`")
            ));
        }
    }
    if action.is_some()
        && let Ok(overview) = context.client()?.ha().await
    {
        render::degraded_successors(&overview, &node)
            .for_each(|it| crate::output::note(&context.with_option(&it)));
    }
    let written = deadline.set(context, (Kind::Node, &node), action, wait).await?;
    let state = action.map_or("available", ActionType::as_str);
    print_written(context.output, &written, &format!("{node}: {state}{}", deadline.until()))
}

/// Prints what was moved; a group that was to be moved and was not is a failure.
fn print_report(context: &Context, report: &FailoverReport) -> Result<(), Failure> {
    if context.output.is_json() {
        context.output.json(report)?;
    } else {
        context.output.print(&render::report(report, context.output.colours()))?;
    }
    match unmoved(report) {
        0 => Ok(()),
        count => {
            let all = counted(report.moves.len(), "traffic group", "traffic groups");
            Err(Failure::Unfinished(format!("failover failed for {count} of {all}")))
        }
    }
}

pub(super) fn unmoved(report: &FailoverReport) -> usize {
    report.moves.iter().filter(|moved| moved.error.is_some()).count()
}

#[cfg(test)]
mod tests;
