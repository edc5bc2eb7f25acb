//! Workloads whose ports have different health: a primary and its replicas, and the last workload of one port.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use ballast_model::mesh::WorkloadState;
use ballast_model::status::ClusterStatus;
use ballast_test_support::{Origin, Sidecar, wait_for};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{LIMIT, Shop, connect_to_db, wait_for_close};

/// A third workload of orders is the only one with the TCP port `feed`, which `caller` reaches at `address`.
struct Feed {
    shop: Shop,
    sidecar: Sidecar,
    address: SocketAddr,
    origin: Origin,
    _caller: Sidecar,
}

impl Feed {
    async fn start() -> Result<Self> {
        let shop = Shop::on_one_node().await?;
        let port = shop.cluster.nodes[0].host().free_port()?;
        let feed = json!({ "port_of": "orders", "protocol": "tcp", "pools": ["feed"], "allow": [{ "from": ["reader"] }] });
        let reader = json!({ "calls": [{ "service": "feed", "port": port }] });
        let file = json!({
            "pools": [{ "name": "feed", "spec": { "on_member_down": "reset" } }],
            "mesh_services": [{ "name": "feed", "spec": feed }, { "name": "reader", "spec": reader }],
        });
        shop.cluster.apply(&file).await?;
        let origin = Origin::start(&shop.lab.host("orders-3", 27)?).await?;
        let sidecar =
            Sidecar::prepare(&shop.cluster, origin.host(), "orders", Some(origin.http())).await?;
        // The drain timeout is longer than the test.
        let mut sidecar =
            sidecar.with(&[], &[&format!("--port=feed={}", origin.tcp()), "--drain-timeout-s=600"]);
        sidecar.resume()?;
        let caller =
            Sidecar::start(&shop.cluster, &shop.lab.host("reader-1", 28)?, "reader", None).await?;
        let address = caller.local(port);
        wait_for("a connection to the port", LIMIT, async || connect_to_db(address).await.is_ok())
            .await?;
        Ok(Self { shop, sidecar, address, origin, _caller: caller })
    }

    /// Waits until the pool of orders has only its first two workloads, and the port still has the third.
    async fn expect_only_the_port(&self) -> Result<()> {
        wait_for("the workload to serve only its port", LIMIT, async || {
            let services =
                self.shop.cluster.client().mesh_status().await.unwrap_or_default().services;
            let count =
                |name: &str| services.iter().find(|it| it.name == name).map(|it| it.healthy_count);
            (count("orders"), count("feed")) == (Some(2), Some(1))
        })
        .await?;
        connect_to_db(self.address).await.map(drop)
    }
}

/// A TCP monitor that expects this text in the response to an HTTP request.
fn monitor(name: &str, expect: &str, role_check: bool) -> Value {
    let steps = json!([{ "send": "GET / HTTP/1.0\r\nHost: x\r\n\r\n", "expect": expect }]);
    let spec = json!({ "type": "tcp", "role_check": role_check, "tcp": { "steps": steps }, "interval_ms": 500, "timeout_ms": 400 });
    json!({ "name": name, "spec": spec })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_serves_its_further_port_and_is_no_problem() -> Result<()> {
    let mut feed = Feed::start().await?;
    // A new process must not report before this check has ended.
    let mut slow = monitor("works", "HTTP/1", false);
    slow["spec"]["tcp"]["steps"][0]["send"] =
        "GET /?delay_ms=500 HTTP/1.0\r\nHost: x\r\n\r\n".into();
    (slow["spec"]["interval_ms"], slow["spec"]["timeout_ms"]) = (5_000.into(), 4_000.into());
    let file = json!({
        "monitors": [monitor("role", "orders-1", true), slow],
        "pools": [{ "name": "orders", "spec": { "monitors": ["role", "works"] } }],
    });
    feed.shop.cluster.apply(&file).await?;
    wait_for("the replica to serve only its port", LIMIT, async || {
        let status = feed.shop.cluster.client().mesh_status().await.unwrap_or_default();
        status
            .workloads
            .iter()
            .any(|it| it.has_other_role && it.pool.is_none() && it.ports == ["feed"])
    })
    .await?;
    let logged_bytes = feed.sidecar.log().len();
    feed.sidecar.upgrade(LIMIT).await?;
    let new_log = || feed.sidecar.log().split_off(logged_bytes);
    wait_for("the new process to report", LIMIT, async || {
        new_log().contains("workload is healthy")
    })
    .await?;
    ensure!(!new_log().contains("workload is unhealthy"), "{}", new_log());
    connect_to_db(feed.address).await?;
    let workloads = feed.shop.cluster.ctl().run(["mesh", "workloads"]).await?;
    ensure!(workloads.contains("expected") && !workloads.contains("failed"), "{workloads}");
    let explained =
        feed.shop.cluster.ctl().run(["mesh", "explain", "orders", "--from", "web"]).await?;
    ensure!(explained.contains("orders-1") && !explained.contains("orders-3"), "{explained}");
    let is_quiet =
        |it: &ClusterStatus| it.diagnostics.iter().all(|it| it.code != "mesh_workload_unhealthy");
    feed.shop.cluster.wait_for_status("no problem", LIMIT, is_quiet).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_promoted_replica_keeps_its_further_port_while_its_checks_count_up() -> Result<()> {
    let feed = Feed::start().await?;
    feed.origin.force_status(Some(404)).await?;
    // The promotion then lasts longer than the test.
    let mut role = monitor("role", " 200 ", true);
    (role["spec"]["rise"], role["spec"]["interval_ms"]) = (100.into(), 2_000.into());
    let file = json!({
        "monitors": [role, monitor("works", "HTTP/1", false)],
        "pools": [{ "name": "orders", "spec": { "monitors": ["role", "works"] } }],
    });
    feed.shop.cluster.apply(&file).await?;
    feed.expect_only_the_port().await?;
    feed.origin.force_status(None).await?;
    wait_for("the second check after the promotion", LIMIT, async || {
        let workloads =
            feed.shop.cluster.client().mesh_status().await.unwrap_or_default().workloads;
        let mut reasons = workloads.iter().flat_map(|it| &it.health_reason);
        reasons.any(|it| it.contains("of 100 checks passed") && !it.contains("; 1 of 100"))
    })
    .await?;
    connect_to_db(feed.address).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_connections_to_a_port_that_fails_its_checks_are_reset() -> Result<()> {
    let feed = Feed::start().await?;
    let connection = connect_to_db(feed.address).await?;
    let pool =
        json!({ "name": "feed", "spec": { "on_member_down": "reset", "monitors": ["never"] } });
    feed.shop
        .cluster
        .apply(&json!({ "monitors": [monitor("never", "no such text", false)], "pools": [pool] }))
        .await?;
    wait_for_close(connection).await?;
    feed.shop.wait_for_problem("mesh_workload_unhealthy").await?;
    feed.sidecar.wait_for_state(&feed.shop.cluster, WorkloadState::Healthy).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_workload_of_a_port_leaves_its_other_pools_and_serves_that_port_while_it_drains()
-> Result<()> {
    let mut feed = Feed::start().await?;
    let pooled = connect_to_db(feed.address).await?;
    feed.sidecar.signal(Signal::TERM)?;
    feed.expect_only_the_port().await?;
    drop(pooled);
    ensure!(feed.sidecar.process()?.wait(LIMIT).await?.success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_warns_if_it_renames_a_port_that_sidecars_serve() -> Result<()> {
    let feed = Feed::start().await?;
    let mut file = json!(feed.shop.cluster.client().export().await?).to_string();
    file = file.replace(r#""feed""#, r#""news""#);
    let prune = ballast_model::PlanOptions { prune: true, ..Default::default() };
    let plan = json!(
        feed.shop.cluster.client().plan(&serde_json::from_str::<Value>(&file)?, &prune).await?
    );
    ensure!(plan.to_string().contains("--port news=PORT"), "{plan}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redis_replica_serves_reads_without_its_primary() -> Result<()> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let shop = Shop::on_one_node().await?;
    let (host, local_port) =
        (shop.lab.host("kv-2", 27)?, shop.cluster.nodes[0].host().free_port()?);
    let (app, dead) = (host.socket(host.free_port()?), host.socket(host.free_port()?));
    let mut server = std::process::Command::new("redis-server");
    let options = format!(
        "--bind {} --port {} --protected-mode no --replicaof {} {}",
        app.ip(),
        app.port(),
        dead.ip(),
        dead.port()
    );
    server.args(options.split(' ')).current_dir(host.dir()?);
    let _server = ballast_test_support::process::Process::start(
        "redis-server",
        server,
        &host.dir()?.join("redis.log"),
    )?;
    let named = |name: &str, spec: Value| json!({ "name": name, "spec": spec });
    let read = json!({ "port_of": "kv", "protocol": "tcp", "pools": ["kv-read"], "allow": [{ "from": ["reader"] }] });
    let file = json!({
        "monitors": [
            named("primary", json!({ "type": "redis", "redis": { "role": "primary" } })),
            named("works", json!({ "type": "redis" })),
        ],
        "pools": [named("kv", json!({ "monitors": ["primary"] })), named("kv-read", json!({ "monitors": ["works"] }))],
        "mesh_services": [
            named("kv", json!({ "protocol": "tcp", "pools": ["kv"] })),
            named("kv-read", read),
            named("reader", json!({ "calls": [{ "service": "kv-read", "port": local_port }] })),
        ],
    });
    shop.cluster.apply(&file).await?;
    let sidecar = Sidecar::prepare(&shop.cluster, &host, "kv", Some(app)).await?;
    let mut sidecar = sidecar.with(&[], &[&format!("--port=kv-read={app}")]);
    sidecar.resume()?;
    let caller =
        Sidecar::start(&shop.cluster, &shop.lab.host("reader-1", 28)?, "reader", None).await?;
    let ping = async || {
        let mut stream = tokio::net::TcpStream::connect(caller.local(local_port)).await?;
        stream.write_all(b"PING\r\n").await?;
        stream.read_u8().await
    };
    wait_for("a response from the replica", LIMIT, async || {
        ping().await.is_ok_and(|it| it == b'+')
    })
    .await?;
    let is_reported =
        |it: &ClusterStatus| it.problems.iter().any(|it| it.contains("disconnected replica"));
    shop.cluster.wait_for_status("the lost primary", LIMIT, is_reported).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_warns_of_a_port_that_moves_to_another_service() -> Result<()> {
    let feed = Feed::start().await?;
    for (service, warns) in [("orders", false), ("web", true)] {
        let spec = json!({ "port_of": service, "protocol": "tcp", "pools": ["feed"] });
        let file = json!({ "mesh_services": [{ "name": "feed", "spec": spec }] });
        let options = ballast_model::PlanOptions::default();
        let planned = json!(feed.shop.cluster.client().plan(&file, &options).await?).to_string();
        ensure!(planned.contains("--port feed=PORT") == warns, "{planned}");
    }
    Ok(())
}
