//! Builds raw TCP/IPv4 packets (RFC 791 §3.1, RFC 9293 §3.1).

use std::net::SocketAddrV4;

const HEADER_BYTES: usize = 20;
const PROTOCOL_TCP: u8 = 6;

/// TCP header flags.
pub mod flags {
    /// The sender has no more data.
    pub const FIN: u8 = 0x01;
    /// Opens a connection.
    pub const SYN: u8 = 0x02;
    /// The acknowledgement number is valid.
    pub const ACK: u8 = 0x10;
}

/// An IPv4 packet that carries a TCP segment.
#[derive(Clone, Copy, Debug)]
pub struct TcpPacket<'a> {
    /// The source address and port.
    pub source: SocketAddrV4,
    /// The destination address and port.
    pub target: SocketAddrV4,
    /// A combination of [`flags`]. With [`flags::SYN`], the segment advertises an MSS of 1,460 bytes.
    pub flags: u8,
    /// The sequence number.
    pub sequence: u32,
    /// The acknowledgement number.
    pub acknowledgement: u32,
    /// The payload.
    pub content: &'a [u8],
}

impl TcpPacket<'_> {
    /// Serializes the packet, starting at the IP header, with valid checksums.
    pub fn to_bytes(&self) -> Vec<u8> {
        let addresses = [self.source.ip().octets(), self.target.ip().octets()].concat();
        let mut segment = self.segment();
        let length = segment.len() as u16;
        let mut pseudo = addresses.clone();
        pseudo.extend([0, PROTOCOL_TCP]);
        pseudo.extend(length.to_be_bytes());
        let sum = checksum(&[pseudo, segment.clone()].concat());
        segment[16..18].copy_from_slice(&sum.to_be_bytes());

        let mut packet = vec![0x45, 0];
        packet.extend((HEADER_BYTES as u16 + length).to_be_bytes());
        // 0x40 is the Don't Fragment flag.
        packet.extend([0, 0, 0x40, 0, 64, PROTOCOL_TCP, 0, 0]);
        packet.extend(addresses);
        let sum = checksum(&packet);
        packet[10..12].copy_from_slice(&sum.to_be_bytes());
        packet.extend(segment);
        packet
    }

    /// The segment without its checksum.
    fn segment(&self) -> Vec<u8> {
        let options: &[u8] = if self.flags & flags::SYN == 0 { &[] } else { &[2, 4, 0x05, 0xb4] };
        let words = (HEADER_BYTES + options.len()) as u8 / 4;
        let mut segment = [self.source.port(), self.target.port()].map(u16::to_be_bytes).concat();
        segment.extend(self.sequence.to_be_bytes());
        segment.extend(self.acknowledgement.to_be_bytes());
        segment.extend([words << 4, self.flags, 0xfa, 0xf0, 0, 0, 0, 0]);
        segment.extend(options);
        segment.extend(self.content);
        segment
    }
}

/// RFC 1071.
fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.chunks(2).map(|word| {
        let lower = word.get(1).copied().unwrap_or(0);
        u32::from(u16::from_be_bytes([word[0], lower]))
    });
    let mut sum: u32 = words.sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !(sum as u16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_and_checksums_are_valid() {
        for (flags, content) in [(flags::SYN, &b""[..]), (flags::ACK, b"odd")] {
            let packet = TcpPacket {
                source: "198.18.3.4:1025".parse().unwrap(),
                target: "10.77.0.100:80".parse().unwrap(),
                flags,
                sequence: 0x1234_5678,
                acknowledgement: 0xfedc_ba98,
                content,
            };
            let bytes = packet.to_bytes();
            let (header, segment) = bytes.split_at(HEADER_BYTES);
            assert_eq!(usize::from(u16::from_be_bytes([header[2], header[3]])), bytes.len());
            assert_eq!(checksum(header), 0);
            let pseudo = [&header[12..], &[0, PROTOCOL_TCP, 0, segment.len() as u8], segment];
            assert_eq!(checksum(&pseudo.concat()), 0);
            let content_at = usize::from(segment[12] >> 4) * 4;
            assert_eq!(&segment[content_at..], content);
        }
    }
}
