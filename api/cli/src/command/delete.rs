//! `delete`: deletes one resource.

use ballast_clock::now_ms;
use ballast_model::Kind;
use clap::Args;

use super::unconfirmed::{duration_ms, reminder};
use super::{Context, kind, print_written, write_options};
use crate::failure::Failure;

/// Delete a resource; fails if other resources refer to it
#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Resource kind, such as pool, virtual-server (vs), monitor, certificate, token or user
    #[arg(value_parser = kind)]
    kind: Kind,
    /// Resource name
    name: String,
    /// Delete only if the resource has not changed since this revision
    #[arg(long, value_name = "N")]
    if_revision: Option<u64>,
    /// Roll back automatically unless `ballastctl confirm` is run within this duration, such as 5m
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    confirm_within: Option<u64>,
    /// With --confirm-within: confirm the change if its traffic stays healthy, and roll it back early if not. --wait then waits for the result
    #[arg(long, requires = "confirm_within")]
    auto_confirm: bool,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

impl Delete {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        if self.kind == Kind::Node {
            return Err(Failure::Usage(format!(
                "nodes cannot be deleted with this command; to remove one permanently, run `ballastctl cluster \
                 remove-node {}`",
                self.name
            )));
        }
        let mut options = write_options(self.wait);
        options.auto_confirm = self.auto_confirm;
        if let Some(revision) = self.if_revision {
            options = options.if_revision(revision);
        }
        let mut sentence = format!("deleted {}/{}", self.kind.plural(), self.name);
        let (client, name) = (context.client()?, &self.name);
        let written = match self.confirm_within {
            None => client.delete(self.kind, name, &options).await?,
            Some(within_ms) => {
                let until_ms = now_ms().saturating_add(within_ms);
                sentence = format!(
                    "{sentence}; {}",
                    reminder(context.name(), None, until_ms, self.auto_confirm)
                );
                client.delete_provisionally(self.kind, name, &options, within_ms).await?
            }
        };
        if self.kind == Kind::Team {
            crate::output::note(
                "note: the team's accounts keep their resources, and its quotas and member_addresses no longer limit them",
            );
        }
        print_written(context.output, &written, &sentence)?;
        match self.auto_confirm && self.wait {
            true => super::unconfirmed::await_check(&client, written.index).await,
            false => Ok(()),
        }
    }
}
