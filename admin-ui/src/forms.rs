//! Form definitions: every field of every resource, derived from the API's own schema.
//!
//! Types, choices, defaults and English help come from the OpenAPI document. `assets/fields.txt` adds labels and the
//! field order. Both are loaded when the first form opens. A field that is missing from `fields.txt` is still shown,
//! after the others. Translations are in the catalog's `[fields]` section.

pub(crate) mod claims;
mod notes;
mod pointers;
pub(crate) mod rules;
mod schema;
pub(crate) mod sections;

use std::collections::BTreeMap;

use ballast_model::Kind;
use serde_json::{Value, json};

use crate::i18n::Localized;
use notes::Notes;

/// The name of the type with the fields that every resource has besides its spec.
pub(crate) const ENVELOPE: &str = "Resource";

/// The definitions of all types used in resources.
#[derive(Debug, Default)]
pub(crate) struct Forms {
    types: BTreeMap<String, Shape>,
}

/// The type of a field's value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Shape {
    /// An IPv4 or IPv6 address.
    Address,
    /// An enum of strings.
    Choice(Vec<Word>),
    /// Anything else, written as JSON.
    Json,
    List(Box<Shape>),
    /// A map from strings to strings.
    Map,
    /// A reference to the type with this name.
    Named(String),
    Number {
        is_whole: bool,
    },
    Object(Vec<Field>),
    Text,
    Toggle,
    /// One of several variants.
    Variants(Vec<Variant>),
}

/// An enum value of the API, and its label.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Word {
    pub(crate) value: String,
    pub(crate) label: Localized,
}

/// A field of a type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) label: Localized,
    /// The help text.
    pub(crate) help: Localized,
    /// The unit of a number, such as `ms`.
    pub(crate) unit: Localized,
    pub(crate) shape: Shape,
    pub(crate) is_required: bool,
    /// A required field may be empty if one of these sibling fields is set.
    pub(crate) alternatives: Vec<String>,
    /// Whether `null` means "not set".
    pub(crate) is_nullable: bool,
    pub(crate) default: Option<Value>,
    /// An example value.
    pub(crate) example: String,
    /// The kind of resource that the field refers to by name.
    pub(crate) refers: Option<Kind>,
    /// The field is shown only while the named sibling has one of these values. `_` means "not set".
    when: Option<(String, Vec<String>)>,
    /// Whether it is a primary field, which is shown outside the advanced settings.
    pub(crate) is_primary: bool,
}

/// One variant of a `oneOf` type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Variant {
    pub(crate) word: Word,
    pub(crate) form: Form,
}

/// How a variant is represented in JSON.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Form {
    /// `{"type": WORD, …}`
    Tagged(Vec<Field>),
    /// `WORD`
    Word,
    /// `{WORD: …}`
    Wrapped(Box<Field>),
}

impl Forms {
    /// Builds the definitions from the OpenAPI document and the contents of `fields.txt`.
    pub(crate) fn read(openapi: &Value, notes: &str) -> Self {
        Self { types: schema::read(openapi, &Notes::read(notes)) }
    }

    /// Resolves a reference to a named type. An unknown type is treated as JSON.
    pub(crate) fn resolve<'a>(&'a self, shape: &'a Shape) -> &'a Shape {
        match shape {
            Shape::Named(name) => {
                self.types.get(name).map_or(&Shape::Json, |shape| self.resolve(shape))
            }
            other => other,
        }
    }

    /// The fields of a type.
    pub(crate) fn fields(&self, name: &str) -> &[Field] {
        match self.types.get(name) {
            Some(Shape::Object(fields)) => fields,
            _ => &[],
        }
    }

    /// The fields of the `spec` of a kind.
    pub(crate) fn spec(&self, kind: Kind) -> &[Field] {
        self.fields(&spec_type(kind))
    }

    /// The initial value for a type.
    pub(crate) fn blank(&self, shape: &Shape) -> Value {
        match self.resolve(shape) {
            Shape::Address | Shape::Text | Shape::Number { .. } => json!(""),
            Shape::Choice(words) => words.first().map_or(Value::Null, |it| json!(it.value)),
            Shape::List(_) => json!([]),
            Shape::Toggle => json!(false),
            Shape::Variants(variants) => {
                variants.first().map_or(Value::Null, |variant| self.begin(variant))
            }
            Shape::Json | Shape::Map | Shape::Named(_) | Shape::Object(_) => json!({}),
        }
    }

    /// The initial value for a newly selected variant.
    pub(crate) fn begin(&self, variant: &Variant) -> Value {
        let word = &variant.word.value;
        match &variant.form {
            Form::Tagged(_) => json!({ "type": word }),
            Form::Word => json!(word),
            Form::Wrapped(field) => json!({ word.as_str(): self.blank(&field.shape) }),
        }
    }
}

impl Field {
    /// The help text as it is shown, without backticks.
    pub(crate) fn hint(&self) -> String {
        self.help.chosen().replace('`', "")
    }

    /// Whether the field applies, given the values of its siblings in `parent`.
    pub(crate) fn applies(&self, parent: &Value) -> bool {
        let Some((sibling, words)) = &self.when else { return true };
        let word: &str = match parent.get(sibling) {
            None | Some(Value::Null) => "",
            Some(Value::String(word)) => word,
            // Any other value is set, but cannot match a string.
            Some(_) => return false,
        };
        words.iter().any(|known| known == word || (known == "_" && word.is_empty()))
    }

    /// Whether the field applies only for some values of a sibling.
    pub(crate) fn is_conditional(&self) -> bool {
        self.when.is_some()
    }

    /// Whether the field holds multi-line text.
    pub(crate) fn is_long(&self) -> bool {
        self.name.ends_with("_pem")
            || matches!(self.name.as_str(), "body" | "htpasswd" | "ocsp_response" | "page")
    }

    /// Whether the field holds a timestamp, in ms since the Unix epoch.
    pub(crate) fn is_timestamp(&self) -> bool {
        self.name.ends_with("_at_ms") || self.name.ends_with("_until_ms") || self.name == "until_ms"
    }

    /// Whether the input must be masked.
    pub(crate) fn is_secret(&self) -> bool {
        matches!(
            self.name.as_str(),
            "acl_token"
                | "hmac_key"
                | "passphrase"
                | "password"
                | "routing_key"
                | "secret"
                | "secret_access_key"
                | "secrets"
        )
    }
}

impl Variant {
    /// Whether `value` is an instance of this variant.
    pub(crate) fn is_of(&self, value: &Value) -> bool {
        let word = self.word.value.as_str();
        match &self.form {
            Form::Tagged(_) => value.get("type").is_some_and(|tag| tag == word),
            Form::Word => value == word,
            Form::Wrapped(_) => value.get(word).is_some(),
        }
    }
}

/// The name of the type of a kind's `spec`.
fn spec_type(kind: Kind) -> String {
    let capitalized = kind.singular().split('-').map(|part| {
        let (first, rest) = part.split_at(1);
        first.to_uppercase() + rest
    });
    capitalized.collect::<String>() + "Spec"
}

#[cfg(test)]
pub(crate) mod tests;
