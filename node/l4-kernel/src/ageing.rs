//! Ends flows past their time, counts those that are in flight, and syncs long-lived ones that other nodes do not know yet.
//!
//! The flows are gone through in rounds, a few thousand at once, so that no core is held for long.
//!
//! Invariant: of the two directions of a flow neither ends before the other's time is up. A new flow is not taken for
//! the one that had its key a moment ago.

use std::io;
use std::time::Duration;

use ballast_l4_packet::flow::reverse;
use ballast_l4_packet::layout::{
    Flow, FlowEvent, FlowKey, Service, event, flow_flags, flow_state, member_flags,
};
use ballast_l4_packet::packet::protocol::{TCP, UDP};

use crate::flows::HEARD_GRACE_S;
use crate::forwarding::handshakes::Census;
use crate::idle_clients::IdleClients;
use crate::image::{Image, Seen};
use crate::maps::Maps;
use crate::maps::flows::{Flows, Pass};
use crate::maps::raw::BATCH_COUNT;
use crate::network::return_hops::StaleMacs;
use crate::ownership::Ownership;
use crate::tally::Tally;

/// How long a flow is remembered of which one side has said that it ends, in s.
const CLOSING_S: u32 = 120;
/// How long one is that has ended, or whose member is being asked: packets of it may be on their way, in s.
const CLOSED_S: u32 = 10;
/// How long a half-closed connection whose end can't be seen here counts as in flight after its last packet, in s.
const FINISHING_S: u32 = 3;
/// Flows of a batch that are past their time when the rounds are too slow.
const BEHIND_COUNT: usize = BATCH_COUNT / 4;

/// The time between two rounds.
const PAUSE: Duration = Duration::from_secs(2);
/// The same with many flows. Each flow that has ended is read in every round until it is removed, and that would cost
/// more than its packets did.
const LONG_PAUSE: Duration = Duration::from_secs(5);

/// The directions of a flow, of which NAT has two.
type Directions = [Option<(FlowKey, Flow)>; 2];

/// A round through all flows.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) number: u64,
    /// Through the flows of TCP, then those of UDP.
    pass: Pass,
    /// The first virtual servers, as they were when it began.
    services: Vec<Service>,
    idle_clients: IdleClients,
    pub(crate) stale_macs: StaleMacs,
    pub(crate) seen: Seen,
    pub(crate) tally: Tally,
    pub(crate) handshakes: Census,
}

/// What a part of a round brought.
#[derive(Debug, Default)]
pub(crate) struct Step {
    /// Whether it was the last one.
    pub(crate) is_last: bool,
    /// Whether so many flows were past their time that they may come faster than they are removed.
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

    /// Looks at some more flows. `tell` gets those that are to be synced, and the ends of those that were.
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
            // Only flows that it matters to pay for the system call.
            let may_answer = || silent_s <= CLOSING_S || is_up(maps, flow);
            let has_passed = |service: &Service| silent_s > lasts_s(flow, service, may_answer);
            let newer = || maps.services.get(&flow.service).ok().flatten().unwrap_or_default();
            image.is_doomed(flow.service)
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
                        return removed.filter_map(|it| last_word(protocol, it)).for_each(&tell);
                    }
                    Ok(None) => {}
                    Err(error) => failure = Err(error),
                }
            }
            if self.stale_macs.has(&flow.back) {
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

/// The time after a round that has found so many flows in a table for `max_count`. `is_awaited`: limits go by what
/// rounds count, or somebody leaves with its last flow.
pub(crate) fn pause(flow_count: u64, max_count: u32, is_awaited: bool) -> Duration {
    // A table that is nearly full needs its slots back.
    let is_many = (BATCH_COUNT as u64..u64::from(max_count) / 4 * 3).contains(&flow_count);
    if is_many && !is_awaited { LONG_PAUSE } else { PAUSE }
}

/// Whether a flow is to be synced that the XDP program has not reported; `epoch` is that of its virtual server.
///
/// Without NAT another node can find the member by the lookup table, but only until that changes, and only if its own is the
/// same. So every TCP connection that a round finds open is synced; short ones mostly end before. UDP flows linger after a
/// single datagram, so they are synced only when the table has changed.
fn needs_sync(protocol: u8, flow: &Flow, epoch: impl Fn() -> u32) -> bool {
    let is_nat = flow.flags & flow_flags::TRANSLATED != 0;
    let has_new_table = || flow.epoch != 0 && flow.epoch != epoch();
    flow.flags & (flow_flags::TOLD | flow_flags::HEARD | flow_flags::LOCAL) == 0
        && match flow.state {
            flow_state::OPEN => protocol == TCP || is_nat || has_new_table(),
            flow_state::CLOSING => !is_nat && has_new_table(),
            _ => false,
        }
}

/// Whether a flow may still keep its member busy. The member's FIN is not seen without NAT, nor for a copy.
fn is_in_flight(flow: &Flow, now_s: u32) -> bool {
    let sees_end =
        flow.flags & (flow_flags::TRANSLATED | flow_flags::HEARD) == flow_flags::TRANSLATED;
    match flow.state {
        flow_state::CLOSED => false,
        flow_state::CLOSING => sees_end || now_s.saturating_sub(flow.seen_s) <= FINISHING_S,
        _ => true,
    }
}

/// What other nodes are told of a flow that was removed, if they know it from this one.
fn last_word(protocol: u8, (key, flow): (FlowKey, Flow)) -> Option<FlowEvent> {
    let flags = flow_flags::TOLD | flow_flags::HEARD | flow_flags::TO_CLIENT;
    (flow.flags & flags == flow_flags::TOLD).then(|| {
        let flow = Flow { state: flow_state::CLOSED, ..flow };
        FlowEvent { kind: event::FLOW, protocol: protocol.into(), key, flow }
    })
}

/// Whether the member of a flow is up.
fn is_up(maps: &Maps, flow: &Flow) -> bool {
    let member = maps.members.get(&flow.member).ok().flatten();
    member.is_some_and(|it| it.generation == flow.generation && it.flags & member_flags::IS_UP != 0)
}

/// Longest silence of a flow of that virtual server, in s. `may_answer` is asked about its member.
fn lasts_s(flow: &Flow, service: &Service, may_answer: impl Fn() -> bool) -> u32 {
    let ended = flow_flags::TRANSLATED | flow_flags::ENDED;
    let has_client_ended = flow.flags & (ended | flow_flags::TO_CLIENT) == ended;
    let lasts_s = match flow.state {
        _ if flow.flags & flow_flags::LOCAL != 0 => service.idle_s,
        flow_state::OPENING => service.unanswered_s,
        flow_state::OPEN => service.idle_s,
        // Such a client waits for its answer, however long that takes. The member's end passes here too.
        flow_state::CLOSING if has_client_ended && may_answer() => service.idle_s,
        flow_state::CLOSING => service.idle_s.min(CLOSING_S),
        _ => service.idle_s.min(CLOSED_S),
    };
    let is_heard = flow.flags & flow_flags::HEARD != 0;
    lasts_s.saturating_add(if is_heard { HEARD_GRACE_S } else { 0 })
}

/// Removes a flow that was over when it was read, with its other direction. Returns what was removed; none where the
/// flow goes on. Busy clients use a port again between the reading and this.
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
            // No flow can be removed on a condition. Where this fails, the program has entered it once more.
            Some(flow) if !is_over(&flow) => _ = flows.enter(protocol, &key, &flow, true),
            taken => *direction = taken.map(|flow| (key, flow)),
        }
    }
    Ok(Some(both))
}

/// The other direction of a flow of NAT: each notes only its own packets at once.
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
    let other = flows.get(protocol, &answer)?.filter(|other| other.becomes == expected.becomes);
    Ok(other.map(|other| (answer, other)))
}

#[cfg(test)]
mod tests;
