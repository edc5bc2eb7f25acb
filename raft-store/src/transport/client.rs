//! Calls to the other nodes, over kept connections.
//!
//! Invariant: an error says whether the request may have reached the other node; one that
//! certainly did not may be sent again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ballast_model::{Message, message};
use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{
    BULK_HEADER, DROPPED_HEADER, MESSAGE_MAX_BYTES, PEER_PREFIX, QUORUM_HEADER, REFUSAL_COPY,
    REFUSAL_HEADER, REFUSAL_REMOVED, START_HEADER,
};
use crate::identity::authority::node_name;
use crate::identity::{Identity, IdentityError};
use crate::store::contact::Contact;

/// How long to wait for a connection, its handshake included.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Connections to one node that are kept while idle. To open one takes longer than a write.
const IDLE_MAX_COUNT: usize = 64;
/// How long one is kept; the other side keeps it longer, so that it is not closed while in use.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// Characters of a refusal that are passed on.
const REFUSAL_MAX_CHARS: usize = 500;

/// Why a call to another node failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[error("{}", self.to_message())]
pub enum PeerError {
    /// There is no such node.
    UnknownNode(u64),
    /// It can't be connected to, so it has not got the request.
    Unreachable {
        /// The node.
        node_id: u64,
        /// Why.
        why: Message,
    },
    /// It did not answer in time; it may have got the request.
    Timeout {
        /// The node.
        node_id: u64,
        /// How long it had.
        timeout: Duration,
    },
    /// The connection broke before the answer; it may have got the request.
    Broken {
        /// The node.
        node_id: u64,
        /// Why.
        why: String,
    },
    /// Its kernel closed the connection in the middle of an answer: the process has ended.
    Gone {
        /// The node.
        node_id: u64,
    },
    /// It answered with another status than 200.
    Refused {
        /// The node.
        node_id: u64,
        /// The HTTP status.
        status: u16,
        /// What it said.
        why: String,
    },
    /// What it answered, or what it was to be sent, can't be converted.
    Format {
        /// The node.
        node_id: u64,
        /// Why.
        why: String,
    },
}

impl PeerError {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::UnknownNode(node_id) => {
                message!("store.peer_unknown", "node {node_id} is not in the cluster", node_id)
            }
            Self::Unreachable { node_id, why } => message!(
                "store.peer_unreachable",
                "cannot connect to node {node_id}: {why}",
                node_id,
                why
            ),
            Self::Timeout { node_id, timeout } => message!(
                "store.peer_timeout",
                "the request to node {node_id} timed out after {ms} ms",
                node_id,
                ms = timeout.as_millis()
            ),
            Self::Broken { node_id, why } => message!(
                "store.peer_connection_lost",
                "lost the connection to node {node_id}: {why}",
                node_id,
                why
            ),
            Self::Gone { node_id } => {
                message!("store.peer_exited", "ballastd on node {node_id} has exited", node_id)
            }
            Self::Refused { node_id, status, why } => message!(
                "store.peer_rejected",
                "node {node_id} rejected the request with status {status}: {why}",
                node_id,
                status,
                why
            ),
            Self::Format { node_id, why } => message!(
                "store.peer_bad_message",
                "invalid message to or from node {node_id}: {why}",
                node_id,
                why
            ),
        }
    }
}

impl PeerError {
    /// Whether the other node certainly did not get the request.
    pub fn is_certainly_not_sent(&self) -> bool {
        matches!(self, Self::UnknownNode(_) | Self::Unreachable { .. })
    }
}

/// The other nodes, over mTLS. Cloning is cheap.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

struct Inner {
    cluster_uid: String,
    tls: TlsConnector,
    contact: Arc<Contact>,
    nodes: Mutex<BTreeMap<u64, Node>>,
    connections: TaskTracker,
    stop: CancellationToken,
}

/// A node and the idle connections to it, the latest used last.
struct Node {
    address: String,
    idle: Vec<Idle>,
    /// Whether its last answer had [`BULK_HEADER`].
    takes_bulk: bool,
}

impl Node {
    fn at(address: &str) -> Self {
        Self { address: address.to_owned(), idle: Vec::new(), takes_bulk: false }
    }

    /// The idle connections, without those that have expired or were closed.
    fn usable(&mut self) -> &mut Vec<Idle> {
        self.idle.retain(|idle| idle.since.elapsed() < IDLE_MAX && !idle.sender.is_closed());
        &mut self.idle
    }
}

struct Idle {
    since: Instant,
    sender: Sender,
}

type Sender = SendRequest<Full<Bytes>>;

impl Peers {
    pub(crate) fn new(identity: &Identity, contact: Arc<Contact>) -> Result<Self, IdentityError> {
        let config: Arc<ClientConfig> = super::tls::client_config(identity)?;
        Ok(Self(Arc::new(Inner {
            cluster_uid: identity.cluster_uid().to_owned(),
            tls: TlsConnector::from(config),
            contact,
            nodes: Mutex::default(),
            connections: TaskTracker::new(),
            stop: CancellationToken::new(),
        })))
    }

    /// Calls `POST /peer/v1/<path>` of another node with `body` as JSON, and reads the answer as
    /// JSON. The answer must have status 200.
    ///
    /// # Errors
    /// Where the node is unknown, can't be reached, does not answer in time, or refuses.
    pub async fn call<Req: Serialize, Res: DeserializeOwned>(
        &self,
        node_id: u64,
        path: &str,
        body: &Req,
        timeout: Duration,
    ) -> Result<Res, PeerError> {
        let path = format!("{PEER_PREFIX}/{}", path.trim_start_matches('/'));
        self.call_path(node_id, &path, body, timeout).await
    }

    /// Calls `POST /peer/v1/<path>` of another node with those bytes; the bytes of an answer of status
    /// 200.
    ///
    /// # Errors
    /// Where the node is unknown, can't be reached, does not answer in time, or refuses.
    pub async fn call_bytes(
        &self,
        node_id: u64,
        path: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        let path = format!("{PEER_PREFIX}/{}", path.trim_start_matches('/'));
        self.exchange(node_id, &path, body, timeout).await
    }

    pub(crate) async fn call_path<Req: Serialize, Res: DeserializeOwned>(
        &self,
        node_id: u64,
        path: &str,
        body: &Req,
        timeout: Duration,
    ) -> Result<Res, PeerError> {
        let format = |e: serde_json::Error| PeerError::Format { node_id, why: e.to_string() };
        let body = serde_json::to_vec(body).map_err(format)?;
        let answer = self.exchange(node_id, path, body.into(), timeout).await?;
        ballast_model::json::from_slice(&answer).map_err(format)
    }

    /// Sends bytes, returns the bytes of an answer of status 200.
    pub(crate) async fn exchange(
        &self,
        node_id: u64,
        path: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        let exchange = async {
            let mut kept = self.take_idle(node_id);
            // The connection that was used last may still be busy with the end of that.
            if let Some(sender) = &mut kept
                && sender.ready().await.is_err()
            {
                kept = None;
            }
            let sender = match kept {
                Some(sender) => sender,
                None => self.connect(node_id).await?,
            };
            self.send(node_id, sender, path, body).await
        };
        let answer = tokio::time::timeout(timeout, exchange)
            .await
            .unwrap_or(Err(PeerError::Timeout { node_id, timeout }));
        // A node may be heard of otherwise, so a failure says nothing: only silence counts.
        if answer.is_ok() {
            self.heard(node_id);
        } else {
            // An older version may run there by now.
            self.note_bulk(node_id, false);
        }
        answer
    }

    /// Like [`exchange`](Self::exchange), but it continues if nobody waits for it, so that its connection stays usable.
    /// The result is `None` if the connections were closed first.
    pub(crate) fn spawn_exchange(
        &self,
        node_id: u64,
        path: &'static str,
        body: Bytes,
        timeout: Duration,
    ) -> JoinHandle<Option<Result<Bytes, PeerError>>> {
        let peers = self.clone();
        self.0.connections.spawn(async move {
            peers.0.stop.run_until_cancelled(peers.exchange(node_id, path, body, timeout)).await
        })
    }

    /// How many open connections to a node are not in use.
    pub(crate) fn idle_count(&self, node_id: u64) -> usize {
        self.nodes().get_mut(&node_id).map_or(0, |node| node.usable().len())
    }

    /// Opens `count` more connections for later calls, which report it if the node cannot be reached.
    pub(crate) async fn open_idle(&self, node_id: u64, count: usize) {
        for _ in 0..count {
            let Ok(sender) = self.connect(node_id).await else { return };
            self.put_idle(node_id, sender);
        }
    }

    /// Learns where a node is.
    pub(crate) fn learn(&self, node_id: u64, address: &str) {
        let mut nodes = self.nodes();
        match nodes.get_mut(&node_id) {
            Some(node) if node.address == address => {}
            _ => {
                nodes.insert(node_id, Node::at(address));
            }
        }
    }

    /// Learns where a node is, where nothing is known of it.
    pub(crate) fn learn_new(&self, node_id: u64, address: &str) {
        self.nodes().entry(node_id).or_insert_with(|| Node::at(address));
    }

    /// Whether a node is known to take compressed appends, and several commands at once.
    pub(crate) fn takes_bulk(&self, node_id: u64) -> bool {
        self.nodes().get(&node_id).is_some_and(|node| node.takes_bulk)
    }

    fn note_bulk(&self, node_id: u64, takes_bulk: bool) {
        if let Some(node) = self.nodes().get_mut(&node_id) {
            node.takes_bulk = takes_bulk;
        }
    }

    /// The numbers of the nodes that are known.
    pub(crate) fn ids(&self) -> Vec<u64> {
        self.nodes().keys().copied().collect()
    }

    /// Forgets all nodes but these.
    pub(crate) fn retain(&self, is_kept: impl Fn(u64) -> bool) {
        self.nodes().retain(|node_id, _| is_kept(*node_id));
    }

    /// Closes all connections.
    pub(crate) async fn close(&self) {
        self.0.stop.cancel();
        self.nodes().clear();
        self.0.connections.close();
        self.0.connections.wait().await;
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<u64, Node>> {
        self.0.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self, node_id: u64) -> Option<Sender> {
        Some(self.nodes().get_mut(&node_id)?.usable().pop()?.sender)
    }

    fn put_idle(&self, node_id: u64, sender: Sender) {
        if let Some(node) = self.nodes().get_mut(&node_id)
            && node.idle.len() < IDLE_MAX_COUNT
        {
            node.idle.push(Idle { since: Instant::now(), sender });
        }
    }

    pub(crate) async fn connect(&self, node_id: u64) -> Result<Sender, PeerError> {
        let address = self
            .nodes()
            .get(&node_id)
            .map(|node| node.address.clone())
            .ok_or(PeerError::UnknownNode(node_id))?;
        self.connect_at(node_id, &address).await
    }

    /// Connects to a node at that address; whoever else is there is refused by its certificate.
    pub(crate) async fn connect_at(
        &self,
        node_id: u64,
        address: &str,
    ) -> Result<Sender, PeerError> {
        let unreachable = |why: Message| PeerError::Unreachable {
            node_id,
            why: message!("store.at_address", "{address}: {why}", address, why),
        };
        let name = ServerName::try_from(node_name(node_id, &self.0.cluster_uid))
            .map_err(|e| unreachable(Message::verbatim(e)))?;
        let connecting = connect(address, name, &self.0.tls);
        let (sender, connection) = match tokio::time::timeout(CONNECT_TIMEOUT, connecting).await {
            Ok(Ok(connected)) => connected,
            Ok(Err(why)) => return Err(unreachable(why)),
            Err(_) => {
                return Err(unreachable(message!("store.connect_timeout", "connection timed out")));
            }
        };
        let stop = self.0.stop.clone();
        self.0.connections.spawn(async move {
            // How it ends is told to whoever waits for an answer.
            let _ = stop.run_until_cancelled(connection).await;
        });
        Ok(sender)
    }

    async fn send(
        &self,
        node_id: u64,
        mut sender: Sender,
        path: &str,
        body: Bytes,
    ) -> Result<Bytes, PeerError> {
        let broken = |why: String| PeerError::Broken { node_id, why };
        let request = self.request(path, body).map_err(|e| broken(e.to_string()))?;
        let response = match sender.try_send_request(request).await {
            Ok(response) => response,
            Err(mut error) => match error.take_message() {
                // A kept connection had ended unnoticed: nothing was sent on it.
                Some(request) => {
                    sender = self.connect(node_id).await?;
                    let sent = sender.send_request(request).await;
                    sent.map_err(|e| broken(e.to_string()))?
                }
                None => return Err(broken(error.error().to_string())),
            },
        };
        self.note_bulk(node_id, response.headers().contains_key(BULK_HEADER));
        if response.status() != StatusCode::OK {
            let refusal = self.refusal(node_id, response).await;
            self.put_idle(node_id, sender);
            return Err(refusal);
        }
        let body = Limited::new(response.into_body(), MESSAGE_MAX_BYTES).collect().await;
        let body = body.map_err(|e| broken(e.to_string()))?.to_bytes();
        self.put_idle(node_id, sender);
        Ok(body)
    }

    /// What a node said that refuses, read to its end.
    pub(super) async fn refusal(&self, node_id: u64, response: Response<Incoming>) -> PeerError {
        let (head, body) = response.into_parts();
        let body = match Limited::new(body, MESSAGE_MAX_BYTES).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) => return PeerError::Broken { node_id, why: error.to_string() },
        };
        let why: String = String::from_utf8_lossy(&body).chars().take(REFUSAL_MAX_CHARS).collect();
        match head.headers.get(REFUSAL_HEADER).map(HeaderValue::as_bytes) {
            Some(code) if code == REFUSAL_REMOVED.as_bytes() => {
                self.0.contact.note_removed(head.headers.contains_key(DROPPED_HEADER));
            }
            Some(code) if code == REFUSAL_COPY.as_bytes() => {
                self.0.contact.starts.note_copied(&format!("node {node_id} reported: {why}"));
            }
            _ => {}
        }
        PeerError::Refused { node_id, status: head.status.as_u16(), why }
    }

    /// Notes that Raft answered on a node.
    pub(super) fn heard_replica(&self, node_id: u64) {
        self.0.contact.heard_replica(node_id);
    }

    /// Notes that a node said something.
    pub(super) fn heard(&self, node_id: u64) {
        self.0.contact.heard(node_id);
    }

    pub(super) fn request(
        &self,
        path: &str,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, http::Error> {
        let quorum = if self.0.contact.has_quorum_as_leader() { "1" } else { "0" };
        Request::post(path)
            .header(header::HOST, HeaderValue::from_static("ballast.internal"))
            .header(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))
            .header(QUORUM_HEADER, HeaderValue::from_static(quorum))
            .header(START_HEADER, self.0.contact.starts.own().as_str())
            .body(Full::new(body))
    }
}

/// Connects, and demands that the other side is called `name`.
pub(crate) async fn connect(
    address: &str,
    name: ServerName<'static>,
    tls: &TlsConnector,
) -> Result<(Sender, impl Future<Output = hyper::Result<()>> + use<>), Message> {
    let stream = crate::connect(address).await.map_err(|e| Message::io(&e))?;
    stream.set_nodelay(true).map_err(|e| Message::io(&e))?;
    let stream = tls.connect(name, stream).await.map_err(|e| Message::io(&e))?;
    http1::handshake(TokioIo::new(stream)).await.map_err(Message::verbatim)
}
