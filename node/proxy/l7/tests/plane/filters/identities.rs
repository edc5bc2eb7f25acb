//! The cache together with authentication, rules, scripts and splits: nobody gets a response that was meant for another.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::cache::is_hit;
use super::lua::put_script;
use super::*;
use crate::policy::declare_pool;

const FRESH: &str = "Cache-Control: max-age=600\r\n";

/// A member that responds with the value of the request header `name`.
async fn printing(name: &'static str) -> Origin {
    Origin::answering(move |request| response(200, FRESH, request.field(name).unwrap_or("nobody")))
        .await
}

/// Sends the requests of ann and bob twice. Returns whether the second ones were hits.
async fn each_gets_their_own(site: &Site, headers: impl Fn(&str) -> String) -> bool {
    let mut hits = BTreeSet::new();
    for is_repeated in [false, true] {
        for user in ["ann", "bob"] {
            let page = site.connect().await.ask(&get("/me", &headers(user))).await;
            assert_eq!(page.text(), user, "{}", page.head);
            hits.extend(is_repeated.then(|| is_hit(&page)));
        }
    }
    assert_eq!(hits.len(), 1);
    hits.contains(&true)
}

#[tokio::test]
async fn a_shared_password_does_not_make_api_keys_share_responses() {
    let origin = printing("x-user").await;
    let mut site = Site::start(&[origin.address]).await;
    auth::put_staff(&mut site);
    let secret = |user: &str| format!("{user}-0123456789abcdef");
    let keys = ["ann", "bob"]
        .map(|user| json!({"name": user, "secret_sha256": auth::sha256(&secret(user))}));
    put(&mut site, Kind::CredentialSet, "keys", &json!({"api_keys": keys}));
    let filters = json!({
        "basic_auth": {"credential_set": "staff"},
        "api_key": {"credential_set": "keys", "header": "X-API-Key", "user_header": "X-User"},
        "cache": {"key": {"headers": ["authorization"]}},
    });
    configure(&mut site, filters, &json!([])).await;
    let password = STANDARD.encode(auth::ANN);
    let headers =
        |user: &str| format!("Authorization: Basic {password}\r\nX-API-Key: {}\r\n", secret(user));
    assert!(each_gets_their_own(&site, headers).await);
}

#[tokio::test]
async fn users_of_an_authentication_service_get_their_own_responses_with_every_key() {
    let service = Origin::answering(|request| {
        let user = request.field("cookie").unwrap().trim_start_matches("session=");
        response(200, &format!("X-User: {user}\r\n"), "")
    })
    .await;
    for (key, is_stored) in [
        (json!({}), false),
        (json!({"per_user": true}), true),
        (json!({"headers": ["authorization"]}), true),
        (json!({"headers": ["X-User"]}), true),
    ] {
        let origin = printing("x-user").await;
        let mut site = Site::start(&[origin.address]).await;
        declare_pool(&mut site, "sso", &service);
        let filters = json!({"forward_auth": {"pool": "sso", "copy_headers": ["X-User"]}, "cache": {"key": key}});
        configure(&mut site, filters, &json!([])).await;
        let headers =
            |user: &str| format!("Authorization: Bearer null\r\nCookie: session={user}\r\n");
        assert_eq!(each_gets_their_own(&site, headers).await, is_stored, "{key}");
    }
}

#[tokio::test]
async fn headers_that_rules_set_are_part_of_the_key() {
    let origin = printing("x-user").await;
    let mut site = Site::start(&[origin.address]).await;
    let set = json!({"X-User": "${cookie.uid}", "X-Trace": "${request_id}"});
    let rules = json!([{"name": "user", "request_headers": {"remove": ["Cookie"], "set": set}}]);
    configure(&mut site, json!({"cache": {}}), &rules).await;
    assert!(each_gets_their_own(&site, |user| format!("Cookie: uid={user}\r\n")).await);

    let office = json!({"source": ["127.0.0.2/32"]});
    let rules = json!([{"name": "office", "when": office, "request_headers": {"set": {"X-User": "office"}}}]);
    configure(&mut site, json!({"cache": {}}), &rules).await;
    for (source, text) in [(2, "office"), (3, "nobody"), (2, "office")] {
        assert_eq!(site.connect_as(source).await.get("/").await.text(), text);
    }
}

#[tokio::test]
async fn a_script_that_checks_credentials_makes_the_request_private() {
    let service = Origin::answering(|_| ok("")).await;
    for check in ["fetch('sso', '/')", "request.set_private()"] {
        let origin = printing("x-token").await;
        let mut site = Site::start(&[origin.address]).await;
        declare_pool(&mut site, "sso", &service);
        put_script(
            &mut site,
            "check",
            &format!("function on_request() {check} end"),
            json!({"pools": ["sso"]}),
        );
        configure(&mut site, json!({"lua": {"scripts": ["check"]}, "cache": {}}), &json!([])).await;
        assert!(
            !each_gets_their_own(&site, |user| format!("X-Token: {user}\r\n")).await,
            "{check}"
        );
    }
}

#[tokio::test]
async fn a_personal_response_leaves_the_shared_copy_for_outages() {
    const EXPIRED: &str = "Cache-Control: max-age=1\r\nAge: 2\r\n";
    for (personal, status) in [("Cache-Control: private\r\n", 200), ("", 401), ("", 403)] {
        let is_down = Arc::new(AtomicBool::new(false));
        let fails = Arc::clone(&is_down);
        let origin = Origin::answering(move |request| match request.field("cookie") {
            _ if fails.load(Ordering::SeqCst) => response(503, "", "down"),
            Some(_) => response(status, personal, "personal"),
            None => response(200, EXPIRED, "shared"),
        })
        .await;
        let site = site_with(&origin, json!({"cache": {"stale_if_error_s": 3_600}})).await;
        let mut client = site.connect().await;
        assert_eq!(client.get("/").await.text(), "shared");
        assert_eq!(client.ask(&get("/", "Cookie: user=ann\r\n")).await.text(), "personal");
        is_down.store(true, Ordering::SeqCst);
        assert_eq!(client.get("/").await.text(), "shared", "{status}");
    }
}

#[tokio::test]
async fn a_hit_keeps_the_visitor_in_its_pool_of_a_split() {
    let (stable, canary) = (lua::named("stable").await, lua::named("canary").await);
    let mut site = Site::start(&[stable.address]).await;
    declare_pool(&mut site, "canary", &canary);
    site.server.persistence = serde_json::from_value(json!({"type": "cookie"})).unwrap();
    let pools = json!([{"pool": "origin", "percent": 50}, {"pool": "canary", "percent": 50}]);
    let rules = json!([{"name": "release", "action": {"split": {"pools": pools}}}]);
    configure(&mut site, json!({"cache": {}}), &rules).await;
    let (mut client, mut hit_count) = (site.connect().await, 0);
    for _ in 0..40 {
        let page = client.get("/").await;
        let cookie = page.field("set-cookie").unwrap().split(';').next().unwrap();
        assert_eq!(
            client.ask(&get("/asset", &format!("Cookie: {cookie}\r\n"))).await.text(),
            page.text()
        );
        hit_count += u32::from(is_hit(&page));
    }
    assert!(hit_count >= 38, "{hit_count}");
}
