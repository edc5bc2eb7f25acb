//! Scopes limit an account to resources with certain labels, so that several teams can share a cluster.
//!
//! Invariant: an account never has more access than its labels grant. An invalid selector is rejected on input.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::limits::SCOPE_MAX_COUNT;
use crate::base::message::Message;
use crate::base::resource::Labels;
use crate::base::settings::Settings;
use crate::base::validate::FieldErrors;
use crate::encoding::json;
use crate::message;

/// The label of resources that every scoped account can see and refer to, but not change.
pub const SHARED_LABEL: &str = "shared";
/// The value that [`SHARED_LABEL`] must have.
pub const SHARED_VALUE: &str = "true";

/// A selector for one label, written `team=web`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LabelSelector {
    key: String,
    value: String,
}

impl Settings for LabelSelector {}

impl LabelSelector {
    /// The label's key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Whether `labels` contains this label.
    pub fn matches(&self, labels: &Labels) -> bool {
        labels.get(&self.key) == Some(&self.value)
    }
}

impl fmt::Display for LabelSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}

impl FromStr for LabelSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::read(text).map_err(|error| error.text)
    }
}

impl LabelSelector {
    /// Like [`str::parse`], but the error has a message key.
    ///
    /// # Errors
    /// Why `text` is not valid.
    pub fn read(text: &str) -> Result<Self, Message> {
        match text.split_once('=') {
            Some((key, value)) if !key.is_empty() => {
                Ok(Self { key: key.to_owned(), value: value.to_owned() })
            }
            _ => Err(message!(
                "field.invalid_selector",
                "must be a label selector such as \"team=web\" (got {text:?})",
                text
            )),
        }
    }
}

impl Serialize for LabelSelector {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for LabelSelector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::read(&String::deserialize(deserializer)?).map_err(json::invalid)
    }
}

/// The labels that limit an account. It owns the resources that have any of them. An empty scope is unlimited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Scope(Vec<LabelSelector>);

impl Settings for Scope {}

impl Scope {
    /// No limit.
    pub const UNLIMITED: Self = Self(Vec::new());

    /// The labels.
    pub fn selectors(&self) -> &[LabelSelector] {
        &self.0
    }

    /// Whether the account is not limited.
    pub fn is_unlimited(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the account may change a resource with these labels.
    pub fn owns(&self, labels: &Labels) -> bool {
        self.is_unlimited() || self.0.iter().any(|selector| selector.matches(labels))
    }

    /// Whether the account may see and refer to a resource with these labels.
    pub fn sees(&self, labels: &Labels) -> bool {
        self.owns(labels) || labels.get(SHARED_LABEL).is_some_and(|value| value == SHARED_VALUE)
    }

    /// Whether `other` grants no more access than this scope.
    pub fn includes(&self, other: &Self) -> bool {
        let is_mine = |selector| self.0.contains(selector);
        self.is_unlimited() || (!other.is_unlimited() && other.0.iter().all(is_mine))
    }

    pub(crate) fn validate(&self, is_administrator: bool, errors: &mut FieldErrors) {
        errors.count("scope", self.0.len(), 0, SCOPE_MAX_COUNT);
        errors.require(self.is_unlimited() || !is_administrator, "scope", "not_allowed", || {
            message!(
                "user.scoped_admin",
                "cannot be set for role admin, which manages users and nodes; use \
                 role editor or lower"
            )
        });
        let shares = |selector: &LabelSelector| selector.key == SHARED_LABEL;
        errors.require(!self.0.iter().any(shares), "scope", "not_allowed", || {
            message!(
                "user.scope_shared_label",
                "must not use the label {label:?}, which marks resources that all \
                 accounts may refer to",
                label = SHARED_LABEL
            )
        });
    }
}

impl FromIterator<LabelSelector> for Scope {
    fn from_iter<I: IntoIterator<Item = LabelSelector>>(selectors: I) -> Self {
        Self(selectors.into_iter().collect())
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let selectors: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&selectors.join(" or "))
    }
}

#[cfg(test)]
mod tests;
