//! Request collapsing, and stale responses while another request refreshes them.

use super::*;

#[tokio::test]
async fn concurrent_misses_become_one_request() {
    let site = Site::new(json!({"collapse_timeout_ms": 60_000}));
    let gate = site.serves_gated(200, &[FRESH]);
    let mut all = Box::pin(join_all((0..20).map(|_| site.get("/", &[]))));
    assert!(poll!(&mut all).is_pending());
    gate.add_permits(20);
    let all = all.await;
    assert!(all.iter().all(|got| got.body == "new"));
    assert_eq!(all[19].header("cache-status"), "Ballast; fwd=miss; collapsed; ttl=60");
    assert_eq!(site.sent_count(), 1);
}

#[tokio::test]
async fn uncacheable_responses_are_neither_shared_nor_serialized() {
    for (status, field) in [(200, ("Cache-Control", "private")), (503, FRESH)] {
        let site = Site::new(json!({"collapse_timeout_ms": 60_000}));
        let gate = site.serves_gated(status, &[field]);
        let mut first = Box::pin(join_all((0..5).map(|_| site.get("/", &[]))));
        assert!(poll!(&mut first).is_pending());
        gate.add_permits(1);
        assert!(poll!(&mut first).is_pending());
        assert_eq!(site.sent_count(), 5, "the followers are released together");
        let mut later = Box::pin(join_all((0..5).map(|_| site.get("/", &[]))));
        assert!(poll!(&mut later).is_pending());
        assert_eq!(site.sent_count(), 10, "later requests do not wait");
        site.serves(200, &[FRESH]);
        site.get("/", &[]).await;
        assert_eq!(site.result("/", &[]).await, "hit", "the marker does not prevent storing");
    }
}

#[tokio::test]
async fn a_follower_takes_over_from_a_leader_that_leaves() {
    let site = Site::new(json!({"collapse_timeout_ms": 60_000}));
    let gate = site.serves_gated(200, &[FRESH]);
    let mut leader = Box::pin(site.get("/", &[]));
    let mut followers = Box::pin(join_all((0..5).map(|_| site.get("/", &[]))));
    assert!(poll!(&mut leader).is_pending() && poll!(&mut followers).is_pending());
    drop(leader);
    assert!(poll!(&mut followers).is_pending());
    gate.add_permits(5);
    followers.await;
    assert_eq!(site.sent_count(), 2);
}

#[tokio::test]
async fn the_wait_for_a_leader_is_bounded() {
    let site = Site::new(json!({"collapse_timeout_ms": 10}));
    let _gate = site.serves_gated(200, &[FRESH]);
    let mut leader = Box::pin(site.get("/", &[]));
    assert!(poll!(&mut leader).is_pending());
    site.serves(200, &[FRESH]);
    assert_eq!(site.get("/", &[]).await.body, "2");
}

#[tokio::test]
async fn a_first_client_that_does_not_read_delays_nobody() {
    local(async {
        let site = Site::new(json!({"collapse_timeout_ms": 60_000}));
        let member = site.streams(None);
        let (mut slow, _) = site.host.run(&site.filters, get("/", &[])).await;
        let mut follower = Box::pin(site.get("/", &[]));
        assert!(poll!(&mut follower).is_pending());
        member.send(Ok(BodyEvent::Data("ab".into()))).await.unwrap();
        assert_eq!(slow.body.next_event().await, Ok(BodyEvent::Data("ab".into())));
        member.send(Ok(BodyEvent::Data("cd".into()))).await.unwrap();
        drop(member);
        assert_eq!(follower.await.body, "abcd");
        assert_eq!(read(slow.body).await.unwrap(), b"cd");
    })
    .await;
}

#[tokio::test]
async fn an_incomplete_body_is_not_stored_and_fails_for_the_client() {
    local(async {
        let site = Site::new(json!({}));
        let member = site.streams(Some(4));
        let (response, _) = site.host.run(&site.filters, get("/", &[])).await;
        member.send(Ok(BodyEvent::Data("ab".into()))).await.unwrap();
        member.send(Err(BodyError::Incomplete)).await.unwrap();
        assert_eq!(read(response.body).await, Err(BodyError::Incomplete));
        assert_eq!((site.stats().entry_count, site.stats().used_bytes), (0, 0));
    })
    .await;
}

#[tokio::test]
async fn stale_responses_are_served_during_one_background_refresh() {
    local(async {
        let site = Site::new(json!({}));
        site.serves(200, &[("Cache-Control", "s-maxage=10, stale-while-revalidate=30")]);
        site.get("/", &[]).await;
        site.advance_s(15);
        let gate = site.serves_gated(200, &[FRESH]);
        for _ in 0..3 {
            let got = site.get("/", &[("If-None-Match", "\"x\"")]).await;
            assert_eq!(
                (got.body.as_str(), got.header("cache-status")),
                ("1", "Ballast; hit; ttl=-5")
            );
        }
        assert_eq!((site.sent_count(), site.last_sent("if-none-match")), (2, None));
        gate.add_permits(1);
        settle().await;
        let got = site.get("/", &[]).await;
        assert_eq!((got.result, got.body.as_str()), ("hit", "new"));
    })
    .await;
}

#[tokio::test]
async fn a_range_request_fills_the_cache_only_if_the_whole_response_fits() {
    local(async {
        for (length, expected_count) in [(10, 1), (5_000, 0)] {
            let site = Site::new(json!({"max_object_bytes": 1024}));
            site.host.respond(move |_, request| async move {
                if !request.head.headers.contains("range") {
                    return Ok(fresh("0123456789"));
                }
                let mut part =
                    fresh("01").with_header("Content-Range", format!("bytes 0-1/{length}"));
                part.head.status = 206;
                Ok(part)
            });
            assert_eq!(site.get("/", &[("Range", "bytes=0-1")]).await.body, "01");
            settle().await;
            assert_eq!(site.stats().entry_count, expected_count);
            assert_eq!(site.sent_count() as u64, 1 + expected_count);
        }
    })
    .await;
}

#[tokio::test]
async fn waiting_requests_read_the_body_while_it_arrives_even_if_it_does_not_fit() {
    local(async {
        for (rest_bytes, entry_count) in [(10, 1), (300_000, 0)] {
            let site = Site::new(json!({"max_object_bytes": 1024}));
            let (member, rest) = (site.streams(None), file("/", 1, rest_bytes));
            let mut bodies = Vec::new();
            member.send(Ok(BodyEvent::Data("start".into()))).await.unwrap();
            for _ in 0..8 {
                let (mut response, _) = site.host.run(&site.filters, get("/", &[])).await;
                assert_eq!(response.body.next_event().await, Ok(BodyEvent::Data("start".into())));
                bodies.push(read(response.body));
            }
            for part in rest.as_bytes().chunks(30_000) {
                member.send(Ok(BodyEvent::Data(part.to_vec().into()))).await.unwrap();
            }
            drop(member);
            assert!(join_all(bodies).await.into_iter().all(|it| it.unwrap() == rest.as_bytes()));
            assert_eq!((site.sent_count(), site.stats().entry_count), (1, entry_count));
        }
    })
    .await;
}

#[tokio::test]
async fn a_request_after_a_purge_does_not_read_a_body_from_before_it() {
    local(async {
        let site = Site::new(json!({}));
        let _member = site.streams(None);
        let _first = site.host.run(&site.filters, get("/", &[])).await;
        site.purge(json!({"tags": ["unrelated"]}));
        let _second = site.host.run(&site.filters, get("/", &[])).await;
        assert_eq!(site.sent_count(), 1);
        site.purge(json!({"all": true}));
        assert_eq!(site.get("/", &[]).await.body, "later");
    })
    .await;
}

#[tokio::test]
async fn requests_collapse_again_soon_after_an_error() {
    local(async {
        let site = Site::new(json!({}));
        site.serves(503, &[]);
        site.get("/", &[]).await;
        site.advance_s(2);
        site.serves_file(1, 100);
        let all = join_all((0..3).map(|_| site.get("/", &[]))).await;
        assert!(all.iter().all(|got| got.status == 200));
        assert_eq!(site.sent_count(), 2);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn after_one_timeout_requests_get_the_stale_response_without_waiting() {
    let site = Site::new(json!({"stale_if_error_s": 600}));
    site.get("/", &[]).await;
    site.advance_s(60);
    let _gate = site.serves_gated(200, &[FRESH]);
    let mut leader = Box::pin(site.get("/", &[]));
    assert!(poll!(&mut leader).is_pending());
    assert_eq!(site.result("/", &[]).await, "stale");
    assert_eq!(poll!(Box::pin(site.result("/", &[]))), Poll::Ready("stale"));
}
