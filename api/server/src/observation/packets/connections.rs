//! `GET /connections`: the connections that the kernels of all traffic nodes forward.
//!
//! Invariant: nodes apply the filters and the limit themselves, and a scoped account's filter always names its own
//! virtual servers, so not even a count reveals the traffic of others.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use ballast_model::packets::connections::{
    Connection, ConnectionFilter, ConnectionList, ConnectionState, DEFAULT_COUNT, MAX_COUNT,
};
use ballast_model::{Kind, message};
use ballast_raft_store::PeerError;
use futures_util::future::join_all;
use serde_json::json;

use crate::base::constants::TAIL_ROLE;
use crate::base::failure::{self, Answer, Failure, chain};
use crate::base::schema::schema;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::route::{Access, ParameterText, Route};
use crate::observation::tail::traffic_nodes;
use crate::scope::sees;

/// The path on which nodes list their connections, below `/peer/v1/`.
pub(super) const PEER_PATH: &str = "connections";
/// How long another node may take to read its flow table.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// Replaces the name of a member whose pool the account may not see.
const HIDDEN: &str = "(hidden)";
/// The longest `member` filter, in bytes.
const MEMBER_MAX_BYTES: usize = 512;

/// A node's connections and how many match, or why it can't list them.
pub(super) type Listed = Result<(Vec<Connection>, u64), String>;

pub(super) fn route() -> Route {
    let access = Access::AtLeast(TAIL_ROLE);
    Route::new(Method::GET, "/api/v1/connections", access, async |call| list(&call).await)
        .with_own_parameters(parameter)
        .described(
            "list_connections",
            "Lists the connections of virtual servers in nat, dr or tunnel mode, across all \
             traffic nodes",
        )
        .for_limited()
        .with_parameters(&[
            "client",
            "limit",
            "member",
            "node",
            "state",
            "synced",
            "virtual_server",
        ])
        .answers("200", "The matching connections", schema("ConnectionList"))
}

fn parameter(name: &str) -> Option<ParameterText> {
    let string = json!({ "type": "string" });
    let states: Vec<_> = ConnectionState::ALL.iter().map(|state| state.as_str()).collect();
    Some(match name {
        "client" => (string, "Filter by client IP address or network (CIDR)"),
        "limit" => (
            json!({ "type": "integer", "minimum": 1, "maximum": MAX_COUNT, "default": DEFAULT_COUNT }),
            "Maximum number of connections to return",
        ),
        "member" => (string, "Filter by member: name, IP address, or address and port"),
        "node" => (string, "Filter by node. Default: all traffic nodes"),
        "state" => (json!({ "type": "string", "enum": states }), "Filter by connection state"),
        "synced" => (
            json!({ "type": "boolean", "default": false }),
            "Include connections synced from other nodes for failover",
        ),
        "virtual_server" => (string, "Filter by virtual server"),
        _ => return None,
    })
}

async fn list(call: &Call) -> Answer {
    let (filter, nodes) = (filter(call)?, traffic_nodes(call)?);
    let _permit = Arc::clone(&call.app.event_streams)
        .try_acquire_owned()
        .map_err(|_| Failure::too_many_streams())?;
    let listed = join_all(nodes.iter().map(|(_, id)| of_node(&call.app, *id, &filter))).await;
    let names = nodes.into_iter().map(|(name, _)| name);
    let mut list = merge(names.zip(listed), filter.limit);
    let known = call.snapshot();
    let sees_pool = |pool: &String| sees(call.scope(), &known.state.config, Kind::Pool, pool);
    for connection in &mut list.connections {
        if !call.scope().is_unlimited() && !connection.pool.as_ref().is_some_and(sees_pool) {
            connection.member = connection.member.take().map(|_| HIDDEN.to_owned());
            connection.member_address = None;
        }
    }
    failure::json(StatusCode::OK, &list)
}

fn filter(call: &Call) -> Answer<ConnectionFilter> {
    let given = |name: &str| call.parameter(name).filter(|text| !text.is_empty());
    let mut filter = ConnectionFilter::default();
    let known = call.snapshot();
    let servers = &known.state.config.virtual_servers;
    if let Some(name) = given("virtual_server") {
        let Some(server) = servers.get(name).filter(|it| call.scope().owns(&it.labels)) else {
            return Err(Failure::missing(Kind::VirtualServer, name));
        };
        if !server.spec.mode.forwards_packets() {
            let why = super::proxy_mode();
            return Err(Failure::new(409, "not_able", "Cannot list connections", why));
        }
        filter.virtual_servers = Some(vec![name.to_owned()]);
    } else if !call.scope().is_unlimited() {
        let own = servers.iter().filter(|server| call.scope().owns(&server.labels));
        filter.virtual_servers = Some(own.map(|server| server.name.clone()).collect());
    }
    filter.client = call.client_network()?;
    let states: Vec<_> = ConnectionState::ALL.iter().map(|state| state.as_str()).collect();
    let unknown = |text| Failure::not_one_of("state", text, &states.join(", "));
    filter.state =
        given("state").map(|text| text.parse().map_err(|_| unknown(text))).transpose()?;
    filter.member = given("member").map(str::to_owned);
    if filter.member.as_ref().is_some_and(|member| member.len() > MEMBER_MAX_BYTES) {
        return Err(Failure::parameter(
            "member",
            message!("api.invalid_member", "must be the name or address of a member"),
        ));
    }
    if let (Some(_), Some(names)) = (&filter.member, &mut filter.virtual_servers) {
        // A match would reveal a member of a hidden pool.
        names.retain(|name| {
            servers.get(name).is_some_and(|server| {
                let regions = server.spec.packet_settings().region_pools.iter();
                let mut pools = regions.map(|region| &region.pool).chain([&server.spec.pool]);
                pools.all(|pool| sees(call.scope(), &known.state.config, Kind::Pool, pool))
            })
        });
    }
    filter.synced = call.flag("synced")?;
    let limit = call.number("limit", DEFAULT_COUNT, 1, MAX_COUNT)?;
    filter.limit = usize::try_from(limit).map_err(Failure::internal)?;
    Ok(filter)
}

async fn of_node(app: &App, id: u64, filter: &ConnectionFilter) -> Listed {
    if id == app.store.node_id() {
        return app.node.connections(filter.clone()).await;
    }
    match app.store.peers().call(id, PEER_PATH, filter, PEER_TIMEOUT).await {
        Ok(listed) => listed,
        Err(PeerError::Refused { status: 404, .. }) => {
            Err("its version cannot list connections".to_owned())
        }
        Err(error) => Err(chain(&error)),
    }
}

/// Takes connections from each node in turn, so that a busy node does not hide the others.
fn merge(nodes: impl Iterator<Item = (String, Listed)>, limit: usize) -> ConnectionList {
    let (mut list, mut all) = (ConnectionList::default(), Vec::new());
    for (node, listed) in nodes {
        match listed {
            Ok((mut connections, matched_count)) => {
                list.matched_count += matched_count;
                connections.iter_mut().for_each(|connection| connection.node.clone_from(&node));
                all.extend(connections.into_iter().enumerate());
            }
            Err(why) => list.errors.push(format!("node {node}: {why}")),
        }
    }
    all.sort_by_key(|(position, _)| *position);
    list.connections = all.into_iter().take(limit).map(|(_, connection)| connection).collect();
    list.connections
        .sort_by_cached_key(|it| (it.virtual_server.clone(), it.client, it.node.clone()));
    list
}
