//! Builds the status of the kernel data plane.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use ballast_l4_packet::layout::{Counts, Drop, Drops};
use ballast_model::packets::{DropReason, FiveTuple, PacketVerdict};
use ballast_model::status::{
    KernelMember, KernelStatus, KernelTable, KernelVirtualServer, ServedBy,
};
use ballast_model::{Message, Mode, Snapshot, VirtualServerSpec, message};

use super::Forwarding;
use super::outcomes::unique_pools;
use crate::attach::queued;
use crate::explain;
use crate::image::Served;
use crate::maps::ByMember;
use crate::routes::Reachability;
use crate::watch::open_flows;

/// How long port exhaustion stays in the status.
const SHORTAGE_REPORT_TIME: Duration = Duration::from_secs(60);
/// Maximum number of members listed across all virtual servers. Thousands of virtual servers may share one pool.
const MEMBER_MAX_COUNT: usize = 200_000;
/// Maximum number of problems in the status.
const PROBLEM_MAX_COUNT: usize = 10;

impl Forwarding {
    /// The current state and counters.
    pub(crate) fn status(&mut self, snapshot: &Snapshot) -> KernelStatus {
        let services = self.maps.counts(self.image.service_end()).unwrap_or_default();
        let drops = self.maps.drops(self.image.service_end()).unwrap_or_default();
        let members = self.maps.member_counts(self.image.member_ranges()).unwrap_or_default();
        self.note_shortages(&drops);
        self.note_limit_drops(&drops);
        let mut virtual_servers = BTreeMap::new();
        let mut listed_count = 0;
        let mut served: Vec<&Served> = self.image.served().filter(|it| it.left.is_none()).collect();
        served.sort_by_key(|served| (&served.resource.name, served.part.number));
        for served in served {
            let name = &served.resource.name;
            let server =
                virtual_servers.entry(name.clone()).or_insert_with(|| KernelVirtualServer {
                    name: name.clone(),
                    served_by: ServedBy::Kernel,
                    drops: self.gating.gate.drops(&served.resource.uid),
                    ..KernelVirtualServer::default()
                });
            if let Some(obstacle) = &served.obstacle {
                let by_workers = obstacle.is_left_to_workers;
                server.served_by = if by_workers { ServedBy::Workers } else { ServedBy::Nobody };
                server.reason = Some(obstacle.why.to_string());
                server.reason_key.clone_from(&obstacle.why.key);
            }
            let counts = services.get(served.index as usize).copied().unwrap_or_default();
            server.open_flows += open_flows(served, &self.image, &self.tally, &counts, &members);
            self.add(server, served, &counts, drops.get(served.index as usize));
            if served.part.number == 0 && listed_count < MEMBER_MAX_COUNT {
                server.members = self.members(served, &members);
                listed_count += server.members.len();
            } else if !server.members.is_empty() {
                // Every part has the same members, in the same order.
                let indexes =
                    unique_pools(served).flat_map(|uid| self.image.pools().members_of(uid));
                for (member, (_, index, _)) in server.members.iter_mut().zip(indexes) {
                    member.handshakes_failing |= self.are_handshakes_failing(served, index);
                }
            }
        }
        let mut virtual_servers: Vec<_> = virtual_servers.into_values().collect();
        if !self.attachments.is_any() {
            let is_queued = self.attachments.is_queued();
            let why = if is_queued {
                queued()
            } else if let Some(missing) = self.attachments.missing().first() {
                message!(
                    "kernel.not_attached_to",
                    "the XDP program is not attached to {name}: {why}",
                    name = missing.name,
                    why = &missing.why
                )
            } else {
                message!("kernel.not_attached", "the XDP program is not attached to any interface")
            };
            virtual_servers = unserved(snapshot, &why);
        }
        let mut problems: Vec<_> =
            self.gating.problem.iter().chain(&self.notes).chain(&self.problems).cloned().collect();
        problems.truncate(PROBLEM_MAX_COUNT);
        let proxied = snapshot
            .state
            .config
            .virtual_servers
            .iter()
            .filter(|it| !it.spec.mode.forwards_packets());
        let ban_drops = proxied.filter_map(|server| {
            let count = self.gating.gate.drops(&server.uid).remove(DropReason::Banned.as_str())?;
            Some((server.name.clone(), count))
        });
        KernelStatus {
            available: true,
            problem: (!problems.is_empty()).then(|| problems.join("; ")),
            interfaces: self.attachments.status(),
            virtual_servers,
            tables: self.tables(),
            flow_count: self.tally.flow_count,
            flow_max_count: 2 * u64::from(self.maps.flows.max_count()),
            flow_peers: Vec::new(),
            sysctls: self.sysctls.status(),
            device_errors: self.device_errors.iter().map(Message::to_string).collect(),
            device_error_keys: self
                .device_errors
                .iter()
                .map(|it| it.key.as_deref().cloned())
                .collect(),
            attach_phase: None,
            ban_drops: ban_drops.collect(),
        }
    }

    /// What the XDP program would do with a packet.
    pub(crate) fn explain(&mut self, tuple: &FiveTuple) -> Result<PacketVerdict, String> {
        let failed = |error: std::io::Error| format!("cannot query the XDP program: {error}");
        let packet = explain::packet(tuple)?;
        self.maps.forget_explained().map_err(failed)?;
        let sent = self.program.explain(&packet)?;
        let explained = self.maps.explained().map_err(failed)?;
        let explained = explained.ok_or("the XDP program returned no verdict")?;
        let now_ms = ballast_clock::now_ms();
        let verdict = explain::verdict_of(&explained, tuple, &sent, &self.image, now_ms);
        if let Some(served) = self.image.served().find(|it| it.index == explained.service)
            && let Some(number) = self.gating.gate.number(&served.resource.uid)
            && self.maps.gate.is_banned(number, tuple.source.ip()).map_err(failed)?
        {
            return Ok(PacketVerdict::dropped(served.resource.name.clone(), DropReason::Banned));
        }
        Ok(PacketVerdict { at_connection_limit: self.is_dropped_at_limit(&explained), ..verdict })
    }

    fn add(
        &self,
        server: &mut KernelVirtualServer,
        served: &Served,
        counts: &Counts,
        drops: Option<&Drops>,
    ) {
        server.packets_in += counts.packets_in;
        server.bytes_in += counts.bytes_in;
        server.packets_out += counts.packets_out;
        server.bytes_out += counts.bytes_out;
        server.flows += counts.flows;
        server.cookies |= served.runtime_state.asks_cookies;
        server.at_connection_limit |= self.drops_at_limit(served);
        let shortage = self.port_shortages.get(&served.index);
        server.out_of_ports |= shortage.is_some_and(|(_, at)| at.elapsed() < SHORTAGE_REPORT_TIME);
        let counted = drops.iter().flat_map(|drops| drops.0).zip(DropReason::ALL);
        for (count, reason) in counted.filter(|(count, _)| *count > 0) {
            *server.drops.entry(reason.as_str().to_owned()).or_default() += count;
        }
    }

    fn members(&self, served: &Served, counts: &ByMember) -> Vec<KernelMember> {
        let is_direct = served.resource.spec.mode == Mode::Dr;
        let members = unique_pools(served).flat_map(|uid| {
            let pool = self.image.pools().name_of(uid).unwrap_or_default();
            let members = self.image.pools().members_of(uid);
            members.map(move |(member, index, _)| {
                let counted = counts.of(index);
                let route = self.network.routes.to(member.address.ip());
                KernelMember {
                    pool: pool.to_owned(),
                    member: member.name.to_string(),
                    packets_in: counted.packets_in,
                    bytes_in: counted.bytes_in,
                    flows: counted.flows,
                    open_flows: self.tally.member(index, &counted),
                    is_node: self.network.routes.is_local(member.address.ip()),
                    off_link: is_direct
                        && matches!(route, Reachability::Via(route) if !route.is_on_link),
                    handshakes_failing: self.are_handshakes_failing(served, index),
                    ejected: self.handshakes.is_ejected_or_on_trial(index),
                }
            })
        });
        members.take(MEMBER_MAX_COUNT).collect()
    }

    /// No handshake can complete while this node gets the clients, and others hold all of their SNAT addresses.
    fn are_handshakes_failing(&self, served: &Served, member: u32) -> bool {
        let (part, is_elsewhere) =
            (&served.part, |it: &IpAddr| self.ownership.is_held_elsewhere(*it));
        let loses_responses = !part.sources.is_empty()
            && part.sources.iter().all(is_elsewhere)
            && part.addresses.iter().any(|it| self.ownership.is_held_here(*it));
        loses_responses || self.handshakes.is_failing((served.index, member))
    }

    fn tables(&self) -> Vec<KernelTable> {
        let tables = self.image.pools().all().filter_map(|(_, pool, table)| {
            let table = table?;
            Some(KernelTable {
                pool: pool.name().to_owned(),
                hash: format!("{:016x}", table.hash()),
                slot_count: table.slot_count(),
            })
        });
        let mut tables: Vec<_> = tables.collect();
        tables.sort_by(|one, other| one.pool.cmp(&other.pool));
        tables
    }

    /// Records when clients were last dropped because of port exhaustion.
    fn note_shortages(&mut self, drops: &[Drops]) {
        for (drops, index) in drops.iter().zip(0_u32..) {
            let count = drops.0[Drop::NoPort as usize];
            let known = self.port_shortages.get(&index).map_or(0, |(count, _)| *count);
            if count > known {
                self.port_shortages.insert(index, (count, Instant::now()));
            }
        }
    }
}

/// The status of the virtual servers in kernel modes when the XDP program cannot serve them, with the reason.
pub(crate) fn unserved(snapshot: &Snapshot, why: &Message) -> Vec<KernelVirtualServer> {
    let servers = snapshot.state.config.virtual_servers.iter();
    let wanted = servers.filter(|it| it.spec.enabled && it.spec.mode.forwards_packets());
    let unserved = wanted.map(|server| KernelVirtualServer {
        name: server.name.clone(),
        served_by: instead(&server.spec),
        reason: Some(why.to_string()),
        reason_key: why.key.clone(),
        ..KernelVirtualServer::default()
    });
    unserved.collect()
}

/// What serves a virtual server if the XDP program does not.
fn instead(spec: &VirtualServerSpec) -> ServedBy {
    if spec.is_listened_for() { ServedBy::Workers } else { ServedBy::Nobody }
}
