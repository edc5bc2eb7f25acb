//! Where a request carries its token.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::syntax;

/// Where to look for the token. Set at least one field. If a request has several tokens, all must be valid, and claims
/// come from the first in the order header, query, cookie.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TokenSource {
    /// Request header that contains the token. The prefix `Bearer` is required for `Authorization`, and optional for
    /// other headers.
    pub header: Option<String>,
    /// Query parameter that contains the token. Its value is masked in the access log.
    pub query: Option<String>,
    /// Cookie that contains the token.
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
