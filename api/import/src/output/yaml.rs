//! Writes the result for people to read: fields in a logical order, short values on one line, and each resource and
//! rule under the line that it comes from. Settings that several routes of a site have are written once, with an anchor.

use std::collections::HashMap;
use std::fmt::Write;

use serde_json::{Map, Value};

use super::{Names, ORIGIN, RESTRICTS};
use crate::Product;
use crate::context::{Context, Id};

const LINE_MAX_CHARS: usize = 110;
/// The fields of a route that can be aliases.
const SHAREABLE: [&str; 4] = ["filters", "request_headers", "response_headers", "timeouts"];
/// Fields in the order in which they are written. `*` stands for all others, in alphabetical order.
const ORDER: &str = "name description labels domains virtual_servers sites type enabled protocol mode address host path \
    port addresses ports port_ranges when status scheme from pattern to value policies pool rules pools * members \
    dns_members protections routes action spec";

pub(super) fn write(cx: &Context<'_>, product: Product, document: &Value) -> String {
    let mut writer = Writer {
        cx,
        repeated: HashMap::new(),
        anchor_names: Names::default(),
        text: format!(
            "# Imported from {}. Read the report before you apply this file.\n",
            product.title()
        ),
    };
    for (kind, list) in document.as_object().map(sorted).unwrap_or_default() {
        if let Some(list) = list.as_array().filter(|it| !it.is_empty()) {
            let _ = writeln!(writer.text, "\n{kind}:");
            writer.list(list, 2);
        }
    }
    writer.text
}

struct Writer<'a> {
    cx: &'a Context<'a>,
    text: String,
    /// The settings that the current resource repeats, as JSON, each with its anchor once it is written.
    repeated: HashMap<String, Option<String>>,
    anchor_names: Names,
}

impl Writer<'_> {
    fn list(&mut self, list: &[Value], indent: usize) {
        for item in list {
            let is_block = self.origin(item, indent) && !is_short_route(item);
            if item["spec"].is_object() {
                self.repeated = repeated(&item["spec"]["routes"]);
            }
            let _ = write!(self.text, "{:indent$}-", "");
            match item {
                Value::Object(fields) if is_block || self.flow(item, indent + 2).is_none() => {
                    self.fields(fields, indent + 2, true);
                }
                _ => self.value(item, indent, indent + 2),
            }
        }
    }

    /// Writes the comment above a resource or rule, and returns whether `item` is one.
    fn origin(&mut self, item: &Value, indent: usize) -> bool {
        let Some(id) = item[ORIGIN].as_u64().filter(|_| item["name"].is_string()) else {
            return false;
        };
        let id = Id(id as usize);
        let comment =
            if item["spec"].is_null() { self.cx.records[id.0].comment.as_str() } else { "" };
        let line = format!("{} {comment}", self.cx.place(id))
            .replace(ballast_model::yaml::drives_terminal, " ");
        let _ = writeln!(
            self.text,
            "{:indent$}# {}",
            "",
            line.replace(['\u{fffe}', '\u{ffff}', '\u{feff}'], " ").trim_end()
        );
        true
    }

    fn fields(&mut self, fields: &Map<String, Value>, indent: usize, follows_dash: bool) {
        for (i, (key, value)) in sorted(fields).into_iter().enumerate() {
            let (pad, key) = (if i == 0 && follows_dash { 1 } else { indent }, scalar(key));
            let _ = write!(self.text, "{:pad$}{key}:", "");
            let column = indent + key.len() + 2;
            let is_shareable = fields.contains_key(ORIGIN) && SHAREABLE.contains(&key.as_str());
            if !is_shareable || self.flow(value, column).is_some() || !self.alias(&key, value) {
                self.value(value, indent, column);
            }
        }
    }

    /// Writes an anchor the first time that a repeated value occurs. Later it writes an alias, and returns true.
    fn alias(&mut self, key: &str, value: &Value) -> bool {
        let Some(anchor) = self.repeated.get_mut(&value.to_string()) else { return false };
        let is_alias = anchor.is_some();
        let name = anchor.get_or_insert_with(|| self.anchor_names.unique(&key.replace('_', "-")));
        self.text.extend([
            if is_alias { " *" } else { " &" },
            name,
            if is_alias { "\n" } else { "" },
        ]);
        is_alias
    }

    /// Writes a value after its key or dash, which ends at `column`.
    fn value(&mut self, value: &Value, indent: usize, column: usize) {
        match (self.flow(value, column), value) {
            (Some(line), _) => self.text.extend([" ", &line, "\n"]),
            (None, Value::Object(fields)) => {
                self.text.push('\n');
                self.fields(fields, indent + 2, false);
            }
            (None, _) => {
                self.text.push('\n');
                self.list(value.as_array().map_or(&[], Vec::as_slice), indent + 2);
            }
        }
    }

    /// The value on one line, if it fits there or has no other form.
    fn flow(&self, value: &Value, column: usize) -> Option<String> {
        let tag = ["file", "env", "env-value"]
            .into_iter()
            .find_map(|tag| Some((tag, value.get(format!("${tag}"))?.as_str()?)));
        let items: Vec<_> = match (tag, value) {
            (Some(("file", path)), _) => {
                return Some(format!("!file {}", scalar(&self.cx.files.source.reference(path))));
            }
            (Some((tag, text)), _) => return Some(format!("!{tag} {}", scalar(text))),
            (_, Value::String(text)) => return Some(scalar(text)),
            (_, Value::Array(list))
                if list.len() <= 32 && list.iter().all(|it| it[ORIGIN].is_null()) =>
            {
                list.iter().map(|it| self.flow(it, column)).collect::<Option<_>>()?
            }
            (_, Value::Array(_)) => return None,
            (_, Value::Object(fields)) => {
                let field = |(key, it): (&str, _)| {
                    Some(format!("{}: {}", scalar(key), self.flow(it, column)?))
                };
                sorted(fields).into_iter().map(field).collect::<Option<_>>()?
            }
            _ => return Some(value.to_string()),
        };
        let (open, close) = if value.is_array() { ('[', ']') } else { ('{', '}') };
        let line = format!("{open}{}{close}", items.join(", "));
        (column + line.len() <= LINE_MAX_CHARS || items.is_empty()).then_some(line)
    }
}

/// Whether a route only has a condition and an action, so that it can be one line of a table.
fn is_short_route(item: &Value) -> bool {
    let fields = item.as_object().map(sorted).unwrap_or_default();
    fields.iter().all(|it| ["name", "when", "action"].contains(&it.0))
}

/// The shareable settings that occur in more than one of the routes.
fn repeated(routes: &Value) -> HashMap<String, Option<String>> {
    let mut counts = HashMap::<_, usize>::new();
    for route in routes.as_array().into_iter().flatten() {
        for value in SHAREABLE.iter().filter_map(|it| route.get(it)) {
            *counts.entry(value.to_string()).or_default() += 1;
        }
    }
    counts.into_iter().filter(|it| it.1 > 1).map(|it| (it.0, None)).collect()
}

fn sorted(fields: &Map<String, Value>) -> Vec<(&str, &Value)> {
    let rank = |key: &str| ORDER.split_ascii_whitespace().position(|it| it == key);
    let fields = fields.iter().filter(|(key, _)| *key != ORIGIN && *key != RESTRICTS);
    let mut fields: Vec<_> = fields.map(|(key, value)| (key.as_str(), value)).collect();
    fields.sort_by_cached_key(|(key, _)| rank(key).or(rank("*")));
    fields
}

/// A string on one line, in the quotes that it needs.
fn scalar(text: &str) -> String {
    let is_address =
        text.split('/').next().is_some_and(|it| it.parse::<std::net::Ipv4Addr>().is_ok())
            && text.bytes().all(|b| b.is_ascii_digit() || b"./".contains(&b));
    let is_printable = text.bytes().all(|b| b == b' ' || b.is_ascii_graphic());
    if is_address {
        text.to_owned()
    } else if is_printable && text.contains(['\\', '"']) {
        format!("'{}'", text.replace('\'', "''"))
    } else {
        // The leading space keeps a text of several lines from becoming a block.
        let padded = if text.contains('\n') { format!(" {text}") } else { text.to_owned() };
        let line = ballast_model::yaml::write(&Value::from(padded));
        let line = line.trim_end_matches('\n');
        if text.contains('\n') { line.replacen("\" ", "\"", 1) } else { line.to_owned() }
    }
}
