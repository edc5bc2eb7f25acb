//! Metrics for kernel forwarding. They are exported even if it is unused, so that alerts can refer to them.

use ballast_l4_kernel::flows::{FlowExchange, FlowPeerCounts};
use ballast_model::packets::DropReason;
use ballast_model::status::{
    KernelMember, KernelStatus, KernelVirtualServer, ServedBy, SysctlState,
};
use ballast_share::PeerCounts;
use ballast_telemetry::prometheus::families::{self, FamilyDescription};
use ballast_telemetry::prometheus::{MEMBER_SERIES_MAX_COUNT, Metrics};

/// The maximum number of virtual servers, and of members, that get their own series.
const SERIES_MAX_COUNT: usize = MEMBER_SERIES_MAX_COUNT;

/// A metric family, and the function that reads its value.
type Column<T> = (&'static FamilyDescription, fn(T) -> u64);

/// Writes all kernel forwarding metrics.
pub(super) fn write(
    metrics: &mut Metrics,
    status: &KernelStatus,
    flows: &FlowExchange,
    peers: &[PeerCounts],
) {
    metrics.single(families::PACKET_AVAILABLE, u8::from(status.available));
    metrics.single(families::PACKET_REMEMBERED_FLOWS, status.flow_count);
    metrics.single(families::PACKET_REMEMBERED_FLOWS_MAX, status.flow_max_count);
    metrics.single(families::PACKET_DEVICE_ERRORS, status.device_errors.len() as u64);
    let mut sysctls = metrics.family(families::PACKET_SYSCTL);
    for sysctl in &status.sysctls {
        for state in [SysctlState::On, SysctlState::Off, SysctlState::SwitchedOff] {
            let labels = [("sysctl", &*sysctl.name), ("state", state.as_str())];
            sysctls.sample(&labels, u8::from(sysctl.state == state));
        }
    }
    write_servers(metrics, status);
    write_members(metrics, &status.virtual_servers);
    write_flows(metrics, flows, peers);
}

fn write_servers(metrics: &mut Metrics, status: &KernelStatus) {
    let servers = &status.virtual_servers[..status.virtual_servers.len().min(SERIES_MAX_COUNT)];
    let mut served = metrics.family(families::PACKET_SERVED);
    for server in servers {
        for by in [ServedBy::Kernel, ServedBy::Workers, ServedBy::Nobody] {
            let labels = [("virtual_server", &*server.name), ("by", by.as_str())];
            served.sample(&labels, u8::from(server.served_by == by));
        }
    }
    write_directions(metrics, families::PACKET_FORWARDED_TOTAL, servers, |server| {
        [server.packets_in, server.packets_out]
    });
    write_directions(metrics, families::PACKET_FORWARDED_BYTES_TOTAL, servers, |server| {
        [server.bytes_in, server.bytes_out]
    });
    let columns: [Column<&KernelVirtualServer>; 4] = [
        (families::PACKET_HANDSHAKE_FAILING_MEMBERS, |server| {
            server.members.iter().filter(|member| member.handshakes_failing).count() as u64
        }),
        (families::PACKET_FLOWS_TOTAL, |server| server.flows),
        (families::PACKET_OPEN_FLOWS, |server| server.open_flows),
        (families::PACKET_SYN_COOKIES, |server| u64::from(server.cookies)),
    ];
    for (family, value) in columns {
        let mut family = metrics.family(family);
        for server in servers {
            family.sample(&[("virtual_server", &server.name)], value(server));
        }
    }
    let mut dropped = metrics.family(families::PACKET_DROPPED_TOTAL);
    for (name, count) in status.ban_drops.iter().take(SERIES_MAX_COUNT) {
        dropped.sample(&[("virtual_server", name), ("reason", DropReason::Banned.as_str())], count);
    }
    for server in servers {
        for (reason, count) in server.drops.iter().filter(|(_, count)| **count > 0) {
            dropped.sample(&[("virtual_server", &server.name), ("reason", reason)], count);
        }
    }
}

fn write_directions(
    metrics: &mut Metrics,
    family: &'static FamilyDescription,
    servers: &[KernelVirtualServer],
    values: fn(&KernelVirtualServer) -> [u64; 2],
) {
    let mut family = metrics.family(family);
    for server in servers {
        for (direction, value) in ["in", "out"].into_iter().zip(values(server)) {
            family.sample(&[("virtual_server", &server.name), ("direction", direction)], value);
        }
    }
}

fn write_members(metrics: &mut Metrics, servers: &[KernelVirtualServer]) {
    let columns: [Column<&KernelMember>; 5] = [
        (families::PACKET_MEMBER_HANDSHAKES_FAILING, |member| u64::from(member.handshakes_failing)),
        (families::PACKET_MEMBER_FORWARDED_TOTAL, |member| member.packets_in),
        (families::PACKET_MEMBER_FORWARDED_BYTES_TOTAL, |member| member.bytes_in),
        (families::PACKET_MEMBER_FLOWS_TOTAL, |member| member.flows),
        (families::PACKET_MEMBER_OPEN_FLOWS, |member| member.open_flows),
    ];
    for (family, value) in columns {
        let mut family = metrics.family(family);
        let members = servers
            .iter()
            .flat_map(|server| server.members.iter().map(|member| (server.name.as_str(), member)));
        for (server, member) in members.take(SERIES_MAX_COUNT) {
            let labels =
                [("virtual_server", server), ("pool", &*member.pool), ("member", &*member.member)];
            family.sample(&labels, value(member));
        }
    }
}

fn write_flows(metrics: &mut Metrics, flows: &FlowExchange, peers: &[PeerCounts]) {
    let columns: [Column<FlowPeerCounts>; 3] = [
        (families::PACKET_FLOWS_PENDING, |counts| counts.pending_count),
        (families::PACKET_FLOWS_TOLD_TOTAL, |counts| counts.told_count),
        (families::PACKET_FLOWS_FULL_TRANSFERS_TOTAL, |counts| counts.full_count),
    ];
    for (family, value) in columns {
        let mut family = metrics.family(family);
        for peer in peers {
            family.sample(&[("peer", &peer.node)], value(flows.counts(peer.node_id)));
        }
    }
    let heard = flows.heard();
    for (family, value) in [
        (families::PACKET_FLOWS_HEARD_TOTAL, heard.heard_count),
        (families::PACKET_FLOWS_TAKEN_TOTAL, heard.taken_count),
        (families::PACKET_FLOWS_UNKNOWN_TOTAL, heard.unknown_count),
        (families::PACKET_FLOWS_NO_ROOM_TOTAL, heard.no_room_count),
        (families::PACKET_FLOWS_REFUSED_TOTAL, heard.refused_count),
    ] {
        metrics.single(family, value);
    }
}
