//! Responses with which Ballast turns a client away, together with authentication and header rules.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;
use crate::policy::declare_pool;

#[tokio::test]
async fn a_denied_client_cannot_test_credentials() {
    let (origin, service) =
        (Origin::echo().await, Origin::answering(|_| response(401, "", "")).await);
    let mut site = Site::start(&[origin.address]).await;
    auth::put_staff(&mut site);
    auth::put_provider(&mut site, "secret");
    declare_pool(&mut site, "sso", &service);
    let outside = json!({"not": {"source": ["127.0.0.2/32"]}});
    let denials = [
        json!({"name": "deny", "when": outside, "action": {"respond": {"status": 403}}}),
        json!({"name": "deny", "allow_sources": ["127.0.0.2/32"]}),
    ];
    let checks = [
        json!({"name": "check", "filters": {"basic_auth": {"credential_set": "staff"}}}),
        json!({"name": "check", "filters": {"api_key": {"credential_set": "staff"}}}),
        json!({"name": "check", "filters": {"forward_auth": {"pool": "sso"}}}),
        json!({"name": "check", "require_jwt": {"provider": "app"}}),
    ];
    let right = format!("Authorization: Basic {}\r\n", STANDARD.encode(auth::ANN));
    for (denial, check) in denials.iter().flat_map(|it| checks.iter().map(move |check| (it, check)))
    {
        configure(&mut site, json!({}), &json!([check, denial])).await;
        for headers in ["", "Authorization: Basic YTpi\r\n", &right] {
            let refused = site.connect_as(3).await.ask(&get("/", headers)).await;
            assert_fields(&refused, 403, &[("www-authenticate", None)]);
        }
        let mut described = ExplainRequest::new("site", "site", "/");
        described.source = [127, 0, 0, 3].into();
        assert_eq!(site.explain(described).await.unwrap().status, Some(403), "{check} {denial}");
        assert_eq!(site.connect_as(2).await.get("/").await.status(), 401, "{check} {denial}");
    }
}

#[tokio::test]
async fn content_that_a_rule_serves_stays_protected() {
    let mut site = Site::start(&[]).await;
    auth::put_staff(&mut site);
    let rules =
        json!([{"name": "page", "action": {"respond": {"status": 200, "body": "internal"}}}]);
    configure(&mut site, json!({"basic_auth": {"credential_set": "staff"}}), &rules).await;
    assert_eq!(site.connect().await.get("/").await.status(), 401);
}

#[tokio::test]
async fn the_protection_of_a_script_covers_the_paths_that_run_it() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    auth::put_staff(&mut site);
    let filters = json!({"basic_auth": {"credential_set": "staff"}});
    let rules =
        json!([{"name": "login", "when": {"path": {"exact": "/login.php"}}, "filters": filters}]);
    configure(&mut site, json!({}), &rules).await;
    for (path, status) in [("/login.php", 401), ("/login.php/x", 401), ("/login.phpx", 200)] {
        assert_eq!(site.connect().await.get(path).await.status(), status, "{path}");
    }
}

#[tokio::test]
async fn own_pages_keep_their_headers_unless_a_rule_lists_their_status() {
    const POLICY: &str = "default-src 'self'";
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    auth::put_staff(&mut site);
    std::fs::create_dir(site.local_path("www")).unwrap();
    let set = json!({"Content-Security-Policy": POLICY, "Cache-Control": "max-age=86400", "X-Team": "shop"});
    let listed =
        json!({"response_headers": {"statuses": [404], "set": {"Cache-Control": "max-age=5"}}});
    let files = json!({"static_files": {"root": site.local_path("www")}});
    let rules = json!([
        {"name": "headers", "response_headers": {"set": set}},
        rule("challenge", json!({"filters": {"challenge": {"when": "always"}}})),
        rule("login", json!({"filters": {"basic_auth": {"credential_set": "staff"}}})),
        rule("files", json!({"filters": files})),
        {"name": "listed", "when": {"path": {"prefix": "/files/listed"}}, "response_headers": listed["response_headers"]},
    ]);
    configure(&mut site, json!({}), &rules).await;
    for mut client in Speaker::each(&site).await {
        let (team, uncached) = (("x-team", Some("shop")), ("cache-control", Some("no-store")));
        let of_rule =
            [("cache-control", Some("max-age=86400")), ("content-security-policy", Some(POLICY))];
        assert_fields(&client.get("/").await, 200, &of_rule);
        let challenge = client.ask(&get("/challenge", "Accept: text/html\r\n")).await;
        assert_eq!((challenge.field(team.0), challenge.field(uncached.0)), (team.1, uncached.1));
        assert!(
            challenge.field("content-security-policy").unwrap().contains("script-src"),
            "{}",
            challenge.head
        );
        assert_fields(&client.get("/login").await, 401, &[team, uncached]);
        assert_fields(&client.get("/files/missing").await, 404, &[team, uncached]);
        assert_fields(
            &client.get("/files/listed").await,
            404,
            &[("cache-control", Some("max-age=5"))],
        );
    }
}
