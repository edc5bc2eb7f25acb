//! Takes in a CA of the user's own, usually an intermediate CA.
//!
//! Invariant: the mesh trusts that CA alone and not its issuers, so no other certificate of the user's PKI is an identity.

use std::sync::Arc;

use ballast_model::pem::{self, Content};
use ballast_model::{FieldErrors, message};
use rcgen::{KeyPair, PublicKeyData};
use x509_parser::pem::parse_x509_pem;

use crate::authority::{Authority, CaPem};
use crate::credentials::Credentials;

const CERTIFICATE: &str = "certificate_pem";
const KEY: &str = "private_key_pem";
const CERTIFICATE_END: &str = "-----END CERTIFICATE-----";

impl Authority {
    /// The CA among `certificates` that has this private key. None after an error, which is added to `errors`.
    pub fn import(
        trust_domain: &str,
        (certificates, key): (&str, &str),
        now_s: u64,
        errors: &mut FieldErrors,
    ) -> Option<Self> {
        let mut read = |field, text, content| {
            let blocks =
                pem::read(text, content).map_err(|it| errors.push(field, it.code(), it.message()));
            blocks.ok().map(|it| it.to_text(text))
        };
        let (certificates, key_pem) = (
            read(CERTIFICATE, certificates, Content::Certificate),
            read(KEY, key, Content::PrivateKey),
        );
        let (certificates, key_pem) = certificates.zip(key_pem)?;
        let Ok(key) = KeyPair::from_pem(&key_pem) else {
            let message = message!(
                "mesh.ca_key_unsupported",
                "must be an RSA key of at least 2048 bits, an ECDSA key on P-256, P-384 or P-521, or an Ed25519 key"
            );
            errors.push(KEY, "key_mismatch", message);
            return None;
        };
        let found = certificates.split_inclusive(CERTIFICATE_END).find_map(|text| {
            let block = parse_x509_pem(text.as_bytes()).ok()?.1;
            let certificate = block.parse_x509().ok()?;
            let may_sign = certificate
                .key_usage()
                .is_ok_and(|it| it.is_none_or(|it| it.value.key_cert_sign()));
            let validity = certificate.validity();
            let period = validity.not_before.timestamp()..validity.not_after.timestamp();
            (key.der_bytes() == &*certificate.public_key().subject_public_key.data)
                .then(|| (text, certificate.is_ca() && may_sign, period))
        });
        let Some((text, is_ca, period)) = found else {
            errors.push(
                KEY,
                "key_mismatch",
                message!("mesh.ca_key_mismatch", "is not the key of any of the certificates"),
            );
            return None;
        };
        let pem = CaPem { certificate_pem: format!("{}\n", text.trim()), key_pem };
        let fault = if !is_ca {
            message!(
                "mesh.not_a_ca",
                "is not a CA; it needs basicConstraints CA:TRUE and the key usage keyCertSign"
            )
        } else if !period.contains(&now_s.cast_signed()) {
            message!("mesh.ca_not_valid", "has expired, or is not valid yet")
        } else {
            match Self::open(trust_domain, pem)
                .map_err(|it| it.to_string())
                .and_then(|it| it.tested(now_s))
            {
                Ok(authority) => return Some(authority),
                Err(error) => message!(
                    "mesh.ca_unusable",
                    "cannot issue valid mesh certificates ({error}); name constraints on URIs or directory names, and multi-valued \
                     names in the subject, are not supported",
                    error
                ),
            }
        };
        errors.push(CERTIFICATE, "invalid_value", fault);
        None
    }

    /// Issues a certificate, and verifies it as a sidecar would.
    fn tested(self, now_s: u64) -> Result<Self, String> {
        let credentials = Arc::<Credentials>::default();
        self.certify_ingress(&credentials, now_s).map_err(|it| it.to_string())?;
        credentials.verify_own().map_err(|it| it.to_string())?;
        Ok(self)
    }
}
