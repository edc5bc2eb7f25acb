//! `script`: test runs, statistics and the shared table of scripts.

use ballast_model::script::{ScriptStatus, SharedWrite};
use clap::Subcommand;
use serde_json::Value;

use super::Context;
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::text::safe;

mod trial;

/// Test Lua scripts, and read and write their shared tables
#[derive(Debug, Subcommand)]
pub(crate) enum Script {
    /// Run a script against a sample request on a node, without any effect; fails if the script does
    Test(Box<trial::Trial>),
    /// List the entries of a script's shared table
    Entries {
        /// Script name
        script: String,
        /// Only keys that start with this
        #[arg(long, default_value = "")]
        prefix: String,
    },
    /// Set an entry of a script's shared table on all nodes
    Set {
        /// Script name
        script: String,
        /// Key
        key: String,
        /// A number, true, false or a string; use '"42"' for a string of digits
        #[arg(allow_negative_numbers = true)]
        value: String,
        /// Seconds until the entry expires
        #[arg(long)]
        ttl_s: Option<u32>,
    },
    /// Delete an entry of a script's shared table on all nodes
    Unset {
        /// Script name
        script: String,
        /// Key
        key: String,
    },
    /// Print the Luau type definitions of the script API, for editors
    Definitions,
}

impl Script {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let output = context.output;
        let (script, write) = match self {
            Self::Test(trial) => return trial.run(context).await,
            Self::Definitions => {
                return output.print(include_str!(
                    "../../../../node/features/scripts/engine/ballast.d.luau"
                ));
            }
            Self::Entries { script, prefix } => return entries(context, &script, &prefix).await,
            Self::Set { script, key, value, ttl_s } => {
                (script, SharedWrite::new(key, scalar(&value), ttl_s))
            }
            Self::Unset { script, key } => (script, SharedWrite::new(key, Value::Null, None)),
        };
        let report = context.client()?.write_shared(&script, &write).await?;
        if !report.pending_nodes.is_empty() {
            let nodes = report.pending_nodes.join(", ");
            note(&format!(
                "warning: not confirmed by {}; the other nodes will send it",
                safe(&nodes)
            ));
        }
        match output.is_json() {
            true => output.json(&report),
            false => output.print(&format!("done on {}", safe(&report.nodes.join(", ")))),
        }
    }
}

/// Anything that is not a JSON number, boolean or string is taken as text.
fn scalar(text: &str) -> Value {
    match serde_json::from_str(text) {
        Ok(value @ (Value::Bool(_) | Value::Number(_) | Value::String(_))) => value,
        _ => text.into(),
    }
}

async fn entries(context: &Context, script: &str, prefix: &str) -> Result<(), Failure> {
    let (list, output) = (context.client()?.shared_entries(script, prefix).await?, context.output);
    if list.has_more {
        note("more entries match; narrow the list with --prefix");
    }
    if output.is_json() {
        return output.json(&list);
    }
    let mut table = Table::new(&["KEY", "VALUE", "EXPIRES IN"]);
    for entry in list.entries {
        let left_s =
            entry.expires_at_ms.map(|at| at.saturating_sub(ballast_clock::now_ms()) / 1_000);
        let expiry = left_s.map_or_else(|| "never".to_owned(), |left_s| format!("{left_s} s"));
        table.row(vec![entry.key.into(), entry.value.to_string().into(), expiry.into()]);
    }
    output.print(&table.render(output.colours()))
}

/// The cost and errors in a script's `status`.
pub(super) fn render_status(status: &Value, colours: bool) -> String {
    let (mut table, mut errors) =
        (Table::new(&["NODE", "HANDLER", "CALLS", "MEAN"]), String::new());
    for node in status["nodes"].as_array().into_iter().flatten() {
        let name = node["node"].as_str().unwrap_or_default();
        let Ok(script) = serde_json::from_value::<ScriptStatus>(node["script"].clone()) else {
            continue;
        };
        for cost in script.handlers {
            let mean_us = cost.time_total_ns as f64 / cost.calls_total.max(1) as f64 / 1_000.0;
            let (calls, mean) = (cost.calls_total.to_string(), format!("{mean_us:.1} µs"));
            table.row(vec![name.into(), cost.handler.into(), calls.into(), mean.into()]);
        }
        if let Some(error) = script.last_error {
            let count: u64 = script.errors_total.values().sum();
            errors += &format!("\n{}: errors: {count}; last: {}", safe(name), safe(&error.message));
        }
    }
    format!("\n\n{}{errors}", table.render(colours))
}
