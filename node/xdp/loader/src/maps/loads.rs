//! Each member's active connections, by which least connections selects.
//!
//! Invariant: the XDP program changes the same numbers, so the node only ever adds to them.

use std::io;
use std::sync::atomic::Ordering::Relaxed;

use aya::maps::Map;
use ballast_l4_packet::layout::{Flow, flow_flags, flow_state};

use super::flows::shared::SharedArray;
use super::raw::RawMap;

/// The map `LOADS`.
#[derive(Debug)]
pub(crate) struct Loads(SharedArray<u64>);

impl Loads {
    pub(super) fn new(map: Map) -> io::Result<Self> {
        SharedArray::new(RawMap::new(map)?).map(Self)
    }

    /// The active connections of a member, by its place in `MEMBERS`.
    pub(crate) fn of(&self, member: u32) -> i64 {
        self.0.word(member).load(Relaxed).cast_signed()
    }

    pub(crate) fn add(&self, member: u32, by: i64) {
        self.0.word(member).fetch_add(by.cast_unsigned(), Relaxed);
    }

    /// Accounts for a flow that the node has added (`by` 1) or removed (-1).
    pub(crate) fn count(&self, flow: &Flow, by: i64) {
        let flags = flow.flags & (flow_flags::COUNTED | flow_flags::TO_CLIENT);
        if flags == flow_flags::COUNTED && flow_state::is_active(flow.state) {
            self.add(flow.member, by);
        }
    }
}
