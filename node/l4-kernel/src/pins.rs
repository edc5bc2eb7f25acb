//! Where program and maps outlive the process: a directory on a BPF file system (bpffs).
//!
//! ```text
//! PIN_DIR/v1/NAME    maps of that version of their layout
//! PIN_DIR/native_7   what joins the program and interface 7, named by its [`Hook`]
//! ```
//! Invariant: one process at a time has it; the next one waits.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use ballast_l4_packet::layout::VERSION;
use rustix::fs::{FlockOperation, flock, statfs};
use rustix::mount::{MountFlags, mount};

/// What statfs(2) says of a BPF file system.
pub(crate) const BPF_FS_MAGIC: u64 = 0xcafe_4a11;

/// Where the program runs at an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hook {
    /// In its driver.
    Native,
    /// In the network stack.
    Generic,
    /// There too, but only because it does so at another interface.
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

/// The directory, for as long as this process has it.
#[derive(Debug)]
pub(crate) struct Pins {
    directory: PathBuf,
    _lock: File,
}

/// Why there is none.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NoPins {
    /// Another process has it.
    Taken,
    /// Why things can't be pinned there, in a sentence.
    Impossible(String),
}

/// Whether a directory is there, on a BPF file system.
pub(crate) fn is_there(directory: &Path) -> bool {
    statfs(directory).is_ok_and(|found| found.f_type as u64 == BPF_FS_MAGIC)
}

/// Whether a native program is pinned there. Removing it would reset the NIC.
pub(crate) fn has_native(directory: &Path) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with(Hook::Native.prefix()))
}

impl Pins {
    /// Takes the directory, which is made where it is missing.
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

    /// Where maps of this version are.
    pub(crate) fn maps(&self) -> PathBuf {
        self.directory.join(format!("v{VERSION}"))
    }

    /// Where the link of an interface is, by how the program runs there.
    pub(crate) fn link(&self, interface: u32, hook: Hook) -> PathBuf {
        // Names of interfaces have dots, which the file system keeps for itself.
        self.directory.join(format!("{}{interface}", hook.prefix()))
    }

    /// The interfaces that have a link, and where the program runs at each.
    pub(crate) fn linked(&self) -> Vec<(u32, Hook)> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let linked = entries.filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            let number = |hook: Hook| name.strip_prefix(hook.prefix())?.parse().ok();
            Hook::ALL.into_iter().find_map(|hook| Some((number(hook)?, hook)))
        });
        linked.collect()
    }

    /// Removes maps: those of other versions, or all.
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
