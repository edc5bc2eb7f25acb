//! The older form of an inline page of the `error_pages` filter.

use std::collections::BTreeSet;

use crate::base::limits::{ERROR_PAGE_MAX_COUNT, POLICY_BODY_MAX_BYTES};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::spec::filters::error_pages::validate_statuses;
use crate::spec::policy::validate_content_type;

/// A custom error page for requests that fail before a member responds. It replaces the one-line text error. Responses
/// from members and policies are not replaced, and gRPC calls still get a gRPC status.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorPage {
    /// Status codes that use this page (400 to 599). If empty, the page is used for every status that has no page of
    /// its own.
    #[field(omit_default)]
    pub statuses: BTreeSet<u16>,
    /// Media type of the page, sent as `Content-Type`.
    #[field(default = html())]
    pub content_type: String,
    /// Content of the page.
    #[field(length = 1..=POLICY_BODY_MAX_BYTES)]
    pub body: String,
}

fn html() -> String {
    "text/html; charset=utf-8".to_owned()
}

impl ErrorPage {
    /// The page of `pages` for a status.
    pub fn of(pages: &[Self], status: u16) -> Option<&Self> {
        let own = pages.iter().find(|page| page.statuses.contains(&status));
        own.or_else(|| pages.iter().find(|page| page.statuses.is_empty()))
    }
}

pub(crate) fn validate(errors: &mut FieldErrors, pages: &[ErrorPage]) {
    let mut taken = BTreeSet::new();
    errors.within("error_pages", |errors| {
        for (i, page) in pages.iter().enumerate().take(ERROR_PAGE_MAX_COUNT) {
            errors.within(i, |errors| {
                validate_content_type(errors, &page.content_type);
                validate_statuses(errors, &page.statuses, &mut taken);
            });
        }
    });
}
