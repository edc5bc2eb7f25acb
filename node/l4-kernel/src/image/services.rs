//! What `SERVICES` has of a virtual server.
//!
//! Invariant: it follows from the declaration and from where pools, lists and addresses stand, on nothing else.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ballast_l4_packet::layout::{Service, mode, service_flags};
use ballast_model::{
    Algorithm, Mode, PacketSettings, Persistence, Transport, Tunnel, VirtualServerSpec,
};

use super::lists::Content;
use super::pools::Reach;
use super::spans::Span;

/// How long a client that has not answered is remembered, in s: it asks again sooner.
const UNANSWERED_S: u32 = 30;

/// The part of a virtual server that has a place of its own: NAT and direct routing keep to one family, so that one with
/// addresses of both has two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Part {
    /// None: addresses of both families.
    pub(crate) is_ipv4: Option<bool>,
    /// Whether it is the second of two.
    pub(crate) is_second: bool,
}

/// Where things stand that a virtual server goes by.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Places {
    pub(crate) pool: u32,
    pub(crate) deny_list: u32,
    pub(crate) allow_list: u32,
    pub(crate) region_list: u32,
    pub(crate) sources: Option<Span>,
}

/// What changes while it serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Standing {
    /// New clients must answer a cookie.
    pub(crate) asks_cookies: bool,
    /// It has as many connections as it may.
    pub(crate) is_full: bool,
}

impl Part {
    /// The parts of a virtual server.
    pub(crate) fn all(spec: &VirtualServerSpec) -> Vec<Self> {
        if spec.mode == Mode::Tunnel {
            return vec![Self { is_ipv4: None, is_second: false }];
        }
        let families: BTreeSet<bool> = spec.addresses.iter().map(IpAddr::is_ipv4).collect();
        let parts = families.into_iter().rev().zip([false, true]);
        parts.map(|(is_ipv4, is_second)| Self { is_ipv4: Some(is_ipv4), is_second }).collect()
    }

    /// Whether it has an address.
    pub(crate) fn has(self, address: IpAddr) -> bool {
        self.is_ipv4.is_none_or(|is_ipv4| is_ipv4 == address.is_ipv4())
    }

    /// How its members are reached.
    pub(crate) fn reach(self, spec: &VirtualServerSpec) -> Reach {
        match (spec.mode, self.is_ipv4) {
            (Mode::Dr, Some(is_ipv4)) => Reach::OnLink { is_ipv4 },
            (_, Some(is_ipv4)) => Reach::Family { is_ipv4 },
            (_, None) => Reach::Anywhere,
        }
    }

    /// The addresses that its members see instead of clients'.
    pub(crate) fn sources(self, packets: &PacketSettings) -> Vec<IpAddr> {
        packets.source_addresses.iter().copied().filter(|address| self.has(*address)).collect()
    }
}

/// The pools of a virtual server: its own first, then those of regions.
pub(crate) fn pools(spec: &VirtualServerSpec) -> impl Iterator<Item = &str> {
    let regions = spec.packets.iter().flat_map(|packets| &packets.region_pools);
    std::iter::once(spec.pool.as_str()).chain(regions.map(|it| it.pool.as_str()))
}

/// The list of these regions: the same one in whatever order they were declared.
pub(crate) fn listed(regions: &[String]) -> Content {
    let sorted: BTreeSet<&String> = regions.iter().collect();
    Content::Plain(sorted.into_iter().cloned().collect())
}

impl Standing {
    /// What `SERVICES` has while it stands so.
    pub(crate) fn apply(self, declared: Service) -> Service {
        let mut service = declared;
        if self.asks_cookies {
            service.flags |= service_flags::COOKIES;
        }
        if self.is_full {
            // The pool without slots.
            (service.pool, service.region_list) = (0, 0);
        }
        service
    }
}

/// What `SERVICES` has as it was declared, but for its epoch.
pub(crate) fn element(spec: &VirtualServerSpec, algorithm: Algorithm, places: Places) -> Service {
    let packets = spec.packet_settings();
    let limits = &spec.source_limits;
    let mut service = Service {
        pool: places.pool,
        deny_list: places.deny_list,
        allow_list: places.allow_list,
        region_list: places.region_list,
        source_at: places.sources.map_or(0, |span| span.at),
        source_count: places.sources.map_or(0, |span| span.count),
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
    (service.idle_s, service.unanswered_s) = patience(spec);
    stick(&mut service, spec, algorithm);
    let flags = [
        (!spec.translate_port, service_flags::KEEP_PORT),
        (places.sources.is_some(), service_flags::OWN_SOURCE),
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

/// Longest silence of a flow, and of one whose member has not answered, in s.
fn patience(spec: &VirtualServerSpec) -> (u32, u32) {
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

/// Has a client keep its member whatever port it comes from, where that was asked for.
fn stick(service: &mut Service, spec: &VirtualServerSpec, algorithm: Algorithm) {
    let bits = match spec.persistence {
        Persistence::Source { ipv4_prefix_bits, ipv6_prefix_bits, .. } => {
            service.flags |= service_flags::PERSISTS;
            Some((ipv4_prefix_bits, ipv6_prefix_bits))
        }
        // These go by the client's address in any mode.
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
