//! The export of the audit trail.

use ballast_model::diagnostic::AuditProblem;

use super::span;

pub(super) fn problem(problem: &AuditProblem) -> String {
    match problem {
        AuditProblem::ExportFailing { node, receiver, pending_count, error } => format!(
            "节点 {node} 无法将审计日志发送到 syslog 服务器 {receiver}：{error}；{pending_count} 条待发记录将在服务器恢复后补发"
        ),
        AuditProblem::ExportBehind { node, pending_count, lag_s } => format!(
            "审计日志的 syslog 导出已落后 {}，有 {pending_count} 条待发；请检查 syslog 服务器，并确认 Leader 节点 {node} 的 node.toml 设置了 audit.syslog",
            span(*lag_s)
        ),
        AuditProblem::EntriesLost { node, first_index, last_index } => format!(
            "索引 {first_index} 至 {last_index} 之间的审计日志在节点 {node} 将其发送到 syslog 之前已从历史中移除；各节点自身的日志仍记录了这些请求"
        ),
        other => other.to_string(),
    }
}
