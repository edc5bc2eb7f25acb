//! Reads TOML, and reports every key that is unknown or has the wrong type.
//!
//! Invariant: no error quotes a value or a line of the file. They may hold passwords, and errors end up in logs.

use serde::de::DeserializeOwned;
use toml::de::{DeTable, DeValue, Deserializer};

/// The file without its invalid keys, if that is enough to make a `T`, and the errors.
pub(super) fn read<T: DeserializeOwned>(text: &str) -> (Option<T>, Vec<String>) {
    let mut table = match DeTable::parse(text) {
        Ok(table) => table,
        Err(error) => {
            let (line, column) = position(text, error.span().map_or(0, |span| span.start));
            let spaces = ballast_model::json::false_spaces(text);
            let mut faults: Vec<_> = spaces.iter().map(ToString::to_string).collect();
            faults.push(format!("line {line} column {column}: {}", error.message()));
            return (None, faults);
        }
    };
    let (mut faults, mut removed) = (Vec::new(), Vec::<String>::new());
    // Each round removes a key or ends the loop.
    loop {
        let error = match T::deserialize(Deserializer::from(table.clone())) {
            Ok(file) => return (Some(file), faults),
            Err(error) => error,
        };
        let at = error.span().map_or(0, |span| span.start);
        let (line, _) = position(text, at);
        if let Some(field) = error.message().strip_prefix("missing field ") {
            let field = field.trim_matches('`');
            if !removed.iter().any(|key| key.rsplit('.').next() == Some(field)) {
                let is_top = error.span().is_none_or(|span| span == table.span());
                let place =
                    if is_top { String::new() } else { format!(" in the table on line {line}") };
                faults.push(format!("{field}: is required{place}"));
            }
            return (None, faults);
        }
        let why = without_value(error.message());
        let Some(key) = remove_at(table.get_mut(), at) else {
            faults.push(format!("line {line}: {why}"));
            return (None, faults);
        };
        faults.push(format!("{key}: {why} (line {line})"));
        removed.push(key);
    }
}

/// Removes the innermost entry whose key or value covers the byte `at`, and returns its dotted key.
fn remove_at(table: &mut DeTable<'_>, at: usize) -> Option<String> {
    let mut found = None;
    for (key, value) in table.iter_mut() {
        if let DeValue::Table(inner) = value.get_mut()
            && let Some(rest) = remove_at(inner, at)
        {
            return Some(format!("{}.{rest}", key.get_ref()));
        }
        if key.span().contains(&at) || value.span().contains(&at) {
            found = Some(key.clone());
        }
    }
    let key = found?;
    table.remove(&key);
    Some(key.into_inner().into_owned())
}

/// Rewords an error of serde so that it names only what is expected.
fn without_value(message: &str) -> String {
    let Some((found, expected)) = message.rsplit_once(", expected ") else {
        return match message {
            "invalid socket address syntax" => {
                "must be an IP address and port, such as 192.0.2.1:7400"
            }
            other => other,
        }
        .to_owned();
    };
    if found.starts_with("unknown field ") {
        return format!("is not a known key; expected {expected}");
    }
    let expected = match expected {
        "a sequence" => "a list, such as [\"…\"]",
        "a boolean" => "true or false",
        "path string" => "a path in quotes",
        "socket address" => "an IP address and port in quotes",
        "u8" | "u16" | "u32" | "u64" | "usize" => "a non-negative integer within its range",
        _ if expected == "a map" || expected.starts_with("struct ") => "a table",
        other => other,
    };
    format!("must be {expected}")
}

/// The line and column of a byte, counted from 1.
fn position(text: &str, at: usize) -> (usize, usize) {
    let before = text.get(..at).unwrap_or(text);
    let line = before.rsplit('\n').next().unwrap_or_default();
    (before.matches('\n').count() + 1, line.chars().count() + 1)
}
