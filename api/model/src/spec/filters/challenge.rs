//! Settings of the browser challenge.

use serde::{Deserialize, Serialize};

use super::FilterSettings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::security::{validate_paths, validate_words};

/// Requires clients to keep a cookie, and busy clients to solve a proof of work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct BrowserChallenge {
    /// When clients are challenged.
    pub when: ChallengeWhen,
    /// With `when: overload`, the virtual server also counts as overloaded above this many requests per second, on all
    /// nodes together (1 to 1,000,000).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overload_rate_per_s: Option<u32>,
    /// Requests per minute that an address may send with the cookie alone (up to 1,000,000). Above that, it must solve a
    /// proof of work, which needs JavaScript. With 0, every client must.
    pub cookie_requests_per_minute: u32,
    /// Difficulty of the proof of work (8 to 24). Each bit doubles the time that a browser needs.
    pub difficulty_bits: u8,
    /// How long a passed challenge is valid, in seconds (1 minute to 30 days).
    pub validity_s: u32,
    /// Paths that are never challenged (up to 64). `*` matches one segment, and a final `**` matches the rest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt_paths: Vec<String>,
    /// Clients whose `User-Agent` contains one of these strings are never challenged (up to 64). Any client can send
    /// them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt_user_agents: Vec<String>,
}

/// When clients are challenged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ChallengeWhen {
    /// At all times.
    #[default]
    Always,
    /// While the node or the virtual server is overloaded, and for a minute afterward.
    Overload,
}

impl Default for BrowserChallenge {
    fn default() -> Self {
        Self {
            when: ChallengeWhen::Always,
            overload_rate_per_s: None,
            cookie_requests_per_minute: 300,
            difficulty_bits: 18,
            validity_s: 86_400,
            exempt_paths: Vec::new(),
            exempt_user_agents: Vec::new(),
        }
    }
}

impl FilterSettings for BrowserChallenge {
    fn validate(&self, errors: &mut FieldErrors) {
        if let Some(rate) = self.overload_rate_per_s {
            errors.range("overload_rate_per_s", rate, 1, 1_000_000);
            errors.require(
                self.when == ChallengeWhen::Overload,
                "overload_rate_per_s",
                "not_allowed",
                || message!("security.needs_overload", "is only allowed with when: overload"),
            );
        }
        errors.range("cookie_requests_per_minute", self.cookie_requests_per_minute, 0, 1_000_000);
        errors.range("difficulty_bits", self.difficulty_bits, 8, 24);
        errors.range("validity_s", self.validity_s, 60, 30 * 86_400);
        validate_paths(errors, "exempt_paths", &self.exempt_paths);
        validate_words(errors, "exempt_user_agents", &self.exempt_user_agents);
    }
}
