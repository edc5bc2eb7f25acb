//! String values, in terms of the original request.

use std::rc::Rc;

use super::cond::{Cond, Pattern};
use super::regex;
use crate::note::Note;

/// Bounds on one expression. Values are built from earlier values, so they could grow exponentially.
pub(super) const SIZE_MAX_COUNT: usize = 200_000;
pub(super) const DEPTH_MAX: usize = 40;
const LITERAL_MAX_BYTES: usize = 128 * 1024;

/// A part of the original request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Field {
    Certificate(&'static str),
    Client,
    Cookie(String),
    Date,
    /// The X-Forwarded-For header, followed by the client's address.
    ForwardedFor,
    Header(String),
    /// In lowercase, without the port.
    Host,
    Method,
    Parameter(String),
    Path,
    Peer,
    Port,
    Query,
    /// `?` and the query, or nothing.
    QuerySuffix,
    RequestId,
    Sni,
    /// The whole URL, as the client sent it.
    Url,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Part {
    Literal(String),
    Field(Field),
    /// A capture group; empty if the pattern does not match.
    Capture {
        of: Expr,
        pattern: Rc<str>,
        group: usize,
    },
    Quotient {
        of: Expr,
        divisor: u32,
    },
    /// The value of the first arm whose condition holds.
    Choice {
        name: Rc<str>,
        arms: Rc<[(Cond, Expr)]>,
        otherwise: Expr,
    },
    /// A value that Ballast cannot compute.
    Unknown(Rc<Note>),
}

/// A concatenation of parts; cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Expr {
    pub(super) size: usize,
    pub(super) depth: usize,
    parts: Rc<[Part]>,
}

pub(super) fn too_complex() -> Note {
    note!("The value depends on too many earlier directives. Write this rule by hand.")
}

impl From<&str> for Expr {
    fn from(text: &str) -> Self {
        Self::new([Part::Literal(text.to_owned())])
    }
}

impl From<Field> for Expr {
    fn from(field: Field) -> Self {
        Self::new([Part::Field(field)])
    }
}

impl From<Note> for Expr {
    fn from(why: Note) -> Self {
        Self { size: 1, depth: 0, parts: Rc::new([Part::Unknown(Rc::new(why))]) }
    }
}

impl Expr {
    pub(crate) fn new(parts: impl IntoIterator<Item = Part>) -> Self {
        let (mut merged, mut size, mut depth) = (Vec::new(), 0, 0);
        for part in parts {
            let (part_size, part_depth) = part.measure();
            (size, depth) = (size + part_size, depth.max(part_depth));
            match (merged.last_mut(), part) {
                (_, Part::Literal(text)) if text.is_empty() => {}
                (Some(Part::Literal(last)), Part::Literal(text)) => last.push_str(&text),
                (_, part) => merged.push(part),
            }
            let is_long =
                matches!(merged.last(), Some(Part::Literal(it)) if it.len() > LITERAL_MAX_BYTES);
            if size > SIZE_MAX_COUNT || depth > DEPTH_MAX || is_long || merged.len() > 256 {
                return too_complex().into();
            }
        }
        Self { size: merged.iter().map(|it| it.measure().0).sum(), depth, parts: merged.into() }
    }

    pub(crate) fn concat(list: impl IntoIterator<Item = Self>) -> Self {
        Self::new(list.into_iter().flat_map(|it| it.parts.to_vec()))
    }

    pub(crate) fn parts(&self) -> &[Part] {
        &self.parts
    }

    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// The text, if it is the same for all requests.
    pub(crate) fn constant(&self) -> Option<&str> {
        match self.parts() {
            [] => Some(""),
            [Part::Literal(text)] => Some(text),
            _ => None,
        }
    }

    /// The literal text that it starts with.
    pub(crate) fn start(&self) -> &str {
        if let Some(Part::Literal(text)) = self.parts.first() { text } else { "" }
    }

    pub(crate) fn field(&self) -> Option<&Field> {
        if let [Part::Field(field)] = self.parts() { Some(field) } else { None }
    }

    pub(crate) fn is(&self, field: &Field) -> bool {
        self.field() == Some(field)
    }

    /// Why the value cannot be computed for some request.
    pub(crate) fn unknown(&self) -> Option<&Note> {
        self.parts.iter().find_map(|part| match part {
            Part::Literal(_) | Part::Field(_) => None,
            Part::Capture { of, .. } | Part::Quotient { of, .. } => of.unknown(),
            Part::Choice { arms, otherwise, .. } => {
                let in_arms =
                    arms.iter().find_map(|(when, then)| when.unknown().or(then.unknown()));
                in_arms.or(otherwise.unknown())
            }
            Part::Unknown(why) => Some(why),
        })
    }

    pub(crate) fn capture(&self, pattern: &str, group: usize) -> Self {
        match self.constant() {
            Some(text) => regex::capture(pattern, group, text).unwrap_or_default().as_str().into(),
            None => Self::new([Part::Capture { of: self.clone(), pattern: pattern.into(), group }]),
        }
    }

    /// The value after its first `prefix`, which it is known to start with.
    pub(crate) fn after(&self, prefix: &str) -> Self {
        match self.start().strip_prefix(prefix) {
            Some(rest) => {
                Self::concat([rest.into(), Self::new(self.parts.iter().skip(1).cloned())])
            }
            None => self.capture(&format!("^{}(.*)$", regex::escape(prefix)), 1),
        }
    }

    /// Replaces the first match of a pattern. `replacement` gets a function that returns the pattern's groups.
    pub(crate) fn substitute(
        &self,
        pattern: &str,
        replacement: impl FnOnce(&dyn Fn(usize) -> Self) -> Self,
    ) -> Self {
        let (flags, body) = pattern.strip_prefix("(?i)").map_or(("", pattern), |it| ("(?i)", it));
        let anchored = body.strip_prefix('^').filter(|it| !regex::has_top_level_alternation(it));
        let groups = regex::Regex::from_pcre(body, false).map_or(0, |it| it.groups.len());
        let (whole, before) = match anchored {
            Some(body) => (format!("{flags}^{body}(.*)$"), 0),
            None => (format!("{flags}^(.*?)(?:{body})(.*)$"), 1),
        };
        let start = if before == 1 { self.capture(&whole, 1) } else { Self::default() };
        let middle = replacement(&|group| self.capture(&whole, group + before));
        let replaced = Self::concat([start, middle, self.capture(&whole, groups + before + 1)]);
        Self::when("replaced", &self.matches_regex(pattern), replaced, self.clone())
    }

    pub(crate) fn choice(name: &str, arms: Vec<(Cond, Self)>, mut otherwise: Self) -> Self {
        let mut kept = Vec::new();
        for (when, then) in arms {
            match when {
                Cond::Const(false) => {}
                Cond::Const(true) => {
                    otherwise = then;
                    break;
                }
                _ => kept.push((when, then)),
            }
        }
        while kept.last().is_some_and(|(_, then)| *then == otherwise) {
            kept.pop();
        }
        match kept.is_empty() {
            true => otherwise,
            false => Self::new([Part::Choice { name: name.into(), arms: kept.into(), otherwise }]),
        }
    }

    /// The number of available members of a pool that has up to `count`.
    pub(crate) fn available_members(pool: &str, count: usize) -> Self {
        let (pool, count) = (Rc::<str>::from(pool), count.clamp(1, 256) as u16);
        let arm = |it: u16| (Cond::PoolDown(pool.clone(), it + 1), it.to_string().as_str().into());
        Self::choice("members", (0..count).map(arm).collect(), count.to_string().as_str().into())
    }

    /// The same value with a choice for each `?` that depends on the query, which a variable would encode.
    pub(crate) fn with_explicit_query(&self) -> Self {
        Self::when(
            "query",
            &Self::from(Field::Query).is_set(),
            self.given_query(true),
            self.given_query(false),
        )
    }

    /// The value for the requests with a query, or for those without.
    pub(super) fn given_query(&self, has_query: bool) -> Self {
        Self::concat(self.parts.iter().map(|part| match part {
            Part::Field(Field::QuerySuffix) if has_query => {
                Self::concat(["?".into(), Field::Query.into()])
            }
            Part::Field(Field::QuerySuffix) => Self::default(),
            _ => Self::new([part.clone()]),
        }))
    }

    /// Whether it, or a value that it is made from, has such a part.
    pub(crate) fn contains(&self, test: &dyn Fn(&Part) -> bool) -> bool {
        self.parts().iter().any(|part| match part {
            _ if test(part) => true,
            Part::Capture { of, .. } => of.contains(test),
            Part::Choice { arms, otherwise, .. } => {
                arms.iter().any(|it| it.1.contains(test)) || otherwise.contains(test)
            }
            _ => false,
        })
    }

    /// Whether a template percent-encodes a part of it in a URL or cookie.
    pub(super) fn is_escaped(&self) -> bool {
        self.contains(&|part| match part {
            Part::Field(Field::Header(name)) => name != "host",
            Part::Capture { of, .. } => of.parts().iter().any(Part::is_query),
            _ => matches!(part, Part::Field(Field::Cookie(_) | Field::Parameter(_))),
        })
    }

    pub(crate) fn when(name: &str, cond: &Cond, then: Self, otherwise: Self) -> Self {
        Self::choice(name, vec![(cond.clone(), then)], otherwise)
    }

    /// The values that it has without its choices, each with a condition. The first condition that holds applies, and
    /// the last always does. `None` if there are more than `max_count`.
    pub(crate) fn cases(&self, max_count: usize) -> Option<Vec<(Cond, Self)>> {
        let choice = self.parts.iter().enumerate().find_map(|(i, part)| match part {
            Part::Choice { arms, otherwise, .. } => Some((i, arms, otherwise)),
            _ => None,
        });
        let Some((at, arms, otherwise)) = choice else {
            return (max_count > 0).then(|| vec![(Cond::TRUE, self.clone())]);
        };
        let mut cases = Vec::new();
        for (when, then) in arms.iter().chain([&(Cond::TRUE, otherwise.clone())]) {
            let parts = self.parts[..at].iter().chain(then.parts()).chain(&self.parts[at + 1..]);
            let inner = Self::new(parts.cloned()).cases(max_count - cases.len())?;
            cases.extend(inner.into_iter().map(|(cond, value)| (when.and(&cond), value)));
        }
        Some(cases)
    }

    pub(crate) fn matches(&self, pattern: Pattern) -> Cond {
        Cond::matches(self, vec![pattern], false)
    }

    pub(crate) fn equals(&self, text: &str) -> Cond {
        self.matches(Pattern::Exact(text.to_owned()))
    }

    pub(crate) fn matches_regex(&self, pattern: &str) -> Cond {
        self.matches(Pattern::Regex(pattern.to_owned()))
    }

    /// Whether the value is a number that is not less than `min`.
    pub(crate) fn at_least(&self, min: u64) -> Cond {
        let text = min.to_string();
        let larger = text.bytes().enumerate().filter(|it| it.1 < b'9').map(|(at, digit)| {
            format!(r"|{}[{}-9]\d{{{}}}", &text[..at], char::from(digit + 1), text.len() - at - 1)
        });
        self.matches_regex(&format!(
            r"^0*(?:{text}|[1-9]\d{{{},}}{})$",
            text.len(),
            larger.collect::<String>()
        ))
    }

    pub(crate) fn is_set(&self) -> Cond {
        self.matches(Pattern::NotEmpty)
    }
}

impl Part {
    pub(crate) fn is_query(&self) -> bool {
        matches!(self, Self::Field(Field::Query | Field::QuerySuffix))
    }

    /// The number of nodes, and their depth.
    fn measure(&self) -> (usize, usize) {
        match self {
            Self::Literal(text) => (1 + text.len() / 16, 0),
            Self::Field(_) | Self::Unknown(_) => (1, 0),
            Self::Capture { of, .. } | Self::Quotient { of, .. } => (of.size + 1, of.depth + 1),
            Self::Choice { arms, otherwise, .. } => {
                arms.iter().fold((otherwise.size + 1, otherwise.depth + 1), |all, (when, then)| {
                    let (size, depth) = when.measure();
                    (all.0 + size + then.size, all.1.max(depth.max(then.depth) + 1))
                })
            }
        }
    }
}

/// Separates the query from a request target, unless the pattern looks at it.
pub(crate) fn without_query(value: &Expr, pattern: &str) -> (Expr, Expr) {
    match value.parts().split_last() {
        Some((Part::Field(Field::QuerySuffix), path))
            if !pattern.contains("\\?") && !pattern.contains('=') =>
        {
            (Expr::new(path.iter().cloned()), Field::QuerySuffix.into())
        }
        _ => (value.clone(), Expr::default()),
    }
}
