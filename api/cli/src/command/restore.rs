//! `restore`: restores the resources in a backup.

use std::collections::BTreeSet;
use std::path::PathBuf;

use ballast_client::RestoreOptions;
use ballast_model::backup::{Backup, BackupError};
use ballast_model::{Kind, Plan, ResourceRef};
use clap::Args;

use super::apply::outcome;
use super::backup::Opening;
use super::history::resource;
use super::{Context, carried_out, kind, write_options};
use crate::failure::Failure;
use crate::output::note;
use crate::plan;
use crate::prompt;
use crate::text::{safe, utc};

/// Preview and atomically restore a backup of this or another cluster
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// Backup file
    file: PathBuf,
    #[command(flatten)]
    opening: Opening,
    /// Restore only this resource (pool/web) or kind (pools); can be repeated
    #[arg(long, value_name = "KIND[/NAME]", value_parser = part)]
    only: Vec<Part>,
    /// Delete resources that are not in the backup; affects only the kinds that `apply` manages
    #[arg(long, conflicts_with = "only")]
    prune: bool,
    /// Also restore users, tokens, identity providers and the 2FA requirement; your own account is not changed
    #[arg(long)]
    with_accounts: bool,
    /// Show the changes without applying them
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(short, long, conflicts_with = "dry_run")]
    yes: bool,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

/// A part of a backup to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    All(Kind),
    One(ResourceRef),
}

/// Parses a kind (`pools`) or a resource (`pool/web`).
fn part(text: &str) -> Result<Part, String> {
    match text.contains('/') {
        true => resource(text).map(Part::One),
        false => kind(text).map(Part::All),
    }
}

/// Reduces a backup to `parts`, so that a backup too large for one request can be restored in pieces.
fn keep(backup: &mut Backup, parts: &[Part]) -> Result<(), BackupError> {
    let mut only = BTreeSet::new();
    for part in parts {
        match part {
            Part::All(kind) => {
                only.extend(backup.names()?.into_iter().filter(|name| name.kind == *kind));
            }
            Part::One(resource) => {
                only.insert(resource.clone());
            }
        }
    }
    backup.keep_only(&only)
}

/// The plan, with the API's parameter replaced by the option that sets it.
fn render(plan: &Plan, colours: bool) -> String {
    let warnings = plan.warnings.iter().map(|it| it.replace(" with_accounts", " --with-accounts"));
    plan::render(&Plan { warnings: warnings.collect(), ..plan.clone() }, colours)
}

impl Restore {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let mut backup = self.opening.open(&self.file)?;
        // The history is only for reference, and can be larger than the rest of the backup.
        backup.history.clear();
        if !self.only.is_empty() {
            let kept = keep(&mut backup, &self.only);
            kept.map_err(|error| Failure::Usage(format!("the file {error}")))?;
        }
        let mut options = RestoreOptions::default();
        options.prune = self.prune;
        options.with_accounts = self.with_accounts;
        options.write.dry_run = true;
        let preview = client.restore(&backup, &options).await?.value;
        let output = context.output;
        if !output.is_json() {
            let (cluster, at) = (safe(&backup.cluster_name), utc(backup.made_at_ms));
            note(&format!("backup of cluster {cluster}, taken at {at}"));
        }
        if self.dry_run || preview.plan.is_empty() {
            if output.is_json() {
                return output.json(&preview);
            }
            let text = render(&preview.plan, output.colours());
            return output.print(&format!("{text}{}", outcome(&preview, true, false)));
        }
        if !self.yes {
            note(&render(&preview.plan, output.colours()));
            if !prompt::is_interactive() {
                let why = "cannot ask for confirmation without a terminal, so nothing was changed; pass --yes to restore";
                return Err(Failure::Usage(why.to_owned()));
            }
            if !prompt::confirm("Restore the backup with these changes?")? {
                note("restore canceled; nothing was changed");
                return Ok(());
            }
        }
        // The confirmation covers only the plan that was shown, not changes made since.
        options.if_index = Some(preview.index);
        options.write = write_options(self.wait);
        let mut written = client.restore(&backup, &options).await?;
        // Only a preview can show that another host has an address, because the cluster then takes it.
        let plan = &mut written.value.plan;
        let mut missing = preview.plan.diagnostics;
        missing.retain(|it| self.yes && !plan.diagnostics.contains(it));
        plan.warn(missing);
        if output.is_json() {
            output.json(&written.value)?;
        } else {
            let is_everywhere = self.wait && written.not_applied.is_empty();
            let text = render(&written.value.plan, output.colours());
            output.print(&format!("{text}{}", outcome(&written.value, false, is_everywhere)))?;
        }
        carried_out(&written.not_applied)
    }
}
