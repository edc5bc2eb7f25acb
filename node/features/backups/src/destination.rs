//! The backups of one schedule, in a directory or a bucket.

pub(crate) mod directory;
mod s3;

use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_model::backup_schedule::ScheduledBackup;
use ballast_model::{Message, message};
use ballastd_outbound::HttpError;

use crate::series::Series;
use crate::{Backups, Schedule, secrets};

/// The largest backup that a node passes on to a client.
const DOWNLOAD_MAX_BYTES: usize = 256 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);
/// The slowest upload that is waited for. A small one then fails within the timeout of `ballastctl`.
const UPLOAD_MIN_BYTES_PER_S: u64 = 128 << 10;
/// Shorter than the timeout of `ballastctl`, which can then show that the directory hangs.
const FILE_TIMEOUT: Duration = Duration::from_secs(45);
const CLOCK_SKEW_MAX_MS: u64 = 5 * 60_000;

/// Whether a node with a wrong clock has dated it. Such a backup must not pass for the latest one.
pub(crate) fn is_from_the_future(backup: &ScheduledBackup) -> bool {
    backup.created_at_ms > now_ms() + CLOCK_SKEW_MAX_MS
}

pub(crate) struct Destination {
    series: Series,
    storage: Storage,
}

enum Storage {
    Directory(directory::Directory),
    Bucket(Box<s3::Bucket>),
}

impl Destination {
    pub(crate) fn of(app: &App, schedule: &Schedule) -> Result<Self, Message> {
        let spec = &schedule.spec;
        let storage = if let Some(bucket) = &spec.s3 {
            let secret = secrets::open(app.store.keys(), spec)?.secret_access_key;
            Storage::Bucket(Box::new(s3::Bucket::new(bucket, secret.unwrap_or_default())?))
        } else {
            let default = || app.features.get::<Backups>().default_directory.clone();
            let path = spec.directory.as_ref().map(PathBuf::from).or_else(default);
            Storage::Directory(directory::Directory {
                path: path.ok_or_else(|| Message::io(&ErrorKind::NotFound.into()))?,
                is_default: spec.directory.is_none(),
            })
        };
        Ok(Self { series: Series::new(&schedule.name, &app.snapshot().state.cluster.uid), storage })
    }

    /// Newest first, and those from the future last.
    pub(crate) async fn list(&self) -> Result<Vec<ScheduledBackup>, Message> {
        if let Storage::Directory(it) = &self.storage {
            it.check_persistent()?;
        }
        let names = match &self.storage {
            Storage::Directory(it) => within(REQUEST_TIMEOUT, it.list(&self.series.prefix)).await,
            Storage::Bucket(it) => within(REQUEST_TIMEOUT, it.list(&self.series.prefix)).await,
        };
        let names = names.map_err(|error| {
            message!("backup_schedule.list_failed", "cannot list the backups: {error}", error)
        })?;
        let mut backups = self.series.select(&names);
        backups.sort_by_key(is_from_the_future);
        Ok(backups)
    }

    /// Reads the file back, because older backups are deleted once it is stored.
    pub(crate) async fn write(
        &self,
        at_ms: u64,
        bytes: Vec<u8>,
    ) -> Result<ScheduledBackup, Message> {
        let backup = self.series.at(at_ms);
        let (file, copy) = (&backup.file, bytes.clone());
        let limit =
            REQUEST_TIMEOUT + Duration::from_secs(bytes.len() as u64 / UPLOAD_MIN_BYTES_PER_S);
        let written = match &self.storage {
            Storage::Directory(it) => within(FILE_TIMEOUT, it.write(file, copy)).await,
            Storage::Bucket(it) => within(limit, it.write(file, copy)).await,
        };
        let error = match written {
            Ok(()) => match within(limit, self.read(&backup)).await {
                Ok(stored) if stored == bytes => return Ok(backup),
                Ok(_) => {
                    // The next check would otherwise count it as a backup.
                    self.delete(&backup).await?;
                    message!(
                        "backup_schedule.differs",
                        "the stored file differs from what was sent"
                    )
                }
                Err(error) => message!(
                    "backup_schedule.not_verified",
                    "the file was accepted, but verifying it failed: {error}",
                    error
                ),
            },
            Err(error) => error,
        };
        Err(message!("backup_schedule.write_failed", "cannot store the backup: {error}", error))
    }

    pub(crate) async fn read(&self, backup: &ScheduledBackup) -> Result<Vec<u8>, Message> {
        let read = match &self.storage {
            Storage::Directory(it) => within(FILE_TIMEOUT, it.read(&backup.file)).await,
            Storage::Bucket(it) => within(TRANSFER_TIMEOUT, it.read(&backup.file)).await,
        };
        // An emptied or overwritten file is no backup.
        let read = read.and_then(|bytes| match ballast_backup::has_passphrase(&bytes) {
            Ok(_) => Ok(bytes),
            Err(error) => Err(Message::from(error.to_string())),
        });
        read.map_err(|error| {
            message!("backup_schedule.read_failed", "cannot read the backup: {error}", error)
        })
    }

    pub(crate) async fn delete(&self, backup: &ScheduledBackup) -> Result<(), Message> {
        let deleted = match &self.storage {
            Storage::Directory(it) => within(REQUEST_TIMEOUT, it.delete(&backup.file)).await,
            Storage::Bucket(it) => within(REQUEST_TIMEOUT, it.delete(&backup.file)).await,
        };
        deleted.map_err(|error| {
            message!("backup_schedule.delete_failed", "cannot delete an old backup: {error}", error)
        })
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Message>>,
) -> Result<T, Message> {
    tokio::time::timeout(limit, work).await.map_err(|_| HttpError::Late(limit).to_message())?
}
