//! Problems that the adaptive algorithm has found.

use ballast_model::diagnostic::AdaptiveProblem;

pub(super) fn problem(problem: &AdaptiveProblem) -> String {
    match problem {
        AdaptiveProblem::MemberFailing { pool, member, error_percent, nodes } => format!(
            "服务器池 {pool} 的成员 {member} 未被标记为故障，但来自 {} 的请求有 {error_percent}% 返回错误；请修复或排空该成员",
            nodes.join("、")
        ),
        AdaptiveProblem::MemberStalled { pool, member, nodes } => {
            format!(
                "服务器池 {pool} 的成员 {member} 未被标记为故障，但不响应来自 {} 的请求；请修复或排空该成员",
                nodes.join("、")
            )
        }
        AdaptiveProblem::Frozen { pool } => {
            format!("服务器池 {pool} 的学习已冻结，权重不再随成员状况调整")
        }
        AdaptiveProblem::Reverted { pool, nodes } => {
            format!("服务器池 {pool} 的学习权重效果更差，已在 {} 上回退到 P2C", nodes.join("、"))
        }
        other => other.to_string(),
    }
}
