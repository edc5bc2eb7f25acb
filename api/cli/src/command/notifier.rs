//! `notifier`: tests notifiers, and renders them for `get`.

use std::fmt::Write;

use ballast_client::tolerant;
use ballast_model::incident::ActionType;
use ballast_model::notifier::NotifierStatus;
use ballast_model::{Kind, NotifierSpec};
use clap::{Args, Subcommand};
use serde_json::Value;

use super::incident::Deadline;
use super::{Context, print_written};
use crate::failure::Failure;
use crate::output::Field;
use crate::text::{safe, utc};

/// The headings of [`row`].
pub(super) const HEADINGS: &[&str] = &["TYPE", "MIN SEVERITY", "EVENTS", "SCOPE", "STATE"];

/// Test and silence notifiers, which send problems by email or webhook
#[derive(Debug, Subcommand)]
pub(crate) enum Notifier {
    Test(Test),
    /// Stop sending for a while; works without a quorum
    Silence {
        /// Notifier name
        name: String,
        #[command(flatten)]
        deadline: Deadline,
    },
    /// Send again, starting with the problems that remain
    Unsilence {
        /// Notifier name
        name: String,
    },
}

/// Send a test notification, and show the receiver's error if it fails
#[derive(Debug, Args)]
pub(crate) struct Test {
    /// Notifier name
    name: String,
}

impl Notifier {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (name, action, deadline) = match self {
            Self::Test(test) => return test.run(context).await,
            Self::Silence { name, deadline } => (name, Some(ActionType::Silence), deadline),
            Self::Unsilence { name } => (name, None, Deadline::default()),
        };
        let written = deadline.set(context, (Kind::Notifier, &name), action, true).await?;
        let state = if action.is_some() { "silenced" } else { "no longer silenced" };
        print_written(
            context.output,
            &written,
            &format!("notifier {name}: {state}{}", deadline.until()),
        )
    }
}

impl Test {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let name = self.name;
        let report = context.client()?.test_notifier(&name).await?;
        let (name, node) = (safe(&name), safe(&report.node));
        if context.output.is_json() {
            context.output.json(&report)?;
        } else if report.ok {
            context
                .output
                .print(&format!("notifier {name}: node {node} sent a test notification"))?;
        }
        match &report.error {
            None => Ok(()),
            Some(error) => Err(Failure::Unfinished(format!(
                "notifier {name}: node {node} could not send the test notification: {}",
                safe(&error.message)
            ))),
        }
    }
}

pub(super) fn row(spec: &NotifierSpec) -> Vec<Field> {
    let or_all = |text: String| if text.is_empty() { "all".to_owned() } else { text };
    let events: Vec<_> = spec.events.iter().map(|it| it.as_str()).collect();
    vec![
        spec.type_name().into(),
        spec.min_severity.as_str().into(),
        or_all(events.join(",")).into(),
        or_all(spec.scope.to_string()).into(),
        match (spec.enabled, spec.silenced) {
            (false, _) => "disabled".into(),
            (true, true) => "silenced".into(),
            (true, false) => "enabled".into(),
        },
    ]
}

/// The delivery state, as reported by the node that sends.
pub(super) fn render_status(status: &Value) -> String {
    let mut text = String::new();
    for node in status["nodes"].as_array().into_iter().flatten() {
        let Ok(state) = tolerant::from_value::<NotifierStatus>(&node["delivery"]) else { continue };
        let name = safe(node["node"].as_str().unwrap_or_default());
        let silenced = if state.silenced { " (silenced)" } else { "" };
        let last = state.last_success_at_ms.map_or_else(|| "none".to_owned(), utc);
        let _infallible = write!(
            text,
            "\n\nsending node   {name}{silenced}\nopen problems  {}\npending        {}\nlast delivery  {last}",
            state.open_count, state.pending_count
        );
        if state.dropped_count > 0 {
            let _infallible = write!(text, "\ndropped        {}", state.dropped_count);
        }
        if let Some(error) = state.last_error {
            let (at, node, error) = (utc(error.at_ms), safe(&error.node), safe(&error.message));
            let _infallible = write!(text, "\nlast error     {at} on {node}: {error}");
        }
    }
    text
}
