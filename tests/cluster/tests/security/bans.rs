//! Automatic and manual bans.

use anyhow::{Result, ensure};
use ballast_test_support::wait_for;
use ballast_waf::samples::Sample;
use serde_json::json;

use super::{FORM, LIMIT, Site, post};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offenders_are_banned_on_all_nodes_but_proxies_are_not() -> Result<()> {
    let mut site = Site::start(2).await?;
    site.spec["security"] = json!({"exempt_sources": ["127.0.0.8"], "auto_ban": {"waf_blocks": 2, "window_s": 3_600,
        "login_failures": 2, "login_paths": ["/login"], "login_failure_statuses": [200]}});
    site.apply().await?;
    let (attack, plain) = (Sample::get("/?a=attack"), Sample::get("/"));
    let proxied = |sample: &Sample| sample.clone().with_header("X-Forwarded-For", "203.0.113.5");
    for (client, sample, count) in [
        (8, &attack, 3),
        (9, &attack, 3),
        (4, &attack, 2),
        (2, &attack, 3),
        (3, &post("/Login/", FORM, "a=b"), 3),
        (9, &proxied(&attack), 3),
    ] {
        for _ in 0..count {
            site.send(0, client, sample).await;
        }
    }
    for node in 0..2 {
        for (client, sample, status) in [(9, &proxied(&plain), 403), (2, &plain, 0), (3, &plain, 0)]
        {
            wait_for("the ban", LIMIT, async || {
                site.send(node, client, sample).await.status == status
            })
            .await?;
        }
        for client in [4, 8, 9] {
            ensure!(site.send(node, client, &plain).await.status == 200, "{client}");
        }
    }
    ensure!(site.send(0, 9, &proxied(&plain)).await.header("cache-control")? == "no-store");
    ensure!(site.explain("/").await?.contains("(waf_blocks)"));
    let client = site.cluster.client();
    let event = client.waf_events(None, Some("127.0.0.2")).await?.events.remove(0);
    ensure!(client.bans(None, Some(&event.id)).await?.total_count == 1);
    let ctl = site.cluster.ctl();
    ensure!(
        ctl.run(["security", "bans", "--client", "127.0.0.3"]).await?.contains("login_failures")
    );
    ensure!(ctl.run(["security", "ban", "site", "127.0.0.9"]).await.is_err());
    ctl.run(["security", "unban", "site", "127.0.0.2"]).await?;
    ensure!(site.send(1, 2, &plain).await.status == 200);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manual_ban_survives_a_crash_and_an_upgrade() -> Result<()> {
    let (mut site, plain) = (Site::start(1).await?, Sample::get("/"));
    site.cluster.ctl().run(["security", "ban", "site", "127.0.0.16/28"]).await?;
    site.cluster.sigkill_all()?;
    site.cluster.start_all().await?;
    wait_for("the listener", LIMIT, async || site.status(&plain).await == 200).await?;
    ensure!(site.send(0, 17, &plain).await.status == 0);
    site.cluster.nodes[0].upgrade(LIMIT).await?;
    ensure!(site.send(0, 17, &plain).await.status == 0 && site.status(&plain).await == 200);
    let refused = site.cluster.ctl().run(["security", "unban", "site", "127.0.0.17"]).await;
    ensure!(format!("{refused:?}").contains("part of the banned network"), "{refused:?}");
    Ok(())
}
