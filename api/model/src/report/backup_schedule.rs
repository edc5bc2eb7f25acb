//! The state of backup schedules, and their files.

use serde::{Deserialize, Serialize};

use crate::base::message::MessageKey;

/// What one node has found at the destination of a backup schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupScheduleStatus {
    /// The backup schedule.
    pub name: String,
    /// The revision of the schedule that this status refers to.
    pub revision: u64,
    /// Number of backups.
    pub count: usize,
    /// When the latest backup was created, in ms since the Unix epoch. Absent if none is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_at_ms: Option<u64>,
    /// When the next backup is due, in ms since the Unix epoch.
    pub due_at_ms: u64,
    /// Why the last attempt failed, in English.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The ID and parameters of `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
}

/// The backups of a schedule, as the responding node finds them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ScheduledBackups {
    /// The responding node.
    pub node: String,
    /// The backups, newest first.
    pub items: Vec<ScheduledBackup>,
}

/// One backup of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ScheduledBackup {
    /// The name of the file, without its directory or prefix.
    pub file: String,
    /// When it was created, in ms since the Unix epoch.
    pub created_at_ms: u64,
}
