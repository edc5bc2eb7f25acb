//! The API over TLS.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use axum::routing::get;
use ballast_api::http::serve::serve_readers;
use bytes::Bytes;
use futures_util::stream;
use rcgen::{CertifiedKey, generate_simple_self_signed};
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

use super::harness::Node;

/// How long an answer may be left unread where that is tested.
const READ_TIMEOUT: Duration = Duration::from_millis(200);
/// How long the end of a connection may take.
const END_LIMIT: Duration = Duration::from_secs(30);

/// TLS of a server and of a client that trusts it; both speak the protocol `alpn`, if any.
fn tls(alpn: &[&[u8]]) -> (Arc<ServerConfig>, TlsConnector) {
    let CertifiedKey { cert, signing_key } =
        generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let key = PrivateKeyDer::try_from(signing_key.serialize_der()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key)
        .unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(cert.der().clone()).unwrap();
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    server.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    client.alpn_protocols.clone_from(&server.alpn_protocols);
    (Arc::new(server), TlsConnector::from(Arc::new(client)))
}

async fn connect(connector: &TlsConnector, address: SocketAddr) -> TlsStream<TcpStream> {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4_096).unwrap();
    let stream = socket.connect(address).await.unwrap();
    connector.connect(ServerName::try_from("localhost").unwrap(), stream).await.unwrap()
}

#[tokio::test]
async fn api_is_served_over_tls_and_stops_when_told() {
    let node = Node::start().await;
    let (tls, connector) = tls(&[]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let shutdown = node.shutdown.clone();
    let router = node.router.clone();
    let server = tokio::spawn(ballast_api::serve(vec![listener], tls, router, shutdown));

    let mut stream = connect(&connector, address).await;
    stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    let mut answer = vec![0; 4_096];
    let length = stream.read(&mut answer).await.unwrap();
    let answer = String::from_utf8_lossy(&answer[..length]).into_owned();
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");

    node.shutdown.cancel();
    server.await.unwrap().unwrap();
    assert!(TcpStream::connect(address).await.is_err());
}

/// Tells that an answer was given up.
struct GivenUp(mpsc::Sender<()>);

impl Drop for GivenUp {
    fn drop(&mut self) {
        // Who does not listen any more need not know.
        let _is_told = self.0.try_send(());
    }
}

/// Serves an answer without an end; the receiver hears when it is given up.
fn serve_endless(tls: Arc<ServerConfig>) -> (SocketAddr, mpsc::Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (teller, given_up) = mpsc::channel(1);
    let answer = move || {
        let part = Bytes::from_static(&[b'x'; 16_384]);
        let parts = stream::unfold(GivenUp(teller.clone()), move |open| {
            std::future::ready(Some((Ok::<_, Infallible>(part.clone()), open)))
        });
        std::future::ready(Body::from_stream(parts))
    };
    let router = Router::new().route("/", get(answer));
    let shutdown = CancellationToken::new();
    tokio::spawn(serve_readers(vec![listener], tls, router, shutdown, READ_TIMEOUT));
    (address, given_up)
}

/// Connections whose clients did not read could be held for ever: a few sources kept all others out.
#[tokio::test]
async fn a_client_that_does_not_read_is_let_go() {
    let (server, connector) = tls(&[]);
    let (address, mut given_up) = serve_endless(server);
    let mut stream = connect(&connector, address).await;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    assert_eq!(timeout(END_LIMIT, given_up.recv()).await, Ok(Some(())));
}

#[tokio::test]
async fn a_client_that_gives_no_window_is_let_go() {
    let (server, connector) = tls(&[b"h2"]);
    let (address, mut given_up) = serve_endless(server);
    let stream = connect(&connector, address).await;
    let mut client = h2::client::Builder::new();
    let (asking, connection) =
        client.initial_window_size(0).handshake::<_, Bytes>(stream).await.unwrap();
    let connection = tokio::spawn(connection);
    let request = Request::get("https://localhost/").body(()).unwrap();
    let (answer, _body) = asking.ready().await.unwrap().send_request(request, true).unwrap();
    let answer = answer.await.unwrap();
    assert_eq!(timeout(END_LIMIT, given_up.recv()).await, Ok(Some(())));
    let _ended = timeout(END_LIMIT, connection).await.unwrap().unwrap();
    drop(answer);
}
