//! Change history, rollback and the audit trail.

use ballast_model::api::{ApplyReport, Page};
use ballast_model::history::{
    AuditEntry, AuditReport, ConfigDiff, HistoryDetail, HistoryEntry, RollbackRequest,
};
use http::Method;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

/// Selects entries of the history or the audit trail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryQuery {
    /// Approximate page size, 1 to 500. Default: 100.
    pub limit: Option<u32>,
    /// Where the page starts: the `next_cursor` of the previous page.
    pub cursor: Option<String>,
    /// Only entries by this user, `token/NAME` or `node/NAME`.
    pub actor: Option<String>,
    /// Only entries for this resource, such as `pools/web`.
    pub resource: Option<String>,
    /// Only entries since this time, in ms since the Unix epoch.
    pub since_ms: Option<u64>,
    /// Only entries up to this time, in ms since the Unix epoch.
    pub until_ms: Option<u64>,
}

impl HistoryQuery {
    fn pairs(&self) -> Vec<(&'static str, String)> {
        let mut pairs = Vec::new();
        pairs.extend(self.limit.map(|limit| ("limit", limit.to_string())));
        pairs.extend(self.cursor.clone().map(|cursor| ("cursor", cursor)));
        pairs.extend(self.actor.clone().map(|actor| ("actor", actor)));
        pairs.extend(self.resource.clone().map(|resource| ("resource", resource)));
        pairs.extend(self.since_ms.map(|at_ms| ("since_ms", at_ms.to_string())));
        pairs.extend(self.until_ms.map(|at_ms| ("until_ms", at_ms.to_string())));
        pairs
    }
}

impl Client {
    /// Lists configuration changes, newest first.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn history(&self, query: &HistoryQuery) -> Result<Page<HistoryEntry>, ClientError> {
        let request = Request::api(Method::GET, ["history"]).queries(query.pairs());
        self.send(&request).await?.json()
    }

    /// Returns the details of one change.
    ///
    /// # Errors
    /// Fails if the change does not exist (`not_found`) or is no longer kept (`history_gone`), or the request fails.
    pub async fn change(&self, index: u64) -> Result<HistoryDetail, ClientError> {
        let request = Request::api(Method::GET, ["history", &index.to_string()]);
        self.send(&request).await?.json()
    }

    /// Compares the configuration after change `from` with that after change `to`, or with the current one.
    ///
    /// # Errors
    /// Fails if the earlier configuration is no longer kept (`history_gone`), or the request fails.
    pub async fn diff(&self, from: u64, to: Option<u64>) -> Result<ConfigDiff, ClientError> {
        let mut request = Request::api(Method::GET, ["diff"]).query("from", from.to_string());
        if let Some(to) = to {
            request = request.query("to", to.to_string());
        }
        self.send(&request).await?.json()
    }

    /// Rolls the configuration back to its state after an earlier change. With `if_index`, it does so only if nothing
    /// has changed since that index, such as the index of a dry run.
    ///
    /// # Errors
    /// Fails if that state is no longer kept (`history_gone`), the configuration has changed
    /// (`configuration_changed`), or the request fails.
    pub async fn roll_back(
        &self,
        wanted: &RollbackRequest,
        if_index: Option<u64>,
        options: &WriteOptions,
    ) -> Result<Written<ApplyReport>, ClientError> {
        let mut request = Request::api(Method::POST, ["rollback"]).json(wanted)?;
        if let Some(index) = if_index {
            request = request.query("if_index", index.to_string());
        }
        self.send(&request.options(options)).await?.written()
    }

    /// Lists the audit trail of changes and refused requests, newest first.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn audit(&self, query: &HistoryQuery) -> Result<Page<AuditEntry>, ClientError> {
        let request = Request::api(Method::GET, ["audit"]).queries(query.pairs());
        self.send(&request).await?.json()
    }

    /// Verifies that the audit trail is intact and identical on every node.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn verify_audit(&self) -> Result<AuditReport, ClientError> {
        self.send(&Request::api(Method::GET, ["audit", "verify"])).await?.json()
    }
}
