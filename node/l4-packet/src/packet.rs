//! What a frame says about itself: where its headers are, and whose packet it is.
//!
//! Invariant: a packet that is not understood to the end is nobody's, and left to the kernel.

use crate::bytes::{half, word};
use crate::frame::Frame;
use crate::layout::{Address, FlowKey};

/// Protocols' numbers.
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
    /// A part of an IPv6 packet.
    pub(crate) const FRAGMENT: u8 = 44;
    /// ICMP for IPv6.
    pub const ICMPV6: u8 = 58;
}

/// Flags of TCP.
pub mod tcp_flags {
    /// The sender ends.
    pub const FIN: u8 = 1;
    /// The sender begins.
    pub const SYN: u8 = 2;
    /// There is no such connection.
    pub const RST: u8 = 4;
    /// It acknowledges something.
    pub const ACK: u8 = 16;
    /// The network is congested; in a SYN: the sender would like to hear of that (RFC 3168 §6.1.1).
    pub const ECE: u8 = 64;
    /// The sender has heard that; the same in a SYN.
    pub const CWR: u8 = 128;
}

/// Those of which only some may stand together.
const FLAGS_THAT_EXCLUDE: u8 = tcp_flags::FIN | tcp_flags::SYN | tcp_flags::RST | tcp_flags::ACK;
/// Bit by bit, whether a packet may have just these of them.
const SOUND_FLAGS: u32 = 1 << tcp_flags::SYN
    | 1 << (tcp_flags::SYN | tcp_flags::ACK)
    | 1 << tcp_flags::ACK
    | 1 << (tcp_flags::FIN | tcp_flags::ACK)
    | 1 << tcp_flags::RST
    | 1 << (tcp_flags::RST | tcp_flags::ACK);

/// Ethernet's numbers, as in packets.
pub(crate) mod ether_type {
    pub(crate) const IPV4: u16 = 0x0800_u16.to_be();
    pub(crate) const IPV6: u16 = 0x86dd_u16.to_be();
    pub(crate) const VLAN: u16 = 0x8100_u16.to_be();
    pub(crate) const OUTER_VLAN: u16 = 0x88a8_u16.to_be();
}

/// Bytes of an Ethernet header without tags.
pub(crate) const LINK_BYTES: usize = 14;
/// Bytes of an IPv4 header without options.
pub(crate) const IPV4_BYTES: usize = 20;
/// Bytes of an IPv6 header.
pub(crate) const IPV6_BYTES: usize = 40;
/// Bytes of a UDP header.
pub(crate) const UDP_BYTES: usize = 8;
/// Bytes of a TCP header without options.
pub(crate) const TCP_BYTES: usize = 20;

/// Extension headers that an IPv6 packet may have before its content; Linux sends two at most.
const EXTENSION_MAX_COUNT: usize = 4;

/// Bits of [`Packet::marks`].
pub mod marks {
    /// It is of IPv4.
    pub const IPV4: u32 = 1;
    /// A checksum counts all that follows the IP header: it is TCP, or UDP that has one and nothing behind it (RFC 9868).
    pub const IS_SUMMED: u32 = 1 << 1;
    /// Nobody sends such a thing in earnest: lengths that don't fit, flags that exclude each other.
    pub const MALFORMED: u32 = 1 << 2;
    /// It is the first fragment of a packet, which has the ports.
    pub const FIRST_PART: u32 = 1 << 3;
    /// It is a later one.
    pub const LATER_PART: u32 = 1 << 4;
}

/// The headers of a frame. Places are bytes from its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Packet {
    /// Its VLAN tags, as in [`Hop::tags`](crate::layout::Hop::tags).
    pub tags: [u32; 2],
    /// Where the IP header is.
    pub network_at: usize,
    /// Where the header of TCP, UDP or ICMP is.
    pub transport_at: usize,
    /// Bytes of the IP packet.
    pub length: usize,
    /// From whom to whom; the ports are 0 until [`Packet::read_ports`].
    pub key: FlowKey,
    /// Its identification, where it is a part.
    pub id: u32,
    /// The protocol's number.
    pub protocol: u8,
    /// Flags of TCP.
    pub tcp_flags: u8,
    /// How many routers it may still pass, and this node.
    pub hops_left: u8,
    /// Bits of [`marks`]. They are one number, as the kernel's verifier follows each of several `bool` by itself.
    pub marks: u32,
}

impl Packet {
    /// What a header of IPv4 says that follows Ethernet's at once, has no options, and is no fragment's.
    #[inline(always)]
    pub(crate) fn plain_ipv4(header: &[u8; IPV4_BYTES]) -> Self {
        let mut packet = Self {
            network_at: LINK_BYTES,
            transport_at: LINK_BYTES + IPV4_BYTES,
            length: u16::from_be(half::<2, _>(header)).into(),
            hops_left: header[8],
            protocol: header[9],
            marks: marks::IPV4,
            ..Self::default()
        };
        packet.key.source = Address::ipv4(word::<12, _>(header));
        packet.key.destination = Address::ipv4(word::<16, _>(header));
        packet
    }

    /// What a header of IPv6 says that follows Ethernet's at once.
    #[inline(always)]
    pub(crate) fn plain_ipv6(header: &[u8; IPV6_BYTES]) -> Self {
        let mut packet = Self {
            network_at: LINK_BYTES,
            transport_at: LINK_BYTES + IPV6_BYTES,
            length: IPV6_BYTES + usize::from(u16::from_be(half::<4, _>(header))),
            protocol: header[6],
            hops_left: header[7],
            ..Self::default()
        };
        packet.set_ipv6_addresses(header);
        packet
    }

    /// Reads the headers of Ethernet and IP into an empty one.
    #[inline(always)]
    pub fn read(&mut self, frame: &mut impl Frame) -> Option<()> {
        let link = frame.bytes::<LINK_BYTES>(0)?;
        let mut ether_type = half::<12, _>(link);
        self.network_at = LINK_BYTES;
        for index in 0..2 {
            if ether_type != ether_type::VLAN && ether_type != ether_type::OUTER_VLAN {
                break;
            }
            let tag = frame.bytes::<6>(LINK_BYTES - 2 + 4 * index)?;
            self.tags[index] = word::<0, _>(tag);
            ether_type = half::<4, _>(tag);
            self.network_at += 4;
        }
        match ether_type {
            ether_type::IPV4 => self.read_ipv4(frame)?,
            ether_type::IPV6 => self.read_ipv6(frame)?,
            _ => return None,
        }
        self.veil(frame);
        Some(())
    }

    /// Reads the header of IPv4 at `network_at`.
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
        self.hops_left = header[8];
        self.protocol = header[9];
        self.key.source = Address::ipv4(word::<12, _>(header));
        self.key.destination = Address::ipv4(word::<16, _>(header));
        let fragment = u16::from_be(half::<6, _>(header)) & 0x3fff;
        if fragment != 0 {
            self.id = u32::from(half::<4, _>(header));
            self.marks |= part(fragment & 0x1fff);
        }
        Some(())
    }

    /// Reads the header of IPv6 at `network_at`, and those that follow it.
    #[inline(always)]
    pub(crate) fn read_ipv6(&mut self, frame: &impl Frame) -> Option<()> {
        let header = frame.bytes::<IPV6_BYTES>(self.network_at)?;
        if header[0] >> 4 != 6 {
            return None;
        }
        self.length = IPV6_BYTES + usize::from(u16::from_be(half::<4, _>(header)));
        self.protocol = header[6];
        self.hops_left = header[7];
        self.set_ipv6_addresses(header);
        self.transport_at = self.network_at + IPV6_BYTES;
        if is_extension(self.protocol) { self.skip_extensions(frame) } else { Some(()) }
    }

    /// Reads the addresses from a header of IPv6.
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

    /// Goes on to what the packet is about (RFC 8200 §4).
    #[inline(always)]
    fn skip_extensions(&mut self, frame: &impl Frame) -> Option<()> {
        for _ in 0..EXTENSION_MAX_COUNT {
            let extension = frame.bytes::<8>(self.transport_at)?;
            if self.protocol == protocol::FRAGMENT {
                let fragment = u16::from_be(half::<2, _>(extension)) & 0xfff9;
                // One that is alone is whole (RFC 6946).
                if fragment != 0 {
                    self.id = word::<4, _>(extension);
                    self.marks |= part(fragment & 0xfff8);
                }
                self.transport_at += 8;
            } else {
                self.transport_at += 8 + 8 * usize::from(extension[1]);
            }
            self.protocol = extension[0];
            if self.has(marks::LATER_PART) || !is_extension(self.protocol) {
                return Some(());
            }
        }
        None
    }

    /// Reads the ports, and the flags of TCP. Nothing where it is another protocol, or cut off.
    #[inline(always)]
    pub fn read_ports(&mut self, frame: &mut impl Frame) -> Option<()> {
        self.read_transport(frame)?;
        frame.forget_checks();
        self.marks = frame.veiled(self.marks);
        self.protocol = frame.veiled(self.protocol.into()) as u8;
        self.tcp_flags = frame.veiled(self.tcp_flags.into()) as u8;
        Some(())
    }

    /// The same, where the verifier may know what kind of packet it is.
    #[inline(always)]
    pub(crate) fn read_transport(&mut self, frame: &impl Frame) -> Option<()> {
        let is_sound = match self.protocol {
            protocol::TCP => {
                let header = frame.bytes::<TCP_BYTES>(self.transport_at)?;
                self.set_ports(header);
                self.tcp_flags = header[13];
                self.marks |= marks::IS_SUMMED;
                let header_bytes = usize::from(header[12] >> 4) * 4;
                SOUND_FLAGS >> (header[13] & FLAGS_THAT_EXCLUDE) & 1 != 0
                    && header_bytes >= TCP_BYTES
                    && self.transport_at + header_bytes <= self.network_at + self.length
            }
            protocol::UDP => {
                let header = frame.bytes::<UDP_BYTES>(self.transport_at)?;
                self.set_ports(header);
                let length = usize::from(u16::from_be(half::<4, _>(header)));
                let content = self.transport_bytes();
                if half::<6, _>(header) != 0 && length == content {
                    self.marks |= marks::IS_SUMMED;
                }
                // The length of a packet that came in parts is that of all of them.
                length >= UDP_BYTES && (length <= content || self.has(marks::FIRST_PART))
            }
            _ => return None,
        };
        if !is_sound || self.network_at + self.length > frame.length() {
            self.marks |= marks::MALFORMED;
        }
        Some(())
    }

    /// Makes all packets look alike to the verifier, which would follow each kind by itself otherwise.
    #[inline(always)]
    fn veil(&mut self, frame: &mut impl Frame) {
        frame.forget_checks();
        self.marks = frame.veiled(self.marks);
        self.protocol = frame.veiled(self.protocol.into()) as u8;
        self.tags = [frame.veiled(self.tags[0]), frame.veiled(self.tags[1])];
        self.network_at = frame.veiled(self.network_at as u32) as usize & 0x1f;
        self.transport_at = frame.veiled(self.transport_at as u32) as usize & 0x3fff;
        for address in [&mut self.key.source, &mut self.key.destination] {
            let [a, b, c, d] = address.0;
            address.0 = [frame.veiled(a), frame.veiled(b), frame.veiled(c), d];
        }
    }

    #[inline(always)]
    fn set_ports<const N: usize>(&mut self, header: &[u8; N]) {
        self.key.source_port = half::<0, _>(header);
        self.key.destination_port = half::<2, _>(header);
    }

    /// Whether it has one of these [`marks`].
    #[inline(always)]
    pub const fn has(&self, marks: u32) -> bool {
        self.marks & marks != 0
    }

    /// What Ethernet calls it.
    #[inline(always)]
    pub(crate) const fn ether_type(&self) -> u16 {
        if self.has(marks::IPV4) { ether_type::IPV4 } else { ether_type::IPV6 }
    }

    /// Whether it begins a connection of TCP.
    #[inline(always)]
    pub const fn is_syn(&self) -> bool {
        self.tcp_flags & (tcp_flags::SYN | tcp_flags::ACK) == tcp_flags::SYN
    }

    /// Whether its sender ends or resets a connection of TCP.
    #[inline(always)]
    pub const fn is_last(&self) -> bool {
        self.tcp_flags & (tcp_flags::FIN | tcp_flags::RST) != 0
    }

    /// Whether it is of TCP.
    #[inline(always)]
    pub const fn is_tcp(&self) -> bool {
        self.protocol == protocol::TCP
    }

    /// Bytes from the header of TCP, UDP or ICMP on.
    #[inline(always)]
    pub const fn transport_bytes(&self) -> usize {
        (self.network_at + self.length).saturating_sub(self.transport_at)
    }
}

/// Which part of a packet begins at this place of it.
#[inline(always)]
const fn part(at: u16) -> u32 {
    if at == 0 { marks::FIRST_PART } else { marks::LATER_PART }
}

/// Whether another header follows: options for each hop, a route, a fragment, options for the receiver.
#[inline(always)]
const fn is_extension(protocol: u8) -> bool {
    matches!(protocol, 0 | 43 | protocol::FRAGMENT | 60)
}
