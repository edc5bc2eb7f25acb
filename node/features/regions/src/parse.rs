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
    if found.is_empty() && !source.allow_empty {
        return Err(message!(
            "region.list_empty",
            "no networks were found; if the list may be empty, set allow_empty"
        ));
    }
    Ok(found)
}

fn of_lines(text: &str) -> Result<Vec<Cidr>, Message> {
    let mut found = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let line = line.split(['#', ';']).next().unwrap_or_default();
        let mut columns = line.split(',').map(|it| it.trim().trim_matches('"'));
        let words = columns.next().unwrap_or_default().split_whitespace();
        for (position, word) in words.enumerate() {
            // Reputation lists put a score after the address.
            if position == 0 || !word.bytes().all(|it| it.is_ascii_digit()) {
                found.push(Cidr::read(word).map_err(|_| invalid_line(word, index + 1))?);
            }
        }
        // Other columns are more networks, or descriptions as in a geofeed (RFC 8805).
        for column in columns.filter(|it| starts_with_address(it)) {
            found.push(Cidr::read(column).map_err(|_| invalid_line(column, index + 1))?);
        }
    }
    Ok(found)
}

fn starts_with_address(text: &str) -> bool {
    text.split('/').next().is_some_and(|it| it.parse::<IpAddr>().is_ok())
}

fn invalid_line(word: &str, line: usize) -> Message {
    let parts = word
        .split_once('/')
        .and_then(|(address, length)| address.parse::<IpAddr>().ok().zip(length.parse().ok()));
    if parts.is_some_and(|(address, length)| {
        Cidr::around(address, length).address() != address.to_canonical()
    }) {
        return message!(
            "region.line_has_host_bits",
            "line {line} has a network with host bits set; use the network's first address, or omit the prefix length for a single address",
            line
        );
    }
    message!(
        "region.invalid_line",
        "line {line} is not an IP address or a network in CIDR notation",
        line
    )
}

fn of_json(text: &str, source: &RegionSource) -> Result<Vec<Cidr>, Message> {
    let mut search = Search { source, found: Vec::new(), has_empty_list: false };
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
    if search.found.is_empty() && !search.has_empty_list {
        return Err(message!(
            "region.json_without_list",
            "no networks were found in the JSON; check json_fields and json_match"
        ));
    }
    Ok(search.found)
}

struct Search<'a> {
    source: &'a RegionSource,
    found: Vec<Cidr>,
    /// Whether the selected part has an empty array. Without one, a document without networks may be an error response.
    has_empty_list: bool,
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
        let is_selected = at.is_matched && (at.is_in_field || json_fields.is_empty());
        match value {
            Value::Array(items) => {
                self.has_empty_list |= items.is_empty() && is_selected;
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
            Value::String(text) if is_selected => self.add(text, at),
            _ => Ok(()),
        }
    }

    fn add(&mut self, text: &str, at: Position) -> Result<(), Message> {
        // A lone address may be the caller's own, as in {"error": "rate limited", "ip": "192.0.2.1"}.
        if starts_with_address(text) && (at.is_in_field || at.is_in_array || text.contains('/')) {
            self.found.push(Cidr::read(text).map_err(|_| {
                message!(
                    "region.invalid_json_network",
                    "the JSON has a network with host bits set or an invalid prefix length"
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
            "192.0.2.0/24\t5\n2001:db8::/32 12",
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
    fn allow_empty_accepts_empty_lists_but_not_error_responses() {
        let source = r#"{"allow_empty": true}"#;
        for content in ["", "# nobody", "[]", r#"{"addresses": []}"#] {
            assert_eq!(parse(content, source).unwrap(), "");
        }
        for content in ["<html>", r#"{"error": "rate limited"}"#] {
            assert!(parse(content, source).is_err());
        }
    }

    #[test]
    fn host_bits_are_reported_in_every_format() {
        for content in ["10.0.0.5/24", "10.0.1.0/24, 10.0.0.5/24", r#"["10.0.0.5/24"]"#] {
            assert!(parse(content, "{}").unwrap_err().contains("host bits"), "{content}");
        }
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
            r#"["192.0.2.0/24","#,
            r#"["192.0.2.0/24", "198.51.100.0/99"]"#,
            r#"{"errors": [{"ip": "192.0.2.1"}]}"#,
            &"[".repeat(100_000),
        ] {
            assert!(!parse(content, "{}").unwrap_err().contains("192"));
        }
    }
}
