//! Trying health checks on their members before they take effect.

use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Kind};
use leptos::prelude::ReadUntracked;
use serde_json::{Value, json};

use super::Writer;
use crate::i18n::{self, say};

/// The most pools that a monitor is tried on. They are tried one after the other.
const POOL_MAX_COUNT: usize = 5;

impl Writer {
    /// A critical warning if all members of a pool would fail a check once `document` replaces `stored`. That is either a
    /// monitor that has changed, or a pool that gains monitors.
    pub(crate) async fn try_checks(
        self,
        kind: Kind,
        stored: &Value,
        document: &Value,
    ) -> Option<Diagnostic> {
        let name = document["name"].as_str().filter(|_| stored["spec"] != document["spec"])?;
        if kind == Kind::Monitor {
            let users = self.live.index.read_untracked().used_by(Kind::Monitor, name);
            for pool in users.iter().filter(|it| it.kind == Kind::Pool).take(POOL_MAX_COUNT) {
                if let Some(warning) = self.try_monitor(&pool.name, document).await {
                    return Some(warning);
                }
            }
        } else if kind == Kind::Pool {
            let had = stored["spec"]["monitors"].as_array().cloned().unwrap_or_default();
            for added in
                document["spec"]["monitors"].as_array()?.iter().filter(|it| !had.contains(it))
            {
                let monitor =
                    self.session.client().get_value(Kind::Monitor, added.as_str()?).await.ok()?;
                if let Some(warning) = self.try_monitor(name, &monitor).await {
                    return Some(warning);
                }
            }
        }
        None
    }

    /// A test that cannot run gives no warning, because it says nothing about the members.
    async fn try_monitor(self, pool: &str, monitor: &Value) -> Option<Diagnostic> {
        let sent = json!({ "name": monitor["name"], "spec": monitor["spec"] });
        let report = self.session.client().test_monitor(pool, &sent).await.ok()?;
        let mut checks = report.nodes.values().flatten();
        let first = checks.clone().next().filter(|_| checks.all(|it| !it.passed))?;
        let reason =
            first.diagnostic.as_deref().map_or_else(|| first.detail.clone(), i18n::sentence);
        let text = say!(
            "Every member of pool {pool} fails this check and would get no traffic. {reason}",
            pool,
            reason
        );
        let mut warning = Diagnostic::text_only(&text);
        warning.severity = Severity::Critical;
        Some(warning)
    }
}
