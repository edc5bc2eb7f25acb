//! What the commands that start and end incident actions share, and their table in `status`.

use ballast_client::{ActionOptions, Written};
use ballast_clock::now_ms;
use ballast_model::Kind;
use ballast_model::incident::ActionType;
use ballast_model::status::ClusterStatus;
use clap::Args;
use serde_json::Value;

use super::unconfirmed::duration_ms;
use super::{Context, write_options};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};
use crate::text::utc;

// The deadline of an action. This is not a doc comment, because clap would show it as the command's help.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Deadline {
    /// End it after this duration, such as 90s, 5m, 1h or 7d [default: never]
    #[arg(long = "for", value_name = "TIME", value_parser = duration_ms)]
    pub(super) for_ms: Option<u64>,
}

impl Deadline {
    pub(super) fn options(self, wait: bool) -> ActionOptions {
        let mut options = ActionOptions::default();
        options.duration_s = self.for_ms.map(|ms| ms.div_ceil(1_000));
        options.write = write_options(wait);
        options
    }

    /// ` until TIME`, or nothing.
    pub(super) fn until(self) -> String {
        let until_ms = self.for_ms.map(|ms| now_ms().saturating_add(ms));
        until_ms.map(|at_ms| format!(" until {}", utc(at_ms))).unwrap_or_default()
    }

    /// Starts `action` with this deadline or, without one, ends the resource's action.
    pub(super) async fn set(
        self,
        context: &Context,
        (kind, name): (Kind, &str),
        action: Option<ActionType>,
        wait: bool,
    ) -> Result<Written<Value>, Failure> {
        Ok(context.client()?.set_action(kind, name, action, &self.options(wait)).await?)
    }
}

/// The incident actions in effect.
pub(super) fn table(status: &ClusterStatus) -> Table {
    let mut table = Table::new(&["ACTION", "RESOURCE", "BY", "SINCE", "UNTIL", "REASON"]);
    for action in &status.actions {
        // A region can be an allow list or a list of proxies, so the API's name "block" would mislead.
        let text = action
            .network
            .map_or_else(|| action.action.as_str().to_owned(), |it| format!("add {it}"));
        table.row(vec![
            Field::toned(text, Tone::Between),
            action.resource.to_string().into(),
            action.actor.as_deref().unwrap_or("(configuration)").into(),
            action.since_ms.map(utc).unwrap_or_default().into(),
            action.until_ms.map(utc).unwrap_or_default().into(),
            action.note.as_deref().unwrap_or_default().into(),
        ]);
    }
    let more_count = status.action_count.saturating_sub(status.actions.len());
    if more_count > 0 {
        let mut row: Vec<Field> = vec![format!("and {more_count} more").into()];
        row.extend((0..5).map(|_| Field::from("")));
        table.row(row);
    }
    table
}
