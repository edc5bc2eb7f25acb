//! Kernel forwarding statistics of a virtual server, per node.

use ballast_model::status::{KernelVirtualServer, ServedBy};
use serde::Deserialize;
use serde_json::Value;

use crate::output::{Field, Table, Tone};

/// The kernel counts per member, not per member and virtual server.
const MEMBERS_HEADING: &str = "Pool totals, including all virtual servers that use the pool:";

/// The status of a virtual server, as reported by the nodes.
#[derive(Debug, Default, Deserialize)]
struct Observed {
    nodes: Vec<ObservedByNode>,
}

#[derive(Debug, Deserialize)]
struct ObservedByNode {
    node: String,
    /// Absent if the node's kernel does not forward for this virtual server.
    #[serde(default)]
    packets: Option<KernelVirtualServer>,
}

/// Renders a table of nodes and a table of members, or nothing if no kernel forwards for the virtual server.
pub(super) fn render(status: &Value, colours: bool) -> String {
    let observed = ballast_client::tolerant::from_value::<Observed>(status).unwrap_or_default();
    let seen = observed.nodes.iter().filter_map(|it| Some((&*it.node, it.packets.as_ref()?)));
    let seen: Vec<(&str, &KernelVirtualServer)> = seen.collect();
    if seen.is_empty() {
        return String::new();
    }
    let mut nodes =
        Table::new(&["NODE", "SERVED BY", "PACKETS", "BYTES", "FLOWS", "OPEN", "DROPPED"]);
    let mut members =
        Table::new(&["NODE", "MEMBER", "PACKETS", "BYTES", "FLOWS", "OPEN", "PROBLEM"]);
    for (node, server) in seen {
        let tone = match server.served_by {
            ServedBy::Kernel => Tone::Good,
            ServedBy::Workers => Tone::Between,
            ServedBy::Nobody => Tone::Bad,
        };
        let drops = server.drops.iter().filter(|(_, count)| **count > 0);
        let drops: Vec<_> = drops.map(|(reason, count)| format!("{reason} {count}")).collect();
        nodes.row(vec![
            node.into(),
            Field::toned(server.served_by.as_str(), tone),
            server.packets_in.into(),
            server.bytes_in.into(),
            server.flows.into(),
            server.open_flows.into(),
            drops.join(", ").into(),
        ]);
        for member in &server.members {
            members.row(vec![
                node.into(),
                format!("{}/{}", member.pool, member.member).into(),
                member.packets_in.into(),
                member.bytes_in.into(),
                member.flows.into(),
                member.open_flows.into(),
                match (member.handshakes_failing, member.ejected) {
                    (_, true) => Field::toned("no handshakes, ejected", Tone::Bad),
                    (true, false) => Field::toned("no handshakes", Tone::Bad),
                    (false, false) => "".into(),
                },
            ]);
        }
    }
    let members = match members.len() {
        0 => String::new(),
        _ => format!("\n\n{MEMBERS_HEADING}\n{}", members.render(colours)),
    };
    format!("\n\n{}{members}", nodes.render(colours))
}

#[cfg(test)]
mod tests;
