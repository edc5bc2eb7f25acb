//! Confirmed commits: lists the changes that await confirmation, confirms them, or rolls them back immediately.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use ballast_clock::now_ms;
use ballast_model::api::UnconfirmedChange;
use ballast_model::diagnostic::{ClusterProblem, short};
use ballast_model::plan::{Plan, PlanAction, Warning};
use ballast_model::status::ClusterStatus;
use ballast_model::{
    Cluster, Command, CommandBody, Diagnostic, Message, Origin, ProvisionalChange, ResourceRef,
    Role, Snapshot, UndoneChange, message,
};
use serde_json::json;

use crate::app::App;
use crate::call::Call;
use crate::failure::{self, Answer, Failure};
use crate::openapi::schema;
use crate::route::{Access, Route};
use crate::{scope, write};

const EDITOR: Access = Access::AtLeast(Role::Editor);
/// Maximum number of resources listed for one change.
const NAMED_MAX_COUNT: usize = 100;
/// How long the status reports that a change was rolled back, in ms (one day).
const ROLLBACK_REPORTED_MS: u64 = 24 * 60 * 60 * 1_000;

/// Returns the routes. `write_parameters` are the query parameters of those that write.
pub(crate) fn routes(write_parameters: &'static [&'static str]) -> Vec<Route> {
    let path = |rest: &str| format!("/api/v1/unconfirmed{rest}");
    let routes = vec![
        Route::new(Method::GET, &path(""), Access::AtLeast(Role::Viewer), async |call| list(&call))
            .described("list_unconfirmed", "Lists changes awaiting confirmation, oldest first")
            .answers(
                "200",
                "The changes",
                json!({ "type": "array", "items": schema("UnconfirmedChange") }),
            ),
        Route::new(Method::POST, &path("/{index}/confirm"), EDITOR, async |call| {
            confirm(&call).await
        })
        .described("confirm_change", "Confirms a change, so that it is not rolled back")
        .with_parameters(write_parameters)
        .answers_with("204", "Success", None),
        Route::new(Method::POST, &path("/{index}/undo"), EDITOR, async |call| undo(&call).await)
            .described("undo_change", "Rolls back an unconfirmed change immediately")
            .with_parameters(write_parameters)
            .answers("200", "What was rolled back and what was kept", schema("UndoneChange")),
    ];
    routes.into_iter().map(Route::for_limited).collect()
}

fn list(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let waiting = snapshot.state.cluster.provisional.iter();
    let waiting = waiting.filter(|it| scope::owns_change(call.scope(), &snapshot.state.config, it));
    let changes: Vec<_> = waiting.map(|change| shown(&call.app, change)).collect();
    failure::json(StatusCode::OK, &changes)
}

async fn confirm(call: &Call) -> Answer {
    let body = CommandBody::Confirm { change: named(call)? };
    let done = write::commit(call, body, Vec::new()).await?;
    Ok(done.note(failure::no_content()))
}

async fn undo(call: &Call) -> Answer {
    let change = named(call)?;
    let done = write::commit(call, CommandBody::Undo { change }, Vec::new()).await?;
    let undone = done.state.cluster.undone.iter().find(|undone| undone.index == change);
    let Some(undone) = undone else {
        return Err(Failure::not_found(message!(
            "api.rollback_record_expired",
            "the record of rolling back change {change} is no longer available",
            change
        )));
    };
    Ok(done.note(failure::json(StatusCode::OK, undone)?))
}

fn named(call: &Call) -> Answer<u64> {
    let text = call.path_part("index");
    text.parse().map_err(|_| {
        Failure::not_found(message!(
            "api.invalid_change",
            "there is no change {text:?}; changes are identified by their index",
            text
        ))
    })
}

fn shown(app: &App, change: &ProvisionalChange) -> UnconfirmedChange {
    UnconfirmedChange {
        change: change.index,
        actor: change.actor.clone(),
        at_ms: change.at_ms,
        left_ms: u64::try_from(left(app, change).as_millis()).unwrap_or(u64::MAX),
        resource_count: change.touched().len(),
        resources: change.touched().take(NAMED_MAX_COUNT).collect(),
        changed_since: change.changed_since.iter().take(NAMED_MAX_COUNT).cloned().collect(),
    }
}

/// Returns the time left to confirm a change. If this node has not started its timer yet, that is the full period.
fn left(app: &App, change: &ProvisionalChange) -> Duration {
    let left = app.store.confirmable_for(change.index);
    left.unwrap_or_else(|| Duration::from_millis(change.confirm_within_ms))
}

/// Warns about resources in `plan` that would be reverted if a pending unconfirmed change is rolled back.
pub(crate) fn warnings(cluster: &Cluster, plan: &Plan) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for change in &cluster.provisional {
        let touched: BTreeSet<ResourceRef> = change.touched().collect();
        let items = plan.items.iter().filter(|item| item.action != PlanAction::Unchanged);
        let again = items.filter(|item| touched.contains(&item.resource));
        let named: Vec<_> = again.take(NAMED_MAX_COUNT).map(|item| &item.resource).collect();
        let again: Vec<_> = named.iter().copied().map(Message::from).collect();
        if !again.is_empty() {
            let message = message!(
                "warning.change_unconfirmed_overlap",
                "change {change} is awaiting confirmation; rolling it back also reverts your \
                 changes to {resources}",
                change = change.index,
                resources = Message::list(again)
            );
            let warning = Warning::general("change_unconfirmed_overlap", message);
            warnings.push(named.iter().fold(warning, |all, it| all.naming(it.kind, &it.name)));
        }
    }
    warnings
}

/// Returns the status problems for unconfirmed and recently rolled back changes.
pub(crate) fn problems(app: &App, snapshot: &Snapshot) -> Vec<Diagnostic> {
    let cluster = &snapshot.state.cluster;
    let waiting = cluster.provisional.iter().map(|change| {
        let left = left(app, change);
        let refusal = if left.is_zero() { refusal(snapshot, change.index) } else { None };
        let (change, actor, touched) = (change.index, change.actor.clone(), change.touched());
        match refusal {
            Some(why) => {
                let problem =
                    ClusterProblem::ChangeNotUndone { change, actor, error: short(&why.text) };
                Diagnostic::from(problem).with_error_key(why.key.as_deref())
            }
            None => ClusterProblem::ChangeUnconfirmed {
                change,
                actor,
                resource_count: touched.len(),
                left_s: i64::try_from(left.as_secs()).unwrap_or(i64::MAX),
            }
            .into(),
        }
    });
    let now_ms = now_ms();
    let undone = cluster.undone.iter().filter(|undone| should_report(undone, now_ms));
    let undone = undone.map(|undone| ClusterProblem::ChangeUndone {
        change: undone.index,
        actor: undone.actor.clone(),
        undone_index: undone.undone_index,
        undone_by: undone.undone_by.clone(),
        overwritten: names(&undone.overwritten),
        left: names(&undone.left),
    });
    waiting.chain(undone.map(Diagnostic::from)).collect()
}

/// Adds a scoped account's own changes to its status, from which all cluster-wide problems were removed.
pub(crate) fn add_own_problems(call: &Call, status: &mut ClusterStatus) {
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
    for diagnostic in problems(&call.app, &snapshot) {
        let own = match diagnostic.read() {
            Some(ClusterProblem::ChangeUnconfirmed { change, .. }) if is_own(change) => diagnostic,
            Some(ClusterProblem::ChangeNotUndone { change, actor, .. }) if is_own(change) => {
                // The reason may name other teams' resources.
                let error = format!("POST /unconfirmed/{change}/undo returns the reason");
                ClusterProblem::ChangeNotUndone { change, actor, error }.into()
            }
            Some(ClusterProblem::ChangeUndone { actor, .. }) if actor == call.actor() => diagnostic,
            _ => continue,
        };
        status.problems.push(own.message.clone());
        status.diagnostics.push(own);
    }
}

/// Whether to report a recent rollback. A manual one is reported only if it overwrote or skipped resources.
fn should_report(undone: &UndoneChange, now_ms: u64) -> bool {
    let is_plain = undone.overwritten.is_empty() && undone.left.is_empty();
    let is_known = is_plain && !undone.undone_by.starts_with("node/");
    !is_known && now_ms.saturating_sub(undone.undone_at_ms) < ROLLBACK_REPORTED_MS
}

/// Returns the reason why a change cannot currently be rolled back, if there is one.
fn refusal(snapshot: &Snapshot, change: u64) -> Option<Message> {
    let (origin, body) = (Origin::default(), CommandBody::Undo { change });
    let command = Command { origin, at_ms: 0, idempotency: None, note: None, body };
    snapshot.state.check(&command).err().map(|rejection| rejection.full_message())
}

fn names(resources: &[ResourceRef]) -> Vec<String> {
    resources.iter().map(ToString::to_string).collect()
}
