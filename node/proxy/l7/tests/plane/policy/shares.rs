//! Shares of requests that are drawn anew for each.

use super::*;

#[tokio::test]
async fn a_split_by_weight_reaches_both_pools_from_one_client() {
    let (site, _origins) = site(
        r#"[{"name": "r", "action": {"split": {
             "pools": [{"pool": "origin", "percent": 80}, {"pool": "blue", "percent": 20}]}}}]"#,
    )
    .await;
    for mut client in Speaker::each(&site).await {
        let mut blue_count = 0;
        for _ in 0..400 {
            blue_count += u32::from(client.get("/").await.text().starts_with("blue "));
        }
        // Further off than seven standard deviations there is nothing but a fault.
        assert!((24..=136).contains(&blue_count), "{blue_count} of 400, wanted about 80");
    }
}

#[tokio::test]
async fn a_mirror_of_a_share_gets_copies_of_that_share() {
    let shadow = Origin::echo().await;
    let (mut site, _origins) = site("[]").await;
    declare_pool(&mut site, "shadow", &shadow);
    declare(
        &mut site,
        r#"[{"name": "m", "when": {"path": {"prefix": "/copied"}},
             "mirror": {"pool": "shadow", "percent": 25}}]"#,
    );
    site.wait_applied().await;
    let mut client = site.connect().await;
    for _ in 0..400 {
        assert!(client.get("/copied").await.text().starts_with("origin "));
    }
    // What its worker has begun for the requests before this one is counted by now.
    assert_eq!(client.get("/").await.status(), 200);
    let copied_count =
        site.plane.pools().borrow()["shadow"].members()[0].state.traffic.requests_total();
    assert!((40..=160).contains(&copied_count), "{copied_count} of 400, wanted about 100");
    // Each copy has a connection of its own.
    until(|| shadow.connections() as u64 == copied_count).await;
}
