//! Blocks signals in the threads that load eBPF programs, because a signal interrupts the verifier.
//!
//! Invariant: the process still receives signals on its other threads.
#![expect(unsafe_code, reason = "only the C library blocks signals for one thread")]

use std::mem::MaybeUninit;
use std::ptr;

/// Blocks all signals in the calling thread, so that other threads receive those sent to the process.
pub(crate) fn block_all() {
    let mut all = MaybeUninit::uninit();
    // SAFETY: the set is initialized before it is read, and a null pointer for the old mask is allowed.
    unsafe {
        libc::sigfillset(all.as_mut_ptr());
        libc::pthread_sigmask(libc::SIG_BLOCK, all.as_ptr(), ptr::null_mut());
    }
}
