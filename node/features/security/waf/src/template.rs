//! Strings with `%{…}` macros, and the table that gives each `TX` variable a slot.

use std::collections::HashMap;

use crate::pattern::GROUP_COUNT;
use crate::variable::{Kind, Selector, Target};

/// The names of the `TX` variables that rules spell out, in lowercase. Slots 0 to 9 are the captures.
#[derive(Debug)]
pub(crate) struct Symbols {
    pub(crate) names: Vec<String>,
    slots: HashMap<Vec<u8>, usize>,
    /// The strings without macros, which transactions refer to instead of copying them.
    pub(crate) literals: Vec<String>,
}

impl Symbols {
    pub(crate) fn new() -> Self {
        let mut symbols = Self { names: Vec::new(), slots: HashMap::new(), literals: Vec::new() };
        for group in 0..GROUP_COUNT {
            symbols.intern(&group.to_string());
        }
        symbols
    }

    pub(crate) fn intern(&mut self, name: &str) -> usize {
        let name = name.to_ascii_lowercase();
        *self.slots.entry(name.clone().into_bytes()).or_insert_with(|| {
            self.names.push(name);
            self.names.len() - 1
        })
    }

    pub(crate) fn slot(&self, name: impl AsRef<[u8]>) -> Option<usize> {
        self.slots.get(name.as_ref()).copied()
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Template {
    Number(i64),
    /// An index into [`Symbols::literals`].
    Literal(usize),
    /// The value of a `TX` variable.
    Slot(usize),
    /// The first value of another variable.
    Variable(Box<Target>),
    Concat(Vec<Template>),
}

impl Template {
    pub(crate) fn parse(mut text: &str, symbols: &mut Symbols) -> Result<Self, String> {
        let mut parts = Vec::new();
        while let Some((before, name, after)) = split_macro(text) {
            parts.extend((!before.is_empty()).then(|| Self::literal(before, symbols)));
            let target = Target::parse(name)?;
            parts.push(match (target.variable.kind, &target.selector) {
                (Kind::Tx, Selector::Name(name)) => Self::Slot(symbols.intern(name)),
                (Kind::Tx, _) => return Err(format!("`%{{{name}}}` must name one variable")),
                _ => Self::Variable(Box::new(target)),
            });
            text = after;
        }
        if !text.is_empty() || parts.is_empty() {
            parts.push(Self::literal(text, symbols));
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Self::Concat(parts) })
    }

    fn literal(text: &str, symbols: &mut Symbols) -> Self {
        if let Some(number) = text.parse().ok().filter(|it: &i64| it.to_string() == text) {
            return Self::Number(number);
        }
        symbols.literals.push(text.to_owned());
        Self::Literal(symbols.literals.len() - 1)
    }

    /// The text, if it has no macros.
    pub(crate) fn constant(&self, symbols: &Symbols) -> Option<String> {
        match self {
            Self::Number(number) => Some(number.to_string()),
            Self::Literal(index) => Some(symbols.literals[*index].clone()),
            _ => None,
        }
    }

    pub(crate) fn parts(&self) -> &[Self] {
        if let Self::Concat(parts) = self { parts } else { std::slice::from_ref(self) }
    }
}

/// Splits at the first macro, into the text before it, its name, and the text after it.
pub(crate) fn split_macro(text: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once("%{")?;
    rest.split_once('}').map(|(name, after)| (before, name, after))
}

/// The leading integer, or 0, as C's `atoll` reads it.
pub(crate) fn number(text: &[u8]) -> i64 {
    let (sign, digits) = match text.trim_ascii_start() {
        [b'-', digits @ ..] => (-1, digits),
        [b'+', digits @ ..] | digits => (1, digits),
    };
    let digits = digits.iter().take_while(|it| it.is_ascii_digit()).map(|it| i64::from(it - b'0'));
    sign * digits.fold(0, |sum: i64, it| sum.saturating_mul(10).saturating_add(it))
}
