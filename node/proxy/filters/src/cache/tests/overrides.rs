//! What operators and targeted headers change about storing, and the query rules.

use super::*;

const OF_PHP: Fields<'_> = &[
    ("Cache-Control", "private, no-store, no-cache, must-revalidate"),
    ("Expires", "0"),
    ("Set-Cookie", "id=1"),
];

fn overrides() -> Value {
    json!({"ttl": [{"statuses": ["200"], "ttl_s": 30}], "ignore_no_store": true, "ignore_private": true, "strip_set_cookie": true})
}

#[tokio::test]
async fn overrides_store_a_page_without_its_cookie_and_each_is_a_separate_choice() {
    let site = Site::new(json!({"overrides": overrides()}));
    site.serves(200, OF_PHP);
    assert_eq!(site.get("/", &[]).await.header("set-cookie"), "id=1");
    let hit = site.get("/", &[]).await;
    assert_eq!(
        (hit.header("cache-status"), hit.header("set-cookie")),
        ("Ballast; hit; ttl=30", "")
    );
    for name in overrides().as_object().unwrap().keys() {
        let mut others = overrides();
        others.as_object_mut().unwrap().remove(name);
        let site = Site::new(json!({"overrides": others}));
        site.serves(200, OF_PHP);
        site.get("/", &[]).await;
        assert_eq!(site.stats().entry_count, 0, "without {name}");
    }
}

#[tokio::test]
async fn requests_with_credentials_neither_store_nor_get_overridden_responses() {
    for field in [
        ("Authorization", "Bearer a"),
        ("Cookie", "_ga=1; id=2"),
        ("X-Api-Key", "a"),
        ("X-Forwarded-User", "a"),
        ("X-SSL-Client-S-DN", "a"),
    ] {
        for per_user in [false, true] {
            let site = Site::new(
                json!({"overrides": overrides(), "ignore_cookie_names": ["_ga"], "key": {"per_user": per_user}}),
            );
            site.serves(200, OF_PHP);
            let mut bodies = Vec::new();
            for fields in [
                &[field][..],
                &[],
                &[field],
                &[("Cookie", "_ga=3"), ("User-Agent", "b"), ("Sec-Fetch-User", "?1")],
            ] {
                bodies.push(site.get("/", fields).await.body);
            }
            assert_eq!(bodies, ["1", "2", "3", "2"], "{field:?}");
        }
    }
}

#[tokio::test]
async fn a_response_for_an_api_key_is_shared_only_if_it_is_public() {
    for (control, expected) in
        [("", "1123"), ("max-age=60", "1123"), ("public, max-age=60", "1111")]
    {
        let site = Site::new(json!({"default_ttl": [{"statuses": ["200"], "ttl_s": 60}]}));
        site.serves(200, &[("Cache-Control", control)]);
        let mut bodies = String::new();
        for field in [("X-Api-Key", "a"), ("x-api-key", "a"), ("X-Api-Key", "b"), ("Accept", "*/*")]
        {
            bodies += &site.get("/", &[("X-Cdn-Secret", "same for all"), field]).await.body;
        }
        assert_eq!(bodies, expected, "{control}");
    }
}

#[tokio::test]
async fn targeted_headers_take_precedence() {
    for name in ["CDN-Cache-Control", "Surrogate-Control"] {
        for (targeted, standard, credential, expected) in [
            ("private", "", "", "miss"),
            ("no-store", "max-age=60", "", "miss"),
            ("max-age=5", "max-age=60", "", "expired"),
            ("max-age=60", "no-store", "", "hit"),
            ("max-age=60", "private", "Cookie", "miss"),
            ("max-age=60", "private", "X-Api-Key", "miss"),
            ("content=\"ESI/1.0\"", "private", "", "miss"),
        ] {
            let site = Site::new(json!({"default_ttl": [{"statuses": ["200"], "ttl_s": 60}]}));
            site.serves(200, &[(name, targeted), ("Cache-Control", standard)]);
            site.get("/", &[(credential, "id=1")]).await;
            site.advance_s(10);
            assert_eq!(site.result("/", &[]).await, expected, "{name}: {targeted}");
        }
    }
}

#[tokio::test]
async fn a_cookie_that_is_in_the_key_or_ignored_is_not_personal() {
    let ttl = json!([{"statuses": ["200"], "ttl_s": 60}]);
    for (name, value, expected) in [
        ("key", json!({"cookies": ["lang"]}), ["miss", "hit", "miss", "miss"]),
        ("ignore_cookie_names", json!(["*"]), ["miss", "hit", "hit", "hit"]),
        ("ignore_cookies", json!(true), ["miss", "hit", "hit", "hit"]),
    ] {
        let site = Site::new(json!({"default_ttl": ttl, name: value}));
        site.serves(200, &[]);
        for (cookie, result) in
            ["lang=de", "lang=de", "lang=fr; id=1", "lang=fr"].into_iter().zip(expected)
        {
            assert_eq!(site.result("/", &[("Cookie", cookie)]).await, result, "{name}: {cookie}");
        }
    }
}

#[tokio::test]
async fn only_listed_parameters_count_and_reach_the_member() {
    let site = Site::new(json!({"key": {"parameters": ["id", "f[*"]}}));
    site.get("/?x=1&id=1&f%5Ba%5D=2", &[]).await;
    assert_eq!(site.host.sent.borrow()[0].1.target, b"/?id=1&f%5Ba%5D=2");
    for (target, expected) in [
        ("/?f%5Ba%5D=2&y&id=1", "hit"),
        ("/?id=1&id=2", "miss"),
        ("/?id=2&id=1", "miss"),
        ("/?x", "miss"),
        ("/", "hit"),
    ] {
        assert_eq!(site.result(target, &[]).await, expected, "{target}");
    }
    assert_eq!(site.purge(json!({"urls": ["/?id=1&z&f[a]=2"]})), 1);
    assert_eq!(site.purge(json!({"prefixes": ["/?x"]})), 3);

    let cx = site.host.context(get("/?id=3&x=2", &[]));
    let mut chain = FilterSet::chain([&site.filters].into_iter(), &cx.destination).unwrap();
    chain.request(&cx, &mut get("/index.php?id=3", &[]).into()).await;
    assert_eq!(chain.select_upstream(&cx).parameters, [("REQUEST_URI", b"/?id=3".to_vec())]);
}
