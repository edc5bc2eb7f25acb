//! Serves the API over TLS, HTTP/1.1 and HTTP/2, within bounds: connections, handshakes, headers.
//!
//! Invariant: a connection on which nothing happens ends after a bounded time, from its first byte
//! on, whatever its protocol, and whether it is the client that does not ask or the client that does
//! not read.

mod reading;

use std::convert::Infallible;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use ballast_net::{Limits, Listener};
use http_body_util::BodyExt as _;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::base::constants::PUBLIC_BODY_MAX_BYTES;
use crate::context::app::BODIES_MAX_BYTES;
use crate::http::dispatch::Source;

use reading::Reading;

/// Most connections at once, on all listeners together.
const CONNECTION_MAX_COUNT: usize = 1_024;
/// A source may have one more as long as it has fewer than this part of those that are free. So a few
/// sources, however many they open, leave room for the next one (Choudhury and Hahne, "Dynamic queue
/// length thresholds for shared-memory packet switches", 1998).
const FREE_CONNECTION_DIVISOR: usize = 8;
/// Longest time for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time from one request of a connection to the end of the next one's header.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// Largest header of an HTTP/1.1 request, in bytes.
const HEADER_MAX_BYTES: usize = 64 * 1024;
/// Most requests of an HTTP/2 connection at once.
const H2_STREAM_MAX_COUNT: u32 = 64;
// One source alone can't keep others from signing in.
const _: () = assert!(
    CONNECTION_MAX_COUNT / FREE_CONNECTION_DIVISOR
        * H2_STREAM_MAX_COUNT as usize
        * PUBLIC_BODY_MAX_BYTES
        < BODIES_MAX_BYTES
);
/// How often an idle HTTP/2 connection is asked whether it is alive.
const H2_PING_INTERVAL: Duration = Duration::from_secs(20);
/// How long an HTTP/2 connection may be without any request, from its start on.
const H2_IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a client may leave an answer unread. Streams of events have something to read every 15 s.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// What a client shows, by ALPN, that speaks HTTP/2.
const ALPN_H2: &[u8] = b"h2";
/// How long connections may take to finish when the API stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Why the API can't be served.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// A listening socket can't be used.
    #[error("cannot use the API's listening socket")]
    Listener(#[source] io::Error),
}

/// Serves `router` on all `listeners` until `shutdown` is cancelled; then lets requests under way
/// finish, for a few seconds. Event streams end by the same token.
///
/// `tls` should offer the protocols `h2` and `http/1.1` (ALPN), and show the certificate of the
/// authority after its own, for clients that pin the authority.
///
/// # Errors
/// Where a listener can't be used.
pub async fn serve(
    listeners: Vec<TcpListener>,
    tls: Arc<rustls::ServerConfig>,
    router: Router,
    shutdown: CancellationToken,
) -> Result<(), ServeError> {
    serve_readers(listeners, tls, router, shutdown, READ_TIMEOUT).await
}

/// The same for clients that may leave an answer unread for so long.
pub async fn serve_readers(
    listeners: Vec<TcpListener>,
    tls: Arc<rustls::ServerConfig>,
    router: Router,
    shutdown: CancellationToken,
    read_timeout: Duration,
) -> Result<(), ServeError> {
    let server = Arc::new(Server {
        acceptor: TlsAcceptor::from(tls),
        router,
        limits: Limits::new(CONNECTION_MAX_COUNT, per_source_max_count),
        shutdown,
        read_timeout,
    });
    let mut accepting = JoinSet::new();
    for listener in listeners {
        listener.set_nonblocking(true).map_err(ServeError::Listener)?;
        let listener = tokio::net::TcpListener::from_std(listener).map_err(ServeError::Listener)?;
        accepting.spawn(accept(Arc::clone(&server), listener));
    }
    while accepting.join_next().await.is_some() {}
    Ok(())
}

struct Server {
    acceptor: TlsAcceptor,
    router: Router,
    limits: Limits,
    shutdown: CancellationToken,
    read_timeout: Duration,
}

type Stream = TlsStream<Reading<TcpStream>>;

/// Accepts until the shutdown, then waits for the connections to end.
async fn accept(server: Arc<Server>, listener: tokio::net::TcpListener) {
    let mut listener = Listener::new(listener, |error| {
        tracing::warn!(%error, "accepting an API connection failed");
    });
    let on_refused = |peer| {
        tracing::debug!(%peer, "API connection refused: too many connections from this source");
    };
    let mut connections = JoinSet::new();
    while let Some((stream, peer, permit)) = server
        .shutdown
        .run_until_cancelled(listener.accept_within(&server.limits, on_refused))
        .await
    {
        while connections.try_join_next().is_some() {}
        let server = Arc::clone(&server);
        connections.spawn(async move {
            serve_connection(&server, stream, peer).await;
            drop(permit);
        });
    }
    drop(listener);
    let drained = async { while connections.join_next().await.is_some() {} };
    if timeout(DRAIN_TIMEOUT, drained).await.is_err() {
        tracing::info!("closing API connections that are still open after the drain timeout");
        connections.shutdown().await;
    }
}

/// Most connections of a source that wants another while `free_count` are left.
fn per_source_max_count(free_count: usize) -> usize {
    (free_count / FREE_CONNECTION_DIVISOR).max(1)
}

async fn serve_connection(server: &Server, stream: TcpStream, peer: SocketAddr) {
    // An answer is written at once; waiting for more of it gains nothing.
    let _is_faster = stream.set_nodelay(true);
    let stream = Reading::new(stream, server.read_timeout);
    let stream = match timeout(HANDSHAKE_TIMEOUT, server.acceptor.accept(stream)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return tracing::debug!(%peer, %error, "TLS handshake failed"),
        Err(_) => return tracing::debug!(%peer, "TLS handshake timed out"),
    };
    let result = match stream.get_ref().1.alpn_protocol() {
        Some(ALPN_H2) => serve_h2(server, stream, peer).await,
        _ => serve_h1(server, stream, peer).await,
    };
    if let Err(error) = result {
        tracing::debug!(%peer, %error, "API connection failed");
    }
}

async fn serve_h1(server: &Server, stream: Stream, peer: SocketAddr) -> hyper::Result<()> {
    let router = server.router.clone();
    let service = service_fn(move |request| router.clone().oneshot(from_peer(request, peer)));
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        // Runs from the start of the connection, and from the end of each request.
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(HEADER_MAX_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let end = server.shutdown.cancelled();
    drive(connection, end, http1::Connection::graceful_shutdown).await
}

async fn serve_h2(server: &Server, stream: Stream, peer: SocketAddr) -> hyper::Result<()> {
    let under_way = Arc::new(watch::Sender::new(UnderWay::default()));
    let idle = idle(under_way.subscribe(), server.read_timeout);
    let router = server.router.clone();
    let service = service_fn(move |request| {
        let (router, request) = (router.clone(), from_peer(request, peer));
        let counted = Counted::new(&under_way);
        async move {
            let response = router.oneshot(request).await?;
            // A request is under way until the last byte of its answer is gone.
            let counted = counted.answered();
            Ok::<_, Infallible>(response.map(|body| {
                body.map_frame(move |frame| {
                    counted.is_read();
                    frame
                })
            }))
        }
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .max_concurrent_streams(H2_STREAM_MAX_COUNT)
        .keep_alive_interval(H2_PING_INTERVAL)
        .max_header_list_size(u32::try_from(HEADER_MAX_BYTES).unwrap_or(u32::MAX))
        .serve_connection(TokioIo::new(stream), service);
    let end = async {
        tokio::select! {
            () = server.shutdown.cancelled() => {}
            () = idle => {}
        }
    };
    drive(connection, end, http2::Connection::graceful_shutdown).await
}

fn from_peer(request: Request<Incoming>, peer: SocketAddr) -> Request<Body> {
    let mut request = request.map(Body::new);
    request.extensions_mut().insert(Source(peer));
    request
}

/// Serves a connection; from `end` on it may finish what is under way, for a few seconds.
async fn drive<C: Future<Output = hyper::Result<()>>>(
    connection: C,
    end: impl Future<Output = ()>,
    finish: impl FnOnce(Pin<&mut C>),
) -> hyper::Result<()> {
    tokio::pin!(connection);
    tokio::select! {
        result = connection.as_mut() => return result,
        () = end => finish(connection.as_mut()),
    }
    // Not finished in time, it is cut.
    timeout(DRAIN_TIMEOUT, connection).await.unwrap_or(Ok(()))
}

/// Resolves when nothing has been under way for long, or when no answer has been read from for
/// `read_timeout` although there is one. While all answers are yet to be made, it waits for them.
async fn idle(mut under_way: watch::Receiver<UnderWay>, read_timeout: Duration) {
    loop {
        let limit = match *under_way.borrow_and_update() {
            UnderWay { request_count: 0, .. } => H2_IDLE_TIMEOUT,
            UnderWay { answer_count: 0, .. } => Duration::MAX,
            UnderWay { .. } => read_timeout,
        };
        if !matches!(timeout(limit, under_way.changed()).await, Ok(Ok(()))) {
            return;
        }
    }
}

/// What a connection has under way; told anew whenever somebody has read from an answer.
#[derive(Clone, Copy, Debug, Default)]
struct UnderWay {
    request_count: usize,
    /// Those of the requests that have an answer, which is not read to its end yet.
    answer_count: usize,
}

/// A request under way.
struct Counted {
    under_way: Arc<watch::Sender<UnderWay>>,
    is_answered: bool,
}

impl Counted {
    fn new(under_way: &Arc<watch::Sender<UnderWay>>) -> Self {
        under_way.send_modify(|all| all.request_count += 1);
        Self { under_way: Arc::clone(under_way), is_answered: false }
    }

    fn answered(mut self) -> Self {
        self.is_answered = true;
        self.under_way.send_modify(|all| all.answer_count += 1);
        self
    }

    fn is_read(&self) {
        self.under_way.send_modify(|_| {});
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.under_way.send_modify(|all| {
            all.request_count -= 1;
            all.answer_count -= usize::from(self.is_answered);
        });
    }
}

#[cfg(test)]
mod tests;
