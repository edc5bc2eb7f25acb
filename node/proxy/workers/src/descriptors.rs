//! Reserves file descriptors for the store, the API and health checks, so that traffic cannot use them all. Otherwise a
//! node could neither accept changes nor report the problem.

use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::LazyLock;

use rustix::process::{Resource, getrlimit};

/// The reserve is `RESERVED_MAX_COUNT` descriptors, or the limit divided by `RESERVED_SHARE` if that is less.
const RESERVED_MAX_COUNT: u64 = 512;
const RESERVED_SHARE: u64 = 8;

/// The lowest descriptor number that traffic may not use.
static END: LazyLock<RawFd> = LazyLock::new(|| {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let end = limit - (limit / RESERVED_SHARE).min(RESERVED_MAX_COUNT);
    RawFd::try_from(end).unwrap_or(RawFd::MAX)
});

/// Returns `opened`, a descriptor for traffic, unless it is part of the reserve.
///
/// # Errors
/// `EMFILE` if too few descriptors would remain. `opened` is closed.
pub fn within_limit<T: AsFd>(opened: T) -> io::Result<T> {
    // The kernel assigns the lowest free number, so the number shows how many descriptors are in use.
    if opened.as_fd().as_raw_fd() < *END {
        return Ok(opened);
    }
    Err(rustix::io::Errno::MFILE.into())
}

/// The most listeners that a node opens. Each has a socket for every worker, and an eighth of the descriptors is left
/// for connections.
pub fn listener_max_count(worker_count: usize) -> usize {
    usize::try_from(*END).unwrap_or(0) / 8 * 7 / worker_count.max(1)
}
