//! What is wrong with traffic groups, with the nodes that may own them, and what keeps a node from owning one.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Diagnosis, Diagnostic, Subject, short};
use crate::base::kind::Kind;
use crate::base::reason::TrackedKind;
use crate::base::words::counted;

diagnoses! {
    /// What is wrong with a traffic group, or with a node as far as it may own some.
    HaProblem {
        /// No node owns the group's floating addresses.
        GroupUnowned(Critical, "group_unowned") { group: String, nodes: Vec<NodeHindrance> }
        /// The owner is sending VRRP advertisements but is not responding on the cluster connection.
        OwnerSilent(Warning, "group_owner_silent") { group: String, owner: String }
        /// Multiple nodes own the group's floating addresses (split brain).
        GroupOwnedTwice(Critical, "group_owned_twice") {
            group: String,
            owners: Vec<String>,
            hear_each_other: bool,
        }
        /// No other node is able to take over the group.
        NoStandby(Warning, "group_without_standby") {
            group: String,
            owner: String,
            #[serde(default)]
            excluded_nodes: Vec<String>,
        }
        /// A standby node is unable to take over the group.
        StandbyUnable(Warning, "standby_unable") { group: String, node: String, cause: Diagnostic }
        /// Another router uses the group's VRID.
        VridClash(Warning, "group_vrid_clash") { group: String, node: String, cause: Diagnostic }
        /// A node is ready to take over the group, but the takeover is blocked.
        TakeoverWaits(Warning, "takeover_waits") { group: String, node: String, cause: Diagnostic }
        /// Another node reports that it owns the group, but the owner is not receiving its advertisements.
        OtherOwnerNotHeard(Critical, "other_owner_not_heard") {
            group: String,
            node: String,
            other: String,
        }
        /// A gateway, network or pool that the group tracks has failed on a node.
        NodeDegraded(Warning, "node_degraded") {
            group: String,
            node: String,
            causes: Vec<Diagnostic>,
        }
        /// A node has just started and is not taking any groups yet.
        NodeHeldDown(Warning, "node_held_down") { node: String, awaited: String }
        /// A node is not receiving heartbeats from another node over the cluster connection.
        HeartbeatLost(Warning, "heartbeat_lost") { node: String, other: String }
        /// A node has a high availability error, described by `cause`.
        NodeFault(Warning, "node_ha_fault") { node: String, cause: Diagnostic }
        /// A failover hook is failing on the group's owner, so traffic may still go to the previous owner.
        GainedHookFailed(Critical, "gained_hook_failed") {
            group: String,
            node: String,
            hook: String,
            attempt_count: u64,
            error: String,
        }
        /// A failover hook is failing on a node that lost the group.
        LostHookFailed(Warning, "lost_hook_failed") {
            group: String,
            node: String,
            hook: String,
            attempt_count: u64,
            error: String,
        }
        /// The API is reachable on floating addresses, and `node.toml` does not say whether that is intended.
        ApiOnFloatingAddresses(Warning, "api_on_floating_addresses") { node: String }
    }
}

diagnoses! {
    /// What does not work on a node that may own traffic groups.
    HaFault {
        /// The VRRP thread is not running.
        ThreadDown(Critical, "vrrp_thread_down") { error: String }
        /// The VRRP thread failed recently and was restarted.
        ThreadRestarted(Warning, "vrrp_thread_restarted") { failure_count: u64, error: String }
        /// The VRRP thread does not have real-time priority.
        NotRealtime(Warning, "vrrp_not_realtime") { error: String }
        /// A tracked gateway cannot be probed.
        GatewayNotWatched(Warning, "gateway_not_watched") { gateway: String, error: String }
        /// More gateways are tracked than a node can probe.
        GatewaysNotWatched(Warning, "gateways_not_watched") {
            gateway_count: usize,
            watched_count: usize,
        }
        /// The kernel rejected an operation on an address, interface or socket.
        KernelRefused(Warning, "ha_not_carried_out") { error: String }
    }
}

diagnoses! {
    /// What keeps a node from owning a traffic group, or makes it less fit for it.
    Hindrance {
        /// The node is forced offline.
        NodeOffline(Warning, "node_offline") {}
        /// The node's data plane is not forwarding traffic.
        NotForwarding(Warning, "not_forwarding") { error: String }
        /// The node is starting.
        NodeStarting(Warning, "node_starting") { awaited: String }
        /// The node is stopping.
        NodeStopping(Warning, "node_stopping") {}
        /// The node cannot run the group with the interfaces and addresses that it has.
        NotRunnable(Warning, "group_not_runnable") { error: String }
        /// The node has no interface on the network of one of the group's addresses.
        NoInterface(Warning, "address_without_interface") { address: String, error: String }
        /// One of the group's interfaces has no link.
        NoLink(Warning, "device_without_link") { device: String }
        /// The group's interface has no IP address of its own.
        NoAddress(Warning, "device_without_address") { device: String }
        /// A gateway, network or pool that the group tracks has failed.
        TrackedLost(Warning, "tracked_lost") { kind: TrackedKind, name: String, loss: Loss }
        /// The node has had no contact with the cluster since it started, so its configuration may be out of date.
        ConfigurationOld(Warning, "configuration_may_be_old") {}
        /// The node is in maintenance.
        InMaintenance(Warning, "node_in_maintenance") {}
        /// Another router uses the group's VRID.
        VridTaken(Warning, "vrid_taken") { by: String }
        /// Takeovers are paused because the node has taken groups back too often (flap damping).
        TakeoverPaused(Warning, "takeover_paused") { takeover_count: usize }
        /// No advertisements arrive from the owner, but it reports that it is still serving.
        OwnerNotHeard(Warning, "owner_not_heard") { owner: String }
        /// The node is not listed in the group's failover order.
        NotInOrder(Warning, "not_in_order") {}
        /// The node is configured as offline.
        DeclaredOffline(Warning, "declared_offline") {}
        /// The node is not responding.
        NotAnswering(Warning, "not_answering") {}
        /// The node has not received the group's configuration yet.
        GroupNotKnown(Warning, "group_not_known") {}
        /// The node is waiting for a startup condition before it takes its first group.
        HeldDown(Warning, "held_down") { awaited: String }
    }
}

/// What keeps one of several nodes from owning a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHindrance {
    /// The node.
    pub node: String,
    /// What it is.
    pub cause: Diagnostic,
}

/// What is wrong with something that a traffic group tracks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Loss {
    /// The gateway does not answer.
    NoAnswer {
        /// From which device it was asked.
        device: String,
        /// Whether by IPv6.
        is_ipv6: bool,
    },
    /// The network's device has no link.
    NoLink {
        /// The device.
        device: String,
    },
    /// The node names no device on the network.
    NoDevice,
    /// Too few members of the pool are up.
    MembersDown {
        /// How many are.
        up_percent: u8,
        /// How many should be.
        wanted_percent: u8,
    },
    /// It works again, and has not for long.
    Recovering,
}

impl Diagnosis for HaProblem {
    fn resource(&self) -> Option<Subject> {
        let of_group = |name: &str| Subject::new(Kind::TrafficGroup, name);
        Some(match self {
            Self::GroupUnowned { group, .. }
            | Self::OwnerSilent { group, .. }
            | Self::GroupOwnedTwice { group, .. }
            | Self::NoStandby { group, .. } => of_group(group),
            Self::StandbyUnable { group, node, .. }
            | Self::VridClash { group, node, .. }
            | Self::TakeoverWaits { group, node, .. }
            | Self::OtherOwnerNotHeard { group, node, .. }
            | Self::GainedHookFailed { group, node, .. }
            | Self::LostHookFailed { group, node, .. }
            | Self::NodeDegraded { group, node, .. } => of_group(group).on(node),
            Self::NodeHeldDown { node, .. }
            | Self::HeartbeatLost { node, .. }
            | Self::ApiOnFloatingAddresses { node }
            | Self::NodeFault { node, .. } => Subject::new(Kind::Node, node),
        })
    }
}

impl fmt::Display for HaProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::GroupUnowned { group, nodes } => {
                let reasons = nodes.iter();
                let reasons: Vec<_> = reasons
                    .map(|it| format!("{}: {}", it.node, short(&it.cause.message)))
                    .collect();
                let reasons = match reasons.as_slice() {
                    [] => "no eligible node has taken it over yet".to_owned(),
                    some => some.join("; "),
                };
                write!(f, "traffic group {group} has no owner: {reasons}")
            }
            Self::OwnerSilent { group, owner } => {
                write!(
                    f,
                    "traffic group {group}: its owner {owner} is sending VRRP advertisements, but is not responding \
                     to the cluster"
                )
            }
            Self::GroupOwnedTwice { group, owners, hear_each_other } => {
                let owners = owners.join(" and ");
                write!(
                    f,
                    "traffic group {group} is owned by {owners} at the same time (split brain)"
                )?;
                match hear_each_other {
                    true => Ok(()),
                    false => {
                        f.write_str(": they are not receiving each other's VRRP advertisements")
                    }
                }
            }
            Self::NoStandby { group, owner, excluded_nodes } if !excluded_nodes.is_empty() => {
                write!(
                    f,
                    "traffic group {group} has no standby: only {owner} may own it; add {} to the group's `nodes`",
                    excluded_nodes.join(" or ")
                )
            }
            Self::NoStandby { group, owner, .. } => write!(
                f,
                "traffic group {group} has no standby left: if {owner} fails, its floating addresses become unreachable"
            ),
            Self::StandbyUnable { group, node, cause } => {
                write!(
                    f,
                    "traffic group {group}: {node} cannot take over: {}",
                    short(&cause.message)
                )
            }
            Self::VridClash { group, node, cause } => {
                write!(f, "traffic group {group}, node {node}: {}", short(&cause.message))
            }
            Self::TakeoverWaits { group, node, cause } => {
                write!(
                    f,
                    "traffic group {group}: takeover by {node} is blocked: {}",
                    short(&cause.message)
                )
            }
            Self::OtherOwnerNotHeard { group, node, other } => write!(
                f,
                "traffic group {group}: both {node} and {other} report that they own it (split brain); they are not \
                 receiving each other's VRRP advertisements"
            ),
            Self::NodeDegraded { group, node, causes } => {
                let causes: Vec<_> = causes.iter().map(|cause| cause.message.as_str()).collect();
                let causes = short(&causes.join("; "));
                write!(f, "traffic group {group}: {node} is degraded: {causes}")
            }
            Self::NodeHeldDown { node, awaited } => {
                write!(f, "node {node} is starting and cannot own traffic groups yet: {awaited}")
            }
            Self::HeartbeatLost { node, other } => {
                write!(f, "node {node} is not receiving heartbeats from {other}")
            }
            Self::NodeFault { node, cause } => write!(f, "node {node}: {}", short(&cause.message)),
            Self::GainedHookFailed { group, node, hook, attempt_count, error } => write!(
                f,
                "traffic group {group}: traffic may not reach its owner {node}: {hook} failed (attempt \
                 {attempt_count}): {error}"
            ),
            Self::LostHookFailed { group, node, hook, attempt_count, error } => write!(
                f,
                "traffic group {group}: {hook} failed after {node} lost the group (attempt {attempt_count}): {error}"
            ),
            Self::ApiOnFloatingAddresses { node } => write!(
                f,
                "node {node} serves the API and the console on floating addresses: set \
                 api.on_floating_addresses in its node.toml to false, or to true if that is intended"
            ),
        }
    }
}

impl Diagnosis for HaFault {}

impl fmt::Display for HaFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ThreadDown { error } => {
                write!(f, "the VRRP thread is not running and is being restarted: {error}")
            }
            Self::ThreadRestarted { failure_count, error } => write!(
                f,
                "the VRRP thread failed and was restarted (total failures: {failure_count}): {error}"
            ),
            Self::NotRealtime { error } => write!(
                f,
                "the VRRP thread has no real-time priority ({error}); grant the process CAP_SYS_NICE, or high CPU \
                 load may cause a false failover"
            ),
            Self::GatewayNotWatched { gateway, error } => {
                write!(f, "cannot probe gateway {gateway}: {error}")
            }
            Self::GatewaysNotWatched { gateway_count, watched_count } => write!(
                f,
                "this node tracks {gateway_count} gateways, but probes only the first {watched_count}"
            ),
            Self::KernelRefused { error } => f.write_str(error),
        }
    }
}

impl Diagnosis for Hindrance {}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NodeOffline {} => f.write_str("the node is forced offline"),
            Self::NotForwarding { error } => write!(f, "the data plane is not fully operational: {error}"),
            Self::NodeStarting { awaited } => write!(f, "the node is starting: {awaited}"),
            Self::NodeStopping {} => f.write_str("the node is stopping"),
            Self::NotRunnable { error } => f.write_str(error),
            Self::NoInterface { address, error } => {
                write!(f, "no interface for {address}: {error}")
            }
            Self::NoLink { device } => write!(f, "{device} has no link"),
            Self::NoAddress { device } => write!(f, "{device} has no IP address of its own"),
            Self::TrackedLost { kind, name, loss } => match kind {
 TrackedKind::Network if *loss == Loss::Recovering => write!(f, "network {name} {loss}"),
                TrackedKind::Gateway => write!(f, "gateway {name} {loss}"),
                TrackedKind::Network => write!(f, "network {name}: {loss}"),
                TrackedKind::Pool => write!(f, "pool {name} {loss}"),
            },
            Self::ConfigurationOld {} => {
                f.write_str(
                "the node has not reached the cluster since it started, so its configuration may be out of date")
            }
            Self::InMaintenance {} => f.write_str("the node is in maintenance"),
            Self::VridTaken { by } => write!(f, "the group's VRID is in use by {by}"),
            Self::TakeoverPaused { takeover_count } => write!(
                f,
                "takeover is paused to prevent flapping: {} returned to this node within a \
                 minute", counted(*takeover_count, "group", "groups")
            ),
            Self::OwnerNotHeard { owner } => write!(
                f,
                "no VRRP advertisements arrive from node {owner}, but it reports that it is still serving, so it \
                 keeps the group"
            ),
            Self::NotInOrder {} => f.write_str("the node is not in the group's node order"),
            Self::DeclaredOffline {} => f.write_str("the node is offline"),
            Self::NotAnswering {} => f.write_str("the node is not responding"),
            Self::GroupNotKnown {} => {f.write_str("the node has not received the group's configuration yet")}
            Self::HeldDown { awaited } => f.write_str(awaited),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer { device, is_ipv6 } => {
                let question = if *is_ipv6 { "neighbor discovery" } else { "ARP" };
                write!(f, "is not responding to {question} on {device}")
            }
            Self::NoLink { device } => write!(f, "{device} has no link"),
            Self::NoDevice => f.write_str("the node has no interface configured for this network"),
            Self::MembersDown { up_percent, wanted_percent } => {
                write!(
                    f,
                    "has {up_percent}% of its members up, below the minimum of {wanted_percent}%"
                )
            }
            Self::Recovering => {
                f.write_str("has recovered, but has not been stable for long enough")
            }
        }
    }
}
