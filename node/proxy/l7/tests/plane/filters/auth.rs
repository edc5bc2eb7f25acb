//! Authentication filters, token sources and unverified client certificates.

use aws_lc_rs::{digest, hmac};
use ballast_model::{ClientAuthMode, hex};
use ballast_telemetry::FailureReason;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rustls::pki_types::ServerName;
use rustls::version::{TLS12, TLS13};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::*;
use crate::client_auth::{self, asking, connector};
use crate::http2_client::Client;
use crate::http2_origin;
use crate::http2_websocket::{accept, switch};
use crate::pki::Ca;
use crate::policy::declare_pool;

/// `ann` with the password that `APR1` is the hash of.
pub(super) const ANN: &str = "ann:pä:ss word that is longer than 16";
const APR1: &str = "$apr1$HikC.w2G$IRQn3TafbX6dNlKRlXard1";
/// The API key `ci`.
pub(super) const KEY: &str = "0123456789abcdef-key";

pub(super) fn sha256(secret: &str) -> String {
    hex::encode(digest::digest(&digest::SHA256, secret.as_bytes()))
}

pub(super) fn put_staff(site: &mut Site) {
    let spec = json!({
        "users": [{"name": "ann", "password_hash": APR1}],
        "api_keys": [{"name": "ci", "secret_sha256": sha256(KEY)}],
    });
    put(site, Kind::CredentialSet, "staff", &spec);
}

pub(super) fn put_provider(site: &mut Site, secret: &str) {
    let sealed = json!({"key_id": 1, "nonce": "", "ciphertext": secret});
    put(site, Kind::JwtProvider, "app", &json!({"hmac": {"secret_sealed": sealed}}));
}

pub(super) fn token(secret: &str) -> String {
    let parts = [r#"{"alg":"HS256"}"#, r#"{"sub":"ann","exp":4102444800}"#];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(hmac::sign(&key, signed.as_bytes())))
}

/// Admits requests with the cookie `session=ann`, unless they look like an upgrade or have a body. It redirects others.
async fn service() -> Origin {
    Origin::answering(|request| {
        let is_plain = request.field("upgrade").is_none() && request.text().is_empty();
        if request.field("cookie") == Some("session=ann") && is_plain {
            return response(200, "Remote-User: ann\r\nSet-Cookie: session=new\r\n", "ok");
        }
        let location = format!("Location: /login?rd={}", request.field("x-forwarded-uri").unwrap());
        format!(
            "HTTP/1.1 302 -\r\n{location}\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n"
        )
    })
    .await
}

async fn behind_service(origin: &Origin, service: &Origin) -> Site {
    let mut site = Site::start(&[origin.address]).await;
    declare_pool(&mut site, "sso", service);
    let forward_auth = json!({"pool": "sso", "copy_headers": ["Remote-User"]});
    let filters = json!({"forward_auth": forward_auth, "compression": {}, "cache": {}});
    let rules = json!([rule("open", json!({"filters": {"disable": ["forward_auth"]}}))]);
    configure(&mut site, filters, &rules).await;
    site
}

async fn connect_tls(site: &Site, connector: TlsConnector) -> Io<TlsStream<TcpStream>> {
    let (name, stream) = (ServerName::try_from("a.test").unwrap(), site.connect().await.stream);
    Io::new(soon(connector.connect(name, stream)).await.unwrap())
}

#[tokio::test]
async fn removing_a_user_takes_effect_on_open_connections() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    put_staff(&mut site);
    let filters = json!({"basic_auth": {"credential_set": "staff", "user_header": "remote-user"}});
    configure(&mut site, json!({}), &json!([rule("admin", json!({"filters": filters}))])).await;
    let signed_in = get("/admin", &format!("Authorization: Basic {}\r\n", STANDARD.encode(ANN)));
    let mut clients = Speaker::each(&site).await;
    for client in &mut clients {
        assert_eq!(client.get("/admin").await.status(), 401);
        let seen = client.ask(&signed_in).await.text();
        assert!(seen.contains("remote-user: ann\r\n") && !seen.contains("Basic"), "{seen}");
        let seen = client.ask(&get("/", "Remote-User: root\r\nremote_user: root\r\n")).await.text();
        assert!(seen.starts_with("GET / ") && !seen.contains("root"), "{seen}");
    }
    put(&mut site, Kind::CredentialSet, "staff", &json!({}));
    site.wait_applied().await;
    for client in &mut clients {
        assert_eq!(client.ask(&signed_in).await.status(), 401);
    }
    until(|| site.totals().failures_for(FailureReason::AuthRejected) == 2).await;
}

#[tokio::test]
async fn the_service_decides_and_only_it_can_name_the_user() {
    let (origin, service) = (Origin::echo().await, service().await);
    let site = behind_service(&origin, &service).await;
    for mut client in Speaker::each(&site).await {
        let denied = client.ask(&get("/a?b", "Remote-User: root\r\n")).await;
        assert_fields(&denied, 302, &[("location", Some("/login?rd=/a?b"))]);
        assert_eq!(denied.text(), "no");
        let headers = "Cookie: session=ann\r\nRemote_User: root\r\nContent-Length: 4\r\n";
        let admitted = client.ask(&(request("POST", "/", headers) + "body")).await;
        assert_fields(&admitted, 200, &[("set-cookie", Some("session=new"))]);
        let seen = admitted.text();
        assert!(seen.contains("Remote-User: ann\r\n") && seen.ends_with("body"), "{seen}");
        let open = client.ask(&get("/open", "Remote-User: root\r\n")).await.text();
        assert!(open.starts_with("GET /open") && !(seen + &open).contains("root"), "{open}");
    }
    assert!(service.connections() <= 2, "one for each worker");
}

#[tokio::test]
async fn rules_do_not_see_a_clients_identity_header() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    put_staff(&mut site);
    let api_key = json!({"api_key": {"credential_set": "staff", "user_header": "X-Consumer"}});
    let limit = json!({"key": [{"header": "X-Consumer"}], "requests": 1, "interval_s": 86_400});
    let mut rules = json!([
        {"name": "admin", "when": {"header": {"name": "x-consumer"}}, "action": {"respond": {"status": 418}}},
        {"name": "copy", "request_headers": {"set": {"X-Copy": "<${header.X_Consumer}>"}}},
        rule("limited", json!({"rate_limits": [limit]})),
    ]);
    let ask = |path: &str, name: &str| {
        get(path, &format!("X-API-Key: {KEY}\r\nX-Consumer: {name}\r\nX_Consumer: {name}\r\n"))
    };
    configure(&mut site, api_key.clone(), &rules).await;
    let mut client = site.connect().await;
    assert_eq!(client.ask(&ask("/limited", "a")).await.status(), 200);
    assert_eq!(client.ask(&ask("/limited", "b")).await.status(), 429);
    for is_in_rule in [false, true] {
        if is_in_rule {
            rules[1]["filters"] = api_key.clone();
            configure(&mut site, json!({}), &rules).await;
        }
        for mut client in Speaker::each(&site).await {
            let seen = client.ask(&ask("/", "root")).await.text();
            assert!(seen.contains("X-Copy: <>\r\n") && !seen.contains("root"), "{seen}");
        }
    }
}

#[tokio::test]
async fn a_keys_rate_limit_applies_across_connections() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    put_staff(&mut site);
    let limit = json!({"requests": 1, "interval_s": 86_400});
    let filters = json!({"api_key": {"credential_set": "staff", "rate_limit": limit}});
    configure(&mut site, filters, &json!([])).await;
    let request = get("/", &format!("X-API-Key: {KEY}\r\n"));
    assert_eq!(site.connect().await.ask(&request).await.status(), 200);
    for mut client in Speaker::each(&site).await {
        let limited = client.ask(&request).await;
        assert!(limited.status() == 429 && limited.field("retry-after").is_some());
    }
    site.failed(FailureReason::RateLimited, 2).await;
}

#[tokio::test]
async fn only_a_trusted_proxy_describes_the_request_to_the_service() {
    let (origin, service) = (Origin::echo().await, service().await);
    let mut site = Site::start(&[origin.address]).await;
    declare_pool(&mut site, "sso", &service);
    let filters = json!({"forward_auth": {"pool": "sso", "trust_forwarded_headers": true}});
    for (proxies, location) in [("192.0.2.0/24", "/login?rd=/own"), ("127.0.0.0/8", "/login?rd=/a")]
    {
        site.server.http.trusted_proxies = vec![proxies.parse().unwrap()];
        configure(&mut site, filters.clone(), &json!([])).await;
        for mut client in Speaker::each(&site).await {
            let denied = client.ask(&get("/own", "X-Forwarded-Uri: /a\r\n")).await;
            assert_fields(&denied, 302, &[("location", Some(location))]);
        }
    }
}

#[tokio::test]
async fn a_large_sign_in_page_from_an_http2_service_reaches_the_client() {
    let service = http2_origin::start(None, h2::server::Builder::new(), |_, (request, respond)| {
        let status = if request.headers().contains_key("cookie") { 200 } else { 401 };
        let head = http::Response::builder().status(status).body(()).unwrap();
        async move { http2_origin::answer(respond, head, &letters(300_000), None).await }
    });
    let (service, origin) = (service.await, Origin::echo().await);
    let mut site = behind_service(&origin, &service).await;
    let members = [ballast_model::MemberSpec::new(service.address)];
    let pool = json!({"name": "sso", "spec": {"protocol": "http2", "members": members}});
    site.edit(&[Edit::put(AnyDraft::from_value(Kind::Pool, pool).unwrap(), "uid-sso")]);
    site.wait_applied().await;
    for mut client in Speaker::each(&site).await {
        let denied = client.get("/").await;
        assert!(denied.status() == 401 && denied.body == letters(300_000), "{}", denied.head);
        assert_eq!(client.ask(&get("/", "Cookie: session=ann\r\n")).await.status(), 200);
    }
}

#[tokio::test]
async fn an_upload_is_requested_only_after_it_is_admitted() {
    let origin = Origin::start(|_, mut io| async move {
        let head = io.head().await.unwrap();
        io.send("HTTP/1.1 100 Continue\r\n\r\n").await;
        let body = io.body(&head).await;
        io.send(ok(&String::from_utf8(body).unwrap())).await;
    })
    .await;
    let service = service().await;
    let site = behind_service(&origin, &service).await;
    let headers = "Expect: 100-continue\r\nContent-Length: 4\r\n";
    assert_eq!(site.connect().await.ask(&request("PUT", "/", headers)).await.status(), 302);
    let mut client = site.connect().await;
    let upload = request("PUT", "/", &format!("{headers}Cookie: session=ann\r\n"));
    assert_eq!(client.ask(&upload).await.status(), 100);
    assert_eq!(client.ask("body").await.text(), "body");
}

#[tokio::test]
async fn a_websocket_is_authenticated_and_then_left_alone() {
    let origin = Origin::start(|_, mut io| async move {
        let head = io.head().await.unwrap();
        io.send(switch(&accept(&head))).await;
        io.exactly(4).await;
        io.send(if head.contains("Remote-User: ann") { "ann!" } else { "who?" }).await;
    })
    .await;
    let service = service().await;
    let site = behind_service(&origin, &service).await;
    let upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nAccept-Encoding: gzip\r\n";
    assert_eq!(site.connect().await.ask(&get("/", upgrade)).await.status(), 302);
    let mut client = site.connect().await;
    let switched = client.ask(&get("/", &format!("{upgrade}Cookie: session=ann\r\n"))).await;
    assert_fields(&switched, 101, &[("upgrade", Some("websocket")), ("content-encoding", None)]);
    assert!(switched.field("connection").unwrap().eq_ignore_ascii_case("upgrade"));
    client.send("ping").await;
    assert_eq!(client.exactly(4).await, b"ann!");

    let mut client = Client::connect(&site).await;
    until(|| client.send.is_extended_connect_protocol_enabled()).await;
    let connect = http::Request::connect("http://site/")
        .extension(h2::ext::Protocol::from_static("websocket"))
        .header("sec-websocket-version", "13")
        .header("cookie", "session=ann");
    let (response, mut stream) = client.begin(connect.body(()).unwrap(), false).await;
    let mut body = soon(response).await.unwrap().into_body();
    stream.send_data("ping".into(), false).unwrap();
    assert_eq!(soon(body.data()).await.unwrap().unwrap(), "ann!");
}

#[tokio::test]
async fn nothing_is_forwarded_or_mirrored_while_the_service_is_unavailable() {
    let (origin, mirror) = (Origin::echo().await, Origin::echo().await);
    let (silent, _requests) = manual_origin().await;
    let mut site = Site::start(&[origin.address]).await;
    declare_pool(&mut site, "copy", &mirror);
    let rules = json!([{"name": "copy", "mirror": {"pool": "copy"}}]);
    for address in [None, Some(vacant()), Some(silent.address)] {
        let members = Vec::from_iter(address.map(ballast_model::MemberSpec::new));
        put(&mut site, Kind::Pool, "sso", &json!({"members": members}));
        configure(&mut site, json!({"forward_auth": {"pool": "sso", "timeout_ms": 200}}), &rules)
            .await;
        for mut client in Speaker::each(&site).await {
            assert_eq!(client.get("/").await.status(), 503);
        }
    }
    site.failed(FailureReason::AuthUnavailable, 6).await;
    assert_eq!((origin.connections(), mirror.connections()), (0, 0));
}

#[tokio::test]
async fn the_access_log_names_the_key_but_never_shows_it() {
    let origin = Origin::echo().await;
    let settings = serde_json::from_value(json!({"request_headers": ["referer"]})).unwrap();
    let mut logged = Logged::start("api-key", &origin, settings).await;
    put_staff(&mut logged.site);
    let filters = json!({"api_key": {"credential_set": "staff", "query": "k"}});
    let rules = json!([rule("open", json!({"filters": {"disable": ["api_key"]}}))]);
    configure(&mut logged.site, filters, &rules).await;
    let referer = format!("Referer: http://site/?k={KEY}\r\n");
    for (target, status) in
        [("/?a=1&k=", 200), ("/?k=x&%6b=", 401), ("/open?k=", 200), ("/\x7f?k=", 400)]
    {
        let mut client = logged.site.connect().await;
        let response = client.ask(&get(&format!("{target}{KEY}"), &referer)).await;
        assert_eq!(response.status(), status, "{target}");
    }
    assert_eq!(Client::connect(&logged.site).await.get(&format!("/?k={KEY}")).await.status, 200);
    logged.site.has_open(0).await;
    let lines = logged.end().await;
    assert!(lines.len() == 5 && lines.iter().all(|line| !line.contains(KEY)), "{lines:#?}");
    let parts = ["/?a=1&k=***", "http://site/?k=***", r#""user":"ci""#];
    assert!(lines.iter().any(|line| parts.iter().all(|part| line.contains(part))), "{lines:#?}");
}

#[tokio::test]
async fn the_access_log_names_the_subject_of_a_valid_token() {
    let origin = Origin::echo().await;
    let mut logged = Logged::start("jwt-user", &origin, serde_json::from_str("{}").unwrap()).await;
    put_provider(&mut logged.site, "first");
    let rules = json!([
        {"name": "r", "require_jwt": {"provider": "app"}},
        rule("gzip", json!({"filters": {"compression": {}}})),
    ]);
    configure(&mut logged.site, json!({}), &rules).await;
    for (path, secret, status) in
        [("/", "first", 200), ("/gzip", "first", 200), ("/", "other", 401)]
    {
        let request = get(path, &format!("Authorization: Bearer {}\r\n", token(secret)));
        assert_eq!(logged.site.connect().await.ask(&request).await.status(), status);
    }
    logged.site.has_open(0).await;
    let lines = logged.end().await;
    let named = lines.iter().filter(|line| line.contains(r#""user":"ann""#));
    assert_eq!((lines.len(), named.count()), (3, 2), "{lines:#?}");
}

#[tokio::test]
async fn preflights_that_the_filter_answers_skip_limits_whose_key_they_lack() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    let limits = |key: Value| json!([{"key": [key], "requests": 1, "interval_s": 86_400}]);
    let by_key = limits(json!({"header": "X-API-Key"}));
    let rules = json!([
        rule("key", json!({"rate_limits": by_key})),
        rule("address", json!({"rate_limits": limits(json!("address"))})),
        rule("member", json!({"rate_limits": by_key, "filters": {"disable": ["cors"]}})),
    ]);
    configure(&mut site, json!({"cors": {"allow_origins": ["*"]}}), &rules).await;
    let preflight = "Origin: https://a.test\r\nAccess-Control-Request-Method: PUT\r\n";
    for (path, headers, statuses) in [
        ("/key", preflight, [204, 204]),
        ("/key", "Access-Control-Request-Method: PUT\r\n", [200, 429]),
        ("/address", preflight, [204, 429]),
        ("/member", preflight, [200, 429]),
    ] {
        for status in statuses {
            let response = site.connect().await.ask(&request("OPTIONS", path, headers)).await;
            assert_eq!(response.status(), status, "{path} {headers}");
        }
    }
}

#[tokio::test]
async fn explain_predicts_503_while_the_service_has_no_member() {
    let (origin, service) = (Origin::echo().await, service().await);
    let mut site = behind_service(&origin, &service).await;
    let request = ExplainRequest::new("site", "site", "/");
    assert_eq!(site.explain(request.clone()).await.unwrap().status, None);
    let empty = AnyDraft::from_value(Kind::Pool, json!({"name": "sso", "spec": {}})).unwrap();
    site.edit(&[Edit::put(empty, "uid-sso")]);
    site.wait_applied().await;
    let report = site.explain(request).await.unwrap();
    assert_eq!((report.status, report.reason.as_deref()), (Some(503), Some("auth_unavailable")));
}

#[tokio::test]
async fn every_token_in_a_header_query_or_cookie_must_be_signed_with_the_shared_secret() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    put_provider(&mut site, "first");
    let from = json!({"header": "X-Token", "query": "t", "cookie": "id"});
    let rules = json!([{"name": "r", "require_jwt": {"provider": "app", "token_from": from}}]);
    configure(&mut site, json!({}), &rules).await;
    let (valid, other) = (token("first"), token("second"));
    for mut client in Speaker::each(&site).await {
        for (request, status) in [
            (get("/", &format!("X-Token: {valid}\r\nCookie: id=\r\n")), 200),
            (get("/", &format!("X-Token: Bearer {valid}\r\n")), 200),
            (get(&format!("/?a=1&t={valid}"), ""), 200),
            (get("/", &format!("Cookie: a=1; id=\"{valid}\"\r\n")), 200),
            (get("/", &format!("Cookie: a=1\r\nCookie: id={valid}\r\n")), 200),
            (get("/", &format!("Authorization: Bearer {valid}\r\n")), 401),
            (get(&format!("/?t={valid}&%74={other}"), ""), 401),
            (get("/", &format!("X-Token: {valid}\r\nCookie: id={other}\r\n")), 401),
        ] {
            assert_eq!(client.ask(&request).await.status(), status, "{request}");
        }
    }
    put_provider(&mut site, "second");
    site.wait_applied().await;
    let mut client = site.connect().await;
    assert_eq!(client.get(&format!("/?t={valid}")).await.status(), 401);
    assert_eq!(client.get(&format!("/?t={other}")).await.status(), 200);
}

#[tokio::test]
async fn responses_to_clients_with_a_token_or_certificate_are_not_shared() {
    let origin = cache::counting("account", "Cache-Control: max-age=600\r\n").await;
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let mut site =
        client_auth::site(&origin, &ca, asking(&clients, ClientAuthMode::Optional)).await;
    put_provider(&mut site, "secret");
    let require_jwt = json!({"provider": "app", "token_from": {"cookie": "id"}});
    let rules = json!([rule("jwt", json!({"require_jwt": require_jwt}))]);
    configure(&mut site, json!({"cache": {}}), &rules).await;
    let leaf = clients.issue(&["me"]);
    let with_token = get("/jwt", &format!("Cookie: id={}\r\n", token("secret")));
    for (leaf, request) in [(None, with_token), (Some(&leaf), get("/", ""))] {
        let mut client = connect_tls(&site, connector(&ca, leaf, &[&TLS13])).await;
        assert_ne!(client.ask(&request).await.text(), client.ask(&request).await.text());
    }
}

#[tokio::test]
async fn a_certificate_from_another_ca_is_accepted_without_an_identity() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let (known, stranger) = (clients.issue(&["me"]), ca.issue(&["me"]));
    let origin = Origin::echo().await;
    let trusting = |ca| asking(ca, ClientAuthMode::OptionalUnverified);
    for version in [&TLS12, &TLS13] {
        let mut site = client_auth::site(&origin, &ca, trusting(&clients)).await;
        let mut connections = Vec::new();
        for leaf in [None, Some(&known), Some(&stranger)] {
            connections.push((connect_tls(&site, connector(&ca, leaf, &[version])).await, leaf));
        }
        for verdicts in [["NONE", "SUCCESS", "FAILED"], ["NONE", "FAILED", "SUCCESS"]] {
            for ((client, leaf), verdict) in connections.iter_mut().zip(verdicts) {
                let seen =
                    client.ask(&get("/", "X-Client-Unverified-Cert: forged\r\n")).await.text();
                assert!(seen.contains(&format!("X-Client-Verify: {verdict}\r\n")), "{seen}");
                assert_eq!(seen.contains("X-Client-Fingerprint"), verdict == "SUCCESS", "{seen}");
                let has_der = leaf.is_some_and(|leaf| seen.contains(&STANDARD.encode(leaf.der())));
                assert_eq!(
                    (has_der, seen.contains("forged")),
                    (verdict == "FAILED", false),
                    "{seen}"
                );
            }
            site.server.tls = Some(trusting(&ca));
            site.apply().await;
        }
    }
}
