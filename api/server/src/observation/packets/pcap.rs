//! Writes captured packets as a pcap file for Wireshark and tcpdump.
//!
//! Invariant: unless payloads are allowed, the file contains nothing beyond each packet's headers.

use ballast_model::packets::PacketSample;

/// The snapshot length: the maximum number of bytes captured per packet.
const SNAPSHOT_MAX_BYTES: u32 = 256;
/// The magic number for microsecond timestamps. It also indicates the file's byte order.
const MAGIC: u32 = 0xa1b2_c3d4;
/// Frames begin with an Ethernet header.
const LINK_ETHERNET: u32 = 1;

/// Builds the pcap file. Payloads are included only if `has_content` is set.
pub(super) fn file(samples: &[PacketSample], has_content: bool) -> Vec<u8> {
    let mut file = Vec::new();
    file.extend(MAGIC.to_le_bytes());
    // Version 2.4.
    file.extend(2_u16.to_le_bytes());
    file.extend(4_u16.to_le_bytes());
    // Time zone offset (UTC) and timestamp accuracy, both zero.
    file.extend([0_u8; 8]);
    file.extend(SNAPSHOT_MAX_BYTES.to_le_bytes());
    file.extend(LINK_ETHERNET.to_le_bytes());
    for sample in samples {
        let kept_bytes = if has_content { sample.bytes.len() } else { header_bytes(&sample.bytes) };
        let kept = &sample.bytes[..kept_bytes.min(sample.bytes.len())];
        let number = |number: u64| u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes();
        file.extend(number(sample.at_us / 1_000_000));
        file.extend(number(sample.at_us % 1_000_000));
        file.extend(number(kept.len() as u64));
        file.extend(sample.length_bytes.to_le_bytes());
        file.extend(kept);
    }
    file
}

/// Returns the total length of a frame's headers. Anything unrecognized counts as payload.
fn header_bytes(frame: &[u8]) -> usize {
    let number = |at: usize| Some(u16::from_be_bytes(frame.get(at..at + 2)?.try_into().ok()?));
    let mut kind_at = 12;
    // VLAN tags (IEEE 802.1Q).
    while matches!(number(kind_at), Some(0x8100 | 0x88a8)) {
        kind_at += 4;
    }
    let ip_at = kind_at + 2;
    match number(kind_at) {
        Some(0x0800) => {
            let Some(first) = frame.get(ip_at) else { return ip_at };
            let next_at = ip_at + usize::from(first & 0x0f) * 4;
            // Only the first fragment has the transport header.
            let is_first = number(ip_at + 6).is_some_and(|it| it & 0x1fff == 0);
            match frame.get(ip_at + 9).filter(|_| is_first) {
                Some(protocol) => transport_end(frame, *protocol, next_at),
                None => next_at,
            }
        }
        Some(0x86dd) => ipv6_end(frame, ip_at),
        _ => ip_at,
    }
}

/// Returns the offset at which the headers of an IPv6 packet end (RFC 8200 §4).
fn ipv6_end(frame: &[u8], ip_at: usize) -> usize {
    let (mut next, mut next_at) = (frame.get(ip_at + 6).copied(), ip_at + 40);
    while let Some(kind @ (0 | 43 | 44 | 60)) = next {
        let Some(header) = frame.get(next_at..next_at + 8) else { return next_at };
        next = Some(header[0]);
        let is_fragment = kind == 44;
        next_at += if is_fragment { 8 } else { (usize::from(header[1]) + 1) * 8 };
        // Only the first fragment has the transport header.
        if is_fragment && (header[2] != 0 || header[3] & 0xf8 != 0) {
            return next_at;
        }
    }
    next.map_or(next_at, |protocol| transport_end(frame, protocol, next_at))
}

/// Returns the end offset of the TCP, UDP or ICMP header that starts at `at`.
fn transport_end(frame: &[u8], protocol: u8, at: usize) -> usize {
    at + match protocol {
        6 => frame.get(at + 12).map_or(20, |offset| usize::from(offset >> 4) * 4),
        1 | 17 | 58 => 8,
        _ => 0,
    }
}

#[cfg(test)]
mod tests;
