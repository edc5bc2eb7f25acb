//! The records of the ring buffers `EVENTS` and `FRAMES`.

use super::{Address, Flow, FlowKey};

/// Record types of the ring buffer `EVENTS`. The type is in the first 4 bytes of a record.
pub mod event {
    /// [`FlowEvent`](super::FlowEvent).
    pub const FLOW: u32 = 1;
    /// [`NeighbourEvent`](super::NeighbourEvent).
    pub const NEIGHBOUR: u32 = 4;
    /// [`SampleEvent`](super::SampleEvent).
    pub const SAMPLE: u32 = 3;
}

/// A flow that peers cannot derive from their own lookup tables, in the original (client-to-member) direction.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowEvent {
    /// [`event::FLOW`].
    pub kind: u32,
    /// The IP protocol number.
    pub protocol: u32,
    /// The flow's key.
    pub key: FlowKey,
    /// The flow's entry.
    pub flow: Flow,
}

/// A next hop whose MAC address the kernel has not resolved.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NeighbourEvent {
    /// [`event::NEIGHBOUR`].
    pub kind: u32,
    /// Index of the interface that leads to the next hop.
    pub interface: u32,
    /// The IP address of a member, a client or a gateway.
    pub address: Address,
}

/// Maximum number of bytes captured from a packet.
pub const SAMPLE_MAX_BYTES: usize = 256;

/// A captured packet, as it was received.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleEvent {
    /// [`event::SAMPLE`].
    pub kind: u32,
    /// Original length of the frame, in bytes.
    pub length: u32,
    /// Arrival time, in nanoseconds since boot.
    pub at_ns: u64,
    /// Number of valid bytes in `bytes`.
    pub copied: u32,
    /// Index into `SERVICES`.
    pub service: u32,
    /// The first bytes of the frame, starting with the Ethernet header.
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
    /// Index of the egress interface.
    pub interface: u32,
    /// The largest IP packet that may be sent, in bytes; 0 unless the frame is oversized.
    pub mtu: u32,
    /// Arrival time of the frame, in seconds since boot.
    pub at_s: u32,
    /// The length of the frame, in bytes.
    pub length: u32,
}
