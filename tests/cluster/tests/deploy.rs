//! Rolling deploys through the API and `ballastctl`, on two traffic nodes and a witness.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{ClientError, MemberAction, Method, Request, WriteOptions};
use ballast_model::status::Health;
use ballast_model::{AdminState, MemberSpec, PoolSpec};
use ballast_test_support::{Cluster, Lab, Load, LoadOptions, Origin, wait_for};
use futures_util::future::{join_all, try_join_all};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(60);
const REFUSED: &str = "too_few_healthy_members";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deploy_keeps_a_healthy_member_and_gives_a_broken_one_no_traffic() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    cluster.use_node(0).await?;
    let mut origins = Vec::new();
    for (name, last) in [("app1", 21), ("app2", 22)] {
        origins.push(Origin::start(&lab.host(name, last)?).await?);
    }
    let port = cluster.nodes[0].host().free_port()?;
    let fronts = [0, 1].map(|node| cluster.nodes[node].host().socket(port));
    let members = origins.iter().map(|origin| {
        json!({"name": origin.name(), "address": origin.http().ip(), "port": origin.http().port()})
    });
    // The health from before a deploy lasts for a hundred checks.
    let monitor = json!({"type": "http", "interval_ms": 500, "timeout_ms": 500, "fall": 100, "http": {"path": "/health"}});
    cluster
        .apply(&json!({
            "monitors": [{"name": "shop", "spec": monitor}],
            "pools": [
                {"name": "shop", "spec": {"monitors": ["shop"], "members": members.collect::<Vec<_>>()}},
                {"name": "fleet", "spec": {}}],
            "virtual_servers": [{"name": "shop", "spec": {
                "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "pool": "shop"}}],
        }))
        .await?;
    cluster.wait_for_health(&["app1", "app2"], Health::Up, LIMIT).await?;
    drain_waits_until_idle(&cluster, fronts[1]).await.context("drain --wait")?;
    let mut loads = Vec::new();
    for front in fronts {
        let options =
            LoadOptions { rate: Some(50.0), ..LoadOptions::new(format!("http://{front}/")) };
        loads.push(Load::start(cluster.operator(), &options).await?);
    }
    broken_release(&cluster, &origins[0]).await.context("a broken release")?;
    racing_drains(&cluster).await.context("racing drains")?;
    for load in loads {
        let report = load.stop().await?;
        ensure!(report.ok > 0 && report.failed_count() == 0, "{report}");
    }
    outdated_health(&cluster, &origins[0]).await.context("enabling an enabled member")?;
    server_errors(&cluster, fronts[1]).await.context("only 5xx responses")?;
    members_at_once(&cluster).await.context("members at once")?;

    cluster.nodes[1].sigkill()?;
    cluster
        .wait_for_status("a leader", LIMIT, |status| {
            status.writable && status.leader.as_deref() != Some(cluster.nodes[1].name())
        })
        .await?;
    ctl(&cluster, "drain shop app1").await?;
    ensure!(failure(ctl(&cluster, "drain shop app2").await)?.contains(REFUSED));
    ctl(&cluster, "drain shop app2 --force").await?;
    ctl(&cluster, "enable shop app1 --wait").await.context("with a node down").map(drop)
}

/// The request is in flight through another node than the one that is asked.
async fn drain_waits_until_idle(cluster: &Cluster, front: SocketAddr) -> Result<()> {
    ctl(cluster, "disable shop app2 --wait").await?;
    let mut held = TcpStream::connect(front).await?;
    held.write_all(b"POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 8\r\n\r\nhalf").await?;
    held.read_exact(&mut [0]).await?;
    ctl(cluster, "enable shop app2 --wait").await?;
    let said = failure(ctl(cluster, "drain shop app1 --wait --wait-timeout-s 1").await)?;
    ensure!(said.contains("not idle") && said.contains("1 in flight"), "{said}");
    let error = wait_by_api(cluster, "drain", "idle", 1_000).await.err();
    ensure!(error.as_ref().and_then(ClientError::code) == Some("member_not_idle"), "{error:?}");
    let said = failure(ctl(cluster, "force-offline shop app1 --wait --wait-timeout-s 1").await)?;
    ensure!(said.contains("1 in flight"), "{said}");
    let cli = async { failure(ctl(cluster, "drain shop app1 --wait").await) };
    let (said, ()) = tokio::try_join!(cli, enable_once_draining(cluster))?;
    ensure!(said.contains("app1 was set to enabled"), "{said}");
    let api = async { Ok(wait_by_api(cluster, "drain", "idle", 60_000).await.err()) };
    let (error, ()) = tokio::try_join!(api, enable_once_draining(cluster))?;
    ensure!(error.as_ref().and_then(ClientError::code) == Some("member_changed"), "{error:?}");
    held.write_all(b"rest").await?;
    ctl(cluster, "drain shop app1 --wait").await.map(drop)
}

async fn enable_once_draining(cluster: &Cluster) -> Result<()> {
    wait_for("app1 to be draining", LIMIT, async || {
        let pool = cluster.client().get::<PoolSpec>("shop").await;
        pool.is_ok_and(|pool| pool.spec.members[0].admin_state == AdminState::Draining)
    })
    .await?;
    ctl(cluster, "enable shop app1").await.map(drop)
}

/// `app1` is enabled and up, and stays up for a hundred failed checks.
async fn outdated_health(cluster: &Cluster, origin: &Origin) -> Result<()> {
    set_health(origin, 500).await?;
    let error =
        wait_by_api(cluster, "enable", "healthy", 1_000).await.err().context("it passed")?;
    ensure!(error.to_string().matches("checking").count() == 2, "on each node: {error}");
    set_health(origin, 200).await?;
    ctl(cluster, "enable shop app1 --wait").await.map(drop)
}

/// The errors pass through another node than the one that is asked.
async fn server_errors(cluster: &Cluster, front: SocketAddr) -> Result<()> {
    for (status, is_failing) in [(500, true), (200, false)] {
        let url = format!("http://{front}/?status={status}");
        let options = LoadOptions { rate: Some(200.0), ..LoadOptions::new(url) };
        let load = Load::start(cluster.operator(), &options).await?;
        cluster
            .wait_for_status("the status to follow the responses", LIMIT, |status| {
                status.diagnostics.iter().any(|it| it.code == "virtual_server_failing")
                    == is_failing
            })
            .await?;
        load.stop().await?;
    }
    Ok(())
}

/// `app1` is drained.
async fn broken_release(cluster: &Cluster, origin: &Origin) -> Result<()> {
    set_health(origin, 500).await?;
    let served = origin.request_count().await?;
    let error =
        wait_by_api(cluster, "enable", "healthy", 3_000).await.err().context("it passed")?;
    ensure!(error.code() == Some("member_not_healthy"), "{error}");
    cluster.wait_for_health(&["app1"], Health::Down, LIMIT).await?;
    let said = failure(ctl(cluster, "enable shop app1 --wait --wait-timeout-s 1").await)?;
    ensure!(said.matches("returned 500").count() == 2, "each node's result: {said}");
    let said = failure(ctl(cluster, "drain shop app2").await)?;
    ensure!(said.contains(REFUSED) && said.contains("--force"), "{said}");
    ensure!(origin.request_count().await? == served, "the broken member got requests");
    set_health(origin, 200).await?;
    wait_by_api(cluster, "enable", "healthy", 30_000).await?;
    origin.wait_for_requests(1, LIMIT).await
}

/// Each node drains another member at the same moment.
async fn racing_drains(cluster: &Cluster) -> Result<()> {
    let (members, options) = (["app1", "app2"], WriteOptions::new());
    for _ in 0..3 {
        let drain = MemberAction::Drain { deadline_s: None };
        let drains = [0, 1]
            .map(|it| cluster.client_of(it).member_action("shop", members[it], drain, &options));
        let results = join_all(drains).await;
        let codes: Vec<_> =
            results.iter().map(|it| it.as_ref().err().map(ClientError::code)).collect();
        let drained = codes.iter().position(Option::is_none).context("both were refused")?;
        ensure!(codes[1 - drained] == Some(Some(REFUSED)), "{codes:?}");
        ctl(cluster, &format!("enable shop {} --wait", members[drained])).await?;
    }
    Ok(())
}

async fn members_at_once(cluster: &Cluster) -> Result<()> {
    let options = &WriteOptions::new();
    try_join_all((1..=45).map(|last: u8| async move {
        let member = MemberSpec::new(([127, 0, 1, last], 8_080).into());
        cluster.client_of(usize::from(last % 3)).put_member("fleet", &member, options).await
    }))
    .await?;
    let count = cluster.client().get_fresh::<PoolSpec>("fleet").await?.spec.members.len();
    ensure!(count == 45, "{count}");
    Ok(())
}

async fn ctl(cluster: &Cluster, words: &str) -> Result<String> {
    cluster.ctl().run(std::iter::once("member").chain(words.split(' '))).await
}

fn failure(result: Result<String>) -> Result<String> {
    Ok(format!("{:#}", result.err().context("the command succeeded")?))
}

async fn wait_by_api(
    cluster: &Cluster,
    action: &str,
    wait: &str,
    timeout_ms: u64,
) -> Result<(), ClientError> {
    let request = Request::api(Method::POST, ["pools", "shop", "members", "app1", action]);
    let request = request.query("wait", wait).query("wait_timeout_ms", timeout_ms.to_string());
    cluster.client().send(&request).await.map(drop)
}

async fn set_health(origin: &Origin, status: u16) -> Result<()> {
    let mut stream = TcpStream::connect(origin.http()).await?;
    let request =
        format!("GET /health?set={status} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.read_to_end(&mut Vec::new()).await?;
    Ok(())
}
