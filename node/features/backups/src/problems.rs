//! Turns the nodes' reports into status problems.

use ballast_model::backup_schedule::BackupScheduleStatus;
use ballast_model::diagnostic::{BackupProblem, short};
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic};

/// How late a backup may be. This covers the turns of all nodes.
const GRACE_MS: u64 = 30 * 60_000;

pub(crate) fn all(config: &Config, nodes: &[NodeReport], now_ms: u64) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for schedule in config.backup_schedules.iter().filter(|it| it.spec.enabled) {
        let reports = nodes.iter().flat_map(|it| &it.status).filter_map(|node| {
            let status = node.backup_schedules.iter().find(|it| it.name == schedule.name)?;
            (status.revision == schedule.revision).then_some((node.name.as_str(), status))
        });
        problems.extend(of_schedule(reports.collect(), schedule.spec.s3.is_some(), now_ms));
    }
    problems
}

fn of_schedule(
    mut reports: Vec<(&str, &BackupScheduleStatus)>,
    is_shared: bool,
    now_ms: u64,
) -> Vec<Diagnostic> {
    // One node with a current backup is enough for a bucket, so a witness needs no access to it. The failure of a node
    // that has had access still counts, because the others may not have looked since.
    if is_shared && reports.iter().any(|(_, it)| it.error.is_none() && now_ms < it.due_at_ms) {
        reports.retain(|(_, it)| it.error.is_some() && it.newest_at_ms.is_some());
    }
    reports.sort_by_key(|(_, it)| it.error.is_none());
    let problems = reports.into_iter().filter_map(|(node, status)| {
        let (name, node) = (status.name.clone(), node.to_owned());
        let Some(error) = &status.error else {
            return (now_ms > status.due_at_ms + GRACE_MS)
                .then(|| BackupProblem::Missed { name, node }.into());
        };
        let problem = Diagnostic::from(BackupProblem::Failed { name, node, error: short(error) });
        Some(problem.with_error_key(status.error_key.as_deref()))
    });
    problems.take(if is_shared { 1 } else { usize::MAX }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_needs_one_current_backup_and_a_directory_one_on_each_node() {
        let good = BackupScheduleStatus { due_at_ms: 100, ..BackupScheduleStatus::default() };
        let failed = BackupScheduleStatus { error: Some("denied".to_owned()), ..good.clone() };
        let had_access = BackupScheduleStatus { newest_at_ms: Some(1), ..failed.clone() };
        let codes = |second, is_shared, now_ms| {
            let problems = of_schedule(vec![("lb1", &good), ("lb2", second)], is_shared, now_ms);
            problems.into_iter().map(|it| it.code).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(codes(&failed, true, 99), "");
        assert_eq!(codes(&had_access, true, 99), "backup_failed");
        assert_eq!(codes(&failed, false, 99), "backup_failed");
        assert_eq!(codes(&failed, true, 100), "backup_failed");
        assert_eq!(codes(&good, true, 100 + GRACE_MS), "");
        assert_eq!(codes(&good, true, 101 + GRACE_MS), "backup_missed");
        assert_eq!(codes(&failed, false, 101 + GRACE_MS), "backup_failed backup_missed");
    }
}
