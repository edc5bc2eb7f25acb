//! Verifies clients by the fingerprint of a CA certificate that they send along.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use rustls_pki_types::{CertificateDer, UnixTime};

use crate::server::fingerprint;
use crate::store::add_if_ca;

/// Requires a client certificate that was issued by a CA with one of these SHA-256 fingerprints.
pub fn pinned_ca_client_verifier(
    provider: &Arc<CryptoProvider>,
    ca_fingerprints: Vec<String>,
) -> Arc<dyn ClientCertVerifier> {
    Arc::new(Verifier { provider: Arc::clone(provider), ca_fingerprints })
}

#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    ca_fingerprints: Vec<String>,
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let issuer =
            intermediates.iter().find(|it| self.ca_fingerprints.contains(&fingerprint(it)));
        let mut cas = RootCertStore::empty();
        add_if_ca(&mut cas, issuer.ok_or(CertificateError::UnknownIssuer)?)?;
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(cas), Arc::clone(&self.provider))
                .build();
        verifier.map_err(|_| CertificateError::UnknownIssuer)?.verify_client_cert(
            leaf,
            intermediates,
            now,
        )
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
