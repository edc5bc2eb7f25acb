//! What this node shares with the other traffic nodes while it serves, in the shapes of the planes and
//! of the API.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use ballast_balance::PoolMap;
use ballast_l4_kernel::KernelPlane;
use ballast_l4_kernel::flows::{self, FlowExchange};
use ballast_model::status::{PersistenceTableStatus, SharePeerStatus};
use ballast_policy::limiter::Consumption;
use ballast_share::{FLOWS_MAX_BYTES, Flows, Limits, Share};
use ballast_telemetry::prometheus::{Metrics, families};
use ballast_virtual_servers::RateLimits;
use bytes::Bytes;
use tokio::sync::watch;

/// Shares the tables of these pools, those limits and flows.
pub(crate) fn start(
    pools: watch::Receiver<PoolMap>,
    limits: Arc<RateLimits>,
    flows: FlowExchange,
) -> Share {
    // Random, and never 0, which means "no process".
    let boot = RandomState::new().hash_one(0_u8).max(1);
    Share::new(boot, pools, Arc::new(SharedLimits(limits)), Some(Arc::new(SharedFlows(flows))))
}

struct SharedFlows(FlowExchange);

const _: () = assert!(flows::PART_MAX_BYTES <= FLOWS_MAX_BYTES);

impl Flows for SharedFlows {
    fn are_used(&self) -> bool {
        self.0.is_used()
    }

    fn gather(&self, node_ids: &BTreeSet<u64>) -> u64 {
        self.0.gather(node_ids)
    }

    fn has_more(&self, node_id: u64, boot: u64) -> bool {
        self.0.has_more(node_id, boot)
    }

    fn next(&self, node_id: u64, boot: u64) -> Bytes {
        Bytes::from_owner(self.0.next(node_id, boot))
    }

    fn told(&self, node_id: u64, wants_all: bool) {
        self.0.confirm(node_id, wants_all);
    }

    fn has_told(&self, node_id: u64, position: u64) -> bool {
        self.0.has_told(node_id, position)
    }

    fn take_in(&self, node_id: u64, boot: u64, told: &[u8]) {
        if let Err(error) = self.0.take_in(node_id, boot, told) {
            tracing::debug!(node_id, %error, "ignoring flows synced from another node");
        }
    }

    fn needs_resync_from(&self, node_id: u64) -> bool {
        self.0.lacks_some_of(node_id)
    }
}

struct SharedLimits(Arc<RateLimits>);

impl Limits for SharedLimits {
    fn passed_count(&self) -> u64 {
        self.0.counts().passed_count
    }

    fn publish(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize {
        self.0.publish(from, max_count, out)
    }

    fn dump(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize {
        self.0.dump(from, max_count, out)
    }

    fn absorb(&self, consumption: &Consumption) {
        self.0.absorb(consumption);
    }

    fn merge(&self, owed: &Consumption) {
        self.0.merge(owed);
    }
}

/// The tables of pools that remember clients, or did. The kernel's entries are added to those of the workers.
pub(crate) fn tables(pools: &PoolMap, kernel: &KernelPlane) -> Vec<PersistenceTableStatus> {
    let used = pools.values().filter(|pool| pool.persistence_table().is_used());
    let table = used.map(|pool| {
        let counts = pool.persistence_table().counts();
        PersistenceTableStatus {
            pool: pool.name().to_owned(),
            entry_count: counts.entry_count as u64,
            entry_max_count: counts.capacity as u64,
            evicted_total: counts.evicted_count,
        }
    });
    let mut tables: Vec<_> = table.collect();
    for other in kernel.flows().persistence_tables() {
        match tables.iter_mut().find(|table| table.pool == other.pool) {
            Some(table) => {
                table.entry_count += other.entry_count;
                table.entry_max_count += other.entry_max_count;
                table.evicted_total += other.evicted_total;
            }
            None => tables.push(other),
        }
    }
    tables.sort_by(|one, other| one.pool.cmp(&other.pool));
    tables
}

/// How the other nodes are told.
pub fn peers(share: &Share) -> Vec<SharePeerStatus> {
    let peers = share.peers().unwrap_or_default().into_iter();
    let status = peers.map(|peer| SharePeerStatus {
        node: peer.node,
        reachable: peer.is_reachable,
        lag_ms: peer.lag_ms,
        pending_count: peer.pending_count,
        dropped_total: peer.dropped_count,
        full_transfers_total: peer.full_count,
    });
    status.collect()
}

/// Writes the metrics of tables and of sharing.
pub(crate) fn write_metrics(
    metrics: &mut Metrics,
    pools: &PoolMap,
    kernel: &KernelPlane,
    share: &Share,
) {
    let tables = tables(pools, kernel);
    let mut entries = metrics.family(families::PERSISTENCE_ENTRIES);
    for table in &tables {
        entries.sample(&[("pool", &table.pool)], table.entry_count);
    }
    let mut evictions = metrics.family(families::PERSISTENCE_EVICTIONS_TOTAL);
    for table in &tables {
        evictions.sample(&[("pool", &table.pool)], table.evicted_total);
    }
    let received = share.received();
    for (family, value) in [
        (families::SHARE_RECEIVED_MESSAGES_TOTAL, received.message_count),
        (families::SHARE_RECEIVED_ENTRIES_TOTAL, received.record_count),
        (families::SHARE_APPLIED_ENTRIES_TOTAL, received.news_count),
        (families::SHARE_ABSORBED_LIMITS_TOTAL, received.consumption_count),
        (families::SHARE_REFUSED_MESSAGES_TOTAL, received.refused_count),
        (families::SHARE_UNKNOWN_ENTRIES_TOTAL, received.unknown_count),
    ] {
        metrics.single(family, value);
    }
    write_peers(metrics, share);
}

fn write_peers(metrics: &mut Metrics, share: &Share) {
    let peers = share.peers().unwrap_or_default();
    let mut lag = metrics.family(families::SHARE_LAG);
    for peer in &peers {
        lag.sample(&[("peer", &peer.node)], peer.lag_ms as f64 / 1_000.0);
    }
    let mut pending = metrics.family(families::SHARE_PENDING);
    for peer in &peers {
        pending.sample(&[("peer", &peer.node)], peer.pending_count);
    }
    for (family, value) in [
        (
            families::SHARE_SENT_MESSAGES_TOTAL,
            (|peer| peer.message_count) as fn(&ballast_share::PeerCounts) -> u64,
        ),
        (families::SHARE_SENT_ENTRIES_TOTAL, |peer| peer.record_count),
        (families::SHARE_DROPPED_TOTAL, |peer| peer.dropped_count),
        (families::SHARE_FULL_TRANSFERS_TOTAL, |peer| peer.full_count),
    ] {
        let mut family = metrics.family(family);
        for peer in &peers {
            family.sample(&[("peer", &peer.node)], value(peer));
        }
    }
}
