//! Servers: the machines behind the pools. A server is an IP address, with every pool member that has it.
//!
//! Invariant: a server is idle only if no member of it gets new clients, and every traffic node confirms that nothing is in
//! flight to it. A node that does not respond may be cut off from the cluster and still serve clients.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::report::status::{Health, MemberStatus, NodeReport, NodeStatus};
use crate::spec::node::NodeRole;
use crate::spec::pool::discovered::split_name;
use crate::spec::pool::member_states::MemberState;
use crate::spec::pool::{AdminState, MemberSpec};

/// The servers of all pools: `GET /servers`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ServerList {
    /// The servers, ordered by address.
    pub items: Vec<Server>,
}

/// A backend machine, with its members in all pools.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Server {
    /// Its IP address.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub address: IpAddr,
    /// Whether it gets traffic.
    pub state: ServerState,
    /// Requests and connections in flight to it, through all nodes.
    pub in_flight: u64,
    /// The pool members that have this address.
    pub members: Vec<ServerMember>,
    /// Traffic nodes that did not respond. What they have in flight is not counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable_nodes: Vec<String>,
}

/// Whether a server gets traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ServerState {
    /// All of its members are enabled.
    InService,
    /// Some of its members are enabled, so it still gets new clients.
    PartlyInService,
    /// No member is enabled, but requests or connections are in flight, or a node has not confirmed that there are none.
    Draining,
    /// No member is enabled, and nothing is in flight.
    Idle,
}

/// A pool member at a server's address.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ServerMember {
    /// The pool.
    pub pool: String,
    /// The member's name.
    pub member: String,
    /// The member's port.
    pub port: u16,
    /// The administrative state set by the operator.
    pub admin_state: AdminState,
    /// When the remaining sessions of a draining member are closed, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_until_ms: Option<u64>,
    /// The worst health that any node reports. A healthy standby counts as up.
    pub health: Health,
    /// Requests and connections in flight, through all nodes.
    pub in_flight: u64,
    /// Whether it comes from DNS, a discovery source or the service mesh. Server actions cannot change a member from the mesh.
    pub is_discovered: bool,
    /// Whether every responding node has applied its state, and has counted all of its connections.
    pub is_applied: bool,
}

/// Options for a server action, such as `POST /servers/{address}/drain`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ServerActionRequest {
    /// For a drain: seconds until the remaining sessions are closed. If absent, there is no deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_s: Option<u64>,
    /// Changes only these members, each given as `POOL/MEMBER`. If absent, the action applies to all members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<String>>,
}

/// The result of a server action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ServerActionReport {
    /// The server after the action.
    pub server: Server,
    /// The previous state of each member that the action changed, by `POOL/MEMBER`.
    pub changed: BTreeMap<String, AdminState>,
}

/// What [`collect`] needs to know about a pool.
#[derive(Clone, Copy, Debug)]
pub struct PoolMembers<'a> {
    /// The pool's name.
    pub name: &'a str,
    /// The pool's revision.
    pub revision: u64,
    /// Its configured members, and optionally discovered ones whose state is known.
    pub members: &'a [MemberSpec],
}

/// The servers of `pools`, ordered by address. Members on Unix sockets belong to no server.
pub fn collect<'a>(
    pools: impl IntoIterator<Item = PoolMembers<'a>>,
    nodes: &[NodeReport],
) -> Vec<Server> {
    let nodes = || nodes.iter().filter(|node| node.role == NodeRole::Traffic);
    let responding: Vec<&NodeStatus> = nodes().filter_map(|node| node.status.as_ref()).collect();
    let mut reported = HashMap::<&str, BTreeMap<&str, Vec<&MemberStatus>>>::new();
    for status in responding.iter().flat_map(|node| &node.members) {
        reported.entry(&status.pool).or_default().entry(&status.member).or_default().push(status);
    }
    let mut found = BTreeMap::<IpAddr, Vec<ServerMember>>::new();
    for pool in pools {
        let mut reported = reported.remove(pool.name).unwrap_or_default();
        let occupied: BTreeSet<_> =
            reported.keys().filter_map(|it| Some(split_name(it)?.1)).collect();
        let mut old_processes = responding.iter().flat_map(|node| &node.old_processes);
        let is_counted =
            !responding.is_empty() && old_processes.all(|it| it.counted_index >= pool.revision);
        let mut add = |address: SocketAddr, mut member: ServerMember| {
            (member.port, member.is_applied) = (address.port(), member.is_applied && is_counted);
            found.entry(address.ip().to_canonical()).or_default().push(member);
        };
        for spec in pool.members {
            let name = spec.name();
            let reports = reported.remove(&*name).unwrap_or_default();
            // A container that was drained and removed keeps its state, and the next one gets its address.
            let is_replaced =
                reports.is_empty() && split_name(&name).is_some_and(|it| occupied.contains(&it.1));
            if spec.path.is_none() && !is_replaced {
                let mut member = ServerMember::new(pool.name, &name, spec.admin_state, &reports);
                (member.drain_until_ms, member.is_discovered) =
                    (spec.drain_until_ms, split_name(&name).is_some());
                add(spec.socket_address(), member);
            }
        }
        for (name, reports) in reported {
            let Some(first) = reports.first() else { continue };
            if let Ok(address) = first.address.parse() {
                let member = ServerMember::new(pool.name, name, first.admin_state, &reports);
                add(address, ServerMember { is_discovered: true, ..member });
            }
        }
    }
    let silent = nodes().filter(|node| node.status.is_none());
    let silent: Vec<_> = silent.map(|node| node.name.clone()).collect();
    found.into_iter().map(|(address, members)| Server::new(address, members, &silent)).collect()
}

/// Whether an action on a whole server changes `member` to `wanted`. Taking a server out of service never gives a member
/// more traffic than it has, and never extends a drain.
pub fn is_changed_by(member: &MemberSpec, wanted: MemberState) -> bool {
    let strictness = |state| match state {
        AdminState::Enabled => 0,
        AdminState::Disabled => 1,
        AdminState::Draining => 2,
        AdminState::ForcedOffline => 3,
    };
    let deadline_ms = |until_ms: Option<u64>| until_ms.unwrap_or(u64::MAX);
    match (member.admin_state, wanted.admin_state) {
        (state, AdminState::Enabled) => state != AdminState::Enabled,
        (AdminState::Draining, AdminState::Draining) => {
            deadline_ms(wanted.drain_until_ms) < deadline_ms(member.drain_until_ms)
        }
        (state, wanted) => strictness(state) < strictness(wanted),
    }
}

impl ServerList {
    /// A list of these servers.
    pub fn new(items: Vec<Server>) -> Self {
        Self { items }
    }
}

impl ServerActionReport {
    /// A report of these changes.
    pub fn new(server: Server, changed: BTreeMap<String, AdminState>) -> Self {
        Self { server, changed }
    }
}

impl Server {
    fn new(address: IpAddr, members: Vec<ServerMember>, unreachable_nodes: &[String]) -> Self {
        let in_flight = members.iter().map(|it| it.in_flight).sum();
        let is_confirmed = unreachable_nodes.is_empty() && members.iter().all(|it| it.is_applied);
        let state = match members.iter().filter(|it| it.is_enabled()).count() {
            0 if in_flight == 0 && is_confirmed => ServerState::Idle,
            0 => ServerState::Draining,
            count if count == members.len() => ServerState::InService,
            _ => ServerState::PartlyInService,
        };
        Self { address, state, in_flight, members, unreachable_nodes: unreachable_nodes.to_vec() }
    }

    /// The names of its configured members that are not named after their address, sorted and without duplicates.
    pub fn names(&self) -> Vec<&str> {
        let configured = self.members.iter().filter(|it| !it.is_discovered);
        let names = configured.map(|it| it.member.as_str());
        let mut names: Vec<_> = names.filter(|it| it.parse::<SocketAddr>().is_err()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

impl ServerState {
    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::InService => "in_service",
            Self::PartlyInService => "partly_in_service",
            Self::Draining => "draining",
            Self::Idle => "idle",
        }
    }
}

impl ServerMember {
    fn new(pool: &str, member: &str, admin_state: AdminState, reports: &[&MemberStatus]) -> Self {
        let health = |it: &&MemberStatus| if it.is_standby() { Health::Up } else { it.health };
        let severity = |health: &Health| match health {
            Health::Unmonitored => 0,
            Health::Up => 1,
            Health::Checking => 2,
            Health::Down => 3,
        };
        // An agent can take a member out of service on its own.
        let has_state = |it: &&MemberStatus| {
            it.admin_state == admin_state
                || it.agent.is_some() && it.admin_state != AdminState::Enabled
        };
        Self {
            pool: pool.to_owned(),
            member: member.to_owned(),
            port: 0,
            admin_state,
            drain_until_ms: None,
            health: reports.iter().map(health).max_by_key(severity).unwrap_or_default(),
            in_flight: reports.iter().map(|it| it.in_flight).sum(),
            is_discovered: false,
            is_applied: reports.iter().all(has_state),
        }
    }

    /// `POOL/MEMBER`.
    pub fn key(&self) -> String {
        format!("{}/{}", self.pool, self.member)
    }

    /// Whether it is a workload of the service mesh, which server actions cannot change.
    pub fn is_workload(&self) -> bool {
        self.is_discovered && split_name(&self.member).is_none()
    }

    /// Whether it gets new clients while it is healthy.
    pub fn is_enabled(&self) -> bool {
        self.admin_state == AdminState::Enabled
    }
}

#[cfg(test)]
mod tests;
