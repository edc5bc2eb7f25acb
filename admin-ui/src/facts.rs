//! What a resource declares, in few words: for lists, and for the head of its page.

use ballast_model::Kind;
use serde_json::Value;

use crate::forms::{Field, Forms, Shape};
use crate::i18n::{either, say};

/// Most entries of a list that are told.
const LISTED_MAX_COUNT: usize = 3;

/// The fields in front whose values can be told in few words.
pub(crate) fn fields(forms: &Forms, kind: Kind) -> Vec<&Field> {
    let is_short = |field: &&Field| {
        field.is_front
            && !field.is_long()
            && !field.is_secret()
            && !matches!(forms.resolve(&field.shape), Shape::Json | Shape::Object(_))
    };
    forms.spec(kind).iter().filter(is_short).collect()
}

/// The first of these texts, and how many more there are.
pub(crate) fn listed(texts: impl ExactSizeIterator<Item = String>) -> String {
    let more = texts.len().saturating_sub(LISTED_MAX_COUNT);
    let shown = texts.take(LISTED_MAX_COUNT).collect::<Vec<_>>().join(", ");
    match more {
        0 => shown,
        more => say!("{shown} and {more} more", "{shown} 及另外 {more} 项"),
    }
}

/// What stands in a field; empty where that is nothing.
pub(crate) fn text(forms: &Forms, field: &Field, value: Option<&Value>) -> String {
    let Some(value) = value.or(field.default.as_ref()) else { return String::new() };
    let unit = field.unit.chosen();
    match told(forms, &field.shape, value) {
        text if text.is_empty() || unit.is_empty() => text,
        text => format!("{text} {unit}"),
    }
}

fn told(forms: &Forms, shape: &Shape, value: &Value) -> String {
    match (forms.resolve(shape), value) {
        (_, Value::Null) => String::new(),
        (Shape::Choice(words), Value::String(word)) => {
            let known = words.iter().find(|known| known.value == *word);
            known.map_or_else(|| word.clone(), |known| known.label.chosen().to_owned())
        }
        (Shape::Variants(variants), value) => {
            let variant = variants.iter().find(|variant| variant.is_of(value));
            variant.map(|variant| variant.word.label.chosen().to_owned()).unwrap_or_default()
        }
        (Shape::List(entry), Value::Array(list)) => {
            if matches!(forms.resolve(entry), Shape::Object(_) | Shape::Variants(_)) {
                return if list.is_empty() { String::new() } else { list.len().to_string() };
            }
            listed(list.iter().map(|entry_value| told(forms, entry, entry_value)))
        }
        (_, Value::Bool(true)) => either("yes", "是").to_owned(),
        (_, Value::Bool(false)) => either("no", "否").to_owned(),
        (_, Value::String(text)) => text.clone(),
        (_, other) => other.to_string(),
    }
}

#[cfg(test)]
mod tests;
