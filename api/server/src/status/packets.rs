//! Status problems of packet forwarding in the kernel.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::diagnostic::{ClusterProblem, PacketProblem, short};
use ballast_model::status::{
    Health, KernelStatus, KernelVirtualServer, NodeReport, NodeStatus, ServedBy, SysctlState,
};
use ballast_model::{AdminState, Config, Diagnostic, MessageKey, SynCookies};

use super::members::observers;

/// Flow table usage at which a problem is reported, in percent.
const FLOWS_MAX_PERCENT: u64 = 90;

/// Virtual servers grouped by error and affected nodes, with the message key of that error.
type Unforwarded<'a> =
    BTreeMap<(ServedByWorkers, String, Vec<&'a str>), (Option<&'a MessageKey>, Vec<String>)>;
/// Whether workers serve the traffic instead of the kernel. If not, it is not served at all.
type ServedByWorkers = bool;

/// Returns two lists: the problems that make clients fail, and all others.
pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> [Vec<Diagnostic>; 2] {
    let observers = observers(nodes);
    let kernels =
        observers.iter().filter_map(|(node, status)| Some((*node, status.kernel.as_ref()?)));
    let kernels: Vec<(&str, &KernelStatus)> = kernels.collect();
    let where_seen = |nodes: &[&str]| match nodes.len() == observers.len() {
        true => Vec::new(),
        false => nodes.iter().map(|node| (*node).to_owned()).collect(),
    };
    let (mut severe, mut others) = (Vec::<Diagnostic>::new(), Vec::<Diagnostic>::new());
    for ((by_workers, error, nodes), (key, virtual_servers)) in unforwarded(&kernels) {
        let nodes = where_seen(&nodes);
        let (list, problem) = match by_workers {
            true => (&mut others, PacketProblem::ServedByWorkers { virtual_servers, nodes, error }),
            false => (&mut severe, PacketProblem::NotForwarded { virtual_servers, nodes, error }),
        };
        list.push(Diagnostic::from(problem).with_error_key(key));
    }
    for (name, nodes) in servers(&kernels, |server| server.out_of_ports) {
        let (virtual_server, nodes) = (name.to_owned(), where_seen(&nodes));
        severe.push(PacketProblem::PortsUsedUp { virtual_server, nodes }.into());
    }
    for (name, nodes) in servers(&kernels, |server| server.at_connection_limit) {
        let (virtual_server, nodes) = (name.to_owned(), where_seen(&nodes));
        severe.push(PacketProblem::AtConnectionLimit { virtual_server, nodes }.into());
    }
    severe.extend(failing_handshakes(config, nodes).into_iter().map(Diagnostic::from));
    for (node, kernel) in &kernels {
        let node = || (*node).to_owned();
        for setting in &kernel.sysctls {
            let (sysctl, error) = (setting.name.clone(), setting.error.as_deref().map(short));
            let mut all = kernels.iter().flat_map(|(_, kernel)| &kernel.sysctls);
            match setting.state {
                SysctlState::SwitchedOff => {
                    severe
                        .push(PacketProblem::ForwardingOff { node: node(), sysctl, error }.into());
                }
                SysctlState::Off
                    if all.any(|it| it.name == sysctl && it.state == SysctlState::On) =>
                {
                    others.push(PacketProblem::ForwardingDiffers { node: node(), sysctl }.into());
                }
                _ => {}
            }
        }
        others.extend(device_errors(&node(), kernel));
        // Where nothing is forwarded, the virtual servers already report the cause.
        if let Some(error) = kernel.problem.as_deref().filter(|_| kernel.available) {
            let (plane, error) = ("kernel".to_owned(), short(error));
            others.push(ClusterProblem::PlaneFailed { node: node(), plane, error }.into());
        }
    }
    for ((pool, member), nodes) in off_link(&kernels) {
        let (pool, member, nodes) = (pool.to_owned(), member.to_owned(), where_seen(&nodes));
        others.push(PacketProblem::MemberOffLink { pool, member, nodes }.into());
    }
    others.extend(
        kernels.iter().flat_map(|(node, kernel)| own_members(node, kernel)).map(Diagnostic::from),
    );
    others.extend(
        kernels.iter().flat_map(|(node, kernel)| flow_problems(node, kernel)).map(Diagnostic::from),
    );
    for (name, nodes) in servers(&kernels, |server| server.cookies) {
        let declared = config.virtual_servers.get(name);
        if declared.is_some_and(|it| it.spec.packet_settings().syn_cookies == SynCookies::Always) {
            // SYN cookies are always on here, so they do not indicate a flood.
            continue;
        }
        let (virtual_server, nodes) = (name.to_owned(), where_seen(&nodes));
        others.push(PacketProblem::CookiesOn { virtual_server, nodes }.into());
    }
    [severe, others]
}

fn device_errors(node: &str, kernel: &KernelStatus) -> Vec<Diagnostic> {
    let problems = kernel.device_errors.iter().enumerate().map(|(index, error)| {
        let problem =
            PacketProblem::DeviceLosesPackets { node: node.to_owned(), error: short(error) };
        let key = kernel.device_error_keys.get(index).and_then(Option::as_ref);
        Diagnostic::from(problem).with_error_key(key)
    });
    problems.collect()
}

/// Members that complete no handshakes: one problem for each virtual server and pool.
pub(crate) fn failing_handshakes(config: &Config, nodes: &[NodeReport]) -> Vec<PacketProblem> {
    #[derive(Default)]
    struct Seen<'a> {
        members: BTreeSet<&'a str>,
        nodes: BTreeSet<&'a str>,
        is_any_in_use: bool,
    }
    let observers = observers(nodes);
    let mut found = BTreeMap::<(&str, &str), Seen<'_>>::new();
    for (node, status) in &observers {
        for server in status.kernel.iter().flat_map(|kernel| &kernel.virtual_servers) {
            for member in server.members.iter().filter(|member| member.handshakes_failing) {
                let seen = found.entry((&server.name, &member.pool)).or_default();
                seen.members.insert(&member.member);
                seen.nodes.insert(node);
                seen.is_any_in_use |= !member.ejected;
            }
        }
    }
    let problems = found.into_iter().filter_map(|((server, pool), seen)| {
        let spec = &config.virtual_servers.get(server)?.spec;
        let mut statuses = observers.iter().filter(|(node, _)| seen.nodes.contains(node));
        let has_other = statuses.any(|(_, status)| has_other_member(status, pool, &seen.members));
        let names = |names: &BTreeSet<&str>| names.iter().map(|name| (*name).to_owned()).collect();
        Some(PacketProblem::HandshakesFailing {
            virtual_server: server.to_owned(),
            pool: pool.to_owned(),
            members: names(&seen.members),
            mode: spec.mode,
            uses_snat: !spec.packet_settings().source_addresses.is_empty(),
            is_whole_pool: !has_other,
            are_ejected: !seen.is_any_in_use,
            nodes: if seen.nodes.len() == observers.len() {
                Vec::new()
            } else {
                names(&seen.nodes)
            },
        })
    });
    problems.collect()
}

/// Whether a pool has a member that is enabled, not down and not among `failing`.
fn has_other_member(status: &NodeStatus, pool: &str, failing: &BTreeSet<&str>) -> bool {
    status.members.iter().any(|member| {
        member.pool == pool
            && member.admin_state == AdminState::Enabled
            && member.health != Health::Down
            && !failing.contains(member.member.as_str())
    })
}

/// Virtual servers that the kernel does not serve.
fn unforwarded<'a>(kernels: &[(&'a str, &'a KernelStatus)]) -> Unforwarded<'a> {
    let mut seen =
        BTreeMap::<(&str, ServedByWorkers, String), (Option<&MessageKey>, Vec<&str>)>::new();
    for (node, kernel) in kernels {
        let others = kernel.virtual_servers.iter().filter(|it| it.served_by != ServedBy::Kernel);
        for server in others {
            let why = server.reason.as_ref().or(kernel.problem.as_ref());
            let why = short(why.map_or("unknown reason", String::as_str));
            let key = (server.name.as_str(), server.served_by == ServedBy::Workers, why);
            let (error_key, nodes) = seen.entry(key).or_default();
            *error_key = error_key.or(server.reason_key.as_deref());
            nodes.push(*node);
        }
    }
    let mut alike = Unforwarded::new();
    for ((name, by_workers, why), (error_key, nodes)) in seen {
        let (_, names) = alike.entry((by_workers, why, nodes)).or_insert((error_key, Vec::new()));
        names.push(name.to_owned());
    }
    alike
}

/// Returns the virtual servers for which `predicate` holds, each with the nodes where it does.
fn servers<'a>(
    kernels: &[(&'a str, &'a KernelStatus)],
    predicate: fn(&KernelVirtualServer) -> bool,
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (node, kernel) in kernels {
        for server in kernel.virtual_servers.iter().filter(|server| predicate(server)) {
            found.entry(server.name.as_str()).or_default().push(*node);
        }
    }
    found
}

/// Returns the members that are behind a router, each with the nodes that report it.
fn off_link<'a>(
    kernels: &[(&'a str, &'a KernelStatus)],
) -> BTreeMap<(&'a str, &'a str), Vec<&'a str>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (node, kernel) in kernels {
        let members = kernel.virtual_servers.iter().flat_map(|server| &server.members);
        for member in members.filter(|member| member.off_link) {
            let seen_by = found.entry((member.pool.as_str(), member.member.as_str())).or_default();
            // Several virtual servers may share the pool.
            if seen_by.last() != Some(node) {
                seen_by.push(*node);
            }
        }
    }
    found
}

/// Members that are the node itself.
fn own_members(node: &str, kernel: &KernelStatus) -> Vec<PacketProblem> {
    let members = kernel.virtual_servers.iter().flat_map(|server| &server.members);
    let own: BTreeSet<_> =
        members.filter(|it| it.is_node).map(|it| (&it.pool, &it.member)).collect();
    let problem = |(pool, member): (&String, &String)| PacketProblem::MemberIsNode {
        pool: pool.clone(),
        member: member.clone(),
        node: node.to_owned(),
    };
    own.into_iter().map(problem).collect()
}

/// Returns the problems of a node's flow table and flow sync. Unreachable peers are reported elsewhere.
fn flow_problems(node: &str, kernel: &KernelStatus) -> Vec<PacketProblem> {
    let mut problems = Vec::new();
    let (flow_count, flow_max_count) = (kernel.flow_count, kernel.flow_max_count);
    if flow_max_count > 0 && flow_count * 100 >= flow_max_count * FLOWS_MAX_PERCENT {
        let node = node.to_owned();
        problems.push(PacketProblem::FlowsNearlyFull { node, flow_count, flow_max_count });
    }
    let behind = kernel.flow_peers.iter().filter(|peer| peer.reachable && !peer.in_step);
    problems.extend(behind.map(|peer| PacketProblem::FlowsNotReceived {
        node: node.to_owned(),
        from: peer.node.clone(),
    }));
    problems
}

#[cfg(test)]
mod tests;
