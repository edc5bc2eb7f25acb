//! Keeps the real-time threads, which send VRRP advertisements, running while the kernel allocates large eBPF maps.
//!
//! A kernel without preemption can spend half a second in one allocation, especially in a VM that touches the memory for the
//! first time. A thread that wakes up on that CPU waits until then, whatever its priority, and another node takes over.

use std::fs;

use rustix::thread::{CpuSet, Pid, gettid, sched_getaffinity, sched_setaffinity};

/// Runs `work` on one CPU, and keeps this process's real-time threads on their other CPUs meanwhile.
pub(crate) fn apart_from_realtime_threads<T>(work: impl FnOnce() -> T) -> T {
    let _moved = separate();
    work()
}

/// A thread that gets its original CPUs back when this is dropped.
struct Moved {
    thread: Pid,
    original: CpuSet,
}

impl Moved {
    /// None if the change fails, for example because it would leave the thread without a CPU.
    fn new(thread: Pid, change: impl FnOnce(&mut CpuSet)) -> Option<Self> {
        let original = sched_getaffinity(Some(thread)).ok()?;
        let mut cpus = original;
        change(&mut cpus);
        sched_setaffinity(Some(thread), &cpus).ok().map(|()| Self { thread, original })
    }
}

impl Drop for Moved {
    fn drop(&mut self) {
        // This fails only if the thread has exited.
        let _exited = sched_setaffinity(Some(self.thread), &self.original);
    }
}

fn separate() -> Option<Vec<Moved>> {
    let (own, allowed) = (gettid(), sched_getaffinity(None).ok()?);
    // Always the last CPU, so that several nodes on one machine do not block all CPUs at once.
    let cpu = (0..CpuSet::MAX_CPU).rfind(|cpu| allowed.is_set(*cpu))?;
    let pinned = Moved::new(own, |cpus| {
        cpus.clear();
        cpus.set(cpu);
    });
    let others = realtime_threads().filter(|thread| *thread != own);
    Some(others.filter_map(|it| Moved::new(it, |cpus| cpus.unset(cpu))).chain(pinned).collect())
}

fn realtime_threads() -> impl Iterator<Item = Pid> {
    fs::read_dir("/proc/self/task").into_iter().flatten().flatten().filter_map(|task| {
        let stat = fs::read_to_string(task.path().join("stat")).ok()?;
        // The thread's name is field 2 and may contain spaces. Field 40 is `rt_priority`.
        let priority = stat.rsplit_once(") ")?.1.split(' ').nth(40 - 3)?;
        let thread = Pid::from_raw(task.file_name().to_str()?.parse().ok()?)?;
        (priority != "0").then_some(thread)
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_realtime_thread_shares_no_cpu_with_the_work_and_gets_its_cpus_back() {
        let (report, reported) = mpsc::sync_channel(1);
        let (_stop, stopped) = mpsc::sync_channel::<()>(1);
        std::thread::spawn(move || {
            report.send(gettid()).unwrap();
            stopped.recv()
        });
        let thread = reported.recv().unwrap();
        let id = thread.as_raw_nonzero().to_string();
        let status = Command::new("chrt").args(["--fifo", "--pid", "1", &id]).status();
        assert!(status.expect("install util-linux").success(), "this test needs root");
        let cpus_of = |thread| -> Vec<_> {
            let cpus = sched_getaffinity(Some(thread)).unwrap();
            (0..CpuSet::MAX_CPU).filter(|cpu| cpus.is_set(*cpu)).collect()
        };
        let both = || [thread, gettid()].map(cpus_of);
        let before = both();

        let during = apart_from_realtime_threads(both);
        let (last, others) = before[0].split_last().unwrap();
        // With one CPU, there is nowhere to move.
        let others = if others.is_empty() { &[*last] } else { others };
        assert_eq!(during, [others.to_vec(), vec![*last]]);
        assert_eq!(both(), before);
    }
}
