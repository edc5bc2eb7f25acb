//! The short way from a member to its client.
//!
//! Invariant: that of [`shortcut`](super).

use super::head::Plain;
use super::{Found, Memo, Shortcuts, find};
use crate::checksum::Sum;
use crate::forward::{Context, ETHERNET_MTU, count_out};
use crate::layout::{Hop, Settings, flow_flags};
use crate::mac;
use crate::next_hop;
use crate::packet::marks;
use crate::progress;
use crate::translate::translate;
use crate::verdict::{Fate, Verdict};

/// Decides about a packet that may be a member's answer.
#[inline(always)]
pub(super) fn from_member<W: Shortcuts>(
    head: &mut impl Plain,
    world: &W,
    settings: &Settings,
    memo: &mut W::Memo,
) -> Option<Verdict> {
    let packet = head.packet();
    if packet.has(marks::MALFORMED) || packet.length > ETHERNET_MTU || packet.ttl <= 1 {
        return None;
    }
    if !memo.is_own_mac(mac::destination(head)) {
        return None;
    }
    let (now, shape) = memo.now();
    let Found::Flow(mut slot) = find(head, world, shape)? else { return Some(Verdict::PASS) };
    let flow = &mut slot.flow;
    if flow.flags & flow_flags::TO_CLIENT == 0 || flow.service == settings.sampled_service {
        return None;
    }
    if flow.flags & flow_flags::SPLICED != 0 {
        return Some(Verdict::of(Fate::Spliced));
    }
    if !flow.return_hop.is_plain() {
        return None;
    }
    if !progress::fast_from_member(&head.packet(), flow, now.s as u32) {
        core::hint::cold_path();
        progress::from_member(&Context::at(world, settings, *now), &head.packet(), flow);
    }
    let packet = head.packet();
    translate(head, &packet, &flow.translated_key, Sum::default());
    next_hop::write(
        head,
        &packet,
        &Hop { tags: [0; 2], ..flow.return_hop },
        0,
        packet.ether_type(),
    );
    count_out(world, flow.service, &packet);
    Some(Verdict::send(flow.return_hop.interface))
}
