//! Parses TCP headers, and builds the segments that the node originates.
//!
//! Invariant: a generated segment has no payload, and its frame is exactly as long as its headers say.

use crate::bytes::{half, set_half, set_word, word};
use crate::checksum::pseudo_header;
use crate::frame::Frame;
use crate::header::{Header, header_bytes};
use crate::layout::{FlowKey, Hop};
use crate::next_hop;
use crate::options::{self, SynOptions, WRITTEN_BYTES};
use crate::packet::{Packet, TCP_BYTES, marks, protocol};

/// The fields of a TCP header, in host byte order.
pub(crate) struct TcpFields {
    pub(crate) sequence: u32,
    pub(crate) acknowledgement: u32,
    pub(crate) window: u16,
    /// Offset of the options.
    pub(crate) options_at: usize,
    /// Length of the options, in bytes.
    pub(crate) options_bytes: usize,
}

impl TcpFields {
    /// Parses all headers of a TCP segment, and fills in `packet`. Returns `None` for a fragment or a malformed packet.
    #[inline(always)]
    pub(crate) fn read(frame: &mut impl Frame, packet: &mut Packet) -> Option<Self> {
        packet.read(frame)?;
        packet.read_ports(frame)?;
        if packet.has(marks::FIRST_FRAGMENT | marks::LATER_FRAGMENT | marks::MALFORMED) {
            return None;
        }
        let header = frame.bytes::<TCP_BYTES>(packet.transport_at)?;
        Some(Self {
            sequence: u32::from_be(word::<4, _>(header)),
            acknowledgement: u32::from_be(word::<8, _>(header)),
            window: u16::from_be(half::<14, _>(header)),
            options_at: packet.transport_at + TCP_BYTES,
            options_bytes: (usize::from(header[12] >> 4) * 4).saturating_sub(TCP_BYTES),
        })
    }
}

/// A TCP segment without payload. The numeric fields are in host byte order.
pub(crate) struct Segment {
    /// The addresses and ports.
    pub(crate) key: FlowKey,
    pub(crate) sequence: u32,
    pub(crate) acknowledgement: u32,
    pub(crate) flags: u8,
    pub(crate) window: u16,
    pub(crate) options: Options,
}

/// TCP options in wire format.
#[derive(Clone, Copy)]
pub(crate) struct Options([u32; WRITTEN_BYTES / 4]);

impl Options {
    /// Encodes the options and hides the result, so that the verifier does not explore each combination of them
    /// separately.
    #[inline(always)]
    pub(crate) fn new(frame: &impl Frame, options: &SynOptions) -> Self {
        let bytes = options::write(options);
        let (words, _) = bytes.as_chunks::<4>();
        Self(core::array::from_fn(|at| frame.barrier_var(u32::from_ne_bytes(words[at]))))
    }
}

impl Segment {
    /// Replaces `packet` with this segment, addressed to `hop`.
    #[inline(always)]
    pub(crate) fn write(&self, frame: &mut impl Frame, packet: &Packet, hop: &Hop) -> Option<()> {
        let content = TCP_BYTES + WRITTEN_BYTES;
        let bytes = header_bytes(&self.key.destination) + content;
        // Resize only at the head. There is always headroom, but some drivers have no tailroom after a short frame.
        let grown = bytes as i32 - (frame.length() - packet.network_at) as i32;
        let at = next_hop::write(frame, packet, hop, grown, packet.ether_type())?;
        let header = Header {
            source: &self.key.source,
            destination: &self.key.destination,
            protocol: protocol::TCP,
            class: 0,
            flow: 0,
            content,
        };
        let at = header.write(frame, at)?;
        let Options([a, b, c, d, e]) = self.options;
        let options = frame.bytes_mut::<WRITTEN_BYTES>(at + TCP_BYTES)?;
        set_word::<0, _>(options, a);
        set_word::<4, _>(options, b);
        set_word::<8, _>(options, c);
        set_word::<12, _>(options, d);
        set_word::<16, _>(options, e);
        let (sequence, acknowledgement) = (self.sequence.to_be(), self.acknowledgement.to_be());
        let [high, low] = self.window.to_be_bytes();
        let last = u32::from_ne_bytes([(content as u8 / 4) << 4, self.flags, high, low]);
        let (source, destination) = (&self.key.source, &self.key.destination);
        let sum = pseudo_header(source, destination, protocol::TCP, content as u32)
            .add_u16(self.key.source_port)
            .add_u16(self.key.destination_port)
            .add_u32(sequence)
            .add_u32(acknowledgement)
            .add_u32(last);
        let sum = sum.add_u32(a).add_u32(b).add_u32(c).add_u32(d).add_u32(e);
        let header = frame.bytes_mut::<TCP_BYTES>(at)?;
        set_half::<0, _>(header, self.key.source_port);
        set_half::<2, _>(header, self.key.destination_port);
        set_word::<4, _>(header, sequence);
        set_word::<8, _>(header, acknowledgement);
        set_word::<12, _>(header, last);
        set_half::<16, _>(header, sum.checksum());
        set_half::<18, _>(header, 0);
        Some(())
    }
}
