//! Eviction and the memory limit.

use super::*;

const LIMIT_BYTES: u64 = 1 << 20;

#[tokio::test]
async fn memory_is_bounded_and_a_popular_response_survives_a_scan() {
    local(async {
        let site = Site::new(json!({}));
        site.host.respond(|_, _| async { Ok(fresh("x".repeat(10_000))) });
        site.get("/popular", &[]).await;
        for i in 0..1_000 {
            assert_eq!(site.result("/popular", &[]).await, "hit");
            site.get(&format!("/{i}"), &[]).await;
            assert!(site.stats().used_bytes <= LIMIT_BYTES);
        }
        let stats = site.stats();
        assert!(stats.entry_count > 80, "{stats:?}");
        assert_eq!(stats.entry_count + stats.eviction_count, 1_001);
        assert_eq!(site.purge(json!({"all": true})), stats.entry_count);
        assert_eq!(site.stats().used_bytes, 0);
    })
    .await;
}

#[tokio::test]
async fn keys_count_toward_the_limit() {
    local(async {
        let site = Site::new(json!({}));
        for i in 0..300 {
            site.get(&format!("/{i}?{}", "q".repeat(8_000)), &[]).await;
        }
        assert!(site.stats().entry_count < LIMIT_BYTES / 8_000);
    })
    .await;
}

#[tokio::test]
async fn bodies_that_clients_still_hold_count_toward_the_limit() {
    let site = Site::new(json!({}));
    site.host.respond(|_, _| async { Ok(fresh("x".repeat(200_000))) });
    let mut unread = Vec::new();
    for i in 0..10 {
        unread.push(site.host.run(&site.filters, get(&format!("/{i}"), &[])).await.0);
    }
    assert!((1_000_000..=LIMIT_BYTES).contains(&site.stats().used_bytes));
    assert!(!unread[9].head.headers.get_str("cache-status").unwrap().contains("stored"));
    for response in unread {
        assert_eq!(read(response.body).await.unwrap().len(), 200_000);
    }
    site.get("/later", &[]).await;
    assert_eq!(site.result("/later", &[]).await, "hit");
}

#[tokio::test]
async fn an_oversized_body_is_forwarded_whole() {
    local(async {
        let site = Site::new(json!({"max_object_bytes": 1024}));
        site.host
            .respond(|_, _| async { Ok(fresh(chunks(["a", "b", "c"].map(|it| it.repeat(600))))) });
        assert_eq!(
            site.get("/", &[]).await.body,
            ["a", "b", "c"].map(|it| it.repeat(600)).concat()
        );
        site.host
            .respond(|_, _| async { Ok(fresh(Body::from("x".repeat(1025)).into_passthrough())) });
        assert!(site.host.run(&site.filters, get("/", &[])).await.0.body.is_passthrough());
        assert_eq!((site.stats().entry_count, site.stats().used_bytes), (0, 0));
    })
    .await;
}
