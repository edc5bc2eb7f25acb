//! One name: which addresses it stands for, which are leaving, and when it is asked for again. Pure.
//!
//! ```text
//!   in an answer ──► present ── missing from answers for missing_max_s ──► leaving ── drain_s ──► gone
//!                       ▲                                                     │
//!                       └──────────────── in an answer again ─────────────────┘
//! ```
//!
//! Some name servers answer with a few addresses of many, others each time, to keep answers small. What is missing
//! there has not gone. Where nothing is declared, a name is taken for such a one while its answers rotate.
//!
//! Invariant: only a good answer moves an address, and only one of a host and a family that it speaks of; present and
//! leaving hold at most `address_max_count` each, and no address is in both.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_balance::ResolvedMember;
use ballast_model::status::DnsStatus;
use ballast_model::{DnsMember, Message, message};

/// First wait after a failure; doubled with each up to [`RETRY_MAX_MS`].
pub const RETRY_MIN_MS: u64 = 1_000;
/// Longest wait after a failure.
pub const RETRY_MAX_MS: u64 = 30_000;

/// How long an address may be missing from answers that rotate, where nothing is declared.
const ROTATION_MISSING_MAX_MS: u64 = 120_000;
/// Answers in a row, each with an address that was missing and without one that was there, that show a rotation.
/// One alone comes about where machines are restarted one after another.
const ROTATION_MIN_COUNT: u32 = 2;

/// A good answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// Addresses, with what the records say of them.
    pub found: BTreeMap<SocketAddr, Shape>,
    /// The least time to live of its records, in s.
    pub ttl_s: u32,
    /// The questions to which no answer could be had.
    pub unanswered: Vec<Unanswered>,
}

/// A question for addresses that was not answered, while another was. Name servers that know nothing of
/// IPv6 and refuse to speak of it are common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unanswered {
    /// The host, where it is the target of an SRV record.
    pub target: Option<Arc<str>>,
    /// Whether IPv6 addresses were asked for (AAAA), rather than IPv4 ones (A).
    pub is_ipv6: bool,
    /// Why.
    pub why: Message,
}

impl Unanswered {
    /// Whether its answer might have had that address. Which target brought one that is remembered from before this
    /// process is not known.
    fn is_about(&self, address: &SocketAddr, shape: &Shape) -> bool {
        self.is_ipv6 == address.is_ipv6() && (shape.target.is_none() || shape.target == self.target)
    }
}

/// What a record says of an address beside where it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shape {
    /// See `weight` of members.
    pub weight: u16,
    /// See `priority` of members.
    pub priority: u32,
    /// The target of the SRV record that brought it.
    pub target: Option<Arc<str>>,
}

/// An address that serves.
#[derive(Clone, Debug)]
struct Present {
    shape: Shape,
    /// How long it stays though the last answer was without it.
    missing_until_ms: Option<u64>,
}

impl From<Shape> for Present {
    fn from(shape: Shape) -> Self {
        Self { shape, missing_until_ms: None }
    }
}

/// One name of one pool.
#[derive(Debug)]
pub struct Source {
    spec: DnsMember,
    present: BTreeMap<SocketAddr, Present>,
    /// With the time at which each is gone.
    leaving: BTreeMap<SocketAddr, (Shape, u64)>,
    left_out_count: u32,
    ttl_s: u32,
    resolved_at_ms: Option<u64>,
    ask_at_ms: u64,
    error: Option<Message>,
    failed_in_row: u32,
    /// Answers in a row that look like parts of a rotation.
    rotated_in_row: u32,
    /// How long answers are taken for parts.
    rotates_until_ms: u64,
    answers_total: u64,
    failures_total: u64,
}

impl Source {
    /// A name of which nothing is known yet: to be asked for at once.
    pub fn new(spec: DnsMember, now_ms: u64) -> Self {
        Self {
            spec,
            present: BTreeMap::new(),
            leaving: BTreeMap::new(),
            left_out_count: 0,
            ttl_s: 0,
            resolved_at_ms: None,
            ask_at_ms: now_ms,
            error: None,
            failed_in_row: 0,
            rotated_in_row: 0,
            rotates_until_ms: 0,
            answers_total: 0,
            failures_total: 0,
        }
    }

    /// The same with addresses that it had before: they stay until there is an answer.
    pub fn remembering(mut self, known: &[ResolvedMember]) -> Self {
        let shape =
            |it: &ResolvedMember| Shape { weight: it.weight, priority: it.priority, target: None };
        let shapes = known.iter().map(|it| (it.address, shape(it).into()));
        self.present = shapes.take(self.spec.address_max_count as usize).collect();
        self
    }

    /// What was declared.
    pub fn spec(&self) -> &DnsMember {
        &self.spec
    }

    /// Goes by another declaration of the same name; asks at once where it is asked otherwise.
    pub fn set_spec(&mut self, spec: DnsMember, now_ms: u64) {
        if self.spec != spec {
            self.spec = spec;
            self.ask_at_ms = now_ms;
        }
    }

    /// Whether it has been asked for with some result, good or not.
    pub fn was_asked(&self) -> bool {
        self.resolved_at_ms.is_some() || self.error.is_some()
    }

    /// When it is to be asked for next.
    pub fn ask_at_ms(&self) -> u64 {
        self.ask_at_ms
    }

    /// When the next address leaves, or is gone.
    pub fn expires_at_ms(&self) -> Option<u64> {
        let leave = self.present.values().filter_map(|present| present.missing_until_ms);
        leave.chain(self.leaving.values().map(|(_, gone_at_ms)| *gone_at_ms)).min()
    }

    /// Takes in what came of asking; whether members change.
    pub fn answered(&mut self, answer: Result<Answer, Message>, now_ms: u64) -> bool {
        match answer {
            Ok(answer) if !answer.found.is_empty() => self.take(answer, now_ms),
            Ok(_) => {
                self.fail(message!("dns.no_addresses", "no addresses found"), now_ms);
                false
            }
            Err(error) => {
                self.fail(error, now_ms);
                false
            }
        }
    }

    fn fail(&mut self, error: Message, now_ms: u64) {
        self.failures_total += 1;
        let wait_ms = RETRY_MIN_MS << self.failed_in_row.min(16);
        self.failed_in_row = self.failed_in_row.saturating_add(1);
        self.ask_at_ms = now_ms.saturating_add(wait_ms.min(RETRY_MAX_MS));
        self.error = Some(error);
    }

    fn take(&mut self, answer: Answer, now_ms: u64) -> bool {
        let before = self.members();
        self.answers_total += 1;
        self.failed_in_row = 0;
        self.error = None;
        self.resolved_at_ms = Some(now_ms);
        self.ttl_s = answer.ttl_s.clamp(self.spec.ttl_min_s, self.spec.ttl_max_s);
        let mut wait_ms = u64::from(self.ttl_s) * 1_000;
        let Answer { mut found, unanswered, .. } = answer;
        if !unanswered.is_empty() {
            wait_ms = wait_ms.min(RETRY_MAX_MS);
            self.keep_unanswered(&mut found, &unanswered);
        }
        self.ask_at_ms = now_ms.saturating_add(wait_ms);
        let is_new_rotation = self.note_rotation(&found, now_ms);
        let max_count = self.spec.address_max_count as usize;
        self.left_out_count =
            u32::try_from(found.len().saturating_sub(max_count)).unwrap_or(u32::MAX);
        let is_known = |address: &SocketAddr| self.present.contains_key(address);
        // Those that serve already first: which of too many are members shall not change each time.
        let (known, new): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|(address, _)| is_known(address));
        let mut found = known.into_iter().chain(new);
        let present =
            found.by_ref().take(max_count).map(|(address, shape)| (address, shape.into()));
        let previous = std::mem::replace(&mut self.present, present.collect());
        let left_out: BTreeSet<_> = found.map(|(address, _)| address).collect();
        let missing_until_ms = now_ms.saturating_add(self.missing_max_ms(now_ms));
        for (address, Present { shape, missing_until_ms: until_ms }) in previous {
            let until_ms = until_ms.unwrap_or(missing_until_ms);
            if self.present.contains_key(&address) {
                continue;
            }
            if until_ms > now_ms && !left_out.contains(&address) && self.present.len() < max_count {
                let present = Present { shape, missing_until_ms: Some(until_ms) };
                self.present.insert(address, present);
            } else {
                self.leave(address, shape, now_ms);
            }
        }
        self.leaving.retain(|address, _| !self.present.contains_key(address));
        if is_new_rotation {
            // They left before anybody could know.
            while self.present.len() < max_count
                && let Some((address, (shape, _))) = self.leaving.pop_last()
            {
                let present = Present { shape, missing_until_ms: Some(missing_until_ms) };
                self.present.insert(address, present);
            }
        }
        self.forget_gone(now_ms);
        self.members() != before
    }

    /// Looks whether answers rotate; whether it is this one that shows it.
    fn note_rotation(&mut self, found: &BTreeMap<SocketAddr, Shape>, now_ms: u64) -> bool {
        let was_missing = |address: &SocketAddr| match self.present.get(address) {
            Some(present) => present.missing_until_ms.is_some(),
            None => self.leaving.contains_key(address),
        };
        let mut last = self.present.iter().filter(|(_, it)| it.missing_until_ms.is_none());
        let is_part = found.keys().any(was_missing) && last.any(|(it, _)| !found.contains_key(it));
        self.rotated_in_row = if is_part { self.rotated_in_row.saturating_add(1) } else { 0 };
        if self.spec.missing_max_s.is_some() || self.rotated_in_row < ROTATION_MIN_COUNT {
            return false;
        }
        let is_known = self.rotates_until_ms > now_ms;
        self.rotates_until_ms = now_ms.saturating_add(ROTATION_MISSING_MAX_MS);
        !is_known
    }

    /// How long an address may be missing from answers.
    fn missing_max_ms(&self, now_ms: u64) -> u64 {
        match self.spec.missing_max_s {
            Some(missing_max_s) => u64::from(missing_max_s) * 1_000,
            None if self.rotates_until_ms > now_ms => ROTATION_MISSING_MAX_MS,
            None => 0,
        }
    }

    /// Drains an address from now on.
    fn leave(&mut self, address: SocketAddr, shape: Shape, now_ms: u64) {
        let gone_at_ms = now_ms.saturating_add(u64::from(self.spec.drain_s) * 1_000);
        self.leaving.insert(address, (shape, gone_at_ms));
    }

    /// Adds what the last answer had to questions that were not answered this time; notes why if that is
    /// anything.
    fn keep_unanswered(
        &mut self,
        found: &mut BTreeMap<SocketAddr, Shape>,
        unanswered: &[Unanswered],
    ) {
        let last = self.present.iter().filter(|(_, present)| present.missing_until_ms.is_none());
        for (address, Present { shape, .. }) in last {
            if let Some(question) = unanswered.iter().find(|it| it.is_about(address, shape)) {
                found.entry(*address).or_insert_with(|| shape.clone());
                self.error = Some(question.why.clone());
            }
        }
    }

    /// Drains addresses that have been missing for long enough, and lets go of those that have left; whether members
    /// change.
    pub fn expire(&mut self, now_ms: u64) -> bool {
        if self.expires_at_ms().is_none_or(|at_ms| at_ms > now_ms) {
            return false;
        }
        let is_over = |_: &SocketAddr, present: &mut Present| {
            present.missing_until_ms.is_some_and(|until_ms| until_ms <= now_ms)
        };
        let missing: Vec<_> = self.present.extract_if(.., is_over).collect();
        for (address, present) in missing {
            self.leave(address, present.shape, now_ms);
        }
        self.forget_gone(now_ms);
        true
    }

    fn forget_gone(&mut self, now_ms: u64) {
        self.leaving.retain(|_, (_, gone_at_ms)| *gone_at_ms > now_ms);
        while self.leaving.len() > self.spec.address_max_count as usize {
            let first = self.leaving.iter().min_by_key(|(_, (_, gone_at_ms))| *gone_at_ms);
            let Some(address) = first.map(|(address, _)| *address) else { break };
            self.leaving.remove(&address);
        }
    }

    /// The members that it stands for.
    pub fn members(&self) -> Vec<ResolvedMember> {
        let present = self.present.iter().map(|(address, it)| (address, &it.shape, false));
        let leaving = self.leaving.iter().map(|(address, (shape, _))| (address, shape, true));
        let all = present.chain(leaving).map(|(address, shape, leaving)| ResolvedMember {
            address: *address,
            weight: shape.weight,
            priority: shape.priority,
            leaving,
        });
        all.collect()
    }

    /// What is told of it.
    pub fn status(&self, pool: &str) -> DnsStatus {
        DnsStatus {
            pool: pool.to_owned(),
            host: self.spec.host.clone(),
            port: self.spec.port,
            addresses: self.present.keys().map(SocketAddr::to_string).collect(),
            leaving: self.leaving.keys().map(SocketAddr::to_string).collect(),
            left_out_count: self.left_out_count,
            ttl_s: self.ttl_s,
            resolved_at_ms: self.resolved_at_ms,
            next_at_ms: self.ask_at_ms,
            error: self.error.as_ref().map(|error| error.text.clone()),
            error_key: self.error.as_ref().and_then(|error| error.key.clone()),
            answers_total: self.answers_total,
            failures_total: self.failures_total,
        }
    }
}

#[cfg(test)]
mod tests;
