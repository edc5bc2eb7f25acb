//! Determines why a worker has missed its heartbeats: it is hung, or it is waiting for a CPU on an overloaded machine.
//! A waiting worker recovers on its own, and then continues to serve its clients.
//!
//! Invariant: a thread whose state cannot be read from the kernel counts as hung.

use std::fmt;
use std::fs;
use std::time::Duration;

/// A worker that has missed its heartbeats for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// The worker's index.
    pub worker: usize,
    /// The time since its last heartbeat.
    pub silence: Duration,
    /// Whether it is only waiting for a CPU, or for its code to be paged in from disk.
    pub is_waiting: bool,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { worker, silence, is_waiting } = self;
        let what = if *is_waiting { "waited for a CPU" } else { "not run" };
        write!(f, "worker {worker} has {what} for {} ms", silence.as_millis())
    }
}

/// The scheduler state of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ThreadState {
    /// Whether it is runnable or waiting for disk I/O.
    pub(crate) is_ready: bool,
    /// The CPU time that it has used.
    pub(crate) used: Duration,
}

impl ThreadState {
    /// Reads the state of a thread of this process.
    pub(crate) fn of(thread: i32) -> Option<Self> {
        let read = |file| fs::read_to_string(format!("/proc/self/task/{thread}/{file}")).ok();
        Self::parse(&read("stat")?, &read("schedstat")?)
    }

    /// Parses the contents of `stat` and `schedstat` (proc(5)).
    fn parse(stat: &str, schedstat: &str) -> Option<Self> {
        // The thread's name is in parentheses, and may itself contain parentheses.
        let (_, after_name) = stat.rsplit_once(") ")?;
        let used_ns = schedstat.split(' ').next()?.parse().ok()?;
        let is_ready = after_name.starts_with(['R', 'D']);
        Some(Self { is_ready, used: Duration::from_nanos(used_ns) })
    }
}

/// The calling thread's voluntary context switches, such as sleeps while waiting for work. Returns 0 on error.
#[expect(unsafe_code, reason = "rustix has no getrusage")]
pub(crate) fn sleep_count() -> u64 {
    // SAFETY: all fields are integers, and the pointer is to a live value. A failed call leaves it zeroed.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
        usage
    };
    u64::try_from(usage.ru_nvcsw).unwrap_or(0)
}

#[cfg(test)]
mod tests;
