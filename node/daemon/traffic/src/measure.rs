//! Samples the existing traffic counters for the metrics history.

use std::collections::HashMap;
use std::sync::Arc;

use ballast_balance::Pool;
use ballast_filters::CacheResult;
use ballast_model::status::{KernelVirtualServer, Outcomes};
use ballast_telemetry::histogram::{BUCKET_COUNT, upper_bound_us};
use ballast_telemetry::{FailureReason, Histogram, PoolCounters, VirtualServerTotals};
use ballast_timeline::{Field, Reading, Series, names};

use super::Traffic;

// The index of each value in `field_names`. The values that pools aggregate from their members come first.
const CONNECTIONS: Field = 0;
const MEMBERS_DOWN: Field = 1;
const WENT_DOWN: Field = 2;
const QUEUED: Field = 3;
const MEMBERS: Field = 4;
const CONNECTIONS_OPENED: Field = 5;
const RECEIVED_BYTES: Field = 6;
const SENT_BYTES: Field = 7;
const REQUESTS: Field = 8;
const FAILED: Field = 9;
const RESPONSES: Field = 10;
const CONNECT: Field = RESPONSES + 6;
const QUEUE: Field = CONNECT + TIME_FIELD_COUNT;
const CACHE: Field = QUEUE + TIME_FIELD_COUNT;
const FAILURES: Field = CACHE + CacheResult::ALL.len() as Field;
/// Comes last, so that the total of all virtual servers can leave it out.
const LATENCY: Field = FAILURES + FailureReason::ALL.len() as Field;
/// The fields of a duration histogram: its buckets and its sum.
const TIME_FIELD_COUNT: Field = BUCKET_COUNT as Field + 1;

/// The names of all values, indexed by field.
pub(crate) fn field_names() -> Vec<String> {
    let single = [
        names::CONNECTIONS,
        names::MEMBERS_DOWN,
        names::WENT_DOWN,
        names::QUEUED,
        names::MEMBERS,
        names::CONNECTIONS_OPENED,
        names::RECEIVED_BYTES,
        names::SENT_BYTES,
        names::REQUESTS,
        names::FAILED,
    ];
    let classes = ["1xx", "2xx", "3xx", "4xx", "5xx", "none"];
    let longest_us = (0..BUCKET_COUNT).filter_map(upper_bound_us).max().unwrap_or_default();
    let times = |time: &'static str| {
        let buckets = (0..BUCKET_COUNT).map(upper_bound_us);
        let buckets = buckets.map(move |bound_us| names::bucket(time, bound_us, longest_us));
        buckets.chain([format!("{time}{}", names::SUM)])
    };
    let reasons = FailureReason::ALL.iter().map(|reason| reason.code());
    let single = single.into_iter().map(str::to_owned);
    single
        .chain(classes.map(|class| format!("{}{class}", names::RESPONSES)))
        .chain([names::CONNECT, names::QUEUE].into_iter().flat_map(times))
        .chain(CacheResult::ALL.map(|result| format!("{}{}", names::CACHE, result.as_str())))
        .chain(reasons.map(|reason| format!("{}{reason}", names::FAILURES)))
        .chain(times(names::LATENCY))
        .collect()
}

impl Traffic {
    /// Calls `take` with the current reading of each series. After a takeover, the successor counts the members.
    pub fn measure(&self, has_successor: bool, take: &mut dyn FnMut(Reading<'_>)) {
        let mut totals = Totals::default();
        let all = Series::all();
        take(Reading { series: all, part_of: None, levels: &[], totals: &[] });
        let kernel = self.kernel_status().unwrap_or_default().virtual_servers;
        let kernel: HashMap<_, _> = kernel.iter().map(|it| (it.name.as_str(), it)).collect();
        let snapshot = Arc::clone(&self.snapshot.borrow());
        for server in self.records.counters.all() {
            // The latency of a layer 4 virtual server is how long its connections lasted, which is no response time.
            let declared = snapshot.state.config.virtual_servers.get(server.name());
            let is_http = declared.is_some_and(|it| it.spec.protocol.is_http());
            let mut counted = server.totals_without_phases();
            if let Some(forwarded) = kernel.get(server.name()) {
                add_forwarded(&mut counted, forwarded);
            }
            totals.begin().add_virtual_server(
                (&counted, server.outcomes()),
                &self.filters.cache.results(server.name()),
            );
            take(Reading {
                series: Series::virtual_server(server.name()),
                part_of: Some((all, if is_http { Field::MAX } else { LATENCY })),
                levels: &[(CONNECTIONS, counted.connections)],
                totals: &totals.0,
            });
        }
        for site in self.records.counters.used_sites() {
            let key = ballast_model::spec::site::key(site.name());
            totals
                .begin()
                .add_site((&site.totals(), site.outcomes()), &self.filters.cache.results(&key));
            // Their requests are in the total of their virtual servers already.
            let series = Series::virtual_server(&key);
            take(Reading { series, part_of: None, levels: &[], totals: &totals.0 });
        }
        let counted = self.records.counters.pools();
        let pools = Arc::clone(&self.plane.pools().borrow());
        for pool in pools.values() {
            let counters = counted.get(pool.name()).map(AsRef::as_ref);
            measure_pool((pool, has_successor), counters, &mut totals, take);
        }
    }
}

/// Adds a virtual server's kernel-forwarded traffic to the totals of the workers.
fn add_forwarded(counted: &mut VirtualServerTotals, forwarded: &KernelVirtualServer) {
    counted.connections += forwarded.open_flows;
    counted.connections_total += forwarded.flows;
    counted.received_bytes_total += forwarded.bytes_in;
    counted.sent_bytes_total += forwarded.bytes_out;
}

/// Samples a pool and its members. `totals` is scratch space.
fn measure_pool(
    (pool, has_successor): (&Pool, bool),
    counters: Option<&PoolCounters>,
    totals: &mut Totals,
    take: &mut dyn FnMut(Reading<'_>),
) {
    let series = Series::pool(pool.name());
    let queued = pool.queue().waiting_count() as u64;
    totals.begin().add_counted(counters);
    take(Reading {
        series,
        part_of: None,
        levels: &[
            (QUEUED, queued),
            (MEMBERS, if has_successor { 0 } else { pool.members().len() as u64 }),
        ],
        totals: &totals.0,
    });
    // Sorted by name, and present only if the pool has per-member metrics.
    let own = counters.map(PoolCounters::members).unwrap_or_default();
    for member in pool.members() {
        let state = &member.state;
        let (_, went_down) = state.health.changes();
        let place = own.binary_search_by(|counters| counters.name().cmp(&member.name)).ok();
        let totals = totals.begin();
        totals.add(WENT_DOWN, [went_down]);
        totals.add(REQUESTS, [state.traffic.requests_total()]);
        totals.add(FAILED, [state.traffic.failures_total()]);
        totals.add_counted(place.and_then(|place| own.get(place)).map(AsRef::as_ref));
        let is_down = u64::from(!state.health.is_up() && !has_successor);
        take(Reading {
            series: Series::member(pool.name(), &member.name),
            part_of: Some((series, WENT_DOWN + 1)),
            levels: &[(CONNECTIONS, state.traffic.in_flight()), (MEMBERS_DOWN, is_down)],
            totals: &totals.0,
        });
    }
}

/// The nonzero counters, in field order.
#[derive(Default)]
struct Totals(Vec<(Field, u64)>);

impl Totals {
    /// Clears the counters of the previous series.
    fn begin(&mut self) -> &mut Self {
        self.0.clear();
        self
    }

    /// Adds the values of consecutive fields, starting at `first`.
    fn add(&mut self, first: Field, values: impl IntoIterator<Item = u64>) {
        self.0.extend((first..).zip(values).filter(|(_, value)| *value > 0));
    }

    fn add_times(&mut self, first: Field, times: &Histogram) {
        self.add(first, times.buckets.into_iter().chain([times.sum_us]));
    }

    fn add_virtual_server(
        &mut self,
        (counted, outcomes): (&VirtualServerTotals, Outcomes),
        cache_results: &[u64],
    ) {
        self.add(CONNECTIONS_OPENED, [counted.connections_total]);
        self.add(RECEIVED_BYTES, [counted.received_bytes_total]);
        self.add(SENT_BYTES, [counted.sent_bytes_total]);
        self.add(FAILED, [outcomes.failed_count]);
        self.add(RESPONSES, counted.responses.into_iter().chain([counted.unanswered_total]));
        self.add(CACHE, cache_results.iter().copied());
        self.add(FAILURES, counted.failures);
        self.add_times(LATENCY, &counted.latency);
    }

    fn add_site(
        &mut self,
        (counted, outcomes): (&ballast_telemetry::site::SiteTotals, Outcomes),
        cache_results: &[u64],
    ) {
        self.add(RECEIVED_BYTES, [counted.received_bytes_total]);
        self.add(SENT_BYTES, [counted.sent_bytes_total]);
        self.add(FAILED, [outcomes.failed_count]);
        self.add(RESPONSES, counted.responses);
        self.add(CACHE, cache_results.iter().copied());
        self.add(FAILURES, counted.failures.iter().copied());
        self.add_times(LATENCY, &counted.latency);
    }

    /// Adds the counters of a pool, or of a member that has its own.
    fn add_counted(&mut self, counters: Option<&PoolCounters>) {
        let Some(counted) = counters.map(PoolCounters::totals) else { return };
        self.add(RESPONSES, counted.responses.into_iter().chain([counted.unanswered_total]));
        self.add_times(CONNECT, &counted.connect);
        self.add_times(QUEUE, &counted.queue);
        self.add(FAILURES, counted.failures);
    }
}

#[cfg(test)]
mod tests {
    use ballast_telemetry::VirtualServerCounters;

    use super::*;

    #[test]
    fn field_names_match_field_indexes() {
        let names = field_names();
        let name = |field: Field| names[usize::from(field)].as_str();
        assert_eq!(name(CONNECTIONS), names::CONNECTIONS);
        assert_eq!(name(WENT_DOWN), names::WENT_DOWN);
        assert_eq!(name(MEMBERS), names::MEMBERS);
        assert_eq!(name(FAILED), names::FAILED);
        assert_eq!(name(RESPONSES + 5), "responses.none");
        assert_eq!(name(LATENCY), "latency_us.64");
        assert_eq!(name(LATENCY + TIME_FIELD_COUNT - 1), "latency_us.sum");
        assert_eq!(name(LATENCY + TIME_FIELD_COUNT - 2), "latency_us.above.67108864");
        assert_eq!(name(QUEUE), "queue_us.64");
        let reasons = names[usize::from(FAILURES)..usize::from(LATENCY)].iter();
        let expected = FailureReason::ALL.iter().map(|it| format!("failures.{}", it.code()));
        assert!(reasons.eq(&expected.collect::<Vec<_>>()));
    }

    #[test]
    fn counters_map_to_the_expected_field_names() {
        let counters = VirtualServerCounters::new("shop", 2);
        counters.shard(0).request(200, 1_000);
        counters.shard(1).request(503, 70_000_000);
        counters.shard(1).failure(FailureReason::NoMember);
        let mut totals = Totals::default();
        totals.begin().add_virtual_server(
            (&counters.totals_without_phases(), counters.outcomes()),
            &[3, 0, 0, 1],
        );
        let names = field_names();
        let told = totals.0.iter();
        let told = told.map(|(field, value)| (names[usize::from(*field)].as_str(), *value));
        assert_eq!(
            told.collect::<Vec<_>>(),
            [
                ("responses.2xx", 1),
                ("responses.5xx", 1),
                ("cache.hit", 3),
                ("cache.miss", 1),
                ("failures.no_member", 1),
                ("latency_us.1024", 1),
                ("latency_us.above.67108864", 1),
                ("latency_us.sum", 70_001_000),
            ]
        );
    }
}
