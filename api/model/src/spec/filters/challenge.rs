//! Settings of the browser challenge.

use super::FilterSettings;
use crate::base::limits::POLICY_BODY_MAX_BYTES;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::security::{validate_paths, validate_words};

/// Requires clients to keep a cookie, and busy clients to solve a proof of work.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrowserChallenge {
    /// When clients are challenged.
    #[field(default = ChallengeWhen::Always)]
    pub when: ChallengeWhen,
    /// With `when: overload`, the virtual server also counts as overloaded above this many requests per second, on all
    /// nodes together.
    #[field(range = 1..=1_000_000)]
    pub overload_rate_per_s: Option<u32>,
    /// Requests per minute that an address may send with the cookie alone. Above that, it must solve a proof of work,
    /// which needs JavaScript. With 0, every client must.
    #[field(default = 300, range = 0..=1_000_000)]
    pub cookie_requests_per_minute: u32,
    /// Difficulty of the proof of work. Each bit doubles the time that a browser needs.
    #[field(default = 18, range = 8..=24)]
    pub difficulty_bits: u8,
    /// How long a passed challenge is valid, in seconds.
    #[field(default = 86_400, range = 60..=30 * 86_400)]
    pub validity_s: u32,
    /// Paths that are never challenged (up to 64). `*` matches one segment, and a final `**` matches the rest.
    #[field(omit_default)]
    pub exempt_paths: Vec<String>,
    /// Clients whose `User-Agent` contains one of these strings are never challenged (up to 64). Any client can send
    /// them.
    #[field(omit_default)]
    pub exempt_user_agents: Vec<String>,
    /// Your own HTML page. It must contain `${challenge}` once, where the status text, progress bar and script go. It
    /// can load styles, images and fonts, but no scripts. If omitted, a neutral page is used.
    #[field(length = 1..=POLICY_BODY_MAX_BYTES, since = EDGE)]
    pub page: Option<String>,
}

/// Marks the place of the challenge in [`BrowserChallenge::page`].
pub const CHALLENGE_PLACEHOLDER: &str = "${challenge}";

/// When clients are challenged.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ChallengeWhen {
    /// At all times.
    #[default]
    Always,
    /// While the node or the virtual server is overloaded, and for a minute afterward.
    Overload,
}

impl FilterSettings for BrowserChallenge {
    fn validate(&self, errors: &mut FieldErrors) {
        if self.overload_rate_per_s.is_some() {
            errors.require(
                self.when == ChallengeWhen::Overload,
                "overload_rate_per_s",
                "not_allowed",
                || message!("security.needs_overload", "is only allowed with when: overload"),
            );
        }
        if let Some(page) = &self.page {
            errors.require(
                page.matches(CHALLENGE_PLACEHOLDER).count() == 1,
                "page",
                "invalid_value",
                || {
                    message!(
                        "security.challenge_placeholder",
                        "must contain {placeholder} exactly once, inside the body of the page",
                        placeholder = CHALLENGE_PLACEHOLDER
                    )
                },
            );
        }
        validate_paths(errors, "exempt_paths", &self.exempt_paths);
        validate_words(errors, "exempt_user_agents", &self.exempt_user_agents);
    }
}
