//! Passive detection of members that receive SYNs and never complete a TCP handshake.
//!
//! Monitors probe a member's own address, so they miss a wrong gateway, a missing VIP on `lo` or a strict `rp_filter`.
//! The flow table shows these mistakes: the member's flows stay half-open. So do the flows of a SYN flood or a port scan,
//! which is why a half-open flow counts only if it looks like a real client's:
//!
//! - its SYN is retransmitted, its client has answered a SYN cookie, or its client keeps returning to the same port, and
//! - the member's SYNs carry the TCP options that every operating system sends.
//!
//! A member is reported if such flows pile up and none completes, either while another member of the virtual server
//! does well, or while the whole virtual server completes nothing.
//!
//! Invariant: a member is ejected only while another member of its pool can take its clients and is not failing itself.

use std::collections::{HashMap, HashSet};

use ballast_l4_packet::layout::{Flow, FlowKey, MemberCounts, flow_flags, flow_state};
use rustc_hash::FxHashMap;

/// A handshake is stalled after this long, in s. Flow times are whole seconds, so this means more than 1 s.
const STALLED_S: u32 = 2;
/// Half-open flows that have been silent for longer are not sampled, in s.
const SAMPLED_S: u32 = 12;
/// Half-open flows that are sampled in one round: per member, and in total.
const SAMPLE_MAX_COUNT: usize = 64;
const SAMPLE_TOTAL_MAX_COUNT: usize = 65_536;
/// Stalled flows from one address to one port that make it a returning client.
const RETURNING_COUNT: usize = 3;
/// Stalled flows of real clients that are needed to report a member.
const EVIDENCE_COUNT: usize = 5;
/// How long a virtual server must complete nothing before all its members are reported, in s.
const OUTAGE_S: u32 = 8;
/// A member is no longer reported after this long without a stalled flow, in s. Longer than any ejection.
const FORGET_S: u32 = 300;
/// The first ejection, and the longest after doubling, in s.
const EJECTION_S: u32 = 15;
const EJECTION_MAX_S: u32 = 120;
/// The largest SYNs of flood and scan tools, which send at most the MSS option, in bytes.
const BARE_SYN_IPV4_BYTES: u64 = 44;
const BARE_SYN_IPV6_BYTES: u64 = 64;

/// A member of a virtual server: indexes into `SERVICES` and `MEMBERS`.
pub(crate) type Pair = (u32, u32);

/// What one round through the flow table has seen of TCP handshakes.
#[derive(Debug, Default)]
pub(crate) struct Census {
    members: FxHashMap<Pair, Counted>,
    /// The previous round's sample: when each flow had last sent a SYN.
    watched: HashMap<FlowKey, u32>,
    sample_count: usize,
}

#[derive(Debug, Default)]
struct Counted {
    /// Flows in the table that are past the handshake. A reset counts: it shows that the member was reached.
    established: u64,
    /// Those that this round has removed.
    removed: u64,
    /// Half-open flows, with the time of their last SYN.
    sample: Vec<(FlowKey, u32)>,
    /// Half-open flows whose client is known to exist.
    confirmed: Vec<(FlowKey, u32)>,
}

/// A TCP virtual server, or one address family of it.
#[derive(Debug)]
pub(crate) struct Service<'a> {
    pub(crate) index: u32,
    /// Changes with the virtual server's settings, which discards what is known.
    pub(crate) revision: u64,
    /// Packets from members to clients.
    pub(crate) packets_out: u64,
    /// Its members that are up.
    pub(crate) members: Vec<Member<'a>>,
}

/// A member that is up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member<'a> {
    pub(crate) index: u32,
    pub(crate) generation: u32,
    /// The uid of its pool.
    pub(crate) pool: &'a str,
    /// Whether it is enabled and reachable.
    pub(crate) takes_clients: bool,
    pub(crate) counts: MemberCounts,
}

/// The detector's state between rounds.
#[derive(Debug, Default)]
pub(crate) struct Handshakes {
    records: FxHashMap<Pair, Record>,
    /// By service: when a handshake last completed or a member last responded, and `packets_out` at the last round.
    activity: FxHashMap<u32, (u32, u64)>,
    watched: HashMap<FlowKey, u32>,
    /// Members that get no new clients, with the uid of their pool.
    ejected: HashMap<u32, String>,
    /// Members that get clients again between two ejections.
    on_trial: HashSet<u32>,
}

#[derive(Debug, Default)]
struct Record {
    identity: (u64, u32),
    established: u64,
    /// Handshakes that completed in the last round.
    completed: u64,
    completed_s: Option<u32>,
    /// Stalled flows of real clients in the last round.
    stalled_count: usize,
    /// Evidence counts from this time on, and these were the member's counters then.
    since_s: u32,
    counts_then: MemberCounts,
    evidence: HashSet<FlowKey>,
    first_evidence_s: u32,
    last_evidence_s: u32,
    is_failing: bool,
    ejected_until_s: Option<u32>,
    /// The length of the last ejection, in s.
    ejection_s: u32,
}

impl Census {
    /// Counts a TCP flow in the client's direction.
    pub(crate) fn count(&mut self, key: &FlowKey, flow: &Flow, now_s: u32) {
        let Some(counted) = counted(&mut self.members, flow) else { return };
        if !is_half_open(flow) {
            counted.established += 1;
            return;
        }
        let silent_s = now_s.saturating_sub(flow.seen_s);
        if silent_s > SAMPLED_S || self.sample_count >= SAMPLE_TOTAL_MAX_COUNT {
            return;
        }
        let is_confirmed = flow.state == flow_state::CONNECTING && silent_s >= STALLED_S
            || self.watched.get(key).is_some_and(|seen_s| *seen_s != flow.seen_s);
        let list = if is_confirmed { &mut counted.confirmed } else { &mut counted.sample };
        if list.len() < SAMPLE_MAX_COUNT {
            list.push((*key, flow.seen_s));
            self.sample_count += 1;
        }
    }

    /// Counts a TCP flow that this round has removed.
    pub(crate) fn count_removed(&mut self, flow: &Flow) {
        if let Some(counted) = counted(&mut self.members, flow) {
            counted.removed += u64::from(!is_half_open(flow));
        }
    }
}

impl Handshakes {
    /// An empty census for the next round.
    pub(crate) fn census(&mut self) -> Census {
        Census { watched: std::mem::take(&mut self.watched), ..Census::default() }
    }

    /// Evaluates a round. Returns the uids of the pools in which a member was ejected or readmitted.
    pub(crate) fn evaluate(
        &mut self,
        mut census: Census,
        services: &[Service<'_>],
        now_s: u32,
    ) -> HashSet<String> {
        let mut before = std::mem::take(&mut self.records);
        for service in services {
            for member in &service.members {
                let (pair, identity) =
                    ((service.index, member.index), (service.revision, member.generation));
                let counted = census.members.remove(&pair);
                let known = before.remove(&pair).filter(|record| record.identity == identity);
                if counted.is_none() && known.is_none() {
                    continue;
                }
                let counted = counted.unwrap_or_default();
                let mut record = known.unwrap_or_else(|| Record::new(identity, member, now_s));
                record.update(&counted, member, now_s);
                self.watched.extend(counted.sample);
                self.records.insert(pair, record);
            }
        }
        let activity = std::mem::take(&mut self.activity);
        for service in services {
            self.judge(service, activity.get(&service.index).copied(), now_s);
        }
        self.eject(services, now_s)
    }

    /// Whether a member of a virtual server does not complete handshakes.
    pub(crate) fn is_failing(&self, pair: Pair) -> bool {
        self.records.get(&pair).is_some_and(|record| record.is_failing)
    }

    /// Whether a member is ejected, not counting the short trials between ejections.
    pub(crate) fn is_ejected(&self, member: u32) -> bool {
        self.ejected.contains_key(&member)
    }

    /// Whether a member is ejected, or on trial until its next ejection.
    pub(crate) fn is_ejected_or_on_trial(&self, member: u32) -> bool {
        self.is_ejected(member) || self.on_trial.contains(&member)
    }

    /// The members that get no new clients.
    pub(crate) fn ejected(&self) -> impl Iterator<Item = u32> {
        self.ejected.keys().copied()
    }

    fn judge(&mut self, service: &Service<'_>, activity: Option<(u32, u64)>, now_s: u32) {
        let pairs = || service.members.iter().map(|member| (member, (service.index, member.index)));
        let records = || pairs().filter_map(|(_, pair)| self.records.get(&pair));
        let does_any_well = records().any(|record| record.completed > record.stalled_count as u64);
        let active_s = match activity {
            // In mode nat, the SYN-ACKs of members pass through the node even if no client acknowledges them.
            Some((active_s, packets_out))
                if packets_out == service.packets_out && records().all(|it| it.completed == 0) =>
            {
                active_s
            }
            _ => now_s,
        };
        self.activity.insert(service.index, (active_s, service.packets_out));
        for (member, pair) in pairs() {
            let Some(record) = self.records.get_mut(&pair) else { continue };
            let is_outage = now_s.saturating_sub(active_s.max(record.first_evidence_s)) >= OUTAGE_S;
            record.is_failing |= record.is_suspect(member) && (does_any_well || is_outage);
        }
    }

    fn eject(&mut self, services: &[Service<'_>], now_s: u32) -> HashSet<String> {
        // All virtual servers of a pool share its lookup tables: a member that works for one of them stays.
        let is_recent = |at_s: u32| now_s.saturating_sub(at_s) <= FORGET_S;
        let working = self.records.iter();
        let working =
            working.filter(|(_, it)| !it.is_failing && it.completed_s.is_some_and(is_recent));
        let working: HashSet<u32> = working.map(|((_, member), _)| *member).collect();
        let failing = self.records.iter().filter(|(_, record)| record.is_failing);
        let failing = failing.map(|((_, member), _)| *member);
        let broken: HashSet<u32> = failing.filter(|member| !working.contains(member)).collect();
        let mut ejected = HashMap::new();
        self.on_trial.clear();
        for service in services {
            // Untried members count: persistence or priorities may have kept all clients away from them.
            let others = service.members.iter().filter(|member| {
                member.takes_clients
                    && !broken.contains(&member.index)
                    && !self.is_failing((service.index, member.index))
            });
            let others: HashSet<_> = others.map(|member| member.pool).collect();
            for member in &service.members {
                let record = self.records.get_mut(&(service.index, member.index));
                let Some(record) = record.filter(|record| record.is_failing) else { continue };
                let may_eject = broken.contains(&member.index) && others.contains(member.pool);
                if record.stays_out(may_eject, member, now_s) {
                    ejected.insert(member.index, member.pool.to_owned());
                } else if may_eject && record.ejection_s > 0 {
                    self.on_trial.insert(member.index);
                }
            }
        }
        let before = std::mem::replace(&mut self.ejected, ejected);
        let added = self.ejected.iter().filter(|(index, _)| !before.contains_key(index));
        let removed = before.iter().filter(|(index, _)| !self.ejected.contains_key(index));
        added.chain(removed).map(|(_, pool)| pool.clone()).collect()
    }
}

impl Record {
    fn new(identity: (u64, u32), member: &Member<'_>, now_s: u32) -> Self {
        Self { identity, since_s: now_s, counts_then: member.counts, ..Self::default() }
    }

    fn update(&mut self, counted: &Counted, member: &Member<'_>, now_s: u32) {
        self.completed = (counted.established + counted.removed).saturating_sub(self.established);
        self.established = counted.established;
        let stalled = stalled(counted, now_s);
        self.stalled_count = stalled.len();
        let is_stale = (self.is_failing || !self.evidence.is_empty())
            && now_s.saturating_sub(self.last_evidence_s) > FORGET_S;
        if self.completed > 0 || is_stale {
            self.completed_s = (self.completed > 0).then_some(now_s);
            (self.is_failing, self.ejected_until_s, self.ejection_s) = (false, None, 0);
            return self.restart(member, now_s);
        }
        let since_s = self.since_s;
        for (key, seen_s) in stalled.into_iter().filter(|(_, seen_s)| *seen_s >= since_s) {
            if self.evidence.is_empty() {
                self.first_evidence_s = seen_s;
            }
            if self.evidence.len() < EVIDENCE_COUNT {
                self.evidence.insert(key);
            }
            self.last_evidence_s = now_s;
        }
    }

    fn restart(&mut self, member: &Member<'_>, now_s: u32) {
        (self.since_s, self.counts_then, self.evidence) = (now_s, member.counts, HashSet::new());
    }

    fn is_suspect(&self, member: &Member<'_>) -> bool {
        let Some(flow) = self.evidence.iter().next() else { return false };
        let bare_bytes =
            if flow.source.is_ipv4() { BARE_SYN_IPV4_BYTES } else { BARE_SYN_IPV6_BYTES };
        let packets = member.counts.packets_in.saturating_sub(self.counts_then.packets_in);
        let bytes = member.counts.bytes_in.saturating_sub(self.counts_then.bytes_in);
        self.evidence.len() >= EVIDENCE_COUNT
            && self.stalled_count > 0
            && bytes > packets.saturating_mul(bare_bytes)
    }

    /// Whether a failing member gets no new clients. After each ejection it is on trial until there is new evidence.
    fn stays_out(&mut self, may_eject: bool, member: &Member<'_>, now_s: u32) -> bool {
        match self.ejected_until_s {
            Some(until_s) if may_eject && now_s < until_s => {}
            Some(_) => {
                self.ejected_until_s = None;
                self.restart(member, now_s);
            }
            None if may_eject && self.is_suspect(member) => {
                self.ejection_s = (self.ejection_s * 2).clamp(EJECTION_S, EJECTION_MAX_S);
                self.ejected_until_s = Some(now_s + self.ejection_s);
            }
            None => {}
        }
        self.ejected_until_s.is_some()
    }
}

/// The counts for a flow's member; none for flows that this node does not forward.
fn counted<'a>(members: &'a mut FxHashMap<Pair, Counted>, flow: &Flow) -> Option<&'a mut Counted> {
    let is_own =
        flow.flags & (flow_flags::TO_CLIENT | flow_flags::FROM_PEER | flow_flags::LOCAL) == 0;
    is_own.then(|| members.entry((flow.service, flow.member)).or_default())
}

fn is_half_open(flow: &Flow) -> bool {
    matches!(flow.state, flow_state::OPENING | flow_state::CONNECTING)
}

/// The stalled flows that look like those of real clients.
fn stalled(counted: &Counted, now_s: u32) -> Vec<(FlowKey, u32)> {
    let old =
        counted.sample.iter().filter(|(_, seen_s)| now_s.saturating_sub(*seen_s) >= STALLED_S);
    let client = |key: &FlowKey| (key.source, key.destination, key.destination_port);
    let mut attempts = HashMap::<_, usize>::new();
    old.clone().for_each(|(key, _)| *attempts.entry(client(key)).or_default() += 1);
    let returning = old.filter(|(key, _)| attempts[&client(key)] >= RETURNING_COUNT);
    returning.chain(&counted.confirmed).copied().collect()
}

#[cfg(test)]
mod tests;
