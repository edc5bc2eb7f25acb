//! Purging by URL, prefix and tag, and invalidation by unsafe requests.

use super::*;

#[tokio::test]
async fn a_purge_removes_exactly_what_it_matches() {
    let targets = ["/", "/a", "/a?x=1", "/img/%E5%9B%BE", "/img/2"];
    for (request, purged) in [
        (json!({"urls": ["http://SHOP.example.test:80"]}), vec!["/"]),
        (json!({"urls": ["/a", "https://other.test/img/2"]}), vec!["/a"]),
        (json!({"urls": ["/a?utm=1&x=1", "/img/图"]}), vec!["/a?x=1", "/img/%E5%9B%BE"]),
        (json!({"prefixes": ["https://shop.example.test/img/"]}), targets[3..].to_vec()),
        (json!({"tags": ["T1", "s4", "t"]}), vec!["/a", "/img/2"]),
        (json!({"all": true}), targets.to_vec()),
    ] {
        let site = Site::new(json!({"key": {"ignore_parameters": ["utm"]}}));
        for (i, target) in targets.iter().enumerate() {
            let (tag, key) = (format!("all,t{i}"), format!("any s{i}"));
            site.serves(200, &[FRESH, ("Cache-Tag", &tag), ("Surrogate-Key", &key)]);
            site.get(target, &[]).await;
        }
        assert_eq!(site.purge(request.clone()), purged.len() as u64, "{request}");
        for target in targets {
            assert_eq!(site.result(target, &[]).await == "miss", purged.contains(&target));
        }
    }
}

#[tokio::test]
async fn a_fetch_that_began_before_a_matching_purge_or_write_is_not_stored() {
    for (tag, is_written, expected_count) in [("a", false, 0), ("b", false, 1), ("b", true, 0)] {
        let site = Site::new(json!({}));
        let gate = site.serves_gated(200, &[FRESH, ("Cache-Tag", "a")]);
        let mut fetch = Box::pin(site.get("/", &[]));
        assert!(poll!(&mut fetch).is_pending());
        site.purge(json!({"tags": [tag]}));
        if is_written {
            site.serves(204, &[]);
            site.send(with_method("PUT", "/")).await;
        }
        gate.add_permits(1);
        assert_eq!(fetch.await.body, "new");
        assert_eq!(site.stats().entry_count, expected_count);
    }
}

#[tokio::test]
async fn a_successful_unsafe_request_invalidates_its_url_and_location_in_every_pool() {
    let site = Site::new(json!({}));
    for target in ["/a", "/b", "/c"] {
        site.get(target, &[]).await;
    }
    site.host.destination.replace(Destination::Pool("writers".into()));
    site.send(with_method("OPTIONS", "/a")).await;
    site.serves(403, &[]);
    site.send(with_method("DELETE", "/a")).await;
    assert_eq!(site.stats().entry_count, 3);
    site.serves(201, &[("Location", "/b"), ("Content-Location", "https://other.test/c")]);
    let got = site.send(with_method("POST", "/a")).await;
    assert_eq!(got.header("cache-status"), "Ballast; fwd=method");
    assert_eq!((site.stats().entry_count, site.purge(json!({"urls": ["/c"]}))), (1, 1));
}

#[tokio::test]
async fn a_recreated_virtual_server_starts_empty() {
    let site = Site::new(json!({}));
    site.get("/", &[]).await;
    site.services.cache.set_virtual_servers([("blog", "uid-2"), ("shop", "uid-1")].into_iter());
    assert_eq!(
        site.services.cache.purge("blog", &serde_json::from_str("{\"all\":true}").unwrap(), 0),
        0
    );
    assert_eq!(site.result("/", &[]).await, "hit");
    site.services.cache.set_virtual_servers([("shop", "uid-3")].into_iter());
    assert_eq!(site.result("/", &[]).await, "miss");
}

#[tokio::test]
async fn only_listed_sources_may_send_purge_requests() {
    for (source, statuses) in [("192.0.2.0/24", [200, 404]), ("127.0.0.1", [403, 403])] {
        let purge = json!({"sources": [source], "strip_prefix": "/purge/", "all_hosts": true});
        let site = Site::with(json!({"cache": {}, "cache_purge": purge}), 1 << 20);
        site.send(RequestHead::new(Method::GET, "other.test", "/a")).await;
        for status in statuses {
            assert_eq!(site.send(with_method("PURGE", "/purge/a")).await.status, status);
        }
        assert_eq!(site.stats().entry_count, u64::from(statuses[0] == 403));
    }
}

#[tokio::test]
async fn a_purge_request_can_name_a_prefix() {
    let purge = json!({"sources": ["192.0.2.1"]});
    for (target, method, status, left_count) in [
        ("/img/*", "default", 200, 2),
        ("/.*", "regex", 200, 1),
        ("/.*", "default", 404, 4),
        ("/(a|b).*", "regex", 400, 4),
    ] {
        let site = Site::with(json!({"cache": {}, "cache_purge": purge}), 1 << 20);
        site.send(RequestHead::new(Method::GET, "other.test", "/img/1")).await;
        for target in ["/a", "/img/1", "/img/2"] {
            site.get(target, &[]).await;
        }
        let mut request = with_method("PURGE", target);
        request.headers.append("X-Purge-Method", method);
        assert_eq!(site.send(request).await.status, status, "{target}");
        assert_eq!(site.stats().entry_count, left_count, "{target}");
    }
}

#[tokio::test]
async fn a_purge_request_for_all_nodes_succeeds_only_if_they_confirm() {
    let purge = json!({"sources": ["192.0.2.1"], "all_nodes": true});
    let site = Site::with(json!({"cache": {}, "cache_purge": purge}), 1 << 20);
    for (result, expected) in
        [(Ok(2), (200, "Purged: 3\n")), (Err("down".to_owned()), (503, "purge incomplete: down\n"))]
    {
        site.get("/a?b", &[]).await;
        let peers = async {
            let purge = site.services.purges.next().await.unwrap();
            assert_eq!(purge.caches, ["shop"]);
            assert_eq!(purge.request.urls, ["http://shop.example.test/a?b"]);
            purge.result.send(result).unwrap();
        };
        let (got, ()) = tokio::join!(site.send(with_method("PURGE", "/a?b")), peers);
        assert_eq!((got.status, got.body.as_str()), expected);
        assert_eq!(site.stats().entry_count, 0);
    }
}

#[tokio::test]
async fn a_quota_evicts_only_the_teams_own_responses() {
    local(async {
        const QUOTA_BYTES: usize = 8 << 10;
        let site = Site::new(json!({}));
        let cache = &site.services.cache;
        cache.set_virtual_servers([("blog", "uid-2"), ("shop", "uid-1")].into_iter());
        let mut blog = TestHost::default();
        blog.virtual_server = "blog".into();
        blog.respond(|_, _| async { Ok(fresh("blog")) });
        read(blog.run(&site.filters, get("/", &[])).await.0.body).await.unwrap();
        cache.set_quotas(vec![(QUOTA_BYTES, vec!["shop".to_owned()])]);
        for number in 0..200 {
            site.get(&format!("/{number}"), &[]).await;
        }
        let stats = site.stats();
        assert!(stats.used_bytes <= QUOTA_BYTES as u64 && stats.eviction_count > 100, "{stats:?}");
        assert_eq!(site.result("/199", &[]).await, "hit");
        assert_eq!(cache.stats("blog").entry_count, 1);
    })
    .await;
}

#[tokio::test]
async fn a_purge_request_matches_every_spelling_of_its_url() {
    let cache = json!({"key": {"ignore_parameters": ["utm"], "sort_parameters": true}});
    let site =
        Site::with(json!({"cache": cache, "cache_purge": {"sources": ["192.0.2.1"]}}), 1 << 20);
    for target in ["/caf%c3%a9?a&b", "/%63af%C3%A9?b&utm=1&a"] {
        site.get("/caf%C3%A9?a&b", &[]).await;
        assert_eq!(site.send(with_method("PURGE", target)).await.body, "Purged: 1\n");
    }
}

#[tokio::test]
async fn a_soft_purge_keeps_the_response_for_stale_use() {
    local(async {
        for (setting, status, bodies) in [
            ("min_uses", 200, ["2", "2"]),
            ("stale_while_revalidate_s", 200, ["1", "2"]),
            ("stale_if_error_s", 500, ["1", "1"]),
        ] {
            let site = Site::new(json!({setting: 1}));
            site.get("/", &[]).await;
            assert_eq!(site.purge(json!({"all": true, "soft": true})), 1);
            site.serves(status, &[FRESH]);
            for body in bodies {
                assert_eq!(site.get("/", &[]).await.body, body, "{setting}");
                settle().await;
            }
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn without_a_lease_older_responses_are_served_only_if_members_fail() {
    local(async {
        let site = Site::new(json!({}));
        site.get("/", &[]).await;
        site.services.cache.lease().abandon(0);
        site.advance_s(6);
        assert_eq!([site.get("/", &[]).await.body, site.get("/", &[]).await.body], ["2", "2"]);
        site.advance_s(6);
        for status in [503, 429] {
            site.serves(status, &[]);
            assert_eq!(site.get("/", &[]).await.body, "2");
        }
        site.serves(200, &[FRESH]);
        let stored = site.get("/", &[]).await.body;
        site.advance_s(6);
        let _hanging = site.serves_gated(200, &[FRESH]);
        assert_eq!(site.get("/", &[]).await.body, stored);
    })
    .await;
}

#[tokio::test]
async fn an_unpublished_page_does_not_return_during_an_outage() {
    let site = Site::new(json!({"stale_if_error_s": 600, "ignore_cookie_names": ["_ga"]}));
    site.get("/", &[]).await;
    site.purge(json!({"all": true, "soft": true}));
    for (status, expected) in [(503, 200), (403, 403), (503, 503)] {
        site.serves(status, &[]);
        assert_eq!(site.get("/", &[("Cookie", "_ga=1")]).await.status, expected);
    }
}

#[tokio::test]
async fn a_purge_request_selects_by_its_tags_or_is_refused() {
    for (name, status, left_count) in
        [("Surrogate-Key", 200, 1), ("Cache-Tag", 200, 1), ("xkey", 400, 2)]
    {
        let site =
            Site::with(json!({"cache": {}, "cache_purge": {"sources": ["192.0.2.1"]}}), 1 << 20);
        site.get("/", &[]).await;
        site.serves(200, &[FRESH, ("Cache-Tag", "b")]);
        site.get("/tagged", &[]).await;
        let mut request = with_method("PURGE", "/");
        request.headers.append(name, "a, b");
        assert_eq!(
            (site.send(request).await.status, site.stats().entry_count),
            (status, left_count),
            "{name}"
        );
        assert_eq!(site.result("/", &[]).await, "hit");
    }
}

#[tokio::test]
async fn a_soft_purged_response_is_not_fresh_for_the_next_cache() {
    let shield = Site::new(
        json!({"stale_if_error_s": 600, "overrides": {"ttl": [{"statuses": ["200"], "ttl_s": 10}]}}),
    );
    shield.get("/", &[]).await;
    shield.purge(json!({"all": true, "soft": true}));
    shield.serves(503, &[]);
    let stale = shield.get("/", &[]).await;
    assert_eq!(stale.header("age"), "60");
    let edge = Site::new(json!({"overrides": {"ttl": [{"statuses": ["200"], "ttl_s": 600}]}}));
    edge.serves(200, &[("Cache-Status", stale.header("cache-status"))]);
    edge.get("/", &[]).await;
    assert_eq!(edge.result("/", &[]).await, "expired");
}
