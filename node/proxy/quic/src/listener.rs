//! Reads one socket, and admits new connections.
//!
//! Invariant: limits and rules that go by the client's address see only addresses that the client has proved. Otherwise
//! anyone could use up another client's limit, or pass as an allowed source.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use ballast_model::{HttpSettings, QuicRetry};
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::VirtualServer;
use ballast_workers::{Admitted, ConnectionTask, DatagramListener, Refused};
use quinn_proto::{
    ConnectionError, ConnectionId, Incoming, MtuDiscoveryConfig, ServerConfig, Transmit,
    TransportConfig, VarInt,
};

use crate::connection::{Connection, SEND_WINDOW_MIN_BYTES};
use crate::endpoint::Endpoint;
use crate::socket::{Datagram, Socket};
use crate::tls::ServerCrypto;

/// Most handshakes of a worker with clients that have not proved their address. Further clients get a Retry.
const UNVALIDATED_MAX_COUNT: u32 = 100;
/// A worker's unproved handshakes take at most one in so many of a virtual server's `connection_limit`.
const UNVALIDATED_SHARE: u32 = 64;
/// Unread request data that a stream may hold, and a connection, in bytes. Stalled uploads leave room for other requests.
const STREAM_WINDOW_BYTES: u32 = 512 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 32 * STREAM_WINDOW_BYTES;
/// HTTP/3 needs three unidirectional streams. Clients may open more to exercise extensions.
const UNIDIRECTIONAL_MAX_COUNT: u8 = 8;
/// The bounds of the idle timeout, in ms. It follows `keep_alive_timeout_ms`, and also detects clients that have vanished.
const IDLE_MS: std::ops::RangeInclusive<u64> = 30_000..=600_000;
/// Lets an idle connection be closed with GOAWAY before QUIC drops it silently.
const IDLE_MARGIN_MS: u64 = 5_000;
/// How many refused connection attempts a listener remembers.
const REFUSED_MAX_COUNT: usize = 32;
/// How often a closed listener checks whether its connections have ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A client that has been admitted.
pub struct Accepted {
    /// Its virtual server, limits and deadline.
    pub admitted: Admitted,
    /// Its address at the handshake.
    pub peer: SocketAddr,
    /// The address that it connected to.
    pub local: SocketAddr,
    /// The connection, or why its first packet has already failed the handshake.
    pub connection: Result<Rc<Connection>, String>,
}

/// The protocol on top of QUIC.
pub trait Service {
    /// Serves a connection until it ends.
    fn serve(self: Rc<Self>, accepted: Accepted) -> ConnectionTask;

    /// Logs a client that a limit or rule has refused.
    fn refused(&self, refused: &Refused);
}

struct Listener {
    endpoint: Rc<Endpoint>,
    socket: Rc<Socket>,
    service: Rc<dyn Service>,
    /// An attempt has several Initial packets and repeats them, but is logged and counted once.
    refused: RefCell<VecDeque<(ConnectionId, FailureReason)>>,
}

impl Endpoint {
    /// The task that serves `listener` until it is closed and its connections have ended.
    ///
    /// # Errors
    /// The socket can't be set up for QUIC.
    pub fn listen(
        self: Rc<Self>,
        listener: DatagramListener,
        service: Rc<dyn Service>,
    ) -> io::Result<ConnectionTask> {
        let local = listener.local;
        let socket = Rc::new(Socket::new(listener)?);
        self.sockets.borrow_mut().insert(local, Rc::downgrade(&socket));
        Ok(Box::pin(
            Listener { endpoint: self, socket, service, refused: RefCell::default() }.run(),
        ))
    }
}

impl Listener {
    async fn run(self) {
        let listener = &self.socket.listener;
        let mut checks = tokio::time::interval(CHECK_INTERVAL);
        // The socket stays while other workers or old processes have connections: it may be the one that gets their datagrams.
        let is_needed = || {
            !listener.is_closed()
                || listener.admission.session_count() > 0
                || listener.admission.has_old_processes() && !listener.is_handed_over()
        };
        while !listener.is_dismissed() && is_needed() {
            // Cancel-safe: each branch only waits.
            tokio::select! {
                biased;
                () = listener.turned() => {
                    if listener.admission.session_count() > 0 {
                        self.endpoint.wake_connections(&self.socket);
                    }
                }
                _ = checks.tick(), if listener.is_closed() => {}
                _ = listener.socket.readable(), if !listener.is_handed_over() => {
                    if !listener.is_handed_over() && self.receive() {
                        tokio::task::yield_now().await;
                    }
                }
            }
        }
        if listener.is_dismissed() {
            self.endpoint.wake_connections(&self.socket);
        }
        let mut sockets = self.endpoint.sockets.borrow_mut();
        if sockets.get(&listener.local).is_some_and(|it| it.as_ptr() == Rc::as_ptr(&self.socket)) {
            sockets.remove(&listener.local);
        }
    }

    /// Handles one batch of datagrams. Returns whether more may be waiting.
    fn receive(&self) -> bool {
        let server = self.socket.listener.admission.server();
        if let Some(keys) = server.as_ref().and_then(|it| it.tls.as_ref()?.quic_keys()) {
            self.endpoint.ids.refresh(keys);
        }
        let now = Instant::now();
        self.socket.receive(&mut self.endpoint.receive_buffer.borrow_mut(), |datagram| {
            if let Some(incoming) = self.endpoint.take(&datagram, now) {
                let mut buffer = Vec::new();
                let response = self.admit(incoming, &datagram, server.as_ref(), &mut buffer);
                if let Some(transmit) = response {
                    self.socket.send(&transmit, &buffer);
                }
            }
        })
    }

    /// Starts a connection, or returns the response that takes its place.
    fn admit(
        &self,
        incoming: Incoming,
        first @ &Datagram { peer, local, .. }: &Datagram<'_>,
        server: Option<&Arc<VirtualServer>>,
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        let (endpoint, listener) = (&self.endpoint, &self.socket.listener);
        let is_open = !listener.is_closed() || listener.admission.is_covered();
        let Some((server, profiles)) =
            server.filter(|_| is_open).and_then(|it| Some((it, it.tls.clone()?)))
        else {
            return Some(endpoint.quinn.borrow_mut().refuse(incoming, buffer));
        };
        let is_validated = incoming.remote_address_validated();
        if !is_validated && needs_retry(server, endpoint.unvalidated_count.get()) {
            endpoint.node.totals.retries.fetch_add(1, Relaxed);
            let retry = || endpoint.quinn.borrow_mut().retry(incoming, buffer);
            let unfit = |error: quinn_proto::RetryError| {
                endpoint.quinn.borrow_mut().ignore(error.into_incoming());
            };
            return endpoint.ids.for_retry(retry).map_err(unfit).ok();
        }
        let admitted = match self.check_limits(incoming.orig_dst_cid(), [peer, local], server) {
            Ok(admitted) => admitted,
            Err(reason) => {
                let mut quinn = endpoint.quinn.borrow_mut();
                if reason != FailureReason::ConnectionDropped {
                    return Some(quinn.refuse(incoming, buffer));
                }
                quinn.ignore(incoming);
                return None;
            }
        };
        let initial = Arc::clone(&endpoint.initial_crypto);
        let crypto = ServerCrypto {
            initial,
            profiles,
            local: local.ip(),
            early_data: server.http.quic.early_data,
            records_fingerprint: server.guard.is_watching(),
        };
        let mut config = ServerConfig::new(Arc::new(crypto), Arc::new(endpoint.ids.clone()));
        config.transport_config(Arc::new(transport(&server.http, local.is_ipv4())));
        let (now, config) = (Instant::now(), Some(Arc::new(config)));
        let accepted = endpoint.quinn.borrow_mut().accept(incoming, now, buffer, config);
        let (connection, response) = match accepted {
            Ok(accepted) => {
                (Ok(Connection::new(endpoint, &self.socket, accepted, first, is_validated)), None)
            }
            Err(error) => match (error.cause, error.response?) {
                (ConnectionError::TransportError(error), response) => {
                    (Err(error.reason), Some(response))
                }
                (other, response) => (Err(other.to_string()), Some(response)),
            },
        };
        let task = Rc::clone(&self.service).serve(Accepted { admitted, peer, local, connection });
        // Nobody joins the task: its guard counts it.
        drop(tokio::task::spawn_local(task));
        response
    }

    /// Applies the connection rules and limits to the attempt with that ID.
    fn check_limits(
        &self,
        id: &ConnectionId,
        [peer, local]: [SocketAddr; 2],
        server: &Arc<VirtualServer>,
    ) -> Result<Admitted, FailureReason> {
        let mut refused = self.refused.borrow_mut();
        if let Some((_, reason)) = refused.iter().find(|(known, _)| known == id) {
            return Err(*reason);
        }
        self.socket.listener.admission.admit_connection(peer, local).inspect_err(|&reason| {
            self.service.refused(&Refused { peer, server: Arc::clone(server), reason });
            refused.truncate(REFUSED_MAX_COUNT - 1);
            refused.push_front((*id, reason));
        })
    }
}

fn needs_retry(server: &VirtualServer, unvalidated_count: u32) -> bool {
    server.http.quic.retry == QuicRetry::Always
        || server.source_limits.is_some()
        || server.guard.bans_automatically()
        || server.connection_rules.is_some()
        || !server.connection_scripts.is_empty()
        || unvalidated_count
            >= UNVALIDATED_MAX_COUNT.min(server.connection_limit / UNVALIDATED_SHARE)
}

fn transport(http: &HttpSettings, is_ipv4: bool) -> TransportConfig {
    let idle_ms =
        http.keep_alive_timeout_ms.clamp(*IDLE_MS.start(), *IDLE_MS.end()) + IDLE_MARGIN_MS;
    // The largest UDP payload in an Ethernet frame. Smaller paths are found by probing.
    let mut discovery = MtuDiscoveryConfig::default();
    discovery.upper_bound(if is_ipv4 { 1_472 } else { 1_452 });
    let mut config = TransportConfig::default();
    config
        .mtu_discovery_config(Some(discovery))
        .max_concurrent_bidi_streams(http.http2_limits.stream_max_count.into())
        .max_concurrent_uni_streams(UNIDIRECTIONAL_MAX_COUNT.into())
        .max_idle_timeout(Some(VarInt::from_u32(idle_ms as u32).into()))
        .stream_receive_window(STREAM_WINDOW_BYTES.into())
        .receive_window(CONNECTION_WINDOW_BYTES.into())
        .send_window(SEND_WINDOW_MIN_BYTES)
        .datagram_receive_buffer_size(None);
    config
}
