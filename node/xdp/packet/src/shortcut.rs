//! The short way, for what nearly all packets are: plain TCP or UDP of a flow that goes on, or that begins without
//! obstacles.
//!
//! It is compiled once for each family and protocol, and mostly reads arrays alone. So it takes a third
//! fewer instructions than the long way, which begins with [`receive`](crate::receive) and alone says what is right.
//!
//! Invariant: a packet ends as it would on the long way, or it is left to that way before anything has changed.

use crate::bytes::half;
use crate::encap;
use crate::forward::{count_in, counted, may_be_reply};
use crate::frame::Frame;
use crate::guard;
use crate::layout::{Drop, FlowKey, ListenerKey, Mac, Service, Settings, service_flags};
use crate::mac;
use crate::packet::protocol::{TCP, UDP};
use crate::packet::{
    ETHERNET_BYTES, IPV4_BYTES, IPV6_BYTES, TCP_BYTES, UDP_BYTES, ether_type, marks,
};
use crate::table::{Bucket, Place, Shape, Slot, Ways};
use crate::verdict::Verdict;
use crate::world::{Time, World};

mod client;
mod head;
mod member;
mod start;

use client::Sent;
use head::{Head, Plain};

/// What the short way needs beside the [`World`].
pub trait Shortcuts: World {
    /// What this CPU has at hand.
    type Memo: Memo;
    /// An element of `FLOW_BUCKETS`.
    type Word: Word;

    /// What this CPU has at hand.
    fn memo(&self) -> Option<Self::MutRef<'_, Self::Memo>>;
    /// A bucket of the flow table.
    fn bucket(&self, at: u32) -> Option<&Self::Word>;
    /// A slot of the flow table.
    fn flow_slot(&self, at: u32) -> Option<Self::MutRef<'_, Slot>>;
    /// Writes a slot by as few instructions as can be: the CPU goes on only while it has room for writes that wait.
    fn fill(&self, slot: &mut Slot, new: Slot);
}

/// What a CPU remembers of earlier packets.
pub trait Memo {
    /// What [`World::listener`] says, if that is remembered.
    fn listener(&self, key: &ListenerKey, epoch: u32) -> Option<u32>;
    /// What [`World::is_own_mac`] says.
    fn is_own_mac(&mut self, mac: Mac) -> bool;
    /// What [`World::now`] says, and the shape of the flow table.
    fn now(&mut self) -> (&Time, &Shape);
}

/// A bucket that others change too.
pub trait Word {
    /// What it holds now.
    fn get(&self) -> Bucket;
    /// Replaces that; false where it is not `old` any more.
    fn exchange(&self, old: Bucket, new: Bucket) -> bool;
    /// Adds a number. That changes bits which nobody else touches, by one instruction.
    fn add(&self, number: u64);
    /// Makes a way ready that was taken for this place. Who sees that sees all that was written before.
    fn make_ready(&self, place: Place, way: Ways);
}

/// Decides about a frame that has just come. Nothing where it has to take the long way.
#[inline(always)]
pub fn shortcut<W: Shortcuts>(frame: &mut W::Frame, world: &W) -> Option<Verdict> {
    const IPV4_END: usize = ETHERNET_BYTES + IPV4_BYTES;
    const IPV6_END: usize = ETHERNET_BYTES + IPV6_BYTES;
    let start = frame.bytes::<IPV4_END>(0)?;
    let ether_type = half::<12, _>(start);
    if ether_type == ether_type::IPV4 {
        if start[ETHERNET_BYTES] != 0x45 || half::<20, _>(start) & 0x3fff_u16.to_be() != 0 {
            return None;
        }
        match start[ETHERNET_BYTES + 9] {
            TCP => decide::<W, true, TCP, { IPV4_END + TCP_BYTES }>(frame, world),
            UDP => decide::<W, true, UDP, { IPV4_END + UDP_BYTES }>(frame, world),
            _ => None,
        }
    } else if frame.barrier_var(ether_type.into()) == ether_type::IPV6.into() {
        match start[ETHERNET_BYTES + 6] {
            TCP => decide::<W, false, TCP, { IPV6_END + TCP_BYTES }>(frame, world),
            UDP => decide::<W, false, UDP, { IPV6_END + UDP_BYTES }>(frame, world),
            _ => None,
        }
    } else {
        None
    }
}

/// The virtual server that a packet came to.
#[derive(Clone, Copy)]
struct Target<'a> {
    settings: &'a Settings,
    /// Its place in `SERVICES`.
    at: u32,
    service: &'a Service,
}

#[inline(always)]
fn decide<W: Shortcuts, const IS_IPV4: bool, const PROTOCOL: u8, const BYTES: usize>(
    frame: &mut W::Frame,
    world: &W,
) -> Option<Verdict> {
    let mut head = Head::<IS_IPV4, PROTOCOL, BYTES>::of(frame)?;
    let settings = world.settings()?;
    let packet = head.packet();
    if !settings.may_serve(&packet.key.destination) {
        if !may_be_reply(settings, &packet) {
            return Some(Verdict::PASS);
        }
        return member::from_member(&mut head, world, settings, &mut *world.memo()?);
    }
    let mut memo = world.memo()?;
    let packet = head.packet();
    let at = memo.listener(&ListenerKey::of(&packet), settings.listeners_epoch)?;
    if at == 0 {
        // Members answer to addresses of full NAT, which virtual servers may have too.
        if !may_be_reply(settings, &packet) {
            return Some(Verdict::PASS);
        }
        return member::from_member(&mut head, world, settings, &mut *memo);
    }
    // The highest bit is `LISTENER_DRAINING`.
    if at.cast_signed() < 0
        || at == settings.sampled_service
        || !memo.is_own_mac(mac::destination(&head))
    {
        return None;
    }
    if head.packet().has(marks::MALFORMED) {
        return Some(counted(world, at, Err(Drop::Malformed.into())));
    }
    let service = world.service(at)?;
    if service.flags & (service_flags::ONE_WAY | service_flags::LAST_HOP | service_flags::QUIC_LB)
        != 0
    {
        return None;
    }
    if service.deny_list | service.allow_list != 0
        && !guard::is_allowed_by_block(world, service, &head.packet().key.source)?
    {
        return Some(counted(world, at, Err(Drop::Denied.into())));
    }
    match client::from_client(&mut head, world, Target { settings, at, service }, &mut *memo)? {
        Sent::Decided(verdict) => Some(verdict),
        Sent::Unwrapped { member_at, member, hop, encapsulation } => {
            let packet = head.packet();
            frame.forget_bounds_checks();
            let wrapped =
                encap::encapsulate(frame, &packet, member, &hop, encapsulation).map(|()| {
                    count_in(world, at, member_at, &packet);
                    Verdict::send(hop.interface)
                });
            Some(counted(world, at, wrapped))
        }
    }
}

/// The bucket of a key, as it was seen.
struct Spot<'a, W: Shortcuts> {
    place: Place,
    word: &'a W::Word,
    seen: Bucket,
}

impl<'a, W: Shortcuts> Spot<'a, W> {
    #[inline(always)]
    fn of(world: &'a W, shape: &Shape, protocol: u8, key: &FlowKey) -> Option<Self> {
        let place = shape.place(protocol, key);
        let word = world.bucket(place.bucket)?;
        Some(Self { place, word, seen: word.get() })
    }
}

/// What the flow table has in the place of a packet's flow.
enum Found<'a, W: Shortcuts + 'a> {
    /// Its slot.
    Flow(W::MutRef<'a, Slot>),
    /// Nothing, not even in the overflow.
    Nothing,
}

/// Looks for the flow of a packet. Nothing where the overflow would have to be asked.
#[inline(always)]
fn find<'a, W: Shortcuts>(head: &impl Plain, world: &'a W, shape: &Shape) -> Option<Found<'a, W>> {
    let packet = head.packet();
    let Spot { place, seen, .. } = Spot::of(world, shape, packet.protocol, &packet.key)?;
    let way = seen.candidate(place);
    if way.is_empty() {
        return (!seen.overflows()).then_some(Found::Nothing);
    }
    let slot = world.flow_slot(shape.slot(place.bucket, way))?;
    slot.key.equals(&head.packet().key).then_some(Found::Flow(slot))
}
