//! Reads the Tcl of iRules into directives.
//!
//! A word keeps its braces or quotes. The bodies of `when`, `foreach`, `if` and `switch` become blocks: an `if` has one child per
//! branch, whose argument is its condition, and a `switch` has one per case, whose arguments are its patterns.

use std::rc::Rc;

use crate::context::Context;
use crate::directive::{DEPTH_MAX, Directive};

/// Where a piece of Tcl starts.
pub(super) struct Origin<'o> {
    pub(super) file: &'o Rc<str>,
    pub(super) offset: usize,
    pub(super) line: usize,
    /// False for Tcl within one line of JSON.
    pub(super) counts_lines: bool,
}

/// The length of the text up to the brace or bracket that closes the one at its start.
pub(super) fn braced_length(text: &str) -> Option<usize> {
    let (open, close) = if text.starts_with('[') { (b'[', b']') } else { (b'{', b'}') };
    let (mut depth, mut bytes) = (0, text.bytes().enumerate());
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => drop(bytes.next()),
            _ if byte == open => depth += 1,
            _ if byte == close && depth == 1 => return Some(at + 1),
            _ if byte == close => depth -= 1,
            _ => {}
        }
    }
    None
}

/// The length of the word at the start. A bare word also ends before any of `stops`.
pub(super) fn word_length(text: &str, stops: &str) -> usize {
    if text.starts_with('{') {
        return braced_length(text).unwrap_or(text.len());
    }
    let is_quoted = text.starts_with('"');
    let mut at = usize::from(is_quoted);
    while let Some(c) = text[at..].chars().next() {
        at += match c {
            '\\' => 1 + text[at + 1..].chars().next().map_or(0, char::len_utf8),
            '[' => braced_length(&text[at..]).unwrap_or(text.len() - at),
            '"' if is_quoted => return at + 1,
            _ if !is_quoted && (c.is_whitespace() || at > 0 && stops.contains(c)) => return at,
            _ => c.len_utf8(),
        };
    }
    at
}

/// The commands of a script. Each word comes with its offset.
pub(super) fn commands(text: &str) -> Vec<Vec<(usize, &str)>> {
    let (mut list, mut words, mut at) = (Vec::new(), Vec::new(), 0);
    while let Some(c) = text[at..].chars().next() {
        let rest = &text[at..];
        at += match c {
            '\n' | ';' => {
                list.push(std::mem::take(&mut words));
                1
            }
            '\\' if rest.starts_with("\\\n") => 2,
            '#' if words.is_empty() => rest.find('\n').unwrap_or(rest.len()),
            _ if c.is_whitespace() => c.len_utf8(),
            _ => {
                let length = word_length(rest, ";");
                words.push((at, &rest[..length]));
                length
            }
        };
    }
    list.push(words);
    list.retain(|it| !it.is_empty());
    // BIG-IP also accepts `else` and a body's opening brace on a new line.
    list.dedup_by(|next, kept| {
        let continues = next[0].1 == "else"
            || next[0].1 == "elseif"
            || next[0].1.starts_with('{') && matches!(kept[0].1, "if" | "when" | "switch");
        if continues {
            kept.append(next);
        }
        continues
    });
    list
}

/// A word without its braces or quotes.
pub(super) fn inner(word: &str) -> &str {
    let stripped = word.strip_prefix('{').and_then(|it| it.strip_suffix('}'));
    stripped.or(word.strip_prefix('"').and_then(|it| it.strip_suffix('"'))).unwrap_or(word)
}

/// The value of an element of a list, in which only backslashes are substituted.
pub(super) fn element(word: &str) -> String {
    if word.starts_with('{') {
        return inner(word).to_owned();
    }
    let (mut text, mut chars) = (String::new(), inner(word).chars());
    while let Some(c) = chars.next() {
        text.push(if c == '\\' { chars.next().map_or(c, unescaped) } else { c });
    }
    text
}

/// The character that a backslash and `c` stand for.
pub(super) fn unescaped(c: char) -> char {
    match c {
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        _ => c,
    }
}

struct Reader<'r, 'a> {
    cx: &'r mut Context<'a>,
    origin: &'r Origin<'r>,
    text: &'r str,
    depth: usize,
    /// An offset whose line is known, and that line.
    known: (usize, usize),
}

pub(super) fn script(
    cx: &mut Context<'_>,
    origin: &Origin<'_>,
    text: &str,
    depth: usize,
) -> Vec<Directive> {
    if !cx.spend(text.len() / 2) {
        return Vec::new();
    }
    let mut reader = Reader { cx, origin, text, depth, known: (0, origin.line) };
    commands(text).iter().map(|words| reader.command(words)).collect()
}

impl Reader<'_, '_> {
    fn line(&mut self, at: usize) -> usize {
        let passed = self
            .text
            .get(self.known.0..at)
            .filter(|_| self.origin.counts_lines)
            .unwrap_or_default();
        self.known =
            (at.max(self.known.0), self.known.1 + passed.bytes().filter(|it| *it == b'\n').count());
        self.known.1
    }

    fn directive(&mut self, at: usize, words: &[&str], body: Option<(usize, &str)>) -> Directive {
        let line = self.line(at);
        let id = self.cx.record(self.origin.file, self.origin.offset + at, line, &words.join(" "));
        let block = body.map(|(at, body)| {
            let origin =
                Origin { offset: self.origin.offset + at + 1, line: self.line(at), ..*self.origin };
            script(self.cx, &origin, inner(body), self.depth + 1)
        });
        Directive { id, words: words.iter().map(|it| (*it).to_owned()).collect(), block }
    }

    fn command(&mut self, words: &[(usize, &str)]) -> Directive {
        let (at, texts) = (words[0].0, words.iter().map(|it| it.1).collect::<Vec<_>>());
        let last = words[words.len() - 1];
        match texts[0] {
            _ if self.depth >= DEPTH_MAX || words.len() < 3 => self.directive(at, &texts, None),
            "when" | "foreach" => self.directive(at, &texts[..texts.len() - 1], Some(last)),
            "if" => {
                let (mut branches, mut rest) =
                    (Vec::new(), words.iter().filter(|it| it.1 != "then"));
                while let Some((at, keyword)) = rest.next().copied() {
                    let condition =
                        if keyword == "else" { "1" } else { rest.next().map_or("", |it| it.1) };
                    branches.push(self.directive(
                        at,
                        &[keyword, condition][..if keyword == "else" { 1 } else { 2 }],
                        rest.next().copied(),
                    ));
                }
                Directive {
                    id: branches[0].id,
                    words: vec!["if".to_owned()],
                    block: Some(branches),
                }
            }
            "switch" => self.switch(words),
            _ => self.directive(at, &texts, None),
        }
    }

    /// The cases are either one word in braces, or all the words after the subject.
    fn switch(&mut self, words: &[(usize, &str)]) -> Directive {
        let options = words[1..].iter().take_while(|it| it.1.starts_with('-')).count();
        let (head, rest) = words.split_at((options + 2).min(words.len() - 1));
        let mut switch =
            self.directive(words[0].0, &head.iter().map(|it| it.1).collect::<Vec<_>>(), None);
        let list = match *rest {
            [(at, body)] => {
                let offset = at + usize::from(inner(body).len() < body.len());
                commands(inner(body)).concat().iter().map(|it| (offset + it.0, it.1)).collect()
            }
            _ => rest.to_vec(),
        };
        let (mut cases, mut patterns) = (Vec::new(), vec!["case"]);
        for [pattern, body] in list.as_chunks().0 {
            patterns.push(pattern.1);
            if body.1 != "-" {
                cases.push(self.directive(pattern.0, &patterns, Some(*body)));
                patterns.truncate(1);
            }
        }
        switch.block = Some(cases);
        switch
    }
}
