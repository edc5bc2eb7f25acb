//! What `aya` asks of types that the node writes into maps.
//!
//! Invariant: each of them is `repr(C)`, has no padding, and any bytes are a value of it.
#![allow(unsafe_code, reason = "the mark that `aya` asks for is an unsafe trait")]

use super::gate::Scan;
use super::{
    Address, Block, Client, ClientKey, Counts, Drops, Explained, Flow, FlowEvent, FlowKey,
    FragmentKey, FragmentPorts, FrameEvent, KnownHop, Link, ListenerKey, Mac, Member, MemberCounts,
    NeighbourEvent, NetworkData, Pool, Proof, RangeData, Rate, RateKey, SampleEvent, Selection,
    Service, Settings, SlotChunk, SourceAddress,
};
use crate::table::Slot;

macro_rules! pods {
    ($($name:ident)*) => {
        $(
            // SAFETY: `repr(C)` of numbers without padding, as the tests of `layout` check.
            unsafe impl aya::Pod for $name {}
        )*
    };
}

pods! {
    Client ClientKey FrameEvent Mac Scan Selection
    Address Block Counts Drops Explained Flow FlowEvent FlowKey FragmentKey FragmentPorts KnownHop Link ListenerKey Member
    MemberCounts NeighbourEvent NetworkData Pool Proof RangeData Rate RateKey SampleEvent Service Settings Slot
    SlotChunk SourceAddress
}
