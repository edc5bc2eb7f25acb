//! Reports this node's health and load to other sites.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use ballast_net::{Channel, Listener};
use rustls::ServerConfig;
use socket2::{Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::pages::Page;
use super::{ALPN, Credentials, FRAME_MAX_BYTES, LocalNode, Report, Request};
use crate::challenges::OrderReport;
use crate::digest::Digests;
use crate::listen::{Evicting, Inherited};
use crate::rtt::{SharedRtts, network_of};

/// Strangers can start handshakes, so those have a limit of their own and cannot displace sites.
const HANDSHAKE_MAX_COUNT: usize = 256;
const CONNECTION_MAX_COUNT: usize = 1_024;
const IDLE_LIMIT: Duration = Duration::from_secs(10);
const RTT_BATCH_COUNT: usize = 2_048;
/// Handshakes are sampled for this long after a site has asked for round-trip times.
const SAMPLING_S: u64 = 60;

/// The source of this node's reports.
pub(crate) struct Reporter {
    pub(crate) node: Arc<dyn LocalNode>,
    node_id: u64,
    pub(crate) is_drained: AtomicBool,
    pub(crate) digests: ArcSwap<Digests>,
    pub(crate) orders: ArcSwap<OrderReport>,
    pub(crate) pass_key: ArcSwapOption<[u8; 32]>,
    rtts: SharedRtts,
    samples_until_s: AtomicU64,
}

/// Accepts other sites until it is dropped.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    socket: Socket,
    ca_fingerprints: Vec<String>,
    accepting: JoinSet<()>,
}

impl Reporter {
    pub(crate) fn new(node: Arc<dyn LocalNode>, node_id: u64) -> Self {
        let (is_drained, digests, orders, samples_until_s) = Default::default();
        Self {
            node,
            node_id,
            is_drained,
            digests,
            orders,
            pass_key: ArcSwapOption::empty(),
            rtts: SharedRtts::default(),
            samples_until_s,
        }
    }

    /// Takes the data plane's samples, and has it take more only while a site wants them.
    pub(crate) fn collect_rtts(&self, is_enabled: bool) {
        let now_s = ballast_clock::since_epoch().as_secs();
        let samples =
            self.node.sample_rtts(is_enabled && now_s < self.samples_until_s.load(Relaxed));
        let mut rtts = self.rtts.write();
        samples
            .into_iter()
            .for_each(|(client, rtt_us)| rtts.sample(network_of(client), rtt_us, now_s));
        rtts.expire(now_s);
    }

    async fn serve(self: Arc<Self>, stream: TlsStream<TcpStream>) -> io::Result<()> {
        let mut channel = Channel::new(stream, FRAME_MAX_BYTES, IDLE_LIMIT);
        let mut cursor = 0;
        loop {
            let request: Request = timeout(IDLE_LIMIT, channel.receive()).await???;
            channel.send(&self.report(request, &mut cursor)).await?;
        }
    }

    fn serves(&self, key: &str) -> Option<bool> {
        match key.split_once('/') {
            Some((server, site)) => {
                Some(self.node.serves(server)? && self.node.serves_site(server, site))
            }
            None => self.node.serves(key),
        }
    }

    fn report(&self, request: Request, cursor: &mut u64) -> Report {
        if request.wants_rtts {
            self.samples_until_s
                .store(ballast_clock::since_epoch().as_secs() + SAMPLING_S, Relaxed);
        }
        let servers = request.virtual_servers.into_iter();
        Report {
            node_id: self.node_id,
            virtual_servers: servers
                .filter_map(|name| self.serves(&name).map(|serves| (name, serves)))
                .collect(),
            connections: self.node.connection_count(),
            drained: self.is_drained.load(Relaxed),
            digests: Some(Page::of(&self.digests.load(), request.digests_after.as_deref())),
            orders: Some(OrderReport::clone(&self.orders.load())),
            pass_key: self.pass_key.load().as_deref().copied(),
            rtts: self
                .rtts
                .read()
                .updates_after(cursor, if request.wants_rtts { RTT_BATCH_COUNT } else { 0 }),
        }
    }
}

impl Server {
    /// Listens, but accepts nobody before [`Self::trust`].
    pub(crate) fn bind(address: SocketAddr, inherited: &mut Inherited) -> io::Result<Self> {
        let socket =
            inherited.take_or_bind(address, Type::STREAM).or_else(|error| match address {
                // The kernel may have no IPv6.
                SocketAddr::V6(_) if error.kind() != io::ErrorKind::AddrInUse => {
                    inherited.take_or_bind(([0; 4], address.port()).into(), Type::STREAM)
                }
                _ => Err(error),
            })?;
        Ok(Self { address, socket, ca_fingerprints: Vec::new(), accepting: JoinSet::new() })
    }

    /// Accepts the nodes of these CAs. A change closes all connections, so that a removed site is cut off.
    pub(crate) fn trust(
        &mut self,
        ca_fingerprints: Vec<String>,
        credentials: &Credentials,
        reporter: &Arc<Reporter>,
    ) -> io::Result<()> {
        if ca_fingerprints == self.ca_fingerprints {
            return Ok(());
        }
        let verifier = ballast_trust::pinned_ca_client_verifier(
            &credentials.provider,
            ca_fingerprints.clone(),
        );
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&credentials.provider))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .and_then(|it| {
                it.with_client_cert_verifier(verifier)
                    .with_single_cert(credentials.chain.clone(), credentials.key.clone_key())
            })
            .map_err(io::Error::other)?;
        config.alpn_protocols = vec![ALPN.to_vec()];
        let listener = TcpListener::from_std(self.socket.try_clone()?.into())?;
        (self.ca_fingerprints, self.accepting) = (ca_fingerprints, JoinSet::new());
        self.accepting.spawn(accept(listener, Arc::new(config).into(), Arc::clone(reporter)));
        Ok(())
    }

    pub(crate) fn into_socket(self) -> OwnedFd {
        self.socket.into()
    }
}

async fn accept(listener: TcpListener, acceptor: TlsAcceptor, reporter: Arc<Reporter>) {
    let mut listener = Listener::new(listener, drop);
    let (mut handshakes, mut connections) =
        (Evicting::new(HANDSHAKE_MAX_COUNT), Evicting::new(CONNECTION_MAX_COUNT));
    loop {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            (stream, _) = listener.accept() => if stream.set_nodelay(true).is_ok() {
                handshakes.spawn(timeout(IDLE_LIMIT, acceptor.accept(stream)));
            },
            Some(handshake) = handshakes.tasks.join_next() => if let Ok(Ok(Ok(stream))) = handshake {
                connections.spawn(Arc::clone(&reporter).serve(stream));
            },
            Some(_) = connections.tasks.join_next() => {}
        }
    }
}
