//! Detects a disk that works, but so slowly that members are the better source.

use std::time::{Duration, Instant};

/// Even a busy hard disk rarely takes this long for a read.
pub(super) const SLOW_READ: Duration = Duration::from_millis(200);
/// After this many slow reads in a row, the disk is avoided.
const SLOW_MIN_COUNT: u32 = 3;
/// How long it is avoided before it is tried again.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(in crate::cache) struct Latency {
    slow_count: u32,
    paused_until: Option<Instant>,
}

impl Latency {
    /// Records a read that waited for the disk. Returns whether it starts a pause.
    pub(in crate::cache) fn record(&mut self, started: Instant, ended: Instant) -> bool {
        self.slow_count =
            if ended - started > SLOW_READ { self.slow_count.saturating_add(1) } else { 0 };
        let is_slow = self.slow_count >= SLOW_MIN_COUNT;
        if is_slow {
            self.paused_until = Some(ended + PAUSE);
        }
        is_slow
    }

    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_several_slow_reads_in_a_row_start_a_pause() {
        let (mut latency, start) = (Latency::default(), Instant::now());
        let pauses = [700, 700, 5, 700, 700, 700]
            .map(|ms| latency.record(start, start + Duration::from_millis(ms)));
        assert_eq!(pauses, [false, false, false, false, false, true]);
        assert!(latency.is_paused(start + PAUSE) && !latency.is_paused(start + 2 * PAUSE));
    }
}
