//! Gives a worker precedence over the threads that share its CPU, such as those that apply a change or render metrics.
//!
//! At equal priority, a request waits until such a thread has used its time slice, which takes milliseconds. With a
//! higher weight and a short slice, a waking worker preempts it. It is not real-time scheduling: next to a saturated
//! worker, a thread still gets a tenth of the CPU.
//!
//! Invariant: a scheduling policy that the operator chose is not changed, and threads that a worker starts do not
//! inherit a negative nice value.
#![expect(unsafe_code, reason = "rustix has no sched_setattr")]

use std::io;

/// How far a worker's nice value is below that of the process.
const NICE_STEP: i32 = 10;
/// The shortest slice that the kernel accepts, in ns. Linux ignores it before 6.12.
const SLICE_NS: u64 = 100_000;

/// Raises the priority of the calling thread.
///
/// # Errors
/// The process lacks `CAP_SYS_NICE`. The thread then gets only the short slice.
pub(crate) fn prefer_this_thread() -> io::Result<()> {
    // SAFETY: no memory is passed; 0 means the calling thread.
    if unsafe { libc::sched_getscheduler(0) } != libc::SCHED_OTHER {
        return Ok(());
    }
    let nice = rustix::process::getpriority_process(None)?;
    set(nice - NICE_STEP).or_else(|error| set(nice).and(Err(error)))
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
            prefer_this_thread().expect("this test needs root");
            assert_eq!(nice(), -NICE_STEP);
            on_a_thread(|| assert_eq!(nice(), 0));
        });
    }

    #[test]
    fn without_the_capability_the_priority_stays() {
        on_a_thread(|| {
            let (before, mut sets) = (nice(), capabilities(None).unwrap());
            sets.effective.remove(CapabilitySet::SYS_NICE);
            set_capabilities(None, sets).unwrap();
            let error = prefer_this_thread().unwrap_err();
            assert_eq!((error.kind(), nice()), (io::ErrorKind::PermissionDenied, before));
        });
    }

    #[test]
    fn a_policy_that_the_operator_chose_stays() {
        on_a_thread(|| {
            let (before, thread) = (nice(), rustix::thread::gettid().to_string());
            let chosen = Command::new("chrt").args(["--batch", "--pid", "0", &thread]).status();
            assert!(chosen.expect("chrt is needed, from Debian's util-linux").success());
            prefer_this_thread().unwrap();
            assert_eq!(nice(), before);
        });
    }
}
