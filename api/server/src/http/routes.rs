//! Everything that the API can do, and who may ask for it: the one place where that is said.

use axum::http::Method;
use axum::response::IntoResponse;
use ballast_model::{AdminState, Kind, Role};
use serde_json::json;

use crate::accounts::{account, identity, sessions};
use crate::base::constants::{DECLARATION_MAX_BYTES, NOTE, PUBLIC_BODY_MAX_BYTES, TAIL_ROLE};
use crate::base::schema::{schema, schema_of};
use crate::configuration::{backup, declaration, history, members, resources, unconfirmed};
use crate::context::feature::Features;
use crate::context::route::{Access, ParameterText, Route};
use crate::http::openapi::{self, tail_parameter, timeline_parameter};
use crate::observation::{
    events, explain, measurements, monitor_test, packets, requests, server_test, support, tail,
};
use crate::operations::{cluster, ha, incident, nodes};
use crate::status;

/// Largest body of a request, in bytes.
const BODY_MAX_BYTES: usize = 1024 * 1024;
/// The same for policies and regions, which may be long lists.
const LARGE_BODY_MAX_BYTES: usize = 8 * 1024 * 1024;
/// Query parameters of a write.
const WRITE: &[&str] = &["dry_run", "note", "wait", "wait_timeout_ms"];

/// The same where the write can be undone by itself.
const PROVISIONAL_WRITE: &[&str] =
    &["auto_confirm", "confirm_within_ms", "dry_run", "note", "wait", "wait_timeout_ms"];

const VIEWER: Access = Access::AtLeast(Role::Viewer);
const OPERATOR: Access = Access::AtLeast(Role::Operator);
const EDITOR: Access = Access::AtLeast(Role::Editor);
const ADMIN: Access = Access::AtLeast(Role::Admin);

/// Every route of the API.
pub fn routes(features: &Features) -> Vec<Route> {
    let groups = [
        ("observation", observation()),
        ("observation", vec![measurements::route()]),
        ("observation", packets::routes()),
        ("observation", vec![requests::route(request_parameter)]),
        ("declarations", declarations()),
        ("declarations", unconfirmed::routes(WRITE)),
        ("declarations", vec![crate::configuration::import::route()]),
        ("history", history::routes()),
        ("cluster", of_cluster()),
        ("cluster", nodes::routes()),
        ("backups", backup::routes()),
        ("support", vec![support::route()]),
        (Kind::VirtualServer.plural(), vec![server_test::route()]),
        (Kind::VirtualServer.plural(), vec![crate::configuration::conversion::route()]),
        ("sessions", of_sessions()),
        ("sign-in", identity::routes()),
        ("account", account::routes()),
        (Kind::Pool.plural(), of_members()),
        (Kind::Pool.plural(), vec![monitor_test::route()]),
        ("servers", crate::configuration::servers::routes()),
        ("high-availability", high_availability()),
        ("incident-actions", incident::routes()),
    ];
    let kinds = Kind::ALL.iter().map(|kind| {
        let limit = |route: Route| match kind.is_declarable() {
            true => route.for_limited(),
            false => route.unless_limited(),
        };
        (kind.plural(), of_kind(*kind).into_iter().map(limit).collect::<Vec<_>>())
    });
    let tagged = |(tag, routes): (&'static str, Vec<Route>)| {
        routes.into_iter().map(move |route| route.tagged(tag))
    };
    let own = groups.into_iter().chain(kinds).flat_map(tagged);
    own.chain(features.iter().flat_map(|feature| feature.routes())).collect()
}

fn observation() -> Vec<Route> {
    let text = |media_type| Some((media_type, json!({ "type": "string" })));
    let tail_access = Access::AtLeast(TAIL_ROLE);
    vec![
        Route::new(Method::GET, "/healthz", Access::Public, async |_| Ok("ok\n".into_response()))
            .described("healthz", "Checks whether the process is alive (liveness probe)")
            .answers_with("200", "The check passed", text("text/plain")),
        Route::new(Method::GET, "/readyz", Access::Public, async |call| status::ready(&call))
            .described(
                "readyz",
                "Checks whether this node has applied the configuration (readiness probe)",
            )
            .with_parameters(&["quorum"])
            .answers_with("200", "The check passed", text("text/plain")),
        Route::new(Method::GET, "/metrics", VIEWER, async |call| Ok(status::metrics(&call)))
            .described("metrics", "Returns this node's Prometheus metrics")
            .for_limited()
            .answers_with("200", "Prometheus text format 0.0.4", text("text/plain")),
        Route::new(Method::GET, "/api/v1/openapi.json", Access::Public, async |call| {
            Ok(openapi::serve(&call))
        })
        .described("openapi", "Returns this OpenAPI document")
        .answers("200", "The OpenAPI document", json!({ "type": "object" })),
        Route::new(Method::GET, "/api/v1/status", VIEWER, async |call| {
            status::cluster(&call).await
        })
        .described("read_status", "Returns the status of all nodes and any problems")
        .for_limited()
        .answers("200", "The cluster", schema("ClusterStatus")),
        Route::new(Method::GET, "/api/v1/status/local", VIEWER, async |call| status::local(&call))
            .described("read_local_status", "Returns the status of the responding node")
            .for_limited()
            .answers("200", "The node", schema("NodeStatus")),
        Route::new(Method::GET, "/api/v1/events", VIEWER, async |call| events::stream(&call))
            .described(
                "stream_events",
                "Streams server-sent events: configuration changes from any node, and member \
                 health and leader changes as seen by the responding node; resumes after \
                 Last-Event-ID",
            )
            .for_limited()
            .with_parameters(&["kinds", "last_event_id"])
            .with_header("Last-Event-ID", "Resume the stream after the event with this ID")
            .answers_with(
                "200",
                "A stream of Event documents",
                Some(("text/event-stream", schema("Event"))),
            ),
        Route::new(Method::GET, "/api/v1/tail", tail_access, async |call| tail::stream(&call))
            .with_own_parameters(|name| Some(tail_parameter(name)))
            .for_limited()
            .described(
                "tail",
                "Streams matching requests from all traffic nodes as server-sent events; secrets \
                 are omitted, and requests above the rate limit are only counted",
            )
            .with_parameters(&[
                "client",
                "member",
                "min_duration_ms",
                "node",
                "path_prefix",
                "pool",
                "rate_max_per_s",
                "reason",
                "status",
                "site",
                "virtual_server",
            ])
            .answers_with(
                "200",
                "A stream of events: record (an access log record plus the node), left_out (node, \
                 left_out_count) and unreachable (node, why)",
                text("text/event-stream"),
            ),
        Route::new(Method::POST, "/api/v1/explain", VIEWER, async |call| {
            explain::explain(&call).await
        })
        .described(
            "explain",
            "Explains how this node would handle a request, without affecting counters",
        )
        .for_limited()
        .without_effect()
        .reads(BODY_MAX_BYTES)
        .takes(schema("ExplainRequest"))
        .answers("200", "The explanation", schema("ExplainReport")),
    ]
}

fn request_parameter(name: &str) -> Option<ParameterText> {
    requests::own_parameter(name).or_else(|| Some(tail_parameter(name)))
}

fn declarations() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/api/v1/resources", VIEWER, async |call| {
            resources::index(&call).await
        })
        .described("list_resources", "Lists all resources and their references, without specs")
        .for_limited()
        .answers("200", "The resources", schema("ResourceIndex")),
        Route::new(Method::GET, "/api/v1/export", VIEWER, async |call| {
            declaration::export(&call).await
        })
        .described("export", "Exports the configuration in declarative form")
        .for_limited()
        .with_parameters(&["defaults", "label", "member_states"])
        .answers("200", "The configuration", schema("Declaration")),
        Route::new(Method::POST, "/api/v1/plan", VIEWER, async |call| {
            declaration::plan(&call).await
        })
        .in_turns(|app| &app.plans)
        .described("plan", "Previews the changes that applying a configuration would make")
        .for_limited()
        .without_effect()
        .with_parameters(&["allow_empty", "delete_max_percent", "if_index", "label", "prune"])
        .reads(DECLARATION_MAX_BYTES)
        .takes(schema("Declaration"))
        .answers("200", "The plan", schema("Plan")),
        Route::new(Method::POST, "/api/v1/apply", EDITOR, async |call| {
            declaration::apply(&call).await
        })
        .in_turns(|app| &app.applies)
        .described("apply", "Applies a declarative configuration atomically")
        .for_limited()
        .with_parameters(&[
            "allow_empty",
            "auto_confirm",
            "confirm_within_ms",
            "delete_max_percent",
            "dry_run",
            "if_index",
            "label",
            "note",
            "prune",
            "wait",
            "wait_timeout_ms",
        ])
        .reads(DECLARATION_MAX_BYTES)
        .takes(schema("Declaration"))
        .answers("200", "The result and the list of changes", schema("ApplyReport")),
    ]
}

fn of_cluster() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/api/v1/cluster", VIEWER, async |call| cluster::show(&call))
            .described("read_cluster", "Returns information about the cluster and its nodes")
            .unless_limited()
            .answers("200", "The cluster", schema("ClusterInfo")),
        Route::new(Method::POST, "/api/v1/cluster/join-tokens", ADMIN, async |call| {
            cluster::create_join_token(&call).await
        })
        .described(
            "create_join_token",
            "Creates a single-use join token, valid for 15 minutes and shown only once",
        )
        .unless_limited()
        .with_parameters(NOTE)
        .reads(BODY_MAX_BYTES)
        .may_take(schema("JoinTokenRequest"))
        .answers("201", "The join token", schema("JoinTokenInfo")),
    ]
}

fn of_sessions() -> Vec<Route> {
    let begun = "The new session; the session cookie is set";
    vec![
        Route::new(Method::GET, "/api/v1/setup", Access::Public, async |call| {
            sessions::setup_state(&call)
        })
        .described(
            "read_setup_state",
            "Checks whether the first administrator has yet to be created",
        )
        .answers("200", "The setup state", schema("SetupState")),
        Route::new(Method::POST, "/api/v1/setup", Access::Public, async |call| {
            sessions::set_up(&call).await
        })
        .described(
            "set_up",
            "Creates the first administrator with the one-time setup code, and signs in",
        )
        .reads(PUBLIC_BODY_MAX_BYTES)
        .takes(schema("SetupRequest"))
        .answers("201", begun, schema("SessionInfo")),
        Route::new(Method::POST, "/api/v1/sessions", Access::Public, async |call| {
            sessions::log_in(&call).await
        })
        .described("log_in", "Signs in with a username and password")
        .reads(PUBLIC_BODY_MAX_BYTES)
        .takes(schema("Credentials"))
        .answers("201", begun, schema("SessionInfo")),
        Route::new(Method::GET, "/api/v1/sessions/current", VIEWER, async |call| {
            sessions::current(&call)
        })
        .described("read_session", "Returns the current session")
        .of_account()
        .answers("200", "The current session", schema("SessionInfo")),
        Route::new(Method::DELETE, "/api/v1/sessions/current", VIEWER, async |call| {
            sessions::log_out(&call).await
        })
        .described("log_out", "Signs out")
        .of_account()
        .with_parameters(NOTE)
        .answers_with("204", "Success", None),
    ]
}

/// What can be done with resources of every kind.
fn of_kind(kind: Kind) -> Vec<Route> {
    let (one, many) = (kind.singular(), kind.plural());
    let collection = format!("/api/v1/{many}");
    let item = format!("{collection}/{{name}}");
    let id = |verb: &str| format!("{verb}_{}", one.replace('-', "_"));
    let (draft, resource) = (|| schema_of("Draft", kind), || schema_of("Resource", kind));
    let write = if kind.is_declarable() { EDITOR } else { ADMIN };
    let body_max_bytes = match kind {
        Kind::CredentialSet
        | Kind::Policy
        | Kind::Region
        | Kind::Script
        | Kind::Site
        | Kind::WafRuleSet => LARGE_BODY_MAX_BYTES,
        _ => BODY_MAX_BYTES,
    };
    let parameters = if kind.is_declarable() { PROVISIONAL_WRITE } else { WRITE };
    let delete = match kind {
        Kind::Node => "Permanently removes a node from the cluster".to_owned(),
        _ => format!("Deletes one {one}, unless other resources refer to it"),
    };
    let create = Route::new(Method::POST, &collection, write, move |call| async move {
        resources::create(&call, kind).await
    })
    .described(id("create"), format!("Creates a new {one}"))
    .with_parameters(parameters)
    .reads(body_max_bytes)
    .takes(draft());
    vec![
        Route::new(Method::GET, &collection, VIEWER, move |call| async move {
            resources::list(&call, kind).await
        })
        .described(format!("list_{}", kind.field()), format!("Lists {many}"))
        .with_parameters(&["cursor", "fresh", "label", "limit", "q", "sort", "status"])
        .answers("200", "One page of results", schema_of("Page_Resource", kind)),
        match kind {
            Kind::Token => create.answers(
                "201",
                "The token and its secret, which is shown only once",
                schema("NewToken"),
            ),
            _ => create.answers("200", "The result of a dry run", resource()).answers(
                "201",
                "Created",
                resource(),
            ),
        },
        Route::new(Method::GET, &item, VIEWER, move |call| async move {
            resources::get(&call, kind).await
        })
        .described(id("read"), format!("Returns one {one}"))
        .with_parameters(&["fresh", "status"])
        .answers("200", "The resource", resource())
        .answers_with("304", "Not modified: the ETag matches If-None-Match", None),
        if_match(Route::new(Method::PUT, &item, write, move |call| async move {
            resources::put(&call, kind).await
        }))
        .with_header("If-None-Match", "Set to * to create the resource only if it does not exist")
        .described(id("put"), format!("Creates or replaces one {one} (idempotent)"))
        .with_parameters(parameters)
        .reads(body_max_bytes)
        .takes(draft())
        .answers("200", "Replaced, unchanged, or a dry run", resource())
        .answers("201", "Created", resource()),
        if_match(Route::new(Method::PATCH, &item, write, move |call| async move {
            resources::patch(&call, kind).await
        }))
        .described(id("patch"), format!("Updates one {one} with a JSON merge patch (RFC 7396)"))
        .with_parameters(parameters)
        .reads(body_max_bytes)
        .takes_patch()
        .answers("200", "The resource", resource()),
        if_match(Route::new(Method::DELETE, &item, write, move |call| async move {
            resources::delete(&call, kind).await
        }))
        .described(id("delete"), delete)
        .with_parameters(parameters)
        .answers_with("204", "Success", None),
    ]
}

fn of_members() -> Vec<Route> {
    let member = "/api/v1/pools/{name}/members/{member}";
    let mut routes = vec![
        Route::new(Method::PUT, member, EDITOR, async |call| members::put(&call).await)
            .described("put_member", "Adds a member to a pool, or replaces it")
            .with_parameters(members::parameters::CHANGE)
            .with_own_parameters(members::parameters::of_change)
            .reads(BODY_MAX_BYTES)
            .takes(schema("MemberSpec")),
        Route::new(Method::PATCH, member, EDITOR, async |call| members::patch(&call).await)
            .described("patch_member", "Updates a member with a JSON merge patch (RFC 7396)")
            .with_parameters(members::parameters::CHANGE)
            .with_own_parameters(members::parameters::of_change)
            .reads(BODY_MAX_BYTES)
            .takes_patch(),
        Route::new(Method::DELETE, member, EDITOR, async |call| members::delete(&call).await)
            .described("delete_member", "Removes a member from its pool")
            .with_parameters(members::parameters::CHANGE)
            .with_own_parameters(members::parameters::of_change),
        Route::new(Method::POST, "/api/v1/pools/{name}/forget-clients", OPERATOR, async |call| {
            members::forget_clients(&call).await
        })
        .described(
            "forget_clients",
            "Clears a pool's persistence table; persistence cookies issued by Ballast remain \
             valid",
        ),
    ];
    for (action, id, state, summary) in [
        ("enable", "enable_member", AdminState::Enabled, "Enables a member"),
        (
            "disable",
            "disable_member",
            AdminState::Disabled,
            "Disables a member, so that it serves only existing persistent sessions",
        ),
        (
            "drain",
            "drain_member",
            AdminState::Draining,
            "Drains a member, so that it serves only existing persistent sessions until an \
             optional deadline",
        ),
        (
            "force-offline",
            "force_member_offline",
            AdminState::ForcedOffline,
            "Forces a member offline immediately",
        ),
    ] {
        let path = format!("{member}/{action}");
        let route = Route::new(Method::POST, &path, OPERATOR, move |call| async move {
            members::set_state(call, state).await
        })
        .described(id, summary)
        .reads(BODY_MAX_BYTES);
        let route = match state {
            AdminState::Enabled => route.with_own_parameters(members::parameters::of_enable),
            _ => route
                .with_parameters(members::parameters::TAKE_OUT)
                .with_own_parameters(members::parameters::of_take_out),
        };
        routes.push(match state {
            AdminState::Draining => route.may_take(schema("DrainRequest")),
            _ => route,
        });
    }
    let change = |route: Route| {
        // What operators want of members is theirs to change back.
        let parameters = if route.parameters.is_empty() { WRITE } else { route.parameters };
        let pool = schema_of("Resource", Kind::Pool);
        if_match(route).for_limited().with_parameters(parameters).answers("200", "The pool", pool)
    };
    routes.into_iter().map(change).collect()
}

fn high_availability() -> Vec<Route> {
    let moved = "The result for each traffic group";
    vec![
        Route::new(Method::GET, "/api/v1/ha", VIEWER, async |call| ha::overview(&call).await)
            .described(
                "read_ha",
                "Lists all traffic groups with their owners, next owners and problems",
            )
            .for_limited()
            .answers("200", "The traffic groups", schema("HaOverview")),
        Route::new(Method::GET, "/api/v1/ha/events", VIEWER, async |call| ha::events(&call).await)
            .with_own_parameters(timeline_parameter)
            .described(
                "list_ha_events",
                "Lists traffic group transitions on all nodes, newest first",
            )
            .for_limited()
            .with_parameters(&["group", "limit", "node"])
            .answers("200", "The transitions", schema("HaTimeline")),
        Route::new(Method::GET, "/api/v1/ha/preview", VIEWER, async |call| {
            ha::preview(&call).await
        })
        .described(
            "preview_ha",
            "Previews where traffic groups would move, and the resulting load, if nodes failed",
        )
        .unless_limited()
        .with_parameters(&["down"])
        .answers("200", "The predicted failovers and load", schema("Preview")),
        Route::new(
            Method::POST,
            "/api/v1/traffic-groups/{name}/failover",
            OPERATOR,
            async |call| ha::failover(&call).await,
        )
        .described(
            "fail_over_traffic_group",
            "Fails over a traffic group to another node; works without a quorum",
        )
        .for_limited()
        .with_parameters(NOTE)
        .reads(BODY_MAX_BYTES)
        .may_take(schema("FailoverRequest"))
        .answers("200", moved, schema("FailoverReport")),
        Route::new(Method::POST, "/api/v1/nodes/{name}/standby", OPERATOR, async |call| {
            ha::standby(&call).await
        })
        .described(
            "put_node_on_standby",
            "Fails over all of a node's traffic groups to other nodes; works without a quorum",
        )
        .unless_limited()
        .with_parameters(NOTE)
        .answers("200", moved, schema("FailoverReport")),
    ]
}

/// Changes a resource only as the client has seen it, if it says so.
fn if_match(route: Route) -> Route {
    route.with_header("If-Match", "Apply the change only if the resource still has this ETag")
}
