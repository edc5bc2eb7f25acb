//! Files in a directory of this node, which may be on a network file system.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use ballast_api::base::blocking::off_runtime;
use ballast_model::{Message, message};

use super::DOWNLOAD_MAX_BYTES;
use crate::turns::Turns;

/// One operation runs per directory, so that a hung mount blocks one thread and not another one for each retry.
static TURNS: Turns<PathBuf> = Turns::new();

pub(super) struct Directory {
    pub(super) path: PathBuf,
    /// Only the default directory is created. Another one may be missing because its file system is not mounted.
    pub(super) is_default: bool,
}

impl Directory {
    /// Writing to systemd's `PrivateTmp` succeeds, but its files are deleted when the service stops.
    pub(super) fn check_persistent(&self) -> Result<(), Message> {
        if !is_private_tmp(
            &self.path,
            &fs::read_to_string("/proc/self/mountinfo").unwrap_or_default(),
        ) {
            return Ok(());
        }
        Err(message!(
            "backup_schedule.directory_temporary",
            "{path} is in the service's private temporary directory, which is emptied at every restart; choose another \
             directory",
            path = self.path.display().to_string()
        ))
    }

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

    pub(super) async fn write(&self, name: &str, bytes: Vec<u8>) -> Result<(), Message> {
        let name = name.to_owned();
        self.run(move |path| write_durably(path, &name, &bytes)).await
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
        let (turn, path) = (TURNS.take(self.path.clone()).await, self.path.clone());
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
                    "{path}: {error}; it must be outside /home, belong to the user ballast, be in the service's \
                     ReadWritePaths, and exist when the service starts",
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

/// In `mountinfo`, the fourth field is the mounted directory and the fifth its mount point. Later mounts hide earlier ones.
fn is_private_tmp(path: &Path, mountinfo: &str) -> bool {
    let mounts = mountinfo.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(3);
        Some((fields.next()?, fields.next()?))
    });
    let mount = mounts.filter(|(_, at)| path.starts_with(at)).max_by_key(|(_, at)| at.len());
    mount.is_some_and(|(source, _)| source.contains("/systemd-private-"))
}

/// Writes a backup file. The content is durable before the file gets its name, and the name before this returns.
///
/// # Errors
/// Fails if the directory is missing, full or not writable.
pub fn write_durably(directory: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(directory).map_err(|it| it.kind())?;
    file.as_file_mut().write_all(bytes)?;
    file.as_file().sync_all()?;
    file.persist(directory.join(name))?;
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_directory_on_the_private_tmp_mount_is_temporary() {
        let mountinfo = "20 1 8:1 / / ro - ext4 /dev/sda1 rw\n\
            21 20 8:1 /var/tmp/systemd-private-1f-ballast.service-x/tmp /var/tmp rw - ext4 /dev/sda1 rw\n\
            22 21 0:50 / /var/tmp/nfs rw - nfs4 nas:/backups rw\n";
        let paths = ["/var/tmp", "/var/tmp/lb", "/var/tmp/nfs/lb", "/var/tmp2", "/srv/backups"];
        let found = paths.map(|it| is_private_tmp(Path::new(it), mountinfo));
        assert_eq!(found, [true, true, false, false, false]);
    }
}
