//! Builds a virtual server's element for `SERVICES`.
//!
//! Invariant: the element depends only on the configuration and on the indexes of its pools, lists and SNAT addresses.

use std::collections::BTreeSet;

use ballast_l4_packet::layout::{Service, mode, service_flags};
use ballast_model::{Algorithm, Mode, Persistence, Transport, Tunnel, VirtualServerSpec};

use super::lists::Content;
use super::spans::Span;

/// Idle timeout of a half-open TCP connection, in seconds. A real client retransmits sooner.
const UNANSWERED_S: u32 = 30;

/// The indexes of the pool, lists and SNAT addresses that a virtual server uses.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Indexes {
    pub(crate) pool: u32,
    pub(crate) deny_list: u32,
    pub(crate) allow_list: u32,
    pub(crate) region_list: u32,
    pub(crate) sources: Option<Span>,
}

/// The runtime state of a virtual server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RuntimeState {
    /// Whether SYN cookies are on.
    pub(crate) asks_cookies: bool,
    /// Whether it is at its connection limit.
    pub(crate) is_full: bool,
}

/// The pools of a virtual server: the default pool first, then those of its regions.
pub(crate) fn pools(spec: &VirtualServerSpec) -> impl Iterator<Item = &str> {
    let regions = spec.packets.iter().flat_map(|packets| &packets.region_pools);
    std::iter::once(spec.pool.as_str()).chain(regions.map(|it| it.pool.as_str()))
}

/// The deny or allow list of these regions, independent of their order in the configuration.
pub(crate) fn listed(regions: &[String]) -> Content {
    let sorted: BTreeSet<&String> = regions.iter().collect();
    Content::Plain(sorted.into_iter().cloned().collect())
}

impl RuntimeState {
    /// Applies the runtime state to a configured element of `SERVICES`.
    pub(crate) fn apply(self, declared: Service) -> Service {
        let mut service = declared;
        if self.asks_cookies {
            service.flags |= service_flags::COOKIES;
        }
        if self.is_full {
            // Pool 0 has no slots.
            (service.pool, service.region_list) = (0, 0);
        }
        service
    }
}

/// Builds the configured element of `SERVICES`, except for its epoch.
pub(crate) fn element(spec: &VirtualServerSpec, algorithm: Algorithm, indexes: Indexes) -> Service {
    let packets = spec.packet_settings();
    let limits = &spec.source_limits;
    let mut service = Service {
        pool: indexes.pool,
        deny_list: indexes.deny_list,
        allow_list: indexes.allow_list,
        region_list: indexes.region_list,
        source_at: indexes.sources.map_or(0, |span| span.at),
        source_count: indexes.sources.map_or(0, |span| span.count),
        packet_rate: packets.packet_rate_per_s.unwrap_or(0),
        packet_burst: packets.packet_burst_count.or(packets.packet_rate_per_s).unwrap_or(0),
        flow_rate: limits.connection_rate_per_s.unwrap_or(0),
        flow_burst: limits.connection_burst_count.or(limits.connection_rate_per_s).unwrap_or(0),
        ipv4_bits: limits.ipv4_prefix_length,
        ipv6_bits: limits.ipv6_prefix_length,
        mode: match (spec.mode, packets.tunnel) {
            (Mode::Proxy | Mode::Nat, _) => mode::NAT,
            (Mode::Dr, _) => mode::DR,
            (Mode::Tunnel, Tunnel::Ip) => mode::IP_TUNNEL,
            (Mode::Tunnel, Tunnel::Gue) => mode::GUE_TUNNEL,
        },
        tunnel_port: packets.gue_port.to_be(),
        ..Service::default()
    };
    (service.idle_s, service.unanswered_s) = idle_timeouts(spec);
    set_source_hashing(&mut service, spec, algorithm);
    let flags = [
        (!spec.translate_port, service_flags::KEEP_PORT),
        (indexes.sources.is_some(), service_flags::OWN_SOURCE),
        (
            spec.protocol.transport() == Transport::Udp && spec.udp.is_one_way(),
            service_flags::ONE_WAY,
        ),
        (spec.protocol.transport() == Transport::Udp && spec.udp.quic_lb, service_flags::QUIC_LB),
        (packets.server_names.is_some(), service_flags::SERVER_NAMES),
        (service.packet_rate > 0 || service.flow_rate > 0, service_flags::RATES),
    ];
    for (_, flag) in flags.into_iter().filter(|(is_set, _)| *is_set) {
        service.flags |= flag;
    }
    service
}

/// The idle timeouts of an established flow and of one that is not established yet, in seconds.
fn idle_timeouts(spec: &VirtualServerSpec) -> (u32, u32) {
    let seconds = |ms: u64| u32::try_from(ms.div_ceil(1_000)).unwrap_or(u32::MAX).max(1);
    match spec.protocol.transport() {
        Transport::Tcp => {
            let idle_s = seconds(spec.tcp.idle_timeout_ms);
            (idle_s, idle_s.min(UNANSWERED_S))
        }
        Transport::Udp => {
            (seconds(spec.udp.silence_max_ms(true)), seconds(spec.udp.silence_max_ms(false)))
        }
    }
}

/// Enables hashing by source address, if source persistence or the algorithm requires it.
fn set_source_hashing(service: &mut Service, spec: &VirtualServerSpec, algorithm: Algorithm) {
    let bits = match spec.persistence {
        Persistence::Source { ipv4_prefix_bits, ipv6_prefix_bits, .. } => {
            service.flags |= service_flags::PERSISTS;
            Some((ipv4_prefix_bits, ipv6_prefix_bits))
        }
        // These algorithms hash the client's address in every mode.
        _ if !algorithm.spreads() => Some((32, 128)),
        _ => None,
    };
    if let Some((ipv4_bits, ipv6_bits)) = bits {
        service.flags |= service_flags::BY_SOURCE;
        (service.ipv4_sticky_bits, service.ipv6_sticky_bits) = (ipv4_bits, ipv6_bits);
    }
}

#[cfg(test)]
mod tests;
