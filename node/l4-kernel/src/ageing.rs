//! Ends flows past their time, and counts those that are open.
//!
//! The flows are gone through in rounds, a few thousand at once, so that no core is held for long.
//!
//! Invariant: of the two directions of a flow neither ends before the other's time is up. A new flow is not taken for
//! the one that had its key a moment ago.

use std::io;

use ballast_l4_packet::flow::reverse;
use ballast_l4_packet::layout::{Flow, FlowEvent, FlowKey, Service, event, flow_flags, flow_state};
use ballast_l4_packet::packet::protocol::{TCP, UDP};

use crate::flows::HEARD_GRACE_S;
use crate::image::{Image, Seen};
use crate::maps::Maps;
use crate::maps::flows::{Flows, Pass};
use crate::maps::raw::BATCH_COUNT;
use crate::tally::Tally;

/// How long a flow is remembered of which one side has said that it ends, in s.
const CLOSING_S: u32 = 120;
/// How long one is that has ended, or whose member is being asked: packets of it may be on their way, in s.
const CLOSED_S: u32 = 10;
/// Flows of a batch that are past their time when the rounds are too slow.
const BEHIND_COUNT: usize = BATCH_COUNT / 4;

/// A round through all flows.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) number: u64,
    /// Through the flows of TCP, then those of UDP.
    pass: Pass,
    /// The first virtual servers, as they were when it began.
    services: Vec<Service>,
    pub(crate) seen: Seen,
    pub(crate) tally: Tally,
}

/// What a part of a round brought.
#[derive(Debug, Default)]
pub(crate) struct Step {
    /// Whether it was the last one.
    pub(crate) is_last: bool,
    /// Whether so many flows were past their time that they may come faster than they are removed.
    pub(crate) is_behind: bool,
    /// Flows that ended, and that other nodes know.
    pub(crate) ended: Vec<FlowEvent>,
}

impl Round {
    /// Begins a round.
    pub(crate) fn begin(number: u64, maps: &Maps, image: &Image) -> io::Result<Self> {
        Ok(Self {
            number,
            pass: Pass::new(TCP),
            services: maps.services.read_array(image.service_end())?,
            seen: Seen::default(),
            tally: Tally::default(),
        })
    }

    /// Looks at some more flows.
    pub(crate) fn step(&mut self, maps: &Maps, image: &Image, now_s: u32) -> io::Result<Step> {
        let protocol = self.pass.protocol;
        let (found, are_last) = self.pass.step(&maps.flows)?;
        if are_last {
            self.pass = Pass::new(UDP);
        }
        let mut step = Step { is_last: are_last && protocol == UDP, ..Step::default() };
        let mut over_count = 0;
        for (key, flow) in found {
            let is_over = |flow: &Flow| {
                image.is_doomed(flow.service)
                    || now_s.saturating_sub(flow.seen_s) > self.lasts_s(maps, flow)
            };
            let removed =
                if is_over(&flow) { end(&maps.flows, protocol, &key, is_over)? } else { None };
            let Some(removed) = removed else {
                self.count(protocol, &key, &flow, image);
                continue;
            };
            over_count += 1;
            let flags = flow_flags::TOLD | flow_flags::HEARD | flow_flags::TO_CLIENT;
            let known_elsewhere =
                removed.into_iter().filter(|(_, it)| it.flags & flags == flow_flags::TOLD);
            step.ended.extend(known_elsewhere.map(|(key, flow)| {
                let flow = Flow { state: flow_state::CLOSED, ..flow };
                FlowEvent { kind: event::FLOW, protocol: protocol.into(), key, flow }
            }));
        }
        step.is_behind = over_count >= BEHIND_COUNT;
        Ok(step)
    }

    /// Longest silence of a flow, in s.
    fn lasts_s(&self, maps: &Maps, flow: &Flow) -> u32 {
        let known = self.services.get(flow.service as usize).copied();
        let service = known.or_else(|| maps.services.get(&flow.service).ok().flatten());
        lasts_s(flow, &service.unwrap_or_default())
    }

    fn count(&mut self, protocol: u8, key: &FlowKey, flow: &Flow, image: &Image) {
        self.tally.flow_count += 1;
        self.seen.services.insert(flow.service);
        self.seen.members.insert(flow.member);
        if flow.flags & flow_flags::TO_CLIENT == 0 {
            self.tally.count(flow);
            self.seen.left_by.extend(image.left_by(protocol, key));
        }
    }
}

/// Longest silence of a flow of that virtual server, in s.
fn lasts_s(flow: &Flow, service: &Service) -> u32 {
    let lasts_s = match flow.state {
        _ if flow.flags & flow_flags::LOCAL != 0 => service.idle_s,
        flow_state::OPENING => service.unanswered_s,
        flow_state::OPEN => service.idle_s,
        flow_state::CLOSING => service.idle_s.min(CLOSING_S),
        _ => service.idle_s.min(CLOSED_S),
    };
    let is_heard = flow.flags & flow_flags::HEARD != 0;
    lasts_s.saturating_add(if is_heard { HEARD_GRACE_S } else { 0 })
}

/// Removes a flow that was over when it was read, with its other direction. Returns what was removed; none where the
/// flow goes on. Busy clients use a port again within the few ms that a batch takes.
fn end(
    flows: &Flows,
    protocol: u8,
    key: &FlowKey,
    is_over: impl Fn(&Flow) -> bool,
) -> io::Result<Option<Vec<(FlowKey, Flow)>>> {
    let Some(flow) = flows.get(protocol, key)? else { return Ok(Some(Vec::new())) };
    let other = other_direction(flows, protocol, key, &flow)?;
    let both = [Some((*key, flow)), other];
    if !both.iter().flatten().all(|(_, flow)| is_over(flow)) {
        return Ok(None);
    }
    let mut removed = Vec::new();
    for (key, _) in both.into_iter().flatten() {
        match flows.take(protocol, &key)? {
            // No flow can be removed on a condition. Where this fails, the program has entered it once more.
            Some(flow) if !is_over(&flow) => _ = flows.enter(protocol, &key, &flow, true),
            taken => removed.extend(taken.map(|flow| (key, flow))),
        }
    }
    Ok(Some(removed))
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
