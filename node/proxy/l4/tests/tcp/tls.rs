//! TLS that ends here, and TLS that begins here.

use std::io::ErrorKind;
use std::sync::Arc;

use ballast_model::{
    ClientAuth, ClientAuthMode, PoolTls, Protocol, ProxyProtocolVersion, ServerTls,
    VirtualServerSpec,
};
use ballast_test_kit::certificates::{Ca, Leaf};
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, server};

use crate::site::{Server, Site, echo, exchange_much, member, within};

/// An authority, and a certificate that it issued for `a.test` and the loopback address.
struct Pki {
    ca: Ca,
    leaf: Leaf,
}

impl Pki {
    fn new(name: &str) -> Self {
        let ca = Ca::new(name);
        Self { leaf: ca.issue(&["a.test", "127.0.0.1"]), ca }
    }

    /// A client that trusts the authority and offers those protocols.
    async fn connect(
        &self,
        address: std::net::SocketAddr,
        alpn: &[&str],
    ) -> std::io::Result<TlsStream<TcpStream>> {
        self.shake_hands(TcpStream::connect(address).await?, alpn).await
    }

    async fn shake_hands(
        &self,
        stream: TcpStream,
        alpn: &[&str],
    ) -> std::io::Result<TlsStream<TcpStream>> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(self.ca.roots())
            .with_no_client_auth();
        config.alpn_protocols = alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
        let name = "a.test".try_into().unwrap();
        within(TlsConnector::from(Arc::new(config)).connect(name, stream)).await
    }

    fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::new(self.leaf.server(rustls::DEFAULT_VERSIONS, None)))
    }

    fn trusted(&self) -> PoolTls {
        PoolTls { ca_pem: Some(self.ca.pem.clone()), ..PoolTls::default() }
    }
}

fn ending(tls: ServerTls) -> impl FnOnce(&mut VirtualServerSpec) {
    |spec| {
        spec.protocol = Protocol::Tls;
        spec.certificates = vec!["a".to_owned()];
        spec.tls = Some(tls);
    }
}

/// A site with a certificate, and a member that sends back what it gets.
async fn echoing() -> (Site, Pki, Server) {
    let (mut site, pki) = (Site::new(), Pki::new("one"));
    let (address, server) = echo().await;
    site.edit(pki.leaf.put("a")).await;
    site.put_pool(|pool| pool.members = vec![member(address)]).await;
    (site, pki, server)
}

/// A connection that the member's listener gets, its handshake done.
async fn accept(listener: &TcpListener, pki: &Pki) -> server::TlsStream<TcpStream> {
    let (stream, _) = within(listener.accept()).await.unwrap();
    within(pki.acceptor().accept(stream)).await.unwrap()
}

#[tokio::test]
async fn the_clients_tls_ends_here() {
    let (mut site, pki, _echo) = echoing().await;
    let listen = site.put_server(ending(ServerTls::default())).await;
    exchange_much(pki.connect(listen, &[]).await.unwrap()).await;
    let status = site.until_status(|status| status.requests_total == 1).await;
    assert_eq!((status.received_bytes_total, status.sent_bytes_total), (3_000_000, 3_000_000));
    assert_eq!(status.failures_total, 0);
    site.until_idle().await;
    assert_eq!(site.records().await[0]["host"], "a.test");
}

#[tokio::test]
async fn members_are_spoken_to_by_tls_where_their_pool_says_so() {
    let (mut site, pki) = (Site::new(), Pki::new("one"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    site.edit(pki.leaf.put("a")).await;
    site.put_pool(|pool| {
        pool.members = vec![member(address)];
        pool.tls = Some(pki.trusted());
    })
    .await;
    let listen = site.put_server(|_| {}).await;
    let mut plain = TcpStream::connect(listen).await.unwrap();
    let mut stream = accept(&listener, &pki).await;
    plain.write_all(b"question").await.unwrap();
    let mut question = [0; 8];
    within(stream.read_exact(&mut question)).await.unwrap();
    assert_eq!(&question, b"question");
    stream.write_all(b"answer").await.unwrap();
    stream.shutdown().await.unwrap();
    let mut answer = String::new();
    within(plain.read_to_string(&mut answer)).await.unwrap();
    assert_eq!(answer, "answer");
    drop((plain, stream));

    // Under TLS on both sides, the member being told of the client in front of it.
    site.put_pool(|pool| {
        pool.members = vec![member(address)];
        pool.tls = Some(pki.trusted());
        pool.send_proxy_protocol = Some(ProxyProtocolVersion::V1);
    })
    .await;
    let listen = site.put_server(ending(ServerTls::default())).await;
    let member = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut line = Vec::new();
        while !line.ends_with(b"\r\n") {
            line.push(stream.read_u8().await.unwrap());
        }
        assert!(line.starts_with(b"PROXY TCP4 127.0.0.1 127.0.0.1 "), "{line:?}");
        pki.acceptor().accept(stream).await.unwrap()
    };
    let (mut client, mut stream) =
        within(async { tokio::join!(async { pki.connect(listen, &[]).await.unwrap() }, member) })
            .await;
    stream.write_all(b"half of it").await.unwrap();
    stream.flush().await.unwrap();
    let mut half = [0; 10];
    within(client.read_exact(&mut half)).await.unwrap();
    // Its end is none: TLS would have said so. Nor is it made one for the client.
    stream.get_mut().0.shutdown().await.unwrap();
    let end = within(client.read(&mut half)).await;
    assert_eq!(end.unwrap_err().kind(), ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn members_that_are_not_trusted_get_nothing() {
    let (mut site, pki, other) = (Site::new(), Pki::new("one"), Pki::new("other"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    site.put_pool(|pool| {
        pool.members = vec![member(address)];
        pool.tls = Some(other.trusted());
    })
    .await;
    let listen = site.put_server(|_| {}).await;
    let mut client = TcpStream::connect(listen).await.unwrap();
    let (stream, _) = within(listener.accept()).await.unwrap();
    assert!(within(pki.acceptor().accept(stream)).await.is_err());
    assert!(within(client.read(&mut [0])).await.is_err(), "reset");
    site.until_reason("upstream_tls_unknown_ca").await;
    let error = site.member_status(0).last_error.unwrap().text;
    assert!(error.starts_with(&format!("TLS connection to {address} failed: ")), "{error}");
}

#[tokio::test]
async fn clients_that_are_not_let_in_are_counted_and_who_only_looks_is_not() {
    let (mut site, pki, _echo) = echoing().await;
    let auth = ClientAuth {
        mode: ClientAuthMode::Required,
        ca_pem: pki.ca.pem.clone(),
        crl_pem: None,
        identity_headers: true,
    };
    let tls = ServerTls { client_auth: Some(auth), ..ServerTls::default() };
    let listen = site.put_server(ending(tls)).await;
    drop(TcpStream::connect(listen).await.unwrap());
    assert_eq!(site.until_status(|status| status.requests_total == 1).await.failures_total, 0);
    // By TLS 1.3 a client hears of it only when it reads.
    let refused = async { pki.connect(listen, &[]).await?.read(&mut [0]).await };
    assert!(within(refused).await.is_err());
    let mut stranger = TcpStream::connect(listen).await.unwrap();
    stranger.write_all(b"EHLO a.test\r\n").await.unwrap();
    let _alert = within(stranger.read_to_end(&mut Vec::new())).await;
    let status = site.until_status(|status| status.requests_total == 3).await;
    assert_eq!(status.failures_total, 2);
    site.until_reason("tls_handshake").await;
    site.until_idle().await;
    let mut told: Vec<_> = site.records_of(3).await.iter().map(failure).collect();
    told.sort();
    let [silent, no_tls, no_certificate] = &told[..] else { panic!("{told:?}") };
    assert_eq!(silent, &[""; 3]);
    assert_eq!(
        no_certificate,
        &["tls_handshake", "a.test", "the client did not present a certificate"]
    );
    assert_eq!(no_tls, &["tls_handshake", "", "the client did not send a TLS handshake"]);
}

/// Why a connection failed, by its record.
fn failure(record: &serde_json::Value) -> [String; 3] {
    ["reason", "host", "detail"].map(|name| record[name].as_str().unwrap_or_default().to_owned())
}

/// Clients of PostgreSQL before version 17 can't begin with TLS at once: they ask in clear whether there is any.
#[tokio::test]
async fn clients_of_postgresql_are_told_that_there_is_tls() {
    let (mut site, pki, _echo) = echoing().await;
    let tls = ServerTls { alpn_protocols: vec!["postgresql".to_owned()], ..ServerTls::default() };
    let listen = site.put_server(ending(tls)).await;
    let (for_tls, for_kerberos) = (*b"\0\0\0\x08\x04\xd2\x16\x2f", *b"\0\0\0\x08\x04\xd2\x16\x30");
    for requests in [vec![(for_tls, b'S')], vec![(for_kerberos, b'N'), (for_tls, b'S')]] {
        let mut stream = TcpStream::connect(listen).await.unwrap();
        for (request, expected) in requests {
            stream.write_all(&request).await.unwrap();
            assert_eq!(within(stream.read_u8()).await.unwrap(), expected);
        }
        let mut client = pki.shake_hands(stream, &[]).await.unwrap();
        client.write_all(b"startup").await.unwrap();
        let mut echoed = [0; 7];
        within(client.read_exact(&mut echoed)).await.unwrap();
        assert_eq!(&echoed, b"startup");
    }
    // A client that goes on in clear, with what would begin its session, is not served.
    for request in [&for_tls[..], b""] {
        let mut stream = TcpStream::connect(listen).await.unwrap();
        stream.write_all(&[request, b"\0\0\0\x09\0\x03\0\0\0"].concat()).await.unwrap();
        let _reset = within(stream.read_to_end(&mut Vec::new())).await;
    }
    let status = site.until_status(|status| status.requests_total == 4).await;
    assert_eq!(status.failures_total, 2);
}

#[tokio::test]
async fn a_protocol_is_agreed_on_where_the_virtual_server_names_some() {
    let (mut site, pki, _echo) = echoing().await;
    let tls = ServerTls { alpn_protocols: vec!["postgresql".to_owned()], ..ServerTls::default() };
    let listen = site.put_server(ending(tls)).await;
    let client = pki.connect(listen, &["mqtt", "postgresql"]).await.unwrap();
    assert_eq!(client.get_ref().1.alpn_protocol(), Some(&b"postgresql"[..]));
    assert!(pki.connect(listen, &["mqtt"]).await.is_err());
    let listen = site.put_server(ending(ServerTls::default())).await;
    let client = pki.connect(listen, &["mqtt"]).await.unwrap();
    assert_eq!(client.get_ref().1.alpn_protocol(), None);
}

#[tokio::test]
async fn the_clients_server_name_is_sent_on_and_a_rejection_is_not_held_against_the_member() {
    let (mut site, pki, other) = (Site::new(), Pki::new("one"), Pki::new("other"));
    site.edit(pki.leaf.put("a")).await;
    let untrusted = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let trusted = TcpListener::bind("127.0.0.1:0").await.unwrap();
    site.put_pool(|pool| {
        pool.members = [&untrusted, &trusted].map(|it| member(it.local_addr().unwrap())).into();
        (pool.priority_min_members, pool.members[0].priority) = (Some(1), 1);
        pool.tls = Some(PoolTls { server_name_from_host: true, ..pki.trusted() });
    })
    .await;
    let listen = site.put_server(ending(ServerTls::default())).await;
    let _client = pki.connect(listen, &[]).await.unwrap();
    let (stream, _) = within(untrusted.accept()).await.unwrap();
    assert!(within(other.acceptor().accept(stream)).await.is_err());
    assert_eq!(accept(&trusted, &pki).await.get_ref().1.server_name(), Some("a.test"));
    assert_eq!(site.member_status(0).failures_total, 0);
}
