//! Settings for signing in with OpenID Connect (OIDC).

use serde::{Deserialize, Serialize};

use super::validate_url;
use crate::base::limits::{IDENTITY_LIST_MAX_COUNT, IDENTITY_TEXT_MAX_BYTES};
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::jwt_provider::JwtAlgorithm;
use crate::spec::tls::{tidy_pem, validate_ca_pem};

/// An OpenID Connect (OIDC) provider and Ballast's client registration with it (OpenID Connect Core 1.0).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OidcSettings {
    /// Issuer URL, exactly as it appears in the `iss` claim of the provider's tokens. The other endpoints are
    /// discovered at `/.well-known/openid-configuration` under this URL. With `http://`, anyone on the network path can
    /// sign in as any user.
    pub issuer: String,
    /// Client ID that the provider assigned to Ballast.
    pub client_id: String,
    /// URL at which browsers reach the console, without a path, such as `https://lb.example.com:7443`. The provider
    /// must allow the redirect URI `<public_url>/api/v1/sign-in/<name of this provider>/callback`.
    pub public_url: String,
    /// CA certificates used to verify an HTTPS issuer, in PEM format (up to 64 certificates and 256 KiB). If omitted,
    /// the node's system trust store is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    /// Scopes to request (up to 32). The `openid` scope is always requested.
    #[serde(default = "default_scopes")]
    pub scopes: Vec<String>,
    /// Claim that contains the username. If the claim is missing, `email` is used, and then `sub`.
    #[serde(default = "default_username_claim")]
    pub username_claim: String,
    /// Claim that contains the user's groups, as a list or a single string. Use a name such as `groups` or `roles`, or
    /// a path such as `realm_access.roles`. If the token lacks the claim, the provider's userinfo endpoint is queried.
    #[serde(default = "default_groups_claim")]
    pub groups_claim: String,
    /// Signature algorithms accepted for tokens (at least one).
    #[serde(default = "default_algorithms")]
    pub algorithms: Vec<JwtAlgorithm>,
}

fn default_scopes() -> Vec<String> {
    ["openid", "profile", "email"].map(str::to_owned).to_vec()
}

fn default_username_claim() -> String {
    "preferred_username".to_owned()
}

fn default_groups_claim() -> String {
    "groups".to_owned()
}

fn default_algorithms() -> Vec<JwtAlgorithm> {
    JwtAlgorithm::ALL.to_vec()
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
            scopes: default_scopes(),
            username_claim: default_username_claim(),
            groups_claim: default_groups_claim(),
            algorithms: default_algorithms(),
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
        errors.length("client_id", self.client_id.len(), 1, max);
        errors.length("username_claim", self.username_claim.len(), 1, max);
        errors.length("groups_claim", self.groups_claim.len(), 1, max);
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
        errors.count("scopes", self.scopes.len(), 0, IDENTITY_LIST_MAX_COUNT);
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
        errors.count("algorithms", self.algorithms.len(), 1, IDENTITY_LIST_MAX_COUNT);
    }
}
