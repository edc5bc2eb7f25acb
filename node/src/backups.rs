//! Backups that the node makes by itself: in time, before it hands over to another version, and once that version has
//! the store.
//!
//! Invariant: a backup is whole or not there, and one is deleted only after a newer one of its kind was made.

use std::fs::{self, DirBuilder};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_clock::now_ms;
use ballast_model::backup::KeptBackups;
use ballast_raft_store::Store;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::config::BackupConfig;
use crate::view::View;

/// How often it is looked whether one is due.
const LOOK_INTERVAL: Duration = Duration::from_secs(60);
/// The version that names of files tell.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Follows the version in the name of a backup that was made around an upgrade.
const UPGRADE_SUFFIX: &str = "+upgrade";

/// Why a backup was made. Each kind has its own retention count, so reloads can't push out scheduled backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Occasion {
    Schedule,
    Upgrade,
}

/// A backup that is there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kept {
    /// When it was made, in ms since the Unix epoch.
    made_at_ms: u64,
    /// The version that made it.
    version: String,
    occasion: Occasion,
    path: PathBuf,
}

/// Makes backups as they are due, until `stop`. The node tells when the last was made, or why there is none.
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
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stop.run_until_cancelled(looks.tick()).await.is_some() {
        // After a start the newest entries may not be applied yet. Without a quorum, what is here has to do.
        let _newest = stop.run_until_cancelled(store.read_barrier()).await;
        let (settings, store) = (settings.clone(), store.clone());
        let looked = tokio::task::spawn_blocking(move || look(&settings, &store)).await;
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

/// Makes a backup if one is due, and tells which there are.
fn look(settings: &BackupConfig, store: &Store) -> KeptBackups {
    let made = list(&settings.directory).and_then(|kept| {
        due(&kept, settings.interval).map_or(Ok(()), |occasion| make(settings, store, occasion))
    });
    let kept = list(&settings.directory).unwrap_or_default();
    KeptBackups {
        count: kept.len(),
        newest_at_ms: kept.last().map(|newest| newest.made_at_ms),
        fault: made.err().map(|error| format!("cannot create a backup: {error:#}")),
    }
}

/// Makes a backup, where the node makes any, before another version gets the store. An upgrade does without it where it
/// fails.
pub(crate) async fn before_upgrade(settings: Option<&BackupConfig>, store: Option<&Store>) {
    let Some((settings, store)) = settings.cloned().zip(store.cloned()) else { return };
    let made = tokio::task::spawn_blocking(move || match is_backed_up(&settings, &store) {
        true => Ok(()),
        false => make(&settings, &store, Occasion::Upgrade),
    });
    if let Err(error) = made.await.map_err(anyhow::Error::from).flatten() {
        tracing::error!("cannot create the pre-upgrade backup: {error:#}");
    }
}

fn make(settings: &BackupConfig, store: &Store, occasion: Occasion) -> Result<()> {
    // Read first: a change that slips in between then causes another backup rather than none.
    let index = last_change_index(store);
    let bytes = ballast_api::back_up(store, &settings.lock)?;
    let path = write(&settings.directory, &bytes, now_ms(), occasion)?;
    tracing::info!(path = %path.display(), "created a backup");
    if let Err(error) = fs::write(&settings.marker, marker(&path, index)) {
        tracing::warn!(
            %error,
            "cannot record the backup's index; the next reload will create another backup"
        );
    }
    remove_old(&settings.directory, settings.kept_count, occasion)
}

/// Whether the newest backup was made by this version and holds the last change.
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

/// The index of the last change in the history. The log's own index won't do: every election raises it.
fn last_change_index(store: &Store) -> u64 {
    let history = store.read_history();
    let last = history.records().next_back().map(|record| record.index);
    last.or(history.oldest()).unwrap_or_else(|| store.snapshot().index)
}

/// Which backup is due: the newest scheduled one is too old, or the newest of all is of another version.
fn due(kept: &[Kept], interval: Duration) -> Option<Occasion> {
    let scheduled = kept.iter().rfind(|it| it.occasion == Occasion::Schedule);
    // A clock that was set back must not hold up backups for longer.
    let age = scheduled.map(|newest| Duration::from_millis(now_ms().abs_diff(newest.made_at_ms)));
    if age.is_none_or(|age| age >= interval) {
        return Some(Occasion::Schedule);
    }
    kept.last().is_some_and(|newest| newest.version != VERSION).then_some(Occasion::Upgrade)
}

fn write(directory: &Path, bytes: &[u8], made_at_ms: u64, occasion: Occasion) -> Result<PathBuf> {
    let what = || format!("cannot write to {}", directory.display());
    DirBuilder::new().recursive(true).mode(0o700).create(directory).with_context(what)?;
    let mut file = tempfile::NamedTempFile::new_in(directory).with_context(what)?;
    file.write_all(bytes).and_then(|()| file.as_file().sync_all()).with_context(what)?;
    let suffix = if occasion == Occasion::Upgrade { UPGRADE_SUFFIX } else { "" };
    let path = directory.join(format!("ballast-{made_at_ms}-{VERSION}{suffix}.age"));
    file.persist(&path).with_context(what)?;
    Ok(path)
}

fn remove_old(directory: &Path, kept_count: usize, occasion: Occasion) -> Result<()> {
    let mut kept = list(directory)?;
    kept.retain(|it| it.occasion == occasion);
    let old_count = kept.len().saturating_sub(kept_count);
    for old in &kept[..old_count] {
        let what = || format!("cannot remove {}", old.path.display());
        fs::remove_file(&old.path).with_context(what)?;
    }
    Ok(())
}

/// The backups that nodes made by themselves, the newest last. Other files are left alone.
fn list(directory: &Path) -> Result<Vec<Kept>> {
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
        let (version, occasion) = match version.strip_suffix(UPGRADE_SUFFIX) {
            Some(version) => (version, Occasion::Upgrade),
            None => (version, Occasion::Schedule),
        };
        if let Ok(made_at_ms) = made_at_ms.parse() {
            kept.push(Kept {
                made_at_ms,
                version: version.to_owned(),
                occasion,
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
    fn the_oldest_of_each_kind_go_and_files_of_others_stay() {
        let place = tempfile::tempdir().unwrap();
        let directory = place.path().join("backups");
        assert!(list(&directory).unwrap().is_empty());
        for made_at_ms in [30, 9, 200] {
            write(&directory, b"x", made_at_ms, Occasion::Schedule).unwrap();
        }
        for made_at_ms in 300..305 {
            write(&directory, b"x", made_at_ms, Occasion::Upgrade).unwrap();
            remove_old(&directory, 2, Occasion::Upgrade).unwrap();
        }
        fs::write(directory.join("mine.age"), b"y").unwrap();
        remove_old(&directory, 2, Occasion::Schedule).unwrap();
        let kept = list(&directory).unwrap();
        assert_eq!(kept.iter().map(|it| it.made_at_ms).collect::<Vec<_>>(), [30, 200, 303, 304]);
        assert!(directory.join("mine.age").exists());
    }

    #[test]
    fn one_is_due_after_the_interval_and_after_an_upgrade() {
        let now = now_ms();
        let of = |made_at_ms, version: &str, occasion| Kept {
            made_at_ms,
            version: version.to_owned(),
            occasion,
            path: PathBuf::new(),
        };
        let (schedule, upgrade) = (Occasion::Schedule, Occasion::Upgrade);
        assert_eq!(due(&[], DAY), Some(schedule));
        assert_eq!(due(&[of(now, VERSION, schedule)], DAY), None);
        let reloaded = [of(now - 90_000_000, VERSION, schedule), of(now, VERSION, upgrade)];
        assert_eq!(due(&reloaded, DAY), Some(schedule), "a reload does not postpone the schedule");
        assert_eq!(due(&[of(now, "0.0.1", schedule)], DAY), Some(upgrade));
        assert_eq!(due(&[of(now, "0.0.1", schedule), of(now, VERSION, upgrade)], DAY), None);
    }
}
