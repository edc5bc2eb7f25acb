//! What the machine has for traffic: processors and file descriptors.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Most client connections at once on a node, all virtual servers together, where the limit on file
/// descriptors allows it: each may need two, and some are kept for everything else.
const CONNECTION_MAX_COUNT: u64 = 1_000_000;
const DESCRIPTOR_RESERVE_COUNT: u64 = 256;

/// The CPUs that this process may use.
pub fn usable_cpus() -> Vec<usize> {
    let Ok(set) = rustix::thread::sched_getaffinity(None) else { return Vec::new() };
    (0..rustix::thread::CpuSet::MAX_CPU).filter(|cpu| set.is_set(*cpu)).collect()
}

/// How many client connections may be open at once.
pub fn connection_max_count() -> usize {
    let descriptors = raise_descriptor_limit().unwrap_or(u64::MAX);
    let connections = descriptors.saturating_sub(DESCRIPTOR_RESERVE_COUNT) / 2;
    usize::try_from(connections.clamp(64, CONNECTION_MAX_COUNT)).unwrap_or(usize::MAX)
}

/// Raises the limit on file descriptors as far as we may; what it is then. It is low by default for
/// the sake of programs that use `select(2)`.
fn raise_descriptor_limit() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, ..limit };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => raised.current,
        Err(error) => {
            tracing::warn!(%error, "cannot raise the file descriptor limit");
            limit.current
        }
    }
}

/// The allocator asks for huge pages, and each one that is touched is resident as a whole. That would double the memory
/// of an idle process.
pub fn disable_huge_pages(program: &str) {
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        eprintln!(
            "{program}: cannot disable transparent huge pages, so memory usage may be higher: {error}"
        );
    }
}
