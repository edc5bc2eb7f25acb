//! Serving on without a store, and opening it again once its disk works.
//!
//! Invariant: a store that failed is read from the disk again and checked whole before anything of it is used.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail};
use ballast_model::status::DiskStatus;
use ballast_raft_store::StoreFailure;
use tokio::time::Instant;

use crate::assembly::Node;
use crate::signals::{SignalEvent, Signals};

/// How often a store that failed is tried again.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// The same where it fails again each time, for another reason than its disk.
const INTERVAL_MAX: Duration = Duration::from_secs(10 * 60);
/// Room on the disk with which a store can go on for a while.
const ROOM_BYTES: u64 = DiskStatus::REOPEN_BYTES;
const BLOCK_BYTES: usize = 64 * 1024;
/// Shows whether there is that room; removed at once.
const PROBE_FILE: &str = "room-probe";

/// A store that was opened again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reopened {
    at: Instant,
    /// How often it was tried.
    interval: Duration,
}

impl Node {
    /// Goes on without a store while there is traffic, until something is told; none where the store is open
    /// again before.
    pub(crate) async fn outlast(
        &mut self,
        failure: &StoreFailure,
        signals: &mut Signals,
    ) -> Result<Option<SignalEvent>> {
        let (StoreFailure::Broken(why), Some(ha)) = (failure, &self.shared.ha) else {
            bail!("stopping: {failure}")
        };
        tracing::error!(
            why,
            "cannot write to the store; serving traffic with the current configuration, and \
             applying no changes until the disk has free space and is writable"
        );
        ha.store_failed(why);
        let interval = interval_after(self.reopened);
        let mut said = String::new();
        loop {
            // Cancel-safe: both branches only wait.
            tokio::select! {
                told = signals.next() => return Ok(Some(told)),
                () = disk_works(&self.shared.config.state_dir, interval) => {}
            }
            if let Some(control) = self.control.take() {
                tracing::info!("the disk is writable again; reopening the store");
                control.stop().await;
            }
            match self.take_back().await {
                Ok(()) => {
                    tracing::info!("reopened the store");
                    self.reopened = Some(Reopened { at: Instant::now(), interval });
                    return Ok(None);
                }
                Err(error) => {
                    let error = format!("{error:#}");
                    if error != said {
                        tracing::error!("cannot reopen the store: {error}");
                        said = error;
                    }
                }
            }
        }
    }
}

/// Twice as long as before where that did not help for long.
fn interval_after(reopened: Option<Reopened>) -> Duration {
    match reopened {
        Some(Reopened { at, interval }) if at.elapsed() < INTERVAL_MAX => {
            (interval * 2).min(INTERVAL_MAX)
        }
        _ => INTERVAL_MIN,
    }
}

/// Resolves once `directory` takes writes; looks each time `interval` has passed.
async fn disk_works(directory: &Path, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let directory = directory.to_owned();
        match tokio::task::spawn_blocking(move || write_probe(&directory)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => tracing::debug!(%error, "the disk is still not writable"),
            Err(error) => tracing::debug!(%error, "disk write probe failed"),
        }
    }
}

fn write_probe(directory: &Path) -> io::Result<()> {
    let path = directory.join(PROBE_FILE);
    let written = File::create(&path).and_then(|mut file| {
        // Not of zeros: some file systems keep no room for those.
        let block = [7; BLOCK_BYTES];
        for _ in 0..ROOM_BYTES / BLOCK_BYTES as u64 {
            file.write_all(&block)?;
        }
        file.sync_all()
    });
    // Where it could not even be made there is nothing to remove.
    let removed = fs::remove_file(&path);
    written.and(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_tried_and_left_as_it_was() {
        let directory = tempfile::tempdir().unwrap();
        write_probe(directory.path()).unwrap();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
        assert!(write_probe(&directory.path().join("missing")).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_fails_again_and_again_is_tried_less_often() {
        let mut reopened = None;
        let mut intervals = Vec::new();
        for _ in 0..9 {
            let interval = interval_after(reopened);
            intervals.push(interval.as_secs());
            reopened = Some(Reopened { at: Instant::now(), interval });
        }
        assert_eq!(intervals, [5, 10, 20, 40, 80, 160, 320, 600, 600]);
        tokio::time::advance(INTERVAL_MAX).await;
        assert_eq!(interval_after(reopened), INTERVAL_MIN);
    }
}
