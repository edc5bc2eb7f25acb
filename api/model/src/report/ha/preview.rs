//! "If this node dies: who takes what, and what does each then carry?"

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{Fitness, GroupState, PRIORITY_HEALTHY_MIN};
use crate::base::message::{Message, MessageKey};
use crate::config::Config;
use crate::message;
use crate::report::routing::bgp::RouteState;
use crate::report::status::NodeStatus;
use crate::spec::node::{Availability, NodeRole};

/// What there is now, and what is to be imagined.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    /// The configuration.
    pub config: &'a Config,
    /// What the nodes that answer say.
    pub statuses: &'a [NodeStatus],
    /// The nodes that are imagined dead.
    pub down: &'a [String],
}

/// The predicted effect of node failures.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Preview {
    /// The nodes assumed to have failed.
    pub down: Vec<String>,
    /// The traffic groups that would fail over.
    pub moves: Vec<GroupMove>,
    /// The current and predicted load of each traffic node.
    pub nodes: Vec<NodeLoad>,
    /// Human-readable descriptions of the problems that would result.
    pub warnings: Vec<String>,
    /// The ID and parameters of each entry of `warnings`, in the same order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warning_keys: Vec<MessageKey>,
}

impl Preview {
    /// Adds a warning that was built with [`message!`](crate::message!).
    pub fn warn(&mut self, warning: Message) {
        self.warnings.push(warning.text);
        self.warning_keys.extend(warning.key.map(|key| *key));
    }

    /// The warnings with their keys.
    pub fn warning_messages(&self) -> Vec<Message> {
        let key = |at: usize| self.warning_keys.get(at).cloned().map(Box::new);
        self.warnings
            .iter()
            .enumerate()
            .map(|(at, text)| Message::from_parts(text, key(at)))
            .collect()
    }
}

/// A traffic group that would fail over.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GroupMove {
    /// The traffic group.
    pub group: String,
    /// The current owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The predicted owner. Absent if no node could take over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Why that node would be chosen.
    pub why: String,
    /// The ID and parameters of `why`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why_key: Option<Box<MessageKey>>,
}

/// The current and predicted load of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeLoad {
    /// The node.
    pub node: String,
    /// The node's capacity, in the same unit as the groups' load factors.
    pub capacity: u32,
    /// The traffic groups that the node currently owns.
    pub groups: Vec<String>,
    /// The traffic groups that the node would own.
    pub groups_then: Vec<String>,
    /// The current sum of the groups' load factors.
    pub load: u32,
    /// The predicted sum of the groups' load factors.
    pub load_then: u32,
    /// Current client connections to the groups' addresses.
    pub connections: u64,
    /// Predicted client connections, assuming that every client reconnects.
    pub connections_then: u64,
}

/// One who could own a group.
struct Candidate {
    node: String,
    priority: u8,
    rank: usize,
    in_maintenance: bool,
}

/// Who would take what.
pub fn preview(situation: &Situation<'_>) -> Preview {
    let Situation { config, down, .. } = situation;
    let mut preview = Preview { down: down.to_vec(), ..Preview::default() };
    let owners = situation.owners();
    // Groups that stay count before those that move, so that load-aware placement sees them.
    let mut then: BTreeMap<&str, &str> =
        owners.iter().filter(|(_, node)| !situation.is_down(node)).map(|(g, n)| (*g, *n)).collect();
    for group in config.vrrp_groups().filter(|group| group.spec.enabled) {
        let name = group.name.as_str();
        if then.contains_key(name) {
            continue;
        }
        let from = owners.get(name).map(|node| (*node).to_owned());
        let candidates = situation.candidates(name, &then);
        let best = candidates.first();
        let why = why_chosen(best);
        if let Some(best) = best
            && let Some(node) = config.nodes.get(&best.node)
        {
            then.insert(name, &node.name);
        }
        if best.is_none() {
            preview.warn(message!(
                "preview.no_owner",
                "traffic group {name} would have no owner: {why}",
                name,
                why
            ));
        }
        if let Some(best) = best.filter(|it| it.priority < PRIORITY_HEALTHY_MIN) {
            preview.warn(message!(
                "preview.next_is_degraded",
                "traffic group {name} would move to {node}, which is degraded; `ballastctl ha status` shows why",
                name,
                node = best.node
            ));
        }
        let to = best.map(|best| best.node.clone());
        let Message { text: why, key: why_key } = why;
        preview.moves.push(GroupMove { group: name.to_owned(), from, to, why, why_key });
    }
    preview.nodes = situation.loads(&owners, &then);
    let overloaded = preview.nodes.iter().filter(|node| node.load_then > node.capacity);
    let overloaded = overloaded.map(|node| {
        message!(
            "preview.over_capacity",
            "node {node} would have a load of {load}, above its capacity of {capacity}",
            node = node.node,
            load = node.load_then,
            capacity = node.capacity
        )
    });
    for warning in overloaded
        .chain(situation.bgp_warnings())
        .chain(situation.quorum_warning())
        .collect::<Vec<_>>()
    {
        preview.warn(warning);
    }
    preview
}

fn why_chosen(best: Option<&Candidate>) -> Message {
    match best {
        None => message!(
            "preview.no_candidate",
            "no other node in the group's node order is responding and eligible"
        ),
        Some(best) if best.in_maintenance => message!(
            "preview.in_maintenance",
            "the only remaining node, although it is in maintenance"
        ),
        Some(best) if best.priority < PRIORITY_HEALTHY_MIN => message!(
            "preview.degraded",
            "the best remaining node, although it is degraded (priority {priority})",
            priority = best.priority
        ),
        Some(best) => message!(
            "preview.next_in_order",
            "position {position} in the group's node order, priority {priority}",
            position = best.rank + 1,
            priority = best.priority
        ),
    }
}

impl<'a> Situation<'a> {
    fn is_down(&self, node: &str) -> bool {
        self.down.iter().any(|down| down == node)
    }

    /// The nodes that would get the traffic of each BGP address that loses one.
    fn bgp_warnings(&self) -> Vec<Message> {
        let mut announcers = BTreeMap::<_, Vec<_>>::new();
        for status in self.statuses {
            let routes = status.bgp.iter().flat_map(|bgp| &bgp.routes);
            for route in routes.filter(|it| it.state != RouteState::Withdrawn) {
                let is_preferred = route.state == RouteState::Announced;
                let nodes = announcers.entry((&route.group, route.address)).or_default();
                nodes.push((status.name.as_str(), is_preferred));
            }
        }
        announcers.retain(|_, nodes| nodes.iter().any(|(node, _)| self.is_down(node)));
        let warning = |((group, address), mut nodes): ((&String, IpAddr), Vec<(&str, bool)>)| {
            nodes.retain(|(node, _)| !self.is_down(node));
            // Routers use a draining node's route only if there is no other.
            let best = nodes.iter().map(|it| it.1).max();
            let left: Vec<_> =
                nodes.iter().filter(|it| Some(it.1) == best).map(|it| it.0).collect();
            match left.is_empty() {
                true => message!(
                    "preview.not_announced",
                    "traffic group {group}: no node would announce {address}",
                    group,
                    address
                ),
                false => message!(
                    "preview.announced_by",
                    "traffic group {group}: all traffic to {address} would go to {nodes}",
                    group,
                    address,
                    nodes = left.join(", ")
                ),
            }
        };
        announcers.into_iter().map(warning).collect()
    }

    /// What the remaining nodes could not do, if they would have no quorum.
    fn quorum_warning(&self) -> Option<Message> {
        let voters = &self.statuses.iter().max_by_key(|it| it.raft.applied_index)?.raft.voters;
        let remaining = self.statuses.iter().filter(|status| !self.is_down(&status.name));
        let left = remaining.filter(|status| voters.contains(&status.node_id)).count();
        (!self.down.is_empty() && left > 0 && left * 2 <= voters.len()).then(|| {
            message!(
                "preview.no_quorum",
                "the cluster would have no quorum ({left} of {count} voters left): traffic continues and members can \
                 still be drained, but other changes require a node to return, or `ballastctl cluster continue-alone`",
                left,
                count = voters.len()
            )
        })
    }

    /// Who owns each group now.
    fn owners(&self) -> BTreeMap<&'a str, &'a str> {
        let owned = self.statuses.iter().flat_map(|status| {
            let groups = status.ha.iter().flat_map(|ha| &ha.groups);
            let active = groups.filter(|group| group.state == GroupState::Active);
            active.map(|group| (group.group.as_str(), status.name.as_str()))
        });
        owned.collect()
    }

    /// Those who could own `group`, the fittest first.
    fn candidates(&self, group: &str, then: &BTreeMap<&str, &str>) -> Vec<Candidate> {
        let mut candidates: Vec<_> =
            self.statuses.iter().filter_map(|status| self.candidate(group, status, then)).collect();
        candidates.sort_by(|a, b| {
            b.priority.cmp(&a.priority).then(a.rank.cmp(&b.rank)).then(a.node.cmp(&b.node))
        });
        candidates
    }

    fn candidate(
        &self,
        group: &str,
        status: &NodeStatus,
        then: &BTreeMap<&str, &str>,
    ) -> Option<Candidate> {
        let node = self.config.nodes.get(&status.name)?;
        let spec = &self.config.traffic_groups.get(group)?.spec;
        let part = status.ha.as_ref()?.groups.iter().find(|part| part.group == group)?;
        let is_out = self.is_down(&node.name)
            || node.spec.role == NodeRole::Witness
            || node.spec.availability == Availability::Offline
            || !spec.may_run_on(&node.name)
            || part.unable.is_some()
            || part.clash.is_some();
        if is_out {
            return None;
        }
        let rank = self.config.rank(group, &node.name)?;
        let fitness = Fitness {
            placement: spec.placement,
            rank,
            load_percent: self
                .load_of(&node.name, then)
                .saturating_add(spec.load_factor)
                .saturating_mul(100)
                / node.spec.capacity.max(1),
            // What exactly failed is known to the node alone; how bad it takes that to be is in
            // the priority that it reports.
            failed_weights: &[],
            in_maintenance: node.spec.availability == Availability::Maintenance,
        };
        let priority =
            if part.degraded.is_empty() { fitness.priority() } else { part.priority.max(1) };
        let in_maintenance = fitness.in_maintenance;
        Some(Candidate { node: node.name.clone(), priority, rank, in_maintenance })
    }

    fn load_of(&self, node: &str, owners: &BTreeMap<&str, &str>) -> u32 {
        let owned = owners.iter().filter(|(_, owner)| **owner == node);
        owned
            .filter_map(|(group, _)| self.config.traffic_groups.get(group))
            .map(|group| group.spec.load_factor)
            .sum()
    }

    fn loads(&self, owners: &BTreeMap<&str, &str>, then: &BTreeMap<&str, &str>) -> Vec<NodeLoad> {
        let traffic = self.config.nodes.iter().filter(|n| n.spec.role == NodeRole::Traffic);
        let connections = |node: &str, owners: &BTreeMap<&str, &str>| -> u64 {
            let owned = owners.iter().filter(|(_, owner)| **owner == node);
            owned.map(|(group, _)| self.connections(group)).sum()
        };
        let groups = |node: &str, owners: &BTreeMap<&str, &str>| -> Vec<String> {
            let owned = owners.iter().filter(|(_, owner)| **owner == node);
            owned.map(|(group, _)| (*group).to_owned()).collect()
        };
        traffic
            .map(|node| NodeLoad {
                node: node.name.clone(),
                capacity: node.spec.capacity,
                groups: groups(&node.name, owners),
                groups_then: groups(&node.name, then),
                load: self.load_of(&node.name, owners),
                load_then: self.load_of(&node.name, then),
                connections: connections(&node.name, owners),
                connections_then: connections(&node.name, then),
            })
            .collect()
    }

    /// Client connections of the virtual servers on a group's addresses, on all nodes.
    fn connections(&self, group: &str) -> u64 {
        let Some(group) = self.config.traffic_groups.get(group) else { return 0 };
        let floating: BTreeSet<_> = group.spec.addresses.iter().map(|a| a.address).collect();
        let serves = |name: &str| {
            let server = self.config.virtual_servers.get(name);
            server.is_some_and(|server| {
                server.spec.addresses.iter().any(|address| floating.contains(address))
            })
        };
        let servers = self.statuses.iter().flat_map(|status| &status.virtual_servers);
        servers.filter(|server| serves(&server.name)).map(|server| server.connections).sum()
    }
}
