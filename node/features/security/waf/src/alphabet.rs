//! Summarizes which kinds of bytes a value contains, so that most patterns and transformations can skip it.
//!
//! Bytes fall into eight groups, which give 256 alphabets. For each, a pattern knows the length of its shortest match.
//! Most attack patterns need punctuation that ordinary values lack, so one table lookup rules them out.

use regex_syntax::hir::{Class, Hir, HirKind};

/// The groups of a value's bytes in the low 8 bits, and the flags below in the others.
pub(crate) type Traits = u32;

pub(crate) const ANY: Traits = 1 << 8;
pub(crate) const URL_ESCAPE: Traits = 1 << 9;
pub(crate) const BACKSLASH: Traits = 1 << 10;
pub(crate) const AMPERSAND: Traits = 1 << 11;
pub(crate) const UPPERCASE: Traits = 1 << 12;
pub(crate) const NON_ASCII: Traits = 1 << 13;
pub(crate) const NUL: Traits = 1 << 14;
pub(crate) const WHITESPACE: Traits = 1 << 15;
pub(crate) const SLASH: Traits = 1 << 16;
pub(crate) const SHELL: Traits = 1 << 17;
/// A byte that can end an HTML text node or attribute name.
pub(crate) const MARKUP: Traits = 1 << 18;

static TABLE: [Traits; 256] = {
    let (mut table, mut byte) = ([0; 256], 0);
    while byte < 256 {
        table[byte] = group(byte as u8) as Traits | flags(byte as u8);
        byte += 1;
    }
    table
};

const fn group(byte: u8) -> u8 {
    1 << match byte {
        b'a'..=b'z' | b'A'..=b'Z' => 0,
        b'0'..=b'9' | b'_' => 1,
        b' ' => 2,
        b'.' | b'-' => 3,
        b'/' => 4,
        b',' | b'@' | b'!' | b'?' | b':' | b'+' | b'*' => 5,
        b'=' | b'&' | b';' | b'(' | b')' | b'%' => 6,
        _ => 7,
    }
}

const fn flags(byte: u8) -> Traits {
    match byte {
        b'%' | b'+' => URL_ESCAPE,
        b'\\' => BACKSLASH,
        b'&' => AMPERSAND,
        b'A'..=b'Z' => UPPERCASE,
        0x80.. => NON_ASCII,
        0 => NUL,
        b' ' | 9..=13 => WHITESPACE,
        b'/' => SLASH,
        b'"' | b'\'' | b'^' | b',' | b';' => SHELL,
        b'<' | b'=' => MARKUP,
        _ => 0,
    }
}

pub(crate) fn traits(bytes: &[u8]) -> Traits {
    bytes.iter().fold(ANY, |traits, byte| traits | TABLE[usize::from(*byte)])
}

/// For each alphabet, a lower bound on the length of a match.
#[derive(Clone, Debug)]
pub(crate) struct MinLengths([u8; 256]);

/// No match is possible. Real lengths are capped below it.
const NEVER: u8 = u8::MAX;

impl MinLengths {
    /// Rules out nothing.
    pub(crate) const ZERO: Self = Self([0; 256]);

    /// Whether a value with these traits and this length could contain a match.
    #[inline]
    pub(crate) fn admits(&self, traits: Traits, length: usize) -> bool {
        let min = self.0[usize::from(traits as u8)];
        min != NEVER && usize::from(min) <= length
    }

    pub(crate) fn of_phrases(phrases: &[Vec<u8>]) -> Self {
        Self::shortest(phrases.iter().map(|phrase| Self::of_literal(phrase)))
    }

    pub(crate) fn of_pattern(hir: &Hir) -> Self {
        match hir.kind() {
            HirKind::Literal(literal) => Self::of_literal(&literal.0),
            HirKind::Class(Class::Bytes(class)) => {
                Self::of_class(class.iter().flat_map(|range| range.start()..=range.end()))
            }
            HirKind::Class(Class::Unicode(class)) if class.is_ascii() => {
                Self::of_class(class.iter().flat_map(|it| it.start() as u8..=it.end() as u8))
            }
            HirKind::Repetition(repetition) if repetition.min > 0 => {
                let once = Self::of_pattern(&repetition.sub);
                (0..repetition.min.min(64)).fold(Self::ZERO, |sum, _| sum.followed_by(&once))
            }
            HirKind::Capture(capture) => Self::of_pattern(&capture.sub),
            HirKind::Concat(parts) => {
                parts.iter().fold(Self::ZERO, |sum, part| sum.followed_by(&Self::of_pattern(part)))
            }
            HirKind::Alternation(parts) => Self::shortest(parts.iter().map(Self::of_pattern)),
            _ => Self::ZERO,
        }
    }

    fn of_class(bytes: impl Iterator<Item = u8>) -> Self {
        let groups = bytes.fold(0, |groups, byte| groups | group(byte));
        Self(std::array::from_fn(|alphabet| if alphabet as u8 & groups == 0 { NEVER } else { 1 }))
    }

    fn of_literal(bytes: &[u8]) -> Self {
        let (groups, length) = (traits(bytes) as u8, bytes.len().min(usize::from(NEVER - 1)) as u8);
        Self(std::array::from_fn(|it| if it as u8 & groups == groups { length } else { NEVER }))
    }

    fn shortest(choices: impl Iterator<Item = Self>) -> Self {
        choices
            .fold(Self([NEVER; 256]), |a, b| Self(std::array::from_fn(|it| a.0[it].min(b.0[it]))))
    }

    fn followed_by(mut self, next: &Self) -> Self {
        for (own, next) in self.0.iter_mut().zip(next.0) {
            *own = own.saturating_add(next).min(NEVER - 1).max(*own).max(next);
        }
        self
    }
}
