//! The thread that keeps a data plane in step with what it is told.
//!
//! Invariant: it does one thing after the other, and waits for workers only as long as they may take.

use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ballast_balance::{Observed, PoolMap};
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::{Priority, Snapshot, Transport};
use ballast_virtual_servers::challenges::RemoteChallenges;
use ballast_virtual_servers::pressure::SAMPLE_INTERVAL;
use ballast_virtual_servers::{CertificateMap, Pressure, PressureGauge, ProviderMap};
use tokio::sync::{mpsc, oneshot, watch};

use super::Applied;
use crate::control::Control;
use crate::inherited::HandoverSockets;
use crate::moved::MovedSession;
use crate::worker::Shared;

/// How often listeners that could not be opened, and pools that could not be secured, are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// What the plane's thread is asked.
#[derive(Debug)]
pub(super) enum PlaneRequest {
    Drain {
        deadline: Duration,
        done: oneshot::Sender<usize>,
    },
    Leave {
        done: oneshot::Sender<()>,
    },
    Open {
        transport: Transport,
        done: oneshot::Sender<()>,
    },
    Settle,
    ServeChallenges {
        challenges: RemoteChallenges,
        done: oneshot::Sender<()>,
    },
    Cut(Arc<crate::connections::Cut>),
    Share {
        done: oneshot::Sender<HandoverSockets>,
    },
    Inherit {
        sockets: HandoverSockets,
    },
    AdoptSessions {
        sessions: Vec<MovedSession>,
    },
    GiveSessions {
        done: oneshot::Sender<Vec<MovedSession>>,
    },
    DatagramClients {
        done: oneshot::Sender<Vec<(SocketAddr, SocketAddr)>>,
    },
    Quiesce {
        addresses: Arc<[IpAddr]>,
        limit: Duration,
        hold: watch::Receiver<()>,
        done: oneshot::Sender<Quieting>,
    },
    Explain {
        request: Box<ExplainRequest>,
        done: oneshot::Sender<Option<ExplainReport>>,
    },
    Shutdown {
        done: oneshot::Sender<()>,
    },
}

/// A worker each: when it is done with quiescing, and how many connections it has left.
pub(super) type Quieting = Vec<oneshot::Receiver<usize>>;

/// The plane's thread.
pub(super) struct Plane {
    pub(super) control: Control,
    pub(super) snapshots: watch::Receiver<Option<Arc<Snapshot>>>,
    pub(super) observed: watch::Receiver<Observed>,
    pub(super) requests: mpsc::Receiver<PlaneRequest>,
    pub(super) applied: watch::Sender<Applied>,
    pub(super) pools: watch::Sender<PoolMap>,
    pub(super) providers: watch::Sender<ProviderMap>,
    pub(super) certificates: watch::Sender<CertificateMap>,
    pub(super) shared: Arc<Shared>,
    pub(super) gauge: PressureGauge,
    pub(super) pressure: watch::Sender<Pressure>,
    pub(super) drain: Option<Drain>,
}

impl Plane {
    pub(super) async fn run(mut self) {
        let mut retry = tokio::time::interval(RETRY_INTERVAL);
        retry.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut samples = tokio::time::interval(SAMPLE_INTERVAL);
        samples.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            // Cancel-safe: each branch only waits.
            tokio::select! {
                changed = self.snapshots.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    self.apply_newest().await;
                }
                // Its end is that of the snapshots.
                Ok(()) = self.observed.changed() => {
                    let observed = self.observed.borrow_and_update().clone();
                    self.control.observe(observed);
                    self.publish_pools();
                }
                request = self.requests.recv() => match request {
                    Some(PlaneRequest::Open { transport, done }) => {
                        self.control.release(transport).await;
                        self.report();
                        // Nobody may be waiting any more, here and below.
                        let _ = done.send(());
                    }
                    Some(PlaneRequest::Settle) => {
                        self.control.settle().await;
                        self.report();
                    }
                    Some(PlaneRequest::Share { done }) => {
                        // What it opens would be left out, and be in the way of the other process.
                        if self.snapshots.has_changed().unwrap_or(false) {
                            self.apply_newest().await;
                        }
                        let _ = done.send(self.control.share().await);
                    }
                    Some(PlaneRequest::ServeChallenges { challenges, done }) => {
                        self.control.set_remote_challenges(challenges);
                        self.apply(&Arc::clone(self.control.snapshot())).await;
                        let _ = done.send(());
                    }
                    Some(PlaneRequest::Cut(cut)) => self.control.cut_some(&cut).await,
                    Some(PlaneRequest::Inherit { sockets }) => self.control.inherit(sockets),
                    Some(PlaneRequest::AdoptSessions { sessions }) => {
                        self.control.adopt_sessions(sessions);
                    }
                    Some(PlaneRequest::GiveSessions { done }) => {
                        let _ = done.send(self.control.give_sessions().await);
                    }
                    Some(PlaneRequest::DatagramClients { done }) => {
                        let _ = done.send(self.control.datagram_clients().await);
                    }
                    Some(PlaneRequest::Leave { done }) => {
                        self.control.leave_to_successor().await;
                        let _ = done.send(());
                    }
                    Some(PlaneRequest::Drain { deadline, done }) => {
                        self.begin_drain(deadline, done).await;
                    }
                    Some(PlaneRequest::Quiesce { addresses, limit, hold, done }) => {
                        // Nobody may be waiting any more.
                        let _ = done.send(self.control.quiesce(&addresses, limit, &hold).await);
                    }
                    Some(PlaneRequest::Explain { request, done }) => {
                        let pressure = &self.shared.pressure;
                        // Nobody may be waiting any more.
                        let _ = done.send(self.control.explain(&request, pressure));
                    }
                    Some(PlaneRequest::Shutdown { done }) => return self.end(Some(done)).await,
                    None => break,
                },
                late = late(&mut self.drain) => self.end_drain(late).await,
                _ = retry.tick(), if self.control.has_failures() => {
                    let snapshot = Arc::clone(self.control.snapshot());
                    self.apply(&snapshot).await;
                }
                _ = samples.tick() => self.measure(),
            }
        }
        self.end(None).await;
    }

    async fn begin_drain(&mut self, deadline: Duration, done: oneshot::Sender<usize>) {
        if let Some(drain) = &mut self.drain {
            return drain.waiting.push(done);
        }
        let late = Box::pin(late_ones(self.control.begin_drain().await, deadline));
        self.drain = Some(Drain { late, waiting: vec![done] });
    }

    /// Cuts what workers have left that are `late`.
    async fn end_drain(&mut self, late: Vec<oneshot::Receiver<()>>) {
        let left_count = self.shared.open_count.load(Ordering::Relaxed);
        let cut_count = if late.is_empty() { 0 } else { left_count };
        self.control.cut(late).await;
        for done in self.drain.take().into_iter().flat_map(|drain| drain.waiting) {
            // Nobody may be waiting any more.
            let _ = done.send(cut_count);
        }
        self.report();
    }

    /// Cuts whoever is left, and ends the workers: a connection that went with its worker would end in order, as if all
    /// had been said, and be in no log.
    async fn end(mut self, told: Option<oneshot::Sender<()>>) {
        let left = self.control.begin_drain().await;
        self.control.cut(left).await;
        self.control.shutdown();
        if let Some(told) = told {
            // Nobody may be waiting any more.
            let _ = told.send(());
        }
    }

    async fn apply_newest(&mut self) {
        let snapshot = self.snapshots.borrow_and_update().clone();
        if let Some(snapshot) = snapshot {
            self.apply(&snapshot).await;
        }
    }

    async fn apply(&mut self, snapshot: &Arc<Snapshot>) {
        self.control.apply(snapshot).await;
        // Before the index is reported, for whoever waits for it looks at the pools next.
        self.providers.send_if_modified(|providers| {
            let present = self.control.providers();
            // A revision that changed is no other slot: who fetches looks into each.
            let has_changed = (**providers != *present)
                | present.values().fold(false, |any, slot| slot.take_changed() | any);
            *providers = present;
            has_changed
        });
        self.certificates.send_if_modified(|certificates| {
            let present = self.control.certificates();
            let is_new = !Arc::ptr_eq(certificates, &present);
            *certificates = present;
            is_new
        });
        self.publish_pools();
        self.report();
    }

    fn publish_pools(&self) {
        self.pools.send_if_modified(|pools| {
            let compiled = self.control.pools();
            let is_new = !Arc::ptr_eq(pools, &compiled);
            *pools = compiled;
            is_new
        });
    }

    /// Measures how short the node runs, for the workers to act on.
    fn measure(&self) {
        let mut pressure = self.gauge.measure();
        let heartbeats = &self.shared.heartbeats;
        pressure.lag_ms = pressure.lag_ms.max(heartbeats.lag_ms());
        pressure.backlog_ms = pressure.backlog_ms.max(heartbeats.backlog_ms());
        let percent = pressure.percent();
        let before = self.shared.pressure.set(percent);
        for priority in [Priority::Low, Priority::Normal] {
            let limit = priority.shed_at_percent();
            if before < limit && percent >= limit {
                let priority = priority.as_str();
                tracing::warn!(
                    ?pressure,
                    priority,
                    "node is overloaded; shedding new connections and requests"
                );
            }
        }
        self.pressure.send_replace(pressure);
    }

    fn report(&mut self) {
        let applied = self.control.applied();
        self.applied.send_if_modified(|present| {
            let is_new = *present != applied;
            *present = applied;
            is_new
        });
    }
}

/// Connections that were all asked to end.
pub(super) struct Drain {
    /// The workers that still have some when time is over.
    late: Pin<Box<dyn Future<Output = Vec<oneshot::Receiver<()>>> + Send>>,
    /// Who is told how many were cut.
    waiting: Vec<oneshot::Sender<usize>>,
}

/// Waits for the end of a drain, if there is one.
async fn late(drain: &mut Option<Drain>) -> Vec<oneshot::Receiver<()>> {
    match drain {
        Some(drain) => drain.late.as_mut().await,
        None => std::future::pending().await,
    }
}

/// Those that have not answered within `limit`.
async fn late_ones(
    ending: Vec<oneshot::Receiver<()>>,
    limit: Duration,
) -> Vec<oneshot::Receiver<()>> {
    let deadline = tokio::time::Instant::now() + limit;
    let mut late = Vec::new();
    for mut ended in ending {
        if tokio::time::timeout_at(deadline, &mut ended).await.is_err() {
            late.push(ended);
        }
    }
    late
}
