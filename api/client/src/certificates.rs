//! Automatic (ACME) certificates.

use ballast_model::Kind;
use ballast_model::issuance::IssuanceReport;
use http::Method;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

impl Client {
    /// Returns the issuance status of a certificate.
    ///
    /// # Errors
    /// Fails if the certificate does not exist (`not_found`) or does not use ACME (`not_by_acme`), or the call fails.
    pub async fn issuance(&self, certificate: &str) -> Result<IssuanceReport, ClientError> {
        let path = [Kind::Certificate.plural(), certificate, "issuance"];
        self.send(&Request::api(Method::GET, path)).await?.json()
    }

    /// Requests an immediate renewal, regardless of when the certificate expires. Does not wait for the result.
    ///
    /// # Errors
    /// As for [`Client::issuance`].
    pub async fn renew_certificate(
        &self,
        certificate: &str,
    ) -> Result<Written<IssuanceReport>, ClientError> {
        let path = [Kind::Certificate.plural(), certificate, "renew"];
        let request = Request::api(Method::POST, path).options(&WriteOptions::new());
        self.send(&request).await?.written()
    }
}
