//! The `[backup]` section of `node.toml`: automatic backups.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ballast_model::BackupLock;
use serde::Deserialize;

/// The valid range of the backup interval, in hours.
const INTERVAL_H: RangeInclusive<u32> = 1..=8_760;
/// The valid range of the retention count.
const KEPT_COUNT: RangeInclusive<usize> = 1..=1_000;

/// The section as written in the file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct BackupSection {
    recipients: Vec<String>,
    directory: Option<PathBuf>,
    interval_h: u32,
    kept_count: usize,
}

/// The settings for automatic backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupConfig {
    /// The recipients who can decrypt the backups.
    pub lock: BackupLock,
    /// Where the backups are stored.
    pub directory: PathBuf,
    /// Interval between scheduled backups.
    pub interval: Duration,
    /// How many of each kind are kept.
    pub kept_count: usize,
    /// The file that records which change the newest backup holds.
    pub marker: PathBuf,
}

impl Default for BackupSection {
    fn default() -> Self {
        Self { recipients: Vec::new(), directory: None, interval_h: 24, kept_count: 14 }
    }
}

impl BackupSection {
    fn lock(&self) -> BackupLock {
        BackupLock { passphrase: None, recipients: self.recipients.clone() }
    }

    pub(super) fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        if !self.recipients.is_empty()
            && let Err(error) = ballast_backup::check(&self.lock())
        {
            faults.push(format!("backup.recipients: {error}"));
        }
        if !INTERVAL_H.contains(&self.interval_h) {
            faults.push("backup.interval_h: must be between 1 and 8760".to_owned());
        }
        if !KEPT_COUNT.contains(&self.kept_count) {
            faults.push("backup.kept_count: must be between 1 and 1000".to_owned());
        }
        faults
    }

    pub(super) fn resolve(self, state_dir: &Path) -> Option<BackupConfig> {
        (!self.recipients.is_empty()).then(|| BackupConfig {
            lock: self.lock(),
            directory: self.directory.clone().unwrap_or_else(|| state_dir.join("backups")),
            interval: Duration::from_secs(u64::from(self.interval_h) * 3_600),
            kept_count: self.kept_count,
            marker: state_dir.join("newest-backup"),
        })
    }
}
