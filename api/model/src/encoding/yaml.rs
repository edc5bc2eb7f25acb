//! Writes YAML that all parsers read the same way, including YAML 1.1 parsers.
//!
//! Invariant: a string is unquoted only if no parser can read it as another type, and characters that could control a
//! terminal are always escaped.

use std::fmt::Write;

use serde_json::Value;

/// Writes `value` as a YAML document that ends with a newline.
pub fn write(value: &Value) -> String {
    let mut text = String::new();
    match value {
        Value::Array(list) if !list.is_empty() => write_list(&mut text, list, 0),
        Value::Object(fields) if !fields.is_empty() => write_fields(&mut text, fields, 0, false),
        scalar => {
            write_scalar(&mut text, scalar, 2);
            text.push('\n');
        }
    }
    text
}

fn write_list(text: &mut String, list: &[Value], indent: usize) {
    for value in list {
        push_indent(text, indent);
        text.push('-');
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                text.push(' ');
                write_fields(text, fields, indent + 2, true);
            }
            Value::Array(inner) if !inner.is_empty() => {
                text.push('\n');
                write_list(text, inner, indent + 2);
            }
            scalar => {
                text.push(' ');
                write_scalar(text, scalar, indent + 2);
                text.push('\n');
            }
        }
    }
}

/// Writes the fields of an object. If `is_begun`, the first field continues the current line.
fn write_fields(
    text: &mut String,
    fields: &serde_json::Map<String, Value>,
    indent: usize,
    is_begun: bool,
) {
    for (i, (key, value)) in fields.iter().enumerate() {
        if i > 0 || !is_begun {
            push_indent(text, indent);
        }
        let start = text.len();
        write_line(text, key);
        // A key without the indicator is limited to 1,024 characters (YAML 1.2 §7.4.2).
        if text.len() - start > 1_000 {
            text.insert_str(start, "? ");
            text.push('\n');
            push_indent(text, indent);
        }
        text.push(':');
        match value {
            Value::Object(inner) if !inner.is_empty() => {
                text.push('\n');
                write_fields(text, inner, indent + 2, false);
            }
            Value::Array(inner) if !inner.is_empty() => {
                text.push('\n');
                write_list(text, inner, indent + 2);
            }
            scalar => {
                text.push(' ');
                write_scalar(text, scalar, indent + 2);
                text.push('\n');
            }
        }
    }
}

fn push_indent(text: &mut String, indent: usize) {
    text.extend(std::iter::repeat_n(' ', indent));
}

/// Writes a scalar. Multi-line strings become literal blocks, which keeps certificates readable.
fn write_scalar(text: &mut String, value: &Value, indent: usize) {
    let Value::String(string) = value else {
        let _infallible = write!(text, "{value}");
        return;
    };
    let Some(lines) = block(string) else {
        write_line(text, string);
        return;
    };
    text.push_str(if string.ends_with('\n') { "|" } else { "|-" });
    for line in lines {
        text.push('\n');
        if !line.is_empty() {
            push_indent(text, indent);
            text.push_str(line);
        }
    }
}

/// Returns the lines of `string` if it can be written as a literal block (YAML 1.2 §8.1.2).
fn block(string: &str) -> Option<impl Iterator<Item = &str>> {
    let body = string.strip_suffix('\n').unwrap_or(string);
    // Leading whitespace would need an indentation indicator, and several trailing newlines a chomping indicator.
    let is_plain = body.contains('\n')
        && !body.starts_with([' ', '\n'])
        && !body.ends_with('\n')
        && !body.chars().any(|c| c != '\n' && is_escaped(c));
    is_plain.then(|| body.split('\n'))
}

/// Writes a string on one line, quoted if necessary.
fn write_line(text: &mut String, string: &str) {
    if is_plain(string) {
        text.push_str(string);
        return;
    }
    text.push('"');
    for c in string.chars() {
        match c {
            '"' => text.push_str("\\\""),
            '\\' => text.push_str("\\\\"),
            '\n' => text.push_str("\\n"),
            '\r' => text.push_str("\\r"),
            '\t' => text.push_str("\\t"),
            c if is_escaped(c) => {
                let _infallible = match u32::from(c) {
                    code @ 0x1_0000.. => write!(text, "\\U{code:08x}"),
                    code => write!(text, "\\u{code:04x}"),
                };
            }
            c => text.push(c),
        }
    }
    text.push('"');
}

/// Whether `c` is a control character (C0, DEL, C1), a line separator or a bidirectional text control.
pub fn drives_terminal(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

/// Whether `c` must be escaped, because it is not printable in YAML (§5.1) or could control a terminal.
fn is_escaped(c: char) -> bool {
    drives_terminal(c) || matches!(c, '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Whether every parser reads `string` as a string without quotes. It must consist of letters, digits and a few
/// symbols, and not be a keyword of YAML 1.1 or 1.2.
fn is_plain(string: &str) -> bool {
    const WORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    string.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && string.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte))
        && !WORDS.iter().any(|word| word.eq_ignore_ascii_case(string))
}
