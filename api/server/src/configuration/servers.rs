//! `/servers`: lists the machines behind the pools, and sets the state of one machine's members in all pools at once.
//!
//! Invariant: with a quorum, an action changes all of its members in one Raft entry, or none of them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use axum::http::{Method, StatusCode};
use ballast_model::api::DrainRequest;
use ballast_model::servers::{
    self, PoolMembers, Server, ServerActionReport, ServerActionRequest, ServerList,
};
use ballast_model::spec::pool::discovered::split_name;
use ballast_model::status::NodeReport;
use ballast_model::{
    AdminState, Config, Edit, FieldErrors, MemberSpec, MemberState, PoolSpec, Precondition,
    Resource, Role, message,
};
use serde_json::json;

use super::members::{self, guard};
use crate::base::failure::{Answer, Failure, json};
use crate::base::schema::schema;
use crate::changes::contention::Retries;
use crate::changes::write::{self, Done};
use crate::context::call::Call;
use crate::context::route::{Access, ParameterText, Route};
use crate::peers::reports::reports;

const BODY_MAX_BYTES: usize = 1024 * 1024;

/// A member whose state an action changes, and its pool.
type Target<'a> = (&'a Resource<PoolSpec>, MemberSpec);

/// The API routes.
pub(crate) fn routes() -> Vec<Route> {
    let viewer = Access::AtLeast(Role::Viewer);
    let list = Route::new(Method::GET, "/api/v1/servers", viewer, async |call| list(&call).await)
        .described("list_servers", "Lists the backend machines, each with its members in all pools")
        .answers("200", "The servers", schema("ServerList"));
    let path = "/api/v1/servers/{name}";
    let read = Route::new(Method::GET, path, viewer, async |call| read(&call).await)
        .described("read_server", "Returns the server with this IP address")
        .answers("200", "The server", schema("Server"));
    let actions = [
        ("enable", "enable_server", AdminState::Enabled, "Enables"),
        ("disable", "disable_server", AdminState::Disabled, "Disables"),
        ("drain", "drain_server", AdminState::Draining, "Drains"),
        ("force-offline", "force_server_offline", AdminState::ForcedOffline, "Forces offline"),
    ];
    let actions = actions.map(|(action, id, state, verb)| {
        let (path, access) = (format!("{path}/{action}"), Access::AtLeast(Role::Operator));
        Route::new(Method::POST, &path, access, move |call| act(call, state))
            .described(id, format!("{verb} every pool member with this IP address, as one change"))
            .with_parameters(match state {
                AdminState::Enabled => &["dry_run", "note", "wait", "wait_timeout_ms"],
                _ => &["dry_run", "force", "note", "wait", "wait_timeout_ms"],
            })
            .with_own_parameters(parameter)
            .reads(BODY_MAX_BYTES)
            .may_take(schema("ServerActionRequest"))
            .answers("200", "The server, and what changed", schema("ServerActionReport"))
    });
    [list, read].into_iter().chain(actions).map(Route::for_limited).collect()
}

fn parameter(name: &str) -> Option<ParameterText> {
    let text = "Take the server out even if a pool that is in use would have no healthy member";
    (name == "force").then(|| (json!({ "type": "boolean", "default": false }), text))
}

async fn list(call: &Call) -> Answer {
    let snapshot = call.snapshot();
    let config = &snapshot.state.config;
    json(
        StatusCode::OK,
        &ServerList::new(collect(config, &reports(&call.app, config).await, &BTreeMap::new())),
    )
}

async fn read(call: &Call) -> Answer {
    let snapshot = call.snapshot();
    json(StatusCode::OK, &find(call, &snapshot.state.config, &BTreeMap::new()).await?)
}

async fn act(mut call: Call, admin_state: AdminState) -> Answer {
    let request: ServerActionRequest = call.json_or_default()?;
    let deadline_s = request.deadline_s.filter(|_| admin_state == AdminState::Draining);
    let drain_until_ms = members::drain_until_ms(DrainRequest { deadline_s })?;
    let state = MemberState { admin_state, drain_until_ms };
    // An action is already idempotent, and without a quorum it takes several writes, which cannot share a key.
    call.headers.remove("idempotency-key");
    let call = &call;
    let mut retries = Retries::new();
    let (done, changed) = loop {
        match attempt(call, &request, state).await {
            Err(failure) if failure.code() == "revision_mismatch" => retries.back_off().await?,
            result => break result?,
        }
    };
    let config = crate::scope::seen_config(call.scope(), &done.state.config);
    let report = ServerActionReport::new(find(call, &config, &changed).await?, changed);
    Ok(done.note(json(StatusCode::OK, &report)?))
}

/// Sets the state, unless one of the pools changes meanwhile. Also returns the previous states.
async fn attempt(
    call: &Call,
    request: &ServerActionRequest,
    state: MemberState,
) -> Answer<(Done, BTreeMap<String, AdminState>)> {
    let has_quorum = !call.app.store.changes_members_locally().await?;
    let snapshot = if has_quorum { call.fresh_snapshot().await? } else { call.snapshot() };
    let config = &snapshot.state.config;
    let nodes = reports(&call.app, config).await;
    let mut targets = select(call, (config, &nodes), request)?;
    let first = targets.first().map(|target| edit(target, state_of(&target.1)));
    targets.retain(|(_, member)| match request.members {
        Some(_) => state_of(member) != state,
        None => servers::is_changed_by(member, state),
    });
    if state.admin_state != AdminState::Enabled && !call.flag("force")? {
        check_remaining(call, &nodes, &targets)?;
    }
    let changed = targets.iter().map(|target| (key(target), target.1.admin_state)).collect();
    let mut edits: Vec<_> = targets.iter().map(|target| edit(target, state)).collect();
    // If nothing changes, an edit without an effect still gives the caller the index to wait for.
    edits.extend(first.filter(|_| targets.is_empty()));
    let done = match has_quorum {
        true => write::edit(call, edits, Vec::new()).await?,
        false => edit_locally(call, edits).await?,
    };
    Ok((done, changed))
}

/// Without a quorum, a node stores one member's state at a time. A pool that another node serves does not keep the
/// others from being changed.
async fn edit_locally(call: &Call, edits: Vec<Edit>) -> Answer<Done> {
    let (mut done, mut elsewhere) = (None, BTreeSet::new());
    for edit in edits {
        let pool = edit.name.clone();
        match write::edit(call, vec![edit.only_if(Precondition::Any)], Vec::new()).await {
            Ok(written) => done = Some(written),
            Err(failure) if matches!(failure.code(), "owner_elsewhere" | "owner_not_updated") => {
                elsewhere.insert(pool);
            }
            Err(failure) => return Err(failure),
        }
    }
    done.filter(|_| elsewhere.is_empty()).ok_or_else(|| {
        let detail = message!(
            "api.server_not_updated",
            "there is no quorum, so only the traffic through node {node} is changed. Other nodes serve these pools: \
             {pools}. Send the same change to each traffic node",
            node = call.app.store.node_name(),
            pools = Vec::from_iter(elsewhere).join(", ")
        );
        Failure::new(424, "owner_not_updated", "The change did not reach every node", detail)
    })
}

/// The caller's members at the address in the path, limited to those that the request lists.
fn select<'a>(
    call: &Call,
    (config, nodes): (&'a Config, &[NodeReport]),
    request: &ServerActionRequest,
) -> Answer<Vec<Target<'a>>> {
    let address = address(call)?;
    let mut targets = Vec::<Target<'a>>::new();
    for pool in config.pools.iter().filter(|pool| call.scope().owns(&pool.labels)) {
        let reported = nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.members);
        let reported =
            reported.take_while(|_| pool.spec.has_discovery()).filter(|it| it.pool == pool.name);
        let discovered = discovered(&pool.spec, reported.map(|it| it.member.as_str()));
        let members = pool.spec.members.iter().chain(&discovered).filter(|it| it.path.is_none());
        let members = members.filter(|it| it.socket_address().ip().to_canonical() == address);
        targets.extend(members.map(|member| (&**pool, member.clone())));
    }
    if targets.is_empty() {
        return Err(Failure::not_found(message!(
            "api.no_configured_server",
            "no pool that you can change has a configured member with the address {address}",
            address
        )));
    }
    let Some(listed) = &request.members else { return Ok(targets) };
    let mut errors = FieldErrors::default();
    errors.count("members", listed.len(), 1, ballast_model::limits::POOL_MEMBER_MAX_COUNT);
    let keys: Vec<_> = targets.iter().map(key).collect();
    if let Some(name) = listed.iter().find(|name| !keys.contains(name)) {
        let message = message!(
            "api.not_a_server_member",
            "must list members of {address} as POOL/MEMBER (got {name:?})",
            address,
            name
        );
        errors.push("members", "unknown_reference", message);
    }
    targets.retain(|target| listed.contains(&key(target)));
    if errors.is_empty() { Ok(targets) } else { Err(Failure::invalid(errors)) }
}

/// Refuses an action that would leave a pool in use without a healthy member.
fn check_remaining(call: &Call, nodes: &[NodeReport], targets: &[Target<'_>]) -> Answer<()> {
    // Other teams' virtual servers can use the pool too.
    let whole = call.app.snapshot();
    let mut emptied = Vec::new();
    for of_pool in targets.chunk_by(|a, b| a.0.name == b.0.name) {
        let pool = of_pool[0].0;
        let leaving: Vec<_> =
            of_pool.iter().map(|(_, member)| member.name().into_owned()).collect();
        if guard::would_be_empty(&whole.state.config, pool, &leaving, nodes) {
            emptied.push(pool.name.as_str());
        }
    }
    if emptied.is_empty() {
        return Ok(());
    }
    let detail = message!(
        "api.last_healthy_server",
        "without {address}, these pools would have no healthy member and would reject clients: {pools}. \
         Restore another member first, or force the change",
        address = call.name(),
        pools = emptied.join(", ")
    );
    Err(Failure::new(
        409,
        "too_few_healthy_members",
        "Too few healthy members would remain",
        detail,
    ))
}

async fn find(
    call: &Call,
    config: &Config,
    changed: &BTreeMap<String, AdminState>,
) -> Answer<Server> {
    let address = address(call)?;
    let servers = collect(config, &reports(&call.app, config).await, changed);
    servers.into_iter().find(|server| server.address == address).ok_or_else(|| {
        let detail =
            message!("api.no_server", "no pool has a member with the address {address}", address);
        Failure::not_found(detail)
    })
}

/// A discovered member that is out of service, or in `changed`, is listed even while it has disappeared.
fn collect(
    config: &Config,
    nodes: &[NodeReport],
    changed: &BTreeMap<String, AdminState>,
) -> Vec<Server> {
    let members = config.pools.iter().map(|pool| {
        let changed =
            changed.keys().filter_map(|it| it.strip_prefix(&pool.name)?.strip_prefix('/'));
        match &discovered(&pool.spec, changed)[..] {
            [] => Cow::Borrowed(&pool.spec.members[..]),
            discovered => Cow::Owned([&pool.spec.members, discovered].concat()),
        }
    });
    let members: Vec<_> = members.collect();
    let pools = config.pools.iter().zip(&members);
    servers::collect(
        pools.map(|(pool, members)| PoolMembers {
            name: &pool.name,
            revision: pool.revision,
            members,
        }),
        nodes,
    )
}

/// The discovered members among `names`, and those that are out of service.
fn discovered<'a>(pool: &'a PoolSpec, names: impl Iterator<Item = &'a str>) -> Vec<MemberSpec> {
    let names: BTreeSet<_> =
        names.chain(pool.discovered_states.iter().map(|it| it.member.as_str())).collect();
    let names = names.into_iter().filter(|it| split_name(it).is_some());
    names.filter_map(|it| pool.any_member(it)).map(Cow::into_owned).collect()
}

fn address(call: &Call) -> Answer<IpAddr> {
    let text = call.name();
    let address = text.trim_matches(['[', ']']).parse::<IpAddr>().map_err(|_| {
        Failure::not_found(message!(
            "api.not_a_server_address",
            "{text:?} is not a server; use an IP address without a port",
            text
        ))
    })?;
    Ok(address.to_canonical())
}

/// The edit is tied to the pool's revision, so that two drains cannot each count on the other server.
fn edit((pool, member): &Target<'_>, state: MemberState) -> Edit {
    Edit::set_member(&pool.name, member.name(), state)
        .only_if(Precondition::Revision(pool.revision))
}

fn key((pool, member): &Target<'_>) -> String {
    format!("{}/{}", pool.name, member.name())
}

fn state_of(member: &MemberSpec) -> MemberState {
    MemberState { admin_state: member.admin_state, drain_until_ms: member.drain_until_ms }
}
