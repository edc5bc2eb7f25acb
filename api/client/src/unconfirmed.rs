//! Changes that await confirmation.

use ballast_model::api::{ApplyReport, UnconfirmedChange};
use ballast_model::history::RollbackRequest;
use ballast_model::{Kind, UndoneChange};
use http::Method;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

impl Client {
    /// Lists the changes that await confirmation, oldest first.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn unconfirmed(&self) -> Result<Vec<UnconfirmedChange>, ClientError> {
        self.send(&Request::api(Method::GET, ["unconfirmed"])).await?.json()
    }

    /// Confirms a change, so that it is not rolled back.
    ///
    /// # Errors
    /// Fails if the change does not await confirmation (`not_waiting`) or was rolled back (`change_undone`), or the
    /// request fails.
    pub async fn confirm(&self, change: u64) -> Result<Written<()>, ClientError> {
        let change = change.to_string();
        let request = Request::api(Method::POST, ["unconfirmed", &change, "confirm"]);
        let request = request.options(&WriteOptions::new());
        Ok(self.send(&request).await?.written_as(()))
    }

    /// Immediately rolls back a change that awaits confirmation.
    ///
    /// # Errors
    /// Fails if the change does not await confirmation (`not_waiting`), was already rolled back (`change_undone`) or
    /// cannot be rolled back, or the request fails.
    pub async fn undo(&self, change: u64) -> Result<Written<UndoneChange>, ClientError> {
        let change = change.to_string();
        let request = Request::api(Method::POST, ["unconfirmed", &change, "undo"]);
        self.send(&request.options(&WriteOptions::new())).await?.written()
    }

    /// Deletes a resource. It is restored unless the deletion is confirmed in time.
    ///
    /// # Errors
    /// As for [`Client::delete`], and `change_waits` if another change to the resource awaits confirmation.
    pub async fn delete_provisionally(
        &self,
        kind: Kind,
        name: &str,
        options: &WriteOptions,
        confirm_within_ms: u64,
    ) -> Result<Written<()>, ClientError> {
        let request = Request::api(Method::DELETE, [kind.plural(), name]).options(options);
        let request = request.query("confirm_within_ms", confirm_within_ms.to_string());
        Ok(self.send(&request).await?.written_as(()))
    }

    /// Rolls the configuration back to its state after a change. The rollback is reverted unless confirmed in time.
    ///
    /// # Errors
    /// As for [`Client::roll_back`], and `change_waits` if another change to a resource awaits confirmation.
    pub async fn roll_back_provisionally(
        &self,
        wanted: &RollbackRequest,
        if_index: Option<u64>,
        options: &WriteOptions,
        confirm_within_ms: u64,
    ) -> Result<Written<ApplyReport>, ClientError> {
        let request = Request::api(Method::POST, ["rollback"]).json(wanted)?.options(options);
        let mut request = request.query("confirm_within_ms", confirm_within_ms.to_string());
        if let Some(index) = if_index {
            request = request.query("if_index", index.to_string());
        }
        self.send(&request).await?.written()
    }
}
