//! The result of processing a frame.
//!
//! Invariant: a frame that is passed to the network stack is unmodified.

use crate::layout::Drop;

/// The result of processing a frame. Every field is always set, because the verifier rejects uninitialized reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The action to take.
    pub fate: Fate,
    /// The egress interface for a frame that is sent or oversized, the [`Drop`] reason for one that is dropped or
    /// rejected, and the MTU for one that is too big.
    pub detail: u32,
    /// Index into `SERVICES` for a frame that is too big or oversized. An oversized one has the MTU in the upper 16
    /// bits.
    pub service: u32,
}

/// The action to take on a frame: a final one, or a tail call to a program that parses the frame again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Pass the frame unmodified to the network stack.
    Pass,
    /// Drop the frame, and count it as dropped.
    Drop,
    /// Consume the frame: it has served its purpose, and does not count as dropped.
    Take,
    /// Transmit the frame on an interface.
    Send,
    /// Tail call for fragments, and for packets that need the full parser or a checksum over their payload.
    Fragment,
    /// Tail call for ICMP errors.
    Error,
    /// Tail call for ICMP errors that may be about encapsulated packets.
    Relay,
    /// Tail call for packets that exceed the MTU, whose sender gets an ICMP error.
    TooBig,
    /// Tail call for SYNs that get a SYN cookie or a challenge.
    SynChallenge,
    /// Tail call for segments that may be the response to a SYN cookie or a challenge.
    ChallengeResponse,
    /// Tail call for connections that began with a SYN cookie.
    Spliced,
    /// Tail call for new flows with source persistence or least connections.
    Select,
    /// Tail call for packets that are rejected with a TCP reset or an ICMP error.
    Reject,
    /// Tail call for packets that are ready to be sent, but must be fragmented.
    Oversized,
    /// Tail call for frames to a virtual MAC that the node may just have taken over.
    VirtualMac,
}

impl Verdict {
    /// Passes the frame to the network stack.
    pub const PASS: Self = Self::of(Fate::Pass);
    /// Consumes the frame.
    pub const TAKEN: Self = Self::of(Fate::Take);

    /// A verdict without parameters.
    #[inline(always)]
    pub const fn of(fate: Fate) -> Self {
        Self { fate, detail: 0, service: 0 }
    }

    /// Transmits the frame on this interface.
    #[inline(always)]
    pub const fn send(interface: u32) -> Self {
        Self { fate: Fate::Send, detail: interface, service: 0 }
    }

    /// Drops the frame. Its sender may get a TCP reset or an ICMP error.
    #[inline(always)]
    pub const fn reject(reason: Drop) -> Self {
        Self { fate: Fate::Reject, detail: reason as u32, service: 0 }
    }

    /// Transmits the packet on this interface, in fragments of at most `mtu` bytes.
    #[inline(always)]
    pub const fn oversized(interface: u32, mtu: u16, service: u32) -> Self {
        Self { fate: Fate::Oversized, detail: interface, service: (mtu as u32) << 16 | service }
    }

    /// Sends the packet's sender an ICMP error that reports `mtu`.
    #[inline(always)]
    pub const fn too_big(mtu: u32, service: u32) -> Self {
        Self { fate: Fate::TooBig, detail: mtu, service }
    }
}

impl From<Drop> for Verdict {
    #[inline(always)]
    fn from(reason: Drop) -> Self {
        Self { fate: Fate::Drop, detail: reason as u32, service: 0 }
    }
}
