//! Backup and restore.

use ballast_model::api::ApplyReport;
use ballast_model::backup::{Backup, BackupFile, BackupLock, BackupReport};
use ballast_model::backup_schedule::ScheduledBackups;
use ballast_model::{Kind, ResourceRef};
use http::Method;
use serde::Serialize;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

/// Options for restoring a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Restore only these resources. If empty, restore all of them.
    pub only: Vec<ResourceRef>,
    /// Delete resources of declarable kinds that are not in the backup.
    pub prune: bool,
    /// Restore users and tokens too.
    pub with_accounts: bool,
    /// Restore only if no declarable resource has changed since this index, such as the index of a preview.
    pub if_index: Option<u64>,
    /// The reason for the change, which is recorded in the history.
    pub note: Option<String>,
    /// General options for the write.
    pub write: WriteOptions,
}

impl Client {
    /// Creates a backup of the whole cluster and returns the encrypted file.
    ///
    /// # Errors
    /// Fails if the passphrase or recipients are missing or invalid, or the request fails.
    pub async fn back_up(&self, lock: &BackupLock) -> Result<Vec<u8>, ClientError> {
        let request = Request::api(Method::POST, ["backup"]).json(lock)?;
        Ok(self.send(&request).await?.body)
    }

    /// Lists the backups of a schedule.
    ///
    /// # Errors
    /// Fails if the schedule does not exist, or its destination cannot be read.
    pub async fn scheduled_backups(&self, schedule: &str) -> Result<ScheduledBackups, ClientError> {
        let path = [Kind::BackupSchedule.plural(), schedule, "backups"];
        self.send(&Request::api(Method::GET, path)).await?.json()
    }

    /// Creates a backup of a schedule now. It is the first in the returned list.
    ///
    /// # Errors
    /// Fails if the schedule does not exist, or its destination cannot be written.
    pub async fn run_backup_schedule(
        &self,
        schedule: &str,
    ) -> Result<ScheduledBackups, ClientError> {
        let path = [Kind::BackupSchedule.plural(), schedule, "backups"];
        self.send(&Request::api(Method::POST, path)).await?.json()
    }

    /// Downloads a backup of a schedule.
    ///
    /// # Errors
    /// Fails if the schedule or the file does not exist, or its destination cannot be read.
    pub async fn scheduled_backup(
        &self,
        schedule: &str,
        file: &str,
    ) -> Result<Vec<u8>, ClientError> {
        let path = [Kind::BackupSchedule.plural(), schedule, "backups", file];
        Ok(self.send(&Request::api(Method::GET, path)).await?.body)
    }

    /// Atomically restores a decrypted backup. A dry run only reports what would change.
    ///
    /// # Errors
    /// Fails if the backup cannot be restored, or the request fails.
    pub async fn restore(
        &self,
        backup: &Backup,
        options: &RestoreOptions,
    ) -> Result<Written<ApplyReport>, ClientError> {
        self.restore_from(backup, options).await
    }

    /// Like [`Client::restore`], but sends an encrypted file for the node to decrypt.
    ///
    /// # Errors
    /// Fails if the backup cannot be decrypted or restored, or the request fails.
    pub async fn restore_file(
        &self,
        file: &BackupFile,
        options: &RestoreOptions,
    ) -> Result<Written<ApplyReport>, ClientError> {
        self.restore_from(file, options).await
    }

    /// Lists the nodes' automatic backups.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn node_backups(&self) -> Result<BackupReport, ClientError> {
        self.send(&Request::api(Method::GET, ["backups"])).await?.json()
    }

    async fn restore_from(
        &self,
        backup: &impl Serialize,
        options: &RestoreOptions,
    ) -> Result<Written<ApplyReport>, ClientError> {
        let mut request = Request::api(Method::POST, ["restore"]);
        for resource in &options.only {
            request =
                request.query("only", format!("{}/{}", resource.kind.singular(), resource.name));
        }
        if options.prune {
            request = request.query("prune", "true");
        }
        if options.with_accounts {
            request = request.query("with_accounts", "true");
        }
        if let Some(index) = options.if_index {
            request = request.query("if_index", index.to_string());
        }
        if let Some(note) = &options.note {
            request = request.query("note", note);
        }
        self.send(&request.options(&options.write).json(backup)?).await?.written()
    }

    /// Downloads a support bundle: a `.tar.gz` file with diagnostic data from all nodes, without secrets.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn support_bundle(&self) -> Result<Vec<u8>, ClientError> {
        Ok(self.send(&Request::api(Method::GET, ["support-bundle"])).await?.body)
    }
}
