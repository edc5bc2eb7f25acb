//! What a virtual server has refused in the last hour: counts per minute, and the most frequent clients.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use ballast_model::security::{DefenseStatus, SecurityReport, TopEntry};
use ballast_telemetry::FailureReason;

use crate::lock;
use crate::matches::Matches;

const MINUTE_MS: u64 = 60_000;
const MINUTE_COUNT: u64 = 60;
/// The top lists start again after this many minutes, and a report adds up the last hour's.
const PERIOD_MINUTES: u64 = 10;
const CANDIDATE_MAX_COUNT: usize = 64;
const COUNTER_COUNT: usize = Counter::RefusedName as usize + 1;

/// A layer that refuses traffic, or a number that the status compares those with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`SecurityReport::layers` describes them")]
pub enum Counter {
    Ban,
    ConnectionLimit,
    AccessRule,
    RateLimit,
    Challenge,
    Waf,
    WafDetected,
    Authentication,
    Inspected,
    /// Connection attempts that XDP found no ban for.
    Admitted,
    /// Those that it reset for their server name.
    RefusedName,
}

impl Counter {
    /// The names of the layers, by position.
    pub const LAYERS: [&str; Self::Inspected as usize] = [
        "ban",
        "connection_limit",
        "access_rule",
        "rate_limit",
        "challenge",
        "waf",
        "waf_detected",
        "authentication",
    ];

    pub(crate) fn of(reason: FailureReason) -> Option<Self> {
        use FailureReason as R;
        Some(match reason {
            R::Banned => Self::Ban,
            R::ConnectionLimit | R::SourceConnectionLimit | R::SourceRateLimit => {
                Self::ConnectionLimit
            }
            R::ConnectionDenied
            | R::ConnectionDropped
            | R::PolicyDenied
            | R::PolicyClosed
            | R::ScriptRejected => Self::AccessRule,
            R::RateLimited => Self::RateLimit,
            R::Challenged => Self::Challenge,
            R::WafBlocked => Self::Waf,
            R::AuthRejected | R::AuthThrottled | R::TokenRejected => Self::Authentication,
            _ => return None,
        })
    }
}

/// Frequent values, by the Misra-Gries algorithm. The counts are lower bounds.
#[derive(Debug, Default)]
struct Frequent(HashMap<String, u64>);

impl Frequent {
    fn add(&mut self, value: &str) {
        if let Some(count) = self.0.get_mut(value) {
            *count += 1;
        } else if self.0.len() < CANDIDATE_MAX_COUNT {
            self.0.insert(value.to_owned(), 1);
        } else {
            self.0.values_mut().for_each(|count| *count -= 1);
            self.0.retain(|_, count| *count > 0);
        }
    }
}

#[derive(Debug, Default)]
struct History {
    /// The totals when they were last sampled.
    sampled: [u64; COUNTER_COUNT],
    /// Only the minutes in which something was counted.
    minutes: BTreeMap<u64, [u64; COUNTER_COUNT]>,
}

#[derive(Debug, Default)]
pub(crate) struct Activity {
    totals: [AtomicU64; COUNTER_COUNT],
    /// Whether anything was counted in the last hour.
    pub(crate) is_recent: AtomicBool,
    pub(crate) overloaded_until_ms: AtomicU64,
    history: Mutex<History>,
    /// For each period: sources, paths and fingerprints.
    tops: Mutex<VecDeque<(u64, [Frequent; 3])>>,
    pub(crate) matches: Mutex<Matches>,
}

impl Activity {
    pub(crate) fn count(&self, counter: Counter) {
        self.add(counter, 1);
    }

    pub(crate) fn add(&self, counter: Counter, count: u64) {
        self.totals[counter as usize].fetch_add(count, Relaxed);
        if !self.is_recent.load(Relaxed) {
            self.is_recent.store(true, Relaxed);
        }
    }

    pub(crate) fn totals(&self) -> [u64; COUNTER_COUNT] {
        self.totals.each_ref().map(|total| total.load(Relaxed))
    }

    /// Adds to the top lists, unless another thread is using them: in a flood, a sample gives the same ranking.
    pub(crate) fn rank(&self, values: [&str; 3], now_ms: u64) {
        let Ok(mut tops) = self.tops.try_lock() else { return };
        let period = now_ms / MINUTE_MS / PERIOD_MINUTES;
        if tops.front().is_none_or(|newest| newest.0 < period) {
            tops.truncate((MINUTE_COUNT / PERIOD_MINUTES) as usize);
            tops.push_front((period, Default::default()));
        }
        tops[0]
            .1
            .iter_mut()
            .zip(values)
            .filter(|it| !it.1.is_empty())
            .for_each(|(top, it)| top.add(it));
    }

    /// Attributes what was counted since the last call to the current minute, and forgets what is too old.
    pub(crate) fn sample(&self, now_ms: u64) {
        let (mut history, minute) = (lock(&self.history), now_ms / MINUTE_MS);
        let totals = self.totals();
        let before = std::mem::replace(&mut history.sampled, totals);
        for index in (0..COUNTER_COUNT).filter(|it| totals[*it] > before[*it]) {
            history.minutes.entry(minute).or_default()[index] += totals[index] - before[index];
        }
        history.minutes.retain(|at, _| at + MINUTE_COUNT > minute);
        self.is_recent.store(!history.minutes.is_empty(), Relaxed);
        lock(&self.tops).retain(|(period, _)| period * PERIOD_MINUTES + MINUTE_COUNT > minute);
    }

    /// Sums the counts of this minute and the last.
    pub(crate) fn status(&self, name: &str, now_ms: u64) -> DefenseStatus {
        let history = lock(&self.history);
        let recent = history.minutes.range((now_ms / MINUTE_MS).saturating_sub(1)..);
        let sum = |counter: Counter| recent.clone().map(|it| it.1[counter as usize]).sum::<u64>();
        DefenseStatus {
            virtual_server: name.to_owned(),
            recent_request_count: sum(Counter::Inspected).max(sum(Counter::Admitted))
                + sum(Counter::Ban),
            recent_blocked_count: sum(Counter::Waf) + sum(Counter::Ban) + sum(Counter::RefusedName),
            is_challenging: self.overloaded_until_ms.load(Relaxed) > now_ms,
        }
    }

    pub(crate) fn report(&self, name: &str, now_ms: u64) -> SecurityReport {
        self.sample(now_ms);
        let minutes = lock(&self.history).minutes.clone();
        let series = |(index, layer): (usize, &&str)| {
            let at = |age: u64| {
                minutes.get(&(now_ms / MINUTE_MS).wrapping_sub(age)).map_or(0, |it| it[index])
            };
            ((*layer).to_owned(), (0..MINUTE_COUNT).rev().map(at).collect())
        };
        let [sources, paths, fingerprints] = [0, 1, 2].map(|index| {
            let entry = |(value, count): (&String, &u64)| TopEntry {
                virtual_server: name.to_owned(),
                value: value.clone(),
                count: *count,
            };
            lock(&self.tops).iter().flat_map(|period| &period.1[index].0).map(entry).collect()
        });
        let layers = Counter::LAYERS.iter().enumerate().map(series).collect();
        SecurityReport { layers, sources, paths, fingerprints, ..SecurityReport::default() }
    }
}

/// Adds up reports, and keeps `top_count` entries in each top list.
pub fn merge_reports(
    reports: impl Iterator<Item = SecurityReport>,
    top_count: usize,
) -> SecurityReport {
    let layers =
        Counter::LAYERS.map(|name| (name.to_owned(), vec![0; MINUTE_COUNT as usize])).into();
    let mut sum = SecurityReport { layers, ..SecurityReport::default() };
    let mut tops: [BTreeMap<_, u64>; 3] = Default::default();
    for report in reports {
        for (layer, counts) in report.layers {
            sum.layers
                .entry(layer)
                .or_default()
                .iter_mut()
                .zip(counts)
                .for_each(|(sum, it)| *sum += it);
        }
        for (top, entries) in
            tops.iter_mut().zip([report.sources, report.paths, report.fingerprints])
        {
            for entry in entries {
                *top.entry((entry.virtual_server, entry.value)).or_default() += entry.count;
            }
        }
    }
    [sum.sources, sum.paths, sum.fingerprints] = tops.map(|top| {
        let entry = |((virtual_server, value), count)| TopEntry { virtual_server, value, count };
        let mut entries: Vec<_> = top.into_iter().map(entry).collect();
        entries.sort_by_key(|entry| Reverse(entry.count));
        entries.truncate(top_count);
        entries
    });
    sum
}
