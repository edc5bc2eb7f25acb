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
            assert!(
                tokio::time::timeout(std::time::Duration::from_secs(10), &mut download)
                    .await
                    .is_err()
            );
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
