//! Responses that the key or the request's cookies keep from being stored, and how that is reported.

use super::*;

#[tokio::test]
async fn a_redirect_is_not_shared_with_requests_that_have_ignored_parameters() {
    let site = Site::new(json!({"key": {"ignore_parameters": ["utm_*"]}}));
    site.serves(301, &[FRESH, ("Location", "/a")]);
    assert!(site.get("/a?utm_source=x", &[]).await.header("cache-status").ends_with("=redirect"));
    assert_eq!(site.stats().entry_count, 0);

    site.serves(301, &[FRESH, ("Location", "/b?utm_source=default")]);
    assert_eq!([site.result("/b", &[]).await, site.result("/b", &[]).await], ["miss", "hit"]);
    site.serves(200, &[FRESH]);
    assert_eq!(site.get("/b?utm_source=default", &[]).await.status, 200);
}

#[tokio::test]
async fn a_redirect_to_a_host_is_not_stored_if_the_key_ignores_the_host() {
    for (location, expected) in
        [("https://www.test/", "miss"), ("//www.test/", "miss"), ("/b", "hit")]
    {
        let site = Site::new(json!({"key": {"ignore_host": true}}));
        site.serves(301, &[FRESH, ("Location", location)]);
        site.get("/", &[]).await;
        assert_eq!(site.result("/", &[]).await, expected, "{location}");
    }
}

#[tokio::test]
async fn x_accel_expires_sets_the_lifetime_but_does_not_override_private() {
    for (value, control, expected) in [
        ("0", "max-age=600", "miss"),
        ("off", "max-age=600", "miss"),
        ("@1600000000", "max-age=600", "miss"),
        ("5", "max-age=600", "expired"),
        ("20", "max-age=0", "hit"),
        ("@1700000020", "max-age=0", "hit"),
        ("@99999999999999999999", "max-age=0", "hit"),
        ("20", "private", "miss"),
    ] {
        let site = Site::new(json!({}));
        site.serves(200, &[("X-Accel-Expires", value), ("Cache-Control", control)]);
        site.get("/", &[]).await;
        site.advance_s(10);
        assert_eq!(site.result("/", &[]).await, expected, "{value}");
    }
}

#[tokio::test]
async fn only_listed_cookies_are_ignored() {
    let ttl = json!([{"statuses": ["200"], "ttl_s": 60}]);
    for (cookie, expected) in [
        ("_ga=1; _ga_X=2; lang=de;", "stored"),
        ("_ga=1; session=2", "detail=cookies"),
        ("_ga=1, session=2", "detail=cookies"),
        ("language=de", "detail=cookies"),
    ] {
        let site = Site::new(json!({"default_ttl": ttl, "ignore_cookie_names": ["_ga*", "lang"]}));
        site.serves(200, &[]);
        let got = site.get("/", &[("Cookie", cookie)]).await;
        assert!(got.header("cache-status").ends_with(expected), "{cookie}");
    }
}

#[tokio::test]
async fn cache_status_says_why_a_response_is_not_stored() {
    for (status, fields, detail) in [
        (200, &[("Cache-Control", "no-store")][..], "no-store"),
        (200, &[FRESH, ("Set-Cookie", "a=b")], "set-cookie"),
        (200, &[FRESH, ("Vary", "*")], "vary"),
        (200, &[], "no-lifetime"),
        (400, &[FRESH], "status"),
        (200, &[FRESH], "min-uses"),
    ] {
        let site = Site::new(json!({"min_uses": 2}));
        site.serves(status, fields);
        let expected = format!("Ballast; fwd=uri-miss; fwd-status={status}; detail={detail}");
        assert_eq!(site.get("/", &[]).await.header("cache-status"), expected);
    }
}
