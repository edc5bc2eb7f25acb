//! Static files, alone and in front of a pool.

use std::fs;

use ballast_test_kit::application_servers::Server;

use super::*;

/// A site that serves `files` with these settings.
async fn serving(origin: &Origin, files: &[(&str, &[u8])], mut settings: Value) -> Site {
    let mut site = Site::start(&[origin.address]).await;
    fs::create_dir(site.local_path("www")).unwrap();
    for (name, content) in files {
        fs::write(site.local_path(&format!("www/{name}")), content).unwrap();
    }
    settings["root"] = site.local_path("www").into();
    configure(&mut site, json!({"static_files": settings, "compression": {}}), &json!([])).await;
    site
}

#[tokio::test]
async fn a_slow_client_gets_a_large_file_with_little_memory() {
    let (origin, content) = (Origin::echo().await, pattern(24 << 20));
    let site = serving(&origin, &[("large.bin", &content), ("a.txt", b"a")], json!({})).await;
    let mut slow = site.connect().await;
    slow.send(get("/large.bin", "")).await;
    let head = slow.head().await.unwrap();
    for mut client in Speaker::each(&site).await {
        let part = client.ask(&get("/large.bin", "Range: bytes=70000-999999\r\n")).await;
        assert!(part.status() == 206 && part.body == content[70_000..1_000_000]);
    }
    assert!(slow.body(&head).await == content);
    assert_eq!(slow.get("/a.txt").await.text(), "a");
    assert!(site.heap.most_bytes() < 4 << 20, "{}", site.heap.most_bytes());
}

#[tokio::test]
async fn a_single_page_application_needs_no_pool() {
    let (origin, page) = (Origin::echo().await, page(100_000));
    let settings = json!({"spa_fallback": "/index.html"});
    let mut site = serving(&origin, &[("index.html", page.as_bytes())], settings).await;
    site.server.pool.clear();
    site.apply().await;
    fs::write(site.local_path("secret.txt"), "secret").unwrap();
    std::os::unix::fs::symlink("../secret.txt", site.local_path("www/link.js")).unwrap();
    for mut client in Speaker::each(&site).await {
        let route = client.ask(&get("/orders/7", GZIP)).await;
        assert!(gunzip(&route.body) == page);
        let tag = route.field("etag").unwrap();
        let conditional = get("/", &format!("{GZIP}If-None-Match: {tag}\r\n"));
        assert_fields(&ask_for_head(&mut client, &conditional).await, 304, &[("etag", Some(tag))]);
        let head = ask_for_head(&mut client, &request("HEAD", "/", "")).await;
        assert_fields(&head, 200, &[("content-length", Some("100000"))]);
        for path in ["/missing.js", "/link.js", "/../secret.txt"] {
            assert_eq!(client.get(path).await.status(), 404, "{path}");
        }
        assert_eq!(client.ask(&request("DELETE", "/", "")).await.status(), 405);
    }
    let report = site.explain(ExplainRequest::new("site", "site", "/orders/7")).await.unwrap();
    assert_eq!(report.status, Some(200), "{report:?}");
}

#[tokio::test]
async fn other_requests_reach_the_pool_with_their_body() {
    let origin = Origin::answering(|request| ok(&request.text())).await;
    let site = serving(&origin, &[("a.txt", b"file")], json!({"fallback": "pool"})).await;
    for mut client in Speaker::each(&site).await {
        for (path, body) in [("/upload", page(500_000)), ("/a.txt", page(80))] {
            let head = request("POST", path, &format!("Content-Length: {}\r\n", body.len()));
            assert!(client.ask(&(head + &body)).await.text() == body, "{path}");
        }
        assert_eq!(client.get("/a.txt").await.text(), "file");
    }
}

#[tokio::test]
async fn a_member_can_hand_a_download_to_the_load_balancer() {
    let origin =
        Origin::answering(|_| response(200, "X-Accel-Redirect: /files/a.bin\r\n", "")).await;
    let (mut site, content) = (Site::start(&[origin.address]).await, pattern(1 << 20));
    fs::write(site.local_path("a.bin"), &content).unwrap();
    let locations = json!([{"prefix": "/files/", "root": site.local_path("")}]);
    configure(&mut site, json!({"static_files": {"internal_locations": locations}}), &json!([]))
        .await;
    for mut client in Speaker::each(&site).await {
        for _ in 0..2 {
            let download = client.get("/download").await;
            assert!(download.body == content && download.field("x-accel-redirect").is_none());
        }
    }
    assert!(origin.connections() <= 2, "one for each worker");
}

#[tokio::test]
async fn a_protected_php_site_gets_the_user_and_not_the_key() {
    let script = "<?php echo $_SERVER['REMOTE_USER'], ' ', $_SERVER['REQUEST_URI'], ' ',
                  $_SERVER['QUERY_STRING'], ' ', file_get_contents('php://input');";
    let mut site = Site::start(&[]).await;
    let (socket, root) = (site.local_path("fpm.sock"), site.local_path("www"));
    let _server =
        Server::php_fpm(&socket, &root, &[("index.php", script), ("a.css", "p {}")]).await;
    let fastcgi = json!({"root": root, "front_controller": "/index.php"});
    let pool = json!({"protocol": "fastcgi", "fastcgi": fastcgi, "members": [{"path": socket}]});
    site.pool = serde_json::from_value(pool).unwrap();
    auth::put_staff(&mut site);
    let filters = json!({
        "static_files": {"root": root, "index": ["index.php"], "fallback": "pool"},
        "api_key": {"credential_set": "staff", "query": "k"},
        "compression": {},
    });
    configure(&mut site, filters, &json!([])).await;
    let (key, body) = (auth::KEY, page(200_000));
    for mut client in Speaker::each(&site).await {
        assert_eq!(client.get("/a.css").await.status(), 401);
        assert_eq!(client.get(&format!("/a.css?k={key}")).await.text(), "p {}");
        for path in ["/", "/index.php", "/blog/post"] {
            let headers = format!("{GZIP}Content-Length: {}\r\n", body.len());
            let post = request("POST", &format!("{path}?a=1&k={key}"), &headers) + &body;
            let text = gunzip(&client.ask(&post).await.body);
            assert_eq!(text.strip_suffix(&body), Some(&*format!("ci {path}?a=1 a=1 ")));
        }
    }
}
