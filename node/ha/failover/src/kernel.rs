//! What the kernel does for us: devices, addresses, raw sockets, scheduling.
//!
//! Invariant: only addresses that the caller names are ever changed.

use std::io;

use ballast_vrrp::Time;
use rustix::mm::MlockAllFlags;
use rustix::process::{Resource, getrlimit};
use rustix::thread::{CapabilitySet, capabilities};
use rustix::time::{ClockId, clock_gettime};

mod arp_suppressor;
mod classifier;
mod echo;
mod frame;
mod half_open;
mod madvise;
mod neighbour;
mod probe;
mod raw;
mod relay;
mod settings;
mod socket;
mod syn_tap;

pub use arp_suppressor::ArpSuppressor;
pub use ballast_netlink::{Device, DeviceAddress, Macvlan, Monitor, Netlink};
pub use echo::{Echo, echo};
pub use frame::multicast_frame;
pub use half_open::accepts_syn;
pub use neighbour::NeighbourSocket;
pub use probe::multicast_passes;
pub use relay::{Ends, Relay};
pub use settings::Setting;
pub use socket::{Datagram, FrameSocket, VrrpSocket};
pub use syn_tap::{Syn, SynTap};

/// Time since some moment before the process started, which goes on while the machine's clock is set.
pub fn monotonic() -> Time {
    let now = clock_gettime(ClockId::Monotonic);
    let seconds = u64::try_from(now.tv_sec).unwrap_or(0);
    let micros = u64::try_from(now.tv_nsec / 1_000).unwrap_or(0);
    Time(seconds * 1_000_000 + micros)
}

/// Gives the calling thread real-time priority (`SCHED_FIFO`); processes that it starts don't have it. If the operator
/// runs the whole process with real-time priority, the thread's is that much higher, or at least equal.
///
/// # Errors
/// Without `CAP_SYS_NICE`, or where the limit on real-time priority is below `priority`.
pub fn realtime(priority: i32) -> io::Result<()> {
    let others = raw::process_priority();
    raw::schedule_fifo(others + priority).or_else(|_| raw::schedule_fifo(priority.max(others)))
}

/// Keeps pages that are used from then on from being paged out, those of later allocations too.
///
/// # Errors
/// Without `CAP_IPC_LOCK`, or beyond the limit on locked memory.
pub fn lock_memory() -> io::Result<()> {
    // On fault: pages that nobody touches are not brought in, so that the process stays small.
    let present = MlockAllFlags::CURRENT | MlockAllFlags::ONFAULT;
    // Beyond a limit the kernel would refuse the process memory altogether (mlock(2)).
    let is_unlimited = getrlimit(Resource::Memlock).current.is_none()
        || capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::IPC_LOCK));
    if is_unlimited && rustix::mm::mlockall(present | MlockAllFlags::FUTURE).is_ok() {
        return Ok(());
    }
    rustix::mm::mlockall(present)?;
    Ok(())
}
