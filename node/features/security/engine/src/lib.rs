//! A node's defenses, apart from the rule engine: bans, WAF events, proposed exclusions and attack statistics.
//!
//! ```text
//! workers ─► Guard (one per virtual server) ─► Activity: counters, top lists, WAF events and match groups ─► API
//!               │ offenses        ▲ lock-free index
//!               └───────► Bans ───┘   a shared table, replicated to all nodes and saved to disk
//! ```
//! Invariant: a request that is neither refused nor matched by the WAF takes no lock here.

#![forbid(unsafe_code)]

mod activity;
mod bans;
mod guard;
mod location_keys;
mod matches;
mod proposals;
mod rule_sets;
mod store;
#[cfg(test)]
mod tests;

pub use activity::{Counter, merge_reports};
pub use bans::Bans;
pub use guard::{Guard, Refusal, client_network, unambiguous_path};
pub use location_keys::LocationKeys;
pub use matches::MatchGroup;
pub use proposals::propose;
pub use rule_sets::{RuleSets, compile, waf_settings};
pub use store::SecurityStore;

use std::sync::{Mutex, MutexGuard, PoisonError};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
