//! A sidecar's connection to the cluster: enrolls, receives changes, reports, and renews the certificate.
//!
//! Invariant: a node that has fallen behind cannot undo a change or a revocation that the sidecar already has.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use ballast_clock::since_epoch;
use ballast_mesh::protocol::{
    Channel, FromNode, FromSidecar, NODE_MESSAGE_MAX_BYTES, Refusal, SILENCE_LIMIT, SidecarStatus,
};
use ballast_mesh::{Credentials, KeyRequest, server_name};
use ballast_model::mesh::WorkloadState;
use rand::seq::SliceRandom;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::state_dir::Received;
use super::{Sidecar, enrollment};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after all nodes have been tried, in ms. It is random, so that sidecars do not return all at once.
const PAUSE_MS: std::ops::Range<u64> = 250..1_500;
/// How long a sidecar stays with a node that has no quorum or is behind, before it looks for another. The time
/// doubles up to four times while no node is better, because the status lacks a sidecar that is between nodes.
const STALE_LIMIT: Duration = Duration::from_secs(3);
/// How long the session with a node that has no quorum waits to learn whether another node accepts connections.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Shortest time between two renewals, in case this machine's clock is far ahead.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// How often the same failures to connect are logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

type NodeChannel = Channel<TlsStream<TcpStream>>;

/// A node has refused the sidecar.
#[derive(Debug, thiserror::Error)]
#[error("{1}")]
pub(super) struct Refused(pub(super) Refusal, pub(super) String);

/// A server's certificate is not from the CA that the sidecar expects.
#[derive(Debug, thiserror::Error)]
#[error(
    "the server's certificate is not from this mesh's CA; use the mesh port of the right cluster, not the API port. If \
     the CA has been rotated, provide a new token or --ca-fingerprint"
)]
struct OtherCa;

/// Keeps a connection to any node. Returns only with a reason to exit.
pub(super) async fn run(sidecar: &Sidecar) -> anyhow::Error {
    let mut must_enroll = sidecar.credentials.identity().is_none();
    let (mut next_log, mut logged) = (Instant::now(), Vec::new());
    loop {
        let (servers, mut errors) = resolve(&sidecar.arguments.servers).await;
        for server in &servers {
            let was_enrolling = must_enroll;
            let Err(error) = attend(sidecar, *server, &servers, &mut must_enroll).await;
            match error.downcast_ref::<Refused>().map(|it| it.0) {
                Some(Refusal::Revoked) => {
                    sidecar.state_dir.clear();
                    return anyhow!(
                        "this workload has been revoked, and its identity is now deleted; start the sidecar again with a new token"
                    );
                }
                Some(Refusal::Invalid) if sidecar.credentials.identity().is_none() => {
                    return error.context("cannot enroll");
                }
                // One that has a certificate keeps serving, and the cluster may yet be restored from a backup.
                Some(Refusal::Invalid) => must_enroll = false,
                Some(Refusal::Unknown) => must_enroll = !enrollment::has_retired_ticket(sidecar),
                // It has missed a rotation. With a token for the new CA, it can enroll again.
                None if error.is::<OtherCa>() => {
                    must_enroll = !was_enrolling && enrollment::has_ticket_for_other_ca(sidecar);
                }
                Some(Refusal::Unavailable) | None => {}
            }
            if sidecar.registered.send_replace(None).is_some() {
                tracing::warn!(%server, "disconnected from the cluster: {error:#}");
            } else {
                errors.push(format!("{server}: {error:#}"));
            }
        }
        errors.sort();
        if errors.len() >= servers.len() && (Instant::now() >= next_log || errors != logged) {
            let is_serving = sidecar.received.borrow().config.is_some();
            tracing::warn!(is_serving, "cannot reach the cluster; retrying: {}", errors.join("; "));
            (next_log, logged) = (Instant::now() + LOG_INTERVAL, errors);
        }
        sleep(Duration::from_millis(rand::random_range(PAUSE_MS))).await;
    }
}

/// Connects to a node that the CA with that fingerprint has certified. Also returns the local address.
pub(super) async fn connect(
    credentials: &Arc<Credentials>,
    ca_fingerprint: String,
    server: SocketAddr,
) -> Result<(NodeChannel, IpAddr)> {
    let name = server_name::of_ca(&ca_fingerprint).try_into()?;
    let connector = TlsConnector::from(Arc::new(credentials.control_client_config(ca_fingerprint)));
    let connecting = async {
        let stream = TcpStream::connect(server).await?;
        stream.set_nodelay(true)?;
        let local = stream.local_addr()?.ip();
        let stream = connector.connect(name, stream).await.map_err(explain_tls)?;
        Ok((Channel::new(stream, NODE_MESSAGE_MAX_BYTES, SILENCE_LIMIT), local))
    };
    timeout(CONNECT_TIMEOUT, connecting).await.ok().context("the connection timed out")?
}

fn explain_tls(error: io::Error) -> anyhow::Error {
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer)) => {
            OtherCa.into()
        }
        _ => anyhow::Error::from(error).context("the TLS handshake failed"),
    }
}

fn explain_end(error: io::Error) -> anyhow::Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => anyhow!("the node closed the connection"),
        _ => anyhow::Error::from(error).context("the connection failed"),
    }
}

/// Every address of every server, in random order; and the names that cannot be resolved.
async fn resolve(names: &[String]) -> (Vec<SocketAddr>, Vec<String>) {
    let (mut servers, mut errors) = (Vec::new(), Vec::new());
    for name in names {
        match timeout(CONNECT_TIMEOUT, lookup_host(name))
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
        {
            Ok(addresses) => servers.extend(addresses),
            Err(error) => errors.push(format!("{name}: {error}")),
        }
    }
    servers.shuffle(&mut rand::rng());
    (servers, errors)
}

/// Whether any of these servers accepts a connection.
async fn accepts_any(servers: &[SocketAddr]) -> bool {
    let mut probes: JoinSet<_> =
        servers.iter().map(|it| timeout(PROBE_TIMEOUT, TcpStream::connect(*it))).collect();
    while let Some(probe) = probes.join_next().await {
        if matches!(probe, Ok(Ok(Ok(_)))) {
            return true;
        }
    }
    false
}

async fn attend(
    sidecar: &Sidecar,
    server: SocketAddr,
    servers: &[SocketAddr],
    must_enroll: &mut bool,
) -> Result<std::convert::Infallible> {
    let is_beyond_renewal = sidecar.credentials.identity().is_some_and(|it| {
        since_epoch().as_secs() > it.not_after_s + ballast_model::limits::MESH_OFFLINE_MAX_S
    });
    if std::mem::take(must_enroll) || is_beyond_renewal || sidecar.credentials.identity().is_none()
    {
        enrollment::enroll(sidecar, server, enrollment::read_ticket(&sidecar.arguments)?).await?;
    }
    let ca_fingerprint = sidecar.credentials.ca_fingerprint().unwrap_or_default();
    let (channel, local) = connect(&sidecar.credentials, ca_fingerprint, server).await?;
    sidecar.local_ip.set(Some(local));
    let pending = sidecar.received.borrow().clone();
    let now = Instant::now();
    let mut session = Session {
        sidecar,
        channel,
        local,
        alternatives: servers.iter().copied().filter(|it| *it != server).collect(),
        pending,
        is_behind: false,
        in_sync_at: now,
        next_renewal: now,
        new_key_pem: None,
    };
    session.run(server).await
}

struct Session<'a> {
    sidecar: &'a Sidecar,
    channel: NodeChannel,
    local: IpAddr,
    /// The other nodes.
    alternatives: Vec<SocketAddr>,
    /// What has been received. It takes effect with the next heartbeat, all at once.
    pending: Received,
    /// Whether the node's configuration is older than the sidecar's.
    is_behind: bool,
    in_sync_at: Instant,
    next_renewal: Instant,
    /// The key for the certificate that has been requested.
    new_key_pem: Option<String>,
}

impl Session<'_> {
    async fn run(&mut self, server: SocketAddr) -> Result<std::convert::Infallible> {
        let (mut status, mut report) =
            (self.sidecar.status.subscribe(), self.sidecar.report.subscribe());
        self.send_status().await?;
        let mut heard_at = Instant::now();
        loop {
            // Cancel-safe: all branches only wait.
            tokio::select! {
                biased;
                _ = status.changed() => self.send_status().await?,
                _ = report.changed() => {
                    let report = FromSidecar::Traffic(report.borrow_and_update().clone());
                    self.channel.send(&report).await?;
                }
                message = self.channel.receive() => {
                    heard_at = Instant::now();
                    match message.map_err(explain_end)? {
                        Ok(message) => self.handle(message, server).await?,
                        Err(error) => self.pending.error = Some(format!("upgrade this sidecar to the cluster's version ({error})")),
                    }
                }
                () = sleep_until(heard_at + SILENCE_LIMIT) => bail!("the node does not respond"),
            }
        }
    }

    async fn send_status(&mut self) -> io::Result<()> {
        let arguments = &self.sidecar.arguments;
        let ip =
            Some(arguments.listen.ip()).filter(|it| !it.is_unspecified()).unwrap_or(self.local);
        let mut address = arguments.advertise.unwrap_or(SocketAddr::new(ip, 0));
        if address.port() == 0 {
            address.set_port(arguments.listen.port());
        }
        let address = arguments.app.map(|_| address);
        let mut status = SidecarStatus {
            address,
            follows_first_pool: arguments.pool.is_none(),
            standby: arguments.standby,
            pinned_ca: arguments.ca_fingerprint.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..self.sidecar.status.borrow().clone()
        };
        if self.sidecar.is_stopping.get() && status.state == Some(WorkloadState::Healthy) {
            let last_in = self.sidecar.last_in.borrow();
            status.pool = status.pool.filter(|it| last_in.contains(it));
            status.ports.retain(|_, it| last_in.contains(&it.pool));
        }
        // The pool's monitors may have changed while the sidecar was stopped.
        if self.sidecar.stored.borrow().is_some() {
            status.state = status.state.filter(|it| *it == WorkloadState::Offline);
        }
        self.channel.send(&FromSidecar::Status(Box::new(status))).await
    }

    async fn handle(&mut self, message: FromNode, server: SocketAddr) -> Result<()> {
        match message {
            FromNode::Welcome { is_current, index } => {
                self.is_behind = !is_current && index < self.pending.index;
                tracing::info!(%server, "connected to the cluster");
            }
            FromNode::Refused(refusal, reason) => return Err(Refused(refusal, reason).into()),
            FromNode::Certificate(chain_pem) => {
                let key_pem = self
                    .new_key_pem
                    .take()
                    .context("received a certificate that was not requested")?;
                enrollment::install(self.sidecar, chain_pem, key_pem).await?;
                self.next_renewal = Instant::now() + RENEWAL_INTERVAL;
                tracing::info!("renewed the certificate");
            }
            FromNode::Revoked(revoked) => self.pending.revoked = revoked,
            FromNode::Configuration(config) => {
                (self.pending.config, self.pending.error) = (Some(config.into()), None);
            }
            FromNode::Registered(state) => _ = self.sidecar.registered.send_replace(Some(state)),
            FromNode::Heartbeat { has_quorum, index, last_in, must_recheck } => {
                self.pending.last_in.clone_from(&last_in);
                self.sidecar.last_in.replace(last_in);
                self.renew_if_due().await?;
                if !self.is_behind {
                    self.sidecar
                        .must_recheck
                        .send_if_modified(|it| std::mem::replace(it, must_recheck) != must_recheck);
                    self.publish(index).await;
                    if has_quorum {
                        self.in_sync_at = Instant::now();
                        self.sidecar.stale_count.set(0);
                    }
                }
                self.leave_if_stale().await?;
            }
        }
        Ok(())
    }

    /// Fails if this node has been out of sync for too long. Without a quorum, it is still better than no node at all.
    async fn leave_if_stale(&mut self) -> Result<()> {
        let stale_count = self.sidecar.stale_count.get();
        if self.in_sync_at.elapsed() < STALE_LIMIT * 2_u32.pow(stale_count) {
            return Ok(());
        }
        self.sidecar.stale_count.set((stale_count + 1).min(4));
        if !self.is_behind && !accepts_any(&self.alternatives).await {
            if stale_count == 0 {
                tracing::warn!(
                    "staying with this node although it has no quorum, because no other node responds"
                );
            }
            self.in_sync_at = Instant::now();
            return Ok(());
        }
        bail!("the node has no quorum, or its configuration is out of date")
    }

    async fn publish(&mut self, index: u64) {
        self.pending.is_stored = false;
        let (current, mut next) = (self.sidecar.received.borrow().clone(), self.pending.clone());
        next.keep_from(&current, since_epoch().as_secs());
        if current != next {
            (self.pending.index, next.index) = (index, index);
            self.sidecar.received.send_replace(next.clone());
        } else if self.sidecar.is_config_stored.get() {
            return;
        }
        let error = self.sidecar.state_dir.write(&next).await.err();
        self.sidecar.is_config_stored.set(error.is_none());
        let error = error.map(|it| {
            format!("a restart without the cluster would use an older configuration: {it:#}")
        });
        if let (None, Some(error)) = (self.sidecar.config_error.replace(error.clone()), error) {
            tracing::error!("{error}");
        }
    }

    async fn renew_if_due(&mut self) -> Result<()> {
        let credentials = &self.sidecar.credentials;
        let cas =
            self.pending.config.as_ref().and_then(|it| it.cas.as_ref()).filter(|_| !self.is_behind);
        let is_due =
            credentials.identity().is_some_and(|it| since_epoch().as_secs() >= it.renewal_s())
                || cas
                    .zip(credentials.ca_fingerprint())
                    .is_some_and(|(cas, own)| !cas.is_current(&own));
        if is_due && self.new_key_pem.is_none() && Instant::now() >= self.next_renewal {
            let KeyRequest { key_pem, request_pem } = KeyRequest::generate()?;
            self.new_key_pem = Some(key_pem);
            self.channel.send(&FromSidecar::Renew(request_pem)).await?;
        }
        Ok(())
    }
}
