//! Confirmed commits that check themselves.

use std::time::Duration;

use anyhow::{Result, ensure};
use ballast_model::spec::site::rollout::{RolloutAction, RolloutState};
use ballast_model::status::ClusterStatus;
use ballast_test_support::queueing::Generator;
use ballast_test_support::wait::{wait_for, wait_for_some};
use ballast_test_support::{Cluster, Lab};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{LIMIT, Shop};

/// Moves the site to `v2` with a confirmed commit that checks itself. Returns the status and the site's pool afterward.
async fn apply_checked(failure_percent: f64) -> Result<(ClusterStatus, String)> {
    let lab = Lab::loopback()?;
    let mut shop =
        Shop::start(Cluster::one_node(&lab).await?, |it| it.failure_percent = failure_percent)
            .await?;
    shop.cluster.use_node(0).await?;
    let load = shop.load(0);
    // Enough for a whole step of the metrics history.
    wait_for("traffic before the change", LIMIT, async || load.count() > 3_500).await?;
    shop.file["sites"][0]["spec"]["pool"] = json!("v2");
    let mut options = ballast_client::ApplyOptions::default();
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(80_000), true);
    let client = shop.cluster.client();
    client.apply_with(&shop.file, &options).await?;
    let path = shop.cluster.operator().dir()?.join("shop.json");
    std::fs::write(&path, shop.file.to_string())?;
    let path = path.to_string_lossy();
    let is_left_at_most =
        async |ms| client.unconfirmed().await.is_ok_and(|it| it.iter().all(|it| it.left_ms <= ms));
    if failure_percent == 0.0 {
        // A pipeline that runs again waits for the pending change. The test's commands may take a minute at most.
        wait_for("the last 50 s", LIMIT, async || is_left_at_most(50_000).await).await?;
        let again = ["apply", "-f", &path, "--confirm-within", "80s", "--auto-confirm", "--wait"];
        shop.cluster.ctl().run(again).await?;
        ensure!(client.unconfirmed().await?.is_empty());
    }
    wait_for("the check", LIMIT, async || client.unconfirmed().await.is_ok_and(|it| it.is_empty()))
        .await?;
    let pool = client.get::<ballast_model::SiteSpec>("shop").await?.spec.pool;
    let plan = shop.cluster.ctl().run(["apply", "-f", &path, "--dry-run"]).await?;
    ensure!(plan.contains("which was rolled back") == (pool == "v1"), "{plan}");
    Ok((client.status().await?, pool))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checked_commit_confirms_itself_or_is_rolled_back_with_the_evidence() -> Result<()> {
    let (good, bad) = tokio::try_join!(apply_checked(0.0), apply_checked(10.0))?;
    ensure!(good.1 == "v2", "{:?}", good.0.problems);
    let has_evidence =
        bad.0.problems.iter().any(|it| it.contains("more requests to sites/shop failed"));
    ensure!(bad.1 == "v1" && has_evidence, "{:?}", bad.0.problems);
    ensure!(
        !bad.0.problems.iter().any(|it| it.contains("was not confirmed")),
        "{:?}",
        bad.0.problems
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_counts_the_requests_that_clients_give_up_on() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop =
        Shop::start(Cluster::one_node(&lab).await?, |it| it.service_ms = 600_000.0).await?;
    let route = json!({ "name": "slow", "when": { "cookie": { "name": "slow" } }, "action": { "pool": "v2" } });
    shop.file["sites"][0]["spec"]["routes"] = json!([route]);
    let (client, mut options) = (shop.cluster.client(), ballast_client::ApplyOptions::default());
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(600_000), true);
    client.apply_with(&shop.file, &options).await?;
    let give_up = || tokio::time::timeout(Duration::from_secs(3), shop.get("slow=1"));
    wait_for("the rollback", LIMIT, async || {
        let _failed =
            tokio::join!(give_up(), give_up(), give_up(), give_up(), shop.expect("a=b", "v1"));
        client.unconfirmed().await.is_ok_and(|it| it.is_empty())
    })
    .await?;
    let problems = client.status().await?.problems;
    ensure!(
        problems.iter().any(|it| it.contains("more requests to sites/shop failed")),
        "{problems:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_counts_the_errors_that_the_cache_hides() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop =
        Shop::start(Cluster::one_node(&lab).await?, |it| it.failure_percent = 100.0).await?;
    let cache =
        json!({ "default_ttl": [{ "statuses": ["200"], "ttl_s": 1 }], "stale_if_error_s": 3_600 });
    shop.file["sites"][0]["spec"] = json!({ "domains": ["*"], "virtual_servers": ["http"], "pool": "v1", "filters": { "cache": cache } });
    shop.cluster.apply(&shop.file).await?;
    let url = format!("http://{}/", shop.cluster.nodes[0].host().socket(shop.port));
    let get = async || {
        let mut curl = std::process::Command::new("curl");
        curl.args(["--silent", "--fail", &url]);
        ballast_test_support::process::try_run(curl, LIMIT)
            .await
            .is_ok_and(|it| it.status.success())
    };
    ensure!(get().await);
    shop.file["pools"][0]["spec"] = shop.file["pools"][1]["spec"].clone();
    let (client, mut options) = (shop.cluster.client(), ballast_client::ApplyOptions::default());
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(600_000), true);
    client.apply_with(&shop.file, &options).await?;
    let mut is_hidden = true;
    wait_for("the rollback", LIMIT, async || {
        is_hidden &= get().await;
        client.unconfirmed().await.is_ok_and(|it| it.is_empty())
    })
    .await?;
    let problems = client.status().await?.problems;
    ensure!(is_hidden, "a client saw an error");
    ensure!(
        problems.iter().any(|it| it.contains("more requests to sites/shop failed")),
        "{problems:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_rolls_back_a_quiet_route_whose_requests_all_fail() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop =
        Shop::start(Cluster::one_node(&lab).await?, |it| it.failure_percent = 100.0).await?;
    let load = shop.load(0);
    // Enough for the other requests to outweigh the route's.
    wait_for("traffic before the change", LIMIT, async || load.count() > 3_500).await?;
    let route = json!({ "name": "beta", "when": { "path": { "prefix": "/pay" } }, "action": { "pool": "v2" } });
    shop.file["sites"][0]["spec"]["routes"] = json!([route]);
    let mut options = ballast_client::ApplyOptions::default();
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(60_000), true);
    shop.cluster.client().apply_with(&shop.file, &options).await?;
    let mut sent_count = 0;
    wait_for("the rollback", LIMIT, async || {
        if load.count() / 500 > sent_count {
            sent_count = load.count() / 500;
            if let Ok(mut stream) =
                TcpStream::connect(shop.cluster.nodes[0].host().socket(shop.port)).await
            {
                let _sent = stream.write_all(b"GET /pay HTTP/1.0\r\nHost: shop.test\r\n\r\n").await;
                let _read = stream.read_to_end(&mut Vec::new()).await;
            }
        }
        let problems = shop.cluster.status().await.map(|it| it.problems).unwrap_or_default();
        problems.iter().any(|it| it.contains("rolled back, because members of pools/"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_does_not_confirm_new_members_while_all_clients_stay_on_the_old_ones() -> Result<()>
{
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let (_, cookie) = shop.get("a=b").await?;
    let (old, new) = (shop.origins[0].address, shop.origins[1].address);
    shop.file["pools"][0]["spec"]["members"] = json!([
        { "name": "a", "address": old.ip(), "port": old.port(), "admin_state": "draining" },
        { "name": "b", "address": new.ip(), "port": new.port() },
    ]);
    let mut options = ballast_client::ApplyOptions::default();
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(60_000), true);
    let client = shop.cluster.client();
    client.apply_with(&shop.file, &options).await?;
    wait_for("the check", LIMIT, async || {
        let _served = shop.expect(&cookie, "v1").await;
        client.unconfirmed().await.is_ok_and(|it| it.is_empty())
    })
    .await?;
    let problems = client.status().await?.problems;
    ensure!(problems.iter().any(|it| it.contains("stayed on draining members")), "{problems:?}");
    Ok(())
}

/// Waits for the rollback of a checked change during which no request fails.
async fn expect_rollback_for_pool(change: impl FnOnce(&mut Value)) -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let monitor = json!({ "type": "tcp", "interval_ms": 10_000, "fall": 20 });
    shop.file["monitors"] = json!([{ "name": "slow", "spec": monitor }]);
    shop.file["pools"][0]["spec"]["monitors"] = json!(["slow"]);
    shop.file["pools"][1]["spec"]["members"] = json!([]);
    shop.cluster.apply(&shop.file).await?;
    wait_for("the member to serve", LIMIT, async || shop.get("a=b").await.is_ok()).await?;
    let load = shop.load(0);
    change(&mut shop.file);
    let mut options = ballast_client::ApplyOptions::default();
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(60_000), true);
    shop.cluster.client().apply_with(&shop.file, &options).await?;
    let is_reported = |it: &ClusterStatus| {
        it.problems.iter().any(|it| it.contains("rolled back, because members of pools/"))
    };
    shop.cluster.wait_for_status("the rollback", LIMIT, is_reported).await?;
    ensure!(load.take().error_percent() == 0.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_rolls_back_a_route_to_an_empty_pool_and_a_monitor_that_starts_to_fail()
-> Result<()> {
    let route = json!({ "name": "api", "when": { "path": { "prefix": "/api" } }, "action": { "pool": "v2" } });
    let monitor = json!({ "type": "tcp", "interval_ms": 10_000, "fall": 20, "tcp": { "steps": [
        { "send": "GET / HTTP/1.0\r\nHost: x\r\n\r\n", "expect": "no such text" },
    ] } });
    tokio::try_join!(
        expect_rollback_for_pool(|file| file["sites"][0]["spec"]["routes"] = json!([route])),
        expect_rollback_for_pool(|file| file["monitors"][0]["spec"] = monitor),
    )
    .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_with_little_traffic_does_not_roll_back_to_a_dead_pool() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.file["sites"][0]["spec"]["pool"] = json!("v2");
    let (client, mut options) = (shop.cluster.client(), ballast_client::ApplyOptions::default());
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(60_000), true);
    client.apply_with(&shop.file, &options).await?;
    shop.cluster.apply(&json!({ "pools": [{ "name": "v1", "spec": { "members": [] } }] })).await?;
    let warns =
        |it: &ClusterStatus| it.diagnostics.iter().any(|it| it.code == "rollback_target_down");
    shop.cluster.wait_for_status("the warning", LIMIT, warns).await?;
    let _load = Generator::start(shop.cluster.nodes[0].host().socket(shop.port), 2.0, true, 1);
    let is_settled = async || client.unconfirmed().await.is_ok_and(|it| it.is_empty());
    wait_for("the check", LIMIT, is_settled).await?;
    shop.expect("a=b", "v2").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_with_little_traffic_does_not_roll_back_to_members_that_it_cannot_see() -> Result<()>
{
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.file["pools"][0]["spec"] = shop.file["pools"][1]["spec"].clone();
    let (client, mut options) = (shop.cluster.client(), ballast_client::ApplyOptions::default());
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(60_000), true);
    client.apply_with(&shop.file, &options).await?;
    let _load = Generator::start(shop.cluster.nodes[0].host().socket(shop.port), 2.0, true, 1);
    let is_settled = async || client.unconfirmed().await.is_ok_and(|it| it.is_empty());
    wait_for("the check", LIMIT, is_settled).await?;
    shop.expect("a=b", "v2").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_does_not_compare_with_the_time_of_an_aborted_rollout() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    let load = shop.load(0);
    // Enough for a whole step of the metrics history.
    wait_for("traffic during the rollout", LIMIT, async || load.count() > 3_500).await?;
    shop.control(RolloutAction::Abort).await?;
    shop.origins[1].change(|it| it.failure_percent = 50.0);
    shop.file["sites"][0]["spec"]["pool"] = json!("v2");
    let mut options = ballast_client::ApplyOptions::default();
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(600_000), true);
    shop.cluster.client().apply_with(&shop.file, &options).await?;
    let failure = wait_for_some("the rollback", LIMIT, async || {
        let all = shop.cluster.status().await.ok()?.diagnostics;
        all.into_iter().find(|it| it.code == "change_failed_check")
    })
    .await?;
    // The site had traffic only during the rollout.
    ensure!(failure.parameters["before"]["request_count"] == 0, "{}", failure.message);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_counts_the_tcp_connections_whose_member_hangs() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let host = cluster.nodes[0].host();
    // The kernel accepts its connections, and nothing reads them.
    let (hung, port) = (TcpListener::bind((host.ip(), 0)).await?, host.free_port()?);
    let member = json!({ "address": host.ip(), "port": hung.local_addr()?.port() });
    let server =
        json!({ "protocol": "tcp", "addresses": [host.ip()], "ports": [port], "pool": "db" });
    let file = json!({
        "pools": [{ "name": "db", "spec": { "members": [member] } }],
        "virtual_servers": [{ "name": "db", "spec": server }],
    });
    let (client, mut options) = (cluster.client(), ballast_client::ApplyOptions::default());
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(600_000), true);
    client.apply_with(&file, &options).await?;
    let give_up = async || -> Result<()> {
        let mut stream = TcpStream::connect(host.socket(port)).await?;
        stream.write_all(b"hello").await?;
        Ok(tokio::time::timeout(Duration::from_secs(2), stream.read_u8()).await?.map(drop)?)
    };
    wait_for("the rollback", LIMIT, async || {
        let _failed = tokio::join!(give_up(), give_up());
        client.unconfirmed().await.is_ok_and(|it| it.is_empty())
    })
    .await?;
    let problems = client.status().await?.problems;
    ensure!(problems.iter().any(|it| it.contains("more requests to")), "{problems:?}");
    Ok(())
}
