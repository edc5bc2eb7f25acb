//! Shared secrets for tokens that are signed with HMAC.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use crate::base::resource::Sealed;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Anyone who has a token can test guesses offline. RFC 7518 §3.2 requires 256 bits for HS256.
const SECRET_MIN_BYTES: usize = 32;
const SECRET_MAX_BYTES: usize = 1_024;

/// A secret shared with the issuer. Only tokens signed with this secret and algorithm are accepted.
#[settings(default)]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JwtHmac {
    /// Signature algorithm.
    pub algorithm: HmacAlgorithm,
    /// The shared secret (32 to 1,024 bytes). Write-only, and encrypted at rest. If omitted in an update, the current
    /// secret is kept.
    pub secret: Option<String>,
    /// Whether `secret` is base64-encoded (standard or URL-safe). It is decoded when it is set.
    pub base64: bool,
    /// The secret, encrypted with the cluster key. Set by the server only, never returned.
    pub secret_sealed: Option<Sealed>,
}

/// A JWT signature algorithm with a shared secret (RFC 7518 §3.2).
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum HmacAlgorithm {
    /// HMAC with SHA-256.
    #[default]
    #[serde(rename = "HS256")]
    Hs256,
    /// HMAC with SHA-384.
    #[serde(rename = "HS384")]
    Hs384,
    /// HMAC with SHA-512.
    #[serde(rename = "HS512")]
    Hs512,
}

impl JwtHmac {
    /// The key that `secret` stands for, if it is set and valid.
    pub fn key(&self) -> Option<Vec<u8>> {
        self.decoded().filter(|key| (SECRET_MIN_BYTES..=SECRET_MAX_BYTES).contains(&key.len()))
    }

    fn decoded(&self) -> Option<Vec<u8>> {
        let secret = self.secret.as_ref()?;
        if !self.base64 {
            return Some(secret.clone().into_bytes());
        }
        let standard = secret.replace('-', "+").replace('_', "/");
        STANDARD_NO_PAD.decode(standard.replace(['=', '\r', '\n'], "")).ok()
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        match (&self.secret, self.decoded()) {
            (_, Some(key)) => {
                errors.length("secret", key.len(), SECRET_MIN_BYTES, SECRET_MAX_BYTES);
                // Everyone knows a public key, so everyone could sign with it.
                errors.require(!key.starts_with(b"-----BEGIN"), "secret", "invalid_value", || {
                    message!(
                        "jwt_provider.secret_is_pem",
                        "must be a shared secret, not a PEM key; put public keys in jwks"
                    )
                });
            }
            (Some(_), None) => {
                let message = message!("jwt_provider.invalid_base64", "must be valid base64");
                errors.push("secret", "invalid_value", message);
            }
            (None, None) => {
                errors.require(self.secret_sealed.is_some(), "secret", "required", || {
                    message!("jwt_provider.secret_required", "is required because none is stored")
                });
            }
        }
    }
}

impl fmt::Debug for JwtHmac {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JwtHmac").field("algorithm", &self.algorithm).finish_non_exhaustive()
    }
}
