//! Matches connection attempts with the clients that were accepted. Pure.
//!
//! Invariant: scanners and floods count for nothing, because only clients that have completed a handshake before do. The
//! exception is a listener at which this node has already dropped such clients.

use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::time::{Duration, Instant};

use ballast_telemetry::ClientSample;

use crate::kernel::Syn;

/// How long a client stays known after its last connection.
const CLIENT_LIFE: Duration = Duration::from_secs(600);
const CLIENT_MAX_COUNT: usize = 8_192;
/// How long an attempt counts after it was last seen.
const ATTEMPT_LIFE: Duration = Duration::from_secs(10);
/// The age at which an attempt should have led to a connection, and is looked up in the kernel.
const OVERDUE: Range<Duration> = Duration::from_millis(900)..Duration::from_secs(3);
const ATTEMPT_MAX_COUNT: usize = 2_048;
/// Retransmissions or refused attempts that make a fault.
const FALL_COUNT: u32 = 3;

/// The recent clients of this node, and the attempts that have not led to a connection.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    /// When each client last completed a handshake.
    served: HashMap<IpAddr, Instant>,
    open: HashMap<Syn, Attempt>,
    /// The listeners at which this node has dropped known clients, and that no client has reached since. The node that
    /// knew those clients may be gone when this one owns the listener again.
    suspected: BTreeSet<SocketAddr>,
}

#[derive(Debug)]
struct Attempt {
    first_at: Instant,
    last_at: Instant,
    repeat_count: u32,
    /// Whether this node or another one has served the client before.
    is_known: bool,
    /// Whether it went to an address that this node has given up. None until that has been looked up.
    is_stray: Option<bool>,
}

impl Attempts {
    /// Takes in what has arrived and who was accepted since the last call. Returns the attempts that have succeeded.
    pub(crate) fn observe(&mut self, syns: &[Syn], accepted: &[IpAddr], now: Instant) -> Vec<Syn> {
        if self.served.len() + accepted.len() > CLIENT_MAX_COUNT {
            let mut times: Vec<_> = self.served.values().copied().collect();
            times.sort_unstable();
            self.served.retain(|_, at| *at > times[times.len() / 2]);
        }
        self.served.retain(|_, at| now - *at < CLIENT_LIFE);
        self.served.extend(accepted.iter().map(|it| (*it, now)));
        for syn in syns {
            let is_known = self.knows(syn.client.ip()) || self.suspected.contains(&syn.listener);
            let room = if is_known { ATTEMPT_MAX_COUNT } else { ATTEMPT_MAX_COUNT / 2 };
            if let Some(attempt) = self.open.get_mut(syn) {
                attempt.repeat_count += u32::from(attempt.last_at < now);
                attempt.last_at = now;
            } else if self.open.len() < room {
                let attempt = Attempt {
                    first_at: now,
                    last_at: now,
                    repeat_count: 0,
                    is_known,
                    is_stray: None,
                };
                self.open.insert(*syn, attempt);
            }
        }
        self.open.retain(|_, it| now - it.last_at < ATTEMPT_LIFE);
        let is_served = |syn: &Syn, attempt: &mut Attempt| {
            self.served
                .get(&ClientSample::identify(syn.client.ip()))
                .is_some_and(|at| *at >= attempt.first_at)
        };
        self.open.extract_if(is_served).map(|it| it.0).collect()
    }

    /// Takes in the listeners at which this node drops known clients, and those that clients have reached.
    pub(super) fn suspect(
        &mut self,
        dropped: &BTreeSet<SocketAddr>,
        reached: &BTreeSet<SocketAddr>,
    ) {
        self.suspected.retain(|it| !reached.contains(it));
        self.suspected.extend(dropped);
    }

    /// The listeners at which some client, known or not, keeps trying.
    pub(super) fn tried_in_vain(
        &self,
        is_client: impl Fn(IpAddr) -> bool,
        now: Instant,
    ) -> BTreeSet<SocketAddr> {
        let mut counts = HashMap::<_, u32>::new();
        let overdue = self
            .open
            .iter()
            .filter(|it| now - it.1.first_at >= OVERDUE.start && it.1.is_stray != Some(true));
        for (syn, attempt) in overdue {
            *counts.entry((syn.client.ip(), syn.listener)).or_default() += 1 + attempt.repeat_count;
        }
        counts
            .into_iter()
            .filter(|it| it.1 >= FALL_COUNT && is_client(it.0.0))
            .map(|it| it.0.1)
            .collect()
    }

    /// Sorts the attempts by whether this node has given up their listener. It forgets those for which that is unknown or
    /// has changed.
    pub(super) fn sort(&mut self, is_given_up: impl Fn(SocketAddr) -> Option<bool>) {
        self.open.retain(|syn, attempt| {
            is_given_up(syn.listener).is_some_and(|it| it == *attempt.is_stray.get_or_insert(it))
        });
    }

    pub(super) fn knows(&self, client: IpAddr) -> bool {
        self.served.contains_key(&ClientSample::identify(client))
    }

    pub(super) fn was_served_within(&self, client: IpAddr, time: Duration, now: Instant) -> bool {
        self.served.get(&ClientSample::identify(client)).is_some_and(|at| now - *at <= time)
    }

    /// Up to `max_count` clients, those that have connected last.
    pub(crate) fn latest_clients(&self, max_count: usize) -> Vec<IpAddr> {
        let mut all: Vec<_> = self.served.iter().collect();
        all.sort_unstable_by_key(|(_, at)| std::cmp::Reverse(**at));
        all.into_iter().map(|it| *it.0).take(max_count).collect()
    }

    pub(super) fn knows_any(&self) -> bool {
        !self.served.is_empty()
    }

    /// Notes that another node has served these clients.
    pub(super) fn vouch(&mut self, clients: &BTreeSet<IpAddr>) {
        for (syn, attempt) in &mut self.open {
            attempt.is_known |= clients.contains(&syn.client.ip());
        }
    }

    /// Up to `max_count` attempts that have just become overdue without being repeated, the known clients' first.
    pub(super) fn silent(&self, max_count: usize, now: Instant) -> Vec<Syn> {
        let is_due = |it: &Attempt| it.repeat_count == 0 && OVERDUE.contains(&(now - it.first_at));
        let mut all: Vec<_> = self.open.iter().filter(|it| is_due(it.1)).collect();
        all.sort_by_key(|it| !it.1.is_known);
        all.into_iter().map(|it| *it.0).take(max_count).collect()
    }

    /// Counts these attempts as repeated, because the node has had to repeat its reply.
    pub(super) fn note_half_open(&mut self, syns: &[Syn]) {
        for syn in syns {
            self.open.get_mut(syn).into_iter().for_each(|it| it.repeat_count += 1);
        }
    }

    /// Up to `max_count` clients that have repeated an attempt, the known ones first.
    pub(super) fn waiting(&self, max_count: usize) -> Vec<IpAddr> {
        let repeated =
            self.open.iter().filter(|it| it.1.repeat_count > 0 && it.1.is_stray != Some(true));
        let clients: BTreeSet<_> =
            repeated.map(|(syn, it)| (!it.is_known, syn.client.ip())).collect();
        clients.into_iter().map(|it| it.1).take(max_count).collect()
    }

    /// The attempts that known clients repeat. Empty if they are too few to show a fault.
    pub(super) fn unanswered(&self) -> Vec<Syn> {
        self.repeated(false)
    }

    /// The same for the addresses that this node has given up.
    pub(super) fn strays(&self) -> Vec<Syn> {
        self.repeated(true)
    }

    fn repeated(&self, is_stray: bool) -> Vec<Syn> {
        let all = self.known(|it| it.repeat_count > 0 && (it.is_stray == Some(true)) == is_stray);
        let repeat_count: u32 = all.iter().map(|it| self.open[it].repeat_count).sum();
        if all.len() > 1 && repeat_count >= FALL_COUNT { all } else { Vec::new() }
    }

    /// Whether more known clients fail to connect than are served. A half-open health check looks the same, so this only
    /// confirms a fault that was found in another way.
    pub(super) fn are_lost(&self, now: Instant) -> bool {
        let all = self.known(|it| it.first_at < now && it.is_stray != Some(true));
        all.len() >= FALL_COUNT as usize && self.are_most(&all)
    }

    /// Whether these attempts come from more clients than have been served since the first of them.
    pub(super) fn are_most(&self, syns: &[Syn]) -> bool {
        let (waiting_count, served_count) = self.client_counts(syns);
        waiting_count > served_count
    }

    /// Whether they come from at least three clients, and from a fifth of all since the first of them.
    pub(super) fn are_many(&self, syns: &[Syn]) -> bool {
        let (waiting_count, served_count) = self.client_counts(syns);
        waiting_count >= 3 && waiting_count * 4 >= served_count
    }

    fn client_counts(&self, syns: &[Syn]) -> (usize, usize) {
        let since = syns.iter().filter_map(|it| self.open.get(it)).map(|it| it.first_at).min();
        let clients: BTreeSet<_> =
            syns.iter().map(|it| ClientSample::identify(it.client.ip())).collect();
        (clients.len(), self.served.values().filter(|at| Some(**at) > since).count())
    }

    fn known(&self, matches: impl Fn(&Attempt) -> bool) -> Vec<Syn> {
        self.open.iter().filter(|it| it.1.is_known && matches(it.1)).map(|it| *it.0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: &u8) -> IpAddr {
        IpAddr::from([192, 0, 2, *last])
    }

    /// Whether clients are unanswered and lost, after `served` have connected. Then `trying` make three attempts each for four
    /// seconds, which they repeat or replace, while `accepted` keep connecting.
    fn verdict(served: &[u8], trying: &[u8], repeats: bool, accepted: &[u8]) -> [bool; 2] {
        let (mut attempts, mut now) = (Attempts::default(), Instant::now());
        let ips = |all: &[u8]| all.iter().map(ip).collect::<Vec<_>>();
        attempts.observe(&[], &ips(served), now);
        for second in 0..4 {
            now += Duration::from_secs(1);
            let syn = |client: &u8, port| Syn {
                client: SocketAddr::new(ip(client), port),
                listener: SocketAddr::new(ip(&80), 80),
                sequence: if repeats { 0 } else { second },
            };
            let syns: Vec<_> =
                trying.iter().flat_map(|it| [1, 2, 3].map(|port| syn(it, port))).collect();
            attempts.observe(&syns, &ips(accepted), now);
        }
        [attempts.are_most(&attempts.unanswered()), attempts.are_lost(now)]
    }

    #[test]
    fn only_known_clients_count_and_only_if_they_are_the_majority() {
        assert_eq!(verdict(&[1], &[1], true, &[]), [true, true]);
        // Half-open checks, or clients that are rejected.
        assert_eq!(verdict(&[1], &[1], false, &[]), [false, true]);
        // Scanners.
        assert_eq!(verdict(&[1], &[2, 3, 4], true, &[]), [false, false]);
        // A lossy path.
        assert_eq!(verdict(&[1], &[1], true, &[1]), [false, false]);
        // One client is blocked.
        assert_eq!(verdict(&[1, 2], &[1], true, &[2]), [false, false]);
        // Only a local uptime check still connects.
        assert_eq!(verdict(&[1, 2, 3], &[1, 2], true, &[3]), [true, true]);
    }

    #[test]
    fn a_flood_fills_neither_table() {
        let (mut attempts, mut now) = (Attempts::default(), Instant::now());
        for turn in 0..100 {
            now += Duration::from_millis(1);
            let clients: Vec<_> = (0..=255).map(|it| IpAddr::from([10, 0, turn, it])).collect();
            let listener = SocketAddr::new(ip(&80), 80);
            let syn = |port| Syn { client: (ip(&turn), port).into(), listener, sequence: 0 };
            attempts.observe(&(0..256).map(syn).collect::<Vec<_>>(), &clients, now);
            assert!(attempts.served.len() <= CLIENT_MAX_COUNT);
            assert!(attempts.open.len() <= ATTEMPT_MAX_COUNT / 2);
        }
    }
}
