//! The time and steps that one call may use.
//!
//! Invariant: the time limit is on the thread's CPU time, so a worker that was preempted does not fail a script. That
//! clock needs a system call, and is read only for calls that are already slow.

use std::cell::Cell;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::failure::Cause;

/// How long a call runs before its CPU time is measured. This much is assumed to have been CPU time.
const UNMEASURED: Duration = Duration::from_micros(50);

/// What is left for a call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Allowance {
    pub(crate) time: Duration,
    pub(crate) step_count: u32,
}

#[derive(Debug)]
pub(crate) struct Budget {
    step_count: Cell<u32>,
    time: Cell<Duration>,
    started: Cell<Instant>,
    next_check: Cell<Instant>,
    /// The thread's CPU time when the call started, once it has been estimated.
    cpu_start: Cell<Option<Duration>>,
    exceeded: Cell<Option<Cause>>,
}

impl Budget {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        Self {
            step_count: Cell::new(0),
            time: Cell::default(),
            started: Cell::new(now),
            next_check: Cell::new(now),
            cpu_start: Cell::new(None),
            exceeded: Cell::new(None),
        }
    }

    pub(crate) fn start(&self, allowance: Allowance) {
        let now = Instant::now();
        self.step_count.set(allowance.step_count);
        self.time.set(allowance.time);
        self.started.set(now);
        self.next_check.set(now + UNMEASURED);
        self.cpu_start.set(None);
        self.exceeded.set(None);
    }

    /// The time since [`start`](Self::start).
    pub(crate) fn elapsed(&self) -> Duration {
        self.started.get().elapsed()
    }

    /// What a suspended call may still use when it is resumed.
    pub(crate) fn rest(&self) -> Allowance {
        let time = self.time.get().saturating_sub(self.cpu_used());
        Allowance { time, step_count: self.step_count.get() }
    }

    /// The limit that the call has exceeded.
    pub(crate) fn exceeded(&self) -> Option<Cause> {
        self.exceeded.get()
    }

    /// Counts a step. Returns false once a limit is exceeded, and from then on.
    pub(crate) fn step(&self) -> bool {
        if self.exceeded.get().is_some() {
            return false;
        }
        match self.step_count.get().checked_sub(1) {
            Some(count) => self.step_count.set(count),
            None => self.exceeded.set(Some(Cause::Steps)),
        }
        let now = Instant::now();
        if now >= self.next_check.get() {
            if self.cpu_start.get().is_none() {
                self.cpu_start.set(Some(cpu_time().saturating_sub(UNMEASURED)));
            }
            match self.time.get().checked_sub(self.cpu_used()) {
                Some(rest) => self.next_check.set(now + rest),
                None => self.exceeded.set(Some(Cause::Time)),
            }
        }
        self.exceeded.get().is_none()
    }

    fn cpu_used(&self) -> Duration {
        match self.cpu_start.get() {
            Some(start) => cpu_time().saturating_sub(start),
            None => self.elapsed().min(UNMEASURED),
        }
    }
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}
