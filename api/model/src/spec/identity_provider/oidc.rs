//! Settings for signing in with OpenID Connect (OIDC).

use super::validate_url;
use crate::base::limits::{IDENTITY_LIST_MAX_COUNT, IDENTITY_TEXT_MAX_BYTES};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::jwt_provider::JwtAlgorithm;
use crate::spec::tls::{tidy_pem, validate_ca_pem};

/// An OpenID Connect (OIDC) provider and Ballast's client registration with it (OpenID Connect Core 1.0).
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct OidcSettings {
    /// Issuer URL, exactly as it appears in the `iss` claim of the provider's tokens. The other endpoints are
    /// discovered at `/.well-known/openid-configuration` under this URL. With `http://`, anyone on the network path can
    /// sign in as any user.
    pub issuer: String,
    /// Client ID that the provider assigned to Ballast.
    #[field(length = 1..=IDENTITY_TEXT_MAX_BYTES)]
    pub client_id: String,
    /// URL at which browsers reach the console, without a path, such as `https://lb.example.com:7443`. The provider
    /// must allow the redirect URI `<public_url>/api/v1/sign-in/<name of this provider>/callback`.
    pub public_url: String,
    /// CA certificates used to verify an HTTPS issuer, in PEM format (up to 64 certificates and 256 KiB). If omitted,
    /// the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Scopes to request. The `openid` scope is always requested.
    #[field(default = ["openid", "profile", "email"].map(str::to_owned).to_vec(), count = 0..=IDENTITY_LIST_MAX_COUNT)]
    pub scopes: Vec<String>,
    /// Claim that contains the username. If the claim is missing, `email` is used, and then `sub`.
    #[field(default = "preferred_username", length = 1..=IDENTITY_TEXT_MAX_BYTES)]
    pub username_claim: String,
    /// Claim that contains the user's groups, as a list or a single string. Use a name such as `groups` or `roles`, or
    /// a path such as `realm_access.roles`. If the token lacks the claim, the provider's userinfo endpoint is queried.
    #[field(default = "groups", length = 1..=IDENTITY_TEXT_MAX_BYTES)]
    pub groups_claim: String,
    /// Signature algorithms accepted for tokens.
    #[field(default = JwtAlgorithm::ALL.to_vec(), count = 1..=IDENTITY_LIST_MAX_COUNT)]
    pub algorithms: Vec<JwtAlgorithm>,
}

impl OidcSettings {
    /// A provider with default settings.
    pub fn new(
        issuer: impl Into<String>,
        client_id: impl Into<String>,
        public_url: impl Into<String>,
    ) -> Self {
        Self {
            issuer: issuer.into(),
            client_id: client_id.into(),
            public_url: public_url.into(),
            ca_pem: None,
            scopes: Self::default_scopes(),
            username_claim: Self::default_username_claim(),
            groups_claim: Self::default_groups_claim(),
            algorithms: Self::default_algorithms(),
        }
    }

    pub(super) fn tidy(&mut self) {
        if let Some(pem) = &mut self.ca_pem {
            tidy_pem(pem, Content::Certificate);
        }
        while self.public_url.ends_with('/') {
            self.public_url.pop();
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        validate_url(errors, "issuer", &self.issuer, true);
        validate_url(errors, "public_url", &self.public_url, false);
        let max = IDENTITY_TEXT_MAX_BYTES;
        if let Some(pem) = &self.ca_pem {
            errors.require(self.issuer.starts_with("https://"), "ca_pem", "not_allowed", || {
                message!(
                    "field.requires_https",
                    "is only allowed when {field} is an https URL",
                    field = "issuer"
                )
            });
            validate_ca_pem(errors, "ca_pem", pem);
        }
        errors.within("scopes", |errors| {
            for (i, scope) in self.scopes.iter().enumerate().take(IDENTITY_LIST_MAX_COUNT) {
                // RFC 6749 §3.3.
                let is_scope = (1..=max).contains(&scope.len())
                    && scope.bytes().all(|b| b.is_ascii_graphic() && b != b'"' && b != b'\\');
                errors.require(is_scope, i, "invalid_value", || {
                    message!(
                        "identity_provider.invalid_scope",
                        "must be a single scope, without spaces or quotes"
                    )
                });
            }
        });
    }
}
