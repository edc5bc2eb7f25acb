//! What is wrong with the export of the audit trail.

use super::Subject;
use super::phrase::duration;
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
        about Subject::new(Kind::Node, node);
        says "node {node} cannot send the audit trail to syslog at {receiver}: {error}; {entries} will be sent \
            when the receiver is back",
            entries = counted(*pending_count, "pending entry", "pending entries");
        /// Audit entries have waited for more than a minute to be sent to syslog.
        ExportBehind(Warning, "audit_export_behind") { node: String, pending_count: u64, lag_s: i64 }
        about Subject::new(Kind::Node, node);
        says "the audit export to syslog is {lag} behind, with {entries}; check the receiver, and that \
            audit.syslog is set in node.toml on the leader, {node}",
            lag = duration(*lag_s),
            entries = counted(*pending_count, "pending entry", "pending entries");
        /// Audit entries were removed from the history before they reached syslog. Reported for a day.
        EntriesLost(Warning, "audit_entries_lost") { node: String, first_index: u64, last_index: u64 }
        about Subject::new(Kind::Node, node);
        says "audit entries with indexes from {first_index} to {last_index} were removed from the history \
            before node {node} could send them to syslog; the nodes' own logs still list those requests";
    }
}
