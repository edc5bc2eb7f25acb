//! A linearizability checker for the history of a single register.
//!
//! It searches the orders of concurrent calls that their timing allows until it finds a valid one (Wing and Gong 1993),
//! and never visits a search state twice (Lowe 2017).
//!
//! Invariant: a call with an unknown outcome may take effect at any time after it began, or never.

use std::collections::HashSet;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// An operation on a register, with its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// A read that returned this value. `None` means that the register was still empty.
    Read(Option<u64>),
    /// A write of this value.
    Write(u64),
    /// A successful compare-and-swap.
    Replace {
        /// The expected value.
        old: u64,
        /// The new value.
        new: u64,
    },
    /// A compare-and-swap that failed because the register did not hold this value.
    Refuse(u64),
}

/// A call, with start and end times taken from its [`Recorder`]'s logical clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The time just before the request was sent.
    pub begun: u64,
    /// The time just after the response arrived, or `None` if the outcome is unknown.
    pub ended: Option<u64>,
    /// The operation and its result.
    pub action: Action,
}

/// Records the calls of concurrent clients.
#[derive(Debug, Default)]
pub struct Recorder {
    counter: AtomicU64,
    operations: Mutex<Vec<Operation>>,
}

impl Recorder {
    /// Returns the start time of a call. Call it just before sending the request.
    pub fn begin(&self) -> u64 {
        self.counter.fetch_add(1, Ordering::SeqCst)
    }

    /// Records a call that has just completed.
    pub fn answered(&self, begun: u64, action: Action) {
        let ended = Some(self.begin());
        self.note(Operation { begun, ended, action });
    }

    /// Records a write with an unknown outcome. It may have taken effect, or may do so later.
    pub fn unanswered(&self, begun: u64, action: Action) {
        self.note(Operation { begun, ended: None, action });
    }

    /// All recorded calls.
    pub fn operations(&self) -> Vec<Operation> {
        self.operations.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn note(&self, operation: Operation) {
        self.operations.lock().unwrap_or_else(PoisonError::into_inner).push(operation);
    }
}

/// The history is not linearizable: no order of the calls explains their results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Number of completed calls in the longest valid order.
    pub placed_count: usize,
    /// The register's value after those calls.
    pub held: Option<u64>,
    /// The candidates for the next call, none of which was valid.
    pub stuck: Vec<Operation>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "after {} calls the register held {:?}, and none of these could come next: {:?}",
            self.placed_count, self.held, self.stuck
        )
    }
}

impl std::error::Error for Violation {}

/// A search state: the calls that have been linearized so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct SearchState {
    /// All completed calls below this index are linearized.
    next: usize,
    /// Linearized completed calls above that index, in ascending order.
    ahead: Vec<usize>,
    /// Calls with an unknown outcome that took effect, in ascending order.
    unanswered: Vec<usize>,
    /// The register's value after these calls.
    held: Option<u64>,
}

/// Checks that these calls to one register, which is initially empty, are linearizable.
///
/// # Errors
/// If they are not. The error describes the longest valid order that was found.
pub fn check(operations: &[Operation]) -> Result<(), Violation> {
    let mut operations = operations.to_vec();
    operations.sort_unstable_by_key(|operation| operation.begun);
    let (answered, unanswered): (Vec<_>, Vec<_>) =
        operations.into_iter().partition(|operation| operation.ended.is_some());
    let mut pending = vec![SearchState::default()];
    let mut tried = HashSet::from([SearchState::default()]);
    let mut longest: Option<Violation> = None;
    while let Some(placed) = pending.pop() {
        if placed.next == answered.len() {
            return Ok(());
        }
        let candidates = placed.candidates(&answered);
        let placed_count = placed.next + placed.ahead.len();
        if longest.as_ref().is_none_or(|longest| placed_count > longest.placed_count) {
            let stuck = candidates.iter().map(|at| answered[*at]).collect();
            longest = Some(Violation { placed_count, held: placed.held, stuck });
        }
        // The last state pushed is tried first, so a call with an unknown outcome is used only if nothing else fits.
        let first_end = candidates.iter().filter_map(|at| answered[*at].ended).min();
        for (at, operation) in unanswered.iter().enumerate() {
            if Some(operation.begun) > first_end {
                break;
            }
            if let Some(after) = placed.with_unanswered(at, operation.action)
                && tried.insert(after.clone())
            {
                pending.push(after);
            }
        }
        for &at in candidates.iter().rev() {
            if let Some(after) = placed.with_answered(at, answered[at].action)
                && tried.insert(after.clone())
            {
                pending.push(after);
            }
        }
    }
    longest.map_or(Ok(()), Err)
}

impl SearchState {
    /// The completed calls that may come next: those that began before any other remaining call ended.
    fn candidates(&self, answered: &[Operation]) -> Vec<usize> {
        let mut first_end = u64::MAX;
        let mut found = Vec::new();
        for (at, operation) in answered.iter().enumerate().skip(self.next) {
            if operation.begun > first_end {
                break;
            }
            if self.ahead.binary_search(&at).is_err() {
                first_end = first_end.min(operation.ended.unwrap_or(u64::MAX));
                found.push(at);
            }
        }
        found.retain(|at| answered[*at].begun < first_end);
        found
    }

    fn with_answered(&self, at: usize, action: Action) -> Option<Self> {
        let mut after = self.clone();
        if !take_effect(&mut after.held, action) {
            return None;
        }
        if let Err(place) = after.ahead.binary_search(&at) {
            after.ahead.insert(place, at);
        }
        let in_a_row =
            after.ahead.iter().zip(after.next..).take_while(|(ahead, next)| *ahead == next).count();
        after.ahead.drain(..in_a_row);
        after.next += in_a_row;
        Some(after)
    }

    /// Returns `None` if the call is already linearized, or would change nothing.
    fn with_unanswered(&self, at: usize, action: Action) -> Option<Self> {
        let place = self.unanswered.binary_search(&at).err()?;
        let mut held = self.held;
        if !take_effect(&mut held, action) || held == self.held {
            return None;
        }
        let mut after = Self { held, ..self.clone() };
        after.unanswered.insert(place, at);
        Some(after)
    }
}

/// Applies `action` to a register with the value `held`, and returns whether its result is consistent with that value.
fn take_effect(held: &mut Option<u64>, action: Action) -> bool {
    match action {
        Action::Read(seen) => *held == seen,
        Action::Write(new) => {
            *held = Some(new);
            true
        }
        Action::Replace { old, new } => {
            let fits = *held == Some(old);
            if fits {
                *held = Some(new);
            }
            fits
        }
        Action::Refuse(old) => *held != Some(old),
    }
}

#[cfg(test)]
mod tests;
