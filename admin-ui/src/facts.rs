//! Short summaries of a resource's settings, for lists and for the header of its page.

use ballast_model::Kind;
use serde_json::Value;

use crate::forms::{Field, Forms, Shape};
use crate::i18n::{say, tr};
use crate::typed::InputFormat;

/// Maximum number of list entries to show.
const LISTED_MAX_COUNT: usize = 3;

/// The primary fields whose values are short enough for a summary.
pub(crate) fn fields(forms: &Forms, kind: Kind) -> Vec<&Field> {
    let is_short = |field: &&Field| {
        field.is_primary
            && !field.is_long()
            && !field.is_secret()
            && field.name != "use_password"
            && kind != Kind::WafRuleSet
            && (kind != Kind::Script || field.name != "source")
            && !matches!(forms.resolve(&field.shape), Shape::Json | Shape::Object(_))
    };
    forms.spec(kind).iter().filter(is_short).collect()
}

/// The labels and values of what a monitor checks, such as its user, role or script.
pub(crate) fn probe<'a>(forms: &'a Forms, spec: &Value) -> Vec<(&'a str, String)> {
    let field = forms.spec(Kind::Monitor).iter().find(|it| spec["type"] == it.name.as_str());
    field.map(|it| settings(forms, &it.shape, &spec[&it.name])).unwrap_or_default()
}

/// A region's sources or a zone's records, one per line. None for other fields.
pub(crate) fn entries(kind: Kind, field: &Field, spec: &Value) -> Option<String> {
    let line: fn(&Value) -> Option<String> = match (kind, field.name.as_str()) {
        (Kind::Region, "sources") => {
            |it| it["url"].as_str().or(it["file"].as_str()).map(str::to_owned)
        }
        (Kind::DnsZone, "records") => |it| {
            let kind = it["type"].as_str()?.to_ascii_uppercase();
            Some(format!("{} {kind} {}", it["domain"].as_str()?, it["value"].as_str()?))
        },
        _ => return None,
    };
    let lines: Vec<_> = spec[&field.name].as_array()?.iter().filter_map(line).collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// The fields of an object that are set. Each object in a list gets a numbered line.
fn settings<'a>(forms: &'a Forms, shape: &'a Shape, object: &Value) -> Vec<(&'a str, String)> {
    let Shape::Object(fields) = forms.resolve(shape) else { return Vec::new() };
    let mut found = Vec::new();
    for field in fields.iter().filter(|it| !it.is_long() && !it.is_secret()) {
        let Some(value) = object.get(&field.name) else { continue };
        let text = match (forms.resolve(&field.shape), value) {
            (Shape::List(entry), Value::Array(list)) if list.iter().all(Value::is_object) => {
                let line = |(number, value): (usize, &Value)| {
                    let parts = settings(forms, entry, value).into_iter();
                    let parts: Vec<_> =
                        parts.map(|(label, text)| format!("{label}: {text}")).collect();
                    format!("{number}. {}", parts.join(" · "))
                };
                (1..).zip(list).map(line).collect::<Vec<_>>().join("\n")
            }
            (Shape::Map, _) => InputFormat::Pairs.write(Some(value)),
            (Shape::Text, _) => {
                InputFormat::Text.with_escapes(field, "", Some(value)).write(Some(value))
            }
            _ => text(forms, field, Some(value)),
        };
        found.extend((!text.is_empty()).then(|| (field.label.chosen(), text)));
    }
    found
}

/// Joins the first few strings and counts the rest.
pub(crate) fn listed(texts: impl ExactSizeIterator<Item = String>) -> String {
    let more = texts.len().saturating_sub(LISTED_MAX_COUNT);
    let shown = texts.take(LISTED_MAX_COUNT).collect::<Vec<_>>().join(", ");
    match more {
        0 => shown,
        more => say!("{shown} and {more} more", shown, more),
    }
}

/// Formats a field's value with its unit. Empty if the field has no value.
pub(crate) fn text(forms: &Forms, field: &Field, value: Option<&Value>) -> String {
    let Some(value) = value.or(field.default.as_ref()) else { return String::new() };
    let unit = field.unit.chosen();
    match format_value(forms, &field.shape, value) {
        text if text.is_empty() || unit.is_empty() => text,
        text => format!("{text} {unit}"),
    }
}

fn format_value(forms: &Forms, shape: &Shape, value: &Value) -> String {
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
            listed(list.iter().map(|entry_value| format_value(forms, entry, entry_value)))
        }
        (_, Value::Bool(true)) => tr!("yes").to_owned(),
        (_, Value::Bool(false)) => tr!("no").to_owned(),
        (_, Value::String(text)) => text.clone(),
        (_, other) => other.to_string(),
    }
}

#[cfg(test)]
mod tests;
