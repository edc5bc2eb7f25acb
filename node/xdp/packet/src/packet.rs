//! Parses the headers of a frame: their offsets, the addresses and the ports.
//!
//! Invariant: a packet that cannot be parsed completely belongs to no virtual server, and is passed to the network
//! stack.

use crate::bytes::{half, word};
use crate::frame::Frame;
use crate::layout::{Address, FlowKey};

/// IP protocol numbers.
pub mod protocol {
    /// ICMP for IPv4.
    pub const ICMP: u8 = 1;
    /// IPv4 in IP.
    pub const IPV4: u8 = 4;
    /// TCP.
    pub const TCP: u8 = 6;
    /// UDP.
    pub const UDP: u8 = 17;
    /// IPv6 in IP.
    pub const IPV6: u8 = 41;
    /// The IPv6 Fragment header.
    pub(crate) const FRAGMENT: u8 = 44;
    /// ICMP for IPv6.
    pub const ICMPV6: u8 = 58;
}

/// TCP flags.
pub mod tcp_flags {
    /// No more data from the sender.
    pub const FIN: u8 = 1;
    /// Synchronize sequence numbers.
    pub const SYN: u8 = 2;
    /// Reset the connection.
    pub const RST: u8 = 4;
    /// The acknowledgment number is valid.
    pub const ACK: u8 = 16;
    /// ECN-Echo. In a SYN, it requests ECN together with CWR (RFC 3168 §6.1.1).
    pub const ECE: u8 = 64;
    /// Congestion Window Reduced. In a SYN, it requests ECN together with ECE.
    pub const CWR: u8 = 128;
}

/// The flags of which only some combinations are valid.
const CONTROL_FLAGS: u8 = tcp_flags::FIN | tcp_flags::SYN | tcp_flags::RST | tcp_flags::ACK;
/// Bitmap of the valid combinations: bit N is set if the combination with value N is valid.
const VALID_FLAG_COMBINATIONS: u32 = 1 << tcp_flags::SYN
    | 1 << (tcp_flags::SYN | tcp_flags::ACK)
    | 1 << tcp_flags::ACK
    | 1 << (tcp_flags::FIN | tcp_flags::ACK)
    | 1 << tcp_flags::RST
    | 1 << (tcp_flags::RST | tcp_flags::ACK);

/// EtherTypes, in network byte order.
pub(crate) mod ether_type {
    pub(crate) const IPV4: u16 = 0x0800_u16.to_be();
    pub(crate) const IPV6: u16 = 0x86dd_u16.to_be();
    pub(crate) const VLAN: u16 = 0x8100_u16.to_be();
    pub(crate) const OUTER_VLAN: u16 = 0x88a8_u16.to_be();
}

/// Length of an Ethernet header without VLAN tags.
pub(crate) const ETHERNET_BYTES: usize = 14;
/// Length of an IPv4 header without options.
pub(crate) const IPV4_BYTES: usize = 20;
/// Length of an IPv6 header.
pub(crate) const IPV6_BYTES: usize = 40;
/// Length of a UDP header.
pub(crate) const UDP_BYTES: usize = 8;
/// Length of a TCP header without options.
pub(crate) const TCP_BYTES: usize = 20;

/// Maximum number of IPv6 extension headers that are parsed. Linux sends two at most.
const EXTENSION_MAX_COUNT: usize = 4;

/// Bits of [`Packet::marks`].
pub mod marks {
    /// The packet is IPv4.
    pub const IPV4: u32 = 1;
    /// A checksum covers the whole IP payload: the packet is TCP, or UDP with a checksum and no surplus area
    /// (RFC 9868).
    pub const HAS_CHECKSUM: u32 = 1 << 1;
    /// The packet has inconsistent lengths or an illegal combination of TCP flags.
    pub const MALFORMED: u32 = 1 << 2;
    /// The packet is a first fragment, which carries the ports.
    pub const FIRST_FRAGMENT: u32 = 1 << 3;
    /// The packet is a non-first fragment.
    pub const LATER_FRAGMENT: u32 = 1 << 4;
}

/// The parsed headers of a frame. Offsets are in bytes from the start of the frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Packet {
    /// The VLAN tags, as in [`Hop::tags`](crate::layout::Hop::tags).
    pub tags: [u32; 2],
    /// Offset of the IP header.
    pub network_at: usize,
    /// Offset of the TCP, UDP or ICMP header.
    pub transport_at: usize,
    /// Total length of the IP packet, in bytes.
    pub length: usize,
    /// The addresses and ports. The ports are 0 until [`Packet::read_ports`] is called.
    pub key: FlowKey,
    /// The Identification field, if the packet is a fragment.
    pub id: u32,
    /// The IP protocol number.
    pub protocol: u8,
    /// The TCP flags.
    pub tcp_flags: u8,
    /// The TTL or hop limit, as received.
    pub ttl: u8,
    /// Bits of [`marks`]. They share one integer, because the verifier would explore each combination of separate
    /// `bool`s.
    pub marks: u32,
}

impl Packet {
    /// Parses the IPv4 header of an untagged, unfragmented packet without IP options.
    #[inline(always)]
    pub(crate) fn plain_ipv4(header: &[u8; IPV4_BYTES]) -> Self {
        let mut packet = Self {
            network_at: ETHERNET_BYTES,
            transport_at: ETHERNET_BYTES + IPV4_BYTES,
            length: u16::from_be(half::<2, _>(header)).into(),
            ttl: header[8],
            protocol: header[9],
            marks: marks::IPV4,
            ..Self::default()
        };
        packet.key.source = Address::ipv4(word::<12, _>(header));
        packet.key.destination = Address::ipv4(word::<16, _>(header));
        packet
    }

    /// Parses the IPv6 header of an untagged packet.
    #[inline(always)]
    pub(crate) fn plain_ipv6(header: &[u8; IPV6_BYTES]) -> Self {
        let mut packet = Self {
            network_at: ETHERNET_BYTES,
            transport_at: ETHERNET_BYTES + IPV6_BYTES,
            length: IPV6_BYTES + usize::from(u16::from_be(half::<4, _>(header))),
            protocol: header[6],
            ttl: header[7],
            ..Self::default()
        };
        packet.set_ipv6_addresses(header);
        packet
    }

    /// Parses the Ethernet and IP headers into a default-initialized packet.
    #[inline(always)]
    pub fn read(&mut self, frame: &mut impl Frame) -> Option<()> {
        let link = frame.bytes::<ETHERNET_BYTES>(0)?;
        let mut ether_type = half::<12, _>(link);
        self.network_at = ETHERNET_BYTES;
        for index in 0..2 {
            if ether_type != ether_type::VLAN && ether_type != ether_type::OUTER_VLAN {
                break;
            }
            let tag = frame.bytes::<6>(ETHERNET_BYTES - 2 + 4 * index)?;
            self.tags[index] = word::<0, _>(tag);
            ether_type = half::<4, _>(tag);
            self.network_at += 4;
        }
        match ether_type {
            ether_type::IPV4 => self.read_ipv4(frame)?,
            ether_type::IPV6 => self.read_ipv6(frame)?,
            _ => return None,
        }
        self.hide_from_verifier(frame);
        Some(())
    }

    /// Parses the IPv4 header at `network_at`.
    #[inline(always)]
    pub(crate) fn read_ipv4(&mut self, frame: &impl Frame) -> Option<()> {
        let header = frame.bytes::<IPV4_BYTES>(self.network_at)?;
        let header_bytes = usize::from(header[0] & 15) * 4;
        if header[0] >> 4 != 4 || header_bytes < IPV4_BYTES {
            return None;
        }
        self.marks |= marks::IPV4;
        self.transport_at = self.network_at + header_bytes;
        self.length = usize::from(u16::from_be(half::<2, _>(header)));
        self.ttl = header[8];
        self.protocol = header[9];
        self.key.source = Address::ipv4(word::<12, _>(header));
        self.key.destination = Address::ipv4(word::<16, _>(header));
        let fragment = u16::from_be(half::<6, _>(header)) & 0x3fff;
        if fragment != 0 {
            self.id = u32::from(half::<4, _>(header));
            self.marks |= fragment_mark(fragment & 0x1fff);
        }
        Some(())
    }

    /// Parses the IPv6 header at `network_at`, and its extension headers.
    #[inline(always)]
    pub(crate) fn read_ipv6(&mut self, frame: &impl Frame) -> Option<()> {
        let header = frame.bytes::<IPV6_BYTES>(self.network_at)?;
        if header[0] >> 4 != 6 {
            return None;
        }
        self.length = IPV6_BYTES + usize::from(u16::from_be(half::<4, _>(header)));
        self.protocol = header[6];
        self.ttl = header[7];
        self.set_ipv6_addresses(header);
        self.transport_at = self.network_at + IPV6_BYTES;
        if is_extension(self.protocol) { self.skip_extensions(frame) } else { Some(()) }
    }

    /// Reads the addresses from an IPv6 header.
    #[inline(always)]
    fn set_ipv6_addresses(&mut self, header: &[u8; IPV6_BYTES]) {
        self.key.source = Address([
            word::<8, _>(header),
            word::<12, _>(header),
            word::<16, _>(header),
            word::<20, _>(header),
        ]);
        self.key.destination = Address([
            word::<24, _>(header),
            word::<28, _>(header),
            word::<32, _>(header),
            word::<36, _>(header),
        ]);
    }

    /// Skips the extension headers up to the upper-layer header (RFC 8200 §4).
    #[inline(always)]
    fn skip_extensions(&mut self, frame: &impl Frame) -> Option<()> {
        for _ in 0..EXTENSION_MAX_COUNT {
            let extension = frame.bytes::<8>(self.transport_at)?;
            if self.protocol == protocol::FRAGMENT {
                let fragment = u16::from_be(half::<2, _>(extension)) & 0xfff9;
                // An atomic fragment is treated as a whole packet (RFC 6946).
                if fragment != 0 {
                    self.id = word::<4, _>(extension);
                    self.marks |= fragment_mark(fragment & 0xfff8);
                }
                self.transport_at += 8;
            } else {
                self.transport_at += 8 + 8 * usize::from(extension[1]);
            }
            self.protocol = extension[0];
            if self.has(marks::LATER_FRAGMENT) || !is_extension(self.protocol) {
                return Some(());
            }
        }
        None
    }

    /// Parses the ports and the TCP flags. Returns `None` if the packet is neither TCP nor UDP, or is truncated.
    #[inline(always)]
    pub fn read_ports(&mut self, frame: &mut impl Frame) -> Option<()> {
        self.read_transport(frame)?;
        frame.forget_bounds_checks();
        self.marks = frame.barrier_var(self.marks);
        self.protocol = frame.barrier_var(self.protocol.into()) as u8;
        self.tcp_flags = frame.barrier_var(self.tcp_flags.into()) as u8;
        Some(())
    }

    /// Like [`Packet::read_ports`], but does not hide the results from the verifier.
    #[inline(always)]
    pub(crate) fn read_transport(&mut self, frame: &impl Frame) -> Option<()> {
        let is_sound = match self.protocol {
            protocol::TCP => {
                let header = frame.bytes::<TCP_BYTES>(self.transport_at)?;
                self.set_ports(header);
                self.tcp_flags = header[13];
                self.marks |= marks::HAS_CHECKSUM;
                let header_bytes = usize::from(header[12] >> 4) * 4;
                VALID_FLAG_COMBINATIONS >> (header[13] & CONTROL_FLAGS) & 1 != 0
                    && header_bytes >= TCP_BYTES
                    && self.transport_at + header_bytes <= self.network_at + self.length
            }
            protocol::UDP => {
                let header = frame.bytes::<UDP_BYTES>(self.transport_at)?;
                self.set_ports(header);
                let length = usize::from(u16::from_be(half::<4, _>(header)));
                let content = self.transport_bytes();
                if half::<6, _>(header) != 0 && length == content {
                    self.marks |= marks::HAS_CHECKSUM;
                }
                // In a first fragment, the UDP length covers the whole datagram.
                length >= UDP_BYTES && (length <= content || self.has(marks::FIRST_FRAGMENT))
            }
            _ => return None,
        };
        if !is_sound || self.network_at + self.length > frame.length() {
            self.marks |= marks::MALFORMED;
        }
        Some(())
    }

    /// Hides the parsed values from the verifier, which would otherwise explore each kind of packet separately.
    #[inline(always)]
    fn hide_from_verifier(&mut self, frame: &mut impl Frame) {
        frame.forget_bounds_checks();
        self.marks = frame.barrier_var(self.marks);
        self.protocol = frame.barrier_var(self.protocol.into()) as u8;
        self.tags = [frame.barrier_var(self.tags[0]), frame.barrier_var(self.tags[1])];
        self.network_at = frame.barrier_var(self.network_at as u32) as usize & 0x1f;
        self.transport_at = frame.barrier_var(self.transport_at as u32) as usize & 0x3fff;
        for address in [&mut self.key.source, &mut self.key.destination] {
            let [a, b, c, d] = address.0;
            address.0 = [frame.barrier_var(a), frame.barrier_var(b), frame.barrier_var(c), d];
        }
    }

    #[inline(always)]
    fn set_ports<const N: usize>(&mut self, header: &[u8; N]) {
        self.key.source_port = half::<0, _>(header);
        self.key.destination_port = half::<2, _>(header);
    }

    /// Whether any of these [`marks`] is set.
    #[inline(always)]
    pub const fn has(&self, marks: u32) -> bool {
        self.marks & marks != 0
    }

    /// The EtherType of the packet.
    #[inline(always)]
    pub(crate) const fn ether_type(&self) -> u16 {
        if self.has(marks::IPV4) { ether_type::IPV4 } else { ether_type::IPV6 }
    }

    /// Whether this is a SYN without ACK.
    #[inline(always)]
    pub const fn is_syn(&self) -> bool {
        self.tcp_flags & (tcp_flags::SYN | tcp_flags::ACK) == tcp_flags::SYN
    }

    /// Whether FIN or RST is set.
    #[inline(always)]
    pub const fn is_fin_or_rst(&self) -> bool {
        self.tcp_flags & (tcp_flags::FIN | tcp_flags::RST) != 0
    }

    /// Whether the packet is TCP.
    #[inline(always)]
    pub const fn is_tcp(&self) -> bool {
        self.protocol == protocol::TCP
    }

    /// Length of the TCP, UDP or ICMP header and its payload, in bytes.
    #[inline(always)]
    pub const fn transport_bytes(&self) -> usize {
        (self.network_at + self.length).saturating_sub(self.transport_at)
    }
}

/// The mark for a fragment with this fragment offset.
#[inline(always)]
const fn fragment_mark(at: u16) -> u32 {
    if at == 0 { marks::FIRST_FRAGMENT } else { marks::LATER_FRAGMENT }
}

/// Whether this is a Hop-by-Hop Options, Routing, Fragment or Destination Options header.
#[inline(always)]
const fn is_extension(protocol: u8) -> bool {
    matches!(protocol, 0 | 43 | protocol::FRAGMENT | 60)
}
