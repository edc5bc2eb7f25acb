//! Reads keepalived's configuration language: blocks, includes, `$NAME` definitions, `@id` conditions and `~SEQ`.

use std::collections::HashMap;
use std::rc::Rc;

use crate::Error;
use crate::context::{Context, Id};
use crate::directive::{Comments, DEPTH_MAX, Directive};
use crate::files::{File, is_pattern, join, parent};

const KEYWORDS: &str = "interface state priority virtual_* real_server weight advert_int notify* track_* lb_* nopreempt";
const LINE_MAX_BYTES: usize = 64 * 1024;

struct Parser<'c, 'a> {
    cx: &'c mut Context<'a>,
    /// The open blocks. The first stands for the top level.
    stack: Vec<Directive>,
    definitions: HashMap<String, String>,
    /// The name that `@name` lines are compared with.
    config_id: Option<String>,
    comments: Comments,
}

/// Where a line comes from.
#[derive(Clone, Copy)]
struct Place<'f> {
    file: &'f Rc<str>,
    line: usize,
    depth: usize,
}

pub(super) fn files(cx: &mut Context<'_>, files: &[String]) -> Result<Vec<Directive>, Error> {
    let top = Directive { id: Id(0), words: Vec::new(), block: Some(Vec::new()) };
    let config_id = cx.files.source.variable("KEEPALIVED_CONFIG_ID");
    let mut parser = Parser {
        cx,
        stack: vec![top],
        definitions: HashMap::new(),
        config_id,
        comments: Comments::default(),
    };
    for path in files {
        if let Some(file) = parser.cx.main_file(path)? {
            parser.file(&file, 0);
        }
        while let [_, .., open] = &parser.stack[..] {
            parser.cx.invalid(open.id, note!("This block is never closed."));
            parser.close();
        }
    }
    Ok(parser.stack.pop().and_then(|it| it.block).unwrap_or_default())
}

impl Parser<'_, '_> {
    fn file(&mut self, file: &File, depth: usize) {
        let name = Rc::from(file.path.as_str());
        let mut lines = file.text.lines().enumerate().take(if self.cx.start_parsing(file) {
            usize::MAX
        } else {
            0
        });
        while let Some((index, line)) = lines.next() {
            let (mut text, comment) = split_comment(line);
            self.comments.add(comment, KEYWORDS);
            if let Some((name, value)) = definition(text) {
                let mut value = value.to_owned();
                while value.ends_with('\\') && value.len() < LINE_MAX_BYTES {
                    value.pop();
                    text = lines.next().map_or("", |it| split_comment(it.1).0);
                    value.extend(["\n", text]);
                }
                self.definitions.insert(name.to_owned(), value.trim().to_owned());
            } else if !text.is_empty() {
                self.line(Place { file: &name, line: index + 1, depth }, text);
            }
            if !text.is_empty() || comment.is_empty() {
                self.comments.take();
            }
        }
    }

    fn line(&mut self, place: Place<'_>, text: &str) {
        if !self.cx.spend(5 + text.len() / 4) {
            return;
        }
        if place.depth > DEPTH_MAX || text.len() > LINE_MAX_BYTES {
            let id = self.record(place, 0, text);
            return self.cx.invalid(id, note!("Blocks and includes are nested too deeply."));
        }
        let deeper = Place { depth: place.depth + 1, ..place };
        if let Some(condition) = text.strip_prefix('@') {
            let (name, rest) = condition.split_once([' ', '\t']).unwrap_or((condition, ""));
            let wanted = name.trim_start_matches('^');
            if self.config_id.is_none() {
                self.config_id = Some(wanted.to_owned());
                self.cx.defaults.push(note!("Lines that start with `@` are read as on host `{}`. Set KEEPALIVED_CONFIG_ID for another host.", wanted));
            }
            if (self.config_id.as_deref() == Some(wanted)) != name.starts_with('^') {
                self.line(deeper, rest.trim());
            }
        } else if let Some((arguments, rest)) =
            text.strip_prefix("~SEQ(").and_then(|it| it.split_once(')'))
        {
            let (name, numbers) = arguments.split_once(',').unwrap_or((arguments, ""));
            for number in sequence(&self.expand(numbers)) {
                self.definitions.insert(name.trim().to_owned(), number.to_string());
                self.line(deeper, rest.trim());
            }
        } else if let Some((start, (names, end))) = text
            .split_once('{')
            .filter(|it| it.0.starts_with("include"))
            .and_then(|it| Some((it.0, it.1.split_once('}')?)))
            .filter(|it| it.1.0.contains(','))
        {
            names.split(',').for_each(|name| self.line(deeper, &format!("{start}{name}{end}")));
        } else {
            match self.expand(text) {
                expanded if expanded != text => {
                    expanded.lines().for_each(|it| self.line(deeper, it.trim()));
                }
                _ => self.tokens(place, text),
            }
        }
    }

    /// Replaces `$NAME` and `${NAME}` if they are defined, and `${NAME:-default}` as a template tool would.
    fn expand(&mut self, text: &str) -> String {
        let (mut out, mut rest) = (String::new(), text);
        while let Some((before, tail)) =
            rest.split_once('$').filter(|_| out.len() <= LINE_MAX_BYTES)
        {
            let braced = tail.strip_prefix('{').and_then(|it| it.split_once('}'));
            let end =
                tail.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(tail.len());
            let (inner, after) = braced.unwrap_or(tail.split_at(end));
            let (name, default) =
                inner.split_once(":-").map_or((inner, None), |(name, it)| (name, Some(it)));
            let is_name = name.starts_with(|c: char| c.is_ascii_uppercase())
                && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
            let value = match (self.definitions.get(name), default) {
                (Some(value), _) => value.clone(),
                (None, Some(default)) if self.cx.files.source.variable(name).is_none() => {
                    default.to_owned()
                }
                _ if is_name => self.cx.variable(name),
                _ => rest[before.len()..rest.len() - after.len()].to_owned(),
            };
            out.extend([before, &value]);
            rest = after;
        }
        out + rest
    }

    fn record(&mut self, place: Place<'_>, column: usize, text: &str) -> Id {
        let text = self.cx.unmarked(text);
        let id = self.cx.record(
            place.file,
            place.line.wrapping_mul(LINE_MAX_BYTES).wrapping_add(column),
            place.line,
            &text,
        );
        self.cx.comment(id, self.comments.take());
        id
    }

    fn tokens(&mut self, place: Place<'_>, text: &str) {
        let (mut words, mut word, mut start, mut is_quoted) =
            (Vec::new(), None::<String>, 0, false);
        let mut chars = text.char_indices().chain([(text.len(), '\n')]).peekable();
        while let Some((at, c)) = chars.next() {
            match c {
                '"' => {
                    word.get_or_insert_default();
                    is_quoted = !is_quoted;
                }
                '\\' if chars.peek().is_some_and(|it| it.1 == '"') => {
                    word.get_or_insert_default().extend(chars.next().map(|it| it.1));
                }
                _ if is_quoted && c != '\n' => word.get_or_insert_default().push(c),
                ' ' | '\t' | '\r' => words.extend(word.take()),
                '{' | '}' | '\n' => {
                    words.extend(word.take());
                    if !words.is_empty() {
                        let id = self.record(place, start, &text[start..at]);
                        self.add(
                            place,
                            Directive { id, words: std::mem::take(&mut words), block: None },
                        );
                    }
                    self.brace(place, at, c);
                    start = at + 1;
                }
                _ => word.get_or_insert_default().push(c),
            }
        }
    }

    fn siblings(&mut self) -> &mut Vec<Directive> {
        let last = self.stack.len() - 1;
        self.stack[last].block.get_or_insert_default()
    }

    fn brace(&mut self, place: Place<'_>, column: usize, brace: char) {
        let has_room = self.stack.len() <= DEPTH_MAX;
        let why = match brace {
            '{' => match self.siblings().pop_if(|it| it.block.is_none() && has_room) {
                Some(owner) => {
                    return self.stack.push(Directive { block: Some(Vec::new()), ..owner });
                }
                None => crate::note::bad_value("{"),
            },
            '}' if self.stack.len() > 1 => return self.close(),
            '}' => note!("This brace closes no block."),
            _ => return,
        };
        let id = self.record(place, column, &brace.to_string());
        self.cx.invalid(id, why);
    }

    fn close(&mut self) {
        let block = self.stack.pop();
        self.siblings().extend(block);
    }

    fn add(&mut self, place: Place<'_>, directive: Directive) {
        if !crate::directive::is_in(
            "include includer includem includew includeb includea",
            directive.name(),
        ) {
            return self.siblings().push(directive);
        }
        let path = directive.arg(0);
        let beside =
            if path.starts_with('/') { path.to_owned() } else { join(parent(place.file), path) };
        let files = match is_pattern(path) {
            true => self.cx.files.matching(&beside).or_else(|| self.cx.files.matching(path)),
            false => {
                self.cx.files.find(&beside).or_else(|| self.cx.files.find(path)).map(|it| vec![it])
            }
        };
        let files = files.ok_or_else(|| self.cx.missing(path));
        for file in self.cx.settle(directive.id, files).unwrap_or_default() {
            self.file(&file, place.depth + 2);
        }
    }
}

/// Splits a line at `#` or `!`, outside quotes.
fn split_comment(line: &str) -> (&str, &str) {
    let mut is_quoted = false;
    let at = line.find(|c| {
        is_quoted ^= c == '"';
        !is_quoted && (c == '#' || c == '!')
    });
    let (text, comment) = line.split_at(at.unwrap_or(line.len()));
    (text.trim(), comment)
}

/// The name and value of `$NAME=value`.
fn definition(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.strip_prefix('$')?.split_once('=')?;
    name.trim_end()
        .bytes()
        .all(|b| b.is_ascii_alphanumeric() || b == b'_')
        .then(|| (name.trim_end(), value.trim()))
}

/// The numbers of `end`, `start, end` or `start, step, end`.
fn sequence(arguments: &str) -> Vec<i64> {
    let numbers: Vec<i32> = arguments.split(',').filter_map(|it| it.trim().parse().ok()).collect();
    let (start, step, end) = match numbers[..] {
        [end] => (1, 1, end),
        [start, end] => (start, 1, end),
        [start, step, end] if step != 0 => (start, step, end),
        _ => return Vec::new(),
    };
    let all = (0..4_096).map(|i| i64::from(start) + i * i64::from(step));
    all.take_while(|it| (i64::from(end) - it) * i64::from(step.signum()) >= 0).collect()
}
