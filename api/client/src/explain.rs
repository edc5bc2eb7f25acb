//! Why a request would get what it gets.

use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::gslb::{DnsExplainRequest, DnsExplanation};
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// Which addresses a resolver gets for a global name from the node that is asked, and why.
    ///
    /// # Errors
    /// Where there is no such global name (`not_found`), the node is a witness (`not_able`), or the call fails.
    pub async fn explain_dns(
        &self,
        name: &str,
        request: &DnsExplainRequest,
    ) -> Result<DnsExplanation, ClientError> {
        let request =
            Request::api(Method::POST, ["global-names", name, "explain"]).json(request)?;
        self.send(&request).await?.json()
    }

    /// What would become of a described request on the node that is asked, and why. Nothing is
    /// counted or used up by it.
    ///
    /// # Errors
    /// Where there is no such virtual server (`invalid`), the node does not serve it (`not_able`), or
    /// the call fails.
    pub async fn explain(&self, request: &ExplainRequest) -> Result<ExplainReport, ClientError> {
        let request = Request::api(Method::POST, ["explain"]).json(request)?;
        self.send(&request).await?.json()
    }
}
