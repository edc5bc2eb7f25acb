//! `ballastctl bgp`: the sessions and routes of all nodes.

use ballast_model::bgp::{BfdState, BgpRouteStatus, BgpState, BgpStatus, RouteReason, RouteState};
use ballast_model::diagnostic::span;
use ballast_model::status::ClusterStatus;
use clap::Subcommand;
use serde_json::{Map, Value, json};

use super::Context;
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};

/// Inspect BGP
#[derive(Debug, Subcommand)]
pub(crate) enum Bgp {
    /// Show each node's sessions, and which addresses it announces
    Status,
}

impl Bgp {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (Self::Status, output) = (self, context.output);
        let status = context.client()?.status().await?;
        let nodes: Vec<_> = status
            .nodes
            .iter()
            .filter_map(|it| Some((it.name.as_str(), it.status.as_ref()?.bgp.as_ref()?)))
            .collect();
        if output.is_json() {
            return output.json(
                &nodes
                    .iter()
                    .map(|(node, bgp)| ((*node).to_owned(), json!(bgp)))
                    .collect::<Map<String, Value>>(),
            );
        }
        let mut text = match nodes.is_empty() {
            true => "No node has a BGP peer or a BGP traffic group.\n".to_owned(),
            false => format!(
                "{}\n{}",
                sessions(&nodes).render(output.colours()),
                routes(&nodes).render(output.colours())
            ),
        };
        text += &problems(&status, &["bgp_", "bfd_"]);
        output.print(&context.with_option(&text))
    }
}

/// The problems whose codes start with one of `prefixes`, and unreachable nodes, which the tables lack.
pub(super) fn problems(status: &ClusterStatus, prefixes: &[&str]) -> String {
    let own = status
        .diagnostics
        .iter()
        .filter(|it| prefixes.iter().any(|prefix| it.code.starts_with(prefix)));
    let silent = status
        .nodes
        .iter()
        .filter(|it| it.status.is_none())
        .map(|it| format!("node {} is not responding", it.name));
    let lines: String =
        own.map(|it| it.message.clone()).chain(silent).map(|it| format!("  - {it}\n")).collect();
    if lines.is_empty() { lines } else { format!("\nProblems:\n{lines}") }
}

fn sessions(nodes: &[(&str, &BgpStatus)]) -> Table {
    let mut table = Table::new(&["PEER", "NODE", "STATE", "FOR", "BFD", "SOURCE", "ROUTES"]);
    let mut rows: Vec<_> = nodes
        .iter()
        .flat_map(|(node, bgp)| bgp.sessions.iter().map(move |it| (*node, it)))
        .collect();
    rows.sort_by_key(|(_, it)| &it.peer);
    let tone = |is_good| if is_good { Tone::Good } else { Tone::Bad };
    for (node, it) in rows {
        table.row(vec![
            it.peer.as_str().into(),
            node.into(),
            Field::toned(it.state.as_str(), tone(it.state == BgpState::Established)),
            age(it.since_ms),
            it.bfd.map_or("-".into(), |bfd| Field::toned(bfd.as_str(), tone(bfd == BfdState::Up))),
            it.local_address.map_or("-".into(), |address| address.to_string().into()),
            (it.announced.len() as u64).into(),
        ]);
    }
    table
}

fn routes(nodes: &[(&str, &BgpStatus)]) -> Table {
    let mut table = Table::new(&["ADDRESS", "GROUP", "NODE", "STATE", "FOR", "SENT TO", "REASON"]);
    let mut rows: Vec<_> = nodes
        .iter()
        .flat_map(|(node, bgp)| bgp.routes.iter().map(move |it| (*node, *bgp, it)))
        .collect();
    rows.sort_by_key(|(_, _, it)| it.address);
    for (node, bgp, it) in rows {
        let peers = bgp.sessions.iter().filter(|session| session.announced.contains(&it.address));
        let peers: Vec<_> = peers.map(|session| session.peer.as_str()).collect();
        table.row(vec![
            it.address.to_string().into(),
            it.group.as_str().into(),
            node.into(),
            match it.state {
                RouteState::Withdrawn if it.reason.is_some_and(RouteReason::is_failure) => {
                    Field::toned("withdrawn", Tone::Bad)
                }
                RouteState::Announced | RouteState::Draining if peers.is_empty() => {
                    Field::toned("no session", Tone::Bad)
                }
                RouteState::Announced => Field::toned("announced", Tone::Good),
                state => Field::toned(state.as_str(), Tone::Between),
            },
            age(it.since_ms),
            if peers.is_empty() { "-".to_owned() } else { peers.join(" ") }.into(),
            reason(it).into(),
        ]);
    }
    table
}

fn reason(route: &BgpRouteStatus) -> String {
    let reason = route.reason.map_or("", RouteReason::describe);
    match route.hold_down_until_ms {
        Some(until_ms) => format!(
            "{reason} ({} s left)",
            until_ms.saturating_sub(ballast_clock::now_ms()).div_ceil(1_000)
        ),
        None => reason.to_owned(),
    }
}

fn age(since_ms: u64) -> Field {
    span((ballast_clock::now_ms().saturating_sub(since_ms) / 1_000).cast_signed()).into()
}
