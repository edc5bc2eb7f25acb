//! Telling a healthy member that has another role, such as a replica, from one that has failed.
//!
//! Invariant: a member is a standby only if a check shows that it works, and no check shows that it does not.

use ballast_balance::HealthReport;
use ballast_model::MonitorKind;
use ballast_model::diagnostic::CheckFailure;
use ballast_model::status::Health;

use super::Target;

/// What one monitor says about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It works.
    Healthy,
    /// It works, and reports a role other than the required one.
    OtherRole,
    /// It responds, but not as the required role does. A broken server might respond the same way.
    NotSelected,
    /// It is down.
    Failed,
    /// Nothing that shows whether it works.
    Unknown,
}

impl Target {
    pub(super) fn verdict(&self) -> Verdict {
        let spec = &self.monitor.spec;
        match self.machine.health() {
            Health::Down => {}
            Health::Up if !spec.role_check && spec.kind != MonitorKind::Agent => {
                return Verdict::Healthy;
            }
            Health::Up | Health::Checking | Health::Unmonitored => return Verdict::Unknown,
        }
        match self.machine.report().failure.and_then(|failure| failure.read()) {
            // A replica that has lost its primary is neither.
            Some(CheckFailure::WrongRole { role, .. })
                if role == "primary" || role == "replica" =>
            {
                Verdict::OtherRole
            }
            Some(CheckFailure::ScriptStep { received, .. }) if received.is_empty() => {
                Verdict::Failed
            }
            Some(
                CheckFailure::HttpStatus { .. }
                | CheckFailure::HttpBody { .. }
                | CheckFailure::QueryResult { .. }
                | CheckFailure::ScriptStep { .. }
                | CheckFailure::ProgramFailed { .. },
            ) if spec.role_check => Verdict::NotSelected,
            _ => Verdict::Failed,
        }
    }
}

/// Marks the failure in `report` if the member's monitors show that it is a standby.
pub(super) fn mark(report: &mut HealthReport, verdicts: &[Verdict]) {
    let has = |verdict| verdicts.contains(&verdict);
    let works = has(Verdict::Healthy) || has(Verdict::OtherRole);
    if let (Health::Down, Some(failure)) = (report.health, &mut report.failure) {
        failure.set_standby(works && !has(Verdict::Failed));
    }
}

pub(super) fn is_marked(report: &HealthReport) -> bool {
    report.failure.as_ref().is_some_and(|failure| failure.is_standby())
}
