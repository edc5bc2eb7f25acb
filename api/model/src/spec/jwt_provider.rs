//! JWT providers: who issues tokens, and the keys by which they are told from forged ones.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::base::kind::Kind;
use crate::base::limits::{
    JWKS_KEY_MAX_COUNT, JWKS_MAX_BYTES, JWKS_MAX_DEPTH, JWKS_REFRESH_MAX_S, JWKS_REFRESH_MIN_S,
    JWT_CLOCK_SKEW_MAX_S, JWT_LIST_MAX_COUNT, JWT_TEXT_MAX_BYTES,
};
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::{self, Content};
use crate::message;
use crate::spec::tls::{tidy_pem, validate_ca_pem};

mod hmac;
mod token_source;

pub use hmac::{HmacAlgorithm, JwtHmac};
pub use token_source::TokenSource;
pub(crate) use token_source::validate_parameter_name;

/// Parts of keys that are secret (RFC 7518 §6.2.2, §6.3.2, §6.4): nobody needs them to verify, and
/// everybody who reads the configuration could sign with them.
const SECRET_PARTS: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];

/// An issuer of JSON Web Tokens (JWT, RFC 7519): its public keys or shared secret, and the claims that its tokens must
/// have.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct JwtProviderSpec {
    /// Public keys as an inline JSON Web Key Set (JWKS, RFC 7517 §5). The format is `{"keys": [...]}`, with 1 to 64
    /// keys and up to 256 KiB. Set exactly one of `jwks`, `jwks_url` and `hmac`.
    #[schema(value_type = Option<Object>)]
    pub jwks: Option<Value>,
    /// URL from which each traffic node fetches the key set. Use `https://`; `http://` is safe only on trusted
    /// networks, because anyone who can impersonate the server can forge tokens. Set exactly one of `jwks`,
    /// `jwks_url` and `hmac`.
    pub jwks_url: Option<String>,
    /// Shared secret for tokens signed with HS256, HS384 or HS512. Set exactly one of `jwks`, `jwks_url` and `hmac`.
    #[field(since = OPERATIONS)]
    pub hmac: Option<Box<JwtHmac>>,
    /// CA certificates used to verify an HTTPS `jwks_url`, in PEM format (up to 64 certificates and 256 KiB). If
    /// omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Interval between key set fetches, in seconds. A token signed with an unknown key triggers an early fetch, at
    /// most once every 10 seconds.
    #[field(default = 300, range = JWKS_REFRESH_MIN_S..=JWKS_REFRESH_MAX_S)]
    pub refresh_s: u32,
    /// Required value of the `iss` claim. If omitted, the issuer is not checked.
    #[field(length = 1..=JWT_TEXT_MAX_BYTES)]
    pub issuer: Option<String>,
    /// Accepted audiences. The token's `aud` claim must contain at least one of them. If empty, the audience is not
    /// checked.
    #[field(omit_default, count = 0..=JWT_LIST_MAX_COUNT)]
    pub audiences: Vec<String>,
    /// Accepted public-key algorithms. The algorithm is determined by the signing key, not by the token's header. With
    /// `hmac`, only `hmac.algorithm` is accepted.
    #[field(default = JwtAlgorithm::ALL.to_vec(), count = 1..=JWT_LIST_MAX_COUNT)]
    pub algorithms: Vec<JwtAlgorithm>,
    /// Allowed clock skew between the issuer and the nodes, in seconds.
    #[field(default = 60, range = 0..=JWT_CLOCK_SKEW_MAX_S)]
    pub clock_skew_s: u32,
    /// Whether tokens must have an expiration time (`exp` claim).
    #[field(default = true)]
    pub requires_expiry: bool,
}

/// A JWT signature algorithm (RFC 7518 §3.1, RFC 8037 §3.1).
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JwtAlgorithm {
    /// RSASSA-PKCS1-v1_5 with SHA-256.
    #[serde(rename = "RS256")]
    Rs256,
    /// RSASSA-PKCS1-v1_5 with SHA-384.
    #[serde(rename = "RS384")]
    Rs384,
    /// RSASSA-PKCS1-v1_5 with SHA-512.
    #[serde(rename = "RS512")]
    Rs512,
    /// RSASSA-PSS with SHA-256.
    #[serde(rename = "PS256")]
    Ps256,
    /// ECDSA with P-256 and SHA-256.
    #[serde(rename = "ES256")]
    Es256,
    /// ECDSA with P-384 and SHA-384.
    #[serde(rename = "ES384")]
    Es384,
    /// EdDSA with Ed25519. The name `Ed25519` is also accepted (RFC 9864 §2.2).
    #[serde(rename = "EdDSA", alias = "Ed25519")]
    EdDsa,
}

impl JwtAlgorithm {
    /// Every algorithm.
    pub const ALL: [Self; 7] =
        [Self::Rs256, Self::Rs384, Self::Rs512, Self::Ps256, Self::Es256, Self::Es384, Self::EdDsa];

    /// The algorithm of that name.
    pub fn from_name(name: &str) -> Option<Self> {
        if name == "Ed25519" {
            return Some(Self::EdDsa);
        }
        Self::ALL.into_iter().find(|algorithm| algorithm.as_str() == name)
    }
}

impl JwtProviderSpec {
    /// A provider with those keys, and default settings.
    pub fn inline(jwks: Value) -> Self {
        Self { jwks: Some(jwks), ..Self::empty() }
    }

    /// A provider whose keys are fetched from there, with default settings.
    pub fn by_url(url: impl Into<String>) -> Self {
        Self { jwks_url: Some(url.into()), ..Self::empty() }
    }

    /// How many keys stand in the resource itself.
    pub fn key_count(&self) -> usize {
        keys(self.jwks.as_ref()).map_or(0, <[Value]>::len)
    }

    fn empty() -> Self {
        Self {
            jwks: None,
            jwks_url: None,
            hmac: None,
            ca_pem: None,
            refresh_s: Self::default_refresh_s(),
            issuer: None,
            audiences: Vec::new(),
            algorithms: Self::default_algorithms(),
            clock_skew_s: Self::default_clock_skew_s(),
            requires_expiry: true,
        }
    }
}

impl Spec for JwtProviderSpec {
    const KIND: Kind = Kind::JwtProvider;

    fn tidy(&mut self) {
        if let Some(pem) = &mut self.ca_pem {
            tidy_pem(pem, Content::Certificate);
        }
    }

    fn inherit(&mut self, previous: &Self) {
        if let Some(hmac) = &mut self.hmac
            && hmac.secret.is_none()
            && hmac.secret_sealed.is_none()
        {
            hmac.secret_sealed = previous.sealed().cloned();
        }
    }

    fn redact(&mut self) {
        if let Some(hmac) = &mut self.hmac {
            (hmac.secret, hmac.secret_sealed) = (None, None);
        }
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.hmac.as_ref()?.secret_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.hmac.as_mut()?.secret_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.sealed().map(|_| "hmac")
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        if let Some(hmac) = &self.hmac {
            errors.within("hmac", |errors| hmac.validate(errors));
            let field = if self.jwks.is_some() { "jwks" } else { "jwks_url" };
            let is_alone = self.jwks.is_none() && self.jwks_url.is_none();
            errors.require(is_alone, "hmac", "not_allowed", || {
                message!("field.mutually_exclusive", "must not be set together with {field}", field)
            });
        }
        match (&self.jwks, &self.jwks_url) {
            (None, None) if self.hmac.is_some() => {}
            (Some(jwks), None) => validate_jwks(errors, jwks),
            (None, Some(url)) => validate_url(errors, "jwks_url", url),
            (None, None) => errors.push(
                "jwks",
                "required",
                message!(
                    "field.required_unless",
                    "is required unless {field} is set",
                    field = "jwks_url"
                ),
            ),
            (Some(_), Some(_)) => {
                errors.push(
                    "jwks_url",
                    "not_allowed",
                    message!(
                        "field.mutually_exclusive",
                        "must not be set together with {field}",
                        field = "jwks"
                    ),
                );
            }
        }
        if let Some(pem) = &self.ca_pem {
            let is_https = self.jwks_url.as_deref().is_some_and(|url| url.starts_with("https://"));
            errors.require(is_https, "ca_pem", "not_allowed", || {
                message!(
                    "field.requires_https",
                    "is only allowed when {field} is an https URL",
                    field = "jwks_url"
                )
            });
            validate_ca_pem(errors, "ca_pem", pem);
        }
        errors.within("audiences", |errors| {
            for (i, audience) in self.audiences.iter().enumerate().take(JWT_LIST_MAX_COUNT) {
                errors.length(&i.to_string(), audience.len(), 1, JWT_TEXT_MAX_BYTES);
            }
        });
        let mut seen = BTreeSet::new();
        errors.within("algorithms", |errors| {
            for (i, algorithm) in self.algorithms.iter().enumerate().take(JWT_LIST_MAX_COUNT) {
                errors.require(seen.insert(algorithm), i, "duplicate", || {
                    message!("field.duplicate", "is a duplicate of an earlier entry")
                });
            }
        });
    }
}

fn keys(jwks: Option<&Value>) -> Option<&[Value]> {
    jwks?.get("keys")?.as_array().map(Vec::as_slice)
}

fn validate_jwks(errors: &mut FieldErrors, jwks: &Value) {
    if is_deeper_than(JWKS_MAX_DEPTH, jwks) {
        let message = message!(
            "field.too_deep",
            "must not be nested more than {max} levels deep",
            max = JWKS_MAX_DEPTH
        );
        return errors.push("jwks", "out_of_range", message);
    }
    let text = jwks.to_string();
    errors.length("jwks", text.len(), 0, JWKS_MAX_BYTES);
    errors.require(!pem::holds_private_key(&text), "jwks", "secret_key", || {
        message!(
            "jwt_provider.secret_key",
            "must not contain a private or symmetric key; only public keys are \
             allowed"
        )
    });
    let Some(keys) = keys(Some(jwks)) else {
        return errors.push(
            "jwks",
            "invalid_jwks",
            message!(
                "jwt_provider.invalid_jwks",
                "must be a JWK Set: an object with a \"keys\" list (RFC 7517 §5)"
            ),
        );
    };
    errors.within("jwks", |errors| {
        errors.count("keys", keys.len(), 1, JWKS_KEY_MAX_COUNT);
        // Of a secret key it is said where it stands.
        let has_any = keys.iter().any(|key| is_usable(key) || secret_part(key).is_some());
        errors.require(has_any || keys.is_empty(), "keys", "invalid_jwks", || {
            message!(
                "jwt_provider.no_usable_key",
                "must include a supported key: RSA with n and e, EC on P-256 or P-384 \
                 with x and y, or OKP on Ed25519 with x (RFC 7518 §6, RFC 8037)"
            )
        });
        errors.within("keys", |errors| {
            for (i, key) in keys.iter().enumerate().take(JWKS_KEY_MAX_COUNT) {
                let is_key = key.get("kty").is_some_and(Value::is_string);
                errors.require(is_key, i, "invalid_jwks", || {
                    message!(
                        "jwt_provider.invalid_key",
                        "must be a key with \"kty\" (RFC 7517 §4.1)"
                    )
                });
                errors.require(secret_part(key).is_none(), i, "secret_key", || {
                    message!(
                        "jwt_provider.secret_key",
                        "must not contain a private or symmetric key; only public keys are \
                         allowed"
                    )
                });
            }
        });
    });
}

/// Whether more than `max` lists and objects stand in each other.
fn is_deeper_than(max: usize, value: &Value) -> bool {
    let Some(rest) = max.checked_sub(1) else { return value.is_array() || value.is_object() };
    match value {
        Value::Array(list) => list.iter().any(|inner| is_deeper_than(rest, inner)),
        Value::Object(fields) => fields.values().any(|inner| is_deeper_than(rest, inner)),
        _ => false,
    }
}

fn secret_part(key: &Value) -> Option<&'static str> {
    SECRET_PARTS.into_iter().find(|part| key.get(part).is_some())
}

/// Whether signatures can be checked with that key.
fn is_usable(key: &Value) -> bool {
    let text = |name: &str| key.get(name).and_then(Value::as_str);
    match (text("kty"), text("crv")) {
        (Some("RSA"), _) => text("n").is_some() && text("e").is_some(),
        (Some("EC"), Some("P-256" | "P-384")) => text("x").is_some() && text("y").is_some(),
        (Some("OKP"), Some("Ed25519")) => text("x").is_some(),
        _ => false,
    }
}

pub(super) fn validate_url(errors: &mut FieldErrors, field: &str, url: &str) {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let authority = rest.map(|rest| rest.split(['/', '?']).next().unwrap_or_default());
    let is_plain = url.len() <= JWT_TEXT_MAX_BYTES
        && url.bytes().all(|b| b.is_ascii_graphic())
        && !url.contains('#');
    let has_host = authority.is_some_and(|authority| {
        !authority.is_empty() && !authority.starts_with(':') && !authority.contains('@')
    });
    // An address of IPv6 has colons of its own, in brackets.
    let port = authority.and_then(|authority| authority.rsplit(']').next()?.split_once(':'));
    let has_port = port.is_none_or(|(_, port)| port.parse::<u16>().is_ok_and(|port| port > 0));
    errors.require(is_plain && has_host && has_port, field, "invalid_url", || {
        message!(
            "jwt_provider.invalid_url",
            "must be a URL of the form http[s]://host[:port]/path, without \
             credentials or fragment"
        )
    });
}

#[cfg(test)]
mod tests;
