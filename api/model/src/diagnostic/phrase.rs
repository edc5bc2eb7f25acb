//! The sentences of problems, as templates and parameters that can be rendered in any language.

use serde::Serialize;
use serde_json::Value;

use super::{Diagnostic, parameters_of, short};
use crate::base::catalog::{Catalog, fill};
use crate::base::message::Message;

/// Most names that [`some_of`] lists.
const NAME_MAX_COUNT: usize = 5;

/// A sentence, or a part of one.
pub(super) enum Phrase {
    /// The same in every language.
    Text(String),
    /// Of several parameters with the same name, the first is used.
    Template {
        section: &'static str,
        key: &'static str,
        english: &'static str,
        parameters: Vec<(String, Self)>,
    },
    /// A text that is known only at run time, and its key in the catalog's `[phrases]`.
    Term {
        key: String,
        english: String,
    },
    /// Items, and their separator.
    Joined(Vec<Self>, Box<Self>),
    Message(Message),
    /// Another problem. In English it is the sentence that its node sent.
    Cause(Box<Diagnostic>),
    /// See [`Self::in_english`].
    Reworded(String, Box<Self>),
}

impl Phrase {
    /// The sentence of a problem. The template can use all its parameters, and `computed` ones.
    pub(super) fn problem(
        problem: &impl Serialize,
        code: &'static str,
        english: &'static str,
        mut computed: Vec<(String, Self)>,
    ) -> Self {
        let parameters = parameters_of(problem).into_iter();
        computed.extend(parameters.map(|(name, value)| (name, Self::of_value(value))));
        Self::Template { section: "problems", key: code, english, parameters: computed }
    }

    pub(super) fn cause(cause: &Diagnostic) -> Self {
        Self::Cause(Box::new(cause.clone()))
    }

    /// Replaces the English text only.
    pub(super) fn in_english(self, english: String) -> Self {
        Self::Reworded(english, Box::new(self))
    }

    /// Separate from [`Self::translate`], so that a console in English does not load that code.
    pub(super) fn english(&self) -> String {
        match self {
            Self::Text(text) | Self::Term { english: text, .. } | Self::Reworded(text, _) => {
                text.clone()
            }
            Self::Template { english, parameters, .. } => {
                fill(english, &|name| Some(find(parameters, name)?.english()))
                    .unwrap_or_else(|| (*english).to_owned())
            }
            Self::Joined(items, separator) => {
                items.iter().map(Self::english).collect::<Vec<_>>().join(&separator.english())
            }
            Self::Message(message) => message.text.clone(),
            Self::Cause(cause) => short(&cause.message),
        }
    }

    /// Returns `None` if the catalog lacks this phrase. Parts of it that the catalog lacks are in English.
    pub(super) fn translate(&self, catalog: &Catalog) -> Option<String> {
        let part = |part: &Self| part.translate(catalog).unwrap_or_else(|| part.english());
        match self {
            Self::Text(text) => Some(text.clone()),
            Self::Template { section, key, parameters, .. } => {
                fill(catalog.get(section, key)?, &|name| find(parameters, name).map(part))
            }
            Self::Term { key, .. } => catalog.get("phrases", key).map(str::to_owned),
            Self::Joined(items, separator) => {
                Some(items.iter().map(part).collect::<Vec<_>>().join(&part(separator)))
            }
            Self::Message(message) => catalog.message(message.key.as_deref()?),
            Self::Cause(cause) => cause.translate(catalog).or_else(|| Some(cause.message.clone())),
            Self::Reworded(_, phrase) => phrase.translate(catalog),
        }
    }

    /// Strings and numbers are shown as they are, arrays as lists, and nested problems as their sentences.
    fn of_value(value: Value) -> Self {
        match value {
            Value::String(text) => Self::Text(text),
            Value::Array(items) => list(items.into_iter().map(Self::of_value)),
            Value::Object(_) => serde_json::from_value(value).map(Self::Cause).unwrap_or_default(),
            other => other.into(),
        }
    }
}

impl Default for Phrase {
    fn default() -> Self {
        Self::Text(String::new())
    }
}

impl<T: std::fmt::Display> From<T> for Phrase {
    fn from(value: T) -> Self {
        Self::Text(value.to_string())
    }
}

/// An API value, such as the name of a plane. Its key in the catalog is `value @context`.
pub(super) fn term(context: &str, value: &str) -> Phrase {
    Phrase::Term { key: format!("{value} @{context}"), english: value.to_owned() }
}

/// A description from another part of the model. Its key in the catalog is its English.
pub(super) fn described(english: &str) -> Phrase {
    Phrase::Term { key: english.to_owned(), english: english.to_owned() }
}

pub(super) fn join(items: impl IntoIterator<Item: Into<Phrase>>, separator: Phrase) -> Phrase {
    Phrase::Joined(items.into_iter().map(Into::into).collect(), Box::new(separator))
}

pub(super) fn list(items: impl IntoIterator<Item: Into<Phrase>>) -> Phrase {
    join(items, phrase!(", "))
}

pub(super) fn clauses(items: impl IntoIterator<Item: Into<Phrase>>) -> Phrase {
    join(items, phrase!("; "))
}

/// A phrase with a list of names. It is empty if there are none.
pub(super) fn if_any(names: &[String], phrase: impl FnOnce(Phrase) -> Phrase) -> Phrase {
    if names.is_empty() { Phrase::default() } else { phrase(list(names)) }
}

/// The nodes that report a problem. There are none if all do.
pub(super) fn on(nodes: &[String]) -> Phrase {
    if_any(nodes, |nodes| phrase!(" on {nodes}", nodes))
}

/// The first names, and how many more there are.
pub(super) fn some_of(all: &[String]) -> Phrase {
    let (names, total) = (list(all.iter().take(NAME_MAX_COUNT)), all.len());
    match total.saturating_sub(NAME_MAX_COUNT) {
        0 => names,
        more => phrase!("{names} and {more} more", names, more, total),
    }
}

/// The English plural ending for a noun before these names.
pub(super) fn plural(names: &[String]) -> &'static str {
    if names.len() == 1 { "" } else { "s" }
}

/// A duration in its largest unit.
pub(super) fn duration(s: i64) -> Phrase {
    match (s / 86_400, s / 3_600) {
        (0, 0) if s < 60 => phrase!("{s} s", s),
        (0, 0) => phrase!("{minutes} min", minutes = s / 60),
        (0, hours) => phrase!("{hours} h", hours),
        (1, _) => phrase!("1 day"),
        (days, _) => phrase!("{days} days", days),
    }
}

fn find<'a>(parameters: &'a [(String, Phrase)], name: &str) -> Option<&'a Phrase> {
    parameters.iter().find(|(known, _)| known == name).map(|(_, phrase)| phrase)
}
