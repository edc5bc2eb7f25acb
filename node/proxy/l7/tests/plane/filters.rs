//! HTTP filters over real sockets, with HTTP/1.1 and HTTP/2 clients.

use std::io::Write;

use ballast_model::explain::ExplainRequest;
use ballast_model::{AccessLogSettings, AnyDraft, Edit, Kind};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::access_log::Logged;
use crate::harness::*;
use crate::policy::declare;
use crate::policy::speaker::Speaker;

#[path = "filters/auth.rs"]
mod auth;
#[path = "filters/cache.rs"]
mod cache;
#[path = "filters/compression.rs"]
mod compression;
#[path = "filters/denials.rs"]
mod denials;
#[path = "filters/identities.rs"]
mod identities;
#[path = "filters/lua.rs"]
mod lua;
#[path = "filters/memory.rs"]
mod memory;
#[path = "filters/static_files.rs"]
mod static_files;

const GZIP: &str = "Accept-Encoding: gzip\r\n";

/// A site with these filters and no policy.
async fn site_with(origin: &Origin, filters: Value) -> Site {
    Site::start_with(&[origin.address], |server, _| {
        server.http.filters = serde_json::from_value(filters).unwrap();
    })
    .await
}

async fn configure(site: &mut Site, filters: Value, rules: &Value) {
    declare(site, &rules.to_string());
    site.server.policies = vec!["rules".to_owned()];
    site.server.http.filters = serde_json::from_value(filters).unwrap();
    site.apply().await;
}

fn put(site: &mut Site, kind: Kind, name: &str, spec: &Value) {
    let draft = AnyDraft::from_value(kind, json!({"name": name, "spec": spec})).unwrap();
    site.edit(&[Edit::put(draft, name)]);
}

/// Makes `rule` match the paths that start with `/name`.
fn rule(name: &str, mut rule: Value) -> Value {
    rule["name"] = name.into();
    rule["when"] = json!({"path": {"prefix": format!("/{name}")}});
    rule
}

fn request(method: &str, target: &str, headers: &str) -> String {
    format!("{method} {target} HTTP/1.1\r\nHost: site\r\n{headers}\r\n")
}

fn get(target: &str, headers: &str) -> String {
    request("GET", target, headers)
}

fn response(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} -\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
}

/// Sends a request whose response has no body, whatever its `Content-Length` says.
async fn ask_for_head(client: &mut Speaker, request: &str) -> Message {
    let Speaker::Http1(io) = client else { return client.ask(request).await };
    io.send(request).await;
    Message { head: io.head().await.unwrap(), body: Vec::new(), trailer: Vec::new() }
}

/// An origin that hands each connection to the test after its first request.
async fn manual_origin() -> (Origin, mpsc::Receiver<Io>) {
    let (sender, receiver) = mpsc::channel(8);
    let origin = Origin::start(move |_, mut io| {
        let sender = sender.clone();
        async move {
            if io.message().await.is_some() {
                drop(sender.send(io).await);
            }
        }
    });
    (origin.await, receiver)
}

fn page(length: usize) -> String {
    let paragraphs = (0..length / 8).map(|i| format!("<p>old {}</p>", i * 7_919 % 10_007));
    let mut page: String = paragraphs.collect();
    page.truncate(length);
    page
}

/// Decodes as much as `data` contains.
fn gunzip(data: &[u8]) -> String {
    let mut decoder = flate2::write::GzDecoder::new(Vec::new());
    decoder.write_all(data).unwrap();
    decoder.flush().unwrap();
    String::from_utf8(decoder.get_ref().clone()).unwrap()
}

#[track_caller]
fn assert_fields(message: &Message, status: u16, fields: &[(&str, Option<&str>)]) {
    assert_eq!(message.status(), status, "{}", message.head);
    for (name, value) in fields {
        assert_eq!(message.field(name), *value, "{name} in {}", message.head);
    }
}

#[tokio::test]
async fn cors_preflights_pass_authentication_and_rejections_are_readable() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    auth::put_staff(&mut site);
    auth::put_provider(&mut site, "secret");
    let cors = json!({"allow_origins": ["https://app.test"], "allow_credentials": true});
    let filters = json!({"cors": cors, "basic_auth": {"credential_set": "staff"}});
    let rules = json!([rule("jwt", json!({"require_jwt": {"provider": "app"}}))]);
    configure(&mut site, filters, &rules).await;
    let (from, asks) = ("Origin: https://app.test\r\n", "Access-Control-Request-Method: PUT\r\n");
    let allowed = ("access-control-allow-origin", Some("https://app.test"));
    for mut client in Speaker::each(&site).await {
        for path in ["/", "/jwt"] {
            let preflight = client.ask(&request("OPTIONS", path, &format!("{from}{asks}"))).await;
            let methods = ("access-control-allow-methods", Some("PUT"));
            assert_fields(&preflight, 204, &[allowed, methods, ("content-length", None)]);
            assert_fields(&client.ask(&get(path, from)).await, 401, &[allowed]);
        }
        let other = request("OPTIONS", "/", &format!("Origin: https://other.test\r\n{asks}"));
        assert_fields(&client.ask(&other).await, 403, &[(allowed.0, None)]);
    }
    assert_eq!(origin.connections(), 0);
}

#[tokio::test]
async fn the_last_matching_rule_replaces_or_disables_a_filter() {
    let origin = Origin::answering(|_| response(200, "Content-Type: text/html\r\n", "old")).await;
    let mut site = Site::start(&[origin.address]).await;
    let replace =
        |new: &str| json!({"substitution": {"replacements": [{"find": "old", "replace": new}]}});
    let rules = json!([
        rule("a", json!({"filters": replace("rule")})),
        {"name": "off", "when": {"path": {"prefix": "/a/off"}}, "filters": {"disable": ["substitution"]}},
    ]);
    configure(&mut site, replace("server"), &rules).await;
    for mut client in Speaker::each(&site).await {
        for (path, text) in [("/", "server"), ("/a", "rule"), ("/a/off", "old")] {
            assert_eq!(client.get(path).await.text(), text, "{path}");
        }
    }
}

#[tokio::test]
async fn error_pages_cover_rules_and_filters_and_keep_their_headers() {
    let origin = Origin::answering(|_| response(500, "", "trace")).await;
    let mut site = Site::start(&[origin.address]).await;
    auth::put_staff(&mut site);
    put(&mut site, Kind::Pool, "empty", &json!({}));
    let intercept = json!({"error_pages": {"pages": [{"body": "{}", "intercept": true}]}});
    let rules = json!([
        rule("api", json!({"filters": intercept})),
        rule("admin", json!({"filters": {"basic_auth": {"credential_set": "staff"}}})),
        rule("gone", json!({"action": {"respond": {"status": 410}}})),
        rule("down", json!({"action": {"pool": "empty"}})),
    ]);
    configure(&mut site, json!({"error_pages": {"pages": [{"body": "sorry"}]}}), &rules).await;
    for mut client in Speaker::each(&site).await {
        for (path, status, body, header) in [
            ("/", 500, "trace", "date"),
            ("/api", 500, "{}", "content-type"),
            ("/admin", 401, "sorry", "www-authenticate"),
            ("/gone", 410, "sorry", "content-type"),
            ("/down", 503, "sorry", "content-type"),
        ] {
            let response = client.get(path).await;
            assert_eq!((response.status(), &*response.text()), (status, body), "{path}");
            assert!(response.field(header).is_some(), "{}", response.head);
        }
    }
}

#[tokio::test]
async fn an_error_after_the_members_head_gets_its_page_and_cors_headers() {
    let (origin, mut requests) = manual_origin().await;
    let filters = json!({
        "cors": {"allow_origins": ["*"]},
        "error_pages": {"pages": [{"body": "sorry"}]},
        "cache": {},
    });
    let site = site_with(&origin, filters).await;
    let mut client = site.connect().await;
    client.send(get("/", "Origin: https://app.test\r\n")).await;
    let mut member = soon(requests.recv()).await.unwrap();
    member.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnot a chunk\r\n").await;
    let head = client.head().await.unwrap();
    assert!(head.starts_with("HTTP/1.1 502 "), "{head}");
    assert!(head.contains("Access-Control-Allow-Origin: *\r\n"), "{head}");
    assert!(head.contains("Content-Length: 5\r\n"), "{head}");
}

#[tokio::test]
async fn a_connection_with_the_rest_of_a_replaced_body_is_not_reused() {
    let (origin, mut requests) = manual_origin().await;
    let pages = json!({"error_pages": {"pages": [{"body": "sorry", "intercept": true}]}});
    let site = site_with(&origin, pages).await;
    let mut client = site.connect().await;
    for _ in 0..2 {
        client.send(get("/", "")).await;
        let mut member = soon(requests.recv()).await.unwrap();
        member.send("HTTP/1.1 500 -\r\nContent-Length: 100\r\n\r\npart").await;
        assert_eq!(client.message().await.unwrap().text(), "sorry");
        assert!(member.rest().await.is_empty());
    }
}

#[tokio::test]
async fn the_access_log_shows_what_filters_did() {
    let headers = "Content-Type: text/html\r\nCache-Control: public, max-age=600\r\n";
    let origin = Origin::answering(|_| response(200, headers, &page(5_000))).await;
    let mut logged = Logged::start("filters", &origin, AccessLogSettings::default()).await;
    auth::put_staff(&mut logged.site);
    let filters = json!({"cache": {}, "compression": {}, "api_key": {"credential_set": "staff"}});
    configure(&mut logged.site, filters, &json!([])).await;
    let (mut client, key) = (logged.site.connect().await, format!("X-API-Key: {}\r\n", auth::KEY));
    for headers in [&key, &format!("{key}{GZIP}"), "X-API-Key: wrong\r\n"] {
        client.ask(&get("/", headers)).await;
    }
    drop(client);
    logged.site.served(3).await;
    let lines = logged.end().await;
    let expected = [
        json!([200, "ci", "miss", null, null, null]),
        json!([200, "ci", "hit", "gzip", "cache", null]),
        json!([401, null, null, null, "api_key", "unknown API key"]),
    ];
    let fields = lines.iter().map(|line| {
        let line: Value = line.parse().unwrap();
        json!(["status", "user", "cache", "compression", "filter", "detail"].map(|it| &line[it]))
    });
    assert_eq!(fields.collect::<Vec<_>>(), expected, "{lines:#?}");
}

#[tokio::test]
async fn explain_runs_the_filters_without_effects() {
    let origin = Origin::answering(|_| response(200, "Cache-Control: max-age=600\r\n", "a")).await;
    let mut site = Site::start(&[origin.address]).await;
    auth::put_staff(&mut site);
    std::fs::write(site.local_path("a.txt"), "file").unwrap();
    let files = json!({"root": site.local_path(""), "fallback": "pool"});
    let rules = json!([
        rule("admin", json!({"filters": {"basic_auth": {"credential_set": "staff"}}})),
        rule("sso", json!({"filters": {"forward_auth": {"pool": "origin"}}})),
    ]);
    configure(&mut site, json!({"cache": {}, "static_files": files}), &rules).await;
    let explain = async |path, note: &str| {
        let report = site.explain(ExplainRequest::new("site", "site", path)).await.unwrap();
        assert!(format!("{:?} {}", report.filters, report.verdict).contains(note), "{report:?}");
        report.status
    };
    assert_eq!(explain("/a.txt", "static_files: responds with the file").await, Some(200));
    assert_eq!(explain("/admin", "401 by filter basic_auth").await, Some(401));
    assert_eq!(explain("/sso", "forward_auth: sends GET").await, None);
    explain("/page", "cache: miss").await;
    assert_eq!(origin.connections(), 0);
    site.connect().await.get("/page").await;
    explain("/page", "cache: hit").await;
}
