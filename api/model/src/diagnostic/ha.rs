//! What is wrong with traffic groups, with the nodes that may own them, and what keeps a node from owning one.

use serde::{Deserialize, Serialize};

use super::phrase::{Phrase, clauses, join, some_of, term};
use super::{Diagnostic, Subject, short};
use crate::base::kind::Kind;
use crate::base::reason::TrackedKind;
use crate::base::words::counted;

diagnoses! {
    /// What is wrong with a traffic group, or with a node as far as it may own some.
    HaProblem {
        /// No node owns the group's floating addresses.
        GroupUnowned(Critical, "group_unowned") { group: String, nodes: Vec<NodeHindrance> }
        about Subject::new(Kind::TrafficGroup, group);
        says "traffic group {group} has no owner: {nodes}",
            nodes = match nodes.is_empty() {
                true => phrase!("no eligible node has taken it over yet"),
                false => by_node(nodes),
            };
        /// Clients of these virtual servers and sites fail because of the network: no node gets the group's traffic, or
        /// one that gets it has the faults in `causes`. `pools` lists the affected pools, and is empty if all are.
        ClientsCutOff(Critical, "group_clients_failing") {
            group: String,
            virtual_servers: Vec<String>,
            sites: Vec<String>,
            pools: Vec<String>,
            causes: Vec<NodeHindrance>,
        }
        about Subject::new(Kind::TrafficGroup, group);
        says "traffic group {group}: some or all clients{whose} fail{pools}: {causes}",
            pools = match pools.is_empty() {
                true => Phrase::default(),
                false => phrase!(" (pools affected: {pools})", pools = some_of(pools)),
            },
            whose = whose(virtual_servers, sites),
            causes = match causes.is_empty() {
                true => phrase!("no node gets their traffic"),
                false => by_node(causes),
            };
        /// Clients or another node cannot connect to these listeners, and no client has been seen to reach them on this node.
        ListenersBlocked(Warning, "listeners_blocked") { virtual_server: String, node: String, addresses: Vec<String> }
        about Subject::new(Kind::VirtualServer, virtual_server).on(node);
        says "virtual server {virtual_server}: connections to {addresses} on {node} fail, and no client is known to have \
            reached it there; allow these ports in the firewall of every node",
            addresses = some_of(addresses);
        /// These listeners were blocked when this node last owned their address, so a failover to it would probably fail.
        StandbyBlocked(Warning, "standby_listeners_blocked") { virtual_server: String, node: String, addresses: Vec<String> }
        about Subject::new(Kind::VirtualServer, virtual_server).on(node);
        says "virtual server {virtual_server}: connections to {addresses} failed when {node} last owned the address; allow \
            these ports in its firewall, and then test a failover to it",
            addresses = some_of(addresses);
        /// The owner is sending VRRP advertisements but is not responding on the cluster connection.
        OwnerSilent(Warning, "group_owner_silent") { group: String, owner: String }
        about Subject::new(Kind::TrafficGroup, group);
        says "traffic group {group}: its owner {owner} is sending VRRP advertisements, but is not responding to \
            the cluster";
        /// Multiple nodes own the group's floating addresses (split brain).
        GroupOwnedTwice(Critical, "group_owned_twice") {
            group: String,
            owners: Vec<String>,
            hear_each_other: bool,
        }
        about Subject::new(Kind::TrafficGroup, group);
        says "traffic group {group} is owned by {owners} at the same time (split brain){why}",
            owners = join(owners, phrase!(" and ")),
            why = match hear_each_other {
                true => Phrase::default(),
                false => phrase!(": they are not receiving each other's VRRP advertisements"),
            };
        /// No other node is able to take over the group.
        NoStandby(Warning, "group_without_standby") {
            group: String,
            owner: String,
            #[serde(default)]
            excluded_nodes: Vec<String>,
        }
        about Subject::new(Kind::TrafficGroup, group);
        says "traffic group {group} has no standby{why}",
            why = match excluded_nodes.is_empty() {
                true => phrase!(" left: if {owner} fails, no other node is known to be able to take over", owner),
                false => phrase!(
                    ": only {owner} may own it; add {others} to the group's `nodes`",
                    owner,
                    others = join(excluded_nodes, phrase!(" or ")),
                ),
            };
        /// A standby node is unable to take over the group.
        StandbyUnable(Warning, "standby_unable") { group: String, node: String, cause: Diagnostic }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}: {node} cannot take over: {cause}";
        /// Another router uses the group's VRID.
        VridClash(Warning, "group_vrid_clash") { group: String, node: String, cause: Diagnostic }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}, node {node}: {cause}";
        /// A node is ready to take over the group, but the takeover is blocked.
        TakeoverWaits(Warning, "takeover_waits") { group: String, node: String, cause: Diagnostic }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}: takeover by {node} is blocked: {cause}";
        /// Another node reports that it owns the group, but the owner is not receiving its advertisements.
        OtherOwnerNotHeard(Critical, "other_owner_not_heard") {
            group: String,
            node: String,
            other: String,
        }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}: both {node} and {other} report that they own it (split brain); they are \
            not receiving each other's VRRP advertisements";
        /// A gateway, network or pool that the group tracks has failed on a node.
        NodeDegraded(Warning, "node_degraded") {
            group: String,
            node: String,
            causes: Vec<Diagnostic>,
        }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}: {node} is degraded: {causes}",
            causes = clauses(causes.iter().map(Phrase::cause))
                .in_english(short(&clauses(causes.iter().map(|cause| &cause.message)).english()));
        /// A standby could serve clients that fail on the owner. The group stays, because `tracking.automatic` is false,
        /// because only one of several teams is affected, or for `held_s` more seconds because the fault follows the group.
        FailoverAdvised(Warning, "failover_advised") {
            group: String,
            node: String,
            other: String,
            is_one_team: bool,
            held_s: u64,
        }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}: {other} could serve clients that fail on {node}, but {why}; to move the group, run \
            `ballastctl ha failover {group} --to {other}`",
            why = match (is_one_team, held_s) {
                (true, _) => phrase!("only one of the teams that use it is affected"),
                (false, 0) => phrase!("automatic failover is off"),
                (false, _) => phrase!("the fault seems to follow the group, so it stays for {held_s} s more", held_s),
            };
        /// A node cannot serve a pool that another node can serve. The cause is usually that node's network.
        PoolFailsOnNode(Warning, "pool_fails_on_node") { pool: String, node: String, other: String }
        about Subject::new(Kind::Pool, pool).on(node);
        says "pool {pool}: {node} can use none of its members, but {other} can; check the network between {node} and \
            the members";
        /// A node has just started and is not taking any groups yet.
        NodeHeldDown(Warning, "node_held_down") { node: String, awaited: String }
        about Subject::new(Kind::Node, node);
        says "node {node} is starting and cannot own traffic groups yet: {awaited}";
        /// A node is not receiving heartbeats from another node over the cluster connection.
        HeartbeatLost(Warning, "heartbeat_lost") { node: String, other: String }
        about Subject::new(Kind::Node, node);
        says "node {node} is not receiving heartbeats from {other}";
        /// A node has a high availability error, described by `cause`.
        NodeFault(Warning, "node_ha_fault") { node: String, cause: Diagnostic }
        about Subject::new(Kind::Node, node);
        says "node {node}: {cause}";
        /// A failover hook is failing on the group's owner, so traffic may still go to the previous owner.
        GainedHookFailed(Critical, "gained_hook_failed") {
            group: String,
            node: String,
            hook: String,
            attempt_count: u64,
            error: String,
        }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}: traffic may not reach its owner {node}: {hook} failed (attempt \
            {attempt_count}): {error}";
        /// A failover hook is failing on a node that lost the group.
        LostHookFailed(Warning, "lost_hook_failed") {
            group: String,
            node: String,
            hook: String,
            attempt_count: u64,
            error: String,
        }
        about Subject::new(Kind::TrafficGroup, group).on(node);
        says "traffic group {group}: {hook} failed after {node} lost the group (attempt {attempt_count}): \
            {error}";
        /// The API is reachable on floating addresses, and `node.toml` does not say whether that is intended.
        ApiOnFloatingAddresses(Warning, "api_on_floating_addresses") { node: String }
        about Subject::new(Kind::Node, node);
        says "node {node} serves the API and the console on floating addresses: set api.on_floating_addresses \
            in its node.toml to false, or to true if that is intended";
    }
}

diagnoses! {
    /// What does not work on a node that may own traffic groups.
    HaFault {
        /// The VRRP thread is not running.
        ThreadDown(Critical, "vrrp_thread_down") { error: String }
        says "the VRRP thread is not running and is being restarted: {error}";
        /// The VRRP thread failed recently and was restarted.
        ThreadRestarted(Warning, "vrrp_thread_restarted") { failure_count: u64, error: String }
        says "the VRRP thread failed and was restarted (total failures: {failure_count}): {error}";
        /// The VRRP thread does not have real-time priority.
        NotRealtime(Warning, "vrrp_not_realtime") { error: String }
        says "the VRRP thread has no real-time priority ({error}); grant the process CAP_SYS_NICE, or high CPU \
            load may cause a false failover";
        /// A tracked gateway cannot be probed.
        GatewayNotWatched(Warning, "gateway_not_watched") { gateway: String, error: String }
        says "cannot probe gateway {gateway}: {error}";
        /// More gateways are tracked than a node can probe.
        GatewaysNotWatched(Warning, "gateways_not_watched") {
            gateway_count: usize,
            watched_count: usize,
        }
        says "this node tracks {gateway_count} gateways, but probes only the first {watched_count}";
        /// The kernel rejected an operation on an address, interface or socket.
        KernelRefused(Warning, "ha_not_carried_out") { error: String }
        says "{error}";
    }
}

diagnoses! {
    /// What keeps a node from owning a traffic group, or makes it less fit for it.
    Hindrance {
        /// The node is forced offline.
        NodeOffline(Warning, "node_offline") {}
        says "the node is forced offline";
        /// The node's data plane is not forwarding traffic.
        NotForwarding(Warning, "not_forwarding") { error: String }
        says "the data plane is not fully operational: {error}";
        /// The node is starting.
        NodeStarting(Warning, "node_starting") { awaited: String }
        says "the node is starting: {awaited}";
        /// The node is stopping.
        NodeStopping(Warning, "node_stopping") {}
        says "the node is stopping";
        /// The node cannot run the group with the interfaces and addresses that it has.
        NotRunnable(Warning, "group_not_runnable") { error: String }
        says "{error}";
        /// The node has no interface on the network of one of the group's addresses.
        NoInterface(Warning, "address_without_interface") { address: String, error: String }
        says "no interface for {address}: {error}";
        /// One of the group's interfaces has no link.
        NoLink(Warning, "device_without_link") { device: String }
        says "{device} has no link";
        /// The group's interface has no IP address of its own.
        NoAddress(Warning, "device_without_address") { device: String }
        says "{device} has no IP address of its own";
        /// A gateway, network or pool that the group tracks has failed.
        TrackedLost(Warning, "tracked_lost") { kind: TrackedKind, name: String, loss: Loss }
        says "{kind} {name}{colon} {loss}",
            kind = term("tracked", kind.as_str()),
            colon = if *kind == TrackedKind::Network && *loss != Loss::Recovering { ":" } else { "" },
            loss = loss.phrase();
        /// Replies from the floating addresses have no default route, although they had one or have one on another node.
        NoDefaultRoute(Warning, "no_default_route") { is_ipv6: bool }
        says "the node has no {family} default route for replies to clients on other networks; check `ip route` and \
            `ip rule`",
            family = if *is_ipv6 { "IPv6" } else { "IPv4" };
        /// The route to the subnet of the default gateway is missing, so replies to clients on that subnet go the wrong way.
        NoSubnetRoute(Warning, "no_subnet_route") { gateway: String }
        says "the route to the subnet of gateway {gateway} is missing; check `ip route`";
        /// Clients that were served before got no reply from this node, and another node has a different route to them. This
        /// lasts until the route changes, one of them connects, or the node is restarted.
        RepliesMisrouted(Warning, "replies_misrouted") { other: String }
        says "clients got no reply from this node, and {other} has a different route to them; compare `ip route` on both \
            nodes, and restart this one if its routes are correct";
        /// Clients that were served before keep repeating their connection attempts, and hardly anyone else connects.
        ClientsUnanswered(Warning, "clients_unanswered") { addresses: Vec<String> }
        says "clients that were served before get no reply from {addresses}; check the node's firewall and routes and \
            the routers on the return path, or move the group with `ballastctl ha failover`",
            addresses = some_of(addresses);
        /// Clients keep sending their connection attempts to a node that has given up the group.
        ClientsAtFormerOwner(Warning, "clients_at_former_owner") { addresses: Vec<String> }
        says "it no longer owns the group, but still receives the packets for {addresses}; clear the router's ARP or \
            neighbor cache, or set `virtual_mac`",
            addresses = some_of(addresses);
        /// Small pings are answered and full-size ones are not, although they were before or are on another node.
        LargePacketsLost(Warning, "large_packets_lost") { to_members: bool }
        says "full-size packets to {target} are lost, although small ones arrive; check the MTU of the switch ports \
            and routers on the way",
            target = if *to_members { phrase!("the members") } else { phrase!("the default gateway") };
        /// Pools of the group's virtual servers fail on this node, and are not known to fail on the others.
        PoolsFailing(Warning, "pools_fail_here") { pool_count: usize }
        says "pools of the group's virtual servers fail on this node (pools affected: {pool_count})";
        /// Virtual servers of the group are not listening on this node, and are not known to fail on the others.
        ListenersFailing(Warning, "listeners_fail_here") {}
        says "virtual servers of the group are not listening on this node";
        /// Another node could connect to these listeners on the group's addresses before, and now cannot.
        ListenersUnreachable(Warning, "listeners_unreachable") { other: String, addresses: Vec<String> }
        says "{other} can no longer connect to {addresses}; check the owner's firewall and that no other host uses \
            the address, or move the group with `ballastctl ha failover`",
            addresses = some_of(addresses);
        /// These listeners were unreachable when the node last owned the group. Only an owner can be tested, so the node
        /// stays degraded until it owns the group again.
        ListenersWereUnreachable(Warning, "listeners_were_unreachable") { group: String, node: String, addresses: Vec<String> }
        says "{addresses} could not be reached when the node last owned the group; check its firewall and that no \
            other host uses the address, then run `ballastctl ha failover {group} --to {node}`",
            addresses = some_of(addresses);
        /// The node has had no contact with the cluster since it started, so its configuration may be out of date.
        ConfigurationOld(Warning, "configuration_may_be_old") {}
        says "the node has not reached the cluster since it started, so its configuration may be out of date";
        /// The node is in maintenance.
        InMaintenance(Warning, "node_in_maintenance") {}
        says "the node is in maintenance";
        /// Another router uses the group's VRID.
        VridTaken(Warning, "vrid_taken") { by: String }
        says "the group's VRID is in use by {by}";
        /// Takeovers are paused because the node has taken groups back too often (flap damping).
        TakeoverPaused(Warning, "takeover_paused") { takeover_count: usize }
        says "takeover is paused to prevent flapping: {groups} returned to this node within a minute",
            groups = counted(*takeover_count, "group", "groups");
        /// No advertisements arrive from the owner, but it reports that it is still serving.
        OwnerNotHeard(Warning, "owner_not_heard") { owner: String }
        says "no VRRP advertisements arrive from node {owner}, but it reports that it is still serving, so it \
            keeps the group; allow VRRP (IP protocol 112) in the firewalls";
        /// The node is not listed in the group's failover order.
        NotInOrder(Warning, "not_in_order") {}
        says "the node is not in the group's node order";
        /// The node is configured as offline.
        DeclaredOffline(Warning, "declared_offline") {}
        says "the node is offline";
        /// The node is not responding.
        NotAnswering(Warning, "not_answering") {}
        says "the node is not responding";
        /// The node has not received the group's configuration yet.
        GroupNotKnown(Warning, "group_not_known") {}
        says "the node has not received the group's configuration yet";
        /// The node is waiting for a startup condition before it takes its first group.
        HeldDown(Warning, "held_down") { awaited: String }
        says "{awaited}";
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

fn by_node(causes: &[NodeHindrance]) -> Phrase {
    clauses(causes.iter().map(|NodeHindrance { node, cause }| {
        phrase!("{node}: {cause}", node, cause = Phrase::cause(cause))
    }))
}

/// Names the virtual servers and sites that clients belong to.
fn whose(virtual_servers: &[String], sites: &[String]) -> Phrase {
    let of_servers = match virtual_servers {
        [] => None,
        [_] => Some(phrase!(" of virtual server {servers}", servers = some_of(virtual_servers))),
        _ => Some(phrase!(" of virtual servers {servers}", servers = some_of(virtual_servers))),
    };
    let of_sites = match sites {
        [] => None,
        [_] => Some(phrase!(" of site {sites}", sites = some_of(sites))),
        _ => Some(phrase!(" of sites {sites}", sites = some_of(sites))),
    };
    match (of_servers, of_sites) {
        (Some(first), Some(second)) => phrase!("{first} and{second}", first, second),
        (first, second) => first.or(second).unwrap_or_default(),
    }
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

impl Loss {
    pub(super) fn phrase(&self) -> Phrase {
        match self {
            Self::NoAnswer { device, is_ipv6: true } => {
                phrase!("is not responding to neighbor discovery on {device}", device)
            }
            Self::NoAnswer { device, is_ipv6: false } => {
                phrase!("is not responding to ARP on {device}", device)
            }
            Self::NoLink { device } => phrase!("{device} has no link", device),
            Self::NoDevice => phrase!("the node has no interface configured for this network"),
            Self::MembersDown { up_percent, wanted_percent } => phrase!(
                "has {up_percent}% of its members up, below the minimum of {wanted_percent}%",
                up_percent,
                wanted_percent
            ),
            Self::Recovering => phrase!("has recovered, but has not been stable for long enough"),
        }
    }
}

display_phrase!(Loss);
