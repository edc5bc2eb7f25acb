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
        /// Takeovers are paused because too many groups recently returned to this node.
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
            heard.as_ref().map_or_else(|| "nobody".to_owned(), ToString::to_string)
        };
        match self {
            Self::Able { own_priority } => {
                write!(f, "the node is able and listens, with priority {own_priority}")
            }
            Self::NobodyHeard {} => f.write_str("nobody was heard on the segment"),
            Self::Silence { heard } => {
                write!(f, "the Active fell silent; last heard was {}", who(heard))
            }
            Self::Released { heard } => {
                write!(f, "the Active released the group; last heard was {}", who(heard))
            }
            Self::PeerProcessGone { heard } => {
                write!(f, "the Active's process is gone; last heard was {}", who(heard))
            }
            Self::PeerDegraded { own_priority, heard } => write!(
                f,
                "the Active is degraded and this node, with {own_priority}, is not: {}",
                who(heard)
            ),
            Self::PeerLeaving { heard } => {
                write!(f, "the Active stops or is in maintenance, this node is not: {}", who(heard))
            }
            Self::Failback { own_priority, heard } => {
                write!(f, "this node is preferred with priority {own_priority} over {}", who(heard))
            }
            Self::TakenOver {} => f.write_str("an operator moved the group here"),
            Self::Resumed {} => f.write_str("the process before left the group to this one"),
            Self::HigherPriority { own_priority, heard } => {
                write!(f, "another router outranks priority {own_priority}: {}", who(heard))
            }
            Self::TieLost { own_priority, heard } => write!(
                f,
                "another router has priority {own_priority} too and a higher address: {}",
                who(heard)
            ),
            Self::CutOff { heard } => write!(
                f,
                "this node had lost the cluster, and another one has the group: {}",
                who(heard)
            ),
            Self::LateTick { late_ms } => {
                write!(f, "the timer was served {late_ms} ms late, so others may have taken over")
            }
            Self::HealthierPeerActive { own_priority, node: Some(node) } => {
                write!(f, "degraded to {own_priority}, and node {node} serves healthy")
            }
            Self::HealthierPeerActive { own_priority, node: None } => {
                write!(f, "degraded to {own_priority}, and a healthy node serves")
            }
            Self::SteppedDown {} => f.write_str("an operator sent the group away"),
            Self::Starting {} => f.write_str("the node is starting"),
            Self::Offline {} => f.write_str("the node is forced offline"),
            Self::Maintenance {} => f.write_str("the node is in maintenance"),
            Self::DataPlaneDead {} => f.write_str("the data plane does not forward"),
            Self::InterfaceMissing {} => f.write_str("the interface is missing"),
            Self::KernelRefused {} => f.write_str("the kernel refuses a socket or an address"),
            Self::LinkDown {} => f.write_str("the interface went down"),
            Self::NoSource {} => f.write_str("the node's own address on the interface is gone"),
            Self::Reconfigured {} => f.write_str("the group got another VRID"),
            Self::Shutdown {} => f.write_str("the process ends"),
            Self::TakeoverVetoed { node } => write!(
                f,
                "node {node} is not heard on the segment but reports that it serves: not taken over"
            ),
            Self::ActiveTwice { node } => {
                write!(f, "node {node} owns it too, and neither hears the other")
            }
            Self::Braked { reason } => {
                write!(f, "too many groups came back here within a minute: {reason} waits")
            }
            Self::VridInUse { by } => {
                write!(f, "its VRID is in use by {by}: this node does not join")
            }
            Self::VridClash { by } => {
                write!(f, "its VRID is used by {by} too, which is no node of ours")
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
