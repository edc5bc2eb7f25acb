//! Sites: several hosts with their own settings on one virtual server.

use std::sync::Arc;

use ballast_model::explain::ExplainRequest;
use ballast_model::{AnyDraft, ClientAuthMode, Draft, Edit, Kind, Protocol};
use rustls::ALL_VERSIONS;
use rustls::pki_types::ServerName;
use rustls::version::TLS12;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::client_auth::{asking, connector};
use crate::harness::{Site as Plane, *};
use crate::http2_client::Client;
use crate::pki::*;

/// The name of the harness's virtual server.
const SERVER: &str = "site";

/// Puts the site `NAME` for `NAME.test`, unless `spec` has domains, on the harness's virtual server and pool.
fn site(plane: &Plane, name: &str, mut spec: Value) -> Edit {
    if spec["domains"].is_null() {
        spec["domains"] = json!([format!("{name}.test")]);
    }
    (spec["virtual_servers"], spec["pool"]) = (json!([SERVER]), json!(plane.server.pool));
    Edit::put(
        AnyDraft::Site(Draft::new(name, serde_json::from_value(spec).unwrap())),
        format!("{name}-site"),
    )
}

fn get(host: &str, target: &str) -> String {
    format!("GET {target} HTTP/1.1\r\nHost: {host}\r\n\r\n")
}

fn tagged(tag: &str) -> Value {
    json!([{"name": "tag", "response_headers": {"set": {"X-Site": tag}}}])
}

async fn connect(
    plane: &Plane,
    connector: &TlsConnector,
    name: &str,
) -> Option<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(plane.address).await.unwrap();
    soon(connector.connect(ServerName::try_from(name.to_owned()).unwrap(), stream)).await.ok()
}

#[tokio::test]
async fn a_limit_counts_the_requests_of_all_the_routes_that_it_names() {
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    let route = |name: &str| json!({"name": name, "when": {"path": {"prefix": format!("/{name}")}}, "action": "stop"});
    let limit = json!({"name": "limit", "routes": ["a", "b"], "rate_limits": [{"requests": 2, "interval_s": 3600}]});
    plane.edit(&[site(
        &plane,
        "shop",
        json!({"routes": [route("a"), route("b")], "protections": [limit]}),
    )]);
    plane.apply().await;
    for (path, expected) in [("/a", 200), ("/b", 200), ("/a", 429), ("/b", 429), ("/c", 200)] {
        assert_eq!(
            plane.connect().await.ask(&get("shop.test", path)).await.status(),
            expected,
            "{path}"
        );
    }
}

#[tokio::test]
async fn each_request_of_a_connection_belongs_to_the_most_specific_site() {
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    plane.edit(&[
        site(&plane, "exact", json!({"domains": ["a.b.test"], "routes": tagged("exact")})),
        site(&plane, "near", json!({"domains": ["*.b.test"], "routes": tagged("near")})),
        site(&plane, "far", json!({"domains": ["*.test"], "routes": tagged("far")})),
    ]);
    plane.apply().await;
    let mut client = plane.connect().await;
    for (host, expected) in [
        ("A.b.test.:80", Some("exact")),
        ("x.a.b.test", Some("near")),
        ("other.example", None),
        ("b.test", Some("far")),
    ] {
        let answer = client.ask(&get(host, "/")).await;
        assert_eq!((answer.status(), answer.field("X-Site")), (200, expected), "{host}");
        let report = plane.explain(ExplainRequest::new(SERVER, host, "/")).await.unwrap();
        assert_eq!(report.site.as_deref(), expected);
    }
    plane.edit(&[Edit::delete(Kind::Site, "far")]);
    plane.apply().await;
    assert_eq!(client.ask(&get("b.test", "/")).await.field("X-Site"), None);
}

#[tokio::test]
async fn limits_pages_and_path_strictness_are_a_sites_own() {
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    plane.server.http.body_max_bytes = Some(4);
    let hidden = json!([{"name": "admin", "when": {"path": {"prefix": "/admin"}}, "deny": true}]);
    let pages = json!([{"statuses": [503], "body": "back soon"}]);
    plane.edit(&[
        site(&plane, "strict", json!({"protections": hidden})),
        site(&plane, "plain", json!({"body_max_bytes": 100})),
        site(&plane, "off", json!({"enabled": false})),
        site(&plane, "busy", json!({"maintenance": {"retry_after_s": 60}, "error_pages": pages})),
    ]);
    plane.apply().await;
    let ask = async |request: String| plane.connect().await.ask(&request).await;
    let post =
        |host: &str| format!("POST / HTTP/1.1\r\nHost: {host}\r\nContent-Length: 5\r\n\r\nhello");
    for (request, status) in [
        (get("strict.test", "/admin"), 403),
        (get("strict.test", "/a%2Fb"), 400),
        (get("plain.test", "/admin/a%2Fb"), 200),
        (post("plain.test"), 200),
        (post("strict.test"), 413),
        (post("unknown.test"), 413),
        (get("off.test", "/"), 404),
    ] {
        assert_eq!(ask(request.clone()).await.status(), status, "{request}");
    }
    let answer = ask(get("busy.test", "/")).await;
    assert_eq!(
        (answer.status(), answer.field("Retry-After"), &*answer.text()),
        (503, Some("60"), "back soon")
    );
    plane.server.http.allow_encoded_slashes = true;
    plane.apply().await;
    for (target, status) in [("/a%2Fb", 200), ("/admin%2Fb", 400)] {
        assert_eq!(
            plane.connect().await.ask(&get("strict.test", target)).await.status(),
            status,
            "{target}"
        );
    }
}

#[tokio::test]
async fn certificates_and_tls_requirements_are_a_sites_own() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    let client_auth = asking(&clients, ClientAuthMode::Required).client_auth;
    plane.edit(&[
        ca.issue(&["default.test"]).put("default"),
        ca.issue(&["a.test", "bare.test"]).put("a"),
        ca.issue(&["admin.test", "new.test"]).put("admin"),
        site(&plane, "a", json!({"certificates": ["a"]})),
        site(&plane, "bare", json!({})),
        site(&plane, "admin", json!({"certificates": ["admin"], "client_auth": client_auth})),
        site(&plane, "new", json!({"certificates": ["admin"], "min_tls_version": "1.3"})),
    ]);
    (plane.server.protocol, plane.server.certificates) =
        (Protocol::Https, vec!["default".to_owned()]);
    let named =
        json!({"by_name": [{"server_names": ["admin.test"], "tls": {"min_version": "1.3"}}]});
    plane.server.tls = serde_json::from_value(named).unwrap();
    plane.apply().await;
    assert_eq!(plane.plane.applied().borrow().errors, [""; 0]);
    let anybody = connector(&ca, None, ALL_VERSIONS);
    assert!(
        connect(&plane, &anybody, "bare.test").await.is_none(),
        "it does not get another site's certificate"
    );
    let old = connector(&ca, None, &[&TLS12]);
    assert!(
        connect(&plane, &old, "a.test").await.is_some()
            && connect(&plane, &old, "new.test").await.is_none()
    );

    let mut outdated = Io::new(connect(&plane, &old, "a.test").await.unwrap());
    assert_eq!(outdated.ask(&get("new.test", "/")).await.status(), 421);
    let mut modern = Io::new(connect(&plane, &anybody, "new.test").await.unwrap());
    assert_eq!(modern.ask(&get("a.test", "/")).await.status(), 200);

    let known = connector(&ca, Some(&clients.issue(&["me"])), ALL_VERSIONS);
    let mut admin = Io::new(connect(&plane, &known, "admin.test").await.unwrap());
    assert!(admin.ask(&get("admin.test", "/")).await.text().contains("X-Client-Verify: SUCCESS"));

    let mut config = (**anybody.config()).clone();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let stream = connect(&plane, &Arc::new(config).into(), "a.test").await.unwrap();
    let mut client = Client::on(stream, h2::client::Builder::new()).await;
    for (host, status) in
        [("a.test", 200), ("admin.test", 421), ("new.test", 200), ("bare.test", 200)]
    {
        let request = http::Request::get(format!("https://{host}/")).body(()).unwrap();
        assert_eq!(client.ask(request, b"").await.unwrap().status, status, "{host}");
    }
}

#[tokio::test]
async fn a_site_that_requires_a_client_certificate_is_not_served_over_plain_http() {
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    let client_auth = asking(&Ca::new("clients"), ClientAuthMode::Required).client_auth;
    let secure = |tls: Value| {
        let spec = json!({"protocol": "https", "addresses": ["127.0.0.1"], "ports": [1], "sites_only": true,
            "enabled": false, "tls": tls});
        Edit::put(
            AnyDraft::VirtualServer(Draft::new("secure", serde_json::from_value(spec).unwrap())),
            "secure",
        )
    };
    let heir = json!({"domains": ["heir.test"], "virtual_servers": [SERVER, "secure"], "pool": plane.server.pool,
        "redirect_to_https": false});
    let heir = Edit::put(
        AnyDraft::Site(Draft::new("heir", serde_json::from_value(heir).unwrap())),
        "heir",
    );
    plane.edit(&[
        secure(json!({})),
        heir,
        site(&plane, "admin", json!({"client_auth": client_auth})),
    ]);
    plane.apply().await;
    assert_eq!(plane.connect().await.ask(&get("admin.test", "/")).await.status(), 403);
    assert_eq!(plane.connect().await.ask(&get("heir.test", "/")).await.status(), 200);
    plane.edit(&[secure(json!({"client_auth": client_auth}))]);
    plane.apply().await;
    assert_eq!(plane.connect().await.ask(&get("heir.test", "/")).await.status(), 403);
}

#[tokio::test]
async fn a_site_that_cannot_be_compiled_fails_alone() {
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    let routes = json!([{"name": "key", "request_headers": {"set": {"X-Key": "${secret.key}"}}}]);
    let broken =
        json!({"routes": routes, "secrets_sealed": {"key_id": 9, "nonce": "", "ciphertext": ""}});
    plane.edit(&[
        site(&plane, "good", json!({})),
        site(&plane, "old", json!({"routes": tagged("old")})),
    ]);
    plane.apply().await;
    plane.edit(&[site(&plane, "old", broken.clone()), site(&plane, "new", broken)]);
    plane.publish();
    let applied =
        soon(plane.plane.applied().wait_for(|it| it.errors.len() == 2)).await.unwrap().clone();
    assert!(applied.refused.iter().all(|it| it.kind == Kind::Site), "{applied:?}");
    let ask = async |host| plane.connect().await.ask(&get(host, "/")).await;
    assert_eq!(ask("good.test").await.status(), 200);
    assert_eq!(ask("old.test").await.field("X-Site"), Some("old"));
    assert_eq!(ask("new.test").await.status(), 503);
}

#[tokio::test]
async fn a_site_does_not_name_the_user_to_a_pool_that_a_site_policy_selects() {
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    let rule = json!({"name": "portal", "when": {"path": {"prefix": "/portal"}},
        "request_headers": {"set": {"X-Tenant": "platform"}}, "action": {"pool": plane.server.pool}});
    let policy = Draft::new("shared", serde_json::from_value(json!({"rules": [rule]})).unwrap());
    // The echo server responds with 200 and without the header, so the filter would remove it.
    let login = json!({"name": "login", "forward_auth": {"pool": plane.server.pool, "path": "/", "copy_headers": ["X-Tenant"]}});
    plane.edit(&[
        Edit::put(AnyDraft::Policy(policy), "shared"),
        site(&plane, "a", json!({"protections": [login]})),
    ]);
    plane.server.site_policies = vec!["shared".to_owned()];
    plane.apply().await;
    let sent = plane.connect().await.ask(&get("a.test", "/portal")).await.text();
    assert!(sent.contains("X-Tenant: platform"), "{sent}");
}

#[tokio::test]
async fn the_default_site_has_the_certificate_and_requirements_for_other_names_and_for_none() {
    let (ca, clients) = (Ca::new("sites"), Ca::new("clients"));
    let origin = Origin::echo().await;
    let mut plane = Plane::start(&[origin.address]).await;
    let client_auth = asking(&clients, ClientAuthMode::Required).client_auth;
    let default = json!({"domains": ["*"], "certificates": ["any"], "client_auth": client_auth, "routes": tagged("any")});
    plane.edit(&[
        ca.issue(&["other.test", "127.0.0.1"]).put("any"),
        ca.issue(&["a.test"]).put("a"),
        site(&plane, "any", default),
        site(&plane, "a", json!({"certificates": ["a"]})),
    ]);
    (plane.server.protocol, plane.server.sites_only, plane.server.pool) =
        (Protocol::Https, true, String::new());
    plane.apply().await;
    let known = connector(&ca, Some(&clients.issue(&["me"])), ALL_VERSIONS);
    // A client sends no server name for an address.
    for name in ["other.test", "127.0.0.1"] {
        let response =
            Io::new(connect(&plane, &known, name).await.unwrap()).ask(&get(name, "/")).await;
        assert_eq!((response.status(), response.field("X-Site")), (200, Some("any")), "{name}");
        assert!(response.text().contains("X-Client-Verify: SUCCESS"), "{name}");
    }
    let mut anonymous =
        Io::new(connect(&plane, &connector(&ca, None, ALL_VERSIONS), "a.test").await.unwrap());
    assert_eq!(anonymous.ask(&get("a.test", "/")).await.status(), 200);
    assert_eq!(anonymous.ask(&get("other.test", "/")).await.status(), 421);
}

#[tokio::test]
async fn a_plain_request_that_a_cdn_forwards_over_tls_is_redirected() {
    let (ca, origin) = (Ca::new("sites"), Origin::echo().await);
    let mut plane = Plane::start(&[origin.address]).await;
    plane.edit(&[ca.issue(&["a.test"]).put("a"), site(&plane, "a", json!({}))]);
    (plane.server.protocol, plane.server.certificates) = (Protocol::Https, vec!["a".to_owned()]);
    plane.server.http.client_address_header = Some("X-Real-IP".to_owned());
    for (proxies, scheme, status) in
        [("192.0.2.0/24", "http", 200), ("127.0.0.0/8", "https", 200), ("127.0.0.0/8", "http", 308)]
    {
        plane.server.http.trusted_proxies = vec![proxies.parse().unwrap()];
        plane.apply().await;
        let stream = connect(&plane, &connector(&ca, None, ALL_VERSIONS), "a.test").await.unwrap();
        let request =
            format!("GET / HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-Proto: {scheme}\r\n\r\n");
        assert_eq!(Io::new(stream).ask(&request).await.status(), status, "{proxies} {scheme}");
    }
}
