//! The configuration reference, made from the schemas of the OpenAPI document.
//!
//! Each kind has a section. An object type has a subsection below the first kind that uses it.

use std::collections::{BTreeSet, VecDeque};

use anyhow::{Context, Result};
use serde_json::Value;

/// The order of the page, with each kind's schema name and heading. Other kinds follow, under their schema name.
const KINDS: &[(&str, &str)] = &[
    ("VirtualServer", "Virtual server"),
    ("Pool", "Pool"),
    ("Monitor", "Monitor"),
    ("Site", "Site"),
    ("Team", "Team"),
    ("Policy", "Policy"),
    ("Certificate", "Certificate"),
    ("AcmeAccount", "ACME account"),
    ("Region", "Region"),
    ("JwtProvider", "JWT provider"),
    ("CredentialSet", "Credential set"),
    ("Script", "Script"),
    ("WafRuleSet", "WAF rule set"),
    ("TrafficGroup", "Traffic group"),
    ("BgpPeer", "BGP peer"),
    ("DnsZone", "DNS zone"),
    ("GlobalSite", "Location (global site)"),
    ("GlobalName", "Global name"),
    ("Mesh", "Mesh"),
    ("MeshService", "Mesh service"),
    ("DiscoverySource", "Discovery source"),
    ("Notifier", "Notifier"),
    ("BackupSchedule", "Backup schedule"),
    ("Node", "Node"),
    ("User", "User"),
    ("Token", "Token"),
    ("IdentityProvider", "Identity provider"),
];
/// How the description of a field says that clients can't set it.
const SERVER_ONLY: &str = "Set by the server only";
const TABLE_HEAD: &str = "| Field | Type | Default | Description |\n|---|---|---|---|\n";

/// A section for each kind of resource.
pub(crate) fn markdown(openapi: &Value) -> Result<String> {
    let schemas = &openapi["components"]["schemas"];
    let names = schemas.as_object().context("the OpenAPI document has no schemas")?.keys();
    let names = names.filter_map(|it| it.strip_prefix("Draft_")?.strip_suffix("Spec"));
    let others = names.filter(|name| KINDS.iter().all(|(known, _)| known != name));
    let mut page = Page { schemas, seen: BTreeSet::new(), pending: VecDeque::new() };
    let mut text = String::new();
    for (name, heading) in KINDS.iter().copied().chain(others.map(|name| (name, name))) {
        let spec = &schemas[format!("Draft_{name}Spec")]["properties"]["spec"];
        text += &format!("## {heading}\n\n{}", page.section(spec));
        while let Some(name) = page.pending.pop_front() {
            text += &format!("### {name}\n\n{}", page.section(&schemas[name]));
        }
    }
    Ok(text)
}

struct Page<'a> {
    schemas: &'a Value,
    /// The types that have a subsection, or will get one.
    seen: BTreeSet<&'a str>,
    pending: VecDeque<&'a str>,
}

impl<'a> Page<'a> {
    fn section(&mut self, schema: &'a Value) -> String {
        let mut text = format!("{}\n\n", description(schema));
        let Some(forms) = schema["oneOf"].as_array() else {
            return format!("{text}{TABLE_HEAD}{}\n", self.rows(schema, ""));
        };
        text += TABLE_HEAD;
        for form in forms {
            let form = self.resolved(form);
            if let Some(tag) = form["properties"]["type"]["enum"][0].as_str() {
                text += &format!("| **`type: {tag}`** | | | {} |\n", cell(form));
                text += &self.rows(form, "type");
            } else if let Some(word) = form["enum"][0].as_str() {
                text += &format!("| `\"{word}\"` | | | {} |\n", cell(form));
            } else {
                // Only one of the forms is given, so none is required.
                text += &self.rows(form, "").replace("| required |", "| |");
            }
        }
        text + "\n"
    }

    fn rows(&mut self, object: &'a Value, skipped: &str) -> String {
        let is_required =
            |name: &str| object["required"].as_array().is_some_and(|it| it.contains(&name.into()));
        let mut fields: Vec<_> = object["properties"].as_object().into_iter().flatten().collect();
        fields.sort_by_key(|(name, _)| (!is_required(name), *name));
        let mut text = String::new();
        for (name, declared) in fields {
            let field = without_null(declared);
            let mut meaning = cell(field);
            if meaning.is_empty() {
                meaning = cell(self.resolved(field));
            }
            if name == skipped || declared["readOnly"] == true || meaning.contains(SERVER_ONLY) {
                continue;
            }
            let default = match declared.get("default").or(field.get("default")) {
                _ if is_required(name) => "required".to_owned(),
                None | Some(Value::Null | Value::Object(_)) => take_default(&mut meaning),
                Some(Value::String(word)) if !word.is_empty() => format!("`{word}`"),
                Some(value) => format!("`{value}`"),
            };
            let default = default.replace('|', "\\|");
            let mut kind = self.type_of(field);
            // The description has the whole range, with its unit.
            if field["minimum"].is_i64() && states_range(&meaning) {
                kind.truncate(kind.find(", ").unwrap_or(kind.len()));
            }
            text +=
                &format!("| `{name}` | {kind} | {default} | {meaning} |\n").replace("|  |", "| |");
        }
        text
    }

    fn type_of(&mut self, schema: &'a Value) -> String {
        let resolved = self.resolved(schema);
        if let Some(name) = name_of(schema).filter(|_| self.needs_section(resolved)) {
            if self.seen.insert(name) {
                self.pending.push_back(name);
            }
            return format!("[{name}](#{})", name.to_lowercase());
        }
        if let Some(words) = resolved["enum"].as_array() {
            let words = words.iter().filter_map(Value::as_str).map(|it| format!("`{it}`"));
            return words.collect::<Vec<_>>().join(", ");
        }
        if let Some(forms) = resolved["oneOf"].as_array().or(resolved["anyOf"].as_array()) {
            let mut types: Vec<_> = forms.iter().map(|form| self.type_of(form)).collect();
            types.dedup();
            return types.join(" or ");
        }
        let kind = resolved["type"].as_str().or(resolved["type"][0].as_str()).unwrap_or("any");
        match (kind, resolved["minimum"].as_i64(), resolved["maximum"].as_i64()) {
            ("array", ..) => format!("list of {}", self.type_of(&resolved["items"])),
            ("object", ..) if resolved["additionalProperties"].is_object() => {
                format!("map of {}", self.type_of(&resolved["additionalProperties"]))
            }
            (_, Some(min), Some(max)) => format!("{kind}, {min} to {max}"),
            (_, Some(min @ 1..), None) => format!("{kind}, at least {min}"),
            ("string", ..) if matches!(resolved["format"].as_str(), Some("ipv4" | "ipv6")) => {
                "IP address".to_owned()
            }
            _ => kind.to_owned(),
        }
    }

    /// Whether it has fields of its own, in any of its forms.
    fn needs_section(&self, schema: &'a Value) -> bool {
        let mut forms = schema["oneOf"].as_array().into_iter().flatten();
        schema["properties"].is_object()
            || forms.any(|form| self.resolved(form)["properties"].is_object())
    }

    fn resolved(&self, schema: &'a Value) -> &'a Value {
        name_of(schema).map_or(schema, |name| &self.schemas[name])
    }
}

/// The value in a description's `Defaults to VALUE`, for the Default column. The sentence is removed if it says no more.
fn take_default(meaning: &mut String) -> String {
    let Some((before, after)) = meaning.split_once(" Defaults to ") else { return String::new() };
    let (word, rest) = after.split_once(' ').unwrap_or((after, ""));
    let Some(value) = word.strip_suffix(['.', ',']) else { return String::new() };
    let default = match value.replace(',', "").parse::<u64>() {
        Ok(number) => format!("`{number}`"),
        Err(_) if value.starts_with('`') => value.to_owned(),
        Err(_) => return String::new(),
    };
    if word.ends_with('.') {
        *meaning = format!("{before} {rest}").trim_end().to_owned();
    }
    default
}

/// Whether a description has a range in parentheses, such as `(10 ms to 1 day)`.
fn states_range(meaning: &str) -> bool {
    let mut remarks = meaning.split('(').skip(1).filter_map(|it| it.split(')').next());
    remarks
        .any(|it| it.starts_with(|c: char| c.is_ascii_digit() || c == '-') && it.contains(" to "))
}

fn name_of(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

/// The other alternative, if the schema is a choice between one and `null`.
fn without_null(schema: &Value) -> &Value {
    match schema["oneOf"].as_array().map(Vec::as_slice) {
        Some([it, null] | [null, it]) if null["type"] == "null" => it,
        _ => schema,
    }
}

/// Without the brackets of rustdoc's links, which lead nowhere here.
fn description(schema: &Value) -> String {
    let mut parts: Vec<_> = schema["description"].as_str().unwrap_or_default().split('`').collect();
    // The odd parts are code, in which brackets stay.
    for code in (1..parts.len().saturating_sub(1)).step_by(2) {
        if let (Some(before), Some(after)) =
            (parts[code - 1].strip_suffix('['), parts[code + 1].strip_prefix(']'))
        {
            (parts[code - 1], parts[code + 1]) = (before, after);
        }
    }
    parts.join("`")
}

fn cell(schema: &Value) -> String {
    description(schema).split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_field_has_its_type_range_and_default_and_an_object_type_gets_a_subsection() {
        let schemas = json!({
            "Pool": { "description": "A pool.", "required": ["members"], "properties": {
                "key": { "type": "string", "description": "Set by the server only." },
                "limit": { "type": "integer", "minimum": 1, "maximum": 9, "default": 3, "description": "a|b" },
                "members": { "type": "array", "items": { "$ref": "#/Member" }, "description": "Servers." },
            } },
            "Member": { "properties": {} },
        });
        let mut page = Page { schemas: &schemas, seen: BTreeSet::new(), pending: VecDeque::new() };
        let rows = "| `members` | list of [Member](#member) | required | Servers. |\n\
                    | `limit` | integer, 1 to 9 | `3` | a\\|b |\n";
        assert_eq!(page.section(&schemas["Pool"]), format!("A pool.\n\n{TABLE_HEAD}{rows}\n"));
        assert_eq!(page.pending, ["Member"]);
    }

    #[test]
    fn only_the_brackets_of_links_are_removed() {
        let schema = json!({ "description": "See [`Pool`], `[` or `]`." });
        assert_eq!(description(&schema), "See `Pool`, `[` or `]`.");
    }

    #[test]
    fn defaults_and_ranges_appear_once_and_do_not_break_the_table() {
        let schemas = json!({ "properties": {
            "a": { "type": "integer", "description": "Seconds. Defaults to 1,800." },
            "b": { "type": "integer", "minimum": 1, "description": "ID (1 to 255)." },
            "c": { "type": "string", "default": "(|x)", "description": "Filter." },
        } });
        let mut page = Page { schemas: &schemas, seen: BTreeSet::new(), pending: VecDeque::new() };
        let rows = "| `a` | integer | `1800` | Seconds. |\n| `b` | integer | | ID (1 to 255). |\n\
                    | `c` | string | `(\\|x)` | Filter. |\n";
        assert_eq!(page.rows(&schemas, ""), rows);
    }
}
