//! Expires idle flows, counts those that are in flight, and syncs long-lived ones that peers do not know yet.
//!
//! An ageing round scans the flow table in batches of a few thousand flows, so that it never occupies a core for long.
//!
//! Invariant: neither direction of a flow is removed until both have expired. A new flow is never mistaken for an
//! expired one that had the same key.

use std::io;
use std::time::Duration;

use ballast_l4_packet::flow::reverse;
use ballast_l4_packet::layout::{
    Flow, FlowEvent, FlowKey, Service, event, flow_flags, flow_state, member_flags,
};
use ballast_l4_packet::packet::protocol::{TCP, UDP};

use crate::flows::PEER_GRACE_S;
use crate::forwarding::handshakes::Census;
use crate::idle_clients::IdleClients;
use crate::image::{Image, Seen};
use crate::maps::Maps;
use crate::maps::flows::{Flows, Pass};
use crate::maps::raw::BATCH_COUNT;
use crate::network::return_hops::StaleMacs;
use crate::ownership::Ownership;
use crate::tally::Tally;

/// Idle timeout of a half-closed flow, in seconds.
const CLOSING_S: u32 = 120;
/// Idle timeout of a flow that is closed or awaits the member's SYN-ACK, in seconds. Packets may still be in transit.
const CLOSED_S: u32 = 10;
/// How long a half-closed connection counts as in flight after its last packet if its end is not visible here, in
/// seconds.
const FINISHING_S: u32 = 3;
/// Number of expired flows in one batch that indicates that ageing is falling behind.
const BEHIND_COUNT: usize = BATCH_COUNT / 4;

/// The time between two rounds.
const PAUSE: Duration = Duration::from_secs(2);
/// The time between two rounds if there are many flows. Every round reads each closed flow until it is removed, which
/// would otherwise cost more than forwarding its packets did.
const LONG_PAUSE: Duration = Duration::from_secs(5);

/// The entries of a flow. A NAT flow has two, one for each direction.
type Directions = [Option<(FlowKey, Flow)>; 2];

/// One scan of the whole flow table.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) number: u64,
    /// The scan position. TCP flows come first, then UDP flows.
    pass: Pass,
    /// The used part of `SERVICES`, as it was when the round began.
    services: Vec<Service>,
    idle_clients: IdleClients,
    pub(crate) stale_macs: StaleMacs,
    pub(crate) seen: Seen,
    pub(crate) tally: Tally,
    pub(crate) handshakes: Census,
}

/// The result of one step of a round.
#[derive(Debug, Default)]
pub(crate) struct Step {
    /// Whether this step finished the round.
    pub(crate) is_last: bool,
    /// Whether so many flows had expired that they may be created faster than they are removed.
    pub(crate) is_behind: bool,
}

impl Round {
    /// Begins a round.
    pub(crate) fn begin(number: u64, maps: &Maps, image: &Image) -> io::Result<Self> {
        Ok(Self {
            number,
            pass: Pass::new(TCP),
            services: maps.services.read_array(image.service_end())?,
            idle_clients: IdleClients::new(image),
            stale_macs: StaleMacs::default(),
            seen: Seen::default(),
            tally: Tally::new(
                maps.counts(image.service_end())?,
                maps.member_counts(image.member_ranges())?,
            ),
            handshakes: Census::default(),
        })
    }

    /// Scans the next batch of flows. `tell` receives the flows to sync, and the close events of synced flows.
    pub(crate) fn step(
        &mut self,
        maps: &Maps,
        image: &Image,
        ownership: &Ownership,
        now_s: u32,
        tell: impl Fn(FlowEvent),
    ) -> io::Result<Step> {
        let protocol = self.pass.protocol;
        let Self { pass, services, seen, tally, handshakes, .. } = self;
        let is_over = |flow: &Flow| {
            let silent_s = now_s.saturating_sub(flow.seen_s);
            // Evaluated lazily, so that only the flows that depend on it pay for the system call.
            let may_answer = || silent_s <= CLOSING_S || is_up(maps, flow);
            let has_passed =
                |service: &Service| silent_s > idle_timeout_s(flow, service, may_answer);
            let newer = || maps.services.get(&flow.service).ok().flatten().unwrap_or_default();
            image.is_deleted(flow.service)
                || services
                    .get(flow.service as usize)
                    .map_or_else(|| has_passed(&newer()), has_passed)
        };
        let (mut over_count, mut failure) = (0, Ok(()));
        let are_last = pass.step(&maps.flows, |key, flow| {
            if is_over(flow) {
                match end(&maps.flows, protocol, key, is_over) {
                    Ok(Some(removed)) => {
                        over_count += 1;
                        let tcp = removed.iter().flatten().filter(|_| protocol == TCP);
                        tcp.for_each(|(_, flow)| handshakes.count_removed(flow));
                        let removed = removed.into_iter().flatten();
                        return removed.filter_map(|it| close_event(protocol, it)).for_each(&tell);
                    }
                    Ok(None) => {}
                    Err(error) => failure = Err(error),
                }
            }
            if self.stale_macs.has(&flow.return_hop) {
                maps.flows.forget_return_hop(protocol, key);
            }
            tally.flow_count += 1;
            seen.services.insert(flow.service);
            seen.members.insert(flow.member);
            if flow.flags & flow_flags::TO_CLIENT == 0 {
                self.idle_clients
                    .prompt(protocol, key, flow, || ownership.is_copy(key, flow, now_s));
                let epoch = || services.get(flow.service as usize).map_or(0, |it| it.epoch);
                if needs_sync(protocol, flow, epoch)
                    && let Some(flow) = maps.flows.mark_synced(protocol, key)
                {
                    tell(FlowEvent {
                        kind: event::FLOW,
                        protocol: protocol.into(),
                        key: *key,
                        flow,
                    });
                }
                match is_in_flight(flow, now_s) {
                    true if ownership.is_elsewhere(key, flow, now_s) => tally.count_copy(flow),
                    true => tally.count(flow),
                    false => {}
                }
                if protocol == TCP {
                    handshakes.count(key, flow, now_s);
                }
                seen.left_by.extend(image.left_by(protocol, key));
            }
        })?;
        failure?;
        if are_last {
            self.pass = Pass::new(UDP);
        }
        Ok(Step { is_last: are_last && protocol == UDP, is_behind: over_count >= BEHIND_COUNT })
    }
}

/// The pause after a round that found `flow_count` flows in a table with capacity `max_count`. `is_awaited` means that
/// connection limits depend on the counts, or that something is draining.
pub(crate) fn pause(flow_count: u64, max_count: u32, is_awaited: bool) -> Duration {
    // A table that is nearly full needs its slots back.
    let is_many = (BATCH_COUNT as u64..u64::from(max_count) / 4 * 3).contains(&flow_count);
    if is_many && !is_awaited { LONG_PAUSE } else { PAUSE }
}

/// Whether a flow that the XDP program has not reported must be synced. `epoch` is the epoch of its virtual server.
///
/// Without NAT a peer can derive the member from its lookup table, but only while that table is unchanged and identical
/// to ours. So every TCP connection that a round finds open is synced; most short ones end before that. UDP flows
/// linger after a single datagram, so they are synced only when the table has changed.
fn needs_sync(protocol: u8, flow: &Flow, epoch: impl Fn() -> u32) -> bool {
    let is_nat = flow.flags & flow_flags::TRANSLATED != 0;
    let has_new_table = || flow.epoch != 0 && flow.epoch != epoch();
    flow.flags & (flow_flags::SYNCED | flow_flags::FROM_PEER | flow_flags::LOCAL) == 0
        && match flow.state {
            flow_state::OPEN => protocol == TCP || is_nat || has_new_table(),
            flow_state::CLOSING => !is_nat && has_new_table(),
            _ => false,
        }
}

/// Whether a flow may still keep its member busy. The member's FIN is not seen without NAT, nor for a copy.
fn is_in_flight(flow: &Flow, now_s: u32) -> bool {
    let sees_end =
        flow.flags & (flow_flags::TRANSLATED | flow_flags::FROM_PEER) == flow_flags::TRANSLATED;
    match flow.state {
        flow_state::CLOSED => false,
        flow_state::CLOSING => sees_end || now_s.saturating_sub(flow.seen_s) <= FINISHING_S,
        _ => true,
    }
}

/// The close event to send to peers for a removed flow, if this node had synced it.
fn close_event(protocol: u8, (key, flow): (FlowKey, Flow)) -> Option<FlowEvent> {
    let flags = flow_flags::SYNCED | flow_flags::FROM_PEER | flow_flags::TO_CLIENT;
    (flow.flags & flags == flow_flags::SYNCED).then(|| {
        let flow = Flow { state: flow_state::CLOSED, ..flow };
        FlowEvent { kind: event::FLOW, protocol: protocol.into(), key, flow }
    })
}

/// Whether the member of a flow is up.
fn is_up(maps: &Maps, flow: &Flow) -> bool {
    let member = maps.members.get(&flow.member).ok().flatten();
    member.is_some_and(|it| it.generation == flow.generation && it.flags & member_flags::IS_UP != 0)
}

/// The idle timeout of a flow, in seconds. `may_answer` returns whether its member may still respond.
fn idle_timeout_s(flow: &Flow, service: &Service, may_answer: impl Fn() -> bool) -> u32 {
    let ended = flow_flags::TRANSLATED | flow_flags::FIN_SEEN;
    let has_client_ended = flow.flags & (ended | flow_flags::TO_CLIENT) == ended;
    let idle_timeout_s = match flow.state {
        _ if flow.flags & flow_flags::LOCAL != 0 => service.idle_s,
        flow_state::OPENING => service.unanswered_s,
        flow_state::OPEN => service.idle_s,
        // After a half-close the client waits for its response, however long that takes. With NAT the member's FIN is
        // seen too.
        flow_state::CLOSING if has_client_ended && may_answer() => service.idle_s,
        flow_state::CLOSING => service.idle_s.min(CLOSING_S),
        _ => service.idle_s.min(CLOSED_S),
    };
    let is_heard = flow.flags & flow_flags::FROM_PEER != 0;
    idle_timeout_s.saturating_add(if is_heard { PEER_GRACE_S } else { 0 })
}

/// Removes both directions of a flow that had expired when it was read. Returns the removed entries, or `None` if the
/// flow is still alive. A busy client may reuse its port between the scan and this call.
fn end(
    flows: &Flows,
    protocol: u8,
    key: &FlowKey,
    is_over: impl Fn(&Flow) -> bool,
) -> io::Result<Option<Directions>> {
    let Some(flow) = flows.get(protocol, key)? else { return Ok(Some([None; 2])) };
    let other = other_direction(flows, protocol, key, &flow)?;
    let mut both = [Some((*key, flow)), other];
    if !both.iter().flatten().all(|(_, flow)| is_over(flow)) {
        return Ok(None);
    }
    for direction in &mut both {
        let Some((key, _)) = direction.take() else { continue };
        match flows.take(protocol, &key)? {
            // There is no conditional delete, so restore a live flow. If that fails, the XDP program has reinserted it.
            Some(flow) if !is_over(&flow) => _ = flows.enter(protocol, &key, &flow, true),
            taken => *direction = taken.map(|flow| (key, flow)),
        }
    }
    Ok(Some(both))
}

/// The opposite direction of a NAT flow. Each direction's timestamp is current only for its own packets.
fn other_direction(
    flows: &Flows,
    protocol: u8,
    key: &FlowKey,
    flow: &Flow,
) -> io::Result<Option<(FlowKey, Flow)>> {
    if flow.flags & flow_flags::TRANSLATED == 0 {
        return Ok(None);
    }
    let (answer, expected) = reverse(key, flow);
    let other = flows
        .get(protocol, &answer)?
        .filter(|other| other.translated_key == expected.translated_key);
    Ok(other.map(|other| (answer, other)))
}

#[cfg(test)]
mod tests;
