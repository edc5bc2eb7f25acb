//! Notifiers.

use ballast_model::Kind;
use ballast_model::notifier::NotifierTestReport;
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// Sends a test notification. The report says whether the receiver accepted it.
    ///
    /// # Errors
    /// Fails if the notifier does not exist, or the request fails.
    pub async fn test_notifier(&self, name: &str) -> Result<NotifierTestReport, ClientError> {
        self.send(&Request::api(Method::POST, [Kind::Notifier.plural(), name, "test"]))
            .await?
            .json()
    }
}
