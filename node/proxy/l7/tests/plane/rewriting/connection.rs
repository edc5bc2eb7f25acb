//! Conditions and limits that depend on the client's connection.

use std::sync::Arc;

use ballast_model::{ClientAuthMode, ServerTls};
use rustls::pki_types::ServerName;
use rustls::{ALL_VERSIONS, ClientConfig};
use tokio_rustls::TlsConnector;

use super::*;
use crate::client_auth::{self, asking, connector};
use crate::pki::{Ca, Leaf};

/// One client of each HTTP version, over TLS with the server name `a.test`.
async fn tls_clients(
    site: &Site,
    ca: &Ca,
    leaf: Option<&Leaf>,
    request: &[(&str, &str)],
) -> [String; 2] {
    let connect = async |protocol: &[u8]| {
        let mut config = ClientConfig::clone(connector(ca, leaf, ALL_VERSIONS).config());
        config.alpn_protocols = vec![protocol.to_vec()];
        let (name, stream) = (ServerName::try_from("a.test").unwrap(), site.connect().await.stream);
        soon(TlsConnector::from(Arc::new(config)).connect(name, stream)).await.unwrap()
    };
    let (mut text, mut builder) = (String::new(), http::Request::builder().uri("https://b.test/"));
    for (name, value) in request {
        text.extend([name, ": ", value, "\r\n"]);
        builder = builder.header(*name, *value);
    }
    let mut one = Io::new(connect(b"http/1.1").await);
    let one = one.ask(&format!("GET / HTTP/1.1\r\nHost: b.test\r\n{text}\r\n")).await.text();
    let mut two = Client::on(connect(b"h2").await, h2::client::Builder::new()).await;
    [one, two.ask(builder.body(()).unwrap(), b"").await.unwrap().text()]
}

#[tokio::test]
async fn rules_see_the_scheme_port_server_name_and_verified_certificate() {
    let (ca, clients, origin) = (Ca::new("sites"), Ca::new("clients"), Origin::echo().await);
    let mut site =
        client_auth::site(&origin, &ca, asking(&clients, ClientAuthMode::OptionalUnverified)).await;
    let rules = json!([
        {"name": "tls", "when": {"all": [{"scheme": "https"}, {"port": [site.address.port()]}, {"sni": ["*.test"]}]},
            "request_headers": {"set": {"X-Name": "${sni}"}}},
        {"name": "known", "when": {"client_certificate": {"field": "san", "equals": "DNS:me"}},
            "request_headers": {"set": {"X-Who": "${client_certificate.common_name}"}}}]);
    attach(&mut site, &rules.to_string()).await;
    let (known, stranger) = (clients.issue(&["other", "me"]), Ca::new("stranger").issue(&["me"]));
    let forged = [("x-client-verify", "SUCCESS"), ("x-client-san", "DNS:me")];
    for (leaf, who) in [(Some(&known), &["leaf"][..]), (Some(&stranger), &[]), (None, &[])] {
        for seen in tls_clients(&site, &ca, leaf, &forged).await {
            assert_eq!(values(&seen, "x-name"), ["a.test"]);
            assert_eq!(values(&seen, "x-who"), who);
        }
    }

    let matched = async |adjust: &dyn Fn(&mut ExplainRequest)| {
        let mut request = ExplainRequest::new("site", "b.test", "/");
        adjust(&mut request);
        let steps = site.explain(request).await.unwrap().steps;
        steps.iter().map(|step| step.matched).collect::<Vec<_>>()
    };
    assert_eq!(matched(&|_| {}).await, [true, false]);
    assert_eq!(matched(&|it| it.port = Some(1)).await, [false, false]);
    assert_eq!(matched(&|it| it.sni = Some("a.example".into())).await, [false, false]);
    assert_eq!(
        matched(&|it| it.client_certificate_pem = Some(known.pem.clone())).await,
        [true, true]
    );
}

#[tokio::test]
async fn explain_reports_a_server_name_with_other_tls_settings_as_misdirected() {
    let (ca, origin) = (Ca::new("sites"), Origin::echo().await);
    let named = json!({"by_name": [{"server_names": ["a.test"], "tls": asking(&ca, ClientAuthMode::Required)}]});
    let tls: ServerTls = serde_json::from_value(named).unwrap();
    let site = client_auth::site(&origin, &ca, tls).await;
    let mut request = ExplainRequest::new("site", "a.test", "/");
    assert_eq!(site.explain(request.clone()).await.unwrap().status, None);
    request.sni = Some("b.test".into());
    assert_eq!(site.explain(request).await.unwrap().status, Some(421));
}

#[tokio::test]
async fn rules_see_what_a_trusted_proxy_reports() {
    let (mut site, _origins) = site(
        r#"[{"name": "tls", "when": {"scheme": "http"}, "action": {"redirect": {"status": 308, "scheme": "https"}}},
            {"name": "port", "when": {"port": [8443]},
             "request_headers": {"set": {"X-Way": "${client_address} ${peer_address} ${port}"}}}]"#,
    )
    .await;
    let reported = [
        ("X-Forwarded-For", "192.0.2.7"),
        ("X-Forwarded-Proto", "https"),
        ("X-Forwarded-Port", "8443"),
    ];
    let fields = reported.map(|(name, value)| format!("{name}: {value}\r\n")).concat();
    assert_eq!(site.connect().await.ask(&get("/", &fields)).await.status(), 308);
    site.server.http.trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
    site.apply().await;
    for mut client in Speaker::each(&site).await {
        for (sent, expected) in [("shop.test", "shop.test"), ("a/b", "acme.example.com:8080")] {
            let seen = client
                .ask(&get("/", &format!("{fields}X-Forwarded-Host: {sent}\r\n")))
                .await
                .text();
            assert_eq!(values(&seen, "x-way"), ["192.0.2.7 127.0.0.1 8443"]);
            assert_eq!(values(&seen, "x-forwarded-host"), [expected]);
        }
        assert_eq!(client.get("/").await.status(), 308);
    }
    assert_eq!(explain(&site, "/", &reported).await.rule.as_deref(), Some("rules/port"));

    // For a proxy that passes on its clients' own `X-Forwarded-Host`.
    declare(
        &mut site,
        r#"[{"name": "r", "request_headers": {"set": {"X-Forwarded-Host": "${header.Host}"}}}]"#,
    );
    site.wait_applied().await;
    let seen = site.connect().await.ask(&get("/", "X-Forwarded-Host: shop.test\r\n")).await.text();
    assert_eq!(values(&seen, "x-forwarded-host"), ["acme.example.com:8080"]);
}

#[tokio::test]
async fn a_connection_over_a_source_limit_gets_429_and_is_closed() {
    let origin = Origin::echo().await;
    let site = Site::start_with(&[origin.address], |server, _| {
        let limits = json!({"connection_max_count": 1, "on_excess": "respond"});
        server.source_limits = serde_json::from_value(limits).unwrap();
    })
    .await;
    let mut first = site.connect().await;
    assert_eq!(first.get("/").await.status(), 200);
    let mut second = site.connect().await;
    assert_eq!(second.get("/").await.status(), 429);
    assert_eq!(second.rest().await, b"");
    let mut third = Client::connect(&site).await;
    assert_eq!(third.get("/").await.status, 429);
    let _ended = soon(&mut third.connection).await.unwrap();
    site.failed(FailureReason::SourceConnectionLimit, 2).await;
    assert_eq!(first.get("/").await.status(), 200);
    assert_eq!(site.connect_as(2).await.get("/").await.status(), 200);
}

#[tokio::test]
async fn tcp_keepalive_is_enabled_on_request() {
    let (mut site, _origins) = site("[]").await;
    let port = format!(":{:04X}", site.address.port());
    // The kernel lists a keepalive timer as timer 2.
    let has_timer = || {
        std::fs::read_to_string("/proc/net/tcp").unwrap().lines().any(|line| {
            let columns: Vec<_> = line.split_whitespace().collect();
            columns[1].ends_with(&port) && columns[3] == "01" && columns[5].starts_with("02:")
        })
    };
    let mut without = site.connect().await;
    without.get("/").await;
    assert!(!has_timer());
    site.server.http.tcp_keep_alive_s = Some(600);
    site.apply().await;
    let mut with = site.connect().await;
    with.get("/").await;
    until(has_timer).await;
}
