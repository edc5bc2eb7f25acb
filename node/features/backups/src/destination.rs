//! The backups of one schedule, in a directory or a bucket.

mod directory;
mod s3;

use std::path::PathBuf;
use std::time::Duration;

use ballast_api::context::app::App;
use ballast_model::backup_schedule::ScheduledBackup;
use ballast_model::{Message, message};
use ballastd_outbound::HttpError;

use crate::series::Series;
use crate::{Backups, Schedule, secrets};

/// The largest backup that a node passes on to a client.
const DOWNLOAD_MAX_BYTES: usize = 256 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);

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
                path: path.ok_or_else(|| Message::io(&std::io::ErrorKind::NotFound.into()))?,
                is_default: spec.directory.is_none(),
            })
        };
        Ok(Self { series: Series::new(&schedule.name, &app.snapshot().state.cluster.uid), storage })
    }

    /// Newest first.
    pub(crate) async fn list(&self) -> Result<Vec<ScheduledBackup>, Message> {
        let names = match &self.storage {
            Storage::Directory(it) => within(REQUEST_TIMEOUT, it.list(&self.series.prefix)).await,
            Storage::Bucket(it) => within(REQUEST_TIMEOUT, it.list(&self.series.prefix)).await,
        };
        let names = names.map_err(|error| {
            message!("backup_schedule.list_failed", "cannot list the backups: {error}", error)
        })?;
        Ok(self.series.select(&names))
    }

    pub(crate) async fn write(
        &self,
        at_ms: u64,
        bytes: Vec<u8>,
    ) -> Result<ScheduledBackup, Message> {
        let backup = self.series.at(at_ms);
        let written = match &self.storage {
            Storage::Directory(it) => within(TRANSFER_TIMEOUT, it.write(&backup.file, bytes)).await,
            Storage::Bucket(it) => within(TRANSFER_TIMEOUT, it.write(&backup.file, bytes)).await,
        };
        written.map(|()| backup).map_err(|error| {
            message!("backup_schedule.write_failed", "cannot store the backup: {error}", error)
        })
    }

    pub(crate) async fn read(&self, backup: &ScheduledBackup) -> Result<Vec<u8>, Message> {
        let read = match &self.storage {
            Storage::Directory(it) => within(TRANSFER_TIMEOUT, it.read(&backup.file)).await,
            Storage::Bucket(it) => within(TRANSFER_TIMEOUT, it.read(&backup.file)).await,
        };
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
