//! What traffic groups must keep to with regard to each other and to the nodes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use super::Config;
use super::table::Stamp;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Draft, Resource};
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::node::{NodeRole, NodeSpec};
use crate::spec::traffic_group::{AdvertTransport, TrafficGroupSpec};

impl Config {
    /// The configuration without these nodes, and the traffic groups that named one. No rule is looked at: the
    /// nodes are gone whatever it says.
    pub(crate) fn without_nodes(
        &self,
        names: &[String],
        index: u64,
        at_ms: u64,
    ) -> (Self, Vec<String>) {
        let mut next = self.clone();
        let mut changed = Vec::new();
        for group in self.traffic_groups.iter() {
            let mut draft = group.to_draft();
            draft.spec.nodes.retain(|node| !names.contains(node));
            if draft.spec.nodes.len() < group.spec.nodes.len() {
                next.traffic_groups.put(draft, Stamp { index, at_ms, uid: &group.uid });
                changed.push(group.name.clone());
            }
        }
        for peer in
            self.bgp_peers.iter().filter(|it| it.spec.nodes.iter().any(|it| names.contains(it)))
        {
            let mut draft = peer.to_draft();
            draft.spec.nodes.retain(|node| !names.contains(node));
            // An empty list means all nodes.
            draft.spec.enabled &= !draft.spec.nodes.is_empty();
            next.bgp_peers.put(draft, Stamp { index, at_ms, uid: &peer.uid });
        }
        for name in names {
            next.remove(Kind::Node, name);
        }
        (next, changed)
    }

    /// A VRID and an address belong to one group; nodes of a group carry traffic and can be told
    /// apart where advertisements are not multicast.
    pub(super) fn check_traffic_group(
        &self,
        draft: &Draft<TrafficGroupSpec>,
        errors: &mut FieldErrors,
    ) {
        let spec = &draft.spec;
        for other in self.traffic_groups.iter().filter(|other| other.name != draft.name) {
            let use_vrrp = spec.bgp.is_none() && other.spec.bgp.is_none();
            if use_vrrp && other.spec.virtual_router_id == spec.virtual_router_id {
                errors.at("/spec/virtual_router_id", "vrid_conflict", || {
                    message!(
                        "traffic_group.vrid_conflict",
                        "conflicts with {group}, which already uses VRID {vrid}",
                        group = Message::resource(Kind::TrafficGroup, &other.name),
                        vrid = spec.virtual_router_id
                    )
                });
            }
            for (i, address) in spec.addresses.iter().map(|a| a.address).enumerate() {
                if other.spec.addresses.iter().any(|a| a.address == address) {
                    errors.at(&format!("/spec/addresses/{i}"), "address_conflict", || {
                        message!(
                            "traffic_group.address_conflict",
                            "conflicts with {group}, which already uses {address}",
                            group = Message::resource(Kind::TrafficGroup, &other.name),
                            address
                        )
                    });
                }
            }
        }
        for (i, name) in spec.nodes.iter().enumerate() {
            if self.nodes.get(name).is_some_and(|node| node.spec.role == NodeRole::Witness) {
                errors.at(&format!("/spec/nodes/{i}"), "not_allowed", || {
                    message!(
                        "traffic_group.node_is_witness",
                        "refers to {node}, which is a witness and cannot own floating addresses",
                        node = Message::resource(Kind::Node, name)
                    )
                });
            }
        }
        if spec.transport == AdvertTransport::Unicast {
            self.check_unicast(spec, errors);
        }
    }

    /// No address that begins to float is a node's own: that node would be cut off wherever else it
    /// floats. A group that had it before can be edited all the same: nothing gets worse.
    pub(super) fn check_floating_addresses(
        &self,
        before: &Self,
        draft: &Draft<TrafficGroupSpec>,
        errors: &mut FieldErrors,
    ) {
        let was = before.traffic_groups.get(&draft.name);
        let own: Vec<_> = self.nodes.iter().map(|node| (node, node.spec.own_addresses())).collect();
        for (i, address) in draft.spec.addresses.iter().map(|a| a.address).enumerate() {
            if was.is_some_and(|group| group.spec.has_address(address)) {
                continue;
            }
            let mut owners = own.iter().filter(|(_, own)| own.iter().any(|(_, ip)| *ip == address));
            if let Some((node, _)) = owners.next() {
                errors.at(&format!("/spec/addresses/{i}"), "address_conflict", || {
                    message!(
                        "traffic_group.address_of_node",
                        "cannot be a floating address: {address} belongs to {node}",
                        address,
                        node = Message::resource(Kind::Node, &node.name)
                    )
                });
            }
        }
    }

    /// No address that a node begins to have for its own floats, as in
    /// [`check_floating_addresses`](Self::check_floating_addresses).
    pub(crate) fn check_own_addresses(
        &self,
        before: &Self,
        draft: &Draft<NodeSpec>,
        errors: &mut FieldErrors,
    ) {
        let was = before.nodes.get(&draft.name).map(|node| node.spec.own_addresses());
        let had = |address: IpAddr| was.iter().flatten().any(|(_, ip)| *ip == address);
        for (pointer, address) in draft.spec.own_addresses() {
            let mut groups = self.traffic_groups.iter();
            let group = groups.find(|group| group.spec.has_address(address) && !had(address));
            if let Some(group) = group {
                errors.at(&pointer, "address_conflict", || {
                    message!(
                        "node.address_is_floating",
                        "must not use {address}, which is a floating address of {group}",
                        address,
                        group = Message::resource(Kind::TrafficGroup, &group.name)
                    )
                });
            }
        }
    }

    fn check_unicast(&self, spec: &TrafficGroupSpec, errors: &mut FieldErrors) {
        let Some(network) = &spec.network else {
            errors.at("/spec/network", "required", || {
                message!(
                    "traffic_group.network_required",
                    "is required for unicast advertisements; each node's `interfaces` \
                     must list its address on this network"
                )
            });
            return;
        };
        let runs = |node: &&Arc<Resource<NodeSpec>>| {
            node.spec.role == NodeRole::Traffic && spec.may_run_on(&node.name)
        };
        for node in self.nodes.iter().filter(runs) {
            if !spec.has_unicast_addresses(&node.spec) {
                errors.at("/spec/transport", "missing_interface", || {
                    message!(
                        "traffic_group.node_lacks_interface",
                        "cannot be unicast: {node} needs an address on network {network} in \
                         its `interfaces` for each address family",
                        node = Message::resource(Kind::Node, &node.name),
                        network
                    )
                });
            }
        }
    }

    /// A node keeps the addresses that groups reach it at. One that has none, such as one that has
    /// just joined, can be edited all the same: nothing gets worse.
    pub(super) fn check_node_addresses(
        &self,
        before: &Self,
        draft: &Draft<NodeSpec>,
        errors: &mut FieldErrors,
    ) {
        let Some(was) = before.nodes.get(&draft.name) else { return };
        let mut groups = self.traffic_groups.iter().filter(|group| {
            group.spec.transport == AdvertTransport::Unicast
                && draft.spec.role == NodeRole::Traffic
                && group.spec.may_run_on(&draft.name)
        });
        let lost = groups.find(|group| {
            group.spec.has_unicast_addresses(&was.spec)
                && !group.spec.has_unicast_addresses(&draft.spec)
        });
        if let Some(group) = lost {
            errors.at("/spec/interfaces", "missing_interface", || {
                message!(
                    "node.interface_required",
                    "must include an address on network {network} for each address family \
                     of {group}, which uses unicast advertisements",
                    network = group.spec.network.as_deref().unwrap_or_default(),
                    group = Message::resource(Kind::TrafficGroup, &group.name)
                )
            });
        }
    }
}

impl Config {
    /// The traffic group of each floating address.
    pub fn groups_by_address(&self) -> BTreeMap<IpAddr, &str> {
        let all = self.traffic_groups.iter();
        all.flat_map(|group| group.spec.addresses.iter().map(|it| (it.address, &*group.name)))
            .collect()
    }

    /// The place of `node` in the HA order of `group`: 0 is preferred. None where it has none.
    pub fn rank(&self, group: &str, node: &str) -> Option<usize> {
        let spec = &self.traffic_groups.get(group)?.spec;
        if spec.nodes.is_empty() {
            let traffic = self.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
            traffic.map(|node| node.name.as_str()).position(|name| name == node)
        } else {
            spec.nodes.iter().position(|name| name == node)
        }
    }
}
