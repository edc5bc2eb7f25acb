//! Implements `aya::Pod` for the types that the node stores in maps.
//!
//! Invariant: each type is `repr(C)`, has no padding, and is valid for any bit pattern.
#![allow(unsafe_code, reason = "the mark that `aya` asks for is an unsafe trait")]

use super::gate::Scan;
use super::{
    Address, Block, CachedHop, Client, ClientKey, Counts, Drops, Explained, Flow, FlowEvent,
    FlowKey, FragmentKey, FragmentPorts, FrameEvent, Link, ListenerKey, Mac, Member, MemberCounts,
    NeighbourEvent, NetworkData, Pool, Proof, RangeData, Rate, RateKey, SampleEvent, Selection,
    Service, Settings, SlotChunk, SourceAddress,
};
use crate::table::Slot;

macro_rules! pods {
    ($($name:ident)*) => {
        $(
            // SAFETY: the type is `repr(C)` and consists of integers without padding, as the tests of `layout` check.
            unsafe impl aya::Pod for $name {}
        )*
    };
}

pods! {
    Client ClientKey FrameEvent Mac Scan Selection
    Address Block Counts Drops Explained Flow FlowEvent FlowKey FragmentKey FragmentPorts CachedHop Link ListenerKey Member
    MemberCounts NeighbourEvent NetworkData Pool Proof RangeData Rate RateKey SampleEvent Service Settings Slot
    SlotChunk SourceAddress
}
