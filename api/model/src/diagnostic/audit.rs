//! What is wrong with the export of the audit trail.

use std::fmt;

use super::{Diagnosis, Subject, span};
use crate::base::kind::Kind;
use crate::base::words::counted;

diagnoses! {
    /// What is wrong with the export of the audit trail to syslog.
    #[non_exhaustive]
    AuditProblem {
        /// The leader cannot send the audit trail to the syslog receiver.
        ExportFailing(Warning, "audit_export_failing") {
            node: String,
            receiver: String,
            pending_count: u64,
            error: String,
        }
        /// Audit entries have waited for more than a minute to be sent to syslog.
        ExportBehind(Warning, "audit_export_behind") { node: String, pending_count: u64, lag_s: i64 }
        /// Audit entries were removed from the history before they reached syslog. Reported for a day.
        EntriesLost(Warning, "audit_entries_lost") { node: String, first_index: u64, last_index: u64 }
    }
}

impl Diagnosis for AuditProblem {
    fn resource(&self) -> Option<Subject> {
        let (Self::ExportFailing { node, .. }
        | Self::ExportBehind { node, .. }
        | Self::EntriesLost { node, .. }) = self;
        Some(Subject::new(Kind::Node, node))
    }
}

impl fmt::Display for AuditProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ExportFailing { node, receiver, pending_count, error } => write!(
                f,
                "node {node} cannot send the audit trail to syslog at {receiver}: {error}; {} will be sent when the \
                 receiver is back",
                counted(*pending_count, "pending entry", "pending entries")
            ),
            Self::EntriesLost { node, first_index, last_index } => write!(
                f,
                "audit entries with indexes from {first_index} to {last_index} were removed from the history before \
                 node {node} could send them to syslog; the nodes' own logs still list those requests"
            ),
            Self::ExportBehind { node, pending_count, lag_s } => write!(
                f,
                "the audit export to syslog is {} behind, with {}; check the receiver, and that audit.syslog is set \
                 in node.toml on the leader, {node}",
                span(*lag_s),
                counted(*pending_count, "pending entry", "pending entries")
            ),
        }
    }
}
