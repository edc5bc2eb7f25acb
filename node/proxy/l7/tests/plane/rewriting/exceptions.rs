//! The `stop` action, and rules that make exceptions.

use super::*;

#[tokio::test]
async fn stop_ends_the_rules_and_edits_follow_the_type_of_the_file() {
    let (mut site, _origins) = site("[]").await;
    let root = site.local_path("www");
    std::fs::create_dir_all(format!("{root}/app")).unwrap();
    std::fs::write(format!("{root}/index.html"), "page").unwrap();
    std::fs::write(format!("{root}/app/a.txt"), "text").unwrap();
    let files = json!({"root": root, "try_paths": ["${path}", "/index.html"]});
    let rules = json!([
        {"name": "html", "response_headers": {"content_types": ["text/html"], "expires_s": 0}},
        {"name": "app", "when": {"path": {"prefix": "/app"}}, "filters": {"static_files": files}, "action": "stop"},
        {"name": "api", "when": {"path": {"prefix": "/api"}}, "action": "stop"},
        {"name": "rest", "action": {"respond": {"status": 403}}}]);
    attach(&mut site, &rules.to_string()).await;
    for mut client in Speaker::each(&site).await {
        let page = client.get("/app/v1.2").await;
        assert_eq!((page.text().as_str(), page.field("cache-control")), ("page", Some("no-cache")));
        let file = client.get("/app/a.txt").await;
        assert_eq!((file.text().as_str(), file.field("cache-control")), ("text", None));
        assert!(client.get("/api").await.text().starts_with("origin "));
        assert_eq!(client.get("/other").await.status(), 403);
    }
    let report = explain(&site, "/app/a.txt", &[]).await;
    assert_eq!(report.responding_filter.as_deref(), Some("static_files"));
    assert_eq!(report.steps.last().unwrap().does, ["skips the remaining rules"]);
}

#[tokio::test]
async fn a_rewritten_host_can_have_a_port() {
    let (site, _origins) =
        site(r#"[{"name": "a", "rewrite": {"host": "${header.X-To}:8088"}}]"#).await;
    for mut client in Speaker::each(&site).await {
        for (fields, expected) in [
            ("X-To: app\r\n", "app:8088"),
            ("X-To: app:1\r\n", "acme.example.com:8080"),
            ("", "acme.example.com:8080"),
        ] {
            assert_eq!(values(&client.ask(&get("/", fields)).await.text(), "host"), [expected]);
        }
    }
    let report = explain(&site, "/a?b", &[("X-To", "app")]).await;
    assert_eq!(report.rewritten.as_deref(), Some("app:8088/a?b"));
}

#[tokio::test]
async fn path_parameters_do_not_widen_an_exception_from_authentication() {
    let (mut site, _origins) = site(
        r#"[{"name": "public", "when": {"path": {"regex": "^/reviews/"}}, "action": "stop"},
            {"name": "rest", "filters": {"forward_auth": {"pool": "blue"}}}]"#,
    )
    .await;
    for (path, status) in [("/reviews/a;jsessionid=1", 200), ("/reviews;x/a", 400)] {
        assert_eq!(site.connect().await.get(path).await.status(), status, "{path}");
    }
    assert_eq!(
        outcome(&explain(&site, "/reviews;x/a", &[]).await),
        (Some(400), Some("ambiguous_path"))
    );
    site.server.http.allow_ambiguous_paths = true;
    site.apply().await;
    assert_eq!(site.connect().await.get("/reviews;x/a").await.status(), 200);
}
