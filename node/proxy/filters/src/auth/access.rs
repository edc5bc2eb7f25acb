//! What an authenticated user or API key may do: the allow list and the rate limit.
//!
//! Invariant: only a verified name is counted, so a client can neither use up another's limit nor get a second one.

use std::collections::HashSet;

use ballast_model::spec::filters::auth::UserRateLimit;
use ballast_policy::limiter::{Admission, Rate};
use ballast_telemetry::FailureReason;

use crate::{Context, Rejection};

const SECOND_NS: u64 = 1_000_000_000;

/// The checks that follow authentication.
#[derive(Debug)]
pub(super) struct Access {
    /// `None` admits all names.
    allowed: Option<HashSet<Vec<u8>>>,
    limit: Option<Limit>,
}

#[derive(Debug)]
struct Limit {
    rate: Rate,
    /// Identifies the counters. It includes the rate, so a changed limit starts from zero.
    counter: String,
    description: String,
}

impl Access {
    /// `issuer` is the filter's name, and the credential set or pool that the names come from.
    pub(super) fn new(
        issuer: (&str, &str),
        allowed: Option<&[String]>,
        limit: Option<UserRateLimit>,
    ) -> Self {
        let limit = limit.map(|UserRateLimit { requests, interval_s, burst, .. }| {
            let ((filter, source), burst) = (issuer, burst.unwrap_or(requests));
            Limit {
                rate: Rate::new(requests, interval_s, burst),
                counter: format!("{filter} {source} {requests} {interval_s} {burst}"),
                description: format!("{requests} requests per {interval_s} s"),
            }
        });
        let allowed = allowed.map(|names| names.iter().map(|it| it.as_bytes().to_vec()).collect());
        Self { allowed, limit }
    }

    /// Admits and counts a request of `name`. A dry run does not know the name, and only describes the checks.
    pub(super) fn check(&self, cx: &Context<'_>, name: &[u8]) -> Result<(), Rejection> {
        if cx.is_dry_run() {
            if self.allowed.is_some() {
                cx.explain(|| {
                    "checks the name against the allow list; assumed to be listed".into()
                });
            }
            if let Some(Limit { description, .. }) = &self.limit {
                cx.explain(|| format!("limits each name to {description}; assumed to pass"));
            }
            return Ok(());
        }
        self.check_allowed(name)?;
        let Some(limit) = &self.limit else { return Ok(()) };
        let key = [limit.counter.as_bytes(), cx.virtual_server.as_bytes(), name].join(&b' ');
        match cx.check_rate(&key, limit.rate) {
            Admission::Passed => Ok(()),
            Admission::Refused { retry_after_ns } => {
                Err(Rejection::new(429, FailureReason::RateLimited)
                    .with_detail(format!("the user or key exceeded {}", limit.description))
                    .with_header("Retry-After", retry_after_ns.div_ceil(SECOND_NS).to_string()))
            }
        }
    }

    /// Checks only the allow list.
    pub(super) fn check_allowed(&self, name: &[u8]) -> Result<(), Rejection> {
        match self.allowed.as_ref().is_none_or(|allowed| allowed.contains(name)) {
            true => Ok(()),
            false => Err(Rejection::new(403, FailureReason::AuthRejected)
                .with_detail("the user or key is not in the filter's allow list")),
        }
    }
}
