//! Signs of life of the workers' threads, for whoever must give up the addresses of a node whose
//! data plane hangs.
//!
//! Invariant: a worker's beat is moved by its own thread, between two tasks of its runtime; so one
//! that is old means that the thread is stuck, gone, or not given any CPU.

use std::sync::atomic::{AtomicI32, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rustix::thread::gettid;
use rustix::time::{ClockId, clock_gettime};

use crate::stall::{Stall, ThreadState};

/// Time between two beats of a worker, also of an idle one.
pub const BEAT_INTERVAL: Duration = Duration::from_millis(100);

/// So many beats in a row must be late, and the worker never have slept, before it has too much to do. One that was kept
/// for seconds, by other programs or a machine that stood still, serves what has come meanwhile, and sleeps again.
const BACKLOG_BEAT_COUNT: usize = 3;

/// The last beats of each worker.
#[derive(Debug)]
pub(crate) struct Heartbeats {
    start: Instant,
    /// In ms since `start`.
    beats_ms: Box<[AtomicU64]>,
    /// What the kernel calls the workers' threads; 0 before the first beat.
    threads: Box<[AtomicI32]>,
    /// How much CPU time each had had at its last beat, in µs.
    used_us: Box<[AtomicU64]>,
    /// How late the beats came, in ms, smoothed.
    lags_ms: Box<[AtomicU64]>,
    /// How late each of the last beats came, in ms, the newest first; 0 where the worker had nothing to do since the one
    /// before.
    last_lags_ms: Box<[[AtomicU64; BACKLOG_BEAT_COUNT]]>,
}

impl Heartbeats {
    pub(crate) fn new(worker_count: usize) -> Self {
        let zeros = || (0..worker_count).map(|_| AtomicU64::new(0)).collect();
        Self {
            start: Instant::now(),
            beats_ms: zeros(),
            threads: (0..worker_count).map(|_| AtomicI32::new(0)).collect(),
            used_us: zeros(),
            lags_ms: zeros(),
            last_lags_ms: (0..worker_count).map(|_| Default::default()).collect(),
        }
    }

    /// Notes a beat of the calling thread that came `late`. `has_slept`: since the one before, for want of work.
    pub(crate) fn beat(&self, worker: usize, late: Duration, has_slept: bool) {
        if let (Some(thread), Some(used_us)) = (self.threads.get(worker), self.used_us.get(worker))
        {
            thread.store(gettid().as_raw_nonzero().get(), Relaxed);
            let used = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime));
            used_us.store(used.unwrap_or_default().as_micros() as u64, Relaxed);
        }
        if let (Some(beat), Some(lag_ms)) = (self.beats_ms.get(worker), self.lags_ms.get(worker)) {
            beat.store(self.now_ms(), Relaxed);
            let late_ms = u64::try_from(late.as_millis()).unwrap_or(u64::MAX);
            lag_ms
                .store(lag_ms.load(Relaxed).saturating_mul(3).saturating_add(late_ms) / 4, Relaxed);
            // Nobody else writes them.
            let mut newest_ms = if has_slept { 0 } else { late_ms };
            for last_ms in self.last_lags_ms.get(worker).into_iter().flatten() {
                newest_ms = last_ms.swap(newest_ms, Relaxed);
            }
        }
    }

    /// How late the latest worker's beats come, in ms, smoothed over a few of them.
    pub(crate) fn lag_ms(&self) -> u64 {
        self.lags_ms.iter().map(|lag_ms| lag_ms.load(Relaxed)).max().unwrap_or(0)
    }

    /// How late all of the last beats of a worker came at least, in ms; of the worker that is worst off.
    pub(crate) fn backlog_ms(&self) -> u64 {
        let least = |lags_ms: &[AtomicU64; BACKLOG_BEAT_COUNT]| {
            lags_ms.iter().map(|lag_ms| lag_ms.load(Relaxed)).min().unwrap_or(0)
        };
        self.last_lags_ms.iter().map(least).max().unwrap_or(0)
    }

    /// How long ago each worker's last beat was.
    pub(crate) fn ages(&self) -> impl Iterator<Item = Duration> + '_ {
        let now_ms = self.now_ms();
        let ages = self.beats_ms.iter().map(move |beat| now_ms.saturating_sub(beat.load(Relaxed)));
        ages.map(Duration::from_millis)
    }

    /// The worker that is worst off of those that have shown no sign of life for longer than `limit`: first of all one
    /// that hangs.
    pub(crate) fn stall(&self, limit: Duration) -> Option<Stall> {
        let silent = self.ages().enumerate().filter(|(_, age)| *age > limit);
        let stalls = silent.filter_map(|(worker, silence)| {
            let is_waiting = self.is_waiting(worker, limit);
            // It may have run while it was asked for.
            let is_silent = self.ages().nth(worker).is_some_and(|age| age > limit);
            is_silent.then_some(Stall { worker, silence, is_waiting })
        });
        stalls.max_by_key(|stall| (!stall.is_waiting, stall.silence))
    }

    /// Whether a silent worker would go on if it had its turn. One that has run all the time goes round in circles.
    fn is_waiting(&self, worker: usize, limit: Duration) -> bool {
        let thread = self.threads.get(worker).map_or(0, |thread| thread.load(Relaxed));
        let used_us = self.used_us.get(worker).map_or(0, |used_us| used_us.load(Relaxed));
        ThreadState::of(thread).is_some_and(|state| {
            state.is_ready && state.used.saturating_sub(Duration::from_micros(used_us)) < limit
        })
    }

    fn now_ms(&self) -> u64 {
        self.start.elapsed().as_millis() as u64
    }
}

#[cfg(test)]
mod tests;
