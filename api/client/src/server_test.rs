//! Sends test requests to virtual servers.

use ballast_model::Kind;
use ballast_model::server_test::{ServerTestReport, ServerTestRequest};
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// Makes the responding node send a request to a virtual server as a client would, and returns the result.
    ///
    /// # Errors
    /// Fails if the virtual server does not exist (`not_found`) or serves no requests (`not_able`), or the call fails.
    pub async fn test_virtual_server(
        &self,
        name: &str,
        request: &ServerTestRequest,
    ) -> Result<ServerTestReport, ClientError> {
        let path = [Kind::VirtualServer.plural(), name, "test"];
        self.send(&Request::api(Method::POST, path).json(request)?).await?.json()
    }
}
