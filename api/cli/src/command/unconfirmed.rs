//! `confirm` and `undo`: confirm or roll back changes that await confirmation.

use std::time::Duration;

use ballast_client::{Client, ClientError};
use ballast_model::Diagnostic;
use clap::Args;

use super::{Context, print_written};
use crate::failure::Failure;
use crate::output::note;
use crate::text::{safe, utc};
use crate::times;

const RETRY_MAX_COUNT: u32 = 30;

/// Confirm a change made with --confirm-within, so that it is not rolled back
#[derive(Debug, Args)]
pub(crate) struct Confirm {
    /// Index of the change; required if several changes await confirmation
    #[arg(value_name = "INDEX")]
    pub(super) change: Option<u64>,
}

/// Roll back an unconfirmed change made with --confirm-within
#[derive(Debug, Args)]
pub(crate) struct Undo {
    /// Index of the change; required if several changes await confirmation
    #[arg(value_name = "INDEX")]
    pub(super) change: Option<u64>,
}

impl Confirm {
    pub(crate) async fn run(&self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let change = waiting(&client, self.change).await?;
        let written = client.confirm(change).await?;
        print_written(context.output, &written, &format!("confirmed change {change}"))
    }
}

impl Undo {
    pub(crate) async fn run(&self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let change = waiting(&client, self.change).await?;
        let written = client.undo(change).await?;
        let names = |list: &[ballast_model::ResourceRef]| {
            list.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        let mut sentence = format!("rolled back change {change}");
        if !written.value.overwritten.is_empty() {
            let overwritten = names(&written.value.overwritten);
            sentence.push_str(&format!("; also reverted later changes to {overwritten}"));
        }
        if !written.value.left.is_empty() {
            let left = names(&written.value.left);
            sentence.push_str(&format!("; kept resources that are still in use: {left}"));
        }
        if !written.value.kept.is_empty() {
            let kept = names(&written.value.kept);
            sentence.push_str(&format!(
                "; kept what other users or a rollout have since changed in {kept}"
            ));
        }
        print_written(context.output, &written, &sentence)
    }
}

/// Returns the change that the user named, or else the only change that awaits confirmation.
async fn waiting(client: &Client, named: Option<u64>) -> Result<u64, Failure> {
    if let Some(change) = named {
        return Ok(change);
    }
    let changes = client.unconfirmed().await?;
    match changes.as_slice() {
        [] => Err(Failure::Unfinished("no changes are awaiting confirmation".to_owned())),
        [only] => Ok(only.change),
        several => {
            let shown = |it: &ballast_model::api::UnconfirmedChange| {
                format!("{} by {}", it.change, safe(&it.actor))
            };
            let several: Vec<_> = several.iter().map(shown).collect();
            let several = several.join(", ");
            Err(Failure::Unfinished(format!(
                "several changes are awaiting confirmation; specify one of: {several}"
            )))
        }
    }
}

/// Repeats a request while the cluster is unavailable, so that a long wait outlasts a failover or a leader change.
pub(super) async fn with_retries<T>(
    request: impl AsyncFn() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    for _ in 0..RETRY_MAX_COUNT {
        match request().await {
            Err(error) if error.status().is_none_or(|it| it >= 500) => {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            other => return other,
        }
    }
    request().await
}

/// Waits until a change is no longer pending. Fails if it was rolled back.
pub(super) async fn await_check(client: &Client, change: u64) -> Result<(), Failure> {
    let mut turn_count = 0;
    let pending = async || client.unconfirmed().await;
    let is_about = |it: &Diagnostic, code: &str| {
        it.code == code && it.parameters.get("change") == Some(&change.into())
    };
    while let Some(waiting) =
        with_retries(&pending).await?.into_iter().find(|it| it.change == change)
    {
        if waiting.left_ms == 0 {
            let problems = with_retries(async || client.status().await).await?.diagnostics;
            if let Some(problem) = problems.iter().find(|it| is_about(it, "change_not_undone")) {
                return Err(Failure::Unfinished(safe(&problem.message).to_string()));
            }
        }
        if turn_count % 15 == 0 {
            note(&format!("checking the traffic; at most {} s left", waiting.left_ms / 1_000));
        }
        turn_count += 1;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    // It is no longer pending, so this changes nothing. The refusal says how it has ended.
    match with_retries(async || client.confirm(change).await).await {
        Err(ClientError::Problem(problem)) if problem.code == "change_undone" => {
            let problems = with_retries(async || client.status().await).await?.diagnostics;
            let is_evidence = |it: &&Diagnostic| is_about(it, "change_failed_check");
            let evidence =
                problems.iter().find(is_evidence).map_or(&problem.detail, |it| &it.message);
            Err(Failure::Unfinished(format!("rolled back: {}", safe(evidence))))
        }
        Err(ClientError::Problem(problem)) if problem.code == "not_waiting" => {
            note(&format!("change {change} is confirmed"));
            Ok(())
        }
        other => Ok(other.map(drop)?),
    }
}

/// Tells the user how to confirm a change before it is rolled back at `until_ms`.
pub(super) fn reminder(
    context: Option<&str>,
    change: Option<u64>,
    until_ms: u64,
    auto_confirm: bool,
) -> String {
    let change = change.map(|change| format!(" {change}")).unwrap_or_default();
    let option = context.map(|name| format!(" --context {name}")).unwrap_or_default();
    let check = if auto_confirm { "its traffic stays healthy or " } else { "" };
    format!(
        "will be rolled back at {} unless {check}you run: ballastctl confirm{change}{option}",
        utc(until_ms)
    )
}

/// Parses a duration such as `90s`, `5m` or `1h` into ms.
pub(super) fn duration_ms(text: &str) -> Result<u64, String> {
    let ms = times::duration_ms(text);
    ms.ok_or_else(|| "expected a duration such as 90s, 5m or 1h".to_owned())
}
