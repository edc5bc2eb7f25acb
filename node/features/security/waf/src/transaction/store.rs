//! The `TX` collection.

use std::collections::BTreeMap;

use super::Scores;
use crate::rule_set::{BLOCKING_LEVEL, RuleSet, THRESHOLD, Tuning};
use crate::template::{Symbols, number};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stored {
    #[default]
    Unset,
    Number(i64),
    /// An index into [`Symbols::literals`].
    Literal(usize),
    Owned(Vec<u8>),
}

impl Stored {
    #[inline]
    pub(super) fn number(&self, symbols: &Symbols) -> i64 {
        match self {
            Self::Unset => 0,
            Self::Number(number) => *number,
            Self::Literal(index) => number(symbols.literals[*index].as_bytes()),
            Self::Owned(bytes) => number(bytes),
        }
    }

    pub(super) fn write(&self, symbols: &Symbols, out: &mut Vec<u8>) {
        match self {
            Self::Unset => {}
            Self::Number(number) => out.extend(itoa::Buffer::new().format(*number).as_bytes()),
            Self::Literal(index) => out.extend(symbols.literals[*index].as_bytes()),
            Self::Owned(bytes) => out.extend(bytes),
        }
    }
}

#[derive(Debug)]
pub(super) struct Store {
    pub(super) slots: Vec<Stored>,
    /// The variables whose names come from macros, by their names in lowercase.
    pub(super) computed: BTreeMap<Vec<u8>, Stored>,
}

impl Store {
    pub(super) fn new(tuning: &Tuning) -> Self {
        let mut slots = Vec::new();
        slots.resize_with(tuning.set.symbols.names.len(), Stored::default);
        tuning.initial.iter().for_each(|(slot, value)| slots[*slot] = value.clone());
        Self { slots, computed: BTreeMap::new() }
    }

    fn count(&self, set: &RuleSet, slot: Option<usize>) -> u32 {
        slot.map_or(0, |slot| self.slots[slot].number(&set.symbols).clamp(0, 1 << 28) as u32)
    }

    pub(super) fn blocking_level(&self, set: &RuleSet) -> usize {
        set.slot(&BLOCKING_LEVEL).map_or(4, |slot| self.count(set, Some(slot)).clamp(1, 4) as usize)
    }

    pub(super) fn scores(&self, set: &RuleSet) -> Scores {
        let sum = |slots: &[Option<usize>]| slots.iter().map(|slot| self.count(set, *slot)).sum();
        let ([inbound, outbound], level) = (&set.score_slots, self.blocking_level(set));
        Scores {
            inbound: sum(&inbound[..level]),
            shadow: sum(inbound),
            outbound: sum(&outbound[..level]),
            threshold: self.count(set, set.slot(&THRESHOLD)),
        }
    }
}
