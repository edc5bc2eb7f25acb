//! Direct bpf(2) calls, for commands that `aya` does not expose.
//!
//! Invariant: all memory that the attributes point to stays valid during the call, and has the size that the kernel
//! expects.
#![expect(unsafe_code, reason = "the kernel is called directly")]

use std::io;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};

/// A bpf(2) command (`enum bpf_cmd` in linux/bpf.h).
#[derive(Clone, Copy, Debug)]
#[repr(i64)]
pub(crate) enum Command {
    Lookup = 1,
    Update = 2,
    Delete = 3,
    Pin = 6,
    Open = 7,
    LookupAndDelete = 21,
    LookupBatch = 24,
    UpdateBatch = 26,
    DeleteBatch = 27,
    CreateLink = 28,
    UpdateLink = 29,
    DetachLink = 34,
}

/// The attributes of a command: a prefix of `union bpf_attr`. The kernel treats the remaining fields as zero.
///
/// # Safety
/// The type must be `repr(C)` without padding. Its pointers must refer to valid memory of the size that the command
/// needs.
pub(crate) unsafe trait Attributes {}

/// Runs a command, and returns the result of the system call.
pub(crate) fn call<T: Attributes>(command: Command, attributes: &mut T) -> io::Result<i64> {
    let (attributes, size_bytes) = (&raw mut *attributes, size_of::<T>());
    // SAFETY: the pointer refers to valid attributes of the given size, and `Attributes` guarantees the rest.
    let result = unsafe { libc::syscall(libc::SYS_bpf, command as i64, attributes, size_bytes) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Runs a command that returns a file descriptor.
pub(crate) fn open<T: Attributes>(command: Command, attributes: &mut T) -> io::Result<OwnedFd> {
    let descriptor = RawFd::try_from(call(command, attributes)?).map_err(io::Error::other)?;
    // SAFETY: the kernel has just created this descriptor, so nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
}
