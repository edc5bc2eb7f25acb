//! Verifies servers.
//!
//! Invariant: whichever check a caller chooses for the chain, the server must prove that it has the leaf's key. The only
//! exception is a short RSA key when nothing is verified at all.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    WantsClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme, SupportedProtocolVersion,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::legacy;
use crate::store::{TrustStore, add_if_ca, check_validity, parse};

/// The certificates that a server presents in a handshake.
#[derive(Debug)]
pub struct ServerChain<'a> {
    /// The server's own certificate.
    pub leaf: &'a CertificateDer<'a>,
    /// The other certificates that it sent.
    pub intermediates: &'a [CertificateDer<'a>],
    requested_name: &'a ServerName<'a>,
    now: UnixTime,
    algorithms: &'a WebPkiSupportedAlgorithms,
}

/// A verifier that accepts the servers whose chain passes `check`.
pub fn server_verifier(
    provider: &CryptoProvider,
    check: impl Fn(&ServerChain<'_>) -> Result<(), Error> + Send + Sync + 'static,
) -> Arc<dyn ServerCertVerifier> {
    let algorithms = provider.signature_verification_algorithms;
    Arc::new(Verifier { check, algorithms, accepts_short_keys: false })
}

/// A verifier that accepts any certificate, for users who have turned verification off.
pub fn accept_any_server(provider: &CryptoProvider) -> Arc<dyn ServerCertVerifier> {
    let check = |_: &ServerChain<'_>| Ok(());
    let algorithms = provider.signature_verification_algorithms;
    Arc::new(Verifier { check, algorithms, accepts_short_keys: true })
}

/// Starts the configuration of a TLS client that checks servers with `verifier`. The caller adds its client certificate,
/// or none.
///
/// # Errors
/// The provider has no cipher suite or key exchange group for these versions.
pub fn client_builder(
    provider: Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    verifier: Arc<dyn ServerCertVerifier>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(versions)?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier))
}

/// The SHA-256 of a certificate, in lowercase hexadecimal.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    digest(&SHA256, certificate).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

impl TrustStore {
    /// A verifier that accepts a certificate that is in the store or was issued by one of its CAs. Either way it must
    /// be within its validity period and match the requested name.
    pub fn server_verifier(self, provider: &CryptoProvider) -> Arc<dyn ServerCertVerifier> {
        server_verifier(provider, move |chain| {
            self.verify_chain(chain)?;
            chain.verify_name(chain.requested_name)
        })
    }

    /// Like [`Self::server_verifier`], but the certificate may be for any name.
    pub fn chain_verifier(self, provider: &CryptoProvider) -> Arc<dyn ServerCertVerifier> {
        server_verifier(provider, move |chain| self.verify_chain(chain))
    }

    fn verify_chain(&self, chain: &ServerChain<'_>) -> Result<(), Error> {
        match self.contains(chain.leaf) {
            true => check_validity(chain.leaf, chain.now),
            false => chain.verify_issuer(&self.cas),
        }
    }
}

impl ServerChain<'_> {
    /// Checks that the leaf was issued by the CA with this [`fingerprint`], which the server must have sent along.
    ///
    /// # Errors
    /// No CA in the chain has that fingerprint, or the leaf does not chain up to it.
    pub fn verify_issuer_fingerprint(&self, ca_fingerprint: &str) -> Result<(), Error> {
        let mut sent = self.intermediates.iter();
        let issuer = sent.find(|certificate| fingerprint(certificate) == ca_fingerprint);
        let mut cas = RootCertStore::empty();
        add_if_ca(&mut cas, issuer.ok_or(CertificateError::UnknownIssuer)?)?;
        self.verify_issuer(&cas)
    }

    /// Checks that the leaf is valid for `name`.
    ///
    /// # Errors
    /// It is not.
    pub fn verify_name(&self, name: &ServerName<'_>) -> Result<(), Error> {
        verify_server_name(&ParsedCertificate::try_from(self.leaf)?, name)
    }

    fn verify_issuer(&self, cas: &RootCertStore) -> Result<(), Error> {
        let leaf = ParsedCertificate::try_from(self.leaf)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &leaf,
            cas,
            self.intermediates,
            self.now,
            algorithms,
        )
    }
}

struct Verifier<F> {
    check: F,
    algorithms: WebPkiSupportedAlgorithms,
    /// The crypto library can't verify signatures by short RSA keys. If any certificate is accepted, a signature
    /// proves nothing anyway: an impostor could present its own key.
    accepts_short_keys: bool,
}

impl<F> Verifier<F> {
    fn excuse_short_key(
        &self,
        certificate: &CertificateDer<'_>,
        error: Error,
    ) -> Result<HandshakeSignatureValid, Error> {
        let is_short = || parse(certificate).is_ok_and(|parsed| legacy::has_short_key(&parsed));
        match self.accepts_short_keys && is_short() {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(error),
        }
    }
}

impl<F> fmt::Debug for Verifier<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

impl<F> ServerCertVerifier for Verifier<F>
where
    F: Fn(&ServerChain<'_>) -> Result<(), Error> + Send + Sync,
{
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        requested_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let algorithms = &self.algorithms;
        (self.check)(&ServerChain { leaf, intermediates, requested_name, now, algorithms })?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        legacy::verify_tls12_signature(message, certificate, signature, &self.algorithms)
            .or_else(|error| self.excuse_short_key(certificate, error))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        legacy::verify_tls13_signature(message, certificate, signature, &self.algorithms)
            .or_else(|error| self.excuse_short_key(certificate, error))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
