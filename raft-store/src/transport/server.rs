//! The listener for the other nodes.
//!
//! Invariant: but for `POST /join`, nothing is answered to one without a certificate of a node that
//! is, or may be, in the cluster; and every connection, header and body is bounded.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use ballast_net::{Limits, Listener, Permit};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

use super::{
    BULK_HEADER, DROPPED_HEADER, REFUSAL_COPY, REFUSAL_HEADER, REFUSAL_REMOVED, START_HEADER,
};
use crate::identity::authority::node_id_of;
use crate::store::starts::{Speaker, Start};

/// Connections of nodes at the same time.
const CONNECTION_MAX_COUNT: usize = 512;
/// Handshakes at the same time.
const HANDSHAKE_MAX_COUNT: usize = 256;
/// Of those, how many one source may have: who says nothing keeps nobody else waiting.
const HANDSHAKE_PER_SOURCE_MAX_COUNT: usize = 32;
/// Connections without a certificate at the same time.
const STRANGER_MAX_COUNT: usize = 16;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection may be idle between requests. Longer than clients keep theirs.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long one without a certificate may be open altogether.
const STRANGER_TIMEOUT: Duration = Duration::from_secs(60);

/// Who is at the other end of a connection: the node whose certificate it showed, if any.
#[derive(Clone, Copy, Debug)]
pub struct Caller {
    pub(crate) node_id: Option<u64>,
    pub(crate) address: IpAddr,
    /// When the TLS handshake began. The caller completed it, so it was still running after that.
    pub(crate) connected_at: Instant,
}

impl Caller {
    /// The number of the node that calls; behind `/peer/v1/` there always is one.
    pub fn node_id(self) -> Option<u64> {
        self.node_id
    }

    /// The process that sends a request with these headers, where it has the certificate of a node.
    pub(crate) fn speaker(self, headers: &HeaderMap) -> Option<Speaker> {
        let start = headers.get(START_HEADER).and_then(|start| start.to_str().ok());
        let start = start.map(Start::from).unwrap_or_default();
        let Self { address, connected_at, .. } = self;
        Some(Speaker { node_id: self.node_id?, start, address, connected_at })
    }
}

/// What may be asked by whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    Admitted,
    Removed,
    /// Removed by continuing alone: it may only ask to rejoin.
    Dropped,
    Unknown,
    /// Another process is that node.
    Copy,
    /// It is not known yet which process is that node.
    Unsure,
}

/// Decides on a node that showed a valid certificate.
pub(crate) type Guard =
    Arc<dyn Fn(Speaker) -> Pin<Box<dyn Future<Output = Admission> + Send>> + Send + Sync>;

/// What a listener needs.
pub(crate) struct Server {
    pub(crate) tls: Arc<ServerConfig>,
    pub(crate) cluster_uid: String,
    pub(crate) router: Router,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
}

impl Server {
    /// Accepts connections until told to stop.
    pub(crate) async fn run(self, listener: TcpListener) {
        let mut listener = Listener::new(listener, |error| {
            tracing::warn!(%error, "cannot accept a cluster connection");
        });
        let on_refused = |peer| {
            tracing::debug!(%peer, "too many concurrent handshakes from one source address");
        };
        let handshakes = Limits::new(HANDSHAKE_MAX_COUNT, |_| HANDSHAKE_PER_SOURCE_MAX_COUNT);
        let connection = Arc::new(Connection {
            nodes: Semaphore::new(CONNECTION_MAX_COUNT),
            tls: TlsAcceptor::from(Arc::clone(&self.tls)),
            cluster_uid: self.cluster_uid.clone(),
            router: self.router.clone(),
            strangers: Semaphore::new(STRANGER_MAX_COUNT),
        });
        let accepting = async {
            loop {
                let (stream, _, permit) = listener.accept_within(&handshakes, on_refused).await;
                let (connection, stop) = (Arc::clone(&connection), self.stop.clone());
                self.tasks.spawn(async move {
                    stop.run_until_cancelled(connection.serve(stream, permit)).await;
                });
            }
        };
        self.stop.run_until_cancelled(accepting).await;
    }
}

struct Connection {
    tls: TlsAcceptor,
    cluster_uid: String,
    router: Router,
    nodes: Semaphore,
    strangers: Semaphore,
}

impl Connection {
    async fn serve(&self, stream: TcpStream, handshake: Permit) {
        let Ok(address) = stream.peer_addr().map(|peer| peer.ip().to_canonical()) else { return };
        if stream.set_nodelay(true).is_err() {
            return;
        }
        let connected_at = Instant::now();
        let stream = match tokio::time::timeout(HANDSHAKE_TIMEOUT, self.tls.accept(stream)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => {
                tracing::debug!(%error, "TLS handshake failed on the cluster address");
                return;
            }
            Err(_) => return,
        };
        let certificates = stream.get_ref().1.peer_certificates();
        let caller = certificates
            .and_then(<[_]>::first)
            .and_then(|certificate| node_id_of(certificate, &self.cluster_uid));
        drop(handshake);
        let serving = serve_requests(
            stream,
            Caller { node_id: caller, address, connected_at },
            self.router.clone(),
        );
        if caller.is_some() {
            // The semaphore is never closed.
            let _permit = self.nodes.acquire().await;
            serving.await;
        } else if let Ok(_permit) = self.strangers.try_acquire() {
            let _ = tokio::time::timeout(STRANGER_TIMEOUT, serving).await;
        }
    }
}

async fn serve_requests(
    stream: tokio_rustls::server::TlsStream<TcpStream>,
    caller: Caller,
    router: Router,
) {
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        let mut request = request.map(axum::body::Body::new);
        request.extensions_mut().insert(caller);
        let router = router.clone();
        async move {
            let mut response = router.oneshot(request).await.into_response();
            response.headers_mut().insert(BULK_HEADER, HeaderValue::from_static("1"));
            Ok::<_, Infallible>(response)
        }
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "cluster connection closed with an error");
    }
}

/// Lets requests pass that come from a node of the cluster.
pub(crate) async fn demand_node(
    State(guard): State<Guard>,
    request: Request,
    next: Next,
) -> Response {
    let caller: Option<Caller> = request.extensions().get().copied();
    let Some(speaker) = caller.and_then(|caller| caller.speaker(request.headers())) else {
        return refuse("a client certificate of a cluster node is required");
    };
    match guard(speaker).await {
        Admission::Admitted => next.run(request).await,
        Admission::Unknown => refuse("this node does not belong to the cluster"),
        Admission::Removed => {
            refuse_for_good("this node was removed from the cluster", REFUSAL_REMOVED)
        }
        Admission::Dropped => {
            let why = "the cluster continued alone without this node; run `ballastd rejoin` on it";
            let mut response = refuse_for_good(why, REFUSAL_REMOVED);
            response.headers_mut().insert(DROPPED_HEADER, HeaderValue::from_static("1"));
            response
        }
        Admission::Copy => {
            let why = "another process is running at this node's address";
            // Only a new connection shows that the copy is still running.
            ([(header::CONNECTION, "close")], refuse_for_good(why, REFUSAL_COPY)).into_response()
        }
        Admission::Unsure => {
            let why = "the identity of the calling process has not been verified yet";
            (StatusCode::SERVICE_UNAVAILABLE, why).into_response()
        }
    }
}

/// Refuses in a way that programs understand.
fn refuse_for_good(why: &'static str, code: &'static str) -> Response {
    let mut response = refuse(why);
    response.headers_mut().insert(REFUSAL_HEADER, HeaderValue::from_static(code));
    response
}

fn refuse(why: &'static str) -> Response {
    (StatusCode::FORBIDDEN, why).into_response()
}

#[cfg(test)]
mod tests;
