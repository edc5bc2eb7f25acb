//! Admission: the limits that a connection must pass before it is served, and the worker that serves it.
//!
//! ```text
//!  accepted ─► the node's limit, by priority ─► the virtual server's ─► the source's ─► a worker
//!                    │                                │                      │
//!                    └────────────────────────────────┴──────────────────────┴──► told so, or reset
//! ```
//!
//! Invariant: an [`Arrival`] is counted as open, everywhere that counts it, until it is dropped.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use ballast_telemetry::{CounterShard, FailureReason};
use ballast_virtual_servers::sources::SourceHold;
use ballast_virtual_servers::{Admission, GroupId, VirtualServer, VirtualServerSlot};

use crate::announce;
use crate::worker::Shared;

/// Most connections of a node that exceed a source limit and wait for their 429 response.
const EXCESS_MAX_COUNT: usize = 256;

/// How many other workers are considered for a new connection. Reading each one's count is usually a cache miss.
const CANDIDATE_COUNT: usize = 3;

/// An admitted connection that has not reached its handler yet; it may still change workers.
pub(crate) struct Arrival {
    /// No reactor knows it yet.
    pub(crate) stream: std::net::TcpStream,
    pub(crate) peer: SocketAddr,
    /// Where it was accepted.
    pub(crate) local: SocketAddr,
    pub(crate) server: Arc<VirtualServer>,
    pub(crate) admission: Admission,
    pub(crate) open: OpenCount,
}

/// What the listener knows of a connection.
pub(crate) struct Accepted<'a> {
    pub(crate) slot: &'a Arc<VirtualServerSlot>,
    pub(crate) server: &'a VirtualServer,
    pub(crate) peer: SocketAddr,
}

impl Shared {
    /// Counts a connection, for the worker that is to serve it.
    ///
    /// # Errors
    /// Which limit it meets.
    pub(crate) fn admit(
        self: &Arc<Self>,
        accepted: &Accepted<'_>,
        worker: usize,
    ) -> Result<(Admission, OpenCount), FailureReason> {
        let Accepted { slot, server, peer } = accepted;
        // First, so that denied clients use up no limit.
        server.check_ban(peer.ip())?;
        if let Some(rules) = &server.connection_rules {
            let proxies = server.accept_proxy_protocol.as_ref();
            if proxies.is_none_or(|it| announce::is_expected(it, peer.ip()) != Ok(true)) {
                rules.check(peer.ip())?;
            }
        }
        if self.pressure.sheds(server.priority) {
            return Err(FailureReason::Shed);
        }
        let shed_at = server.priority.shed_at_percent();
        let max_count = self.connection_max_count;
        let open_count = self.open_count.fetch_add(1, Relaxed);
        // Dropping it counts the connection out, whatever becomes of it.
        let mut open = OpenCount::new(self, worker);
        if open_count >= max_count {
            return Err(FailureReason::Overload);
        }
        if shed_at < 100 && open_count >= (max_count * usize::from(shed_at)).div_ceil(100) {
            return Err(FailureReason::Shed);
        }
        let admission = slot.admit(server.connection_limit);
        let mut admission = admission.ok_or(FailureReason::ConnectionLimit)?;
        let is_announced = match &server.accept_proxy_protocol {
            None => false,
            Some(settings) => announce::is_expected(settings, peer.ip())?,
        };
        // The client is not known before its header is read, and the proxy that sends the header has no such limits.
        if !is_announced {
            admission.excess = open.count_source(slot.id, server, *peer)?;
        }
        Ok((admission, open))
    }

    fn admit_source(
        &self,
        group: GroupId,
        server: &VirtualServer,
        source: SocketAddr,
    ) -> Result<Option<SourceHold>, FailureReason> {
        let allowed = server.connection_rules.as_ref().map(|rules| rules.check(source.ip()));
        let is_exempt = allowed.transpose()?.is_some_and(|allowed| allowed.skips_source_limits);
        server.connection_scripts.check(source)?;
        let Some(limits) = server.source_limits.as_ref().filter(|_| !is_exempt) else {
            return Ok(None);
        };
        self.sources.admit(group, source.ip(), limits, self.sources.now_us())
    }
}

/// How many connections each worker has, for whoever accepts.
#[derive(Debug)]
pub(crate) struct Loads(Box<[Load]>);

/// On a cache line of its own.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Load(AtomicU32);

impl Loads {
    pub(crate) fn new(worker_count: usize) -> Self {
        Self((0..worker_count).map(|_| Load::default()).collect())
    }

    /// The worker that a connection accepted by `own` goes to. The kernel spreads connections over
    /// listeners by a hash: of eight, one of two workers gets six or more every third time. Where
    /// another worker has clearly fewer, it gets it. `turn` counts the calls of `own`, so that the candidates rotate.
    pub(crate) fn choose(&self, own: usize, turn: u16) -> usize {
        if self.0.len() < 2 {
            return own;
        }
        let count =
            |worker: usize| self.0.get(worker).map_or(u32::MAX, |load| load.0.load(Relaxed));
        let (other_count, first) = (self.0.len() - 1, usize::from(turn) * CANDIDATE_COUNT);
        let others = (first..first + CANDIDATE_COUNT.min(other_count))
            .map(|place| (own + 1 + place % other_count) % self.0.len());
        let Some(least) = others.min_by_key(|worker| count(*worker)) else { return own };
        let is_clear = count(own) > count(least).saturating_add(count(least) / 8);
        if is_clear { least } else { own }
    }

    fn change(&self, worker: usize, by: impl FnOnce(&AtomicU32)) {
        if let Some(load) = self.0.get(worker) {
            by(&load.0);
        }
    }
}

/// Counts a connection as open until it goes, and a panic of its task.
pub(crate) struct OpenCount {
    shared: Arc<Shared>,
    worker: usize,
    source: Option<SourceHold>,
    /// Whether it counts toward [`EXCESS_MAX_COUNT`].
    is_excess: bool,
    /// Those that it was counted in.
    counters: Option<Arc<CounterShard>>,
}

impl OpenCount {
    fn new(shared: &Arc<Shared>, worker: usize) -> Self {
        shared.loads.change(worker, |load| {
            load.fetch_add(1, Relaxed);
        });
        Self { shared: Arc::clone(shared), worker, source: None, is_excess: false, counters: None }
    }

    /// Counts the connection for that worker from now on.
    pub(crate) fn move_to(&mut self, worker: usize) {
        if worker == self.worker {
            return;
        }
        let loads = &self.shared.loads;
        loads.change(worker, |load| {
            load.fetch_add(1, Relaxed);
        });
        loads.change(self.worker, |load| {
            load.fetch_sub(1, Relaxed);
        });
        self.worker = worker;
    }

    /// Counts the connection for its client. Returns the limit that it exceeds, if it is to get a 429 response.
    ///
    /// # Errors
    /// Which of its limits it has reached.
    pub(crate) fn count_source(
        &mut self,
        group: GroupId,
        server: &VirtualServer,
        source: SocketAddr,
    ) -> Result<Option<FailureReason>, FailureReason> {
        use FailureReason::{SourceConnectionLimit, SourceRateLimit};
        let responds = server.source_limits.as_ref().is_some_and(|it| !it.on_excess.is_close());
        match self.shared.admit_source(group, server, source) {
            Err(reason @ (SourceConnectionLimit | SourceRateLimit)) if responds => {
                self.is_excess = true;
                let has_room = self.shared.excess_count.fetch_add(1, Relaxed) < EXCESS_MAX_COUNT;
                if has_room { Ok(Some(reason)) } else { Err(reason) }
            }
            hold => {
                self.source = hold?;
                Ok(None)
            }
        }
    }

    /// Counts the connection in the counters of its virtual server: those of the worker that calls.
    pub(crate) fn count(&mut self, counters: &Arc<CounterShard>) {
        counters.connection_opened();
        self.counters = Some(Arc::clone(counters));
    }
}

impl Drop for OpenCount {
    fn drop(&mut self) {
        self.shared.loads.change(self.worker, |load| {
            load.fetch_sub(1, Relaxed);
        });
        self.shared.open_count.fetch_sub(1, Relaxed);
        if self.is_excess {
            self.shared.excess_count.fetch_sub(1, Relaxed);
        }
        let Some(counters) = &self.counters else { return };
        counters.connection_closed();
        if std::thread::panicking() {
            self.shared.events.panics.fetch_add(1, Relaxed);
            counters.failure(FailureReason::Internal);
            tracing::error!("a connection task panicked; the connection was closed");
        }
    }
}

#[cfg(test)]
mod tests;
