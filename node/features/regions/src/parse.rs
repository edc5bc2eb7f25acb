//! Finds the networks in a published list: plain text, CSV, JSON or JSON Lines.
//!
//! Invariant: an error page or a damaged list is an error, not a shorter list. Errors never quote the content.

use std::net::IpAddr;

use ballast_model::spec::policy::RegionSource;
use ballast_model::{Cidr, Message, message};
use serde_json::Value;

pub(crate) fn networks(content: &[u8], source: &RegionSource) -> Result<Vec<Cidr>, Message> {
    let text = String::from_utf8_lossy(content);
    let text = text.trim_start_matches('\u{feff}');
    let expects_json = !(source.json_fields.is_empty() && source.json_match.is_empty());
    let found = if expects_json || text.trim_start().starts_with(['{', '[']) {
        of_json(text, source)?
    } else {
        of_lines(text)?
    };
    if found.is_empty() {
        return Err(message!("region.list_empty", "no networks were found"));
    }
    if found.iter().any(|network| network.prefix_length() == 0) {
        return Err(message!(
            "region.list_has_everything",
            "the list has a /0 network, which would match every client"
        ));
    }
    Ok(found)
}

fn of_lines(text: &str) -> Result<Vec<Cidr>, Message> {
    let mut found = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let line = line.split(['#', ';']).next().unwrap_or_default();
        let mut columns = line.split(',').map(|it| it.trim().trim_matches('"'));
        for word in columns.next().unwrap_or_default().split_whitespace() {
            found.push(Cidr::read(word).map_err(|_| {
                message!(
                    "region.invalid_line",
                    "line {line} is not an IP address or a network in CIDR notation",
                    line = index + 1
                )
            })?);
        }
        // Other columns are more networks, or descriptions as in a geofeed (RFC 8805).
        found.extend(columns.filter_map(|it| Cidr::read(it).ok()));
    }
    Ok(found)
}

fn of_json(text: &str, source: &RegionSource) -> Result<Vec<Cidr>, Message> {
    let mut search = Search { source, found: Vec::new() };
    let root = Position {
        is_matched: source.json_match.is_empty(),
        is_in_field: false,
        is_in_array: false,
    };
    for document in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
        let document = document.map_err(|error| {
            message!(
                "region.invalid_json",
                "the JSON is invalid or incomplete at line {line}",
                line = error.line()
            )
        })?;
        search.visit(&document, root)?;
    }
    Ok(search.found)
}

struct Search<'a> {
    source: &'a RegionSource,
    found: Vec<Cidr>,
}

/// What encloses a JSON value.
#[derive(Clone, Copy)]
struct Position {
    is_matched: bool,
    is_in_field: bool,
    is_in_array: bool,
}

impl Search<'_> {
    /// The JSON parser has limited the depth.
    fn visit(&mut self, value: &Value, at: Position) -> Result<(), Message> {
        let RegionSource { json_fields, json_match, .. } = self.source;
        match value {
            Value::Array(items) => {
                items.iter().try_for_each(|it| self.visit(it, Position { is_in_array: true, ..at }))
            }
            Value::Object(fields) => {
                let is_matched =
                    at.is_matched || json_match.iter().all(|(name, wanted)| value[name] == *wanted);
                fields.iter().try_for_each(|(name, it)| {
                    let is_in_field = at.is_in_field || json_fields.contains(name);
                    self.visit(it, Position { is_matched, is_in_field, is_in_array: false })
                })
            }
            Value::String(text) if at.is_matched && (at.is_in_field || json_fields.is_empty()) => {
                self.add(text, at)
            }
            _ => Ok(()),
        }
    }

    fn add(&mut self, text: &str, at: Position) -> Result<(), Message> {
        let is_address = text.split('/').next().is_some_and(|it| it.parse::<IpAddr>().is_ok());
        // A lone address may be the caller's own, as in {"error": "rate limited", "ip": "192.0.2.1"}.
        if is_address && (at.is_in_field || at.is_in_array || text.contains('/')) {
            self.found.push(Cidr::read(text).map_err(|_| {
                message!(
                    "region.invalid_json_network",
                    "the JSON has a network with an invalid prefix length"
                )
            })?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(content: &str, source: &str) -> Result<String, String> {
        let mut found = networks(content.as_bytes(), &serde_json::from_str(source).unwrap())
            .map_err(|it| it.text)?;
        found.sort_unstable();
        Ok(found.iter().map(Cidr::to_string).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn reads_the_layouts_that_providers_publish() {
        for content in [
            "192.0.2.0/24\n2001:db8::/32",
            "\u{feff}# list\r\n192.0.2.0/24 ; SBL1\r\n\r\n2001:db8::/32\r\n",
            "192.0.2.0/24,US,US-CA,San Jose,\n2001:db8::/32,DE,,,",
            "192.0.2.0/24, 2001:db8::/32",
            r#"{"result":{"ipv4_cidrs":["192.0.2.0/24"],"ipv6_cidrs":["2001:db8::/32"],"etag":"a"},"success":true}"#,
            r#"{"addresses":["192.0.2.0/24"],"ipv6_addresses":["2001:db8::/32"]}"#,
            r#"{"syncToken":"1","prefixes":[{"ipv4Prefix":"192.0.2.0/24"},{"ipv6Prefix":"2001:db8::/32"}]}"#,
            "{\"cidr\":\"192.0.2.0/24\"}\n{\"cidr\":\"2001:db8::/32\"}\n{\"type\":\"metadata\"}",
        ] {
            assert_eq!(parse(content, "{}").unwrap(), "192.0.2.0/24 2001:db8::/32", "{content}");
        }
        assert_eq!(parse(r#"["192.0.2.1"]"#, "{}").unwrap(), "192.0.2.1/32");
    }

    #[test]
    fn selects_a_part_of_a_json_list() {
        let list = r#"{"hooks": ["203.0.113.0/24"], "prefixes": [
            {"service": "CDN", "properties": {"prefixes": ["192.0.2.0/24"]}},
            {"service": "VM", "ip_prefix": "198.51.100.0/24"}]}"#;
        assert_eq!(parse(list, r#"{"json_match": {"service": "CDN"}}"#).unwrap(), "192.0.2.0/24");
        assert_eq!(parse(list, r#"{"json_fields": ["hooks"]}"#).unwrap(), "203.0.113.0/24");
        assert!(parse(list, r#"{"json_match": {"servce": "CDN"}}"#).is_err());
        assert!(parse("192.0.2.0/24", r#"{"json_fields": ["hooks"]}"#).is_err());
    }

    #[test]
    fn refuses_empty_damaged_and_unrelated_content() {
        for content in [
            "",
            "# nothing",
            "[]",
            "<html>\n192.0.2.1\n</html>",
            "192.0.2.1 is rate limited",
            "192.0.2.1 - 192.0.2.9",
            "192.0.2.0/24\n198.51.",
            "0.0.0.0/0",
            r#"["192.0.2.0/24","#,
            r#"["192.0.2.0/24", "198.51.100.0/99"]"#,
            r#"{"errors": [{"ip": "192.0.2.1"}]}"#,
            &"[".repeat(100_000),
        ] {
            assert!(!parse(content, "{}").unwrap_err().contains("192"));
        }
    }
}
