//! `GET /requests`: searches the recent failed, denied and slow requests of all traffic nodes.
//!
//! Invariant: a scoped account finds only requests to its own virtual servers and sites.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::routing::post;
use axum::{Json, Router};
use ballast_model::requests::{
    LIMIT_DEFAULT_COUNT, LIMIT_MAX_COUNT, RecentRequests, RequestSearch,
};
use ballast_model::spec::site;
use ballast_model::{Config, Scope};
use ballast_telemetry::{FoundRequest, RecentQuery};
use serde_json::{Map, Value, json};

use super::tail;
use crate::base::constants::TAIL_ROLE;
use crate::base::failure::{Answer, Failure, json};
use crate::base::node::NodeView;
use crate::base::schema::schema;
use crate::context::call::Call;
use crate::context::route::{Access, ParameterText, Route};
use crate::peers::gather::gather;
use crate::scope::limit_record;

const PEER_PATH: &str = "recent-requests";
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// The API route. `parameter` describes its query parameters.
pub(crate) fn route(parameter: fn(&str) -> Option<ParameterText>) -> Route {
    let access = Access::AtLeast(TAIL_ROLE);
    Route::new(Method::GET, "/api/v1/requests", access, async |call| search(&call).await)
        .described(
            "list_requests",
            "Searches the recent failed, denied and slow requests of all traffic nodes, newest first",
        )
        .for_limited()
        .with_own_parameters(parameter)
        .with_parameters(&[
            "client",
            "host",
            "limit",
            "member",
            "min_duration_ms",
            "path_prefix",
            "pool",
            "reason",
            "request_id",
            "site",
            "status",
            "virtual_server",
        ])
        .answers("200", "The requests", schema("RecentRequests"))
}

/// Describes the parameters that the live tail does not have.
pub(crate) fn own_parameter(name: &str) -> Option<ParameterText> {
    let string = json!({ "type": "string", "maxLength": 1024 });
    match name {
        "host" => Some((string, "Filter by host name, without a port")),
        "request_id" => Some((string, "Filter by the value of X-Request-ID, or by trace ID")),
        "limit" => Some((
            json!({ "type": "integer", "minimum": 1, "maximum": LIMIT_MAX_COUNT, "default": LIMIT_DEFAULT_COUNT }),
            "Maximum number of requests to return",
        )),
        _ => None,
    }
}

/// The route that other nodes call.
pub(crate) fn peer_router() -> Router<Arc<dyn NodeView>> {
    let search = async |State(node): State<Arc<dyn NodeView>>, Json(query): Json<RecentQuery>| {
        Json(node.recent_requests(&query))
    };
    Router::new().route(&format!("/{PEER_PATH}"), post(search))
}

async fn search(call: &Call) -> Answer {
    let (app, scope) = (&call.app, call.scope());
    let mut search = RequestSearch::default();
    search.filter = tail::filter(call)?;
    search.request_id = tail::text(call, "request_id")?;
    search.host = tail::text(call, "host")?;
    let limit = call.number("limit", LIMIT_DEFAULT_COUNT.into(), 1, LIMIT_MAX_COUNT.into())?;
    search.limit = limit as u32;
    let snapshot = app.snapshot();
    let config = &snapshot.state.config;
    let query = RecentQuery { search, frontends: own_frontends(scope, config) };
    let local = Ok(app.node.recent_requests(&query));
    let mut report = RecentRequests::default();
    let mut found = Vec::<(String, FoundRequest)>::new();
    for (node, response) in gather(&app.store, (PEER_PATH, &query), PEER_TIMEOUT, local).await {
        match response {
            Ok(Some(requests)) => found.extend(requests.into_iter().map(|it| (node.clone(), it))),
            Ok(None) => drop(report.unreachable.insert(node, "keeps no requests".to_owned())),
            Err(why) => drop(report.unreachable.insert(node, why.text)),
        }
    }
    found.sort_by_key(|(_, request)| Reverse(request.time_ms));
    report.is_truncated = found.len() > limit as usize;
    let filter = &query.search.filter;
    for (node, request) in found.into_iter().take(limit as usize) {
        let record = limit_record(scope, config, request.json);
        let mut record: Map<String, Value> =
            serde_json::from_str(&record).map_err(Failure::internal)?;
        // Otherwise a scoped account could guess the name of a pool or member that it may not see.
        if record.contains_key("pool") || filter.pool.is_none() && filter.member.is_none() {
            record.insert("node".to_owned(), node.into());
            report.items.push(record);
        }
    }
    json(StatusCode::OK, &report)
}

/// The virtual servers and sites of a scoped account, with their creation times.
fn own_frontends(scope: &Scope, config: &Config) -> Option<BTreeMap<String, u64>> {
    let servers = config.virtual_servers.iter().filter(|it| scope.owns(&it.labels));
    let sites = config.sites.iter().filter(|it| scope.owns(&it.labels));
    let servers = servers.map(|it| (it.name.clone(), it.created_at_ms));
    let sites = sites.map(|it| (site::key(&it.name), it.created_at_ms));
    (!scope.is_unlimited()).then(|| servers.chain(sites).collect())
}
