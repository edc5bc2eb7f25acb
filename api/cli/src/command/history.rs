//! `history`, `diff`, `rollback`: inspect and roll back configuration changes.

use ballast_client::HistoryQuery;
use ballast_clock::now_ms;
use ballast_model::history::{HistoryEntry, RollbackRequest};
use ballast_model::{Plan, ResourceRef};
use clap::Args;

use super::apply::outcome;
use super::unconfirmed::{duration_ms, reminder};
use super::{Context, carried_out, kind, write_options};
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::text::{safe, utc};
use crate::{plan, prompt, times};

/// Maximum number of resources to show per change.
const SHOWN_MAX_COUNT: usize = 3;

/// Show the change history with authors and notes, newest first
#[derive(Debug, Args)]
pub(crate) struct History {
    /// Show the details of the change with this index
    #[arg(conflicts_with_all = ["resource", "since", "actor"])]
    index: Option<u64>,
    /// Show only changes to this resource
    #[arg(long, value_name = "KIND/NAME", value_parser = resource)]
    resource: Option<ResourceRef>,
    /// Show changes since this time: yesterday, 2h, 3d, 2026-12-01 or 2026-12-01T10:00:00Z (UTC)
    #[arg(long, value_name = "TIME", value_parser = times::past)]
    since: Option<u64>,
    /// Filter by actor: a username, token/NAME or node/NAME
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Maximum number of changes to show, up to 500
    #[arg(long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = super::between(1_u32, 500))]
    limit: u32,
}

/// Compare the configuration at two points in the history
#[derive(Debug, Args)]
pub(crate) struct Diff {
    /// Index of the earlier change
    from: u64,
    /// Index of the later change [default: the current configuration]
    to: Option<u64>,
}

/// Roll back to the configuration as it was after an earlier change; recorded as a new change
#[derive(Debug, Args)]
pub(crate) struct Rollback {
    /// Index of the change to roll back to, as shown by `history`
    #[arg(long, value_name = "INDEX")]
    to: u64,
    /// Roll back only this resource; can be repeated
    #[arg(long, value_name = "KIND/NAME", value_parser = resource)]
    resource: Vec<ResourceRef>,
    /// Show the changes without applying them
    #[arg(long)]
    dry_run: bool,
    /// Roll back automatically unless `ballastctl confirm` is run within this duration, such as 5m
    #[arg(long, value_name = "TIME", value_parser = duration_ms, conflicts_with = "dry_run")]
    confirm_within: Option<u64>,
    /// With --confirm-within: confirm the change if its traffic stays healthy, and roll it back early if not. --wait then waits for the result
    #[arg(long, requires = "confirm_within")]
    auto_confirm: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

/// Parses a resource reference such as `pool/web`.
pub(super) fn resource(text: &str) -> Result<ResourceRef, String> {
    match text.split_once('/') {
        Some((noun, name)) if !name.is_empty() => {
            Ok(ResourceRef { kind: kind(noun)?, name: name.to_owned() })
        }
        _ => Err("expected KIND/NAME, such as pool/web".to_owned()),
    }
}

/// Points to the history when an index is not in it.
pub(super) fn advised(failure: Failure) -> Failure {
    failure.with_hint("not_found", "run `ballastctl history` to list the changes and their indexes")
}

impl History {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        if let Some(index) = self.index {
            let detail = client.change(index).await?;
            if output.is_json() {
                return output.json(&detail);
            }
            let plan = Plan { index, items: detail.items, ..Plan::default() };
            let changed = plan::render(&plan, output.colours());
            return output.print(&format!("{}{changed}", heading(&detail.entry)));
        }
        let mut query = HistoryQuery::default();
        query.limit = Some(self.limit);
        query.actor = self.actor;
        query.resource = self.resource.map(|resource| resource.to_string());
        query.since_ms = self.since;
        let page = client.history(&query).await?;
        if output.is_json() {
            return output.json(&page);
        }
        output.print(&render(&page.items, output.colours()))?;
        if page.items.len() < page.total {
            note(&format!(
                "showing {} of {} changes; raise --limit to see more",
                page.items.len(),
                page.total
            ));
        }
        Ok(())
    }
}

fn heading(entry: &HistoryEntry) -> String {
    let (at, actor) = (utc(entry.at_ms), safe(&entry.origin.actor));
    let mut text = format!("{} by {actor} at {at}", entry.index);
    if !entry.origin.source.is_empty() {
        text.push_str(&format!(" from {}", safe(&entry.origin.source)));
    }
    if let Some(why) = &entry.note {
        text.push_str(&format!(": {}", safe(why)));
    }
    let changed: Vec<String> = entry.changed.iter().map(ToString::to_string).collect();
    let done = what(&entry.action, &entry.subject, &changed, entry.changed_count);
    format!("{text}\n{}\n", safe(&done))
}

pub(super) fn render(entries: &[HistoryEntry], colours: bool) -> String {
    let mut table = Table::new(&["INDEX", "TIME", "ACTOR", "CHANGE", "NOTE"]);
    for entry in entries {
        let changed: Vec<String> = entry.changed.iter().map(ToString::to_string).collect();
        table.row(vec![
            entry.index.into(),
            utc(entry.at_ms).into(),
            entry.origin.actor.as_str().into(),
            what(&entry.action, &entry.subject, &changed, entry.changed_count).into(),
            entry.note.as_deref().unwrap_or("").into(),
        ]);
    }
    table.render(colours)
}

/// Summarizes an action in a few words.
pub(super) fn what(action: &str, subject: &str, changed: &[String], count: usize) -> String {
    if action == "require_second_factor" && matches!(subject, "" | "off") {
        return "stop requiring 2FA".to_owned();
    }
    let mut text = match action {
        "go_on_alone" => "continued alone".to_owned(),
        "edit_until_confirmed" => "edit (confirmation required)".to_owned(),
        other => other.replace('_', " "),
    };
    if !subject.is_empty() {
        return format!("{text} {subject}");
    }
    let shown = &changed[..changed.len().min(SHOWN_MAX_COUNT)];
    if !shown.is_empty() {
        text.push_str(&format!(" {}", shown.join(", ")));
    }
    if count > shown.len() {
        text.push_str(&format!(" and {} more", count - shown.len()));
    }
    text
}

impl Diff {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let diff = client.diff(self.from, self.to).await?;
        if output.is_json() {
            return output.json(&diff);
        }
        if diff.items.is_empty() {
            return output.print(&format!(
                "no differences between index {} and index {}",
                diff.from, diff.to
            ));
        }
        let plan = Plan { index: diff.to, items: diff.items, ..Plan::default() };
        output.print(&plan::render(&plan, output.colours()))
    }
}

impl Rollback {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        if let Some(other) = self.resource.iter().find(|it| !it.kind.is_declarable()) {
            return Err(Failure::Usage(format!(
                "cannot roll back {other}: its kind is not managed by configuration \
                files"
            )));
        }
        let wanted = RollbackRequest { to: self.to, resources: self.resource, note: None };
        let mut options = write_options(self.wait);
        let mut if_index = None;
        if !self.dry_run && !self.yes {
            let preview = client.roll_back(&wanted, None, &options.clone().dry_run()).await?.value;
            if !preview.plan.is_empty() {
                note(&plan::render(&preview.plan, output.colours()));
                let is_agreed = prompt::is_interactive()
                    && prompt::confirm("Roll back? This is recorded as a new change.")?;
                if !is_agreed {
                    let why = "not confirmed, so nothing was changed; confirm at the prompt or pass --yes";
                    return Err(Failure::Usage(why.to_owned()));
                }
            }
            // The confirmation covers only the plan that was shown, not changes made since.
            if_index = Some(preview.plan.index);
        }
        (options.dry_run, options.auto_confirm) = (self.dry_run, self.auto_confirm);
        let until_ms = self.confirm_within.map(|within_ms| now_ms().saturating_add(within_ms));
        let written = match self.confirm_within {
            None => client.roll_back(&wanted, if_index, &options).await?,
            Some(within_ms) => {
                client.roll_back_provisionally(&wanted, if_index, &options, within_ms).await?
            }
        };
        let report = &written.value;
        if output.is_json() {
            output.json(&serde_json::json!({
                "applied": report.applied,
                "index": report.index,
                "plan": report.plan,
                "not_applied": written.not_applied,
            }))?;
        } else {
            let text = plan::render(&report.plan, output.colours());
            let is_everywhere = self.wait && written.not_applied.is_empty();
            output.print(&format!("{text}{}", outcome(report, self.dry_run, is_everywhere)))?;
            if let Some(until_ms) = until_ms.filter(|_| report.applied) {
                output.print(&reminder(
                    context.name(),
                    Some(report.index),
                    until_ms,
                    self.auto_confirm,
                ))?;
            }
        }
        if self.auto_confirm && self.wait && report.applied && written.not_applied.is_empty() {
            return super::unconfirmed::await_check(&client, report.index).await;
        }
        carried_out(&written.not_applied)
    }
}
