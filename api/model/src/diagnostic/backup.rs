//! Scheduled backups that have failed or were missed.

use super::Subject;
use crate::base::kind::Kind;

diagnoses! {
    /// What is wrong with a backup schedule.
    #[non_exhaustive]
    BackupProblem {
        /// A scheduled backup cannot be written, or old ones cannot be listed or deleted. Ballast retries every 5 minutes.
        Failed(Warning, "backup_failed") { name: String, node: String, error: String }
        about Subject::new(Kind::BackupSchedule, name);
        says "backup schedule {name} has failed on node {node}: {error}";

        /// A scheduled backup is more than 30 minutes late, although no attempt has failed.
        Missed(Warning, "backup_missed") { name: String, node: String }
        about Subject::new(Kind::BackupSchedule, name);
        says "backup schedule {name} has missed a backup on node {node}; check its destination and the node's clock";
    }
}
