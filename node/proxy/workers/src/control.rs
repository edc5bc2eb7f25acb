//! Carries a snapshot out: compiles it, opens and closes listeners, tells the workers.
//!
//! Invariant: what is open is in `open`, what should be and is not, or not on every worker, is in `failures` with
//! the reason; both are brought in line with the last snapshot on every change and on every retry.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use ballast_balance::{Observed, PoolMap};
use ballast_clock::now_ms;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::status::ListenerStatus;
use ballast_model::{Message, Snapshot, Transport};
use ballast_virtual_servers::challenges::RemoteChallenges;
use ballast_virtual_servers::compile::Compiler;
use ballast_virtual_servers::{
    CertificateMap, GroupId, PressureLevel, ProviderMap, VirtualServerSlot,
};
use tokio::sync::{mpsc, oneshot, watch};

use crate::binding::Binding;
use crate::handler::Handlers;
use crate::inherited::{Inheritance, Inherited};
use crate::listener::{self, ListenError, ListenSocket};
use crate::moved::Waiting;
use crate::reconcile::{self, AnyAddress, Listener, Owners};
use crate::unwanted::Unwanted;
use crate::worker::{Command, WorkerHandle};

mod closing;
mod report;
mod succession;

use closing::ByPort;
use report::Refusal;

/// How long a worker may take to close a listener before we go on without its word.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long workers may take to say whether they serve a listener of datagrams.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(1);

/// See the module.
pub(crate) struct Control {
    compiler: Compiler,
    handlers: Arc<Handlers>,
    any: AnyAddress,
    workers: Vec<WorkerHandle>,
    snapshot: Arc<Snapshot>,
    slots: BTreeMap<GroupId, Arc<VirtualServerSlot>>,
    open: BTreeMap<Listener, Open>,
    /// Closed listeners of datagrams whose sockets stay open for their sessions. Sockets that another process reads are
    /// not among them.
    closing: BTreeMap<Listener, Arc<Binding>>,
    /// Replaced listeners of streams whose sockets stay open until pending handshakes have had their time.
    replaced: Vec<(Listener, Arc<Binding>)>,
    failures: BTreeMap<Listener, Message>,
    is_draining: bool,
    /// Whether another process has taken the listeners over.
    has_successor: bool,
    /// Transports whose listeners stay closed until they are released.
    held: Vec<Transport>,
    inherited: Inherited,
    /// Inherited sockets whose clients are refused.
    unwanted: Unwanted,
    /// Sessions of the process before.
    moved: Waiting,
    /// Whether the configuration is as new as the cluster's, so that inherited sockets it does not name can be closed.
    is_settled: bool,
    /// Virtual servers of the last snapshot that could not be carried out.
    errors: Vec<Refusal>,
    /// The index at which each present error first appeared.
    error_indexes: BTreeMap<String, u64>,
    /// Every address of every virtual server.
    listeners: Arc<Vec<ListenerStatus>>,
    site_faults: Arc<BTreeMap<String, ballast_virtual_servers::compile::SiteFault>>,
}

/// A listener that is open; on every worker, unless it is among the failures too.
struct Open {
    owner: GroupId,
    binding: Arc<Binding>,
}

impl Control {
    pub(crate) fn new(
        compiler: Compiler,
        handlers: Arc<Handlers>,
        any: AnyAddress,
        workers: Vec<WorkerHandle>,
        inheritance: Inheritance,
    ) -> Self {
        let Inheritance { sockets, is_held } = inheritance;
        let held = if is_held { vec![Transport::Tcp, Transport::Udp] } else { Vec::new() };
        Self {
            held,
            inherited: sockets,
            unwanted: Unwanted::default(),
            moved: Waiting::default(),
            is_settled: false,
            compiler,
            handlers,
            any,
            workers,
            snapshot: Arc::default(),
            slots: BTreeMap::new(),
            open: BTreeMap::new(),
            closing: BTreeMap::new(),
            replaced: Vec::new(),
            failures: BTreeMap::new(),
            is_draining: false,
            has_successor: false,
            errors: Vec::new(),
            error_indexes: BTreeMap::new(),
            listeners: Arc::default(),
            site_faults: Arc::default(),
        }
    }

    /// Carries `snapshot` out.
    pub(crate) async fn apply(&mut self, snapshot: &Arc<Snapshot>) {
        self.compiler.set_ticket_keys(&snapshot.state.cluster.ticket_keys);
        self.compiler.set_challenges(&snapshot.state);
        let outcome = self.compiler.compile(&snapshot.state.config, now_ms());
        self.snapshot = Arc::clone(snapshot);
        if outcome.has_changed {
            self.site_faults = Arc::new(self.compiler.site_faults());
        }
        if outcome.has_changed || self.has_failures() {
            self.reconcile().await;
        }
        // Their listeners are closed, so no new connection can find an empty slot.
        outcome.retired.iter().for_each(|slot| slot.store(None));
        let ending = outcome.retired.iter().chain(&outcome.replaced);
        let mut groups: Vec<GroupId> = ending.map(|slot| slot.id).collect();
        if groups.is_empty() {
            return;
        }
        groups.sort_unstable();
        let groups: Arc<[GroupId]> = groups.into();
        for worker in &self.workers {
            send(worker, Command::EndGroups(Arc::clone(&groups))).await;
        }
    }

    /// Sets the ACME challenges of other locations, for the next call of [`Self::apply`].
    pub(crate) fn set_remote_challenges(&mut self, challenges: RemoteChallenges) {
        self.compiler.set_remote_challenges(challenges);
    }

    /// Takes in what is seen of members.
    pub(crate) fn observe(&mut self, observed: Observed) {
        let compiled_count = self.compiler.observe(observed, now_ms());
        tracing::debug!(compiled_count, "observed member state changed");
    }

    /// Brings the listeners in line with the last snapshot.
    pub(crate) async fn reconcile(&mut self) {
        let servers = self.snapshot.state.config.virtual_servers.iter();
        let slots = servers.filter_map(|server| self.compiler.slot(&server.uid));
        self.slots = slots.map(|slot| (slot.id, Arc::clone(slot))).collect();
        let mut desired = self.wanted();
        self.make_way(&desired).await;
        if self.is_draining {
            desired.clear();
        }
        desired.retain(|(transport, _), _| !self.held.contains(transport));
        self.replace_other_protocols(&desired).await;
        let actual: Owners =
            self.open.iter().map(|(address, open)| (*address, open.owner)).collect();
        let diff = reconcile::diff(&actual, &desired);
        let changed = diff.listeners();
        let known = std::mem::take(&mut self.failures);
        let is_incomplete = |(address, _): &(&Listener, _)| {
            known.contains_key(address) && actual.contains_key(address)
        };
        let incomplete =
            desired.iter().filter(is_incomplete).map(|(address, owner)| (*address, *owner));
        let mut ours = ByPort::default();
        let closing = self.closing.keys().chain(self.replaced.iter().map(|(listener, _)| listener));
        self.open.keys().chain(closing).for_each(|listener| ours.add(*listener));
        let mut opening: Vec<_> = diff.open.into_iter().chain(incomplete).collect();
        // If descriptors run out, the virtual servers with the most listeners lose some, and no others.
        let mut counts = BTreeMap::<GroupId, usize>::new();
        desired.values().for_each(|owner| *counts.entry(*owner).or_default() += 1);
        opening.sort_by_key(|(_, owner)| counts.get(owner).copied());
        for (address, owner) in opening {
            self.unwanted.leave(address).await;
            ours.add(address);
            if let Err(error) = self.open(address, owner, &ours).await {
                if known.get(&address) != Some(&error) {
                    let (transport, address) = (address.0.as_str(), address.1);
                    tracing::warn!(%address, transport, error = error.text, "cannot open a virtual server's listener");
                }
                self.failures.insert(address, error);
            }
        }
        for (address, owner) in diff.rebind {
            if let (Some(open), Some(slot)) = (self.open.get_mut(&address), self.slots.get(&owner))
            {
                open.owner = owner;
                open.binding.slot.store(Arc::clone(slot));
            }
        }
        self.close_unwanted(&diff.close).await;
        self.end_displaced(&changed, &actual).await;
        if self.held.is_empty() && self.is_settled {
            for (transport, address) in self.inherited.close_all() {
                let transport = transport.as_str();
                tracing::info!(%address, transport, "closed an inherited socket that no virtual server uses");
            }
        }
        self.refuse_unwanted().await;
        self.cover();
        self.describe();
    }

    /// Which virtual server should own each address.
    fn wanted(&self) -> Owners {
        let slot_id = |uid: &str| Some(self.compiler.slot(uid)?.id);
        reconcile::desired(&self.snapshot.state.config, self.any, slot_id)
    }

    /// Makes HTTP clients reconnect when their listener changes owner.
    async fn end_displaced(&self, changed: &[Listener], before: &Owners) {
        // A draining node asks every connection to end anyway.
        if changed.is_empty() || before.is_empty() || self.is_draining {
            return;
        }
        let now = self.open.iter().map(|(listener, open)| (*listener, open.owner)).collect();
        let displaced = reconcile::displaced(changed, before, &now);
        if displaced.is_empty() {
            return;
        }
        let displaced = Arc::new(displaced);
        for worker in &self.workers {
            send(worker, Command::EndDisplaced(Arc::clone(&displaced))).await;
        }
    }

    /// Refuses clients of sockets that the service manager keeps open and no virtual server uses. While the node
    /// starts or ends they wait, because a virtual server or the next process may serve them.
    async fn refuse_unwanted(&mut self) {
        if !self.held.is_empty() || !self.is_settled || self.is_draining {
            return self.unwanted.leave_all().await;
        }
        for listener in self.inherited.kept_listeners() {
            if !self.open.contains_key(&listener) && !self.unwanted.contains(listener) {
                let address = listener.1;
                tracing::info!(%address, "rejecting connections on an inherited socket that no virtual server uses");
                self.unwanted.refuse(listener, self.inherited.kept(listener));
            }
        }
    }

    /// Closes inherited sockets that the configuration does not want.
    pub(crate) async fn settle(&mut self) {
        self.is_settled = true;
        self.reconcile().await;
    }

    /// Opens the listeners of a transport that were held until now.
    pub(crate) async fn release(&mut self, transport: Transport) {
        self.held.retain(|held| *held != transport);
        self.reconcile().await;
        if transport == Transport::Udp {
            let count = self.moved.clear();
            if count > 0 {
                tracing::info!(
                    count,
                    "dropping UDP sessions from the previous process that have no listener"
                );
            }
        }
    }

    /// Opens a listener. `ours` are all that there may be, and this one.
    async fn open(
        &mut self,
        listener: Listener,
        owner: GroupId,
        ours: &ByPort,
    ) -> Result<(), Message> {
        let Some(slot) = self.slots.get(&owner) else {
            return Err("the listener's virtual server is not compiled".into());
        };
        let is_full = self.open.len() >= crate::descriptors::listener_max_count(self.workers.len());
        if is_full && !self.open.contains_key(&listener) {
            return Err(ListenError::NoDescriptors { address: listener.1 }.message());
        }
        let open = self.open.remove(&listener).map(|open| open.binding);
        let binding = match open.or_else(|| self.closing.remove(&listener)) {
            None => Arc::new(Binding::new(slot)),
            Some(binding) => {
                binding.slot.store(Arc::clone(slot));
                binding.is_covered.store(false, Relaxed);
                binding
            }
        };
        let inherited = self.inherited.take(listener);
        let mut moved = self.moved.split_off(&inherited);
        let without = self.reopen(listener, &binding).await;
        // A probe would take our own socket on an overlapping address for another program's.
        let is_there = |other: &Listener| {
            self.open.contains_key(other)
                || self.closing.contains_key(other)
                || self.replaced.iter().any(|(replaced, _)| replaced == other)
        };
        let is_ours = without.len() < self.workers.len();
        let is_first =
            inherited.is_empty() && !is_ours && !ours.at(listener).any(|other| is_there(&other));
        let sockets = match with_inherited(listener, inherited, without.len(), is_first) {
            Ok(sockets) => sockets,
            Err(error) => {
                if is_ours {
                    self.open.insert(listener, Open { owner, binding });
                }
                return Err(error.message());
            }
        };
        let mut answers = Vec::new();
        // Every socket needs a worker, because clients may be waiting in its queue; there may be more sockets than
        // workers.
        for (worker, socket) in without.into_iter().cycle().zip(sockets) {
            let binding = Arc::clone(&binding);
            let sessions = moved.take(&socket);
            let (done, answer) = oneshot::channel();
            send(worker, Command::Listen { listener, socket, binding, sessions, done }).await;
            answers.push(answer);
        }
        self.open.insert(listener, Open { owner, binding });
        // Listeners of streams hardly ever fail at this point, and waiting for thousands of them would take long.
        if listener.0 == Transport::Udp { Ok(served(listener, answers).await?) } else { Ok(()) }
    }

    /// Reopens sockets that the workers still hold for an address; returns the workers that have none.
    async fn reopen(&self, listener: Listener, binding: &Arc<Binding>) -> Vec<&WorkerHandle> {
        if Arc::strong_count(binding) == 1 {
            // Nobody else holds the binding, so no worker has a socket for it.
            return self.workers.iter().collect();
        }
        let mut without = Vec::new();
        for worker in &self.workers {
            let (done, reopened) = oneshot::channel();
            send(worker, Command::Reopen { listener, done }).await;
            // An error: that worker has ended.
            if !reopened.await.unwrap_or(false) {
                without.push(worker);
            }
        }
        without
    }

    /// Stops accepting and asks every connection to end; each worker answers when none is left.
    pub(crate) async fn begin_drain(&mut self) -> Vec<oneshot::Receiver<()>> {
        self.is_draining = true;
        // First, so that each answer after the port is closed says that it is the connection's last.
        drop(self.end_all().await);
        self.reconcile().await;
        // Only now no connection comes any more.
        self.end_all().await
    }

    /// Asks every connection to end; each worker answers when none is left.
    async fn end_all(&self) -> Vec<oneshot::Receiver<()>> {
        let mut ending = Vec::new();
        for worker in &self.workers {
            let (done, ended) = oneshot::channel();
            send(worker, Command::EndAll { done }).await;
            ending.push(ended);
        }
        ending
    }

    /// Cuts the connections that are left on the workers that have not answered.
    pub(crate) async fn cut(&self, late: Vec<oneshot::Receiver<()>>) {
        if late.is_empty() {
            return;
        }
        for worker in &self.workers {
            send(worker, Command::CutAll).await;
        }
        for ended in late {
            // The tasks end as soon as they run; a worker that hangs is not waited for.
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, ended).await;
        }
    }

    /// Quiesces these addresses on every worker until `hold` ends; each answers when it has done so or `limit` has
    /// passed, with how many connections are left. See
    /// [`DataPlane::quiesce`](crate::DataPlane::quiesce).
    pub(crate) async fn quiesce(
        &self,
        addresses: &Arc<[IpAddr]>,
        limit: Duration,
        hold: &watch::Receiver<()>,
    ) -> Vec<oneshot::Receiver<usize>> {
        let mut quiet = Vec::new();
        for worker in &self.workers {
            let (done, receiver) = oneshot::channel();
            let (addresses, hold) = (Arc::clone(addresses), hold.clone());
            send(worker, Command::Quiesce { addresses, limit, hold, done }).await;
            quiet.push(receiver);
        }
        quiet
    }

    /// The clients that have sessions of datagrams on any worker, each with the address and port that it sends to.
    pub(crate) async fn datagram_clients(&self) -> Vec<(SocketAddr, SocketAddr)> {
        let mut clients = Vec::new();
        for worker in &self.workers {
            let (done, told) = oneshot::channel();
            send(worker, Command::DatagramClients { done }).await;
            // An error: that worker has ended.
            clients.extend(told.await.unwrap_or_default());
        }
        clients
    }

    /// Ends the workers.
    pub(crate) fn shutdown(&mut self) {
        for WorkerHandle { commands, thread } in self.workers.drain(..) {
            drop(commands);
            if thread.join().is_err() {
                tracing::error!("a worker thread panicked");
            }
        }
    }

    /// Whether a retry of the same snapshot may succeed where the last one failed, or come to something else.
    pub(crate) fn has_failures(&self) -> bool {
        !self.failures.is_empty()
            || self.compiler.awaits_authorities()
            || self.compiler.has_changed_regions(now_ms())
    }

    /// The last snapshot.
    pub(crate) fn snapshot(&self) -> &Arc<Snapshot> {
        &self.snapshot
    }

    pub(crate) fn pools(&self) -> PoolMap {
        self.compiler.pools()
    }

    /// What would become of a described request; none where its virtual server is not served.
    pub(crate) fn explain(
        &self,
        request: &ExplainRequest,
        pressure: &PressureLevel,
    ) -> Option<ExplainReport> {
        let servers = &self.snapshot.state.config.virtual_servers;
        let declared = servers.get(&request.virtual_server)?;
        let server = self.compiler.slot(&declared.uid)?.current().load_full()?;
        let port = request.port.or_else(|| declared.spec.port_numbers().next());
        let request = &ExplainRequest { port, ..request.clone() };
        let report = self.handlers.of(server.protocol)?.explain(&server, request, pressure)?;
        let site = || server.serving(report.host.as_bytes()).explain_refusal(request.source);
        let report = match server.explain_refusal(request.source).or_else(site) {
            Some((reason, why)) => ExplainReport {
                verdict: format!("rejected: {why}"),
                reason: Some(reason.code().to_owned()),
                host: report.host,
                path: report.path,
                site: report.site,
                ..ExplainReport::default()
            },
            None => report,
        };
        Some(ExplainReport { index: self.snapshot.index, ..report })
    }

    /// The certificates in use.
    pub(crate) fn certificates(&mut self) -> CertificateMap {
        self.compiler.certificates()
    }

    /// The providers of tokens, by name.
    pub(crate) fn providers(&self) -> ProviderMap {
        self.compiler.providers()
    }
}

/// A socket for each worker: the inherited ones, and new ones if the port can be shared. If it can't, workers without a
/// socket get connections from the others.
fn with_inherited(
    listener: Listener,
    mut sockets: Vec<ListenSocket>,
    worker_count: usize,
    is_first: bool,
) -> Result<Vec<ListenSocket>, ListenError> {
    let missing_count = worker_count.saturating_sub(sockets.len());
    if sockets.first().is_none_or(listener::shares_port) {
        match listener::listen(listener, missing_count, is_first) {
            Ok(more) => sockets.extend(more),
            // Only sockets of the same user can share a port, and those of systemd belong to root.
            Err(ListenError::InUse { .. }) if !sockets.is_empty() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(sockets)
}

/// Whether all workers serve their sockets of that listener. A worker that does not answer in time counts as serving.
async fn served(
    listener: Listener,
    answers: Vec<oneshot::Receiver<io::Result<()>>>,
) -> Result<(), String> {
    let deadline = tokio::time::Instant::now() + LISTEN_TIMEOUT;
    for answer in answers {
        if let Ok(Ok(Err(error))) = tokio::time::timeout_at(deadline, answer).await {
            return Err(format!("not all workers are listening on {}: {error}", listener.1));
        }
    }
    Ok(())
}

async fn send(worker: &WorkerHandle, command: Command) {
    let sender: &mpsc::Sender<Command> = &worker.commands;
    if sender.send(command).await.is_err() {
        tracing::error!("a worker has exited");
    }
}
