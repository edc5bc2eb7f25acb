//! Slows down whoever guesses passwords: after a few wrong ones in a row, each further attempt of
//! that user from that address has to wait longer; and all attempts from one source together, of
//! whatever users, have to wait once there are many. So do those at one user from many sources, but for the
//! first few of each source: nobody can lock a user out who knows the password.
//!
//! An attempt is counted before it is checked and forgiven when it succeeds, so that attempts side
//! by side gain nothing.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use ballast_net::source::network;

/// Wrong attempts in a row that cost no wait.
const FREE_ATTEMPT_COUNT: u32 = 5;
/// The longest wait, in ms.
const WAIT_MAX_MS: u64 = 60_000;
/// After so long without an attempt, all is forgiven, in ms (15 min).
const FORGIVEN_AFTER_MS: u64 = 15 * 60 * 1_000;
/// Most pairs of user and address that are remembered; the one tried longest ago goes first.
const ENTRY_MAX_COUNT: usize = 10_000;

/// Wrong attempts of a source in a row that cost no wait, of whatever users.
const SOURCE_FREE_ATTEMPT_COUNT: u64 = 30;
/// How long it takes until a source has one more free attempt, in ms.
const SOURCE_ATTEMPT_EVERY_MS: u64 = 2_000;

/// Attempts at a user that each source has whatever the others do.
const OWN_ATTEMPT_COUNT: u32 = 2;
/// Further wrong attempts at a user that cost no wait, from whatever sources (NIST SP 800-63B §5.2.2: 100).
const USER_FREE_ATTEMPT_COUNT: u64 = 100;
/// How long it takes until there is one more of them, in ms.
const USER_ATTEMPT_EVERY_MS: u64 = 10_000;

/// Counts attempts by user and source address, by source, and by user.
#[derive(Default)]
pub(crate) struct Throttle {
    entries: Mutex<HashMap<(String, String), Entry>>,
    /// When all attempts of a source will be forgiven, in ms since the Unix epoch: each adds
    /// [`SOURCE_ATTEMPT_EVERY_MS`].
    sources: Mutex<HashMap<String, u64>>,
    /// The same of users, with [`USER_ATTEMPT_EVERY_MS`].
    users: Mutex<HashMap<String, u64>>,
}

#[derive(Clone, Copy)]
struct Entry {
    attempts: u32,
    last_ms: u64,
}

impl Throttle {
    /// Counts an attempt.
    ///
    /// # Errors
    /// How long to wait, in seconds; the attempt must not be made now.
    pub(crate) fn attempt(&self, user: &str, source: &str, now_ms: u64) -> Result<(), u64> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (user.to_owned(), source_key(source));
        if !entries.contains_key(&key) && entries.len() >= ENTRY_MAX_COUNT {
            make_room(&mut entries, now_ms);
        }
        let entry = entries.entry(key).or_insert(Entry { attempts: 0, last_ms: now_ms });
        let quiet_ms = now_ms.saturating_sub(entry.last_ms);
        if quiet_ms >= FORGIVEN_AFTER_MS {
            entry.attempts = 0;
        }
        let wait_ms = wait_after(entry.attempts);
        if quiet_ms < wait_ms {
            return Err((wait_ms - quiet_ms).div_ceil(1_000));
        }
        self.attempt_from(source, now_ms)?;
        if entry.attempts >= OWN_ATTEMPT_COUNT {
            let mut users = self.users.lock().unwrap_or_else(PoisonError::into_inner);
            let (every_ms, free_count) = (USER_ATTEMPT_EVERY_MS, USER_FREE_ATTEMPT_COUNT);
            count(&mut users, user.to_owned(), now_ms, every_ms, free_count)?;
        }
        *entry = Entry { attempts: entry.attempts.saturating_add(1), last_ms: now_ms };
        Ok(())
    }

    /// Forgives all attempts of the user, and one of the source: the last one was right.
    pub(crate) fn succeeded(&self, user: &str, source: &str) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.remove(&(user.to_owned(), source_key(source)));
        self.forgive_source(source);
    }

    /// Forgives the last attempt alone: it was right, and more is asked for.
    pub(crate) fn take_back(&self, user: &str, source: &str) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(entry) = entries.get_mut(&(user.to_owned(), source_key(source))) {
            entry.attempts = entry.attempts.saturating_sub(1);
        }
        self.forgive_source(source);
    }

    fn forgive_source(&self, source: &str) {
        if let Some(forgiven_at_ms) = self.sources().get_mut(&source_key(source)) {
            *forgiven_at_ms = forgiven_at_ms.saturating_sub(SOURCE_ATTEMPT_EVERY_MS);
        }
    }

    fn attempt_from(&self, source: &str, now_ms: u64) -> Result<(), u64> {
        let (every_ms, free_count) = (SOURCE_ATTEMPT_EVERY_MS, SOURCE_FREE_ATTEMPT_COUNT);
        count(&mut self.sources(), source_key(source), now_ms, every_ms, free_count)
    }

    fn sources(&self) -> MutexGuard<'_, HashMap<String, u64>> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts an attempt of `key`, of which each takes `every_ms` to be forgiven.
fn count(
    counted: &mut HashMap<String, u64>,
    key: String,
    now_ms: u64,
    every_ms: u64,
    free_count: u64,
) -> Result<(), u64> {
    if !counted.contains_key(&key) && counted.len() >= ENTRY_MAX_COUNT {
        make_room_for_source(counted, now_ms);
    }
    let forgiven_at_ms = counted.entry(key).or_default();
    let then_ms = now_ms.max(*forgiven_at_ms) + every_ms;
    let (ahead_ms, free_ms) = (then_ms - now_ms, free_count * every_ms);
    if ahead_ms > free_ms {
        return Err((ahead_ms - free_ms).div_ceil(1_000));
    }
    *forgiven_at_ms = then_ms;
    Ok(())
}

/// What counts as one source.
fn source_key(source: &str) -> String {
    let address = source.parse::<IpAddr>();
    address.map_or_else(|_| source.to_owned(), |address| network(address).to_string())
}

fn make_room_for_source(sources: &mut HashMap<String, u64>, now_ms: u64) {
    sources.retain(|_, forgiven_at_ms| *forgiven_at_ms > now_ms);
    if sources.len() >= ENTRY_MAX_COUNT {
        let soonest = sources.iter().min_by_key(|(_, at_ms)| **at_ms).map(|(key, _)| key.clone());
        if let Some(soonest) = soonest {
            sources.remove(&soonest);
        }
    }
}

/// How long after the last of `attempts` the next one may come: 1 s, 2 s, 4 s …
fn wait_after(attempts: u32) -> u64 {
    match attempts.checked_sub(FREE_ATTEMPT_COUNT) {
        None => 0,
        Some(excess) => 1_000_u64.saturating_mul(1 << excess.min(16)).min(WAIT_MAX_MS),
    }
}

fn make_room(entries: &mut HashMap<(String, String), Entry>, now_ms: u64) {
    entries.retain(|_, entry| now_ms.saturating_sub(entry.last_ms) < FORGIVEN_AFTER_MS);
    if entries.len() >= ENTRY_MAX_COUNT {
        let oldest = entries.iter().min_by_key(|(_, e)| e.last_ms).map(|(key, _)| key.clone());
        if let Some(oldest) = oldest {
            entries.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests;
