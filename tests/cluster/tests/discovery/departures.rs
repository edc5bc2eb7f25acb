//! Instances that leave Consul or a pool.

use anyhow::{Context, Result, ensure};
use ballast_model::api::ApplyReport;
use ballast_model::spec::site::rollout::RolloutState;
use ballast_test_support::{Lab, wait_for};
use serde_json::json;

use super::{LIMIT, Pair, deregister, expect_no_loss, register, with_consul};

/// Whether the first node lists a member of this instance, even one that is draining.
async fn expect_listed(pair: &Pair, id: &str, is_listed: bool) -> Result<()> {
    let (what, prefix) = (format!("{id} to be listed: {is_listed}"), format!("{id}."));
    let waited = pair.cluster.wait_for_status(&what, LIMIT, |status| {
        let mut members = status.nodes[0].status.iter().flat_map(|it| &it.members);
        members.any(|it| it.member.starts_with(&prefix)) == is_listed
    });
    waited.await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_reused_port_is_noticed_after_a_reload() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut pair, consul, origins) = with_consul(&lab).await?;
    deregister(&consul, "a").await?;
    pair.expect_members(&["b"]).await?;
    deregister(&consul, "b").await?;
    pair.expect_problem("discovery_empty", Some("shop")).await?;
    pair.cluster.nodes[0].upgrade(LIMIT).await?;
    pair.expect_members(&["b"]).await?;
    register(&consul, "payroll", "p", origins[1].http()).await?;
    pair.expect_members(&[]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_port_that_is_reused_under_another_consul_node_gets_no_clients() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, origins) = with_consul(&lab).await?;
    deregister(&consul, "a").await?;
    pair.expect_members(&["b"]).await?;
    deregister(&consul, "b").await?;
    pair.expect_problem("discovery_empty", Some("shop")).await?;
    // This registration has only its node's address.
    let at = origins[1].http();
    let service = json!({ "Service": "payroll", "Port": at.port() });
    let body = json!({ "Node": "elsewhere", "Address": at.ip(), "Service": service });
    consul.put("catalog/register", &body).await?;
    expect_listed(&pair, "b", false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_drain_continues_after_a_reload_until_the_port_is_reused() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut pair, consul, origins) = with_consul(&lab).await?;
    pair.file["pools"][0]["spec"]["services"][0]["drain_s"] = json!(3_600);
    pair.cluster.apply(&pair.file).await?;
    deregister(&consul, "a").await?;
    pair.expect_members(&["b"]).await?;
    pair.cluster.nodes[0].upgrade(LIMIT).await?;
    register(&consul, "shop", "c", origins[2].http()).await?;
    pair.expect_members(&["b", "c"]).await?;
    expect_listed(&pair, "a", true).await?;
    register(&consul, "payroll", "p", origins[0].http()).await?;
    expect_listed(&pair, "a", false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_tag_that_no_instance_has_causes_a_warning() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut pair, _consul, _origins) = with_consul(&lab).await?;
    let warns = |report: ApplyReport| {
        report.plan.warnings.iter().any(|it| it.contains("finds no instance"))
    };
    pair.file["pools"][0]["spec"]["services"][0]["tags"] = json!(["prdo"]);
    ensure!(warns(pair.cluster.apply(&pair.file).await?));
    pair.file["pools"][0]["spec"]["services"][0]["tags"] = json!([]);
    ensure!(!warns(pair.cluster.apply(&pair.file).await?));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn the_last_instance_cannot_be_drained_although_it_has_two_members() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut pair, consul, origins) = with_consul(&lab).await?;
    deregister(&consul, "b").await?;
    pair.expect_members(&["a"]).await?;
    let second =
        json!({ "source": "src", "service": "shop", "port": origins[0].host().free_port()? });
    pair.file["pools"][0]["spec"]["services"] =
        json!([{ "source": "src", "service": "shop" }, second]);
    pair.cluster.apply(&pair.file).await?;
    pair.expect_members(&["a", "a"]).await?;
    let drained = pair.ctl(&format!("member drain shop {}", origins[0].http())).await;
    let refusal = drained.err().context("the last instance was drained")?;
    ensure!(format!("{refusal:#}").contains("would have no healthy member"), "{refusal:#}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn an_instance_does_not_return_while_consul_replays_its_log() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, mut consul, _origins) = with_consul(&lab).await?;
    // These writes make the part of the log in which `a` is registered long.
    let keys = (0..60).map(|it| json!({ "KV": { "Verb": "set", "Key": format!("k{it}") } }));
    let keys = json!(keys.collect::<Vec<_>>());
    for _ in 0..200 {
        consul.put("txn", &keys).await?;
    }
    deregister(&consul, "a").await?;
    pair.expect_members(&["b"]).await?;
    pair.cluster
        .apply(&json!({ "pools": [{ "name": "late", "spec": pair.file["pools"][0]["spec"] }] }))
        .await?;
    consul.process.kill()?;
    pair.expect_problem("discovery_failing", Some("cannot connect")).await?;
    consul.resume().await?;
    pair.expect_problem("discovery_failing", None).await?;
    // Had it returned, it would be draining in this pool too.
    let status = pair.cluster.status().await?;
    let members = status.nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.members);
    let late: Vec<_> = members.filter(|it| it.pool == "late").map(|it| &it.member).collect();
    ensure!(late.len() == 2 && late.iter().all(|it| it.starts_with("b.")), "{late:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_failed_instance_is_kept_until_another_service_works_at_its_address() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, origins) = with_consul(&lab).await?;
    register(&consul, "metrics", "m", origins[1].http()).await?;
    // A check with a TTL starts as critical.
    for id in ["m", "a", "b"] {
        let check = json!({ "Name": id, "ServiceID": id, "TTL": "1h" });
        consul.put("agent/check/register", &check).await?;
    }
    pair.expect_problem("discovery_empty", Some("shop")).await?;
    register(&consul, "payroll", "p", origins[0].http()).await?;
    expect_listed(&pair, "a", false).await?;
    pair.expect_members(&["b"]).await?;
    consul.put("agent/check/pass/m", &json!(null)).await?;
    expect_listed(&pair, "b", false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_rollout_waits_while_consul_lists_neither_pool() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, origins) = with_consul(&lab).await?;
    register(&consul, "next", "c", origins[2].http()).await?;
    let services = json!([{ "source": "src", "service": "next" }]);
    pair.cluster
        .apply(&json!({ "pools": [{ "name": "next", "spec": { "services": services } }] }))
        .await?;
    pair.ctl("rollout start shop next").await?;
    let state = async || pair.cluster.client().rollout("shop").await.map(|it| it.state).ok();
    wait_for("the first step", LIMIT, async || state().await == Some(RolloutState::Running))
        .await?;
    for (ids, pool) in [(&["a", "b"][..], "pool shop"), (&["c"], "pool next")] {
        for id in ids {
            deregister(&consul, id).await?;
        }
        pair.expect_problem("discovery_empty", Some(pool)).await?;
    }
    // The leader checks the rollout several times meanwhile.
    let load = pair.load().await?;
    origins[2].wait_for_requests(50, LIMIT).await?;
    ensure!(state().await == Some(RolloutState::Running));
    expect_no_loss(load).await
}
