//! What the kernel grants to a process like this one.

use std::fs;

use ballast_ha::kernel;

use super::{Check, Verdict};

/// Numbers of capabilities (capabilities(7)), and what it is to lack them.
const WANTED: [(u32, &str, Verdict, &str); 4] = [
    (12, "CAP_NET_ADMIN", Verdict::Failed, "floating addresses cannot be added or removed"),
    (
        13,
        "CAP_NET_RAW",
        Verdict::Failed,
        "VRRP advertisements and failover announcements cannot be sent",
    ),
    (
        39,
        "CAP_BPF",
        Verdict::Warning,
        "connections opened during a planned failover are reset, and the kernel modes are \
         unavailable",
    ),
    (
        38,
        "CAP_PERFMON",
        Verdict::Warning,
        "the kernel may reject the XDP program that the kernel modes need",
    ),
];
/// As the VRRP thread asks for; any will do to find out.
const REALTIME_PRIORITY: i32 = 10;

pub(super) fn check() -> Vec<Check> {
    let mut checks = vec![super::kernel_version::check()];
    checks.extend(capabilities());
    // On a thread of its own: this one goes on as it is.
    let granted = std::thread::spawn(|| kernel::realtime(REALTIME_PRIORITY)).join();
    checks.push(match granted {
        Ok(Ok(())) => Check::ok("real-time priority", "granted"),
        Ok(Err(error)) => Check::warning(
            "real-time priority",
            format!(
                "denied ({error}): other nodes may consider this node down when it is under \
                 heavy load"
            ),
            "grant the service CAP_SYS_NICE, or set LimitRTPRIO=10",
        ),
        Err(_) => Check::warning(
            "real-time priority",
            "the check could not be run",
            "run this command again",
        ),
    });
    checks.push(match kernel::lock_memory() {
        Ok(()) => Check::ok("locked memory", "granted"),
        Err(error) => Check::warning(
            "locked memory",
            format!("denied ({error}): other nodes may consider this node down when it swaps"),
            "grant the service CAP_IPC_LOCK, or set LimitMEMLOCK=infinity",
        ),
    });
    checks
}

fn capabilities() -> Vec<Check> {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let Some(effective) = effective(&status) else {
        let found = "cannot read the capabilities from /proc/self/status";
        return vec![Check::warning("capabilities", found, "mount /proc")];
    };
    let judged = WANTED.iter().map(|(number, name, verdict, without)| {
        if effective & (1 << number) != 0 {
            return Check::ok(*name, "granted to this process");
        }
        let found = format!("not granted to this process: {without}");
        let remedy = format!(
            "run this command with the service's capabilities; set AmbientCapabilities={name} \
             for the service"
        );
        Check { verdict: *verdict, ..Check::failed(*name, found, remedy) }
    });
    judged.collect()
}

/// The effective capabilities of proc(5)'s status, a bit for each.
pub(super) fn effective(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("CapEff:"))?;
    u64::from_str_radix(line.trim(), 16).ok()
}
