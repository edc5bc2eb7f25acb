//! Problems with packet forwarding in the nodes' kernels.

use std::fmt;

use super::serving::some_of;
use super::{Diagnosis, Subject, named};
use crate::base::kind::Kind;
use crate::spec::virtual_server::Mode;

diagnoses! {
    /// A problem with packet forwarding in a node's kernel.
    PacketProblem {
        /// Virtual servers are unreachable through a node because its kernel cannot forward their packets.
        NotForwarded(Critical, "packets_not_forwarded") {
            virtual_servers: Vec<String>,
            nodes: Vec<String>,
            error: String,
        }
        /// The source NAT (SNAT) addresses have run out of ports, so new clients are rejected.
        PortsUsedUp(Critical, "source_ports_used_up") { virtual_server: String, nodes: Vec<String> }
        /// A virtual server, or every available member of its pool, is at its `connection_limit`, so new clients time
        /// out.
        AtConnectionLimit(Critical, "connection_limit_reached") {
            virtual_server: String,
            nodes: Vec<String>,
        }
        /// Members receive SYNs but complete no TCP handshakes, regardless of what their monitors report.
        HandshakesFailing(Critical, "member_handshakes_failing") {
            virtual_server: String,
            pool: String,
            members: Vec<String>,
            mode: Mode,
            uses_snat: bool,
            is_whole_pool: bool,
            are_ejected: bool,
            nodes: Vec<String>,
        }
        /// A forwarding sysctl that virtual servers need is off, and the node hands over its traffic groups.
        ForwardingOff(Critical, "forwarding_switched_off") {
            node: String,
            sysctl: String,
            error: Option<String>,
        }
        /// A forwarding sysctl that mode `nat` needs is off on this node but on elsewhere.
        ForwardingDiffers(Warning, "forwarding_differs") { node: String, sysctl: String }
        /// A network interface is losing packets handled by the XDP program.
        DeviceLosesPackets(Warning, "device_loses_packets") { node: String, error: String }
        /// A node is handling virtual servers in user space that its kernel should be forwarding.
        ServedByWorkers(Warning, "served_by_workers") {
            virtual_servers: Vec<String>,
            nodes: Vec<String>,
            error: String,
        }
        /// A member is behind a router, but must be on the same layer 2 network as the node.
        MemberOffLink(Warning, "member_off_link") {
            pool: String,
            member: String,
            nodes: Vec<String>,
        }
        /// A member's address belongs to a node that forwards packets for its pool.
        MemberIsNode(Warning, "member_is_node") { pool: String, member: String, node: String }
        /// A node's flow table is nearly full.
        FlowsNearlyFull(Warning, "flows_nearly_full") {
            node: String,
            flow_count: u64,
            flow_max_count: u64,
        }
        /// A node is missing some of another node's flows, so those connections would break on failover.
        FlowsNotReceived(Warning, "flows_not_received") { node: String, from: String }
        /// SYN cookies are active because too many clients have not completed their handshakes.
        CookiesOn(Info, "syn_cookies_on") { virtual_server: String, nodes: Vec<String> }
    }
}

impl Diagnosis for PacketProblem {
    fn resource(&self) -> Option<Subject> {
        let server = |name: &str| Subject::new(Kind::VirtualServer, name);
        match self {
            Self::NotForwarded { virtual_servers, nodes, .. }
            | Self::ServedByWorkers { virtual_servers, nodes, .. } => {
                match (virtual_servers.as_slice(), nodes.as_slice()) {
                    ([only], _) => Some(server(only)),
                    // Several virtual servers are affected by a fault on one node.
                    (_, [only]) => Some(Subject::new(Kind::Node, only)),
                    _ => None,
                }
            }
            Self::PortsUsedUp { virtual_server, .. }
            | Self::AtConnectionLimit { virtual_server, .. }
            | Self::HandshakesFailing { virtual_server, .. }
            | Self::CookiesOn { virtual_server, .. } => Some(server(virtual_server)),
            Self::MemberOffLink { pool, member, .. } => Some(Subject::member(pool, member)),
            Self::MemberIsNode { pool, member, .. } => Some(Subject::member(pool, member)),
            Self::ForwardingOff { node, .. }
            | Self::ForwardingDiffers { node, .. }
            | Self::DeviceLosesPackets { node, .. }
            | Self::FlowsNearlyFull { node, .. }
            | Self::FlowsNotReceived { node, .. } => Some(Subject::new(Kind::Node, node)),
        }
    }
}

impl fmt::Display for PacketProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |names: &[String]| if names.len() == 1 { "" } else { "s" };
        match self {
            Self::NotForwarded { virtual_servers, nodes, error } => write!(
                f,
                "virtual server{} {} cannot be reached{}: {error}",
                plural(virtual_servers),
                some_of(virtual_servers),
                named(" through ", nodes)
            ),
            Self::AtConnectionLimit { virtual_server, nodes } => write!(
                f,
                "virtual server {virtual_server} is dropping new connections{}: it, or every available member of its \
                 pool, has reached its connection_limit; raise the limit or add members",
                named(" on ", nodes)
            ),
            Self::PortsUsedUp { virtual_server, nodes } => write!(
                f,
                "virtual server {virtual_server} is rejecting new clients{}: its source_addresses have run out of \
                 SNAT ports; add another address",
                named(" on ", nodes)
            ),
            Self::HandshakesFailing {
                virtual_server,
                pool,
                members,
                mode,
                uses_snat,
                is_whole_pool,
                are_ejected,
                nodes,
            } => {
                let effect = match (is_whole_pool, are_ejected) {
                    (true, _) => "the pool has no working member",
                    (false, true) => {
                        "ejected members are retried periodically, and clients that reach one during a retry time out"
                    }
                    (false, false) => "any client that is sent there times out",
                };
                write!(
                    f,
                    "virtual server {virtual_server}: no TCP handshake completes with member{} {} of pool {pool}{}; \
                     {effect}. Likely cause: {}",
                    plural(members),
                    some_of(members),
                    named(" through ", nodes),
                    handshake_cause(*mode, *uses_snat)
                )
            }
            Self::ForwardingOff { node, sysctl, error: Some(error) } => write!(
                f,
                "node {node} cannot forward packets: {sysctl} is 0, and restoring it failed: {error}; \
                 run `sysctl -w {sysctl}=1`"
            ),
            Self::ForwardingOff { node, sysctl, error: None } => write!(
                f,
                "node {node} does not route for members in mode nat: {sysctl} was set to 0; \
                 run `sysctl -w {sysctl}=1` and check /etc/sysctl.d"
            ),
            Self::ForwardingDiffers { node, sysctl } => write!(
                f,
                "node {node} does not route for members in mode nat, although another node does: {sysctl} is 0; \
                 run `sysctl -w {sysctl}=1` and check /etc/sysctl.d"
            ),
            Self::DeviceLosesPackets { node, error } => {
                write!(f, "node {node} is losing packets: {error}")
            }
            Self::ServedByWorkers { virtual_servers, nodes, error } => write!(
                f,
                "virtual server{} {}: served in user space instead of the kernel{}, which uses more CPU and hides client addresses from members: {error}",
                plural(virtual_servers),
                some_of(virtual_servers),
                named(" on ", nodes)
            ),
            Self::MemberOffLink { pool, member, nodes } => write!(
                f,
                "pool {pool}: member {member} receives no traffic{}: it is behind a router, and mode dr requires the \
                 same layer 2 network; use mode tunnel",
                named(" from ", nodes)
            ),
            Self::MemberIsNode { pool, member, node } => write!(
                f,
                "pool {pool}: member {member} is an address of node {node}, and a node does not forward packets to \
                 itself; move the service to another host, or use mode proxy"
            ),
            Self::FlowsNearlyFull { node, flow_count, flow_max_count } => write!(
                f,
                "node {node}: the flow table is nearly full ({flow_count} of {flow_max_count}), and idle flows are \
                 evicted once it is full; raise flow_max_count in node.toml"
            ),
            Self::FlowsNotReceived { node, from } => write!(
                f,
                "node {node} has not received all flows from {from}, so some connections would break in a failover"
            ),
            Self::CookiesOn { virtual_server, nodes } => write!(
                f,
                "virtual server {virtual_server}: SYN cookies are active{} because many clients are not completing \
                 the TCP handshake; those clients do not reach the members",
                named(" on ", nodes)
            ),
        }
    }
}

/// The usual mistake on a member that passes its monitors and completes no handshake.
fn handshake_cause(mode: Mode, uses_snat: bool) -> &'static str {
    match mode {
        Mode::Dr => {
            "the virtual server's address is missing on the member's lo, or the service does not listen on it; \
             if the member's gateway is a node, IPv4 also needs accept_local=1 on that node's interface"
        }
        Mode::Tunnel => {
            "the member's tunnel device is missing or has rp_filter=1, or the member lacks the virtual server's \
             address; \
             if the member's gateway is a node, IPv4 also needs accept_local=1 on that node's interface"
        }
        Mode::Nat | Mode::Proxy if uses_snat => {
            "the source_addresses are not in the traffic group, or the member blocks them or has no route to them"
        }
        Mode::Nat | Mode::Proxy => {
            "the member's gateway is not an address of the traffic group, so its responses bypass the node"
        }
    }
}
