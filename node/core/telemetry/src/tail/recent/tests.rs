use super::*;

fn request(time_ms: u64, site: &str, status: u16) -> AccessRecord<'_> {
    let client = "192.0.2.7:4000".parse().unwrap();
    AccessRecord { site, status, uri: b"/", ..AccessRecord::new(time_ms, "https", client) }
}

fn search(recent: &RecentRequests, edit: impl FnOnce(&mut RecentQuery)) -> Vec<String> {
    let mut query = RecentQuery::default();
    edit(&mut query);
    recent.search(&query).into_iter().map(|it| it.json).collect()
}

#[test]
fn only_failed_denied_and_slow_requests_are_kept() {
    let recent = RecentRequests::new(16, 1);
    let slow = |status| AccessRecord { total_us: 2_000_000, ..request(0, "shop", status) };
    let mut download = slow(200);
    download.phases.set(crate::Phase::FirstByte, 900);
    let grpc = |status| AccessRecord { grpc_status: Some(status), ..request(0, "shop", 200) };
    for record in [request(0, "shop", 200), slow(101), slow(0), download, grpc(0)] {
        recent.offer(0, &record, 0);
    }
    assert_eq!(search(&recent, |_| ()), [""; 0]);
    for record in [request(0, "shop", 403), request(0, "shop", 503), slow(200), grpc(14)] {
        recent.offer(0, &record, 0);
    }
    assert_eq!(search(&recent, |_| ()).len(), 4);
}

#[test]
fn a_flood_of_denials_displaces_neither_failures_nor_other_sites() {
    let recent = RecentRequests::new(8, 1);
    recent.offer(0, &request(1, "shop", 503), 0);
    recent.offer(0, &request(2, "blog", 404), 0);
    for time_ms in 0..10_000 {
        recent.offer(0, &request(time_ms, "shop", 404), time_ms);
    }
    assert_eq!(search(&recent, |_| ()).len(), 8);
    assert_eq!(search(&recent, |it| it.search.filter.status = "503".parse().ok()).len(), 1);
    assert_eq!(search(&recent, |it| it.search.filter.site = Some("blog".into())).len(), 1);
    assert_eq!(recent.skipped_total(), 10_000 - 10 * u64::from(RATE_MAX_PER_S));
}

#[test]
fn a_blocked_request_is_found_by_the_id_on_the_block_page() {
    let recent = RecentRequests::new(8, 1);
    let (reason, detail) = (Some(FailureReason::WafBlocked), "waf blocked id=cb45 score=5: 941100");
    recent.offer(0, &AccessRecord { reason, detail, ..request(1, "shop", 403) }, 0);
    let count = |id: &str| search(&recent, |it| it.search.request_id = Some(id.into())).len();
    assert_eq!([count("cb45"), count("cb4")], [1, 0]);
}

#[test]
fn with_more_sites_than_slots_the_newest_requests_are_kept() {
    let recent = RecentRequests::new(4, 1);
    for time_ms in 0..100 {
        recent.offer(0, &request(time_ms, &format!("site-{time_ms}"), 500), time_ms);
    }
    let found = recent.search(&RecentQuery::default());
    assert_eq!(found.iter().map(|it| it.time_ms).collect::<Vec<_>>(), [99, 98, 97, 96]);
    assert_eq!(recent.shards[0].get().unwrap().queues.lock().unwrap().by_key.len(), 4);
}

#[test]
fn credentials_are_not_stored() {
    let recent = RecentRequests::new(8, 1);
    let (names, mut values) = (["x-odd".to_owned()], Vec::new());
    HeaderValues::keep(&mut values, Some(b"hunter2"));
    for uri in ["/a?odd=hunter2", "/a;jsessionid=hunter2", "http://me:hunter2@shop.test/a"] {
        let record = AccessRecord {
            uri: uri.as_bytes(),
            host: b"me:hunter2@shop.test",
            request_headers: HeaderValues { names: &names, values: &values },
            ..request(0, "shop", 400)
        };
        recent.offer(0, &record, 0);
    }
    let stored = search(&recent, |_| ());
    assert!(stored.len() == 3 && !stored.concat().contains("hunter2"), "{stored:?}");
    let guess =
        |it: &mut RecentQuery| it.search.filter.path_prefix = Some("/a;jsessionid=h".into());
    assert_eq!(search(&recent, guess), [""; 0]);
}

#[test]
fn requests_are_found_by_id_host_and_owner() {
    let recent = RecentRequests::new(8, 2);
    let record =
        AccessRecord { request_id: b"AB-1", host: b"shop.test:8443", ..request(50, "shop", 502) };
    recent.offer(1, &record, 50);
    recent.offer(0, &request(60, "blog", 502), 60);
    let count = |edit: &dyn Fn(&mut RecentQuery)| search(&recent, edit).len();
    assert_eq!(count(&|it| it.search.request_id = Some("ab-1".into())), 1);
    assert_eq!(count(&|it| it.search.host = Some("Shop.test".into())), 1);
    assert_eq!(count(&|it| it.search.host = Some("shop".into())), 0);
    let owning = |key: &str, since_ms| Some(BTreeMap::from([(key.to_owned(), since_ms)]));
    assert_eq!(count(&|it| it.frontends = owning("site:shop", 50)), 1);
    assert_eq!(count(&|it| it.frontends = owning("site:shop", 51)), 0);
    assert_eq!(count(&|it| it.frontends = owning("https", 0)), 2);
    assert_eq!(count(&|it| it.frontends = Some(BTreeMap::new())), 0);
}
