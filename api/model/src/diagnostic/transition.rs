//! Why a node's part in a traffic group changed, or did not change.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Diagnosis;

diagnoses! {
    /// Why a node's part in a traffic group changed; the last five changed nothing, and say why.
    TransitionReason {
        /// The node became eligible to own the group.
        Able(Info, "able") { own_priority: u8 }
        /// No advertisements were received from any other router in the group.
        NobodyHeard(Info, "nobody_heard") {}
        /// The owner stopped sending advertisements.
        Silence(Warning, "silence") { heard: Option<Heard> }
        /// The owner released the group.
        Released(Info, "released") { heard: Option<Heard> }
        /// The owner's process exited.
        PeerProcessGone(Warning, "peer_process_gone") { heard: Option<Heard> }
        /// The owner is degraded, and this node is not.
        PeerDegraded(Warning, "peer_degraded") { own_priority: u8, heard: Option<Heard> }
        /// The owner is stopping or is in maintenance.
        PeerLeaving(Info, "peer_leaving") { heard: Option<Heard> }
        /// This node is preferred and has been healthy for the failback delay.
        Failback(Info, "failback") { own_priority: u8, heard: Option<Heard> }
        /// An operator moved the group to this node.
        TakenOver(Info, "taken_over") {}
        /// The previous process handed the group over to this one.
        Resumed(Info, "resumed") {}
        /// A router with a higher priority owns the group.
        HigherPriority(Info, "higher_priority") { own_priority: u8, heard: Option<Heard> }
        /// A router with the same priority and a higher address owns the group.
        TieLost(Info, "tie_lost") { own_priority: u8, heard: Option<Heard> }
        /// This node was cut off from the cluster, and another node owns the group.
        CutOff(Warning, "cut_off") { heard: Option<Heard> }
        /// This node stalled for so long that another node may have taken over.
        LateTick(Warning, "late_tick") { late_ms: u64 }
        /// This node is degraded, and a healthy node owns the group.
        HealthierPeerActive(Warning, "healthier_peer_active") {
            own_priority: u8,
            node: Option<String>,
        }
        /// An operator moved the group off this node.
        SteppedDown(Info, "stepped_down") {}
        /// The node is starting.
        Starting(Info, "starting") {}
        /// The node is forced offline.
        Offline(Info, "offline") {}
        /// The node is in maintenance.
        Maintenance(Info, "maintenance") {}
        /// The node's data plane is not forwarding traffic.
        DataPlaneDead(Warning, "data_plane_dead") {}
        /// The group's interface does not exist.
        InterfaceMissing(Warning, "interface_missing") {}
        /// The kernel rejected an operation on a socket or address.
        KernelRefused(Warning, "kernel_refused") {}
        /// The group's interface has no link.
        LinkDown(Warning, "link_down") {}
        /// The group's interface has no IP address of its own.
        NoSource(Warning, "no_source") {}
        /// The group was reconfigured with a different VRID or different address families.
        Reconfigured(Info, "reconfigured") {}
        /// The node's process is exiting.
        Shutdown(Info, "shutdown") {}
        /// No advertisements arrive from the owner, but it reports that it is still serving.
        TakeoverVetoed(Warning, "takeover_vetoed") { node: String }
        /// Another node also owns the group, and neither receives the other's advertisements.
        ActiveTwice(Critical, "active_twice") { node: String }
        /// Takeovers are paused because this node has taken groups back too often (flap damping).
        Braked(Warning, "braked") { reason: String }
        /// Another router uses the group's VRID, so this node does not join the group.
        VridInUse(Warning, "vrid_in_use") { by: String }
        /// Another router uses the group's VRID, and this node had already joined the group.
        VridClash(Warning, "vrid_clash") { by: String }
    }
}

/// Another router of the group, as it was heard last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// From where.
    pub address: String,
    /// The node that it is; none where it is not of this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Its priority.
    pub priority: u8,
    /// How long ago, in ms.
    pub before_ms: u64,
}

impl Diagnosis for TransitionReason {}

impl fmt::Display for TransitionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let who = |heard: &Option<Heard>| {
            heard.as_ref().map_or_else(|| "none".to_owned(), ToString::to_string)
        };
        match self {
            Self::Able { own_priority } => {
                write!(f, "the node is eligible and on standby with priority {own_priority}")
            }
            Self::NobodyHeard {} => {
                f.write_str("no VRRP advertisements were received from other nodes")
            }
            Self::Silence { heard } => {
                write!(
                    f,
                    "the owner stopped sending advertisements; last advertisement: {}",
                    who(heard)
                )
            }
            Self::Released { heard } => {
                write!(f, "the owner released the group; last advertisement: {}", who(heard))
            }
            Self::PeerProcessGone { heard } => {
                write!(f, "the owner's process exited; last advertisement: {}", who(heard))
            }
            Self::PeerDegraded { own_priority, heard } => write!(
                f,
                "the owner is degraded, and this node (priority {own_priority}) is healthy; last advertisement: {}",
                who(heard)
            ),
            Self::PeerLeaving { heard } => {
                write!(
                    f,
                    "the owner is stopping or in maintenance; last advertisement: {}",
                    who(heard)
                )
            }
            Self::Failback { own_priority, heard } => {
                write!(
                    f,
                    "failback to this preferred node (priority {own_priority}); last advertisement: {}",
                    who(heard)
                )
            }
            Self::TakenOver {} => f.write_str("an operator moved the group to this node"),
            Self::Resumed {} => f.write_str("the previous process handed the group over"),
            Self::HigherPriority { own_priority, heard } => {
                write!(
                    f,
                    "another router has a priority higher than {own_priority}; last advertisement: {}",
                    who(heard)
                )
            }
            Self::TieLost { own_priority, heard } => write!(
                f,
                "another router has the same priority ({own_priority}) and a higher address; last advertisement: {}",
                who(heard)
            ),
            Self::CutOff { heard } => write!(
                f,
                "this node was cut off from the cluster, and another node owns the group; last advertisement: {}",
                who(heard)
            ),
            Self::LateTick { late_ms } => {
                write!(f, "this node stalled for {late_ms} ms, so another node may have taken over")
            }
            Self::HealthierPeerActive { own_priority, node: Some(node) } => {
                write!(
                    f,
                    "this node is degraded (priority {own_priority}), and healthy node {node} owns the group"
                )
            }
            Self::HealthierPeerActive { own_priority, node: None } => {
                write!(
                    f,
                    "this node is degraded (priority {own_priority}), and a healthy node owns the group"
                )
            }
            Self::SteppedDown {} => f.write_str("an operator moved the group off this node"),
            Self::Starting {} => f.write_str("the node is starting"),
            Self::Offline {} => f.write_str("the node is forced offline"),
            Self::Maintenance {} => f.write_str("the node is in maintenance"),
            Self::DataPlaneDead {} => f.write_str("the data plane is not forwarding traffic"),
            Self::InterfaceMissing {} => f.write_str("the interface is missing"),
            Self::KernelRefused {} => {
                f.write_str("the kernel rejected an operation on a socket or address")
            }
            Self::LinkDown {} => f.write_str("the interface went down"),
            Self::NoSource {} => {
                f.write_str("the interface no longer has an IP address of its own")
            }
            Self::Reconfigured {} => f.write_str("the group's VRID or address families changed"),
            Self::Shutdown {} => f.write_str("the process is exiting"),
            Self::TakeoverVetoed { node } => write!(
                f,
                "no takeover: no VRRP advertisements arrive from node {node}, but it reports that it is still serving"
            ),
            Self::ActiveTwice { node } => {
                write!(
                    f,
                    "node {node} also owns the group (split brain), and neither node receives the other's \
                     advertisements"
                )
            }
            Self::Braked { reason } => {
                write!(
                    f,
                    "takeover ({reason}) is paused to prevent flapping: too many groups returned to this node within \
                     a minute"
                )
            }
            Self::VridInUse { by } => {
                write!(
                    f,
                    "the group's VRID is in use by {by}, so this node does not join the group"
                )
            }
            Self::VridClash { by } => {
                write!(
                    f,
                    "the group's VRID is also used by {by}, which is not a node of this cluster"
                )
            }
        }
    }
}

impl fmt::Display for Heard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with priority {}", self.address, self.priority)?;
        if let Some(node) = &self.node {
            write!(f, " (node {node})")?;
        }
        write!(f, ", {} ms ago", self.before_ms)
    }
}

/// A short description of the reason for a node's state in a traffic group. `None` if the code has none.
pub fn transition_summary(code: &str) -> Option<&'static str> {
    Some(match code {
        "able" => "ready and listening for advertisements",
        "nobody_heard" => "no advertisements from other nodes",
        "silence" => "the previous owner stopped advertising",
        "released" => "the previous owner released the group",
        "peer_process_gone" => "the previous owner's process exited",
        "peer_degraded" => "the previous owner was degraded and this node was healthy",
        "peer_leaving" => "the previous owner handed over the group",
        "failback" => "failback to the preferred node",
        "taken_over" => "planned failover to this node",
        "resumed" => "resumed from the previous process after an upgrade",
        "higher_priority" => "a node with a higher priority owns it",
        "cut_off" => "was cut off from the cluster, and another node owns it",
        "tie_lost" => "a node with the same priority and a higher address owns it",
        "late_tick" => "the node stalled",
        "healthier_peer_active" => "degraded, and a healthy node owns it",
        "stepped_down" => "planned failover to another node",
        "link_down" => "the interface has no link",
        "no_source" => "the interface has no address of its own",
        "reconfigured" => "the configuration changed",
        "shutdown" => "the process is shutting down",
        "starting" => "the node is starting",
        "offline" => "the node is offline",
        "maintenance" => "the node is in maintenance",
        "data_plane_dead" => "the data plane is not forwarding",
        "interface_missing" => "the interface is missing",
        "kernel_refused" => "the kernel rejected a socket or an address",
        _ => return None,
    })
}
