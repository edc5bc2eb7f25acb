//! When a request that failed at a member is tried again, at another.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;
use crate::message;

/// When to retry a failed request. Retries go to another member if there is one.
///
/// A request is retried only while none of its body has been discarded from the buffer. A request that may have reached
/// the member is retried only if its method is idempotent (RFC 9110 §9.2.2) or `non_idempotent` is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RetryPolicy {
    /// Failures that trigger a retry.
    pub causes: Vec<RetryCause>,
    /// Status codes that trigger a retry if `causes` includes `status` (up to 16 codes, each 200 to 599).
    pub statuses: Vec<u16>,
    /// Maximum number of attempts per request, including the first (1 to 10).
    pub max_attempts: u32,
    /// Response timeout for each attempt, in milliseconds (10 ms to 1 day). If omitted, the virtual server's response
    /// timeout applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per_try_timeout_ms: Option<u64>,
    /// Retry budget, as a percentage of this node's requests to the pool in the last 10 seconds (0 to 100). It keeps
    /// retries from overwhelming members that are already overloaded.
    pub budget_percent: u32,
    /// Retries per second allowed in addition to `budget_percent` (0 to 10,000).
    pub budget_min_per_s: u32,
    /// Whether to retry non-idempotent requests, such as `POST`, even if the member may have processed them.
    pub non_idempotent: bool,
}

/// A failure that triggers a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum RetryCause {
    /// The connection was refused, timed out or otherwise could not be established.
    ConnectFailure,
    /// The connection was lost before the first byte of the response.
    ResetBeforeResponse,
    /// The response status is listed in `statuses`.
    Status,
    /// The response timed out.
    Timeout,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            causes: vec![RetryCause::ConnectFailure, RetryCause::ResetBeforeResponse],
            statuses: vec![502, 503, 504],
            max_attempts: 3,
            per_try_timeout_ms: None,
            budget_percent: 20,
            budget_min_per_s: 10,
            non_idempotent: false,
        }
    }
}

impl RetryPolicy {
    /// Whether requests are tried again for that cause.
    pub fn is_for(&self, cause: RetryCause) -> bool {
        self.causes.contains(&cause)
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.count("causes", self.causes.len(), 0, 4);
        errors.count("statuses", self.statuses.len(), 0, 16);
        errors.within("statuses", |errors| {
            for (i, status) in self.statuses.iter().enumerate() {
                errors.require((200..=599).contains(status), i, "out_of_range", || {
                    message!(
                        "field.out_of_range",
                        "must be between {min} and {max} (got {value})",
                        min = 200,
                        max = 599,
                        value = status
                    )
                });
            }
        });
        errors.range("max_attempts", self.max_attempts, 1, 10);
        if let Some(timeout_ms) = self.per_try_timeout_ms {
            errors.timeout_ms("per_try_timeout_ms", timeout_ms, 10);
        }
        errors.range("budget_percent", self.budget_percent, 0, 100);
        errors.range("budget_min_per_s", self.budget_min_per_s, 0, 10_000);
    }
}
