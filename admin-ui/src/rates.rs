//! Rates from counters: what changed between two looks at the cluster's status.
//!
//! A counter that went backwards, or a process that started anew, begins again and never shows as a
//! negative or a giant rate.

use std::collections::{BTreeMap, VecDeque};

use ballast_model::spec::site;
use ballast_model::status::{ClusterStatus, NodeStatus};

use crate::format::{self, f64_of};
use crate::list::Cell;
use crate::packets;

/// Samples closer together than this, in ms, are too noisy to make a rate of.
const SAMPLE_MIN_MS: f64 = 1_000.0;
/// Rates kept for the small charts.
const HISTORY_MAX_COUNT: usize = 60;
/// Error ratios and response times are averaged over this many samples, which is about 30 s.
const QUALITY_SAMPLE_COUNT: usize = 15;

/// What happens in a second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Rates {
    pub(crate) requests: f64,
    pub(crate) failures: f64,
    pub(crate) received_bytes: f64,
    pub(crate) sent_bytes: f64,
    responses: f64,
    /// The time that those responses took together, in µs.
    response_us: f64,
}

/// How well a pool or member has served recently.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Quality {
    /// The share of requests that failed or got a 5xx status, from 0 to 1. `None` without requests.
    pub(crate) error_ratio: Option<f64>,
    /// The mean time until a response began, in µs. `None` without responses.
    pub(crate) response_us: Option<f64>,
}

/// Whose counters they are.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// Everything together.
    All,
    /// A member of a pool.
    Member { pool: String, member: String },
    /// A pool. Its counters are those of its members.
    Pool(String),
    /// A virtual server, or a site as `site:NAME`.
    VirtualServer(String),
}

/// Turns successive statuses into rates.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    previous: Option<(f64, Vec<Run>)>,
    rates: BTreeMap<Subject, Rates>,
    /// Requests, failures, responses and their time. There can be 100,000 members, so these are small.
    history: BTreeMap<Subject, VecDeque<[f32; 4]>>,
}

/// The counters of one run of one node's process.
#[derive(Clone, Debug)]
struct Run {
    /// The node, and when its process started.
    id: (String, u64),
    /// Members and sites that have had no request are left out.
    totals: BTreeMap<Subject, Totals>,
}

/// Requests, failures, bytes received, bytes sent, responses, and their time in µs.
type Totals = [u64; 6];

impl Meter {
    /// Takes a status that was received at `now_ms`.
    pub(crate) fn observe(&mut self, now_ms: f64, status: &ClusterStatus) {
        let Some((then_ms, before)) = &self.previous else {
            self.previous = Some((now_ms, runs(status)));
            return;
        };
        let elapsed_ms = now_ms - then_ms;
        if elapsed_ms < SAMPLE_MIN_MS {
            return;
        }
        let (runs, mut rates) = (runs(status), BTreeMap::<Subject, Rates>::new());
        for run in &runs {
            let before = before.iter().find(|it| it.id == run.id);
            for (subject, now) in &run.totals {
                let then = before.map(|it| it.totals.get(subject).copied().unwrap_or_default());
                let then = then.filter(|then| then.iter().zip(now).all(|(t, n)| t <= n));
                let grown = then.map_or([0.0; 6], |then| {
                    std::array::from_fn(|i| f64_of(now[i] - then[i]) / elapsed_ms * 1e3)
                });
                let whole = match subject {
                    Subject::Member { pool, .. } => Some(Subject::Pool(pool.clone())),
                    Subject::VirtualServer(name) if site::of_key(name).is_none() => {
                        Some(Subject::All)
                    }
                    _ => None,
                };
                for subject in whole.into_iter().chain([subject.clone()]) {
                    rates.entry(subject).or_default().add(grown);
                }
            }
        }
        self.history.retain(|subject, _| rates.contains_key(subject));
        for (subject, it) in &rates {
            let history = self.history.entry(subject.clone()).or_default();
            if history.len() == HISTORY_MAX_COUNT {
                history.pop_front();
            }
            history.push_back(
                [it.requests, it.failures, it.responses, it.response_us].map(|it| it as f32),
            );
        }
        self.rates = rates;
        self.previous = Some((now_ms, runs));
    }

    /// The latest rates; none before there were two samples.
    pub(crate) fn rates(&self, subject: &Subject) -> Option<Rates> {
        self.rates.get(subject).copied()
    }

    /// Requests per second, oldest first.
    pub(crate) fn history(&self, subject: &Subject) -> Vec<f64> {
        self.history.get(subject).into_iter().flatten().map(|sample| sample[0].into()).collect()
    }

    /// The recent error ratio and response time.
    pub(crate) fn quality(&self, subject: &Subject) -> Quality {
        let samples =
            self.history.get(subject).into_iter().flatten().rev().take(QUALITY_SAMPLE_COUNT);
        let [requests, failures, responses, response_us] = samples
            .fold([0.0; 4], |sum: [f64; 4], it| std::array::from_fn(|i| sum[i] + f64::from(it[i])));
        Quality {
            error_ratio: (requests > 0.0).then(|| (failures / requests).min(1.0)),
            response_us: (responses > 0.0).then(|| response_us / responses),
        }
    }

    /// The cells for the request rate, the error ratio and the response time. A rate is 0 until there are requests.
    pub(crate) fn cells(&self, subject: &Subject) -> [Cell; 3] {
        let rate = format::rate(self.rates(subject).unwrap_or_default().requests);
        let Quality { error_ratio, response_us } = self.quality(subject);
        let cell = |value: Option<f64>, text: fn(f64) -> String| {
            Cell::Number(value.unwrap_or(-1.0), value.map_or_else(|| "–".to_owned(), text))
        };
        [
            Cell::Rate(self.history(subject), format!("{rate} /s")),
            cell(error_ratio, |ratio| format!("{} %", format::rate(ratio * 100.0))),
            cell(response_us, |us| format::duration(us as u64)),
        ]
    }
}

impl Rates {
    fn add(&mut self, [requests, failures, received, sent, responses, response_us]: [f64; 6]) {
        self.requests += requests;
        self.failures += failures;
        self.received_bytes += received;
        self.sent_bytes += sent;
        self.responses += responses;
        self.response_us += response_us;
    }
}

fn runs(status: &ClusterStatus) -> Vec<Run> {
    let nodes = status.nodes.iter().filter_map(|report| report.status.as_ref());
    nodes
        .map(|node| Run { id: (node.name.clone(), node.started_at_ms), totals: totals(node) })
        .collect()
}

fn totals(node: &NodeStatus) -> BTreeMap<Subject, Totals> {
    let mut totals = BTreeMap::<Subject, Totals>::new();
    let mut add = |name: String, more: [u64; 4]| {
        let all = totals.entry(Subject::VirtualServer(name)).or_default();
        all.iter_mut().zip(more).for_each(|(sum, more)| *sum += more);
    };
    for it in &node.virtual_servers {
        let more =
            [it.requests_total, it.failures_total, it.received_bytes_total, it.sent_bytes_total];
        add(it.name.clone(), more);
    }
    for it in &node.sites {
        let more =
            [it.requests_total, it.failures_total, it.received_bytes_total, it.sent_bytes_total];
        add(site::key(&it.name), more);
    }
    // What the kernel forwards, no worker counts.
    for it in node.kernel.iter().flat_map(|kernel| &kernel.virtual_servers) {
        add(it.name.clone(), [it.flows, packets::failures(it), it.bytes_in, it.bytes_out]);
    }
    for it in node.members.iter().filter(|member| member.requests_total > 0) {
        let subject = Subject::Member { pool: it.pool.clone(), member: it.member.clone() };
        let (failures, responses) = (it.failures_total + it.responses.error_count, it.responses);
        totals.insert(
            subject,
            [it.requests_total, failures, 0, 0, responses.count, responses.time_us],
        );
    }
    totals
}

#[cfg(test)]
mod tests;
