//! Reading a store that can't be opened in place, because its disk is full or it is damaged.
//!
//! sled writes when it opens, so it is given a copy.
//!
//! Invariant: the original database is not changed, and nothing that is written to a copy is acknowledged to anybody.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::sled_backend::{SledBackend, create_private_dir};
use super::{Opened, SEQUENCE_FILE, SNAPSHOTS_DIR, STORE_DIR, StorageError};
use crate::keys::random_id;

/// The free space that opening a store needs.
const OPEN_BYTES: usize = 1024 * 1024;

/// A private directory that is removed when this is dropped.
pub(crate) struct Scratch(PathBuf);

impl Scratch {
    /// Creates the directory, empty.
    pub(crate) fn create(path: PathBuf) -> Result<Self, StorageError> {
        if path.exists() {
            fs::remove_dir_all(&path)
                .map_err(|e| StorageError::io(format!("remove {}", path.display()), e))?;
        }
        create_private_dir(&path)?;
        Ok(Self(path))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "cannot remove a temporary directory");
        }
    }
}

/// Copies the regular files of one directory into another, which is created. A missing source has none. Blocks.
pub(crate) fn copy_files(from: &Path, to: &Path) -> Result<(), StorageError> {
    create_private_dir(to)?;
    if !from.exists() {
        return Ok(());
    }
    let copy = || {
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                let copy = to.join(entry.file_name());
                fs::copy(entry.path(), &copy)?;
                File::open(copy)?.sync_all()?;
            }
        }
        File::open(to)?.sync_all()
    };
    copy().map_err(|e| StorageError::io(format!("copy {} to {}", from.display(), to.display()), e))
}

/// Fails where the file system has no space to open the store: sled could mistake a failed write for damage. Blocks.
pub(crate) fn check_space(state_dir: &Path) -> Result<(), StorageError> {
    let free_bytes =
        rustix::fs::statvfs(state_dir).map(|it| it.f_bavail.saturating_mul(it.f_frsize));
    if free_bytes.is_ok_and(|free_bytes| free_bytes >= 4 * OPEN_BYTES as u64) {
        return Ok(());
    }
    // Root may use reserved blocks, so only a write shows it.
    let path = state_dir.join("space-probe");
    let written = File::create(&path).and_then(|mut file| {
        file.write_all(&vec![7; OPEN_BYTES])?;
        file.sync_all()
    });
    let removed = fs::remove_file(&path);
    written
        .and(removed)
        .map_err(|e| StorageError::io(format!("write to {}", state_dir.display()), e))
}

/// Why the disk takes no writes, if that is what `error` means.
pub(crate) fn why_unwritable(error: &StorageError) -> Option<String> {
    use io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    let StorageError::Io { what, source } = error else { return None };
    matches!(source.kind(), QuotaExceeded | ReadOnlyFilesystem | StorageFull)
        .then(|| format!("cannot {what}: {source}"))
}

/// Opens a copy of the database in shared memory or the temporary directory, with the original snapshots. Blocks.
pub(crate) fn open_copy(state_dir: &Path) -> Result<(Opened, Scratch), StorageError> {
    let open = |parent: &Path| {
        let scratch = Scratch::create(parent.join(format!("ballast-{}", random_id())))?;
        let (store, sequence) = (state_dir.join(STORE_DIR), scratch.path().join(SEQUENCE_FILE));
        let database = scratch.path().join(STORE_DIR);
        copy_files(&store, &database)?;
        fs::copy(state_dir.join(SEQUENCE_FILE), &sequence)
            .map_err(|e| StorageError::io("copy the flush sequence", e))?;
        let backend = Arc::new(SledBackend::open(&database)?);
        Ok((super::open_with(backend, &sequence, store.join(SNAPSHOTS_DIR))?, scratch))
    };
    open(Path::new("/dev/shm")).or_else(|_: StorageError| open(&std::env::temp_dir()))
}
