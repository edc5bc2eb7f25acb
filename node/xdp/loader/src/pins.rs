//! The directory on a BPF file system (bpffs) in which links and maps are pinned, so that they outlive the process.
//!
//! ```text
//! PIN_DIR/v1/NAME    the maps of that layout version
//! PIN_DIR/native_7   the BPF link of interface 7, prefixed with its [`Hook`]
//! ```
//! Invariant: only one process at a time holds the directory's lock. The next process waits for it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use ballast_l4_packet::layout::VERSION;
use rustix::fs::{FlockOperation, flock, statfs};
use rustix::mount::{MountFlags, mount};

/// The type that statfs(2) reports for a BPF file system.
pub(crate) const BPF_FS_MAGIC: u64 = 0xcafe_4a11;

/// The XDP mode on an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hook {
    /// Native XDP, in the driver.
    Native,
    /// Generic XDP, in the network stack.
    Generic,
    /// Generic XDP, but only because another interface uses it.
    Following,
}

impl Hook {
    const ALL: [Self; 3] = [Self::Native, Self::Generic, Self::Following];

    fn prefix(self) -> &'static str {
        match self {
            Self::Native => "native_",
            Self::Generic => "generic_",
            Self::Following => "following_",
        }
    }
}

/// The pin directory, locked by this process.
#[derive(Debug)]
pub(crate) struct Pins {
    directory: PathBuf,
    _lock: File,
}

/// Why the pin directory cannot be used.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NoPins {
    /// Another process holds the lock.
    Taken,
    /// Pinning is not possible there. Holds the error message.
    Impossible(String),
}

/// Whether a directory exists and is on a BPF file system.
pub(crate) fn is_there(directory: &Path) -> bool {
    statfs(directory).is_ok_and(|found| found.f_type as u64 == BPF_FS_MAGIC)
}

/// Whether a native program is pinned there. Removing it would reset the NIC.
pub(crate) fn has_native(directory: &Path) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with(Hook::Native.prefix()))
}

impl Pins {
    /// Locks the directory, and creates it first if it is missing.
    pub(crate) fn open(directory: &Path) -> Result<Self, NoPins> {
        let impossible = |what: &str, error: &io::Error| {
            NoPins::Impossible(format!("{}: {what}: {error}", directory.display()))
        };
        fs::create_dir_all(directory)
            .map_err(|error| impossible("cannot create the directory", &error))?;
        if !is_there(directory) {
            mount("bpf", directory, "bpf", MountFlags::NOSUID | MountFlags::NODEV, None).map_err(
                |error| {
                    impossible("not on a BPF file system, and mounting one failed", &error.into())
                },
            )?;
        }
        let lock = File::open(directory)
            .map_err(|error| impossible("cannot open the directory", &error))?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(rustix::io::Errno::WOULDBLOCK) => return Err(NoPins::Taken),
            Err(error) => return Err(impossible("cannot lock the directory", &error.into())),
        }
        let pins = Self { directory: directory.to_owned(), _lock: lock };
        fs::create_dir_all(pins.maps())
            .map_err(|error| impossible("cannot write to the directory", &error))?;
        Ok(pins)
    }

    /// The directory for the maps of this layout version.
    pub(crate) fn maps(&self) -> PathBuf {
        self.directory.join(format!("v{VERSION}"))
    }

    /// The path of an interface's link in this XDP mode.
    pub(crate) fn link(&self, interface: u32, hook: Hook) -> PathBuf {
        // Use the index, because interface names may contain dots, which bpffs reserves.
        self.directory.join(format!("{}{interface}", hook.prefix()))
    }

    /// The interfaces that have a pinned link, each with its XDP mode.
    pub(crate) fn linked(&self) -> Vec<(u32, Hook)> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let linked = entries.filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            let number = |hook: Hook| name.strip_prefix(hook.prefix())?.parse().ok();
            Hook::ALL.into_iter().find_map(|hook| Some((number(hook)?, hook)))
        });
        linked.collect()
    }

    /// Unpins the maps of other layout versions, and with `of_this_version` also those of this one.
    pub(crate) fn remove_maps(&self, of_this_version: bool) {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let is_stale = |path: &PathBuf| path.is_dir() && (of_this_version || *path != self.maps());
        for path in entries.map(|entry| entry.path()).filter(is_stale) {
            if let Err(error) = fs::remove_dir_all(&path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove stale pinned eBPF maps");
            }
        }
    }
}
