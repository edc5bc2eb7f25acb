//! The OpenAPI 3.1 description of the API: paths from the list of routes, schemas from the types.
//!
//! Its text is committed as `openapi.json` and checked against this code, so that nobody changes
//! the API without seeing it in a review.

mod drafts;
mod generators;
mod status;
mod text;

use std::sync::OnceLock;

use axum::response::Response;
use ballast_model::api::{
    AccountInfo, AccountRules, ApplyReport, ClusterInfo, Credentials, DrainRequest, JoinTokenInfo,
    JoinTokenRequest, NewToken, Page, PasswordChange, RecoveryCodes, ResourceIndex,
    SecondFactorConfirmation, SecondFactorOffer, SecondFactorRequest, SessionInfo, SetupRequest,
    SetupState, UnconfirmedChange,
};
use ballast_model::backup::BackupReport;
use ballast_model::cache::{CacheReport, PurgeReport, PurgeRequest};
use ballast_model::config::TeamUsage;
use ballast_model::event::Event;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::ha::{FailoverReport, FailoverRequest, HaOverview, HaTimeline, Preview};
use ballast_model::history::{
    AuditEntry, AuditReport, ConfigDiff, HistoryDetail, HistoryEntry, RollbackRequest,
};
use ballast_model::limits::{
    CONFIRM_WITHIN_MAX_MS, CONFIRM_WITHIN_MIN_MS, IDEMPOTENCY_KEY_MAX_BYTES, NOTE_MAX_BYTES,
};
use ballast_model::measurements::Measurements;
use ballast_model::monitor_test::MonitorTestReport;
use ballast_model::packets::connections::ConnectionList;
use ballast_model::packets::{PacketQuestion, PacketReport};
use ballast_model::plan::SiteConversion;
use ballast_model::requests::RecentRequests;
use ballast_model::server_test::{ServerTestReport, ServerTestRequest};
use ballast_model::servers::{ServerActionReport, ServerActionRequest, ServerList};
use ballast_model::sign_in::{
    ProviderTestReport, ProviderTestRequest, SignInOptions, TicketRequest,
};
use ballast_model::spec::policy::{CertificateMatch, FieldMatch, PathMatch, PoolDown, UriMatch};
use ballast_model::status::{ClusterStatus, NodeStatus};
use ballast_model::{Declaration, MemberSpec, Plan, Problem, UndoneChange};
use serde_json::{Map, Value, json};
use utoipa::OpenApi;

use crate::base::schema::schema;
use crate::context::call::Call;
use crate::context::feature::Features;
use crate::context::route::{Access, AnswerText, BodyText, ParameterText, Route};
use crate::http::routes::routes;

use text::DocumentText;

/// The types in requests and responses, except those of resource kinds and features.
#[derive(OpenApi)]
#[openapi(components(schemas(
    AccountInfo,
    AccountRules,
    ApplyReport,
    AuditReport,
    BackupReport,
    ClusterInfo,
    ClusterStatus,
    ConfigDiff,
    Credentials,
    Declaration,
    ConnectionList,
    DrainRequest,
    ballast_model::incident::BlockRequest,
    Event,
    ExplainReport,
    ExplainRequest,
    FailoverReport,
    FailoverRequest,
    FieldMatch,
    HaOverview,
    crate::configuration::import::ImportRequest,
    ballast_import::Imported,
    HaTimeline,
    HistoryDetail,
    ballast_model::api::ContinueAloneReport,
    ballast_model::api::ContinueAloneRequest,
    JoinTokenInfo,
    JoinTokenRequest,
    Measurements,
    MemberSpec,
    NewToken,
    NodeStatus,
    PacketQuestion,
    PacketReport,
    Page<AuditEntry>,
    Page<HistoryEntry>,
    PasswordChange,
    PathMatch,
    PoolDown,
    UriMatch,
    CertificateMatch,
    Plan,
    Preview,
    Problem,
    ProviderTestReport,
    ProviderTestRequest,
    RecoveryCodes,
    ResourceIndex,
    RollbackRequest,
    CacheReport,
    MonitorTestReport,
    RecentRequests,
    ServerActionReport,
    ServerActionRequest,
    ServerList,
    PurgeReport,
    SiteConversion,
    TeamUsage,
    PurgeRequest,
    ServerTestReport,
    ServerTestRequest,
    SecondFactorConfirmation,
    SecondFactorOffer,
    SecondFactorRequest,
    SessionInfo,
    SetupRequest,
    SetupState,
    SignInOptions,
    TicketRequest,
    UnconfirmedChange,
    UndoneChange,
)))]
struct Schemas;

/// The document as it is committed: indented, with a line break at its end.
pub fn document_text(features: &Features) -> String {
    let mut text = serde_json::to_string_pretty(&document(features)).unwrap_or_default();
    text.push('\n');
    text
}

/// `GET /openapi.json`.
pub(crate) fn serve(call: &Call) -> Response {
    let text = call.app.state::<OnceLock<DocumentText>>();
    text.get_or_init(|| DocumentText::new(document_text(&call.app.features))).serve(&call.headers)
}

/// The document.
pub fn document(features: &Features) -> Value {
    let mut schemas = Schemas::openapi();
    schemas.merge(ballast_model::kind_schemas());
    features.iter().for_each(|feature| schemas.merge(feature.schemas()));
    let mut components = serde_json::to_value(schemas)
        .ok()
        .and_then(|mut document| document.get_mut("components").map(Value::take))
        .unwrap_or_else(|| json!({}));
    if let Some(Value::Object(schemas)) = components.get_mut("schemas") {
        drafts::take_what_is_read(schemas);
        ballast_model::complete_spec_schemas(schemas);
        status::describe(schemas, features);
        generators::simplify(schemas);
    }
    components["securitySchemes"] = json!({
        "bearer": {
            "type": "http",
            "scheme": "bearer",
            "description": "An API token (blst_…) or a session token",
        },
        "session": {
            "type": "apiKey",
            "in": "cookie",
            "name": crate::credentials::session::COOKIE,
            "description": "The session cookie. Changes also require the session's csrf_token in X-CSRF-Token",
        },
    });
    let mut paths = Map::new();
    for route in routes(features) {
        let path = paths.entry(route.path.clone()).or_insert_with(|| json!({}));
        path[route.method.as_str().to_lowercase()] = operation(&route);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Ballast",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
            "description": "Any node accepts any request, including writes. Every response \
                includes X-Ballast-Index (the last log index that the node has applied) and \
                X-Request-Id. Errors are RFC 9457 problem details with a stable code.",
        },
        "paths": paths,
        "components": components,
    })
}

fn operation(route: &Route) -> Value {
    let mut operation = json!({
        "operationId": route.id,
        "summary": route.summary,
        "tags": [route.tag],
        "parameters": parameters(route),
        "responses": responses(route),
    });
    if let Some(BodyText { media_type, schema, is_required }) = &route.body {
        operation["requestBody"] = json!({
            "required": is_required,
            "content": { *media_type: { "schema": schema } },
        });
    }
    match route.access {
        Access::Public => operation["security"] = json!([]),
        Access::AtLeast(role) => {
            operation["security"] = json!([{ "bearer": [] }, { "session": [] }]);
            operation["x-ballast-role"] = role.as_str().into();
        }
    }
    operation
}

fn parameters(route: &Route) -> Vec<Value> {
    let in_path = route.path.split('/').filter_map(|segment| {
        let name = segment.strip_prefix('{')?.strip_suffix('}')?;
        let schema = json!({ "type": "string" });
        Some(json!({ "name": name, "in": "path", "required": true, "schema": schema }))
    });
    let in_query = route.parameters.iter().map(|name| {
        let own = (route.own_parameter)(name);
        let (schema, description) = own.unwrap_or_else(|| query_parameter(name));
        json!({ "name": name, "in": "query", "schema": schema, "description": description })
    });
    let header = |name: &str, description: &str| {
        let mut schema = json!({ "type": "string" });
        if name == "Idempotency-Key" {
            schema["minLength"] = 1.into();
            schema["maxLength"] = IDEMPOTENCY_KEY_MAX_BYTES.into();
        }
        json!({ "name": name, "in": "header", "schema": schema, "description": description })
    };
    let mut all: Vec<_> = in_path.chain(in_query).collect();
    if route.parameters.contains(&"dry_run") {
        all.push(header(
            "Idempotency-Key",
            "A unique key for this write. A retry with the same key within 24 hours is not \
             applied again",
        ));
    }
    all.extend(route.headers.iter().map(|(name, meaning)| header(name, meaning)));
    all
}

/// The query parameters of the timeline of traffic groups that mean something else elsewhere.
pub(crate) fn timeline_parameter(name: &str) -> Option<ParameterText> {
    let limit = json!({ "type": "integer", "minimum": 1, "maximum": 1000, "default": 100 });
    (name == "limit").then_some((limit, "Maximum number of transitions to return"))
}

/// The query parameters of the live tail.
pub(crate) fn tail_parameter(name: &str) -> ParameterText {
    let string = || json!({ "type": "string", "maxLength": 1024 });
    match name {
        "client" => (string(), "Filter by client network, such as 192.0.2.0/24"),
        "member" => (string(), "Filter by member"),
        "min_duration_ms" => {
            (json!({ "type": "integer", "minimum": 0 }), "Minimum request duration, in ms")
        }
        "node" => (string(), "Filter by node. Default: all traffic nodes"),
        "path_prefix" => (string(), "Filter by prefix of the request target"),
        "pool" => (string(), "Filter by pool"),
        "site" => (string(), "Filter by site"),
        "rate_max_per_s" => (
            json!({ "type": "integer", "minimum": 1, "maximum": 1000, "default": 100 }),
            "Maximum records per node per second; the rest are only counted",
        ),
        "reason" => (string(), "Filter by failure reason; `any` matches all failures"),
        "status" => (string(), "Filter by response status, such as 503, 5xx, 400-499 or none"),
        _ => (string(), "Filter by virtual server"),
    }
}

fn query_parameter(name: &str) -> ParameterText {
    let boolean = || json!({ "type": "boolean", "default": false });
    let string = || json!({ "type": "string" });
    match name {
        "allow_empty" => (
            boolean(),
            "With prune: accept a configuration that contains no resources, and delete all \
             resources of the kinds it lists",
        ),
        "auto_confirm" => (
            json!({ "type": "boolean", "default": false }),
            "With confirm_within_ms of at least a minute: confirm the change if its traffic stays healthy, and roll it back \
             early if it does not",
        ),
        "confirm_within_ms" => (
            json!({
                "type": "integer",
                "minimum": CONFIRM_WITHIN_MIN_MS,
                "maximum": CONFIRM_WITHIN_MAX_MS,
            }),
            "Roll back the change automatically unless it is confirmed within this time, in ms",
        ),
        "cursor" => (string(), "The next_cursor value from the previous page"),
        "defaults" => (
            json!({ "type": "boolean", "default": true }),
            "Include fields that have their default value. Applying the export has the same \
             effect either way",
        ),
        "delete_max_percent" => (
            json!({ "type": "integer", "minimum": 0, "maximum": 100 }),
            "With prune: maximum percentage of existing resources to delete, counting only those \
             with the label if one is given. Up to two deletions are always allowed. Default: no \
             limit",
        ),
        "down" => (string(), "Comma-separated names of nodes to treat as failed"),
        "dry_run" => (boolean(), "Validate the request without applying it"),
        "fresh" => (
            boolean(),
            "Check with the other nodes for newer data first; fails with 503 without a quorum. By \
             default, the node returns its local data, which may be slightly stale",
        ),
        "group" => (string(), "Filter by traffic group"),
        "if_index" => (
            json!({ "type": "integer", "minimum": 0 }),
            "Proceed only if the declarative configuration has not changed since this index, such \
             as a plan's index. Otherwise fail with 412 and list what changed",
        ),
        "kinds" => {
            (string(), "Comma-separated event kinds: config, ha, health, leader. Default: all")
        }
        "label" => (
            json!({ "type": "array", "items": { "type": "string" } }),
            "Limit to resources with this label, given as key=value",
        ),
        "last_event_id" => (string(), "Same as Last-Event-ID, for clients that cannot set headers"),
        "limit" => (
            json!({ "type": "integer", "minimum": 1, "maximum": 500, "default": 100 }),
            "Maximum number of items per page",
        ),
        "member_states" => (
            boolean(),
            "Include member states (admin_state and drain_until_ms). Applying such an export can \
             end or repeat a drain",
        ),
        "node" => (string(), "Filter by node"),
        "note" => (
            json!({ "type": "string", "maxLength": NOTE_MAX_BYTES }),
            "The reason for the change, recorded in the history",
        ),
        "prune" => (
            boolean(),
            "Delete resources that are not in the submitted configuration. Affects only the kinds \
             it lists and, if label is set, only resources with that label",
        ),
        "quorum" => (boolean(), "Also fail unless this node is part of a quorum"),
        "q" => (string(), "Filter by text in the name, description or labels"),
        "sort" => (
            json!({ "type": "string", "default": "name" }),
            "Sort by name, revision or updated_at_ms; prefix with - for descending order",
        ),
        "status" => (boolean(), "Include each node's runtime status in the status field"),
        "wait" => (
            json!({ "type": "string", "enum": ["applied"] }),
            "Respond once every live node has applied the change. Nodes that have not are listed \
             in X-Ballast-Not-Applied",
        ),
        "wait_timeout_ms" => (
            json!({ "type": "integer", "minimum": 0, "maximum": 60000, "default": 10000 }),
            "Maximum time to wait, in ms",
        ),
        _ => (string(), ""),
    }
}

fn responses(route: &Route) -> Value {
    let mut responses = Map::new();
    for AnswerText { status, description, content } in &route.answers {
        let mut response = json!({ "description": description });
        if let Some((media_type, schema)) = content {
            response["content"] = json!({ *media_type: { "schema": schema } });
            if media_type.starts_with("application/") && !media_type.ends_with("json") {
                // The only binary type that generators know.
                let binary = json!({ "schema": { "type": "string", "format": "binary" } });
                response["content"] =
                    json!({ *media_type: binary, "application/octet-stream": binary });
            }
        }
        responses.insert((*status).to_owned(), response);
    }
    responses.insert(
        "default".to_owned(),
        json!({
            "description": "An error (RFC 9457 problem details)",
            "content": { ballast_model::problem::CONTENT_TYPE: { "schema": schema("Problem") } },
        }),
    );
    responses.into()
}
