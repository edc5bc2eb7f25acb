//! The records of the ring buffers `EVENTS` and `FRAMES`.

use super::{Address, Flow, FlowKey};

/// What a record of the ring buffer `EVENTS` is about: its first 4 bytes.
pub mod event {
    /// [`FlowEvent`](super::FlowEvent).
    pub const FLOW: u32 = 1;
    /// [`NeighbourEvent`](super::NeighbourEvent).
    pub const NEIGHBOUR: u32 = 4;
    /// [`SampleEvent`](super::SampleEvent).
    pub const SAMPLE: u32 = 3;
}

/// A flow that other nodes could not guess: the client's direction of it.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowEvent {
    /// [`event::FLOW`].
    pub kind: u32,
    /// The protocol's number.
    pub protocol: u32,
    /// Its key.
    pub key: FlowKey,
    /// Its value.
    pub flow: Flow,
}

/// A next hop whose hardware address the kernel does not know.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NeighbourEvent {
    /// [`event::NEIGHBOUR`].
    pub kind: u32,
    /// The device that it is behind.
    pub interface: u32,
    /// A member, a client, or a router on the way to one.
    pub address: Address,
}

/// Most bytes of a packet in a sample.
pub const SAMPLE_MAX_BYTES: usize = 256;

/// A copy of a packet as it came.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleEvent {
    /// [`event::SAMPLE`].
    pub kind: u32,
    /// Its length, in bytes.
    pub length: u32,
    /// When it came, in ns since the machine started.
    pub at_ns: u64,
    /// How many of `bytes` are of it.
    pub copied: u32,
    /// The virtual server, in `SERVICES`.
    pub service: u32,
    /// Its first bytes, from the Ethernet header on.
    pub bytes: [u8; SAMPLE_MAX_BYTES],
}

/// Values of [`FrameEvent::kind`].
pub mod frame_event {
    /// A member's first SYN-ACK of a connection that began with a SYN cookie: the node acknowledges it.
    pub const SYN_ACK: u32 = 1;
    /// A frame that is ready to be sent but exceeds the MTU: the node fragments it.
    pub const OVERSIZED: u32 = 2;
    /// A client's segment for a member that no longer serves: the node answers it with a RST.
    pub const CUT: u32 = 3;
}

/// Header of a record in the ring buffer `FRAMES`; the frame follows it. XDP sends at most one frame for each that it
/// receives, so the node sends the others.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrameEvent {
    /// One of [`frame_event`].
    pub kind: u32,
    /// The interface to send by.
    pub interface: u32,
    /// The largest IP packet that may be sent, in bytes; 0 unless the frame is oversized.
    pub mtu: u32,
    /// When the frame arrived, in s since the machine started.
    pub at_s: u32,
    /// The length of the frame, in bytes.
    pub length: u32,
}
