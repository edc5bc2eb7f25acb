//! The routes of the history and of the audit trail.

use axum::http::Method;
use ballast_model::Role;

use crate::openapi::schema;
use crate::route::{Access, ParameterText, Route};
use crate::routes::OF_CLUSTER;

const VIEWER: Access = Access::AtLeast(Role::Viewer);
const EDITOR: Access = Access::AtLeast(Role::Editor);
/// Largest body, in bytes.
const BODY_MAX_BYTES: usize = 1024 * 1024;
/// Query parameters of the lists.
const FILTER: &[&str] = &["actor", "cursor", "limit", "resource", "since_ms", "until_ms"];

/// Every one of them. Those that unpack documents of the past take turns, for these may be large.
pub(crate) fn routes() -> Vec<Route> {
    let routes = vec![
        Route::new(Method::GET, "/api/v1/history", VIEWER, async |call| super::list(&call).await)
            .with_own_parameters(parameter)
            .described("list_history", "Changes of the configuration, the newest first")
            .with_parameters(FILTER)
            .answers("200", "A page", schema("Page_HistoryEntry")),
        Route::new(Method::GET, "/api/v1/history/{index}", VIEWER, async |call| {
            super::show(&call).await
        })
        .in_turns(|app| &app.plans)
        .described("read_change", "What one change did, field by field, without secrets")
        .answers("200", "The change", schema("HistoryDetail")),
        Route::new(Method::GET, "/api/v1/diff", VIEWER, async |call| super::diff(&call).await)
            .in_turns(|app| &app.plans)
            .with_own_parameters(parameter)
            .described("diff", "What differs between the configurations after two changes")
            .with_parameters(&["from", "to"])
            .answers("200", "The differences", schema("ConfigDiff")),
        Route::new(Method::POST, "/api/v1/rollback", EDITOR, async |call| {
            super::roll_back(&call).await
        })
        .in_turns(|app| &app.applies)
        .described(
            "roll_back",
            "Brings what can be declared back to what it was after a change, all of it or nothing; \
             members keep the state that operators gave them",
        )
        .with_parameters(&[
            "confirm_within_ms",
            "dry_run",
            "if_index",
            "note",
            "wait",
            "wait_timeout_ms",
        ])
        .reads(BODY_MAX_BYTES)
        .takes(schema("RollbackRequest"))
        .answers("200", "What was done", schema("ApplyReport")),
        Route::new(Method::GET, "/api/v1/audit", VIEWER, async |call| super::audit(&call).await)
            .with_own_parameters(parameter)
            .described(
                "list_audit",
                "Changes, sign-ins, downloads and refused requests, the newest first",
            )
            .with_parameters(FILTER)
            .answers("200", "A page", schema("Page_AuditEntry")),
    ];
    let verify = Route::new(Method::GET, "/api/v1/audit/verify", VIEWER, async |call| {
        super::verify(&call).await
    })
    .in_turns(|app| &app.plans)
    .described("verify_audit", "Whether the audit trail is whole, and the same on every node")
    .answers("200", "What each node says", schema("AuditReport"));
    routes.into_iter().map(Route::for_limited).chain([verify.unless_limited(OF_CLUSTER)]).collect()
}

/// The query parameters that mean something else elsewhere, or are nowhere else.
fn parameter(name: &str) -> Option<ParameterText> {
    let string = || serde_json::json!({ "type": "string" });
    let number = || serde_json::json!({ "type": "integer", "minimum": 0 });
    Some(match name {
        "actor" => (string(), "Only what this user, token/NAME or node/NAME did or tried"),
        "cursor" => (number(), "The next_cursor of the page before"),
        "from" => (number(), "The index of the earlier configuration"),
        "resource" => (string(), "Only changes of this resource, such as pools/web"),
        "since_ms" => (number(), "Only since then, in ms since the Unix epoch"),
        "to" => (number(), "The index of the later configuration; absent: the present one"),
        "until_ms" => (number(), "Only until then, in ms since the Unix epoch"),
        _ => return None,
    })
}
