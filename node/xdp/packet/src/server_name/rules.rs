//! Compiles lists of server names, and applies them outside the kernel.

extern crate alloc;

use alloc::collections::BTreeMap;
use alloc::string::String;

use super::{NameVerdict, Scanner, rule};

/// A virtual server's lists, as bits by hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameRules(pub BTreeMap<u64, u32>);

impl NameRules {
    /// `deny` takes precedence, and an empty `allow` allows all names. A name can begin with `*.`.
    pub fn new(allow: &[String], deny: &[String], allows_missing: bool) -> Self {
        let unlisted = u32::from(allow.is_empty()) * rule::ALLOW_UNLISTED;
        let missing = u32::from(allows_missing) * rule::ALLOW_MISSING;
        let mut entries = BTreeMap::from([(0, unlisted | missing)]);
        for (names, bit) in [(allow, rule::ALLOW), (deny, rule::DENY)] {
            for name in names {
                let wildcard = name.strip_prefix("*.").map(|it| (it, bit << rule::WILDCARD_SHIFT));
                let (name, bit) = wildcard.unwrap_or((name, bit));
                let name = Scanner::of_name(name);
                let hash =
                    (1..=name.label_count).fold(0, |hash, depth| name.extend_suffix(hash, depth));
                *entries.entry(hash).or_default() |= bit;
            }
        }
        Self(entries)
    }

    /// A scanner that is not done has found no name.
    pub fn check(&self, scanner: &Scanner) -> NameVerdict {
        scanner.verdict(|hash| self.0.get(&hash).copied().unwrap_or(0))
    }
}

impl Scanner {
    /// A scanner that has found `name`, which may have a port.
    pub fn of_name(name: &str) -> Self {
        let mut scanner = Self::default();
        name.bytes().take_while(|byte| *byte != b':').for_each(|byte| scanner.push_name(byte));
        scanner.end_name();
        scanner
    }

    /// Consumes the new part of `stream`, which is everything that the client has sent.
    pub fn read(&mut self, stream: &[u8]) {
        while !self.is_done() {
            self.skip((stream.len() as u32).saturating_sub(self.position));
            let Some(byte) = stream.get(self.position as usize) else { return };
            self.push(*byte);
        }
    }
}
