//! What all parsers produce: a tree of directives.

use crate::context::Id;

/// Deepest nesting of blocks and includes.
pub(crate) const DEPTH_MAX: usize = 24;
const COMMENT_MAX_BYTES: usize = 1_000;

/// A keyword with its arguments, and its block if it has one.
#[derive(Clone, Debug)]
pub(crate) struct Directive {
    pub(crate) id: Id,
    pub(crate) words: Vec<String>,
    pub(crate) block: Option<Vec<Directive>>,
}

impl Directive {
    pub(crate) fn name(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }

    pub(crate) fn args(&self) -> &[String] {
        self.args_from(0)
    }

    pub(crate) fn args_from(&self, index: usize) -> &[String] {
        self.words.get(index + 1..).unwrap_or_default()
    }

    /// The argument at `index`, or an empty string.
    pub(crate) fn arg(&self, index: usize) -> &str {
        word(self.args(), index)
    }

    pub(crate) fn has(&self, argument: &str) -> bool {
        self.args().iter().any(|it| it == argument)
    }

    /// The value of an argument of the form `key=value`.
    pub(crate) fn parameter(&self, key: &str) -> Option<&str> {
        self.args().iter().find_map(|it| it.strip_prefix(key)?.strip_prefix('='))
    }

    pub(crate) fn children(&self) -> &[Directive] {
        self.block.as_deref().unwrap_or_default()
    }

    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Directive> {
        self.children().iter().filter(move |it| it.name() == name)
    }

    /// The last child with this name.
    pub(crate) fn child(&self, name: &str) -> Option<&Directive> {
        self.children().iter().rfind(|it| it.name() == name)
    }

    /// This directive and all below it, parents first.
    pub(crate) fn descendants(&self) -> Vec<&Directive> {
        let mut all = vec![self];
        all.extend(self.children().iter().flat_map(Self::descendants));
        all
    }
}

/// The word at `index`, or an empty string.
pub(crate) fn word(words: &[String], index: usize) -> &str {
    words.get(index).map_or("", String::as_str)
}

/// The word that follows `keyword`.
pub(crate) fn after<'a>(words: &'a [String], keyword: &str) -> Option<&'a str> {
    Some(word(words, words.iter().position(|it| it == keyword)? + 1))
}

/// Whether `name` is in a list of names that are separated by whitespace. `*` in an entry matches any text.
pub(crate) fn is_in(list: &str, name: &str) -> bool {
    list.split_ascii_whitespace().any(|entry| match entry.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => entry == name,
    })
}

/// Collects the comment lines above a directive.
#[derive(Default)]
pub(crate) struct Comments(String);

impl Comments {
    /// Adds a line, unless it is decoration or disabled configuration. `keywords` tell the latter from prose.
    pub(crate) fn add(&mut self, line: &str, keywords: &str) {
        let line = line.trim_matches(|c: char| c.is_whitespace() || "#!-=*~".contains(c));
        let first = line.split_whitespace().next().unwrap_or_default();
        if line.ends_with([';', '{', '}']) || is_in(keywords, first) {
            self.0.clear();
        } else if !line.is_empty() && self.0.len() + line.len() < COMMENT_MAX_BYTES {
            self.0.push_str(if self.0.is_empty() { "" } else { " " });
            self.0.extend(line.chars().map(|c| if c.is_control() { ' ' } else { c }));
        }
    }

    pub(crate) fn take(&mut self) -> String {
        std::mem::take(&mut self.0)
    }
}
