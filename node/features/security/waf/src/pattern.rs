//! PCRE patterns on bytes, matched by finite automata.
//!
//! Automata cannot express lookaround, backreferences or atomic groups. For such a pattern, the automaton matches a
//! superset, and a backtracker with a linear step budget confirms its matches.

use std::ops::Range;

use regex_automata::Input;
use regex_automata::meta::{self, Cache, Regex};
use regex_syntax::hir::{self, Class, Hir};
use smallvec::SmallVec;

use crate::alphabet::MinLengths;

mod backtrack;
mod parse;

pub(crate) use backtrack::BudgetExceeded;
pub(crate) use parse::{Node, parse};

/// The limit on a pattern's compiled size.
const NFA_MAX_BYTES: usize = 4 << 20;
/// The limit on a pattern's lazy DFA, for each thread.
const DFA_MAX_BYTES: usize = 1 << 20;
/// `TX:0` to `TX:9`.
pub(crate) const GROUP_COUNT: usize = 10;

/// The positions of a match and its groups.
pub(crate) type Groups = SmallVec<Option<Range<usize>>, 4>;

#[derive(Debug)]
pub(crate) struct Pattern {
    pub(crate) source: String,
    pub(crate) lengths: MinLengths,
    regex: Regex,
    exact: Option<backtrack::Program>,
    /// The position of its cache in [`Caches`].
    index: usize,
}

/// One thread's lazy DFAs.
#[derive(Debug, Default)]
pub(crate) struct Caches(Vec<Option<Box<Cache>>>);

impl Pattern {
    pub(crate) fn new(source: &str, index: usize) -> Result<Self, String> {
        let node = parse(source)?;
        let mut is_exact = true;
        let hir = relax(&node, &mut is_exact);
        Ok(Self {
            source: source.to_owned(),
            lengths: MinLengths::of_pattern(&hir),
            regex: build(&hir)?,
            exact: (!is_exact).then(|| backtrack::Program::new(&node)).transpose()?,
            index,
        })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.regex.memory_usage() + self.exact.as_ref().map_or(0, |it| it.memory_bytes())
    }

    #[inline]
    pub(crate) fn is_match(
        &self,
        caches: &mut Caches,
        text: &[u8],
    ) -> Result<bool, BudgetExceeded> {
        let input = Input::new(text).earliest(true);
        let is_match = self.regex.search_half_with(self.cache(caches), &input).is_some();
        match &self.exact {
            Some(exact) if is_match => Ok(exact.search(text)?.is_some()),
            _ => Ok(is_match),
        }
    }

    /// The first match with its groups. Empty if there is none.
    pub(crate) fn groups(&self, caches: &mut Caches, text: &[u8]) -> Groups {
        if let Some(exact) = &self.exact {
            return exact.search(text).ok().flatten().unwrap_or_default();
        }
        let mut slots = [None; 2 * GROUP_COUNT];
        let slots = &mut slots[..2 * self.regex.captures_len().min(GROUP_COUNT)];
        if self.regex.search_slots_with(self.cache(caches), &Input::new(text), slots).is_none() {
            return Groups::new();
        }
        slots.chunks(2).map(|pair| Some(pair[0]?.get()..pair[1]?.get())).collect()
    }

    #[inline]
    fn cache<'a>(&self, caches: &'a mut Caches) -> &'a mut Cache {
        if caches.0.len() <= self.index {
            caches.0.resize_with(self.index + 1, || None);
        }
        caches.0[self.index].get_or_insert_with(|| Box::new(self.regex.create_cache()))
    }
}

/// Compiles the case-insensitive pattern of a selector such as `ARGS:/^id_/`.
pub(crate) fn for_names(source: &str) -> Result<Regex, String> {
    let mut is_exact = true;
    let hir = relax(&parse(&format!("(?i){source}"))?, &mut is_exact);
    if !is_exact {
        return Err("a selector cannot use lookaround, backreferences or atomic groups".into());
    }
    build(&hir)
}

fn build(hir: &Hir) -> Result<Regex, String> {
    let config = meta::Config::new()
        .utf8_empty(false)
        .nfa_size_limit(Some(NFA_MAX_BYTES))
        .hybrid_cache_capacity(DFA_MAX_BYTES);
    let built = meta::Builder::new().configure(config).build_from_hir(hir);
    built.map_err(|_| "the pattern is too large; reduce its repetition counts".into())
}

/// A regular expression that matches at least what `node` does.
fn relax(node: &Node, is_exact: &mut bool) -> Hir {
    let repeat = |sub, min, max, greedy| {
        Hir::repetition(hir::Repetition { min, max, greedy, sub: Box::new(sub) })
    };
    *is_exact &=
        !matches!(node, Node::Around { .. } | Node::Atomic(_) | Node::Backreference { .. });
    match node {
        Node::Class(class) => Hir::class(Class::Bytes(class.clone())),
        Node::Look(look) => Hir::look(*look),
        Node::Concat(parts) => Hir::concat(parts.iter().map(|it| relax(it, is_exact)).collect()),
        Node::Choice(parts) => {
            Hir::alternation(parts.iter().map(|it| relax(it, is_exact)).collect())
        }
        Node::Repeat { sub, min, max, is_greedy } => {
            repeat(relax(sub, is_exact), *min, *max, *is_greedy)
        }
        Node::Group(index, sub) if (*index as usize) < GROUP_COUNT => {
            let sub = Box::new(relax(sub, is_exact));
            Hir::capture(hir::Capture { index: *index, name: None, sub })
        }
        Node::Group(_, sub) | Node::Atomic(sub) => relax(sub, is_exact),
        Node::Around { .. } => Hir::empty(),
        Node::Backreference { .. } => repeat(Hir::dot(hir::Dot::AnyByte), 0, None, false),
    }
}
