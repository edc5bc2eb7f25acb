//! Real application servers behind FastCGI, uwsgi and Unix sockets.

use std::net::SocketAddr;

use ballast_model::explain::ExplainRequest;
use ballast_model::{AnyDraft, Draft, Edit, MemberSpec, PoolSpec};
use ballast_telemetry::FailureReason;
use ballast_test_kit::application_servers::Server;
use serde_json::{Value, json};

use crate::harness::{Io, Message, Site, letters, until, vacant};
use crate::http2_client::{self, Client};

/// Responds with the request's variables as JSON, and with the length of its body as `read`.
const DESCRIBE: &str =
    "<?php echo json_encode($_SERVER + ['read' => strlen(file_get_contents('php://input'))]);";

const FILES: &[(&str, &str)] = &[
    ("index.php", DESCRIBE),
    ("admin/index.php", DESCRIBE),
    ("style.css", "body {}"),
    ("upload.jpg", "<?php echo 'executed';"),
    ("redirect.php", "<?php header('Location: /next'); setcookie('a', '1'); setcookie('b', '2');"),
    ("warn.php", "<?php error_log(str_repeat('x', 900)); http_response_code(418); echo 'tea';"),
    ("echo.php", "<?php readfile('php://input');"),
    ("short.php", "<?php header('Content-Length: 10'); echo 'part';"),
    ("long.php", "<?php header('Content-Length: 4'); echo 'part and more';"),
    ("crash.php", "<?php echo 'part'; flush(); exec('kill -9 ' . getmypid()); while (true);"),
    (
        "stale.php",
        "<?php header('Cache-Control: max-age=1, stale-while-revalidate=600'); header('Age: 2');
         echo $_SERVER['REQUEST_URI'], ' ', $_SERVER['DOCUMENT_ROOT'], ' ', uniqid();",
    ),
];

/// Gives the site a pool with these settings.
async fn configure(site: &mut Site, pool: Value) {
    site.pool = serde_json::from_value::<PoolSpec>(pool).unwrap();
    site.apply().await;
}

async fn php() -> (Site, Server) {
    let mut site = Site::start(&[]).await;
    let socket = site.local_path("fpm.sock");
    let server = Server::php_fpm(&socket, &site.local_path("www"), FILES).await;
    let fastcgi = json!({ "root": site.local_path("www"), "ping_path": "/ping" });
    let pool =
        json!({ "protocol": "fastcgi", "fastcgi": fastcgi, "members": [{ "path": socket }] });
    configure(&mut site, pool).await;
    (site, server)
}

#[track_caller]
fn described(response: &Message) -> Value {
    assert_eq!(response.status(), 200, "{}", response.text());
    serde_json::from_slice(&response.body).unwrap()
}

async fn post(client: &mut Io, target: &str, body: &[u8], is_chunked: bool) -> Message {
    let head = format!("POST {target} HTTP/1.1\r\nHost: site\r\nContent-Type: text/plain\r\n");
    let (framing, end) = match is_chunked {
        true => {
            (format!("Transfer-Encoding: chunked\r\n\r\n{:x}\r\n", body.len()), "\r\n0\r\n\r\n")
        }
        false => (format!("Content-Length: {}\r\n\r\n", body.len()), ""),
    };
    client.send([head.as_bytes(), framing.as_bytes(), body, end.as_bytes()].concat()).await;
    client.message().await.expect("a response")
}

#[tokio::test]
async fn php_gets_its_variables_over_tcp() {
    let address: SocketAddr = vacant();
    let mut site = Site::start(&[]).await;
    let _server = Server::php_fpm(&address.to_string(), &site.local_path("www"), FILES).await;
    let fastcgi = json!({ "root": site.local_path("www"), "parameters": { "APP_ENV": "test" } });
    let members = [MemberSpec::new(address)];
    configure(&mut site, json!({ "protocol": "fastcgi", "fastcgi": fastcgi, "members": members }))
        .await;
    let request = "GET /index.php/a%20b?c=d HTTP/1.1\r\nHost: shop.example:8080\r\n\
                   Proxy: x\r\nX_User: root\r\nX-Team: shop\r\n\r\n";
    let seen = described(&site.connect().await.ask(request).await);
    for (name, value) in [
        ("SCRIPT_FILENAME", json!(format!("{}/index.php", site.local_path("www")))),
        ("SCRIPT_NAME", json!("/index.php")),
        ("PATH_INFO", json!("/a b")),
        ("QUERY_STRING", json!("c=d")),
        ("SERVER_NAME", json!("shop.example")),
        ("SERVER_PORT", json!(site.address.port().to_string())),
        ("APP_ENV", json!("test")),
        ("HTTP_X_TEAM", json!("shop")),
        ("HTTP_X_USER", Value::Null),
        ("HTTP_PROXY", Value::Null),
    ] {
        assert_eq!(seen[name], value, "{name}");
    }
    // The only worker is free again, although this client stays connected.
    let mut http2 = Client::connect(&site).await;
    assert!(http2.get("/").await.text().contains(r#""SERVER_PROTOCOL":"HTTP\/2.0""#));
    let upload = http2_client::request(http::Method::POST, "/echo.php");
    assert_eq!(http2.ask(upload, b"no length").await.unwrap().text(), "no length");
}

#[tokio::test]
async fn php_sets_the_status_and_headers() {
    let (site, _server) = php().await;
    let mut client = site.connect().await;
    let redirect = client.get("/redirect.php").await;
    assert_eq!((redirect.status(), redirect.field("location")), (302, Some("/next")));
    assert_eq!((redirect.head.matches("Set-Cookie").count(), redirect.field("status")), (2, None));
    let warned = client.get("/warn.php").await;
    assert_eq!((warned.status(), &*warned.text()), (418, "tea"));
    assert_eq!(client.get("/long.php").await.text(), "part");
    client.send("HEAD /index.php HTTP/1.1\r\nHost: site\r\n\r\n").await;
    assert!(client.head().await.unwrap().starts_with("HTTP/1.1 200 OK"));
    assert_eq!(client.get("/missing.php").await.status(), 404);
}

#[tokio::test]
async fn only_scripts_below_the_root_are_run() {
    let (site, _server) = php().await;
    for (target, status) in [
        ("/upload.jpg", 404),
        ("/upload.jpg/x.php", 404),
        ("/upload.jpg/", 404),
        ("/ping", 404),
        ("/admin/%2e%2e/index.php", 400),
        ("/upload.jpg%00.php", 400),
    ] {
        assert_eq!(site.connect().await.get(target).await.status(), status, "{target}");
    }
    site.failures(6).await;
    assert_eq!(site.totals().failures_for(FailureReason::ScriptNotFound), 4);
}

#[tokio::test]
async fn explain_names_the_script() {
    let mut site = Site::start(&[]).await;
    let (fastcgi, members) = (json!({ "root": "/srv" }), [MemberSpec::new(vacant())]);
    configure(&mut site, json!({ "protocol": "fastcgi", "fastcgi": fastcgi, "members": members }))
        .await;
    let explain =
        async |path| site.explain(ExplainRequest::new("site", "site", path)).await.unwrap();
    let expected = r#"fastcgi: PATH_INFO="/b", SCRIPT_FILENAME="/srv/a.php", SCRIPT_NAME="/a.php""#;
    assert_eq!(explain("/a.php/b").await.filters, [expected]);
    let refused = explain("/logo.png").await;
    assert_eq!((refused.status, refused.reason.as_deref()), (Some(404), Some("script_not_found")));
}

#[tokio::test]
async fn request_bodies_reach_php_with_their_length() {
    let (site, _server) = php().await;
    let mut client = site.connect().await;
    let large = letters(3_000_000);
    assert!(post(&mut client, "/echo.php", &large, false).await.body == large);
    let seen = described(&post(&mut client, "/", &letters(1 << 20), true).await);
    assert_eq!((&seen["CONTENT_LENGTH"], &seen["read"]), (&json!("1048576"), &json!(1 << 20)));

    let head = "POST /echo.php HTTP/1.1\r\nHost: site\r\n";
    client.send(format!("{head}Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")).await;
    assert!(client.head().await.unwrap().starts_with("HTTP/1.1 100"));
    assert_eq!(client.ask("ok").await.text(), "ok");
    let with_trailer =
        format!("{head}Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nA: b\r\n\r\n");
    assert_eq!(client.ask(&with_trailer).await.text(), "ok");

    assert_eq!(post(&mut client, "/", &letters((1 << 20) + 1), true).await.status(), 411);
    site.failed(FailureReason::LengthRequired, 1).await;
}

#[tokio::test]
async fn a_truncated_response_is_never_complete() {
    let (site, _server) = php().await;
    for (count, target) in (1..).zip(["/short.php", "/crash.php"]) {
        let mut client = site.connect().await;
        client
            .send(format!("GET {target} HTTP/1.1\r\nHost: site\r\nConnection: close\r\n\r\n"))
            .await;
        let received = String::from_utf8(client.rest().await).unwrap();
        let looks_whole = received.starts_with("HTTP/1.1 200") && received.ends_with("0\r\n\r\n");
        assert!(!looks_whole, "{received}");
        site.failed(FailureReason::UpstreamClosedEarly, count).await;
    }
}

#[tokio::test]
async fn static_files_and_a_front_controller_serve_a_site() {
    let (mut site, _server) = php().await;
    site.pool.fastcgi.as_mut().unwrap().front_controller = Some("/index.php".to_owned());
    let files =
        json!({ "root": site.local_path("www"), "index": ["index.php"], "fallback": "pool" });
    site.server.http.filters = serde_json::from_value(json!({ "static_files": files })).unwrap();
    site.apply().await;
    let mut client = site.connect().await;
    assert_eq!(client.get("/style.css").await.text(), "body {}");
    for (target, script) in [
        ("/blog/post?page=2", "/index.php"),
        ("/admin/", "/admin/index.php"),
        ("/upload.jpg/x.php", "/index.php"),
    ] {
        let seen = described(&client.get(target).await);
        assert_eq!((&seen["REQUEST_URI"], &seen["SCRIPT_NAME"]), (&json!(target), &json!(script)));
    }
}

#[tokio::test]
async fn a_background_refresh_gets_the_variables_of_the_clients_request() {
    let (mut site, _server) = php().await;
    site.pool.fastcgi.as_mut().unwrap().root = Some("/elsewhere".to_owned());
    let root = site.local_path("www").replace("/www", "/${host}");
    let files = json!({ "root": root, "index": ["stale.php"], "fallback": "pool" });
    let filters = json!({ "static_files": files, "cache": {} });
    site.server.http.filters = serde_json::from_value(filters).unwrap();
    site.apply().await;
    let mut client = site.connect().await;
    let request = "GET /?a=b HTTP/1.1\r\nHost: www\r\n\r\n";
    let first = client.ask(request).await.text();
    let refreshed = crate::harness::soon(async {
        loop {
            let response = client.ask(request).await;
            if response.text() != first {
                break response;
            }
        }
    });
    let refreshed = refreshed.await;
    assert!(refreshed.field("cache-status").unwrap().contains("hit"), "{}", refreshed.head);
    assert!(
        refreshed.text().starts_with(&format!("/?a=b {} ", site.local_path("www"))),
        "{}",
        refreshed.text()
    );
}

#[tokio::test]
async fn uwsgi_serves_a_mounted_flask_application() {
    let mut site = Site::start(&[]).await;
    let socket = site.local_path("uwsgi.sock");
    let _server = Server::uwsgi(&socket).await;
    let uwsgi = json!({ "script_name": "/app" });
    configure(
        &mut site,
        json!({ "protocol": "uwsgi", "uwsgi": uwsgi, "members": [{ "path": socket }] }),
    )
    .await;
    let mut client = site.connect().await;
    let seen = described(&client.get("/app/a%20b?c=d").await);
    assert_eq!((&seen["PATH_INFO"], &seen["SCRIPT_NAME"]), (&json!("/a b"), &json!("/app")));
    assert_eq!(seen["url"], "http://site/app/a%20b?c=d");
    for (bytes, is_chunked) in [(3_000_000, false), (100_000, true)] {
        let seen = described(&post(&mut client, "/app/upload", &letters(bytes), is_chunked).await);
        assert_eq!(seen["read"], bytes);
    }
    assert_eq!(Client::connect(&site).await.get("/app/a").await.status, 200);
}

#[tokio::test]
async fn a_buffered_chunked_upload_reaches_gunicorn_with_its_length() {
    let mut site = Site::start(&[]).await;
    let socket = site.local_path("gunicorn.sock");
    let _server = Server::gunicorn(&socket).await;
    site.server.http.buffering.request_max_bytes = Some(1 << 20);
    // Requests pass over the member whose socket is missing.
    let members = json!([{ "path": site.local_path("missing.sock") }, { "path": socket }]);
    configure(&mut site, json!({ "members": members })).await;
    let mut client = site.connect().await;
    for _ in 0..2 {
        let seen = described(&post(&mut client, "/upload", &letters(300_000), true).await);
        assert_eq!((&seen["CONTENT_LENGTH"], &seen["read"]), (&json!("300000"), &json!(300_000)));
        assert_eq!(seen["HTTP_TRANSFER_ENCODING"], Value::Null);
    }
    let pools = site.plane.pools();
    let last_error = || pools.borrow()["origin"].members()[0].state.notes.last_error();
    until(|| last_error().is_some_and(|error| error.text.contains("does not exist"))).await;
}

#[tokio::test]
async fn http2_works_over_a_unix_socket() {
    let mut site = Site::start(&[]).await;
    let socket = site.local_path("h2.sock");
    let listener = tokio::net::UnixListener::bind(&socket).unwrap();
    configure(&mut site, json!({ "protocol": "http2", "members": [{ "path": socket }] })).await;
    let member = tokio::spawn(async move {
        let mut connection =
            h2::server::handshake(listener.accept().await.unwrap().0).await.unwrap();
        while let Some(Ok((_, mut respond))) = connection.accept().await {
            let response = http::Response::builder().status(204).body(()).unwrap();
            respond.send_response(response, true).unwrap();
        }
    });
    let mut client = site.connect().await;
    assert_eq!([client.get("/a").await.status(), client.get("/b").await.status()], [204, 204]);
    member.abort();
}

#[tokio::test]
async fn the_cache_keeps_document_roots_apart() {
    let (mut site, _server) = php().await;
    let source = "<?php header('Cache-Control: max-age=600'); echo basename(__DIR__);";
    let files = |name: &str| {
        let root = site.local_path(&format!("www/{name}"));
        std::fs::create_dir(&root).unwrap();
        std::fs::write(format!("{root}/index.php"), source).unwrap();
        json!({ "root": root, "fallback": "pool", "resolve_root": true })
    };
    let (stable, beta) = (files("stable"), files("beta"));
    let office = json!({"source": ["127.0.0.2/32"]});
    let rules = json!([{ "name": "office", "when": office, "filters": { "static_files": beta } }]);
    crate::policy::declare(&mut site, &rules.to_string());
    site.server.policies = vec!["rules".to_owned()];
    site.server.http.filters =
        serde_json::from_value(json!({ "static_files": stable, "cache": {} })).unwrap();
    site.apply().await;
    for (source, text, state) in
        [(2, "beta", "fwd"), (3, "stable", "fwd"), (2, "beta", "hit"), (3, "stable", "hit")]
    {
        let page = site.connect_as(source).await.get("/").await;
        assert_eq!(page.text(), text);
        assert!(page.field("cache-status").unwrap().contains(state), "{}", page.head);
    }
}

#[tokio::test]
async fn the_routes_of_a_site_serve_several_applications_from_one_pool() {
    let (mut plane, _server) = php().await;
    let (www, admin) = (plane.local_path("www"), plane.local_path("www/admin"));
    let route = json!({"name": "other", "when": {"path": {"prefix": "/other"}}, "fastcgi": {"root": admin},
        "rewrite": {"path": {"set": "/index.php"}}});
    let spec = json!({"domains": ["php.test"], "virtual_servers": ["site"], "pool": plane.server.pool, "routes": [route],
        "filters": {"lua": {"scripts": ["select"]}}});
    let source = format!(
        "function on_upstream() if request.query('set') then upstream.set_pool('{}') end end",
        plane.server.pool
    );
    let script = json!({"source": source, "pools": [plane.server.pool]});
    let script = Edit::put(
        AnyDraft::Script(Draft::new("select", serde_json::from_value(script).unwrap())),
        "select",
    );
    let site = Draft::new("php", serde_json::from_value(spec).unwrap());
    plane.edit(&[script, Edit::put(AnyDraft::Site(site), "php-site")]);
    plane.apply().await;
    let mut client = plane.connect().await;
    for (path, root) in [("/other", &admin), ("/other?set=1", &admin), ("/", &www)] {
        let seen =
            described(&client.ask(&format!("GET {path} HTTP/1.1\r\nHost: php.test\r\n\r\n")).await);
        assert_eq!(seen["SCRIPT_FILENAME"], json!(format!("{root}/index.php")), "{path}");
    }
}
