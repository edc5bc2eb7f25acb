//! Creates a certificate's private key and its certificate signing request (CSR; PKCS #10, RFC 2986).

use aws_lc_rs::digest::{SHA256, digest};
use ballast_model::spec::certificate::acme::{CertificateKeyType, Ordered};
use ballast_model::{hex, message};
use ballast_tls::pem;
use rcgen::{
    CertificateParams, DistinguishedName, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384,
    PKCS_RSA_SHA256, RsaKeySize,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::sign::CertifiedKey;
use rustls_pki_types::CertificateDer;

use super::fault::Fault;

/// Returns the private key in PEM and the CSR for `wanted` in DER. Generates a key unless `key_pem` is given.
///
/// # Errors
/// The key cannot be generated or parsed, or a name is not valid in a certificate.
pub(super) async fn make(
    wanted: &Ordered,
    key_pem: Option<String>,
) -> Result<(String, Vec<u8>), Fault> {
    let (names, key_type) = (wanted.names.iter().cloned().collect(), wanted.key_type);
    // Generating an RSA key can take seconds.
    let made = tokio::task::spawn_blocking(move || request(names, key_type, key_pem.as_deref()));
    let made = made.await.map_err(|error| error.to_string());
    let made = made.and_then(|made| made.map_err(|error| error.to_string()));
    made.map_err(|error| {
        Fault::Refused(message!(
            "acme.csr_failed",
            "cannot create the certificate signing request: {error}",
            error
        ))
    })
}

fn request(
    names: Vec<String>,
    key_type: CertificateKeyType,
    key_pem: Option<&str>,
) -> Result<(String, Vec<u8>), rcgen::Error> {
    let key = match key_pem {
        Some(pem) => KeyPair::from_pem(pem)?,
        None => new_key(key_type)?,
    };
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&key)?;
    Ok((key.serialize_pem(), request.der().to_vec()))
}

fn new_key(key_type: CertificateKeyType) -> Result<KeyPair, rcgen::Error> {
    match key_type {
        CertificateKeyType::EcdsaP256 => KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256),
        CertificateKeyType::EcdsaP384 => KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384),
        CertificateKeyType::Rsa2048 => {
            KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)
        }
        CertificateKeyType::Rsa4096 => {
            KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_4096)
        }
    }
}

/// SHA-256 of the leaf, in hexadecimal.
pub(super) fn fingerprint(chain: &[CertificateDer<'_>]) -> String {
    let leaf = chain.first().map(|leaf| digest(&SHA256, leaf));
    leaf.map(hex::encode).unwrap_or_default()
}

/// Checks that the chain matches the private key.
///
/// # Errors
/// They do not match, or one of them is unusable.
pub(super) fn check_key(chain: Vec<CertificateDer<'static>>, key_pem: &str) -> Result<(), String> {
    let key = pem::private_key(key_pem).map_err(|fault| fault.to_string())?;
    let certified = CertifiedKey::from_der(chain, key, &default_provider());
    certified.map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use rcgen::CertificateSigningRequestParams;
    use rustls_pki_types::CertificateSigningRequestDer;

    use super::*;

    #[tokio::test]
    async fn csr_is_recreated_with_the_stored_key() {
        for key_type in [
            CertificateKeyType::EcdsaP256,
            CertificateKeyType::EcdsaP384,
            CertificateKeyType::Rsa2048,
        ] {
            let wanted = Ordered {
                directory_url: "https://ca.test/dir".to_owned(),
                names: ["a.test", "*.b.test", "192.0.2.1"].map(str::to_owned).into(),
                profile: None,
                key_type,
            };
            let (key_pem, first) = make(&wanted, None).await.unwrap();
            let (again, second) = make(&wanted, Some(key_pem.clone())).await.unwrap();
            assert_eq!(key_pem, again);
            let read = |der: Vec<u8>| {
                let request = CertificateSigningRequestDer::from(der);
                CertificateSigningRequestParams::from_der(&request).unwrap()
            };
            let (first, second) = (read(first), read(second));
            assert_eq!(first.public_key, second.public_key);
            assert_eq!(first.params.subject_alt_names.len(), 3);
        }
    }
}
