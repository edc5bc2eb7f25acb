//! Problems with packet forwarding in the nodes' kernels.

use super::Subject;
use super::phrase::{Phrase, if_any, on, plural, some_of};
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
        about only_server_or_node(virtual_servers, nodes);
        says "virtual server{s} {virtual_servers} cannot be reached{nodes}: {error}",
            s = plural(virtual_servers),
            virtual_servers = some_of(virtual_servers),
            nodes = if_any(nodes, |nodes| phrase!(" through {nodes}", nodes));
        /// The source NAT (SNAT) addresses have run out of ports, so new clients are rejected.
        PortsUsedUp(Critical, "source_ports_used_up") { virtual_server: String, nodes: Vec<String> }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server} is rejecting new clients{nodes}: its source_addresses have run \
            out of SNAT ports; add another address",
            nodes = on(nodes);
        /// A virtual server, or every available member of its pool, is at its `connection_limit`, so new clients time
        /// out.
        AtConnectionLimit(Critical, "connection_limit_reached") {
            virtual_server: String,
            nodes: Vec<String>,
        }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server} is dropping new connections{nodes}: it, or every available member \
            of its pool, has reached its connection_limit; raise the limit or add members",
            nodes = on(nodes);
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
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server}: no TCP handshake completes with member{s} {members} of pool \
            {pool}{nodes}; {effect}. Likely cause: {cause}",
            s = plural(members),
            members = some_of(members),
            nodes = if_any(nodes, |nodes| phrase!(" through {nodes}", nodes)),
            effect = handshake_effect(*is_whole_pool, *are_ejected),
            cause = handshake_cause(*mode, *uses_snat);
        /// A forwarding sysctl that virtual servers need is off, and the node hands over its traffic groups.
        ForwardingOff(Critical, "forwarding_switched_off") {
            node: String,
            sysctl: String,
            error: Option<String>,
        }
        about Subject::new(Kind::Node, node);
        says "node {node} {fault}", fault = forwarding_fault(sysctl, error.as_deref());
        /// A forwarding sysctl that mode `nat` needs is off on this node but on elsewhere.
        ForwardingDiffers(Warning, "forwarding_differs") { node: String, sysctl: String }
        about Subject::new(Kind::Node, node);
        says "node {node} does not route for members in mode nat, although another node does: {sysctl} is 0; \
            run `sysctl -w {sysctl}=1` and check /etc/sysctl.d";
        /// A network interface is losing packets handled by the XDP program.
        DeviceLosesPackets(Warning, "device_loses_packets") { node: String, error: String }
        about Subject::new(Kind::Node, node);
        says "node {node} is losing packets: {error}";
        /// A node is handling virtual servers in user space that its kernel should be forwarding.
        ServedByWorkers(Warning, "served_by_workers") {
            virtual_servers: Vec<String>,
            nodes: Vec<String>,
            error: String,
        }
        about only_server_or_node(virtual_servers, nodes);
        says "virtual server{s} {virtual_servers}: served in user space instead of the kernel{nodes}, which \
            uses more CPU and hides client addresses from members: {error}",
            s = plural(virtual_servers),
            virtual_servers = some_of(virtual_servers),
            nodes = on(nodes);
        /// A member is behind a router, but must be on the same layer 2 network as the node.
        MemberOffLink(Warning, "member_off_link") {
            pool: String,
            member: String,
            nodes: Vec<String>,
        }
        about Subject::member(pool, member);
        says "pool {pool}: member {member} receives no traffic{nodes}: it is behind a router, and mode dr \
            requires the same layer 2 network; use mode tunnel",
            nodes = if_any(nodes, |nodes| phrase!(" from {nodes}", nodes));
        /// A member's address belongs to a node that forwards packets for its pool.
        MemberIsNode(Warning, "member_is_node") { pool: String, member: String, node: String }
        about Subject::member(pool, member);
        says "pool {pool}: member {member} is an address of node {node}, and a node does not forward packets to \
            itself; move the service to another host, or use mode proxy";
        /// A node's flow table is nearly full.
        FlowsNearlyFull(Warning, "flows_nearly_full") {
            node: String,
            flow_count: u64,
            flow_max_count: u64,
        }
        about Subject::new(Kind::Node, node);
        says "node {node}: the flow table is nearly full ({flow_count} of {flow_max_count}), and idle flows are \
            evicted once it is full; raise flow_max_count in node.toml";
        /// A node is missing some of another node's flows, so those connections would break on failover.
        FlowsNotReceived(Warning, "flows_not_received") { node: String, from: String }
        about Subject::new(Kind::Node, node);
        says "node {node} has not received all flows from {from}, so some connections would break in a \
            failover";
        /// SYN cookies are active because too many clients have not completed their handshakes.
        CookiesOn(Info, "syn_cookies_on") { virtual_server: String, nodes: Vec<String> }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server}: SYN cookies are active{nodes} because many clients are not \
            completing the TCP handshake; those clients do not reach the members",
            nodes = on(nodes);
    }
}

/// The only virtual server that is affected, or else the only node.
fn only_server_or_node(virtual_servers: &[String], nodes: &[String]) -> Option<Subject> {
    match (virtual_servers, nodes) {
        ([only], _) => Some(Subject::new(Kind::VirtualServer, only)),
        (_, [only]) => Some(Subject::new(Kind::Node, only)),
        _ => None,
    }
}

fn forwarding_fault(sysctl: &str, error: Option<&str>) -> Phrase {
    match error {
        Some(error) => phrase!(
            "cannot forward packets: {sysctl} is 0, and restoring it failed: {error}; run `sysctl -w {sysctl}=1`",
            sysctl,
            error
        ),
        None => phrase!(
            "does not route for members in mode nat: {sysctl} was set to 0; run `sysctl -w {sysctl}=1` and check \
             /etc/sysctl.d",
            sysctl
        ),
    }
}

fn handshake_effect(is_whole_pool: bool, are_ejected: bool) -> Phrase {
    match (is_whole_pool, are_ejected) {
        (true, _) => phrase!("the pool has no working member"),
        (false, true) => phrase!(
            "ejected members are retried periodically, and clients that reach one during a retry time out"
        ),
        (false, false) => phrase!("any client that is sent there times out"),
    }
}

/// The usual mistake on a member that passes its monitors and completes no handshake.
fn handshake_cause(mode: Mode, uses_snat: bool) -> Phrase {
    match mode {
        Mode::Dr => phrase!(
            "the virtual server's address is missing on the member's lo, or the service does not listen on it; \
             if the member's gateway is a node, IPv4 also needs accept_local=1 on that node's interface"
        ),
        Mode::Tunnel => phrase!(
            "the member's tunnel device is missing or has rp_filter=1, or the member lacks the virtual server's \
             address; if the member's gateway is a node, IPv4 also needs accept_local=1 on that node's interface"
        ),
        Mode::Nat | Mode::Proxy if uses_snat => phrase!(
            "the source_addresses are not in the traffic group, or the member blocks them or has no route to them"
        ),
        Mode::Nat | Mode::Proxy => phrase!(
            "the member's gateway is not an address of the traffic group, so its responses bypass the node"
        ),
    }
}
