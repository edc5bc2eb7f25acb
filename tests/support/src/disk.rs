//! A disk that tests can fill or freeze.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::process;

/// Timeout for each command.
const LIMIT: Duration = Duration::from_secs(20);

/// A file system in an image file. It is thawed and unmounted when dropped.
#[derive(Debug)]
pub struct Disk {
    folder: PathBuf,
}

impl Disk {
    /// Creates `image`, formats it and mounts it on `folder`.
    ///
    /// # Errors
    /// Without root, or if a tool is missing.
    pub async fn mount(image: &Path, folder: &Path, size_bytes: u64) -> Result<Self> {
        std::fs::File::create(image)?.set_len(size_bytes)?;
        std::fs::create_dir_all(folder)?;
        let mut mkfs = Command::new("mkfs.ext4");
        mkfs.args(["-q", "-F"]).arg(image);
        process::run(mkfs, LIMIT).await.context("mkfs.ext4 (Debian package e2fsprogs)")?;
        let mut mount = Command::new("mount");
        mount.args(["-o", "loop"]).arg(image).arg(folder);
        process::run(mount, LIMIT).await.context("mounting a loop device")?;
        Ok(Self { folder: folder.to_owned() })
    }

    /// Blocks all writes until [`Disk::thaw`].
    ///
    /// # Errors
    /// If `fsfreeze` fails.
    pub async fn freeze(&self) -> Result<()> {
        let mut freeze = Command::new("fsfreeze");
        freeze.arg("--freeze").arg(&self.folder);
        process::run(freeze, LIMIT).await.context("fsfreeze (Debian package util-linux)")?;
        Ok(())
    }

    /// Uses up all free space until [`Disk::empty`].
    ///
    /// # Errors
    /// If a write fails for another reason.
    pub fn fill(&self) -> Result<()> {
        let mut file = std::fs::File::create(self.folder.join("filling"))?;
        let block = vec![7; 64 * 1024];
        let full = loop {
            if let Err(error) = file.write_all(&block) {
                break error;
            }
        };
        ensure!(full.kind() == std::io::ErrorKind::StorageFull, "{full}");
        Ok(())
    }

    /// Frees the space that [`Disk::fill`] used.
    ///
    /// # Errors
    /// If the disk was not filled.
    pub fn empty(&self) -> Result<()> {
        Ok(std::fs::remove_file(self.folder.join("filling"))?)
    }

    /// Lets writes continue.
    ///
    /// # Errors
    /// If the disk is not frozen.
    pub async fn thaw(&self) -> Result<()> {
        let mut thaw = Command::new("fsfreeze");
        thaw.arg("--unfreeze").arg(&self.folder);
        process::run(thaw, LIMIT).await?;
        Ok(())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Thawed already is an error that does not matter; what still has files open keeps them.
        drop(Command::new("fsfreeze").arg("--unfreeze").arg(&self.folder).output());
        drop(Command::new("umount").arg("--lazy").arg(&self.folder).output());
    }
}
