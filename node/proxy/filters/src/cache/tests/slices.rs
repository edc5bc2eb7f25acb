//! Large responses, which are fetched and stored in slices.

use super::*;

const LENGTH: usize = 10_000;

fn site() -> Site {
    let site = Site::new(json!({"max_object_bytes": 1024, "max_sliced_bytes": LENGTH}));
    site.serves_file(1, LENGTH);
    site
}

#[tokio::test]
async fn each_slice_is_fetched_once_and_only_when_it_is_needed() {
    local(async {
        let (site, text) = (site(), file("/", 1, LENGTH));
        assert_eq!(site.get("/", &[("Range", "bytes=3000-3100")]).await.body, text[3000..=3100]);
        assert_eq!(
            (site.sent_count(), site.last_sent("range").unwrap().as_str()),
            (3, "bytes=3072-4095")
        );
        let all = join_all((0..8).map(|_| site.get("/", &[]))).await;
        assert!(all.iter().all(|got| got.status == 200 && got.body == text));
        assert_eq!(all[0].header("cache-status"), "Ballast; fwd=partial; ttl=60");
        for (first, last) in [(0, 0), (1023, 1024), (1024, 2047), (5, 9999), (9999, 9999)] {
            let got = site.get("/", &[("Range", &format!("bytes={first}-{last}"))]).await;
            assert_eq!((got.result, got.body.as_str()), ("hit", &text[first..=last]));
        }
        site.advance_s(60);
        assert_eq!(site.result("/", &[]).await, "revalidated");
        assert_eq!(site.sent_count(), 5);
        assert_eq!((site.purge(json!({"tags": ["file"]})), site.stats().used_bytes), (1, 0));
    })
    .await;
}

#[tokio::test]
async fn two_versions_of_a_file_are_never_joined() {
    local(async {
        let site = site();
        site.get("/", &[("Range", "bytes=0-2000")]).await;
        site.serves_file(2, LENGTH);
        assert_eq!(site.get("/", &[]).await.body, file("/", 2, LENGTH));

        let (begun, _) =
            site.host.run(&site.filters, get("/b", &[("Range", "bytes=0-9999")])).await;
        site.serves_file(3, LENGTH);
        assert!(read(begun.body).await.is_err());
        assert_eq!(site.get("/b", &[]).await.body, file("/b", 3, LENGTH));
    })
    .await;
}

#[tokio::test]
async fn the_response_is_forwarded_if_the_member_ignores_ranges() {
    local(async {
        let site = site();
        site.host.respond(|_, _| async {
            Ok(fresh(file("/", 1, LENGTH))
                .with_header("ETag", "\"1\"")
                .with_header("Accept-Ranges", "bytes"))
        });
        for sent_count in [2, 3] {
            assert_eq!(site.get("/", &[]).await.body, file("/", 1, LENGTH));
            assert_eq!((site.sent_count(), site.stats().entry_count), (sent_count, 0));
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_download_outlasts_a_short_outage_of_its_member() {
    local(async {
        for status in [429, 503] {
            let site = site();
            let (begun, _) =
                site.host.run(&site.filters, get("/", &[("Range", "bytes=0-9999")])).await;
            site.serves(status, &[]);
            let mut download = Box::pin(read(begun.body));
            assert!(tokio::time::timeout(Duration::from_secs(10), &mut download).await.is_err());
            site.serves_file(1, LENGTH);
            assert_eq!(download.await.unwrap(), file("/", 1, LENGTH).as_bytes());
        }
    })
    .await;
}

#[tokio::test]
async fn a_running_download_keeps_its_version_through_a_purge() {
    local(async {
        let site = site();
        site.get("/", &[]).await;
        let (used_bytes, (begun, _)) =
            (site.stats().used_bytes, site.host.run(&site.filters, get("/", &[])).await);
        site.serves_file(2, LENGTH);
        site.purge(json!({"urls": ["/"]}));
        assert_eq!(site.get("/", &[]).await.body, file("/", 2, LENGTH));
        assert_eq!(read(begun.body).await.unwrap(), file("/", 1, LENGTH).as_bytes());
        settle().await;
        assert_eq!(site.stats().used_bytes, used_bytes);
    })
    .await;
}

#[tokio::test]
async fn a_partial_response_says_why_it_is_not_stored() {
    let site = site();
    site.serves(206, &[("Cache-Control", "no-store"), ("Content-Range", "bytes 0-0/5000")]);
    let got = site.get("/", &[("Range", "bytes=0-0")]).await;
    assert_eq!(
        got.header("cache-status"),
        "Ballast; fwd=uri-miss; fwd-status=206; detail=no-store"
    );
}

#[tokio::test]
async fn slices_for_an_api_key_are_not_added_to_an_anonymous_response() {
    local(async {
        let site = site();
        site.get("/", &[("Range", "bytes=0-9")]).await;
        assert_eq!(site.get("/", &[("X-Api-Key", "a")]).await.body, file("/", 1, LENGTH));
        // The key's own copy includes the first slice.
        assert_eq!(site.last_sent("range").unwrap(), "bytes=0-9999");
        assert_eq!(site.result("/", &[("Range", "bytes=5000-5001")]).await, "miss");
    })
    .await;
}

#[tokio::test]
async fn a_whole_download_completes_although_its_file_is_replaced() {
    local(async {
        for stored in ["bytes=0-0", "bytes=2000-7000", "bytes=9999-9999"] {
            let site = site();
            site.get("/", &[("Range", stored)]).await;
            let begun = join_all((0..3).map(|_| site.host.run(&site.filters, get("/", &[])))).await;
            site.serves_file(2, LENGTH);
            site.purge(json!({"urls": ["/"]}));
            for (response, _) in begun {
                assert_eq!(read(response.body).await.unwrap(), file("/", 1, LENGTH).as_bytes());
            }
            assert_eq!(site.get("/", &[]).await.body, file("/", 2, LENGTH));
        }
    })
    .await;
}

#[tokio::test]
async fn a_resumed_download_fetches_the_rest_at_once_but_a_player_does_not() {
    local(async {
        for (destination, last) in [("empty", "bytes=2048-9999"), ("video", "bytes=9216-9999")] {
            let site = site();
            site.get("/", &[("Range", "bytes=0-0")]).await;
            let got =
                site.get("/", &[("Range", "bytes=3000-"), ("Sec-Fetch-Dest", destination)]).await;
            assert_eq!(got.body, file("/", 1, LENGTH)[3000..]);
            assert_eq!(site.last_sent("range").unwrap(), last);
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_download_is_requested_again_if_its_member_falls_silent() {
    use std::task::{Context, Poll};

    use ballast_http::{Body, BodyError, BodyEvent, BodySource};
    use tokio::time::timeout;

    struct Silent;

    impl BodySource for Silent {
        fn poll_event(&mut self, _cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
            Poll::Pending
        }
    }

    local(async {
        for sends_head in [false, true] {
            let site = site();
            site.get("/", &[("Range", "bytes=0-0")]).await;
            site.host.respond(move |_, _| async move {
                if !sends_head {
                    std::future::pending::<()>().await;
                }
                let mut response = fresh("")
                    .with_header("ETag", "\"1\"")
                    .with_header("Content-Range", "bytes 1024-9999/10000");
                (response.head.status, response.body) = (206, Body::new(Silent, None));
                Ok(response)
            });
            let mut download = Box::pin(site.get("/", &[]));
            assert!(timeout(Duration::from_secs(1), &mut download).await.is_err());
            site.serves_file(1, LENGTH);
            assert_eq!(
                timeout(Duration::from_secs(20), download).await.unwrap().body,
                file("/", 1, LENGTH)
            );
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn without_a_disk_the_member_is_read_only_a_little_ahead_of_the_client() {
    local(async {
        let site = site();
        let (begun, _) = site.host.run(&site.filters, get("/", &[])).await;
        assert!(
            tokio::time::timeout(Duration::from_secs(60), std::future::pending::<()>())
                .await
                .is_err()
        );
        let used_bytes = site.stats().used_bytes;
        assert_eq!(read(begun.body).await.unwrap(), file("/", 1, LENGTH).as_bytes());
        assert!(site.stats().used_bytes > used_bytes + 4_000);
        assert_eq!(site.sent_count(), 2);
    })
    .await;
}

#[tokio::test]
async fn a_member_may_limit_the_size_of_ranges() {
    local(async {
        let site = site();
        site.get("/", &[("Range", "bytes=0-0")]).await;
        site.host.respond(|_, Request { head, .. }| async move {
            let (first, last) =
                head.headers.get_str("range").unwrap()[6..].split_once('-').unwrap();
            let first: usize = first.parse().unwrap();
            let last = (first + 2_500).min(last.parse().unwrap());
            let mut response = fresh(file("/", 1, LENGTH)[first..=last].to_owned());
            response.head.status = 206;
            Ok(response
                .with_header("ETag", "\"1\"")
                .with_header("Content-Range", format!("bytes {first}-{last}/{LENGTH}")))
        });
        assert_eq!(site.get("/", &[]).await.body, file("/", 1, LENGTH));
        assert_eq!(site.result("/", &[]).await, "hit");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_download_keeps_its_unread_slices_while_other_responses_fill_the_memory() {
    local(async {
        let settings = json!({"cache": {"max_object_bytes": 1024, "max_sliced_bytes": LENGTH}});
        let site = Site::with_store(settings, CacheStore::new(64 * 1024));
        site.serves_file(1, LENGTH);
        let (begun, _) = site.host.run(&site.filters, get("/", &[])).await;
        site.serves_file(2, 1_000);
        for number in 0..1_000 {
            site.get(&format!("/{}", number / 2), &[]).await;
        }
        assert_eq!(read(begun.body).await.unwrap(), file("/", 1, LENGTH).as_bytes());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn slow_downloads_that_exceed_the_memory_need_no_further_requests() {
    const LARGE: usize = 400_000;
    local(async {
        let settings = json!({"cache": {"max_object_bytes": 16_384, "max_sliced_bytes": LARGE}});
        let site = Site::with_store(settings, CacheStore::new(1 << 20));
        site.serves_file(1, LARGE);
        let download = async |number: u8| {
            let target = format!("/{number}");
            let (mut response, mut body) =
                (site.host.run(&site.filters, get(&target, &[])).await.0, Vec::new());
            while let BodyEvent::Data(data) = response.body.next_event().await.unwrap() {
                body.extend_from_slice(&data);
                tokio::time::advance(Duration::from_secs(1)).await;
                settle().await;
            }
            assert!(body == file(&target, 1, LARGE).as_bytes());
        };
        join_all((0..6).map(download)).await;
        assert_eq!(site.sent_count(), 12);
    })
    .await;
}
