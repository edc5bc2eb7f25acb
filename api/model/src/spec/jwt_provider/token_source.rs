//! Where a request carries its token.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::syntax;

/// Where to look for the token. Set at least one field. If a request has several tokens, all must be valid, and claims
/// come from the first in the order header, query, cookie.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct TokenSource {
    /// Request header that contains the token. The prefix `Bearer` is required for `Authorization`, and optional for
    /// other headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// Query parameter that contains the token. Its value is masked in the access log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<String>,
    /// Cookie that contains the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cookie: Option<String>,
}

impl TokenSource {
    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        if *self == Self::default() {
            let message =
                message!("jwt_provider.no_token_source", "must set header, query or cookie");
            errors.here("required", message);
        }
        if let Some(name) = &self.header {
            syntax::field_name(errors, "header", name);
        }
        if let Some(name) = &self.query {
            validate_parameter_name(errors, "query", name);
        }
        if let Some(name) = &self.cookie {
            syntax::cookie_name(errors, "cookie", name);
        }
    }
}

/// Checks the name of a query parameter that carries a credential.
pub(crate) fn validate_parameter_name(errors: &mut FieldErrors, segment: &str, name: &str) {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let is_valid = (1..=128).contains(&name.len()) && name.bytes().all(is_unreserved);
    errors.require(is_valid, segment, "invalid_name", || {
        message!(
            "jwt_provider.invalid_parameter",
            "must be 1 to 128 letters, digits, '-', '.', '_' or '~'"
        )
    });
}
