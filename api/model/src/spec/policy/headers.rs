//! Header edits that replace part of a value, or that depend on the response's status or content type.

use std::ops::RangeInclusive;

use super::template::Place;
use super::{HeaderEdits, Piece, Template, syntax};
use crate::base::limits::POLICY_HEADER_EDIT_MAX_COUNT;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// A regular expression replacement in a header. It replaces the first match in each line of the header; lines without
/// a match are unchanged.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeaderReplacement {
    /// Name of the header.
    pub name: String,
    /// Regular expression to search for (up to 1,024 bytes).
    pub pattern: String,
    /// Replacement, as a template. Use `$1` to `$9` for capture groups. A line that becomes empty is removed.
    pub to: Template,
}

impl HeaderEdits {
    /// The statuses that the edits are limited to. Empty means all.
    pub fn status_limits(&self) -> Vec<RangeInclusive<u16>> {
        let ranges = self.status_ranges.iter().filter_map(|range| status_range(range));
        self.statuses.iter().map(|status| *status..=*status).chain(ranges).collect()
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.set.values().chain(self.add.values()).chain(self.replace.iter().map(|it| &it.to))
    }

    pub(super) fn validate_replacements(&self, errors: &mut FieldErrors) {
        errors.within("replace", |errors| {
            for (i, it) in self.replace.iter().enumerate().take(POLICY_HEADER_EDIT_MAX_COUNT) {
                errors.within(i, |errors| it.validate(errors));
            }
        });
    }

    pub(super) fn validate_response_settings(&self, errors: &mut FieldErrors) {
        let ranges = &self.status_ranges;
        errors.within("status_ranges", |errors| {
            for (i, range) in ranges.iter().enumerate().take(POLICY_HEADER_EDIT_MAX_COUNT) {
                errors.require(status_range(range).is_some(), i, "out_of_range", || {
                    message!(
                        "policy.invalid_status_range",
                        "must be a range of statuses between 100 and 599, such as 200-399"
                    )
                });
            }
        });
        for (segment, types) in [
            ("content_types", &self.content_types),
            ("except_content_types", &self.except_content_types),
        ] {
            errors.within(segment, |errors| {
                for (i, range) in types.iter().enumerate().take(POLICY_HEADER_EDIT_MAX_COUNT) {
                    syntax::media_range(errors, &i.to_string(), range);
                }
            });
        }
    }

    pub(super) fn reject_response_settings(&self, errors: &mut FieldErrors) {
        for (segment, is_unset) in [
            ("expires_s", self.expires_s.is_none()),
            ("statuses", self.statuses.is_empty()),
            ("status_ranges", self.status_ranges.is_empty()),
            ("content_types", self.content_types.is_empty()),
            ("except_content_types", self.except_content_types.is_empty()),
        ] {
            errors.require(is_unset, segment, "not_allowed", || {
                message!("policy.only_in_responses", "is only allowed in response_headers")
            });
        }
    }
}

impl HeaderReplacement {
    fn validate(&self, errors: &mut FieldErrors) {
        syntax::editable_field(errors, "name", &self.name);
        syntax::regex(errors, "pattern", &self.pattern);
        let group_count = syntax::group_count(&self.pattern);
        self.to.validate_with_groups(errors, "to", Place::PartOfValue, group_count);
        let pieces = self.to.pieces().unwrap_or_default();
        let has_secret = pieces.iter().any(|piece| matches!(piece, Piece::Secret(_)));
        errors.require(!has_secret, "to", "invalid_template", || {
            message!("policy.secret_in_replacement", "must not refer to a secret; use set or add")
        });
    }
}

fn status_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-')?;
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (100 <= first && first <= last && last <= 599).then_some(first..=last)
}
