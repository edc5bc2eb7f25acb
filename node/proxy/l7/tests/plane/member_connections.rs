//! How members are reached: server names, source addresses, opt-outs, lenient responses and old certificates.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ballast_l7::HttpHandlers;
use ballast_model::{
    AnyDraft, ClientAuthMode, Draft, Edit, MemberProtocol, MemberSpec, OutlierEjection,
    PoolSetting, PoolSpec, PoolTls, Protocol, ProxyProtocolVersion, RetryCause, RetryPolicy,
    VirtualServerSpec,
};
use ballast_telemetry::AccessLog;
use http::Response;
use rustls::ALL_VERSIONS;
use tokio::io::AsyncWriteExt;

use crate::harness::*;
use crate::pki::*;
use crate::policy::declare;
use crate::{client_auth, http2_origin};

fn following_host(ca: &Ca) -> PoolTls {
    PoolTls { ca_pem: Some(ca.pem.clone()), server_name_from_host: true, ..PoolTls::default() }
}

fn request_for(host: &str) -> String {
    format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n")
}

fn first_member(site: &Site) -> ballast_model::status::MemberStatus {
    site.plane.pools().borrow()["origin"].statuses(0).next().unwrap()
}

#[tokio::test]
async fn the_server_name_follows_the_host_and_connections_stay_bounded() {
    let ca = Ca::new("members");
    let config = ca.issue(&["*.site.test", "127.0.0.1"]).server(ALL_VERSIONS, None);
    let closed = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&closed);
    let origin = TlsOrigin::start(config, move |number, mut io| {
        let closed = Arc::clone(&counted);
        async move {
            let name = io.stream.get_ref().1.server_name().unwrap_or("none").to_owned();
            while io.message().await.is_some() {
                io.send(ok(&format!("{name} {number}"))).await;
            }
            closed.fetch_add(1, Ordering::SeqCst);
        }
    })
    .await;
    let site = Site::start_with(&[origin.origin.address], |_, pool| {
        pool.tls = Some(following_host(&ca));
        pool.outlier_ejection = Some(OutlierEjection::default());
    })
    .await;
    let mut client = site.connect().await;
    for (host, expected) in [
        ("a.site.test", "a.site.test 0"),
        ("b.site.test", "b.site.test 1"),
        ("A.Site.test:8443", "a.site.test 0"),
        ("192.0.2.1", "none 2"),
        ("b.site.test", "b.site.test 1"),
    ] {
        assert_eq!(client.ask(&request_for(host)).await.text(), expected);
    }
    assert_eq!(origin.resumed(), 0, "a session is not resumed for another name");
    for number in 0..100 {
        assert_eq!(client.ask(&request_for(&format!("n{number}.site.test"))).await.status(), 200);
    }
    // 64 names, and the connection without one.
    until(|| origin.origin.connections() - closed.load(Ordering::SeqCst) <= 65).await;
    assert!(client.ask(&request_for("a.site.test")).await.text().starts_with("a.site.test "));
    assert_eq!(origin.resumed(), 1);

    assert_eq!(client.ask(&request_for("other.test")).await.status(), 502);
    assert_eq!(first_member(&site).failures_total, 0, "the client chose the name");
}

#[tokio::test]
async fn the_server_name_is_the_rewritten_host() {
    let ca = Ca::new("members");
    let config = ca.issue(&["inner.test"]).server(ALL_VERSIONS, None);
    let origin = TlsOrigin::echo(config).await;
    let mut site = Site::start(&[origin.origin.address]).await;
    declare(&mut site, r#"[{"name": "host", "rewrite": {"host": "inner.test"}}]"#);
    (site.pool.tls, site.server.policies) = (Some(following_host(&ca)), vec!["rules".to_owned()]);
    site.apply().await;
    assert_eq!(site.connect().await.ask(&request_for("outer.test")).await.status(), 200);
}

#[tokio::test]
async fn a_mirror_uses_the_settings_of_its_pool() {
    let ca = Ca::new("members");
    let config = ca.issue(&["a.test"]).server(ALL_VERSIONS, None);
    let shadow = TlsOrigin::start(config, |_, mut io| async move {
        io.message().await;
        io.send("HTTP/1.1 200 OK\nContent-Length: 0\n\n").await;
    })
    .await;
    let origin = Origin::echo().await;
    let handlers = HttpHandlers::new(AccessLog::off());
    let (totals, address) = (handlers.mirror_totals(), vacant());
    let pool_of =
        |address| PoolSpec { members: vec![MemberSpec::new(address)], ..PoolSpec::default() };
    let server = VirtualServerSpec::new(Protocol::Http, address, "origin");
    let mut site = Site::with_handlers(address, server, pool_of(origin.address), handlers);
    let tls = Some(following_host(&ca));
    let pool = PoolSpec { tls, lenient_responses: true, ..pool_of(shadow.origin.address) };
    site.edit(&[Edit::put(AnyDraft::Pool(Draft::new("shadow", pool)), "uid-shadow")]);
    declare(&mut site, r#"[{"name": "copy", "mirror": {"pool": "shadow"}}]"#);
    site.server.policies = vec!["rules".to_owned()];
    site.apply().await;
    for host in ["a.test", "other.test"] {
        assert_eq!(site.connect().await.ask(&request_for(host)).await.status(), 200);
    }
    until(|| totals.sent() + totals.failed() == 2).await;
    assert_eq!((totals.sent(), totals.failed()), (1, 1));
    let member = site.plane.pools().borrow()["shadow"].statuses(0).next().unwrap();
    assert_eq!(member.failures_total, 0, "the client chose the name");
}

#[tokio::test]
async fn http2_connections_are_kept_apart_by_name() {
    let ca = Ca::new("members");
    let config = ca.issue(&["*.site.test"]).server(ALL_VERSIONS, None);
    let origin = http2_origin::start(
        Some(config),
        h2::server::Builder::new(),
        |number, (_, respond)| async move {
            http2_origin::answer(respond, Response::new(()), number.to_string().as_bytes(), None)
                .await;
        },
    )
    .await;
    let site = Site::start_with(&[origin.address], |_, pool| {
        (pool.tls, pool.protocol) = (Some(following_host(&ca)), MemberProtocol::Http2);
        pool.http2.connection_max_count = 1;
    })
    .await;
    let mut client = site.connect().await;
    for (host, connection) in [("a", "0"), ("b", "1"), ("a", "0"), ("b", "1")] {
        assert_eq!(client.ask(&request_for(&format!("{host}.site.test"))).await.text(), connection);
    }
}

#[tokio::test]
async fn the_chain_can_be_verified_without_the_name() {
    let ca = Ca::new("members");
    for (issuer, status) in [(&ca, 200), (&Ca::new("others"), 502)] {
        let origin = TlsOrigin::echo(issuer.issue(&["any.test"]).server(ALL_VERSIONS, None)).await;
        let tls =
            PoolTls { ca_pem: Some(ca.pem.clone()), verify_name: false, ..PoolTls::default() };
        let site = Site::start_with(&[origin.origin.address], |_, pool| pool.tls = Some(tls)).await;
        assert_eq!(site.connect().await.get("/").await.status(), status);
    }
}

#[tokio::test]
async fn connections_come_from_the_source_address_and_follow_a_change() {
    let origin = Origin::start(|_, mut io: Io| async move {
        let peer = io.stream.peer_addr().unwrap().ip().to_string();
        while io.message().await.is_some() {
            io.send(ok(&peer)).await;
        }
    })
    .await;
    let mut site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    let of_another_node = "192.0.2.77".parse().unwrap();
    for source in ["127.0.0.77", "127.0.0.78"] {
        site.pool.source_addresses = vec![of_another_node, source.parse().unwrap()];
        site.apply().await;
        assert_eq!(client.get("/").await.text(), source);
    }
    site.pool.source_addresses = vec![of_another_node];
    site.apply().await;
    assert_eq!(client.get("/").await.status(), 502);
    assert!(first_member(&site).last_error.unwrap().text.contains("source_addresses"));
}

#[tokio::test]
async fn a_member_can_opt_out_of_tls_and_the_proxy_protocol() {
    let origin = Origin::echo().await;
    let site = Site::start_with(&[origin.address], |_, pool| {
        pool.tls = Some(PoolTls { verify: false, ..PoolTls::default() });
        pool.send_proxy_protocol = Some(ProxyProtocolVersion::V1);
        pool.members[0].opt_out = vec![PoolSetting::Tls, PoolSetting::SendProxyProtocol];
    })
    .await;
    let mut client = site.connect().await;
    for _ in 0..2 {
        assert!(client.get("/").await.text().starts_with("GET / HTTP/1.1\r\n"));
    }
    assert_eq!(origin.connections(), 1);
}

#[tokio::test]
async fn a_404_is_retried_elsewhere_without_counting_as_a_failure() {
    let missing =
        Origin::answering(|_| "HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\nno".to_owned())
            .await;
    let found = Origin::answering(|_| ok("found")).await;
    let retry = RetryPolicy {
        causes: vec![RetryCause::Status],
        statuses: vec![404],
        ..RetryPolicy::default()
    };
    let mut site =
        Site::start_with(&[missing.address, found.address], |_, pool| pool.retry = Some(retry))
            .await;
    let mut client = site.connect().await;
    for _ in 0..4 {
        assert_eq!(client.get("/").await.text(), "found");
    }
    let member = first_member(&site);
    assert!(member.requests_total > 0 && member.failures_total == 0, "{member:?}");
    site.pool.members.pop();
    site.apply().await;
    let last = client.get("/").await;
    assert_eq!((last.status(), last.text().as_str()), (404, "no"));
}

#[tokio::test]
async fn malformed_responses_are_repaired_only_in_a_lenient_pool() {
    const CHUNKS: &str = "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
    for sent in [
        "HTTP/1.1 200 OK\r\nContent-Type: text/html\nContent-Length: 2\r\n\r\nok".to_owned(),
        "HTTP/1.1 200 OK\nContent-Length: 2\n\nok".to_owned(),
        format!("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n{CHUNKS}"),
        format!("HTTP/1.0 200 OK\r\nConnection: keep-alive\r\n{CHUNKS}"),
        "HTTP/1.1 200 OK\r\nX-A: \x01\r\nContent-Length: 2\r\n\r\nok".to_owned(),
    ] {
        let response = sent.clone();
        let origin = Origin::answering(move |_| response.clone()).await;
        let mut site = Site::start(&[origin.address]).await;
        assert_eq!(site.connect().await.get("/").await.status(), 502, "{sent:?}");
        site.pool.lenient_responses = true;
        site.apply().await;
        let mut client = site.connect().await;
        for _ in 0..2 {
            let response = client.get("/").await;
            assert_eq!((response.status(), response.text().as_str()), (200, "ok"), "{sent:?}");
            assert!(!response.head.replace("\r\n", "").contains(char::is_control), "{sent:?}");
        }
        assert_eq!(origin.connections(), 3, "no connection is reused after {sent:?}");
    }
}

#[tokio::test]
async fn a_lenient_pool_accepts_a_body_that_ends_without_close_notify() {
    let config = Ca::new("members").issue(&["a.test"]).server(ALL_VERSIONS, None);
    let origin = TlsOrigin::start(config, |_, mut io| async move {
        io.message().await;
        io.send("HTTP/1.1 200 OK\r\n\r\nok").await;
        io.stream.flush().await.unwrap();
    })
    .await;
    let site = Site::start_with(&[origin.origin.address], |_, pool| {
        (pool.tls, pool.lenient_responses) =
            (Some(PoolTls { verify: false, ..PoolTls::default() }), true);
    })
    .await;
    let mut client = site.connect().await;
    for _ in 0..2 {
        assert_eq!(client.get("/").await.text(), "ok");
    }
}

fn openssl(directory: &Path, arguments: &str) -> bool {
    let output = Command::new("openssl").current_dir(directory).args(arguments.split(' ')).output();
    output.expect("the package openssl is installed").status.success()
}

/// Creates `key.pem` and the version 1 certificate `cert.pem`, which is signed as `signer` says.
fn create_version_1(directory: &Path, bits: u32, signer: &str) {
    let request =
        format!("req -newkey rsa:{bits} -nodes -keyout key.pem -out csr.pem -subj /CN=device");
    assert!(openssl(directory, &request));
    // Since OpenSSL 3.2, only `req -x509v1` creates version 1.
    assert!(
        openssl(
            directory,
            &format!(
                "req -x509v1 -in csr.pem {} -out cert.pem",
                signer.replace("-signkey", "-key")
            )
        ) || openssl(directory, &format!("x509 -req -in csr.pem {signer} -out cert.pem"))
    );
}

/// `openssl s_server`, which is stopped on drop.
struct Appliance(Child);

impl Appliance {
    fn start(directory: &Path, version: &str) -> (Self, SocketAddr) {
        let arguments = "s_server -accept 127.0.0.1:0 -www -cert cert.pem -key key.pem -cipher DEFAULT:@SECLEVEL=0";
        let mut command = Command::new("openssl");
        command.current_dir(directory).args(arguments.split(' ')).arg(version);
        let mut server =
            Self(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
        let mut lines =
            BufReader::new(server.0.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
        let address = lines.find_map(|line| line.strip_prefix("ACCEPT ")?.parse().ok()).unwrap();
        (server, address)
    }
}

impl Drop for Appliance {
    fn drop(&mut self) {
        let _exited = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[tokio::test]
async fn without_verification_version_1_certificates_and_short_keys_are_accepted() {
    let directory = tempfile::tempdir().unwrap();
    for bits in [1_024, 2_048] {
        create_version_1(directory.path(), bits, "-signkey key.pem");
        for version in ["-tls1_2", "-tls1_3"] {
            let (_server, address) = Appliance::start(directory.path(), version);
            let verifying = PoolTls { ca_pem: Some(Ca::new("members").pem), ..PoolTls::default() };
            let mut site = Site::start_with(&[address], |_, pool| pool.tls = Some(verifying)).await;
            assert_eq!(site.connect().await.get("/").await.status(), 502);
            let error = first_member(&site).last_error.unwrap().text;
            assert!(error.contains("X.509 version 1"), "{error}");
            site.pool.tls = Some(PoolTls { verify: false, ..PoolTls::default() });
            site.apply().await;
            assert_eq!(site.connect().await.get("/").await.status(), 200, "{bits} {version}");
        }
    }
}

#[tokio::test]
async fn a_client_with_a_version_1_certificate_must_have_its_key() {
    use rustls::sign::{CertifiedKey, SingleCertAndKey};
    let directory = tempfile::tempdir().unwrap();
    let (path, ca, clients) = (directory.path(), Ca::new("site"), Ca::new("clients"));
    std::fs::write(path.join("ca.pem"), &clients.pem).unwrap();
    std::fs::write(path.join("ca.key"), clients.issuer().key().serialize_pem()).unwrap();
    let read = |name| std::fs::read_to_string(path.join(name)).unwrap();
    let issue = || {
        create_version_1(path, 2_048, "-CA ca.pem -CAkey ca.key");
        Leaf { pem: read("cert.pem"), key_pem: read("key.pem") }
    };
    let (device, other) = (issue(), issue());
    let origin = Origin::echo().await;
    let site =
        client_auth::site(&origin, &ca, client_auth::asking(&clients, ClientAuthMode::Required))
            .await;
    for version in ALL_VERSIONS {
        for (holder, is_accepted) in [(&device, true), (&other, false)] {
            let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
            let key = provider.key_provider.load_private_key(holder.key()).unwrap();
            let shown = SingleCertAndKey::from(CertifiedKey::new(vec![device.der()], key));
            let builder = rustls::ClientConfig::builder_with_provider(provider);
            let builder = builder
                .with_protocol_versions(&[version])
                .unwrap()
                .with_root_certificates(ca.roots());
            let connector = tokio_rustls::TlsConnector::from(Arc::new(
                builder.with_client_cert_resolver(Arc::new(shown)),
            ));
            let stream = site.connect().await.stream;
            let mut response = None;
            if let Ok(stream) = connector.connect("a.test".try_into().unwrap(), stream).await {
                let mut client = Io::new(stream);
                if client.try_send(request_for("a.test")).await.is_ok() {
                    response = client.message().await;
                }
            }
            assert_eq!(
                response.is_some_and(|it| it.text().contains("CN=device")),
                is_accepted,
                "{version:?}"
            );
        }
    }
}
