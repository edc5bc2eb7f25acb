//! The conversion of host rules into sites.

use ballast_model::Kind;
use ballast_model::plan::SiteConversion;
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// The declaration that replaces a virtual server's host rules with sites. Nothing changes until it is applied.
    ///
    /// # Errors
    /// There is no such virtual server (`not_found`), or the call fails.
    pub async fn convert_to_sites(
        &self,
        virtual_server: &str,
    ) -> Result<SiteConversion, ClientError> {
        let path = [Kind::VirtualServer.plural(), virtual_server, "conversion"];
        self.send(&Request::api(Method::GET, path)).await?.json()
    }
}
