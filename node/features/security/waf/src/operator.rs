//! The operators that test a value.

use std::cmp::Ordering;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::panic::catch_unwind;
use std::sync::Arc;

use aho_corasick::AhoCorasick;
use ipnet::IpNet;
use libinjectionrs::{SqliFlags, SqliState};
use memchr::memmem;

use crate::alphabet::{self, MinLengths, Traits};
use crate::pattern::{BudgetExceeded, Caches, Groups, Pattern};
use crate::template::{Template, number};
use crate::transform::hex_number;

#[derive(Clone, Debug)]
pub(crate) enum Operator {
    Regex(Arc<Pattern>),
    /// A pattern with macros, compiled for each value that they can have.
    Variants(Template, Vec<Arc<Pattern>>),
    Phrases(Arc<Phrases>),
    /// Matches if the value compares to the argument in one of these ways.
    Compare(RangeInclusive<Ordering>, Template),
    Text(TextTest, Template),
    /// Sorted, and without overlaps.
    Networks(Vec<IpNet>),
    /// Matches a value with a byte that is not allowed.
    ByteRange(Box<[bool; 256]>),
    InvalidUrlEncoding,
    InvalidUtf8,
    SqlInjection,
    Xss,
    Constant(bool),
    /// Only accepted in rules that can never run. See `compile::reach`.
    External(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextTest {
    Equals,
    BeginsWith,
    EndsWith,
    Contains,
    Within,
}

#[derive(Debug)]
pub(crate) struct Phrases {
    pub(crate) list: Vec<Vec<u8>>,
    pub(crate) automaton: AhoCorasick,
    pub(crate) lengths: MinLengths,
}

impl Operator {
    pub(crate) fn argument(&self) -> Option<&Template> {
        match self {
            Self::Compare(_, argument) | Self::Text(_, argument) | Self::Variants(argument, _) => {
                Some(argument)
            }
            _ => None,
        }
    }

    /// What a value needs in order to match.
    pub(crate) fn lengths(&self) -> &MinLengths {
        match self {
            Self::Regex(pattern) => &pattern.lengths,
            Self::Phrases(phrases) => &phrases.lengths,
            _ => &MinLengths::ZERO,
        }
    }

    /// `argument` is [`Self::argument`] with its macros expanded.
    #[inline]
    pub(crate) fn test(
        &self,
        (value, traits): (&[u8], Traits),
        argument: &[u8],
        caches: &mut Caches,
    ) -> Result<bool, BudgetExceeded> {
        Ok(match self {
            Self::Regex(pattern) => pattern.is_match(caches, value)?,
            Self::Variants(_, patterns) => {
                let pattern = patterns.iter().find(|it| it.source.as_bytes() == argument);
                pattern.ok_or(BudgetExceeded)?.is_match(caches, value)?
            }
            Self::Phrases(phrases) => phrases.automaton.is_match(value),
            Self::Compare(accepted, _) => accepted.contains(&number(value).cmp(&number(argument))),
            Self::Text(TextTest::Equals, _) => value == argument,
            Self::Text(TextTest::BeginsWith, _) => value.starts_with(argument),
            Self::Text(TextTest::EndsWith, _) => value.ends_with(argument),
            Self::Text(TextTest::Contains, _) => memmem::find(value, argument).is_some(),
            Self::Text(TextTest::Within, _) => memmem::find(argument, value).is_some(),
            Self::Networks(networks) => is_in_networks(value, networks),
            Self::ByteRange(allowed) => value.iter().any(|byte| !allowed[usize::from(*byte)]),
            Self::InvalidUrlEncoding => {
                memchr::memchr_iter(b'%', value).any(|at| hex_number(&value[at + 1..], 2).is_none())
            }
            Self::InvalidUtf8 => {
                traits & alphabet::NON_ASCII != 0 && str::from_utf8(value).is_err()
            }
            Self::SqlInjection => is_sql_injection(value)?,
            Self::Xss => traits & alphabet::MARKUP != 0 && is_xss(value)?,
            Self::Constant(result) => *result,
            Self::External(_) => false,
        })
    }

    /// The parts of a matching value that `capture` stores.
    pub(crate) fn groups(&self, value: &[u8], caches: &mut Caches) -> Groups {
        match self {
            Self::Regex(pattern) => pattern.groups(caches, value),
            Self::Phrases(phrases) => {
                Groups::from_iter([phrases.automaton.find(value).map(|it| it.range())])
            }
            Self::SqlInjection | Self::Xss => Groups::from_iter([Some(0..value.len())]),
            _ => Groups::new(),
        }
    }
}

fn is_in_networks(value: &[u8], networks: &[IpNet]) -> bool {
    let address = str::from_utf8(value).ok().and_then(|it| it.parse::<IpAddr>().ok());
    address.map(|it| it.to_canonical()).is_some_and(|address| {
        let count = networks.partition_point(|it| it.network() <= address);
        networks[..count].last().is_some_and(|it| it.contains(&address))
    })
}

fn is_sql_injection(value: &[u8]) -> Result<bool, BudgetExceeded> {
    // A word or a number is a single token, which is never an injection.
    let is_word = value.first().is_some_and(u8::is_ascii_alphabetic)
        && value.iter().all(|it| it.is_ascii_alphanumeric() || *it == b'_');
    if is_word || value.iter().all(u8::is_ascii_digit) {
        return Ok(false);
    }
    let detect = |value: &[u8]| SqliState::new(value, SqliFlags::FLAG_NONE).detect();
    catch_unwind(|| detect(value) || without_empty_exponents(value).is_some_and(|it| detect(&it)))
        .or(Err(BudgetExceeded))
}

/// MySQL skips a number such as `1.e`, which hides an injection from our libinjection but not from libmodsecurity 3.0.16.
fn without_empty_exponents(value: &[u8]) -> Option<Vec<u8>> {
    let mut blanked = None;
    for at in memchr::memchr2_iter(b'e', b'E', value) {
        let start = value[..at]
            .iter()
            .rposition(|it| !matches!(it, b'0'..=b'9' | b'.'))
            .map_or(0, |it| it + 1);
        let end = at + 1 + usize::from(matches!(value.get(at + 1), Some(b'+' | b'-')));
        if value[start..at].iter().any(u8::is_ascii_digit)
            && !value.get(end).is_some_and(u8::is_ascii_digit)
            && value[..start]
                .last()
                .is_none_or(|it| it.is_ascii() && !it.is_ascii_alphabetic() && *it != b'_')
        {
            blanked.get_or_insert_with(|| value.to_vec())[start..end].fill(b' ');
        }
    }
    blanked
}

fn is_xss(value: &[u8]) -> Result<bool, BudgetExceeded> {
    // The tokenizer recurses for each slash between attributes, so a long run of them would overflow the stack.
    let (mut value, mut slash_count) = (value.to_vec(), 0);
    value.retain(|byte| {
        slash_count = match byte {
            b'/' => slash_count + 1,
            0..=b' ' => slash_count,
            _ => 0,
        };
        *byte != b'/' || slash_count <= 16
    });
    catch_unwind(|| libinjectionrs::detect_xss(&value).is_injection()).or(Err(BudgetExceeded))
}
