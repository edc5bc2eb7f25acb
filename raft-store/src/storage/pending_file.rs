//! The file that keeps pending member changes over a restart: `<state>/store/pending-members.json`.
//!
//! Invariant: it is replaced atomically, and synced before a change is acknowledged.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use ballast_model::state::PendingChange;

use super::sled_backend::sync_directory;
use super::{STORE_DIR, StorageError};

const FILE: &str = "pending-members.json";

/// The stored changes. A file that can't be read is logged and skipped: it must not keep the node from serving. Blocks.
pub(crate) fn read(state_dir: &Path) -> Vec<PendingChange> {
    let path = state_dir.join(STORE_DIR).join(FILE);
    match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
        Ok(changes) => changes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => {
            let file = path.display().to_string();
            tracing::error!(
                file,
                %error,
                "cannot read pending member changes; check the member states"
            );
            Vec::new()
        }
    }
}

/// Stores `changes` instead of those that were stored. Blocks.
pub(crate) fn write(state_dir: &Path, changes: &[PendingChange]) -> Result<(), StorageError> {
    let directory = state_dir.join(STORE_DIR);
    let path = directory.join(FILE);
    let replace = || {
        if changes.is_empty() {
            // Needs no free space.
            return if path.exists() { fs::remove_file(&path) } else { Ok(()) };
        }
        let unfinished = path.with_extension("unfinished");
        let mut file = File::create(&unfinished)?;
        file.write_all(&serde_json::to_vec(changes)?)?;
        file.sync_all()?;
        fs::rename(&unfinished, &path)
    };
    replace().map_err(|e| StorageError::io(format!("write {}", path.display()), e))?;
    sync_directory(&directory)
}
