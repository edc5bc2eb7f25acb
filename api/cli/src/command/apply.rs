//! `apply`: makes the configuration what a declaration says.

use std::path::{Path, PathBuf};

use ballast_client::{ApplyOptions, ClientError, tolerant};
use ballast_clock::now_ms;
use ballast_model::api::ApplyReport;
use ballast_model::plan::PlanAction;
use ballast_model::{Kind, Plan, PlanOptions, Problem, Rejection};
use clap::Args;
use serde_json::Value;

use super::unconfirmed::{duration_ms, reminder, with_retries};
use super::{Context, carried_out, label, write_options};
use crate::contexts;
use crate::declaration::Declaration;
use crate::failure::Failure;
use crate::output::note;
use crate::plan;
use crate::prompt;
use crate::text::safe;

/// Apply configuration files atomically
#[derive(Clone, Debug, Args)]
pub(crate) struct Apply {
    /// YAML or JSON files in the format of `export`, or directories to read recursively; - for standard input.
    /// `{context}` in a path stands for the name of the context
    #[arg(short, long = "file", value_name = "FILE", required = true, num_args = 1..)]
    pub(super) files: Vec<PathBuf>,
    /// Show the changes without applying them
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Delete resources that are not in the files; affects only the kinds that the files list
    #[arg(long)]
    prune: bool,
    /// With --prune: add this label to new resources, and delete only resources that have it
    #[arg(long, value_name = "KEY=VALUE", value_parser = label, requires = "prune")]
    label: Option<(String, String)>,
    /// With --prune: accept files that contain no resources, and delete all resources of the kinds they list
    #[arg(long, requires = "prune")]
    allow_empty: bool,
    /// With --prune: maximum percentage of existing resources to delete. Above it, prompt for confirmation, or fail if
    /// there is no terminal. Up to two deletions are always allowed
    #[arg(long, value_name = "N", default_value_t = 50, requires = "prune")]
    #[arg(value_parser = super::between(0_u8, 100))]
    delete_max_percent: u8,
    /// Apply only if nothing has changed since this index, as printed by a dry run. For several contexts, list
    /// CONTEXT=INDEX for each, separated by commas
    #[arg(long, value_name = "INDEX", value_delimiter = ',', value_parser = index_of_context)]
    if_index: Vec<(Option<String>, u64)>,
    /// Roll back automatically unless `ballastctl confirm` is run within this duration, such as 90s, 5m or 1h
    #[arg(long, value_name = "TIME", value_parser = duration_ms, conflicts_with = "dry_run")]
    confirm_within: Option<u64>,
    /// With --confirm-within: confirm the change if its traffic stays healthy, and roll it back early if not. --wait then waits for the result
    #[arg(long, requires = "confirm_within")]
    auto_confirm: bool,
    /// With --dry-run: exit with 0 if there are no changes, 2 if there are changes, and 1 on any error
    #[arg(long)]
    detailed_exitcode: bool,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

impl Apply {
    /// The same without writing anything: `plan`.
    pub(super) fn planned(self) -> Self {
        if self.wait || self.confirm_within.is_some() {
            note("note: plan changes nothing, so --wait and --confirm-within have no effect");
        }
        Self { dry_run: true, confirm_within: None, auto_confirm: false, ..self }
    }

    /// The same for one step of a rollout, which continues only after this location's nodes have applied the change.
    pub(super) fn for_one_of_several(&self, context: &Context) -> Result<Self, Failure> {
        if self.if_index.iter().any(|(name, _)| name.is_none()) {
            let why =
                "each cluster has its own index; write --if-index CONTEXT=INDEX,CONTEXT=INDEX";
            return Err(Failure::Usage(why.to_owned()));
        }
        self.options(context)?;
        Ok(Self { wait: !self.dry_run, ..self.clone() })
    }

    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        self.send(&self.read(context)?, context).await
    }

    pub(super) fn read(&self, context: &Context) -> Result<Declaration, Failure> {
        let declaration = Declaration::read(&contexts::expand(&self.files, context.name())?)?;
        for text in declaration.notes() {
            note(&format!("warning: {}", safe(text)));
        }
        Ok(declaration)
    }

    pub(super) async fn send(
        &self,
        declaration: &Declaration,
        context: &Context,
    ) -> Result<(), Failure> {
        let made = self.make(declaration, context).await;
        made.map_err(|failure| declaration.explained(failure))
    }

    /// Fails if the cluster would refuse the change. It changes and prints nothing, and returns the cluster's index.
    pub(super) async fn check(
        &self,
        declaration: &Declaration,
        context: &Context,
    ) -> Result<u64, Failure> {
        let mut options = self.options(context)?;
        (options.write, options.confirm_within_ms) = (write_options(false), None);
        options.write.dry_run = true;
        let planned = context.client()?.apply_with(declaration, &options).await;
        let plan = planned.map_err(|error| declaration.explained(error.into()))?.value.plan;
        if self.confirm_within.is_some() {
            check_none_pending(&plan, context).await?;
        }
        // A dry run only warns about this.
        match plan.diagnostics.iter().find(|it| it.code == "too_many_deletions") {
            Some(excess) => Err(Failure::Unfinished(format!(
                "{}; if this is intended, pass --delete-max-percent 100",
                excess.message
            ))),
            None => Ok(plan.index),
        }
    }

    /// The value of `--if-index` for this context.
    fn expected_index(&self, context: &Context) -> Result<Option<u64>, Failure> {
        let mut own = self
            .if_index
            .iter()
            .filter(|(name, _)| name.is_none() || name.as_deref() == context.name());
        match (own.next(), own.next()) {
            (Some((_, index)), None) => Ok(Some(*index)),
            _ if self.if_index.is_empty() => Ok(None),
            _ => Err(Failure::Usage(format!(
                "--if-index must have exactly one index for {}",
                context.name().unwrap_or("this cluster")
            ))),
        }
    }

    fn options(&self, context: &Context) -> Result<ApplyOptions, Failure> {
        let mut options = ApplyOptions::default();
        options.plan = PlanOptions { prune: self.prune, label: self.label.clone() };
        options.write = write_options(self.wait);
        (options.write.dry_run, options.write.auto_confirm) = (self.dry_run, self.auto_confirm);
        options.if_index = self.expected_index(context)?;
        options.allow_empty = self.allow_empty;
        options.delete_max_percent =
            Some(self.delete_max_percent).filter(|percent| self.prune && *percent < 100);
        if self.detailed_exitcode && !self.dry_run {
            let why = "--detailed-exitcode requires --dry-run";
            return Err(Failure::Usage(why.to_owned()));
        }
        options.confirm_within_ms = self.confirm_within;
        Ok(options)
    }

    async fn make(&self, declaration: &Declaration, context: &Context) -> Result<(), Failure> {
        let mut options = self.options(context)?;
        let client = context.client()?;
        // Before the change, so that nobody comes too late who goes by it.
        let mut asked_at_ms = now_ms();
        let written = match client.apply_as::<Value>(&declaration, &options).await {
            Err(ClientError::Problem(problem)) if self.can_ask(&problem) => {
                options.delete_max_percent = None;
                let mut preview = options.clone();
                preview.write.dry_run = true;
                let planned = client.apply_with(&declaration, &preview).await?.value;
                let planned = declaration.shown(planned);
                note(&plan::render(&planned.plan, context.output.colours()));
                if !prompt::confirm(&format!("{}. Apply anyway?", safe(&problem.detail)))? {
                    return Err(ClientError::Problem(problem).into());
                }
                // A yes is for what was shown, not for what came since.
                options.if_index = options.if_index.or(Some(planned.index));
                asked_at_ms = now_ms();
                client.apply_as(&declaration, &options).await?
            }
            Err(ClientError::Problem(problem)) if self.is_unlimited_there(&problem) => {
                note(
                    "note: this node is too old to support --delete-max-percent; set it to 100 to apply without a \
                    limit",
                );
                return Err(ClientError::Problem(problem).into());
            }
            written => written?,
        };
        let (report, output) = (&declaration.shown(read(&written.value)?), context.output);
        let newer = of_newer_kinds(&written.value);
        let within_ms = self.confirm_within.filter(|_| report.applied);
        let until_ms = within_ms.map(|within_ms| asked_at_ms.saturating_add(within_ms));
        if output.is_json() {
            let mut shown = serde_json::json!({
                "applied": report.applied,
                "index": report.index,
                "plan": report.plan,
                "not_applied": written.not_applied,
            });
            if let Some(items) = shown["plan"]["items"].as_array_mut() {
                items.extend(newer.iter().copied().cloned());
            }
            if let Some(until_ms) = until_ms {
                shown["confirm_until_ms"] = until_ms.into();
            }
            output.json(&shown)?;
        } else {
            let lines = newer.iter().map(|item| {
                let [action, kind, name] =
                    [&item["action"], &item["resource"]["kind"], &item["resource"]["name"]]
                        .map(|it| safe(it.as_str().unwrap_or_default()));
                [&action, " ", &kind, "/", &name, "\n"].concat()
            });
            let text = lines.collect::<String>() + &plan::render(&report.plan, output.colours());
            let is_everywhere = self.wait && written.not_applied.is_empty();
            let outcome = match newer.is_empty() {
                true => outcome(report, self.dry_run, is_everywhere),
                false => outcome_of_change(report, self.dry_run, is_everywhere),
            };
            let reminder = until_ms.map(|until_ms| {
                reminder(context.name(), Some(report.index), until_ms, self.auto_confirm)
            });
            let reminder = reminder.map(|text| format!("\n{text}")).unwrap_or_default();
            output.print(&format!("{text}{outcome}{reminder}"))?;
        }
        carried_out(&written.not_applied)?;
        if self.auto_confirm && self.wait && !self.dry_run {
            let own = report.applied.then_some(report.index);
            // An earlier run may have made part of the change, or all of it.
            let is_declared = |it: &_| report.plan.items.iter().any(|item| item.resource == *it);
            let pending = with_retries(async || client.unconfirmed().await).await?;
            let earlier = pending.into_iter().filter(|it| {
                it.auto_confirm && Some(it.change) != own && it.resources.iter().any(is_declared)
            });
            for change in own.into_iter().chain(earlier.map(|it| it.change)) {
                super::unconfirmed::await_check(&client, change).await?;
            }
        }
        let has_changes = !(report.plan.is_empty() && newer.is_empty());
        if self.detailed_exitcode && has_changes { Err(Failure::Differs) } else { Ok(()) }
    }

    /// Whether that much is to be deleted is all that was refused, and somebody is there to ask.
    fn can_ask(&self, problem: &Problem) -> bool {
        let is_piped = self.files.iter().any(|file| file.as_path() == Path::new("-"));
        let is_interactive = !is_piped && prompt::is_interactive();
        problem.code == "too_many_deletions" && is_interactive
    }

    /// Whether the node is too old to limit deletions.
    fn is_unlimited_there(&self, problem: &Problem) -> bool {
        let is_limited = self.prune && self.delete_max_percent < 100;
        is_limited
            && problem.code == "invalid_parameter"
            // Nodes that old send no message key, and name the parameter only in the text.
            && problem.message_key.is_none()
            && problem.detail.contains("delete_max_percent")
    }
}

/// A resource can have only one change that awaits confirmation. A dry run does not check that.
async fn check_none_pending(plan: &Plan, context: &Context) -> Result<(), Failure> {
    for pending in context.client()?.unconfirmed().await? {
        let mut changed = plan.items.iter().filter(|it| it.action != PlanAction::Unchanged);
        if let Some(item) = changed.find(|it| pending.resources.contains(&it.resource)) {
            let rejection =
                Rejection::ChangeWaits { change: pending.change, resource: item.resource.clone() };
            return Err(ClientError::Problem(Box::new(rejection.into())).into());
        }
    }
    Ok(())
}

/// Parses `INDEX` or `CONTEXT=INDEX`.
fn index_of_context(text: &str) -> Result<(Option<String>, u64), String> {
    let (name, index) = text.split_once('=').unzip();
    let index = index.unwrap_or(text).parse().map_err(|_| "expected INDEX or CONTEXT=INDEX")?;
    Ok((name.map(contexts::name).transpose()?, index))
}

fn read(report: &Value) -> Result<ApplyReport, ClientError> {
    tolerant::from_value(report).map_err(|error| ClientError::Decode {
        context: "cannot parse the server's apply report".to_owned(),
        why: error.to_string(),
    })
}

/// The changes in a report that the typed plan leaves out: those of kinds that only a newer server knows.
fn of_newer_kinds(report: &Value) -> Vec<&Value> {
    let is_known =
        |item: &Value| item["resource"]["kind"].as_str().and_then(Kind::from_noun).is_some();
    let items = report["plan"]["items"].as_array().into_iter().flatten();
    items.filter(|item| item["action"] != "unchanged" && !is_known(item)).collect()
}

pub(super) fn outcome(report: &ApplyReport, dry_run: bool, is_everywhere: bool) -> String {
    if report.plan.is_empty() {
        return format!("no changes: the configuration is up to date at index {}", report.index);
    }
    outcome_of_change(report, dry_run, is_everywhere)
}

fn outcome_of_change(report: &ApplyReport, dry_run: bool, is_everywhere: bool) -> String {
    let index = report.index;
    if dry_run || !report.applied {
        return format!("dry run: nothing was written; compared with index {index}");
    }
    let everywhere = if is_everywhere { ", active on all nodes" } else { "" };
    format!("applied as index {index}{everywhere}")
}
