//! Cluster time, for deadlines that one node sets and another enforces.
//!
//! Invariant: nodes that can reach each other agree on the time, no matter whose clock is wrong. With three nodes, that
//! time is correct as long as two clocks are.

use std::time::Duration;

use ballast_clock::now_ms;
use futures_util::future::join_all;
use tokio::time::Instant;

use super::Store;
use crate::transport::CLOCK;

/// Timeout for reading another node's clock.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

impl Store {
    /// Returns the median clock of all nodes that respond, in ms since the Unix epoch.
    pub(super) async fn cluster_time_ms(&self) -> u64 {
        let mut others = self.0.peers.ids();
        others.retain(|other| *other != self.node_id());
        let asked = others.into_iter().map(|other| async move {
            let (asked, asked_ms) = (Instant::now(), now_ms());
            let told = self.0.peers.call_path(other, CLOCK, &(), ANSWER_TIMEOUT).await;
            // Skip nodes that fail, including older versions without this endpoint.
            let clock_ms: u64 = told.ok()?;
            let round_trip_ms = u64::try_from(asked.elapsed().as_millis()).ok()?;
            ahead_ms(clock_ms, asked_ms.saturating_add(round_trip_ms / 2))
        });
        let ahead = join_all(asked).await.into_iter().flatten().collect();
        now_ms().saturating_add_signed(median_offset_ms(ahead))
    }
}

/// How far a clock is ahead of this node's.
fn ahead_ms(clock_ms: u64, own_ms: u64) -> Option<i64> {
    i64::try_from(clock_ms).ok()?.checked_sub(i64::try_from(own_ms).ok()?)
}

/// Returns the median clock's offset from this node's, given the offsets of `others`. On a tie, the slower clock wins.
fn median_offset_ms(mut others: Vec<i64>) -> i64 {
    others.push(0);
    others.sort_unstable();
    others[(others.len() - 1) / 2]
}

#[cfg(test)]
mod tests;
