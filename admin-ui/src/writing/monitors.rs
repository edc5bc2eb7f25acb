//! Trying a changed monitor on the pools that use it, before it is saved.

use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Kind};
use leptos::prelude::ReadUntracked;
use serde_json::{Value, json};

use super::Writer;
use crate::i18n::{self, say};

/// The most pools that a monitor is tried on. They are tried one after the other.
const POOL_MAX_COUNT: usize = 5;

impl Writer {
    /// A critical warning about the first pool in which every member fails the check of `monitor`.
    pub(crate) async fn try_monitor(self, monitor: &Value) -> Option<Diagnostic> {
        let users =
            self.live.index.read_untracked().used_by(Kind::Monitor, monitor["name"].as_str()?);
        let (client, sent) =
            (self.session.client(), json!({ "name": monitor["name"], "spec": monitor["spec"] }));
        for pool in users.iter().filter(|it| it.kind == Kind::Pool).take(POOL_MAX_COUNT) {
            // A test that cannot run says nothing about the members.
            let Ok(report) = client.test_monitor(&pool.name, &sent).await else { continue };
            let mut checks = report.nodes.values().flatten();
            let Some(first) = checks.clone().next().filter(|_| checks.all(|it| !it.passed)) else {
                continue;
            };
            let reason =
                first.diagnostic.as_deref().map_or_else(|| first.detail.clone(), i18n::sentence);
            let text = say!(
                "Every member of pool {pool} fails this check and would get no traffic. {reason}",
                pool = &pool.name,
                reason
            );
            let mut warning = Diagnostic::text_only(&text);
            warning.severity = Severity::Critical;
            return Some(warning);
        }
        None
    }
}
