//! Automatic backups: on a schedule, before a handover to another version, and after that version has opened the store.
//!
//! Invariant: a backup is written atomically, and is deleted only after a newer one of its kind has been created.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_clock::now_ms;
use ballast_model::backup::KeptBackups;
use ballast_raft_store::Store;
use ballastd_config::BackupConfig;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::view::View;

/// Interval between checks for a backup that is due.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The version in the file names of new backups.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Follows the version in the file name of a backup that was created before or after an upgrade.
const UPGRADE_SUFFIX: &str = "+upgrade";

/// Why a backup was created. Each kind has its own retention count, so reloads cannot evict scheduled backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum BackupKind {
    Schedule,
    Upgrade,
}

/// An existing backup file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BackupFile {
    /// When it was created, in ms since the Unix epoch.
    made_at_ms: u64,
    /// The version that created it.
    version: String,
    kind: BackupKind,
    path: PathBuf,
}

/// Creates backups when they are due, until `stop`. Publishes the time of the newest one, or the error, in the status.
pub(crate) async fn keep(
    settings: BackupConfig,
    store: Store,
    view: Arc<View>,
    stop: CancellationToken,
) {
    let mut snapshots = store.watch();
    let is_there = async {
        snapshots.wait_for(|snapshot| !snapshot.state.cluster.uid.is_empty()).await.map(drop)
    };
    if !matches!(stop.run_until_cancelled(is_there).await, Some(Ok(()))) {
        return;
    }
    let mut polls = interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stop.run_until_cancelled(polls.tick()).await.is_some() {
        // After a start, the newest entries may not be applied yet. Without a quorum, back up the local state as it is.
        let _newest = stop.run_until_cancelled(store.read_barrier()).await;
        let (settings, store) = (settings.clone(), store.clone());
        let looked = tokio::task::spawn_blocking(move || back_up_if_due(&settings, &store)).await;
        let kept = looked.unwrap_or_else(|error| KeptBackups {
            fault: Some(format!("cannot create a backup: {error}")),
            ..KeptBackups::default()
        });
        if let Some(fault) = &kept.fault {
            tracing::error!("{fault}");
        }
        view.tell_backups(kept);
    }
}

/// Creates a backup if one is due, and returns a summary of the existing ones.
fn back_up_if_due(settings: &BackupConfig, store: &Store) -> KeptBackups {
    let made = list(&settings.directory).and_then(|kept| {
        due(&kept, settings.interval).map_or(Ok(()), |kind| make(settings, store, kind))
    });
    let kept = list(&settings.directory).unwrap_or_default();
    KeptBackups {
        count: kept.len(),
        newest_at_ms: kept.last().map(|newest| newest.made_at_ms),
        fault: made.err().map(|error| format!("cannot create a backup: {error:#}")),
    }
}

/// Creates a backup before another version takes over the store, if backups are configured. A failure does not stop the
/// upgrade.
pub(crate) async fn before_upgrade(settings: Option<&BackupConfig>, store: Option<&Store>) {
    let Some((settings, store)) = settings.cloned().zip(store.cloned()) else { return };
    let made = tokio::task::spawn_blocking(move || match is_backed_up(&settings, &store) {
        true => Ok(()),
        false => make(&settings, &store, BackupKind::Upgrade),
    });
    if let Err(error) = made.await.map_err(anyhow::Error::from).flatten() {
        tracing::error!("cannot create the pre-upgrade backup: {error:#}");
    }
}

fn make(settings: &BackupConfig, store: &Store, kind: BackupKind) -> Result<()> {
    // Read the index first. A concurrent change then causes an extra backup instead of being missed.
    let index = last_change_index(store);
    let bytes = ballast_api::back_up(store, &settings.lock)?;
    let path = write(&settings.directory, &bytes, now_ms(), kind)?;
    tracing::info!(path = %path.display(), "created a backup");
    if let Err(error) = fs::write(&settings.marker, marker(&path, index)) {
        tracing::warn!(
            %error,
            "cannot record the backup's index; the next reload will create another backup"
        );
    }
    remove_old(&settings.directory, settings.kept_count, kind)
}

/// Whether the newest backup was created by this version and includes the last change.
fn is_backed_up(settings: &BackupConfig, store: &Store) -> bool {
    let kept = list(&settings.directory).unwrap_or_default();
    kept.last().is_some_and(|newest| {
        let expected = marker(&newest.path, last_change_index(store));
        newest.version == VERSION
            && fs::read_to_string(&settings.marker).is_ok_and(|it| it == expected)
    })
}

fn marker(backup: &Path, index: u64) -> String {
    format!("{index} {}\n", backup.display())
}

/// The index of the last change in the history. The Raft log index is unsuitable, because every election raises it.
fn last_change_index(store: &Store) -> u64 {
    let history = store.read_history();
    let last = history.records().next_back().map(|record| record.index);
    last.or(history.oldest()).unwrap_or_else(|| store.snapshot().index)
}

/// Which backup is due: the newest scheduled one is too old, or the newest of all is of another version.
fn due(kept: &[BackupFile], interval: Duration) -> Option<BackupKind> {
    let scheduled = kept.iter().rfind(|it| it.kind == BackupKind::Schedule);
    // Use the absolute difference, so that setting the clock back cannot delay backups for long.
    let age = scheduled.map(|newest| Duration::from_millis(now_ms().abs_diff(newest.made_at_ms)));
    if age.is_none_or(|age| age >= interval) {
        return Some(BackupKind::Schedule);
    }
    kept.last().is_some_and(|newest| newest.version != VERSION).then_some(BackupKind::Upgrade)
}

fn write(directory: &Path, bytes: &[u8], made_at_ms: u64, kind: BackupKind) -> Result<PathBuf> {
    let what = || format!("cannot write to {}", directory.display());
    DirBuilder::new().recursive(true).mode(0o700).create(directory).with_context(what)?;
    let suffix = if kind == BackupKind::Upgrade { UPGRADE_SUFFIX } else { "" };
    let name = format!("ballast-{made_at_ms}-{VERSION}{suffix}.age");
    ballastd_backups::write_durably(directory, &name, bytes).with_context(what)?;
    Ok(directory.join(name))
}

fn remove_old(directory: &Path, kept_count: usize, kind: BackupKind) -> Result<()> {
    let mut kept = list(directory)?;
    kept.retain(|it| it.kind == kind);
    let old_count = kept.len().saturating_sub(kept_count);
    for old in &kept[..old_count] {
        let what = || format!("cannot remove {}", old.path.display());
        fs::remove_file(&old.path).with_context(what)?;
    }
    Ok(())
}

/// Lists the automatic backups, oldest first. Other files are ignored.
fn list(directory: &Path) -> Result<Vec<BackupFile>> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => {
            return Err(error).with_context(|| format!("cannot read {}", directory.display()));
        }
    };
    let mut kept = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let told = name.strip_prefix("ballast-").and_then(|name| name.strip_suffix(".age"));
        let Some((made_at_ms, version)) = told.and_then(|told| told.split_once('-')) else {
            continue;
        };
        let (version, kind) = match version.strip_suffix(UPGRADE_SUFFIX) {
            Some(version) => (version, BackupKind::Upgrade),
            None => (version, BackupKind::Schedule),
        };
        if let Ok(made_at_ms) = made_at_ms.parse() {
            kept.push(BackupFile {
                made_at_ms,
                version: version.to_owned(),
                kind,
                path: path.clone(),
            });
        }
    }
    kept.sort();
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    #[test]
    fn retention_deletes_the_oldest_of_each_kind_and_ignores_other_files() {
        let place = tempfile::tempdir().unwrap();
        let directory = place.path().join("backups");
        assert!(list(&directory).unwrap().is_empty());
        for made_at_ms in [30, 9, 200] {
            write(&directory, b"x", made_at_ms, BackupKind::Schedule).unwrap();
        }
        for made_at_ms in 300..305 {
            write(&directory, b"x", made_at_ms, BackupKind::Upgrade).unwrap();
            remove_old(&directory, 2, BackupKind::Upgrade).unwrap();
        }
        fs::write(directory.join("mine.age"), b"y").unwrap();
        remove_old(&directory, 2, BackupKind::Schedule).unwrap();
        let kept = list(&directory).unwrap();
        assert_eq!(kept.iter().map(|it| it.made_at_ms).collect::<Vec<_>>(), [30, 200, 303, 304]);
        assert!(directory.join("mine.age").exists());
    }

    #[test]
    fn backup_is_due_after_the_interval_and_after_an_upgrade() {
        let now = now_ms();
        let of = |made_at_ms, version: &str, kind| BackupFile {
            made_at_ms,
            version: version.to_owned(),
            kind,
            path: PathBuf::new(),
        };
        let (schedule, upgrade) = (BackupKind::Schedule, BackupKind::Upgrade);
        assert_eq!(due(&[], DAY), Some(schedule));
        assert_eq!(due(&[of(now, VERSION, schedule)], DAY), None);
        let reloaded = [of(now - 90_000_000, VERSION, schedule), of(now, VERSION, upgrade)];
        assert_eq!(due(&reloaded, DAY), Some(schedule), "a reload does not postpone the schedule");
        assert_eq!(due(&[of(now, "0.0.1", schedule)], DAY), Some(upgrade));
        assert_eq!(due(&[of(now, "0.0.1", schedule), of(now, VERSION, upgrade)], DAY), None);
    }
}
