//! How far apart the nodes' clocks are. Who serves whom does not depend on it, but whatever ends at a moment does: tokens,
//! certificates, sessions; and logs of several nodes can't be read beside each other.

use std::time::Instant;

use ballast_clock::now_ms;
use ballast_model::diagnostic::ClusterProblem;

/// Clocks may differ by so much: what is kept by NTP differs by a few ms.
const APART_MAX_MS: i64 = 1_000;

/// The moment at which a node was asked for the time.
pub(crate) struct Asked {
    at: Instant,
    clock_ms: u64,
}

impl Asked {
    pub(crate) fn now() -> Self {
        Self { at: Instant::now(), clock_ms: now_ms() }
    }

    /// How far a clock is ahead of this node's, now that the answer is there. What the way may have taken counts for the
    /// clock.
    pub(crate) fn ahead_ms(&self, clock_ms: u64) -> i64 {
        let way_ms = i64::try_from(self.at.elapsed().as_millis()).unwrap_or(i64::MAX);
        ahead_ms(self.clock_ms, clock_ms, way_ms)
    }
}

/// Of a clock that was read at some moment of the `way_ms` that began at `asked_ms`: the least that it can be.
fn ahead_ms(asked_ms: u64, clock_ms: u64, way_ms: i64) -> i64 {
    let ahead = i128::from(clock_ms) - i128::from(asked_ms);
    let ahead = i64::try_from(ahead).unwrap_or(if ahead > 0 { i64::MAX } else { i64::MIN });
    match ahead {
        ..0 => ahead,
        _ => ahead.saturating_sub(way_ms).max(0),
    }
}

/// How far each node's clock is ahead of one of theirs.
#[derive(Debug, Default)]
pub(crate) struct Clocks(pub(crate) Vec<(String, i64)>);

impl Clocks {
    /// What is wrong with them.
    pub(crate) fn problem(&self) -> Option<ClusterProblem> {
        let mut clocks: Vec<_> = self.0.iter().collect();
        clocks.sort_by_key(|(_, ahead_ms)| *ahead_ms);
        let ((slow, first_ms), (fast, last_ms)) = (clocks.first()?, clocks.last()?);
        let apart_ms = last_ms.saturating_sub(*first_ms);
        (apart_ms > APART_MAX_MS).then(|| ClusterProblem::ClocksApart {
            fast_node: fast.clone(),
            slow_node: slow.clone(),
            apart_ms,
        })
    }
}

#[cfg(test)]
mod tests;
