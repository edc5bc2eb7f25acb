//! Variables, which carry a value from one rule to later ones.

use super::template::Place;
use super::{Action, Condition, PathRewrite, Piece, PolicyRule, QueryRewrite, Template, syntax};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Maximum number of variables that one rule sets.
pub(crate) const VARIABLE_MAX_COUNT: usize = 16;

/// A variable assignment. The steps run in the order `value`, `extract`, `divide_by`. If a step has no result, the
/// variable is empty.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SetVariable {
    /// Name of the variable: 1 to 64 letters, digits, `_` and `-`.
    pub name: String,
    /// The value, as a template such as `${header.X-Tenant}`. JWT claims and secrets are not available.
    pub value: Template,
    /// Regular expression to search the value for (up to 1,024 bytes). The variable gets the first capture group, or
    /// the whole match if there is no group.
    pub extract: Option<String>,
    /// Reads the value as a non-negative integer and divides it by this number, rounding down. Use it to group numeric
    /// IDs.
    #[field(range = 1..=u32::MAX)]
    pub divide_by: Option<u32>,
}

impl PolicyRule {
    /// The templates in its variables, header edits, rewrite and redirect.
    pub fn templates(&self) -> Vec<&Template> {
        let mut found: Vec<_> = self.variables.iter().map(|it| &it.value).collect();
        found.extend(self.request_headers.templates().chain(self.response_headers.templates()));
        let rewrite = self.rewrite.as_ref().map(|it| (&it.host, &it.path, &it.query));
        let redirect = match &self.action {
            Action::Redirect(it) => Some((&it.host, &it.path, &it.query)),
            _ => None,
        };
        for (host, path, query) in rewrite.into_iter().chain(redirect) {
            found.extend(host);
            match path {
                Some(PathRewrite::Set(path)) => found.push(path),
                Some(PathRewrite::Regex(regex)) => found.push(&regex.to),
                Some(PathRewrite::Prefix(_)) | None => {}
            }
            if let QueryRewrite::Set(query) = query {
                found.push(query);
            }
        }
        found
    }

    /// The names of the variables that it reads without setting them itself.
    pub(crate) fn required_variables(&self) -> Vec<&str> {
        let pieces = self.templates().into_iter().flat_map(|it| it.pieces().unwrap_or_default());
        let in_templates = pieces.filter_map(|piece| match piece {
            Piece::Var(name) => Some(name),
            _ => None,
        });
        let keys = self.rate_limits.iter().flat_map(|limit| &limit.key);
        let in_keys = keys.filter_map(|part| match part {
            super::KeyPart::Variable(name) => Some(name.as_str()),
            _ => None,
        });
        let in_keys = in_keys.chain(match &self.persistence {
            Some(crate::spec::virtual_server::Persistence::Variable { name, .. }) => {
                Some(name.as_str())
            }
            _ => None,
        });
        let is_foreign = |name: &&str| self.variables.iter().all(|own| own.name != *name);
        let mut names: Vec<_> = in_templates.chain(in_keys).filter(is_foreign).collect();
        if let Some(when) = &self.when {
            when.visit("", &mut |_, condition| {
                if let Condition::Variable(field) = condition {
                    names.push(&field.name);
                }
            });
        }
        names
    }
}

pub(super) fn validate(variables: &[SetVariable], errors: &mut FieldErrors, group_count: usize) {
    errors.within("variables", |errors| {
        for (i, variable) in variables.iter().enumerate().take(VARIABLE_MAX_COUNT) {
            errors.within(i, |errors| {
                validate_name(errors, &variable.name);
                variable.value.validate_with_groups(errors, "value", Place::Text, group_count);
                if let Some(pattern) = &variable.extract {
                    syntax::regex(errors, "extract", pattern);
                }
            });
        }
    });
}

pub(super) fn is_name(name: &str) -> bool {
    (1..=64).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-'))
}

pub(in crate::spec) fn validate_name(errors: &mut FieldErrors, name: &str) {
    validate_name_at(errors, "name", name);
}

pub(super) fn validate_name_at(errors: &mut FieldErrors, segment: &str, name: &str) {
    errors.require(is_name(name), segment, "invalid_name", || {
        message!("policy.invalid_variable_name", "must be 1 to 64 letters, digits, '_' and '-'")
    });
}
