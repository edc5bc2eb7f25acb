//! What finally becomes of a request.

use std::collections::BTreeSet;

use super::rewrite::Redirect;
use super::syntax;
use crate::base::kind::Kind;
use crate::base::limits::{POLICY_BODY_MAX_BYTES, POLICY_SPLIT_MAX_COUNT};
use crate::base::message::Message;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// The action of a rule: the string `"continue"`, `"stop"` or `"close"`, or an object with exactly one field, such as
/// `{"pool": "web"}`.
#[settings]
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Action {
    /// Continues with the next rule. After the last rule, the request goes to the virtual server's pool.
    #[default]
    Continue,
    /// Forwards the request to the named pool.
    Pool(String),
    /// Splits traffic between pools by percentage, for example for a canary release.
    Split(Split),
    /// Redirects the client.
    Redirect(Redirect),
    /// Returns a fixed response without contacting a member.
    Respond(Respond),
    /// Closes the connection without a response. Over HTTP/2, only the request's stream is reset.
    Close,
    /// Skips the remaining rules. The request goes to its filters, such as `static_files`, and to the virtual server's
    /// pool if none of them responds.
    Stop,
}

impl Action {
    /// Whether the rules that follow are tried.
    pub fn is_continue(&self) -> bool {
        matches!(self, Self::Continue)
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, group_count: usize) {
        match self {
            Self::Continue | Self::Close | Self::Stop => {}
            Self::Pool(name) => pool(errors, name),
            Self::Split(split) => errors.within("split", |errors| split.validate(errors)),
            Self::Redirect(redirect) => {
                errors.within("redirect", |errors| redirect.validate(errors, group_count));
            }
            Self::Respond(respond) => errors.within("respond", |errors| respond.validate(errors)),
        }
    }
}

/// A traffic split between pools by percentage.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct Split {
    /// Pools and their shares of the traffic. The percentages must add up to 100.
    #[field(count = 1..=POLICY_SPLIT_MAX_COUNT)]
    pub pools: Vec<SplitPool>,
    /// Key that keeps a client on the same pool while the percentages are unchanged. When you change them, only clients near the
    /// boundaries between pools move. If omitted, a pool is chosen at random for each request.
    pub stable_by: Option<StableBy>,
}

/// A pool and its share of a traffic split.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct SplitPool {
    /// Name of the pool.
    pub pool: String,
    /// Percentage of requests sent to the pool.
    #[field(range = 0..=100)]
    pub percent: u8,
}

/// The key that identifies a client in a traffic split: `"source"`, `{"cookie": "uid"}` or `{"header": "X-User"}`.
/// Requests without the cookie or header fall back to the client's IP address.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StableBy {
    /// The client's IP address.
    Source,
    /// The value of the named cookie.
    Cookie(String),
    /// The value of the named header.
    Header(String),
}

/// A fixed response returned by the load balancer.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct Respond {
    /// HTTP status code.
    #[field(range = 200..=599)]
    pub status: u16,
    /// Media type of the body, sent as `Content-Type`.
    #[field(default = "text/plain; charset=utf-8")]
    pub content_type: String,
    /// Response body. Must be empty for status 204, 205 and 304. If omitted, the body is empty.
    #[field(omit_default, length = 0..=POLICY_BODY_MAX_BYTES)]
    pub body: String,
}

impl Respond {
    /// An answer without a body.
    pub fn new(status: u16) -> Self {
        Self { status, content_type: Self::default_content_type(), body: String::new() }
    }

    /// Whether answers of that status have a body at all (RFC 9110 §15.3.5, §15.3.6, §15.4.5).
    pub fn has_body(&self) -> bool {
        !matches!(self.status, 204 | 205 | 304)
    }

    fn validate(&self, errors: &mut FieldErrors) {
        errors.require(self.has_body() || self.body.is_empty(), "body", "not_allowed", || {
            message!(
                "policy.body_not_allowed",
                "must be empty for status {status}",
                status = self.status
            )
        });
        validate_content_type(errors, &self.content_type);
    }
}

pub(crate) fn validate_content_type(errors: &mut FieldErrors, content_type: &str) {
    let named = syntax::is_media_type(content_type);
    errors.require(named, "content_type", "invalid_content_type", || {
        message!(
            "field.invalid_media_type",
            "must be a media type such as \"text/html; charset=utf-8\""
        )
    });
}

impl Split {
    fn validate(&self, errors: &mut FieldErrors) {
        let mut names = BTreeSet::new();
        errors.within("pools", |errors| {
            for (i, share) in self.pools.iter().enumerate().take(POLICY_SPLIT_MAX_COUNT) {
                errors.within(i, |errors| {
                    pool(errors, &share.pool);
                    errors.require(names.insert(&share.pool), "pool", "duplicate", || {
                        message!(
                            "field.duplicate_value",
                            "is a duplicate: {value} is already listed",
                            value = Message::resource(Kind::Pool, &share.pool)
                        )
                    });
                });
            }
        });
        let sum: usize = self.pools.iter().map(|share| usize::from(share.percent)).sum();
        errors.require(sum == 100, "pools", "not_100_percent", || {
            message!("policy.split_not_100_percent", "must add up to 100 percent (got {sum})", sum)
        });
        StableBy::validate(self.stable_by.as_ref(), errors);
    }
}

impl StableBy {
    /// Validates the field `stable_by`.
    pub(crate) fn validate(key: Option<&Self>, errors: &mut FieldErrors) {
        match key {
            None | Some(Self::Source) => {}
            Some(Self::Cookie(name)) => {
                errors.within("stable_by", |errors| syntax::cookie_name(errors, "cookie", name));
            }
            Some(Self::Header(name)) => {
                errors.within("stable_by", |errors| syntax::field_name(errors, "header", name));
            }
        }
    }
}

/// That a pool is named at all; whether it is there is a matter of references.
pub(super) fn pool(errors: &mut FieldErrors, name: &str) {
    errors.require(!name.is_empty(), "pool", "required", || {
        message!("field.required", "is required")
    });
}
