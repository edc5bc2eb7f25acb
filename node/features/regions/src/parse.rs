//! Finds the networks in a published list: plain text, CSV, JSON or JSON Lines.
//!
//! Invariant: an error page or a damaged list is an error, not a shorter list. Errors never quote the content.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ballast_model::spec::policy::RegionSource;
use ballast_model::{Cidr, Message, message};
use serde_json::{Map, Value};

/// How many words of a line are examined for a range.
const CELL_MAX_COUNT: usize = 64;
/// Words in the names of JSON fields that extend an address to a range.
const EXTENT_WORDS: [&str; 6] = ["mask", "prefix", "cidr", "bits", "end", "last"];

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
    // The number of lines such as `192.0.2.0 24`, and the first one that stands for several addresses.
    let (mut sized_count, mut first_sized) = (0, None);
    for (index, line) in text.lines().flat_map(|it| it.split('\r')).enumerate() {
        let cells = cells(line);
        if has_address_pair(cells.iter().copied()) {
            return Err(range_in_line(index + 1));
        }
        if let Some(bits) = host_bits(&cells) {
            sized_count += 1;
            first_sized = first_sized.or((bits > 0).then_some(index + 1));
        }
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
    // A score can look like a prefix length by chance, but not on every line.
    match first_sized {
        Some(line) if sized_count == found.len() => Err(range_in_line(line)),
        _ => Ok(found),
    }
}

/// The words of a line. A semicolon starts a comment in some lists and separates columns in others, so one word after it
/// is included.
fn cells(line: &str) -> Vec<&str> {
    let parts = line.split('#').next().unwrap_or_default().split(';');
    let mut parts = parts.map(|it| it.split([' ', '\t', ',', '"']).filter(|it| !it.is_empty()));
    let mut cells: Vec<_> = parts.next().into_iter().flatten().take(CELL_MAX_COUNT).collect();
    cells.extend(parts.flatten().next());
    cells
}

/// Whether there are two plain addresses of one family: the ends of a range, or an address and its netmask.
fn has_address_pair<'a>(texts: impl Iterator<Item = &'a str>) -> bool {
    let mut first = [None; 2];
    let mut addresses = texts.filter_map(|it| it.trim().parse::<IpAddr>().ok());
    addresses.any(|it| *first[usize::from(it.is_ipv6())].get_or_insert(it) != it)
}

/// The number of host bits, if the cells can be a network's address followed by its prefix length or its size.
fn host_bits(cells: &[&str]) -> Option<u32> {
    let (width, zeros) = match cells.first()?.parse().ok()? {
        IpAddr::V4(it) => (32_u32, it.to_bits().trailing_zeros()),
        IpAddr::V6(it) => (128, it.to_bits().trailing_zeros()),
    };
    let number: u32 = cells.get(1)?.trim_start_matches('/').parse().ok()?;
    let of_size = || number.is_multiple_of(256).then_some(8);
    width.checked_sub(number).or_else(of_size).filter(|it| *it <= zeros)
}

fn range_in_line(line: usize) -> Message {
    message!(
        "region.line_has_range",
        "line {line} looks like an address range, or an address with a separate netmask or size; use a list with one address or CIDR network per line",
        line
    )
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
    let mut search = Search {
        source,
        found: Vec::new(),
        has_empty_list: false,
        missing_fields: source.json_fields.iter().collect(),
        network_fields: BTreeSet::new(),
        lone: Vec::new(),
    };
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
    search.finish()
}

struct Search<'a> {
    source: &'a RegionSource,
    found: Vec<Cidr>,
    /// Whether the selected part has an empty array. Without one, a document without networks may be an error response.
    has_empty_list: bool,
    missing_fields: BTreeSet<&'a String>,
    /// The names of the fields that have held a network.
    network_fields: BTreeSet<String>,
    /// The plain addresses of objects that have no network, with the names of their fields.
    lone: Vec<(String, Cidr)>,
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
                let is_pair = at.is_in_array
                    && has_address_pair(items.iter().take(2).filter_map(Value::as_str));
                if is_selected && is_pair {
                    return Err(range_in_json());
                }
                self.has_empty_list |= items.is_empty() && is_selected;
                items.iter().try_for_each(|it| self.visit(it, Position { is_in_array: true, ..at }))
            }
            Value::Object(fields) => {
                let is_matched =
                    at.is_matched || json_match.iter().all(|(name, wanted)| value[name] == *wanted);
                self.visit_object(fields, Position { is_matched, is_in_array: false, ..at })
            }
            Value::String(text) if is_selected => self.add(text, at),
            _ => Ok(()),
        }
    }

    fn visit_object(&mut self, fields: &Map<String, Value>, at: Position) -> Result<(), Message> {
        let (wanted, count) = (&self.source.json_fields, self.found.len());
        let mut plain = Vec::new();
        for (name, value) in fields {
            self.missing_fields.remove(name);
            let is_in_field = at.is_in_field || wanted.contains(name);
            self.visit(value, Position { is_in_field, ..at })?;
            let is_selected = at.is_matched && (is_in_field || wanted.is_empty());
            match value.as_str().filter(|it| is_selected && starts_with_address(it)) {
                Some(text) if text.contains('/') => _ = self.network_fields.insert(name.clone()),
                Some(text) => plain.push((name, text)),
                None => {}
            }
        }
        // Next to a network, a plain address only describes it, unless its field was asked for.
        if plain.is_empty() || (wanted.is_empty() && self.found.len() > count) {
            return Ok(());
        }
        let mut others = fields.iter().filter(|it| it.0 != plain[0].0);
        if has_address_pair(plain.iter().map(|it| it.1))
            || others.any(|it| is_extent(plain[0].1, it.0, it.1))
        {
            return Err(range_in_json());
        }
        if wanted.is_empty() {
            self.lone
                .extend(plain.iter().filter_map(|it| Some((it.0.clone(), Cidr::read(it.1).ok()?))));
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<Cidr>, Message> {
        if let Some(field) = self.missing_fields.first().filter(|_| !self.source.allow_empty) {
            return Err(message!(
                "region.json_field_missing",
                "the JSON has no field {field}; correct json_fields, or set allow_empty if the field can be absent",
                field = field.as_str()
            ));
        }
        for (field, address) in self.lone {
            if !self.network_fields.contains(&field) {
                return Err(message!(
                    "region.json_lone_address",
                    "the JSON has single addresses that may not belong to the list; name the fields to read in json_fields"
                ));
            }
            self.found.push(address);
        }
        Ok(self.found)
    }

    fn add(&mut self, text: &str, at: Position) -> Result<(), Message> {
        if has_address_pair(text.splitn(4, ['-', ' ', ','])) {
            return Err(range_in_json());
        }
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

/// Whether a field holds the netmask, the prefix length or the last address of a range that starts at `address`.
fn is_extent(address: &str, name: &str, value: &Value) -> bool {
    let name = name.to_ascii_lowercase();
    let text = value.as_str().map(str::to_owned).or_else(|| Some(value.as_u64()?.to_string()));
    EXTENT_WORDS.iter().any(|it| name.contains(it))
        && text.is_some_and(|it| {
            has_address_pair([address, &it].into_iter())
                || (it.len() <= 3 && host_bits(&[address, &it]) > Some(0))
        })
}

fn range_in_json() -> Message {
    message!(
        "region.json_has_range",
        "the JSON appears to have address ranges or separate netmasks; use a list in CIDR notation"
    )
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
            "192.0.2.0/24,US\r2001:db8::/32,DE\r",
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
    fn ranges_and_netmasks_are_never_read_as_single_addresses() {
        for content in [
            "192.0.2.0\t192.0.2.255\t24\t5",
            "192.0.2.1,192.0.2.9,DE",
            "192.0.2.1;192.0.2.9;DE",
            r#""2001:db8::","2001:db8::ff","DE""#,
            "192.0.2.0 255.255.255.0",
            "198.51.100.7,32\n192.0.2.0,24",
            "192.0.2.0 256",
            r#"["198.51.100.0/24", "192.0.2.1-192.0.2.9"]"#,
            r#"[["192.0.2.1", "192.0.2.9"]]"#,
            r#"[{"from": "192.0.2.1", "to": "192.0.2.9"}]"#,
        ] {
            assert!(parse(content, "{}").unwrap_err().contains("range"), "{content}");
        }
        for extent in [r#""netmask": "255.255.255.0""#, r#""prefixLength": 24"#] {
            let content = format!(r#"[{{"ip": "192.0.2.0", {extent}}}]"#);
            assert!(parse(&content, r#"{"json_fields": ["ip"]}"#).unwrap_err().contains("range"));
        }
        for content in ["192.0.2.0 24\n192.0.2.9 24", r#"["192.0.2.0", "192.0.2.9"]"#] {
            assert_eq!(parse(content, "{}").unwrap(), "192.0.2.0/32 192.0.2.9/32");
        }
    }

    #[test]
    fn no_part_of_a_json_list_is_dropped_silently() {
        let both = "192.0.2.1/32 198.51.100.0/24";
        assert_eq!(parse(r#"[{"ip":"192.0.2.1"},{"ip":"198.51.100.0/24"}]"#, "{}").unwrap(), both);
        let list = r#"[{"ip":"192.0.2.1"},{"net":"198.51.100.0/24"}]"#;
        assert!(parse(list, "{}").unwrap_err().contains("single addresses"));
        assert_eq!(parse(list, r#"{"json_fields": ["ip", "net"]}"#).unwrap(), both);
        assert!(parse(list, r#"{"json_fields": ["ip", "nte"]}"#).unwrap_err().contains("nte"));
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
