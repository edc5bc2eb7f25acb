//! The data plane, as VRRP and BGP see it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use ballast_ha::{Forwarding, PoolSight, Quiet, TrafficView};
use ballast_l4_kernel::Shortfall;
use ballast_model::status::Outcomes;
use futures_util::future::BoxFuture;

use crate::Traffic;

mod pools;

/// How long a worker may show no sign of life before the node gives its floating addresses up.
pub(crate) const STALL_LIMIT: Duration = Duration::from_millis(500);

/// How long one may wait for its turn before other nodes are to serve its clients. It goes on by itself, so that to give
/// the addresses up would cost more than the wait does.
pub(crate) const WAIT_LIMIT: Duration = Duration::from_secs(2);

/// Longest time between two looks at the workers for which they count as watched. Where more has passed, whoever looks had
/// to wait as well, as on a machine that stood still: they could show no sign of life until now.
pub(crate) const LOOK_GAP_MAX: Duration = Duration::from_millis(300);

/// How long other nodes may take to hear the last of clients and flows before addresses go to one of them.
pub(crate) const SETTLE_LIMIT: Duration = Duration::from_millis(500);

/// How often a failover checks whether old processes have ended.
pub(crate) const OLD_PROCESS_INTERVAL: Duration = Duration::from_millis(20);

/// How long workers may take to close connections.
pub(crate) const CUT_LIMIT: Duration = Duration::from_millis(100);
/// How long old processes may take to learn of that, and to close theirs.
const OLD_PROCESS_CUT_LIMIT: Duration = Duration::from_secs(1);

/// The data plane, as VRRP and BGP see it.
pub struct View {
    traffic: Arc<Traffic>,
    watch: Mutex<Watch>,
    accept_errors: Mutex<AcceptErrors>,
}

impl View {
    /// A view of this data plane.
    pub fn new(traffic: Arc<Traffic>) -> Self {
        Self {
            traffic,
            watch: Mutex::new(Watch::new(Instant::now())),
            accept_errors: Mutex::default(),
        }
    }
}

/// How long the workers have been watched without a break.
#[derive(Debug)]
pub(crate) struct Watch {
    since: Instant,
    last: Instant,
}

impl Watch {
    fn new(now: Instant) -> Self {
        Self { since: now, last: now }
    }

    /// Notes a look at them; for how long they have been watched by now.
    fn look(&mut self, now: Instant) -> Duration {
        if now.duration_since(self.last) > LOOK_GAP_MAX {
            self.since = now;
        }
        self.last = now;
        now.duration_since(self.since)
    }
}

/// Follows the count of failed accepts. A worker that cannot accept tries again many times a second.
#[derive(Debug, Default)]
struct AcceptErrors {
    total: u64,
    /// When the present run of errors began, and when it last grew.
    run: Option<(Instant, Instant)>,
}

impl AcceptErrors {
    /// Takes in the count. Returns whether accepts have kept failing for [`WAIT_LIMIT`].
    fn persist(&mut self, total: u64, now: Instant) -> bool {
        self.run.take_if(|(_, last)| now - *last > WAIT_LIMIT / 2);
        if std::mem::replace(&mut self.total, total) < total {
            self.run = Some((self.run.map_or(now, |(first, _)| first), now));
        }
        self.run.is_some_and(|(first, last)| last - first >= WAIT_LIMIT)
    }
}

impl View {
    fn kernel_forwarding(&self) -> Forwarding {
        let Traffic { kernel, flows, .. } = &*self.traffic;
        match (kernel.fault(), kernel.shortfall()) {
            (None, None) => Forwarding::Well,
            (None, Some(shortfall)) if shortfall.is_left_to_workers => {
                // Only a peer that forwards in the kernel syncs connections.
                Forwarding::ByWorkers((flows.heard().heard_count > 0).then_some(shortfall.why))
            }
            // Not `Dead`: without a fit standby, the node's other virtual servers should keep working.
            (Some(why), _) | (None, Some(Shortfall { why, .. })) => Forwarding::Slow(why),
        }
    }
}

impl TrafficView for View {
    fn ready(&self) -> Result<(), String> {
        self.traffic.ready_for_addresses()
    }

    fn forwarding(&self) -> Forwarding {
        if let Some(fault) = self.traffic.geoip.fault() {
            return Forwarding::Dead(fault);
        }
        let mut watch = self.watch.lock().unwrap_or_else(PoisonError::into_inner);
        let watched = watch.look(Instant::now());
        let mut errors = self.accept_errors.lock().unwrap_or_else(PoisonError::into_inner);
        let cannot_accept =
            errors.persist(self.traffic.plane.totals().accept_errors_total, Instant::now());
        match self.traffic.plane.stalled(STALL_LIMIT) {
            Some(stall) if !stall.is_waiting && watched > STALL_LIMIT => {
                Forwarding::Dead(stall.to_string())
            }
            Some(stall) if stall.silence.min(watched) > WAIT_LIMIT => {
                Forwarding::Slow(stall.to_string())
            }
            _ if cannot_accept => Forwarding::Slow(
                "it cannot accept connections; check its file descriptor limit and its memory"
                    .to_owned(),
            ),
            _ => self.kernel_forwarding(),
        }
    }

    fn pool_up_percent(&self, pool: &str) -> Option<u8> {
        self.traffic.prober.pool_up_percent(pool)
    }

    fn pools(&self, note: &mut dyn FnMut(&str, PoolSight)) {
        let (all, now_ms) =
            (Arc::clone(&self.traffic.plane.pools().borrow()), ballast_clock::now_ms());
        let unrouted = self.traffic.kernel.unrouted_pools();
        for pool in all.values() {
            let mut sight = pools::sight(pool, now_ms);
            sight.is_down |= unrouted.contains(pool.name());
            note(pool.name(), sight);
        }
    }

    fn reaches(&self, pool: &str) -> BoxFuture<'static, Option<bool>> {
        let pool = self.traffic.plane.pools().borrow().get(pool).cloned();
        Box::pin(async move { pools::reaches(&*pool?).await })
    }

    fn some_members(&self, pool: &str) -> Vec<SocketAddr> {
        self.traffic
            .plane
            .pools()
            .borrow()
            .get(pool)
            .map(|it| pools::some_members(it))
            .unwrap_or_default()
    }

    fn sync_faster(&self) {
        self.traffic.sharing.hurry();
    }

    fn not_listening(&self) -> BTreeSet<String> {
        let listeners = Arc::clone(&self.traffic.plane.applied().borrow().listeners);
        let failed = listeners.iter().filter(|it| !it.listening && !it.http3 && it.error.is_some());
        // During a takeover, the previous process still has some listeners.
        let is_taking_over = self.traffic.inherited_status.load().is_some();
        failed.filter(|_| !is_taking_over).map(|it| it.virtual_server.clone()).collect()
    }

    fn take_clients(&self) -> Vec<IpAddr> {
        self.traffic.plane.take_clients()
    }

    fn received_bytes_total(&self) -> u64 {
        self.traffic.records.counters.all().iter().map(|it| it.received_bytes_total()).sum()
    }

    fn pool_outcomes(&self) -> BTreeMap<String, Outcomes> {
        let all = self.traffic.records.counters.pools();
        all.into_iter().map(|(name, it)| (name, it.outcomes())).collect()
    }

    fn accepted_totals(&self) -> BTreeMap<String, u64> {
        let all = self.traffic.records.counters.all();
        all.iter().map(|it| (it.name().to_owned(), it.connections_total())).collect()
    }

    fn quiesce(&self, addresses: Vec<IpAddr>, limit: Duration) -> BoxFuture<'static, Quiet> {
        let traffic = Arc::clone(&self.traffic);
        Box::pin(async move {
            let until = Instant::now() + limit;
            let quiet = traffic.plane.quiesce(&addresses, limit).await;
            // It is not known which addresses the clients of old processes use.
            while !traffic.old_processes().is_empty() && Instant::now() < until {
                tokio::time::sleep(OLD_PROCESS_INTERVAL).await;
            }
            tracing::debug!(
                left = quiet.left_count,
                "finished draining connections on floating addresses"
            );
            // Whoever is left goes on there, if its kernel knows the flow.
            traffic.sharing.settle(SETTLE_LIMIT).await;
            Box::new(quiet) as Quiet
        })
    }

    fn cut(&self, addresses: Vec<IpAddr>) -> BoxFuture<'static, ()> {
        let traffic = Arc::clone(&self.traffic);
        Box::pin(async move {
            let until = Instant::now() + OLD_PROCESS_CUT_LIMIT;
            traffic.cut_at(addresses.clone()).await;
            // Workers take commands in order, so this returns after they have closed the connections.
            let _quiet = traffic.plane.quiesce(&addresses, CUT_LIMIT).await;
            while !traffic.old_processes().is_empty() && Instant::now() < until {
                tokio::time::sleep(OLD_PROCESS_INTERVAL).await;
            }
        })
    }

    fn extra_cut_time(&self) -> Duration {
        if self.traffic.old_processes().is_empty() { Duration::ZERO } else { OLD_PROCESS_CUT_LIMIT }
    }
}

#[cfg(test)]
mod tests;
