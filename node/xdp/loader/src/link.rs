//! BPF links (`bpf_link`), which attach an XDP program to an interface.
//!
//! Invariant: dropping a link detaches its program, unless the link is pinned.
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

/// A BPF link between a program and an interface.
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

// SAFETY: the type consists of integers without padding.
unsafe impl Attributes for CreateAttributes {}
// SAFETY: the type consists of integers without padding.
unsafe impl Attributes for UpdateAttributes {}
// SAFETY: the type is a single integer.
unsafe impl Attributes for DetachAttributes {}
// SAFETY: the type consists of integers without padding. `path` points to a string that outlives the call, see `at`.
unsafe impl Attributes for PathAttributes {}

impl Link {
    /// Attaches a program to an interface, as native or generic XDP.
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

    /// Atomically replaces the attached program, without packet loss.
    pub(crate) fn replace(&self, program: BorrowedFd<'_>) -> io::Result<()> {
        let (link, program) = (number(self.0.as_fd()), number(program));
        let mut attributes = UpdateAttributes { link, program, flags: 0, old_program: 0 };
        bpf::call(Command::UpdateLink, &mut attributes).map(drop)
    }

    /// Detaches the program immediately. The kernel releases a pinned link only some time after it is unpinned.
    pub(crate) fn detach(&self) -> io::Result<()> {
        let mut attributes = DetachAttributes { link: number(self.0.as_fd()) };
        bpf::call(Command::DetachLink, &mut attributes).map(drop)
    }

    /// Pins the link, so that it outlives the process.
    pub(crate) fn pin(&self, path: &Path) -> io::Result<()> {
        let object = number(self.0.as_fd());
        at(path, |path| {
            let mut attributes = PathAttributes { path, object, flags: 0 };
            bpf::call(Command::Pin, &mut attributes).map(drop)
        })
    }

    /// Opens a pinned link.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        at(path, |path| {
            let mut attributes = PathAttributes { path, object: 0, flags: 0 };
            bpf::open(Command::Open, &mut attributes).map(Self)
        })
    }
}

/// Calls `act` with the address of the path as a NUL-terminated string.
fn at<T>(path: &Path, act: impl FnOnce(u64) -> io::Result<T>) -> io::Result<T> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    act(path.as_ptr() as u64)
}

fn number(descriptor: BorrowedFd<'_>) -> u32 {
    descriptor.as_raw_fd().cast_unsigned()
}
