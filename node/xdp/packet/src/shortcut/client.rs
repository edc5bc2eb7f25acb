//! The short way from a client to its member.
//!
//! Invariant: that of [`shortcut`](super).

use super::head::Plain;
use super::start::start;
use super::{Found, Memo, Shortcuts, Target, find};
use crate::checksum::Sum;
use crate::encap::Encapsulation;
use crate::forward::{Context, Served, count_in, counted, fits, limit, may_ack_cookie, serves};
use crate::layout::{CachedHop, Flow, Hop, Member, flow_flags, flow_state, mode, service_flags};
use crate::next_hop;
use crate::progress;
use crate::translate::{decrement_ttl, translate};
use crate::verdict::{Fate, Verdict};
use crate::world::{Time, World};

/// How far a packet has got.
pub(super) enum Sent<'a> {
    Decided(Verdict),
    /// It has to be put into another one, which takes more than its headers.
    Unwrapped {
        /// In `MEMBERS`.
        member_at: u32,
        member: &'a Member,
        hop: Hop,
        encapsulation: Encapsulation,
    },
}

/// Decides about a sound packet of a client that is let in.
#[inline(always)]
pub(super) fn from_client<'a, W: Shortcuts>(
    head: &mut impl Plain,
    world: &'a W,
    target: Target<'_>,
    memo: &mut W::Memo,
) -> Option<Sent<'a>> {
    let (now, shape) = memo.now();
    // A SYN that has a flow finds no room for another one, and takes the long way.
    let begins = head.packet().is_syn() && target.service.flags & service_flags::COOKIES == 0;
    let found = if begins { Found::Nothing } else { find(head, world, shape)? };
    let Found::Flow(mut slot) = found else { return start(head, world, target, (now, shape)) };
    let flow = &mut slot.flow;
    let member = world.member(flow.member)?;
    let packet = head.packet();
    if flow.flags & flow_flags::LOCAL != 0
        || packet.is_syn()
        || packet.ttl <= 1
        || !serves(member, &packet, flow)
        || may_ack_cookie(&packet, target.service, flow)
    {
        return None;
    }
    let has_rates = target.service.flags & service_flags::RATES != 0;
    if flow.flags & flow_flags::SPLICED != 0 {
        let goes_on = flow.state != flow_state::CONNECTING && !has_rates;
        return goes_on.then_some(Sent::Decided(Verdict::of(Fate::Spliced)));
    }
    let known = open_way(head, world, (flow.member, member), flow.mode, now)?;
    if has_rates {
        core::hint::cold_path();
        let served = Served { at: target.at, service: target.service, leaves: 0 };
        let context = Context::at(world, target.settings, *now);
        if let Err(reason) = limit(&context, &head.packet(), served, false) {
            return Some(Sent::Decided(counted(world, target.at, Err(reason.into()))));
        }
    }
    if !progress::fast_from_client(head, &head.packet(), target.service, flow, now.s as u32) {
        core::hint::cold_path();
        let context = Context::at(world, target.settings, *now);
        progress::from_client(head, &context, &head.packet(), target.service, flow);
    }
    Some(send(head, world, target, flow, (member, &known.hop)))
}

/// Sends a packet to the member of its flow, by a way that [`open_way`] has given.
#[inline(always)]
pub(super) fn send<'a>(
    head: &mut impl Plain,
    world: &impl World,
    target: Target<'_>,
    flow: &Flow,
    (member, hop): (&'a Member, &Hop),
) -> Sent<'a> {
    let packet = head.packet();
    if flow.mode == mode::NAT {
        translate(head, &packet, &flow.translated_key, Sum::default());
    } else if flow.mode == mode::DR {
        decrement_ttl(head, &packet, 1);
    } else {
        let encapsulation = Encapsulation { mode: flow.mode, port: target.service.tunnel_port };
        let hop = Hop { tags: [0; 2], ..*hop };
        return Sent::Unwrapped { member_at: flow.member, member, hop, encapsulation };
    }
    next_hop::write(head, &packet, &Hop { tags: [0; 2], ..*hop }, 0, packet.ether_type());
    count_in(world, target.at, flow.member, &head.packet());
    Sent::Decided(Verdict::send(hop.interface))
}

/// The way to a member, where that is known, has no tags, and takes the packet.
#[inline(always)]
pub(super) fn open_way<'a, W: World>(
    head: &impl Plain,
    world: &'a W,
    (at, member): (u32, &Member),
    mode: u8,
    now: &Time,
) -> Option<W::MutRef<'a, CachedHop>> {
    fits(member, &head.packet(), mode, 0).ok()?;
    let known = world.cached_hop(at)?;
    (known.until_ns > now.ns && known.hop.is_plain()).then_some(known)
}
