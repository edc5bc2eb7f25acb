//! Settings of virtual servers whose packets the node's kernel forwards.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{Mode, Protocol, ServerNames, Transport, VirtualServerSpec};
use crate::base::kind::Kind;
use crate::base::limits::{PACKET_REGION_MAX_COUNT, SOURCE_ADDRESS_MAX_COUNT};
use crate::base::message::Message;
use crate::base::resource::Reference;
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// The highest configurable packet rate per source, in packets per second.
const PACKET_RATE_MAX: u32 = 100_000_000;

/// Settings for the kernel modes `nat`, `dr` and `tunnel`.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PacketSettings {
    /// Source NAT (SNAT) addresses that members see instead of the client's address, for mode `nat`. Put them in the
    /// virtual server's traffic group so that responses return to the node that has the connection. If empty, members
    /// see the client's address and must use an address of that traffic group as their gateway.
    #[field(omit_default, count = 0..=SOURCE_ADDRESS_MAX_COUNT)]
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
    pub source_addresses: Vec<IpAddr>,
    /// Encapsulation used to send packets to members, for mode `tunnel`.
    #[field(default = PacketSettings::DEFAULT.tunnel)]
    pub tunnel: Tunnel,
    /// UDP port on which members decapsulate packets if `tunnel` is `gue`.
    #[field(default = PacketSettings::DEFAULT.gue_port, range = 1..=u16::MAX)]
    #[schema(value_type = crate::base::schema::Port)]
    pub gue_port: u16,
    /// When to use SYN cookies, for protocol `tcp`. They protect members from SYN floods with spoofed addresses: a new
    /// client must respond before its connection is forwarded.
    #[field(default = PacketSettings::DEFAULT.syn_cookies)]
    pub syn_cookies: SynCookies,
    /// Number of half-open connections per node above which `auto` turns SYN cookies on. They are turned off again 30
    /// seconds after the flood subsides.
    #[field(default = PacketSettings::DEFAULT.half_open_max_count, range = 16..=1_000_000)]
    pub half_open_max_count: u32,
    /// Deny list: regions whose clients are blocked.
    #[field(omit_default, count = 0..=PACKET_REGION_MAX_COUNT)]
    pub deny_regions: Vec<String>,
    /// Allow list: regions whose clients are the only ones accepted. If empty, all clients outside `deny_regions` are
    /// accepted.
    #[field(omit_default, count = 0..=PACKET_REGION_MAX_COUNT)]
    pub allow_regions: Vec<String>,
    /// Allow and deny lists of TLS server names and HTTP hosts, for protocol `tcp`.
    #[field(since = OPERATIONS)]
    pub server_names: Option<Box<ServerNames>>,
    /// Pools for clients in specific regions. If networks overlap, the longest prefix wins.
    #[field(omit_default, count = 0..=PACKET_REGION_MAX_COUNT)]
    pub region_pools: Vec<RegionPool>,
    /// Maximum sustained packet rate per source, in packets per second. Excess packets are dropped. Sources are grouped
    /// by the prefix lengths in `source_limits`. If omitted, there is no limit.
    #[field(range = 1..=PACKET_RATE_MAX)]
    pub packet_rate_per_s: Option<u32>,
    /// Number of packets allowed in a burst from one source. Requires `packet_rate_per_s`, and equals it if omitted.
    #[field(range = 1..=PACKET_RATE_MAX)]
    pub packet_burst_count: Option<u32>,
}

/// The encapsulation used to send packets to members.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tunnel {
    /// IP-in-IP (RFC 2003, RFC 2473), known in Linux as `ipip` and `ip6tnl`.
    #[default]
    Ip,
    /// Generic UDP Encapsulation (GUE) variant 1, known in Linux as `fou`. It crosses networks that allow only TCP and
    /// UDP, and spreads traffic across the receive queues of the members' NICs.
    Gue,
}

/// When to use SYN cookies to verify new clients before their connections reach a member.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SynCookies {
    /// While more than `half_open_max_count` connections are half-open.
    #[default]
    Auto,
    /// For every new connection.
    Always,
    /// Never.
    Never,
}

/// A pool for the clients in a region.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionPool {
    /// Name of the region.
    pub region: String,
    /// Name of the pool that serves these clients instead of the virtual server's pool.
    pub pool: String,
}

impl PacketSettings {
    /// The default settings.
    pub const DEFAULT: Self = Self {
        source_addresses: Vec::new(),
        tunnel: Tunnel::Ip,
        gue_port: 6_080,
        syn_cookies: SynCookies::Auto,
        half_open_max_count: 4_096,
        deny_regions: Vec::new(),
        allow_regions: Vec::new(),
        server_names: None,
        region_pools: Vec::new(),
        packet_rate_per_s: None,
        packet_burst_count: None,
    };

    /// The regions and pools that the settings refer to.
    pub(super) fn references(&self) -> impl Iterator<Item = Reference> + '_ {
        let lists = [("deny_regions", &self.deny_regions), ("allow_regions", &self.allow_regions)];
        let regions = lists.into_iter().flat_map(|(field, names)| {
            names.iter().enumerate().map(move |(i, name)| {
                Reference::new(format!("/spec/packets/{field}/{i}"), Kind::Region, name)
            })
        });
        let pools = self.region_pools.iter().enumerate().flat_map(|(i, item)| {
            let place = format!("/spec/packets/region_pools/{i}");
            [
                Reference::new(format!("{place}/region"), Kind::Region, &item.region),
                Reference::new(format!("{place}/pool"), Kind::Pool, &item.pool),
            ]
        });
        regions.chain(pools)
    }
}

impl VirtualServerSpec {
    /// Reports settings that the mode does not support. Checks only the virtual server itself, not its pools.
    pub(super) fn validate_mode(&self, errors: &mut FieldErrors) {
        let mode = self.mode.as_str();
        if !self.mode.forwards_packets() {
            errors.require(self.packets.is_none(), "packets", "not_allowed", || {
                message!(
                    "virtual_server.packets_with_proxy",
                    "is only allowed in modes nat, dr and tunnel; set it to null for mode \
                     proxy"
                )
            });
            return;
        }
        let is_plain = matches!(self.protocol, Protocol::Tcp | Protocol::Udp);
        errors.require(is_plain, "mode", "not_allowed", || {
            let protocol = self.protocol.as_str();
            message!(
                "virtual_server.protocol_needs_proxy",
                "must be proxy for protocol {protocol}; mode {mode} supports only tcp \
                 and udp",
                protocol,
                mode
            )
        });
        errors.within("addresses", |errors| {
            for (i, address) in self.addresses.iter().enumerate() {
                errors.require(!address.is_unspecified(), i, "not_allowed", || {
                    message!(
                        "virtual_server.wildcard_needs_proxy",
                        "must not be a wildcard address in mode {mode}; use a specific \
                         address, such as a floating address",
                        mode
                    )
                });
            }
        });
        let has_one_port = self.ports.len() == 1 && self.port_ranges.is_empty();
        errors.require(
            !self.mode.answers_directly() || !self.translate_port || has_one_port,
            "translate_port",
            "not_allowed",
            || {
                message!(
                    "virtual_server.mode_keeps_ports",
                    "must be false with several ports in mode {mode}, which cannot \
                     translate ports; members must listen on the same ports",
                    mode
                )
            },
        );
        self.validate_streams(errors);
        let packets = self.packet_settings();
        errors.within("packets", |errors| packets.validate(errors, self));
    }

    /// Rejects settings that require the node to terminate connections.
    fn validate_streams(&self, errors: &mut FieldErrors) {
        let mode = self.mode.as_str();
        let refuse = |errors: &mut FieldErrors, is_set: bool, field: &str| {
            errors.require(!is_set, field, "not_allowed", || {
                message!(
                    "virtual_server.field_needs_proxy",
                    "is not supported in mode {mode}, which does not terminate \
                     connections; remove it, or use mode proxy",
                    mode
                )
            });
        };
        refuse(errors, self.accept_proxy_protocol.is_some(), "accept_proxy_protocol");
        refuse(errors, self.queue_priority != 0, "queue_priority");
        errors.within("source_limits", |errors| {
            refuse(
                errors,
                self.source_limits.connection_max_count.is_some(),
                "connection_max_count",
            );
        });
        errors.within("tcp", |errors| {
            refuse(errors, self.tcp.lifetime_max_ms.is_some(), "lifetime_max_ms");
        });
        errors.within("udp", |errors| {
            refuse(errors, self.udp.responses.is_some_and(|count| count > 0), "responses");
        });
    }
}

impl PacketSettings {
    fn validate(&self, errors: &mut FieldErrors, server: &VirtualServerSpec) {
        self.validate_sources(errors, server);
        let is_tunnel = server.mode == Mode::Tunnel;
        errors.require(is_tunnel || self.tunnel == Tunnel::Ip, "tunnel", "not_allowed", || {
            message!(
                "field.requires_value",
                "is only allowed when {field} is {value}",
                field = "mode",
                value = "tunnel"
            )
        });
        let is_tcp = server.protocol.transport() == Transport::Tcp;
        errors.require(
            is_tcp || self.syn_cookies != SynCookies::Always,
            "syn_cookies",
            "not_allowed",
            || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "protocol",
                    value = "tcp"
                )
            },
        );
        if let Some(names) = &self.server_names {
            errors.within("server_names", |errors| names.validate(errors));
            errors.require(is_tcp, "server_names", "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "protocol",
                    value = "tcp"
                )
            });
        }
        for (field, regions) in
            [("deny_regions", &self.deny_regions), ("allow_regions", &self.allow_regions)]
        {
            validate_regions(errors, field, regions.iter().map(String::as_str));
        }
        let regions = self.region_pools.iter().map(|item| item.region.as_str());
        validate_regions(errors, "region_pools", regions);
        errors.require(
            self.packet_rate_per_s.is_some() || self.packet_burst_count.is_none(),
            "packet_burst_count",
            "not_allowed",
            || {
                message!(
                    "field.requires_field",
                    "is only allowed when {field} is set",
                    field = "packet_rate_per_s"
                )
            },
        );
    }

    /// Validates the source addresses. If there are any, each address family of the virtual server needs one.
    fn validate_sources(&self, errors: &mut FieldErrors, server: &VirtualServerSpec) {
        let sources = &self.source_addresses;
        if sources.is_empty() {
            return;
        }
        errors.require(server.mode == Mode::Nat, "source_addresses", "not_allowed", || {
            message!(
                "virtual_server.sources_need_nat",
                "is only allowed in mode nat; in modes dr and tunnel, members see the \
                 client's address and respond directly"
            )
        });
        errors.within("source_addresses", |errors| {
            for (i, address) in sources.iter().enumerate().take(SOURCE_ADDRESS_MAX_COUNT) {
                let is_of_host =
                    !(address.is_unspecified() || address.is_multicast() || address.is_loopback());
                errors.require(is_of_host, i, "invalid_address", || {
                    message!(
                        "virtual_server.invalid_source_address",
                        "must be a unicast address that members can reach (got {address})",
                        address
                    )
                });
                validate::not_mapped(errors, i, *address);
                errors.require(!sources[..i].contains(address), i, "duplicate", || {
                    message!("field.duplicate", "is a duplicate of an earlier entry")
                });
            }
        });
        for (is_ipv4, family) in [(true, "IPv4"), (false, "IPv6")] {
            let is_of_it = |address: &IpAddr| address.is_ipv4() == is_ipv4;
            let lacks_one = server.addresses.iter().any(is_of_it) && !sources.iter().any(is_of_it);
            errors.require(!lacks_one, "source_addresses", "required", || {
                message!(
                    "virtual_server.source_family_missing",
                    "must include an {family} address, because the virtual server listens \
                     on {family}",
                    family
                )
            });
        }
    }
}

/// Checks the length of a list of regions, and rejects duplicates.
fn validate_regions<'a>(
    errors: &mut FieldErrors,
    field: &str,
    regions: impl ExactSizeIterator<Item = &'a str>,
) {
    let mut seen = BTreeSet::new();
    errors.within(field, |errors| {
        for (i, region) in regions.enumerate().take(PACKET_REGION_MAX_COUNT) {
            errors.require(seen.insert(region), i, "duplicate", || {
                message!(
                    "field.duplicate_value",
                    "is a duplicate: {value} is already listed",
                    value = Message::resource(Kind::Region, region)
                )
            });
        }
    });
}

#[cfg(test)]
mod tests;
