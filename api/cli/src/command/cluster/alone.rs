//! `cluster continue-alone`: the surviving node drops the others.

use clap::Args;

use crate::command::Context;
use crate::failure::Failure;
use crate::text::safe;
use crate::{output, prompt};

#[derive(Debug, Args)]
pub(crate) struct ContinueAlone {
    /// Confirm that all other nodes are down by giving the cluster name, instead of at a prompt
    #[arg(long, value_name = "NAME")]
    cluster_name: Option<String>,
}

impl ContinueAlone {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        if self.cluster_name.is_none() && !prompt::is_interactive() {
            let why = "not confirmed, so nothing was changed; confirm at the prompt or pass --cluster-name";
            return Err(Failure::Usage(why.to_owned()));
        }
        let client = context.client()?;
        let name = match self.cluster_name {
            Some(name) => name,
            None => {
                let info = client.cluster().await?;
                let others = info.nodes.iter().filter(|node| node.name != info.answered_by);
                let others: Vec<_> = others.map(|node| node.name.as_str()).collect();
                output::note(&format!(
                    "{} will continue alone and drop: {}.\nMake sure that they are down, not just unreachable: a node \
                     that still runs keeps serving its old configuration and may hold the same addresses.",
                    safe(&info.answered_by),
                    safe(&others.join(", "))
                ));
                prompt::line(&format!(
                    "Type the cluster's name ({}) to confirm: ",
                    safe(&info.name)
                ))?
            }
        };
        let report = client.continue_alone(&name).await?;
        if context.output.is_json() {
            return context.output.json(&report);
        }
        let lines: Vec<_> = report.summary().lines().map(|line| safe(line).to_string()).collect();
        context.output.print(&lines.join("\n"))
    }
}
