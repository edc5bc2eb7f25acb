//! Whether the audit trail reaches syslog. Only the leader sends it, so the leader's report counts.

use ballast_model::diagnostic::{AuditProblem, short};
use ballast_model::{Diagnostic, State};

use crate::base::node::AuditExport;
use crate::context::app::App;
use crate::peers::protocol::AUDIT_EXPORT;
use crate::peers::reports::{PEER_TIMEOUT, leader_name};

/// How long an entry may wait before the export counts as behind, in s. The alert rule has the same threshold.
const LAG_MAX_S: u64 = 60;

/// What is wrong with the export, if anything.
pub(super) async fn problems(app: &App, state: &State) -> Vec<Diagnostic> {
    let Some((node, export)) = of_leader(app, state).await else { return Vec::new() };
    let lost = export.lost.map(|(first_index, last_index)| AuditProblem::EntriesLost {
        node: node.clone(),
        first_index,
        last_index,
    });
    judge(node, export).into_iter().chain(lost).map(Diagnostic::from).collect()
}

/// The leader's name and its export.
async fn of_leader(app: &App, state: &State) -> Option<(String, AuditExport)> {
    let local = app.node.audit_export();
    if local.is_none() && state.cluster.audit_exported_index.is_none() {
        return None;
    }
    let (leader_id, leader) = app.store.status().leader_id.zip(leader_name(app))?;
    let of_leader: Option<AuditExport> = match leader_id == app.store.node_id() {
        true => None,
        false => {
            let asked = app.store.peers().call(leader_id, AUDIT_EXPORT, &(), PEER_TIMEOUT);
            asked.await.unwrap_or_default()
        }
    };
    // A leader without the setting sends nothing, which shows as lag on this node.
    Some((leader, of_leader.or(local)?))
}

fn judge(node: String, export: AuditExport) -> Option<AuditProblem> {
    let AuditExport { receiver, pending_count, lag_s, error, .. } = export;
    if let Some(error) = error {
        let error = short(&error);
        return Some(AuditProblem::ExportFailing { node, receiver, pending_count, error });
    }
    (lag_s > LAG_MAX_S).then(|| {
        let lag_s = i64::try_from(lag_s).unwrap_or(i64::MAX);
        AuditProblem::ExportBehind { node, pending_count, lag_s }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_a_problem_at_once_and_lag_after_a_minute() {
        let code = |lag_s, error: Option<&str>| {
            let export =
                AuditExport { lag_s, error: error.map(str::to_owned), ..Default::default() };
            judge("lb1".to_owned(), export).map(|problem| Diagnostic::from(problem).code)
        };
        assert_eq!(code(LAG_MAX_S, None), None);
        assert_eq!(code(LAG_MAX_S + 1, None).unwrap(), "audit_export_behind");
        assert_eq!(code(0, Some("refused")).unwrap(), "audit_export_failing");
    }
}
