//! `confirm` and `undo` at several contexts, where some may have no pending change.
//!
//! Invariant: `confirm` succeeds without a pending change only if the history shows no rollback that is still in effect.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ballast_client::HistoryQuery;
use ballast_clock::now_ms;
use ballast_model::history::HistoryEntry;
use serde_json::json;

use crate::command::Context;
use crate::command::unconfirmed::{Confirm, Undo};
use crate::failure::Failure;
use crate::text::{safe, utc};

/// How far back to look for a rollback if the apply ran on another machine. The status reports one for as long.
const ROLLBACK_AGE_MAX_MS: u64 = 24 * 60 * 60 * 1_000;

/// The file beside a context's `settings` that has the index before its last apply.
pub(in crate::command) fn record_path(settings: &Path) -> PathBuf {
    settings.with_extension("applied")
}

/// Records a successful apply, which makes rollbacks up to `index` irrelevant. The cluster cannot tell, because an apply
/// that changes nothing is not in its history.
pub(super) fn record_apply(context: &Context, cluster: &str, index: u64) {
    if let Some(path) = &context.environment.settings_path {
        // Without the file, `confirm` considers all recent rollbacks.
        let _written = std::fs::write(record_path(path), format!("{cluster} {index}"));
    }
}

pub(super) async fn confirm(
    command: &Confirm,
    context: &Context,
    cluster: &str,
) -> Result<(), Failure> {
    if !context.client()?.unconfirmed().await?.is_empty() {
        return command.run(context).await;
    }
    check_no_rollback(context, last_apply(context, cluster)).await?;
    print_unchanged(context)
}

/// Without a pending change, it succeeds only if nothing is left of the last apply.
pub(super) async fn undo(command: &Undo, context: &Context, cluster: &str) -> Result<(), Failure> {
    if let Some(index) = last_apply(context, cluster)
        && context.client()?.unconfirmed().await?.is_empty()
    {
        let entries = history(context, Some(index)).await?;
        if !entries
            .iter()
            .any(|it| is_by_operator(it) && matches!(it.action.as_str(), "edit" | "confirm"))
        {
            return print_unchanged(context);
        }
    }
    command.run(context).await
}

fn last_apply(context: &Context, cluster: &str) -> Option<u64> {
    let text =
        std::fs::read_to_string(record_path(context.environment.settings_path.as_ref()?)).ok()?;
    text.strip_prefix(cluster)?.strip_prefix(' ')?.parse().ok()
}

async fn check_no_rollback(context: &Context, after: Option<u64>) -> Result<(), Failure> {
    let mut edited_later = BTreeSet::new();
    for entry in history(context, after).await? {
        if entry.action.starts_with("edit") && is_by_operator(&entry) {
            edited_later.extend(entry.changed);
        } else if entry.action == "undo"
            && !entry.changed.iter().all(|it| edited_later.contains(it))
        {
            let why = format!(
                "change {} was rolled back at {}; apply it again",
                safe(&entry.subject),
                utc(entry.at_ms)
            );
            return Err(Failure::Wait { code: "change_undone", why });
        }
    }
    Ok(())
}

/// The changes after an index, or else the recent ones, newest first.
async fn history(context: &Context, after: Option<u64>) -> Result<Vec<HistoryEntry>, Failure> {
    let (client, mut query, mut entries) = (context.client()?, HistoryQuery::default(), Vec::new());
    query.since_ms = after.is_none().then(|| now_ms().saturating_sub(ROLLBACK_AGE_MAX_MS));
    let is_wanted = |entry: &HistoryEntry| Some(entry.index) > after;
    loop {
        let page = client.history(&query).await?;
        query.cursor = page.next_cursor.filter(|_| page.items.last().is_some_and(is_wanted));
        entries.extend(page.items.into_iter().filter(is_wanted));
        if query.cursor.is_none() {
            return Ok(entries);
        }
    }
}

fn is_by_operator(entry: &HistoryEntry) -> bool {
    !entry.origin.actor.starts_with("node/")
}

fn print_unchanged(context: &Context) -> Result<(), Failure> {
    match context.output.is_json() {
        true => context.output.json(&json!({ "changed": false })),
        false => context.output.print("no changes are awaiting confirmation"),
    }
}
