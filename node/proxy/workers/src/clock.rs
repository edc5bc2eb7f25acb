//! The worker's clock: one real reading per event, a stored one for everything that may be a tick
//! old.
//!
//! Invariant: times never run backwards within a worker.

use std::cell::Cell;

use ballast_clock::since_epoch;
use rustix::time::{ClockId, clock_gettime};

/// A monotonic clock in µs and ms since its creation, with the wall clock beside it.
#[derive(Debug)]
pub struct Clock {
    start_us: u64,
    coarse_us: Cell<u64>,
    /// Unix time of `start_us`, corrected at every tick: the wall clock may be set while we run.
    start_unix_us: Cell<u64>,
}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock {
    /// A clock that starts at 0 now.
    pub fn new() -> Self {
        let clock =
            Self { start_us: monotonic_us(), coarse_us: Cell::new(0), start_unix_us: Cell::new(0) };
        clock.tick();
        clock
    }

    /// Reads the real clock, in µs.
    pub fn now_us(&self) -> u64 {
        let now_us = monotonic_us() - self.start_us;
        self.coarse_us.set(now_us);
        now_us
    }

    /// The last reading, in µs: as old as the last event or tick of this worker.
    #[inline]
    pub fn coarse_us(&self) -> u64 {
        self.coarse_us.get()
    }

    /// The last reading, in ms.
    #[inline]
    pub fn coarse_ms(&self) -> u64 {
        self.coarse_us.get() / 1_000
    }

    /// The wall clock at the last reading, in ms since the Unix epoch.
    #[inline]
    pub fn coarse_unix_ms(&self) -> u64 {
        // Rounded once: it must never be ahead of the wall clock, by which deadlines are told.
        (self.start_unix_us.get() + self.coarse_us.get()) / 1_000
    }

    /// A reading of this clock in µs since the Unix epoch.
    #[inline]
    pub fn unix_us(&self, reading_us: u64) -> u64 {
        self.start_unix_us.get() + reading_us
    }

    /// Reads both clocks.
    pub fn tick(&self) {
        self.start_unix_us.set((since_epoch().as_micros() as u64).saturating_sub(self.now_us()));
    }
}

/// What `Instant` reads, without its checked arithmetic: each request reads the clock three times.
fn monotonic_us() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000 + now.tv_nsec as u64 / 1_000
}
