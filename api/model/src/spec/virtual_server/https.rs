//! Keeping clients on TLS: sent there by redirect, and told to stay by HSTS (RFC 6797).

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Longest that clients are told to stay with TLS, in seconds (10 years).
const MAX_AGE_MAX_S: u64 = 10 * 365 * 24 * 3_600;
/// What browsers ask of whoever wants to stand in their lists, in seconds (a year).
const PRELOAD_MAX_AGE_MIN_S: u64 = 365 * 24 * 3_600;

/// A redirect of every HTTP request to the same URL over HTTPS. Requests do not reach policies or members.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForceHttps {
    /// Redirect status code: 301, 302, 307 or 308. Codes 307 and 308 preserve the method and body (RFC 9110 §15.4);
    /// clients may cache 301 and 308.
    #[field(default = 308)]
    pub status: u16,
    /// HTTPS port to redirect to.
    #[field(default = 443, range = 1..=u16::MAX)]
    pub port: u16,
}

impl ForceHttps {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let is_redirect = matches!(self.status, 301 | 302 | 307 | 308);
        errors.require(is_redirect, "status", "out_of_range", || {
            message!(
                "virtual_server.invalid_redirect_status",
                "must be 301, 302, 307 or 308 (got {status})",
                status = self.status
            )
        });
    }
}

/// HTTP Strict Transport Security (HSTS, RFC 6797): adds `Strict-Transport-Security` to every response. It replaces the
/// member's header, unless a policy overrides it for the request.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hsts {
    /// How long clients must use only HTTPS, in seconds. Set to 0 to make clients forget the policy.
    #[field(range = 0..=MAX_AGE_MAX_S)]
    pub max_age_s: u64,
    /// Whether the policy also applies to subdomains.
    #[field(default)]
    pub include_subdomains: bool,
    /// Whether browsers may add the host to their HSTS preload lists. Requires `include_subdomains` and a `max_age_s`
    /// of at least one year (31,536,000). Removal from the lists takes months.
    #[field(default)]
    pub preload: bool,
}

impl Hsts {
    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        let may_preload = self.include_subdomains && self.max_age_s >= PRELOAD_MAX_AGE_MIN_S;
        errors.require(!self.preload || may_preload, "preload", "not_allowed", || {
            message!(
                "virtual_server.hsts_preload",
                "requires include_subdomains and a max_age_s of at least {min}",
                min = PRELOAD_MAX_AGE_MIN_S
            )
        });
    }

    /// The field's value (RFC 6797 §6.1).
    pub fn value(&self) -> String {
        let subdomains = if self.include_subdomains { "; includeSubDomains" } else { "" };
        let preload = if self.preload { "; preload" } else { "" };
        format!("max-age={}{subdomains}{preload}", self.max_age_s)
    }
}

#[cfg(test)]
mod tests;
