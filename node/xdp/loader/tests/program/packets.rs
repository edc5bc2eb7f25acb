//! Builds packets byte by byte, with checksums that are computed independently of the code under test.

use std::net::{IpAddr, SocketAddr};

pub(crate) const FIN: u8 = 1;
pub(crate) const SYN: u8 = 2;
pub(crate) const RST: u8 = 4;
pub(crate) const ACK: u8 = 16;

/// A MAC address.
pub(crate) type HardwareAddress = [u8; 6];

/// What an IP packet carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Tcp {
        flags: u8,
        sequence: u32,
        acknowledgement: u32,
        window: u16,
        options: Vec<u8>,
    },
    Udp {
        has_checksum: bool,
    },
    /// Any other protocol, with its IP protocol number.
    Raw(u8),
}

/// A packet in its frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Packet {
    pub(crate) from_link: HardwareAddress,
    pub(crate) to_link: HardwareAddress,
    pub(crate) tags: Vec<[u8; 4]>,
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    pub(crate) hops: u8,
    pub(crate) class: u8,
    pub(crate) ip_options: Vec<u8>,
    /// IPv6 extension headers, each with its protocol number. The Next Header byte is filled in automatically.
    pub(crate) extensions: Vec<(u8, Vec<u8>)>,
    pub(crate) kind: Kind,
    pub(crate) content: Vec<u8>,
}

impl Packet {
    pub(crate) fn new(from: &str, to: &str, kind: Kind) -> Self {
        Self {
            from_link: [2, 0, 0, 0, 0, 1],
            to_link: [2, 0, 0, 0, 0, 2],
            tags: Vec::new(),
            from: from.parse().expect("an address with a port"),
            to: to.parse().expect("an address with a port"),
            hops: 64,
            class: 0,
            ip_options: Vec::new(),
            extensions: Vec::new(),
            kind,
            content: b"Is anybody there?".to_vec(),
        }
    }

    pub(crate) fn tcp(from: &str, to: &str, flags: u8) -> Self {
        let kind = Kind::Tcp {
            flags,
            sequence: 0x1234_5678,
            acknowledgement: if flags & ACK == 0 { 0 } else { 0x9abc_def0 },
            window: 502,
            options: Vec::new(),
        };
        let mut packet = Self::new(from, to, kind);
        if flags & (SYN | RST) != 0 {
            packet.content.clear();
        }
        packet
    }

    pub(crate) fn udp(from: &str, to: &str) -> Self {
        Self::new(from, to, Kind::Udp { has_checksum: true })
    }

    /// The frame.
    pub(crate) fn frame(&self) -> Vec<u8> {
        let mut frame = [self.to_link, self.from_link].concat();
        self.tags.iter().for_each(|tag| frame.extend(tag));
        frame.extend(if self.from.is_ipv4() { [0x08, 0x00] } else { [0x86, 0xdd] });
        frame.extend(self.ip());
        frame
    }

    /// The IP packet.
    pub(crate) fn ip(&self) -> Vec<u8> {
        let transport = self.transport();
        match (self.from.ip(), self.to.ip()) {
            (IpAddr::V4(from), IpAddr::V4(to)) => {
                let header_bytes = 20 + self.ip_options.len();
                let length = (header_bytes + transport.len()) as u16;
                let mut header = vec![0x40 | (header_bytes / 4) as u8, self.class];
                header.extend(length.to_be_bytes());
                header.extend([0, 0, 0x40, 0, self.hops, self.protocol(), 0, 0]);
                header.extend(from.octets());
                header.extend(to.octets());
                header.extend(&self.ip_options);
                let checksum = !sum(&header);
                header[10..12].copy_from_slice(&checksum.to_be_bytes());
                [header, transport].concat()
            }
            (IpAddr::V6(from), IpAddr::V6(to)) => {
                let mut extensions = Vec::new();
                let next = self.extensions.iter().skip(1).map(|(protocol, _)| *protocol);
                for ((_, extension), next) in
                    self.extensions.iter().zip(next.chain([self.protocol()]))
                {
                    extensions.push(next);
                    extensions.extend(&extension[1..]);
                }
                let first = self.extensions.first().map_or(self.protocol(), |(first, _)| *first);
                let mut header = vec![0x60 | self.class >> 4, self.class << 4, 0, 0];
                header.extend(((extensions.len() + transport.len()) as u16).to_be_bytes());
                header.extend([first, self.hops]);
                header.extend(from.octets());
                header.extend(to.octets());
                [header, extensions, transport].concat()
            }
            _ => panic!("a packet has addresses of one family"),
        }
    }

    fn protocol(&self) -> u8 {
        match self.kind {
            Kind::Tcp { .. } => 6,
            Kind::Udp { .. } => 17,
            Kind::Raw(protocol) => protocol,
        }
    }

    /// The TCP or UDP header and payload, or the raw payload.
    pub(crate) fn transport(&self) -> Vec<u8> {
        let ports = [self.from.port().to_be_bytes(), self.to.port().to_be_bytes()].concat();
        let (mut bytes, checksum_at) = match &self.kind {
            Kind::Raw(_) => return self.content.clone(),
            Kind::Tcp { flags, sequence, acknowledgement, window, options } => {
                let mut header = ports;
                header.extend(sequence.to_be_bytes());
                header.extend(acknowledgement.to_be_bytes());
                header.extend([(5 + options.len() / 4) as u8 * 16, *flags]);
                header.extend(window.to_be_bytes());
                header.extend([0; 4]);
                header.extend(options);
                (header, 16)
            }
            Kind::Udp { .. } => {
                let length = (8 + self.content.len()) as u16;
                ([&ports[..], &length.to_be_bytes(), &[0; 2]].concat(), 6)
            }
        };
        bytes.extend(&self.content);
        let checksum = !sum(&[
            pseudo(self.from.ip(), self.to.ip(), self.protocol(), bytes.len()),
            bytes.clone(),
        ]
        .concat());
        let checksum = match self.kind {
            Kind::Udp { has_checksum: false } => 0,
            Kind::Udp { .. } if checksum == 0 => 0xffff,
            _ => checksum,
        };
        bytes[checksum_at..checksum_at + 2].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }

    /// The same packet with its TTL decremented.
    pub(crate) fn after_router(mut self) -> Self {
        self.hops -= 1;
        self
    }

    pub(crate) fn between(mut self, from: &str, to: &str) -> Self {
        (self.from, self.to) = (from.parse().expect("an address"), to.parse().expect("an address"));
        self
    }

    pub(crate) fn by(mut self, from: HardwareAddress, to: HardwareAddress) -> Self {
        (self.from_link, self.to_link) = (from, to);
        self
    }
}

/// The pseudo-header of TCP, UDP and ICMPv6. Its length is even.
pub(crate) fn pseudo(from: IpAddr, to: IpAddr, protocol: u8, length: usize) -> Vec<u8> {
    let mut bytes = match (from, to) {
        (IpAddr::V4(from), IpAddr::V4(to)) => [from.octets(), to.octets()].concat(),
        (IpAddr::V6(from), IpAddr::V6(to)) => [from.octets(), to.octets()].concat(),
        _ => panic!("a packet has addresses of one family"),
    };
    bytes.extend((length as u32).to_be_bytes());
    bytes.extend([0, 0, 0, protocol]);
    bytes
}

/// The ones' complement sum of RFC 1071.
pub(crate) fn sum(bytes: &[u8]) -> u16 {
    let words =
        bytes.chunks(2).map(|pair| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0)));
    let mut sum: u32 = words.sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    sum as u16
}

/// Asserts that all checksums of an IP packet are valid, including those of IP-in-IP packets inside it.
pub(crate) fn assert_sums(ip: &[u8]) {
    let is_ipv4 = ip[0] >> 4 == 4;
    let (mut protocol, mut at, length, from, to) = if is_ipv4 {
        let header_bytes = usize::from(ip[0] & 15) * 4;
        assert_eq!(sum(&ip[..header_bytes]), 0xffff, "checksum of an IPv4 header");
        let address = |at: usize| IpAddr::from(<[u8; 4]>::try_from(&ip[at..at + 4]).expect("4"));
        let length = usize::from(u16::from_be_bytes([ip[2], ip[3]]));
        if u16::from_be_bytes([ip[6], ip[7]]) & 0x3fff != 0 {
            return;
        }
        (ip[9], header_bytes, length, address(12), address(16))
    } else {
        let address = |at: usize| IpAddr::from(<[u8; 16]>::try_from(&ip[at..at + 16]).expect("16"));
        let length = 40 + usize::from(u16::from_be_bytes([ip[4], ip[5]]));
        (ip[6], 40, length, address(8), address(24))
    };
    while !is_ipv4 && matches!(protocol, 0 | 43 | 44 | 60) {
        if protocol == 44 {
            return;
        }
        (protocol, at) = (ip[at], at + 8 + 8 * usize::from(ip[at + 1]));
    }
    assert!(length <= ip.len(), "{length} bytes are more than the frame has");
    let content = &ip[at..length];
    let whole = [pseudo(from, to, protocol, content.len()), content.to_vec()].concat();
    match protocol {
        1 => assert_eq!(sum(content), 0xffff, "checksum of ICMP"),
        4 | 41 => assert_sums(content),
        17 if content[6..8] == [0, 0] => assert!(is_ipv4, "UDP over IPv6 needs a checksum"),
        6 | 17 | 58 => assert_eq!(sum(&whole), 0xffff, "checksum of protocol {protocol}"),
        _ => {}
    }
}
