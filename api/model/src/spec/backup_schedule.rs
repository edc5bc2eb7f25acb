//! Backup schedules: how often the cluster backs itself up, where to, and who can decrypt the files.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::identity_provider::has_host;
use super::tls::{tidy_pem, validate_ca_pem};
use crate::base::kind::Kind;
use crate::base::limits::BACKUP_TEXT_MAX_BYTES;
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;

/// Encrypted backups at an interval, to a directory on each node or to an S3-compatible bucket. Set either `passphrase`
/// or `recipients`.
#[settings]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupScheduleSpec {
    /// Whether backups are created automatically. A disabled schedule can still be run manually.
    #[field(default = true)]
    pub enabled: bool,
    /// Hours between backups. A backup is also created whenever the schedule changes.
    #[field(default = 24, range = 1..=8_760)]
    pub interval_h: u32,
    /// Number of backups to keep. Older ones are deleted after a new one has been stored.
    #[field(default = 14, range = 1..=1_000)]
    pub kept_count: u32,
    /// Passphrase that encrypts the backups, at least 12 characters long. Write-only. If omitted in an update, the stored
    /// passphrase is kept, unless `recipients` is set.
    pub passphrase: Option<String>,
    /// Public age keys (`age1…`) of those who can decrypt the backups.
    #[field(omit_default, count = 0..=32)]
    pub recipients: Vec<String>,
    /// Absolute path of the directory to which each node writes its backups. The default is `backups` in the node's
    /// state directory.
    #[field(length = 1..=BACKUP_TEXT_MAX_BYTES)]
    pub directory: Option<String>,
    /// Stores the backups in a bucket instead of a directory.
    pub s3: Option<BackupBucket>,
    /// The passphrase and the secret access key, encrypted with the cluster key. Set by the server only, never returned.
    pub secrets_sealed: Option<Sealed>,
}

/// A bucket of Amazon S3 or a compatible service.
#[settings]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupBucket {
    /// URL of the service, without the bucket, such as `https://s3.eu-west-1.amazonaws.com`.
    #[field(length = 1..=BACKUP_TEXT_MAX_BYTES)]
    pub endpoint: String,
    /// Name of an existing bucket.
    #[field(length = 1..=255)]
    pub bucket: String,
    /// Region of the bucket. The default is `us-east-1`.
    #[field(length = 1..=64)]
    pub region: Option<String>,
    /// Folder in the bucket, such as `ballast/prod`.
    #[field(length = 1..=512)]
    pub prefix: Option<String>,
    /// Whether the bucket's name is part of the host name instead of the path. Some services require this.
    #[field(omit_default)]
    pub virtual_hosted: bool,
    /// ID of an access key that can list, write, read and delete objects.
    #[field(length = 1..=BACKUP_TEXT_MAX_BYTES)]
    pub access_key_id: String,
    /// Secret of the access key. Write-only. If omitted in an update, the stored secret is kept, unless `endpoint` or
    /// `access_key_id` changes.
    pub secret_access_key: Option<String>,
    /// CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
}

/// What [`BackupScheduleSpec::secrets_sealed`] holds, as JSON.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupSecrets {
    /// The passphrase of the backups.
    pub passphrase: Option<String>,
    /// The secret of the bucket's access key.
    pub secret_access_key: Option<String>,
}

impl BackupScheduleSpec {
    /// Whether it has a secret that is not encrypted.
    pub fn has_plaintext(&self) -> bool {
        self.passphrase.is_some()
            || self.s3.as_ref().is_some_and(|it| it.secret_access_key.is_some())
    }

    /// Removes the plaintext secrets, and returns them completed with those of the previous version that still apply.
    pub fn take_secrets(&mut self, previous: Option<(&Self, BackupSecrets)>) -> BackupSecrets {
        let login = |spec: &Self| {
            spec.s3.as_ref().map(|it| (it.endpoint.clone(), it.access_key_id.clone()))
        };
        let is_same_login = previous.as_ref().is_some_and(|(it, _)| login(it) == login(self));
        let stored = previous.map(|(_, secrets)| secrets).unwrap_or_default();
        let key = self.s3.as_mut().and_then(|it| it.secret_access_key.take());
        BackupSecrets {
            passphrase: self
                .passphrase
                .take()
                .or(stored.passphrase.filter(|_| self.recipients.is_empty())),
            secret_access_key: key.or(stored.secret_access_key.filter(|_| is_same_login)),
        }
    }
}

impl BackupBucket {
    /// The prefix of the object keys: empty, or with one slash at its end.
    pub fn folder(&self) -> String {
        let folder = self.prefix.as_deref().unwrap_or_default().trim_matches('/');
        if folder.is_empty() { String::new() } else { format!("{folder}/") }
    }

    fn check(&self, errors: &mut FieldErrors) {
        let url = self.endpoint.trim_end_matches('/');
        let authority = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
        errors.require(authority.is_some_and(has_host), "endpoint", "invalid_url", || {
            message!(
                "backup_schedule.invalid_endpoint",
                "must be an https:// or http:// URL without a bucket or path"
            )
        });
        let is_plain = |name: &str| {
            !matches!(name, "" | "." | "..")
                && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it))
        };
        for (field, is_valid) in [
            ("bucket", is_plain(&self.bucket)),
            ("region", self.region.as_deref().is_none_or(is_plain)),
            ("prefix", self.folder().split_terminator('/').all(is_plain)),
        ] {
            errors.require(is_valid, field, "invalid_value", || {
                message!(
                    "backup_schedule.invalid_name",
                    "must use names that consist of letters, digits, '.', '_' and '-'"
                )
            });
        }
        if let Some(pem) = &self.ca_pem {
            validate_ca_pem(errors, "ca_pem", pem);
        }
    }
}

impl Spec for BackupScheduleSpec {
    const KIND: Kind = Kind::BackupSchedule;

    fn tidy(&mut self) {
        if let Some(pem) = self.s3.as_mut().and_then(|it| it.ca_pem.as_mut()) {
            tidy_pem(pem, Content::Certificate);
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        if let Some(path) = &self.directory {
            errors.require(self.s3.is_none(), "directory", "not_allowed", || {
                message!(
                    "backup_schedule.one_destination",
                    "cannot be combined with s3; create a schedule for each destination"
                )
            });
            let is_valid = path.starts_with('/') && !path.contains(char::is_control);
            errors.require(is_valid, "directory", "invalid_value", || {
                message!("backup_schedule.invalid_directory", "must be an absolute path")
            });
        }
        if let Some(bucket) = &self.s3 {
            errors.within("s3", |errors| bucket.check(errors));
        }
    }

    fn redact(&mut self) {
        self.secrets_sealed = None;
        self.take_secrets(None);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secrets_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secrets_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secrets_sealed.as_ref().map(|_| "secrets_sealed")
    }
}

impl fmt::Debug for BackupScheduleSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupScheduleSpec").field("s3", &self.s3).finish_non_exhaustive()
    }
}

impl fmt::Debug for BackupBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupBucket").field("bucket", &self.bucket).finish_non_exhaustive()
    }
}

impl fmt::Debug for BackupSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackupSecrets")
    }
}
