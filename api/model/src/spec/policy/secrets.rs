//! Secrets in the values of request headers: `${secret.NAME}`.
//!
//! Invariant: a stored policy holds the names of its secrets in its rules, and their values only encrypted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::template::Place;
use super::{HeaderEdits, Piece, PolicyRule, PolicySpec, Template};
use crate::base::limits::{POLICY_LIST_MAX_COUNT, POLICY_TEXT_MAX_BYTES};
use crate::base::settings::Settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// Secret values by name. `Debug` prints only the names.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
#[non_exhaustive]
pub struct Secrets(BTreeMap<String, String>);

impl Settings for Secrets {}

impl Secrets {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads what [`Secrets::to_bytes`] wrote.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    /// The plaintext that is encrypted; the same secrets give the same bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// The value of the secret called `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

impl<N: Into<String>, V: Into<String>> FromIterator<(N, V)> for Secrets {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        Self(pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl PolicySpec {
    /// The names of the secrets that request headers refer to.
    pub fn secret_names(&self) -> BTreeSet<&str> {
        let values = self.rules.iter().flat_map(|rule| values(&rule.request_headers));
        values.flat_map(|(_, _, template)| names_in(template)).collect()
    }

    /// Takes the given secrets out of the spec and returns all that its rules need. A secret that is not given keeps
    /// its value in `stored`; one that no rule refers to any more is dropped. Notes invalid and missing values.
    pub fn take_secrets(&mut self, stored: &Secrets, errors: &mut FieldErrors) -> Secrets {
        self.validate_given_secrets(errors);
        let given = std::mem::take(&mut self.secrets);
        let mut needed = BTreeMap::new();
        for name in self.secret_names() {
            match given.get(name).or_else(|| stored.get(name)) {
                Some(value) => {
                    needed.insert(name.to_owned(), value.to_owned());
                }
                None => errors.within("secrets", |errors| {
                    errors.push(
                        name,
                        "required",
                        message!(
                            "policy.secret_required",
                            "is used by a header and has no stored value"
                        ),
                    );
                }),
            }
        }
        Secrets(needed)
    }

    /// The rules with each `${secret.NAME}` replaced by its value. Names without a value stay as they are.
    pub fn rules_with(&self, secrets: &Secrets) -> Vec<PolicyRule> {
        let mut rules = self.rules.clone();
        for HeaderEdits { set, add, .. } in rules.iter_mut().map(|rule| &mut rule.request_headers) {
            for template in set.values_mut().chain(add.values_mut()) {
                if let Some(filled) = filled(template, secrets) {
                    *template = filled;
                }
            }
        }
        rules
    }

    pub(super) fn validate_secrets(&self, field: &str, errors: &mut FieldErrors) {
        self.validate_given_secrets(errors);
        errors.count("secrets", self.secret_names().len(), 0, POLICY_LIST_MAX_COUNT);
        for (i, rule) in self.rules.iter().enumerate() {
            for (edit, header, template) in values(&rule.response_headers) {
                if names_in(template).next().is_some() {
                    let header = header.replace('~', "~0").replace('/', "~1");
                    let pointer = format!("/{field}/{i}/response_headers/{edit}/{header}");
                    errors.at(&pointer, "not_allowed", || {
                        message!(
                            "policy.secret_in_response",
                            "would send a secret to clients; secrets are for request headers only"
                        )
                    });
                }
            }
        }
    }

    /// No message repeats a value.
    fn validate_given_secrets(&self, errors: &mut FieldErrors) {
        if self.secrets.is_empty() {
            return;
        }
        let used = self.secret_names();
        errors.within("secrets", |errors| {
            for (name, value) in &self.secrets.0 {
                validate::name(errors, name, name);
                errors.require(used.contains(name.as_str()), name, "unused_secret", || {
                    message!(
                        "policy.secret_unused",
                        "is not used by any request header; refer to it in one, or remove it"
                    )
                });
                errors.length(name, value.len(), 1, POLICY_TEXT_MAX_BYTES);
                let place = Place::FieldValue;
                let is_valid = place.allows(value) && value.trim_ascii() == value;
                errors.require(is_valid, name, place.code(), || place.rule());
            }
        });
    }
}

/// Each value with its edit (`set` or `add`) and its header name.
fn values(edits: &HeaderEdits) -> impl Iterator<Item = (&'static str, &String, &Template)> {
    let set = edits.set.iter().map(|(name, value)| ("set", name, value));
    set.chain(edits.add.iter().map(|(name, value)| ("add", name, value)))
}

fn names_in(template: &Template) -> impl Iterator<Item = &str> {
    template.pieces().unwrap_or_default().into_iter().filter_map(|piece| match piece {
        Piece::Secret(name) => Some(name),
        _ => None,
    })
}

/// The template with its secrets as literal text; none where it has no secret, or one has no value.
fn filled(template: &Template, secrets: &Secrets) -> Option<Template> {
    names_in(template).next()?;
    let mut text = String::new();
    for piece in template.pieces().ok()? {
        text += &match piece {
            Piece::Secret(name) => Piece::Literal(secrets.get(name)?).to_string(),
            other => other.to_string(),
        };
    }
    Some(Template::new(text))
}

#[cfg(test)]
mod tests;
