//! Gives a worker precedence over the threads that share its CPU, such as those that apply a change or render metrics.
//!
//! At equal priority, a request waits until such a thread has used its time slice, which takes milliseconds. With a
//! higher weight and a short slice, a waking worker preempts it. Next to a saturated worker, that leaves the thread a
//! tenth of the CPU, which can be too little for health checks and Raft. A busy worker therefore pings the control
//! runtime, and gives up its weight while the pings are late.
//!
//! Even so, the kernel lets a thread continue until the next tick if its slice was about to end when the worker woke.
//! The greater the worker's weight, the rarer that is. A worker that leaves half of its CPU to others therefore has more.
//!
//! Invariant: a scheduling policy that the operator chose is not changed, and threads that a worker starts do not
//! inherit a negative nice value.
#![expect(unsafe_code, reason = "rustix has no sched_setattr")]

use std::io;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, yield_now};

use crate::heartbeat::BEAT_INTERVAL;

/// How far a worker's nice value is below that of the process. It is twice as far while the worker has spare time.
const NICE_STEP: i32 = 10;
/// The shortest slice that the kernel accepts, in ns. Linux ignores it before 6.12.
const SLICE_NS: u64 = 100_000;
/// A worker that uses less CPU time per beat sends no pings. It is low, because the process may get only part of a CPU.
const BUSY_TIME: Duration = BEAT_INTERVAL.checked_div(20).expect("the divisor is not 0");
/// For how many beats after a late ping the worker has normal priority: 10 s.
const YIELD_BEAT_COUNT: u32 = 100;

/// The raised priority of a worker's thread.
#[derive(Debug)]
pub(crate) struct Priority {
    /// The nice value of the process.
    normal: i32,
    /// The nice value that was last requested for the thread.
    nice: i32,
    /// The runtime that must not starve.
    control: Option<Handle>,
    ping: Option<JoinHandle<()>>,
    /// The thread's CPU time at the last beat.
    used: Duration,
    /// The beats until the priority is raised again; 0 while it is raised.
    yield_count: u32,
}

impl Priority {
    /// Raises the priority of the calling thread. Returns `None` if the operator has chosen a scheduling policy.
    ///
    /// # Errors
    /// The process lacks `CAP_SYS_NICE`. The thread then gets only the short slice.
    pub(crate) fn raise(control: Option<Handle>) -> io::Result<Option<Self>> {
        if !has_default_policy() {
            return Ok(None);
        }
        let normal = rustix::process::getpriority_process(None)?;
        let nice = normal - NICE_STEP;
        set(nice).or_else(|error| set(normal).and(Err(error)))?;
        Ok(Some(Self { normal, nice, control, ping: None, used: Duration::ZERO, yield_count: 0 }))
    }

    /// Must be called on the same thread, every [`BEAT_INTERVAL`]. `has_slept` refers to the time since the last call.
    pub(crate) fn beat(&mut self, has_slept: bool) {
        let used = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        let spent = used.saturating_sub(std::mem::replace(&mut self.used, used));
        self.adjust(spent >= BUSY_TIME, has_slept && spent < BEAT_INTERVAL / 2);
    }

    fn adjust(&mut self, is_busy: bool, has_spare_time: bool) {
        let was_yielding = self.yield_count > 0;
        if self.ping.as_ref().is_some_and(|ping| !ping.is_finished()) {
            self.yield_count = YIELD_BEAT_COUNT;
        } else {
            self.yield_count = self.yield_count.saturating_sub(1);
            // A new task can overtake those that wait. After it yields, it is behind them.
            self.ping = self.control.as_ref().filter(|_| is_busy).map(|it| it.spawn(yield_now()));
        }
        let is_yielding = self.yield_count > 0;
        if is_yielding && !was_yielding {
            tracing::info!(
                "health checks and cluster work are delayed; this worker runs at normal priority until they recover"
            );
        }
        let step_count = if is_yielding { 0 } else { 1 + i32::from(has_spare_time) };
        let nice = self.normal - step_count * NICE_STEP;
        // `RLIMIT_NICE` may allow only the first step.
        if std::mem::replace(&mut self.nice, nice) != nice
            && has_default_policy()
            && let Err(error) = set(nice).or_else(|_| set(nice.max(self.normal - NICE_STEP)))
        {
            tracing::warn!(%error, "cannot change the priority of a worker");
        }
    }
}

fn has_default_policy() -> bool {
    // SAFETY: no memory is passed; 0 means the calling thread.
    let policy = unsafe { libc::sched_getscheduler(0) };
    policy & !libc::SCHED_RESET_ON_FORK == libc::SCHED_OTHER
}

/// The kernel clamps `nice` to its range.
fn set(nice: i32) -> io::Result<()> {
    let attributes = libc::sched_attr {
        size: size_of::<libc::sched_attr>() as u32,
        sched_policy: libc::SCHED_OTHER.unsigned_abs(),
        sched_flags: libc::SCHED_FLAG_RESET_ON_FORK.unsigned_abs().into(),
        sched_nice: nice,
        sched_priority: 0,
        sched_runtime: SLICE_NS,
        sched_deadline: 0,
        sched_period: 0,
    };
    // SAFETY: the pointer is to a live value of the stated size; 0 means the calling thread.
    let result = unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::thread;

    use rustix::process::{getpriority_process, setpriority_process};
    use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

    use super::*;

    fn nice() -> i32 {
        getpriority_process(None).unwrap()
    }

    fn on_a_thread(test: fn()) {
        thread::spawn(test).join().unwrap();
    }

    #[test]
    fn a_worker_is_preferred_and_the_threads_that_it_starts_are_not() {
        on_a_thread(|| {
            setpriority_process(None, 0).expect("this test needs root");
            Priority::raise(None).expect("this test needs root");
            assert_eq!(nice(), -NICE_STEP);
            on_a_thread(|| assert_eq!(nice(), 0));
        });
    }

    #[test]
    fn a_busy_worker_yields_until_the_control_runtime_has_kept_up_for_a_while() {
        on_a_thread(|| {
            setpriority_process(None, 0).expect("this test needs root");
            // Its tasks run only in `catch_up`.
            let control = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let catch_up = |priority: &Priority| {
                control.block_on(async {
                    while priority.ping.as_ref().is_some_and(|ping| !ping.is_finished()) {
                        yield_now().await;
                    }
                });
            };
            let mut priority = Priority::raise(Some(control.handle().clone())).unwrap().unwrap();
            priority.adjust(false, true);
            assert_eq!(nice(), -2 * NICE_STEP);
            for is_busy in [false, false, true] {
                priority.adjust(is_busy, false);
                assert_eq!(nice(), -NICE_STEP);
            }
            priority.adjust(true, true);
            for _ in 0..YIELD_BEAT_COUNT {
                assert_eq!(nice(), 0);
                catch_up(&priority);
                priority.adjust(true, false);
            }
            assert_eq!(nice(), -NICE_STEP);
        });
    }

    #[test]
    fn without_the_capability_the_priority_stays() {
        on_a_thread(|| {
            let (before, mut sets) = (nice(), capabilities(None).unwrap());
            sets.effective.remove(CapabilitySet::SYS_NICE);
            set_capabilities(None, sets).unwrap();
            let error = Priority::raise(None).unwrap_err();
            assert_eq!((error.kind(), nice()), (io::ErrorKind::PermissionDenied, before));
        });
    }

    #[test]
    fn a_policy_that_the_operator_chose_stays() {
        on_a_thread(|| {
            let mut earlier = Priority::raise(None).expect("this test needs root").unwrap();
            let (before, thread) = (nice(), rustix::thread::gettid().to_string());
            let chosen = Command::new("chrt").args(["--batch", "--pid", "0", &thread]).status();
            assert!(chosen.expect("chrt is needed, from Debian's util-linux").success());
            Priority::raise(None).unwrap();
            earlier.adjust(false, true);
            assert_eq!((nice(), has_default_policy()), (before, false));
        });
    }
}
