//! Problems about changes that await confirmation or were rolled back.

use std::collections::BTreeSet;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::check::FailedCheck;
use ballast_model::diagnostic::{ClusterProblem, short};
use ballast_model::status::ClusterStatus;
use ballast_model::{
    Command, Diagnostic, Message, Origin, ProvisionalChange, ResourceRef, Snapshot, UndoneChange,
};
use ballast_raft_store::History;

use crate::context::app::App;
use crate::context::call::Call;
use crate::scope;

/// Returns the time left to confirm a change. If this node has not started its timer yet, that is the full period.
pub(crate) fn left(app: &App, change: &ProvisionalChange) -> Duration {
    let left = app.store.confirmable_for(change.index);
    left.unwrap_or_else(|| Duration::from_millis(change.confirm_within_ms))
}

/// Returns the status problems for unconfirmed and recently rolled back changes.
pub(crate) async fn problems(app: &App, snapshot: &Snapshot) -> Vec<Diagnostic> {
    let cluster = &snapshot.state.cluster;
    let mut undone: Vec<_> =
        cluster.undone.iter().filter(|it| should_report(it, now_ms())).collect();
    if !undone.is_empty() {
        let history = app.store.history().await;
        undone.retain(|it| !is_superseded(it, &history));
    }
    let waiting = cluster.provisional.iter().map(|change| {
        let left = left(app, change);
        let refusal = if left.is_zero() { refusal(snapshot, change.index) } else { None };
        let (touched, auto_confirm) = (change.touched(), change.auto_confirm);
        let (change, actor) = (change.index, change.actor.clone());
        match refusal {
            Some(why) => {
                let problem =
                    ClusterProblem::ChangeNotUndone { change, actor, error: short(&why.text) };
                Diagnostic::from(problem).with_error_key(why.key.as_deref())
            }
            None => ClusterProblem::ChangeUnconfirmed {
                change,
                actor,
                auto_confirm,
                lacks_quorum: !app.store.status().has_quorum,
                resource_count: touched.len(),
                left_s: i64::try_from(left.as_secs()).unwrap_or(i64::MAX),
            }
            .into(),
        }
    });
    let failed: Vec<_> = undone.iter().filter_map(|it| failed_check(it)).collect();
    let undone = undone.into_iter().filter(|it| !is_told_by_check(it)).map(rollback);
    waiting.chain(undone.chain(failed).map(Diagnostic::from)).collect()
}

fn rollback(undone: &UndoneChange) -> ClusterProblem {
    ClusterProblem::ChangeUndone {
        change: undone.index,
        actor: undone.actor.clone(),
        undone_index: undone.undone_index,
        undone_by: undone.undone_by.clone(),
        overwritten: names(&undone.overwritten),
        left: names(&undone.left),
        kept: names(&undone.kept),
    }
}

/// Whether the problem of the failed check says all there is to say about a rollback.
fn is_told_by_check(undone: &UndoneChange) -> bool {
    undone.failed_check.is_some()
        && undone.overwritten.is_empty()
        && undone.left.is_empty()
        && undone.kept.is_empty()
}

fn failed_check(undone: &UndoneChange) -> Option<ClusterProblem> {
    let FailedCheck { cause, resource, comparison } = undone.failed_check.as_ref()?;
    Some(ClusterProblem::ChangeFailedCheck {
        change: undone.index,
        actor: undone.actor.clone(),
        cause: *cause,
        resource: resource.as_ref().map(ToString::to_string).unwrap_or_default(),
        before: comparison.stable,
        after: comparison.canary,
    })
}

/// Adds a scoped account's own changes to its status, from which all cluster-wide problems were removed.
pub(crate) async fn add_own_problems(call: &Call, status: &mut ClusterStatus) {
    let (scope, snapshot) = (call.scope(), call.app.snapshot());
    if scope.is_unlimited() {
        return;
    }
    let (config, cluster) = (&snapshot.state.config, &snapshot.state.cluster);
    let is_own = |index: u64| {
        cluster
            .provisional
            .iter()
            .any(|it| it.index == index && scope::owns_change(scope, config, it))
    };
    let undone = |index: u64| cluster.undone.iter().find(|it| it.index == index);
    let (problems, history) =
        (problems(&call.app, &snapshot).await, call.app.store.history().await);
    let sees_evidence = |undone: &UndoneChange| {
        let resource = undone.failed_check.as_ref().and_then(|it| it.resource.as_ref());
        // The rollback has deleted what the change itself had created.
        let made = history.records().rev().filter(|it| it.index == undone.index);
        let mut changed = made.flat_map(|it| &it.changed);
        resource.is_none_or(|it| {
            scope::sees(scope, config, it.kind, &it.name) || changed.any(|own| own.resource == *it)
        })
    };
    for diagnostic in problems {
        let own = match diagnostic.read() {
            Some(ClusterProblem::ChangeUnconfirmed { change, .. }) if is_own(change) => diagnostic,
            Some(ClusterProblem::ChangeNotUndone { change, actor, .. }) if is_own(change) => {
                // The reason may name other teams' resources.
                let error = format!("POST /unconfirmed/{change}/undo returns the reason");
                ClusterProblem::ChangeNotUndone { change, actor, error }.into()
            }
            Some(ClusterProblem::ChangeUndone { actor, .. }) if actor == call.actor() => diagnostic,
            // A shared resource may have affected another team's site.
            Some(ClusterProblem::ChangeFailedCheck { change, actor, .. })
                if actor == call.actor() =>
            {
                match undone(change) {
                    Some(it) if sees_evidence(it) => diagnostic,
                    Some(it) if is_told_by_check(it) => rollback(it).into(),
                    _ => continue,
                }
            }
            _ => continue,
        };
        status.problems.push(own.message.clone());
        status.diagnostics.push(own);
    }
}

/// Whether to report a recent rollback. A manual one is reported only if it overwrote or skipped resources.
pub(crate) fn should_report(undone: &UndoneChange, now_ms: u64) -> bool {
    let is_plain = undone.overwritten.is_empty() && undone.left.is_empty();
    let is_known = is_plain && !undone.undone_by.starts_with("node/");
    !is_known && now_ms.saturating_sub(undone.undone_at_ms) < ROLLBACK_REPORTED_MS
}

/// Whether operators have since edited everything that a rollback reverted. Other people's lost changes stay reported.
fn is_superseded(undone: &UndoneChange, history: &History) -> bool {
    let later = history.records().rev().take_while(|it| it.index > undone.undone_index);
    let edits =
        later.filter(|it| it.action.starts_with("edit") && !it.origin.actor.starts_with("node/"));
    let edited: BTreeSet<_> = edits.flat_map(|it| &it.changed).map(|it| &it.resource).collect();
    undone.overwritten.is_empty()
        && history.record(undone.undone_index).is_some_and(|rollback| {
            !rollback.changed.is_empty()
                && rollback.changed.iter().all(|it| edited.contains(&it.resource))
        })
}

/// Returns the reason why a change cannot currently be rolled back, if there is one.
pub(crate) fn refusal(snapshot: &Snapshot, change: u64) -> Option<Message> {
    let (origin, body) = (Origin::default(), snapshot.state.undo_command(change, None));
    let command = Command { origin, at_ms: 0, idempotency: None, note: None, body };
    snapshot.state.check(&command).err().map(|rejection| rejection.full_message())
}

pub(crate) fn names(resources: &[ResourceRef]) -> Vec<String> {
    resources.iter().map(ToString::to_string).collect()
}

/// How long the status reports that a change was rolled back, in ms (one day).
pub(crate) const ROLLBACK_REPORTED_MS: u64 = 24 * 60 * 60 * 1_000;
