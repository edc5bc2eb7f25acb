//! Why a worker shows no sign of life: it hangs, or it waits for its turn on a machine that has too much to do. One that
//! waits goes on by itself, and its clients with it.
//!
//! Invariant: a thread of which the kernel says nothing counts as one that hangs.

use std::fmt;
use std::fs;
use std::time::Duration;

/// A worker that has shown no sign of life for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// Its number.
    pub worker: usize,
    /// For how long.
    pub silence: Duration,
    /// Whether it only waits for a CPU, or for its program to be read from the disk.
    pub is_waiting: bool,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { worker, silence, is_waiting } = self;
        let what = if *is_waiting { "waited for a CPU" } else { "not run" };
        write!(f, "worker {worker} has {what} for {} ms", silence.as_millis())
    }
}

/// What the kernel says of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ThreadState {
    /// Whether it would go on if it could.
    pub(crate) is_ready: bool,
    /// The CPU time that it has had.
    pub(crate) used: Duration,
}

impl ThreadState {
    /// Asks for a thread of this process.
    pub(crate) fn of(thread: i32) -> Option<Self> {
        let read = |file| fs::read_to_string(format!("/proc/self/task/{thread}/{file}")).ok();
        Self::parse(&read("stat")?, &read("schedstat")?)
    }

    /// Of `stat` and `schedstat` (proc(5)).
    fn parse(stat: &str, schedstat: &str) -> Option<Self> {
        // The thread's name stands in brackets, and may hold some itself.
        let (_, after_name) = stat.rsplit_once(") ")?;
        let used_ns = schedstat.split(' ').next()?.parse().ok()?;
        let is_ready = after_name.starts_with(['R', 'D']);
        Some(Self { is_ready, used: Duration::from_nanos(used_ns) })
    }
}

/// How often the calling thread has slept, as one does that waits for work; 0 where the kernel does not say.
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
