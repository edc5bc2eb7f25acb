//! Applications behind a path prefix.

use ballast_test_kit::application_servers::Server;

use super::*;
use crate::tls::make_https;

const MOUNTED: &str = r#"[{"name": "app", "when": {"path": {"prefix": "/app"}},
    "rewrite": {"path": {"prefix": {"from": "/app", "to": "/"}}}, "filters": {"url_mapping": {}}}]"#;

#[tokio::test]
async fn the_parts_of_a_path_that_are_not_replaced_stay_as_written() {
    let (site, _origins) = site(
        r#"[{"name": "strip", "when": {"path": {"prefix": "/app"}},
             "rewrite": {"path": {"prefix": {"from": "/app", "to": "/"}}}},
            {"name": "query", "when": {"path": {"prefix": "/q"}}, "rewrite": {"query": {"set": "a=1&${query}"}}},
            {"name": "tls", "when": {"path": {"prefix": "/redir"}},
             "action": {"redirect": {"status": 308, "scheme": "https"}}},
            {"name": "old", "when": {"path": {"prefix": "/old"}},
             "action": {"redirect": {"path": {"prefix": {"from": "/old", "to": "/"}}}}}]"#,
    )
    .await;
    for mut client in Speaker::each(&site).await {
        for (target, expected) in [
            ("/app/web/2020/https://example.com/x", "/web/2020/https://example.com/x"),
            ("/app/%7E%c3%a9", "/%7E%c3%a9"),
            ("/q/a//b?c", "/q/a//b?a=1&c"),
        ] {
            let seen = client.get(target).await.text();
            assert!(seen.starts_with(&format!("origin GET {expected} ")), "{seen}");
        }
        assert_eq!(
            client.get("/redir/a//b").await.field("location"),
            Some("https://site/redir/a//b")
        );
        assert_eq!(
            client.get("/old//other.test/a//b").await.field("location"),
            Some("/other.test/a//b")
        );
    }
}

#[tokio::test]
async fn redirects_and_cookies_are_mapped_back_by_the_virtual_servers_filter() {
    let origin = Origin::answering(|_| {
        "HTTP/1.1 302 Found\r\nLocation: http://app.internal/v1/login\r\nContent-Length: 0\r\n\
         Set-Cookie: a=1; Path=/v1/x; Domain=app.internal\r\n\r\n"
            .to_owned()
    })
    .await;
    let mut site = Site::start(&[origin.address]).await;
    site.server.http.filters = serde_json::from_value(json!({"url_mapping": {}})).unwrap();
    let rules = r#"[{"name": "app",
        "rewrite": {"host": "app.internal", "path": {"prefix": {"from": "/app", "to": "/v1"}}},
        "response_headers": {"replace": [{"name": "Location", "pattern": "/app/login$", "to": "$0?x"}]}}]"#;
    attach(&mut site, rules).await;
    for mut client in Speaker::each(&site).await {
        let response = client.get("/app/x").await;
        assert_eq!(
            response.field("location"),
            Some("http://site/app/login?x"),
            "edits run after filters"
        );
        assert_eq!(response.field("set-cookie"), Some("a=1; Path=/app/x"));
    }
    let expected = "url_mapping: maps http://app.internal/v1/ back to http://site/app/";
    assert_eq!(explain(&site, "/app/x", &[]).await.filters, [expected]);
}

#[tokio::test]
async fn apache_webdav_works_behind_tls_and_a_path_prefix() {
    let address = vacant();
    let _apache = Server::apache_dav(&address.to_string()).await;
    let mut site = Site::start(&[address]).await;
    let trust = make_https(&mut site).await;
    attach(&mut site, MOUNTED).await;
    let ask = async |method: &str, path: &str, fields: &str, body: &str| {
        let length = body.len();
        let head = format!(
            "{method} /app{path} HTTP/1.1\r\nHost: site:8443\r\nContent-Length: {length}\r\n"
        );
        let mut client = trust.handshake(site.connect().await.stream).await;
        client.ask(&format!("{head}{fields}\r\n{body}")).await
    };
    let url = |path: &str| format!("https://site:8443/app{path}");
    let to = |path: &str| format!("Destination: {}\r\n", url(path));

    assert_eq!(ask("MKCOL", "/dir/", "", "").await.status(), 201);
    let response = ask("GET", "/dir", "", "").await;
    assert_eq!((response.status(), response.field("location")), (301, Some(&*url("/dir/"))));
    assert_eq!(ask("PUT", "/a", "", "text").await.status(), 201);
    let response = ask("COPY", "/a", &to("/dir/b%20c"), "").await;
    assert_eq!((response.status(), response.field("location")), (201, Some(&*url("/dir/b%20c"))));
    assert_eq!(ask("GET", "/dir/b%20c", "", "").await.text(), "text");

    let lock = r#"<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>"#;
    let locked = ask("LOCK", "/a", "", lock).await;
    let token = locked.field("lock-token").unwrap_or_else(|| panic!("{locked:?}"));
    assert_eq!(ask("MOVE", "/a", &to("/moved"), "").await.status(), 423);
    let fields = format!("{}If: <{}> ({token})\r\n", to("/moved"), url("/a"));
    assert_eq!(ask("MOVE", "/a", &fields, "").await.status(), 201);
    assert_eq!(ask("GET", "/a", "", "").await.status(), 404);
    assert_eq!(ask("GET", "/moved", "", "").await.text(), "text");

    let outside = "Destination: https://site:8443/other\r\n";
    assert_eq!(ask("MOVE", "/moved", outside, "").await.status(), 400);
    assert_eq!(ask("GET", "/moved", "", "").await.status(), 200);
}
