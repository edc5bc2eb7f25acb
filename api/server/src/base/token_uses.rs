//! When and from where each API token was last used. Each node tracks this in memory, never in the Raft log.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

/// Maximum number of tracked tokens. The least recently used one is evicted first.
const TOKEN_MAX_COUNT: usize = 10_000;

/// The last use of each token on one node.
#[derive(Debug, Default)]
pub struct TokenUses(Mutex<BTreeMap<String, TokenUse>>);

/// The last use of a token on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenUse {
    /// Time of the use, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The client's address.
    pub source: String,
}

impl TokenUses {
    /// Records that a token was used from the address `source`.
    pub fn note(&self, token_uid: &str, source: &str, at_ms: u64) {
        let mut uses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !uses.contains_key(token_uid) && uses.len() >= TOKEN_MAX_COUNT {
            let oldest = uses.iter().min_by_key(|(_, last)| last.at_ms).map(|(uid, _)| uid.clone());
            if let Some(oldest) = oldest {
                uses.remove(&oldest);
            }
        }
        uses.insert(token_uid.to_owned(), TokenUse { at_ms, source: source.to_owned() });
    }

    /// Returns the last use of every token, keyed by the token's `uid`.
    pub fn all(&self) -> BTreeMap<String, TokenUse> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
