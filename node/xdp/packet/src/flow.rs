//! The two directions of a NAT flow: original (client to member) and reply.
//!
//! Invariant: each direction is derived from the other, so they cannot be inconsistent.

use crate::layout::{Flow, FlowKey, flow_flags};

impl FlowKey {
    /// Tests for equality with one comparison, whereas `==` compiles to many.
    #[inline(always)]
    pub const fn is(&self, other: &Self) -> bool {
        let ports = (self.source_port ^ other.source_port)
            | (self.destination_port ^ other.destination_port);
        self.source.difference(&other.source)
            | self.destination.difference(&other.destination)
            | ports as u32
            == 0
    }

    /// Tests for equality field by field. This compiles to less code when some of the fields are constants.
    #[inline(always)]
    pub const fn equals(&self, other: &Self) -> bool {
        self.source_port == other.source_port
            && self.destination_port == other.destination_port
            && self.source.equals(&other.source)
            && self.destination.equals(&other.destination)
    }

    /// The key with source and destination swapped.
    #[inline(always)]
    #[must_use]
    pub const fn reversed(&self) -> Self {
        Self {
            source: self.destination,
            destination: self.source,
            source_port: self.destination_port,
            destination_port: self.source_port,
        }
    }
}

/// Derives the key and entry of the opposite direction of a NAT flow.
#[inline(always)]
pub const fn reverse(key: &FlowKey, flow: &Flow) -> (FlowKey, Flow) {
    let mut other = *flow;
    other.translated_key = key.reversed();
    other.flags ^= flow_flags::TO_CLIENT;
    (flow.translated_key.reversed(), other)
}

/// Scratch space for a new flow before it is inserted. It is too large for the BPF stack.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Draft {
    /// The entry for the original direction.
    pub flow: Flow,
    /// The key of the reply direction.
    pub reply_key: FlowKey,
    /// The entry for the reply direction.
    pub reply: Flow,
}
