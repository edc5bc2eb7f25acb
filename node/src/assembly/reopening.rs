//! Keeps serving traffic after the store has failed, and reopens the store once its disk works again.
//!
//! Invariant: a store that failed is reloaded from disk and fully verified before any of it is used.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail};
use ballast_model::status::DiskStatus;
use ballast_raft_store::StoreFailure;
use ballastd_process::signals::{SignalEvent, Signals};
use tokio::time::Instant;

use crate::assembly::Node;

/// The initial interval between attempts to reopen a failed store.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// The maximum interval, reached if the store keeps failing for a reason other than its disk.
const INTERVAL_MAX: Duration = Duration::from_secs(10 * 60);
/// The free disk space that a store needs to keep running for a while.
const ROOM_BYTES: u64 = DiskStatus::REOPEN_BYTES;
const BLOCK_BYTES: usize = 64 * 1024;
/// A temporary file that tests whether this space is available. It is removed immediately.
const PROBE_FILE: &str = "room-probe";

/// The last time that the store was reopened.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reopened {
    at: Instant,
    /// The retry interval that was in use.
    interval: Duration,
}

impl Node {
    /// Keeps serving traffic without a store. Returns the signal that interrupts this, or `None` once the store has
    /// been reopened.
    pub(crate) async fn serve_without_store(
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

/// Doubles the previous interval if the store failed again soon after it was reopened.
fn interval_after(reopened: Option<Reopened>) -> Duration {
    match reopened {
        Some(Reopened { at, interval }) if at.elapsed() < INTERVAL_MAX => {
            (interval * 2).min(INTERVAL_MAX)
        }
        _ => INTERVAL_MIN,
    }
}

/// Resolves once `directory` is writable. Checks after each `interval`.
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
        // Not zeros, because some file systems allocate no space for them.
        let block = [7; BLOCK_BYTES];
        for _ in 0..ROOM_BYTES / BLOCK_BYTES as u64 {
            file.write_all(&block)?;
        }
        file.sync_all()
    });
    // If the file could not be created, the removal fails too, and the first error is returned.
    let removed = fs::remove_file(&path);
    written.and(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_probe_leaves_no_file_behind() {
        let directory = tempfile::tempdir().unwrap();
        write_probe(directory.path()).unwrap();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
        assert!(write_probe(&directory.path().join("missing")).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn reopening_backs_off_when_the_store_keeps_failing() {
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
