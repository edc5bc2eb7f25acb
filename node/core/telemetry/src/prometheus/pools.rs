//! The families of pools and of their members.

use super::families::{self, FamilyDescription};
use super::{MEMBER_SERIES_MAX_COUNT, Metrics};
use crate::histogram::Histogram;
use crate::pool::{PoolCounters, PoolTotals, RetryKind};
use crate::reason::FailureReason;

/// Most pools with series of their own; of further ones only the number is told.
pub const POOL_SERIES_MAX_COUNT: usize = 10_000;

/// What a pool is at this moment, besides what was counted.
#[derive(Debug, Default)]
pub struct PoolFacts<'a> {
    /// The pool.
    pub name: &'a str,
    /// None where it has served nothing.
    pub counters: Option<&'a PoolCounters>,
    /// Requests or connections in flight to its members.
    pub in_flight: u64,
    /// Requests that wait for a member with room.
    pub queued: u64,
    /// Members that take requests.
    pub available_members: u64,
    /// Members that are ejected.
    pub ejected_members: u64,
    /// Ejections so far, by cause.
    pub ejections: Vec<(&'static str, u64)>,
    /// Requests that its circuit breaker has refused, by the limit; empty where it has none.
    pub circuit_refused: Vec<(&'static str, u64)>,
    /// Limits of the circuit breaker that are reached, as 1 or 0.
    pub circuit_open: Vec<(&'static str, bool)>,
    /// Requests that may be in flight by its adaptive limit, where it has one.
    pub concurrency_limit: Option<u64>,
    /// How often members were found to be up and to be down: name, up, down.
    pub health_changes: Vec<(&'a str, u64, u64)>,
}

/// Writes the families of all pools.
pub fn write_pools(metrics: &mut Metrics, pools: &[PoolFacts<'_>]) {
    let shown = &pools[..pools.len().min(POOL_SERIES_MAX_COUNT)];
    write_gauges(metrics, shown);
    let totals: Vec<_> = shown
        .iter()
        .map(|pool| (pool.name, pool.counters.map(PoolCounters::totals).unwrap_or_default()))
        .collect();
    write_counters(metrics, &totals);
    write_labelled(metrics, families::POOL_EJECTIONS_TOTAL, "cause", shown, |pool| &pool.ejections);
    write_labelled(metrics, families::POOL_CIRCUIT_REFUSED_TOTAL, "limit", shown, |pool| {
        &pool.circuit_refused
    });
    let mut family = metrics.family(families::POOL_CIRCUIT_OPEN);
    for pool in shown {
        for (limit, is_open) in &pool.circuit_open {
            family.sample(&[("pool", pool.name), ("limit", limit)], u8::from(*is_open));
        }
    }
    let mut family = metrics.family(families::POOL_CONCURRENCY_LIMIT);
    for pool in shown {
        if let Some(limit) = pool.concurrency_limit {
            family.sample(&[("pool", pool.name)], limit);
        }
    }
    write_members(metrics, shown);
    metrics.single(families::POOLS, pools.len());
}

fn write_gauges(metrics: &mut Metrics, shown: &[PoolFacts<'_>]) {
    let mut gauge = |family, value: fn(&PoolFacts<'_>) -> u64| {
        let mut family = metrics.family(family);
        for pool in shown {
            family.sample(&[("pool", pool.name)], value(pool));
        }
    };
    gauge(families::POOL_IN_FLIGHT, |pool| pool.in_flight);
    gauge(families::POOL_QUEUED, |pool| pool.queued);
    gauge(families::POOL_AVAILABLE_MEMBERS, |pool| pool.available_members);
    gauge(families::POOL_EJECTED_MEMBERS, |pool| pool.ejected_members);
}

fn write_counters(metrics: &mut Metrics, pools: &[(&str, PoolTotals)]) {
    let mut requests = metrics.family(families::POOL_REQUESTS_TOTAL);
    for (pool, totals) in pools {
        classes(totals, |class, count| requests.sample(&[("pool", pool), ("class", class)], count));
    }
    let mut failures = metrics.family(families::POOL_FAILURES_TOTAL);
    for (pool, totals) in pools {
        reasons(totals, |reason, count| {
            failures.sample(&[("pool", pool), ("reason", reason)], count);
        });
    }
    let mut retries = metrics.family(families::POOL_RETRIES_TOTAL);
    for (pool, totals) in pools {
        for (kind, count) in RetryKind::ALL.iter().zip(totals.retries) {
            if count > 0 {
                retries.sample(&[("pool", pool), ("cause", kind.as_str())], count);
            }
        }
    }
    let mut refused = metrics.family(families::POOL_RETRIES_REFUSED_TOTAL);
    for (pool, totals) in pools {
        refused.sample(&[("pool", pool)], totals.retries_refused_total);
    }
    let mut times = |family, of: fn(&PoolTotals) -> &Histogram| {
        let mut family = metrics.family(family);
        for (pool, totals) in pools {
            if of(totals).count() > 0 {
                family.histogram(&[("pool", pool)], of(totals));
            }
        }
    };
    times(families::POOL_QUEUE_DURATION, |totals| &totals.queue);
    times(families::POOL_CONNECT_DURATION, |totals| &totals.connect);
    times(families::POOL_RESPONSE_DURATION, |totals| &totals.response);
}

fn write_labelled<'a>(
    metrics: &mut Metrics,
    family: &'static FamilyDescription,
    label: &str,
    shown: &'a [PoolFacts<'_>],
    of: fn(&'a PoolFacts<'_>) -> &'a [(&'static str, u64)],
) {
    let mut family = metrics.family(family);
    for pool in shown {
        for (value, count) in of(pool) {
            family.sample(&[("pool", pool.name), (label, value)], count);
        }
    }
}

fn write_members(metrics: &mut Metrics, shown: &[PoolFacts<'_>]) {
    let mut changes = metrics.family(families::MEMBER_HEALTH_CHANGES_TOTAL);
    let all = shown.iter().flat_map(|pool| {
        pool.health_changes.iter().map(|(member, up, down)| (pool.name, *member, up, down))
    });
    for (pool, member, up, down) in all.take(MEMBER_SERIES_MAX_COUNT) {
        for (to, count) in [("up", up), ("down", down)] {
            changes.sample(&[("pool", pool), ("member", member), ("to", to)], count);
        }
    }
    let members: Vec<_> = shown
        .iter()
        .flat_map(|pool| {
            let members = pool.counters.map(PoolCounters::members).unwrap_or_default();
            members.into_iter().map(|member| (pool.name, member.totals(), member))
        })
        .take(MEMBER_SERIES_MAX_COUNT)
        .collect();
    let mut responses = metrics.family(families::MEMBER_RESPONSES_TOTAL);
    for (pool, totals, member) in &members {
        classes(totals, |class, count| {
            let labels = [("pool", *pool), ("member", member.name()), ("class", class)];
            responses.sample(&labels, count);
        });
    }
    let mut failures = metrics.family(families::MEMBER_FAILURES_BY_REASON_TOTAL);
    for (pool, totals, member) in &members {
        reasons(totals, |reason, count| {
            let labels = [("pool", *pool), ("member", member.name()), ("reason", reason)];
            failures.sample(&labels, count);
        });
    }
    let mut connects = metrics.family(families::MEMBER_CONNECT_DURATION);
    for (pool, totals, member) in &members {
        if totals.connect.count() > 0 {
            connects.histogram(&[("pool", *pool), ("member", member.name())], &totals.connect);
        }
    }
}

fn classes(totals: &PoolTotals, mut sample: impl FnMut(&str, u64)) {
    for (class, count) in ["1xx", "2xx", "3xx", "4xx", "5xx"].iter().zip(totals.responses) {
        sample(class, count);
    }
    sample("none", totals.unanswered_total);
}

fn reasons(totals: &PoolTotals, mut sample: impl FnMut(&str, u64)) {
    for (reason, count) in FailureReason::ALL.iter().zip(totals.failures) {
        if count > 0 {
            sample(reason.code(), count);
        }
    }
}
