//! What stands in PEM, for rustls.

use ballast_model::pem::{self, Content, PemFault};
use rustls_pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, PrivatePkcs8KeyDer,
};

/// The certificates in a text; at least one.
///
/// # Errors
/// Why it can't be read.
pub fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, PemFault> {
    let ders = pem::read(text, Content::Certificate)?.into_ders();
    Ok(ders.into_iter().map(CertificateDer::from).collect())
}

/// The lists of revoked certificates in a text; at least one.
///
/// # Errors
/// Why it can't be read.
pub fn revocation_lists(
    text: &str,
) -> Result<Vec<CertificateRevocationListDer<'static>>, PemFault> {
    let ders = pem::read(text, Content::RevocationList)?.into_ders();
    Ok(ders.into_iter().map(CertificateRevocationListDer::from).collect())
}

/// The first private key in a text.
///
/// # Errors
/// Why it can't be read.
pub fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, PemFault> {
    let der = pem::read(text, Content::PrivateKey)?.into_ders().into_iter().next();
    let der = der.unwrap_or_default();
    // What the key is shows in it; files are relabelled by hand.
    Ok(PrivateKeyDer::try_from(der.clone())
        .unwrap_or_else(|_| PrivatePkcs8KeyDer::from(der).into()))
}
