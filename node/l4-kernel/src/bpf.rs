//! bpf(2), where `aya` has no call for it.
//!
//! Invariant: whatever attributes point to is alive while the call lasts, and as large as the kernel takes it to be.
#![expect(unsafe_code, reason = "the kernel is called directly")]

use std::io;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};

/// What the kernel is asked for (`enum bpf_cmd`, linux/bpf.h).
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

/// Attributes of a command: a part of `union bpf_attr` that begins as it does; the kernel takes the rest for zeros.
///
/// # Safety
/// `repr(C)` without padding, and addresses in it are of live memory that is as large as the command needs.
pub(crate) unsafe trait Attributes {}

/// Carries a command out; what the kernel answers.
pub(crate) fn call<T: Attributes>(command: Command, attributes: &mut T) -> io::Result<i64> {
    let (attributes, size_bytes) = (&raw mut *attributes, size_of::<T>());
    // SAFETY: the pointer is to live attributes of the size that is given; `Attributes` promises the rest.
    let result = unsafe { libc::syscall(libc::SYS_bpf, command as i64, attributes, size_bytes) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// The same for commands that are answered by a descriptor.
pub(crate) fn open<T: Attributes>(command: Command, attributes: &mut T) -> io::Result<OwnedFd> {
    let descriptor = RawFd::try_from(call(command, attributes)?).map_err(io::Error::other)?;
    // SAFETY: the kernel has just opened it for us.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
}
