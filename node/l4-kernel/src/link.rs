//! What is between a program and an interface (`bpf_link`).
//!
//! Invariant: the program is gone from the interface once the link is dropped, unless it is pinned.
#![expect(unsafe_code, reason = "attributes of bpf(2) are marked as such")]

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::bpf::{self, Attributes, Command};

const BPF_XDP: u32 = 37;
const XDP_FLAGS_SKB_MODE: u32 = 1 << 1;
const XDP_FLAGS_DRV_MODE: u32 = 1 << 2;

/// Joins a program and an interface.
#[derive(Debug)]
pub(crate) struct Link(OwnedFd);

#[repr(C)]
struct CreateAttributes {
    program: u32,
    interface: u32,
    place: u32,
    flags: u32,
}

#[repr(C)]
struct UpdateAttributes {
    link: u32,
    program: u32,
    flags: u32,
    old_program: u32,
}

#[repr(C)]
struct DetachAttributes {
    link: u32,
}

#[repr(C)]
struct PathAttributes {
    path: u64,
    object: u32,
    flags: u32,
}

// SAFETY: numbers without padding.
unsafe impl Attributes for CreateAttributes {}
// SAFETY: numbers without padding.
unsafe impl Attributes for UpdateAttributes {}
// SAFETY: a number.
unsafe impl Attributes for DetachAttributes {}
// SAFETY: numbers without padding; `path` is the address of a string that outlives the call, see `at`.
unsafe impl Attributes for PathAttributes {}

impl Link {
    /// Has a program see the packets of an interface, in its driver or in the network stack.
    pub(crate) fn create(
        program: BorrowedFd<'_>,
        interface: u32,
        is_native: bool,
    ) -> io::Result<Self> {
        let flags = if is_native { XDP_FLAGS_DRV_MODE } else { XDP_FLAGS_SKB_MODE };
        let program = number(program);
        let mut attributes = CreateAttributes { program, interface, place: BPF_XDP, flags };
        bpf::open(Command::CreateLink, &mut attributes).map(Self)
    }

    /// Puts another program in the place of the one that is there; no packet is lost.
    pub(crate) fn replace(&self, program: BorrowedFd<'_>) -> io::Result<()> {
        let (link, program) = (number(self.0.as_fd()), number(program));
        let mut attributes = UpdateAttributes { link, program, flags: 0, old_program: 0 };
        bpf::call(Command::UpdateLink, &mut attributes).map(drop)
    }

    /// Takes the program away at once. The kernel ends a link that was pinned only some time after its name is gone.
    pub(crate) fn detach(&self) -> io::Result<()> {
        let mut attributes = DetachAttributes { link: number(self.0.as_fd()) };
        bpf::call(Command::DetachLink, &mut attributes).map(drop)
    }

    /// Has it outlive the process.
    pub(crate) fn pin(&self, path: &Path) -> io::Result<()> {
        let object = number(self.0.as_fd());
        at(path, |path| {
            let mut attributes = PathAttributes { path, object, flags: 0 };
            bpf::call(Command::Pin, &mut attributes).map(drop)
        })
    }

    /// The one that is pinned there.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        at(path, |path| {
            let mut attributes = PathAttributes { path, object: 0, flags: 0 };
            bpf::open(Command::Open, &mut attributes).map(Self)
        })
    }
}

/// Calls `act` with the address of a path as the kernel reads it.
fn at<T>(path: &Path, act: impl FnOnce(u64) -> io::Result<T>) -> io::Result<T> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    act(path.as_ptr() as u64)
}

fn number(descriptor: BorrowedFd<'_>) -> u32 {
    descriptor.as_raw_fd().cast_unsigned()
}
