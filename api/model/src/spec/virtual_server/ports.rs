//! The ports and port ranges of a virtual server, and the listeners that result from them.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Mode, Protocol, Transport, VirtualServerSpec, list_without_repeats};
use crate::base::limits::{
    ADDRESS_MAX_COUNT, PORT_MAX_COUNT, PORT_RANGE_MAX_COUNT, RANGE_PORT_MAX_COUNT,
};
use crate::base::message::Message;
use crate::base::settings::Settings;
use crate::base::validate::FieldErrors;
use crate::encoding::json;
use crate::message;

/// An inclusive range of ports, written `8000-8010`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PortRange {
    first: u16,
    last: u16,
}

impl Settings for PortRange {}

impl PortRange {
    /// The ports from `first` to `last`.
    ///
    /// # Errors
    /// Fails if `last` is less than `first`, or if `first` is 0.
    pub fn new(first: u16, last: u16) -> Result<Self, String> {
        Self::checked(first, last).map_err(|error| error.text)
    }

    fn checked(first: u16, last: u16) -> Result<Self, Message> {
        if first == 0 {
            return Err(message!("field.port_range_from_zero", "must be within 1 to 65535"));
        }
        if last < first {
            return Err(message!(
                "field.port_range_reversed",
                "ends before it begins; did you mean {last}-{first}?",
                last,
                first
            ));
        }
        Ok(Self { first, last })
    }

    /// Its ports, in order.
    pub fn ports(self) -> RangeInclusive<u16> {
        self.first..=self.last
    }

    /// How many ports it has.
    pub fn port_count(self) -> usize {
        usize::from(self.last - self.first) + 1
    }

    /// Splits the range into prefixes for longest-prefix-match tables. Each is a first port and a length of up to 16
    /// bits. The range of all ports becomes a single prefix of length 0.
    pub fn prefixes(self) -> impl Iterator<Item = (u16, u8)> {
        let is_all = (self.first, self.last) == (1, u16::MAX);
        let mut next = if is_all { 0 } else { u32::from(self.first) };
        let end = u32::from(self.last) + 1;
        std::iter::from_fn(move || {
            let left = end.checked_sub(next).filter(|left| *left > 0)?;
            // The largest aligned block that starts here and ends within the range. Both casts fit in 16 bits.
            let free_bits = next.trailing_zeros().min(left.ilog2());
            let prefix = (next as u16, 16 - free_bits as u8);
            next += 1 << free_bits;
            Some(prefix)
        })
    }

    fn overlaps(self, other: Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

impl FromStr for PortRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::read(text).map_err(|error| error.text)
    }
}

impl PortRange {
    /// Like [`str::parse`], but the error has a message key.
    ///
    /// # Errors
    /// Why `text` is not valid.
    pub fn read(text: &str) -> Result<Self, Message> {
        let port = |text: &str| {
            let is_plain = text.bytes().all(|byte| byte.is_ascii_digit());
            text.parse::<u16>().ok().filter(|_| is_plain)
        };
        let ends = text.split_once('-').and_then(|(first, last)| port(first).zip(port(last)));
        let (first, last) = ends.ok_or_else(|| {
            message!(
                "field.invalid_port_range",
                "must be a port range such as \"8000-8010\" (got {text:?})",
                text
            )
        })?;
        Self::checked(first, last)
            .map_err(|why| message!("field.invalid_text", "{text:?} {cause}", text, cause = why))
    }
}

impl Serialize for PortRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for PortRange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::read(&String::deserialize(deserializer)?).map_err(json::invalid)
    }
}

/// Consecutive ports at one address, written `192.0.2.1:443` or `192.0.2.1:8000-8010`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenerSpan {
    first: SocketAddr,
    last_port: u16,
}

impl ListenerSpan {
    /// The address.
    pub fn address(self) -> IpAddr {
        self.first.ip()
    }

    /// The ports.
    pub fn ports(self) -> RangeInclusive<u16> {
        self.first.port()..=self.last_port
    }

    /// Each address and port, in order.
    pub fn listeners(self) -> impl Iterator<Item = SocketAddr> {
        let ports = self.first.port()..=self.last_port;
        ports.map(move |port| SocketAddr::new(self.first.ip(), port))
    }
}

impl fmt::Display for ListenerSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first.port() == self.last_port {
            true => write!(f, "{}", self.first),
            false => write!(f, "{}-{}", self.first, self.last_port),
        }
    }
}

impl VirtualServerSpec {
    /// The maximum total number of ports in its ranges.
    fn range_port_max_count(&self) -> usize {
        match self.mode.forwards_packets() {
            true => usize::from(u16::MAX),
            false => RANGE_PORT_MAX_COUNT,
        }
    }

    /// Whether workers open its [`sockets`](Self::sockets). In mode `nat` they do, to serve traffic that the kernel
    /// passes up, but only if the number of ports is within the limit for mode `proxy`.
    pub fn is_listened_for(&self) -> bool {
        match self.mode {
            Mode::Proxy => true,
            Mode::Nat => {
                let ranges = self.port_ranges.iter().take(PORT_RANGE_MAX_COUNT);
                ranges.map(|range| range.port_count()).sum::<usize>() <= RANGE_PORT_MAX_COUNT
            }
            Mode::Dr | Mode::Tunnel => false,
        }
    }

    /// Every port that it serves, with those of `port_ranges` last. Ports beyond the limits are omitted.
    pub fn port_numbers(&self) -> impl Iterator<Item = u16> + '_ {
        let single = self.ports.iter().copied().take(PORT_MAX_COUNT);
        let ranges = self.port_ranges.iter().take(PORT_RANGE_MAX_COUNT);
        single.chain(ranges.flat_map(|range| range.ports()).take(self.range_port_max_count()))
    }

    /// Whether it serves that port.
    pub fn has_port(&self, port: u16) -> bool {
        self.ports.contains(&port)
            || self.port_ranges.iter().any(|range| range.ports().contains(&port))
    }

    /// Every address and port that it listens on while enabled. Addresses and ports beyond the
    /// limits are omitted.
    pub fn listeners(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.addresses.iter().take(ADDRESS_MAX_COUNT).flat_map(move |address| {
            self.port_numbers().map(move |port| SocketAddr::new(*address, port))
        })
    }

    /// Every socket that it needs while enabled, if [workers open any](Self::is_listened_for).
    pub fn sockets(&self) -> impl Iterator<Item = (Transport, SocketAddr)> + '_ {
        self.transports().flat_map(|transport| self.listeners().map(move |it| (transport, it)))
    }

    /// The transports that it listens on. HTTP/3 adds UDP.
    pub fn transports(&self) -> impl Iterator<Item = Transport> + use<> {
        std::iter::once(self.protocol.transport()).chain(self.has_http3().then_some(Transport::Udp))
    }

    /// Like [`Self::sockets`], but with ranges unexpanded. Used to detect conflicts between virtual servers.
    pub fn socket_spans(&self) -> impl Iterator<Item = (Transport, ListenerSpan)> + '_ {
        self.transports().flat_map(|transport| self.listener_spans().map(move |it| (transport, it)))
    }

    /// How many [`listeners`](Self::listeners) it has.
    pub fn listener_count(&self) -> usize {
        let ranges = self.port_ranges.iter().take(PORT_RANGE_MAX_COUNT);
        let in_ranges: usize = ranges.map(|range| range.port_count()).sum();
        let port_count =
            self.ports.len().min(PORT_MAX_COUNT) + in_ranges.min(self.range_port_max_count());
        self.addresses.len().min(ADDRESS_MAX_COUNT) * port_count
    }

    /// How much it counts toward [`LISTENER_MAX_COUNT`](crate::limits::LISTENER_MAX_COUNT): its number of listeners or,
    /// if workers open none, its number of entries in the kernel's tables.
    pub fn listener_cost(&self) -> usize {
        if self.is_listened_for() {
            return self.listener_count() * self.transports().count();
        }
        let ranges = self.port_ranges.iter().take(PORT_RANGE_MAX_COUNT);
        let prefix_count: usize = ranges.map(|range| range.prefixes().count()).sum();
        let port_count = self.ports.len().min(PORT_MAX_COUNT) + prefix_count;
        self.addresses.len().min(ADDRESS_MAX_COUNT) * port_count
    }

    /// Like [`Self::listeners`], but with ranges unexpanded, for display.
    pub fn listener_spans(&self) -> impl Iterator<Item = ListenerSpan> + '_ {
        self.addresses.iter().take(ADDRESS_MAX_COUNT).flat_map(move |address| {
            let single = self.ports.iter().take(PORT_MAX_COUNT).map(|port| (*port, *port));
            let ranges = self.port_ranges.iter().take(PORT_RANGE_MAX_COUNT);
            let spans = single.chain(ranges.map(|range| (range.first, range.last)));
            spans.map(move |(first, last_port)| ListenerSpan {
                first: SocketAddr::new(*address, first),
                last_port,
            })
        })
    }

    pub(super) fn validate_ports(&self, errors: &mut FieldErrors) {
        if self.port_ranges.is_empty() || !self.ports.is_empty() {
            list_without_repeats(errors, "ports", &self.ports, PORT_MAX_COUNT);
        }
        errors.within("ports", |errors| {
            for (i, port) in self.ports.iter().enumerate() {
                errors.require(*port != 0, i, "out_of_range", || {
                    message!(
                        "field.out_of_range",
                        "must be between {min} and {max} (got {value})",
                        min = 1,
                        max = u16::MAX,
                        value = port
                    )
                });
                let ranges = self.port_ranges.iter().take(PORT_RANGE_MAX_COUNT);
                let within = ranges.copied().find(|range| range.ports().contains(port));
                if let Some(range) = within {
                    errors.push(
                        i,
                        "duplicate",
                        message!(
                            "virtual_server.port_in_range",
                            "is already included in port range {range}",
                            range
                        ),
                    );
                }
            }
        });
        let ranges = &self.port_ranges[..self.port_ranges.len().min(PORT_RANGE_MAX_COUNT)];
        let port_count: usize = ranges.iter().map(|range| range.port_count()).sum();
        let port_max_count = self.range_port_max_count();
        errors.require(port_count <= port_max_count, "port_ranges", "out_of_range", || {
            let most = message!(
                "virtual_server.too_many_ports",
                "must not cover more than {max} ports in total (got {count})",
                max = port_max_count,
                count = port_count
            );
            match self.protocol {
                Protocol::Tcp | Protocol::Udp if !self.mode.forwards_packets() => {
                    message!(
                        "virtual_server.too_many_proxied_ports",
                        "{limit}; modes nat, dr and tunnel support all ports",
                        limit = most
                    )
                }
                _ => most,
            }
        });
        errors.within("port_ranges", |errors| {
            for (i, range) in ranges.iter().enumerate() {
                if let Some(other) = ranges[..i].iter().find(|other| other.overlaps(*range)) {
                    errors.push(
                        i,
                        "duplicate",
                        message!(
                            "virtual_server.port_ranges_overlap",
                            "overlaps port range {other}",
                            other
                        ),
                    );
                }
            }
        });
        errors.require(
            self.translate_port || !self.protocol.is_http(),
            "translate_port",
            "not_allowed",
            || {
                let protocol = self.protocol.as_str();
                message!(
                    "virtual_server.http_translates_ports",
                    "must be true for protocol {protocol}, because requests share \
                     connections to the members' own ports",
                    protocol
                )
            },
        );
    }
}

#[cfg(test)]
mod tests;
