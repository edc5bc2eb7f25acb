//! Routes for the history and the audit trail.

use axum::http::Method;
use ballast_model::Role;

use crate::base::schema::schema;
use crate::context::route::{Access, ParameterText, Route};

const VIEWER: Access = Access::AtLeast(Role::Viewer);
const EDITOR: Access = Access::AtLeast(Role::Editor);
/// Maximum size of a request body, in bytes.
const BODY_MAX_BYTES: usize = 1024 * 1024;
/// Query parameters of the list endpoints.
const FILTER: &[&str] = &["actor", "cursor", "limit", "resource", "since_ms", "until_ms"];

/// Returns the routes. Those that decompress old documents have a concurrency limit, because documents can be large.
pub(crate) fn routes() -> Vec<Route> {
    let routes = vec![
        Route::new(Method::GET, "/api/v1/history", VIEWER, async |call| super::list(&call).await)
            .with_own_parameters(parameter)
            .described("list_history", "Lists configuration changes, newest first")
            .with_parameters(FILTER)
            .answers("200", "One page of results", schema("Page_HistoryEntry")),
        Route::new(Method::GET, "/api/v1/history/{index}", VIEWER, async |call| {
            super::show(&call).await
        })
        .in_turns(|app| &app.plans)
        .described("read_change", "Returns the field-level details of one change, without secrets")
        .answers("200", "The change", schema("HistoryDetail")),
        Route::new(Method::GET, "/api/v1/diff", VIEWER, async |call| super::diff(&call).await)
            .in_turns(|app| &app.plans)
            .with_own_parameters(parameter)
            .described("diff", "Compares the configuration at two points in the history")
            .with_parameters(&["from", "to"])
            .answers("200", "The differences", schema("ConfigDiff")),
        Route::new(Method::POST, "/api/v1/rollback", EDITOR, async |call| {
            super::roll_back(&call).await
        })
        .in_turns(|app| &app.applies)
        .described(
            "roll_back",
            "Atomically rolls back the declarative configuration to its state after an earlier \
             change; members keep their administrative states",
        )
        .with_parameters(&[
            "auto_confirm",
            "confirm_within_ms",
            "dry_run",
            "if_index",
            "note",
            "wait",
            "wait_timeout_ms",
        ])
        .reads(BODY_MAX_BYTES)
        .takes(schema("RollbackRequest"))
        .answers("200", "The result and the list of changes", schema("ApplyReport")),
        Route::new(Method::GET, "/api/v1/audit", VIEWER, async |call| super::audit(&call).await)
            .with_own_parameters(parameter)
            .described(
                "list_audit",
                "Lists the audit trail of changes, sign-ins, downloads and refused requests, \
                 newest first",
            )
            .with_parameters(FILTER)
            .answers("200", "One page of results", schema("Page_AuditEntry")),
    ];
    let verify = Route::new(Method::GET, "/api/v1/audit/verify", VIEWER, async |call| {
        super::verify(&call).await
    })
    .in_turns(|app| &app.plans)
    .described(
        "verify_audit",
        "Verifies that the audit trail is intact and identical on every node",
    )
    .answers("200", "The result from each node", schema("AuditReport"));
    routes.into_iter().map(Route::for_limited).chain([verify.unless_limited()]).collect()
}

/// Describes the query parameters that are specific to these routes or have a different meaning elsewhere.
fn parameter(name: &str) -> Option<ParameterText> {
    let string = || serde_json::json!({ "type": "string" });
    let number = || serde_json::json!({ "type": "integer", "minimum": 0 });
    Some(match name {
        "actor" => (string(), "Filter by actor: a username, token/NAME or node/NAME"),
        "cursor" => (number(), "The next_cursor value from the previous page"),
        "from" => (number(), "The index of the earlier configuration"),
        "resource" => (string(), "Filter by changed resource, such as pools/web"),
        "since_ms" => (number(), "Start of the time range, in ms since the Unix epoch"),
        "to" => (number(), "The index of the later configuration. Default: the current one"),
        "until_ms" => (number(), "End of the time range, in ms since the Unix epoch"),
        _ => return None,
    })
}
