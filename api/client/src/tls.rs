//! Whom a native client believes to be the cluster.
//!
//! A cluster signs its certificates itself. With its authority's fingerprint pinned, every server
//! that holds a certificate of that authority *is* the cluster, under whatever address it was
//! reached: the name in the certificate is not looked at.

use std::sync::{Arc, Mutex, PoisonError};

use ballast_model::pem::{self, Content};
use ballast_trust::{TrustStore, accept_any_server, client_builder, fingerprint, server_verifier};
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls_pki_types::CertificateDer;

use crate::error::ClientError;

/// Whom to believe.
#[derive(Clone, Debug, Default)]
pub enum Trust {
    /// Servers with a certificate of the authority (or the certificate itself) whose SHA-256 this
    /// is, in hexadecimal, colons allowed.
    CaFingerprint(String),
    /// Servers with a certificate of one of these authorities, or with one of these certificates, in PEM,
    /// for the name or address that was asked for.
    CaPem(String),
    /// Anybody. For experiments on the same machine only.
    Insecure,
    /// Servers with a certificate that the system's authorities vouch for.
    #[default]
    System,
}

/// The fingerprints of the certificates that the server at `url` shows, its own first and its
/// authority's last, so that a person can compare them. Nothing but the handshake is done.
///
/// # Errors
/// Where the server can't be reached or speaks no TLS.
pub async fn observe_fingerprints(url: &str) -> Result<Vec<String>, ClientError> {
    let seen = Arc::new(Mutex::new(Vec::<String>::new()));
    let noted = Arc::clone(&seen);
    let config = believing(server_verifier(&provider(), move |chain| {
        let all = std::iter::once(chain.leaf).chain(chain.intermediates);
        *noted.lock().unwrap_or_else(PoisonError::into_inner) = all.map(fingerprint).collect();
        Ok(())
    }))?;
    let http = reqwest::Client::builder().tls_backend_preconfigured(config).build();
    let transport =
        |source| ClientError::Transport { context: format!("cannot connect to {url}"), source };
    http.map_err(transport)?.get(url).send().await.map_err(transport)?;
    let fingerprints = seen.lock().unwrap_or_else(PoisonError::into_inner).clone();
    if fingerprints.is_empty() {
        return Err(ClientError::Settings(format!("{url} does not use TLS")));
    }
    Ok(fingerprints)
}

/// How TLS is to be done; none means the system's way.
pub(crate) fn client_config(trust: &Trust) -> Result<Option<ClientConfig>, ClientError> {
    let verifier = match trust {
        Trust::CaFingerprint(text) => {
            let pin = normalized(text)?;
            server_verifier(&provider(), move |chain| match fingerprint(chain.leaf) == pin {
                true => Ok(()),
                false => chain.verify_issuer_fingerprint(&pin),
            })
        }
        Trust::CaPem(text) => trust_store(text)?.server_verifier(&provider()),
        Trust::Insecure => accept_any_server(&provider()),
        // On Linux the platform verifier would treat every certificate in the system's store as a CA.
        Trust::System if cfg!(target_os = "linux") => match TrustStore::system() {
            Ok(store) => store.server_verifier(&provider()),
            Err(_) => return Ok(None),
        },
        Trust::System => return Ok(None),
    };
    believing(verifier).map(Some)
}

fn trust_store(text: &str) -> Result<TrustStore, ClientError> {
    let read = pem::read(text, Content::Certificate)
        .map_err(|fault| ClientError::Settings(format!("the CA file {fault}")))?;
    let certificates = read.into_ders().into_iter().map(CertificateDer::from);
    TrustStore::new(certificates.collect()).map_err(|error| bad_certificate(&error))
}

fn provider() -> CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}

fn believing(verifier: Arc<dyn ServerCertVerifier>) -> Result<ClientConfig, ClientError> {
    let builder = client_builder(Arc::new(provider()), rustls::DEFAULT_VERSIONS, verifier)
        .map_err(|error| ClientError::Settings(format!("cannot set up TLS: {error}")))?;
    Ok(builder.with_no_client_auth())
}

fn bad_certificate(error: &dyn std::error::Error) -> ClientError {
    ClientError::Settings(format!("invalid CA certificate: {error}"))
}

/// A fingerprint as people paste it, in lower case without separators.
fn normalized(text: &str) -> Result<String, ClientError> {
    let digits: String = text
        .trim()
        .trim_start_matches("sha256:")
        .chars()
        .filter(|c| !matches!(c, ':' | ' '))
        .map(|c| c.to_ascii_lowercase())
        .collect();
    if digits.len() == 64 && digits.bytes().all(|b| b.is_ascii_hexdigit()) {
        Ok(digits)
    } else {
        Err(ClientError::Settings(
            "the fingerprint must be a SHA-256 hash: 64 hexadecimal digits, with or without colons"
                .to_owned(),
        ))
    }
}

#[cfg(test)]
mod tests;
