//! TLS between nodes: version 1.3, certificates of the cluster's authority on both sides.
//!
//! Invariant: a server's certificate must carry the very name of the node that was meant.

use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::WebPkiClientVerifier;
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};

use crate::identity::authority::node_name_of;
use crate::identity::{Identity, IdentityError};

static VERSIONS: [&rustls::SupportedProtocolVersion; 1] = [&rustls::version::TLS13];

/// What a node's listener presents and demands. A client without certificate gets through the
/// handshake; what it may ask for is decided per route.
pub(crate) fn server_config(identity: &Identity) -> Result<Arc<ServerConfig>, IdentityError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(
        Arc::new(roots(&identity.authorities())?),
        provider(),
    )
    .allow_unauthenticated()
    .build()
    .map_err(|e| IdentityError::Certificate(e.to_string()))?;
    let (chain, key) = certificate(identity)?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&VERSIONS)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)?;
    Ok(Arc::new(config))
}

/// What a node presents to the others and demands of them.
pub(crate) fn client_config(identity: &Identity) -> Result<Arc<ClientConfig>, IdentityError> {
    let (chain, key) = certificate(identity)?;
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&VERSIONS)?
        .with_root_certificates(roots(&identity.authorities())?)
        .with_client_auth_cert(chain, key)?;
    Ok(Arc::new(config))
}

/// What one who joins demands: a chain that ends in the authority of that fingerprint.
pub(crate) fn joining_config(
    ca_fingerprint_sha256: String,
) -> Result<Arc<ClientConfig>, IdentityError> {
    let verifier = any_node_verifier(ca_fingerprint_sha256);
    let config =
        ballast_trust::client_builder(provider(), &VERSIONS, verifier)?.with_no_client_auth();
    Ok(Arc::new(config))
}

/// What a node demands that comes back after its store was damaged: any node of its cluster. It shows who it was.
pub(crate) fn rejoining_config(former: &Identity) -> Result<Arc<ClientConfig>, IdentityError> {
    let ca_fingerprint_sha256 = former.ca_fingerprint_sha256().to_owned();
    let verifier = any_node_verifier(ca_fingerprint_sha256);
    let (chain, key) = certificate(former)?;
    let config = ballast_trust::client_builder(provider(), &VERSIONS, verifier)?
        .with_client_auth_cert(chain, key)?;
    Ok(Arc::new(config))
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn roots(authorities: &[String]) -> Result<RootCertStore, IdentityError> {
    let mut roots = RootCertStore::empty();
    for ca_pem in authorities {
        let ca = CertificateDer::from_pem_slice(ca_pem.as_bytes()).map_err(|e| pem_error(&e))?;
        roots.add(ca)?;
    }
    Ok(roots)
}

fn certificate(
    identity: &Identity,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), IdentityError> {
    let (chain_pem, private_key_pem) = identity.node_certificate();
    let chain = CertificateDer::pem_slice_iter(chain_pem.as_bytes())
        .collect::<Result<Vec<_>, _>>()
        .map_err(|e| pem_error(&e))?;
    let key =
        PrivateKeyDer::from_pem_slice(private_key_pem.as_bytes()).map_err(|e| pem_error(&e))?;
    Ok((chain, key))
}

fn pem_error(error: &rustls_pki_types::pem::Error) -> IdentityError {
    IdentityError::Certificate(format!("an identity file is not valid PEM: {error}"))
}

impl From<rustls::Error> for IdentityError {
    fn from(error: rustls::Error) -> Self {
        Self::Certificate(error.to_string())
    }
}

/// Accepts any node of the cluster whose authority has the fingerprint that the token carries. Which
/// node that is does not matter to one who joins.
fn any_node_verifier(ca_fingerprint_sha256: String) -> Arc<dyn ServerCertVerifier> {
    ballast_trust::server_verifier(&provider(), move |chain| {
        chain.verify_issuer_fingerprint(&ca_fingerprint_sha256)?;
        let name = node_name_of(chain.leaf).and_then(|name| ServerName::try_from(name).ok());
        chain.verify_name(&name.ok_or(CertificateError::NotValidForName)?)
    })
}

#[cfg(test)]
mod tests;
