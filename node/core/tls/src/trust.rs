//! The certificates that a `ca_pem` setting trusts. `ballast-trust` verifies peers against them.

use std::sync::Arc;

use ballast_trust::TrustStore;
use rustls::client::WantsClientCert;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::VerifierBuilderError;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConfig, ConfigBuilder, Error};
use rustls_pki_types::CertificateRevocationListDer;

use crate::pem;
use crate::roots::{RootsError, SystemRoots};

/// Trusted CAs and pinned certificates.
#[derive(Clone, Debug)]
pub struct Trusted(TrustStore);

impl Trusted {
    /// Those in `ca_pem`; where that is absent, those that the operating system trusts. Then files are read.
    ///
    /// # Errors
    /// They can't be read, or there are none.
    pub fn load(ca_pem: Option<&str>, system: &mut SystemRoots) -> Result<Self, RootsError> {
        let Some(text) = ca_pem else { return system.load().map(Self) };
        let certificates = pem::certificates(text).map_err(|error| RootsError(error.message()))?;
        TrustStore::new(certificates).map(Self).map_err(RootsError::from)
    }

    /// Verifies servers.
    pub fn server_verifier(self, provider: &CryptoProvider) -> Arc<dyn ServerCertVerifier> {
        self.0.server_verifier(provider)
    }

    /// Starts the configuration of a TLS client that trusts these servers, with the default versions and cipher suites.
    ///
    /// # Errors
    /// The cryptographic provider does not support those versions.
    pub fn client_builder(self) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier = self.server_verifier(&provider);
        ballast_trust::client_builder(provider, rustls::DEFAULT_VERSIONS, verifier)
    }

    /// Verifies the chains of servers, but not their names.
    pub fn chain_verifier(self, provider: &CryptoProvider) -> Arc<dyn ServerCertVerifier> {
        self.0.chain_verifier(provider)
    }

    /// Verifies clients. Those without a certificate are accepted unless `is_required`.
    ///
    /// # Errors
    /// A CRL can't be parsed.
    pub fn client_verifier(
        self,
        provider: &Arc<CryptoProvider>,
        crls: &[CertificateRevocationListDer<'static>],
        is_required: bool,
    ) -> Result<Arc<dyn ClientCertVerifier>, VerifierBuilderError> {
        self.0.client_verifier(provider, crls, is_required)
    }
}

#[cfg(test)]
mod tests;
