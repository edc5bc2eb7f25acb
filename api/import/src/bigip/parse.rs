//! Reads `bigip.conf`, the output of `tmsh list`, and tmsh commands.

use std::borrow::Cow;
use std::collections::HashMap;
use std::rc::Rc;

use super::{modules, short, tcl};
use crate::context::{Context, Id};
use crate::directive::{Comments, DEPTH_MAX, Directive, is_in};
use crate::files::{File, file_name};

/// Kinds whose name is preceded by a subtype.
const WITH_SUBTYPE: &str = "monitor profile persistence data-group auth";
/// Properties whose block lists names, each with an optional block of its own.
const LISTS: &str = "members profiles rules vlans persist records policies cert-key-chain options conditions actions values \
    controls requires addresses ports known-methods auth *-include *-includes *-exclude *-profiles";
const FLAGS: &str = "disabled enabled vlans-enabled vlans-disabled ip-forward l2-forward internal reject stateless dhcp-relay legacy";
/// Ends a command, but not its line.
const SEPARATOR: char = '\x0c';
const OPERATIONS: &str = "add replace-all-with modify delete";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Properties,
    List,
    /// A condition or action of a policy, which is a sequence of words.
    Words,
}

struct Token {
    text: String,
    is_quoted: bool,
    start: usize,
    end: usize,
    line: usize,
}

impl Token {
    fn is(&self, brace: &str) -> bool {
        !self.is_quoted && self.text == brace
    }
}

struct Parser<'c, 'a, 't> {
    cx: &'c mut Context<'a>,
    file: Rc<str>,
    text: &'t str,
    at: usize,
    line: usize,
    comments: Comments,
    /// The folder that `cd` has selected.
    folder: String,
}

pub(super) fn read(cx: &mut Context<'_>, file: &File, objects: &mut Vec<Directive>) {
    let text: String = file.text.split_inclusive('\n').map(unwrapped).collect();
    let mut parser = Parser {
        cx,
        file: file.path.as_str().into(),
        text: &text,
        at: 0,
        line: 1,
        comments: Comments::default(),
        folder: String::new(),
    };
    let key = |it: &Directive| [it.name(), it.arg(0), short(it.arg(1))].map(str::to_owned);
    let mut positions: HashMap<_, _> =
        objects.iter().enumerate().map(|(i, it)| (key(it), i)).collect();
    while let Some(first) = parser.next().filter(|_| parser.cx.spend(10)) {
        let Some((object, is_deleted)) = parser.object(&first) else { continue };
        let cx = &mut *parser.cx;
        match positions.get(&key(&object)).copied() {
            _ if is_deleted => {
                cx.converted(object.id);
                positions.remove(&key(&object)).inspect(|at| objects[*at].words.clear());
            }
            None if file_name(object.arg(1)) == "all" && cx.spend(objects.len()) => {
                cx.converted(object.id);
                for old in
                    objects.iter_mut().filter(|it| it.words.get(..2) == object.words.get(..2))
                {
                    modify(cx, old, object.clone());
                }
            }
            Some(at) if !is_in(modules::KINDS, object.name()) => {
                cx.converted(object.id);
                modify(cx, &mut objects[at], object);
            }
            _ => {
                positions.insert(key(&object), objects.len());
                objects.push(object);
            }
        }
    }
    objects.retain(|it| !it.words.is_empty());
}

/// A line without the quotes of `tmsh -c "COMMAND; COMMAND"`.
fn unwrapped(line: &str) -> Cow<'_, str> {
    let quoted = line.trim().strip_prefix("tmsh ").and_then(|it| it.split_once("-c "));
    let inner =
        quoted.filter(|it| is_in("-q", it.0.trim()) || it.0.is_empty()).and_then(|(_, it)| {
            ['"', '\'']
                .into_iter()
                .find_map(|quote| it.trim().strip_prefix(quote)?.strip_suffix(quote))
        });
    let Some(inner) = inner else { return line.into() };
    let mut is_quoted = false;
    let separate = |c| {
        is_quoted ^= c == '"';
        if c == ';' && !is_quoted { SEPARATOR } else { c }
    };
    inner.replace("\\\"", "\"").chars().map(separate).chain(['\n']).collect()
}

/// Changes an object or list entry that was read before.
fn modify(cx: &mut Context<'_>, old: &mut Directive, new: Directive) {
    let (list, new) = (old.block.get_or_insert_default(), new.block.unwrap_or_default());
    let flag = |name: &str| name.replace("disabled", "enabled");
    if cx.spend(list.len() * new.len()) {
        let replacing = new.iter().filter(|it| !is_in("add modify delete", it.arg(0)));
        replacing.for_each(|line| list.retain(|it| flag(it.name()) != flag(line.name())));
    }
    merge(cx, list, new);
}

/// Adds properties. `add`, `modify` and `delete` change the entries of a list.
fn merge(cx: &mut Context<'_>, list: &mut Vec<Directive>, new: Vec<Directive>) {
    for line in new {
        let known = list
            .iter_mut()
            .rev()
            .take(64)
            .find(|it| it.name() == line.name())
            .and_then(|it| it.block.as_mut());
        if known.is_some() && is_in(OPERATIONS, line.arg(0)) {
            cx.converted(line.id);
        }
        match (known, line.arg(0)) {
            (Some(known), "add") => known.extend(line.block.unwrap_or_default()),
            (Some(known), "modify") if cx.spend(known.len() * line.children().len()) => {
                for entry in line.block.unwrap_or_default() {
                    cx.converted(entry.id);
                    match known.iter_mut().find(|it| short(it.name()) == short(entry.name())) {
                        Some(old) => modify(cx, old, entry),
                        None => known.push(entry),
                    }
                }
            }
            (Some(known), "delete") => known.retain(|it| line.child(it.name()).is_none()),
            _ => list.push(line),
        }
    }
}

impl Parser<'_, '_, '_> {
    fn advance(&mut self, length: usize) {
        self.line += self.text[self.at..self.at + length].bytes().filter(|it| *it == b'\n').count();
        self.at += length;
    }

    /// Skips whitespace and comments, up to the end of the line if `stays`.
    fn skip_blank(&mut self, stays: bool) {
        loop {
            let rest = &self.text[self.at..];
            let length = match rest.chars().next() {
                Some('\n' | SEPARATOR) if stays => return,
                Some('\\') if rest.starts_with("\\\n") => 2,
                Some('#') => {
                    let comment = rest.split('\n').next().unwrap_or(rest);
                    self.comments.add(comment, "ltm tmsh create modify TMSH-VERSION:");
                    comment.len()
                }
                Some(c) if c.is_whitespace() => c.len_utf8(),
                _ => return,
            };
            self.advance(length);
        }
    }

    fn next(&mut self) -> Option<Token> {
        self.skip_blank(false);
        let (start, line, rest) = (self.at, self.line, &self.text[self.at..]);
        let (text, length) = match rest.chars().next()? {
            '{' | '}' => (rest[..1].to_owned(), 1),
            '"' => quoted(rest),
            _ => {
                let length = rest
                    .find(|c: char| c.is_whitespace() || c == '{' || c == '}')
                    .unwrap_or(rest.len());
                (rest[..length].to_owned(), length)
            }
        };
        self.advance(length);
        Some(Token { text, is_quoted: rest.starts_with('"'), start, end: self.at, line })
    }

    /// The first character of the next token, if that is on the same line.
    fn peek_in_line(&mut self) -> Option<char> {
        self.skip_blank(true);
        self.text[self.at..].chars().next().filter(|c| *c != '\n' && *c != SEPARATOR)
    }

    fn word_in_line(&mut self) -> Option<Token> {
        self.peek_in_line().filter(|c| *c != '{' && *c != '}')?;
        self.next()
    }

    fn record(&mut self, first: &Token, end: usize) -> Id {
        let id = self.cx.record(
            &self.file,
            first.start,
            first.line,
            &self.text[first.start..end.max(first.end)],
        );
        self.cx.comment(id, self.comments.take());
        id
    }

    /// Skips the rest of a command, with its blocks.
    fn skip_command(&mut self) {
        while let Some(c) = self.peek_in_line() {
            match c {
                '{' => self.advance(
                    tcl::braced_length(&self.text[self.at..]).unwrap_or(self.text.len() - self.at),
                ),
                _ => drop(self.next()),
            }
        }
    }

    /// Reads an object, and whether the command deletes it.
    fn object(&mut self, first: &Token) -> Option<(Directive, bool)> {
        let (mut module, mut start) = (first.text.trim_start_matches('/').to_owned(), first.start);
        let mut is_deleted = false;
        while is_in("tmsh create modify mod delete -c -q", &module) {
            is_deleted |= module == "delete";
            let word = self.word_in_line();
            start = word.as_ref().map_or(start, |it| it.start);
            module = word.map(|it| it.text.trim_start_matches('/').to_owned()).unwrap_or_default();
        }
        let kind = self.word_in_line().map(|it| it.text).unwrap_or_default();
        if module == "cd" {
            self.folder = self.full_name(kind.trim_end_matches('/'));
        }
        if module != "ltm" {
            self.skip_command();
            let length = self.text[first.start..self.at].find(['\n', '{']);
            let id = self.record(first, length.map_or(self.at, |it| first.start + it));
            self.cx.sections.push(id);
            return Some((modules::object(self.cx, id, &self.text[start..self.at])?, is_deleted));
        }
        let subtype = is_in(WITH_SUBTYPE, &kind)
            .then(|| self.word_in_line())
            .flatten()
            .map(|it| it.text)
            .unwrap_or_default();
        let name = self.word_in_line().map(|it| it.text).unwrap_or_default();
        let (id, name) = (self.record(first, self.at), self.full_name(&name));
        self.cx.sections.push(id);
        let block = match (kind.as_str(), self.peek_in_line()) {
            ("rule", Some('{')) => self.rule(id),
            (_, Some('{')) => {
                self.next();
                self.block(id, Shape::Properties, 0)
            }
            _ => {
                let mut list = Vec::new();
                while let Some(key) = self.word_in_line().filter(|_| self.cx.spend(5)) {
                    let line = self.property(&key, Shape::Properties, 0);
                    merge(self.cx, &mut list, vec![line]);
                }
                self.skip_command();
                list
            }
        };
        Some((Directive { id, words: vec![kind, subtype, name], block: Some(block) }, is_deleted))
    }

    fn full_name(&self, name: &str) -> String {
        if name.starts_with('/') { name.to_owned() } else { crate::files::join(&self.folder, name) }
    }

    /// Reads an iRule, which ends before the next object even if a brace is missing.
    fn rule(&mut self, id: Id) -> Vec<Directive> {
        let rest = &self.text[self.at..];
        let rest = &rest[..rest.find("\nltm ").unwrap_or(rest.len())];
        if !self.cx.spend(rest.len() / 16) {
            return Vec::new();
        }
        // BIG-IP accepts unbalanced braces in comments. The wrong reading ends too early, or never.
        let blank = |line: &str| match line.trim_start().starts_with('#') {
            true => line.replace(['{', '}'], " "),
            false => line.to_owned(),
        };
        let blanked: String = rest.split_inclusive('\n').map(blank).collect();
        let readings = [&*blanked, rest].map(|it| Some(&it[1..tcl::braced_length(it)? - 1]));
        let Some(text) = readings.into_iter().flatten().max_by_key(|it| it.len()) else {
            self.cx.invalid(id, note!("This block is never closed."));
            self.advance(rest.len());
            return vec![Directive { id, words: vec![rest.to_owned()], block: None }];
        };
        let origin = tcl::Origin {
            file: &self.file,
            offset: self.at + 1,
            line: self.line,
            counts_lines: true,
        };
        let commands = tcl::script(self.cx, &origin, text, 0);
        self.advance(text.len() + 2);
        commands
    }

    /// Reads up to the closing brace of directive `owner`.
    fn block(&mut self, owner: Id, shape: Shape, depth: usize) -> Vec<Directive> {
        let mut list = Vec::new();
        while let Some(key) = self.next().filter(|_| self.cx.spend(5)) {
            if key.is("}") {
                return list;
            }
            let line = self.property(&key, shape, depth);
            merge(self.cx, &mut list, vec![line]);
        }
        self.cx.invalid(owner, note!("This block is never closed."));
        list
    }

    fn property(&mut self, key: &Token, shape: Shape, depth: usize) -> Directive {
        let mut words = vec![key.text.clone()];
        if key.is("{") && depth < DEPTH_MAX {
            // An entry without a name.
            let id = self.record(key, self.at);
            return Directive {
                id,
                words,
                block: Some(self.block(id, Shape::Properties, depth + 1)),
            };
        }
        // `enabled` has a value in a `virtual-address`.
        let next = || self.text[self.at..].split_whitespace().next().unwrap_or_default();
        let is_flag = is_in(FLAGS, &key.text) && !is_in("yes no", next());
        if shape == Shape::Properties && !is_flag {
            words.extend(self.word_in_line().map(|it| it.text));
            if key.text == "monitor" {
                self.monitor_rule(&mut words);
            }
        }
        let id = self.record(key, self.at);
        let has_block = self.peek_in_line() == Some('{')
            && (words.len() == 1 || is_in(OPERATIONS, &words[1]) || !is_in(LISTS, &key.text));
        if depth >= DEPTH_MAX {
            self.cx.invalid(id, crate::note::bad_value(&key.text));
            self.skip_command();
        }
        if !has_block || depth >= DEPTH_MAX {
            return Directive { id, words, block: None };
        }
        self.next();
        let is_numbered = shape == Shape::List && key.text.parse::<u32>().is_ok();
        let inner = match shape {
            Shape::List
                if is_numbered && !self.text[self.at..].trim_start().starts_with("data") =>
            {
                Shape::Words
            }
            Shape::List => Shape::Properties,
            _ if is_in(LISTS, &key.text) => Shape::List,
            _ => Shape::Properties,
        };
        let block = self.block(id, inner, depth + 1);
        if inner == Shape::Words {
            // A number alone says nothing in the report. Later words can be secrets.
            let start: Vec<_> = block.iter().take(3).map(Directive::name).collect();
            let text = format!(
                "{} {{ {}{} }}",
                key.text,
                start.join(" "),
                if block.len() > 3 { " …" } else { "" }
            );
            self.cx.records[id.0].text = crate::note::shortened(&text, 80);
        }
        Directive { id, words, block: Some(block) }
    }

    /// The rest of `monitor a and b` or `monitor min 1 of { a b }`.
    fn monitor_rule(&mut self, words: &mut Vec<String>) {
        if words.last().is_some_and(|it| it == "min") {
            while let Some(token) =
                self.peek_in_line().and_then(|_| self.next()).filter(|it| !it.is("}"))
            {
                words.extend((!token.is("{")).then_some(token.text));
            }
        }
        while self.peek_in_line().is_some() && self.text[self.at..].starts_with("and ") {
            self.next();
            words.extend(self.word_in_line().map(|it| it.text));
        }
    }
}

/// The text of a quoted string at the start, and its length in the source. Escapes other than `\"` and `\?` stay.
fn quoted(source: &str) -> (String, usize) {
    let (mut text, mut chars) = (String::new(), source.char_indices().skip(1));
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return (text, at + 1),
            '\\' => match chars.next().map(|it| it.1) {
                Some(c @ ('"' | '?' | '\\')) => text.push(c),
                other => text.extend(['\\'].into_iter().chain(other)),
            },
            _ => text.push(c),
        }
    }
    (text, source.len())
}
