//! Notices when the clock of another node is apart from this one's, by what its reports say.
//!
//! Pure. Invariant: reports that were held up on their way are no difference: only what lasts is told.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Clocks may differ by so much.
const APART_MAX_MS: i64 = 3_000;
/// For how long they must differ: reports that a broken network held up arrive all at once.
const LASTING: Duration = Duration::from_secs(10);

/// What is known of the other nodes' clocks.
#[derive(Debug, Default)]
pub(crate) struct Clocks(BTreeMap<u64, Clock>);

#[derive(Clone, Copy, Debug)]
struct Clock {
    /// Since when it is as it is.
    since: Instant,
    is_apart: bool,
    is_told: bool,
}

/// Something to write down, once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum News {
    /// That clock is so far ahead of this node's, or behind it.
    Apart {
        /// Behind where it is negative.
        ahead_ms: i64,
    },
    /// It agrees again.
    Together,
}

impl Clocks {
    /// Takes in that a node's clock is so far ahead of this one's.
    pub(crate) fn note(&mut self, node_id: u64, ahead_ms: i64, now: Instant) -> Option<News> {
        let is_apart = ahead_ms.unsigned_abs() > APART_MAX_MS.unsigned_abs();
        let new = Clock { since: now, is_apart, is_told: false };
        let clock = self.0.entry(node_id).or_insert(new);
        if clock.is_apart != is_apart {
            (clock.is_apart, clock.since) = (is_apart, now);
        }
        let is_lasting = now.saturating_duration_since(clock.since) >= LASTING;
        if !is_lasting || clock.is_told == is_apart {
            return None;
        }
        clock.is_told = is_apart;
        Some(if is_apart { News::Apart { ahead_ms } } else { News::Together })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_stays_apart_is_told_of_once_and_once_more_when_it_agrees() {
        let (mut clocks, start) = (Clocks::default(), Instant::now());
        let mut told = Vec::new();
        for second in 0..60 {
            let ahead_ms = if second < 30 { -600_000 } else { 20 };
            let news = clocks.note(2, ahead_ms, start + Duration::from_secs(second));
            told.extend(news.map(|news| (second, news)));
        }
        let apart = News::Apart { ahead_ms: -600_000 };
        assert_eq!(told, [(10, apart), (40, News::Together)]);
    }

    #[test]
    fn reports_that_were_held_up_are_no_difference() {
        let (mut clocks, start) = (Clocks::default(), Instant::now());
        for second in 0..60 {
            let ahead_ms = if second % 8 == 0 { -30_000 } else { 0 };
            assert_eq!(clocks.note(2, ahead_ms, start + Duration::from_secs(second)), None);
        }
    }
}
