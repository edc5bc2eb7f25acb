//! Settings of the substitution filter.

use super::FilterSettings;
use super::compression::validate_content_types;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Maximum number of replacements.
pub const REPLACEMENT_MAX_COUNT: usize = 32;
/// Maximum length of [`BodyReplacement::find`], in bytes.
pub const FIND_MAX_BYTES: usize = 1024;
/// Maximum length of [`BodyReplacement::replace`], in bytes.
pub const REPLACE_MAX_BYTES: usize = 16 * 1024;

/// Replaces literal strings in response bodies as they are streamed, and adds a default charset. Compressed responses
/// are decompressed first. Partial content and responses with `Cache-Control: no-transform` are left unchanged.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Substitution {
    /// Strings to replace (at most 32). If several match at the same position, the first one listed wins. Replaced text
    /// is not searched again.
    #[field(omit_default)]
    pub replacements: Vec<BodyReplacement>,
    /// Media types in which to replace (1 to 128), such as `text/html` or `text/*`. Event streams are changed only if
    /// `text/event-stream` itself is listed.
    #[field(default = vec!["text/html".to_owned()])]
    pub content_types: Vec<String>,
    /// A charset, such as `utf-8`, that is added to the `Content-Type` of text, JavaScript and XML responses that have
    /// none, regardless of `content_types`. The body is not converted.
    pub default_charset: Option<String>,
}

/// A literal string in a response body, and its replacement.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BodyReplacement {
    /// The string to find.
    #[field(length = 1..=FIND_MAX_BYTES)]
    pub find: String,
    /// The string to insert instead. If empty, the match is removed.
    #[field(default, length = 0..=REPLACE_MAX_BYTES)]
    pub replace: String,
    /// Whether to replace only the first occurrence in each response.
    #[field(default)]
    pub once: bool,
    /// Whether to ignore the case of ASCII letters.
    #[field(default)]
    pub ignore_case: bool,
}

impl FilterSettings for Substitution {
    fn validate(&self, errors: &mut FieldErrors) {
        let min_count = usize::from(self.default_charset.is_none());
        errors.count("replacements", self.replacements.len(), min_count, REPLACEMENT_MAX_COUNT);
        validate_content_types(errors, &self.content_types);
        if let Some(charset) = &self.default_charset {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.+".contains(&byte);
            let is_valid = (1..=40).contains(&charset.len()) && charset.bytes().all(is_allowed);
            errors.require(is_valid, "default_charset", "invalid_content_type", || {
                message!("substitution.invalid_charset", "must be a charset name such as utf-8")
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::spec::filters::compression::tests::invalid_fields;

    #[test]
    fn substitution_needs_a_replacement_or_a_charset() {
        let check = |settings: Value| invalid_fields(json!({"substitution": settings}));
        assert!(check(json!({"default_charset": "utf-8"})).is_empty());
        assert_eq!(check(json!({})), ["/substitution/replacements"]);
        assert_eq!(check(json!({"default_charset": "a;b"})), ["/substitution/default_charset"]);
        let empty = json!({"replacements": [{"find": ""}]});
        assert_eq!(check(empty), ["/substitution/replacements/0/find"]);
    }
}
