//! `confirm` and `undo`: confirm or roll back changes that await confirmation.

use ballast_client::Client;
use clap::Args;

use super::{Context, print_written};
use crate::failure::Failure;
use crate::text::{safe, utc};
use crate::times;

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

/// Tells the user how to confirm a change before it is rolled back at `until_ms`.
pub(super) fn reminder(context: Option<&str>, change: Option<u64>, until_ms: u64) -> String {
    let change = change.map(|change| format!(" {change}")).unwrap_or_default();
    let option = context.map(|name| format!(" --context {name}")).unwrap_or_default();
    format!(
        "will be rolled back at {} unless you run: ballastctl confirm{change}{option}",
        utc(until_ms)
    )
}

/// Parses a duration such as `90s`, `5m` or `1h` into ms.
pub(super) fn duration_ms(text: &str) -> Result<u64, String> {
    let ms = times::duration_ms(text);
    ms.ok_or_else(|| "expected a duration such as 90s, 5m or 1h".to_owned())
}
