//! `audit`: lists actions and refused requests, and verifies the integrity of the audit trail.

use ballast_client::HistoryQuery;
use ballast_model::ResourceRef;
use ballast_model::history::{AuditEntry, AuditReport};
use clap::{Args, Subcommand};

use super::Context;
use super::history::{resource, what};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};
use crate::text::{safe, utc};
use crate::times;

/// Maximum number of entries to request per page.
const PAGE_MAX_COUNT: u32 = 500;

/// Show the audit trail of changes, sign-ins, downloads and refused requests, newest first
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Audit {
    #[command(subcommand)]
    command: Option<AuditCommand>,
    /// Show entries since this time: yesterday, 2h, 3d, 2026-12-01 or 2026-12-01T10:00:00Z (UTC)
    #[arg(long, value_name = "TIME", value_parser = times::past)]
    since: Option<u64>,
    /// Show entries up to this time, in the same format as --since
    #[arg(long, value_name = "TIME", value_parser = times::past)]
    until: Option<u64>,
    /// Filter by actor: a username, token/NAME or node/NAME
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Show only changes to this resource
    #[arg(long, value_name = "KIND/NAME", value_parser = resource)]
    resource: Option<ResourceRef>,
}

#[derive(Debug, Subcommand)]
enum AuditCommand {
    /// Verify that no entry was modified or removed, and that all nodes have the same audit trail
    Verify,
}

impl Audit {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        if let Some(AuditCommand::Verify) = self.command {
            let report = client.verify_audit().await?;
            if output.is_json() {
                output.json(&report)?;
            } else {
                output.print(&render_report(&report, output.colours()))?;
            }
            return if report.is_intact {
                Ok(())
            } else {
                Err(Failure::Unfinished("the audit trail failed verification".to_owned()))
            };
        }
        let mut query = HistoryQuery::default();
        query.limit = Some(PAGE_MAX_COUNT);
        query.actor = self.actor;
        query.resource = self.resource.map(|resource| resource.to_string());
        query.since_ms = self.since;
        query.until_ms = self.until;
        let mut entries = Vec::new();
        loop {
            let page = client.audit(&query).await?;
            entries.extend(page.items);
            match page.next_cursor {
                Some(cursor) => query.cursor = Some(cursor),
                None => break,
            }
        }
        if output.is_json() {
            output.json(&entries)
        } else {
            output.print(&render(&entries, output.colours()))
        }
    }
}

pub(super) fn render(entries: &[AuditEntry], colours: bool) -> String {
    let mut table = Table::new(&["INDEX", "TIME", "ACTOR", "FROM", "ACTION", "NOTE"]);
    for entry in entries {
        let done = match (&entry.refusal, &entry.access) {
            (Some(refusal), _) => {
                let times = repetitions(refusal.count);
                let text = format!("denied {}: {}{times}", refusal.request, refusal.code);
                Field::toned(text, Tone::Bad)
            }
            (None, Some(access)) => {
                let (role, node) = (access.role.as_str(), &access.node);
                let subject = format!("{} as {role} on {node}", entry.subject);
                (what(&entry.action, subject.trim_start(), &[], 0) + &repetitions(access.count))
                    .into()
            }
            (None, None) => {
                let changed = entry.changed.iter().map(|it| match it.operation.as_deref() {
                    Some("create") => format!("{} (created)", it.resource),
                    Some("delete") => format!("{} (deleted)", it.resource),
                    _ => it.resource.to_string(),
                });
                let changed: Vec<String> = changed.collect();
                what(&entry.action, &entry.subject, &changed, entry.changed_count).into()
            }
        };
        table.row(vec![
            entry.index.into(),
            utc(entry.at_ms).into(),
            entry.origin.actor.as_str().into(),
            entry.origin.source.as_str().into(),
            done,
            entry.note.as_deref().unwrap_or("").into(),
        ]);
    }
    table.render(colours)
}

fn repetitions(count: u64) -> String {
    if count == 1 { String::new() } else { format!(" ({count} times)") }
}

fn render_report(report: &AuditReport, colours: bool) -> String {
    let mut table = Table::new(&[
        "NODE",
        "LAST CHANGE",
        "CHANGES HASH",
        "LAST REFUSAL",
        "REFUSALS HASH",
        "ACCESSES HASH",
    ]);
    for node in &report.nodes {
        let name = node.node.as_str().into();
        table.row(match &node.heads {
            Some(heads) => vec![
                name,
                heads.index.into(),
                heads.sha256.as_str().into(),
                heads.refusals_index.into(),
                heads.refusals_sha256.as_str().into(),
                heads.accesses_sha256.as_deref().unwrap_or("").into(),
            ],
            None => vec![name, Field::toned("no response", Tone::Between)],
        });
    }
    let mut text = table.render(colours);
    text.push('\n');
    for fault in &report.faults {
        text.push_str(&format!("{}\n", Tone::Bad.paint(&safe(fault), colours)));
    }
    if report.is_intact {
        text.push_str("the audit trail is intact and identical on all responding nodes\n");
    }
    text
}
