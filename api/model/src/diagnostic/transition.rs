//! Why a node's part in a traffic group changed, or did not change.

use serde::{Deserialize, Serialize};

use super::phrase::Phrase;

diagnoses! {
    /// Why a node's part in a traffic group changed; the last five changed nothing, and say why.
    TransitionReason {
        /// The node became eligible to own the group.
        Able(Info, "able") { own_priority: u8 }
        says "the node is eligible and on standby with priority {own_priority}";
        /// No advertisements were received from any other router in the group.
        NobodyHeard(Info, "nobody_heard") {}
        says "no VRRP advertisements were received from other nodes";
        /// The owner stopped sending advertisements.
        Silence(Warning, "silence") { heard: Option<Heard> }
        says "the owner stopped sending advertisements; last advertisement: {heard}",
            heard = last_heard(heard.as_ref());
        /// The owner released the group.
        Released(Info, "released") { heard: Option<Heard> }
        says "the owner released the group; last advertisement: {heard}", heard = last_heard(heard.as_ref());
        /// The owner's process exited.
        PeerProcessGone(Warning, "peer_process_gone") { heard: Option<Heard> }
        says "the owner's process exited; last advertisement: {heard}", heard = last_heard(heard.as_ref());
        /// The owner is degraded, and this node is not.
        PeerDegraded(Warning, "peer_degraded") { own_priority: u8, heard: Option<Heard> }
        says "the owner is degraded, and this node (priority {own_priority}) is healthy; last advertisement: \
            {heard}",
            heard = last_heard(heard.as_ref());
        /// The owner is stopping, is in maintenance, or can serve no clients.
        PeerLeaving(Info, "peer_leaving") { heard: Option<Heard> }
        says "the owner is stopping, is in maintenance, or can serve no clients; last advertisement: {heard}",
            heard = last_heard(heard.as_ref());
        /// This node is preferred and has been healthy for the failback delay.
        Failback(Info, "failback") { own_priority: u8, heard: Option<Heard> }
        says "failback to this preferred node (priority {own_priority}); last advertisement: {heard}",
            heard = last_heard(heard.as_ref());
        /// An operator moved the group to this node.
        TakenOver(Info, "taken_over") {}
        says "an operator moved the group to this node";
        /// The previous process handed the group over to this one.
        Resumed(Info, "resumed") {}
        says "the previous process handed the group over";
        /// A router with a higher priority owns the group.
        HigherPriority(Info, "higher_priority") { own_priority: u8, heard: Option<Heard> }
        says "another router has a priority higher than {own_priority}; last advertisement: {heard}",
            heard = last_heard(heard.as_ref());
        /// A router with the same priority and a higher address owns the group.
        TieLost(Info, "tie_lost") { own_priority: u8, heard: Option<Heard> }
        says "another router has the same priority ({own_priority}) and a higher address; last advertisement: \
            {heard}",
            heard = last_heard(heard.as_ref());
        /// This node was cut off from the cluster, and another node owns the group.
        CutOff(Warning, "cut_off") { heard: Option<Heard> }
        says "this node was cut off from the cluster, and another node owns the group; last advertisement: \
            {heard}",
            heard = last_heard(heard.as_ref());
        /// This node stalled for so long that another node may have taken over.
        LateTick(Warning, "late_tick") { late_ms: u64 }
        says "this node stalled for {late_ms} ms, so another node may have taken over";
        /// This node is degraded, and a healthy node owns the group.
        HealthierPeerActive(Warning, "healthier_peer_active") {
            own_priority: u8,
            node: Option<String>,
        }
        says "this node is degraded (priority {own_priority}), and {node} owns the group",
            node = match node {
                Some(node) => phrase!("healthy node {node}", node),
                None => phrase!("a healthy node"),
            };
        /// An operator moved the group off this node.
        SteppedDown(Info, "stepped_down") {}
        says "an operator moved the group off this node";
        /// The node is starting.
        Starting(Info, "starting") {}
        says "the node is starting";
        /// The node is forced offline.
        Offline(Info, "offline") {}
        says "the node is forced offline";
        /// The node is in maintenance.
        Maintenance(Info, "maintenance") {}
        says "the node is in maintenance";
        /// The node's data plane is not forwarding traffic.
        DataPlaneDead(Warning, "data_plane_dead") {}
        says "the data plane is not forwarding traffic";
        /// The group's interface does not exist.
        InterfaceMissing(Warning, "interface_missing") {}
        says "the interface is missing";
        /// The kernel rejected an operation on a socket or address.
        KernelRefused(Warning, "kernel_refused") {}
        says "the kernel rejected an operation on a socket or address";
        /// The group's interface has no link.
        LinkDown(Warning, "link_down") {}
        says "the interface went down";
        /// The group's interface has no IP address of its own.
        NoSource(Warning, "no_source") {}
        says "the interface no longer has an IP address of its own";
        /// The group was reconfigured with a different VRID or different address families.
        Reconfigured(Info, "reconfigured") {}
        says "the group's VRID or address families changed";
        /// The node's process is exiting.
        Shutdown(Info, "shutdown") {}
        says "the process is exiting";
        /// No advertisements arrive from the owner, but it reports that it is still serving.
        TakeoverVetoed(Warning, "takeover_vetoed") { node: String }
        says "no takeover: no VRRP advertisements arrive from node {node}, but it reports that it is still \
            serving";
        /// Another node also owns the group, and neither receives the other's advertisements.
        ActiveTwice(Critical, "active_twice") { node: String }
        says "node {node} also owns the group (split brain), and neither node receives the other's \
            advertisements";
        /// Takeovers are paused because this node has taken groups back too often (flap damping).
        Braked(Warning, "braked") { reason: String }
        says "takeover ({reason}) is paused to prevent flapping: too many groups returned to this node within a \
            minute";
        /// Another router uses the group's VRID, so this node does not join the group.
        VridInUse(Warning, "vrid_in_use") { by: String }
        says "the group's VRID is in use by {by}, so this node does not join the group";
        /// Another router uses the group's VRID, and this node had already joined the group.
        VridClash(Warning, "vrid_clash") { by: String }
        says "the group's VRID is also used by {by}, which is not a node of this cluster";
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
        "higher_priority" => "another node had a higher priority at the last election",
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

impl Heard {
    pub(super) fn phrase(&self) -> Phrase {
        let Self { address, node, priority, before_ms } = self;
        let node = node.as_ref().map(|node| phrase!(" (node {node})", node)).unwrap_or_default();
        phrase!(
            "{address} with priority {priority}{node}, {before_ms} ms ago",
            address,
            priority,
            node,
            before_ms
        )
    }
}

display_phrase!(Heard);

fn last_heard(heard: Option<&Heard>) -> Phrase {
    heard.map_or_else(|| phrase!("none"), Heard::phrase)
}
