//! Continuing with one node after the majority is lost, and taking the dropped nodes back.
//!
//! Invariant: a dropped node's number stays barred. What is restored when it rejoins goes to a new number.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::State;
use crate::base::log_format::FORMAT;
use crate::base::resource::{Draft, Resource};
use crate::config::AnyDraft;
use crate::config::edits::Edit;
use crate::spec::node::{NodeRole, NodeSpec};

/// Most dropped nodes that are remembered; the oldest are forgotten first.
const DROPPED_MAX_COUNT: usize = 32;

/// What a node that goes on alone has let go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DroppedNodes {
    /// The nodes that are no longer of the cluster, by name.
    pub nodes: Vec<String>,
    /// The traffic groups that named one of them.
    pub traffic_groups: Vec<String>,
}

/// A node that was dropped when the cluster continued alone, kept until a node of its name joins.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DroppedNode {
    /// The node as it was.
    pub node: Resource<NodeSpec>,
    /// For each traffic group that listed it, by the group's uid: the nodes that came before it.
    pub places: BTreeMap<String, Vec<String>>,
}

impl State {
    /// Drops all nodes but one, as entry `index` of time `at_ms`. Traffic groups stop listing them; a group that
    /// listed no other node may run on every traffic node from then on.
    ///
    /// This is not a command: there is no majority that could commit it.
    pub fn keep_only(&mut self, node_id: u64, index: u64, at_ms: u64) -> DroppedNodes {
        let others = self.config.nodes.iter().filter(|node| node.spec.node_id != node_id);
        let dropped: Vec<DroppedNode> = others.map(|node| self.remember_node(node)).collect();
        let nodes: Vec<String> = dropped.iter().map(|it| it.node.name.clone()).collect();
        let cluster = Arc::make_mut(&mut self.cluster);
        cluster.removed_node_ids.extend(dropped.iter().map(|it| it.node.spec.node_id));
        // Older versions would not restore a dropped node when it joins.
        cluster.formats = BTreeMap::from([(node_id, FORMAT)]);
        cluster.dropped.extend(dropped);
        let surplus = cluster.dropped.len().saturating_sub(DROPPED_MAX_COUNT);
        cluster.dropped.drain(..surplus);
        let (config, traffic_groups) = self.config.without_nodes(&nodes, index, at_ms);
        self.config = config;
        DroppedNodes { nodes, traffic_groups }
    }

    /// The dropped node with that number, unless it has rejoined or was removed since.
    pub fn dropped_node(&self, node_id: u64) -> Option<&Resource<NodeSpec>> {
        let mut nodes = self.cluster.dropped.iter().map(|dropped| &dropped.node);
        nodes.find(|node| node.spec.node_id == node_id)
    }

    /// The only traffic node, if the cluster has dropped the others and none of them is back.
    pub fn sole_survivor(&self) -> Option<&str> {
        let mut dropped = self.cluster.dropped.iter();
        dropped.find(|it| it.node.spec.role == NodeRole::Traffic)?;
        let mut traffic = self.config.nodes.iter().filter(|it| it.spec.role == NodeRole::Traffic);
        let survivor = traffic.next()?;
        traffic.next().is_none().then_some(&survivor.name)
    }

    /// Removes dropped nodes from a declared traffic group and returns their names, so that configuration files written
    /// for the whole cluster keep working until the nodes rejoin.
    pub fn omit_dropped_nodes(&self, draft: &mut AnyDraft) -> Vec<String> {
        let AnyDraft::TrafficGroup(group) = draft else { return Vec::new() };
        let is_dropped =
            |name: &mut String| self.cluster.dropped.iter().any(|it| it.node.name == *name);
        group.spec.nodes.extract_if(.., is_dropped).collect()
    }

    /// Forgets the dropped node of that name, and returns it.
    pub(super) fn take_dropped(&mut self, name: &str) -> Option<DroppedNode> {
        let position = self.cluster.dropped.iter().position(|it| it.node.name == name)?;
        Some(Arc::make_mut(&mut self.cluster).dropped.remove(position))
    }

    /// The edits that put a dropped node back into the traffic groups that listed it.
    pub(super) fn restore_places(&self, dropped: &DroppedNode) -> Vec<Edit> {
        let name = &dropped.node.name;
        let restored = self.config.traffic_groups.iter().filter_map(|group| {
            let predecessors = dropped.places.get(&*group.uid)?;
            // A group without a list already runs on every traffic node.
            if group.spec.may_run_on(name) {
                return None;
            }
            let mut draft = group.to_draft();
            let last = draft.spec.nodes.iter().rposition(|node| predecessors.contains(node));
            draft.spec.nodes.insert(last.map_or(0, |last| last + 1), name.clone());
            Some(Edit::put(AnyDraft::TrafficGroup(draft), &*group.uid))
        });
        restored.collect()
    }

    fn remember_node(&self, node: &Resource<NodeSpec>) -> DroppedNode {
        let places = self.config.traffic_groups.iter().filter_map(|group| {
            let rank = group.spec.nodes.iter().position(|name| *name == node.name)?;
            Some((group.uid.clone(), group.spec.nodes[..rank].to_vec()))
        });
        DroppedNode { node: node.clone(), places: places.collect() }
    }
}

impl DroppedNode {
    /// The node with its former labels, interfaces and capacity, and the number and addresses of `joined`.
    pub(super) fn successor(&self, joined: NodeSpec) -> Draft<NodeSpec> {
        let mut draft = self.node.to_draft();
        draft.spec.node_id = joined.node_id;
        draft.spec.cluster_address = joined.cluster_address;
        draft.spec.api_addresses = joined.api_addresses;
        draft
    }
}
