//! Counters of a site. They are smaller than a virtual server's, and take memory only on workers that serve the site.
//!
//! Invariant: a shard is written by one worker only.

use std::array;
use std::sync::OnceLock;

use ballast_model::status::{Outcomes, SiteStatus};

use crate::counters::{Counter, STATUS_CLASS_COUNT, status_class};
use crate::histogram::{Histogram, HistogramShard};
use crate::memory::MemoryUse;
use crate::outcome::OutcomeCounters;
use crate::reason::FailureReason;
use crate::recent::Recent;

/// Counters of one site, on all its virtual servers.
#[derive(Debug)]
pub struct SiteCounters {
    name: String,
    shards: Box<[OnceLock<Box<SiteShard>>]>,
    recent: Recent,
}

/// What one worker counts for one site.
#[derive(Debug, Default)]
#[repr(align(64))]
pub struct SiteShard {
    /// 1xx to 5xx, and then requests without a response.
    responses: [Counter; STATUS_CLASS_COUNT + 1],
    /// What its clients got.
    pub outcomes: OutcomeCounters,
    received_bytes: Counter,
    sent_bytes: Counter,
    compressed: Counter,
    latency: HistogramShard,
    failures: OnceLock<Box<[Counter; FailureReason::COUNT]>>,
    memory: MemoryUse,
}

/// The sums of a site's counters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteTotals {
    /// Requests by status class: 1xx to 5xx, and then those without a response.
    pub responses: [u64; STATUS_CLASS_COUNT + 1],
    /// Failures, in the order of [`FailureReason::ALL`]. Empty if there were none.
    pub failures: Vec<u64>,
    /// Bytes received from clients.
    pub received_bytes_total: u64,
    /// Bytes sent to clients.
    pub sent_bytes_total: u64,
    /// Time from first byte to last.
    pub latency: Histogram,
}

impl SiteShard {
    /// Counts a request that took `total_us`. A `status` of 0 means no response.
    pub fn request(&self, status: u16, total_us: u64, received_bytes: u64, sent_bytes: u64) {
        self.responses[status_class(status).unwrap_or(STATUS_CLASS_COUNT)].add(1);
        self.latency.record(total_us);
        self.received_bytes.add(received_bytes);
        self.sent_bytes.add(sent_bytes);
    }

    /// Counts a response that was compressed.
    pub fn compressed(&self) {
        self.compressed.add(1);
    }

    /// Counts why a request failed.
    pub fn failure(&self, reason: FailureReason) {
        let failures =
            self.failures.get_or_init(|| Box::new(array::from_fn(|_| Counter::default())));
        failures[reason.index()].add(1);
    }

    /// The site's use of this worker's buffering memory.
    pub fn memory(&self) -> &MemoryUse {
        &self.memory
    }
}

impl SiteCounters {
    pub(crate) fn new(name: &str, worker_count: usize) -> Self {
        let shards = (0..worker_count.max(1)).map(|_| OnceLock::new()).collect();
        Self { name: name.to_owned(), shards, recent: Recent::default() }
    }

    /// The site's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// What `worker` counts in.
    #[inline]
    pub fn shard(&self, worker: usize) -> &SiteShard {
        self.shards.get(worker).unwrap_or(&self.shards[0]).get_or_init(Box::default)
    }

    /// Whether the site has had a request.
    pub fn is_used(&self) -> bool {
        self.used_shards().next().is_some()
    }

    /// Everything that was counted, of all workers.
    pub fn totals(&self) -> SiteTotals {
        let add = |sums: &mut [u64], counters: &[Counter]| {
            sums.iter_mut().zip(counters).for_each(|(sum, it)| *sum = sum.wrapping_add(it.value()));
        };
        let mut totals = SiteTotals::default();
        for shard in self.used_shards() {
            add(&mut totals.responses, &shard.responses);
            if let Some(failures) = shard.failures.get() {
                totals.failures.resize(FailureReason::COUNT, 0);
                add(&mut totals.failures, &**failures);
            }
            totals.received_bytes_total += shard.received_bytes.value();
            totals.sent_bytes_total += shard.sent_bytes.value();
            totals.latency.add(&shard.latency);
        }
        totals
    }

    /// The traffic that this node reports of the site.
    pub fn status(&self) -> SiteStatus {
        let (totals, mut status) = (self.totals(), SiteStatus::default());
        status.name.clone_from(&self.name);
        status.requests_total = totals.responses.iter().sum();
        status.failures_total = totals.failures.iter().sum();
        status.received_bytes_total = totals.received_bytes_total;
        status.sent_bytes_total = totals.sent_bytes_total;
        status.compressed_total = self.used_shards().map(|shard| shard.compressed.value()).sum();
        status.recent = self.recent.until(self.outcomes());
        status.is_short_of_memory = self.used_shards().any(|shard| shard.memory.is_short());
        status
    }

    /// Like [`VirtualServerCounters::sample`](crate::VirtualServerCounters::sample).
    pub fn sample(&self) {
        self.recent.sample(self.outcomes());
    }

    fn used_shards(&self) -> impl Iterator<Item = &SiteShard> {
        self.shards.iter().filter_map(|shard| shard.get().map(Box::as_ref))
    }

    /// The outcomes of its requests.
    pub fn outcomes(&self) -> Outcomes {
        OutcomeCounters::sum(self.used_shards().map(|shard| &shard.outcomes))
    }
}
