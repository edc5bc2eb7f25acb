//! Files in a directory of this node, which may be on a network file system.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use ballast_api::base::blocking::off_runtime;
use ballast_model::{Message, message};

use super::DOWNLOAD_MAX_BYTES;

/// One operation runs per directory, so that a hung mount blocks one thread and not another one for each retry.
static TURNS: Mutex<BTreeMap<PathBuf, Arc<tokio::sync::Mutex<()>>>> = Mutex::new(BTreeMap::new());

pub(super) struct Directory {
    pub(super) path: PathBuf,
    /// Only the default directory is created. Another one may be missing because its file system is not mounted.
    pub(super) is_default: bool,
}

impl Directory {
    pub(super) async fn list(&self, prefix: &str) -> Result<Vec<String>, Message> {
        let (prefix, is_default) = (prefix.to_owned(), self.is_default);
        self.run(move |path| {
            if is_default {
                DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            }
            let mut names = Vec::new();
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                // A link could point to a file that must not be downloaded.
                if entry.file_type().is_ok_and(|it| it.is_file()) {
                    names.extend(
                        entry.file_name().into_string().ok().filter(|it| it.starts_with(&prefix)),
                    );
                }
            }
            Ok(names)
        })
        .await
    }

    /// The file is durable before it gets its name, and the name before older backups are deleted.
    pub(super) async fn write(&self, name: &str, bytes: Vec<u8>) -> Result<(), Message> {
        let target = self.path.join(name);
        self.run(move |path| {
            let mut file = tempfile::NamedTempFile::new_in(path).map_err(|it| it.kind())?;
            file.as_file_mut().write_all(&bytes)?;
            file.as_file().sync_all()?;
            file.persist(target)?;
            File::open(path)?.sync_all()
        })
        .await
    }

    pub(super) async fn read(&self, name: &str) -> Result<Vec<u8>, Message> {
        let file = self.path.join(name);
        self.run(move |_| {
            if fs::metadata(&file)?.len() > DOWNLOAD_MAX_BYTES as u64 {
                return Err(ErrorKind::FileTooLarge.into());
            }
            fs::read(file)
        })
        .await
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), Message> {
        let file = self.path.join(name);
        self.run(move |_| match fs::remove_file(file) {
            // Another node may share the directory.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            other => other,
        })
        .await
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Message> {
        let turn = {
            let mut turns = TURNS.lock().unwrap_or_else(PoisonError::into_inner);
            turns.retain(|_, it| Arc::strong_count(it) > 1);
            Arc::clone(turns.entry(self.path.clone()).or_default())
        };
        let (turn, path) = (turn.lock_owned().await, self.path.clone());
        let result = off_runtime(move || {
            let _turn = turn;
            work(&path)
        });
        result.await.map_err(|cause| {
            let (path, error) = (self.path.display().to_string(), Message::io(&cause));
            match cause.kind() {
                ErrorKind::NotFound
                | ErrorKind::PermissionDenied
                | ErrorKind::ReadOnlyFilesystem => message!(
                    "backup_schedule.directory_closed",
                    "{path}: {error}; it must exist, belong to the user ballast, and be in the \
                     service's ReadWritePaths",
                    path,
                    error
                ),
                _ => message!(
                    "backup_schedule.directory_error",
                    "directory {path}: {error}",
                    path,
                    error
                ),
            }
        })
    }
}
