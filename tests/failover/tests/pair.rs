//! Two nodes without a witness, and nodes that the leader does not reach.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, ClientError, HistoryQuery, MemberAction, WriteOptions};
use ballast_model::{AdminState, Failback, NodeRole, PoolSpec, TrafficGroupSpec};
use ballast_test_support::{
    Load, LoadOptions, NodeOptions, Segment, Sidecar, process, programs, wait_for,
};
use ballast_tests_failover::{LIMIT, PORT, RETURN_LIMIT, VRID, World, fetch};
use serde_json::json;

/// Adds a group that lists both traffic nodes, and returns its address once both can own it.
async fn floating(world: &World) -> Result<Ipv4Addr> {
    let vip = world.address(100);
    let mut group = TrafficGroupSpec::new(VRID, [vip.into()]);
    group.nodes = vec!["node-1".to_owned(), "node-2".to_owned()];
    world.put_group("floating", group).await?;
    for index in [0, 1] {
        world.wait_until_fit(index).await?;
    }
    Ok(vip)
}

async fn has_problem(client: &Client, code: &str) -> bool {
    client.status().await.is_ok_and(|status| status.diagnostics.iter().any(|it| it.code == code))
}

fn expect_error<T>(result: Result<T, ClientError>, code: &str, text: &str) -> Result<()> {
    let error = result.err().with_context(|| format!("it succeeds, instead of {code}"))?;
    ensure!(
        error.problem().is_some_and(|it| it.code == code && it.detail.contains(text)),
        "{error}"
    );
    Ok(())
}

async fn pair() -> Result<World> {
    let plan = ["node-1", "node-2"].map(|name| (name, NodeOptions::new(NodeRole::Traffic)));
    World::with_nodes(&plan, 2).await
}

async fn expect_only_second_origin(world: &World, vip: Ipv4Addr) -> Result<()> {
    for _ in 0..4 {
        let answer = fetch(&world.client, vip.into()).await?;
        ensure!(answer.starts_with("origin-2"), "{answer}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pair_drains_continues_alone_rejoins_and_fails_over_again() -> Result<()> {
    let mut world = pair().await?;
    let vip = floating(&world).await?;
    let first = world.wait_for_settled_owner(vip).await?;
    let (survivor, client) = (1 - first, world.cluster.client_of(1 - first).clone());
    let early = client.continue_alone("demo").await.err().context("it drops a node that is up")?;
    ensure!(early.problem().is_some_and(|it| it.code == "node_alive"), "{early}");

    world.cluster.nodes[first].sigkill()?;
    world.wait_for_holder(vip, survivor).await?;
    // Signs in without a quorum.
    world.cluster.use_node(survivor).await?;
    let ctl = world.cluster.ctl().clone();
    ctl.run(["member", "drain", "web", "origin-1", "--wait"]).await?;
    expect_only_second_origin(&world, vip).await?;
    let declared = ctl.run(["export", "-o", "json"]).await?;
    let pool = client.get::<PoolSpec>("web").await?;
    ensure!(pool.spec.members[0].admin_state == AdminState::Draining);
    ensure!(has_problem(&client, "member_change_pending").await);
    let lost = world.cluster.nodes[first].name().to_owned();
    let removal =
        client.remove_node(&lost).await.err().context("it is removed without a quorum")?;
    ensure!(removal.problem().is_some_and(|it| it.detail.contains("continue-alone")), "{removal}");
    world.cluster.nodes[survivor].upgrade(RETURN_LIMIT).await?;
    expect_only_second_origin(&world, vip).await?;

    let options =
        LoadOptions { rate: Some(200.0), ..LoadOptions::new(format!("http://{vip}:{PORT}/")) };
    let mut load = Load::start(&world.client, &options).await?;
    load.wait_for_requests(50).await?;
    ensure!(ctl.run(["cluster", "continue-alone"]).await.is_err(), "it needs no confirmation");
    ensure!(ctl.run(["cluster", "continue-alone", "--cluster-name", "prod"]).await.is_err());
    ctl.run(["cluster", "continue-alone", "--cluster-name", "demo"]).await?;
    let history = client.history(&HistoryQuery::default()).await?.items;
    for action in ["go_on_alone", "set_member_state"] {
        ensure!(
            history.iter().any(|it| it.action == action && it.origin.actor == "admin"),
            "{history:?}"
        );
    }
    ensure!(has_problem(&client, "node_dropped").await);
    ensure!(!has_problem(&client, "member_change_pending").await);
    ensure!(has_problem(&client, "group_without_standby").await);
    let ha = ctl.run(["ha", "status"]).await?;
    ensure!(ha.contains("no standby") && ha.contains("ballastd rejoin"), "{ha}");
    let nodes = ctl.run(["node", "list"]).await?;
    ensure!(nodes.lines().any(|it| it.starts_with(&lost) && it.contains("dropped")), "{nodes}");
    let metric = r#"ballast_ha_group_without_standby{group="floating"} 1"#;
    world.wait_for_metric(survivor, metric).await?;
    // The pipeline's files still list both nodes.
    let file = world.cluster.nodes[survivor].config().with_file_name("declared.json");
    std::fs::write(&file, declared)?;
    let applied = ctl.run(["apply", "-f", &file.to_string_lossy(), "-o", "json"]).await?;
    ensure!(applied.contains("dropped_node_omitted"), "{applied}");

    // The lease of its address may not have run out yet.
    world.wait_for_holder(vip, survivor).await?;
    let node = &mut world.cluster.nodes[first];
    let log_bytes = node.log().len();
    node.start()?;
    wait_for("the dropped node to stop", LIMIT, async || !node.is_running()).await?;
    let log = node.log().split_off(log_bytes);
    ensure!(log.contains("ballastd rejoin") && !log.contains("group=\"floating\""), "{log}");
    let mut rejoin = node.host().command(programs::find("ballastd")?);
    rejoin.arg("rejoin").arg("--config").arg(node.config());
    process::run(rejoin, RETURN_LIMIT).await?;
    world.bring_back(first).await?;
    world.wait_until_fit(first).await?;
    ensure!(client.get::<TrafficGroupSpec>("floating").await?.spec.nodes == ["node-1", "node-2"]);
    load.wait_for_requests(50).await?;
    let report = load.stop().await?;
    ensure!(report.failed_count() == 0 && report.of_origin("origin-1") == 0, "{report}");

    world.cluster.nodes[survivor].sigkill()?;
    world.wait_for_holder(vip, first).await?;
    expect_only_second_origin(&world, vip).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_the_leader_does_not_reach_hands_its_address_over() -> Result<()> {
    let world = World::start(2).await?;
    let vip = floating(&world).await?;
    let leader = world.cluster.leader().await?;
    // A traffic node that does not lead; the other one takes the change.
    let (stale, current) = if leader == 1 { (0, 1) } else { (1, 0) };
    let nodes = &world.cluster.nodes;
    if world.wait_for_one_holder(vip).await? != stale {
        world.cluster.client().fail_over("floating", Some(nodes[stale].name())).await?;
    }
    world.wait_for_holder(vip, stale).await?;
    world.lab.partition(Segment::Cluster, &[nodes[leader].host()], &[nodes[stale].host()])?;
    let (action, options) = (MemberAction::ForceOffline, WriteOptions::new());
    world.cluster.client_of(current).member_action("web", "origin-1", action, &options).await?;

    world.wait_for_holder(vip, current).await?;
    expect_only_second_origin(&world, vip).await?;
    let client = world.cluster.client_of(stale);
    ensure!(
        has_problem(client, "node_stale").await && has_problem(client, "outside_majority").await
    );
    ensure!(client.metrics().await?.contains("\nballast_raft_stale 1"));
    let refused = client.member_action("web", "origin-2", action, &options).await;
    let refused = refused.err().context("it changes a member beside the majority")?;
    ensure!(
        refused.problem().is_some_and(|it| it.detail.contains("send the change to")),
        "{refused}"
    );

    world.lab.heal()?;
    world.wait_until_fit(stale).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partitioned_pair_sends_member_changes_to_the_owner_and_keeps_its_last_member()
-> Result<()> {
    let world = pair().await?;
    let vip = floating(&world).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let (active, standby) = (&world.cluster.nodes[owner], &world.cluster.nodes[1 - owner]);
    let client = world.cluster.client_of(1 - owner);
    let (action, options) = (MemberAction::ForceOffline, WriteOptions::new());
    world.lab.partition(Segment::Cluster, &[active.host()], &[standby.host()])?;
    let refused = client.member_action("web", "origin-1", action, &options).await;
    expect_error(refused, "owner_elsewhere", &format!("send the change to {}", active.name()))?;
    let problems = client.status().await?.problems.join("\n");
    ensure!(problems.contains("check the cluster link"), "{problems}");
    ensure!(!problems.contains("continue-alone") && !problems.contains("origin-1"), "{problems}");

    // Both serve now, and each keeps another member.
    world.lab.partition(Segment::Clients, &[active.host()], &[standby.host()])?;
    wait_for("two owners", LIMIT, async || world.holders(vip).is_ok_and(|it| it.len() == 2))
        .await?;
    client.member_action("web", "origin-1", action, &options).await?;
    for action in [action, MemberAction::Enable, action] {
        world.cluster.client_of(owner).member_action("web", "origin-2", action, &options).await?;
    }
    world.lab.heal()?;
    let mut notes = Vec::new();
    wait_for("all four changes in the history", RETURN_LIMIT, async || {
        let Ok(history) = client.history(&HistoryQuery::default()).await else { return false };
        let changes = history.items.into_iter().filter(|it| it.action == "set_member_state");
        notes = changes.filter_map(|it| it.note).collect();
        notes.len() == 4
    })
    .await?;
    let count = |text| notes.iter().filter(|note| note.contains(text)).count();
    ensure!((count("superseded"), count("last healthy member")) == (2, 1), "{notes:?}");
    world.wait_for_settled_owner(vip).await?;
    let answer = fetch(&world.client, vip.into()).await?;
    ensure!(answer.starts_with("origin-"), "{answer}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_survivor_keeps_its_address_against_a_dropped_node_that_still_runs() -> Result<()> {
    let world = pair().await?;
    let vip = world.address(100);
    // With failback, a node that is cut off keeps its priority; after a manual move that is the highest.
    let mut group = TrafficGroupSpec::new(VRID, [vip.into()]);
    group.failback = Failback { enabled: true, delay_s: 300 };
    world.put_group("floating", group).await?;
    let survivor = world.wait_for_settled_owner(vip).await?;
    let (dropped, client) = (&world.cluster.nodes[1 - survivor], world.cluster.client_of(survivor));
    client.fail_over("floating", Some(dropped.name())).await?;
    world.wait_for_holder(vip, 1 - survivor).await?;

    dropped.host().link_down(Segment::Cluster)?;
    let hosts = [dropped.host(), world.cluster.nodes[survivor].host()];
    world.lab.partition(Segment::Clients, &hosts[..1], &hosts[1..])?;
    wait_for("continuing alone", RETURN_LIMIT, async || {
        client.continue_alone("demo").await.is_ok()
    })
    .await?;
    let options = WriteOptions::new().wait_applied();
    client.member_action("web", "origin-1", MemberAction::ForceOffline, &options).await?;
    world.lab.heal()?;
    world.wait_for_holder(vip, survivor).await?;
    expect_only_second_origin(&world, vip).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wait_with_a_quorum_fails_while_the_owner_is_cut_off() -> Result<()> {
    let world = World::start(2).await?;
    let vip = floating(&world).await?;
    let server =
        json!({"protocol": "http", "addresses": [vip], "ports": [PORT + 1], "pool": "app"});
    let mesh = json!({
        "meshes": [{"name": "main", "spec": {"trust_domain": "shop.test"}}],
        "pools": [{"name": "app", "spec": {}}],
        "mesh_services": [{"name": "app", "spec": {"pools": ["app"], "allow": [{"from": ["ingress"]}]}}],
        "virtual_servers": [{"name": "app", "spec": server}],
    });
    world.cluster.apply(&mesh).await?;
    let app = &world.origins[1];
    let _sidecar = Sidecar::start(&world.cluster, app.host(), "app", Some(app.http())).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let (cut_off, client) = (&world.cluster.nodes[owner], world.cluster.client_of(1 - owner));
    cut_off.host().link_down(Segment::Cluster)?;
    wait_for("a quorum without the owner", RETURN_LIMIT, async || {
        let status = client.status().await;
        status.is_ok_and(|it| it.writable && it.leader.is_some_and(|name| name != cut_off.name()))
    })
    .await?;
    let (action, options) = (MemberAction::ForceOffline, WriteOptions::new().wait_applied());
    let failed = client.member_action("web", "origin-1", action, &options).await;
    expect_error(failed, "owner_not_updated", &format!("send the change to {}", cut_off.name()))?;
    let not_reached = format!("has not reached {}", cut_off.name());
    let drained = client.drain_workload("app", app.name(), true).await;
    expect_error(drained, "owner_not_updated", &not_reached)?;
    expect_error(
        client.revoke_workload("app", app.name()).await,
        "owner_not_updated",
        &not_reached,
    )?;
    world.cluster.client_of(owner).member_action("web", "origin-1", action, &options).await?;
    expect_only_second_origin(&world, vip).await
}
