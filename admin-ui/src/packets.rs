//! Packet forwarding in the kernel: counters, drop reasons, and explanations of where a packet would go.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ballast_model::packets::{DropReason, PacketFate, PacketQuestion, PacketReport};
use ballast_model::status::{ClusterStatus, KernelMember, KernelVirtualServer, ServedBy};

use crate::i18n::{self, say, tr};

/// An arbitrary ephemeral port, used as the default client port.
const SOURCE_PORT: u16 = 49_152;

/// The number of packets that were dropped through no fault of the client.
pub(crate) fn failures(server: &KernelVirtualServer) -> u64 {
    let own = [DropReason::NoMember, DropReason::NoPort, DropReason::NoRoom, DropReason::NoRoute];
    own.iter().filter_map(|reason| server.drops.get(reason.as_str())).sum()
}

/// Each node's status for a virtual server that is configured for kernel forwarding.
pub(crate) fn seen(
    status: Option<&ClusterStatus>,
    virtual_server: &str,
) -> Vec<(String, KernelVirtualServer)> {
    let nodes = status.into_iter().flat_map(|status| &status.nodes);
    let nodes = nodes.filter_map(|node| Some((&node.name, node.status.as_ref()?.kernel.as_ref()?)));
    let seen = nodes.filter_map(|(name, kernel)| {
        let server = kernel.virtual_servers.iter().find(|it| it.name == virtual_server)?;
        let mut server = server.clone();
        if server.served_by != ServedBy::Kernel {
            server.reason = server.reason.or_else(|| kernel.problem.clone());
        }
        Some((name.clone(), server))
    });
    seen.collect()
}

/// The number of dropped packets across all nodes, by reason, most frequent first.
pub(crate) fn dropped(seen: &[(String, KernelVirtualServer)]) -> Vec<(String, u64)> {
    let mut sums = BTreeMap::<&str, u64>::new();
    for (reason, count) in seen.iter().flat_map(|(_, server)| &server.drops) {
        *sums.entry(reason).or_default() += count;
    }
    let mut dropped: Vec<_> = sums.into_iter().filter(|(_, count)| *count > 0).collect();
    dropped.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    dropped.into_iter().map(|(reason, count)| (reason.to_owned(), count)).collect()
}

/// The members, with their counters summed across all nodes.
pub(crate) fn members(seen: &[(String, KernelVirtualServer)]) -> Vec<KernelMember> {
    let mut sums = BTreeMap::<(&str, &str), KernelMember>::new();
    for member in seen.iter().flat_map(|(_, server)| &server.members) {
        let sum = sums.entry((&member.pool, &member.member)).or_insert_with(|| KernelMember {
            pool: member.pool.clone(),
            member: member.member.clone(),
            ..KernelMember::default()
        });
        sum.packets_in += member.packets_in;
        sum.bytes_in += member.bytes_in;
        sum.flows += member.flows;
        sum.open_flows += member.open_flows;
        sum.off_link |= member.off_link;
        sum.handshakes_failing |= member.handshakes_failing;
        sum.ejected |= member.ejected;
    }
    sums.into_values().collect()
}

/// A short label for the component that serves clients.
pub(crate) fn served_by(by: ServedBy) -> &'static str {
    match by {
        ServedBy::Kernel => tr!("kernel"),
        ServedBy::Nobody => tr!("none"),
        ServedBy::Workers => tr!("workers"),
    }
}

/// Explains a drop reason and what to do about it. An unknown code from a newer version is returned unchanged.
pub(crate) fn meaning(code: &str) -> String {
    let Some(reason) = DropReason::from_name(code) else { return code.to_owned() };
    i18n::lookup("drops", code).unwrap_or(reason.meaning()).replace('`', "")
}

/// The input of the packet test form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacketForm {
    /// The client's address, with an optional port.
    pub(crate) source: String,
    /// The virtual server's address, with an optional port. If empty, its first address is used.
    pub(crate) destination: String,
}

/// The validation errors of the packet test form, by field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacketFormErrors {
    pub(crate) source: Option<String>,
    pub(crate) destination: Option<String>,
}

impl PacketForm {
    /// Builds the API request.
    pub(crate) fn question(
        &self,
        virtual_server: &str,
    ) -> Result<PacketQuestion, PacketFormErrors> {
        let wrong = || {
            let text = tr!("Enter an IP address with an optional port, such as 203.0.113.9:4000");
            Some(text.to_owned())
        };
        let (source, destination) = (end(&self.source), end(&self.destination));
        let is_left_out = self.destination.trim().is_empty();
        match (source, destination) {
            (Some((source, port)), destination) if destination.is_some() || is_left_out => {
                Ok(PacketQuestion {
                    virtual_server: virtual_server.to_owned(),
                    source,
                    source_port: port.unwrap_or(SOURCE_PORT),
                    address: destination.map(|(address, _)| address),
                    port: destination.and_then(|(_, port)| port),
                    server_name: None,
                })
            }
            (source, destination) => Err(PacketFormErrors {
                source: if source.is_none() { wrong() } else { None },
                destination: if destination.is_none() && !is_left_out { wrong() } else { None },
            }),
        }
    }
}

/// `192.0.2.1`, `192.0.2.1:80`, `2001:db8::1` or `[2001:db8::1]:80`.
fn end(text: &str) -> Option<(IpAddr, Option<u16>)> {
    let text = text.trim();
    let with_port = text.parse::<SocketAddr>().map(|it| (it.ip(), Some(it.port()))).ok();
    with_port.or_else(|| text.parse().ok().map(|address| (address, None)))
}

/// Explains where a packet would go, and why.
pub(crate) fn verdict(report: &PacketReport) -> Vec<String> {
    let verdict = &report.verdict;
    let name = |name: &Option<String>| name.clone().unwrap_or_default();
    match verdict.fate {
        PacketFate::Answered => vec![
            tr!("The node replies with a SYN cookie and contacts a member only after the client completes the handshake.")
            .to_owned(),
        ],
        PacketFate::Dropped if verdict.at_connection_limit => vec![
            tr!("The packet would be dropped").to_owned(),
            tr!("The virtual server, or every available member of its pool, has reached its connection_limit.")
            .to_owned(),
        ],
        PacketFate::Dropped => vec![tr!("The packet would be dropped").to_owned(), meaning(&name(&verdict.drop))],
        PacketFate::Passed => vec![
            tr!("The packet is passed to the host's network stack: either a worker handles the connection or nothing is listening.")
            .to_owned(),
        ],
        PacketFate::Forwarded => {
            let (member, pool) = (name(&verdict.member), name(&verdict.pool));
            let mut told = vec![say!("Would be sent to member {member} of pool {pool}", member, pool)];
            told.extend(match (verdict.is_known_flow, verdict.slot) {
                (true, _) => Some(
                    tr!("The packet belongs to an existing connection to this member.")
                    .to_owned(),
                ),
                _ if verdict.is_persistent => Some(
                    tr!("The client has a source persistence entry for this member.")
                    .to_owned(),
                ),
                (false, Some(slot)) => Some(say!("The flow hashes to slot {slot} of the pool's lookup table, which is the same on every node.", slot)),
                (false, None) => None,
            });
            told.extend(verdict.region.as_ref().map(|region| {
                say!("Clients in region {region} use this pool.", region)
            }));
            told.extend(verdict.becomes.map(|becomes| {
                let (source, destination) = (becomes.source, becomes.destination);
                say!("The member sees source {source} and destination {destination}.", source, destination)
            }));
            told
        }
    }
}

#[cfg(test)]
mod tests;
