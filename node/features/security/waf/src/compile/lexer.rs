//! Splits a rule file into directives and their arguments.

use std::sync::Arc;

use super::Diagnostic;

const DIRECTIVE_MAX_BYTES: usize = 128 << 10;

#[derive(Clone, Debug)]
pub(super) struct Directive {
    pub(super) file: Arc<str>,
    pub(super) line: u32,
    /// In lowercase.
    pub(super) name: String,
    /// The name as written.
    pub(super) spelling: String,
    pub(super) arguments: Vec<String>,
}

impl Directive {
    pub(super) fn diagnostic(&self, message: impl Into<String>) -> Diagnostic {
        Diagnostic { file: self.file.to_string(), line: self.line, message: message.into() }
    }
}

pub(super) fn directives(file: &str, text: &str) -> Result<Vec<Directive>, Diagnostic> {
    let (file, mut directives) = (Arc::<str>::from(file), Vec::new());
    let mut lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim_end));
    while let Some((line, first)) = lines.next() {
        let error = |why: &str| Diagnostic { file: file.to_string(), line, message: why.into() };
        if first.contains(['\r', '\0']) {
            return Err(error("save the file as UTF-8, with LF or CRLF line endings"));
        }
        if first.trim_start().starts_with('#') {
            continue;
        }
        let mut joined = first.to_owned();
        while joined.ends_with('\\') {
            joined.pop();
            joined.push_str(lines.next().map_or(" ", |(_, next)| next));
        }
        if joined.len() > DIRECTIVE_MAX_BYTES {
            return Err(error("the directive is longer than 128 KiB"));
        }
        let mut words = words(&joined).map_err(error)?.into_iter();
        if let Some(spelling) = words.next() {
            let (file, name) = (Arc::clone(&file), spelling.to_ascii_lowercase());
            directives.push(Directive { file, line, name, spelling, arguments: words.collect() });
        }
    }
    Ok(directives)
}

fn words(mut text: &str) -> Result<Vec<String>, &'static str> {
    let mut words = Vec::new();
    loop {
        text = text.trim_start();
        let word;
        (word, text) = match text.chars().next() {
            None | Some('#') => return Ok(words),
            Some(quote @ ('"' | '\'')) => quoted(&text[1..], quote)
                .ok_or("missing closing quote; a directive continues only after a `\\`")?,
            Some('“' | '”') => return Err("replace the typographic quotes with `\"`"),
            Some(_) => {
                let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
                (word.to_owned(), rest)
            }
        };
        words.push(word);
    }
}

/// Reads up to the closing quote. Only the quote is unescaped: other backslashes belong to the pattern.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let (mut word, mut chars) = (String::new(), text.chars());
    loop {
        match chars.next()? {
            '\\' => match chars.next()? {
                next if next == quote => word.push(quote),
                next => word.extend(['\\', next]),
            },
            next if next == quote && chars.clone().next().is_none_or(char::is_whitespace) => {
                return Some((word, chars.as_str()));
            }
            next => word.push(next),
        }
    }
}
