//! What is stored, and when it is served (RFC 9111).

use super::*;

const MODIFIED: &str = "Tue, 14 Nov 2023 00:00:00 GMT";

#[tokio::test]
async fn a_response_is_served_with_its_age_until_it_expires() {
    let site = Site::new(json!({"status_header": "X-Cache"}));
    site.serves(200, &[FRESH, ("Age", "10")]);
    let miss = site.get("/a", &[]).await;
    assert_eq!(miss.header("cache-status"), "Ballast; fwd=uri-miss; fwd-status=200; stored");
    site.advance_s(49);
    let hit = site.get("/a", &[]).await;
    assert_eq!((hit.body.as_str(), hit.header("age"), hit.header("x-cache")), ("1", "59", "HIT"));
    assert_eq!(hit.header("cache-status"), "Ballast; hit; ttl=1");
    assert_eq!(hit.header("date"), "Tue, 14 Nov 2023 22:13:20 GMT");
    let (head, log) = site.host.run(&site.filters, with_method("HEAD", "/a")).await;
    assert_eq!((log.cache, head.body.length()), ("hit", Some(1)));
    site.advance_s(1);
    let expired = site.get("/a", &[]).await;
    assert_eq!((expired.result, expired.body.as_str()), ("expired", "2"));
    assert_eq!(site.services.cache.results("shop"), [2, 0, 0, 1, 1, 0]);
}

#[tokio::test]
async fn only_shareable_responses_are_stored() {
    let control = |value| ("Cache-Control", value);
    let (token, cookie) = (("Authorization", "Bearer a"), ("Cookie", "session=1"));
    let cases: &[(u16, Fields<'_>, Fields<'_>, bool)] = &[
        (200, &[], &[], true),
        (302, &[], &[], true),
        (404, &[], &[], false),
        (404, &[FRESH], &[], true),
        (400, &[FRESH], &[], false),
        (200, &[control("max-age=60, Private")], &[], false),
        (200, &[control("max-age=60; private")], &[], false),
        (200, &[FRESH, control("private=\"x\"")], &[], false),
        (200, &[control("public, no-store")], &[], false),
        (200, &[control("max-age=soon")], &[], false),
        (200, &[control("max-age=60, s-maxage=0")], &[], false),
        (200, &[control("x=\"a, max-age=0\", max-age=\"99999999999999999999\"")], &[], true),
        (200, &[("Pragma", "no-cache")], &[], false),
        (200, &[("Expires", "0")], &[], false),
        (404, &[("Expires", "Wed, 15 Nov 2023 00:00:00 GMT")], &[], true),
        (200, &[control("public, max-age=60"), ("Set-Cookie", "a=1")], &[], false),
        (200, &[FRESH, ("Vary", "Accept, *")], &[], false),
        (200, &[FRESH, ("Content-Type", "text/event-stream")], &[], false),
        (200, &[FRESH, ("Content-Encoding", "dcb")], &[("Accept-Encoding", "dcb")], false),
        (200, &[FRESH], &[control("no-store")], false),
        (200, &[FRESH], &[token], false),
        (200, &[control("public, max-age=60")], &[token], true),
        (200, &[control("s-maxage=60")], &[token], true),
        (200, &[], &[cookie], false),
        (200, &[control("no-cache"), ("ETag", "\"1\"")], &[cookie], false),
        (200, &[FRESH], &[cookie], true),
    ];
    for (status, response, request, is_stored) in cases {
        let site = Site::new(json!({"default_ttl": [{"statuses": ["200", "302"], "ttl_s": 9}]}));
        site.serves(*status, response);
        site.get("/", request).await;
        assert_eq!(site.stats().entry_count == 1, *is_stored, "{status} {response:?} {request:?}");
        assert_eq!(site.result("/", request).await == "hit", *is_stored);
    }
}

/// Runs a request whose head the rules have changed, and returns the result.
async fn edited(
    site: &Site,
    client: RequestHead,
    member: RequestHead,
    is_admitted: bool,
) -> &'static str {
    let cx = site.host.context(client);
    if is_admitted {
        cx.dependencies.borrow_mut().set_private();
    }
    let mut chain = FilterSet::chain([&site.filters].into_iter(), &cx.destination).unwrap();
    if matches!(chain.request(&cx, &mut member.into()).await, crate::Outcome::Continue) {
        chain.response(&cx, &mut fresh("page"), None).await;
    }
    chain.log(&cx).cache
}

#[tokio::test]
async fn requests_are_authenticated_even_if_the_member_sees_no_credentials() {
    let (plain, ann) = (|| get("/", &[]), || get("/", &[("Authorization", "Basic YW5u")]));
    let site = Site::new(json!({}));
    for (client, member, is_admitted) in
        [(ann(), plain(), false), (plain(), ann(), false), (plain(), plain(), true)]
    {
        edited(&site, client, member, is_admitted).await;
        assert_eq!(site.stats().entry_count, 0);
    }
    site.get("/", &[]).await;
    assert_eq!(site.send(ann()).await.result, "miss", "the anonymous page is not Ann's");

    let site = Site::new(json!({"key": {"headers": ["Authorization"]}}));
    let shared = || get("/", &[("Authorization", "Bearer shared")]);
    edited(&site, plain(), shared(), true).await;
    assert_eq!(site.stats().entry_count, 0, "this credential does not identify the user");
    assert_eq!(edited(&site, ann(), shared(), false).await, "miss");
    assert_eq!(edited(&site, ann(), shared(), false).await, "hit");
    let bob = get("/", &[("Authorization", "Basic Ym9i")]);
    assert_eq!(edited(&site, bob, shared(), false).await, "miss");
}

#[tokio::test]
async fn everything_that_selects_a_response_is_part_of_the_key() {
    let site = Site::new(json!({"key": {"cookies": ["lang"], "ignore_parameters": ["utm_*"]}}));
    site.get("/?a=1", &[]).await;
    let same: Fields<'_> = &[("Cookie", "other=1"), ("Forwarded", "for=192.0.2.9")];
    assert_eq!(site.result("/?utm_source=x&a=1", same).await, "hit");
    assert_eq!(site.result("/?a=1&utm_source=x;a=2", &[]).await, "miss");
    for field in [
        ("Cookie", "x=1; lang=de"),
        ("X-Forwarded-Host", "other.test"),
        ("X_Original_URL", "/admin"),
        ("Forwarded", "for=192.0.2.9;host=other.test"),
    ] {
        assert_eq!(site.result("/?a=1", &[field]).await, "miss", "{field:?}");
    }
    for authority in ["other.test", "shop.example.test:1337"] {
        let head = || RequestHead::new(Method::GET, authority, "/?a=1");
        assert_eq!(site.send(head()).await.result, "miss");
        assert_eq!(edited(&site, get("/?a=1", &[]), head(), false).await, "miss");
    }
    assert_eq!(edited(&site, get("/?a=1", &[]), get("/v2/?a=1", &[]), false).await, "miss");
    let with_body = Request { head: get("/?a=1", &[]), body: "query".into() };
    assert_eq!(site.send(with_body).await.result, "bypass");
    site.host.destination.replace(Destination::Pool("canary".into()));
    assert_eq!(site.result("/?a=1", &[]).await, "miss");

    let site = Site::new(json!({"key": {"ignore_host": true}}));
    site.get("/", &[]).await;
    assert_eq!(site.send(RequestHead::new(Method::GET, "other.test", "/")).await.result, "hit");
}

#[tokio::test]
async fn variants_are_selected_by_vary_and_bounded() {
    let site = Site::new(json!({}));
    site.serves(200, &[FRESH, ("Vary", "Accept-Language"), ("Content-Encoding", "gzip")]);
    let request = |codings, language| [("Accept-Encoding", codings), ("Accept-Language", language)];
    site.get("/", &request("gzip, br", "en")).await;
    assert_eq!(site.result("/", &request("BR;q=0.9,sdch, gzip", "en")).await, "hit");
    assert_eq!(site.result("/", &request("gzip;q=0, br", "en")).await, "miss");
    let other = site.get("/", &request("gzip, br", "e")).await;
    assert!(other.header("cache-status").contains("fwd=vary-miss"));
    assert_eq!(site.get("/", &request("gzip, br", "en")).await.body, "1");
    for i in 0..100 {
        site.get("/", &[("Accept-Encoding", "gzip"), ("Accept-Language", &i.to_string())]).await;
    }
    assert_eq!(site.stats().entry_count, 32);
}

#[tokio::test]
async fn preconditions_and_ranges_are_evaluated_on_the_stored_response() {
    let site = Site::new(json!({}));
    site.host.respond(|_, _| async {
        Ok(fresh("0123456789")
            .with_header("ETag", "\"a,b\"")
            .with_header("Last-Modified", MODIFIED))
    });
    site.get("/", &[]).await;
    let (all, first) = ("0123456789", ("Range", "bytes=0-0"));
    let cases: &[(Fields<'_>, u16, &str, &str)] = &[
        (&[("If-None-Match", "\"x\", W/\"a,b\"")], 304, "", ""),
        (&[("If-None-Match", "\"x\""), ("If-Modified-Since", MODIFIED)], 200, all, ""),
        (&[("If-Modified-Since", MODIFIED), first], 304, "", ""),
        (&[("If-Modified-Since", "Mon, 13 Nov 2023 00:00:00 GMT")], 200, all, ""),
        (&[("Range", "bytes=2-4")], 206, "234", "bytes 2-4/10"),
        (&[("Range", "bytes=8-99999999999999999999")], 206, "89", "bytes 8-9/10"),
        (&[("Range", "bytes=-3")], 206, "789", "bytes 7-9/10"),
        (&[("Range", "bytes=10-")], 416, "", "bytes */10"),
        (&[("Range", "bytes=-0")], 416, "", "bytes */10"),
        (&[("Range", "bytes=4-2")], 200, all, ""),
        (&[("Range", "bytes=0-1,4-5")], 200, all, ""),
        (&[first, ("If-Range", "\"a,b\"")], 206, "0", "bytes 0-0/10"),
        (&[first, ("If-Range", MODIFIED)], 206, "0", "bytes 0-0/10"),
        (&[first, ("If-Range", "W/\"a,b\"")], 200, all, ""),
    ];
    for (request, status, body, range) in cases {
        let got = site.get("/", request).await;
        let actual = (got.status, got.body.as_str(), got.header("content-range"));
        assert_eq!(actual, (*status, *body, *range), "{request:?}");
    }
    assert_eq!(site.sent_count(), 1);
    assert_eq!(site.result("/", &[("If-Match", "\"x\"")]).await, "bypass");
}

#[tokio::test]
async fn a_304_refreshes_the_stored_response_unless_it_makes_it_private() {
    let site = Site::new(json!({}));
    site.serves(200, &[FRESH, ("ETag", "\"1\""), ("X-Version", "old")]);
    site.get("/", &[]).await;
    site.advance_s(60);
    site.serves(304, &[("Cache-Control", "max-age=5"), ("X-Version", "new")]);
    let got = site.get("/", &[("If-None-Match", "\"0\"")]).await;
    assert_eq!(site.last_sent("if-none-match").unwrap(), "\"1\"");
    assert_eq!((got.status, got.body.as_str(), got.header("x-version")), (200, "1", "new"));
    assert_eq!(got.header("cache-status"), "Ballast; fwd=stale; fwd-status=304; ttl=5");
    assert_eq!(site.result("/", &[]).await, "hit");
    site.advance_s(5);
    site.serves(304, &[("Set-Cookie", "id=1")]);
    let got = site.get("/", &[]).await;
    assert_eq!((got.body.as_str(), got.header("set-cookie")), ("1", "id=1"));
    assert_eq!((site.stats().entry_count, site.stats().used_bytes), (0, 0));
}

#[tokio::test]
async fn request_directives_apply_unless_they_are_ignored() {
    for (age_s, directive, expected) in [
        (30, "no-cache", "expired"),
        (30, "max-age=10", "expired"),
        (30, "min-fresh=40", "expired"),
        (30, "only-if-cached", "hit"),
        (70, "max-stale=20", "stale"),
        (70, "only-if-cached", "miss"),
    ] {
        for is_ignored in [false, true] {
            let site = Site::new(json!({"ignore_request_directives": is_ignored}));
            site.get("/", &[]).await;
            site.advance_s(age_s);
            let got = site.get("/", &[("Cache-Control", directive)]).await;
            let by_age = if age_s < 60 { "hit" } else { "expired" };
            assert_eq!(got.result, if is_ignored { by_age } else { expected }, "{directive}");
            assert_eq!(got.status == 504, got.result == "miss");
        }
    }
}

#[tokio::test]
async fn a_stale_response_replaces_an_error_only_where_that_is_allowed() {
    for (control, age_s, is_served) in [
        ("max-age=60", 89, true),
        ("max-age=60", 90, false),
        ("max-age=60, stale-if-error=100", 159, true),
        ("max-age=60, must-revalidate", 61, false),
        ("s-maxage=60", 61, false),
    ] {
        let site = Site::new(json!({"stale_if_error_s": 30}));
        site.serves(200, &[("Cache-Control", control)]);
        site.get("/", &[]).await;
        site.advance_s(age_s);
        site.serves(500, &[]);
        assert_eq!(site.get("/", &[]).await.status, if is_served { 200 } else { 500 }, "{control}");
        let error = FetchError { reason: FailureReason::NoMember, status: 503 };
        site.host.respond(move |_, _| async move { Err(error) });
        assert_eq!(site.result("/", &[]).await, if is_served { "stale" } else { "expired" });
    }
}

#[tokio::test]
async fn min_uses_delays_storing_and_explain_changes_nothing() {
    let site = Site::new(json!({"min_uses": 2}));
    site.host.is_dry_run.set(true);
    site.get("/", &[]).await;
    assert_eq!(site.services.cache.results("shop"), [0; 6]);
    site.host.is_dry_run.set(false);
    for expected in ["miss", "miss", "hit"] {
        assert_eq!(site.result("/", &[]).await, expected);
    }
}
