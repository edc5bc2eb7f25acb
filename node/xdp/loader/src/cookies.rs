//! Decides when SYN cookies are enabled.
//!
//! ```text
//!            more than `half_open_max_count` half-open connections
//!   Off ──────────────────────────────────────────────────────► On
//!    ▲                                                          │
//!    └──────────────────────────────────────────────────────────┘
//!            30 s with at most half as many, even without cookies
//! ```
//! Invariant: cookies stay on during a flood, even though they prevent it from creating half-open connections.

use ballast_model::SynCookies;

/// How long the load must stay below the threshold before cookies are turned off.
const COOLDOWN_MS: u64 = 30_000;
/// How long an unanswered handshake would have stayed half-open without cookies, in seconds.
const HALF_OPEN_S: u64 = 30;

/// Whether SYN cookies are on, with hysteresis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CookieSwitch {
    is_on: bool,
    /// Since when the load has been below the threshold.
    calm_since_ms: Option<u64>,
}

/// Measurements of incomplete handshakes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unanswered {
    /// Half-open connections in the flow table.
    pub(crate) half_open: u64,
    /// Cookies that were sent but not returned, per second.
    pub(crate) cookies_per_s: u64,
}

impl CookieSwitch {
    /// Updates the state from new measurements, and returns whether SYN cookies are on.
    pub(crate) fn judge(
        &mut self,
        policy: SynCookies,
        half_open_max_count: u32,
        seen: Unanswered,
        now_ms: u64,
    ) -> bool {
        let max_count = u64::from(half_open_max_count);
        let from_cookies = seen.cookies_per_s.saturating_mul(HALF_OPEN_S);
        let would_be_open = seen.half_open.saturating_add(from_cookies);
        let is_calm = would_be_open <= max_count / 2;
        self.calm_since_ms = is_calm.then(|| self.calm_since_ms.unwrap_or(now_ms));
        let was_calm_for_long = self
            .calm_since_ms
            .is_some_and(|since_ms| now_ms.saturating_sub(since_ms) >= COOLDOWN_MS);
        self.is_on = match policy {
            SynCookies::Always => true,
            SynCookies::Never => false,
            SynCookies::Auto => seen.half_open > max_count || self.is_on && !was_calm_for_long,
        };
        self.is_on
    }
}

#[cfg(test)]
mod tests;
