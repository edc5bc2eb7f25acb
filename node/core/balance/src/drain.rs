//! When a drain ends by this node's clock. The configuration tells it by the clock of the node that was asked, and clocks
//! differ: clients get the span that was asked for, from when the node learns of it.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The longest span that can be asked for. What is further away is a moment that a declaration names, and no span.
const SPAN_MAX_MS: u64 = 24 * 60 * 60 * 1_000;

/// How a node has learned of a drain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Learned {
    /// When, by its own clock, in ms since the Unix epoch.
    pub(crate) at_ms: u64,
    /// When the pool was written, by the clock of the node that was asked.
    pub(crate) written_at_ms: u64,
    /// Whether that was a moment ago. Otherwise it stood there when the process started, and nothing but the clock tells
    /// how much of the span is over.
    pub(crate) is_news: bool,
}

/// The deadline of a member's last drain, as told and by this node's clock. Written by compilation alone.
#[derive(Debug, Default)]
pub(crate) struct DrainDeadline {
    told_ms: AtomicU64,
    own_ms: AtomicU64,
}

impl DrainDeadline {
    /// The deadline by this node's clock; the same for as long as the same is told.
    pub(crate) fn own(&self, told_ms: u64, learned: Learned) -> u64 {
        if self.told_ms.swap(told_ms, Relaxed) != told_ms {
            let asked_ms = told_ms.saturating_sub(learned.written_at_ms);
            let left_ms = told_ms.saturating_sub(learned.at_ms);
            let own_ms = match learned.is_news {
                _ if asked_ms > SPAN_MAX_MS => told_ms,
                true => learned.at_ms.saturating_add(asked_ms),
                false => learned.at_ms.saturating_add(asked_ms.min(left_ms)),
            };
            self.own_ms.store(own_ms, Relaxed);
        }
        self.own_ms.load(Relaxed)
    }
}

#[cfg(test)]
mod tests;
