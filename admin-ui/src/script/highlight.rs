//! A tokenizer for highlighting Luau.
//!
//! Invariant: the tokens contain all of the source except line breaks, in order, even if it is not valid Luau.

const KEYWORDS: [&str; 22] = [
    "and", "break", "continue", "do", "else", "elseif", "end", "false", "for", "function", "if",
    "in", "local", "nil", "not", "or", "repeat", "return", "then", "true", "until", "while",
];
/// The globals of the script API.
const GLOBALS: [&str; 17] = [
    "base64",
    "client",
    "close",
    "crypto",
    "fetch",
    "json",
    "limit",
    "log",
    "parameters",
    "redirect",
    "regex",
    "request",
    "respond",
    "response",
    "shared",
    "upstream",
    "url",
];

/// The type of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    Comment,
    Global,
    Keyword,
    Number,
    Plain,
    String,
}

impl Token {
    /// Its CSS class.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Comment => "lua-comment",
            Self::Global => "lua-global",
            Self::Keyword => "lua-keyword",
            Self::Number => "lua-number",
            Self::Plain => "lua-plain",
            Self::String => "lua-string",
        }
    }
}

/// The tokens of each line. Adjacent tokens of the same type are merged.
pub(crate) fn lines(source: &str) -> Vec<Vec<(Token, String)>> {
    let (mut lines, mut line) = (Vec::new(), Vec::<(Token, String)>::new());
    let mut at = 0;
    while at < source.len() {
        let (before, rest) = source.split_at(at);
        let (token, length) = next_token(before, rest);
        for (i, part) in rest[..length].split('\n').enumerate() {
            if i > 0 {
                lines.push(std::mem::take(&mut line));
            }
            let part = part.trim_end_matches('\r');
            match line.last_mut() {
                Some((last, text)) if *last == token => text.push_str(part),
                _ if part.is_empty() => {}
                _ => line.push((token, part.to_owned())),
            }
        }
        at += length;
    }
    lines.push(line);
    lines
}

/// The type and the length in bytes of the token that `rest` starts with.
fn next_token(before: &str, rest: &str) -> (Token, usize) {
    if let Some(comment) = rest.strip_prefix("--") {
        let line_length = || comment.find('\n').unwrap_or(comment.len());
        return (Token::Comment, 2 + long_bracket_length(comment).unwrap_or_else(line_length));
    }
    if let Some(length) = long_bracket_length(rest) {
        return (Token::String, length);
    }
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    match rest.chars().next() {
        Some(quote @ ('"' | '\'' | '`')) => (Token::String, quoted_length(rest, quote)),
        Some('0'..='9') => {
            let length = rest.find(|c| !is_word(c) && c != '.').unwrap_or(rest.len());
            (Token::Number, length)
        }
        Some(first) if is_word(first) => {
            let word = &rest[..rest.find(|c| !is_word(c)).unwrap_or(rest.len())];
            // `..` concatenates; a single dot or a colon selects a member.
            let is_member = before.ends_with(['.', ':']) && !before.ends_with("..");
            let token = if KEYWORDS.contains(&word) {
                Token::Keyword
            } else if !is_member && GLOBALS.contains(&word) {
                Token::Global
            } else {
                Token::Plain
            };
            (token, word.len())
        }
        other => (Token::Plain, other.map_or(0, char::len_utf8)),
    }
}

/// The length of a leading `[[…]]` or `[=[…]=]`. An unterminated one extends to the end.
fn long_bracket_length(text: &str) -> Option<usize> {
    let inner = text.strip_prefix('[')?;
    let level = &inner[..inner.len() - inner.trim_start_matches('=').len()];
    inner[level.len()..].starts_with('[').then(|| {
        let close = format!("]{level}]");
        text.find(&close).map_or(text.len(), |at| at + close.len())
    })
}

/// The length of a leading quoted string. An unterminated one extends to the end of the line.
fn quoted_length(text: &str, quote: char) -> usize {
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' => {
                chars.next();
            }
            '\n' => return at,
            _ if c == quote => return at + 1,
            _ => {}
        }
    }
    text.len()
}
