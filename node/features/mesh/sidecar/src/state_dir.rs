//! What a sidecar keeps on disk, so that it can restart without the cluster.
//!
//! Invariant: a file is replaced atomically and is readable only by its owner, and one process uses the directory.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use ballast_model::mesh::SidecarConfig;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A file in the state directory.
pub(super) trait Stored: Serialize + DeserializeOwned {
    const NAME: &str;
}

/// The workload's identity.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredIdentity {
    /// The name that it enrolled with. Another name at another address means that the directory was copied, as with a VM image.
    pub(super) name: String,
    /// The address from which it got the certificate.
    #[serde(default)]
    pub(super) ip: Option<std::net::IpAddr>,
    pub(super) chain_pem: String,
    pub(super) key_pem: String,
    /// The ID of the ticket that it had when a rotation replaced that ticket's CA.
    #[serde(default)]
    pub(super) retired_ticket: Option<String>,
}

/// The latest that the cluster has sent.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Received {
    /// The Raft index at which it last changed.
    pub(super) index: u64,
    pub(super) config: Option<Arc<SidecarConfig>>,
    pub(super) revoked: Vec<String>,
    /// Those of them that it knew before the cluster was restored. The backup may lack them.
    #[serde(default)]
    pub(super) revoked_earlier: Vec<String>,
    /// The pools in which no other workload takes calls.
    #[serde(default)]
    pub(super) last_in: BTreeSet<String>,
    /// Why a later configuration could not be decoded.
    #[serde(skip)]
    pub(super) error: Option<String>,
    /// Whether it is from before a restart, and the cluster has not confirmed it yet.
    #[serde(skip)]
    pub(super) is_stored: bool,
}

impl Received {
    /// Adds what the sidecar knows better than a cluster that was recently restored.
    pub(super) fn keep_from(&mut self, current: &Self, now_s: u64) {
        self.revoked_earlier.clear();
        let Some((new, old)) = self.config.as_ref().zip(current.config.as_ref()) else { return };
        let mut both = new.confirmed.iter().zip(&old.confirmed);
        let earlier = match both.any(|(new, old)| new.is_of_same_restore(old)) {
            true => &current.revoked_earlier,
            false => &current.revoked,
        };
        let Some(config) = new.with_members_of(old, earlier, now_s) else { return };
        let revoked: BTreeSet<_> = self.revoked.iter().chain(earlier).cloned().collect();
        (self.config, self.revoked) = (Some(Arc::new(config)), revoked.into_iter().collect());
        self.revoked_earlier.clone_from(earlier);
    }
}

impl Stored for StoredIdentity {
    const NAME: &str = "identity.json";
}

impl Stored for Received {
    const NAME: &str = "configuration.json";
}

/// Creates the directory. No other sidecar can use it while the returned file is open.
pub(super) fn lock(path: &Path) -> Result<File> {
    let unusable = || {
        format!(
            "cannot use the state directory {}; set --state-dir to one that this user can write to",
            path.display()
        )
    };
    DirBuilder::new().recursive(true).mode(0o700).create(path).with_context(unusable)?;
    let lock =
        File::options().create(true).append(true).open(path.join("lock")).with_context(unusable)?;
    lock.try_lock().ok().with_context(|| {
        format!("another sidecar is using the state directory {}", path.display())
    })?;
    Ok(lock)
}

pub(super) struct StateDir {
    path: PathBuf,
}

impl StateDir {
    /// The caller must hold the directory's [`lock`].
    pub(super) fn new(path: &Path) -> Self {
        Self { path: path.to_owned() }
    }

    /// None if the file is missing or damaged. The cluster can replace either.
    pub(super) fn read<T: Stored>(&self) -> Option<T> {
        let path = self.path.join(T::NAME);
        let read = fs::read(&path).and_then(|bytes| Ok(ballast_model::json::from_slice(&bytes)?));
        if let Some(error) = read.as_ref().err().filter(|it| it.kind() != io::ErrorKind::NotFound) {
            tracing::warn!(path = %path.display(), %error, "ignoring an unreadable file");
        }
        read.ok()
    }

    /// None unless it is a regular file, because reading another kind could block.
    pub(super) fn modified_at<T: Stored>(&self) -> Option<std::time::SystemTime> {
        fs::metadata(self.path.join(T::NAME)).ok().filter(fs::Metadata::is_file)?.modified().ok()
    }

    pub(super) async fn write<T: Stored>(&self, value: &T) -> Result<()> {
        let (directory, bytes) = (self.path.clone(), serde_json::to_vec(value)?);
        let write = move || -> io::Result<()> {
            let mut file = tempfile::NamedTempFile::new_in(&directory)?;
            file.write_all(&bytes)?;
            file.as_file().sync_all()?;
            file.persist(directory.join(T::NAME))?;
            File::open(&directory)?.sync_all()
        };
        let written = tokio::task::spawn_blocking(write).await?;
        written.with_context(|| format!("cannot write {}", self.path.join(T::NAME).display()))
    }

    /// Removes the identity and the configuration.
    pub(super) fn clear(&self) {
        for name in [StoredIdentity::NAME, Received::NAME] {
            // What remains is refused again at the next start.
            let _failed = fs::remove_file(self.path.join(name));
        }
    }
}
