//! Conditions on the original request. The constructors simplify, so that the rules stay readable.

use std::rc::Rc;

use super::expr::{DEPTH_MAX, Expr, Field, Part, SIZE_MAX_COUNT, too_complex};
use super::regex;
use crate::networks::Networks;
use crate::note::Note;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Pattern {
    Exact(String),
    Prefix(String),
    /// A path and everything below it.
    Segments(String),
    Suffix(String),
    Contains(String),
    Regex(String),
    NotEmpty,
    /// The header, cookie or parameter exists, even if it is empty.
    Present,
}

/// A test of the first bytes of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum StreamTest {
    Tls,
    Silent,
    PrefixHex(String),
    Alpn(Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Cond {
    Const(bool),
    All(Rc<[Cond]>),
    Any(Rc<[Cond]>),
    Not(Rc<Cond>),
    /// Any of the patterns matches. None of them matches an empty value.
    Match {
        subject: Expr,
        patterns: Rc<[Pattern]>,
        ignore_case: bool,
    },
    /// The client's address. A list with a name becomes a region.
    Source {
        networks: Rc<Networks>,
        name: Option<Rc<str>>,
    },
    /// A header occurs exactly this often.
    HeaderCount(String, u64),
    Stream(StreamTest),
    /// A pool has fewer available members than this.
    PoolDown(Rc<str>, u16),
    /// A condition that Ballast cannot evaluate.
    Unknown(Rc<Note>),
}

impl From<Note> for Cond {
    fn from(why: Note) -> Self {
        Self::Unknown(Rc::new(why))
    }
}

impl Pattern {
    pub(crate) fn regex(&self) -> String {
        match self {
            Self::Exact(text) => format!("^{}$", regex::escape(text)),
            Self::Prefix(text) => format!("^{}", regex::escape(text)),
            Self::Segments(text) => {
                format!("^{}(?:/|$)", regex::escape(text.trim_end_matches('/')))
            }
            Self::Suffix(text) => format!("{}$", regex::escape(text)),
            Self::Contains(text) => regex::escape(text),
            Self::Regex(pattern) => pattern.clone(),
            Self::NotEmpty | Self::Present => ".".to_owned(),
        }
    }

    pub(crate) fn accepts(&self, text: &str, ignore_case: bool) -> bool {
        let fold = |it: &str| if ignore_case { it.to_ascii_lowercase() } else { it.to_owned() };
        match self {
            Self::Exact(it) => fold(text) == fold(it),
            Self::Prefix(it) => fold(text).starts_with(&fold(it)),
            Self::Suffix(it) => fold(text).ends_with(&fold(it)),
            Self::Contains(it) => fold(text).contains(&fold(it)),
            Self::NotEmpty | Self::Present => !text.is_empty(),
            Self::Segments(_) | Self::Regex(_) => {
                let flags = if ignore_case { "(?i)" } else { "" };
                regex::is_match(&format!("{flags}{}", self.regex()), text)
            }
        }
    }

    /// Turns a regular expression that only tests for a prefix into that prefix.
    fn simplify(&mut self) {
        let Self::Regex(pattern) = self else { return };
        let start = ["(.*)$", "(.*)", ".*$", ".*", ""]
            .iter()
            .find_map(|it| pattern.strip_prefix('^')?.strip_suffix(it));
        if let Some(prefix) =
            start.and_then(regex::unescape).filter(|it| it.is_ascii() && !it.is_empty())
        {
            *self = Self::Prefix(prefix);
        }
    }

    fn is_disjoint(&self, other: &Self) -> bool {
        let (Self::Exact(own) | Self::Prefix(own), Self::Exact(theirs) | Self::Prefix(theirs)) =
            (self, other)
        else {
            return false;
        };
        !crate::context::has_marker(&format!("{own}{theirs}"))
            && !self.accepts(theirs, true)
            && !other.accepts(own, true)
    }

    /// Whether it matches every value that starts with `start`, or none; `None` if that depends on the rest.
    fn given_start(&self, start: &str) -> Option<bool> {
        let literal = match self {
            _ if crate::context::has_marker(&self.regex()) || crate::context::has_marker(start) => {
                return None;
            }
            Self::Prefix(it) if start.starts_with(it.as_str()) => return Some(true),
            Self::NotEmpty | Self::Present if !start.is_empty() => return Some(true),
            Self::Regex(it) if ["^", ".*", "^.*$", "^(.*)", "^(.*)$", "(.*)"].contains(&&**it) => {
                return Some(true);
            }
            Self::Exact(it) => return (!it.starts_with(start)).then_some(false),
            Self::Prefix(it) => it,
            Self::Segments(it) => it.trim_end_matches('/'),
            Self::Regex(it) => regex::literal_prefix(it),
            _ => return None,
        };
        (!literal.starts_with(start) && !start.starts_with(literal)).then_some(false)
    }
}

impl Cond {
    pub(crate) const TRUE: Self = Self::Const(true);
    pub(crate) const FALSE: Self = Self::Const(false);

    /// Whether any pattern matches. A missing header, cookie or parameter counts as empty.
    pub(crate) fn matches(subject: &Expr, mut patterns: Vec<Pattern>, ignore_case: bool) -> Self {
        patterns.iter_mut().for_each(Pattern::simplify);
        // Other products write these in capitals.
        let ignore_case = ignore_case || subject.is(&Field::Certificate("serial"));
        let accepts = |text| patterns.iter().any(|it| it.accepts(text, ignore_case));
        if let Some(text) = subject.constant().filter(|it| !crate::context::has_marker(it)) {
            return Self::Const(accepts(text));
        }
        if let [Part::Choice { arms, otherwise, .. }] = subject.parts()
            && arms.len().saturating_mul(patterns.len()) <= SIZE_MAX_COUNT
        {
            let test = |value| Self::matches(value, patterns.clone(), ignore_case);
            return Self::select(
                arms.iter().map(|(when, then)| (when.clone(), test(then))),
                test(otherwise),
            );
        }
        if let Some(why) = subject.unknown() {
            return why.clone().into();
        }
        let is_unescaped =
            |it: &Pattern| matches!(it, Pattern::Regex(it) if crate::context::has_marker(it));
        let is_text = match subject.field() {
            Some(Field::Header(name)) => name != "host",
            field => matches!(field, Some(Field::Cookie(_) | Field::Parameter(_))),
        };
        if is_text && patterns.iter().any(is_unescaped) {
            return note!(
                "The pattern contains a variable that is not set. Set it, and import again."
            )
            .into();
        }
        if patterns == [Pattern::NotEmpty]
            && matches!(subject.field(), Some(Field::Client | Field::Method | Field::Port))
        {
            return Self::TRUE;
        }
        let is_path = subject.parts().first() == Some(&Part::Field(Field::Path));
        let start = if is_path { "/" } else { subject.start() };
        let mut or_empty = Self::FALSE;
        if start.is_empty() && accepts("") {
            or_empty = subject.is_set().not();
            patterns.retain(|it| *it != Pattern::Exact(String::new()));
        }
        if !ignore_case || is_path {
            if patterns.iter().any(|it| it.given_start(start) == Some(true)) {
                return Self::TRUE;
            }
            patterns.retain(|it| it.given_start(start).is_none());
        }
        if patterns.is_empty() {
            return or_empty;
        }
        let own = Self::Match { subject: subject.clone(), patterns: patterns.into(), ignore_case };
        own.or(&or_empty)
    }

    pub(crate) fn source(networks: Networks, name: Option<&str>) -> Self {
        match networks.is_empty() || networks == Networks::everything() {
            true => Self::Const(!networks.is_empty()),
            false => Self::Source { networks: Rc::new(networks), name: name.map(Rc::from) },
        }
    }

    /// Whether a value is one address, which is in the networks.
    pub(crate) fn address_in(value: &Expr, networks: &Networks) -> Self {
        if value.is(&Field::Client) {
            return Self::source(networks.clone(), None);
        }
        let (patterns, has_ipv6) = networks.ipv4_patterns();
        let listed =
            Self::matches(value, patterns.into_iter().map(Pattern::Regex).collect(), false);
        let why = note!(
            "Rules can compare only IPv4 addresses in a header with networks. Set `http.trusted_proxies`, and test the source."
        );
        let is_ipv6 = value.matches(Pattern::Contains(":".to_owned()));
        listed.or(&Self::all([Self::Const(has_ipv6), is_ipv6, why.into()]))
    }

    /// The second condition of the first arm whose first condition holds.
    pub(crate) fn select(arms: impl IntoIterator<Item = (Self, Self)>, otherwise: Self) -> Self {
        let arms: Vec<_> = arms.into_iter().collect();
        arms.chunk_by(|a, b| a.1 == b.1).rev().fold(otherwise, |rest, run| {
            let when = Self::any(run.iter().map(|(when, _)| when.clone()));
            match &run[0].1 {
                then if *then == rest => rest,
                Self::Const(true) => when.or(&rest),
                then => when.and(then).or(&when.not().and(&rest)),
            }
        })
    }

    pub(crate) fn and(&self, other: &Self) -> Self {
        Self::all([self.clone(), other.clone()])
    }

    pub(crate) fn or(&self, other: &Self) -> Self {
        Self::any([self.clone(), other.clone()])
    }

    pub(crate) fn not(&self) -> Self {
        match self {
            Self::Const(value) => Self::Const(!value),
            Self::Not(inner) => Self::clone(inner),
            Self::Unknown(_) => self.clone(),
            _ => Self::Not(Rc::new(self.clone())),
        }
    }

    pub(crate) fn negated_if(&self, is_negated: bool) -> Self {
        if is_negated { self.not() } else { self.clone() }
    }

    pub(crate) fn all(list: impl IntoIterator<Item = Self>) -> Self {
        let mut kept: Vec<Self> = Vec::new();
        for cond in list.into_iter().flat_map(|it| it.conjuncts().to_vec()) {
            let near = || kept.iter().rev().take(32);
            if cond == Self::FALSE || near().any(|it| it.excludes(&cond) || cond.excludes(it)) {
                return Self::FALSE;
            }
            if cond != Self::TRUE && !near().any(|it| it.implies(&cond)) {
                if kept.len() < 32 {
                    kept.retain(|it| !cond.implies(it));
                }
                kept.push(cond);
            }
        }
        Self::joined(kept, true)
    }

    pub(crate) fn any(list: impl IntoIterator<Item = Self>) -> Self {
        let (mut kept, mut sources) = (Vec::new(), Vec::new());
        let mut matches: Vec<(Expr, Vec<Pattern>, bool)> = Vec::new();
        for cond in list.into_iter().flat_map(|it| it.alternatives().to_vec()) {
            match cond {
                Self::Const(true) => return Self::TRUE,
                Self::Const(false) => {}
                Self::Source { networks, name: None } => sources.push(networks),
                Self::Match { subject, patterns, ignore_case } => {
                    let mut near = matches.iter_mut().rev().take(32);
                    match near.find(|it| it.0 == subject && it.2 == ignore_case) {
                        Some(known) => known.1.extend(patterns.iter().cloned()),
                        None => matches.push((subject, patterns.to_vec(), ignore_case)),
                    }
                }
                Self::PoolDown(..) if kept.last().is_some_and(|it: &Self| it.implies(&cond)) => {
                    kept.pop();
                    kept.push(cond);
                }
                _ if kept.iter().rev().take(32).any(|it| *it == cond) => {}
                _ => kept.push(cond),
            }
        }
        if !sources.is_empty() {
            match Self::source(Networks::union(sources.iter().map(|it| &**it)), None) {
                Self::Const(value) if value => return Self::TRUE,
                source => kept.insert(0, source),
            }
        }
        let matches = matches.into_iter().map(|(subject, mut patterns, ignore_case)| {
            patterns.dedup();
            Self::Match { subject, patterns: patterns.into(), ignore_case }
        });
        let all: Vec<_> = matches.chain(kept).collect();
        let is_complete = |it: &Self| matches!(it, Self::Not(inner) if inner.unknown().is_none() && all.contains(inner));
        if all.len() <= 32 && all.iter().any(is_complete) {
            Self::TRUE
        } else {
            Self::joined(all, false)
        }
    }

    fn joined(mut list: Vec<Self>, is_all: bool) -> Self {
        if list.len() < 2 {
            return list.pop().unwrap_or(Self::Const(is_all));
        }
        let joined = if is_all { Self::All(list.into()) } else { Self::Any(list.into()) };
        let (size, depth) = joined.measure();
        if size > SIZE_MAX_COUNT || depth > DEPTH_MAX { too_complex().into() } else { joined }
    }

    pub(crate) fn conjuncts(&self) -> &[Self] {
        if let Self::All(list) = self { list } else { std::slice::from_ref(self) }
    }

    pub(crate) fn alternatives(&self) -> &[Self] {
        if let Self::Any(list) = self { list } else { std::slice::from_ref(self) }
    }

    /// Whether `other` is known to hold whenever this does.
    fn implies(&self, other: &Self) -> bool {
        if let (Self::PoolDown(pool, min), Self::PoolDown(theirs, more)) = (self, other) {
            return pool == theirs && min <= more;
        }
        let (
            Self::Match { subject, patterns, ignore_case },
            Self::Match { subject: theirs, patterns: wider, ignore_case: they_ignore_case },
        ) = (self, other)
        else {
            return self == other && self.unknown().is_none();
        };
        let is_covered = |own: &Pattern| {
            wider.iter().any(|it| match (own, it) {
                (Pattern::Exact(own) | Pattern::Prefix(own), Pattern::Prefix(start)) => {
                    own.starts_with(start)
                }
                (Pattern::Segments(own), Pattern::Prefix(start)) => own.starts_with(start),
                _ => own == it,
            })
        };
        let is_small = patterns.len().saturating_mul(wider.len()) <= SIZE_MAX_COUNT;
        subject == theirs
            && ignore_case <= they_ignore_case
            && is_small
            && patterns.iter().all(is_covered)
    }

    /// Whether the two are known never to hold together.
    fn excludes(&self, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Not(inner)) => self.implies(inner),
            (
                Self::Match { subject, patterns, .. },
                Self::Match { subject: theirs, patterns: others, .. },
            ) => {
                let has_one_value = match subject.field() {
                    Some(Field::Header(name)) => name == "host",
                    field => matches!(
                        field,
                        Some(Field::Path | Field::Host | Field::Method | Field::Sni)
                    ),
                };
                has_one_value
                    && subject == theirs
                    && patterns.len() * others.len() <= 64
                    && patterns.iter().all(|own| others.iter().all(|it| own.is_disjoint(it)))
            }
            _ => false,
        }
    }

    /// The number of nodes, and their depth.
    pub(crate) fn measure(&self) -> (usize, usize) {
        match self {
            Self::All(list) | Self::Any(list) => list
                .iter()
                .map(Self::measure)
                .fold((1, 0), |all, it| (all.0 + it.0, all.1.max(it.1 + 1))),
            Self::Not(inner) => inner.measure(),
            Self::Match { subject, patterns, .. } => (subject.size + patterns.len(), subject.depth),
            Self::Source { networks, .. } => (1 + networks.range_count() / 16, 0),
            _ => (1, 0),
        }
    }

    /// Why the condition cannot be evaluated for some request.
    pub(crate) fn unknown(&self) -> Option<&Note> {
        match self {
            Self::All(list) | Self::Any(list) => list.iter().find_map(Self::unknown),
            Self::Not(inner) => inner.unknown(),
            Self::Unknown(why) => Some(why),
            _ => None,
        }
    }

    pub(crate) fn tests_pools(&self) -> bool {
        match self {
            Self::All(list) | Self::Any(list) => list.iter().any(Self::tests_pools),
            Self::Not(inner) => inner.tests_pools(),
            _ => matches!(self, Self::PoolDown(..)),
        }
    }

    /// The condition while all members are up.
    pub(crate) fn while_healthy(&self) -> Self {
        match self {
            Self::All(list) => Self::all(list.iter().map(Self::while_healthy)),
            Self::Any(list) => Self::any(list.iter().map(Self::while_healthy)),
            Self::Not(inner) => inner.while_healthy().not(),
            Self::PoolDown(..) => Self::FALSE,
            _ => self.clone(),
        }
    }

    /// The condition without its unknown parts. It has the result `value` wherever they matter.
    pub(crate) fn assuming(&self, value: bool) -> Self {
        let known = self.replace_unknown(value);
        if known.unknown().is_some() { Self::Const(value) } else { known }
    }

    fn replace_unknown(&self, value: bool) -> Self {
        match self {
            _ if self.unknown().is_none() => self.clone(),
            Self::All(list) => Self::all(list.iter().map(|it| it.assuming(value))),
            Self::Any(list) => Self::any(list.iter().map(|it| it.assuming(value))),
            Self::Not(inner) => inner.assuming(!value).not(),
            _ => Self::Const(value),
        }
    }
}
