//! Reads HAProxy's configuration language: quoting, escapes, environment variables and conditional blocks
//! (configuration manual, sections 2.1 to 2.4).

use std::collections::HashMap;
use std::iter::Peekable;
use std::rc::Rc;
use std::str::Chars;

use crate::Error;
use crate::context::{Context, Id, has_marker};
use crate::directive::{Comments, DEPTH_MAX, Directive, is_in};
use crate::note::{Converted, bad_value};

const SECTIONS: &str = "global defaults frontend backend listen userlist peers resolvers mailers cache ring \
    program http-errors log-forward log-profile fcgi-app crt-store traces acme";
/// Words that start a disabled line rather than a comment.
const KEYWORDS: &str = "acl backend balance bind default_backend frontend http-* listen log mode option \
    redirect req* rsp* server stats stick* tcp-* timeout use_backend";

/// The state of one `.if` block.
struct Branch {
    is_active: bool,
    was_taken: bool,
}

struct Parser<'c, 'a> {
    cx: &'c mut Context<'a>,
    sections: Vec<Directive>,
    /// The variables of `setenv` and `presetenv`.
    variables: HashMap<String, String>,
    branches: Vec<(Id, Branch)>,
}

/// The sections of all files, each with its lines as its block.
pub(super) fn sections(cx: &mut Context<'_>, files: &[String]) -> Result<Vec<Directive>, Error> {
    let mut parser =
        Parser { cx, sections: Vec::new(), variables: HashMap::new(), branches: Vec::new() };
    for path in files {
        if let Some(file) = parser.cx.main_file(path)?.filter(|it| parser.cx.start_parsing(it)) {
            parser.file(&Rc::from(path.as_str()), &file.text);
        }
    }
    Ok(parser.sections)
}

impl Parser<'_, '_> {
    fn file(&mut self, file: &Rc<str>, text: &str) {
        let mut comments = Comments::default();
        for (index, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.starts_with('#') {
                comments.add(line, KEYWORDS);
                continue;
            }
            let mut comment = comments.take();
            let is_active = self.branches.iter().all(|(_, it)| it.is_active);
            if line.is_empty() || !self.cx.spend(line.len() / 8) {
                continue;
            }
            let unset_count = self.cx.unset.len();
            let (mut words, trailing, error) = self.words(line);
            if !is_active {
                self.cx.unset.truncate(unset_count);
            }
            let id = self.cx.record(file, index, index + 1, &line[..line.len() - trailing.len()]);
            if comment.is_empty() {
                comments.add(trailing, KEYWORDS);
                comment = comments.take();
            }
            self.cx.comment(id, comment);
            if words.first().is_some_and(|it| it.starts_with('.')) {
                self.cx.unset.truncate(unset_count);
                self.conditional(id, &words);
            } else if is_active {
                if let Err(why) = error {
                    self.cx.invalid(id, why);
                }
                self.modernize(&mut words);
                self.line(Directive { id, words, block: None });
            }
        }
        for (id, _) in std::mem::take(&mut self.branches) {
            self.cx.invalid(id, note!("This block is never closed."));
        }
    }

    fn line(&mut self, mut line: Directive) {
        if is_in("setenv presetenv", line.name()) {
            let is_set = self.variables.contains_key(line.arg(0))
                || self.cx.files.source.variable(line.arg(0)).is_some();
            if line.name() == "setenv" || !is_set {
                self.variables.insert(line.arg(0).to_owned(), line.arg(1).to_owned());
            }
        }
        if is_in(SECTIONS, line.name()) {
            line.block = Some(Vec::new());
            self.sections.push(line);
        } else if let Some(block) = self.sections.last_mut().and_then(|it| it.block.as_mut()) {
            block.push(line);
        } else {
            self.cx.invalid(line.id, note!("This line is outside any section, so it is ignored."));
        }
    }

    /// Replaces obsolete keywords, and expands the variables that HAProxy accepts in addresses without quotes.
    fn modernize(&mut self, words: &mut Vec<String>) {
        let address = match words.first().map_or("", String::as_str) {
            "bind" => 1,
            "server" | "nameserver" | "listen" | "frontend" => 2,
            "server-template" => 3,
            _ => usize::MAX,
        };
        if let Some(word) =
            words.get_mut(address).filter(|it| it.contains('$') && !it.contains(['"', '\\']))
        {
            *word = self.words(&format!("\"{word}\"")).0.concat();
        }
        for word in words.iter_mut().skip(1) {
            let call = word.split_once("env(").filter(|it| it.0.is_empty() || it.0.ends_with("%["));
            if let Some((start, (name, end))) =
                call.and_then(|it| Some((it.0, it.1.split_once(')')?)))
            {
                let value = self.variable(&mut format!("{{{name}}}").chars().peekable()).0;
                if !value.contains('\'') {
                    *word = format!("{start}str('{value}'){end}");
                }
            }
        }
        let modern: &[&str] = match words.first().map_or("", String::as_str) {
            "contimeout" => &["timeout", "connect"],
            "clitimeout" => &["timeout", "client"],
            "srvtimeout" => &["timeout", "server"],
            "redispatch" | "redisp" => &["option", "redispatch"],
            _ => return,
        };
        words.splice(..1, modern.iter().map(|it| (*it).to_owned()));
    }

    /// The words of a line, and its trailing comment.
    fn words<'t>(&mut self, line: &'t str) -> (Vec<String>, &'t str, Converted) {
        let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
        let (mut chars, mut comment) = (line.chars().peekable(), "");
        while let Some(c) = chars.next() {
            match (c, quote) {
                ('#', None) => {
                    comment = &line[line.len() - 1 - chars.map(char::len_utf8).sum::<usize>()..];
                    break;
                }
                (' ' | '\t' | '\r', None) => words.extend(word.take()),
                ('"' | '\'', None) => {
                    quote = Some(c);
                    word.get_or_insert_default();
                }
                _ if Some(c) == quote => quote = None,
                ('\\', None | Some('"')) => {
                    escape(&mut chars, quote.is_some(), word.get_or_insert_default());
                }
                ('$', Some('"'))
                    if chars
                        .peek()
                        .is_some_and(|it| it.is_ascii_alphabetic() || "_{".contains(*it)) =>
                {
                    let (value, is_list) = self.variable(&mut chars);
                    for (i, piece) in value.split(|c| is_list && c == ' ').enumerate() {
                        words.extend(word.take_if(|_| i > 0));
                        word.get_or_insert_default().push_str(piece);
                    }
                }
                _ => word.get_or_insert_default().push(c),
            }
        }
        words.extend(word);
        (words, comment, quote.map_or(Ok(()), |_| Err(note!("A quote is never closed."))))
    }

    /// Expands `NAME`, `{NAME}`, `{NAME-default}` or `{NAME[*]}`. The last is a list of words.
    fn variable(&mut self, chars: &mut Peekable<Chars<'_>>) -> (String, bool) {
        let text: String = match chars.next_if_eq(&'{') {
            Some(_) => chars.by_ref().take_while(|c| *c != '}').collect(),
            None => {
                std::iter::from_fn(|| chars.next_if(|c| c.is_ascii_alphanumeric() || *c == '_'))
                    .collect()
            }
        };
        let (name, default) =
            text.split_once('-').map_or((&*text, None), |(name, it)| (name, Some(it)));
        let (name, is_list) = name.strip_suffix("[*]").map_or((name, false), |name| (name, true));
        let value = match (self.variables.get(name), default) {
            (Some(value), _) if self.cx.spend(value.len()) => value.clone(),
            (Some(_), _) => String::new(),
            (None, Some(default)) if self.cx.files.source.variable(name).is_none() => {
                default.to_owned()
            }
            _ => self.cx.variable(name),
        };
        (value, is_list)
    }

    fn conditional(&mut self, id: Id, words: &[String]) {
        let keyword = words[0].as_str();
        let result = match keyword {
            ".if" | ".elif" => self.evaluate(&words[1..].concat(), 0),
            _ => Ok(true),
        };
        let holds = self.cx.settle(id, result).unwrap_or(false);
        if words
            .iter()
            .any(|it| ["version_", "feature(", "enabled("].iter().any(|name| it.contains(name)))
        {
            self.cx.differs(id, note!("This is evaluated as by the latest HAProxy with all features. If yours takes another branch, remove the condition and import again.").visible());
        }
        match (keyword, self.branches.last_mut()) {
            (".if", _) => self.branches.push((id, Branch { is_active: holds, was_taken: holds })),
            (".elif" | ".else", Some((_, branch))) => {
                branch.is_active = holds && !branch.was_taken;
                branch.was_taken |= holds;
            }
            (".endif", Some(_)) => drop(self.branches.pop()),
            (".diag" | ".notice" | ".warning" | ".alert", _) => {}
            _ => self.cx.invalid(id, bad_value(keyword)),
        }
        self.cx.spend(self.branches.len().pow(2));
    }

    /// Evaluates a condition as the latest HAProxy with all features would.
    fn evaluate(&self, text: &str, depth: usize) -> Converted<bool> {
        if depth > DEPTH_MAX {
            return Err(bad_value(text));
        }
        for (operator, decisive) in [("||", true), ("&&", false)] {
            let mut level = 0;
            let at = text.char_indices().find(|(at, c)| {
                level += i32::from(*c == '(') - i32::from(*c == ')');
                level == 0 && text[*at..].starts_with(operator)
            });
            if let Some((at, _)) = at {
                let is_decided = self.evaluate(&text[..at], depth + 1)? == decisive;
                return if is_decided {
                    Ok(decisive)
                } else {
                    self.evaluate(&text[at + 2..], depth + 1)
                };
            }
        }
        if let Some(rest) = text.strip_prefix('!') {
            return Ok(!self.evaluate(rest, depth + 1)?);
        }
        let Some((name, arguments)) = text.strip_suffix(')').and_then(|it| it.split_once('('))
        else {
            return Ok(!text.is_empty() && text != "0" && !has_marker(text));
        };
        let plain = arguments.replace(|c: char| has_marker(&c.to_string()), "");
        let (left, right) = plain.split_once(',').unwrap_or((&plain, ""));
        match name {
            "" => self.evaluate(arguments, depth + 1),
            "defined" => {
                Ok(self.variables.contains_key(left)
                    || self.cx.files.source.variable(left).is_some())
            }
            "streq" | "strneq" => Ok((left == right) == (name == "streq")),
            "strstr" => Ok(left.contains(right)),
            "feature" | "enabled" | "version_atleast" | "openssl_version_atleast" => Ok(true),
            "version_before" | "openssl_version_before" => Ok(false),
            _ => Err(bad_value(text)),
        }
    }
}

/// Reads what follows a backslash. One that starts no escape sequence stays, as regular expressions need.
fn escape(chars: &mut Peekable<Chars<'_>>, is_quoted: bool, word: &mut String) {
    let byte = u8::from_str_radix(&chars.clone().skip(1).take(2).collect::<String>(), 16);
    let (c, length) = match (chars.peek(), byte) {
        (Some(c @ (' ' | '#' | '\\' | '\'' | '"')), _) => (*c, 1),
        (Some('$'), _) if is_quoted => ('$', 1),
        (Some('r'), _) => ('\r', 1),
        (Some('n'), _) => ('\n', 1),
        (Some('t'), _) => ('\t', 1),
        (Some('x'), Ok(byte)) => (char::from(byte), 3),
        _ => ('\\', 0),
    };
    word.push(c);
    chars.take(length).for_each(drop);
}
