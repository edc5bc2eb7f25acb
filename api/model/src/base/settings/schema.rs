//! Adds what the fields declare to their OpenAPI schemas: defaults, limits, and a phrase that states the limits.

use serde_json::{Map, Value};

use super::{Field, Limit, Shape, Type};

/// Appends the types in `shape` that `found` does not have yet.
pub(crate) fn collect_types(shape: Shape, found: &mut Vec<&'static Type>) {
    match shape {
        Shape::List(inner) | Shape::Map(inner) => collect_types(inner(), found),
        Shape::Type(it) if found.iter().all(|known| known.name != it.name) => {
            found.push(it);
            it.fields.iter().for_each(|field| collect_types((field.shape)(), found));
        }
        Shape::Plain | Shape::Type(_) => {}
    }
}

impl Type {
    /// Completes the schema that utoipa derived for this type.
    pub(crate) fn complete(&self, schema: &mut Value) {
        if let Some(Value::Array(variants)) = schema.get_mut("oneOf") {
            return variants.iter_mut().for_each(|variant| self.complete(variant));
        }
        let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
        let variant = self.tag.and_then(|tag| properties.get(tag)?["enum"][0].as_str());
        let variant = variant.map(str::to_owned);
        for field in self.fields.iter().filter(|field| field.variant == variant.as_deref()) {
            if let Some(Value::Object(property)) = properties.get_mut(field.name) {
                field.complete(property);
            }
        }
    }
}

impl Field {
    fn complete(&self, property: &mut Map<String, Value>) {
        if let Some(default) = self.default.and_then(|default| default()) {
            property.insert("default".to_owned(), default);
        }
        let mut phrases = Vec::new();
        for limit in self.limits {
            phrases.push(match *limit {
                Limit::Range(min, max) => self.add_range(property, min, max),
                Limit::Count(min, max) => add_count(property, min, max),
                Limit::Length(min, max) => add_length(property, min, max),
            });
        }
        if let Some(Value::String(text)) = property.get_mut("description")
            && !phrases.is_empty()
        {
            text.insert_str(end_of_first_clause(text), &format!(" ({})", phrases.join(", ")));
        }
    }

    fn add_range(&self, property: &mut Map<String, Value>, min: f64, max: f64) -> String {
        let (number, each) = match property.get_mut("items") {
            Some(Value::Object(items)) => (items, "each "),
            _ => (property, ""),
        };
        // A referenced schema, such as `Port`, has its own range.
        if number.contains_key("type") {
            for (keyword, bound) in [("minimum", min), ("maximum", max)] {
                let bound = if bound.fract() == 0.0 { (bound as i64).into() } else { bound.into() };
                number.insert(keyword.to_owned(), bound);
            }
        }
        let units = match self.name.rsplit('_').next() {
            Some("ms") if max >= 3_600_000.0 => MILLISECONDS,
            Some("s") if max >= 86_400.0 && !self.name.ends_with("_per_s") => SECONDS,
            Some("bytes") => BYTES,
            _ => &[],
        };
        format!("{each}{} to {}", quantity(min, units), quantity(max, units))
    }
}

fn add_count(property: &mut Map<String, Value>, min: usize, max: usize) -> String {
    let of = if property.contains_key("items") { "Items" } else { "Properties" };
    if min > 0 {
        property.insert(format!("min{of}"), min.into());
    }
    property.insert(format!("max{of}"), max.into());
    size_phrase(min, max, &[])
}

/// JSON Schema counts characters, and a character has at least one byte. So only the maximum carries over.
fn add_length(property: &mut Map<String, Value>, min: usize, max: usize) -> String {
    if min > 0 {
        property.insert("minLength".to_owned(), 1.into());
    }
    property.insert("maxLength".to_owned(), max.into());
    match max < 1 << 16 {
        true => format!("{} bytes", size_phrase(min, max, &[])),
        false if min > 1 => size_phrase(min, max, BYTES),
        false => size_phrase(0, max, BYTES),
    }
}

fn size_phrase(min: usize, max: usize, units: Units) -> String {
    let max = quantity(max as f64, units);
    match min {
        0 => format!("up to {max}"),
        _ => format!("{} to {max}", quantity(min as f64, units)),
    }
}

/// Units from the largest down, each with its size and its singular and plural.
type Units = &'static [(u64, &'static str, &'static str)];

const MILLISECONDS: Units = &[
    (86_400_000, "day", "days"),
    (3_600_000, "hour", "hours"),
    (60_000, "minute", "minutes"),
    (1_000, "second", "seconds"),
    (1, "ms", "ms"),
];
const SECONDS: Units = &[
    (86_400, "day", "days"),
    (3_600, "hour", "hours"),
    (60, "minute", "minutes"),
    (1, "second", "seconds"),
];
const BYTES: Units = &[
    (1 << 40, "TiB", "TiB"),
    (1 << 30, "GiB", "GiB"),
    (1 << 20, "MiB", "MiB"),
    (1 << 10, "KiB", "KiB"),
    (1, "byte", "bytes"),
];

/// Writes `number` in the largest unit that divides it, with thousands separators.
fn quantity(number: f64, units: Units) -> String {
    let whole = number.abs() as u64;
    if number.fract() != 0.0 || whole == 0 {
        return number.to_string();
    }
    let unit = units.iter().find(|(size, ..)| whole.is_multiple_of(*size));
    let count = whole / unit.map_or(1, |(size, ..)| *size);
    let mut text = count.to_string();
    for at in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(at, ',');
    }
    let sign = if number < 0.0 { "-" } else { "" };
    match unit {
        Some((_, one, many)) => format!("{sign}{text} {}", if count == 1 { one } else { many }),
        None => format!("{sign}{text}"),
    }
}

/// The end of the clause that names the setting: the first sentence, up to an example.
fn end_of_first_clause(text: &str) -> usize {
    let text = text.replace('\n', " ") + " ";
    let ends = [". ", ", such as ", ", including "].iter().filter_map(|end| text.find(end));
    ends.min().unwrap_or(text.len() - 1)
}
