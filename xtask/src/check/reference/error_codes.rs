//! Checks that the manual lists every error code, with its HTTP status, and no code that is gone.
//!
//! Codes are found where they are literal arguments of the calls that create errors.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, ensure};

use crate::workspace;

const PAGE: &str = "docs/errors.md";
/// The calls that create a validation error, and the position of the code among their arguments.
const FIELD_CALLS: [(&str, usize); 5] =
    [(".push(", 1), (".here(", 0), (".at(", 1), (".require(", 2), ("FieldError::new(", 1)];

pub(crate) fn check() -> Result<()> {
    let page = fs::read_to_string(workspace::root().join(PAGE)).context(PAGE)?;
    let mut source = String::new();
    for folder in ["api", "node", "raft-store"] {
        for path in workspace::files(&workspace::root().join(folder), &["rs"]) {
            let relative = path.strip_prefix(workspace::root())?.with_extension("");
            if !relative
                .iter()
                .any(|part| part == "tests" || part == "testing" || part == "samples")
            {
                source += &fs::read_to_string(&path)?;
            }
        }
    }
    let differences = differences(&page, &source);
    ensure!(differences.is_empty(), "update {PAGE}: {}", Vec::from_iter(differences).join("; "));
    Ok(())
}

fn differences(page: &str, source: &str) -> BTreeSet<String> {
    let mut listed = BTreeSet::new();
    for row in page.lines().filter_map(|line| line.strip_prefix("| ")) {
        let (first, rest) = row.split_once(" | ").unwrap_or_default();
        let (statuses, codes) = match first.starts_with('`') {
            true => ("", first),
            false => (first, rest.split(" | ").next().unwrap_or_default()),
        };
        for code in codes.split('`').skip(1).step_by(2) {
            listed.extend(statuses.split(", ").map(|status| (status, code)));
        }
    }
    let gone = listed.iter().filter(|(_, code)| !source.contains(&format!("\"{code}\"")));
    let gone = gone.map(|(_, code)| format!("remove {code}"));
    let missing = used(source).into_iter().filter(|it| !listed.contains(it));
    let missing =
        missing.map(|(status, code)| format!("add {code} {status}").trim_end().to_owned());
    gone.chain(missing).collect()
}

/// Each status and code. Validation errors have an empty status.
fn used(source: &str) -> BTreeSet<(&str, &str)> {
    let calls = |call: &'static str| {
        source.match_indices(call).map(move |(at, _)| arguments(&source[at + call.len()..]))
    };
    let mut found = BTreeSet::new();
    for arguments in calls("::new(") {
        if let [status, code, _, ..] = arguments[..]
            && status.parse().is_ok_and(|status: u16| (400..600).contains(&status))
        {
            found.extend(literal(code).map(|code| (status, code)));
        }
    }
    for (call, position) in FIELD_CALLS {
        for arguments in calls(call).filter(|it| it.len() > position + 1) {
            found.extend(literal(arguments[position]).map(|code| ("", code)));
        }
    }
    found
}

fn literal(argument: &str) -> Option<&str> {
    let text = argument.strip_prefix('"')?.strip_suffix('"')?;
    text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_').then_some(text)
}

/// The arguments that `source` begins with, up to the closing parenthesis.
fn arguments(source: &str) -> Vec<&str> {
    let (mut found, mut start, mut depth) = (Vec::new(), 0, 0);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, c) in source.char_indices() {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' if depth > 0 => depth -= 1,
            ',' | ')' | ']' | '}' if depth == 0 => {
                found.push(source[start..at].trim());
                start = at + 1;
                if c != ',' {
                    break;
                }
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_code() {
        check().unwrap();
    }

    #[test]
    fn missing_codes_wrong_statuses_and_leftovers_are_found() {
        let page = "| 401 | `a` | x |\n| 409, 424 | `b` | x |\n| `c`, `old` | x |\n";
        let source = r#"Failure::new(403, "a", "T", d); Self::new(424, "b", "T", d);
            errors.push("f", "c", m); errors.require(is(x, ")"), "f", "d", || m); list.push("e");"#;
        assert_eq!(Vec::from_iter(differences(page, source)), ["add a 403", "add d", "remove old"]);
    }
}
