//! Requests and responses for single sign-on (SSO) through identity providers.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::spec::user::Role;

/// The single sign-on (SSO) options available in addition to local accounts: `GET /sign-in`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignInOptions {
    /// The enabled identity providers, sorted by name.
    pub providers: Vec<SignInProvider>,
}

/// An identity provider that users can sign in with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignInProvider {
    /// The provider name.
    pub name: String,
    /// The display name.
    pub title: String,
    /// The URL at which a browser starts signing in. If absent, send the username and password to `POST /sessions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

/// A request to exchange the ticket from a browser sign-in for a session: `POST /sessions/ticket`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TicketRequest {
    /// The ticket delivered by the browser.
    pub ticket: String,
    /// The secret from which the challenge was derived. Only the client that started the sign-in knows it.
    pub verifier: String,
}

impl fmt::Debug for TicketRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TicketRequest").finish_non_exhaustive()
    }
}

/// A request to test an identity provider: `POST /identity-providers/{name}/test`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ProviderTestRequest {
    /// The user to look up in the LDAP directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// The password to verify. If absent, no password is verified.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

impl fmt::Debug for ProviderTestRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProviderTestRequest")
            .field("username", &self.username)
            .finish_non_exhaustive()
    }
}

/// The result of an identity provider test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProviderTestReport {
    /// Whether every step succeeded and the user, if one was given, would have a role.
    pub ok: bool,
    /// The steps, in the order in which they ran.
    pub steps: Vec<ProviderTestStep>,
    /// The username in Ballast, such as `ann@corp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The role that the user would have. Absent if the user would have no access.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
}

/// One step of an identity provider test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProviderTestStep {
    /// The step name, such as `connected`, `tls`, `account`, `found`, `password`, `groups` or `role`.
    pub step: String,
    /// Whether the step succeeded.
    pub ok: bool,
    /// Details of the result.
    pub detail: String,
    /// True if the test cannot check this step. In that case `ok` is also true, and `detail` says what to verify.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
}
