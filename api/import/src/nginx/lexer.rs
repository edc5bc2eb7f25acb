//! Splits nginx's configuration language into tokens.

use crate::note::Converted;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Kind<'t> {
    Word { text: String, is_quoted: bool },
    Comment(&'t str),
    Semicolon,
    Open,
    Close,
}

#[derive(Debug)]
pub(super) struct Token<'t> {
    pub(super) kind: Kind<'t>,
    pub(super) start: usize,
    pub(super) line: usize,
}

pub(super) struct Lexer<'t> {
    pub(super) text: &'t str,
    pub(super) at: usize,
    pub(super) line: usize,
}

impl<'t> Lexer<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        Self { text, at: 0, line: 1 }
    }

    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    fn advance(&mut self, length: usize) -> &'t str {
        let passed = &self.rest()[..length];
        self.line += passed.bytes().filter(|it| *it == b'\n').count();
        self.at += length;
        passed
    }

    pub(super) fn rest_of_line(&self) -> &'t str {
        self.rest().split('\n').next().unwrap_or_default()
    }

    pub(super) fn skip_line(&mut self) -> &'t str {
        self.advance(self.rest_of_line().len())
    }

    pub(super) fn next(&mut self) -> Option<Converted<Token<'t>>> {
        self.advance(
            self.rest().len() - self.rest().trim_start_matches([' ', '\t', '\r', '\n']).len(),
        );
        let (start, line, first) = (self.at, self.line, self.rest().chars().next()?);
        let kind = match first {
            '#' => Kind::Comment(self.skip_line()),
            ';' | '{' | '}' => match self.advance(1) {
                ";" => Kind::Semicolon,
                "{" => Kind::Open,
                _ => Kind::Close,
            },
            _ => match self.word(first) {
                Some(text) => Kind::Word { text, is_quoted: first == '"' || first == '\'' },
                None => return Some(Err(note!("A quote is never closed."))),
            },
        };
        Some(Ok(Token { kind, start, line }))
    }

    fn word(&mut self, first: char) -> Option<String> {
        let quote = Some(first).filter(|it| *it == '"' || *it == '\'');
        let mut chars = self.rest().char_indices().skip(usize::from(quote.is_some()));
        let mut word = String::new();
        let end = loop {
            match (chars.next(), quote) {
                (None, _) => break quote.is_none().then_some(self.rest().len()),
                (Some((_, '\\')), _) => match chars.next().map(|it| it.1) {
                    Some(c @ ('"' | '\'' | '\\')) => word.push(c),
                    Some('t') => word.push('\t'),
                    Some('r') => word.push('\r'),
                    Some('n') => word.push('\n'),
                    other => word.extend(['\\'].into_iter().chain(other)),
                },
                (Some((at, c)), Some(quote)) if c == quote => break Some(at + 1),
                (Some((_, '{')), None) if word.ends_with('$') => word.push('{'),
                (Some((at, ' ' | '\t' | '\r' | '\n' | ';' | '{')), None) => break Some(at),
                (Some((_, c)), _) => word.push(c),
            }
        };
        self.advance(end.unwrap_or(self.rest().len()));
        end.map(|_| word)
    }

    /// Skips Lua code up to the brace that closes its block.
    pub(super) fn skip_lua(&mut self) {
        let mut depth = 1;
        while let Some(c) = self.rest().chars().next().filter(|_| depth > 0) {
            let rest = self.rest();
            let long = rest.strip_prefix("--").unwrap_or(rest).strip_prefix('[');
            let level = long
                .map(|it| it.len() - it.trim_start_matches('=').len())
                .filter(|at| long.is_some_and(|it| it[*at..].starts_with('[')));
            let length = match (level, c) {
                (Some(level), _) => rest
                    .find(&format!("]{}]", "=".repeat(level)))
                    .map_or(rest.len(), |at| at + level + 2),
                (_, '-') if rest.starts_with("--") => self.rest_of_line().len(),
                (_, '"' | '\'') => {
                    let mut is_escaped = false;
                    let end = rest[1..].find(|it| {
                        let is_end = !is_escaped && (it == c || it == '\n');
                        is_escaped = !is_escaped && it == '\\';
                        is_end
                    });
                    end.map_or(rest.len(), |at| at + 2)
                }
                _ => c.len_utf8(),
            };
            depth += i32::from(c == '{') - i32::from(c == '}');
            self.advance(length);
        }
    }
}
