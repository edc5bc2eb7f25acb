//! What the kernel has counted for a process, all its threads together.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

/// Counters of a process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// Time on a CPU, in µs, to the kernel's tick (10 ms); threads that have ended included, which the
    /// finer counters of the single threads are not.
    pub(crate) cpu_us: f64,
    /// The part of that which was spent in the kernel.
    pub(crate) kernel_us: f64,
    /// Voluntary and involuntary.
    pub(crate) context_switches: u64,
    /// Resident memory, in bytes.
    pub(crate) rss_bytes: u64,
    /// The part of that which is not shared with other processes of the same program.
    pub(crate) anonymous_bytes: u64,
}

impl Usage {
    /// The counters of process `pid` now.
    pub(crate) fn of(pid: u32) -> Result<Self> {
        let process = PathBuf::from(format!("/proc/{pid}"));
        let stat = fs::read_to_string(process.join("stat")).context("the process has ended")?;
        let (user_us, kernel_us) = cpu_us(&stat).context("/proc/PID/stat")?;
        let mut usage = Self { cpu_us: user_us + kernel_us, kernel_us, ..Self::default() };
        for task in fs::read_dir(process.join("task"))?.flatten() {
            // A thread may end between the listing and the reading.
            let status = fs::read_to_string(task.path().join("status")).unwrap_or_default();
            usage.context_switches += field(&status, "voluntary_ctxt_switches:")
                + field(&status, "nonvoluntary_ctxt_switches:");
        }
        let status = fs::read_to_string(process.join("status"))?;
        usage.rss_bytes = field(&status, "VmRSS:") * 1_024;
        usage.anonymous_bytes = field(&status, "RssAnon:") * 1_024;
        Ok(usage)
    }

    /// What was added since `before`.
    pub(crate) fn since(self, before: Self) -> Self {
        Self {
            cpu_us: self.cpu_us - before.cpu_us,
            kernel_us: self.kernel_us - before.kernel_us,
            context_switches: self.context_switches.saturating_sub(before.context_switches),
            rss_bytes: self.rss_bytes,
            anonymous_bytes: self.anonymous_bytes,
        }
    }
}

/// How long each thread of a process has run, in ns, by the thread's id.
pub(crate) struct ThreadTimes(HashMap<OsString, u64>);

impl ThreadTimes {
    pub(crate) fn of(pid: u32) -> Result<Self> {
        let tasks = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
        let times = tasks.filter_map(|task| {
            // A thread may end between the listing and the reading.
            let counted = fs::read_to_string(task.path().join("schedstat")).ok()?;
            Some((task.file_name(), counted.split(' ').next()?.parse().ok()?))
        });
        Ok(Self(times.collect()))
    }

    /// What the threads have run since `before`, in µs. One that has ended meanwhile counts as idle.
    pub(crate) fn us_since(&self, before: &Self) -> f64 {
        let earlier = |thread| before.0.get(thread).copied().unwrap_or(0);
        let ran = self.0.iter().map(|(thread, ns)| ns.saturating_sub(earlier(thread)));
        ran.sum::<u64>() as f64 / 1e3
    }
}

/// A child of the process `parent`.
pub(crate) fn child_of(parent: u32) -> Option<u32> {
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        (field(&status, "PPid:") == u64::from(parent)).then_some(pid)
    })
}

/// For how long a CPU has had nothing to do, or was not there because others on the host had it, in µs.
pub(crate) fn idle_us(cpu: usize) -> Result<f64> {
    let stat = fs::read_to_string("/proc/stat")?;
    idle_ticks(&stat, cpu).map(us).with_context(|| format!("no CPU {cpu} in /proc/stat"))
}

/// For how long all CPUs together have had nothing to run, in µs. Unlike [`idle_us`], this excludes stolen time.
pub(crate) fn unused_us() -> Result<f64> {
    let uptime = fs::read_to_string("/proc/uptime")?;
    let seconds = uptime.split_whitespace().nth(1).context("/proc/uptime has no idle time")?;
    Ok(seconds.parse::<f64>()? * 1e6)
}

/// Fields 4, 5 and 8: idle, iowait and steal (proc(5)).
fn idle_ticks(stat: &str, cpu: usize) -> Option<f64> {
    let line = stat.lines().find_map(|line| line.strip_prefix(&format!("cpu{cpu} ")))?;
    let ticks: Vec<f64> = line.split(' ').filter_map(|field| field.parse().ok()).collect();
    Some(ticks.get(3)? + ticks.get(4)? + ticks.get(7)?)
}

fn us(ticks: f64) -> f64 {
    ticks / rustix::param::clock_ticks_per_second() as f64 * 1e6
}

/// utime and stime: fields 14 and 15, counted after the name, which may hold spaces (proc(5)).
fn cpu_us(stat: &str) -> Option<(f64, f64)> {
    let (_, fields) = stat.rsplit_once(") ")?;
    let mut ticks = fields.split(' ').skip(11).map(str::parse::<f64>);
    Some((us(ticks.next()?.ok()?), us(ticks.next()?.ok()?)))
}

fn field(status: &str, name: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|rest| rest.split_whitespace().next()).and_then(|n| n.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_has_ended_takes_nothing_from_the_others() {
        let before = ThreadTimes([("1".into(), 1000), ("2".into(), 9_000_000)].into());
        let after = ThreadTimes([("1".into(), 3000), ("3".into(), 1000)].into());

        assert_eq!(after.us_since(&before).to_string(), "3");
    }

    #[test]
    fn this_process_is_resident() {
        let usage = Usage::of(std::process::id()).unwrap();
        assert!(usage.rss_bytes > 100_000, "{usage:?}");
    }

    #[test]
    fn a_cpu_is_idle_whenever_it_does_nothing_of_ours() {
        let stat =
            "cpu  9 9 9 9 9 9 9 9 9 9\ncpu0 1 2 3 40 5 6 7 8 0 0\ncpu1 0 0 0 7 0 0 0 0 0 0\n";
        assert_eq!([0, 1, 2].map(|cpu| idle_ticks(stat, cpu)), [Some(53.0), Some(7.0), None]);
    }

    #[test]
    fn time_is_found_after_an_odd_name() {
        let stat = "7 (a b) c) S 1 7 7 0 -1 4194560 100 0 0 0 150 50 0 0 20 0 1 0 9 1 1";
        let ticks = rustix::param::clock_ticks_per_second() as f64;
        assert_eq!(cpu_us(stat), Some((150.0 / ticks * 1e6, 50.0 / ticks * 1e6)));
    }
}
