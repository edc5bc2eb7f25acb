//! Replaces literal strings in a stream.
//!
//! Invariant: the result does not depend on how the input is split. Only an end of the input that may be the start of a
//! match is held back.

use std::sync::Arc;

use ballast_model::spec::filters::substitution::{BodyReplacement, REPLACEMENT_MAX_COUNT};

use crate::transform::{OUTPUT_BYTES, Operation, Progress, Transform};

/// The most bytes that one step compares.
const COMPARED_MAX_BYTES: usize = 64 * 1024;

/// A set of replacements, with one bit for each.
type Mask = u32;
const _: () = assert!(REPLACEMENT_MAX_COUNT <= Mask::BITS as usize);

/// The replacements, indexed by their first byte.
#[derive(Debug)]
pub(super) struct Patterns {
    replacements: Vec<BodyReplacement>,
    by_first_byte: [Mask; 256],
}

impl Patterns {
    pub(super) fn new(replacements: &[BodyReplacement]) -> Self {
        let mut by_first_byte = [0; 256];
        for (i, replacement) in replacements.iter().enumerate().take(REPLACEMENT_MAX_COUNT) {
            let Some(first) = replacement.find.bytes().next() else { continue };
            let spellings = match replacement.ignore_case {
                true => [first.to_ascii_lowercase(), first.to_ascii_uppercase()],
                false => [first; 2],
            };
            for byte in spellings {
                by_first_byte[usize::from(byte)] |= 1 << i;
            }
        }
        Self { replacements: replacements.to_vec(), by_first_byte }
    }
}

pub(super) struct Replacer {
    patterns: Arc<Patterns>,
    /// The replacements that are not used up.
    active: Mask,
    /// Input that has not been written.
    unwritten: Vec<u8>,
    /// Whether the last step stopped at a limit. No input is taken until it has caught up.
    is_behind: bool,
}

enum Match {
    Whole(usize),
    /// More input decides.
    Partial,
    None,
}

impl Replacer {
    pub(super) fn new(patterns: Arc<Patterns>) -> Self {
        Self { patterns, active: Mask::MAX, unwritten: Vec::new(), is_behind: false }
    }

    fn candidates(&self, byte: u8) -> Mask {
        self.patterns.by_first_byte[usize::from(byte)] & self.active
    }

    /// The first replacement that matches at the start of `text`, which is not empty.
    fn match_at(&self, text: &[u8], is_last: bool, compared_bytes: &mut usize) -> Match {
        let mut candidates = self.candidates(text[0]);
        while candidates != 0 {
            let i = candidates.trailing_zeros() as usize;
            candidates &= candidates - 1;
            let BodyReplacement { find, ignore_case, .. } = &self.patterns.replacements[i];
            let is_same =
                |(a, b): &(&u8, u8)| **a == *b || *ignore_case && a.eq_ignore_ascii_case(b);
            let length = text.iter().zip(find.bytes()).take_while(is_same).count();
            *compared_bytes += length;
            if length == find.len() {
                return Match::Whole(i);
            }
            if length == text.len() && !is_last {
                return Match::Partial;
            }
        }
        Match::None
    }
}

impl Transform for Replacer {
    fn step(
        &mut self,
        operation: Operation,
        input: &[u8],
        output: &mut Vec<u8>,
    ) -> Result<Progress, String> {
        if operation == Operation::Flush {
            return Ok(Progress::default());
        }
        let input = if self.is_behind { &[] } else { input };
        self.unwritten.extend_from_slice(input);
        let (mut rest, mut compared_bytes) = (self.unwritten.as_slice(), 0);
        self.is_behind = loop {
            if output.len() >= OUTPUT_BYTES || compared_bytes >= COMPARED_MAX_BYTES {
                break true;
            }
            let start = rest.iter().position(|byte| self.candidates(*byte) != 0);
            let (plain, candidate) = rest.split_at(start.unwrap_or(rest.len()));
            output.extend_from_slice(plain);
            rest = candidate;
            let Some(first) = rest.first() else { break false };
            match self.match_at(rest, operation == Operation::Finish, &mut compared_bytes) {
                Match::Whole(i) => {
                    let replacement = &self.patterns.replacements[i];
                    output.extend_from_slice(replacement.replace.as_bytes());
                    rest = &rest[replacement.find.len()..];
                    self.active &= !(Mask::from(replacement.once) << i);
                }
                Match::Partial => break false,
                Match::None => {
                    output.push(*first);
                    rest = &rest[1..];
                }
            }
        };
        let written = self.unwritten.len() - rest.len();
        self.unwritten.drain(..written);
        Ok(Progress {
            read_bytes: input.len(),
            extra_work_bytes: compared_bytes,
            has_more: self.is_behind,
        })
    }
}
