//! The two directions of a flow of NAT.
//!
//! Invariant: each is made from the other, so that they can't contradict each other.

use crate::layout::{Flow, FlowKey, flow_flags};

impl FlowKey {
    /// Whether both are the same: one comparison, where `==` makes many.
    #[inline(always)]
    pub const fn is(&self, other: &Self) -> bool {
        let ports = (self.source_port ^ other.source_port)
            | (self.destination_port ^ other.destination_port);
        self.source.difference(&other.source)
            | self.destination.difference(&other.destination)
            | ports as u32
            == 0
    }

    /// The same by many comparisons, which are shorter where the compiler knows some of the numbers.
    #[inline(always)]
    pub const fn equals(&self, other: &Self) -> bool {
        self.source_port == other.source_port
            && self.destination_port == other.destination_port
            && self.source.equals(&other.source)
            && self.destination.equals(&other.destination)
    }

    /// The same as the answer's packets have it.
    #[inline(always)]
    #[must_use]
    pub const fn answer(&self) -> Self {
        Self {
            source: self.destination,
            destination: self.source,
            source_port: self.destination_port,
            destination_port: self.source_port,
        }
    }
}

/// The other direction of a flow that is translated: the member's, where the client's is given, or the client's.
#[inline(always)]
pub const fn reverse(key: &FlowKey, flow: &Flow) -> (FlowKey, Flow) {
    let mut other = *flow;
    other.becomes = key.answer();
    other.flags ^= flow_flags::TO_CLIENT;
    (flow.becomes.answer(), other)
}

/// A new flow, before it is entered: too much for the kernel's stack.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Draft {
    /// The client's direction.
    pub flow: Flow,
    /// The key of the member's direction.
    pub answer: FlowKey,
    /// The member's direction.
    pub answering: Flow,
}
