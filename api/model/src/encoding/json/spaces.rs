//! Finds characters that look like a space and are none, as text copied from web pages and chats has them.

use super::JsonError;

/// Most lines that are reported.
const LINE_MAX_COUNT: usize = 10;

/// The first such character of each line of a YAML, TOML or JSON text, outside quotes and comments. They may be meant,
/// so this explains an error and is not one itself.
pub fn false_spaces(text: &str) -> Vec<JsonError> {
    let found = (1..).zip(text.lines()).filter_map(|(line, text)| {
        let (column, c) = first_in(text)?;
        let what = match c {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
            _ => "a special space character",
        };
        let why = format!(
            "{what} (U+{:04X}) is not valid whitespace; replace it with a regular space",
            u32::from(c)
        );
        Some(JsonError { why, line, column })
    });
    found.take(LINE_MAX_COUNT).collect()
}

fn first_in(line: &str) -> Option<(usize, char)> {
    let (mut quote, mut previous) = (None, ' ');
    for (column, c) in (1..).zip(line.chars()) {
        match (quote, c) {
            (Some(open), _) if c == open && previous != '\\' => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') if !previous.is_alphanumeric() => quote = Some(c),
            (None, '#') if previous.is_ascii_whitespace() => return None,
            (None, '\u{200b}' | '\u{2060}' | '\u{feff}') => return Some((column, c)),
            (None, _) if c.is_whitespace() && !c.is_ascii() => return Some((column, c)),
            (None, _) => {}
        }
        previous = c;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_are_found_outside_quotes_and_comments() {
        let text = "a: \"x\u{a0}y\" # z\u{a0}\nb:\u{a0}1\n\u{3000}c = 'd'\n";
        let found: Vec<_> = false_spaces(text).iter().map(ToString::to_string).collect();
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].starts_with("line 2 column 3: a no-break space (U+00A0)"), "{found:?}");
        assert!(
            found[1].starts_with("line 3 column 1: a special space character (U+3000)"),
            "{found:?}"
        );
    }
}
