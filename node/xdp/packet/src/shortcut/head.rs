//! The headers of a plain packet, at places that are known when the program is compiled.
//!
//! Invariant: the frame's length is checked once. Nothing is copied out of it: eBPF has four registers that outlive a
//! look-up, and a header is read as fast as the stack.

use crate::frame::Frame;
use crate::packet::{ETHERNET_BYTES, IPV4_BYTES, IPV6_BYTES, Packet};

/// A frame without tags, options or fragments, as far as its headers go.
pub(super) trait Plain: Frame {
    /// What the headers say now. The compiler reads only what is used.
    fn packet(&self) -> Packet;
}

/// The first `BYTES` of a frame.
pub(super) struct Head<'a, const IS_IPV4: bool, const PROTOCOL: u8, const BYTES: usize> {
    bytes: &'a mut [u8; BYTES],
    interface: u32,
    /// Of the whole frame.
    length: usize,
}

impl<'a, const IS_IPV4: bool, const PROTOCOL: u8, const BYTES: usize>
    Head<'a, IS_IPV4, PROTOCOL, BYTES>
{
    #[inline(always)]
    pub(super) fn of(frame: &'a mut impl Frame) -> Option<Self> {
        let (interface, length) = (frame.interface(), frame.length());
        Some(Self { bytes: frame.bytes_mut(0)?, interface, length })
    }
}

impl<const IS_IPV4: bool, const PROTOCOL: u8, const BYTES: usize> Plain
    for Head<'_, IS_IPV4, PROTOCOL, BYTES>
{
    #[inline(always)]
    fn packet(&self) -> Packet {
        let packet = if IS_IPV4 {
            self.bytes::<IPV4_BYTES>(ETHERNET_BYTES).map(Packet::plain_ipv4)
        } else {
            self.bytes::<IPV6_BYTES>(ETHERNET_BYTES).map(Packet::plain_ipv6)
        };
        let mut packet = Packet { protocol: PROTOCOL, ..packet.unwrap_or_default() };
        // It has all of these headers.
        let _ = packet.read_transport(self);
        packet
    }
}

impl<const IS_IPV4: bool, const PROTOCOL: u8, const BYTES: usize> Frame
    for Head<'_, IS_IPV4, PROTOCOL, BYTES>
{
    #[inline(always)]
    fn interface(&self) -> u32 {
        self.interface
    }

    #[inline(always)]
    fn length(&self) -> usize {
        self.length
    }

    #[inline(always)]
    fn bytes<const N: usize>(&self, at: usize) -> Option<&[u8; N]> {
        self.bytes.get(at..)?.first_chunk()
    }

    #[inline(always)]
    fn bytes_mut<const N: usize>(&mut self, at: usize) -> Option<&mut [u8; N]> {
        self.bytes.get_mut(at..)?.first_chunk_mut()
    }

    #[inline(always)]
    fn grow_head(&mut self, _: i32) -> bool {
        false
    }

    #[inline(always)]
    fn grow_tail(&mut self, _: i32) -> bool {
        false
    }

    #[inline(always)]
    fn sum(&self, _: usize, _: usize) -> Option<u16> {
        None
    }
}
