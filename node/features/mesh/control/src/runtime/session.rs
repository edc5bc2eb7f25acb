//! The connection of an enrolled sidecar: sends it every change that concerns it, and takes its reports.
//!
//! Invariant: a workload that is revoked or unknown gets neither configuration nor certificates.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ballast_clock::since_epoch;
use ballast_mesh::protocol::{
    self, Channel, FromNode, FromSidecar, HEARTBEAT_INTERVAL, Refusal, SIDECAR_MESSAGE_MAX_BYTES,
    SILENCE_LIMIT, SidecarStatus, UnknownWorkload,
};
use ballast_mesh::{Identity, WorkloadId};
use ballast_model::State;
use ballast_model::diagnostic::short;
use ballast_model::mesh::{ServedPort, Workload, WorkloadState};
use tokio::net::TcpStream;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until, timeout};
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::listener::Server;
use super::{Connected, enrollment};

/// Most revocations from before a restore that a sidecar can report.
const REVOKED_MAX_COUNT: usize = 256;
/// How long a new session waits to learn whether this node's configuration is the latest.
const BARRIER_LIMIT: Duration = Duration::from_secs(2);
/// Shortest time between two status changes or renewals of one sidecar, which bounds its Raft writes and signatures.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum ejections that are kept of one sidecar.
const EJECTED_MAX_COUNT: usize = 16;

struct Session<'a> {
    server: &'a Server,
    channel: Channel<TlsStream<TcpStream>>,
    id: WorkloadId,
    /// `id`, as the registry has it.
    key: String,
    service: String,
    number: u64,
    replaced: CancellationToken,
    next_request: Instant,
    sent_revoked: Option<Arc<[u8]>>,
    sent_configuration: Option<Arc<[u8]>>,
    sent_state: Option<WorkloadState>,
    sent_last_in: BTreeSet<String>,
    sent_must_recheck: bool,
}

/// `anonymous` is held until the workload is known to be in the registry.
pub(super) async fn serve(
    server: &Server,
    stream: TlsStream<TcpStream>,
    identity: &Identity,
    anonymous: impl Send,
) -> io::Result<()> {
    let (socket, tls) = stream.get_ref();
    let (port, peer) = (socket.local_addr()?.port(), socket.peer_addr()?);
    let name = tls.peer_certificates().and_then(|it| Identity::name_in(it.first()?));
    let source = peer.ip().to_canonical();
    let mut channel = Channel::new(stream, SIDECAR_MESSAGE_MAX_BYTES, SILENCE_LIMIT);
    let FromSidecar::Status(status) = timeout(SILENCE_LIMIT, channel.receive()).await??? else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let is_current = server.store.status().has_quorum
        && matches!(timeout(BARRIER_LIMIT, server.store.read_barrier()).await, Ok(Ok(_)));
    if let Some(name) = name.filter(|_| is_current)
        && let Err((refusal, reason)) = enrollment::readmit(server, (identity, name), peer).await
    {
        return channel.send(&FromNode::Refused(refusal, reason)).await;
    }
    let (snapshot, key) = (server.store.snapshot(), identity.workload.to_string());
    let workload = match admit(&snapshot.state, &key) {
        Ok(workload) => workload,
        Err(Refusal::Unknown) if !is_current => {
            return channel.send(&refused(Refusal::Unavailable)).await;
        }
        Err(refusal) => {
            let is_valid = identity.not_after_s > since_epoch().as_secs();
            if let Some(service) =
                identity.service().filter(|_| refusal == Refusal::Unknown && is_valid)
            {
                let seen =
                    UnknownWorkload { id: key, service: service.to_owned(), source: Some(source) };
                server.traffic.mesh.observed().unknown.note(seen);
            }
            return channel.send(&refused(refusal)).await;
        }
    };
    drop(anonymous);
    let (service, number, replaced) =
        (workload.service.clone(), workload.registration.session + 1, CancellationToken::new());
    let connected = Connected {
        service: service.clone(),
        session: number,
        status: bounded(*status),
        certificate_expires_s: identity.not_after_s,
        source,
        port,
        unreachable: None,
        replaced: replaced.clone(),
    };
    let mesh = &server.traffic.mesh;
    {
        let mut observed = mesh.observed();
        // Under the lock, so that the previous session knows that the entry is not its own.
        observed
            .sidecars
            .insert(key.clone(), connected)
            .inspect(|previous| previous.replaced.cancel());
    }
    mesh.status_changed.notify_one();
    let mut session = Session {
        server,
        channel,
        id: identity.workload,
        key,
        service,
        number,
        replaced,
        next_request: Instant::now(),
        sent_revoked: None,
        sent_configuration: None,
        sent_state: None,
        sent_last_in: BTreeSet::new(),
        sent_must_recheck: false,
    };
    session.channel.send(&FromNode::Welcome { is_current, index: snapshot.index }).await?;
    drop(snapshot);
    session.run().await
}

impl Session<'_> {
    async fn run(&mut self) -> io::Result<()> {
        let mut snapshots = self.server.store.watch();
        let mut heartbeats = interval_at(Instant::now() + HEARTBEAT_INTERVAL, HEARTBEAT_INTERVAL);
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut heard_at = Instant::now();
        self.push(true).await?;
        loop {
            // Cancel-safe: all branches only wait.
            tokio::select! {
                biased;
                () = self.replaced.cancelled() => return self.channel.send(&replaced()).await,
                Ok(()) = snapshots.changed() => self.push(false).await?,
                _ = heartbeats.tick() => self.push(true).await?,
                message = self.channel.receive() => {
                    heard_at = Instant::now();
                    // A newer sidecar may send messages that this version does not know.
                    if let Ok(message) = message? {
                        self.handle(message).await?;
                    }
                }
                () = sleep_until(heard_at + SILENCE_LIMIT) => return Err(io::ErrorKind::TimedOut.into()),
            }
        }
    }

    /// Sends what has changed, and a heartbeat after it or if one `is_due`.
    async fn push(&mut self, is_due: bool) -> io::Result<()> {
        let store = &self.server.store;
        let feed = self.server.feeds.latest(store);
        let state = match admit(&feed.snapshot.state, &self.key) {
            Ok(workload) if workload.registration.session > self.number => Err(replaced()),
            Ok(workload) => Ok(workload),
            Err(refusal) => Err(refused(refusal)),
        };
        let (state, last_in, must_recheck) = match state {
            Ok(it) => (it.state(), feed.last_in(it), it.registration.is_unverified && !it.drained),
            Err(refusal) => {
                return self
                    .channel
                    .send(&refusal)
                    .await
                    .and(Err(io::ErrorKind::PermissionDenied.into()));
            }
        };
        let mut bytes = Vec::new();
        let configuration = feed.configuration(&self.service, store.keys());
        for (sent, current) in [
            (&mut self.sent_revoked, Some(Arc::clone(&feed.revoked))),
            (&mut self.sent_configuration, configuration),
        ] {
            if *sent != current {
                bytes.extend_from_slice(current.as_deref().unwrap_or_default());
            }
            // Also if it is equal, so that the sessions of a service share one copy.
            *sent = current;
        }
        if self.sent_state.replace(state) != Some(state) {
            bytes.extend(protocol::encode(&FromNode::Registered(state)));
        }
        let is_same = last_in == self.sent_last_in && must_recheck == self.sent_must_recheck;
        if bytes.is_empty() && !is_due && is_same {
            return Ok(());
        }
        self.sent_must_recheck = must_recheck;
        self.sent_last_in.clone_from(&last_in);
        bytes.extend(protocol::encode(&FromNode::Heartbeat {
            has_quorum: store.status().has_quorum,
            index: feed.snapshot.index,
            last_in,
            must_recheck,
        }));
        drop(feed);
        self.channel.send_encoded(&bytes).await
    }

    async fn handle(&mut self, message: FromSidecar) -> io::Result<()> {
        if matches!(message, FromSidecar::Status(_) | FromSidecar::Renew(_)) {
            sleep_until(self.next_request).await;
            self.next_request = Instant::now() + REQUEST_INTERVAL;
        }
        let (mesh, snapshot) = (&self.server.traffic.mesh, self.server.store.snapshot());
        let config = &snapshot.state.config;
        match message {
            FromSidecar::Status(status) => {
                self.update(|connected| {
                    let in_flight_count = connected.status.in_flight_count;
                    connected.status = SidecarStatus { in_flight_count, ..bounded(*status) };
                });
                mesh.status_changed.notify_one();
            }
            FromSidecar::Traffic(report) => {
                self.update(|connected| {
                    connected.status.in_flight_count = Some(report.in_flight_count);
                });
                let ports = report.ports.iter().filter(|it| config.is_port_of(it.0, &self.service));
                for (service, report) in ports.chain([(&self.service, &report)]) {
                    let is_known = |name: &str| config.is_mesh_caller(name);
                    let mut observed = mesh.observed();
                    observed.traffic.add(service, report, is_known, since_epoch().as_secs());
                    for (id, service) in report.calling.iter().filter(|it| is_known(it.1)) {
                        match snapshot.state.mesh.workloads.get(id).map(|it| it.state()) {
                            Some(WorkloadState::Offline) => {
                                observed.offline_callers.insert(id.clone(), Instant::now());
                            }
                            Some(_) => {}
                            None => observed.unknown.note(UnknownWorkload {
                                id: id.clone(),
                                service: service.clone(),
                                source: None,
                            }),
                        }
                    }
                }
            }
            FromSidecar::Renew(request_pem) => {
                let Ok(workload) = admit(&snapshot.state, &self.key) else { return Ok(()) };
                let lifetime_s =
                    config.mesh().map_or(0, |mesh| mesh.spec.certificate_lifetime_s.into());
                let authorities = mesh.authorities(config).map_err(io::Error::other)?;
                let issued = authorities.issuing().issue(
                    (&self.service, &workload.name, self.id),
                    &request_pem,
                    since_epoch().as_secs(),
                    lifetime_s,
                );
                self.channel
                    .send(&FromNode::Certificate(issued.map_err(io::Error::other)?))
                    .await?;
                self.update(|connected| {
                    connected.certificate_expires_s = since_epoch().as_secs() + lifetime_s;
                });
                mesh.status_changed.notify_one();
            }
            FromSidecar::Enroll(_) => return Err(io::ErrorKind::InvalidData.into()),
        }
        Ok(())
    }

    fn update(&self, change: impl FnOnce(&mut Connected)) {
        let mut observed = self.server.traffic.mesh.observed();
        if let Some(connected) =
            observed.sidecars.get_mut(&self.key).filter(|_| !self.replaced.is_cancelled())
        {
            change(connected);
        }
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        let mut observed = self.server.traffic.mesh.observed();
        if !self.replaced.is_cancelled() {
            observed.sidecars.remove(&self.key);
        }
    }
}

fn admit<'a>(state: &'a State, key: &str) -> Result<&'a Workload, Refusal> {
    match state.mesh.workloads.get(key) {
        None => Err(Refusal::Unknown),
        Some(workload) if workload.state() == WorkloadState::Revoked => Err(Refusal::Revoked),
        Some(workload) => Ok(workload),
    }
}

fn refused(refusal: Refusal) -> FromNode {
    let reason = match refusal {
        Refusal::Revoked => "this workload has been revoked",
        Refusal::Unknown => "the cluster does not know this workload, so it must enroll again",
        Refusal::Invalid | Refusal::Unavailable => "the node has no quorum",
    };
    FromNode::Refused(refusal, reason.to_owned())
}

fn replaced() -> FromNode {
    let reason = "another sidecar has connected with this identity; do not copy a state directory between machines";
    FromNode::Refused(Refusal::Unavailable, reason.to_owned())
}

/// Limits what a sidecar can put into the registry and the status.
fn bounded(status: SidecarStatus) -> SidecarStatus {
    let text = |text: String| short(&text.replace(char::is_control, " "));
    SidecarStatus {
        state: status.state.filter(|it| *it != WorkloadState::Revoked),
        pool: status.pool.map(text),
        address: status
            .address
            .filter(|it| !it.ip().is_unspecified() && !it.ip().is_multicast() && it.port() != 0),
        follows_first_pool: status.follows_first_pool,
        standby: status.standby,
        role_reason: status.role_reason.map(text),
        failing_pools: status
            .failing_pools
            .into_iter()
            .take(protocol::PORT_MAX_COUNT + 1)
            .map(text)
            .collect(),
        ports: (status.ports.into_iter().take(protocol::PORT_MAX_COUNT))
            .map(|(service, it)| (text(service), ServedPort { pool: text(it.pool), ..it }))
            .collect(),
        has_rechecked: status.has_rechecked,
        ca_generation: status.ca_generation,
        pinned_ca: status.pinned_ca.map(text),
        version: text(status.version),
        upgrade_error: status.upgrade_error.map(text),
        old_process_count: status.old_process_count,
        health_reason: status.health_reason.map(text),
        ejected: status
            .ejected
            .into_iter()
            .take(EJECTED_MAX_COUNT)
            .map(|(pool, name)| (text(pool), text(name)))
            .collect(),
        revoked_earlier: status
            .revoked_earlier
            .into_iter()
            .take(REVOKED_MAX_COUNT)
            .map(text)
            .collect(),
        in_flight_count: None,
        error: status.error.map(text),
    }
}
