//! The members of a pool, as each node sees them.

use ballast_client::tolerant;
use ballast_model::discovery::ServiceStatus;
use ballast_model::status::{DnsStatus, MemberStatus};
use ballast_model::words::counted;
use ballast_model::{DnsMember, PoolSpec};
use serde::Deserialize;
use serde_json::Value;

use crate::command::events::{member_reason, member_word};
use crate::command::member::state;
use crate::output::{Field, Table, Tone};
use crate::text::utc;

/// What the nodes observe of a pool.
#[derive(Debug, Default, Deserialize)]
struct Observed {
    nodes: Vec<ObservedByNode>,
}

#[derive(Debug, Deserialize)]
struct ObservedByNode {
    node: String,
    /// Absent where the node does not answer.
    #[serde(default)]
    members: Vec<MemberStatus>,
    #[serde(default)]
    dns: Vec<DnsStatus>,
    #[serde(default)]
    services: Vec<ServiceStatus>,
}

/// Without a status, the members are shown as declared.
pub(super) fn render(spec: &PoolSpec, status: &Value, colours: bool) -> String {
    let observed = tolerant::from_value::<Observed>(status).unwrap_or_default();
    let mut text = format!("\n\n{}", members(spec, &observed).render(colours));
    let errors = last_errors(&observed);
    if errors.len() > 0 {
        text += "\n\n";
        text += &errors.render(colours);
    }
    text
}

/// A row for each member and node that observes it.
fn members(spec: &PoolSpec, observed: &Observed) -> Table {
    let mut table = Table::new(&[
        "MEMBER",
        "ADDRESS",
        "WEIGHT",
        "ADMIN STATE",
        "NODE",
        "HEALTH",
        "IN FLIGHT",
        "REASON",
    ]);
    for member in &spec.members {
        let name = member.name();
        let declared = || -> Vec<Field> {
            vec![
                name.as_ref().into(),
                member.endpoint().into(),
                member.weight.to_string().into(),
                state(member).into(),
            ]
        };
        let before = table.len();
        for node in &observed.nodes {
            for seen in node.members.iter().filter(|seen| seen.member == name) {
                let (health, tone) = member_word(seen);
                let mut row = declared();
                row.extend([
                    node.node.as_str().into(),
                    Field::toned(health, tone),
                    seen.in_flight.into(),
                    member_reason(seen).into(),
                ]);
                table.row(row);
            }
        }
        if table.len() == before {
            let mut row = declared();
            row.extend((0..4).map(|_| Field::from("")));
            table.row(row);
        }
    }
    for dns in &spec.dns_members {
        resolved(dns, observed, &mut table);
    }
    discovered(spec, observed, &mut table);
    // The workloads of a mesh service.
    if table.len() == 0 {
        for node in &observed.nodes {
            node.members.iter().for_each(|seen| table.row(undeclared(&node.node, seen)));
        }
    }
    table
}

/// A row for each member and node that has recorded an error.
fn last_errors(observed: &Observed) -> Table {
    let mut table = Table::new(&["MEMBER", "NODE", "TIME", "LAST ERROR"]);
    for node in &observed.nodes {
        for seen in &node.members {
            let Some(error) = &seen.last_error else { continue };
            let row = [&seen.member, &node.node, &utc(error.at_ms), &error.text];
            table.row(row.into_iter().map(|text| text.as_str().into()).collect());
        }
    }
    table
}

/// A row for each node that resolves a host name, and one for each of its addresses there.
fn resolved(dns: &DnsMember, observed: &Observed, table: &mut Table) {
    let port = dns.port.map(|port| format!(":{port}")).unwrap_or_default();
    let declared = |wanted: &str| -> Vec<Field> {
        let record = dns.record.as_str();
        let host = format!("{}{port}", dns.host);
        vec![
            host.into(),
            format!("DNS {record}").into(),
            dns.weight.to_string().into(),
            wanted.into(),
        ]
    };
    let before = table.len();
    for node in &observed.nodes {
        for seen in node.dns.iter().filter(|seen| seen.host == dns.host && seen.port == dns.port) {
            let count = seen.addresses.len();
            let (word, tone, reason) = match &seen.error {
                Some(error) => {
                    let stay = counted(count, "address kept", "addresses kept");
                    ("stale", Tone::Bad, format!("{error}; {stay}"))
                }
                None => {
                    let addresses = counted(count, "address", "addresses");
                    ("resolved", Tone::Good, format!("{addresses}, TTL {} s", seen.ttl_s))
                }
            };
            let mut row = declared(dns.admin_state.as_str());
            row.extend([
                node.node.as_str().into(),
                Field::toned(word, tone),
                "".into(),
                reason.into(),
            ]);
            table.row(row);
        }
        let is_of_it = |seen: &&MemberStatus| {
            seen.address.parse().is_ok_and(|address| {
                dns.member_name(address) == seen.member
                    && dns.port.is_none_or(|port| port == address.port())
            })
        };
        for seen in node.members.iter().filter(is_of_it) {
            table.row(undeclared(&node.node, seen));
        }
    }
    if table.len() == before {
        let mut row = declared(dns.admin_state.as_str());
        row.extend((0..4).map(|_| Field::from("")));
        table.row(row);
    }
}

/// A row for each instance of a service on each node, and one for each member that is out of service and has disappeared.
fn discovered(spec: &PoolSpec, observed: &Observed, table: &mut Table) {
    let all =
        || observed.nodes.iter().flat_map(|node| node.members.iter().map(move |it| (node, it)));
    for (node, seen) in all().filter(|(_, it)| spec.identity_of(&it.member) != it.member) {
        let mut row = undeclared(&node.node, seen);
        if !node.services.is_empty() {
            let weight = node.services.iter().find_map(|it| it.weights.get(&seen.member));
            row[2] = weight.unwrap_or(&1).to_string().into();
        }
        table.row(row);
    }
    for absent in spec.discovered_states.iter().filter(|state| {
        all().all(|(_, it)| spec.identity_of(&it.member) != spec.identity_of(&state.member))
    }) {
        let row = [
            &absent.member,
            "",
            "",
            absent.admin_state.as_str(),
            "",
            "",
            "",
            "not discovered at present",
        ];
        table.row(row.into_iter().map(Field::from).collect());
    }
}

fn undeclared(node: &str, seen: &MemberStatus) -> Vec<Field> {
    let (health, tone) = member_word(seen);
    vec![
        seen.member.as_str().into(),
        seen.address.as_str().into(),
        "".into(),
        seen.admin_state.as_str().into(),
        node.into(),
        Field::toned(health, tone),
        seen.in_flight.into(),
        member_reason(seen).into(),
    ]
}
