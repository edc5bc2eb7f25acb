//! Splits the IP packet of a frame into fragments (RFC 791 §3.2, RFC 8200 §4.5).
//!
//! In mode `tunnel` that is the outer packet, which the member reassembles (RFC 2003 §5.1, RFC 2473 §7.2).
//!
//! Invariant: any bytes give fragments that fit the MTU, or nothing.

use std::hash::{BuildHasher, RandomState};

use ballast_l4_packet::checksum::Sum;

const IPV4_BYTES: usize = 20;
const IPV6_BYTES: usize = 40;
const DONT_FRAGMENT: u16 = 0x4000;
const MORE_FRAGMENTS: u16 = 0x2000;
const OFFSET: u16 = 0x1fff;
/// The protocol number of IPv6's fragment header, and its length.
const FRAGMENT_HEADER: u8 = 44;
const FRAGMENT_HEADER_BYTES: usize = 8;

/// Identifications for the outer packets of tunnels, which the XDP program sends without one.
pub(super) struct Ids(u32);

impl Ids {
    pub(super) fn new() -> Self {
        Self(RandomState::new().hash_one(()) as u32)
    }

    fn next(&mut self) -> u32 {
        self.0 = self.0.wrapping_add(1);
        self.0
    }
}

/// The frames that carry this frame's packet in fragments of at most `mtu` bytes.
pub(super) fn split(frame: &[u8], mtu: usize, ids: &mut Ids) -> Option<Vec<Vec<u8>>> {
    let mut at = 12;
    while matches!(number(frame, at)?, 0x8100 | 0x88a8) {
        at += 4;
    }
    let (link, packet) = frame.split_at(at + 2);
    match number(frame, at)? {
        0x0800 => split_ipv4(link, packet, mtu, ids),
        0x86dd => split_ipv6(link, packet, mtu, ids.next()),
        _ => None,
    }
}

fn split_ipv4(link: &[u8], packet: &[u8], mtu: usize, ids: &mut Ids) -> Option<Vec<Vec<u8>>> {
    let header_bytes =
        Some(usize::from(packet.first()? & 15) * 4).filter(|it| *it >= IPV4_BYTES)?;
    let packet = packet.get(..number(packet, 2)?.into())?;
    let (header, content) = packet.split_at_checked(header_bytes)?;
    let (mut header, before) = (header.to_vec(), number(header, 6)?);
    // Only an outer header of the node's own has this flag here.
    if before & DONT_FRAGMENT != 0 {
        set(&mut header, 4, ids.next() as u16);
    }
    let mut frames = Vec::new();
    for (offset, piece, is_last) in pieces(content, mtu.checked_sub(header_bytes)?)? {
        let offset = Some((before & OFFSET) + offset).filter(|offset| *offset <= OFFSET)?;
        let more = if is_last { before & MORE_FRAGMENTS } else { MORE_FRAGMENTS };
        set(&mut header, 2, (header_bytes + piece.len()) as u16);
        set(&mut header, 6, more | offset);
        set(&mut header, 10, 0);
        let sum = header.as_chunks::<4>().0.iter().fold(Sum::default(), Sum::add_bytes);
        header[10..12].copy_from_slice(&sum.checksum().to_ne_bytes());
        frames.push([link, &header, piece].concat());
        blank_uncopied_options(&mut header[IPV4_BYTES..]);
    }
    Some(frames)
}

/// The packet is a tunnel's, so it has no extension headers.
fn split_ipv6(link: &[u8], packet: &[u8], mtu: usize, id: u32) -> Option<Vec<Vec<u8>>> {
    let (header, content) = packet.split_first_chunk::<IPV6_BYTES>()?;
    let content = content.get(..number(header, 4)?.into())?;
    let pieces = pieces(content, mtu.checked_sub(IPV6_BYTES + FRAGMENT_HEADER_BYTES)?)?;
    let frames = pieces.map(|(offset, piece, is_last)| {
        let mut fixed = *header;
        set(&mut fixed, 4, (FRAGMENT_HEADER_BYTES + piece.len()) as u16);
        fixed[6] = FRAGMENT_HEADER;
        let place = (offset << 3 | u16::from(!is_last)).to_be_bytes();
        [link, &fixed, &[header[6], 0], &place, &id.to_be_bytes(), piece].concat()
    });
    Some(frames.collect())
}

/// Pieces of at most `max_bytes`, each with its offset in units of 8 bytes, and whether it is the last.
fn pieces(content: &[u8], max_bytes: usize) -> Option<impl Iterator<Item = (u16, &[u8], bool)>> {
    let bytes = Some(max_bytes & !7).filter(|bytes| *bytes > 0)?;
    let pieces = content.chunks(bytes).zip((0..).step_by(bytes));
    Some(pieces.map(|(piece, at)| ((at / 8) as u16, piece, at + piece.len() == content.len())))
}

/// Replaces the options that belong in the first fragment alone with no-operations.
fn blank_uncopied_options(mut options: &mut [u8]) {
    const NO_OPERATION: u8 = 1;
    const COPIED: u8 = 0x80;
    while let [kind @ 1..=u8::MAX, length, ..] = *options {
        let length = if kind == NO_OPERATION { 1 } else { usize::from(length).max(2) };
        let Some((option, rest)) = options.split_at_mut_checked(length) else { return };
        if kind & COPIED == 0 {
            option.fill(NO_OPERATION);
        }
        options = rest;
    }
}

fn number(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn set(header: &mut [u8], at: usize, number: u16) {
    header[at..at + 2].copy_from_slice(&number.to_be_bytes());
}

#[cfg(test)]
mod tests;
