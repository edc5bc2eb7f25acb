//! Regular expressions whose capture groups are found without allocating.

use std::ops::Range;

use regex_automata::util::syntax;
use regex_automata::{Input, meta};

use crate::compile::{CompileError, REGEX_CACHE_MAX_BYTES, REGEX_MAX_BYTES};
use crate::normalize;

/// Templates can use `$0` to `$9`.
const GROUP_MAX_COUNT: usize = 10;

/// A compiled regular expression over bytes.
#[derive(Clone, Debug)]
pub(crate) struct Pattern(meta::Regex);

/// The first match in a text.
#[derive(Clone, Debug)]
pub(crate) struct Groups<'t> {
    text: &'t [u8],
    /// The client's spelling of `text`, if that is a normalized path.
    written: Option<&'t [u8]>,
    spans: [Option<Range<usize>>; GROUP_MAX_COUNT],
}

impl Pattern {
    pub(crate) fn compile(pattern: &str) -> Result<Self, CompileError> {
        let config = meta::Config::new()
            .utf8_empty(false)
            .nfa_size_limit(Some(REGEX_MAX_BYTES))
            .hybrid_cache_capacity(REGEX_CACHE_MAX_BYTES);
        let syntax = syntax::Config::new().unicode(false).utf8(false);
        let built = meta::Builder::new().configure(config).syntax(syntax).build(pattern);
        built.map(Self).map_err(|error| CompileError::Regex {
            pattern: pattern.to_owned(),
            source: Box::new(regex::Error::Syntax(error.to_string())),
        })
    }

    /// Whether it has a group besides the whole match.
    pub(crate) fn has_groups(&self) -> bool {
        self.0.captures_len() > 1
    }

    pub(crate) fn find<'t>(&self, text: &'t [u8]) -> Option<Groups<'t>> {
        let mut slots = [None; 2 * GROUP_MAX_COUNT];
        let slot_count = self.0.group_info().slot_len().min(slots.len());
        self.0.search_slots(&Input::new(text), &mut slots[..slot_count])?;
        let spans = std::array::from_fn(|i| Some(slots[2 * i]?.get()..slots[2 * i + 1]?.get()));
        Some(Groups { text, written: None, spans })
    }

    /// Searches the normalized form of a path, and passes the groups to `found` as the client wrote them. `written` is
    /// the result of [`normalize::written_path`].
    pub(crate) fn find_in_path(&self, written: &[u8], found: impl FnOnce(Option<&Groups<'_>>)) {
        let mut buffer = Vec::new();
        let compared = normalize::path(written, &mut buffer);
        if compared == written {
            return found(self.find(written).as_ref());
        }
        // A pattern that does not expect path parameters still matches the path without them.
        let whole = normalize::whole_path(written);
        let groups = self.find(&whole).map(|groups| Groups { written: Some(written), ..groups });
        found(groups.or_else(|| self.find(compared)).as_ref());
    }
}

impl<'t> Groups<'t> {
    /// The text of a group. It is empty if the group did not take part in the match.
    pub(crate) fn get(&self, group: u8) -> &'t [u8] {
        let span = self.spans.get(usize::from(group)).cloned().flatten();
        span.map_or(b"", |span| self.slice(span))
    }

    /// The text before the match.
    pub(crate) fn before(&self) -> &'t [u8] {
        self.slice(0..self.spans[0].as_ref().map_or(0, |span| span.start))
    }

    /// The text after the match.
    pub(crate) fn after(&self) -> &'t [u8] {
        self.slice(self.spans[0].as_ref().map_or(0, |span| span.end)..self.text.len())
    }

    fn slice(&self, span: Range<usize>) -> &'t [u8] {
        let written = self.written.and_then(|it| normalize::written_part(it, span.clone()));
        written.unwrap_or(&self.text[span])
    }
}
