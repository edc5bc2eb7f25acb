//! Who clients must be, by certificate (mutual TLS).
//!
//! Invariant: a session is resumed only under the very settings that it began under: a ticket does not
//! carry a client past an authority, or a list of revoked certificates, that has changed since.

use std::sync::Arc;

use ballast_model::{ClientAuth, ClientAuthMode};
use ballast_tls::{SystemRoots, Trusted, pem};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

/// The verifier of clients' certificates.
///
/// # Errors
/// The settings can't be used; why, in a sentence.
pub(super) fn verifier(
    settings: Option<&ClientAuth>,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let Some(settings) = settings else { return Ok(WebPkiClientVerifier::no_client_auth()) };
    let trusted = Trusted::load(Some(&settings.ca_pem), &mut SystemRoots::default())
        .map_err(|error| format!("tls.client_auth.ca_pem {error}"))?;
    let crls = settings.crl_pem.as_deref().map(pem::revocation_lists).transpose();
    let crls = crls.map_err(|fault| format!("tls.client_auth.crl_pem {fault}"))?;
    let is_required = match settings.mode {
        ClientAuthMode::Optional | ClientAuthMode::OptionalUnverified => false,
        ClientAuthMode::Required => true,
    };
    let verifier = trusted.client_verifier(provider, &crls.unwrap_or_default(), is_required);
    verifier.map_err(|error| format!("tls.client_auth is invalid: {error}"))
}

/// Whether certificates that fail verification are accepted, without an identity.
pub(super) fn accepts_unverified(settings: Option<&ClientAuth>) -> bool {
    settings.is_some_and(|settings| settings.mode == ClientAuthMode::OptionalUnverified)
}

/// Accepts a certificate from any issuer. The client must still prove that it has the private key.
#[derive(Debug)]
pub(super) struct AnyIssuer(pub(super) Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for AnyIssuer {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// Clients offer only certificates from the listed CAs, unless the list is empty.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _leaf: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
