//! Counts of the calls between services: in a sidecar, in its reports, and summed up on a node.
//!
//! Invariant: a report is untrusted. It cannot overflow a counter, and adds only to edges of the sidecar's own service.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use serde::{Deserialize, Serialize};

use crate::rules::{self, Request};

/// The period that rates and latencies cover, in seconds.
pub const WINDOW_S: u64 = 30;
/// How long denied calls are listed, in seconds.
const DENIAL_KEPT_S: u64 = 3_600;
/// Maximum distinct denied calls per edge. The one that was seen least recently makes room.
const DENIAL_MAX_COUNT: usize = 16;
const METHOD_MAX_BYTES: usize = 32;
const PATH_MAX_BYTES: usize = 200;
/// Latency buckets: four for each doubling, up to 2^32 µs.
const BUCKET_COUNT: usize = 128;

/// The calls from one service to another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// All calls.
    pub calls: u64,
    /// Those that failed.
    pub errors: u64,
    /// Those that no rule allows.
    pub denied: u64,
    /// The sum of their times to the start of the response.
    pub wait_us: u64,
    /// A histogram of those times.
    buckets: BTreeMap<u8, u64>,
}

impl Counts {
    /// Adds `other`.
    pub fn add(&mut self, other: &Self) {
        self.calls = self.calls.saturating_add(other.calls);
        self.errors = self.errors.saturating_add(other.errors);
        self.denied = self.denied.saturating_add(other.denied);
        self.wait_us = self.wait_us.saturating_add(other.wait_us);
        for (bucket, count) in &other.buckets {
            let sum = self.buckets.entry(*bucket).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    /// The time within which `fraction` of the responses started, in ms. It is accurate to 13%.
    pub fn quantile_ms(&self, fraction: f64) -> Option<f64> {
        let mut remaining =
            self.buckets.values().map(|count| *count as f64).sum::<f64>() * fraction;
        let (bucket, _) = self.buckets.iter().find(|(_, count)| {
            remaining -= **count as f64;
            remaining <= 0.0
        })?;
        Some(f64::from(bucket / 4).exp2() * (1.125 + f64::from(bucket % 4) / 4.0) / 1_000.0)
    }
}

/// [`Counts`] that workers add to.
#[derive(Debug)]
pub(crate) struct LiveCounts {
    calls: AtomicU64,
    errors: AtomicU64,
    denied: AtomicU64,
    wait_us: AtomicU64,
    buckets: [AtomicU64; BUCKET_COUNT],
}

impl Default for LiveCounts {
    fn default() -> Self {
        let zero = AtomicU64::default;
        Self {
            calls: zero(),
            errors: zero(),
            denied: zero(),
            wait_us: zero(),
            buckets: std::array::from_fn(|_| zero()),
        }
    }
}

impl LiveCounts {
    pub(crate) fn count(&self, wait_us: Option<u64>, has_failed: bool) {
        self.calls.fetch_add(1, Relaxed);
        if has_failed {
            self.errors.fetch_add(1, Relaxed);
        }
        if let Some(wait_us) = wait_us {
            let us = wait_us.clamp(4, u32::MAX.into());
            let bucket = 4 * u64::from(us.ilog2()) + (us >> (us.ilog2() - 2) & 3);
            self.buckets[bucket as usize].fetch_add(1, Relaxed);
            self.wait_us.fetch_add(wait_us, Relaxed);
        }
    }

    /// A call that is only logged is counted again when it ends.
    pub(crate) fn count_denied(&self, is_enforced: bool) {
        self.denied.fetch_add(1, Relaxed);
        self.calls.fetch_add(is_enforced.into(), Relaxed);
    }

    pub(crate) fn take(&self) -> Counts {
        let take = |counter: &AtomicU64| counter.swap(0, Relaxed);
        Counts {
            calls: take(&self.calls),
            errors: take(&self.errors),
            denied: take(&self.denied),
            wait_us: take(&self.wait_us),
            buckets: (0..=u8::MAX)
                .zip(self.buckets.iter().map(take))
                .filter(|(_, count)| *count > 0)
                .collect(),
        }
    }
}

/// Calls with one method and path that no rule allows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Denial {
    /// The method and path; none for TCP.
    pub request: Option<(String, String)>,
    /// How many there were.
    pub count: u64,
}

impl Denial {
    pub(crate) fn new(request: Request<'_>) -> Self {
        let text = |bytes: &[u8], max| {
            bytes
                .iter()
                .take(max)
                .map(|byte| if byte.is_ascii_graphic() { char::from(*byte) } else { '_' })
                .collect()
        };
        let request = request.map(|(method, target)| {
            (
                text(method, METHOD_MAX_BYTES),
                text(without_ids(rules::path_of(target)), PATH_MAX_BYTES),
            )
        });
        Self { request, count: 1 }
    }

    /// The call, as rules match it.
    pub fn as_request(&self) -> Request<'_> {
        self.request.as_ref().map(|(method, path)| (method.as_bytes(), path.as_bytes()))
    }

    pub(crate) fn is_same_call(&self, other: &Self) -> bool {
        self.request == other.request
    }
}

/// `path` up to its first segment that looks like an ID, so that such paths count as one and the result is a useful prefix.
fn without_ids(path: &[u8]) -> &[u8] {
    let is_id = |segment: &[u8]| {
        let segment = segment.strip_suffix(b"/").unwrap_or(segment);
        let digit_count = segment.iter().filter(|it| it.is_ascii_digit()).count();
        digit_count >= 4 || (digit_count > 0 && digit_count == segment.len())
    };
    let kept = path
        .split_inclusive(|byte| *byte == b'/')
        .enumerate()
        .take_while(|(i, it)| *i < 2 || !is_id(it));
    // The rest of an ambiguous path is the reason for its denial.
    match ballast_policy::normalize::is_ambiguous(path) {
        true => path,
        false => &path[..kept.map(|(_, it)| it.len()).sum()],
    }
}

/// What a sidecar has seen since its last report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrafficReport {
    /// Calls to its service, by caller.
    pub inbound: BTreeMap<String, Counts>,
    /// Those that no rule allows, by caller.
    pub denials: BTreeMap<String, Vec<Denial>>,
    /// Its own calls that got no response from any workload, by called service.
    pub failed: BTreeMap<String, u64>,
    /// The workloads that have had a connection to it: the service of each, by its ID.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub calling: BTreeMap<String, String>,
    /// The calls in flight to its application.
    pub in_flight_count: u64,
    /// The inbound calls of further ports, by service.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<String, TrafficReport>,
}

/// The recent traffic on one edge of the service graph.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeReport {
    /// The calling service.
    pub from: String,
    /// The called service.
    pub to: String,
    /// The calls of the last [`WINDOW_S`] seconds.
    pub recent: Counts,
    /// The denied calls of the last hour, each with when it was last reported, in seconds since the Unix epoch.
    pub denials: Vec<(Denial, u64)>,
}

/// Sums up the reports of sidecars.
#[derive(Debug, Default)]
pub struct TrafficWindow {
    /// By caller and called service.
    edges: BTreeMap<(String, String), Edge>,
}

#[derive(Debug, Default)]
struct Edge {
    total: Counts,
    /// By second, the oldest first.
    recent: VecDeque<(u64, Counts)>,
    /// The least recently seen first.
    denials: Vec<(Denial, u64)>,
}

impl TrafficWindow {
    /// Adds a report from a sidecar of `service`, except for other services that are not `is_known`.
    pub fn add(
        &mut self,
        service: &str,
        report: &TrafficReport,
        is_known: impl Fn(&str) -> bool,
        now_s: u64,
    ) {
        for (from, counts) in report.inbound.iter().filter(|(from, _)| is_known(from)) {
            let edge = self.edges.entry((from.clone(), service.to_owned())).or_default();
            edge.add(counts, now_s);
            for denial in report.denials.get(from).into_iter().flatten().take(DENIAL_MAX_COUNT) {
                edge.add_denial(
                    Denial { count: denial.count, ..Denial::new(denial.as_request()) },
                    now_s,
                );
            }
        }
        for (to, count) in report.failed.iter().filter(|(to, _)| is_known(to)) {
            let counts = Counts { calls: *count, errors: *count, ..Counts::default() };
            self.edges.entry((service.to_owned(), to.clone())).or_default().add(&counts, now_s);
        }
    }

    /// Forgets the edges of services that are not `is_known`.
    pub fn retain(&mut self, is_known: impl Fn(&str) -> bool) {
        self.edges.retain(|(from, to), _| is_known(from) && is_known(to));
    }

    /// The edges with recent traffic or denied calls.
    pub fn reports(&self, now_s: u64) -> Vec<EdgeReport> {
        let reports = self.edges.iter().map(|((from, to), edge)| {
            let mut recent = Counts::default();
            edge.recent
                .iter()
                .filter(|(at_s, _)| at_s + WINDOW_S > now_s)
                .for_each(|(_, counts)| recent.add(counts));
            let denials = edge
                .denials
                .iter()
                .filter(|(_, at_s)| at_s + DENIAL_KEPT_S > now_s)
                .cloned()
                .collect();
            EdgeReport { from: from.clone(), to: to.clone(), recent, denials }
        });
        reports.filter(|it| it.recent.calls > 0 || !it.denials.is_empty()).collect()
    }

    /// The calls since the start, with the caller and the called service.
    pub fn totals(&self) -> impl Iterator<Item = (&str, &str, &Counts)> {
        self.edges.iter().map(|((from, to), edge)| (from.as_str(), to.as_str(), &edge.total))
    }
}

impl Edge {
    fn add(&mut self, counts: &Counts, now_s: u64) {
        self.total.add(counts);
        self.recent.retain(|(at_s, _)| (*at_s..at_s + WINDOW_S).contains(&now_s));
        match self.recent.back_mut().filter(|(at_s, _)| *at_s == now_s) {
            Some((_, latest)) => latest.add(counts),
            None => self.recent.push_back((now_s, counts.clone())),
        }
    }

    fn add_denial(&mut self, mut denial: Denial, now_s: u64) {
        match self.denials.iter().position(|(it, _)| it.is_same_call(&denial)) {
            Some(index) => {
                denial.count = denial.count.saturating_add(self.denials.remove(index).0.count);
            }
            None if self.denials.len() >= DENIAL_MAX_COUNT => _ = self.denials.remove(0),
            None => {}
        }
        self.denials.push((denial, now_s));
    }
}
