//! Waiting for a member to become healthy or idle on every traffic node. The API and `ballastctl` share this.
//!
//! Invariant: a node's report counts only once the node has applied the change that is waited for.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::base::message::Message;
use crate::base::resource::Resource;
use crate::message;
use crate::report::status::{Health, MemberStatus, NodeReport, NodeStatus};
use crate::spec::node::NodeRole;
use crate::spec::pool::discovered::split_name;
use crate::spec::pool::{AdminState, MemberSpec, PoolSpec};

/// How long a node must be silent before it is skipped, in ms. One lost status request says little.
const SILENT_AFTER_MS: u64 = 3_000;

/// What a member is waited for to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MemberGoal {
    /// Its health checks have a verdict, up or down.
    Checked,
    /// It is enabled, and up or unmonitored.
    Healthy,
    /// No request or connection to it is in flight.
    Idle,
}

/// A wait in progress.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberWait {
    goal: MemberGoal,
    pool: String,
    member: String,
    /// The discovered instance that the member stands for. Its address can change during the wait.
    instance: Option<String>,
    index: u64,
    /// Nodes that were found unreachable before the wait began.
    unreachable: BTreeSet<String>,
    silent_since_ms: BTreeMap<String, u64>,
}

impl MemberWait {
    /// A wait that follows the write at `index`. `not_applied` is what that write reported, as `node=reason`.
    pub fn new(
        goal: MemberGoal,
        pool: &str,
        member: &str,
        index: u64,
        not_applied: &[String],
    ) -> Self {
        let unreachable = not_applied.iter().filter_map(|entry| entry.strip_suffix("=unreachable"));
        Self {
            goal,
            pool: pool.to_owned(),
            member: member.to_owned(),
            instance: None,
            index,
            unreachable: unreachable.map(str::to_owned).collect(),
            silent_since_ms: BTreeMap::new(),
        }
    }

    /// If the member is a discovered instance of `pool`, waits for it at any address.
    #[must_use]
    pub fn following(self, pool: &PoolSpec) -> Self {
        let instance = Some(pool.identity_of(&self.member))
            .filter(|it| *it != self.member && pool.member(&self.member).is_none());
        Self { instance: instance.map(str::to_owned), ..self }
    }

    /// What is still missing according to `nodes`, node by node; none once the goal is reached. `elapsed_ms` is the time
    /// since the wait began.
    pub fn pending(&mut self, nodes: &[NodeReport], elapsed_ms: u64) -> Option<String> {
        let (mut pending, mut is_any_heard) = (Vec::new(), false);
        for node in nodes.iter().filter(|node| node.role == NodeRole::Traffic) {
            let missing = match &node.status {
                Some(status) => {
                    is_any_heard = true;
                    self.unreachable.remove(&node.name);
                    self.silent_since_ms.remove(&node.name);
                    self.missing_on(status)
                }
                None if self.unreachable.contains(&node.name) => None,
                None => {
                    let since_ms =
                        self.silent_since_ms.entry(node.name.clone()).or_insert(elapsed_ms);
                    let is_recent = elapsed_ms.saturating_sub(*since_ms) < SILENT_AFTER_MS;
                    is_recent.then(|| "not responding".to_owned())
                }
            };
            pending.extend(missing.map(|missing| format!("{}: {missing}", node.name)));
        }
        if !is_any_heard && self.goal == MemberGoal::Healthy {
            return Some("no traffic node is responding".to_owned());
        }
        (!pending.is_empty()).then(|| pending.join("; "))
    }

    fn missing_on(&self, status: &NodeStatus) -> Option<String> {
        let mut planes = status.planes.iter();
        if planes.any(|plane| plane.plane == "health" && plane.applied_index < self.index) {
            return Some("the change is not applied yet".to_owned());
        }
        let is_it = |it: &&MemberStatus| match &self.instance {
            Some(instance) => split_name(&it.member).is_some_and(|it| it.0 == instance),
            None => it.member == self.member,
        };
        // An instance that has moved is still being drained at its former address.
        let members = status.members.iter().filter(|it| it.pool == self.pool).filter(is_it);
        let member = match self.goal {
            MemberGoal::Idle => members.max_by_key(|it| it.in_flight),
            _ => members.max_by_key(|it| it.admin_state == AdminState::Enabled),
        };
        let Some(member) = member else {
            return (self.goal == MemberGoal::Healthy).then(|| "no such member".to_owned());
        };
        let reason = &member.reason;
        match (self.goal, member.health) {
            (MemberGoal::Idle, _) if member.in_flight > 0 => {
                Some(format!("{} in flight", member.in_flight))
            }
            (MemberGoal::Idle, _) => {
                let old = status.old_processes.iter().find(|it| it.counted_index < self.index)?;
                let why = old.error.as_deref().unwrap_or("its connections are not counted yet");
                Some(format!("old process {}: {why}", old.pid))
            }
            (_, Health::Checking) => Some(format!("checking, {reason}")),
            (MemberGoal::Checked, _) => None,
            (MemberGoal::Healthy, Health::Down) => Some(format!("down, {reason}")),
            (MemberGoal::Healthy, _) if member.admin_state == AdminState::Enabled => None,
            (MemberGoal::Healthy, _) => {
                Some(member.agent.clone().unwrap_or_else(|| member.admin_state.as_str().to_owned()))
            }
        }
    }
}

/// The member of that name, or else the only one at that `address:port`.
pub fn find_member<'a>(pool: &'a PoolSpec, name_or_address: &str) -> Option<&'a MemberSpec> {
    let Ok(address) = name_or_address.parse::<SocketAddr>() else {
        let path = name_or_address.strip_prefix("unix:").unwrap_or(name_or_address);
        let by_path = || pool.members.iter().find(|member| member.path.as_deref() == Some(path));
        return pool.member(name_or_address).or_else(by_path);
    };
    pool.member(&address.to_string()).or_else(|| {
        let mut found = pool.members.iter().filter(|member| member.socket_address() == address);
        found.next().filter(|_| found.next().is_none())
    })
}

/// The names of the discovered members of `pool` that `query` can mean: by name, address, or instance. It includes
/// instances that are not ready, and those that are out of service and have disappeared.
pub fn find_discovered(
    pool: &Resource<PoolSpec>,
    query: &str,
    nodes: &[NodeReport],
) -> Vec<String> {
    // Member names have an underscore for any other character, such as the colons in some of Consul's IDs.
    let plain = query.replace(|it: char| !it.is_ascii_alphanumeric() && !"._-".contains(it), "_");
    let is_meant = |name: &&String| {
        split_name(name).is_some_and(|(origin, address)| {
            let is_instance = pool.spec.identity_of(name) == origin;
            *name == query || query.parse() == Ok(address) || is_instance && names(&plain, origin)
        })
    };
    let members = nodes.iter().flat_map(|node| &node.status).flat_map(|it| &it.members);
    let mut members: Vec<_> = members.filter(|it| it.pool == pool.name).collect();
    // An instance that has moved is still being drained at its former address.
    members.sort_by_key(|it| it.admin_state != AdminState::Enabled);
    let mut found: Vec<_> = members.iter().map(|it| &it.member).filter(is_meant).cloned().collect();
    if found.is_empty() {
        let sources = nodes.iter().flat_map(|node| &node.status).flat_map(|it| &it.discovery);
        let services = sources.flat_map(|it| &it.services).filter(|it| it.pool == pool.name);
        found.extend(services.flat_map(|it| &it.not_ready).filter(is_meant).cloned());
    }
    if found.is_empty() {
        found.extend(
            pool.spec.discovered_states.iter().map(|it| &it.member).filter(is_meant).cloned(),
        );
    }
    let mut identities = BTreeSet::new();
    found.retain(|it| identities.insert(pool.spec.identity_of(it).to_owned()));
    found
}

/// Whether `query` names `instance`, which is a container's name and short ID, or a Consul instance's ID, node and datacenter.
/// A hash may follow. Only the container's name and the ID in Consul can have dots.
fn names(query: &str, instance: &str) -> bool {
    let is_short_id = |it: &str| it.len() == 8 && it.bytes().all(|it| it.is_ascii_hexdigit());
    let unhashed = instance.rsplit_once(".h").filter(|it| is_short_id(it.1));
    let Some((rest, last)) = unhashed.map_or(instance, |it| it.0).rsplit_once('.') else {
        return query == instance;
    };
    let id = rest.rsplit_once('.').filter(|_| !is_short_id(last)).map(|it| it.0);
    query == instance || query == rest || Some(query) == id
}

/// How another change has invalidated a wait for `member`, which was set to `state`. `pool` is its pool at present.
/// Check this after the nodes' reports, so that it is the more recent of the two.
pub fn conflicting_change(
    member: &MemberSpec,
    state: AdminState,
    pool: Option<&PoolSpec>,
) -> Option<String> {
    conflicting_change_message(member, state, pool).map(|message| message.text)
}

/// [`conflicting_change`] with its key.
pub fn conflicting_change_message(
    member: &MemberSpec,
    state: AdminState,
    pool: Option<&PoolSpec>,
) -> Option<Message> {
    let name = member.name();
    Some(match pool.and_then(|pool| pool.any_member(&name)) {
        None => message!(
            "status.member_removed",
            "{name} was removed by another change during the wait; the history shows by whom",
            name
        ),
        Some(now) if now.admin_state != state => message!(
            "status.member_state_changed",
            "{name} was set to {state} by another change during the wait; the history shows by whom",
            name,
            state = now.admin_state.as_str()
        ),
        Some(now) if now.socket_address() != member.socket_address() => message!(
            "status.member_moved",
            "{name} was moved to {address} by another change during the wait; the history shows by whom",
            name,
            address = now.endpoint()
        ),
        Some(_) => return None,
    })
}

#[cfg(test)]
mod tests;
