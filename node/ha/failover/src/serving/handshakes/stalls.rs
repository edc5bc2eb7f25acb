//! Finds responses that never reach their clients, as behind a router that drops large packets. The proxy has handed them to
//! the kernel, so it counts them as served.
//!
//! Invariant: only new connections count, and only over several seconds, because clients vanish all the time and an ECMP
//! change strands many at once.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use ballast_netlink::{Retransmitting, retransmitting};
use tokio::task::spawn_blocking;

const INTERVAL: Duration = Duration::from_millis(900);
const WINDOW: Duration = Duration::from_secs(15);
/// Connections must keep stalling for this long. The fault ends when none has stalled for as long.
const SPAN: Duration = Duration::from_secs(6);
/// Stalled connections in the window that make a fault, if they are at least one in [`SHARE`] of those that were opened.
const FALL_COUNT: usize = 5;
const SHARE: u64 = 10;
/// One timeout is ordinary packet loss. With more than these, the connection has been counted already.
const TIMEOUT_COUNTS: RangeInclusive<u8> = 2..=4;
/// Less is only the end of an idle connection whose client has vanished.
const QUEUED_MIN_BYTES: u32 = 1_000;
const CONNECTION_MAX_COUNT: usize = 4_096;

/// The recent connections of the whole machine.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// Oldest first.
    samples: VecDeque<(Instant, Totals)>,
    /// By listener and client: when the connection was found.
    stalled: HashMap<(SocketAddr, SocketAddr), Instant>,
}

/// The kernel's counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Totals {
    accepted: u64,
    retransmitted: u64,
}

impl Stalls {
    /// The connections that are stalled now. They are listed only while the kernel retransmits much.
    pub(super) async fn look(&mut self, now: Instant) -> Vec<Retransmitting> {
        let before = self.samples.back().copied();
        if before.is_some_and(|(at, _)| now - at < INTERVAL) {
            return Vec::new();
        }
        let look = move || {
            let totals = parse(&std::fs::read_to_string("/proc/thread-self/net/snmp").ok()?)?;
            let new = totals.since(before.map_or(totals, |it| it.1));
            let is_suspect = new.retransmitted > 0 && new.retransmitted * SHARE >= new.accepted;
            Some((totals, is_suspect.then(|| retransmitting(CONNECTION_MAX_COUNT).ok()).flatten()))
        };
        let Ok(Some((totals, found))) = spawn_blocking(look).await else { return Vec::new() };
        self.samples.retain(|(at, _)| now - *at <= WINDOW);
        self.samples.push_back((now, totals));
        let mut found = found.unwrap_or_default();
        found.retain(|it| {
            TIMEOUT_COUNTS.contains(&it.timeout_count) && it.queued_bytes >= QUEUED_MIN_BYTES
        });
        found
    }

    /// Takes in the stalled connections of new clients. Returns the listeners whose clients fail.
    pub(super) fn judge(&mut self, found: &[Retransmitting], now: Instant) -> BTreeSet<SocketAddr> {
        self.stalled.retain(|_, at| now - *at <= WINDOW);
        for it in found {
            self.stalled.entry((it.local, it.remote)).or_insert(now);
        }
        let ends = self.samples.back().zip(self.samples.front());
        let accepted_count = ends.map_or(0, |(last, first)| last.1.since(first.1).accepted);
        let times = self.stalled.values().min().zip(self.stalled.values().max());
        let is_fault = times
            .is_some_and(|(first, last)| *last - *first >= SPAN && now - *last <= SPAN)
            && self.stalled.len() >= FALL_COUNT
            && self.stalled.len() as u64 * SHARE >= accepted_count;
        self.stalled.keys().map(|it| it.0).filter(|_| is_fault).collect()
    }
}

impl Totals {
    fn since(self, before: Self) -> Self {
        Self {
            accepted: self.accepted.saturating_sub(before.accepted),
            retransmitted: self.retransmitted.saturating_sub(before.retransmitted),
        }
    }
}

/// Reads `/proc/net/snmp`, which has a line of names and a line of values for each protocol.
fn parse(text: &str) -> Option<Totals> {
    let mut lines = text.lines().filter(|it| it.starts_with("Tcp:"));
    let pairs = lines.next()?.split(' ').zip(lines.next()?.split(' '));
    let value = |name: &str| pairs.clone().find(|it| it.0 == name)?.1.parse().ok();
    Some(Totals { accepted: value("PassiveOpens")?, retransmitted: value("RetransSegs")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether clients fail after these seconds, in each of which ten connections are opened and some stall.
    fn fails_after(stalled_counts: &[u16]) -> bool {
        let (mut stalls, mut now, mut listeners) =
            (Stalls::default(), Instant::now(), BTreeSet::new());
        for (second, count) in (0..).zip(stalled_counts) {
            now += Duration::from_secs(1);
            stalls
                .samples
                .push_back((now, Totals { accepted: u64::from(second) * 10, retransmitted: 0 }));
            let stalled = |number: u16| Retransmitting {
                local: ([192, 0, 2, 1], 80).into(),
                remote: ([192, 0, 2, 2], second * 100 + number).into(),
                timeout_count: 2,
                queued_bytes: QUEUED_MIN_BYTES,
            };
            listeners = stalls.judge(&(0..*count).map(stalled).collect::<Vec<_>>(), now);
        }
        !listeners.is_empty()
    }

    #[test]
    fn only_a_lasting_and_large_share_of_stalled_connections_is_a_fault() {
        assert!(fails_after(&[3; 8]));
        assert!(!fails_after(&[[0, 1]; 7].concat()));
        assert!(!fails_after(&[50, 50, 0, 0, 0, 0, 0]));
        assert!(!fails_after(&[[10; 7], [0; 7]].concat()));
    }
}
