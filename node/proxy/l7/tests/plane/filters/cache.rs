//! The cache, alone and together with compression, persistence and rules.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::*;
use crate::http2_client::{self, Client};
use crate::policy::declare_pool;

const FRESH: &str = "Cache-Control: max-age=600\r\n";

/// Responds with these headers, and with `name` and the number of the request.
pub(super) async fn counting(name: &'static str, headers: &'static str) -> Origin {
    let count = AtomicU32::new(1);
    Origin::answering(move |_| {
        response(200, headers, &format!("{name} {}", count.fetch_add(1, Ordering::SeqCst)))
    })
    .await
}

pub(super) fn is_hit(response: &Message) -> bool {
    response.field("cache-status").unwrap().starts_with("Ballast; hit")
}

#[tokio::test]
async fn one_stored_response_serves_every_protocol_coding_and_range() {
    let (origin, mut requests) = manual_origin().await;
    let site = site_with(&origin, json!({"cache": {}, "compression": {}})).await;
    let (mut first, page) = (site.connect().await, page(300_000));
    first.send(get("/", GZIP)).await;
    let headers = format!("{FRESH}Content-Type: text/html\r\nETag: \"1\"\r\n");
    let (mut member, whole) =
        (soon(requests.recv()).await.unwrap(), response(200, &headers, &page));
    let ((), missed) = tokio::join!(member.send(whole), first.message());
    assert!(gunzip(&missed.unwrap().body) == page);
    for mut client in Speaker::each(&site).await {
        let plain = client.get("/").await;
        assert!(is_hit(&plain) && plain.field("age").is_some() && plain.text() == page);
        assert!(gunzip(&client.ask(&get("/", GZIP)).await.body) == page);
        let head = ask_for_head(&mut client, &request("HEAD", "/", "")).await;
        assert_fields(&head, 200, &[("content-length", Some("300000"))]);
        let conditional = get("/", &format!("{GZIP}If-None-Match: \"1~gzip\"\r\n"));
        let confirmed = ask_for_head(&mut client, &conditional).await;
        assert_fields(&confirmed, 304, &[("etag", Some("\"1~gzip\""))]);
        let part = client.ask(&get("/", &format!("{GZIP}Range: bytes=10-4999\r\n"))).await;
        assert_fields(&part, 206, &[("content-range", Some("bytes 10-4999/300000"))]);
        assert_eq!(part.text(), page[10..5_000]);
    }
}

#[tokio::test]
async fn an_unsafe_request_or_a_purge_removes_the_response() {
    let origin = counting("page", FRESH).await;
    let filters = json!({"cache": {}, "cache_purge": {"sources": ["127.0.0.1/32"]}});
    let site = site_with(&origin, filters).await;
    let mut client = site.connect().await;
    assert_eq!(site.connect_as(2).await.ask(&request("PURGE", "/", "")).await.status(), 403);
    for (method, text) in [
        ("GET", "page 1"),
        ("GET", "page 1"),
        ("DELETE", "page 2"),
        ("GET", "page 3"),
        ("PURGE", "Purged: 1\n"),
        ("GET", "page 4"),
    ] {
        assert_eq!(client.ask(&request(method, "/", "")).await.text(), text);
    }
}

#[tokio::test]
async fn waiting_requests_get_their_response_when_the_first_client_leaves() {
    for has_begun in [false, true] {
        let (origin, mut requests) = manual_origin().await;
        let site = site_with(&origin, json!({"cache": {"collapse_timeout_ms": 60_000}})).await;
        let (mut leader, whole) = (site.connect().await, response(200, FRESH, "whole"));
        leader.send(get("/", "")).await;
        let mut abandoned = soon(requests.recv()).await.unwrap();
        let (mut one, mut two) = (site.connect().await, Client::connect(&site).await);
        one.send(get("/", "")).await;
        let (waiting, _stream) = two.begin(http2_client::get("/"), true).await;
        if has_begun {
            abandoned.send(&whole[..whole.len() - 2]).await;
            leader.head().await.unwrap();
        }
        socket2::SockRef::from(&leader.stream).set_linger(Some(Duration::ZERO)).unwrap();
        drop(leader);
        match has_begun {
            true => {
                // This round trip lets the worker notice that the first client has left.
                ask_for_head(
                    &mut Speaker::each(&site).await.into_iter().next().unwrap(),
                    &request("HEAD", "/", ""),
                )
                .await;
                abandoned.send(&whole[whole.len() - 2..]).await;
            }
            false => soon(requests.recv()).await.unwrap().send(&whole).await,
        }
        assert_eq!(one.message().await.unwrap().text(), "whole");
        assert_eq!(http2_client::read(waiting).await.unwrap().text(), "whole");
        assert_eq!(origin.connections(), if has_begun { 1 } else { 2 });
    }
}

#[tokio::test]
async fn a_request_that_has_waited_too_long_is_forwarded() {
    let (origin, mut requests) = manual_origin().await;
    let site = site_with(&origin, json!({"cache": {"collapse_timeout_ms": 1_500}})).await;
    let (mut leader, mut follower) = (site.connect().await, site.connect().await);
    leader.send(get("/", "")).await;
    let _stalled = soon(requests.recv()).await.unwrap();
    follower.send(get("/", "")).await;
    soon(requests.recv()).await.unwrap().send(ok("own")).await;
    assert_eq!(follower.message().await.unwrap().text(), "own");
}

#[tokio::test]
async fn a_client_that_does_not_read_delays_nobody() {
    let (origin, mut requests) = manual_origin().await;
    let site = site_with(&origin, json!({"cache": {"collapse_timeout_ms": 60_000}})).await;
    let (mut slow, page) = (Client::connect(&site).await, page(4_000_000));
    let (unread, _stream) = slow.begin(http2_client::get("/"), true).await;
    let mut member = soon(requests.recv()).await.unwrap();
    member.send(response(200, FRESH, &page)).await;
    assert!(site.connect().await.get("/").await.text() == page);
    assert!(http2_client::read(unread).await.unwrap().text() == page);
}

#[tokio::test]
async fn a_body_above_the_limit_is_delivered_whole_and_not_stored() {
    let chunk = format!("2710\r\n{}\r\n", page(10_000));
    let head = format!("HTTP/1.1 200 OK\r\n{FRESH}Transfer-Encoding: chunked\r\n\r\n");
    let origin = Origin::answering(move |_| format!("{head}{}0\r\n\r\n", chunk.repeat(60))).await;
    let site = site_with(&origin, json!({"cache": {"max_object_bytes": 100_000}})).await;
    for mut client in Speaker::each(&site).await {
        let response = client.get("/").await;
        assert!(!is_hit(&response) && response.text() == page(10_000).repeat(60));
    }
}

#[tokio::test]
async fn a_stale_response_is_served_while_it_is_refreshed() {
    let (origin, mut requests) = manual_origin().await;
    let site = site_with(&origin, json!({"cache": {"stale_while_revalidate_s": 600}})).await;
    let mut first = site.connect().await;
    first.send(get("/", "")).await;
    let expired =
        response(200, "Cache-Control: max-age=1\r\nAge: 2\r\nConnection: close\r\n", "old");
    soon(requests.recv()).await.unwrap().send(expired).await;
    first.message().await.unwrap();
    for mut client in Speaker::each(&site).await {
        assert_eq!(client.get("/").await.text(), "old");
    }
    // The refresh outlives the client that started it.
    site.has_open(1).await;
    let (mut member, new) = (soon(requests.recv()).await.unwrap(), page(300_000));
    member.send(response(200, FRESH, &new)).await;
    soon(async { while first.get("/").await.text() != new {} }).await;
    assert_eq!(origin.connections(), 2);
}

#[tokio::test]
async fn a_stale_response_replaces_an_error() {
    let expired = "Cache-Control: max-age=1, stale-if-error=600\r\nAge: 2\r\n";
    let origin = counting("page", expired).await;
    let failing = Origin::answering(|_| response(503, "", "busy")).await;
    let mut site = site_with(&origin, json!({"cache": {}})).await;
    site.connect().await.get("/").await;
    for members in [vec![failing.address], vec![vacant()], Vec::new()] {
        site.pool.members = members.into_iter().map(ballast_model::MemberSpec::new).collect();
        site.apply().await;
        for mut client in Speaker::each(&site).await {
            let stale = client.get("/").await;
            assert_eq!((stale.status(), &*stale.text()), (200, "page 1"));
            assert!(client.get("/other").await.status() >= 502);
        }
    }
}

#[tokio::test]
async fn what_is_added_for_one_client_never_reaches_another() {
    let origin = counting("page", FRESH).await;
    let mut site = Site::start(&[origin.address]).await;
    site.server.persistence = serde_json::from_value(json!({"type": "cookie"})).unwrap();
    (site.server.http.request_id.enabled, site.server.http.request_id.to_client) = (true, true);
    let edits = json!({"add": {"X-Client": "${client_address}"}});
    configure(&mut site, json!({"cache": {}}), &json!([{"name": "r", "response_headers": edits}]))
        .await;
    let first = site.connect_as(2).await.get("/").await;
    assert!(first.field("set-cookie").is_some(), "{}", first.head);
    let second = site.connect_as(3).await.get("/").await;
    assert_eq!((second.text(), second.head.matches("X-Client").count()), (first.text(), 1));
    let fields = [("set-cookie", None), ("x-client", Some("127.0.0.3"))];
    assert_fields(&second, 200, &[fields[0], fields[1], ("cache-control", Some("max-age=600"))]);
    assert!(!second.head.contains(first.field("x-request-id").unwrap()), "{}", second.head);
}

#[tokio::test]
async fn the_pools_of_a_split_share_no_responses() {
    let (stable, canary) = (counting("stable", FRESH).await, counting("canary", FRESH).await);
    let mut site = Site::start(&[stable.address]).await;
    declare_pool(&mut site, "canary", &canary);
    for (percent, text) in [(0, "stable 1"), (100, "canary 1"), (0, "stable 1")] {
        let pools = json!([{"pool": "origin", "percent": 100 - percent}, {"pool": "canary", "percent": percent}]);
        let rules = json!([{"name": "r", "action": {"split": {"pools": pools}}}]);
        configure(&mut site, json!({"cache": {}}), &rules).await;
        assert_eq!(site.connect().await.get("/").await.text(), text);
    }
}

#[tokio::test]
async fn the_persistence_cookie_does_not_prevent_storing() {
    let origin = counting("page", "").await;
    let filters = json!({"cache": {"default_ttl": [{"statuses": ["200"], "ttl_s": 600}]}});
    let mut site = site_with(&origin, filters).await;
    site.server.persistence = serde_json::from_value(json!({"type": "cookie"})).unwrap();
    site.apply().await;
    let mut client = site.connect().await;
    let first = client.ask(&get("/", "")).await;
    let cookie = first.field("set-cookie").unwrap().split(';').next().unwrap();
    for (path, others, is_stored) in [("/a", "", true), ("/b", "; session=1", false)] {
        let request = get(path, &format!("Cookie: {cookie}{others}\r\n"));
        client.ask(&request).await;
        assert_eq!(is_hit(&client.ask(&request).await), is_stored, "{path}");
    }
}

#[tokio::test]
async fn a_response_is_stored_although_an_error_page_replaces_it() {
    let (origin, mut requests) = manual_origin().await;
    let pages = json!({"pages": [{"statuses": [404], "body": "gone", "intercept": true}]});
    let site = site_with(&origin, json!({"cache": {}, "error_pages": pages})).await;
    let (mut client, whole) = (site.connect().await, response(404, FRESH, &page(300_000)));
    client.send(get("/", "")).await;
    let mut member = soon(requests.recv()).await.unwrap();
    member.send(&whole[..1_000]).await;
    assert_eq!(client.message().await.unwrap().text(), "gone");
    member.send(&whole[1_000..]).await;
    soon(async { while !is_hit(&client.get("/").await) {} }).await;
    assert_eq!(origin.connections(), 1);
}

/// More than socket buffers hold.
const LENGTH: usize = 64 << 20;

/// Serves ranges of a file that consists of `tag`, which is also its `ETag`.
async fn file_origin(tag: &'static str) -> Origin {
    Origin::answering(move |request| {
        let headers = format!("{FRESH}ETag: \"{tag}\"\r\n");
        if request.field("if-none-match").is_some_and(|it| it.contains(tag)) {
            return response(304, &headers, "");
        }
        let (first, last) = request.field("range").unwrap()[6..].split_once('-').unwrap();
        let (first, last): (usize, usize) = (first.parse().unwrap(), last.parse().unwrap_or(9));
        let headers = format!("{headers}Content-Range: bytes {first}-{last}/{LENGTH}\r\n");
        response(206, &headers, &tag.repeat(last + 1 - first))
    })
    .await
}

#[tokio::test]
async fn a_sliced_download_continues_at_a_removed_member_and_new_ones_avoid_it() {
    let (old, new) = (file_origin("x").await, file_origin("y").await);
    let mut site = site_with(&old, json!({"cache": {"max_sliced_bytes": LENGTH}})).await;
    let mut client = site.connect().await;
    client.send(get("/", "Range: bytes=0-\r\n")).await;
    soon(client.stream.peek(&mut [0])).await.unwrap();
    site.pool.members = vec![ballast_model::MemberSpec::new(new.address)];
    site.apply().await;
    let other = site.connect().await.ask(&get("/", "Range: bytes=60000000-60000001\r\n")).await;
    assert_eq!(other.text(), "yy");
    assert!(client.message().await.unwrap().text() == "x".repeat(LENGTH));
}

#[tokio::test]
async fn slices_are_revalidated_with_the_member_that_sent_them() {
    let (first, second) = (file_origin("x").await, file_origin("y").await);
    let mut site = site_with(&first, json!({"cache": {"max_sliced_bytes": LENGTH}})).await;
    let request = get("/", "Range: bytes=0-1\r\nCache-Control: no-cache\r\n");
    site.connect().await.ask(&request).await;
    site.pool.members.push(ballast_model::MemberSpec::new(second.address));
    site.apply().await;
    soon(async {
        while second.connections() == 0 {
            assert_eq!(site.connect().await.ask(&request).await.text(), "xx");
        }
    })
    .await;
}

#[tokio::test]
async fn a_sliced_download_counts_as_in_flight_between_its_requests() {
    let origin = file_origin("x").await;
    let site = site_with(&origin, json!({"cache": {"max_sliced_bytes": LENGTH}})).await;
    let member = site.plane.pools().borrow()["origin"].members()[0].state.clone();
    let mut client = site.connect().await;
    client.send(get("/", "Range: bytes=0-\r\n")).await;
    client.head().await.unwrap();
    for _ in 0..50 {
        let other = site.connect().await.ask(&get("/", "Range: bytes=1000000-1000001\r\n")).await;
        assert_eq!(other.text(), "xx");
        assert!(member.traffic.in_flight() > 0);
    }
    drop(client);
    soon(async {
        while member.traffic.in_flight() > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_purge_request_for_a_virtual_server_reaches_its_sites() {
    let origin = counting("page", FRESH).await;
    let mut site = site_with(&origin, json!({})).await;
    let purge = json!({"sources": ["127.0.0.1/32"], "virtual_server": "site", "all_hosts": true});
    site.server.http.filters = serde_json::from_value(json!({"cache_purge": purge})).unwrap();
    let spec = json!({"domains": ["cms.test"], "virtual_servers": ["site"], "pool": "origin", "filters": {"cache": {}}});
    put(&mut site, Kind::Site, "cms", &spec);
    site.apply().await;
    let mut client = site.connect().await;
    for text in ["page 1", "page 2"] {
        assert_eq!(client.ask("GET / HTTP/1.1\r\nHost: cms.test\r\n\r\n").await.text(), text);
        assert_eq!(client.ask(&request("PURGE", "/", "")).await.text(), "Purged: 1\n");
    }
}
