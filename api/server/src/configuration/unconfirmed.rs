//! Confirmed commits: lists the changes that await confirmation, confirms them, or rolls them back immediately.

use std::collections::BTreeSet;

use axum::http::{Method, StatusCode};
use ballast_model::api::UnconfirmedChange;
use ballast_model::plan::{Plan, PlanAction, Warning};
use ballast_model::{CommandBody, Message, ProvisionalChange, ResourceRef, Role, State, message};
use serde_json::json;

use crate::base::failure::{self, Answer, Failure};
use crate::base::schema::schema;
use crate::changes::write;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::scope;
use crate::status::unconfirmed::left;

const EDITOR: Access = Access::AtLeast(Role::Editor);
/// Maximum number of resources listed for one change.
const NAMED_MAX_COUNT: usize = 100;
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
    let body = call.app.fresh_snapshot().await?.state.undo_command(change, None);
    let done = write::commit(call, body, Vec::new()).await?;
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
        auto_confirm: change.auto_confirm,
        resource_count: change.touched().len(),
        resources: change.touched().take(NAMED_MAX_COUNT).collect(),
        changed_since: change.changed_since.iter().take(NAMED_MAX_COUNT).cloned().collect(),
    }
}

/// Warns about resources in `plan` that would be reverted if a pending unconfirmed change is rolled back.
pub(crate) fn warnings(state: &State, actor: &str, plan: &Plan) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for change in state.cluster.provisional.iter().filter(|it| !state.keeps_later_edits(it, actor))
    {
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
