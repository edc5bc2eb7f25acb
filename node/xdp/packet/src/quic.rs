//! Server IDs in QUIC connection IDs (QUIC-LB, draft-ietf-quic-load-balancers): two unencrypted bytes after the first.
//!
//! Invariant: only packets with a short header name a server. A client chooses the connection ID of its first packets
//! itself, and must not be able to choose its member.

/// The first byte of the connection IDs that Ballast issues: configuration 0, and 18 more bytes.
pub const OWN_FIRST_BYTE: u8 = 18;
/// In the first byte of a packet: it has a long header (RFC 8999 §5.1).
pub const LONG_HEADER: u8 = 0x80;
/// The configuration ID, in the upper 3 bits of a connection ID, that says that it has no server ID.
const UNROUTABLE: u8 = 7;

/// The server that a datagram with this beginning names; 0 if none.
#[inline(always)]
pub const fn server_id(&[header, first, high, low]: &[u8; 4]) -> u16 {
    if header & LONG_HEADER != 0 || first >> 5 == UNROUTABLE {
        return 0;
    }
    (high as u16) << 8 | low as u16
}
