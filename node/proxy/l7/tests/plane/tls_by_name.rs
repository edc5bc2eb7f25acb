//! Settings of TLS that hold for some of a virtual server's names.

use std::sync::Arc;

use ballast_model::{ClientAuthMode, ForwardedFor, NamedTls, Protocol, ServerTls, TlsVersion};
use ballast_telemetry::FailureReason;
use rustls::ALL_VERSIONS;
use rustls::pki_types::ServerName;
use rustls::version::TLS12;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::client_auth::{asking, connector};
use crate::harness::*;
use crate::http2_client::Client;
use crate::pki::*;

/// A site for `a.test`, `admin.test` and `old.test`.
async fn site(origin: &Origin, ca: &Ca) -> Site {
    let mut site = Site::start(&[origin.address]).await;
    site.edit(&[ca.issue(&["a.test", "admin.test", "old.test"]).put("c")]);
    site.server.protocol = Protocol::Https;
    site.server.certificates = vec!["c".to_owned()];
    site.apply().await;
    site
}

/// Has other settings hold for one of the names.
async fn put(site: &mut Site, name: &str, tls: ServerTls) {
    let named = NamedTls { server_names: vec![name.to_owned()], tls };
    site.server.tls.get_or_insert_default().by_name.push(named);
    site.apply().await;
}

async fn connect(
    site: &Site,
    connector: &TlsConnector,
    name: &str,
) -> Option<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(site.address).await.unwrap();
    let name = ServerName::try_from(name.to_owned()).unwrap();
    soon(connector.connect(name, stream)).await.ok()
}

fn get(host: &str) -> String {
    format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n")
}

#[tokio::test]
async fn certificates_are_asked_for_at_the_names_that_want_them_alone() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    put(&mut site, "Admin.test", asking(&clients, ClientAuthMode::Required)).await;
    let anybody = connector(&ca, None, ALL_VERSIONS);
    let mut public = Io::new(connect(&site, &anybody, "a.test").await.unwrap());
    let answer = public.ask(&get("a.test")).await;
    assert_eq!((answer.status(), answer.text().contains("X-Client-Verify")), (200, false));
    // By TLS 1.3 a client learns only now that it is refused.
    let mut refused = Io::new(connect(&site, &anybody, "admin.test").await.unwrap());
    let _ = refused.try_send(get("admin.test")).await;
    assert!(refused.message().await.is_none());

    let known = connector(&ca, Some(&clients.issue(&["me"])), ALL_VERSIONS);
    let mut admin = Io::new(connect(&site, &known, "admin.test").await.unwrap());
    let answer = admin.ask(&get("admin.test")).await;
    assert!(answer.text().contains("X-Client-Verify: SUCCESS"), "{}", answer.text());
}

#[tokio::test]
async fn nobody_gets_at_a_name_over_a_connection_for_another() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    put(&mut site, "admin.test", asking(&clients, ClientAuthMode::Required)).await;
    let anybody = connector(&ca, None, ALL_VERSIONS);
    let hosts = ["admin.test", "ADMIN.test", "admin.test.", "admin.test:443"];
    for host in hosts {
        let mut client = Io::new(connect(&site, &anybody, "a.test").await.unwrap());
        assert_eq!(client.ask(&get("old.test")).await.status(), 200, "the same holds for both");
        let answer = client.ask(&get(host)).await;
        assert_eq!((answer.status(), answer.field("Connection")), (421, Some("close")), "{host}");
    }
    let mut client = Io::new(connect(&site, &anybody, "a.test").await.unwrap());
    let whole = "GET http://admin.test/ HTTP/1.1\r\nHost: admin.test\r\n\r\n";
    assert_eq!(client.ask(whole).await.status(), 421);
    site.failed(FailureReason::MisdirectedHost, hosts.len() as u64 + 1).await;
}

#[tokio::test]
async fn a_connection_of_http_2_goes_on_after_a_request_for_another_name() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    put(&mut site, "admin.test", asking(&clients, ClientAuthMode::Required)).await;
    let mut config = (**connector(&ca, None, ALL_VERSIONS).config()).clone();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let stream = connect(&site, &Arc::new(config).into(), "a.test").await.unwrap();
    let mut client = Client::on(stream, h2::client::Builder::new()).await;
    // Browsers use one connection for all names of a certificate, and ask again over another after a 421.
    for (host, status) in [("a.test", 200), ("admin.test", 421), ("old.test", 200)] {
        let request = http::Request::get(format!("https://{host}/")).body(()).unwrap();
        assert_eq!(client.ask(request, b"").await.unwrap().status, status, "{host}");
    }
}

#[tokio::test]
async fn versions_hold_by_name() {
    let ca = Ca::new("sites");
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    site.server.tls = Some(ServerTls { min_version: TlsVersion::Tls13, ..ServerTls::default() });
    put(&mut site, "old.test", ServerTls::default()).await;
    let old = connector(&ca, None, &[&TLS12]);
    assert!(connect(&site, &old, "a.test").await.is_none());
    let mut client = Io::new(connect(&site, &old, "old.test").await.unwrap());
    assert_eq!(client.ask(&get("old.test")).await.status(), 200);
}

#[tokio::test]
async fn new_rules_for_a_name_hold_for_who_has_come_for_it_before() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    let anybody = connector(&ca, None, ALL_VERSIONS);
    let mut public = Io::new(connect(&site, &anybody, "a.test").await.unwrap());
    let mut admin = Io::new(connect(&site, &anybody, "admin.test").await.unwrap());
    assert_eq!(public.ask(&get("a.test")).await.status(), 200);
    assert_eq!(admin.ask(&get("admin.test")).await.status(), 200);
    put(&mut site, "admin.test", asking(&clients, ClientAuthMode::Required)).await;
    assert_eq!(public.ask(&get("a.test")).await.status(), 200);
    assert_eq!(admin.ask(&get("admin.test")).await.status(), 421);
    site.failed(FailureReason::ClientCertificate, 1).await;
}

#[tokio::test]
async fn names_that_no_certificate_is_for_are_told() {
    let ca = Ca::new("sites");
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    for (name, is_told) in [("admin.test", false), ("*.partners.test", false), ("admn.test", true)]
    {
        site.server.tls = None;
        put(&mut site, name, ServerTls::default()).await;
        let errors = site.plane.applied().borrow().errors.clone();
        let expected = "tls.by_name[0] applies to admn.test, but no certificate covers that name";
        assert_eq!(errors.iter().any(|error| error.contains(expected)), is_told, "{errors:?}");
    }
}

#[tokio::test]
async fn no_name_lets_clients_say_who_they_are_themselves() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    site.server.http.forwarded_for = ForwardedFor::Off;
    put(&mut site, "admin.test", asking(&clients, ClientAuthMode::Required)).await;
    let anybody = connector(&ca, None, ALL_VERSIONS);
    let mut client = Io::new(connect(&site, &anybody, "a.test").await.unwrap());
    let forged = "GET / HTTP/1.1\r\nHost: a.test\r\nX-Client-Verify: SUCCESS\r\n\r\n";
    let answer = client.ask(forged).await;
    assert!(!answer.text().contains("X-Client-Verify"), "{}", answer.text());
}

#[tokio::test]
async fn names_for_which_the_same_holds_share_connections() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut site = site(&origin, &ca).await;
    put(&mut site, "old.test", ServerTls::default()).await;
    put(&mut site, "admin.test", asking(&clients, ClientAuthMode::Optional)).await;
    put(&mut site, "a.test", asking(&clients, ClientAuthMode::Optional)).await;
    let anybody = connector(&ca, None, ALL_VERSIONS);
    for (name, hosts) in
        [("old.test", ["old.test", "b.test"]), ("a.test", ["admin.test", "a.test"])]
    {
        let mut client = Io::new(connect(&site, &anybody, name).await.unwrap());
        for host in hosts {
            assert_eq!(client.ask(&get(host)).await.status(), 200, "{name}, {host}");
        }
    }
}

#[tokio::test]
async fn a_client_without_a_name_gets_the_certificate_of_the_address() {
    let (ca, origin) = (Ca::new("sites"), Origin::echo().await);
    let mut site = site(&origin, &ca).await;
    let address = site.address.ip().to_string();
    site.edit(&[ca.issue(&["192.0.2.1"]).put("other"), ca.issue(&[&address]).put("address")]);
    site.server.certificates.extend(["other", "address"].map(str::to_owned));
    site.apply().await;
    for name in [&address, "a.test"] {
        assert!(
            connect(&site, &connector(&ca, None, ALL_VERSIONS), name).await.is_some(),
            "{name}"
        );
    }
}
