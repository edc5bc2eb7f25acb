//! Returns unused locked memory to the kernel.
//!
//! The allocator releases memory with madvise(2), which the kernel refuses for locked pages. A node would therefore
//! keep the memory of its largest configuration forever. Linux 5.18 added `MADV_DONTNEED_LOCKED` for such pages.
#![expect(
    unsafe_code,
    reason = "the allocator, which is written in C, calls this instead of the C library"
)]

use libc::{
    EINVAL, MADV_DONTNEED, MADV_DONTNEED_LOCKED, SYS_madvise, c_int, c_long, c_void, size_t,
};

/// A replacement for madvise(2) that also releases locked pages.
///
/// # Safety
/// The same requirements as for the C library's `madvise`.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn madvise(
    address: *mut c_void,
    length: size_t,
    advice: c_int,
) -> c_int {
    // SAFETY: the caller upholds the contract of madvise(2), and the call has the effect that it requested.
    let call = |advice: c_int| unsafe { libc::syscall(SYS_madvise, address, length, advice) };
    let is_refused = |answer: c_long| answer != 0 && errno() == EINVAL;
    let answer = call(advice);
    let answer = match advice {
        MADV_DONTNEED if is_refused(answer) => call(MADV_DONTNEED_LOCKED),
        _ => answer,
    };
    c_int::try_from(answer).unwrap_or(-1)
}

fn errno() -> c_int {
    std::io::Error::last_os_error().raw_os_error().unwrap_or(0)
}
